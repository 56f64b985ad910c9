//! Finds groups that seem abandoned. Kafka keeps a group's offsets for a week after its last member
//! has left.

use crate::kafka::admin::{Admin, AdminError, OffsetSpec};
use crate::kafka::share_groups::{GroupKind, Reader};
use crate::kafka::{Isolation, TopicPartition};
use crate::time::{Millis, now};
use std::collections::{BTreeMap, BTreeSet};

const DAY: Millis = 86_400_000;

/// The consumer groups without members that have left records of these partitions unread for more
/// than a day.
pub async fn find(
    admin: &Admin,
    readers: &[Reader],
    partitions: &BTreeSet<TopicPartition>,
) -> Result<BTreeSet<String>, AdminError> {
    let is_empty = |reader: &&Reader| {
        reader.members == 0 && matches!(reader.kind, GroupKind::Consumer | GroupKind::Classic)
    };
    let empty: BTreeSet<String> = readers
        .iter()
        .filter(is_empty)
        .map(|reader| reader.group.clone())
        .collect();
    if empty.is_empty() || partitions.is_empty() {
        return Ok(BTreeSet::new());
    }
    let (committed, day_old_offsets) = tokio::try_join!(
        admin.consumer_groups_offsets(&empty),
        admin.offsets(
            partitions,
            OffsetSpec::AtTime(now() - DAY),
            Isolation::ReadUncommitted
        ),
    )?;
    // A group whose offsets Kafka does not report is not considered dormant.
    let is_behind = |offsets: &BTreeMap<TopicPartition, i64>| {
        offsets
            .iter()
            .any(|(partition, offset)| matches!(day_old_offsets.get(partition), Some(Ok(first)) if offset < first))
    };
    Ok(committed
        .into_iter()
        .filter(|(_, offsets)| offsets.as_ref().is_ok_and(is_behind))
        .map(|(group, _)| group)
        .collect())
}
