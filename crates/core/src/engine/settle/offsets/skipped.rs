//! Finds the messages that an offset reset skipped.

use super::{GroupSample, PartitionSample, SettlementSample, SettlingKind};
use crate::kafka::TopicPartition;
use crate::kafka::offset_set::OffsetSet;

/// The `unsettled` offsets that the start offset passed between two samples, although no consumer
/// can have received them. Deleted records are left out, because they are expired.
pub fn find(
    partition: &TopicPartition,
    before: &SettlementSample,
    current: &SettlementSample,
    unsettled: &OffsetSet,
) -> OffsetSet {
    if !stayed_empty(&before.group, &current.group) {
        return OffsetSet::new();
    }
    let (Some(before), Some(current)) = (
        before.partitions.get(partition),
        current.partitions.get(partition),
    ) else {
        return OffsetSet::new();
    };
    let Some(start) = current.start else {
        return OffsetSet::new();
    };
    if only_caught_up(before, current) {
        return OffsetSet::new();
    }
    unsettled.within(before.start.unwrap_or(0).max(current.log_start), start)
}

/// Whether the group had no member at any time between the samples. Each join and each leave bumps
/// a share group's epoch, and altering its offsets does not. A consumer group has no such epoch, so
/// a member that comes and goes between the samples is missed. It counts only if it is known to
/// subscribe, because a consumer that assigns its own partitions is never a member.
fn stayed_empty(before: &GroupSample, current: &GroupSample) -> bool {
    // Altering the offsets of a group that does not exist creates it. A join and a leave would take
    // it to epoch 2 or higher.
    let never_had_members = current.epoch < 2 && before.epoch <= current.epoch;
    let is_same_epoch = before.epoch == current.epoch || never_had_members;
    current.kind != SettlingKind::Consumer && before.empty && current.empty && is_same_epoch
}

/// Whether the group may have had no members at some time between the samples. The epoch cannot
/// show this, because it rises just as much when one consumer of several restarts. A member that is
/// in both samples rules it out.
pub fn may_have_been_empty(before: &GroupSample, current: &GroupSample) -> bool {
    let were_all_replaced = match (&before.members, &current.members) {
        (Some(before), Some(current)) => before.is_disjoint(current),
        _ => false,
    };
    before.empty || current.empty || were_all_replaced
}

/// Whether the earlier sample's lag already counted everything that is processed now. The reported
/// start offset trails by one state write, so it can still move after the last consumer has left.
fn only_caught_up(before: &PartitionSample, current: &PartitionSample) -> bool {
    match (before.start, before.processed(), current.processed()) {
        (Some(_), Some(before), Some(current)) => current == before,
        _ => false,
    }
}
