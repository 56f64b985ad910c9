//! A panic is reported on the object whose work caused it.

use crate::support::{Cluster, Scenario, message, reason, until};
use clap::{Args, Command, FromArgMatches};
use kube::core::DeserializeGuard;
use redrive::api::conditions;
use redrive::connect::KubeResolver;
use redrive::controllers::context::Context;
use redrive::controllers::supervisor::{INTERNAL_ERROR, supervise};
use redrive::kafka::task;
use redrive::runtime::{Config, Events, Metrics};
use redrive_core::backlog::Backlogs;
use redrive_core::leadership::Leadership;
use redrive_core::payload::schemas::SchemaStore;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;

fn context(client: &kube::Client) -> Context {
    let flags = Config::augment_args(Command::new("run")).get_matches_from(["run"]);
    let config = Config::from_arg_matches(&flags).expect("the default flags are valid");
    let metrics = Metrics::default();
    let resolver = KubeResolver {
        client: client.clone(),
        connections: Default::default(),
    };
    Context {
        client: client.clone(),
        watch_client: client.clone(),
        leadership: Leadership::new("test", "test", 1, Duration::MAX),
        events: Events::new(client.clone(), "test", metrics.clone()),
        schemas: SchemaStore::new(Arc::new(resolver), metrics.schema_registries.clone()),
        backlogs: Backlogs::new(&config.ledger_topic),
        clusters: Default::default(),
        connections: Default::default(),
        corrections: Default::default(),
        ledgers: Default::default(),
        memory: Default::default(),
        observations: Default::default(),
        protections: Default::default(),
        queues: Default::default(),
        replays: Default::default(),
        ownerships: Default::default(),
        mask_checks: Default::default(),
        positions: Default::default(),
        topics: Default::default(),
        packing: Default::default(),
        recoveries: Default::default(),
        edit_key: Default::default(),
        metrics,
        config,
    }
}

/// Unwinds as a panic does, but without the output that the test summary takes for a failure.
async fn panic_in_a_task() {
    task::spawn(async { std::panic::resume_unwind(Box::new("payload data")) }).await
}

#[tokio::test]
async fn panic_shows_in_the_status_an_event_and_a_metric() {
    let scenario = Scenario::with_dead_letters("panics", 1).await;
    scenario.create_replay("try", json!({})).await;
    scenario
        .until_replay("try", "the preview", |status| {
            reason(status) == "AwaitingReplay"
        })
        .await;
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    let context = context(&Cluster::shared().await.client().await);

    let queue = DeserializeGuard(Ok(scenario.until_dlq("Ready", "True").await));
    assert_eq!(supervise(&context, &queue, panic_in_a_task()).await, None);
    let status = scenario
        .until_dlq("Ready", "Unknown")
        .await
        .status
        .expect("a status");
    let ready = conditions::find(&status.conditions, "Ready").expect("Ready");
    assert_eq!(
        (ready.reason.as_str(), ready.message.as_str()),
        ("InternalError", INTERNAL_ERROR)
    );

    let replay = DeserializeGuard(Ok(scenario.replay("try").await));
    assert_eq!(supervise(&context, &replay, panic_in_a_task()).await, None);
    let status = scenario.replay("try").await.status.expect("a status");
    assert_eq!(
        (reason(&status).as_str(), message(&status).as_str()),
        ("AwaitingReplay", INTERNAL_ERROR)
    );

    until(
        "both Events",
        || scenario.events("InternalError"),
        |notes| notes == &[INTERNAL_ERROR; 2],
    )
    .await;
    let metrics = context.metrics.encode().expect("the metrics");
    for controller in ["sharegroupdlq", "dlqreplay"] {
        let series = format!(
            r#"redrive_errors_total{{controller="{controller}",kind="FinishReconcile"}} 1"#
        );
        assert!(metrics.contains(&series), "{metrics}");
    }
}
