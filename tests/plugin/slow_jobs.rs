//! What the plugin says about consumers whose jobs take long.

use super::user::{User, contains_phrase};
use crate::support::{Scenario, ScenarioOptions, accept, until};
use serde_json::json;

const MAY_BE_DONE: &str = "work of 1 message may have been done already";
const LOCK: &str = "share.record.lock.duration.ms";

#[tokio::test]
async fn job_that_outlasts_its_lock_may_have_been_done() {
    let name = "kr-slow-job";
    let scenario = Scenario::start(name).await;
    let user = User::in_namespace(name).await;
    let mut spec = ScenarioOptions::with_lock_millis(4000).dlq;
    spec["groupConfig"]["share.isolation.level"] = json!("read_committed");
    scenario.apply_dlq(spec).await;
    scenario.until_dlq("Ready", "True").await;
    scenario
        .start_consumer(json!({"default": "ACCEPT", "jobMillis": 6000}))
        .await;
    scenario.clients.produce(name, 1, 1).await;
    scenario.until_open(name, 1).await;
    until(
        "both deliveries",
        || scenario.clients.accepted(name),
        |jobs| jobs.len() == 2,
    )
    .await;

    for command in [
        "why kr-slow-job",
        "message kr-slow-job 0@0",
        "preview kr-slow-job",
    ] {
        user.expect_output(command, 0, &[MAY_BE_DONE, LOCK]).await;
    }

    scenario
        .clients
        .change_rules(name, json!({"default": "HOLD"}))
        .await;
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "canary": {"stepTimeoutSeconds": 6}}),
        )
        .await;
    let (_, status) = scenario.until_finished("try").await;
    let result = crate::support::message(&status);
    assert!(
        result.contains("may have run more than once") && result.contains("slow jobs"),
        "{result}"
    );

    // The watch after the run rewrites the report, and must keep the isolation level.
    scenario.clients.change_rules(name, accept()).await;
    let replay = scenario
        .until_replay("try", "the end of the watch", |status| {
            status.watch.as_ref().is_some_and(|watch| !watch.active)
        })
        .await;
    let report = replay.status.and_then(|status| status.settlement);
    assert!(report.expect("a report").read_committed);
}

#[tokio::test]
async fn progress_names_the_limit_and_the_time_left() {
    let name = "kr-slow-pace";
    let scenario =
        Scenario::with_options(name, 40, ScenarioOptions::with_lock_millis(10_000)).await;
    let user = User::in_namespace(name).await;
    scenario
        .start_consumer(json!({"default": "ACCEPT", "jobMillis": 500}))
        .await;

    let output = user.run("replay kr-slow-pace --yes", 0).await;
    let line = "at a time, limited by what one consumer finishes within the record lock. About";
    assert!(
        contains_phrase(&output, line) && !contains_phrase(&output, "may have"),
        "{output}"
    );
}
