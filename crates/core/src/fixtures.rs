//! Sample topics for tests.

use crate::kafka::LogRange;
use crate::kafka::TopicId;
use crate::kafka::admin::{ConfigEntry, ConfigSource, Configs, Operations, Partition, Topic, TopicLookup};
use crate::queue::topics::TopicInfo;
use std::collections::BTreeMap;
use std::ops::Range;

pub const TOPIC_ID: TopicId = TopicId::from_u128(1);

pub fn configs(settings: &[(&str, &str)]) -> Configs {
    let entry = |(name, value): &(&str, &str)| {
        let value = Some((*value).to_owned());
        ((*name).to_owned(), ConfigEntry { value, is_default: false, source: ConfigSource::Topic })
    };
    Configs(settings.iter().map(entry).collect())
}

pub fn topic(name: &str) -> Topic {
    let partition = Partition { id: 0, leader: Some(1), replicas: vec![1], isr: vec![1] };
    let operations = Operations { read: true, write: true };
    Topic { name: name.into(), id: TOPIC_ID, partitions: vec![partition], operations }
}

/// A topic of one partition whose log has these offsets.
pub fn topic_info(name: &str, log: Range<i64>, settings: &[(&str, &str)]) -> TopicInfo {
    let range = LogRange { start: log.start, end: log.end, stable: log.end };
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
