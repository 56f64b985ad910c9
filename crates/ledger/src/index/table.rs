//! Indexes the actions of some replays by dead letter and by message.

use super::trail::Trail;
use super::{Action, ActionKind, ActionOrder};
use crate::entry::Dismissed;
use crate::mentions::RangeMentions;
use crate::moves::Move;
use crate::position::{Partition, PartitionMap, Position};
use crate::replay_history::{ReplayHistory, StartedReplay, may_have_sent_to};
use crate::replay_ref::ReplayRef;
use crate::truncations::Truncations;
use redrive_kafka::offset_set::{OffsetSet, PartitionSets};
use redrive_kafka::{Coordinates, TopicId};
use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// Which replays and which of their moves count.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    pub dlq: TopicId,
    pub group: String,
    /// The target topic, or `None` for the source topics.
    pub target: Option<String>,
    pub truncations: Truncations,
}

/// Given a dead letter's partition and offset, returns the actions of the archived replays.
pub type ArchivedActions<'a> = dyn Fn(i32, i64) -> Vec<Action> + 'a;

#[derive(Debug, Default)]
pub struct ActionTable {
    scope: Scope,
    by_dead_letter: BTreeMap<i32, Actions>,
    /// Holds each message under its origin, and under the record that failed, which is all that
    /// older versions recorded.
    by_position: PartitionMap<Actions>,
    /// The indexed replays, by UID.
    pub replays: HashMap<String, StartedReplay>,
    /// Dead letters that a replay found to be duplicates, or to name an offset without a record.
    pub redundant: PartitionSets,
}

/// The actions on one partition, oldest first.
#[derive(Debug, Default)]
struct Actions {
    /// The offsets of all actions, so that one lookup can rule them all out.
    all: OffsetSet,
    list: Vec<(OffsetSet, Action)>,
}

impl Actions {
    fn add(&mut self, offsets: &OffsetSet, action: &Action) {
        self.all.union_with(offsets);
        match self.list.last_mut() {
            Some((earlier, last))
                if (last.order, last.attempt) == (action.order, action.attempt) =>
            {
                earlier.union_with(offsets)
            }
            _ => self.list.push((offsets.clone(), action.clone())),
        }
    }

    /// Returns the latest action first.
    fn at(&self, offset: i64) -> impl Iterator<Item = &Action> {
        let list = if self.all.contains(offset) {
            self.list.as_slice()
        } else {
            &[]
        };
        list.iter()
            .rev()
            .filter(move |(offsets, _)| offsets.contains(offset))
            .map(|(_, action)| action)
    }
}

impl ActionTable {
    pub fn new(
        replays: impl Iterator<Item = Arc<ReplayHistory>>,
        scope: &Scope,
        archived: &ArchivedActions<'_>,
    ) -> Self {
        let mut replays: Vec<_> = replays.filter_map(StartedReplay::new).collect();
        replays.sort_by_key(|replay| replay.start_position);
        let mut table = Self {
            scope: scope.clone(),
            ..Self::default()
        };
        for replay in &replays {
            table.add(replay, scope, archived);
        }
        table
    }

    fn add(&mut self, replay: &StartedReplay, scope: &Scope, archived: &ArchivedActions<'_>) {
        let target = scope.target.as_deref();
        let start = replay.start();
        self.replays.insert(start.uid.clone(), replay.clone());
        let redundant = start.redundant.clone();
        self.redundant
            .add(&scope.truncations.surviving(start.at, redundant));
        let replay_ref = Arc::new(ReplayRef::new(scope.dlq, start, &scope.truncations));
        let at = replay.last_action_time().unwrap_or(start.at);
        let action = |kind| Action {
            kind,
            replay: replay_ref.clone(),
            at,
            order: ActionOrder {
                replay: replay.start_position,
                kind: kind as u8,
            },
            attempt: 0,
        };
        let attempt = |sent: &Move, kind| Action {
            attempt: sent.attempt,
            ..action(kind)
        };
        // A dead letter without coordinates is its own source, and its message is replayed once any
        // topic of the group has it.
        let reaches_group = start.destination.topic.is_some() && !start.destination.is_elsewhere;
        let counts = |sent: &Move| {
            replay.counts_for(sent, target)
                || (reaches_group && sent.source.topic == start.dead_letter_topic)
        };
        let sent = || replay.sent_moves().filter(|sent| counts(sent));

        for sent in sent() {
            self.add_move(sent, &action(ActionKind::Sent));
        }
        self.add_dismissals(&replay.dismissed, &action(ActionKind::Dismissed));
        self.add_dismissals(&replay.reopened, &action(ActionKind::Reopened));
        // A duplicate is normally closed through its message, but the actions of another group
        // apply only to dead letters.
        if start.group != scope.group && target.is_none() {
            let kind = if start.dismisses {
                ActionKind::Dismissed
            } else {
                ActionKind::Sent
            };
            self.add_dead_letters(&start.redundant, &action(kind));
        }

        let interrupted = self.without_sent(replay.uncertain_offsets(), replay, archived);
        for aborted in replay.uncertain_moves().filter(|aborted| counts(aborted)) {
            self.add_part(
                aborted,
                &interrupted,
                &attempt(aborted, ActionKind::Interrupted),
            );
        }
        if may_have_sent_to(start, target) {
            for entry in &replay.uncertain {
                let mut unlocated = self.without_sent(entry.unlocated.clone(), replay, archived);
                for planned in entry.planned.iter().filter(|planned| counts(planned)) {
                    self.add_part(
                        planned,
                        &unlocated,
                        &attempt(planned, ActionKind::Interrupted),
                    );
                    unlocated
                        .partition_mut(planned.dlq_partition)
                        .subtract(&planned.dlq_offsets);
                }
                self.add_dead_letters(&unlocated, &action(ActionKind::Interrupted));
            }
        }

        if let Some(unconfirmed) = &replay.unconfirmed {
            for sent in sent() {
                self.add_part(
                    sent,
                    &unconfirmed.expired,
                    &attempt(sent, ActionKind::Expired),
                );
            }
            for sent in sent() {
                self.add_part(sent, &unconfirmed.skipped, &action(ActionKind::Skipped));
            }
            for sent in sent() {
                self.add_part(sent, &unconfirmed.ambiguous, &action(ActionKind::Ambiguous));
            }
            for sent in sent() {
                self.add_part(
                    sent,
                    &unconfirmed.wrong_record,
                    &action(ActionKind::WrongRecord),
                );
            }
            for sent in replay
                .sent_moves()
                .chain(replay.uncertain_moves())
                .filter(|sent| counts(sent))
            {
                self.add_part(
                    sent,
                    &unconfirmed.taken_back,
                    &attempt(sent, ActionKind::TakenBack),
                );
            }
        }
        if !start.siblings.is_empty() {
            self.add_siblings(replay, target, action);
        }
    }

    /// Applies the replay's sends, dismissals and reopenings to their duplicates. If a sent message
    /// becomes unconfirmed, the selected dead letter stands for it. Any other sibling of a handled
    /// one is unconfirmed.
    fn add_siblings(
        &mut self,
        replay: &StartedReplay,
        target: Option<&str>,
        action: impl Fn(ActionKind) -> Action,
    ) {
        let start = replay.start();
        let reopened = start.siblings.duplicates_of(&replay.reopened());
        self.add_dead_letters(&reopened, &action(ActionKind::Reopened));

        let (closed, kind) = if start.dismisses {
            (replay.dismissed(), ActionKind::Dismissed)
        } else if may_have_sent_to(start, target) {
            (replay.sent(), ActionKind::Sent)
        } else {
            return;
        };

        let duplicates = start.siblings.duplicates_of(&closed);
        self.add_dead_letters(&duplicates, &action(kind));

        let mut doubted = start.siblings.of(&closed);
        doubted.add(&start.siblings.of(&replay.uncertain_offsets()));
        doubted.subtract(&duplicates);
        self.add_dead_letters(&doubted, &action(ActionKind::Ambiguous));
    }

    /// Removes the dead letters that an earlier replay had sent. An interrupted attempt to send a
    /// message a second time leaves it closed.
    fn without_sent(
        &self,
        mut dead_letters: PartitionSets,
        replay: &ReplayHistory,
        archived: &ArchivedActions<'_>,
    ) -> PartitionSets {
        for (partition, offsets) in &mut dead_letters {
            let is_sent = |offset| {
                let mut actions = archived(*partition, offset);
                actions.retain(|action| action.order.replay < replay.start_position);
                actions.extend(self.of_dead_letter(*partition, offset).cloned());
                Trail::new(actions)
                    .into_latest()
                    .is_some_and(|last| last.kind == ActionKind::Sent)
            };
            *offsets = offsets.iter().filter(|offset| !is_sent(*offset)).collect();
        }
        dead_letters
    }

    fn add_move(&mut self, sent: &Move, action: &Action) {
        self.add_offsets(sent.dlq_partition, &sent.dlq_offsets, action);
        self.add_positions(sent.source_partition(), &sent.source_offsets, action);
        if let Some(origins) = &sent.origins {
            self.add_positions(origins.partition(), &origins.offsets, action);
        }
    }

    /// Adds the messages of a move whose dead letters are among `dead_letters`.
    fn add_part(&mut self, sent: &Move, dead_letters: &PartitionSets, action: &Action) {
        let Some(wanted) = dead_letters.get(&sent.dlq_partition) else {
            return;
        };
        let part: OffsetSet = sent
            .dlq_offsets
            .iter()
            .filter(|offset| wanted.contains(*offset))
            .collect();
        if part.is_empty() {
            return;
        }
        if part == sent.dlq_offsets {
            return self.add_move(sent, action);
        }
        self.add_offsets(sent.dlq_partition, &part, action);
        if let Some(origins) = &sent.origins {
            let messages = sent.dead_letters_in_order().zip(origins.offsets.iter());
            let offsets = messages
                .filter(|(dlq_offset, _)| part.contains(*dlq_offset))
                .map(|(_, origin)| origin);
            self.add_positions(origins.partition(), &offsets.collect(), action);
        }
    }

    fn add_dismissals(&mut self, entries: &[Dismissed], action: &Action) {
        for entry in entries {
            self.add_dead_letters(&entry.dlq_offsets(), action);
        }
        for dismissal in entries.iter().flat_map(|entry| &entry.dismissals) {
            self.add_positions(
                dismissal.source_partition(),
                &dismissal.source_offsets,
                action,
            );
            if let Some(origins) = &dismissal.origins {
                self.add_positions(origins.partition(), &origins.offsets, action);
            }
        }
    }

    fn add_dead_letters(&mut self, dead_letters: &PartitionSets, action: &Action) {
        for (partition, offsets) in dead_letters {
            self.add_offsets(*partition, offsets, action);
        }
    }

    fn add_offsets(&mut self, partition: i32, offsets: &OffsetSet, action: &Action) {
        let offsets = self.surviving(partition, offsets, action);
        self.by_dead_letter
            .entry(partition)
            .or_default()
            .add(&offsets, action);
    }

    /// Leaves out the dead letters that a truncation has removed since the action.
    fn surviving<'o>(
        &self,
        partition: i32,
        offsets: &'o OffsetSet,
        action: &Action,
    ) -> Cow<'o, OffsetSet> {
        let truncations = &self.scope.truncations;
        match truncations.first_removed(action.replay.started_at, partition) {
            Some(first) => Cow::Owned(offsets.within(0, first)),
            None => Cow::Borrowed(offsets),
        }
    }

    /// Two groups can fail on one record, so only the group's own actions apply to the message. An
    /// action on the dead letter itself applies whichever group the queue named at the time.
    fn add_positions(&mut self, partition: Partition<'_>, offsets: &OffsetSet, action: &Action) {
        if action.replay.group != self.scope.group {
            return;
        }
        // A dead letter without coordinates is its own source.
        let offsets = if partition.id == self.scope.dlq {
            self.surviving(partition.partition, offsets, action)
        } else {
            Cow::Borrowed(offsets)
        };
        self.by_position
            .get_or_default(partition)
            .add(&offsets, action);
    }

    pub fn add_mentions<'a>(&'a self, range: &mut RangeMentions<'a>) {
        let of_dead_letters = self.by_dead_letter.get(&range.dlq_partition);
        range
            .dead_letters
            .add(of_dead_letters.map(|actions| &actions.all));
        let of_records = self.by_position.get(range.source);
        range.records.add(of_records.map(|actions| &actions.all));
    }

    /// Returns the actions on this exact dead letter, the latest first.
    pub fn of_dead_letter(&self, partition: i32, offset: i64) -> impl Iterator<Item = &Action> {
        self.by_dead_letter
            .get(&partition)
            .into_iter()
            .flat_map(move |actions| actions.at(offset))
    }

    /// Returns the actions on the message of this record, the latest first.
    pub fn of_record(&self, record: Position<'_>) -> impl Iterator<Item = &Action> + use<'_> {
        let offset = record.offset;
        self.by_position
            .get(record.partition())
            .into_iter()
            .flat_map(move |actions| actions.at(offset))
    }

    /// Returns the actions on messages at these coordinates, in every topic that has had the name,
    /// each with that topic's ID.
    pub fn of_any_id(
        &self,
        at: &Coordinates,
    ) -> impl Iterator<Item = (TopicId, &Action)> + use<'_> {
        let offset = at.offset;
        let topics = self.by_position.of_any_id(&at.topic, at.partition);
        topics.flat_map(move |(id, actions)| actions.at(offset).map(move |action| (id, action)))
    }
}
