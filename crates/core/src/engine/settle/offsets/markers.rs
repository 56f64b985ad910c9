//! Finds the offsets at which a transaction marker could be delaying settlement.

use super::{PartitionSample, SettlementSample, SettlingKind, WatchedMessages, nothing_processed};
use crate::kafka::Coordinates;
use crate::kafka::offset_set::OffsetSet;

impl WatchedMessages {
    /// The offsets that would explain why messages are still pending, if they hold no record. At
    /// most one per partition.
    pub fn possible_markers(&self, current: &SettlementSample) -> Vec<Coordinates> {
        if current.group.kind != SettlingKind::Share
            || current.group.empty
            || self.invalidation.is_some()
        {
            return Vec::new();
        }
        let mut found = Vec::new();
        for (partition, unsettled) in &self.unsettled {
            if let Some(baseline) = self.baseline.partitions.get(partition)
                && let Some(latest) = current.partitions.get(partition)
                && let Some(offset) = possible_marker(baseline, latest, unsettled)
            {
                found.push(Coordinates::new(
                    &partition.topic,
                    partition.partition,
                    offset,
                ));
            }
        }
        found
    }
}

fn possible_marker(
    baseline: &PartitionSample,
    current: &PartitionSample,
    unsettled: &OffsetSet,
) -> Option<i64> {
    let start = current.start?;
    if start < current.log_start || start > unsettled.last()? {
        return None;
    }
    // The trailing start offset often rests on a marker that was acknowledged. That marker blocks
    // nothing.
    if baseline.lag == Some(0)
        && nothing_processed(baseline, current, start, unsettled, SettlingKind::Share)
    {
        return None;
    }
    if !unsettled.contains(start) {
        return Some(start);
    }
    // Only one offset is unfinished. If it is the final marker, the start offset catches up when
    // the marker's lock expires.
    (current.lag == Some(1)).then_some(current.high_watermark - 1)
}
