//! The parts of a reconcile that the ShareGroupDLQ and ConsumerGroupDLQ controllers have in common.

pub mod auto_replay;
pub mod observe;
pub mod plan;
pub mod replay_topic;
pub mod stages;
pub mod status;

use std::time::Duration;

/// Aligns resyncs to multiples of the interval, so that the Kafka requests of all objects can be
/// batched.
pub fn until_next_resync(resync: Duration, elapsed: Duration) -> Duration {
    let offset = elapsed.as_millis() % resync.as_millis().max(1);
    resync.saturating_sub(Duration::from_millis(u64::try_from(offset).unwrap_or(0)))
}
