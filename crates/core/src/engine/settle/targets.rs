//! Samples a replay's target partitions and verifies that the targets were not recreated.

use super::offsets::SettlementSample;
use super::sampler::{self, WatchError};
use crate::engine::job::Job;
use crate::kafka::TopicPartition;
use std::collections::BTreeSet;

pub async fn sample(
    job: &Job,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<SettlementSample, WatchError> {
    sampler::sample(&job.queue.admin, job.settling_group.as_ref(), partitions).await
}

/// Fails if a target was recreated. The records that were sent to it are lost.
pub fn check_sample(job: &Job, sample: &SettlementSample) -> Result<(), WatchError> {
    for (partition, sampled) in &sample.partitions {
        if job.route.ids.get(&partition.topic) != Some(&sampled.topic_id) {
            return Err(WatchError::TopicLost {
                topic: partition.topic.clone(),
            });
        }
    }
    Ok(())
}
