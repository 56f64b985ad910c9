//! A replay's status: its size, its conditions, and writes that the API server rejects.

use super::helpers::{replay_spec, sent_count, until_reason};
use crate::support::{
    ApiGate, Cluster, Kafka, KafkaOptions, Operator, Scenario, accept, accept_except, message,
    until,
};
use redrive::api::{Backlog, DLQReplayStatus};
use serde_json::json;

/// A status below this size is cheap to read and watch. The API server's own limit is higher.
const MAX_STATUS_BYTES: usize = 64 * 1024;

#[tokio::test]
async fn status_keeps_newest_steps_and_totals() {
    let name = "replay-steps";
    let scenario = Scenario::with_dead_letters(name, 25).await;
    scenario.start_consumer(accept()).await;
    let canary = json!({"initialStepSize": 1, "maxStepSize": 1});
    scenario
        .create_replay(
            "try",
            replay_spec(json!({"canary": canary, "messagesPerSecond": 1_000_000})),
        )
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(
        (reason.as_str(), sent_count(&status)),
        ("AllSettled", 25),
        "{}",
        message(&status)
    );
    assert_eq!(
        status
            .steps
            .iter()
            .map(|step| step.number)
            .collect::<Vec<_>>(),
        (6..=25).collect::<Vec<_>>()
    );
    let bytes = serde_json::to_vec(&status).expect("JSON").len();
    assert!(bytes < MAX_STATUS_BYTES, "{bytes} bytes");
    scenario.assert_status_matches_kafka("try", &status).await;
}

#[tokio::test]
async fn kubectl_wait_returns_for_every_outcome() {
    let name = "replay-wait";
    let scenario = Scenario::with_dead_letters(name, 40).await;
    scenario
        .start_consumer(accept_except("20-24", "REJECT"))
        .await;
    let cluster = Cluster::shared().await;
    // The condition is already set when the replay has finished, so kubectl only needs time for one
    // request.
    let wait_for_finish = async |replay: &str| {
        let (reason, _) = scenario.until_finished(replay).await;
        let object = format!("dlqreplay/{replay}");
        let wait = [
            "wait",
            &object,
            "-n",
            name,
            "--for=condition=Finished",
            "--timeout=5s",
        ];
        cluster
            .kubectl(&wait)
            .await
            .unwrap_or_else(|error| panic!("{replay}: {error}"));
        reason
    };

    scenario
        .create_replay("returns", replay_spec(json!({"selection": {"limit": 10}})))
        .await;
    assert_eq!(wait_for_finish("returns").await, "MessagesReturned");
    scenario.clients.change_rules(name, accept()).await;

    scenario
        .create_replay("settles", replay_spec(json!({"selection": {"limit": 10}})))
        .await;
    assert_eq!(wait_for_finish("settles").await, "AllSettled");

    scenario
        .create_replay(
            "cancelled",
            json!({"action": "Replay", "messagesPerSecond": 2}),
        )
        .await;
    scenario.until_sent("cancelled", 1).await;
    scenario
        .patch_replay("cancelled", json!({"cancel": true}))
        .await;
    assert_eq!(wait_for_finish("cancelled").await, "Cancelled");

    scenario
        .create_replay(
            "interrupted",
            json!({"action": "Replay", "messagesPerSecond": 2}),
        )
        .await;
    scenario.until_sent("interrupted", 1).await;
    scenario.operator.kill();
    let _second = Operator::start(name, &[]).await;
    assert_eq!(wait_for_finish("interrupted").await, "Interrupted");
}

#[tokio::test]
async fn previewed_condition_follows_spec_across_an_outage() {
    let name = "control-renew";
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    let scenario = Scenario::with_dead_letters_on(kafka, name, 5).await;
    scenario.create_replay("preview", json!({})).await;
    scenario.until_previewed("preview").await;
    kafka.proxy.freeze();
    scenario
        .patch_replay("preview", json!({"onUnsendable": "Skip"}))
        .await;
    until_reason(&scenario, "preview", "KafkaUnreachable").await;
    kafka.proxy.thaw();
    // `kubectl wait` ignores conditions with a stale `observedGeneration`.
    let wait = [
        "wait",
        "dlqreplay/preview",
        "-n",
        name,
        "--for=condition=Previewed",
        "--timeout=100s",
    ];
    Cluster::shared()
        .await
        .kubectl(&wait)
        .await
        .expect("the new preview");
    scenario
        .start_replay("preview", json!({"suspend": true}))
        .await;
    Cluster::shared()
        .await
        .kubectl(&wait)
        .await
        .expect("the same preview");
}

#[tokio::test]
async fn write_conflict_is_retried_without_resending() {
    let name = "replay-conflict";
    let cluster = Cluster::shared().await;
    cluster.create_namespace(name).await;
    let gate = ApiGate::start(cluster);
    let operator = Operator::start_behind(&gate, name, &[]).await;
    let kafka = Kafka::shared().await;
    kafka.clients().create_topic(name, 1, json!({})).await;
    let scenario = Scenario::start_with_operator(kafka, name, 1, operator).await;
    let scenario = scenario.add_dead_letters(40, json!({})).await;
    scenario.start_consumer(accept()).await;
    let mid_run_conflict = gate.reject_status("step 3, ");
    let final_conflict = gate.reject_status("\"reason\":\"AllSettled\"");
    scenario
        .create_replay("try", replay_spec(json!({"canary": {"maxStepSize": 10}})))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert!(
        mid_run_conflict.patch().is_some() && final_conflict.patch().is_some(),
        "both conflicts were injected"
    );
    assert_eq!(
        status
            .steps
            .iter()
            .map(|step| (step.number, step.sent))
            .collect::<Vec<_>>(),
        [(1, 10), (2, 10), (3, 10), (4, 10)]
    );
    assert_eq!(
        scenario
            .replayed(name, "try", "read_uncommitted")
            .await
            .len(),
        40
    );
    scenario.assert_status_matches_kafka("try", &status).await;
}

#[tokio::test]
async fn final_status_is_written_once_rbac_is_restored() {
    let name = "control-acls";
    let cluster = Cluster::shared().await;
    let kafka = Kafka::shared().await;
    cluster.create_namespace(name).await;
    let subject = format!("--serviceaccount={name}:operator");
    let lease = [
        "--verb=get,create,update",
        "--resource=leases.coordination.k8s.io",
    ];
    let grant_admin = [
        "create",
        "rolebinding",
        "work",
        "--clusterrole=cluster-admin",
        &subject,
        "-n",
        name,
    ];
    for command in [
        &["create", "serviceaccount", "operator", "-n", name][..],
        &["create", "role", "lead", lease[0], lease[1], "-n", name],
        &[
            "create",
            "rolebinding",
            "lead",
            "--role=lead",
            &subject,
            "-n",
            name,
        ],
        &grant_admin,
    ] {
        cluster
            .kubectl(command)
            .await
            .expect("the RBAC object is created");
    }
    kafka.clients().create_topic(name, 2, json!({})).await;
    let operator = Operator::start_as(cluster, name, "operator", &[]).await;
    let scenario = Scenario::start_with_operator(kafka, name, 2, operator)
        .await
        .add_dead_letters(10, json!({}))
        .await;
    scenario.start_consumer(json!({"default": "HOLD"})).await;
    let canary = json!({"stepTimeoutSeconds": 600});
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 1000, "canary": canary}),
        )
        .await;
    until_reason(&scenario, "try", "Settling").await;
    // Wait for the ShareGroupDLQ's last status update, which would otherwise trigger a reconcile of
    // the replay later.
    let backlog = async || {
        scenario
            .dlqs()
            .get(name)
            .await
            .expect("the ShareGroupDLQ")
            .status?
            .backlog
    };
    let is_empty = |backlog: &Option<Backlog>| {
        backlog
            .as_ref()
            .is_some_and(|backlog| backlog.not_replayed == Some(0))
    };
    until("an empty backlog", backlog, is_empty).await;

    cluster
        .kubectl(&["delete", "rolebinding", "work", "-n", name])
        .await
        .expect("the permission is revoked");
    let account = format!("system:serviceaccount:{name}:operator");
    let can_patch = [
        "auth",
        "can-i",
        "patch",
        "dlqreplays.redrive.dev",
        "--subresource=status",
        "-n",
        name,
        "--as",
        &account,
    ];
    until(
        "the revocation to apply",
        || cluster.kubectl(&can_patch),
        Result::is_err,
    )
    .await
    .expect_err("a denial");
    scenario.clients.change_rules(name, accept()).await;
    let denied = || async {
        scenario
            .operator
            .log()
            .contains("no permission to write its status")
    };
    until("the status write to be denied", denied, |denied| *denied).await;
    cluster
        .kubectl(&grant_admin)
        .await
        .expect("the permission is restored");
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    scenario.assert_status_matches_kafka("try", &status).await;
}

#[tokio::test]
async fn rejected_status_is_reported_and_replay_continues() {
    let scenario = Scenario::with_dead_letters("status-rejected", 30).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("try", json!({"messagesPerSecond": 1000}))
        .await;
    scenario.until_previewed("try").await;
    scenario
        .reject_statuses("try", "object.status.?progress.?sent.orValue(0) > 0")
        .await;
    scenario.start_replay("try", json!({})).await;
    let is_fallback =
        |status: &DLQReplayStatus| message(status).contains("rejects the full status");
    let replay = scenario
        .until_replay("try", "the fallback status", is_fallback)
        .await;
    assert_eq!(
        replay
            .status
            .expect("a status")
            .progress
            .map(|progress| progress.sent),
        Some(0)
    );
    until(
        "an event",
        || scenario.events("StatusRefused"),
        |events| !events.is_empty(),
    )
    .await;
    let metrics = scenario
        .operator
        .get("/metrics")
        .await
        .expect("the metrics");
    assert!(metrics.contains("kind=\"StatusRefused\""), "{metrics}");
    assert!(
        metrics.contains("{controller=\"dlqreplay\",outcome=\"Unchanged\"}"),
        "{metrics}"
    );
    assert_eq!(scenario.until_finished("try").await.0, "AllSettled");
    assert_eq!(
        scenario
            .replayed("status-rejected", "try", "read_committed")
            .await
            .len(),
        30
    );
}

#[tokio::test]
async fn rejected_preview_is_reported_in_an_event() {
    let scenario = Scenario::with_dead_letters("control-unseen", 3).await;
    scenario.create_replay("seen", json!({})).await;
    scenario.until_previewed("seen").await;
    scenario
        .reject_statuses("seen", "object.metadata.name == 'unseen'")
        .await;
    scenario.create_replay("unseen", json!({})).await;
    let events = until(
        "an event",
        || scenario.events("StatusRefused"),
        |events| !events.is_empty(),
    )
    .await;
    assert!(events[0].contains("denied request"), "{events:?}");
}

#[tokio::test]
async fn mistyped_start_command_starts_nothing() {
    let scenario = Scenario::with_one_partition("status-mistyped", 3).await;
    scenario.create_replay("plan", json!({})).await;
    let token = scenario.until_previewed("plan").await.token;
    let text = message(&until_reason(&scenario, "plan", "AwaitingReplay").await);
    let command = text
        .split_once("without the plugin: kubectl ")
        .expect("a command")
        .1;
    let [arguments, patch, ""] = command.split('"').collect::<Vec<_>>()[..] else {
        panic!("{command}")
    };
    let cluster = Cluster::shared().await;
    let run = async |patch: &str| {
        cluster
            .kubectl(
                &arguments
                    .split_whitespace()
                    .chain([patch])
                    .collect::<Vec<_>>(),
            )
            .await
    };
    let mistakes = [
        patch.replace(&format!(" {token}"), &token),
        patch.replace(&token, ""),
        patch.replace(&token, "pv1-0123456789abcdef"),
        patch.replacen("/spec/previewToken", "/spec/previewTokn", 1),
        patch.replacen("from: ", "from:", 1),
    ];
    for mistake in mistakes {
        run(&mistake).await.expect_err(&mistake);
    }
    for (index, _) in patch.match_indices(": ") {
        let mistake = format!("{}{}", &patch[..=index], &patch[index + 2..]);
        run(&mistake).await.expect_err(&mistake);
    }
    run(patch).await.expect("the printed command succeeds");
    assert_eq!(
        scenario.replay("plan").await.spec.preview_token,
        Some(token)
    );
}
