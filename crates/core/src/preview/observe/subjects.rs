//! Asks the registry what it means for messages to arrive on another topic. Confluent's
//! deserializers derive a record's subject from its topic, and find its schema version and its
//! encryption key by that.

use crate::kafka::offset_set::PartitionSets;
use crate::payload::schemas::{PayloadError, SubjectFit};
use crate::queue::scope::Scope;
use crate::scan::result::{RecordChecks, ScanResult};
use std::collections::BTreeMap;

/// The selected messages of one source that go to another topic.
pub struct SubjectChange {
    pub source: String,
    pub target: String,
    /// Those whose value names a schema. A binary key too often only seems to.
    pub dead_letters: PartitionSets,
    /// Those whose own key or value schema has an encryption rule.
    pub encrypted: Result<PartitionSets, PayloadError>,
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
        if target == source {
            continue;
        }
        let encrypted = encrypted(scope, &source, &dead_letters, &scan.records).await;
        let dead_letters = dead_letters.intersection(&scan.records.with_schema_id);
        let fit = if dead_letters.count() > 0 && encrypted.is_ok() {
            scope.payloads.subject_fit(&source, &target).await
        } else {
            Ok(SubjectFit::Fits)
        };
        changes.push(SubjectChange {
            source,
            target,
            dead_letters,
            encrypted,
            fit,
        });
    }
    changes
}

async fn encrypted(
    scope: &Scope<'_>,
    source: &str,
    selected: &PartitionSets,
    records: &RecordChecks,
) -> Result<PartitionSets, PayloadError> {
    let mut unchecked = selected.intersection(&records.with_schema_id);
    for dead_letters in records.by_value_schema.values() {
        unchecked.subtract(dead_letters);
    }
    if unchecked.count() > 0 && scope.payloads.has_registry() {
        return Err(PayloadError::TooManySchemas);
    }

    let mut encrypted = PartitionSets::new();
    for (part, by_schema) in [
        ("key", &records.by_key_schema),
        ("value", &records.by_value_schema),
    ] {
        let is_used = |id: &_| selected.intersection(&by_schema[id]).count() > 0;
        let ids = Vec::from_iter(by_schema.keys().copied().filter(is_used));
        if ids.is_empty() {
            continue;
        }
        for id in scope
            .payloads
            .encrypting(&format!("{source}-{part}"), ids)
            .await?
        {
            encrypted.add(&selected.intersection(&by_schema[&id]));
        }
    }
    Ok(encrypted)
}
