//! Records appended outside of any transaction: for what is no part of a replay, and does no harm if it is there twice.

use bytes::Bytes;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, ProduceResponse};
use std::collections::BTreeMap;

use super::error::right_to;
use super::offsets::{Position, Steps, weigh_of_leader};
use super::{Admin, AdminError, Refusal};
use crate::connection::{Deadline, in_rounds, topic_name};
use crate::record::{BatchWriter, Headers};
use crate::{TopicId, TopicPartition};

/// All replicas in sync have the records before they are acknowledged.
pub(crate) const ALL_IN_SYNC: i16 = -1;

/// A record for one partition of a topic. The id keeps it away from a topic made anew under the name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Append {
    pub at: TopicPartition,
    pub id: TopicId,
    pub key: Vec<u8>,
    pub value: Vec<u8>,
    /// In milliseconds since the epoch.
    pub timestamp: i64,
}

type ByPartition<'a> = BTreeMap<TopicPartition, Vec<&'a Append>>;

impl Admin {
    /// One batch for each partition. What came of each record, in their order.
    pub(super) async fn append_each(self, records: Vec<Append>) -> Vec<Result<(), AdminError>> {
        let deadline = self.deadline();
        let mut batches = ByPartition::new();
        records.iter().for_each(|record| batches.entry(record.at.clone()).or_default().push(record));
        let request = |of: &[TopicPartition]| request(&batches, of, deadline);
        let round = |open| self.ask_leaders(open, deadline, request, |answer| read(&batches, &answer));
        let outcomes = in_rounds(batches.keys().cloned().collect(), deadline, round).await.map_err(AdminError::from);
        let answer = |record: &Append| {
            let action = || format!("write to {}", record.at);
            match outcomes.as_ref().map_err(Clone::clone)?.get(&record.at) {
                Some(Ok(_)) => Ok(()),
                Some(Err(refusal)) => {
                    Err(AdminError::refused(action(), right_to("Write", "topic", &record.at.topic), refusal.clone()))
                }
                None => Err(AdminError::LeftOut { action: action(), what: record.at.to_string() }),
            }
        };
        records.iter().map(answer).collect()
    }
}

fn request(batches: &ByPartition<'_>, of: &[TopicPartition], deadline: Deadline) -> ProduceRequest {
    let mut topics = Vec::new();
    for at in of {
        let records = batches.get(at).map(Vec::as_slice).unwrap_or_default();
        let data = PartitionProduceData::default().with_index(at.partition).with_records(Some(batch(records)));
        let id = records.first().map(|record| record.id).unwrap_or_default();
        // Brokers go by the id where they know it (KIP-516), by the name before.
        let topic = TopicProduceData::default().with_name(topic_name(&at.topic)).with_topic_id(id);
        topics.push(topic.with_partition_data(vec![data]));
    }
    ProduceRequest::default().with_acks(ALL_IN_SYNC).with_timeout_ms(deadline.milliseconds()).with_topic_data(topics)
}

fn batch(records: &[&Append]) -> Bytes {
    let time = records.first().map_or(-1, |record| record.timestamp);
    let mut batch = BatchWriter::new(time, None, 0);
    records.iter().for_each(|record| batch.push(Some(&record.key), Some(&record.value), &Headers::default()));
    batch.finish()
}

fn read(batches: &ByPartition<'_>, answer: &ProduceResponse) -> Steps {
    let mut steps = Steps::new();
    for topic in &answer.responses {
        for read in &topic.partition_responses {
            let is_meant = |at: &TopicPartition, of: &[&Append]| {
                at.partition == read.index
                    && (at.topic == topic.name.as_str() || of.iter().any(|record| record.id == topic.topic_id))
            };
            let Some((at, _)) = batches.iter().find(|(at, of)| is_meant(at, of)) else { continue };
            let refusal = Refusal::from_code(read.error_code, read.error_message.as_deref());
            let position = Position { offset: read.base_offset, timestamp: -1 };
            steps.push((at.clone(), weigh_of_leader(refusal.map_or(Ok(position), Err))));
        }
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::records::RecordBatchDecoder;

    #[test]
    fn records_of_a_partition_go_in_one_batch() {
        let record = |key: &str| Append {
            at: TopicPartition::new("ledger", 0),
            id: TopicId::from_u128(1),
            key: key.into(),
            value: b"{}".to_vec(),
            timestamp: 5,
        };
        let records = [record("a"), record("b"), record("c")];
        let mut bytes = batch(&records.iter().collect::<Vec<_>>());
        let read = RecordBatchDecoder::decode_all(&mut bytes).unwrap();
        assert_eq!(read.len(), 1, "brokers refuse more than one");
        let keys = read[0].records.iter().filter_map(|record| record.key.clone());
        assert_eq!(keys.collect::<Vec<_>>(), ["a", "b", "c"]);
    }
}
