//! Builds the DLQReplay of one run. Pure.

use super::schedule;
use crate::api::{
    AUTO_REPLAY_RUN, Action, AutoReplay, DLQReplay, DLQReplaySpec, OnInterruption, PartitionRanges, Period, QueueKind,
    QueueResource, Selection,
};
use crate::controllers::queue::common::plan::to_time;
use kube::ResourceExt;
use redrive_core::scan::newer_records::MAX_MESSAGES;
use redrive_core::time::Millis;
use std::collections::BTreeMap;

/// Leaves room for the suffix within the 253 characters of a name.
const MAX_QUEUE_NAME_CHARS: usize = 220;

/// The API's limit for the partitions of a selection.
const MAX_PARTITIONS: usize = 1000;

pub struct Run<'a> {
    pub number: u32,
    /// The run takes the messages that have returned this many times.
    pub attempts: u32,
    /// How many such messages are waiting.
    pub messages: u64,
    /// The lost and the held messages, which wait for a user.
    pub excluded: Vec<&'a PartitionRanges>,
}

/// The selection names no messages. The replay applies it to the ledger itself, so a stale count can't cause an early or an
/// extra attempt.
pub fn build(queue: &dyn QueueResource, policy: &AutoReplay, run: &Run<'_>, now: Millis) -> DLQReplay {
    let attempts = run.attempts.cast_signed();
    let selection = Selection {
        min_attempts: (attempts > 0).then_some(attempts),
        max_attempts: Some(attempts + 1),
        dead_lettered: Some(Period { from: None, until: to_time(schedule::due_before(policy, run.attempts, now)) }),
        exclude_offsets: by_partition(&run.excluded),
        // A run can check only this many keys. A limit costs another scan, so it is set only if it is needed.
        limit: (run.messages > MAX_MESSAGES as u64).then_some(MAX_MESSAGES as i32),
        ..policy.selection.to_selection()
    };
    let spec = DLQReplaySpec {
        action: Action::Replay,
        reason: Some(format!("Automatic attempt {} of {}", attempts + 1, policy.max_attempts)),
        selection: Some(selection),
        allow_other_readers: policy.allow_other_readers.clone(),
        canary: policy.canary.clone(),
        messages_per_second: policy.messages_per_second,
        on_interruption: OnInterruption::Resume,
        ..DLQReplaySpec::preview_of(queue.dlq_ref())
    };
    let mut replay = DLQReplay::new(&name(queue, run.number), spec);
    replay.labels_mut().insert(AUTO_REPLAY_RUN.into(), run.number.to_string());
    replay.owner_references_mut().extend(queue.owner_reference());
    replay
}

fn by_partition(list: &[&PartitionRanges]) -> Vec<PartitionRanges> {
    let mut merged = BTreeMap::<i32, Vec<&str>>::new();
    for entry in list {
        merged.entry(entry.partition).or_default().push(&entry.ranges);
    }
    merged
        .into_iter()
        .take(MAX_PARTITIONS)
        .map(|(partition, ranges)| PartitionRanges { partition, ranges: ranges.join(",") })
        .collect()
}

/// Queues of both kinds may have the same name.
fn name(queue: &dyn QueueResource, number: u32) -> String {
    let prefix: String = queue.queue_name().chars().take(MAX_QUEUE_NAME_CHARS).collect();
    let infix = match queue.queue_kind() {
        QueueKind::ShareGroupDLQ => "auto",
        QueueKind::ConsumerGroupDLQ => "auto-cg",
    };
    format!("{}-{infix}-{number}", prefix.trim_end_matches(['.', '-']))
}
