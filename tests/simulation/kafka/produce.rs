//! Handles Produce and the transaction requests.

use super::log::Origin;
use super::transactions::Producer;
use super::wire::code;
use super::{Kafka, LEDGER};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::*;
use kafka_protocol::records::{Record, RecordBatchDecoder};
use redrive::kafka::TopicPartition;

impl Kafka {
    pub(super) fn init_producer(
        &mut self,
        broker: i32,
        request: &InitProducerIdRequest,
    ) -> InitProducerIdResponse {
        let Some(id) = &request.transactional_id else {
            let Producer { id, epoch } = self.transactions.init_plain();
            return InitProducerIdResponse::default()
                .with_producer_id(id.into())
                .with_producer_epoch(epoch);
        };
        let current = Producer {
            id: request.producer_id.0,
            epoch: request.producer_epoch,
        };
        let timeout = request.transaction_timeout_ms.into();
        let result = self
            .check_coordinator(broker)
            .and_then(|()| self.transactions.init(id, current, timeout));
        self.trace_result(
            "a producer requests an epoch",
            result.map(|producer| format!("epoch {}", producer.epoch)),
        );
        let Producer { id, epoch } = result.unwrap_or(Producer::NONE);
        InitProducerIdResponse::default()
            .with_error_code(code(&result))
            .with_producer_id(id.into())
            .with_producer_epoch(epoch)
    }

    pub(super) fn add_partitions(
        &mut self,
        broker: i32,
        request: &AddPartitionsToTxnRequest,
    ) -> AddPartitionsToTxnResponse {
        let id = &request.v3_and_below_transactional_id;
        let producer = Producer {
            id: request.v3_and_below_producer_id.0,
            epoch: request.v3_and_below_producer_epoch,
        };
        let topics = request.v3_and_below_topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|&index| {
                let partition = TopicPartition::new(topic.name.as_str(), index);
                // A broker checks the partition before it asks whether it is the coordinator.
                let known = if index < 0 {
                    Err(ResponseError::UnknownTopicOrPartition)
                } else {
                    Ok(())
                };
                let added = known
                    .and(self.check_coordinator(broker))
                    .and_then(|()| self.transactions.add(id, producer, partition, self.now));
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

    pub(super) fn end_transaction(
        &mut self,
        broker: i32,
        request: &EndTxnRequest,
    ) -> EndTxnResponse {
        assert!(request.committed, "Redrive's producer never sends an abort");
        let producer = Producer {
            id: request.producer_id.0,
            epoch: request.producer_epoch,
        };
        let result = self.check_coordinator(broker).and_then(|()| {
            self.transactions
                .commit(&request.transactional_id, producer)
        });
        self.trace_result(
            &format!("epoch {} commits", producer.epoch),
            result.map(|()| "done".into()),
        );
        EndTxnResponse::default().with_error_code(code(&result))
    }

    pub(super) fn write(
        &mut self,
        broker: i32,
        term: u64,
        request: &ProduceRequest,
    ) -> ProduceResponse {
        let id = request.transactional_id.as_deref().map(|id| id.as_str());
        let topics = request.topic_data.iter().map(|topic| {
            let partitions = topic.partition_data.iter().map(|data| {
                let offset = self.name_of(topic).and_then(|name| {
                    let partition = TopicPartition::new(&name, data.index);
                    self.write_batch(broker, term, id, &partition, decode(data))
                });
                let response = PartitionProduceResponse::default().with_index(data.index);
                response
                    .with_error_code(code(&offset))
                    .with_base_offset(offset.unwrap_or(-1))
            });
            TopicProduceResponse::default()
                .with_name(topic.name.clone())
                .with_topic_id(topic.topic_id)
                .with_partition_responses(partitions.collect())
        });
        ProduceResponse::default().with_responses(topics.collect())
    }

    /// From version 13 on, a request has only the topic's ID.
    fn name_of(&self, requested: &TopicProduceData) -> Result<String, ResponseError> {
        if !requested.name.is_empty() {
            return Ok(requested.name.to_string());
        }
        let mut topics = self.topics.values();
        let topic = topics.find(|topic| topic.id == requested.topic_id);
        Ok(topic.ok_or(ResponseError::UnknownTopicId)?.name.clone())
    }

    fn write_batch(
        &mut self,
        broker: i32,
        term: u64,
        transactional_id: Option<&str>,
        partition: &TopicPartition,
        records: Vec<Record>,
    ) -> Result<i64, ResponseError> {
        let keys = format_keys(partition, &records);
        let (writer, offset) = match (transactional_id, records[0].producer_id) {
            (Some(id), _) => (
                format!("epoch {}", records[0].producer_epoch),
                self.append_transactional(broker, term, id, partition, records),
            ),
            (None, ..0) => (
                "the operator".into(),
                self.append_plain(broker, partition, records),
            ),
            (None, id) => (
                format!("producer {id}"),
                self.append_idempotent(broker, term, partition, records),
            ),
        };
        self.trace_result(
            &format!("{writer} writes {keys} to {partition}"),
            offset.map(|offset| format!("at offset {offset}")),
        );
        offset
    }

    fn append_idempotent(
        &mut self,
        broker: i32,
        term: u64,
        partition: &TopicPartition,
        records: Vec<Record>,
    ) -> Result<i64, ResponseError> {
        self.log_at(broker, &partition.topic, partition.partition)?;
        if let Some(error) = self.rejection {
            if let ([record], ResponseError::MessageTooLarge) = (&records[..], error) {
                self.oversized.insert(record.value.clone());
            }
            return Err(error);
        }

        let origin = Origin {
            transaction: None,
            at: self.now,
            term,
        };
        let log = &mut self.logs(&partition.topic)[partition.partition as usize];
        let offset = log.append_idempotent(records, origin)?;
        let Some(error) = self.error_after_append else {
            return Ok(offset);
        };
        self.events
            .push(format!("{partition} has the next batch at offset {offset}"));
        Err(error)
    }

    fn append_plain(
        &mut self,
        broker: i32,
        partition: &TopicPartition,
        records: Vec<Record>,
    ) -> Result<i64, ResponseError> {
        let first = self
            .log_at(broker, &partition.topic, partition.partition)?
            .end;
        for record in records {
            self.logs(&partition.topic)[partition.partition as usize].append_plain(record);
        }
        Ok(first)
    }

    fn append_transactional(
        &mut self,
        broker: i32,
        term: u64,
        id: &str,
        partition: &TopicPartition,
        records: Vec<Record>,
    ) -> Result<i64, ResponseError> {
        let producer = Producer {
            id: records[0].producer_id,
            epoch: records[0].producer_epoch,
        };
        // During a transaction, a leader learns that the producer was fenced only from the marker.
        let transaction = match self
            .log_at(broker, &partition.topic, partition.partition)?
            .open_transaction(producer)
        {
            Some(open) => open,
            None if self.is_up(self.coordinator) => {
                self.transactions.verify(id, producer, partition)?
            }
            None => return Err(ResponseError::NotEnoughReplicas),
        };
        let origin = Origin {
            transaction: Some(transaction),
            at: self.now,
            term,
        };
        self.logs(&partition.topic)[partition.partition as usize].append_idempotent(records, origin)
    }

    fn trace_result(&mut self, action: &str, result: Result<String, ResponseError>) {
        self.events.push(format!(
            "{action}: {}",
            result.unwrap_or_else(|error| format!("failed with {error:?}"))
        ));
    }
}

pub(super) fn decode(data: &PartitionProduceData) -> Vec<Record> {
    let batch = RecordBatchDecoder::decode(&mut data.records.clone().unwrap_or_default());
    batch.expect("a valid record batch").records
}

/// Formats the record keys for the trace, omitting the topic ID prefix of ledger keys.
fn format_keys(partition: &TopicPartition, records: &[Record]) -> String {
    let prefix_length = if partition.topic == LEDGER {
        uuid::fmt::Hyphenated::LENGTH + 1
    } else {
        0
    };
    let keys = records.iter().map(|record| {
        String::from_utf8_lossy(
            record
                .key
                .as_deref()
                .unwrap_or_default()
                .get(prefix_length..)
                .unwrap_or_default(),
        )
    });
    keys.collect::<Vec<_>>().join(", ")
}
