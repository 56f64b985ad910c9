//! "Already replayed, when, and by which?", answered for each dead letter from the ledger alone.

use super::entry::{Dismissed, Move, Start};
use super::history::{History, ReplayHistory, may_be_to};
use crate::dead_letter::DeadLetter;
use crate::recreated::{Part, Remade, Taken, from_place};
use redrive_kafka::offset_set::{OffsetSet, PartitionSets, by_partition};
use redrive_kafka::{Coordinates, TopicId, TopicPartition};
use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::sync::Arc;

/// What was sent again for one group to one target: a look at messages on another topic takes none from their source.
#[derive(Clone, Debug, Default)]
pub struct Replayed {
    sent: Sightings,
    uncertain: Sightings,
    remade: Remade,
    dismissed: Sightings,
    /// By target partition.
    copies: Sightings,
    /// On targets that were made anew since.
    lost_copies: Sightings,
    /// The ends of the dead-letter topic before a replay's first send, by uid.
    ends_before: HashMap<Arc<str>, BTreeMap<i32, i64>>,
    /// Dead letters that were sent or are uncertain, by partition of the dead-letter topic.
    letters: Letters,
    /// Those of them that no replay has committed.
    cut_off: PartitionSets,
    /// Dead letters that were dismissed.
    handled: Letters,
    /// Dead letters that were begun, and nobody has found out yet what became of them.
    in_doubt: PartitionSets,
    /// Of which dead letters the copies on other topics than the target are, by partition.
    origins: HashMap<TopicPartition, Vec<Origin>>,
    /// Where copies went, by the attempt they were.
    attempts: HashMap<TopicPartition, BTreeMap<u32, OffsetSet>>,
}

/// The replay that sent a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sighting {
    /// When that replay last sent something of the same source partition, in milliseconds since the epoch.
    pub at: i64,
    /// `namespace/name` of the replay object.
    pub replay: Arc<str>,
    pub uid: Arc<str>,
}

/// Copies on one target partition, and the dead letters of one partition that they pair up with by rank.
#[derive(Clone, Debug)]
struct Origin {
    copies: OffsetSet,
    partition: i32,
    letters: OffsetSet,
}

/// By partition of the dead-letter topic, one set and sighting for each replay.
type Letters = HashMap<i32, Vec<(OffsetSet, Sighting)>>;

/// By partition, one set and sighting for each replay.
pub(super) type Sightings = HashMap<TopicPartition, Vec<(OffsetSet, Sighting)>>;

impl History {
    /// What was sent again for `group`, to be asked for each dead letter; without what was sent to or from topics that were made
    /// anew since: such a topic counts its offsets from 0 again. `current` has the ids of today. Of topics it lacks, as they are
    /// deleted or may not be looked at, nothing new can have come: what is known of them stays so, or a message with two dead
    /// letters could go twice. `to`: another target than the sources.
    pub fn index_of_current(&self, group: &str, to: Option<&str>, current: &BTreeMap<String, TopicId>) -> Replayed {
        Replayed::of(self, group, to, |(topic, id)| current.get(topic).is_none_or(|now| *now == id))
    }

    /// The dead letters that only readers of uncommitted records can have got there.
    fn cut_off(&self, group: &str, to: Option<&str>) -> PartitionSets {
        let ours = || self.replays.values().filter(|replay| replay.is_of(group));
        let mut letters = PartitionSets::new();
        for replay in ours().filter(|replay| !replay.uncertain.is_empty()) {
            by_partition::add(&mut letters, &replay.taken_to(to));
        }
        for (of, ..) in ours().flat_map(ReplayHistory::sent_moves).filter(|(of, ..)| of.is_to(to)) {
            letters.entry(of.letter_partition).and_modify(|set| set.subtract(&of.letters));
        }
        letters
    }
}

impl Replayed {
    pub(super) fn of(
        history: &History,
        group: &str,
        to: Option<&str>,
        counts: impl Fn((&str, TopicId)) -> bool,
    ) -> Self {
        let mut index =
            Self { in_doubt: history.in_doubt(group), cut_off: history.cut_off(group, to), ..Self::default() };
        for replay in history.replays.values().filter(|replay| replay.is_of(group)) {
            index.add(replay, to, &counts);
        }
        index
    }

    fn add(&mut self, replay: &ReplayHistory, to: Option<&str>, counts: &impl Fn((&str, TopicId)) -> bool) {
        let Some(start) = &replay.start else { return };
        let by = Sighting { at: 0, replay: format!("{}/{}", start.namespace, start.name).into(), uid: uid(start) };
        self.ends_before.insert(by.uid.clone(), start.dead_letter_ends.clone());
        let sent = || replay.sent_moves().filter(|(of, ..)| of.is_to(to));
        let uncertain = || replay.uncertain_moves().filter(|(of, ..)| of.is_to(to));
        for (of, _, at) in sent().chain(uncertain()) {
            see(&mut self.letters, (&of.letter_partition, &of.letters), at, &by);
        }
        for entry in replay.uncertain.iter().filter(|_| may_be_to(start, to)) {
            entry.unlocated.iter().for_each(|unlocated| see(&mut self.letters, unlocated, entry.at, &by));
        }
        let is_current = |of: &Move| counts((&of.source.topic, of.source_id));
        for (of, _, at) in sent().filter(|(of, ..)| is_current(of)) {
            see(&mut self.sent, (&of.source, &of.source_offsets), at, &by);
        }
        for (of, _, at) in uncertain().filter(|(of, ..)| is_current(of)) {
            see(&mut self.uncertain, (&of.source, &of.source_offsets), at, &by);
        }
        for (of, _, at) in sent().chain(uncertain()).filter(|(of, ..)| !is_current(of)) {
            let (letters, source) = ((of.letter_partition, &of.letters), (&of.source, &of.source_offsets));
            self.remade.add(start, Part { letters, source, source_id: of.source_id }, at, &by);
        }
        replay.dismissed.iter().for_each(|entry| self.add_dismissed(start, entry, &by, counts));
        for (of, _, at) in replay.sent_moves().chain(replay.uncertain_moves()) {
            if counts((&of.target.topic, of.target_id)) {
                let attempts = self.attempts.entry(of.target.clone()).or_default();
                attempts.entry(of.attempt).or_default().union_with(&of.target_offsets);
                see(&mut self.copies, (&of.target, &of.target_offsets), at, &by);
                if to.is_some_and(|to| to != of.target.topic) {
                    let (copies, letters) = (of.target_offsets.clone(), of.letters.clone());
                    let origin = Origin { copies, partition: of.letter_partition, letters };
                    self.origins.entry(of.target.clone()).or_default().push(origin);
                }
            } else {
                see(&mut self.lost_copies, (&of.target, &of.target_offsets), at, &by);
            }
        }
    }

    fn add_dismissed(
        &mut self,
        start: &Start,
        entry: &Dismissed,
        by: &Sighting,
        counts: &impl Fn((&str, TopicId)) -> bool,
    ) {
        entry.gone.iter().for_each(|gone| see(&mut self.handled, gone, entry.at, by));
        for of in &entry.letters {
            let (letters, source) = ((of.letter_partition, &of.letters), (&of.source, &of.source_offsets));
            see(&mut self.handled, (&of.letter_partition, &of.letters), entry.at, by);
            match counts((&of.source.topic, of.source_id)) {
                true => see(&mut self.dismissed, source, entry.at, by),
                false => self.remade.add(start, Part { letters, source, source_id: of.source_id }, entry.at, by),
            }
        }
    }

    /// The latest replay that sent this very dead letter, or may have shown it to readers of uncommitted records.
    pub fn was_taken(&self, partition: i32, offset: i64) -> Option<Sighting> {
        latest(self.letters.get(&partition)?, offset)
    }

    /// The dead letters that a replay was cut off while sending, and that none has committed.
    pub fn cut_off(&self) -> &PartitionSets {
        &self.cut_off
    }

    /// Whether the dead letter may be on its target without anybody having found out yet.
    pub fn is_in_doubt(&self, partition: i32, offset: i64) -> bool {
        by_partition::contains(&self.in_doubt, partition, offset)
    }

    /// The latest replay that sent the message that was at `source`.
    pub fn was_sent(&self, source: &Coordinates) -> Option<Sighting> {
        latest(self.sent.get(&source.topic_partition())?, source.offset)
    }

    /// The latest replay that may have shown the message to readers of uncommitted records.
    pub fn was_uncertain(&self, source: &Coordinates) -> Option<Sighting> {
        latest(self.uncertain.get(&source.topic_partition())?, source.offset)
    }

    /// The replays that may have taken the letter's message by another dead letter, where the source topic was made anew.
    pub fn taken_of_remade(&self, letter: &DeadLetter) -> impl Iterator<Item = Taken<'_>> {
        // A copy that came back equals the message that was once at its offset. Only who came after the copy can have taken it.
        let follows_copies =
            |by: &Sighting| self.lost_copies_at(letter).all(|copy| copy.uid != by.uid && copy.at < by.at);
        self.remade.taken_from(letter).filter(move |taken| taken.by.at >= letter.timestamp || follows_copies(taken.by))
    }

    /// The latest object that marked the message at `source` as handled.
    pub fn was_dismissed(&self, source: &Coordinates) -> Option<Sighting> {
        latest(self.dismissed.get(&source.topic_partition())?, source.offset)
    }

    /// The latest object that marked this very dead letter as handled.
    pub fn was_handled(&self, partition: i32, offset: i64) -> Option<Sighting> {
        latest(self.handled.get(&partition)?, offset)
    }

    /// The replay that sent the copy at `target`.
    pub fn came_back_from(&self, target: &Coordinates) -> Option<Sighting> {
        latest(self.copies.get(&target.topic_partition())?, target.offset)
    }

    /// Whether a replay has put a copy at the letter's source after the letter was written. Then that topic was made anew, and
    /// the copy may well be of the same message, but it has not come back.
    pub fn is_before_copy(&self, letter: &DeadLetter) -> bool {
        // There may be thousands of replays, and most messages are no copies.
        let by = (self.attempt_of(&letter.source) > 0).then(|| self.came_back_from(&letter.source)).flatten();
        by.is_some_and(|by| self.is_before(letter, &by.uid))
    }

    /// The replays that had put a copy at the letter's source before it was written, in a topic that was made anew since.
    pub fn lost_copies_at(&self, letter: &DeadLetter) -> impl Iterator<Item = &Sighting> {
        from_place(&self.lost_copies, letter).filter(|by| !self.is_before(letter, &by.uid))
    }

    fn is_before(&self, letter: &DeadLetter, uid: &str) -> bool {
        self.ends_before.get(uid).and_then(|ends| ends.get(&letter.partition)).is_some_and(|end| letter.offset < *end)
    }

    /// The dead letter whose message the copy at `place` is, by partition and offset: where the look is at another topic than that
    /// of the copy, both dead letters stand for the same message there.
    pub fn origin_of(&self, place: &Coordinates) -> Option<(i32, i64)> {
        let origins = self.origins.get(&place.topic_partition())?;
        // There may be thousands, and most messages are no copies.
        self.came_back_from(place)?;
        let letter =
            |origin: &Origin| Some((origin.partition, origin.letters.nth(origin.copies.rank_of(place.offset)?)?));
        origins.iter().rev().find_map(letter)
    }

    /// Whether there may be two dead letters for a message in that way.
    pub fn has_origins(&self) -> bool {
        !self.origins.is_empty()
    }

    /// The attempt number of the copy at `target`; 0 if it is none of ours.
    pub fn attempt_of(&self, target: &Coordinates) -> u32 {
        let Some(attempts) = self.attempts.get(&target.topic_partition()) else { return 0 };
        let of = attempts.iter().rev().find(|(_, offsets)| offsets.contains(target.offset));
        of.map_or(0, |(attempt, _)| *attempt)
    }
}

fn uid(start: &Start) -> Arc<str> {
    start.uid.as_str().into()
}

/// A replay's moves follow each other, so its set is the last one, if there is one.
pub(super) fn see<P: Clone + Eq + Hash>(
    sightings: &mut HashMap<P, Vec<(OffsetSet, Sighting)>>,
    (place, new): (&P, &OffsetSet),
    at: i64,
    by: &Sighting,
) {
    let sets = sightings.entry(place.clone()).or_default();
    match sets.last_mut() {
        Some((offsets, seen)) if seen.uid == by.uid => {
            offsets.union_with(new);
            seen.at = seen.at.max(at);
        }
        _ => sets.push((new.clone(), Sighting { at, ..by.clone() })),
    }
}

fn latest<'s>(sets: impl IntoIterator<Item = &'s (OffsetSet, Sighting)>, offset: i64) -> Option<Sighting> {
    let seen = sets.into_iter().filter(|(offsets, _)| offsets.contains(offset));
    seen.map(|(_, sighting)| sighting).max_by_key(|sighting| sighting.at).cloned()
}
