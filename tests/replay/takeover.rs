//! The operator is killed in the middle of a replay and another one takes over.
//!
//! An independent consumer checks the target. With `read_committed` it must find exactly the messages listed as sent, and
//! with `read_uncommitted` exactly those listed as sent or uncertain, without duplicates.

use super::helpers::{gate, replay_spec, until_reason};
use crate::queue::spare_broker;
use crate::support::proxy::{END_TXN, Gate, PRODUCE, Side};
use crate::support::{Kafka, Operator, Options, Story, accept, letters, message, reason, reject, until};
use redrive::api::DLQReplayStatus;
use serde_json::{Value, json};

/// When the proxy releases the killed operator's held request or response.
#[derive(PartialEq)]
enum Release {
    /// After the kill, but before another operator takes over.
    BeforeTakeover,
    /// After the next operator has resolved what was sent, which is too late to change the result.
    AfterTakeover,
    /// While the operator is still running but can no longer reach the API server.
    BeforeKill,
}

/// Kills the operator at `trigger`, checks the status after the takeover, and replays the rest with a new DLQReplay.
async fn kill_at(name: &str, trigger: impl FnOnce(&Story) -> Gate, release: Release) -> DLQReplayStatus {
    let story = Story::with_one_partition(name, 60).await;
    // Without a consumer the first step cannot settle, so an operator that only lost the API server does not finish.
    if release != Release::BeforeKill {
        story.start_consumer(accept()).await;
    }
    let held = story.kafka.proxy.hold(trigger(&story));
    story.create_replay("killed", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    held.reached().await;
    if release == Release::BeforeKill {
        story.operator.api.freeze();
        held.release();
        // The batch is in the ledger as soon as `read_committed` consumers see it.
        let committed = || story.replayed(&story.name, "killed", "read_committed");
        until("the committed batch", committed, |records| !records.is_empty()).await;
    }
    story.operator.kill();
    story.operator.ended().await;
    match release {
        Release::BeforeTakeover => held.release(),
        Release::AfterTakeover => {}
        Release::BeforeKill => story.start_consumer(accept()).await,
    }
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("killed").await;
    assert_eq!(reason, "Interrupted", "{}", message(&status));
    assert!(
        message(&status).contains("the operator process") && message(&status).contains("of the lease"),
        "{}",
        message(&status)
    );
    held.release();
    story.is_told_truly("killed", &status).await;
    assert_steps_match_totals(&status);
    finish_the_rest(&story, &status).await;
    status
}

/// Asserts that the steps were rebuilt from the ledger instead of being left as the killed operator last reported them.
fn assert_steps_match_totals(status: &DLQReplayStatus) {
    let progress = status.progress.clone().unwrap_or_default();
    let sent: i64 = status.steps.iter().map(|step| step.sent).sum();
    assert_eq!(sent, progress.sent, "{:?}", status.steps);
    assert!(status.steps.iter().all(|step| step.settled <= step.sent && step.verdict.is_some()), "{:?}", status.steps);
}

/// Kills the operator at `trigger` and checks that the next one finishes a replay with `onInterruption: Resume`.
async fn resume_after_kill_at(name: &str, trigger: impl FnOnce(&Story) -> Gate, spec: Value) -> DLQReplayStatus {
    let story = Story::with_one_partition(name, 60).await;
    story.start_consumer(accept()).await;
    let held = story.kafka.proxy.hold(trigger(&story));
    story.create_replay("resumed", spec).await;
    held.reached().await;
    story.operator.kill();
    story.operator.ended().await;
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("resumed").await;
    held.release();
    let progress = status.progress.clone().unwrap_or_default();
    let expected = if progress.uncertain > 0 { "Unsettled" } else { "AllSettled" };
    assert_eq!(reason, expected, "{}", message(&status));
    assert_eq!(
        (progress.sent + progress.uncertain, progress.settled, progress.remaining),
        (60, progress.sent, 0),
        "{}",
        message(&status)
    );
    story.is_told_truly("resumed", &status).await;
    status
}

fn resume_spec() -> Value {
    replay_spec(json!({"onInterruption": "Resume"}))
}

#[tokio::test]
async fn resume_does_not_resend_uncertain_messages() {
    let trigger = |story: &Story| gate(PRODUCE, 2, Side::Answer, &[&story.ledger(), "redrive.dead_letter"]);
    let status = resume_after_kill_at("takeover-resumed", trigger, resume_spec()).await;
    assert!(!status.uncertain.is_empty());
}

#[tokio::test]
async fn resume_continues_after_lost_commit_response() {
    // The transactions are claim, start, intent, batch and intent, so the sixth is the second batch.
    let trigger = |story: &Story| gate(END_TXN, 6, Side::Answer, &[&story.ledger()]);
    let status = resume_after_kill_at("takeover-answer", trigger, resume_spec()).await;
    assert!(status.uncertain.is_empty());
}

#[tokio::test]
async fn all_at_once_resumes_in_the_same_step() {
    let trigger = |story: &Story| gate(PRODUCE, 2, Side::Request, &[&story.ledger(), "redrive.dead_letter"]);
    let spec = json!({
        "action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 40, "onInterruption": "Resume",
    });
    let status = resume_after_kill_at("takeover-once", trigger, spec).await;
    assert_eq!(status.steps.len(), 1, "{:?}", status.steps);
}

#[tokio::test]
async fn next_owner_honors_suspend_and_cancel() {
    let story = Story::with_dead_letters("takeover-paused", 60).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 5})).await;
    story.until_sent("slow", 2).await;
    story.patch_replay("slow", json!({"suspend": true})).await;
    let first_owner = until_reason(&story, "slow", "Suspended").await.owner;
    story.operator.kill();
    story.operator.ended().await;
    let second = Operator::start("takeover-paused", &[]).await;
    let taken_over = |status: &DLQReplayStatus| {
        let has_new_owner = status.owner.is_some() && status.owner != first_owner;
        has_new_owner && reason(status) == "Suspended" && message(status).contains("step")
    };
    story.until_replay("slow", "Suspended under the next owner", taken_over).await;
    let before = story.replayed("takeover-paused", "slow", "read_uncommitted").await.len();
    second.kill();
    second.ended().await;
    story.patch_replay("slow", json!({"cancel": true})).await;
    let _third = Operator::start("takeover-paused", &[]).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    story.is_told_truly("slow", &status).await;
    assert_eq!(story.replayed("takeover-paused", "slow", "read_uncommitted").await.len(), before);
}

async fn finish_the_rest(story: &Story, interrupted: &DLQReplayStatus) {
    story.create_replay("rest", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("rest").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let dlq = story.dead_letter_topic();
    let mut all = letters(&dlq, &[&interrupted.sent, &interrupted.uncertain, &status.sent]);
    let expected: Vec<_> = (0..60).map(|offset| format!("{dlq}-0@{offset}")).collect();
    all.sort_by_key(|letter| letter.rsplit('@').next().and_then(|offset| offset.parse::<i64>().ok()));
    assert_eq!(all, expected, "each message is in exactly one replay");
    let rest = story.replayed(&story.name, "rest", "read_uncommitted").await;
    assert_eq!(rest, letters(&dlq, &[&status.sent]));
}

#[tokio::test]
async fn kill_before_produce_ack_leaves_batch_uncertain() {
    // The batch is appended to the target, but the operator never receives the acknowledgement.
    let trigger = |story: &Story| gate(PRODUCE, 1, Side::Answer, &[&story.ledger(), "redrive.dead_letter"]);
    let status = kill_at("takeover-unacked", trigger, Release::BeforeTakeover).await;
    assert_eq!(letters("", &[&status.sent]).len(), 0);
    assert!(!status.uncertain.is_empty());
}

#[tokio::test]
async fn kill_before_ledger_write_leaves_batch_uncertain() {
    let trigger = |story: &Story| gate(PRODUCE, 1, Side::Request, &[&story.ledger(), "\"kind\":\"outcome\""]);
    let status = kill_at("takeover-unledgered", trigger, Release::AfterTakeover).await;
    assert_eq!(letters("", &[&status.sent]).len(), 0);
    assert!(!status.uncertain.is_empty());
}

#[tokio::test]
async fn kill_before_commit_leaves_batch_unsent() {
    // The claim, the start and the intent take one transaction each, so the fourth is the first batch.
    let trigger = |story: &Story| gate(END_TXN, 4, Side::Request, &[&story.ledger()]);
    let status = kill_at("takeover-uncommitted", trigger, Release::AfterTakeover).await;
    assert_eq!(letters("", &[&status.sent]).len(), 0);
}

#[tokio::test]
async fn kill_before_commit_response_counts_batch_as_sent() {
    let trigger = |story: &Story| gate(END_TXN, 4, Side::Answer, &[&story.ledger()]);
    let status = kill_at("takeover-committed", trigger, Release::BeforeTakeover).await;
    assert_eq!(letters("", &[&status.sent]).len(), 10, "a committed batch is sent even if the response was lost");
}

#[tokio::test]
async fn kill_before_status_write_counts_batch_as_sent() {
    let trigger = |story: &Story| gate(END_TXN, 4, Side::Answer, &[&story.ledger()]);
    let status = kill_at("takeover-unreported", trigger, Release::BeforeKill).await;
    assert!(letters("", &[&status.sent]).len() >= 10);
}

#[tokio::test]
async fn zombie_leader_sends_nothing_more() {
    let story = Story::with_one_partition("takeover-stopped", 60).await;
    story.start_consumer(accept()).await;
    let held = story.kafka.proxy.hold(gate(PRODUCE, 2, Side::Request, &[&story.ledger(), "redrive.dead_letter"]));
    story.create_replay("killed", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    held.reached().await;
    story.operator.stop();
    let _second = Operator::start("takeover-stopped", &[]).await;
    let (reason, status) = story.finished("killed").await;
    assert_eq!(reason, "Interrupted", "{}", message(&status));
    held.release();
    story.operator.cont();
    let metrics = || async { story.operator.get("/metrics").await.unwrap_or_default() };
    until("the first operator to step down", metrics, |page: &String| page.contains("redrive_leader 0")).await;
    story.is_told_truly("killed", &status).await;
    finish_the_rest(&story, &status).await;
}

#[tokio::test]
async fn graceful_shutdown_hands_over_without_interruption() {
    let story = Story::with_dead_letters("takeover-graceful", 60).await;
    story.start_consumer(accept()).await;
    story.create_replay("resumed", json!({"action": "Replay", "messagesPerSecond": 10})).await;
    story.until_sent("resumed", 10).await;
    story.operator.terminate();
    story.operator.ended().await;
    let _second = Operator::start("takeover-graceful", &[]).await;
    story.patch_replay("resumed", json!({"messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("resumed").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(story.replayed("takeover-graceful", "resumed", "read_uncommitted").await.len(), 60);
}

#[tokio::test]
async fn next_owner_keeps_target_of_a_deleted_preview() {
    let (name, target) = ("takeover-quoted", "takeover-quoted-scratch");
    let story = Story::with_dead_letters(name, 20).await;
    story.clients.create_topic(target, 1, json!({})).await;
    story.create_replay("previewed", json!({"strategy": "AllAtOnce", "target": {"topic": target}})).await;
    let token = story.previewed("previewed").await.token;
    let spec = json!({
        "action": "Replay", "previewToken": token, "strategy": "AllAtOnce", "messagesPerSecond": 5, "onInterruption": "Resume",
    });
    story.create_replay("quoting", spec).await;
    story.until_sent("quoting", 2).await;
    story.replays().delete("previewed", &Default::default()).await.expect("the delete is accepted");
    story.operator.kill();
    story.operator.ended().await;
    let _second = Operator::start(name, &[]).await;
    story.patch_replay("quoting", json!({"messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("quoting").await;
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!((progress.sent + progress.uncertain, progress.remaining), (20, 0), "{reason}: {}", message(&status));
    assert!(story.replayed(name, "quoting", "read_uncommitted").await.is_empty(), "nothing goes to the source");
    assert_eq!(story.replayed(target, "quoting", "read_committed").await.len() as i64, progress.sent);
}

#[tokio::test]
async fn settled_messages_stay_settled_after_retention() {
    let name = "takeover-aged";
    let story = Story::begin(name).await.and_dead_letters(60, json!({"copyRecords": true})).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 10, "onInterruption": "Resume"})).await;
    story.until_sent("slow", 12).await;
    story.patch_replay("slow", json!({"suspend": true})).await;
    // Everything is also settled between two steps, but only a suspended replay is sure to send no further batch.
    until_reason(&story, "slow", "Suspended").await;
    // Reads the numbers of sent and settled batches from the ledger.
    let ledger = || async {
        let entries = story.clients.read(&story.ledger(), "read_committed").await;
        let entries: Vec<Value> =
            entries.iter().filter_map(|entry| serde_json::from_slice(entry.value.as_ref()?).ok()).collect();
        let settled = entries.iter().filter_map(|entry| entry["entry"]["settled"]["slices"].as_u64()).max();
        (entries.iter().filter(|entry| entry["kind"] == "outcome").count() as u64, settled)
    };
    until("every batch to settle in the ledger", ledger, |(batches, settled)| *settled == Some(*batches)).await;
    story.operator.kill();
    story.operator.ended().await;
    let offsets = story.clients.ask("offsets", json!({"topic": name})).await;
    for partition in 0..2 {
        let end = &offsets[partition.to_string()]["end"];
        story.clients.ask("deleteRecords", json!({"topic": name, "partition": partition, "before": end})).await;
    }
    let _second = Operator::start(name, &[]).await;
    story.patch_replay("slow", json!({"suspend": false, "messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!((progress.sent, progress.settled, progress.expired), (60, 60, 0));
}

/// Starts a resumable replay named `slow` and kills the operator after its first few messages.
async fn kill_mid_run(story: &Story) {
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 5, "onInterruption": "Resume"})).await;
    story.until_sent("slow", 2).await;
    story.operator.kill();
    story.operator.ended().await;
}

/// The group's dead-letter topic is unset while no operator runs. The next operator restores it before it reconciles the
/// replay.
#[tokio::test]
async fn failures_with_dead_lettering_off_do_not_settle() {
    let name = "takeover-dropped";
    let story = Story::with_dead_letters(name, 20).await;
    story.start_consumer(json!({"default": "HOLD"})).await;
    let canary = json!({"initialStepSize": 20, "stepTimeoutSeconds": 6});
    let spec = json!({"action": "Replay", "canary": canary, "messagesPerSecond": 1000, "onInterruption": "Resume"});
    story.create_replay("all", spec).await;
    story.until_sent("all", 20).await;
    story.operator.kill();
    story.operator.ended().await;
    let unset = json!({"resource": "GROUP", "name": name, "delete": ["errors.deadletterqueue.topic.name"]});
    story.clients.ask("alterConfigs", unset).await;
    story.clients.change_rules(name, reject()).await;
    let offsets = || story.clients.ask("shareOffsets", json!({"group": name}));
    let is_caught_up = |offsets: &Value| {
        offsets.as_array().is_some_and(|partitions| {
            !partitions.is_empty() && partitions.iter().all(|partition| partition["lag"] == 0)
        })
    };
    until("every message to be rejected", offsets, is_caught_up).await;
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("all").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(message(&status).contains("DeadLettersDropped"), "{}", message(&status));
    assert_eq!(status.progress.map(|progress| (progress.sent, progress.settled)), Some((20, 0)));
    assert_eq!(story.dead_letters().await.len(), 20, "no message returned");
}

#[tokio::test]
async fn queue_recreated_for_another_group_ends_replay() {
    let name = "takeover-other";
    let story = Story::with_dead_letters(name, 40).await;
    kill_mid_run(&story).await;
    story.dlqs().delete(name, &Default::default()).await.expect("the delete is accepted");
    let gone = || async { story.dlqs().get_opt(name).await.expect("a response").is_none() };
    until("the ShareGroupDLQ to be deleted", gone, |gone| *gone).await;
    story.apply_dlq(json!({"groupId": "takeover-other-group", "topic": {"name": story.dead_letter_topic()}})).await;
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "DLQGone", "{}", message(&status));
}

#[tokio::test]
async fn replay_waits_while_queue_points_at_another_cluster() {
    let name = "takeover-elsewhere";
    let other = spare_broker().await;
    let story = Story::with_dead_letters(name, 20).await;
    kill_mid_run(&story).await;
    story.apply_dlq(json!({"kafka": {"bootstrapServers": other.direct()}})).await;
    let _second = Operator::start(name, &[]).await;
    let is_reported = |status: &DLQReplayStatus| message(status).contains("leads to Kafka cluster");
    let waiting = story.until_replay("slow", "the cluster mismatch to be reported", is_reported).await;
    assert_eq!(waiting.status.and_then(|status| status.completion_time), None, "the replay has not finished");
    story.apply_dlq(json!({})).await;
    let (reason, status) = story.finished("slow").await;
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!((progress.sent + progress.uncertain, progress.remaining), (20, 0), "{reason}: {}", message(&status));
    story.is_told_truly("slow", &status).await;
}

#[tokio::test]
async fn cancel_works_without_kafka_credentials() {
    let name = "takeover-unconnected";
    let story = Story::with_dead_letters(name, 20).await;
    kill_mid_run(&story).await;
    story.apply_dlq(json!({"kafka": {"sasl": {"mechanism": "PLAIN", "secret": {"name": "gone"}}}})).await;
    let _second = Operator::start(name, &[]).await;
    until_reason(&story, "slow", "WaitingForDLQ").await;
    story.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    story.apply_dlq(json!({})).await;
    let is_resolved = |status: &DLQReplayStatus| status.sent_truncated.is_some();
    story.until_replay("slow", "the list of sent messages", is_resolved).await;
}

#[tokio::test]
async fn deleted_queue_ends_replay() {
    let name = "takeover-gone";
    let story = Story::with_dead_letters(name, 40).await;
    kill_mid_run(&story).await;
    story.dlqs().delete(name, &Default::default()).await.expect("the delete is accepted");
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "DLQGone", "{}", message(&status));
    assert!(status.steps.last().is_some_and(|step| step.verdict.is_some()), "{:?}", status.steps);
}

#[tokio::test]
async fn next_owner_resolves_doubt_left_by_a_cancel() {
    let name = "takeover-doubt";
    let kafka = Kafka::own(Options::default()).await;
    let story = Story::with_dead_letters_on(kafka, name, 40).await;
    story.start_consumer(accept()).await;
    let contains = vec![story.ledger(), "redrive.dead_letter".into()];
    let held = kafka.proxy.hold(Gate { api: PRODUCE, contains, nth: 1, side: Side::Request });
    story.create_replay("slow", json!({"action": "Replay"})).await;
    held.reached().await;
    kafka.proxy.freeze();
    story.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!((reason.as_str(), status.in_doubt.is_empty()), ("Cancelled", false), "{}", message(&status));
    story.operator.kill();
    story.operator.ended().await;
    kafka.proxy.thaw();
    held.release();
    let _second = Operator::start(name, &[]).await;
    let replay = story.until_replay("slow", "no messages in doubt", |status| status.in_doubt.is_empty()).await;
    let status = replay.status.expect("a status");
    assert_eq!(crate::support::reason(&status), "Cancelled", "{}", message(&status));
    let sent = story.replayed(name, "slow", "read_committed").await.len();
    let progress = status.progress.clone().expect("progress");
    assert_eq!(progress.sent as usize, sent, "{}", message(&status));
    assert_eq!(progress.sent + progress.uncertain + progress.remaining, 40);
}

#[tokio::test]
async fn cancel_works_when_next_owner_cannot_reach_kafka() {
    let name = "takeover-silent";
    let kafka = Kafka::own(Options::default()).await;
    let story = Story::with_dead_letters_on(kafka, name, 40).await;
    kill_mid_run(&story).await;
    kafka.proxy.freeze();
    let second = Operator::start(name, &[]).await;
    until("the second operator to lead", || second.leads(), |leads| *leads).await;
    story.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    kafka.proxy.thaw();
    let sent = story.replayed(name, "slow", "read_uncommitted").await.len();
    // Records of an aborted batch count as uncertain.
    let is_resolved = |status: &DLQReplayStatus| {
        let appended = status.progress.as_ref().map_or(0, |progress| progress.sent + progress.uncertain);
        status.sent_truncated.is_some() && appended == sent as i64
    };
    story.until_replay("slow", "the list of sent messages", is_resolved).await;
    story.create_replay("rest", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("rest").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(story.replayed(name, "rest", "read_uncommitted").await.len(), 40 - sent, "no duplicates");
}

#[tokio::test]
async fn owner_continues_after_regaining_its_lease() {
    let name = "takeover-same";
    let story = Story::with_dead_letters(name, 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("on", json!({"action": "Replay", "messagesPerSecond": 1})).await;
    story.until_sent("on", 2).await;
    story.operator.api.freeze();
    until("the operator to step down", || story.operator.leads(), |leads| !leads).await;
    story.operator.api.thaw();
    story.patch_replay("on", json!({"messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("on").await;
    let progress = status.progress.clone().unwrap_or_default();
    // Only the batch that was in flight when the lease was lost can be uncertain.
    assert!(["AllSettled", "Unsettled"].contains(&reason.as_str()), "{reason}: {}", message(&status));
    assert_eq!((progress.sent + progress.uncertain, progress.remaining), (40, 0), "{reason}: {}", message(&status));
    story.is_told_truly("on", &status).await;
}
