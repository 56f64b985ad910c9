//! Writes without a producer ID, for records whose duplicates are harmless.

use bytes::Bytes;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, ProduceResponse};
use std::collections::BTreeMap;

use super::error::required_acl;
use super::offsets::{Attempts, ListedOffset, classify_leader_result};
use super::{Admin, AdminError, BrokerError};
use crate::connection::{Deadline, retry_pending, topic_name};
use crate::record::{BatchWriter, Headers};
use crate::{TopicId, TopicPartition};

/// The broker acknowledges a write once all in-sync replicas have it.
pub(crate) const ACKS_ALL: i16 = -1;

/// A record to append to one partition. The topic ID prevents a write to a recreated topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Append {
    pub partition: TopicPartition,
    pub topic_id: TopicId,
    pub key: Vec<u8>,
    pub value: Vec<u8>,
    /// In milliseconds since the epoch.
    pub timestamp: i64,
}

type ByPartition<'a> = BTreeMap<TopicPartition, Vec<&'a Append>>;

impl Admin {
    /// Writes one record batch per partition and returns the results in the order of `records`.
    pub(super) async fn bulk_append(self, records: Vec<Append>) -> Vec<Result<(), AdminError>> {
        let deadline = self.deadline();
        let mut batches = ByPartition::new();
        for record in &records {
            batches
                .entry(record.partition.clone())
                .or_default()
                .push(record);
        }
        let request =
            |partitions: &[TopicPartition]| produce_request(&batches, partitions, deadline);
        let round = |pending| {
            self.request_leaders(pending, deadline, request, |response| {
                read_response(&batches, &response)
            })
        };
        let outcomes = retry_pending(batches.keys().cloned().collect(), deadline, round)
            .await
            .map_err(AdminError::from);
        let result = |record: &Append| {
            let action = || format!("write to {}", record.partition);
            match outcomes
                .as_ref()
                .map_err(Clone::clone)?
                .get(&record.partition)
            {
                Some(Ok(_)) => Ok(()),
                Some(Err(broker_error)) => Err(AdminError::rejected(
                    action(),
                    required_acl("Write", "topic", &record.partition.topic),
                    broker_error.clone(),
                )),
                None => Err(AdminError::IncompleteResponse {
                    action: action(),
                    what: record.partition.to_string(),
                }),
            }
        };
        records.iter().map(result).collect()
    }
}

fn produce_request(
    batches: &ByPartition<'_>,
    partitions: &[TopicPartition],
    deadline: Deadline,
) -> ProduceRequest {
    let mut topics = Vec::new();
    for tp in partitions {
        let records = batches.get(tp).map(Vec::as_slice).unwrap_or_default();
        let data = PartitionProduceData::default()
            .with_index(tp.partition)
            .with_records(Some(batch(records)));
        let id = records
            .first()
            .map(|record| record.topic_id)
            .unwrap_or_default();
        // Brokers use the topic ID if they support it (KIP-516), and the name otherwise.
        let topic = TopicProduceData::default()
            .with_name(topic_name(&tp.topic))
            .with_topic_id(id);
        topics.push(topic.with_partition_data(vec![data]));
    }
    ProduceRequest::default()
        .with_acks(ACKS_ALL)
        .with_timeout_ms(deadline.milliseconds())
        .with_topic_data(topics)
}

fn batch(records: &[&Append]) -> Bytes {
    let time = records.first().map_or(-1, |record| record.timestamp);
    let mut batch = BatchWriter::new(time, None, 0);
    for record in records {
        batch.push(Some(&record.key), Some(&record.value), &Headers::default());
    }
    batch.compress();
    batch.finish()
}

fn read_response(batches: &ByPartition<'_>, response: &ProduceResponse) -> Attempts {
    let mut attempts = Attempts::new();
    for topic in &response.responses {
        for partition in &topic.partition_responses {
            let is_match = |tp: &TopicPartition, records: &[&Append]| {
                tp.partition == partition.index
                    && (tp.topic == topic.name.as_str()
                        || records
                            .iter()
                            .any(|record| record.topic_id == topic.topic_id))
            };
            let Some((tp, _)) = batches.iter().find(|(tp, records)| is_match(tp, records)) else {
                continue;
            };
            let broker_error =
                BrokerError::from_code(partition.error_code, partition.error_message.as_deref());
            let position = ListedOffset {
                offset: partition.base_offset,
                timestamp: -1,
                leader_epoch: None,
            };
            attempts.push((
                tp.clone(),
                classify_leader_result(broker_error.map_or(Ok(position), Err)),
            ));
        }
    }
    attempts
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::records::RecordBatchDecoder;

    #[test]
    fn one_batch_per_partition() {
        let record = |key: &str| Append {
            partition: TopicPartition::new("ledger", 0),
            topic_id: TopicId::from_u128(1),
            key: key.into(),
            value: b"{}".to_vec(),
            timestamp: 5,
        };
        let records = [record("a"), record("b"), record("c")];
        let mut bytes = batch(&records.iter().collect::<Vec<_>>());
        let read = RecordBatchDecoder::decode_all(&mut bytes).unwrap();
        assert_eq!(
            read.len(),
            1,
            "brokers reject more than one batch per partition"
        );
        let keys = read[0]
            .records
            .iter()
            .filter_map(|record| record.key.clone());
        assert_eq!(keys.collect::<Vec<_>>(), ["a", "b", "c"]);
    }
}
