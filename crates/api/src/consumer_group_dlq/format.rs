//! The named dead-letter formats, each a preset of the header mapping.

use super::{
    CommitOrder, CopyFidelity, DeadLetterTime, ErrorMapping, HeaderMapping, NumberEncoding,
    NumberHeader, OwnerHeader, Pick, TopicHeader,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(
    JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, Hash, strum::Display,
)]
pub enum DeadLetterFormat {
    Spring,
    SpringRetryTopics,
    SpringCloudStream,
    Connect,
    Streams,
    SmallRye,
    Custom,
}

impl DeadLetterFormat {
    /// The formats that have a preset.
    pub fn named() -> impl Iterator<Item = Self> {
        PRESETS.iter().map(|preset| preset.format)
    }

    /// Returns `None` for `Custom`.
    pub fn preset(self) -> Option<HeaderMapping> {
        self.find().map(Preset::mapping)
    }

    /// The framework's default. Most Kafka clients commit every five seconds.
    pub fn commit_interval_seconds(self) -> i32 {
        self.find()
            .map_or(5, |preset| preset.commit_interval_seconds)
    }

    fn find(self) -> Option<&'static Preset> {
        PRESETS.iter().find(|preset| preset.format == self)
    }
}

struct Preset {
    format: DeadLetterFormat,
    /// Followed by `topic`, `partition` and `offset`, it names the headers with the source
    /// coordinates.
    source_prefix: &'static str,
    encoding: NumberEncoding,
    owner: Option<&'static str>,
    class: &'static [&'static str],
    message: &'static [&'static str],
    trace: &'static [&'static str],
    pick: Pick,
    strip: &'static [&'static str],
    copy: CopyFidelity,
    timestamp: DeadLetterTime,
    commit: CommitOrder,
    commit_interval_seconds: i32,
}

/// Left on a replayed record, these make `@RetryableTopic` skip all retries. A bare `kafka_` would
/// match users' headers too.
const SPRING_HEADERS: &[&str] = &[
    "kafka_dlt-",
    "kafka_original-",
    "kafka_exception-",
    "kafka_key-exception-",
    "retry_topic-",
];
const SPRING_GROUP: &str = "kafka_dlt-original-consumer-group";

static PRESETS: [Preset; 6] = [
    Preset {
        format: DeadLetterFormat::Spring,
        source_prefix: "kafka_dlt-original-",
        encoding: NumberEncoding::BigEndian,
        owner: Some(SPRING_GROUP),
        class: &[
            "kafka_dlt-exception-cause-fqcn",
            "kafka_dlt-exception-fqcn",
            "kafka_dlt-key-exception-fqcn",
        ],
        message: &[
            "kafka_dlt-exception-message",
            "kafka_dlt-key-exception-message",
        ],
        trace: &[
            "kafka_dlt-exception-stacktrace",
            "kafka_dlt-key-exception-stacktrace",
        ],
        pick: Pick::Last,
        strip: SPRING_HEADERS,
        copy: CopyFidelity::Reserialized,
        timestamp: DeadLetterTime::Failure,
        commit: CommitOrder::AfterDeadLetter,
        commit_interval_seconds: 0,
    },
    Preset {
        format: DeadLetterFormat::SpringRetryTopics,
        source_prefix: "kafka_original-",
        encoding: NumberEncoding::BigEndian,
        owner: Some(SPRING_GROUP),
        class: &[
            "kafka_exception-cause-fqcn",
            "kafka_exception-fqcn",
            "kafka_key-exception-fqcn",
        ],
        message: &["kafka_exception-message", "kafka_key-exception-message"],
        trace: &[
            "kafka_exception-stacktrace",
            "kafka_key-exception-stacktrace",
        ],
        pick: Pick::Last,
        strip: SPRING_HEADERS,
        copy: CopyFidelity::Reserialized,
        timestamp: DeadLetterTime::Failure,
        commit: CommitOrder::Chained,
        commit_interval_seconds: 0,
    },
    Preset {
        format: DeadLetterFormat::SpringCloudStream,
        source_prefix: "x-original-",
        encoding: NumberEncoding::BigEndian,
        owner: None,
        class: &["x-exception-fqcn"],
        message: &["x-exception-message"],
        trace: &["x-exception-stacktrace"],
        pick: Pick::Last,
        strip: &["x-original-", "x-exception-"],
        // The copy is exact only without `useNativeDecoding`, and a dead letter does not show that
        // setting.
        copy: CopyFidelity::Reserialized,
        timestamp: DeadLetterTime::Failure,
        commit: CommitOrder::Unordered,
        commit_interval_seconds: 0,
    },
    Preset {
        format: DeadLetterFormat::Connect,
        source_prefix: "__connect.errors.",
        encoding: NumberEncoding::Text,
        owner: Some("__connect.errors.connector.name"),
        class: &["__connect.errors.exception.class.name"],
        message: &["__connect.errors.exception.message"],
        trace: &["__connect.errors.exception.stacktrace"],
        pick: Pick::Last,
        strip: &["__connect.errors."],
        copy: CopyFidelity::Exact,
        timestamp: DeadLetterTime::Original,
        commit: CommitOrder::Unordered,
        commit_interval_seconds: 60,
    },
    Preset {
        format: DeadLetterFormat::Streams,
        source_prefix: "__streams.errors.",
        encoding: NumberEncoding::Text,
        owner: None,
        // The second names are those of bakdata's error handling, which shares the prefix.
        class: &[
            "__streams.errors.exception",
            "__streams.errors.exception.class.name",
        ],
        message: &[
            "__streams.errors.message",
            "__streams.errors.exception.message",
        ],
        trace: &[
            "__streams.errors.stacktrace",
            "__streams.errors.exception.stack_trace",
        ],
        pick: Pick::Last,
        strip: &["__streams.errors."],
        copy: CopyFidelity::Exact,
        timestamp: DeadLetterTime::Original,
        commit: CommitOrder::Unordered,
        commit_interval_seconds: 30,
    },
    Preset {
        format: DeadLetterFormat::SmallRye,
        source_prefix: "dead-letter-",
        encoding: NumberEncoding::Text,
        owner: None,
        class: &[
            "dead-letter-cause-class-name",
            "dead-letter-exception-class-name",
        ],
        message: &["dead-letter-cause", "dead-letter-reason"],
        trace: &[],
        pick: Pick::First,
        strip: &["dead-letter-", "deserialization-failure-"],
        copy: CopyFidelity::Reserialized,
        timestamp: DeadLetterTime::Failure,
        commit: CommitOrder::AfterDeadLetter,
        commit_interval_seconds: 5,
    },
];

impl Preset {
    fn mapping(&self) -> HeaderMapping {
        let source = |part: &str| format!("{}{part}", self.source_prefix);
        let number = |part| {
            Some(NumberHeader {
                header: source(part),
                encoding: self.encoding,
            })
        };
        let names = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        HeaderMapping {
            topic: Some(TopicHeader {
                header: Some(source("topic")),
                ..TopicHeader::default()
            }),
            partition: number("partition"),
            offset: number("offset"),
            owner: self.owner.map(|header| OwnerHeader {
                header: header.into(),
                value: None,
            }),
            error: ErrorMapping {
                class: names(self.class),
                message: names(self.message),
                trace: names(self.trace),
            },
            pick: self.pick,
            strip: names(self.strip),
            copy: self.copy,
            timestamp: self.timestamp,
            commit: self.commit,
            envelope: None,
            // Connect writes no headers by default.
            position_optional: self.format == DeadLetterFormat::Connect,
        }
    }
}
