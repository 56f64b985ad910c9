//! Finds the dead letters that a script has resent. The copy keeps their headers, so its own dead
//! letter names them.
//!
//! Records with one key that name each other, directly or not, are a *family*, and its latest copy
//! stands for the others. That depends only on which dead letters exist, so every queue of the
//! group chooses the same one, in whatever order it reads.
//!
//! Nothing would replay a copy in a topic without a queue, so it stands for no other. With
//! another value, it still puts the others in doubt.

use super::{Need, Redelivery, any_id};
use crate::api::dlq_query::RedeliveryCause;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::{Coordinates, TopicId};
use crate::ledger::dead_letter::DeadLetterId;
use crate::ledger::{Partition, PartitionMap, Position, PositionSet, RangeMentions};
use crate::message::resolve::Fingerprint;
use crate::message::{DuplicateOf, Message};
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The most copies that are tracked, at about 500 bytes each. Further copies are unconfirmed, as
/// are the failures that they name.
const MAX_COPIES: usize = 200_000;

/// A copy's dead letter, which may be in another queue of the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CopyId {
    pub dlq_id: TopicId,
    pub dead_letter: DeadLetterId,
}

#[derive(Debug)]
pub struct FailedCopy {
    pub id: CopyId,
    pub source: Coordinates,
    /// The earlier failures in the same topic that its headers name.
    pub named: Box<[Coordinates]>,
    /// If it copies a replayed record, the start of that replay.
    pub replayed_at: Option<Millis>,
    pub key_hash: Option<u64>,
    pub content: Fingerprint,
    /// Whether a queue declares the topic of its dead letter.
    pub has_queue: bool,
}

/// Collects the copies while their topics are read.
#[derive(Default)]
pub struct CopyLog {
    copies: BTreeMap<CopyId, Arc<FailedCopy>>,
    past_limit: PositionSet,
    has_changed: bool,
}

#[derive(Debug, Default)]
pub struct Copies {
    list: Vec<Arc<FailedCopy>>,
    /// The index of the latest copy in each record's family.
    latest: PartitionMap<BTreeMap<FamilyMember, usize>>,
    past_limit: PositionSet,
    /// The families that also include the copies without a queue, if there are any.
    with_undeclared: Option<Box<Copies>>,
}

/// A record of a family, within its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FamilyMember {
    offset: i64,
    key_hash: Option<u64>,
}

impl CopyLog {
    pub fn add(&mut self, copy: FailedCopy) {
        if copy.named.is_empty() || self.copies.contains_key(&copy.id) {
            return;
        }
        self.has_changed = true;
        if self.copies.len() < MAX_COPIES {
            self.copies.insert(copy.id, copy.into());
        } else {
            copy.records()
                .for_each(|record| _ = self.past_limit.insert(any_id(record)));
        }
    }

    /// A dead letter that is gone no longer stands for an earlier one.
    pub fn forget(&mut self, is_gone: impl Fn(CopyId) -> bool) {
        let before = self.copies.len();
        self.copies.retain(|id, _| !is_gone(*id));
        self.has_changed |= self.copies.len() != before;
    }

    /// Returns `None` if nothing has changed since the last call.
    pub fn take_update(&mut self) -> Option<Copies> {
        if !std::mem::take(&mut self.has_changed) {
            return None;
        }

        let all = || self.copies.values().cloned();
        let has_undeclared = all().any(|copy| !copy.has_queue);
        Some(Copies {
            past_limit: self.past_limit.clone(),
            with_undeclared: has_undeclared.then(|| Box::new(Copies::new(all().collect()))),
            ..Copies::new(all().filter(|copy| copy.has_queue).collect())
        })
    }
}

impl Copies {
    fn new(mut list: Vec<Arc<FailedCopy>>) -> Self {
        sort_oldest_first(&mut list);

        // Each copy points to a later one of its family, or to itself if it is the latest so far.
        let mut later: Vec<usize> = (0..list.len()).collect();
        let mut latest = PartitionMap::<BTreeMap<_, usize>>::default();
        for (index, copy) in list.iter().enumerate() {
            for record in copy.records() {
                let members = latest.get_or_default(any_id(record).partition());
                let mut member = *members
                    .entry(FamilyMember {
                        offset: record.offset,
                        key_hash: copy.key_hash,
                    })
                    .or_insert(index);
                while member != index {
                    member = std::mem::replace(&mut later[member], index);
                }
            }
        }

        for index in (0..later.len()).rev() {
            later[index] = later[later[index]];
        }
        latest
            .values_mut()
            .flat_map(BTreeMap::values_mut)
            .for_each(|index| *index = later[*index]);
        Self {
            list,
            latest,
            ..Self::default()
        }
    }

    pub fn is_empty(&self) -> bool {
        self.all().list.is_empty() && self.past_limit.is_empty()
    }

    pub fn is_past_limit(&self) -> bool {
        !self.past_limit.is_empty()
    }

    /// Returns `None` if no copy concerns the message.
    pub(super) fn need(&self, message: &Message) -> Option<Need> {
        self.need_among_declared(message).or_else(|| {
            let copy = self.undeclared_copy_of(message)?;
            let may_correct = message.embedded != Some(copy.content);
            may_correct.then(|| doubt(copy.source.clone()))
        })
    }

    fn all(&self) -> &Self {
        self.with_undeclared.as_deref().unwrap_or(self)
    }

    pub fn undeclared(&self) -> impl Iterator<Item = &FailedCopy> {
        let all = self.with_undeclared.iter().flat_map(|all| &all.list);
        all.map(Arc::as_ref).filter(|copy| !copy.has_queue)
    }

    /// Returns the latest copy of the message, if that has no queue.
    pub fn undeclared_copy_of(&self, message: &Message) -> Option<&FailedCopy> {
        let all = self.with_undeclared.as_ref()?;
        let key_hash = message.dead_letter.key_hash;
        all.latest_of(message.dead_letter.source.record(), key_hash)
            .filter(|copy| copy.stands_for(message))
            .or_else(|| all.latest_of(&message.replayed.as_ref()?.origin.at, key_hash))
            .filter(|copy| !copy.has_queue)
    }

    fn need_among_declared(&self, message: &Message) -> Option<Need> {
        let source = message.dead_letter.source.record();
        let key_hash = message.dead_letter.key_hash;
        if let Some(copy) = self
            .latest_of(source, key_hash)
            .filter(|copy| copy.stands_for(message))
        {
            return Some(copy.compare(message));
        }
        if self.past_limit.contains(any_id(source)) {
            return Some(doubt(source.clone()));
        }

        let origin = &message.replayed.as_ref()?.origin.at;
        let copy = self
            .latest_of(origin, key_hash)
            .filter(|copy| copy.source != *origin)?;
        // A copy from before the message's last replay may be closed already, so it cannot stand
        // for the message.
        let is_later =
            copy.source.partition == source.partition && copy.source.offset > source.offset;
        Some(if is_later && !message.is_from_replay_topic() {
            copy.compare(message)
        } else {
            doubt(copy.source.clone())
        })
    }

    pub(super) fn add_mentions<'a>(&'a self, range: &mut RangeMentions<'a>) {
        let source = Partition {
            id: TopicId::nil(),
            ..range.source
        };
        range.records.add(self.past_limit.get(source));

        let last = FamilyMember {
            offset: range.records.last(),
            key_hash: Some(u64::MAX),
        };
        if let Some(members) = self.all().latest.get(source)
            && let Some((highest, _)) = members.range(..=last).next_back()
        {
            range.records.add_below(highest.offset.saturating_add(1));
        }
    }

    /// Whether a copy may stand for this record, whatever its key and its topic's ID.
    pub fn may_replace(&self, record: Position<'_>) -> bool {
        let record = Position {
            id: TopicId::nil(),
            ..record
        };
        let with_key = |key_hash| FamilyMember {
            offset: record.offset,
            key_hash,
        };
        let keys = with_key(None)..=with_key(Some(u64::MAX));
        let families = self
            .latest
            .get(record.partition())
            .map(|members| members.range(keys));
        let mut copies = families
            .into_iter()
            .flatten()
            .map(|(_, index)| &self.list[*index]);
        copies.any(|copy| any_id(&copy.source) != record || copy.names_itself())
            || self.past_limit.contains(record)
            || self
                .with_undeclared
                .as_ref()
                .is_some_and(|all| all.may_replace(record))
    }

    /// Returns the selected dead letter of each latest copy. It is another one than the copy's own
    /// if that failed twice.
    pub fn selected(
        &self,
        dlq_id: TopicId,
        selection: &PartitionSets,
    ) -> BTreeMap<CopyId, DeadLetterId> {
        let mut selected = BTreeMap::new();
        for copy in self
            .list
            .iter()
            .filter(|copy| copy.id.dlq_id == dlq_id && copy.id.dead_letter.is_in(selection))
        {
            if let Some(latest) = self
                .latest_of(&copy.source, copy.key_hash)
                .filter(|latest| latest.source == copy.source)
            {
                selected.insert(latest.id, copy.id.dead_letter);
            }
        }
        selected
    }

    /// Returns those of its records for which `other` has another latest copy, or none.
    pub(super) fn differing_from(&self, other: &Self) -> PositionSet {
        let mut differing = self.past_limit.symmetric_difference(&other.past_limit);
        if self.with_undeclared.is_some() || other.with_undeclared.is_some() {
            differing.add_all(&self.all().differing_from(other.all()));
        }
        for (partition, members) in self.latest.iter() {
            for (member, index) in members {
                let known = other
                    .latest
                    .get(partition)
                    .and_then(|members| members.get(member));
                if known.is_none_or(|known| other.list[*known].id != self.list[*index].id) {
                    differing.insert(partition.at(member.offset));
                }
            }
        }
        differing
    }

    fn latest_of(&self, record: &Coordinates, key_hash: Option<u64>) -> Option<&FailedCopy> {
        let index = self
            .latest
            .get(any_id(record).partition())?
            .get(&FamilyMember {
                offset: record.offset,
                key_hash,
            })?;
        Some(&self.list[*index])
    }
}

/// A copy that another one names is older than that. The rest of the order only has to be the same
/// for every reader.
fn sort_oldest_first(list: &mut [Arc<FailedCopy>]) {
    let mut named = PartitionMap::<BTreeSet<_>>::default();
    for copy in &*list {
        for record in copy.named.iter().filter(|record| **record != copy.source) {
            named
                .get_or_default(any_id(record).partition())
                .insert((record.offset, copy.key_hash));
        }
    }
    list.sort_by_cached_key(|copy| {
        let source = any_id(&copy.source);
        let is_named = named
            .get(source.partition())
            .is_some_and(|named| named.contains(&(source.offset, copy.key_hash)));
        (
            !is_named,
            copy.replayed_at,
            copy.named.len(),
            source.partition,
            source.offset,
            copy.id,
        )
    });
}

impl FailedCopy {
    fn records(&self) -> impl Iterator<Item = &Coordinates> {
        self.named.iter().chain([&self.source])
    }

    /// After a migration, a copy can land on the position that its own headers name.
    fn names_itself(&self) -> bool {
        self.named.contains(&self.source)
    }

    /// At its own position, a copy stands only for the dead letters from before a migration.
    fn stands_for(&self, message: &Message) -> bool {
        if self.source == *message.dead_letter.source.record() {
            return self.names_itself()
                && !message.is_source_current
                && self.id.dead_letter != message.dead_letter.id();
        }
        !self.predates_replayed_record(message)
    }

    /// After a migration, a replayed record can land on a position that older headers name.
    fn predates_replayed_record(&self, message: &Message) -> bool {
        let Some(replay) = message.returned_from() else {
            return false;
        };
        let DeadLetterId { partition, offset } = self.id.dead_letter;
        replay.dlq_id == self.id.dlq_id
            && replay
                .dlq_ends
                .get(&partition)
                .is_some_and(|end| offset < *end)
    }

    /// Applications also forward headers to new events, so only an equal value makes it the same
    /// message.
    fn compare(&self, message: &Message) -> Need {
        if message.embedded == Some(self.content) {
            Need::No(DuplicateOf::Copy(self.id))
        } else {
            doubt(self.source.clone())
        }
    }
}

pub(super) fn doubt(record: Coordinates) -> Need {
    Need::Unknown(Redelivery {
        cause: RedeliveryCause::Resent,
        record,
        replay: None,
    })
}

#[cfg(test)]
mod tests;
