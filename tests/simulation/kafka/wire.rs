//! From the bytes of a request to those of its answer.

use super::Kafka;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::ApiKey::{self, *};
use kafka_protocol::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey};
use kafka_protocol::messages::{ApiVersionsResponse, DescribeAclsResponse, RequestHeader};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};

/// With the last version of each.
const SERVED: [(ApiKey, i16); 19] = [
    (ApiVersions, 4),
    (Metadata, 13),
    (FindCoordinator, 6),
    (DescribeConfigs, 4),
    (IncrementalAlterConfigs, 1),
    (ListConfigResources, 1),
    (CreateTopics, 7),
    (CreatePartitions, 3),
    (DeleteTopics, 6),
    (DescribeAcls, 3),
    (ListGroups, 5),
    (ShareGroupDescribe, 1),
    (DescribeShareGroupOffsets, 1),
    (ListOffsets, 10),
    (Fetch, 18),
    (InitProducerId, 4),
    (AddPartitionsToTxn, 3),
    (Produce, 11),
    (EndTxn, 4),
];

/// Every call of that kind is throttled for so long (KIP-219).
#[derive(Clone, Copy)]
pub struct Quota {
    pub api: ApiKey,
    pub millis: i32,
}

impl Kafka {
    /// Both frames have their size in front. `term`: see [`Origin`](super::log::Origin).
    pub fn answer(&mut self, broker: i32, term: u64, frame: &Bytes) -> Bytes {
        let (mut call, throttle) = (Call::of(frame), self.throttle(api_of(frame)));
        match api_of(frame) {
            ApiVersions => call.reply(versions()),
            Metadata => call.serve(|request| self.metadata(&request).with_throttle_time_ms(throttle)),
            FindCoordinator => call.serve(|request| self.find_coordinator(&request)),
            DescribeConfigs => call.serve(|request| self.describe_configs(&request)),
            IncrementalAlterConfigs => call.serve(|request| self.alter_configs(&request)),
            ListConfigResources => call.reply(self.configured_groups()),
            CreateTopics => call.serve(|request| self.create_topics(&request)),
            CreatePartitions => call.serve(|request| self.create_partitions(&request)),
            DeleteTopics => call.serve(|request| self.delete_topics(&request)),
            DescribeAcls => {
                call.reply(DescribeAclsResponse::default().with_error_code(ResponseError::SecurityDisabled.code()))
            }
            ListGroups => call.reply(self.list_groups(broker)),
            ShareGroupDescribe => call.serve(|request| self.describe_group(broker, &request)),
            DescribeShareGroupOffsets => {
                // The request is the same in version 1, which kafka-protocol does not have.
                let request = call.read(0);
                call.frame(&self.share_offsets(broker, &request))
            }
            ListOffsets => call.serve(|request| self.list_offsets(broker, &request)),
            Fetch => call.serve(|request| self.fetch(broker, &request, throttle)),
            InitProducerId => call.serve(|request| self.init_producer(broker, &request)),
            AddPartitionsToTxn => call.serve(|request| self.add_partitions(broker, &request)),
            Produce => call.serve(|request| self.write(broker, term, &request).with_throttle_time_ms(throttle)),
            EndTxn => call.serve(|request| self.end_transaction(broker, &request)),
            other => panic!("the model broker does not offer {other:?}"),
        }
    }

    pub fn throttle(&self, api: ApiKey) -> i32 {
        self.quota.filter(|quota| quota.api == api).map_or(0, |quota| quota.millis)
    }
}

pub struct Call {
    pub header: RequestHeader,
    pub body: Bytes,
}

impl Call {
    pub fn of(frame: &Bytes) -> Self {
        let mut body = frame.clone();
        assert_eq!(body.get_u32() as usize, body.len(), "one whole request");
        Self { header: RequestHeader::decode(&mut body, 2).expect("a flexible header"), body }
    }

    fn read<R: Decodable>(&mut self, version: i16) -> R {
        let request = R::decode(&mut self.body, version).expect("a request of its version");
        assert!(self.body.is_empty(), "bytes are left over in {:?}", self.header);
        request
    }

    fn serve<R: Decodable, A: Encodable>(&mut self, handle: impl FnOnce(R) -> A) -> Bytes {
        let request = self.read(self.header.request_api_version);
        self.reply(handle(request))
    }

    fn reply(&self, answer: impl Encodable) -> Bytes {
        let mut body = BytesMut::with_capacity(512);
        answer.encode(&mut body, self.header.request_api_version).expect("an answer of that version");
        self.frame(&body)
    }

    pub fn frame(&self, body: &[u8]) -> Bytes {
        let tags: &[u8] = if self.header.request_api_key == ApiVersions as i16 { &[] } else { &[0] };
        sized(&[&self.header.correlation_id.to_be_bytes(), tags, body].concat())
    }
}

fn versions() -> ApiVersionsResponse {
    let apis = SERVED.map(|(api, last)| ApiVersion::default().with_api_key(api as i16).with_max_version(last));
    let share = FinalizedFeatureKey::default().with_name(text("share.version")).with_max_version_level(2);
    ApiVersionsResponse::default()
        .with_api_keys(apis.into())
        .with_finalized_features_epoch(1)
        .with_finalized_features(vec![share])
}

pub fn sized(bytes: &[u8]) -> Bytes {
    [&(bytes.len() as u32).to_be_bytes(), bytes].concat().into()
}

pub fn api_of(frame: &[u8]) -> ApiKey {
    ApiKey::try_from(i16::from_be_bytes([frame[4], frame[5]])).expect("a call of Kafka")
}

pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.into())
}

pub fn code<T>(outcome: &Result<T, ResponseError>) -> i16 {
    outcome.as_ref().err().map_or(0, ResponseError::code)
}

/// The compact length of something short (KIP-482).
pub fn put_length(out: &mut Vec<u8>, length: usize) {
    out.put_i8(i8::try_from(length + 1).expect("a length of one byte"));
}

pub fn put_text(out: &mut Vec<u8>, text: &str) {
    put_length(out, text.len());
    out.put_slice(text.as_bytes());
}
