//! What a look at Kafka may find, for tests.

use super::{GroupFacts, Observed};
use crate::kafka::admin::{ConfigEntry, ConfigSource, Configs, Operations, Partition, Topic, TopicLookup};
use crate::kafka::offset_set::{OffsetSet, PartitionSets, by_partition};
use crate::kafka::share_groups::GroupKind;
use crate::kafka::{TopicId, TopicPartition, config};
use crate::ledger::{Entry, History, Move, Outcome, Start};
use crate::scan::result::Survey;
use crate::scan::topics::{Extent, TopicFacts};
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
pub fn facts(name: &str, log: Range<i64>, settings: &[(&str, &str)]) -> TopicFacts {
    let extent = Extent { start: log.start, end: log.end, stable: log.end };
    TopicFacts {
        lookup: TopicLookup::Found(topic(name)),
        configs: Some(configs(settings)),
        extents: BTreeMap::from([(0, extent)]),
    }
}

/// The same without the right to read it.
pub fn closed(mut facts: TopicFacts) -> TopicFacts {
    if let TopicLookup::Found(topic) = &mut facts.lookup {
        topic.operations.read = false;
    }
    facts
}

/// The group `orders` has had a message sent to that offset of `orders-0`.
pub fn sent_to(offset: i64) -> History {
    let (place, only) = (TopicPartition::new("orders", 0), |offset: i64| OffsetSet::from_iter([offset]));
    let sent = Move {
        letter_partition: 0,
        letters: only(0),
        source: place.clone(),
        source_id: TopicId::nil(),
        source_offsets: only(0),
        target: place,
        target_id: TopicId::nil(),
        target_offsets: only(offset),
        attempt: 1,
    };
    let (uid, group) = ("u".to_owned(), "orders".into());
    let mut history = History::default();
    history.add(Entry::Start(Start { uid: uid.clone(), group, ..Start::default() }));
    history.add(Entry::Outcome(Outcome { uid, moves: vec![sent], ..Outcome::default() }));
    history
}

/// Selected dead letters of the group `orders`, by the topics that they are from. Nothing stands in the way of a replay.
pub fn observed(letters: &[(&str, Range<i64>)]) -> Observed {
    let (mut survey, mut topics, mut offsets) = (Survey::default(), BTreeMap::new(), BTreeMap::new());
    for (name, letters) in letters {
        let (source, letters) = (TopicPartition::new(*name, 0), PartitionSets::from([(0, letters.clone().collect())]));
        by_partition::add(&mut survey.selected, &letters);
        survey.letters.insert(source.clone(), letters);
        topics.insert(source.topic.clone(), facts(name, 0..100, &[]));
        offsets.insert(source, Some(0));
    }
    survey.messages = by_partition::count(&survey.selected);
    survey.entries = survey.messages;
    let configs = configs(&[(config::TOPIC_NAME, "dlq.orders"), (config::OFFSET_RESET, "earliest")]);
    let group = GroupFacts { kind: Some(GroupKind::Share), configs, losses: Vec::new(), share: None, offsets };
    Observed {
        cluster_id: "c".into(),
        dead_letter_topic: topic("dlq.orders"),
        bounds: Vec::new(),
        ledger: None,
        history: History::default().into(),
        survey,
        newer_keys: None,
        topics,
        readers: Vec::new(),
        dormant: [].into(),
        groups: BTreeMap::from([("orders".into(), group)]),
        failure_topics: BTreeMap::from([(
            "dlq.orders".into(),
            facts("dlq.orders", 0..100, &[(config::CONSENT, "true")]),
        )]),
        unverifying_brokers: Vec::new(),
        obstacles: Vec::new(),
    }
}
