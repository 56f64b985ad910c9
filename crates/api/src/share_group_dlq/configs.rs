//! Kafka configs as users write them in YAML: strings, numbers and booleans.
//!
//! No schema type covers all three, and CEL rules cannot see untyped values. The API server
//! therefore rejects only the configs that Redrive sets itself, and the operator reports other
//! mistakes.

use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

pub fn topic_schema(_: &mut SchemaGenerator) -> Schema {
    schema_without(
        &["errors.deadletterqueue.group.enable"],
        "Redrive sets errors.deadletterqueue.group.enable itself; remove it",
    )
}

pub fn group_schema(_: &mut SchemaGenerator) -> Schema {
    let reserved = [
        "errors.deadletterqueue.topic.name",
        "errors.deadletterqueue.copy.record.enable",
    ];
    schema_without(
        &reserved,
        "Redrive sets errors.deadletterqueue.* from topic and copyRecords; remove it",
    )
}

fn schema_without(reserved: &[&str], message: &str) -> Schema {
    let forbidden = json!({
        "type": "string", "maxLength": 1024, "description": "Not allowed, because Redrive sets this config itself.",
        "x-kubernetes-validations": [{"rule": "false", "message": message}],
    });
    let properties: Map<_, _> = reserved
        .iter()
        .map(|name| ((*name).to_owned(), forbidden.clone()))
        .collect();
    // Server-side apply turns a map into null when its last entry is removed.
    json_schema!({
        "type": "object", "nullable": true, "maxProperties": 64,
        "x-kubernetes-preserve-unknown-fields": true, "properties": properties,
    })
}

/// Deserializes the values into the strings that Kafka expects. A config with a null value is
/// treated as absent.
pub fn read<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    let configs =
        Option::<BTreeMap<String, Option<Value>>>::deserialize(deserializer)?.unwrap_or_default();
    Ok(configs
        .into_iter()
        .filter_map(|(name, value)| Some((name, to_config_value(value?))))
        .collect())
}

fn to_config_value(value: Value) -> String {
    match value {
        Value::String(text) => text,
        Value::Array(items) => items
            .into_iter()
            .map(to_config_value)
            .collect::<Vec<_>>()
            .join(","),
        other => other.to_string(),
    }
}
