//! The messages that reached the group through another queue's replay, or through a replay to
//! another topic.

use super::{Redelivery, any_id};
use crate::api::dlq_query::RedeliveryCause;
use crate::kafka::Coordinates;
use crate::ledger::{Delivery, PartitionMap, Position, PositionSet, RangeMentions};
use crate::time::Millis;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct Deliveries {
    /// Oldest first, by the partition of their origins.
    by_partition: PartitionMap<Vec<Delivery>>,
    origins: PositionSet,
}

impl Deliveries {
    pub fn new(list: Vec<Delivery>) -> Self {
        let mut deliveries = Self::default();
        for delivery in list {
            let (partition, origins) = delivery.sent.origins_or_sources();
            deliveries.origins.add(partition, origins);
            deliveries
                .by_partition
                .get_or_default(partition)
                .push(delivery);
        }
        deliveries
    }

    pub fn is_empty(&self) -> bool {
        self.origins.is_empty()
    }

    pub fn add_mentions<'a>(&'a self, range: &mut RangeMentions<'a>) {
        range.records.add(self.origins.get(range.source));
    }

    /// Only the latest delivery counts, because a message that failed on that one is open whatever
    /// came before. `last_sent_at` is the start of the replay whose record failed, if any.
    pub fn of(
        &self,
        origin: Position<'_>,
        failed: &PositionSet,
        last_sent_at: Option<Millis>,
    ) -> Option<Redelivery> {
        if origin.id.is_nil() || !self.origins.contains(origin) {
            return None;
        }
        let mut deliveries = self.by_partition.get(origin.partition())?.iter();
        let Delivery { replay, sent } = deliveries
            .rfind(|delivery| delivery.sent.origins_or_sources().1.contains(origin.offset))?;
        let offset = sent
            .target_offsets
            .nth(sent.origins_or_sources().1.rank_of(origin.offset)?)?;
        let record = Coordinates::new(&sent.target.topic, sent.target.partition, offset);

        if failed.contains(any_id(&record)) || last_sent_at >= Some(replay.started_at) {
            return None;
        }
        Some(Redelivery {
            cause: RedeliveryCause::Replayed,
            record,
            replay: Some(replay.name.clone()),
        })
    }

    /// Returns the origins of the messages that were delivered as these records.
    pub fn origins_of(&self, records: &PositionSet) -> PositionSet {
        let mut found = PositionSet::default();
        for Delivery { sent, .. } in self.iter() {
            let (partition, origins) = sent.origins_or_sources();
            for (_, offsets) in records.of_any_id(&sent.target.topic, sent.target.partition) {
                let delivered = offsets.intersection(&sent.target_offsets);
                let ranks = delivered
                    .iter()
                    .filter_map(|offset| sent.target_offsets.rank_of(offset));
                found.add(
                    partition,
                    &ranks.filter_map(|rank| origins.nth(rank)).collect(),
                );
            }
        }
        found
    }

    /// Returns the origins on which the two disagree, among the replays that this one knows.
    pub fn differing_from(&self, other: &Self) -> PositionSet {
        let mut known = other.origins_by_replay();
        let mut differing = PositionSet::default();
        for (uid, origins) in self.origins_by_replay() {
            differing
                .add_all(&origins.symmetric_difference(&known.remove(uid).unwrap_or_default()));
        }
        differing
    }

    fn origins_by_replay(&self) -> BTreeMap<&str, PositionSet> {
        let mut by_replay = BTreeMap::<&str, PositionSet>::new();
        for Delivery { replay, sent } in self.iter() {
            let (partition, origins) = sent.origins_or_sources();
            by_replay
                .entry(&replay.uid)
                .or_default()
                .add(partition, origins);
        }
        by_replay
    }

    fn iter(&self) -> impl Iterator<Item = &Delivery> {
        self.by_partition
            .iter()
            .flat_map(|(_, deliveries)| deliveries)
    }
}
