//! Looks up what was last done with a dead letter or its message.
//!
//! Say that `0@13` was dismissed and then reopened. The index returns only the reopening, so the
//! message is open.

mod loaded;
mod table;
mod trail;

pub use self::loaded::{DeadLetterActions, MessageActions};
use self::table::{ActionTable, Scope};
pub use self::trail::MessageStatus;
use self::trail::Trail;
use super::archive::{BlockCache, BlockId};
use super::history::{FinishedReplays, History};
use super::position::Position;
use super::replay_history::StartedReplay;
use super::replay_ref::ReplayRef;
use crate::dead_letter::DeadLetterId;
use crate::mentions::RangeMentions;
use crate::reread::EntrySource;
use redrive_kafka::offset_set::PartitionSets;
use redrive_kafka::{Coordinates, TopicId};
use std::collections::BTreeMap;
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
    /// A new dead letter may or may not be that of the replayed record.
    Ambiguous,
    /// A wrong mapping made the replay send another record than the one that failed.
    WrongRecord,
    /// The replayed record failed where no queue shows it, so the dead letter that was sent is open
    /// again.
    TakenBack,
    /// A user undid the dismissal before it. Lookups apply that, and return what is in effect
    /// instead.
    Reopened,
}

/// What one replay did with some messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Action {
    pub kind: ActionKind,
    pub replay: Arc<ReplayRef>,
    /// When the replay last sent or dismissed anything, in milliseconds since the epoch.
    pub at: i64,
    pub order: ActionOrder,
    /// The attempt that was taken back, was interrupted or expired. It is 0 for other actions, and
    /// if it is unknown.
    pub attempt: u32,
}

/// Sorts actions by when they happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ActionOrder {
    /// The position of the replay's start in the ledger.
    pub replay: usize,
    /// The action's place within its replay, which is the order of [`ActionKind`].
    pub kind: u8,
}

/// What one group's replays dismissed, or sent to one target. Sending messages to another topic
/// doesn't count as replaying them to their source, unless the group itself settles them there.
///
/// Archived replays are indexed one block at a time, when a lookup needs them. They may be evicted,
/// so such lookups are on the result of [`Self::load`].
#[derive(Debug, Default)]
pub struct ReplayIndex {
    scope: Scope,
    recent: ActionTable,
    finished: Arc<FinishedReplays>,
    source: EntrySource,
    blocks: BlockCache<ActionTable>,
    /// Dead letters whose send began, and whose outcome no owner has determined yet.
    in_doubt: PartitionSets,
}

impl ReplayIndex {
    /// Indexes the replays of `group` to `target`, where `None` means the source topics.
    pub fn new(history: &History, dlq: TopicId, group: &str, target: Option<&str>) -> Self {
        let mut index = Self {
            scope: Scope {
                dlq,
                group: group.into(),
                target: target.map(str::to_owned),
                truncations: history.truncations.clone(),
            },
            finished: history.finished.clone(),
            source: history.source.clone(),
            in_doubt: history.in_doubt(group),
            ..Self::default()
        };
        let archived = |partition, offset| index.archived_actions(partition, offset);
        index.recent = ActionTable::new(history.recent.values().cloned(), &index.scope, &archived);
        index
    }

    /// Treats no dead letter as in doubt. Only the owner of the dead-letter topic may call this,
    /// because it knows that nothing is in flight.
    pub fn clear_in_doubt(&mut self) {
        self.in_doubt = PartitionSets::new();
    }

    /// Adds the dead letters and the messages that have an action, or are in doubt.
    pub fn add_mentions<'a>(&'a self, range: &mut RangeMentions<'a>) {
        self.recent.add_mentions(range);
        range
            .dead_letters
            .add(self.in_doubt.get(&range.dlq_partition));
        if let Some(map) = self.finished.dead_letters.get(&range.dlq_partition) {
            map.add_mentions(&mut range.dead_letters);
        }
        if let Some(map) = self.finished.messages.get(range.source) {
            map.add_mentions(&mut range.records);
        }
    }

    /// Whether a replay may have handled the message of a record at these coordinates. This needs
    /// nothing loaded.
    pub fn may_have_handled(&self, at: &Coordinates) -> bool {
        let mut archived = self.finished.messages.of_any_id(&at.topic, at.partition);
        archived.any(|(_, map)| map.may_contain(at.offset))
            || self.recent.of_any_id(at).next().is_some()
    }

    pub(crate) fn of_dead_letter(&self, partition: i32, offset: i64) -> Option<Action> {
        self.of_message(DeadLetterId { partition, offset }, &[])
            .action
    }

    /// Returns roughly when a dead letter was sent to its source, if the packs' indexes alone show
    /// that it was and that it stays closed. This needs nothing loaded.
    pub fn sent_in_pack(
        &self,
        id @ DeadLetterId { partition, offset }: DeadLetterId,
    ) -> Option<i64> {
        let finished = &self.finished;
        let has_action =
            |table: &ActionTable| table.of_dead_letter(partition, offset).next().is_some();
        if self.scope.target.is_some()
            || !id.is_in(&finished.sent_in_packs)
            || id.is_in(&finished.unconfirmed_in_packs)
            || id.is_in(&self.in_doubt)
            || has_action(&self.recent)
        {
            return None;
        }

        let mut sent_at = None;
        for block_id in finished.dead_letters.get(&partition)?.blocks_at(offset) {
            let block = finished.archive.block(block_id);
            if self.scope.truncations.has_removed(block.first_start, id) {
                return None;
            } else if block.pack().is_some() {
                sent_at = sent_at.max(Some(block.last_start));
            } else if has_action(&self.table(block_id)) {
                return None;
            }
        }
        sent_at
    }

    /// Returns what is in effect for the message that has this dead letter and these records.
    pub(crate) fn of_message(
        &self,
        dead_letter: DeadLetterId,
        records: &[Position<'_>],
    ) -> MessageStatus {
        let mut latest: Option<Action> = None;
        self.visit(Some(dead_letter), records, 1, |action| {
            if latest
                .as_ref()
                .is_none_or(|latest| action.order >= latest.order)
            {
                latest = Some(action.clone());
            }
        });
        // Every dead letter of a scan comes through here, and few have been reopened.
        if latest
            .as_ref()
            .is_some_and(|action| action.kind == ActionKind::Reopened)
        {
            return MessageStatus {
                action: self.trail(Some(dead_letter), records).into_latest(),
                is_reopened: true,
            };
        }
        MessageStatus {
            action: latest,
            is_reopened: false,
        }
    }

    /// Like [`Self::of_message`], as it would be after a reopening.
    pub(crate) fn after_reopening(
        &self,
        dead_letter: DeadLetterId,
        records: &[Position<'_>],
    ) -> MessageStatus {
        let mut trail = self.trail(Some(dead_letter), records);
        trail.reopen();
        MessageStatus {
            action: trail.into_latest(),
            is_reopened: true,
        }
    }

    pub(crate) fn returns_of_taken_back(&self, partition: i32, offset: i64) -> u32 {
        let action = self.of_dead_letter(partition, offset);
        action
            .filter(|action| action.kind == ActionKind::TakenBack)
            .map_or(0, |action| action.attempt)
    }

    /// Returns the latest action on the message of this record. Without a topic ID, a position
    /// identifies no message.
    #[cfg(test)]
    pub(crate) fn of_record(&self, record: Position<'_>) -> Option<Action> {
        self.trail(None, &[record]).into_latest()
    }

    /// Returns the actions on messages at these coordinates, in every topic that has had the name,
    /// each with that topic's ID.
    pub(crate) fn of_any_id(&self, at: &Coordinates) -> Vec<(TopicId, Action)> {
        let mut by_id = BTreeMap::<TopicId, Vec<Action>>::new();
        let mut add = |table: &ActionTable| {
            table
                .of_any_id(at)
                .for_each(|(id, action)| by_id.entry(id).or_default().push(action.clone()))
        };
        add(&self.recent);
        for (_, map) in self.finished.messages.of_any_id(&at.topic, at.partition) {
            map.blocks_at(at.offset)
                .for_each(|block| add(&self.table(block)));
        }
        let mut in_effect = Vec::new();
        for (id, actions) in by_id {
            in_effect.extend(
                Trail::new(actions)
                    .into_actions()
                    .into_iter()
                    .map(|action| (id, action)),
            );
        }
        in_effect
    }

    /// Returns whether the replay is the action's own or a later one.
    pub fn is_at_or_after(&self, replay: &ReplayRef, action: &Action) -> bool {
        self.replay(replay)
            .is_some_and(|replay| replay.start_position >= action.order.replay)
    }

    /// Returns whether the action's replay selected this dead letter.
    pub fn was_selected_with(&self, action: &Action, partition: i32, offset: i64) -> bool {
        let id = DeadLetterId { partition, offset };
        self.replay(&action.replay).is_some_and(|replay| {
            let start = replay.start();
            id.is_in(&start.selected) && !self.scope.truncations.has_removed(start.at, id)
        })
    }

    /// Returns whether the dead letter may be on its target without any owner having checked yet.
    pub fn is_in_doubt(&self, partition: i32, offset: i64) -> bool {
        self.in_doubt.contains(partition, offset)
    }

    pub(crate) fn is_redundant(&self, partition: i32, offset: i64) -> bool {
        let is_in = |table: &ActionTable| table.redundant.contains(partition, offset);
        is_in(&self.recent) || self.tables_at(partition, offset).any(|table| is_in(&table))
    }

    /// Returns the replay of an action or a link. The lookup that found it has loaded its block.
    pub fn replay(&self, replay: &ReplayRef) -> Option<StartedReplay> {
        let uid = replay.uid.as_str();
        let find = |table: &ActionTable| table.replays.get(uid).cloned();
        let mut blocks = self
            .finished
            .archive
            .blocks_with(uid)
            .filter(|block| self.finished.is_loaded(*block));
        find(&self.recent).or_else(|| blocks.find_map(|block| find(&self.table(block))))
    }

    fn archived_actions(&self, partition: i32, offset: i64) -> Vec<Action> {
        let mut actions = Vec::new();
        for table in self.tables_at(partition, offset) {
            actions.extend(table.of_dead_letter(partition, offset).cloned());
        }
        actions
    }

    fn trail(&self, dead_letter: Option<DeadLetterId>, records: &[Position<'_>]) -> Trail {
        let mut actions = Vec::new();
        self.visit(dead_letter, records, usize::MAX, |action| {
            actions.push(action.clone())
        });
        Trail::new(actions)
    }

    /// Visits the latest `count` actions that each table has on the dead letter, and on the message
    /// of each record.
    fn visit(
        &self,
        dead_letter: Option<DeadLetterId>,
        records: &[Position<'_>],
        count: usize,
        mut visit: impl FnMut(&Action),
    ) {
        if let Some(DeadLetterId { partition, offset }) = dead_letter {
            self.recent
                .of_dead_letter(partition, offset)
                .take(count)
                .for_each(&mut visit);
            for table in self.tables_at(partition, offset) {
                table
                    .of_dead_letter(partition, offset)
                    .take(count)
                    .for_each(&mut visit);
            }
        }
        for record in records.iter().filter(|record| !record.id.is_nil()) {
            self.recent
                .of_record(*record)
                .take(count)
                .for_each(&mut visit);
            let Some(map) = self.finished.messages.get(record.partition()) else {
                continue;
            };
            for block in map.blocks_at(record.offset) {
                self.table(block)
                    .of_record(*record)
                    .take(count)
                    .for_each(&mut visit);
            }
        }
    }

    fn tables_at(&self, partition: i32, offset: i64) -> impl Iterator<Item = Arc<ActionTable>> {
        let blocks = self
            .finished
            .dead_letters
            .get(&partition)
            .into_iter()
            .flat_map(move |map| map.blocks_at(offset));
        blocks.map(|block| self.table(block))
    }

    fn table(&self, block: BlockId) -> Arc<ActionTable> {
        self.blocks.get(block, || {
            let replays = self
                .finished
                .archive
                .block(block)
                .read()
                .into_iter()
                .map(Arc::new);
            // Only a replay with an interrupted batch looks at other replays, and it is not archived
            // if they make a difference.
            ActionTable::new(replays, &self.scope, &|_, _| Vec::new())
        })
    }
}
