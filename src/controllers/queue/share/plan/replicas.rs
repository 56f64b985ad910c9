//! Warns about partitions of the dead-letter topic that are offline or under-replicated.

use super::{Reason, Warning};
use crate::controllers::queue::share::observe::snapshot::KafkaState;
use crate::kafka::admin::Partition;
use crate::kafka::config;

/// Warns if dead letters are being lost, or would be if more brokers failed.
pub fn under_replicated(kafka: &KafkaState) -> Option<Warning> {
    let topic = kafka.topic.found()?;
    let lags = |partition: &Partition| {
        partition.leader.is_none() || partition.isr.len() < partition.replicas.len()
    };
    let partitions = topic.format_partitions(lags)?;
    let message = format!(
        "partitions {partitions} of {} are offline or under-replicated, and below {} dead letters \
         are lost. Restore the missing brokers, or wait for a running partition reassignment to \
         finish",
        topic.name,
        config::MIN_IN_SYNC
    );
    Some(Warning {
        reason: Reason::UnderReplicated,
        message,
    })
}
