//! A replay's status: its size, its conditions, and writes that the API server rejects.

use super::helpers::{replay_spec, sent_count, until_reason};
use crate::support::{ApiGate, Cluster, Kafka, Operator, Options, Story, accept, accept_but, message, until};
use redrive::api::{Backlog, DLQReplayStatus};
use serde_json::json;

/// A status below this size is cheap to read and watch. The API server's own limit is higher.
const MAX_STATUS_BYTES: usize = 64 * 1024;

#[tokio::test]
async fn status_keeps_newest_steps_and_totals() {
    let name = "replay-steps";
    let story = Story::with_dead_letters(name, 25).await;
    story.start_consumer(accept()).await;
    let canary = json!({"initialStepSize": 1, "maxStepSize": 1});
    story.create_replay("try", replay_spec(json!({"canary": canary, "messagesPerSecond": 1_000_000}))).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), sent_count(&status)), ("AllSettled", 25), "{}", message(&status));
    assert_eq!(status.steps.iter().map(|step| step.number).collect::<Vec<_>>(), (6..=25).collect::<Vec<_>>());
    let bytes = serde_json::to_vec(&status).expect("JSON").len();
    assert!(bytes < MAX_STATUS_BYTES, "{bytes} bytes");
    story.is_told_truly("try", &status).await;
}

#[tokio::test]
async fn kubectl_wait_returns_for_every_outcome() {
    let name = "replay-wait";
    let story = Story::with_dead_letters(name, 40).await;
    story.start_consumer(accept_but("20-24", "REJECT")).await;
    let cluster = Cluster::shared().await;
    // The condition is already set when the replay has finished, so kubectl only needs time for one request.
    let wait_for_finish = async |replay: &str| {
        let (reason, _) = story.finished(replay).await;
        let object = format!("dlqreplay/{replay}");
        let wait = ["wait", &object, "-n", name, "--for=condition=Finished", "--timeout=5s"];
        cluster.kubectl(&wait).await.unwrap_or_else(|error| panic!("{replay}: {error}"));
        reason
    };

    story.create_replay("returns", replay_spec(json!({"selection": {"limit": 10}}))).await;
    assert_eq!(wait_for_finish("returns").await, "MessagesReturned");
    story.clients.change_rules(name, accept()).await;

    story.create_replay("settles", replay_spec(json!({"selection": {"limit": 10}}))).await;
    assert_eq!(wait_for_finish("settles").await, "AllSettled");

    story.create_replay("cancelled", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("cancelled", 1).await;
    story.patch_replay("cancelled", json!({"cancel": true})).await;
    assert_eq!(wait_for_finish("cancelled").await, "Cancelled");

    story.create_replay("interrupted", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("interrupted", 1).await;
    story.operator.kill();
    let _second = Operator::start(name, &[]).await;
    assert_eq!(wait_for_finish("interrupted").await, "Interrupted");
}

#[tokio::test]
async fn previewed_condition_follows_spec_across_an_outage() {
    let name = "control-renew";
    let kafka = Kafka::own(Options::default()).await;
    let story = Story::with_dead_letters_on(kafka, name, 5).await;
    story.create_replay("preview", json!({})).await;
    story.previewed("preview").await;
    kafka.proxy.freeze();
    story.patch_replay("preview", json!({"onUnsendable": "Skip"})).await;
    until_reason(&story, "preview", "KafkaUnreachable").await;
    kafka.proxy.thaw();
    // `kubectl wait` ignores conditions with a stale `observedGeneration`.
    let wait = ["wait", "dlqreplay/preview", "-n", name, "--for=condition=Previewed", "--timeout=100s"];
    Cluster::shared().await.kubectl(&wait).await.expect("the new preview");
    story.patch_replay("preview", json!({"action": "Replay", "suspend": true})).await;
    Cluster::shared().await.kubectl(&wait).await.expect("the same preview");
}

#[tokio::test]
async fn write_conflict_is_retried_without_resending() {
    let name = "replay-conflict";
    let cluster = Cluster::shared().await;
    cluster.namespace(name).await;
    let gate = ApiGate::start(cluster);
    let operator = Operator::start_behind(&gate, name, &[]).await;
    let kafka = Kafka::shared().await;
    kafka.clients().create_topic(name, 1, json!({})).await;
    let story = Story::begin_with_operator(kafka, name, 1, operator).await;
    let story = story.and_dead_letters(40, json!({})).await;
    story.start_consumer(accept()).await;
    let mid_run_conflict = gate.refuse_status("step 3, ");
    let final_conflict = gate.refuse_status("\"reason\":\"AllSettled\"");
    story.create_replay("try", replay_spec(json!({"canary": {"maxStepSize": 10}}))).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert!(mid_run_conflict.patch().is_some() && final_conflict.patch().is_some(), "both conflicts were injected");
    assert_eq!(
        status.steps.iter().map(|step| (step.number, step.sent)).collect::<Vec<_>>(),
        [(1, 10), (2, 10), (3, 10), (4, 10)]
    );
    assert_eq!(story.replayed(name, "try", "read_uncommitted").await.len(), 40);
    story.is_told_truly("try", &status).await;
}

#[tokio::test]
async fn final_status_is_written_once_rbac_is_restored() {
    let name = "control-rights";
    let cluster = Cluster::shared().await;
    let kafka = Kafka::shared().await;
    cluster.namespace(name).await;
    let subject = format!("--serviceaccount={name}:operator");
    let lease = ["--verb=get,create,update", "--resource=leases.coordination.k8s.io"];
    let grant_admin = ["create", "rolebinding", "work", "--clusterrole=cluster-admin", &subject, "-n", name];
    for command in [
        &["create", "serviceaccount", "operator", "-n", name][..],
        &["create", "role", "lead", lease[0], lease[1], "-n", name],
        &["create", "rolebinding", "lead", "--role=lead", &subject, "-n", name],
        &grant_admin,
    ] {
        cluster.kubectl(command).await.expect("the RBAC object is created");
    }
    kafka.clients().create_topic(name, 2, json!({})).await;
    let operator = Operator::start_as(cluster, name, "operator", &[]).await;
    let story = Story::begin_with_operator(kafka, name, 2, operator).await.and_dead_letters(10, json!({})).await;
    story.start_consumer(json!({"default": "HOLD"})).await;
    let canary = json!({"stepTimeoutSeconds": 600});
    story.create_replay("try", json!({"action": "Replay", "messagesPerSecond": 1000, "canary": canary})).await;
    until_reason(&story, "try", "Settling").await;
    // Wait for the ShareGroupDLQ's last status update, which would otherwise trigger a reconcile of the replay later.
    let backlog = async || story.dlqs().get(name).await.expect("the ShareGroupDLQ").status?.backlog;
    let is_empty = |backlog: &Option<Backlog>| backlog.as_ref().is_some_and(|backlog| backlog.not_replayed == Some(0));
    until("an empty backlog", backlog, is_empty).await;

    cluster.kubectl(&["delete", "rolebinding", "work", "-n", name]).await.expect("the permission is revoked");
    let account = format!("system:serviceaccount:{name}:operator");
    let can_patch =
        ["auth", "can-i", "patch", "dlqreplays.redrive.dev", "--subresource=status", "-n", name, "--as", &account];
    until("the revocation to apply", || cluster.kubectl(&can_patch), Result::is_err).await.expect_err("a denial");
    story.clients.change_rules(name, accept()).await;
    let denied = || async { story.operator.log().contains("no permission to write its status") };
    until("the status write to be denied", denied, |denied| *denied).await;
    cluster.kubectl(&grant_admin).await.expect("the permission is restored");
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    story.is_told_truly("try", &status).await;
}

#[tokio::test]
async fn rejected_status_is_reported_and_replay_continues() {
    let story = Story::with_dead_letters("status-rejected", 30).await;
    story.start_consumer(accept()).await;
    story.create_replay("try", json!({"messagesPerSecond": 1000})).await;
    story.previewed("try").await;
    story.refuse_statuses("try", "object.status.?progress.?sent.orValue(0) > 0").await;
    story.patch_replay("try", json!({"action": "Replay"})).await;
    let is_fallback = |status: &DLQReplayStatus| message(status).contains("rejects the full status");
    let replay = story.until_replay("try", "the fallback status", is_fallback).await;
    assert_eq!(replay.status.expect("a status").progress.map(|progress| progress.sent), Some(0));
    until("an event", || story.events("StatusRefused"), |events| !events.is_empty()).await;
    let metrics = story.operator.get("/metrics").await.expect("the metrics");
    assert!(metrics.contains("kind=\"StatusRefused\""), "{metrics}");
    assert!(metrics.contains("{controller=\"dlqreplay\",outcome=\"Unchanged\"}"), "{metrics}");
    assert_eq!(story.finished("try").await.0, "AllSettled");
    assert_eq!(story.replayed("status-rejected", "try", "read_committed").await.len(), 30);
}

#[tokio::test]
async fn rejected_preview_is_reported_in_an_event() {
    let story = Story::with_dead_letters("control-unseen", 3).await;
    story.create_replay("seen", json!({})).await;
    story.previewed("seen").await;
    story.refuse_statuses("seen", "object.metadata.name == 'unseen'").await;
    story.create_replay("unseen", json!({})).await;
    let events = until("an event", || story.events("StatusRefused"), |events| !events.is_empty()).await;
    assert!(events[0].contains("denied request"), "{events:?}");
}
