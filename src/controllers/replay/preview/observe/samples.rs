//! Sample observations for tests.

use super::{GroupFacts, Observed};
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::kafka::share_groups::GroupKind;
use crate::kafka::{TopicPartition, config};
use crate::ledger::History;
use crate::scan::result::Survey;
pub use crate::scan::samples::*;
use std::collections::BTreeMap;
use std::ops::Range;

/// An observation of group `orders` without any problems. `selected` lists dead-letter offsets by source topic.
pub fn observed(selected: &[(&str, Range<i64>)]) -> Observed {
    let mut survey = Survey::default();
    let mut topics = BTreeMap::new();
    let mut offsets = BTreeMap::new();
    for (name, range) in selected {
        let source = TopicPartition::new(*name, 0);
        let dead_letters = PartitionSets::from([(0, range.clone().collect())]);
        by_partition::add(&mut survey.selected, &dead_letters);
        survey.letters.insert(source.clone(), dead_letters);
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
