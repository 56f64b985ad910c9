//! Sample topics and ledger histories for tests.

use super::topics::{LogRange, TopicInfo};
use crate::kafka::admin::{ConfigEntry, ConfigSource, Configs, Operations, Partition, Topic, TopicLookup};
use crate::kafka::offset_set::OffsetSet;
use crate::kafka::{TopicId, TopicPartition};
use crate::ledger::{Entry, History, Move, Outcome, Start};
use std::collections::BTreeMap;
use std::ops::Range;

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
    Topic { name: name.into(), id: TopicId::nil(), partitions: vec![partition], operations }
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

/// A history in which group `orders` replayed one message to that offset of `orders-0`.
pub fn sent_to(offset: i64) -> History {
    let partition = TopicPartition::new("orders", 0);
    let only = |offset: i64| OffsetSet::from_iter([offset]);
    let sent = Move {
        dlq_partition: 0,
        dlq_offsets: only(0),
        source: partition.clone(),
        source_id: TopicId::nil(),
        source_offsets: only(0),
        target: partition,
        target_id: TopicId::nil(),
        target_offsets: only(offset),
        attempt: 1,
    };
    let uid = "u".to_owned();
    let mut history = History::default();
    history.add(Entry::Start(Start { uid: uid.clone(), group: "orders".into(), ..Start::default() }));
    history.add(Entry::Outcome(Outcome { uid, moves: vec![sent], ..Outcome::default() }));
    history
}
