//! Kafka Streams, failing on its input topic and behind a repartition topic.

use super::history::until_unconfirmed;
use super::incident::{FAILED, FAST_COMMITS, Incident, fast_queue, order_record};
use super::{assert_blockers, problem};
use crate::support::GroupScenario;
use crate::support::frameworks::JavaApplication;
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
    incident.resolve(fast_queue("Streams"), NoFailureSeen).await;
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
    assert_eq!(preview.targets[0].live_consumers, 1);
}

#[tokio::test]
async fn message_that_a_restarted_streams_member_has_processed_is_not_sent() {
    let name = "fw-streams-dies";
    let scenario = GroupScenario::start(name).await;
    let base = &scenario.base;
    // This handler writes the dead letter, and ends the instance before it commits.
    let handler = "org.apache.kafka.streams.errors.LogAndFailProcessingExceptionHandler";
    let bootstrap = base.kafka.direct();
    let settings = [
        ("bootstrap", bootstrap.as_str()),
        ("topic", name),
        ("group", &scenario.group),
        ("deadLetterTopic", &scenario.dead_letter_topic),
        ("protocol", "streams"),
        ("handler", handler),
        FAST_COMMITS,
    ];
    let application = JavaApplication::deploy("streams", name, &settings);
    let produce = |id| {
        let request = json!({"topic": name, "records": [order_record(id, None)]});
        base.clients.request("produce", request)
    };
    produce(0).await;
    scenario.until_committed().await;
    scenario.apply_queue(fast_queue("Streams")).await;
    produce(1).await;
    scenario.until_open(1).await;
    application.stop();
    assert_blockers(
        &scenario.preview("stopped", json!({})).await,
        &["NotCommitted"],
    );

    application.fix();
    application.restart();
    scenario.until_committed().await;
    scenario.replay("all", json!({}), "NothingSelected").await;
    until_unconfirmed(&scenario, 1).await;
    assert_eq!(application.processed(), [0, 1]);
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
