//! Kafka configs as people write them in YAML: text, numbers and booleans.
//!
//! A schema has no type for all three, and rules do not see what has no type. So the API server refuses only the names that
//! Redrive sets itself, and the operator tells of other mistakes.

use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

pub fn of_topic(_: &mut SchemaGenerator) -> Schema {
    all_but(
        &["errors.deadletterqueue.group.enable"],
        "errors.deadletterqueue.group.enable is set by Redrive; leave it out",
    )
}

pub fn of_group(_: &mut SchemaGenerator) -> Schema {
    let reserved = ["errors.deadletterqueue.topic.name", "errors.deadletterqueue.copy.record.enable"];
    all_but(&reserved, "errors.deadletterqueue.* is set from topic and copyRecords; leave it out")
}

fn all_but(reserved: &[&str], message: &str) -> Schema {
    let refused = json!({
        "type": "string", "maxLength": 1024, "description": "Not allowed here: Redrive sets it.",
        "x-kubernetes-validations": [{"rule": "false", "message": message}],
    });
    let properties: Map<_, _> = reserved.iter().map(|name| ((*name).to_owned(), refused.clone())).collect();
    // Server-side apply makes a null of a map whose last entry is taken out.
    json_schema!({
        "type": "object", "nullable": true, "maxProperties": 64,
        "x-kubernetes-preserve-unknown-fields": true, "properties": properties,
    })
}

/// As the text that Kafka takes. A name without a value counts as absent.
pub fn read<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, String>, D::Error> {
    let all = Option::<BTreeMap<String, Option<Value>>>::deserialize(from)?.unwrap_or_default();
    Ok(all.into_iter().filter_map(|(name, value)| Some((name, text(value?)))).collect())
}

fn text(value: Value) -> String {
    match value {
        Value::String(text) => text,
        Value::Array(items) => items.into_iter().map(text).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}
