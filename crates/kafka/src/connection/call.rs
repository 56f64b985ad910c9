//! Encodes requests and decodes responses. Only flexible versions (KIP-482) are used: Kafka 3.1,
//! the oldest release that can fetch by topic ID, supports them.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable};

use super::field_reader::FieldReader;

/// The ApiVersions version that opens a connection. Kafka has supported it since 2.4.
pub const API_VERSIONS_VERSION: i16 = 3;

/// A request that can encode itself and decode its response.
pub trait Call: Send + Sync {
    type Response: Send;
    const API: ApiKey;
    /// The lowest and highest versions for which this client supports both the request and the
    /// response.
    const VERSIONS: (i16, i16);
    /// Whether brokers sometimes stall on this request. A broker handles one request per connection
    /// at a time, so such requests use dedicated connections and are hedged on a second one when
    /// slow. Only read-only requests may set this.
    const MAY_STALL: bool = false;
    /// Whether this request needs the separate produce connection, because a produce quota mutes a
    /// whole connection.
    const USES_PRODUCE_CONNECTION: bool = matches!(Self::API, ApiKey::Produce);

    fn write(&self, out: &mut BytesMut, version: i16) -> Result<(), String>;
    fn read(response: &mut Bytes, version: i16) -> Result<Self::Response, String>;

    /// Whether the broker must decompress records to respond, which can take seconds.
    fn searches_log(&self) -> bool {
        false
    }

    /// The API's name in Kafka's documentation.
    fn name() -> String {
        format!("{:?}", Self::API)
    }
}

/// Implements [`Call`] for a kafka-protocol request, given its response and its versions.
///
/// The last version is stated, so that an update of the library can't change what a request means.
/// Version 10 of OffsetFetch, for example, names topics by ID instead of by name.
macro_rules! calls {
    ($($api:ident: $request:ty => $response:ty, from $first:literal to $last:literal$(, searches if $searches:path)?;)*) => {$(
        impl Call for $request {
            type Response = $response;
            const API: ApiKey = ApiKey::$api;
            const VERSIONS: (i16, i16) = ($first, $last);

            fn write(&self, out: &mut BytesMut, version: i16) -> Result<(), String> {
                out.reserve(self.compute_size(version).map_err(|error| error.to_string())?);
                self.encode(out, version).map_err(|error| error.to_string())
            }

            fn read(response: &mut Bytes, version: i16) -> Result<Self::Response, String> {
                <$response>::decode(response, version).map_err(|error| error.to_string())
            }

            $(fn searches_log(&self) -> bool {
                $searches(self)
            })?
        }
    )*};
}

calls! {
    ApiVersions: ApiVersionsRequest => ApiVersionsResponse, from 3 to 4;
    SaslAuthenticate: SaslAuthenticateRequest => SaslAuthenticateResponse, from 2 to 2;
    Metadata: MetadataRequest => MetadataResponse, from 12 to 13;
    FindCoordinator: FindCoordinatorRequest => FindCoordinatorResponse, from 4 to 6;
    DescribeConfigs: DescribeConfigsRequest => DescribeConfigsResponse, from 4 to 4;
    DescribeAcls: DescribeAclsRequest => DescribeAclsResponse, from 2 to 3;
    IncrementalAlterConfigs: IncrementalAlterConfigsRequest => IncrementalAlterConfigsResponse, from 1 to 1;
    CreateTopics: CreateTopicsRequest => CreateTopicsResponse, from 7 to 7;
    CreatePartitions: CreatePartitionsRequest => CreatePartitionsResponse, from 2 to 3;
    DeleteTopics: DeleteTopicsRequest => DeleteTopicsResponse, from 6 to 6;
    ListConfigResources: ListConfigResourcesRequest => ListConfigResourcesResponse, from 1 to 1;
    Produce: ProduceRequest => ProduceResponse, from 9 to 13;
    // In these versions the client registers partitions with the coordinator, and an epoch spans
    // several transactions. Every cluster accepts them, regardless of transaction.version
    // (KIP-890).
    InitProducerId: InitProducerIdRequest => InitProducerIdResponse, from 2 to 4;
    AddPartitionsToTxn: AddPartitionsToTxnRequest => AddPartitionsToTxnResponse, from 3 to 3;
    EndTxn: EndTxnRequest => EndTxnResponse, from 3 to 4;
    ListTransactions: ListTransactionsRequest => ListTransactionsResponse, from 0 to 0;
    ListOffsets: ListOffsetsRequest => ListOffsetsResponse, from 6 to 10, searches if searches_by_time;
    OffsetForLeaderEpoch: OffsetForLeaderEpochRequest => OffsetForLeaderEpochResponse, from 4 to 4;
    ListGroups: ListGroupsRequest => ListGroupsResponse, from 4 to 5;
    DescribeGroups: DescribeGroupsRequest => DescribeGroupsResponse, from 5 to 6;
    ConsumerGroupDescribe: ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse, from 0 to 1;
    StreamsGroupDescribe: StreamsGroupDescribeRequest => StreamsGroupDescribeResponse, from 0 to 0;
    ShareGroupDescribe: ShareGroupDescribeRequest => ShareGroupDescribeResponse, from 1 to 1;
    OffsetFetch: OffsetFetchRequest => OffsetFetchResponse, from 8 to 9;
    Fetch: FetchRequest => FetchResponse, from 13 to 18;
}

/// The timestamps -2 and -1 select the start and end of a log, which need no search.
fn searches_by_time(request: &ListOffsetsRequest) -> bool {
    request
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .any(|partition| !matches!(partition.timestamp, -2 | -1))
}

/// Frames a request: its size, a version 2 request header, then the body.
pub fn frame(
    api: i16,
    version: i16,
    correlation_id: i32,
    client_id: &str,
    body: &[u8],
) -> Result<BytesMut, String> {
    let mut out = frame_header(api, version, correlation_id, client_id, body.len())?;
    out.put_slice(body);
    Ok(out)
}

/// Returns the part of a [`frame`] before the body, for a caller that avoids copying a large one.
pub fn frame_header(
    api: i16,
    version: i16,
    correlation_id: i32,
    client_id: &str,
    body_size: usize,
) -> Result<BytesMut, String> {
    let too_long = |what: &str| format!("{what} is too long");
    let client_id_size = i16::try_from(client_id.len()).map_err(|_| too_long("the client id"))?;
    let header_size = 2 + 2 + 4 + 2 + client_id.len() + 1;
    let mut out = BytesMut::with_capacity(4 + header_size);
    out.put_i32(i32::try_from(header_size + body_size).map_err(|_| too_long("the request"))?);
    out.put_i16(api);
    out.put_i16(version);
    out.put_i32(correlation_id);
    // The client ID is the only non-compact string in the flexible header, so that brokers of any
    // version can read it.
    out.put_i16(client_id_size);
    out.put_slice(client_id.as_bytes());
    out.put_u8(0);
    Ok(out)
}

/// Decodes everything after a response's correlation ID. Trailing bytes are an error.
pub fn read_response<C: Call>(mut buffer: Bytes, version: i16) -> Result<C::Response, String> {
    // ApiVersions responses use the oldest header, because the broker may not support the requested
    // version.
    if C::API != ApiKey::ApiVersions {
        FieldReader(&mut buffer)
            .tags()
            .map_err(|error| error.to_string())?;
    }
    let response = C::read(&mut buffer, version)?;
    match buffer.len() {
        0 => Ok(response),
        rest => Err(format!("{rest} bytes are left over")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn frame_has_size_and_flexible_header() {
        let framed = frame(3, 12, 7, "ab", b"body").unwrap();
        assert_eq!(
            &framed[..],
            b"\0\0\0\x11\0\x03\0\x0c\0\0\0\x07\0\x02ab\0body"
        );
    }

    #[test]
    fn requests_encode_in_every_supported_version() {
        fn all<C: Call>(call: &C) {
            for version in C::VERSIONS.0..=C::VERSIONS.1 {
                let written = call.write(&mut BytesMut::new(), version);
                assert!(written.is_ok(), "{} {version}: {written:?}", C::name());
            }
        }
        all(&ApiVersionsRequest::default());
        all(&FindCoordinatorRequest::default());
        all(&ListGroupsRequest::default());
        all(&ShareGroupDescribeRequest::default());
        all(&OffsetFetchRequest::default());
        all(&FetchRequest::default());
        all(&ListOffsetsRequest::default());
        all(&ListConfigResourcesRequest::default());
        all(&ProduceRequest::default());
        all(&InitProducerIdRequest::default());
        all(&AddPartitionsToTxnRequest::default());
        all(&EndTxnRequest::default());
    }

    #[test]
    fn trailing_bytes_are_an_error() {
        let response = Bytes::from_static(b"\0\0\0\0\0\0\0\x01\0?");
        let read = read_response::<ListGroupsRequest>(response, 5);
        assert_eq!(read.unwrap_err(), "1 bytes are left over");
    }

    #[test]
    fn huge_array_length_is_an_error() {
        let response = Bytes::from_static(b"\0\0\0\0\0\xff\xff\xff\xff\x0f\0\0\0");
        assert!(read_response::<MetadataRequest>(response, 12).is_err());
    }

    /// Garbage that resembles a response: small numbers, varint continuation bytes and text.
    fn garbage() -> impl Strategy<Value = Vec<u8>> {
        let byte = prop_oneof![4 => 0u8..6, 1 => any::<u8>(), 1 => Just(0xff), 1 => Just(0x80)];
        prop::collection::vec(byte, 0..300)
    }

    proptest! {
        #[test]
        fn garbage_never_panics(bytes in garbage()) {
            fn try_all<C: Call>(bytes: &[u8]) {
                for version in C::VERSIONS.0..=C::VERSIONS.1 {
                    let _unread = read_response::<C>(Bytes::copy_from_slice(bytes), version);
                }
            }
            try_all::<ApiVersionsRequest>(&bytes);
            try_all::<MetadataRequest>(&bytes);
            try_all::<FindCoordinatorRequest>(&bytes);
            try_all::<DescribeConfigsRequest>(&bytes);
            try_all::<IncrementalAlterConfigsRequest>(&bytes);
            try_all::<CreateTopicsRequest>(&bytes);
            try_all::<CreatePartitionsRequest>(&bytes);
            try_all::<DeleteTopicsRequest>(&bytes);
            try_all::<ListOffsetsRequest>(&bytes);
            try_all::<OffsetForLeaderEpochRequest>(&bytes);
            try_all::<ListConfigResourcesRequest>(&bytes);
            try_all::<ProduceRequest>(&bytes);
            try_all::<InitProducerIdRequest>(&bytes);
            try_all::<AddPartitionsToTxnRequest>(&bytes);
            try_all::<EndTxnRequest>(&bytes);
            try_all::<ListGroupsRequest>(&bytes);
            try_all::<DescribeGroupsRequest>(&bytes);
            try_all::<ConsumerGroupDescribeRequest>(&bytes);
            try_all::<ShareGroupDescribeRequest>(&bytes);
            try_all::<StreamsGroupDescribeRequest>(&bytes);
            try_all::<OffsetFetchRequest>(&bytes);
            try_all::<FetchRequest>(&bytes);
        }
    }
}
