//! A wrong manifest must neither do harm nor look healthy, and its correction must heal the queue.
//! The services' own logs are the judge.

mod copies;
mod correction;
mod discretion;
mod positions;
mod screens;
pub mod service;
mod share_groups;
mod shared_topics;
mod topics;

use super::incident::fast_queue;
use crate::plugin::user::assert_contains;
use crate::support::{GroupScenario, Scenario, until};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use redrive::api::{AutoReplayStatus, QueueResource, conditions};
use serde_json::{Value, json};

const VERIFIED: &str = "Verified";

/// Returns the correct spec for the dead letters of [`service::HeaderStyle::Headers`].
fn custom_queue() -> Value {
    let mut queue = fast_queue("Custom");
    queue["custom"] = json!({
        "topic": {"header": "source-topic"},
        "partition": {"header": "source-partition"},
        "offset": {"header": "source-offset"},
        "error": {"message": ["error"]},
    });
    queue
}

fn with_auto_replay(mut queue: Value) -> Value {
    queue["autoReplay"] = json!({"delay": "1s", "maxDelay": "2s"});
    queue
}

/// Waits until the queue is contradicted for this reason, with a message that has these phrases.
/// The queue must stay ready, but show the contradiction wherever people look.
async fn until_contradicted(scenario: &GroupScenario, reason: &str, phrases: &[&str]) {
    let name = &scenario.base.name;
    let message = scenario.until_reason(name, VERIFIED, reason).await;
    assert_contains(&message, phrases);

    let queue = scenario.queue(name).await;
    let condition = |name| conditions::find(queue.conditions(), name).expect("the condition");
    let (verified, ready) = (condition(VERIFIED), condition(conditions::READY));
    assert_eq!(verified.status, "False");
    assert_eq!((&*ready.status, &*ready.reason), ("True", reason));
    assert_contains(&ready.message, phrases);
    assert_contains(&condition(conditions::DEGRADED).message, phrases);
}

async fn until_verified(scenario: &GroupScenario, queue: &str) {
    scenario.until_reason(queue, VERIFIED, "Verified").await;
    let queue = scenario.queue(queue).await;
    assert!(conditions::is_true(queue.conditions(), VERIFIED));
}

/// Waits until the queue has judged its current spec, and returns the result.
async fn until_judged(scenario: &GroupScenario) -> Condition {
    let get = async || {
        let queue = scenario.queue(&scenario.base.name).await;
        conditions::find(queue.conditions(), VERIFIED)
            .filter(|condition| condition.observed_generation == queue.metadata.generation)
            .cloned()
    };
    let condition = until("the condition Verified", get, Option::is_some).await;
    condition.expect("the condition")
}

/// Waits until the scenario's ShareGroupDLQ has this reason, and returns the condition.
async fn until_share_reason(scenario: &Scenario, condition: &str, reason: &str) -> Condition {
    let get = async || {
        let queue = scenario.dlqs().get(&scenario.name).await;
        conditions::find(queue.expect("the queue").conditions(), condition).cloned()
    };
    let has_reason = |found: &Option<Condition>| found.iter().any(|found| found.reason == reason);
    let found = until(&format!("{condition}: {reason}"), get, has_reason).await;
    found.expect("the condition")
}

async fn until_auto_replay(
    scenario: &GroupScenario,
    goal: &str,
    is_reached: impl Fn(&AutoReplayStatus) -> bool,
) -> AutoReplayStatus {
    let get = async || {
        let status = scenario.queue(&scenario.base.name).await.status;
        *(status.and_then(|status| status.auto_replay.clone())).unwrap_or_default()
    };
    until(goal, get, is_reached).await
}

async fn until_held(scenario: &GroupScenario, problem: &str) {
    let is_held =
        |status: &AutoReplayStatus| status.holds.iter().any(|hold| hold.problem == problem);
    until_auto_replay(scenario, problem, is_held).await;
}

async fn until_unconfirmed(scenario: &GroupScenario, count: usize) {
    let get = async || {
        let status = scenario.queue(&scenario.base.name).await.status;
        status.and_then(|status| status.backlog.as_ref()?.unconfirmed)
    };
    let is_reached = |found: &Option<i64>| *found == Some(count as i64);
    until(&format!("{count} unconfirmed messages"), get, is_reached).await;
}

/// Returns the keys of the records that replays wrote to the source topic.
async fn replayed_keys(scenario: &GroupScenario) -> Vec<String> {
    let records = scenario.source_records().await.into_iter();
    records
        .filter(|record| record.header("redrive.replay").is_some())
        .map(|record| String::from_utf8_lossy(&record.key.unwrap_or_default()).into())
        .collect()
}
