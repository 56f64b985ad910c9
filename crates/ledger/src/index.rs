//! Indexes a history to look up, for each dead letter, whether and by which replay it was handled.

use super::dead_letter::DeadLetter;
use super::entry::{Dismissed, Move, Start};
use super::history::{History, ReplayHistory, may_have_sent_to};
use super::recreated::{Candidate, HandledRange, RecreatedSources};
use super::replay_ref::{ReplayRef, ReplaysByPartition, add_offsets, latest, replays_at_source};
use redrive_kafka::offset_set::{OffsetSet, PartitionSets, by_partition};
use redrive_kafka::{Coordinates, TopicId, TopicPartition};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// What one group's replays sent to one target. Sending messages to another topic doesn't count as replaying them to their source.
#[derive(Clone, Debug, Default)]
pub struct ReplayIndex {
    sent: ReplaysByPartition,
    uncertain: ReplaysByPartition,
    recreated: RecreatedSources,
    dismissed: ReplaysByPartition,
    /// The records that replays wrote, by target partition.
    replayed_records: ReplaysByPartition,
    /// Replayed records on targets that were later recreated.
    lost_records: ReplaysByPartition,
    /// The end offsets of the dead-letter topic before each replay's first send, by replay UID.
    ends_before: HashMap<Arc<str>, BTreeMap<i32, i64>>,
    /// Dead letters that were sent or are uncertain.
    sent_dead_letters: ReplaysByDlqPartition,
    /// The uncertain dead letters that no replay has committed.
    interrupted: PartitionSets,
    /// Dead letters that were dismissed.
    dismissed_dead_letters: ReplaysByDlqPartition,
    /// Dead letters whose send began, and whose outcome no owner has determined yet.
    in_doubt: PartitionSets,
    /// Maps replayed records on topics other than the target back to their dead letters.
    origins: HashMap<TopicPartition, Vec<Origin>>,
    /// The offsets of replayed records, by attempt number.
    attempts: HashMap<TopicPartition, BTreeMap<u32, OffsetSet>>,
}

/// Replayed records on one target partition, and the dead letters that they pair up with by rank.
#[derive(Clone, Debug)]
struct Origin {
    replayed_records: OffsetSet,
    partition: i32,
    dlq_offsets: OffsetSet,
}

/// For each partition of the dead-letter topic, the offsets that each replay handled.
type ReplaysByDlqPartition = HashMap<i32, Vec<(OffsetSet, ReplayRef)>>;

impl History {
    /// Indexes the replays of `group` to `target_topic`, where `None` means the source topics.
    ///
    /// `current` holds the current topic IDs. Offsets in a topic that was recreated are indexed separately, because it restarted at 0.
    /// A topic that is missing from `current` was deleted or is not authorized, so nothing new can have come from it. Its entries
    /// still count, or a message with two dead letters could be sent twice.
    pub fn replay_index(
        &self,
        group: &str,
        target_topic: Option<&str>,
        current: &BTreeMap<String, TopicId>,
    ) -> ReplayIndex {
        ReplayIndex::build(self, group, target_topic, |(topic, id)| {
            current.get(topic).is_none_or(|current_id| *current_id == id)
        })
    }

    /// Returns the dead letters that only `read_uncommitted` consumers of the target can have received.
    fn interrupted(&self, group: &str, target_topic: Option<&str>) -> PartitionSets {
        let replays = || self.replays.values().filter(|replay| replay.is_for_group(group));
        let mut dlq_offsets = PartitionSets::new();
        for replay in replays().filter(|replay| !replay.uncertain.is_empty()) {
            by_partition::add(&mut dlq_offsets, &replay.sent_or_uncertain_to(target_topic));
        }
        for (sent_move, ..) in
            replays().flat_map(ReplayHistory::sent_moves).filter(|(sent_move, ..)| sent_move.is_to(target_topic))
        {
            dlq_offsets.entry(sent_move.dlq_partition).and_modify(|set| set.subtract(&sent_move.dlq_offsets));
        }
        dlq_offsets
    }
}

impl ReplayIndex {
    pub(super) fn build(
        history: &History,
        group: &str,
        target_topic: Option<&str>,
        is_current_topic: impl Fn((&str, TopicId)) -> bool,
    ) -> Self {
        let mut index = Self {
            in_doubt: history.in_doubt(group),
            interrupted: history.interrupted(group, target_topic),
            ..Self::default()
        };
        for replay in history.replays.values().filter(|replay| replay.is_for_group(group)) {
            index.add(replay, target_topic, &is_current_topic);
        }
        index
    }

    fn add(
        &mut self,
        replay: &ReplayHistory,
        target_topic: Option<&str>,
        is_current_topic: &impl Fn((&str, TopicId)) -> bool,
    ) {
        let Some(start) = &replay.start else { return };
        let replay_ref = ReplayRef {
            at: 0,
            replay: format!("{}/{}", start.namespace, start.name).into(),
            uid: start.uid.as_str().into(),
        };
        self.ends_before.insert(replay_ref.uid.clone(), start.dead_letter_ends.clone());
        let sent = || replay.sent_moves().filter(|(sent_move, ..)| sent_move.is_to(target_topic));
        let uncertain = || replay.uncertain_moves().filter(|(sent_move, ..)| sent_move.is_to(target_topic));
        for (sent_move, _, at) in sent().chain(uncertain()) {
            add_offsets(
                &mut self.sent_dead_letters,
                (&sent_move.dlq_partition, &sent_move.dlq_offsets),
                at,
                &replay_ref,
            );
        }
        if may_have_sent_to(start, target_topic) {
            for entry in &replay.uncertain {
                for unlocated in &entry.unlocated {
                    add_offsets(&mut self.sent_dead_letters, unlocated, entry.at, &replay_ref);
                }
            }
        }
        let is_current = |sent_move: &Move| is_current_topic((&sent_move.source.topic, sent_move.source_id));
        for (sent_move, _, at) in sent().filter(|(sent_move, ..)| is_current(sent_move)) {
            add_offsets(&mut self.sent, (&sent_move.source, &sent_move.source_offsets), at, &replay_ref);
        }
        for (sent_move, _, at) in uncertain().filter(|(sent_move, ..)| is_current(sent_move)) {
            add_offsets(&mut self.uncertain, (&sent_move.source, &sent_move.source_offsets), at, &replay_ref);
        }
        for (sent_move, _, at) in sent().chain(uncertain()).filter(|(sent_move, ..)| !is_current(sent_move)) {
            let dlq_offsets = (sent_move.dlq_partition, &sent_move.dlq_offsets);
            let source = (&sent_move.source, &sent_move.source_offsets);
            self.recreated.add(
                start,
                HandledRange { dlq_offsets, source, source_id: sent_move.source_id },
                at,
                &replay_ref,
            );
        }
        replay.dismissed.iter().for_each(|entry| self.add_dismissed(start, entry, &replay_ref, is_current_topic));
        for (sent_move, _, at) in replay.sent_moves().chain(replay.uncertain_moves()) {
            if is_current_topic((&sent_move.target.topic, sent_move.target_id)) {
                let attempts = self.attempts.entry(sent_move.target.clone()).or_default();
                attempts.entry(sent_move.attempt).or_default().union_with(&sent_move.target_offsets);
                add_offsets(
                    &mut self.replayed_records,
                    (&sent_move.target, &sent_move.target_offsets),
                    at,
                    &replay_ref,
                );
                if target_topic.is_some_and(|target_topic| target_topic != sent_move.target.topic) {
                    let origin = Origin {
                        replayed_records: sent_move.target_offsets.clone(),
                        partition: sent_move.dlq_partition,
                        dlq_offsets: sent_move.dlq_offsets.clone(),
                    };
                    self.origins.entry(sent_move.target.clone()).or_default().push(origin);
                }
            } else {
                add_offsets(&mut self.lost_records, (&sent_move.target, &sent_move.target_offsets), at, &replay_ref);
            }
        }
    }

    fn add_dismissed(
        &mut self,
        start: &Start,
        entry: &Dismissed,
        replay_ref: &ReplayRef,
        is_current_topic: &impl Fn((&str, TopicId)) -> bool,
    ) {
        entry.gone.iter().for_each(|gone| add_offsets(&mut self.dismissed_dead_letters, gone, entry.at, replay_ref));
        for dismissal in &entry.dismissals {
            let dlq_offsets = (dismissal.dlq_partition, &dismissal.dlq_offsets);
            let source = (&dismissal.source, &dismissal.source_offsets);
            add_offsets(
                &mut self.dismissed_dead_letters,
                (&dismissal.dlq_partition, &dismissal.dlq_offsets),
                entry.at,
                replay_ref,
            );
            if is_current_topic((&dismissal.source.topic, dismissal.source_id)) {
                add_offsets(&mut self.dismissed, source, entry.at, replay_ref);
            } else {
                self.recreated.add(
                    start,
                    HandledRange { dlq_offsets, source, source_id: dismissal.source_id },
                    entry.at,
                    replay_ref,
                );
            }
        }
    }

    /// Returns the latest replay that sent this exact dead letter, or left it uncertain.
    pub fn dead_letter_sent_by(&self, partition: i32, offset: i64) -> Option<ReplayRef> {
        latest(self.sent_dead_letters.get(&partition)?, offset)
    }

    /// Returns the dead letters whose send was interrupted, and that no replay has committed.
    pub fn interrupted(&self) -> &PartitionSets {
        &self.interrupted
    }

    /// Returns whether the dead letter may be on its target without any owner having checked yet.
    pub fn is_in_doubt(&self, partition: i32, offset: i64) -> bool {
        by_partition::contains(&self.in_doubt, partition, offset)
    }

    /// Returns the latest replay that sent the message at `source`.
    pub fn sent_by(&self, source: &Coordinates) -> Option<ReplayRef> {
        latest(self.sent.get(&source.topic_partition())?, source.offset)
    }

    /// Returns the latest replay that left the message at `source` uncertain.
    pub fn left_uncertain_by(&self, source: &Coordinates) -> Option<ReplayRef> {
        latest(self.uncertain.get(&source.topic_partition())?, source.offset)
    }

    /// If the source topic was recreated, returns the replays that may have handled this message through another dead letter.
    pub fn recreated_source_candidates(&self, dead_letter: &DeadLetter) -> impl Iterator<Item = Candidate<'_>> {
        // A returned record has the same payload as the message that was once at its offset. Only a later replay can have handled it.
        let follows_replayed_records = |replay_ref: &ReplayRef| {
            self.writers_before_recreation(dead_letter)
                .all(|writer| writer.uid != replay_ref.uid && writer.at < replay_ref.at)
        };
        self.recreated.candidates(dead_letter).filter(move |candidate| {
            candidate.replay.at >= dead_letter.timestamp || follows_replayed_records(candidate.replay)
        })
    }

    /// Returns the latest replay that dismissed the message at `source`.
    pub fn dismissed_by(&self, source: &Coordinates) -> Option<ReplayRef> {
        latest(self.dismissed.get(&source.topic_partition())?, source.offset)
    }

    /// Returns the latest replay that dismissed this exact dead letter.
    pub fn dead_letter_dismissed_by(&self, partition: i32, offset: i64) -> Option<ReplayRef> {
        latest(self.dismissed_dead_letters.get(&partition)?, offset)
    }

    /// Returns the replay that wrote the record at `target`.
    pub fn written_by(&self, target: &Coordinates) -> Option<ReplayRef> {
        latest(self.replayed_records.get(&target.topic_partition())?, target.offset)
    }

    /// Returns whether a replay wrote the record at the dead letter's source after the dead letter was written. That means the topic
    /// was recreated: the record may be the same message, but it has not returned.
    pub fn predates_replayed_record(&self, dead_letter: &DeadLetter) -> bool {
        // This cheap check comes first, because there may be thousands of replays and most records were not replayed.
        if self.attempt_of(&dead_letter.source) == 0 {
            return false;
        }
        self.written_by(&dead_letter.source)
            .is_some_and(|replay_ref| self.predates_replay(dead_letter, &replay_ref.uid))
    }

    /// Returns the replays that wrote a record at the dead letter's source before it was written, in a topic that was later recreated.
    pub fn writers_before_recreation(&self, dead_letter: &DeadLetter) -> impl Iterator<Item = &ReplayRef> {
        replays_at_source(&self.lost_records, dead_letter)
            .filter(|replay_ref| !self.predates_replay(dead_letter, &replay_ref.uid))
    }

    /// Returns whether the dead letter was written before the first send of the replay with this UID.
    fn predates_replay(&self, dead_letter: &DeadLetter, uid: &str) -> bool {
        self.ends_before
            .get(uid)
            .and_then(|ends| ends.get(&dead_letter.partition))
            .is_some_and(|end| dead_letter.offset < *end)
    }

    /// Returns the partition and offset of the dead letter that the record at `position` was replayed from. For a target other than
    /// that record's topic, both dead letters stand for the same message.
    pub fn origin_of(&self, position: &Coordinates) -> Option<(i32, i64)> {
        let origins = self.origins.get(&position.topic_partition())?;
        // There may be thousands of origins, and most records were not replayed.
        self.written_by(position)?;
        let dead_letter = |origin: &Origin| {
            Some((origin.partition, origin.dlq_offsets.nth(origin.replayed_records.rank_of(position.offset)?)?))
        };
        origins.iter().rev().find_map(dead_letter)
    }

    /// Returns whether [`Self::origin_of`] can find anything.
    pub fn has_origins(&self) -> bool {
        !self.origins.is_empty()
    }

    /// Returns the attempt number of the record at `target`, or 0 if no replay wrote it.
    pub fn attempt_of(&self, target: &Coordinates) -> u32 {
        let Some(attempts) = self.attempts.get(&target.topic_partition()) else { return 0 };
        let latest = attempts.iter().rev().find(|(_, offsets)| offsets.contains(target.offset));
        latest.map_or(0, |(attempt, _)| *attempt)
    }
}
