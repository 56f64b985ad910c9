//! Checks the client's requests and responses against the schemas in Kafka's jar. Each test builds
//! a message from the schema alone, with a different value in each field. The message must decode
//! into fields of the same names and re-encode to the same bytes.

use super::kafka::Kafka;
use super::kafka::wire::{RawRequest, api_key, with_size_prefix};
use super::rng::Rng;
use crate::support::cache;
use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable, Message, Request};
use redrive::kafka::TopicPartition;
use redrive::kafka::admin::Admin;
use redrive::kafka::settings::Settings;
use redrive::kafka::share_groups::ShareOffset;
use regex::Regex;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::process::Command;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

#[test]
fn client_messages_match_kafka_schemas() {
    let jar = Jar::unpack();
    let checked = BTreeSet::from([
        jar.check::<AddPartitionsToTxnRequest>(),
        jar.check::<ApiVersionsRequest>(),
        jar.check::<ConsumerGroupDescribeRequest>(),
        jar.check::<CreatePartitionsRequest>(),
        jar.check::<CreateTopicsRequest>(),
        jar.check::<DeleteTopicsRequest>(),
        jar.check::<DescribeAclsRequest>(),
        jar.check::<DescribeConfigsRequest>(),
        jar.check::<DescribeGroupsRequest>(),
        jar.check::<EndTxnRequest>(),
        jar.check::<FetchRequest>(),
        jar.check::<FindCoordinatorRequest>(),
        jar.check::<IncrementalAlterConfigsRequest>(),
        jar.check::<InitProducerIdRequest>(),
        jar.check::<ListConfigResourcesRequest>(),
        jar.check::<ListGroupsRequest>(),
        jar.check::<ListOffsetsRequest>(),
        jar.check::<ListTransactionsRequest>(),
        jar.check::<MetadataRequest>(),
        jar.check::<OffsetFetchRequest>(),
        jar.check::<OffsetForLeaderEpochRequest>(),
        jar.check::<ProduceRequest>(),
        jar.check::<SaslAuthenticateRequest>(),
        jar.check::<ShareGroupDescribeRequest>(),
        jar.check::<StreamsGroupDescribeRequest>(),
    ]);
    let source = include_str!("../../crates/kafka/src/connection/call.rs");
    let pattern = Regex::new("([A-Za-z]+)Request => ").expect("a valid pattern");
    let used: BTreeSet<_> = pattern
        .captures_iter(source)
        .map(|captures| captures[1].to_owned())
        .collect();
    assert_eq!(
        checked, used,
        "the list above must match the requests that the client sends"
    );
}

#[tokio::test]
async fn share_group_offsets_decoder_matches_kafka_schema() {
    let overrides = json!({
        "ThrottleTimeMs": 0, "ErrorCode": 0, "GroupId": "g", "TopicName": "t", "Partitions": 3, "PartitionIndex": 3,
        "StartOffset": 500, "Lag": 700,
    });
    let jar = Jar::unpack();
    let sample = |side| {
        SampleMessage::new(
            &jar.schema(&format!("DescribeShareGroupOffsets{side}")),
            1,
            &overrides,
        )
        .bytes
    };
    let exchange = ["Request", "Response"].map(sample);
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let admin = Admin::connect(&Settings::plaintext(
        listener.local_addr().expect("its address").to_string(),
    ));
    tokio::spawn(async move {
        loop {
            tokio::spawn(serve(
                listener.accept().await.expect("a connection").0,
                exchange.clone(),
            ));
        }
    });
    let partition = TopicPartition::new("t", 3);
    let offsets = admin
        .share_group_offsets("g", Some(&[partition.clone()].into()))
        .await
        .expect("a response");
    assert_eq!(
        offsets,
        [(
            partition,
            ShareOffset {
                start: Some(500),
                lag: Some(700)
            }
        )]
        .into()
    );
}

/// Serves the model broker, except that DescribeShareGroupOffsets must equal `request` and gets
/// `response`.
async fn serve(mut stream: TcpStream, [request, response]: [Vec<u8>; 2]) {
    let mut kafka = Kafka::new(1, Rng::new(0));
    kafka.address = (
        "127.0.0.1",
        stream.local_addr().expect("its address").port(),
    );
    while let Ok(size) = stream.read_u32().await {
        let mut frame = vec![0; size as usize];
        stream
            .read_exact(&mut frame)
            .await
            .expect("a whole request");
        let frame = with_size_prefix(&frame);
        let response = if api_key(&frame) == ApiKey::DescribeShareGroupOffsets {
            let call = RawRequest::parse(&frame);
            assert_eq!(
                (call.header.request_api_version, &call.body[..]),
                (1, &request[..])
            );
            call.frame(&response)
        } else {
            kafka.handle(0, 0, &frame)
        };
        stream
            .write_all(&response)
            .await
            .expect("the client listens");
    }
}

struct Jar(tempfile::TempDir);

impl Jar {
    fn unpack() -> Self {
        let libraries = cache("kafka")
            .join("libs")
            .read_dir()
            .expect("Kafka's libraries");
        let jar = libraries.flatten().find(|file| {
            file.file_name()
                .to_string_lossy()
                .starts_with("kafka-clients-")
        });
        let jar = jar.expect("kafka-clients").path();
        let folder = tempfile::tempdir().expect("a temporary directory");
        let status = Command::new("jar")
            .arg("xf")
            .arg(jar)
            .arg("common/message")
            .current_dir(&folder)
            .status();
        assert!(status.expect("cannot run jar; install a JDK").success());
        Self(folder)
    }

    fn schema(&self, message: &str) -> Value {
        let text =
            std::fs::read_to_string(self.0.path().join(format!("common/message/{message}.json")))
                .expect(message);
        let json: String = text
            .lines()
            .filter(|line| !line.trim_start().starts_with("//"))
            .collect();
        serde_json::from_str(&json).expect(message)
    }

    /// Checks every flexible version that both sides support, since the client uses no others.
    /// Returns the API name.
    fn check<R: Request<Response: Debug> + Debug>(&self) -> String {
        let name = format!("{:?}", ApiKey::try_from(R::KEY).expect("a known API key"));
        let [request, response] =
            ["Request", "Response"].map(|side| self.schema(&format!("{name}{side}")));
        assert_eq!(request["apiKey"], R::KEY, "{name}");
        let is_supported = |version: &i16| {
            includes(&request["validVersions"], *version)
                && includes(&request["flexibleVersions"], *version)
        };
        let versions: Vec<_> = (R::VERSIONS.min..=R::VERSIONS.max.min(R::Response::VERSIONS.max))
            .filter(is_supported)
            .collect();
        assert!(
            !versions.is_empty(),
            "{name} has no version in common with Kafka"
        );
        for version in versions {
            check_message::<R>(&request, version);
            check_message::<R::Response>(&response, version);
        }
        name
    }
}

fn check_message<M: Decodable + Encodable + Debug>(schema: &Value, version: i16) {
    let sample = SampleMessage::new(schema, version, &Value::Null);
    let label = format!("{} {version}", schema["name"]);
    let message = M::decode(&mut Bytes::from(sample.bytes.clone()), version).expect(&label);
    let mut written = BytesMut::new();
    message.encode(&mut written, version).expect(&label);
    assert_eq!(written, sample.bytes, "{label}");
    let decoded = format!("{message:?}")
        .replace("Some(", "")
        .replace("b\"", "")
        .replace(['_', '[', '"'], "");
    for field in sample.fields {
        assert!(
            decoded.contains(&field),
            "{label}: no {field} in {message:?}"
        );
    }
}

/// A sample message with one element in each array and no tagged fields.
#[derive(Default)]
struct SampleMessage {
    bytes: Vec<u8>,
    /// Each field as `name: value`, with the name in lowercase.
    fields: Vec<String>,
}

impl SampleMessage {
    /// Builds a sample. `overrides` maps field names to values that replace the generated ones.
    fn new(schema: &Value, version: i16, overrides: &Value) -> Self {
        let mut sample = Self::default();
        sample.put_struct(schema, &schema["commonStructs"], version, overrides);
        sample
    }

    fn put_struct(&mut self, schema: &Value, common: &Value, version: i16, overrides: &Value) {
        let fields = schema["fields"].as_array().expect("fields").iter();
        for field in fields
            .filter(|field| includes(&field["versions"], version) && field.get("tag").is_none())
        {
            let [name, kind] = ["name", "type"].map(|key| field[key].as_str().expect(key));
            let element = kind.strip_prefix("[]");
            let kind = match element {
                Some(element) => {
                    put_length(&mut self.bytes, 1);
                    element
                }
                None => kind,
            };
            let shared = common
                .as_array()
                .into_iter()
                .flatten()
                .find(|shared| shared["name"] == kind);
            match shared.or(field.get("fields").and(Some(field))) {
                Some(inner) => {
                    // A nullable struct starts with a byte that says whether it is there.
                    if element.is_none() && field.get("nullableVersions").is_some() {
                        self.bytes.push(1);
                    }
                    self.put_struct(inner, common, version, overrides)
                }
                None => self.put_value(name, kind, &overrides[name]),
            }
        }
        self.bytes.push(0);
    }

    fn put_value(&mut self, name: &str, kind: &str, overrides: &Value) {
        let number = overrides.as_u64().unwrap_or(self.fields.len() as u64 + 10);
        let (bytes, shown) = match kind {
            "bool" => (vec![(number % 2) as u8], (number % 2 == 1).to_string()),
            "uuid" => (
                u128::from(number).to_be_bytes().into(),
                uuid::Uuid::from_u128(number.into()).to_string(),
            ),
            "string" | "bytes" | "records" => {
                let text = overrides
                    .as_str()
                    .map_or(format!("t{number}"), str::to_owned);
                let mut bytes = Vec::new();
                put_text(&mut bytes, &text);
                (bytes, text)
            }
            _ => {
                let width: usize = kind
                    .trim_start_matches(char::is_alphabetic)
                    .parse()
                    .expect(kind);
                (
                    number.to_be_bytes()[8 - width / 8..].into(),
                    number.to_string(),
                )
            }
        };
        self.bytes.extend(bytes);
        self.fields
            .push(format!(" {}: {shown}", name.to_lowercase()));
    }
}

/// Writes a compact length that fits in one byte (KIP-482).
fn put_length(out: &mut Vec<u8>, length: usize) {
    out.put_i8(i8::try_from(length + 1).expect("a length of one byte"));
}

fn put_text(out: &mut Vec<u8>, text: &str) {
    put_length(out, text.len());
    out.put_slice(text.as_bytes());
}

/// Returns whether a version range such as `3`, `3-5` or `3+` includes the version.
fn includes(versions: &Value, version: i16) -> bool {
    let versions = versions.as_str().expect("versions").replace('+', "-32767");
    let (first, last) = versions.split_once('-').unwrap_or((&versions, &versions));
    (first.parse().expect(first)..=last.parse().expect(last)).contains(&version)
}
