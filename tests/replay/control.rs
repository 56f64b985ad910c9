//! Suspending, resuming, cancelling and deleting a replay, and changing its rate.

use super::failover::{create_topic_with_retry, leader, three_brokers};
use super::helpers::{assert_no_duplicates, count_end_entries, sent_count, until_reason};
use crate::support::proxy::{Gate, PRODUCE, Side};
use crate::support::{ApiGate, Cluster, Kafka, Operator, Options, Story, accept, message, reason, until};
use k8s_openapi::api::core::v1::Namespace;
use redrive::api::{Backlog, DLQReplayStatus};
use serde_json::json;
use std::time::Instant;

#[tokio::test]
async fn suspend_stops_sending_until_resumed() {
    let story = Story::with_dead_letters("control-pause", 60).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("slow", 2).await;
    story.patch_replay("slow", json!({"suspend": true})).await;
    let paused = until_reason(&story, "slow", "Suspended").await;
    let sent = story.replayed("control-pause", "slow", "read_uncommitted").await.len();
    assert!(sent < 60);
    let settled =
        |status: &DLQReplayStatus| status.progress.as_ref().is_some_and(|progress| progress.settled == progress.sent);
    story.until_replay("slow", "the sent messages to settle while suspended", settled).await;
    assert_eq!(story.replayed("control-pause", "slow", "read_uncommitted").await.len(), sent, "{paused:?}");
    story.patch_replay("slow", json!({"suspend": false, "messagesPerSecond": 1000})).await;
    assert_eq!(story.finished("slow").await.0, "AllSettled");
    assert_eq!(story.replayed("control-pause", "slow", "read_uncommitted").await.len(), 60);
}

#[tokio::test]
async fn cancel_stops_sending() {
    let story = Story::with_dead_letters("control-cancel", 60).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("slow", 2).await;
    story.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    let sent = story.replayed("control-cancel", "slow", "read_uncommitted").await.len();
    assert!(sent < 60, "the replay must stop early");
    assert_eq!(status.progress.map(|progress| progress.sent), Some(sent as i64));
    story.create_replay("rest", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    assert_eq!(story.finished("rest").await.0, "AllSettled");
    assert_eq!(story.replayed("control-cancel", "rest", "read_uncommitted").await.len(), 60 - sent);
}

#[tokio::test]
async fn suspend_and_cancel_work_while_queue_is_unreadable() {
    let name = "control-heard";
    let cluster = Cluster::shared().await;
    let kafka = Kafka::shared().await;
    cluster.namespace(name).await;
    kafka.clients().create_topic(name, 2, json!({})).await;
    let gate = ApiGate::start(cluster);
    let operator = Operator::start_behind(&gate, name, &[]).await;
    let story = Story::begin_with_operator(kafka, name, 2, operator).await.and_dead_letters(60, json!({})).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 1})).await;
    story.until_sent("slow", 1).await;
    let dlq_path = format!("/sharegroupdlqs/{name}");
    gate.keep_back(Some((dlq_path.as_str(), 500)));
    story.patch_replay("slow", json!({"suspend": true})).await;
    until_reason(&story, "slow", "Suspended").await;
    story.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    assert!(story.replayed(name, "slow", "read_uncommitted").await.len() < 60, "the replay must stop early");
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
    let denied = || async { story.operator.log().contains("no right to tell of the replay") };
    until("the status write to be denied", denied, |denied| *denied).await;
    cluster.kubectl(&grant_admin).await.expect("the permission is restored");
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    story.is_told_truly("try", &status).await;
}

#[tokio::test]
async fn replays_of_one_group_run_in_sequence() {
    let story = Story::with_dead_letters("control-queue", 40).await;
    story.create_replay("first", json!({"action": "Replay", "messagesPerSecond": 1, "selection": {"limit": 20}})).await;
    story.until_sent("first", 1).await;
    story.create_replay("second", json!({"action": "Replay"})).await;
    let waiting = until_reason(&story, "second", "WaitingForReplay").await;
    assert!(message(&waiting).contains("control-queue/first"));
    story.start_consumer(accept()).await;
    story.patch_replay("first", json!({"messagesPerSecond": 1000})).await;
    assert_eq!(story.finished("first").await.0, "AllSettled");
    let (reason, status) = story.finished("second").await;
    assert!(["SelectionChanged", "AllSettled"].contains(&reason.as_str()), "{reason} {}", message(&status));
    assert_no_duplicates(&story).await;
}

#[tokio::test]
async fn deleting_a_running_replay_cancels_it() {
    let story = Story::with_dead_letters("control-delete", 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("slow", 1).await;
    story.replays().delete("slow", &Default::default()).await.expect("the delete is accepted");
    assert!(story.replays().get_opt("slow").await.expect("a response").is_none(), "no finalizer delays the deletion");
    until("the end entry in the ledger", || count_end_entries(&story), |count| *count > 0).await;
    let sent = story.replayed("control-delete", "slow", "read_uncommitted").await.len();
    assert!(sent < 40, "the replay must stop early");
}

#[tokio::test]
async fn deleted_suspended_replay_does_not_block_the_next() {
    let story = Story::with_dead_letters("control-paused", 20).await;
    story.start_consumer(accept()).await;
    story.create_replay("first", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("first", 1).await;
    story.patch_replay("first", json!({"suspend": true})).await;
    until_reason(&story, "first", "Suspended").await;
    story.replays().delete("first", &Default::default()).await.expect("the delete is accepted");
    story.create_replay("second", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("second").await;
    assert!(["AllSettled", "SelectionChanged"].contains(&reason.as_str()), "{reason} {}", message(&status));
    assert_no_duplicates(&story).await;
}

#[tokio::test]
async fn cancel_works_while_kafka_is_unresponsive() {
    let kafka = Kafka::own(Options::default()).await;
    let story = Story::with_dead_letters_on(kafka, "control-silent", 60).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("slow", 2).await;
    kafka.proxy.freeze();
    story.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    let before = story.replayed("control-silent", "slow", "read_uncommitted").await.len();
    kafka.proxy.thaw();
    // Once Kafka responds, the in-doubt messages are resolved and the counts match what an independent consumer reads.
    story.until_replay("slow", "no messages in doubt", |status| status.in_doubt.is_empty()).await;
    until("the end entry in the ledger", || count_end_entries(&story), |count| *count > 0).await;
    let sent = story.replayed("control-silent", "slow", "read_committed").await.len();
    assert!(sent <= before + 3, "only the batch in flight may land after the cancel: {before}, then {sent}");
    let matches_kafka = |status: &DLQReplayStatus| status.progress.is_some() && sent_count(status) == sent as i64;
    let replay = story.until_replay("slow", "the final counts", matches_kafka).await;
    assert_eq!(crate::support::reason(&replay.status.expect("a status")), "Cancelled");
}

#[tokio::test]
async fn replay_waits_for_a_broker_restart() {
    let kafka = Kafka::own(Options::default()).await;
    let story = Story::with_dead_letters_on(kafka, "control-broker", 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("patient", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("patient", 2).await;
    kafka.kill(0);
    until_reason(&story, "patient", "KafkaUnreachable").await;
    kafka.restart(0).await;
    story.patch_replay("patient", json!({"messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("patient").await;
    let progress = status.progress.clone().unwrap_or_default();
    let committed = story.replayed("control-broker", "patient", "read_committed").await;
    assert_eq!(progress.sent as usize, committed.len(), "{reason}: {}", message(&status));
    assert_eq!((progress.sent + progress.uncertain, progress.remaining), (40, 0), "{reason}: {}", message(&status));
}

#[tokio::test]
async fn deleting_the_queue_stops_the_replay() {
    let story = Story::with_dead_letters("control-gone", 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("slow", 1).await;
    story.dlqs().delete("control-gone", &Default::default()).await.expect("the delete is accepted");
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "DLQGone", "{}", message(&status));
    let sent = story.replayed("control-gone", "slow", "read_uncommitted").await.len();
    assert_eq!(status.progress.map(|progress| progress.sent), Some(sent as i64));
}

#[tokio::test]
async fn suspend_works_while_kafka_is_unresponsive() {
    let kafka = Kafka::own(Options::default()).await;
    let story = Story::with_dead_letters_on(kafka, "control-silence", 60).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2, "onInterruption": "Resume"})).await;
    story.until_sent("slow", 2).await;
    kafka.proxy.freeze();
    let unresponsive = |status: &DLQReplayStatus| {
        reason(status) == "KafkaUnreachable" && message(status).contains("has not answered since")
    };
    story.until_replay("slow", "the outage to be reported", unresponsive).await;
    story.patch_replay("slow", json!({"suspend": true})).await;
    let suspended = until_reason(&story, "slow", "Suspended").await;
    assert!(message(&suspended).contains("Kafka"), "the message still reports the outage");
    let before = story.replayed("control-silence", "slow", "read_uncommitted").await.len();
    kafka.proxy.thaw();
    let recovered = |status: &DLQReplayStatus| {
        reason(status) == "Suspended" && !message(status).contains("Kafka") && status.in_doubt.is_empty()
    };
    story.until_replay("slow", "Suspended without the outage", recovered).await;
    // The batch that was in flight may have landed.
    assert!(story.replayed("control-silence", "slow", "read_uncommitted").await.len() <= before + 3);
    story.patch_replay("slow", json!({"suspend": false, "messagesPerSecond": 1000})).await;
    let (_, status) = story.finished("slow").await;
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!((progress.sent + progress.uncertain, progress.remaining), (60, 0), "{}", message(&status));
}

#[tokio::test]
async fn replay_follows_changed_bootstrap_servers() {
    let name = "control-way";
    let kafka = Kafka::own(Options::default()).await;
    let story = Story::with_dead_letters_on(kafka, name, 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("slow", 2).await;
    // The proxy is never thawed, which simulates a removed listener.
    kafka.proxy.freeze();
    until_reason(&story, "slow", "KafkaUnreachable").await;
    story.apply_dlq(json!({"kafka": {"bootstrapServers": kafka.direct()}})).await;
    story.patch_replay("slow", json!({"messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("slow").await;
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!((progress.sent + progress.uncertain, progress.remaining), (40, 0), "{reason}: {}", message(&status));
    assert_eq!(story.replayed(name, "slow", "read_committed").await.len() as i64, progress.sent);
}

#[tokio::test]
async fn suspend_works_while_a_batch_is_in_flight() {
    let story = Story::with_one_partition("control-stuck", 20).await;
    story.start_consumer(accept()).await;
    let contains = vec![story.ledger(), "redrive.dead_letter".into()];
    let held = story.kafka.proxy.hold(Gate { api: PRODUCE, contains, nth: 1, side: Side::Request });
    story.create_replay("slow", json!({"action": "Replay"})).await;
    held.reached().await;
    story.patch_replay("slow", json!({"suspend": true})).await;
    until_reason(&story, "slow", "Suspended").await;
    held.release();
    story.until_replay("slow", "the batch in flight to be counted", |status| sent_count(status) == 10).await;
    story.patch_replay("slow", json!({"suspend": false})).await;
    assert_eq!(story.finished("slow").await.0, "AllSettled");
}

#[tokio::test]
async fn leaderless_target_partition_is_named_in_status() {
    let (kafka, _guard) = three_brokers().await;
    let story = Story::with_dead_letters_on(kafka, "control-leader", 60).await;
    let target = json!({"topic": "control-leader-to", "replicas": [[1], [2]], "configs": {"min.insync.replicas": "1"}});
    create_topic_with_retry(kafka, target).await;
    let broker = leader(&story, "control-leader-to", "0").await;
    let spec = json!({
        "action": "Replay", "strategy": "AllAtOnce", "target": {"topic": "control-leader-to"}, "messagesPerSecond": 2,
    });
    story.create_replay("slow", spec).await;
    story.until_sent("slow", 2).await;
    kafka.kill(broker);
    until_reason(&story, "slow", "KafkaUnreachable").await;
    // Kafka's controller takes a few seconds to notice that the broker is gone.
    let named = |status: &DLQReplayStatus| {
        reason(status) == "KafkaUnreachable" && message(status).contains("control-leader-to-0")
    };
    story.until_replay("slow", "the partition without a leader", named).await;
    kafka.restart(broker).await;
    story.patch_replay("slow", json!({"messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("slow").await;
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!((progress.sent + progress.uncertain, progress.remaining), (60, 0), "{reason}: {}", message(&status));
    let committed = story.replayed("control-leader-to", "slow", "read_committed").await;
    assert_eq!(committed.len() as i64, progress.sent);
}

#[tokio::test]
async fn rejected_status_is_reported_and_replay_continues() {
    let story = Story::with_dead_letters("control-refused", 30).await;
    story.start_consumer(accept()).await;
    story.create_replay("try", json!({"messagesPerSecond": 1000})).await;
    story.previewed("try").await;
    story.refuse_statuses("try", "object.status.?progress.?sent.orValue(0) > 0").await;
    story.patch_replay("try", json!({"action": "Replay"})).await;
    let is_fallback = |status: &DLQReplayStatus| message(status).contains("the figures are not up to date");
    let replay = story.until_replay("try", "the fallback status", is_fallback).await;
    assert_eq!(replay.status.expect("a status").progress.map(|progress| progress.sent), Some(0));
    until("an event", || story.events("StatusRefused"), |events| !events.is_empty()).await;
    let metrics = story.operator.get("/metrics").await.expect("the metrics");
    assert!(metrics.contains("kind=\"StatusRefused\""), "{metrics}");
    assert!(metrics.contains("{controller=\"dlqreplay\",outcome=\"Unchanged\"}"), "{metrics}");
    assert_eq!(story.finished("try").await.0, "AllSettled");
    assert_eq!(story.replayed("control-refused", "try", "read_committed").await.len(), 30);
}

#[tokio::test]
async fn rejected_preview_is_reported_in_an_event() {
    let story = Story::with_dead_letters("control-unseen", 3).await;
    story.create_replay("seen", json!({})).await;
    story.previewed("seen").await;
    story.refuse_statuses("seen", "object.metadata.name == 'unseen'").await;
    story.create_replay("unseen", json!({})).await;
    let events = until("an event", || story.events("StatusRefused"), |events| !events.is_empty()).await;
    assert!(events[0].contains("not with these figures"), "{events:?}");
}

#[tokio::test]
async fn step_timeout_pauses_while_queue_is_not_ready() {
    let name = "control-unready";
    let story = Story::with_dead_letters(name, 30).await;
    story.start_consumer(json!({"default": "HOLD"})).await;
    let canary = json!({"stepTimeoutSeconds": 20});
    story.create_replay("try", json!({"action": "Replay", "messagesPerSecond": 1000, "canary": canary})).await;
    until_reason(&story, "try", "Settling").await;
    let started = Instant::now();
    // An invalid group config makes the ShareGroupDLQ not Ready without losing any dead letters.
    story.apply_dlq(json!({"groupConfig": {"share.isolation.level": "no-such-level"}})).await;
    until_reason(&story, "try", "DLQNotReady").await;
    let elapsed = || std::future::ready(started.elapsed().as_secs());
    until("the step timeout to pass", elapsed, |seconds| *seconds > 22).await;
    let waiting = story.replay("try").await.status.expect("a status");
    assert_eq!((reason(&waiting).as_str(), sent_count(&waiting)), ("DLQNotReady", 10));
    story.apply_dlq(json!({})).await;
    story.clients.change_rules(name, accept()).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
}

#[tokio::test]
async fn dropped_dead_letters_invalidate_step() {
    drop_dead_letters("control-dropped", false).await;
}

#[tokio::test]
async fn step_stays_invalidated_after_takeover() {
    drop_dead_letters("control-dropped-again", true).await;
}

/// Disables the dead-letter topic for part of a step. With `take_over`, another operator finishes the replay.
async fn drop_dead_letters(name: &str, take_over: bool) {
    let kafka = Kafka::shared().await;
    Cluster::shared().await.namespace(name).await;
    kafka.clients().create_topic(name, 2, json!({})).await;
    // A long resync interval keeps the operator from repairing the topic config before the replay has seen it.
    let operator = Operator::start(name, &["--resync-seconds", "600"]).await;
    let story = Story::begin_with_operator(kafka, name, 2, operator).await.and_dead_letters(30, json!({})).await;
    story.start_consumer(json!({"default": "HOLD"})).await;
    let canary = json!({"stepTimeoutSeconds": 20});
    let spec = json!({"action": "Replay", "messagesPerSecond": 1000, "canary": canary, "onInterruption": "Resume"});
    story.create_replay("try", spec).await;
    until_reason(&story, "try", "Settling").await;
    let set_dlq_enabled = async |enabled: &str| {
        let set = json!({"errors.deadletterqueue.group.enable": enabled});
        let change = json!({"resource": "TOPIC", "name": story.dead_letter_topic(), "set": set});
        story.clients.ask("alterConfigs", change).await;
    };
    set_dlq_enabled("false").await;
    let is_reported = |status: &DLQReplayStatus| message(status).contains("does not take dead letters");
    story.until_replay("try", "the disabled topic to be reported", is_reported).await;
    set_dlq_enabled("true").await;
    let _next = if take_over {
        story.operator.kill();
        story.operator.ended().await;
        Some(Operator::start(name, &["--resync-seconds", "600"]).await)
    } else {
        None
    };
    story.clients.change_rules(name, accept()).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(message(&status).contains("DeadLettersDropped"), "{}", message(&status));
    assert_eq!(status.progress.map(|progress| (progress.sent, progress.settled)), Some((10, 0)));
}

#[tokio::test]
async fn running_replay_does_not_block_namespace_deletion() {
    let home = "control-home";
    let name = "control-namespace";
    let cluster = Cluster::shared().await;
    let kafka = Kafka::shared().await;
    cluster.namespace(home).await;
    cluster.namespace(name).await;
    kafka.clients().create_topic(name, 2, json!({})).await;
    // The operator keeps its lease in another namespace, because nothing can be created in a terminating one.
    let operator = Operator::start(home, &["--namespaces", name]).await;
    let story = Story::begin_with_operator(kafka, name, 2, operator).await.and_dead_letters(40, json!({})).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("slow", 2).await;
    let namespaces = kube::Api::<Namespace>::all(cluster.client().await);
    namespaces.delete(name, &Default::default()).await.expect("the delete is accepted");
    // Stand in for the namespace controller, which deletes a namespace's objects in any order.
    story.dlqs().delete(name, &Default::default()).await.expect("the delete is accepted");
    story.replays().delete("slow", &Default::default()).await.expect("the delete is accepted");
    let gone = || async { namespaces.get_opt(name).await.expect("a response").is_none() };
    until("the namespace to be deleted", gone, |gone| *gone).await;
}
