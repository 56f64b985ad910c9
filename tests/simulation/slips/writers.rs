//! What each kind of application writes for a record that failed.

use crate::applications::framework::Framework;
use crate::kafka::log::record;
use crate::kafka::wire::text;
use crate::system::now;
use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use kafka_protocol::records::Record;
use redrive::api::{FieldEncoding, NumberEncoding};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use uuid::Uuid;

pub const TOPIC_HEADER: &str = "source-topic";
pub const PARTITION_HEADER: &str = "source-partition";
pub const OFFSET_HEADER: &str = "source-offset";
pub const RETRY_COUNT_HEADER: &str = "retry-count";
pub const ERROR_HEADER: &str = "error-reason";
pub const OWNER_HEADER: &str = "failed-by";
pub const TOPIC_PREFIX: &str = "kafka://topic/";
const ERROR: &str = "the payment gateway timed out";

#[derive(Clone, Copy, PartialEq)]
pub enum FailureWriter {
    /// The brokers write the dead letters of a share group, once it is configured.
    Broker,
    /// A share consumer writes its own.
    ShareConsumer,
    Preset(Framework),
    CloudStream,
    Headers(HeaderStyle),
    /// The value is a JSON object with the position and the payload.
    Envelope(FieldEncoding),
    /// The dead letter is only a copy.
    Bare,
}

/// How an application's own code writes a position beside a retry count and an error.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct HeaderStyle {
    pub numbers: NumberEncoding,
    pub topic: TopicStyle,
    pub owner: OwnerStyle,
}

#[derive(Clone, Copy, Default, PartialEq)]
pub enum TopicStyle {
    #[default]
    Name,
    Uri,
    Absent,
}

#[derive(Clone, Copy, Default, PartialEq)]
pub enum OwnerStyle {
    #[default]
    Absent,
    Group,
    /// The application has a name of its own, such as `billing-service`.
    Application,
}

/// What a dead letter keeps of the key and the value.
#[derive(Clone, Copy, PartialEq)]
pub enum CopyStyle {
    Equal,
    /// A JSON value is serialized again, with its fields in another order.
    Reserialized,
    /// The application also adds its error to the value.
    WithError,
    /// The application's class lacks one of the fields.
    WithoutField,
    /// The value is equal, and the key is the application's own.
    OwnKey,
    KeyOnly,
    Nothing,
}

/// A record that failed, and where it failed first.
pub struct FailedRecord<'a> {
    pub record: &'a Record,
    pub group: &'a str,
    pub source: &'a SourcePosition,
}

#[derive(Clone)]
pub struct SourcePosition {
    pub topic: &'static str,
    pub partition: usize,
    pub offset: i64,
}

impl FailureWriter {
    pub fn is_share_group(self) -> bool {
        matches!(self, Self::Broker | Self::ShareConsumer)
    }

    /// Whether a dead letter says which group or application failed.
    pub fn names_owner(self) -> bool {
        use Framework::{Connect, Spring, SpringRetryTopics};
        match self {
            Self::Broker | Self::Preset(Spring | SpringRetryTopics | Connect) => true,
            Self::Headers(style) => style.owner != OwnerStyle::Absent,
            _ => false,
        }
    }

    /// Builds the dead letter or retry record.
    pub fn write(self, copy: CopyStyle, failed: &FailedRecord<'_>) -> Record {
        let mut written = match self {
            Self::Preset(framework) => preset(framework, failed),
            Self::CloudStream => cloud_stream(failed),
            Self::Headers(style) => style.write(failed),
            Self::Envelope(encoding) => return envelope(encoding, failed),
            Self::Bare => record(None, now()),
            Self::Broker | Self::ShareConsumer => unreachable!("the model of Kafka writes these"),
        };
        written.key = copy.key(failed);
        written.value = copy.value(failed.record);
        written
    }
}

impl HeaderStyle {
    fn write(self, failed: &FailedRecord<'_>) -> Record {
        let source = failed.source;
        let mut written = with_headers_of(failed.record);
        let mut set = |name, value| set_header(&mut written, name, value);
        match self.topic {
            TopicStyle::Name => set(TOPIC_HEADER, source.topic.into()),
            TopicStyle::Uri => set(TOPIC_HEADER, [TOPIC_PREFIX, source.topic].concat().into()),
            TopicStyle::Absent => {}
        }
        let number = |number, width| encode(self.numbers, number, width);
        set(PARTITION_HEADER, number(source.partition as i64, 4));
        set(OFFSET_HEADER, number(source.offset, 8));
        set(RETRY_COUNT_HEADER, number(retry_count(source), 4));
        set(ERROR_HEADER, ERROR.into());
        match self.owner {
            OwnerStyle::Absent => {}
            OwnerStyle::Group => set(OWNER_HEADER, failed.group.into()),
            OwnerStyle::Application => set(OWNER_HEADER, application(failed.group).into()),
        }
        written
    }
}

impl CopyStyle {
    fn key(self, failed: &FailedRecord<'_>) -> Option<Bytes> {
        match self {
            Self::Nothing => None,
            Self::OwnKey => Some(format!("failure-{}", now()).into()),
            _ => failed.record.key.clone(),
        }
    }

    fn value(self, failed: &Record) -> Option<Bytes> {
        let value = failed.value.clone()?;
        let fields = serde_json::from_slice::<BTreeMap<String, Value>>(&value);
        let mut fields = match (self, fields) {
            (Self::KeyOnly | Self::Nothing, _) => return None,
            (Self::Equal | Self::OwnKey, _) | (_, Err(_)) => return Some(value),
            (_, Ok(fields)) => fields,
        };
        if self == Self::WithError {
            fields.insert("error".into(), json!({"message": ERROR, "at": now()}));
        } else if self == Self::WithoutField {
            fields.remove("currency");
        }
        Some(json!(fields).to_string().into())
    }
}

/// Returns the name of the connector or service that has this group.
pub fn application(group: &str) -> String {
    group
        .strip_prefix("connect-")
        .map_or_else(|| format!("{group}-service"), str::to_owned)
}

/// Returns 1 or 2, which is also a valid partition and offset.
fn retry_count(source: &SourcePosition) -> i64 {
    1 + source.offset % 2
}

fn preset(framework: Framework, failed: &FailedRecord<'_>) -> Record {
    let source = failed.source;
    let position = (Uuid::nil(), source.partition, source.offset);
    let mut written = framework.failure_record(failed.group, failed.record, source.topic, position);
    if framework == Framework::Connect {
        let name = application(failed.group).into();
        set_header(&mut written, "__connect.errors.connector.name", name);
    }
    written
}

fn cloud_stream(failed: &FailedRecord<'_>) -> Record {
    let source = failed.source;
    let number = |number, width| encode(NumberEncoding::BigEndian, number, width);
    let mut written = with_headers_of(failed.record);
    for (name, value) in [
        ("x-original-topic", source.topic.into()),
        ("x-original-partition", number(source.partition as i64, 4)),
        ("x-original-offset", number(source.offset, 8)),
        ("x-original-timestamp", number(failed.record.timestamp, 8)),
        ("x-original-timestamp-type", "CreateTime".into()),
        ("x-exception-fqcn", "java.io.IOException".into()),
        ("x-exception-message", ERROR.into()),
    ] {
        set_header(&mut written, name, value);
    }
    written
}

fn envelope(encoding: FieldEncoding, failed: &FailedRecord<'_>) -> Record {
    let source = failed.source;
    let key = failed.record.key.clone();
    let value = failed.record.value.as_deref().unwrap_or_default();
    let payload = match encoding {
        FieldEncoding::Base64 => json!(BASE64_STANDARD.encode(value)),
        FieldEncoding::Inline => serde_json::from_slice(value).expect("a JSON value"),
        _ => json!(String::from_utf8_lossy(value)),
    };
    let envelope = json!({
        "source": {"topic": source.topic, "partition": source.partition, "offset": source.offset},
        "attempts": retry_count(source),
        "key": key.as_deref().map(String::from_utf8_lossy),
        "payload": payload,
        "error": ERROR,
    });
    Record {
        key,
        ..record(Some(envelope.to_string().into()), now())
    }
}

fn with_headers_of(failed: &Record) -> Record {
    Record {
        headers: failed.headers.clone(),
        ..record(None, now())
    }
}

fn set_header(record: &mut Record, name: &str, value: Vec<u8>) {
    record.headers.insert(text(name), Some(value.into()));
}

/// Encodes a number. A binary one has `width` bytes.
fn encode(encoding: NumberEncoding, number: i64, width: usize) -> Vec<u8> {
    match encoding {
        NumberEncoding::Text => number.to_string().into(),
        NumberEncoding::BigEndian => number.to_be_bytes()[8 - width..].into(),
        NumberEncoding::LittleEndian => number.to_le_bytes()[..width].into(),
    }
}
