//! Notices that a partition of the dead-letter topic has lost its newest records, and records that
//! in the ledger.
//!
//! Say that the status has the end 20 in leader epoch 3. After an unclean election and new
//! failures, the end may be 20 again, or higher. The new leader still knows that the records of
//! epoch 3 now end at 12.

use super::ledger_cache::LedgerView;
use crate::api::{LogEnd, QueueResource};
use crate::controllers::context::Context;
use crate::kafka::{TopicId, parse_topic_id};
use crate::ledger::{Evidence, Truncation};
use redrive_core::error::ScanError;
use redrive_core::queue::Queue;
use redrive_core::time::now;
use std::collections::BTreeMap;

/// The end of one partition, as the status has it and as it is now.
#[derive(Clone, Copy)]
pub struct EndChange {
    before: LogEnd,
    now: LogEnd,
}

impl EndChange {
    fn has_new_leader(&self) -> bool {
        self.before.leader_epoch.is_some() && self.now.leader_epoch > self.before.leader_epoch
    }

    /// A former leader can still answer, with an old epoch and an old end.
    fn is_suspicious(&self) -> bool {
        let is_stale = self.now.leader_epoch < self.before.leader_epoch;
        let has_shrunk = self.now.offset < self.before.offset && !is_stale;
        has_shrunk || (self.has_new_leader() && self.before.offset > 0)
    }

    /// Returns the first offset that was removed. `epoch_end` is where the earlier epoch ends now.
    fn first_removed(&self, epoch_end: Option<i64>) -> Option<i64> {
        let kept = epoch_end.unwrap_or(self.now.offset);
        (kept < self.before.offset).then_some(kept)
    }

    /// Another queue on the topic may have been first, or a status write may have failed. A second
    /// truncation would have raised the epoch.
    fn is_recorded_in(&self, entry: &Truncation) -> bool {
        self.has_new_leader()
            && entry.partition == self.now.partition
            && entry.leader_epoch == self.now.leader_epoch
    }
}

/// Returns the partitions that may have been truncated since the status was written.
pub fn suspects(object: &dyn QueueResource, dlq_id: TopicId, ends: &[LogEnd]) -> Vec<EndChange> {
    let status = object.queue_status();
    let Some(recording) = status.and_then(|status| status.recording.as_ref()) else {
        return Vec::new();
    };
    if recording.topic_id.as_deref().and_then(parse_topic_id) != Some(dlq_id) {
        return Vec::new();
    }
    let changes = recording.ends.iter().zip(ends);
    changes
        .map(|(&before, &now)| EndChange { before, now })
        .filter(EndChange::is_suspicious)
        .collect()
}

/// Returns the first offset that each truncated partition has lost, once the ledger has it.
pub async fn record(
    context: &Context,
    queue: &Queue,
    dlq_id: TopicId,
    view: &LedgerView,
    suspects: &[EndChange],
) -> Result<BTreeMap<i32, i64>, ScanError> {
    let epoch_ends = epoch_ends(queue, suspects).await?;
    let mut truncated = BTreeMap::new();
    for change in suspects {
        let partition = change.now.partition;
        let Some(from) = change.first_removed(epoch_ends.get(&partition).copied()) else {
            continue;
        };
        // A ledger without entries about the topic has closed no offset.
        if view.revision > 0 && context.leadership.is_held() {
            append(queue, dlq_id, change, from).await?;
        }
        truncated.insert(partition, from);
    }
    Ok(truncated)
}

async fn epoch_ends(
    queue: &Queue,
    suspects: &[EndChange],
) -> Result<BTreeMap<i32, i64>, ScanError> {
    let epochs = suspects
        .iter()
        .filter(|change| change.has_new_leader())
        .filter_map(|change| Some((change.before.partition, change.before.leader_epoch?)))
        .collect();
    match queue
        .admin
        .epoch_ends(&queue.dead_letter_topic, &epochs)
        .await
    {
        // On such a service, only an end that has moved back shows a truncation.
        Err(error) if error.is_unsupported() => Ok(BTreeMap::new()),
        ends => Ok(ends?),
    }
}

async fn append(
    queue: &Queue,
    dlq_id: TopicId,
    change: &EndChange,
    from: i64,
) -> Result<(), ScanError> {
    // A lost ledger has closed no offset either.
    let Some(ledger) = queue.intact_ledger().await? else {
        return Ok(());
    };
    let handle = queue.bind(ledger, dlq_id);
    let history = handle.history().await?;
    if history
        .truncations
        .iter()
        .any(|entry| change.is_recorded_in(entry))
    {
        return Ok(());
    }
    let truncation = Truncation {
        partition: change.now.partition,
        from,
        found_at: now(),
        leader_epoch: change.now.leader_epoch,
    };
    Ok(handle
        .append(Evidence::of_truncation(&queue.group, truncation))
        .await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_removed_records_are_a_truncation() {
        let end = |offset, leader_epoch| LogEnd {
            partition: 0,
            offset,
            leader_epoch,
        };
        let before = end(20, Some(3));
        for (case, now, epoch_end, expected) in [
            ("growth", end(25, Some(3)), None, None),
            ("a clean election", end(25, Some(4)), Some(22), None),
            ("a former leader", end(15, Some(2)), None, None),
            ("cut", end(12, Some(5)), Some(12), Some(12)),
            ("cut and filled again", end(20, Some(5)), Some(12), Some(12)),
            ("cut without an election", end(12, Some(3)), None, Some(12)),
        ] {
            let change = EndChange { before, now };
            let found = change.first_removed(epoch_end);
            assert_eq!(
                change.is_suspicious() && found.is_some(),
                expected.is_some(),
                "{case}"
            );
            assert!(expected.is_none() || found == expected, "{case}");
        }
    }
}
