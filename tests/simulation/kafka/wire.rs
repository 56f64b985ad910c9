//! The wire protocol: decodes a request, dispatches it and encodes the response.

use super::Kafka;
use super::produce::decode;
use bytes::{Buf, Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::ApiKey::{self, *};
use kafka_protocol::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey};
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, ApiVersionsResponse, DescribeAclsResponse, ProduceRequest,
    RequestHeader,
};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
use kafka_protocol::records::Record;

/// The supported APIs, each with its maximum version.
const SUPPORTED_APIS: [(ApiKey, i16); 19] = [
    (ApiVersions, 4),
    (Metadata, 13),
    (FindCoordinator, 6),
    (DescribeConfigs, 4),
    (IncrementalAlterConfigs, 1),
    (CreateTopics, 7),
    (CreatePartitions, 3),
    (DeleteTopics, 6),
    (DescribeAcls, 3),
    (ListGroups, 5),
    (DescribeGroups, 5),
    (ConsumerGroupDescribe, 0),
    (OffsetFetch, 9),
    (ListOffsets, 10),
    (Fetch, 18),
    (InitProducerId, 4),
    (AddPartitionsToTxn, 3),
    (EndTxn, 4),
    (ListTransactions, 0),
];
const SHARE_GROUP_APIS: [(ApiKey, i16); 3] = [
    (ListConfigResources, 1),
    (ShareGroupDescribe, 1),
    (DescribeShareGroupOffsets, 1),
];

/// Throttles every request of one API for a fixed time (KIP-219).
#[derive(Clone, Copy)]
pub struct Quota {
    pub api: ApiKey,
    pub millis: i32,
}

impl Kafka {
    /// Handles one request. Both frames include the size prefix. For `term`, see
    /// [`Origin`](super::log::Origin).
    pub fn handle(&mut self, broker: i32, term: u64, frame: &Bytes) -> Bytes {
        let mut call = RawRequest::parse(frame);
        let throttle = self.throttle(api_key(frame));
        match api_key(frame) {
            ApiVersions => call.reply(versions(self.has_share_groups())),
            Metadata => {
                call.serve(|request| self.metadata(&request).with_throttle_time_ms(throttle))
            }
            FindCoordinator => call.serve(|request| self.find_coordinator(&request)),
            DescribeConfigs => call.serve(|request| self.describe_configs(&request)),
            IncrementalAlterConfigs => call.serve(|request| self.alter_configs(&request)),
            ListConfigResources => call.reply(self.configured_groups()),
            CreateTopics => call.serve(|request| self.create_topics(&request)),
            CreatePartitions => call.serve(|request| self.create_partitions(&request)),
            DeleteTopics => call.serve(|request| self.delete_topics(&request)),
            DescribeAcls => call.reply(
                DescribeAclsResponse::default()
                    .with_error_code(ResponseError::SecurityDisabled.code()),
            ),
            ListGroups => call.reply(self.list_groups(broker)),
            DescribeGroups => call.serve(|request| self.describe_classic_groups(broker, &request)),
            ConsumerGroupDescribe => {
                call.serve(|request| self.describe_consumer_groups(broker, &request))
            }
            OffsetFetch => call.serve(|request| self.committed_offsets(broker, &request)),
            ShareGroupDescribe => call.serve(|request| self.describe_group(broker, &request)),
            DescribeShareGroupOffsets => call.serve(|request| self.share_offsets(broker, &request)),
            ListOffsets => call.serve(|request| self.list_offsets(broker, &request)),
            Fetch => call.serve(|request| self.fetch(broker, &request, throttle)),
            InitProducerId => call.serve(|request| self.init_producer(broker, &request)),
            AddPartitionsToTxn => call.serve(|request| self.add_partitions(broker, &request)),
            Produce => call.serve(|request| {
                self.write(broker, term, &request)
                    .with_throttle_time_ms(throttle)
            }),
            EndTxn => call.serve(|request| self.end_transaction(broker, &request)),
            ListTransactions => call.serve(|request| self.list_transactions(broker, &request)),
            other => panic!("the model broker does not support {other:?}"),
        }
    }

    pub fn throttle(&self, api: ApiKey) -> i32 {
        self.quota
            .filter(|quota| quota.api == api)
            .map_or(0, |quota| quota.millis)
    }
}

pub struct RawRequest {
    pub header: RequestHeader,
    pub body: Bytes,
}

impl RawRequest {
    pub fn parse(frame: &Bytes) -> Self {
        let mut body = frame.clone();
        assert_eq!(
            body.get_u32() as usize,
            body.len(),
            "a frame must hold exactly one request"
        );
        Self {
            header: RequestHeader::decode(&mut body, 2).expect("a flexible header"),
            body,
        }
    }

    fn read<R: Decodable>(&mut self, version: i16) -> R {
        let request = R::decode(&mut self.body, version).expect("the request decodes");
        assert!(
            self.body.is_empty(),
            "bytes are left over in {:?}",
            self.header
        );
        request
    }

    fn serve<R: Decodable, A: Encodable>(&mut self, handle: impl FnOnce(R) -> A) -> Bytes {
        let request = self.read(self.header.request_api_version);
        self.reply(handle(request))
    }

    fn reply(&self, response: impl Encodable) -> Bytes {
        let mut body = BytesMut::with_capacity(512);
        response
            .encode(&mut body, self.header.request_api_version)
            .expect("the response encodes");
        self.frame(&body)
    }

    pub fn frame(&self, body: &[u8]) -> Bytes {
        let tags: &[u8] = if self.header.request_api_key == ApiVersions as i16 {
            &[]
        } else {
            &[0]
        };
        with_size_prefix(&[&self.header.correlation_id.to_be_bytes(), tags, body].concat())
    }
}

fn versions(has_share_groups: bool) -> ApiVersionsResponse {
    let version = |(api, max): (ApiKey, i16)| {
        ApiVersion::default()
            .with_api_key(api as i16)
            .with_max_version(max)
    };
    let mut response = ApiVersionsResponse::default().with_finalized_features_epoch(1);
    response.api_keys.extend(SUPPORTED_APIS.map(version));
    // Only a cluster that is new enough for share groups can produce by topic ID.
    let produce = if has_share_groups { 13 } else { 11 };
    response.api_keys.push(version((Produce, produce)));
    if has_share_groups {
        response.api_keys.extend(SHARE_GROUP_APIS.map(version));
        let share = FinalizedFeatureKey::default()
            .with_name(text("share.version"))
            .with_max_version_level(2);
        response.finalized_features.push(share);
    }
    response
}

pub fn with_size_prefix(bytes: &[u8]) -> Bytes {
    [&(bytes.len() as u32).to_be_bytes(), bytes].concat().into()
}

pub fn api_key(frame: &[u8]) -> ApiKey {
    ApiKey::try_from(i16::from_be_bytes([frame[4], frame[5]])).expect("a known API key")
}

/// Whether the request only checks a permission, by adding a partition to the transaction of no
/// producer.
pub fn is_probe(frame: &Bytes) -> bool {
    if api_key(frame) != AddPartitionsToTxn {
        return false;
    }
    let mut call = RawRequest::parse(frame);
    let request: AddPartitionsToTxnRequest = call.read(call.header.request_api_version);
    request.v3_and_below_producer_id.0 < 0
}

/// Returns the records that the request writes with a producer ID, outside any transaction.
pub fn idempotent_records(frame: &Bytes) -> Vec<Record> {
    if api_key(frame) != Produce {
        return Vec::new();
    }
    let mut call = RawRequest::parse(frame);
    let request: ProduceRequest = call.read(call.header.request_api_version);
    let partitions = request.topic_data.iter().flat_map(|it| &it.partition_data);
    partitions
        .flat_map(decode)
        .filter(|record| record.producer_id >= 0 && !record.transactional)
        .collect()
}

pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.into())
}

pub fn code<T>(result: &Result<T, ResponseError>) -> i16 {
    result.as_ref().err().map_or(0, ResponseError::code)
}
