//! Handles ListOffsets and Fetch.

use super::log::Log;
use super::{Kafka, TopicFault};
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_response::{
    AbortedTransaction, FetchableTopicResponse, PartitionData,
};
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::{
    FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse,
};

impl Kafka {
    pub(super) fn list_offsets(
        &self,
        broker: i32,
        request: &ListOffsetsRequest,
    ) -> ListOffsetsResponse {
        let topics = request.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|requested| {
                let response = ListOffsetsPartitionResponse::default()
                    .with_partition_index(requested.partition_index);
                match self.log_at(broker, &topic.name, requested.partition_index) {
                    Ok(log) => {
                        let (offset, time) =
                            find_offset(log, requested.timestamp, request.isolation_level == 1);
                        response.with_offset(offset).with_timestamp(time)
                    }
                    Err(error) => response.with_error_code(error.code()),
                }
            });
            ListOffsetsTopicResponse::default()
                .with_name(topic.name.clone())
                .with_partitions(partitions.collect())
        });
        ListOffsetsResponse::default().with_topics(topics.collect())
    }

    pub(super) fn fetch(
        &self,
        broker: i32,
        request: &FetchRequest,
        throttle: i32,
    ) -> FetchResponse {
        // A throttled fetch returns no data.
        if throttle != 0 {
            return FetchResponse::default().with_throttle_time_ms(throttle);
        }
        let topics = request.topics.iter().map(|requested| {
            let topic = self
                .topics
                .values()
                .find(|topic| topic.id == requested.topic_id)
                .ok_or(ResponseError::UnknownTopicId);
            let partitions = requested.partitions.iter().map(|requested| {
                let log =
                    topic.and_then(|topic| self.log_at(broker, &topic.name, requested.partition));
                let data = log.and_then(|log| {
                    read(log, requested.fetch_offset, request.isolation_level == 1)
                });
                let fault = topic.ok().and_then(|it| self.topic_faults.get(&it.name));
                let data = data.map(|data| with_fault(data, fault));
                let error_data =
                    |error: ResponseError| PartitionData::default().with_error_code(error.code());
                data.unwrap_or_else(error_data)
                    .with_partition_index(requested.partition)
            });
            FetchableTopicResponse::default()
                .with_topic_id(requested.topic_id)
                .with_partitions(partitions.collect())
        });
        FetchResponse::default().with_responses(topics.collect())
    }
}

/// Returns the offset and timestamp for a ListOffsets query: -1 is latest, -2 earliest and -3 the
/// maximum timestamp.
fn find_offset(log: &Log, time: i64, read_committed: bool) -> (i64, i64) {
    let mut records = log.records().filter(|record| record.offset >= log.start);
    let record = match time {
        -1 => return (log.end_for(read_committed), -1),
        -2 => return (log.start, -1),
        -3 => records.max_by_key(|record| record.timestamp),
        _ => records.find(|record| record.timestamp >= time),
    };
    record.map_or((-1, -1), |record| (record.offset, record.timestamp))
}

fn read(log: &Log, from: i64, read_committed: bool) -> Result<PartitionData, ResponseError> {
    if !(log.start..=log.end).contains(&from) {
        return Err(ResponseError::OffsetOutOfRange);
    }
    let end = log.end_for(read_committed);
    let batches = log
        .batches_from(from)
        .iter()
        .filter(|batch| batch.offsets.end <= end);
    let bytes: Vec<Bytes> = batches.map(|batch| batch.bytes.clone()).collect();
    let aborted = log
        .aborted
        .iter()
        .filter(|(_, offsets)| offsets.end >= from && offsets.start < end);
    let aborted = aborted.map(|(id, offsets)| {
        AbortedTransaction::default()
            .with_producer_id((*id).into())
            .with_first_offset(offsets.start)
    });
    Ok(PartitionData::default()
        .with_log_start_offset(log.start)
        .with_high_watermark(log.end_for(false))
        .with_last_stable_offset(log.end_for(true))
        .with_aborted_transactions(read_committed.then(|| aborted.collect()))
        .with_records(Some(bytes.concat().into())))
}

fn with_fault(data: PartitionData, fault: Option<&TopicFault>) -> PartitionData {
    /// The offset of a batch's checksum.
    const CHECKSUM: usize = 17;

    let Some(fault) = fault else { return data };
    let mut bytes = data.records.clone().unwrap_or_default().to_vec();
    match fault {
        TopicFault::Damaged if !bytes.is_empty() => bytes[CHECKSUM] ^= 1,
        TopicFault::Stalled => bytes.clear(),
        _ => return data,
    }
    data.with_records(Some(bytes.into()))
}
