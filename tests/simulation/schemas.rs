//! The client's calls, held against the schemas in Kafka's own jar: a message is made from the schema alone, with another
//! value in each field, and has to be read into fields of the same names and written back to the same bytes.

use super::rng::Dice;
use super::kafka::Kafka;
use super::kafka::wire::{Call, api_of, put_length, put_text, sized};
use crate::support::cache;
use bytes::{Bytes, BytesMut};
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
fn every_call_of_the_client_fits_kafkas_schema() {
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
        jar.check::<MetadataRequest>(),
        jar.check::<OffsetFetchRequest>(),
        jar.check::<ProduceRequest>(),
        jar.check::<SaslAuthenticateRequest>(),
        jar.check::<ShareGroupDescribeRequest>(),
    ]);
    let (table, call) =
        (include_str!("../../crates/kafka/src/connection/call.rs"), Regex::new("([A-Za-z]+)Request => "));
    let made: BTreeSet<_> = call.expect("a pattern").captures_iter(table).map(|call| call[1].to_owned()).collect();
    assert_eq!(checked, made, "the list above has the client's calls");
}

#[tokio::test]
async fn the_call_that_is_decoded_by_hand_fits_kafkas_schema() {
    let given = json!({
        "ThrottleTimeMs": 0, "ErrorCode": 0, "GroupId": "g", "TopicName": "t", "Partitions": 3, "PartitionIndex": 3,
        "StartOffset": 500, "Lag": 700,
    });
    let jar = Jar::unpack();
    let sample = |side| Sample::of(&jar.schema(&format!("DescribeShareGroupOffsets{side}")), 1, &given).bytes;
    let exchange = ["Request", "Response"].map(sample);
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let admin = Admin::connect(&Settings::plaintext(listener.local_addr().expect("its address").to_string()));
    tokio::spawn(async move {
        loop {
            tokio::spawn(serve(listener.accept().await.expect("a connection").0, exchange.clone()));
        }
    });
    let partition = TopicPartition::new("t", 3);
    let offsets = admin.share_group_offsets("g", Some(&[partition.clone()].into())).await.expect("an answer");
    assert_eq!(offsets, [(partition, ShareOffset { start: Some(500), lag: Some(700) })].into());
}

/// The model broker, but for that call.
async fn serve(mut stream: TcpStream, [request, answer]: [Vec<u8>; 2]) {
    let mut kafka = Kafka::new(1, Dice::new(0));
    kafka.address = ("127.0.0.1", stream.local_addr().expect("its address").port());
    while let Ok(size) = stream.read_u32().await {
        let mut frame = vec![0; size as usize];
        stream.read_exact(&mut frame).await.expect("a whole request");
        let frame = sized(&frame);
        let answer = if api_of(&frame) == ApiKey::DescribeShareGroupOffsets {
            let call = Call::of(&frame);
            assert_eq!((call.header.request_api_version, &call.body[..]), (1, &request[..]));
            call.frame(&answer)
        } else {
            kafka.answer(0, 0, &frame)
        };
        stream.write_all(&answer).await.expect("the client listens");
    }
}

struct Jar(tempfile::TempDir);

impl Jar {
    fn unpack() -> Self {
        let libraries = cache("kafka").join("libs").read_dir().expect("Kafka's libraries");
        let jar = libraries.flatten().find(|file| file.file_name().to_string_lossy().starts_with("kafka-clients-"));
        let (jar, folder) = (jar.expect("kafka-clients").path(), tempfile::tempdir().expect("a folder"));
        let status = Command::new("jar").arg("xf").arg(jar).arg("common/message").current_dir(&folder).status();
        assert!(status.expect("jar starts: install a JDK").success());
        Self(folder)
    }

    fn schema(&self, message: &str) -> Value {
        let text =
            std::fs::read_to_string(self.0.path().join(format!("common/message/{message}.json"))).expect(message);
        let json: String = text.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
        serde_json::from_str(&json).expect(message)
    }

    /// In every flexible version that both sides have: the client speaks no other. Gives the call's name.
    fn check<R: Request<Response: Debug> + Debug>(&self) -> String {
        let name = format!("{:?}", ApiKey::try_from(R::KEY).expect("a call"));
        let [request, response] = ["Request", "Response"].map(|side| self.schema(&format!("{name}{side}")));
        assert_eq!(request["apiKey"], R::KEY, "{name}");
        let is_spoken =
            |version: &i16| has(&request["validVersions"], *version) && has(&request["flexibleVersions"], *version);
        let versions: Vec<_> =
            (R::VERSIONS.min..=R::VERSIONS.max.min(R::Response::VERSIONS.max)).filter(is_spoken).collect();
        assert!(!versions.is_empty(), "{name} has no version in common with Kafka");
        for version in versions {
            check_message::<R>(&request, version);
            check_message::<R::Response>(&response, version);
        }
        name
    }
}

fn check_message<M: Decodable + Encodable + Debug>(schema: &Value, version: i16) {
    let (sample, what) = (Sample::of(schema, version, &Value::Null), format!("{} {version}", schema["name"]));
    let message = M::decode(&mut Bytes::from(sample.bytes.clone()), version).expect(&what);
    let mut written = BytesMut::new();
    message.encode(&mut written, version).expect(&what);
    assert_eq!(written, sample.bytes, "{what}");
    let read = format!("{message:?}").replace("Some(", "").replace("b\"", "").replace(['_', '[', '"'], "");
    for field in sample.fields {
        assert!(read.contains(&field), "{what}: no {field} in {message:?}");
    }
}

/// A message with one element in each array, and without tagged fields.
#[derive(Default)]
struct Sample {
    bytes: Vec<u8>,
    /// `name: value`, in small letters.
    fields: Vec<String>,
}

impl Sample {
    /// `given`: values by the names of fields.
    fn of(schema: &Value, version: i16, given: &Value) -> Self {
        let mut sample = Self::default();
        sample.put_struct(schema, &schema["commonStructs"], version, given);
        sample
    }

    fn put_struct(&mut self, of: &Value, common: &Value, version: i16, given: &Value) {
        let fields = of["fields"].as_array().expect("fields").iter();
        for field in fields.filter(|field| has(&field["versions"], version) && field.get("tag").is_none()) {
            let [name, kind] = ["name", "type"].map(|key| field[key].as_str().expect(key));
            let kind = kind.strip_prefix("[]").inspect(|_| put_length(&mut self.bytes, 1)).unwrap_or(kind);
            let shared = common.as_array().into_iter().flatten().find(|shared| shared["name"] == kind);
            match shared.or(field.get("fields").and(Some(field))) {
                Some(inner) => self.put_struct(inner, common, version, given),
                None => self.put_value(name, kind, &given[name]),
            }
        }
        self.bytes.push(0);
    }

    fn put_value(&mut self, name: &str, kind: &str, given: &Value) {
        let number = given.as_u64().unwrap_or(self.fields.len() as u64 + 10);
        let (bytes, shown) = match kind {
            "bool" => (vec![(number % 2) as u8], (number % 2 == 1).to_string()),
            "uuid" => (u128::from(number).to_be_bytes().into(), uuid::Uuid::from_u128(number.into()).to_string()),
            "string" | "bytes" | "records" => {
                let (mut bytes, text) = (Vec::new(), given.as_str().map_or(format!("t{number}"), str::to_owned));
                put_text(&mut bytes, &text);
                (bytes, text)
            }
            _ => {
                let bits: usize = kind.trim_start_matches("int").parse().expect(kind);
                (number.to_be_bytes()[8 - bits / 8..].into(), number.to_string())
            }
        };
        self.bytes.extend(bytes);
        self.fields.push(format!(" {}: {shown}", name.to_lowercase()));
    }
}

/// Whether `3`, `3-5` or `3+` has the version.
fn has(versions: &Value, version: i16) -> bool {
    let versions = versions.as_str().expect("versions").replace('+', "-32767");
    let (first, last) = versions.split_once('-').unwrap_or((&versions, &versions));
    (first.parse().expect(first)..=last.parse().expect(last)).contains(&version)
}
