//! Asks the registry what it means for messages to arrive on another topic. Confluent's
//! deserializers derive a record's subject from its topic, and find its schema version and its
//! encryption key by that.

use crate::kafka::offset_set::PartitionSets;
use crate::payload::schemas::{PayloadError, SubjectFit};
use crate::queue::scope::Scope;
use crate::scan::result::ScanResult;
use std::collections::BTreeMap;

/// The selected messages of one source that name a schema, and go to another topic.
pub struct SubjectChange {
    pub source: String,
    pub target: String,
    pub dead_letters: PartitionSets,
    pub fit: Result<SubjectFit, PayloadError>,
}

pub async fn observe(scope: &Scope<'_>, scan: &ScanResult) -> Vec<SubjectChange> {
    let mut by_source: BTreeMap<String, PartitionSets> = scan.with_topic_only.clone();
    for (source, dead_letters) in scan.by_main_source().iter() {
        by_source
            .entry(source.topic.clone())
            .or_default()
            .add(dead_letters);
    }

    let mut changes = Vec::new();
    for (source, dead_letters) in by_source {
        let target = scope.routing().target_of(&source).into_owned();
        let dead_letters = dead_letters.intersection(&scan.records.with_schema_id);
        if target != source && dead_letters.count() > 0 {
            let fit = scope.payloads.subject_fit(&source, &target).await;
            changes.push(SubjectChange {
                source,
                target,
                dead_letters,
                fit,
            });
        }
    }
    changes
}
