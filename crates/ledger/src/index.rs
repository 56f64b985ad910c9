//! Indexes a history to look up what was last done with a dead letter or its message.

use super::history::{History, ReplayHistory, may_have_sent_to};
use super::moves::Move;
use super::position::{Partition, PartitionMap, Position};
use super::replay_ref::ReplayRef;
use redrive_kafka::offset_set::{OffsetSet, PartitionSets, by_partition};
use redrive_kafka::{Coordinates, TopicId};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ActionKind {
    Sent,
    Dismissed,
    /// The transaction that was sending the message was aborted.
    Interrupted,
    /// The replayed record was deleted before the group processed it.
    Expired,
    /// The group's offsets passed the replayed record without showing that a consumer received it.
    Skipped,
}

/// What one replay did with some messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Action {
    pub kind: ActionKind,
    pub replay: Arc<ReplayRef>,
    /// When the replay last sent or dismissed anything, in milliseconds since the epoch.
    pub at: i64,
    /// The replay's position in the ledger, then the action's position within the replay.
    pub order: (usize, u8),
}

/// What one group's replays dismissed, or sent to one target. Sending messages to another topic doesn't count as replaying them
/// to their source.
#[derive(Clone, Debug, Default)]
pub struct ReplayIndex {
    by_dead_letter: BTreeMap<i32, Actions>,
    /// Holds each message under its origin, and under the record that failed, which is all that older versions recorded.
    by_position: PartitionMap<Actions>,
    /// The position of each replay in the ledger, by UID.
    order: HashMap<String, usize>,
    /// Dead letters whose send began, and whose outcome no owner has determined yet.
    in_doubt: PartitionSets,
    /// Dead letters that a replay found to be duplicates, or to name an offset without a record.
    redundant: PartitionSets,
}

/// The actions on one partition, oldest first.
#[derive(Clone, Debug, Default)]
struct Actions {
    /// There may be thousands of replays, and one lookup here rules them all out.
    all: OffsetSet,
    list: Vec<(OffsetSet, Action)>,
}

impl Actions {
    fn add(&mut self, offsets: &OffsetSet, action: &Action) {
        self.all.union_with(offsets);
        match self.list.last_mut() {
            Some((earlier, last)) if last.order == action.order => earlier.union_with(offsets),
            _ => self.list.push((offsets.clone(), action.clone())),
        }
    }

    /// Returns the latest action first.
    fn at(&self, offset: i64) -> impl Iterator<Item = &Action> {
        let list = if self.all.contains(offset) { self.list.as_slice() } else { &[] };
        list.iter().rev().filter(move |(offsets, _)| offsets.contains(offset)).map(|(_, action)| action)
    }
}

impl ReplayIndex {
    /// Indexes the replays of `group` to `target`, where `None` means the source topics.
    pub fn new(history: &History, dlq: TopicId, group: &str, target: Option<&str>) -> Self {
        let mut index = Self { in_doubt: history.in_doubt(group), ..Self::default() };
        let mut replays: Vec<_> = history.replays.values().filter(|replay| replay.is_for_group(group)).collect();
        replays.sort_by_key(|replay| replay.start_position);
        for replay in replays {
            index.add(replay, dlq, target);
        }
        index
    }

    fn add(&mut self, replay: &ReplayHistory, dlq: TopicId, target: Option<&str>) {
        let Some(start) = &replay.start else { return };
        self.order.insert(start.uid.clone(), replay.start_position);
        by_partition::add(&mut self.redundant, &start.redundant);
        let replay_ref = Arc::new(ReplayRef::new(dlq, start));
        let at = replay.last_action_time().unwrap_or(start.at);
        let action = |kind| Action { kind, replay: replay_ref.clone(), at, order: (replay.start_position, kind as u8) };
        // A dead letter without coordinates is its own source, and its message is replayed once any topic of the group has it.
        let reaches_group = start.destination.topic.is_some() && !start.destination.is_elsewhere;
        let counts =
            |sent: &Move| sent.is_to(target) || (reaches_group && sent.source.topic == start.dead_letter_topic);
        let sent = || replay.sent_moves().map(|(sent, ..)| sent).filter(|sent| counts(sent));

        sent().for_each(|sent| self.add_move(sent, &action(ActionKind::Sent)));
        self.add_dismissals(replay, &action(ActionKind::Dismissed));
        let interrupted = self.without_sent(replay.uncertain_offsets());
        for (aborted, ..) in replay.uncertain_moves().filter(|(aborted, ..)| counts(aborted)) {
            self.add_part(aborted, &interrupted, &action(ActionKind::Interrupted));
        }
        if may_have_sent_to(start, target) {
            for entry in &replay.uncertain {
                let unlocated = self.without_sent(entry.unlocated.clone());
                self.add_dead_letters(&unlocated, &action(ActionKind::Interrupted));
            }
        }
        if let Some(unconfirmed) = &replay.unconfirmed {
            sent().for_each(|sent| self.add_part(sent, &unconfirmed.expired, &action(ActionKind::Expired)));
            sent().for_each(|sent| self.add_part(sent, &unconfirmed.skipped, &action(ActionKind::Skipped)));
        }
    }

    /// An interrupted attempt to send a message a second time does not reopen it.
    fn without_sent(&self, mut dead_letters: PartitionSets) -> PartitionSets {
        for (partition, offsets) in &mut dead_letters {
            let is_sent =
                |offset| self.of_dead_letter(*partition, offset).is_some_and(|last| last.kind == ActionKind::Sent);
            *offsets = offsets.iter().filter(|offset| !is_sent(*offset)).collect();
        }
        dead_letters
    }

    fn add_move(&mut self, sent: &Move, action: &Action) {
        self.by_dead_letter.entry(sent.dlq_partition).or_default().add(&sent.dlq_offsets, action);
        self.add_positions(sent.source_partition(), &sent.source_offsets, action);
        if let Some(origins) = &sent.origins {
            self.add_positions(origins.partition(), &origins.offsets, action);
        }
    }

    /// Adds the messages of a move whose dead letters are among `dead_letters`.
    fn add_part(&mut self, sent: &Move, dead_letters: &PartitionSets, action: &Action) {
        let Some(wanted) = dead_letters.get(&sent.dlq_partition) else { return };
        let part: OffsetSet = sent.dlq_offsets.iter().filter(|offset| wanted.contains(*offset)).collect();
        if part.is_empty() {
            return;
        }
        if part == sent.dlq_offsets {
            return self.add_move(sent, action);
        }
        self.by_dead_letter.entry(sent.dlq_partition).or_default().add(&part, action);
        if let Some(origins) = &sent.origins {
            let messages = sent.pairs().zip(origins.offsets.iter());
            let offsets = messages.filter(|((dlq_offset, _), _)| part.contains(*dlq_offset)).map(|(_, origin)| origin);
            self.add_positions(origins.partition(), &offsets.collect(), action);
        }
    }

    fn add_dismissals(&mut self, replay: &ReplayHistory, action: &Action) {
        self.add_dead_letters(&replay.dismissed(), action);
        for dismissal in replay.dismissed.iter().flat_map(|entry| &entry.dismissals) {
            self.add_positions(dismissal.source_partition(), &dismissal.source_offsets, action);
            if let Some(origins) = &dismissal.origins {
                self.add_positions(origins.partition(), &origins.offsets, action);
            }
        }
    }

    fn add_dead_letters(&mut self, dead_letters: &PartitionSets, action: &Action) {
        for (partition, offsets) in dead_letters {
            self.by_dead_letter.entry(*partition).or_default().add(offsets, action);
        }
    }

    fn add_positions(&mut self, partition: Partition<'_>, offsets: &OffsetSet, action: &Action) {
        self.by_position.get_or_default(partition).add(offsets, action);
    }

    /// Returns the latest action on this exact dead letter.
    pub fn of_dead_letter(&self, partition: i32, offset: i64) -> Option<&Action> {
        self.by_dead_letter.get(&partition)?.at(offset).next()
    }

    /// Returns the latest action on the message of this record. Without a topic ID, a position identifies no message.
    pub fn of_record(&self, record: Position<'_>) -> Option<&Action> {
        if record.id.is_nil() {
            return None;
        }
        self.by_position.get(record.partition())?.at(record.offset).next()
    }

    /// Returns the actions on messages at these coordinates, in every topic that has had the name, each with that topic's ID.
    pub fn of_any_id(&self, at: &Coordinates) -> impl Iterator<Item = (TopicId, &Action)> + use<'_> {
        let offset = at.offset;
        let topics = self.by_position.of_any_id(&at.topic, at.partition);
        topics.flat_map(move |(id, actions)| actions.at(offset).map(move |action| (id, action)))
    }

    /// Returns whether the replay with this UID is the action's own replay or a later one.
    pub fn is_at_or_after(&self, uid: &str, action: &Action) -> bool {
        self.order.get(uid).is_some_and(|position| *position >= action.order.0)
    }

    /// Returns whether the dead letter may be on its target without any owner having checked yet.
    pub fn is_in_doubt(&self, partition: i32, offset: i64) -> bool {
        by_partition::contains(&self.in_doubt, partition, offset)
    }

    pub fn is_redundant(&self, partition: i32, offset: i64) -> bool {
        by_partition::contains(&self.redundant, partition, offset)
    }
}
