//! Builds dead letters in the broker's format, for tests that write to a dead-letter topic
//! directly.

use super::base64;
use redrive_kafka::TopicPartition;
use redrive_kafka::record::Header;
use redrive_kafka::sender::OutgoingRecord;
use serde_json::{Value, json};

/// Returns a dead letter for a `produce` request. `extra_fields` adds record fields, such as a
/// timestamp.
pub fn forged_dead_letter(
    group: &str,
    topic: &str,
    partition: i32,
    offset: i64,
    extra_fields: Value,
) -> Value {
    let headers = json!([
        ["__dlq.errors.topic", base64(topic)],
        ["__dlq.errors.partition", base64(&partition.to_string())],
        ["__dlq.errors.offset", base64(&offset.to_string())],
        ["__dlq.errors.group", base64(group)],
        ["__dlq.errors.message", base64("Offset rejected by client.")],
    ]);
    let mut record = json!({"headers": headers});
    for (name, value) in extra_fields.as_object().into_iter().flatten() {
        record[name] = value.clone();
    }
    record
}

/// Returns a dead letter for Redrive's own producer. The group and the source topic are both called
/// `name`.
pub fn outgoing_dead_letter(
    name: &str,
    partition: i32,
    offset: i64,
    partitions: i32,
) -> OutgoingRecord {
    let headers = [
        ("__dlq.errors.topic", name.to_owned()),
        ("__dlq.errors.partition", partition.to_string()),
        ("__dlq.errors.offset", offset.to_string()),
        ("__dlq.errors.group", name.to_owned()),
        ("__dlq.errors.delivery.count", "1".into()),
        ("__dlq.errors.message", "Offset rejected by client.".into()),
    ];
    let headers = headers
        .iter()
        .map(|(key, value)| Header::new(key, Some(value.as_bytes())))
        .collect();
    let to = TopicPartition::new(format!("dlq.{name}"), partition % partitions);
    OutgoingRecord {
        headers,
        ..OutgoingRecord::new(to.into(), None, None)
    }
}
