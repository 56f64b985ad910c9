//! Builds dead letters in the broker's format, for tests that write to a dead-letter topic directly.

use super::base64;
use serde_json::{Value, json};

/// Returns a dead letter for a `produce` request. `extra_fields` adds record fields, such as a timestamp.
pub fn forged_dead_letter(group: &str, topic: &str, partition: i32, offset: i64, extra_fields: Value) -> Value {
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
