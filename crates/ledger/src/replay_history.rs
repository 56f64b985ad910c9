//! Folds the entries of one replay.

use super::entry::{Dismissed, End, Intent, LedgerEntry, Outcome, Start, Uncertain, Unconfirmed};
use super::moves::Move;
use super::position::Partition;
use redrive_kafka::offset_set::{OffsetSet, PartitionSets};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;

/// All entries of one replay.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayHistory {
    pub start: Option<Start>,
    /// The latest intent.
    pub intent: Option<Intent>,
    /// The position of that intent among the history's entries.
    pub(super) intent_position: usize,
    /// The positions of the first entry, and of the latest entry that sent or dismissed messages.
    pub(super) start_position: usize,
    pub(super) last_action_position: usize,
    /// The positions of all entries, by which an evicted replay is read again.
    pub(super) entries: OffsetSet,
    /// Sorted by step and batch.
    pub outcomes: Vec<Outcome>,
    /// Sorted by step and number.
    pub uncertain: Vec<Uncertain>,
    pub unconfirmed: Option<Unconfirmed>,
    /// Sorted by number.
    pub dismissed: Vec<Dismissed>,
    /// Sorted by number.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reopened: Vec<Dismissed>,
    /// Whether the last owner released the replay gracefully, and nothing was sent since.
    pub released: bool,
    pub end: Option<End>,
    /// Whether the replay was ever released.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_release: bool,
    /// The step and batch of each outcome that the end has merged into a later one.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) merged_batches: BTreeSet<(u32, u32)>,
    /// The number of the pack that the replay was read from.
    #[serde(skip)]
    pub(super) pack: Option<u64>,
}

/// A replay whose start is in the ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartedReplay(Arc<ReplayHistory>);

impl StartedReplay {
    pub(super) fn new(replay: Arc<ReplayHistory>) -> Option<Self> {
        replay.start.is_some().then_some(Self(replay))
    }

    pub fn start(&self) -> &Start {
        self.0
            .start
            .as_ref()
            .expect("the constructor checks for the start")
    }

    /// Returns a number that is higher for a replay that started later, whatever the clocks say.
    pub fn start_order(&self) -> usize {
        self.0.start_position
    }
}

impl Deref for StartedReplay {
    type Target = ReplayHistory;

    fn deref(&self) -> &ReplayHistory {
        &self.0
    }
}

impl ReplayHistory {
    /// Returns whether this replays dead letters of `group`.
    pub fn is_for_group(&self, group: &str) -> bool {
        self.start
            .as_ref()
            .is_some_and(|start| start.group == group)
    }

    pub(super) fn add(&mut self, entry: LedgerEntry, position: usize) {
        // Compaction can put a rewritten start after other entries, and even after those of later
        // replays.
        if self.entries.is_empty() {
            self.start_position = position;
        }
        self.entries.insert(position as i64);
        match entry {
            LedgerEntry::Claim(_)
            | LedgerEntry::Owned(_)
            | LedgerEntry::Loss(_)
            | LedgerEntry::Rewinds(_)
            | LedgerEntry::Evidence(_)
            | LedgerEntry::Pack(_)
            | LedgerEntry::Digest(_)
            | LedgerEntry::Format(_) => {}
            LedgerEntry::Start(start) => self.start = Some(start),
            LedgerEntry::Intent(intent) => self.add_intent(intent, position),
            LedgerEntry::Outcome(outcome) => self.add_outcome(outcome, position),
            LedgerEntry::Uncertain(uncertain) => self.add_uncertain(uncertain),
            LedgerEntry::Unconfirmed(unconfirmed) => self.unconfirmed = Some(unconfirmed),
            LedgerEntry::Dismissed(dismissed) => self.add_dismissed(dismissed, position),
            LedgerEntry::Reopened(reopened) => {
                self.released = false;
                insert_by_number(&mut self.reopened, reopened);
            }
            LedgerEntry::Release(_) => {
                self.released = true;
                self.has_release = true;
            }
            LedgerEntry::End(end) => self.add_end(end),
        }
    }

    pub(super) fn last_position(&self) -> usize {
        self.entries.last().unwrap_or(0) as usize
    }

    /// Returns the keys of a run that can be packed, without the dead-letter topic's ID.
    pub(super) fn keys(&self, uid: &str) -> Vec<String> {
        let mut keys: Vec<_> = self
            .single_kinds()
            .map(|kind| format!("{kind}/{uid}"))
            .collect();
        let unmerged = self
            .outcomes
            .iter()
            .map(|outcome| (outcome.step, outcome.batch));
        for (step, batch) in self.merged_batches.iter().copied().chain(unmerged) {
            keys.push(format!("outcome/{uid}/{step}/{batch}"));
        }
        keys
    }

    pub(super) fn key_count(&self) -> u32 {
        let outcomes = self.outcomes.len() + self.merged_batches.len();
        let others = self.uncertain.len() + self.dismissed.len() + self.reopened.len();
        (self.single_kinds().count() + outcomes + others) as u32
    }

    /// Returns the kinds that the replay has, among those with one key for each replay.
    fn single_kinds(&self) -> impl Iterator<Item = &'static str> {
        let kinds = [
            ("start", self.start.is_some()),
            ("intent", self.intent.is_some()),
            ("unconfirmed", self.unconfirmed.is_some()),
            ("release", self.has_release),
            ("end", self.end.is_some()),
        ];
        kinds
            .into_iter()
            .filter(|(_, exists)| *exists)
            .map(|(kind, _)| kind)
    }

    fn add_intent(&mut self, intent: Intent, position: usize) {
        self.released = false;
        self.intent_position = position;
        self.intent = Some(intent);
    }

    fn add_outcome(&mut self, outcome: Outcome, position: usize) {
        // The end has merged the outcomes, so one that a user restores must not replace the one
        // with its number.
        if self.end.is_some() && self.has_merged(&outcome) {
            return;
        }
        self.note_action(position);
        let compare =
            |other: &Outcome| (other.step, other.batch).cmp(&(outcome.step, outcome.batch));
        match self.outcomes.binary_search_by(compare) {
            Ok(index) => self.outcomes[index] = outcome,
            Err(index) => self.outcomes.insert(index, outcome),
        }
    }

    /// No dead letter is in two batches.
    fn has_merged(&self, outcome: &Outcome) -> bool {
        let mut new = outcome.skipped.clone();
        outcome
            .moves
            .iter()
            .for_each(|sent_move| add_move(&mut new, sent_move));
        new.subtract(&self.sent());
        new.subtract(&self.skipped());
        new.count() == 0
    }

    /// An entry after the end is a restored one, whose action lies further back.
    fn note_action(&mut self, position: usize) {
        if self.end.is_none() {
            self.released = false;
            self.last_action_position = position;
        }
    }

    fn add_uncertain(&mut self, uncertain: Uncertain) {
        let key = |entry: &Uncertain| (entry.step, entry.number);
        match self.uncertain.binary_search_by_key(&key(&uncertain), key) {
            Ok(index) => self.uncertain[index] = uncertain,
            Err(index) => self.uncertain.insert(index, uncertain),
        }
    }

    fn add_dismissed(&mut self, dismissed: Dismissed, position: usize) {
        self.note_action(position);
        insert_by_number(&mut self.dismissed, dismissed);
    }

    /// Returns whether this replay sent or dismissed anything after `other` started.
    pub fn has_acted_since(&self, other: &Self) -> bool {
        self.last_action_position > other.start_position
    }

    /// Returns when this replay last sent, dismissed or reopened anything, or learned that a send
    /// was interrupted.
    pub fn last_action_time(&self) -> Option<i64> {
        let sent = self.outcomes.last().map(|outcome| outcome.at);
        let uncertain = self.uncertain.last().map(|entry| entry.at);
        sent.max(uncertain).max(
            self.dismissed
                .last()
                .or(self.reopened.last())
                .map(|entry| entry.at),
        )
    }

    /// Merges the outcomes, because nothing needs the batches of a finished replay and one outcome
    /// takes far less memory.
    fn add_end(&mut self, end: End) {
        self.end = Some(end);
        if let Some(intent) = &mut self.intent {
            intent.planned = Vec::new();
        }
        let mut outcomes = std::mem::take(&mut self.outcomes).into_iter();
        let Some(mut merged_outcome) = outcomes.next() else {
            return;
        };
        for outcome in outcomes {
            self.merged_batches
                .insert((merged_outcome.step, merged_outcome.batch));
            merged_outcome.extend(outcome);
        }
        merged_outcome.moves.shrink_to_fit();
        self.outcomes = vec![merged_outcome];
    }

    /// Returns the moves that were sent.
    pub fn sent_moves(&self) -> impl Iterator<Item = &Move> {
        self.outcomes.iter().flat_map(|outcome| &outcome.moves)
    }

    /// Returns the moves that were found in an aborted transaction.
    pub fn uncertain_moves(&self) -> impl Iterator<Item = &Move> {
        self.uncertain.iter().flat_map(|entry| &entry.moves)
    }

    /// Returns the dead letters whose records were sent.
    pub fn sent(&self) -> PartitionSets {
        let mut sent = PartitionSets::new();
        self.sent_moves()
            .for_each(|sent_move| add_move(&mut sent, sent_move));
        sent
    }

    /// Returns the dead letters that the replay closed by sending them, and that have no verdict
    /// yet. While it runs, the ledger learns of verdicts once for each step.
    pub fn unsettled(&self) -> PartitionSets {
        if !self
            .start
            .as_ref()
            .is_some_and(|start| start.tracks_settlement && start.closes_messages())
        {
            return PartitionSets::new();
        }
        let mut unsettled = match &self.end {
            Some(end) => end.unsettled.clone(),
            None => self.sent_since_checkpoint(),
        };
        if let Some(entry) = &self.unconfirmed {
            for judged in [
                &entry.expired,
                &entry.skipped,
                &entry.taken_back,
                &entry.resolved,
            ] {
                unsettled.subtract(judged);
            }
        }
        unsettled
    }

    fn sent_since_checkpoint(&self) -> PartitionSets {
        let checkpoint = self
            .intent
            .as_ref()
            .and_then(|intent| intent.settled.as_ref());
        let first_batch = checkpoint.map_or(0, |settled| settled.batches);
        let mut sent = PartitionSets::new();
        for outcome in self
            .outcomes
            .iter()
            .filter(|outcome| outcome.batch >= first_batch)
        {
            outcome
                .moves
                .iter()
                .for_each(|sent_move| add_move(&mut sent, sent_move));
        }
        sent
    }

    /// Returns whether a move counts as a replay to `topic`. `None` means its source topic, which
    /// any topic of the group stands for.
    pub(super) fn counts_for(&self, sent: &Move, topic: Option<&str>) -> bool {
        let is_source = topic.is_none_or(|topic| topic == sent.source.topic);
        sent.is_to(topic)
            || (is_source && self.start.as_ref().is_some_and(Start::stands_for_source))
    }

    /// Returns the dead letters whose records consumers may or may not have received.
    pub fn uncertain_offsets(&self) -> PartitionSets {
        let mut uncertain = merged(self.uncertain.iter().map(|entry| &entry.unlocated));
        self.uncertain_moves()
            .for_each(|sent_move| add_move(&mut uncertain, sent_move));
        uncertain
    }

    /// Returns the dead letters that were sent to `topic` or are uncertain there, and were not
    /// taken back. `None` means their source topics.
    pub fn sent_or_uncertain_to(&self, topic: Option<&str>) -> PartitionSets {
        let mut handled = PartitionSets::new();
        if self
            .start
            .as_ref()
            .is_none_or(|start| may_have_sent_to(start, topic))
        {
            handled = merged(self.uncertain.iter().map(|entry| &entry.unlocated));
        }
        for sent_move in self.sent_moves().chain(self.uncertain_moves()) {
            if self.counts_for(sent_move, topic) {
                add_move(&mut handled, sent_move);
            }
        }
        let mut handled = self.with_siblings(handled);
        if let Some(entry) = &self.unconfirmed {
            handled.subtract(&entry.taken_back);
        }
        handled
    }

    /// Adds the siblings of these selected dead letters.
    pub fn with_siblings(&self, mut selected: PartitionSets) -> PartitionSets {
        if let Some(start) = &self.start {
            selected.add(&start.siblings.of(&selected));
        }
        selected
    }

    /// Returns the dead letters that were skipped as unsendable, at the start or later.
    pub fn skipped(&self) -> PartitionSets {
        let start = self.start.iter().map(|start| &start.skipped);
        merged(start.chain(self.outcomes.iter().map(|outcome| &outcome.skipped)))
    }

    /// Returns the dead letters that were dismissed.
    pub fn dismissed(&self) -> PartitionSets {
        let mut dismissed = PartitionSets::new();
        self.dismissed
            .iter()
            .for_each(|entry| dismissed.add(&entry.dlq_offsets()));
        dismissed
    }

    /// Returns the dead letters whose latest dismissal this one undid.
    pub fn reopened(&self) -> PartitionSets {
        let mut reopened = PartitionSets::new();
        self.reopened
            .iter()
            .for_each(|entry| reopened.add(&entry.dlq_offsets()));
        reopened
    }

    /// Returns the source and origin positions of the messages that were sent, are uncertain, or
    /// were dismissed or reopened.
    pub fn messages(&self) -> impl Iterator<Item = (Partition<'_>, &OffsetSet)> {
        let planned = self.uncertain.iter().flat_map(|entry| &entry.planned);
        let moves = self
            .sent_moves()
            .chain(self.uncertain_moves())
            .chain(planned);
        let moves =
            moves.map(|sent| (sent.source_partition(), &sent.source_offsets, &sent.origins));
        let dismissals = self
            .dismissed
            .iter()
            .chain(&self.reopened)
            .flat_map(|entry| &entry.dismissals);
        let dismissals = dismissals.map(|entry| {
            (
                entry.source_partition(),
                &entry.source_offsets,
                &entry.origins,
            )
        });
        moves
            .chain(dismissals)
            .flat_map(|(source, offsets, origins)| {
                let origins = origins
                    .iter()
                    .map(|origins| (origins.partition(), &origins.offsets));
                origins.chain([(source, offsets)])
            })
    }

    /// Returns the last intent if its records are written outside a transaction. No claim closes it.
    pub fn plain_intent(&self) -> Option<&Intent> {
        self.intent
            .as_ref()
            .filter(|intent| intent.producer_id.is_some())
    }

    /// Returns the dead letters of the last intent that have no outcome. A new owner searches the
    /// targets for them.
    pub fn unresolved(&self) -> PartitionSets {
        let mut unresolved = self
            .intent
            .as_ref()
            .map(|intent| intent.dlq_offsets.clone())
            .unwrap_or_default();
        for resolved in [self.sent(), self.uncertain_offsets(), self.skipped()] {
            unresolved.subtract(&resolved);
        }
        unresolved
    }
}

fn insert_by_number(entries: &mut Vec<Dismissed>, entry: Dismissed) {
    match entries.binary_search_by_key(&entry.number, |other| other.number) {
        Ok(index) => entries[index] = entry,
        Err(index) => entries.insert(index, entry),
    }
}

pub(super) fn merged<'s>(sets: impl Iterator<Item = &'s PartitionSets>) -> PartitionSets {
    let mut merged = PartitionSets::new();
    sets.for_each(|set| merged.add(set));
    merged
}

fn add_move(sets: &mut PartitionSets, sent_move: &Move) {
    sets.partition_mut(sent_move.dlq_partition)
        .union_with(&sent_move.dlq_offsets);
}

/// Returns whether a replay's unlocated records may have gone to `topic`. `None` means their source
/// topics.
pub(super) fn may_have_sent_to(start: &Start, topic: Option<&str>) -> bool {
    match (start.destination.topic.as_deref(), topic) {
        (Some(destination), Some(topic)) => destination == topic,
        (None, None) => true,
        (None, Some(topic)) => start.topics.contains_key(topic),
        (Some(_), None) => start.closes_messages(),
    }
}
