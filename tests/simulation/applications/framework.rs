//! What each framework writes, and when it commits. It does not use Redrive's presets, so that it
//! can contradict them.

use crate::kafka::headers;
use crate::kafka::share_group::RecordPosition;
use crate::kafka::wire::text;
use crate::system::{EPOCH, Millis, now};
use bytes::Bytes;
use kafka_protocol::records::Record;
use serde_json::{Value, json};

const COMMIT_INTERVAL_SECONDS: i64 = 3;
const GRACE_PERIOD_SECONDS: i64 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Framework {
    Spring,
    SpringRetryTopics,
    SmallRye,
    Connect,
    /// Connect's default, in which a dead letter is a plain copy.
    ConnectWithoutHeaders,
    Streams,
    /// An application's own code that records the position, and drops the record's headers.
    PositionOnly,
    /// An application's own code that copies only the key and the value.
    BareCopy,
    /// A bare copy, with a queue that finds the originals.
    SearchedCopy,
}

use Framework::*;

impl Framework {
    /// Returns the fields of the ConsumerGroupDLQ that describe the application.
    pub fn spec(self) -> Value {
        if self.drops_headers() {
            let mut custom = json!({"copy": "PayloadOnly", "commit": "AfterDeadLetter"});
            if self.has_coordinates() {
                for part in ["topic", "partition", "offset"] {
                    custom[part] = json!({"header": format!("source-{part}")});
                }
            }
            return json!({
                "format": "Custom",
                "custom": custom,
                "commitIntervalSeconds": 0,
                "findOriginals": self == SearchedCopy,
            });
        }
        let format = if self == ConnectWithoutHeaders {
            Connect
        } else {
            self
        };
        json!({
            "format": format!("{format:?}"),
            "commitIntervalSeconds": self.commit_interval() / 1000,
            "gracePeriodSeconds": self.commits_first().then_some(GRACE_PERIOD_SECONDS),
        })
    }

    pub fn commit_interval(self) -> Millis {
        if self.is_spring() || self.drops_headers() {
            0
        } else {
            COMMIT_INTERVAL_SECONDS * 1000
        }
    }

    /// Whether a record can be committed before its dead letter is written.
    pub fn commits_first(self) -> bool {
        matches!(self, Connect | ConnectWithoutHeaders | Streams)
    }

    /// The longest time from a failure to its dead letter, which leaves one time step of the grace
    /// period to spare.
    pub fn max_write_delay(self) -> Millis {
        if self.commits_first() {
            GRACE_PERIOD_SECONDS * 1000 - 600
        } else {
            0
        }
    }

    pub fn is_spring(self) -> bool {
        matches!(self, Spring | SpringRetryTopics)
    }

    pub fn has_coordinates(self) -> bool {
        !matches!(self, ConnectWithoutHeaders | BareCopy | SearchedCopy)
    }

    pub fn drops_headers(self) -> bool {
        matches!(self, PositionOnly | BareCopy | SearchedCopy)
    }

    pub fn exception_header(self) -> Option<&'static str> {
        match self {
            Spring => Some("kafka_dlt-exception-fqcn"),
            SpringRetryTopics => Some("kafka_exception-fqcn"),
            SmallRye => Some("dead-letter-exception-class-name"),
            Connect => Some("__connect.errors.exception.class.name"),
            ConnectWithoutHeaders | PositionOnly | BareCopy | SearchedCopy => None,
            Streams => Some("__streams.errors.exception"),
        }
    }

    /// Builds the dead letter or retry record for a record that failed.
    pub fn failure_record(
        self,
        group: &str,
        failed: &Record,
        topic: &str,
        source: RecordPosition,
    ) -> Record {
        let mut record = crate::kafka::log::record(failed.value.clone(), now());
        record.timestamp = if self.commits_first() {
            failed.timestamp
        } else {
            EPOCH + now()
        };
        record.key = failed.key.clone();
        if !self.drops_headers() {
            record.headers = failed.headers.clone();
        }
        for (name, value) in self.source_headers(group, topic, source, failed.timestamp) {
            match self {
                // A retry record already names the record that failed first.
                SpringRetryTopics => {
                    record.headers.entry(text(&name)).or_insert(Some(value));
                }
                SmallRye => headers::prepend(&mut record, &name, value),
                _ => headers::append(&mut record, &name, value),
            }
        }
        record.headers.extend(
            self.exception_header()
                .map(|name| (text(name), Some("java.io.IOException".into()))),
        );
        record
    }

    fn source_headers(
        self,
        group: &str,
        topic: &str,
        (_, partition, offset): RecordPosition,
        timestamp: i64,
    ) -> Vec<(String, Bytes)> {
        let prefix = match self {
            Spring => "kafka_dlt-original-",
            SpringRetryTopics => "kafka_original-",
            SmallRye => "dead-letter-",
            Connect => "__connect.errors.",
            Streams => "__streams.errors.",
            PositionOnly => "source-",
            ConnectWithoutHeaders | BareCopy | SearchedCopy => return Vec::new(),
        };
        let (partition, offset): (Vec<u8>, Vec<u8>) = if self.is_spring() {
            (
                (partition as i32).to_be_bytes().into(),
                offset.to_be_bytes().into(),
            )
        } else {
            (partition.to_string().into(), offset.to_string().into())
        };
        let mut headers = vec![
            (format!("{prefix}topic"), topic.to_owned().into()),
            (format!("{prefix}partition"), partition.into()),
            (format!("{prefix}offset"), offset.into()),
        ];
        if self.is_spring() {
            headers.push((
                format!("{prefix}timestamp"),
                timestamp.to_be_bytes().to_vec().into(),
            ));
            headers.push((format!("{prefix}timestamp-type"), "CreateTime".into()));
            headers.push((
                "kafka_dlt-original-consumer-group".into(),
                group.to_owned().into(),
            ));
        }
        if self == SpringRetryTopics {
            headers.push((
                "retry_topic-attempts".into(),
                2_i32.to_be_bytes().to_vec().into(),
            ));
        }
        headers
    }
}
