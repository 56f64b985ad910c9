//! Replays to a librdkafka share consumer, which does not acknowledge a transaction marker that it
//! fetches on its own.

use super::helpers::replay_spec;
use crate::support::{LibrdkafkaConsumer, Scenario, ScenarioOptions, message, until};
use redrive::api::{Preview, ProblemKind};
use redrive::kafka::admin::Admin;
use serde_json::{Value, json};
use std::time::Duration;

const MESSAGES: usize = 120;

/// Previews and replays the dead letters, asserts that each message is processed once, and returns
/// the preview.
async fn replay_to_librdkafka(name: &str, group_config: Value, canary: Value) -> Preview {
    let options = ScenarioOptions {
        partitions: 2,
        dlq: json!({"groupConfig": group_config}),
    };
    let scenario = Scenario::with_options(name, MESSAGES, options).await;
    let consumer = LibrdkafkaConsumer::start(scenario.kafka, name, name, Duration::ZERO);
    let admin = Admin::connect(&scenario.kafka.settings());
    let topics = [name.to_owned()].into();
    let has_member = async || {
        admin
            .readers(&topics)
            .await
            .expect("the groups")
            .iter()
            .any(|group| group.members > 0)
    };
    until("the consumer to join", has_member, |has_member| *has_member).await;

    scenario.create_replay("plan", json!({})).await;
    let preview = scenario.until_previewed("plan").await;
    scenario
        .create_replay("try", replay_spec(json!({"canary": canary})))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));

    let records = scenario.clients.read(name, "read_committed").await;
    let replayed = records
        .iter()
        .filter(|record| record.header("redrive.replay").is_some());
    let mut replayed: Vec<_> = replayed
        .map(|record| (record.partition, record.offset))
        .collect();
    replayed.sort_unstable();
    assert_eq!(replayed.len(), MESSAGES);
    assert_eq!(consumer.processed(), replayed);
    preview
}

fn stall_warning(preview: &Preview) -> Option<&str> {
    let problem = preview
        .problems
        .iter()
        .find(|problem| problem.is(ProblemKind::ConsumerMayStall))?;
    Some(&problem.message)
}

#[tokio::test]
async fn read_committed_group_settles_without_a_warning() {
    let config =
        json!({"share.isolation.level": "read_committed", "share.heartbeat.interval.ms": "500"});
    let preview = replay_to_librdkafka("rdkafka-committed", config, json!({})).await;
    assert_eq!(stall_warning(&preview), None);
}

/// As with the defaults, a marker outlasts the step timeout.
#[tokio::test]
async fn unacknowledged_markers_do_not_stop_the_replay() {
    let config = json!({
        "share.record.lock.duration.ms": "4000", "share.delivery.count.limit": "3", "share.heartbeat.interval.ms": "500",
    });
    let canary = json!({"initialStepSize": 20, "stepTimeoutSeconds": 6});
    let preview = replay_to_librdkafka("rdkafka-markers", config, canary).await;
    assert!(
        stall_warning(&preview).is_some_and(|warning| warning.contains("share.isolation.level")),
        "{preview:?}"
    );
}
