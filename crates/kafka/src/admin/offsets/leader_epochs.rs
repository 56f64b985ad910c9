//! Asks where the records of an earlier leader end, which is how consumers notice a truncated log
//! (KIP-320).

use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::{
    BrokerId, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
};
use std::collections::{BTreeMap, BTreeSet};

use super::{Attempts, ListedOffset, classify_leader_result};
use crate::TopicPartition;
use crate::admin::{Admin, AdminError, BrokerError};
use crate::connection::{retry_pending, topic_name};

impl Admin {
    /// Given a leader epoch for some partitions of a topic, returns the offsets after the last
    /// records of those epochs. A partition is left out if its leader does not know.
    pub async fn epoch_ends(
        &self,
        topic: &str,
        epochs: &BTreeMap<i32, i32>,
    ) -> Result<BTreeMap<i32, i64>, AdminError> {
        let partitions: BTreeSet<_> = epochs
            .keys()
            .map(|partition| TopicPartition::new(topic, *partition))
            .collect();
        let deadline = self.deadline();
        let request = |partitions: &[TopicPartition]| request(topic, partitions, epochs);
        let round = |pending| self.request_leaders(pending, deadline, request, read_response);

        let mut ends = BTreeMap::new();
        for (partition, end) in retry_pending(partitions, deadline, round).await? {
            let end = end.map_err(|broker_error| AdminError::Rejected {
                action: format!("check whether {partition} was truncated"),
                broker_error,
            })?;
            if end.offset >= 0 {
                ends.insert(partition.partition, end.offset);
            }
        }
        Ok(ends)
    }
}

fn request(
    topic: &str,
    partitions: &[TopicPartition],
    epochs: &BTreeMap<i32, i32>,
) -> OffsetForLeaderEpochRequest {
    let partitions = partitions.iter().map(|at| {
        OffsetForLeaderPartition::default()
            .with_partition(at.partition)
            .with_current_leader_epoch(-1)
            .with_leader_epoch(epochs[&at.partition])
    });
    let topic = OffsetForLeaderTopic::default()
        .with_topic(topic_name(topic))
        .with_partitions(partitions.collect());
    OffsetForLeaderEpochRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_topics(vec![topic])
}

fn read_response(response: OffsetForLeaderEpochResponse) -> Attempts {
    let mut attempts = Attempts::new();
    for topic in &response.topics {
        for partition in &topic.partitions {
            let end = ListedOffset {
                offset: partition.end_offset,
                timestamp: -1,
                leader_epoch: None,
            };
            let result = BrokerError::from_code(partition.error_code, None).map_or(Ok(end), Err);
            attempts.push((
                TopicPartition::new(topic.topic.as_str(), partition.partition),
                classify_leader_result(result),
            ));
        }
    }
    attempts
}
