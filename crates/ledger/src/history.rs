//! What the ledger's entries say together about one dead-letter topic: the truth about what was sent.

use super::entry::{Claim, Dismissed, End, Entry, Intent, Move, Outcome, Start, Uncertain};
use redrive_kafka::TopicId;
use redrive_kafka::offset_set::{PartitionSets, by_partition};
use std::collections::{BTreeMap, BTreeSet};

/// All entries of one dead-letter topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The last claim; of one installation that of the highest term.
    pub claim: Option<Claim>,
    /// By the replay object's uid.
    pub replays: BTreeMap<String, ReplayHistory>,
    /// How many records were read, entries that replaced each other included.
    pub entries: usize,
    /// Which of them was the last claim: its owner has found out what had been begun before.
    pub(super) claimed: usize,
}

/// All entries of one replay.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplayHistory {
    pub start: Option<Start>,
    /// The last one.
    pub intent: Option<Intent>,
    /// Which of the ledger's entries that was.
    pub(super) intended: usize,
    /// Which of them began the replay, and which was the last that dealt with messages.
    began: usize,
    acted: usize,
    /// By step and slice.
    pub outcomes: Vec<Outcome>,
    /// By step and number.
    pub uncertain: Vec<Uncertain>,
    /// By number.
    pub dismissed: Vec<Dismissed>,
    /// Whether the last owner handed it over in good order, and nothing was sent since.
    pub released: bool,
    pub end: Option<End>,
}

impl History {
    /// Takes in one entry, later ones after earlier ones.
    pub fn add(&mut self, entry: Entry) {
        self.entries += 1;
        if let Some(uid) = entry.uid().map(str::to_owned) {
            self.replays.entry(uid).or_default().add(entry, self.entries);
        } else if let Entry::Claim(claim) = entry {
            self.claimed = self.entries;
            self.claim = Some(higher(self.claim.take(), claim));
        }
    }

    /// Whether the topic was ever claimed, or anything was sent.
    pub fn is_empty(&self) -> bool {
        self.claim.is_none() && self.replays.is_empty()
    }

    /// Whether something of the replay was begun that may be on its way, and that no later owner has found out about yet.
    pub fn is_open(&self, replay: &ReplayHistory) -> bool {
        replay.end.is_none() && !replay.released && replay.intended > self.claimed
    }

    /// Offsets of the dead letters that replays of `group` had begun to send, and of which no owner has found out what became.
    pub fn in_doubt(&self, group: &str) -> PartitionSets {
        self.open_letters(group, |replay| self.is_open(replay))
    }

    /// Offsets of the dead letters that replays of `group` which have not ended were about to send, and as far as is known have not.
    pub fn unsent(&self, group: &str) -> PartitionSets {
        self.open_letters(group, |replay| replay.end.is_none())
    }

    fn open_letters(&self, group: &str, of: impl Fn(&ReplayHistory) -> bool) -> PartitionSets {
        let replays = self.replays.values().filter(|replay| replay.is_of(group) && of(replay));
        let open: Vec<_> = replays.map(ReplayHistory::open_letters).collect();
        merged(open.iter())
    }

    /// Source and target topics of all replays.
    pub fn topics(&self) -> BTreeSet<String> {
        self.starts().flat_map(|start| start.topics.keys().cloned()).collect()
    }

    /// Of topics that are others today than they were in some replay: when they were last what they are not any more. `current`
    /// has the ids of today.
    pub fn made_anew(&self, current: &BTreeMap<String, TopicId>) -> BTreeMap<String, i64> {
        let mut times = BTreeMap::new();
        for start in self.starts() {
            for (topic, _) in
                start.topics.iter().filter(|(topic, id)| current.get(*topic).is_some_and(|now| now != *id))
            {
                let last = times.entry(topic.clone()).or_insert(start.at);
                *last = start.at.max(*last);
            }
        }
        times
    }

    fn starts(&self) -> impl Iterator<Item = &Start> {
        self.replays.values().filter_map(|replay| replay.start.as_ref())
    }
}

impl ReplayHistory {
    /// Whether it replays dead letters of that group.
    pub fn is_of(&self, group: &str) -> bool {
        self.start.as_ref().is_some_and(|start| start.group == group)
    }

    fn add(&mut self, entry: Entry, number: usize) {
        match entry {
            Entry::Claim(_) | Entry::Owned(_) => {}
            Entry::Start(start) => self.begin(start, number),
            Entry::Intent(intent) => self.intend(intent, number),
            Entry::Outcome(outcome) => self.conclude(outcome, number),
            Entry::Uncertain(uncertain) => self.doubt(uncertain),
            Entry::Dismissed(dismissed) => self.dismiss(dismissed, number),
            Entry::Release(_) => self.released = true,
            Entry::End(end) => self.finish(end),
        }
    }

    /// The start may be told again, with more than was known at first.
    fn begin(&mut self, start: Start, number: usize) {
        if self.start.replace(start).is_none() {
            self.began = number;
        }
    }

    fn intend(&mut self, intent: Intent, number: usize) {
        self.released = false;
        self.intended = number;
        self.intent = Some(intent);
    }

    fn conclude(&mut self, outcome: Outcome, number: usize) {
        self.released = false;
        self.acted = number;
        let at = |other: &Outcome| (other.step, other.slice).cmp(&(outcome.step, outcome.slice));
        match self.outcomes.binary_search_by(at) {
            Ok(place) => self.outcomes[place] = outcome,
            Err(place) => self.outcomes.insert(place, outcome),
        }
    }

    fn doubt(&mut self, uncertain: Uncertain) {
        let key = |entry: &Uncertain| (entry.step, entry.number);
        match self.uncertain.binary_search_by_key(&key(&uncertain), key) {
            Ok(place) => self.uncertain[place] = uncertain,
            Err(place) => self.uncertain.insert(place, uncertain),
        }
    }

    fn dismiss(&mut self, dismissed: Dismissed, number: usize) {
        self.released = false;
        self.acted = number;
        match self.dismissed.binary_search_by_key(&dismissed.number, |entry| entry.number) {
            Ok(place) => self.dismissed[place] = dismissed,
            Err(place) => self.dismissed.insert(place, dismissed),
        }
    }

    /// Whether it has sent or dismissed anything since the other one began.
    pub fn has_acted_since(&self, other: &Self) -> bool {
        self.acted > other.began
    }

    /// Nobody asks for the slices of a replay that is over: as one they take a fraction of the memory.
    fn finish(&mut self, end: End) {
        self.end = Some(end);
        let mut slices = std::mem::take(&mut self.outcomes).into_iter();
        let Some(mut whole) = slices.next() else { return };
        for slice in slices {
            whole.extend(slice);
        }
        self.outcomes.push(whole);
    }

    /// The moves that were committed, with their step and time.
    pub fn sent_moves(&self) -> impl Iterator<Item = (&Move, u32, i64)> {
        self.outcomes.iter().flat_map(|outcome| outcome.moves.iter().map(|of| (of, outcome.step, outcome.at)))
    }

    /// The moves found on a target in an aborted transaction, with their step and time.
    pub fn uncertain_moves(&self) -> impl Iterator<Item = (&Move, u32, i64)> {
        self.uncertain.iter().flat_map(|entry| entry.moves.iter().map(|of| (of, entry.step, entry.at)))
    }

    /// Offsets of the dead letters whose records were sent and committed, once each.
    pub fn sent(&self) -> PartitionSets {
        let mut sent = PartitionSets::new();
        self.sent_moves().for_each(|(of, ..)| add(&mut sent, of));
        sent
    }

    /// Offsets of the dead letters whose records only readers of uncommitted records may have seen.
    pub fn uncertain_letters(&self) -> PartitionSets {
        let mut uncertain = merged(self.uncertain.iter().map(|entry| &entry.unlocated));
        self.uncertain_moves().for_each(|(of, ..)| add(&mut uncertain, of));
        uncertain
    }

    /// Offsets of the dead letters whose records that topic has, or may have shown to readers of uncommitted records; none: the
    /// topics they came from.
    pub fn taken_to(&self, topic: Option<&str>) -> PartitionSets {
        let may_be_there = self.start.as_ref().is_none_or(|start| may_be_to(start, topic));
        let mut taken = merged(self.uncertain.iter().filter(|_| may_be_there).map(|entry| &entry.unlocated));
        let moves = self.sent_moves().chain(self.uncertain_moves()).filter(|(of, ..)| of.is_to(topic));
        moves.for_each(|(of, ..)| add(&mut taken, of));
        taken
    }

    /// Offsets of the dead letters that were left out, at the start or on the way, as they can't be sent.
    pub fn skipped(&self) -> PartitionSets {
        let start = self.start.iter().map(|start| &start.skipped);
        merged(start.chain(self.outcomes.iter().map(|outcome| &outcome.skipped)))
    }

    /// Offsets of the dead letters that were marked as handled.
    pub fn dismissed(&self) -> PartitionSets {
        let mut dismissed = PartitionSets::new();
        self.dismissed.iter().for_each(|entry| by_partition::add(&mut dismissed, &entry.all_letters()));
        dismissed
    }

    /// Letters of the last intent of which nothing is known: to be looked for on their targets by a new owner.
    pub fn open_letters(&self) -> PartitionSets {
        let mut open = self.intent.as_ref().map(|intent| intent.letters.clone()).unwrap_or_default();
        for known in [self.sent(), self.uncertain_letters(), self.skipped()] {
            by_partition::subtract(&mut open, &known);
        }
        open
    }
}

fn higher(known: Option<Claim>, new: Claim) -> Claim {
    match known {
        Some(known) if known.installation == new.installation && known.term > new.term => known,
        _ => new,
    }
}

fn merged<'s>(sets: impl Iterator<Item = &'s PartitionSets>) -> PartitionSets {
    let mut merged = PartitionSets::new();
    sets.for_each(|more| by_partition::add(&mut merged, more));
    merged
}

fn add(sets: &mut PartitionSets, of: &Move) {
    sets.entry(of.letter_partition).or_default().union_with(&of.letters);
}

/// Whether what was cut off before it was known where it went may have gone to that topic; none: back to where it came from.
pub(super) fn may_be_to(start: &Start, topic: Option<&str>) -> bool {
    match (start.destination.topic.as_deref(), topic) {
        (Some(named), Some(topic)) => named == topic,
        (None, None) => true,
        (None, Some(named)) => start.topics.contains_key(named),
        (Some(_), None) => !start.destination.is_elsewhere,
    }
}
