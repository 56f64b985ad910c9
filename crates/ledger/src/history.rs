//! Folds the ledger's entries about one dead-letter topic into the history of what was sent.
//!
//! Say that one replay sent `0@12`, and a later dismissal closed `0@13`. The *history* has both in
//! that order, each with who asked for it and how it ended.

mod eviction;
mod expiry;
mod finished;
mod lookups;
mod packing;
mod packs;
mod pages;

pub use self::expiry::ExpiryCandidate;
pub(super) use self::finished::FinishedReplays;
pub use self::lookups::Candidates;
pub use self::packing::PackRequest;
use super::archive::{BlockId, BlockMap};
use super::entry::{Claim, Intent, LedgerEntry};
use super::replay_history::{ReplayHistory, StartedReplay, merged};
use crate::reread::EntrySource;
use crate::{Copied, Digest, Loss, PartitionMap, Rewind, RewindSet, Truncation, Truncations};
use redrive_kafka::TopicId;
use redrive_kafka::offset_set::PartitionSets;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How far a history had been read. It also applies to one that was built again from the ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint(usize);

/// All entries of one dead-letter topic. Each replay is either in `recent` or in `finished`.
///
/// Finished replays may be evicted, so a lookup that can need one is async and reads it again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The latest claim. Within one installation, the claim with the highest term wins.
    pub claim: Option<Claim>,
    /// The earliest claim that was read. It decides between two that were made at the same time.
    pub first_claim: Option<Claim>,
    /// The latest loss of an earlier ledger.
    pub loss: Option<Loss>,
    /// The number of entries added, including superseded ones.
    pub entries: usize,
    /// The rewinds of each group.
    pub rewinds: BTreeMap<String, Arc<RewindSet>>,
    pub copied: Arc<Copied>,
    pub truncations: Truncations,
    pub digest: Arc<Digest>,
    /// The position of the latest entry that changed a replay.
    last_position: usize,
    /// The position of the latest claim among the entries. Its owner has recovered every
    /// transactional send that began before it.
    claim_position: usize,
    /// The replays that are not archived, by UID. A new entry clones the history while a reader
    /// holds it, so each replay is shared between clones.
    pub(super) recent: BTreeMap<String, Arc<ReplayHistory>>,
    pub(super) finished: Arc<FinishedReplays>,
    /// The records that recent and finished replays have written.
    pub(super) targets: PartitionMap<Arc<BlockMap>>,
    /// The name of the dead-letter topic. Older versions did not record it.
    pub(super) topic: String,
    /// Where evicted replays are loaded from. Each caller gets a copy with its own source.
    pub(super) source: EntrySource,
}

impl History {
    /// Returns a copy that loads evicted replays from this source. What it loads is loaded for all
    /// copies.
    pub(super) fn with_source(&self, source: &EntrySource) -> Self {
        Self {
            source: source.clone(),
            ..self.clone()
        }
    }

    /// Estimates the memory that the replays take.
    pub(super) fn memory_bytes(&self) -> usize {
        /// A small replay takes about this much while it is decoded.
        const BYTES_PER_RECENT_REPLAY: usize = 8 << 10;

        let blocks = self.finished.archive.iter();
        let archived: usize = blocks.map(|(_, block)| block.memory_bytes()).sum();
        archived + self.recent.len() * BYTES_PER_RECENT_REPLAY
    }

    /// Estimates the uncompressed size of the finished replays in the ledger, once it is compacted.
    pub(super) fn stored_bytes(&self) -> usize {
        self.finished
            .archive
            .iter()
            .map(|(_, block)| block.stored_bytes())
            .sum()
    }

    /// Adds an entry that was not read from Kafka. Entries must be added in ledger order.
    pub fn add(&mut self, entry: LedgerEntry) {
        self.add_at(entry, 0, self.entries as i64);
    }

    pub(super) fn add_at(&mut self, entry: LedgerEntry, partition: i32, offset: i64) {
        self.entries += 1;
        match entry {
            LedgerEntry::Pack(pack) => self.add_pack(&pack, partition, offset),
            LedgerEntry::Digest(digest) => self.add_digest(digest),
            entry => self.add_in_order(entry, partition, offset),
        }
    }

    fn add_in_order(&mut self, entry: LedgerEntry, partition: i32, offset: i64) {
        let Some(position) = self.finished.locator.position(partition, offset) else {
            Arc::make_mut(&mut self.finished)
                .locator
                .switch_to(partition);
            return self.add_in_order(entry, partition, offset);
        };

        for sent in entry.moves() {
            Arc::make_mut(self.targets.get_or_default(sent.target_partition()))
                .add_unarchived(&sent.target_offsets);
        }
        if let LedgerEntry::Start(start) = &entry
            && !start.dead_letter_topic.is_empty()
        {
            self.topic.clone_from(&start.dead_letter_topic);
        }

        if let Some(uid) = entry.uid().map(str::to_owned) {
            self.last_position = position;
            let mut replay = self.take(&uid).unwrap_or_default();
            Arc::make_mut(&mut replay).add(entry, position);
            if !self.archive(&replay) {
                self.recent.insert(uid, replay);
            }
            return;
        }
        match entry {
            LedgerEntry::Claim(claim) => {
                self.claim_position = position;
                self.first_claim.get_or_insert_with(|| claim.clone());
                self.claim = Some(winning_claim(self.claim.take(), claim));
            }
            LedgerEntry::Rewinds(entry) => self.add_rewinds(&entry.group, &entry.rewinds),
            LedgerEntry::Evidence(evidence) => {
                self.add_rewinds(&evidence.group, evidence.rewind.as_slice());
                Arc::make_mut(&mut self.copied).add(&evidence.copied);
                if let Some(truncation) = evidence.truncation {
                    self.add_truncation(truncation);
                }
            }
            LedgerEntry::Loss(loss) => self.loss = Some(loss),
            _ => {}
        }
    }

    fn add_rewinds(&mut self, group: &str, rewinds: &[Rewind]) {
        for rewind in rewinds {
            Arc::make_mut(self.rewinds.entry(group.into()).or_default()).add(rewind);
        }
    }

    /// The evidence so far is about the dead letters that were removed, and not about their
    /// successors.
    fn add_truncation(&mut self, truncation: Truncation) {
        self.truncations.0.push(truncation);
        let copied = Arc::make_mut(&mut self.copied);
        truncation.cut(&mut copied.doubted);
        truncation.cut(&mut copied.closed);
        for (group, set) in std::mem::take(&mut self.rewinds) {
            let mut rewinds = set.missing_from(&RewindSet::default());
            for rewind in &mut rewinds {
                truncation.lower(&mut rewind.dead_letter_ends);
            }
            self.add_rewinds(&group, &rewinds);
        }
    }

    /// Removes a replay, recent or archived, so that an entry can be added to it.
    fn take(&mut self, uid: &str) -> Option<Arc<ReplayHistory>> {
        if let Some(replay) = self.recent.remove(uid) {
            return Some(replay);
        }
        // This check avoids cloning an archive that a reader holds.
        self.finished.archive.blocks_with(uid).next()?;
        Arc::make_mut(&mut self.finished)
            .archive
            .remove(uid)
            .map(Arc::new)
    }

    /// Archives a replay that has ended with no unsettled message and no interrupted batch, and
    /// returns whether it did.
    ///
    /// The state of an interrupted message depends on earlier replays, but each block is indexed on
    /// its own. Such a replay is archived only [later](Self::archive_interrupted).
    fn archive(&mut self, replay: &Arc<ReplayHistory>) -> bool {
        match final_replay(replay) {
            Some(replay) if replay.uncertain.is_empty() => self.add_to_archive(&replay),
            _ => return false,
        }
        true
    }

    fn add_to_archive(&mut self, replay: &StartedReplay) {
        let block = Arc::make_mut(&mut self.finished).add(replay);
        for sent in replay.sent_moves().chain(replay.uncertain_moves()) {
            Arc::make_mut(self.targets.get_or_default(sent.target_partition()))
                .add(block, &sent.target_offsets);
        }
    }

    /// Returns true if the topic was never claimed and has no replays.
    pub fn is_empty(&self) -> bool {
        self.claim.is_none() && self.recent.is_empty() && self.finished.archive.is_empty()
    }

    /// Returns the started replays that are in no pack, and whose dead letters Kafka may still have.
    pub fn unpacked_replays(&self) -> impl Iterator<Item = StartedReplay> {
        let archive = &self.finished.archive;
        let blocks = archive
            .blocks()
            .filter(|block| archive.block(*block).pack().is_none());
        self.recent_and(self.loaded(blocks))
    }

    pub fn checkpoint(&self) -> Checkpoint {
        Checkpoint(self.last_position)
    }

    /// Returns the replays that are not archived, and those that have changed since the checkpoint.
    /// Returns `None` if some of those are evicted or packed.
    pub fn candidates_since(
        &self,
        checkpoint: &Checkpoint,
    ) -> Option<impl Iterator<Item = StartedReplay> + use<'_>> {
        let since = checkpoint.0;
        let mut blocks = Vec::new();
        for (id, block) in self.finished.archive.iter() {
            if block.last_position <= since {
                continue;
            }
            if !block.is_loaded() || block.pack().is_some() {
                return None;
            }
            blocks.push(id);
        }

        let changed = self
            .archived(blocks.into_iter())
            .filter(move |replay| replay.last_position() > since);
        let replays = self.recent.values().cloned().chain(changed);
        Some(replays.filter_map(StartedReplay::new))
    }

    /// Returns the replays without an end, by UID.
    pub fn unfinished(&self) -> impl Iterator<Item = (&str, &ReplayHistory)> {
        let replays = self
            .recent
            .iter()
            .map(|(uid, replay)| (uid.as_str(), replay.as_ref()));
        replays.filter(|(_, replay)| replay.end.is_none())
    }

    fn recent_and(
        &self,
        blocks: impl Iterator<Item = BlockId>,
    ) -> impl Iterator<Item = StartedReplay> {
        self.recent
            .values()
            .cloned()
            .chain(self.archived(blocks))
            .filter_map(StartedReplay::new)
    }

    fn archived(
        &self,
        blocks: impl Iterator<Item = BlockId>,
    ) -> impl Iterator<Item = Arc<ReplayHistory>> {
        blocks
            .flat_map(|block| self.finished.archive.block(block).read())
            .map(Arc::new)
    }

    fn loaded(&self, blocks: impl Iterator<Item = BlockId>) -> impl Iterator<Item = BlockId> {
        blocks.filter(|block| self.finished.is_loaded(*block))
    }

    /// Returns whether the replay may have a send in flight that no later owner has recovered.
    pub fn needs_recovery(&self, replay: &ReplayHistory) -> bool {
        let is_unclaimed = !replay.released && replay.intent_position > self.claim_position;
        replay.end.is_none() && (replay.plain_intent().is_some() || is_unclaimed)
    }

    /// Returns the replays whose producer may have written records that no outcome lists yet.
    pub fn open_intents(&self) -> impl Iterator<Item = (&ReplayHistory, &Intent)> {
        self.unfinished()
            .filter_map(|(_, replay)| Some((replay, replay.plain_intent()?)))
            .filter(|(replay, _)| replay.unresolved().count() > 0)
    }

    /// Returns the dead letters that replays of `group` began to send, and whose outcome no owner
    /// has determined yet.
    pub fn in_doubt(&self, group: &str) -> PartitionSets {
        self.unresolved(group, |replay| self.needs_recovery(replay))
    }

    /// Returns the dead letters that unfinished replays of `group` intended to send, and are not
    /// known to have sent.
    pub fn unsent(&self, group: &str) -> PartitionSets {
        self.unresolved(group, |_| true)
    }

    /// Returns the dead letters that replays of `group` closed by sending them, and that have no
    /// verdict yet. A message that a user has dismissed since needs none.
    pub fn unsettled(&self, group: &str) -> PartitionSets {
        let mut all = PartitionSets::new();
        for replay in self.unsettled_replays(group) {
            let mut unsettled = replay.unsettled();
            for (dismissal, dead_letters) in self.dismissals(&unsettled) {
                if dismissal.start_position > replay.start_position {
                    unsettled.subtract(&dead_letters);
                }
            }
            all.add(&unsettled);
        }
        all
    }

    /// Returns the dismissals of these dead letters, oldest first, each with those of them that
    /// were not reopened since.
    pub fn dismissals(&self, dead_letters: &PartitionSets) -> Vec<(StartedReplay, PartitionSets)> {
        let is_relevant =
            |replay: &StartedReplay| !replay.dismissed.is_empty() || !replay.reopened.is_empty();
        let mut blocks = self.finished.blocks_at_any(dead_letters);
        blocks.retain(|block| self.finished.archive.block(*block).pack().is_none());
        let mut replays: Vec<_> = self
            .recent_and(blocks.into_iter())
            .filter(is_relevant)
            .collect();
        replays.sort_by_key(|replay| replay.start_position);

        let mut dismissals: Vec<(StartedReplay, PartitionSets)> = Vec::new();
        for replay in replays {
            // A reopening undoes only the latest dismissal of each dead letter.
            let mut reopened = replay.start().siblings.with_duplicates(replay.reopened());
            for (_, dismissed) in dismissals.iter_mut().rev() {
                let before = dismissed.clone();
                dismissed.subtract(&reopened);
                reopened.subtract(&before);
            }
            let dismissed = replay.dismissed().intersection(dead_letters);
            let dismissed = self.truncations.surviving(replay.start().at, dismissed);
            dismissals.push((replay, dismissed));
        }
        dismissals.retain(|(_, dismissed)| !dismissed.is_empty());
        dismissals
    }

    /// Returns the replays of `group` whose messages still need a watch.
    pub fn unsettled_replays(&self, group: &str) -> impl Iterator<Item = StartedReplay> {
        self.recent_and(std::iter::empty())
            .filter(move |replay| replay.is_for_group(group) && !replay.unsettled().is_empty())
    }

    fn unresolved(&self, group: &str, include: impl Fn(&ReplayHistory) -> bool) -> PartitionSets {
        let replays = self
            .unfinished()
            .filter(|(_, replay)| replay.is_for_group(group) && include(replay));
        let unresolved: Vec<_> = replays
            .map(|(_, replay)| replay.with_siblings(replay.unresolved()))
            .collect();
        merged(unresolved.iter())
    }

    /// Returns the source and target topics of all replays.
    pub fn topics(&self) -> BTreeSet<String> {
        self.topic_ids()
            .map(|(topic, ..)| topic.to_owned())
            .collect()
    }

    /// Returns times at which a replay saw a topic with an ID. They include the first and the last
    /// time for each ID.
    pub fn topic_ids(&self) -> impl Iterator<Item = (&str, TopicId, i64)> {
        let starts = self
            .recent
            .values()
            .filter_map(|replay| replay.start.as_ref());
        let recent = starts.flat_map(|start| {
            start
                .topics
                .iter()
                .map(|(topic, id)| (topic.as_str(), *id, start.at))
        });
        let finished = self.finished.topics.iter();
        recent.chain(finished.flat_map(|period| {
            [period.first, period.last].map(|at| (period.topic.as_str(), period.id, at))
        }))
    }
}

/// Returns the replay if nothing is expected to change it. A packed run that got a later entry does
/// not count, because it cannot be read again by its positions.
fn final_replay(replay: &Arc<ReplayHistory>) -> Option<StartedReplay> {
    let is_final = replay.end.is_some() && replay.pack.is_none() && replay.unsettled().is_empty();
    if !is_final {
        return None;
    }
    StartedReplay::new(replay.clone())
}

fn winning_claim(current: Option<Claim>, new: Claim) -> Claim {
    match current {
        Some(current) if current.installation == new.installation && current.term > new.term => {
            current
        }
        _ => new,
    }
}
