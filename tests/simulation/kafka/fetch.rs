//! The calls that read logs.

use super::Kafka;
use super::log::Log;
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_response::{AbortedTransaction, FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::{FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse};

impl Kafka {
    pub(super) fn list_offsets(&self, broker: i32, request: &ListOffsetsRequest) -> ListOffsetsResponse {
        let topics = request.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|asked| {
                let answer = ListOffsetsPartitionResponse::default().with_partition_index(asked.partition_index);
                match self.log_at(broker, &topic.name, asked.partition_index) {
                    Ok(log) => {
                        let (offset, time) = position(log, asked.timestamp, request.isolation_level == 1);
                        answer.with_offset(offset).with_timestamp(time)
                    }
                    Err(error) => answer.with_error_code(error.code()),
                }
            });
            ListOffsetsTopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions.collect())
        });
        ListOffsetsResponse::default().with_topics(topics.collect())
    }

    /// A throttled fetch gets nothing.
    pub(super) fn fetch(&self, broker: i32, request: &FetchRequest, throttle: i32) -> FetchResponse {
        let topics = request.topics.iter().filter(|_| throttle == 0).map(|asked| {
            let topic =
                self.topics.values().find(|topic| topic.id == asked.topic_id).ok_or(ResponseError::UnknownTopicId);
            let partitions = asked.partitions.iter().map(|asked| {
                let log = topic.and_then(|topic| self.log_at(broker, &topic.name, asked.partition));
                let data = log.and_then(|log| read(log, asked.fetch_offset, request.isolation_level == 1));
                let refused = |error: ResponseError| PartitionData::default().with_error_code(error.code());
                data.unwrap_or_else(refused).with_partition_index(asked.partition)
            });
            FetchableTopicResponse::default().with_topic_id(asked.topic_id).with_partitions(partitions.collect())
        });
        FetchResponse::default().with_throttle_time_ms(throttle).with_responses(topics.collect())
    }
}

/// Offset and timestamp.
fn position(log: &Log, time: i64, reads_committed: bool) -> (i64, i64) {
    let mut records = log.records().filter(|record| record.offset >= log.start);
    let found = match time {
        -1 => return (log.end_for(reads_committed), -1),
        -2 => return (log.start, -1),
        -3 => records.max_by_key(|record| record.timestamp),
        _ => records.find(|record| record.timestamp >= time),
    };
    found.map_or((-1, -1), |record| (record.offset, record.timestamp))
}

fn read(log: &Log, from: i64, reads_committed: bool) -> Result<PartitionData, ResponseError> {
    if !(log.start..=log.end).contains(&from) {
        return Err(ResponseError::OffsetOutOfRange);
    }
    let end = log.end_for(reads_committed);
    let batches = log.batches.iter().filter(|batch| batch.offsets.end > from && batch.offsets.end <= end);
    let bytes: Vec<Bytes> = batches.map(|batch| batch.bytes.clone()).collect();
    let aborted = log.aborted.iter().filter(|(_, offsets)| offsets.end >= from && offsets.start < end);
    let aborted = aborted
        .map(|(id, of)| AbortedTransaction::default().with_producer_id((*id).into()).with_first_offset(of.start));
    Ok(PartitionData::default()
        .with_log_start_offset(log.start)
        .with_high_watermark(log.end)
        .with_last_stable_offset(log.end_for(true))
        .with_aborted_transactions(reads_committed.then(|| aborted.collect()))
        .with_records(Some(bytes.concat().into())))
}
