//! The calls of a producer.

use super::log::Origin;
use super::transactions::Producer;
use super::wire::code;
use super::{Kafka, LEDGER};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::*;
use kafka_protocol::records::{Record, RecordBatchDecoder};
use redrive::kafka::TopicPartition;

impl Kafka {
    pub(super) fn init_producer(&mut self, broker: i32, request: &InitProducerIdRequest) -> InitProducerIdResponse {
        let id = request.transactional_id.as_ref().expect("a transactional producer");
        let from = Producer { id: request.producer_id.0, epoch: request.producer_epoch };
        let timeout = request.transaction_timeout_ms.into();
        let outcome = self.coordinates(broker).and_then(|()| self.transactions.init(id, from, timeout));
        self.note("a producer asks for an epoch", outcome.map(|producer| format!("it gets {}", producer.epoch)));
        let Producer { id, epoch } = outcome.unwrap_or(Producer::NONE);
        InitProducerIdResponse::default()
            .with_error_code(code(&outcome))
            .with_producer_id(id.into())
            .with_producer_epoch(epoch)
    }

    pub(super) fn add_partitions(
        &mut self,
        broker: i32,
        request: &AddPartitionsToTxnRequest,
    ) -> AddPartitionsToTxnResponse {
        let id = &request.v3_and_below_transactional_id;
        let by = Producer { id: request.v3_and_below_producer_id.0, epoch: request.v3_and_below_producer_epoch };
        let topics = request.v3_and_below_topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|&index| {
                let at = TopicPartition::new(topic.name.as_str(), index);
                let added = self.coordinates(broker).and_then(|()| self.transactions.add(id, by, at, self.now));
                AddPartitionsToTxnPartitionResult::default()
                    .with_partition_index(index)
                    .with_partition_error_code(code(&added))
            });
            AddPartitionsToTxnTopicResult::default()
                .with_name(topic.name.clone())
                .with_results_by_partition(partitions.collect())
        });
        AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(topics.collect())
    }

    pub(super) fn end_transaction(&mut self, broker: i32, request: &EndTxnRequest) -> EndTxnResponse {
        assert!(request.committed, "a sender never aborts");
        let by = Producer { id: request.producer_id.0, epoch: request.producer_epoch };
        let outcome = self.coordinates(broker).and_then(|()| self.transactions.commit(&request.transactional_id, by));
        self.note(&format!("epoch {} commits", by.epoch), outcome.map(|()| "done".into()));
        EndTxnResponse::default().with_error_code(code(&outcome))
    }

    pub(super) fn write(&mut self, broker: i32, term: u64, request: &ProduceRequest) -> ProduceResponse {
        let id = request.transactional_id.as_ref();
        let topics = request.topic_data.iter().map(|topic| {
            let partitions = topic.partition_data.iter().map(|data| {
                let at = TopicPartition::new(topic.name.as_str(), data.index);
                let batch = RecordBatchDecoder::decode(&mut data.records.clone().unwrap_or_default());
                let records = batch.expect("a batch with its checksum").records;
                let who = id.map_or("the operator".into(), |_| format!("epoch {}", records[0].producer_epoch));
                let what = format!("{who} writes {} to {at}", names(&at, &records));
                let offset = match id {
                    Some(id) => self.append(broker, term, id, &at, records),
                    None => self.append_plain(broker, &at, records),
                };
                self.note(&what, offset.map(|offset| format!("at offset {offset}")));
                let answer = PartitionProduceResponse::default().with_index(data.index);
                answer.with_error_code(code(&offset)).with_base_offset(offset.unwrap_or(-1))
            });
            TopicProduceResponse::default().with_name(topic.name.clone()).with_partition_responses(partitions.collect())
        });
        ProduceResponse::default().with_responses(topics.collect())
    }

    fn append_plain(&mut self, broker: i32, at: &TopicPartition, records: Vec<Record>) -> Result<i64, ResponseError> {
        let first = self.log_at(broker, &at.topic, at.partition)?.end;
        for record in records {
            self.logs(&at.topic)[at.partition as usize].append_plain(record);
        }
        Ok(first)
    }

    fn append(
        &mut self,
        broker: i32,
        term: u64,
        id: &str,
        at: &TopicPartition,
        records: Vec<Record>,
    ) -> Result<i64, ResponseError> {
        let by = Producer { id: records[0].producer_id, epoch: records[0].producer_epoch };
        // Within a transaction a leader hears of a fencing only by the marker.
        let transaction = match self.log_at(broker, &at.topic, at.partition)?.open_transaction(by) {
            Some(open) => open,
            None if self.is_up(self.coordinator) => self.transactions.verify(id, by, at)?,
            None => return Err(ResponseError::NotEnoughReplicas),
        };
        let origin = Origin { transaction, at: self.now, term };
        self.logs(&at.topic)[at.partition as usize].append_transactional(records, origin)
    }

    fn note(&mut self, what: &str, outcome: Result<String, ResponseError>) {
        self.news.push(format!("{what}: {}", outcome.unwrap_or_else(|error| format!("refused, {error:?}"))));
    }
}

/// The keys; those of the ledger without their topic id.
fn names(at: &TopicPartition, records: &[Record]) -> String {
    let skipped = if at.topic == LEDGER { uuid::fmt::Hyphenated::LENGTH + 1 } else { 0 };
    let keys =
        records.iter().map(|record| String::from_utf8_lossy(&record.key.as_deref().unwrap_or_default()[skipped..]));
    keys.collect::<Vec<_>>().join(", ")
}
