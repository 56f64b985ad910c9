//! Plays an application's part with plain clients. Every source record is in partition 0.

use crate::support::{GroupScenario, base64, until};
use base64::{Engine, prelude::BASE64_STANDARD};
use redrive::kafka::admin::Admin;
use redrive::kafka::share_groups::GroupKind;
use serde_json::{Value, json};

/// The prefixes of the recoverer's headers, and of those of `@RetryableTopic`.
pub const RECOVERER: &str = "kafka_dlt-";
pub const RETRY_TOPICS: &str = "kafka_";

/// Returns a dead letter for a record that `Clients::produce` wrote. Its value differs from the
/// original's.
pub fn spring_dead_letter(prefix: &str, topic: &str, offset: i64, group: &str) -> Value {
    let headers = json!([
        ["app.id", base64(&format!("id-{offset}"))],
        [format!("{prefix}original-topic"), base64(topic)],
        [
            format!("{prefix}original-partition"),
            BASE64_STANDARD.encode(0_i32.to_be_bytes())
        ],
        [
            format!("{prefix}original-offset"),
            BASE64_STANDARD.encode(offset.to_be_bytes())
        ],
        ["kafka_dlt-original-consumer-group", base64(group)],
        [
            format!("{prefix}exception-fqcn"),
            base64("java.lang.IllegalStateException")
        ],
    ]);
    let value = base64(&format!("copy of v{offset}"));
    json!({"key": base64(&format!("k{offset}")), "value": value, "partition": 0, "headers": headers})
}

/// Produces `count` records that all failed, and commits past them.
pub async fn fail_records(scenario: &GroupScenario, prefix: &str, count: i64) {
    let topic = &scenario.base.name;
    scenario
        .base
        .clients
        .produce(topic, count as usize, 1)
        .await;
    let records = (0..count)
        .map(|offset| spring_dead_letter(prefix, topic, offset, &scenario.group))
        .collect();
    write_dead_letters(scenario, records, "none").await;
    commit(scenario, &scenario.group, topic, count).await;
}

/// `transaction` is "none", "commit" or "abort".
pub async fn write_dead_letters(scenario: &GroupScenario, records: Vec<Value>, transaction: &str) {
    let request = json!({"topic": scenario.dead_letter_topic, "records": records, "transaction": transaction});
    scenario.base.clients.request("produce", request).await;
}

pub async fn commit(scenario: &GroupScenario, group: &str, topic: &str, offset: i64) {
    let request = json!({"group": group, "topic": topic, "partition": 0, "offset": offset});
    scenario
        .base
        .clients
        .request("alterConsumerOffset", request)
        .await;
}

/// Starts a consumer that commits every record.
pub async fn start_consumer(scenario: &GroupScenario, group: &str, topic: &str) {
    let request = json!({"name": group, "group": group, "topics": [topic], "protocol": "classic"});
    scenario
        .base
        .clients
        .request("startConsumer", request)
        .await;
    until_joined(scenario, group).await;
}

pub async fn until_joined(scenario: &GroupScenario, group: &str) {
    until_members(scenario, group, 1).await;
}

pub async fn until_left(scenario: &GroupScenario, group: &str) {
    until_members(scenario, group, 0).await;
}

async fn until_members(scenario: &GroupScenario, group: &str, count: usize) {
    let admin = Admin::connect(&scenario.base.kafka.settings());
    let size = || admin.group_size(group, GroupKind::Classic);
    until(
        &format!("{count} members"),
        size,
        |size| matches!(size, Ok(Some(size)) if *size == count),
    )
    .await
    .expect("the last request succeeded");
}

/// Returns the value and the headers' names, except for Redrive's, of each replayed record.
pub async fn replayed(scenario: &GroupScenario) -> Vec<(String, Vec<String>)> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut replayed = Vec::new();
    for record in scenario.source_records().await {
        if record.header("redrive.replay").is_some() {
            let names = record.headers.iter().map(|(name, _)| text(name));
            let own = names.filter(|name| !name.starts_with("redrive.")).collect();
            replayed.push((text(&record.value.unwrap_or_default()), own));
        }
    }
    replayed
}
