//! Sample observations for tests.

use super::{GroupInfo, PreviewObservation};
pub use crate::fixtures::*;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::share_groups::GroupKind;
use crate::kafka::{TopicPartition, config};
use crate::ledger::History;
use crate::scan::result::ScanResult;
use std::collections::BTreeMap;
use std::ops::Range;

/// An observation of group `orders` without any problems. `selected` lists dead-letter offsets by
/// source topic.
pub fn observed(selected: &[(&str, Range<i64>)]) -> PreviewObservation {
    let mut scan = ScanResult::default();
    let mut topics = BTreeMap::new();
    let mut offsets = BTreeMap::new();
    for (name, range) in selected {
        let source = TopicPartition::new(*name, 0);
        let dead_letters = PartitionSets::from([(0, range.clone().collect())]);
        scan.selected.add(&dead_letters);
        scan.selected_by_source.insert(source.clone(), dead_letters);
        topics.insert(source.topic.clone(), topic_info(name, 0..100, &[]));
        offsets.insert(source, Some(0));
    }
    scan.messages = scan.selected.count();
    scan.dead_letters = scan.messages;
    let configs = configs(&[
        (config::TOPIC_NAME, "dlq.orders"),
        (config::OFFSET_RESET, "earliest"),
    ]);
    let group = GroupInfo {
        kind: Some(GroupKind::Share),
        configs,
        offsets,
        ..GroupInfo::default()
    };
    PreviewObservation {
        cluster_id: "c".into(),
        dead_letter_topic: topic("dlq.orders"),
        format: Default::default(),
        has_original_timestamps: false,
        application: None,
        adoption: None,
        is_ledger_lost: false,
        bounds: Vec::new(),
        ledger: None,
        earlier: Default::default(),
        remainder_of: None,
        history: History::default().into(),
        lineage: Default::default(),
        scan,
        lookups: None,
        siblings: Default::default(),
        subject_changes: Vec::new(),
        others: None,
        superseded: Default::default(),
        attempts: None,
        topics,
        source_headers: BTreeMap::new(),
        readers: Vec::new(),
        dormant: [].into(),
        groups: BTreeMap::from([("orders".into(), group)]),
        dead_letter_topics: BTreeMap::from([(
            "dlq.orders".into(),
            topic_info("dlq.orders", 0..100, &[(config::DLQ_ENABLED, "true")]),
        )]),
        verification: BTreeMap::new(),
        prefix_conflict: None,
        group_visibility: Default::default(),
        held_back: 0,
        uncreatable_topics: Vec::new(),
    }
}
