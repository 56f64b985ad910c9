//! Partitions of the dead-letter topic that lack a leader or replicas in sync: some take dead letters all the same, some none.

use super::{Reason, Warning};
use crate::controllers::share_group_dlq::observe::snapshot::Seen;
use crate::kafka::admin::Partition;
use crate::kafka::config;

/// Where dead letters are lost, or would be should more brokers go.
pub fn lagging(seen: &Seen) -> Option<Warning> {
    let topic = seen.topic.found()?;
    let lags = |partition: &Partition| partition.leader.is_none() || partition.isr.len() < partition.replicas.len();
    let partitions = topic.list(lags)?;
    let message = format!(
        "partitions {partitions} of {} lack a leader or replicas in sync: with less than {} dead letters are lost. Bring the missing brokers \
         back; while replicas are being moved to other brokers, wait until that is done",
        topic.name,
        config::IN_SYNC
    );
    Some(Warning { reason: Reason::UnderReplicated, message })
}
