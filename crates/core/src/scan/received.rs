//! Finds selected messages that the group has received since they failed. A replay goes to a topic, so another group's replay
//! reaches this group too.

use super::message::Message;
use super::scope::{ScanError, Scope};
use super::topics::TopicInfo;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::ledger::dead_letter::DeadLetter;
use crate::ledger::{Lineage, Move, PartitionMap, Position, PositionSet, ReplayRef};
use std::collections::{BTreeMap, HashMap};

/// Collects during a scan what [`Deliveries::received`] needs.
#[derive(Default)]
pub struct Deliveries {
    /// The origins of the messages that other groups have replayed.
    replayed_by_others: PositionSet,
    /// The selected dead letter of each of those, by origin offset.
    selected: PartitionMap<HashMap<i64, (i32, i64)>>,
    /// The replayed records that failed in this group.
    failed: PositionSet,
}

#[derive(Debug, Default)]
pub struct Received {
    pub dead_letters: PartitionSets,
    /// `namespace/name` of the latest replay that delivered any of them.
    pub replay: String,
}

impl Deliveries {
    pub fn new(lineage: &Lineage, group: &str) -> Self {
        Self { replayed_by_others: lineage.origins_sent_by_others(group), ..Self::default() }
    }

    /// Must see every dead letter of the group, selected or not.
    pub fn note_failure(&mut self, lineage: &Lineage, dead_letter: &DeadLetter) {
        if self.replayed_by_others.is_empty() {
            return;
        }
        for link in lineage.links_of_any_id(dead_letter.source.record()) {
            self.failed.insert(Position::new(dead_letter.source.record(), link.sent().target_id));
        }
    }

    pub fn note_selected(&mut self, message: &Message) {
        let origin = message.identity();
        if !origin.id.is_nil() && self.replayed_by_others.contains(origin) {
            let dead_letter = (message.dead_letter.partition, message.dead_letter.offset);
            self.selected.get_or_default(origin.partition()).insert(origin.offset, dead_letter);
        }
    }

    /// Returns the selected messages with a replayed record that the group has passed, and that neither failed nor was deleted.
    pub async fn received(
        &self,
        scope: &Scope<'_>,
        lineage: &Lineage,
        topics: &BTreeMap<String, TopicInfo>,
    ) -> Result<Option<Received>, ScanError> {
        if self.selected.is_empty() {
            return Ok(None);
        }
        let offsets = scope.group_offsets().await?;
        let mut received = Received::default();
        let mut latest: Option<ReplayRef> = None;
        lineage.visit_sent_by_others(scope.group, |replay, sent| {
            let topic = topics
                .get(&sent.target.topic)
                .filter(|topic| topic.found().is_some_and(|topic| topic.id == sent.target_id));
            let log = topic.and_then(|topic| topic.log_ranges.get(&sent.target.partition));
            let (Some(log), Some(group)) = (log, offsets.get(&sent.target)) else { return };
            // The reported start offset trails by one state write, which the lag does not.
            let passed = if group.lag == Some(0) { log.end } else { group.start.unwrap_or(0) };
            if self.add_received(sent, &sent.target_offsets.within(log.start, passed), &mut received.dead_letters)
                && latest.as_ref().is_none_or(|latest| latest.started_at <= replay.started_at)
            {
                latest = Some(replay.clone());
            }
        });
        Ok(latest.map(|replay| Received { replay: replay.name, ..received }))
    }

    /// Returns whether any of the `passed` records is of a selected message.
    fn add_received(&self, sent: &Move, passed: &OffsetSet, dead_letters: &mut PartitionSets) -> bool {
        let mut processed = passed.clone();
        if let Some(failed) = self.failed.get(sent.target_partition()) {
            processed.subtract(failed);
        }
        // An older version did not record which record is which message, so only a whole move counts.
        if sent.origins.is_none() && processed != sent.target_offsets {
            return false;
        }
        let (partition, origins) = sent.origins_or_sources();
        let Some(selected) = self.selected.get(partition) else { return false };
        let mut has_any = false;
        for (origin, target) in origins.iter().zip(sent.target_offsets.iter()) {
            if processed.contains(target)
                && let Some((partition, offset)) = selected.get(&origin)
            {
                dead_letters.insert(*partition, *offset);
                has_any = true;
            }
        }
        has_any
    }
}
