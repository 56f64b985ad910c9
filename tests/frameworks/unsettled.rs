//! A sent message gets a verdict even if its DLQReplay or its queue is deleted first.

use super::handmade::{commit, start_consumer};
use super::stalls::start_with_stuck_consumer;
use crate::support::{ApiGate, Cluster, GroupScenario, Operator, until};
use kube::Api;
use redrive::api::ConsumerGroupDLQ;
use serde_json::json;

/// Starts a replay named `try`, whose first of three messages waits for a stuck consumer.
async fn waiting_replay(name: &str) -> GroupScenario {
    let scenario = start_with_stuck_consumer(name).await;
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "canary": {"stepTimeoutSeconds": 3600}}),
        )
        .await;
    until_counts(&scenario, [2, 1, 0]).await;
    scenario
}

/// Waits for the numbers of open, unsettled and unconfirmed messages.
async fn until_counts(scenario: &GroupScenario, expected: [i64; 3]) {
    let counts = async || {
        let status = json!(scenario.queue(&scenario.base.name).await.status);
        ["notReplayed", "unsettled", "unconfirmed"]
            .map(|field| status["backlog"][field].as_i64().unwrap_or(0))
    };
    until("the counts", counts, |counts| *counts == expected).await;
}

#[tokio::test]
async fn queue_resumes_the_watch_of_a_deleted_replay() {
    let name = "fw-orphan";
    let scenario = waiting_replay(name).await;
    scenario
        .base
        .replays()
        .delete("try", &Default::default())
        .await
        .expect("the replay is deleted");
    until(
        "the watch to resume",
        || scenario.base.events("WatchResumed"),
        |notes| !notes.is_empty(),
    )
    .await;
    scenario
        .base
        .clients
        .request("stopConsumer", json!({"name": name}))
        .await;
    start_consumer(&scenario, name, name).await;
    until_counts(&scenario, [2, 0, 0]).await;
}

#[tokio::test]
async fn watch_resumes_if_a_new_operator_lists_the_queues_first() {
    let name = "fw-late-list";
    let mut scenario = waiting_replay(name).await;
    let base = &mut scenario.base;
    base.operator.terminate();
    base.operator.until_exited().await;
    base.replays()
        .delete("try", &Default::default())
        .await
        .expect("the replay is deleted");

    let gate = ApiGate::start(Cluster::shared().await);
    // Only a watch lists with this page size, so the operator's check at startup still passes.
    let list_of_replays = "dlqreplays?&limit=500";
    gate.fail_reads(Some((list_of_replays, 500)));
    base.operator = Operator::start_behind(&gate, &base.namespace, &[]).await;
    // The queues are listed during the backoff between the two attempts.
    for attempt in ["a list of the replays", "its retry"] {
        let is_list = |request: &String| request.contains(list_of_replays);
        let requests = async || gate.take_requests();
        until(attempt, requests, |requests| requests.iter().any(is_list)).await;
    }
    gate.fail_reads(None);

    let notes = || base.events("WatchResumed");
    until("the watch to resume", notes, |notes| !notes.is_empty()).await;
}

async fn reset_without_a_queue(name: &str, deletes_replay: bool) {
    let scenario = waiting_replay(name).await;
    let base = &scenario.base;
    let queues: Api<ConsumerGroupDLQ> =
        Api::namespaced(base.replays().into_client(), &base.namespace);
    queues
        .delete(name, &Default::default())
        .await
        .expect("the queue is deleted");
    assert_eq!(base.until_finished("try").await.0, "DLQGone");
    if deletes_replay {
        base.replays()
            .delete("try", &Default::default())
            .await
            .expect("the replay is deleted");
    }
    base.clients
        .request("stopConsumer", json!({"name": name}))
        .await;
    commit(&scenario, name, name, 4).await;
    start_consumer(&scenario, name, name).await;
    scenario.apply_queue(json!({})).await;
    until_counts(&scenario, [3, 0, 1]).await;
}

#[tokio::test]
async fn reset_while_the_queue_is_recreated_leaves_the_message_unconfirmed() {
    tokio::join!(
        reset_without_a_queue("fw-gap-kept", false),
        reset_without_a_queue("fw-gap-deleted", true)
    );
}
