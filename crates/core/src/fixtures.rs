//! Sample topics and messages for tests.

use crate::kafka::Coordinates;
use crate::kafka::LogRange;
use crate::kafka::TopicId;
use crate::kafka::admin::{
    ConfigEntry, ConfigSource, Configs, Operations, Partition, Topic, TopicLookup,
};
use crate::kafka::record::Record;
use crate::ledger::dead_letter::{Cause, DeadLetter, Source};
use crate::message::resolve::{PayloadSource, Resolution};
use crate::message::timeline::Age;
use crate::message::{Answer, Facts, Message, State};
use crate::queue::topics::TopicInfo;
use std::collections::BTreeMap;
use std::ops::Range;

pub const TOPIC_ID: TopicId = TopicId::from_u128(1);

pub fn configs(settings: &[(&str, &str)]) -> Configs {
    let entry = |(name, value): &(&str, &str)| {
        let value = Some((*value).to_owned());
        (
            (*name).to_owned(),
            ConfigEntry {
                value,
                is_default: false,
                source: ConfigSource::Topic,
            },
        )
    };
    Configs(settings.iter().map(entry).collect())
}

pub fn topic(name: &str) -> Topic {
    let partition = Partition {
        id: 0,
        leader: Some(1),
        replicas: vec![1],
        isr: vec![1],
    };
    let operations = Operations {
        read: true,
        write: true,
    };
    Topic {
        name: name.into(),
        id: TOPIC_ID,
        partitions: vec![partition],
        operations,
    }
}

/// A topic of one partition whose log has these offsets.
pub fn topic_info(name: &str, log: Range<i64>, settings: &[(&str, &str)]) -> TopicInfo {
    let range = LogRange {
        start: log.start,
        end: log.end,
        stable: log.end,
    };
    TopicInfo {
        lookup: TopicLookup::Found(topic(name)),
        configs: Some(configs(settings)),
        log_ranges: BTreeMap::from([(0, range)]),
    }
}

/// Removes the Read permission from a topic.
pub fn deny_read(mut info: TopicInfo) -> TopicInfo {
    if let TopicLookup::Found(topic) = &mut info.lookup {
        topic.operations.read = false;
    }
    info
}

/// The dead letter for this offset of `orders`, which is its own offset too.
pub fn dead_letter(offset: i64) -> DeadLetter {
    DeadLetter {
        partition: 0,
        offset,
        timestamp: 0,
        group: "billing".into(),
        source: Source::Known(Coordinates::new("orders", 0, offset)),
        original_timestamp: None,
        text_key: None,
        key_hash: None,
        cause: Cause::Rejected,
        message: "".into(),
        deliveries: None,
        has_payload: false,
        is_exact: true,
        has_exact_value: true,
        marks: Default::default(),
        suspicion: Default::default(),
    }
}

/// The pending message of [`dead_letter`].
pub fn message(offset: i64) -> Message {
    Message {
        dead_letter: dead_letter(offset),
        state: State::Pending,
        facts: Facts::default(),
        age: Age::Current,
        source_id: TOPIC_ID,
        is_source_current: true,
        resolution: Resolution {
            payload: PayloadSource::Original,
            replaced: false,
            is_original: Answer::Unknown,
            doubt: Default::default(),
        },
        embedded: None,
        replayed: None,
        returned: None,
        action: None,
        possible_writers: Vec::new(),
    }
}

pub fn record_with(value: &'static [u8]) -> Record {
    Record {
        partition: 0,
        offset: 0,
        timestamp: 0,
        key: None,
        value: Some(value.into()),
        headers: Default::default(),
        codec: None,
        producer_id: -1,
    }
}

/// Runs a lookup that needs nothing from Kafka.
pub fn at_once<T, E: std::fmt::Debug>(lookup: impl Future<Output = Result<T, E>>) -> T {
    let result = futures::FutureExt::now_or_never(lookup);
    result.expect("no request").expect("a result")
}
