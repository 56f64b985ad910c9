//! Kafka Streams, failing on its input topic and behind a repartition topic.

use super::incident::{FAILED, FAST_COMMITS, Incident, fast_queue};
use super::problem;
use crate::support::GroupScenario;
use crate::support::until;
use redrive::api::SettlementStrength::NoFailureSeen;
use serde_json::json;

#[tokio::test]
async fn failure_on_the_input_topic() {
    let scenario = GroupScenario::start("fw-streams").await;
    let incident = Incident::start(
        scenario,
        "streams",
        &[FAST_COMMITS],
        Some("__streams.errors.message"),
    )
    .await;
    let preview = incident.resolve(fast_queue("Streams"), NoFailureSeen).await;
    assert!(!problem(&preview, "RepeatsEffects").blocking);
}

/// Such a group is neither a classic nor a consumer group, and Kafka describes it with a request of
/// its own.
#[tokio::test]
async fn group_with_the_streams_protocol() {
    let scenario = GroupScenario::start("fw-streams-group").await;
    let incident = Incident::start(
        scenario,
        "streams",
        &[FAST_COMMITS, ("protocol", "streams")],
        None,
    )
    .await;
    let preview = incident.resolve(fast_queue("Streams"), NoFailureSeen).await;
    assert_eq!(json!(preview.targets[0].groups[0].type_), "Streams");
}

#[tokio::test]
async fn repartition_topic_is_no_target() {
    let scenario = GroupScenario::start("fw-repartition").await;
    let incident = Incident::start(
        scenario,
        "streams",
        &[FAST_COMMITS, ("repartition", "true")],
        None,
    )
    .await;
    incident.scenario.apply_queue(fast_queue("Streams")).await;
    incident.scenario.until_open(FAILED).await;
    let status = incident
        .scenario
        .replay("blocked", json!({}), "Blocked")
        .await;
    let preview = status.preview.expect("a preview");
    let internal = problem(&preview, "InternalTopic");
    assert_eq!(
        (internal.blocking, internal.messages),
        (true, FAILED as i64)
    );
}

#[tokio::test]
async fn application_with_springs_handler_is_still_a_streams_application() {
    let scenario = GroupScenario::start("fw-streams-spring").await;
    let handler = (
        "handler",
        "org.springframework.kafka.streams.RecoveringProcessingExceptionHandler",
    );
    let incident = Incident::start(
        scenario,
        "streams",
        &[FAST_COMMITS, ("repartition", "true"), handler],
        None,
    )
    .await;
    let scenario = &incident.scenario;
    scenario.apply_queue(fast_queue("Spring")).await;
    scenario.until_open(FAILED).await;
    let sources = async || {
        scenario
            .queue("fw-streams-spring")
            .await
            .status
            .unwrap_or_default()
            .sources
    };
    until("a commit on the repartition topic", sources, |sources| {
        sources.len() == 2
    })
    .await;
    incident.application.fix();
    let preview = scenario
        .replay("blocked", json!({}), "Blocked")
        .await
        .preview
        .expect("a preview");
    assert!(problem(&preview, "InternalTopic").blocking);
    assert_eq!(preview.settlement, Some(NoFailureSeen));
    until(
        "the healthy orders",
        async || incident.application.processed(),
        |ids| *ids == [0, 2, 4, 6],
    )
    .await;
}
