//! The operator is killed in the middle of a replay, at the worst moments, and another takes over.
//!
//! What reached the target is counted by an independent consumer: readers with read_committed must find exactly what is
//! listed as sent, readers with read_uncommitted exactly that and what is listed as uncertain, and nothing twice.

use crate::queue::spare_broker;
use crate::support::proxy::{END_TXN, Gate, PRODUCE, Side};
use crate::support::{Kafka, Operator, Options, Story, accept, letters, message, reject, until};
use redrive::api::DLQReplayStatus;
use serde_json::{Value, json};

/// When what was held of a killed operator arrives after all.
#[derive(PartialEq)]
enum Arrives {
    /// Before another has taken over.
    Early,
    /// When another has already found out what was sent: too late to change it.
    Late,
    /// While the operator still runs, but can't reach the API server any more.
    Alive,
}

/// Kills the operator once `gate` is reached; a second one takes over, and a new DLQReplay sends exactly the rest.
async fn kill_at(name: &str, gate: impl FnOnce(&Story) -> Gate, arrives: Arrives) -> DLQReplayStatus {
    let story = Story::with_one_partition(name, 60).await;
    // Without a consumer the first step does not end, so that an operator that is only cut off does not finish.
    if arrives != Arrives::Alive {
        story.start_consumer(accept()).await;
    }
    let held = story.kafka.proxy.hold(gate(&story));
    story.create_replay("cut", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    held.reached().await;
    if arrives == Arrives::Alive {
        story.operator.api.freeze();
        held.release();
        // The ledger has the slice when read_committed readers see it.
        let see = || story.replayed(&story.name, "cut", "read_committed");
        crate::support::until("the committed slice", see, |seen| !seen.is_empty()).await;
    }
    story.operator.kill();
    story.operator.ended().await;
    match arrives {
        Arrives::Early => held.release(),
        Arrives::Late => {}
        Arrives::Alive => story.start_consumer(accept()).await,
    }
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("cut").await;
    assert_eq!(reason, "Interrupted", "{}", message(&status));
    assert!(
        message(&status).contains("the operator process") && message(&status).contains("of the lease"),
        "{}",
        message(&status)
    );
    held.release();
    story.is_told_truly("cut", &status).await;
    steps_are_those_of_the_ledger(&status);
    finish_the_rest(&story, &status).await;
    status
}

/// What is told of the steps is what was sent, not what the lost owner had told last.
fn steps_are_those_of_the_ledger(status: &DLQReplayStatus) {
    let progress = status.progress.clone().unwrap_or_default();
    let sent: i64 = status.steps.iter().map(|step| step.sent).sum();
    assert_eq!(sent, progress.sent, "{:?}", status.steps);
    assert!(status.steps.iter().all(|step| step.settled <= step.sent && step.verdict.is_some()), "{:?}", status.steps);
}

/// With `onInterruption: Resume`: the owner is killed at `gate`, and the next one goes on by itself.
async fn resumed_at(name: &str, gate: impl FnOnce(&Story) -> Gate, spec: serde_json::Value) -> DLQReplayStatus {
    let story = Story::with_one_partition(name, 60).await;
    story.start_consumer(accept()).await;
    let held = story.kafka.proxy.hold(gate(&story));
    story.create_replay("goes-on", spec).await;
    held.reached().await;
    story.operator.kill();
    story.operator.ended().await;
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("goes-on").await;
    held.release();
    let told = status.progress.clone().unwrap_or_default();
    let expected = if told.uncertain > 0 { "Unsettled" } else { "AllSettled" };
    assert_eq!(reason, expected, "{}", message(&status));
    assert_eq!((told.sent + told.uncertain, told.settled, told.remaining), (60, told.sent, 0), "{}", message(&status));
    story.is_told_truly("goes-on", &status).await;
    status
}

fn resume() -> serde_json::Value {
    json!({"action": "Replay", "messagesPerSecond": 1000, "onInterruption": "Resume"})
}

#[tokio::test]
async fn a_resumed_replay_goes_on_and_does_not_send_what_is_uncertain() {
    let at = |story: &Story| gate(PRODUCE, 2, Side::Answer, vec![story.ledger(), "redrive.dead_letter".into()]);
    let status = resumed_at("takeover-resumed", at, resume()).await;
    assert!(!status.uncertain.is_empty());
}

#[tokio::test]
async fn a_resumed_replay_goes_on_after_a_commit_whose_answer_was_lost() {
    // Claim, start, intent, slice, intent: the sixth is the second slice.
    let at = |story: &Story| gate(END_TXN, 6, Side::Answer, vec![story.ledger()]);
    let status = resumed_at("takeover-answer", at, resume()).await;
    assert!(status.uncertain.is_empty());
}

#[tokio::test]
async fn all_at_once_goes_on_in_its_one_step() {
    let at = |story: &Story| gate(PRODUCE, 2, Side::Request, vec![story.ledger(), "redrive.dead_letter".into()]);
    let spec = json!({
        "action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 40, "onInterruption": "Resume",
    });
    let status = resumed_at("takeover-once", at, spec).await;
    assert_eq!(status.steps.len(), 1, "{:?}", status.steps);
}

#[tokio::test]
async fn a_paused_replay_stays_paused_under_the_next_owner_and_a_cancelled_one_ends() {
    let story = Story::with_dead_letters("takeover-paused", 60).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 5})).await;
    story.until_replay("slow", "something sent", |status| status.progress.as_ref().is_some_and(|p| p.sent >= 2)).await;
    story.patch_replay("slow", json!({"suspend": true})).await;
    story.until_replay("slow", "a pause", |status| crate::support::reason(status) == "Suspended").await;
    story.operator.kill();
    story.operator.ended().await;
    let second = Operator::start("takeover-paused", &[]).await;
    let taken_over = |status: &DLQReplayStatus| {
        let others =
            status.owner.as_ref().is_some_and(|owner| !message(status).is_empty() && !owner.identity.is_empty());
        others && crate::support::reason(status) == "Suspended" && message(status).contains("step")
    };
    story.until_replay("slow", "a pause under the next owner", taken_over).await;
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
    assert_eq!(all, expected, "each message once, in one of the two");
    let rest = story.replayed(&story.name, "rest", "read_uncommitted").await;
    assert_eq!(rest, letters(&dlq, &[&status.sent]));
}

fn gate(api: i16, nth: u32, side: Side, contains: Vec<String>) -> Gate {
    Gate { api, contains, nth, side }
}

#[tokio::test]
async fn an_owner_killed_before_an_acknowledgement_is_told_as_interrupted_with_the_sent_messages_listed() {
    // Appended to the target, not acknowledged: nothing is sent, the slice is uncertain.
    let at = |story: &Story| gate(PRODUCE, 1, Side::Answer, vec![story.ledger(), "redrive.dead_letter".into()]);
    let status = kill_at("takeover-unacked", at, Arrives::Early).await;
    assert_eq!(letters("", &[&status.sent]).len(), 0);
    assert!(!status.uncertain.is_empty());
}

#[tokio::test]
async fn an_owner_killed_after_the_acknowledgement_and_before_the_ledger_is_told_as_interrupted_with_the_sent_messages_listed()
 {
    let at = |story: &Story| gate(PRODUCE, 1, Side::Request, vec![story.ledger(), "\"kind\":\"outcome\"".into()]);
    let status = kill_at("takeover-unledgered", at, Arrives::Late).await;
    assert_eq!(letters("", &[&status.sent]).len(), 0);
    assert!(!status.uncertain.is_empty());
}

#[tokio::test]
async fn an_owner_killed_before_the_commit_is_told_as_interrupted_with_the_sent_messages_listed() {
    // Claim, start and intent are transactions of their own; the fourth is the first slice.
    let at = |story: &Story| gate(END_TXN, 4, Side::Request, vec![story.ledger()]);
    let status = kill_at("takeover-uncommitted", at, Arrives::Late).await;
    assert_eq!(letters("", &[&status.sent]).len(), 0);
}

#[tokio::test]
async fn an_owner_killed_with_the_answer_of_the_commit_on_its_way_is_told_as_interrupted_with_the_sent_messages_listed()
{
    let at = |story: &Story| gate(END_TXN, 4, Side::Answer, vec![story.ledger()]);
    let status = kill_at("takeover-committed", at, Arrives::Early).await;
    assert_eq!(letters("", &[&status.sent]).len(), 10, "committed is sent, whoever heard of it");
}

#[tokio::test]
async fn an_owner_killed_after_the_ledger_and_before_the_status_is_told_as_interrupted_with_the_sent_messages_listed() {
    let at = |story: &Story| gate(END_TXN, 4, Side::Answer, vec![story.ledger()]);
    let status = kill_at("takeover-unreported", at, Arrives::Alive).await;
    assert!(letters("", &[&status.sent]).len() >= 10);
}

#[tokio::test]
async fn a_stopped_leader_that_wakes_up_sends_nothing_more() {
    let story = Story::with_one_partition("takeover-stopped", 60).await;
    story.start_consumer(accept()).await;
    let held =
        story.kafka.proxy.hold(gate(PRODUCE, 2, Side::Request, vec![story.ledger(), "redrive.dead_letter".into()]));
    story.create_replay("cut", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    held.reached().await;
    story.operator.stop();
    let _second = Operator::start("takeover-stopped", &[]).await;
    let (reason, status) = story.finished("cut").await;
    assert_eq!(reason, "Interrupted", "{}", message(&status));
    held.release();
    story.operator.cont();
    let metrics = || async { story.operator.get("/metrics").await.unwrap_or_default() };
    crate::support::until("that it knows it leads no more", metrics, |page: &String| page.contains("redrive_leader 0"))
        .await;
    story.is_told_truly("cut", &status).await;
    finish_the_rest(&story, &status).await;
}

#[tokio::test]
async fn a_graceful_end_hands_over_and_is_no_interruption() {
    let story = Story::with_dead_letters("takeover-graceful", 60).await;
    story.start_consumer(accept()).await;
    story.create_replay("goes-on", json!({"action": "Replay", "messagesPerSecond": 10})).await;
    story
        .until_replay("goes-on", "something sent", |status| status.progress.as_ref().is_some_and(|p| p.sent >= 10))
        .await;
    story.operator.terminate();
    story.operator.ended().await;
    let _second = Operator::start("takeover-graceful", &[]).await;
    story.patch_replay("goes-on", json!({"messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("goes-on").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(story.replayed("takeover-graceful", "goes-on", "read_uncommitted").await.len(), 60);
}

#[tokio::test]
async fn the_next_owner_sends_to_the_target_of_a_quoted_preview_though_its_object_is_gone() {
    let (name, target) = ("takeover-quoted", "takeover-quoted-scratch");
    let story = Story::with_dead_letters(name, 20).await;
    story.clients.create_topic(target, 1, json!({})).await;
    story.create_replay("looked", json!({"strategy": "AllAtOnce", "target": {"topic": target}})).await;
    let token = story.previewed("looked").await.token;
    let spec = json!({
        "action": "Replay", "previewToken": token, "strategy": "AllAtOnce", "messagesPerSecond": 5, "onInterruption": "Resume",
    });
    story.create_replay("quoting", spec).await;
    story.until_sent("quoting", 2).await;
    story.replays().delete("looked", &Default::default()).await.expect("deleted");
    story.operator.kill();
    story.operator.ended().await;
    let _second = Operator::start(name, &[]).await;
    story.patch_replay("quoting", json!({"messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("quoting").await;
    let told = status.progress.clone().unwrap_or_default();
    assert_eq!((told.sent + told.uncertain, told.remaining), (20, 0), "{reason}: {}", message(&status));
    assert!(story.replayed(name, "quoting", "read_uncommitted").await.is_empty(), "nothing goes to the source");
    assert_eq!(story.replayed(target, "quoting", "read_committed").await.len() as i64, told.sent);
}

#[tokio::test]
async fn what_was_settled_stays_so_for_the_next_owner_though_retention_has_taken_it() {
    let name = "takeover-aged";
    let story = Story::begin(name).await.and_dead_letters(60, json!({"copyRecords": true})).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 10, "onInterruption": "Resume"})).await;
    story.until_sent("slow", 12).await;
    story.patch_replay("slow", json!({"suspend": true})).await;
    // Between two steps all is settled too, but a slice may follow.
    story.until_replay("slow", "a pause", |status| crate::support::reason(status) == "Suspended").await;
    // How many slices were sent, and how many of them are settled.
    let ledger = || async {
        let entries = story.clients.read(&story.ledger(), "read_committed").await;
        let entries: Vec<Value> =
            entries.iter().filter_map(|entry| serde_json::from_slice(entry.value.as_ref()?).ok()).collect();
        let settled = entries.iter().filter_map(|entry| entry["entry"]["settled"]["slices"].as_u64()).max();
        (entries.iter().filter(|entry| entry["kind"] == "outcome").count() as u64, settled)
    };
    until("that all is settled, in the ledger", ledger, |(slices, settled)| *settled == Some(*slices)).await;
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
    let told = status.progress.clone().unwrap_or_default();
    assert_eq!((told.sent, told.settled, told.expired), (60, 60, 0));
}

/// The operator is killed when the replay `slow` has sent some of its messages, which the next one is to go on with.
async fn kill_in_mid_run(story: &Story) {
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 5, "onInterruption": "Resume"})).await;
    story.until_sent("slow", 2).await;
    story.operator.kill();
    story.operator.ended().await;
}

/// The group's dead-letter topic is unset while no operator runs, and put back by the next one before it looks at the replay.
#[tokio::test]
async fn what_failed_while_its_dead_letters_were_dropped_does_not_count_as_settled() {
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
    let is_done = |offsets: &Value| offsets.as_array().is_some_and(|all| all.iter().all(|one| one["lag"] == 0));
    until("that all is rejected", offsets, is_done).await;
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("all").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(message(&status).contains("DeadLettersDropped"), "{}", message(&status));
    assert_eq!(status.progress.map(|progress| (progress.sent, progress.settled)), Some((20, 0)));
    assert_eq!(story.dead_letters().await.len(), 20, "none came back");
}

#[tokio::test]
async fn under_a_share_group_dlq_of_another_group_the_next_owner_ends_a_replay() {
    let name = "takeover-other";
    let story = Story::with_dead_letters(name, 40).await;
    kill_in_mid_run(&story).await;
    story.dlqs().delete(name, &Default::default()).await.expect("taken");
    let gone = || async { story.dlqs().get_opt(name).await.expect("an answer").is_none() };
    until("that it is gone", gone, |gone| *gone).await;
    story.apply_dlq(json!({"groupId": "takeover-other-group", "topic": {"name": story.dead_letter_topic()}})).await;
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "DLQGone", "{}", message(&status));
}

#[tokio::test]
async fn a_replay_whose_connection_leads_to_another_cluster_goes_on_once_it_leads_back() {
    let (name, other) = ("takeover-elsewhere", spare_broker().await);
    let story = Story::with_dead_letters(name, 20).await;
    kill_in_mid_run(&story).await;
    story.apply_dlq(json!({"kafka": {"bootstrapServers": other.direct()}})).await;
    let _second = Operator::start(name, &[]).await;
    let is_told = |status: &DLQReplayStatus| message(status).contains("leads to Kafka cluster");
    let waiting = story.until_replay("slow", "that it is another cluster", is_told).await;
    assert_eq!(waiting.status.and_then(|status| status.completion_time), None, "it has not ended");
    story.apply_dlq(json!({})).await;
    let (reason, status) = story.finished("slow").await;
    let told = status.progress.clone().unwrap_or_default();
    assert_eq!((told.sent + told.uncertain, told.remaining), (20, 0), "{reason}: {}", message(&status));
    story.is_told_truly("slow", &status).await;
}

#[tokio::test]
async fn a_cancel_is_answered_though_there_is_no_connection_any_more() {
    let name = "takeover-unconnected";
    let story = Story::with_dead_letters(name, 20).await;
    kill_in_mid_run(&story).await;
    story.apply_dlq(json!({"kafka": {"sasl": {"mechanism": "PLAIN", "secret": {"name": "gone"}}}})).await;
    let _second = Operator::start(name, &[]).await;
    let waits = |status: &DLQReplayStatus| crate::support::reason(status) == "WaitingForDLQ";
    story.until_replay("slow", "that it waits", waits).await;
    story.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    story.apply_dlq(json!({})).await;
    let is_known = |status: &DLQReplayStatus| status.sent_truncated.is_some();
    story.until_replay("slow", "that it is known what was sent", is_known).await;
}

#[tokio::test]
async fn without_its_share_group_dlq_the_next_owner_ends_a_replay() {
    let name = "takeover-gone";
    let story = Story::with_dead_letters(name, 40).await;
    kill_in_mid_run(&story).await;
    story.dlqs().delete(name, &Default::default()).await.expect("taken");
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "DLQGone", "{}", message(&status));
    assert!(status.steps.last().is_some_and(|step| step.verdict.is_some()), "{:?}", status.steps);
}

#[tokio::test]
async fn what_was_in_doubt_at_a_cancel_is_found_out_by_the_next_owner() {
    let (name, kafka) = ("takeover-doubt", Kafka::own(Options::default()).await);
    let story = Story::with_dead_letters_on(kafka, name, 40).await;
    story.start_consumer(accept()).await;
    let contains = vec![story.ledger(), "redrive.dead_letter".into()];
    let held = kafka.proxy.hold(Gate { api: PRODUCE, contains, nth: 1, side: Side::Request });
    story.create_replay("slow", json!({"action": "Replay"})).await;
    held.reached().await;
    kafka.proxy.freeze();
    story.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, told) = story.finished("slow").await;
    assert_eq!((reason.as_str(), told.in_doubt.is_empty()), ("Cancelled", false), "{}", message(&told));
    story.operator.kill();
    story.operator.ended().await;
    kafka.proxy.thaw();
    held.release();
    let _second = Operator::start(name, &[]).await;
    let known = story.until_replay("slow", "that nothing is in doubt", |status| status.in_doubt.is_empty()).await;
    let status = known.status.expect("a status");
    assert_eq!(crate::support::reason(&status), "Cancelled", "{}", message(&status));
    let sent = story.replayed(name, "slow", "read_committed").await.len();
    let progress = status.progress.clone().expect("figures");
    assert_eq!(progress.sent as usize, sent, "{}", message(&status));
    assert_eq!(progress.sent + progress.uncertain + progress.remaining, 40);
}

#[tokio::test]
async fn a_cancel_is_answered_though_kafka_is_silent_since_another_took_over() {
    let name = "takeover-silent";
    let kafka = Kafka::own(Options::default()).await;
    let story = Story::with_dead_letters_on(kafka, name, 40).await;
    kill_in_mid_run(&story).await;
    kafka.proxy.freeze();
    let second = Operator::start(name, &[]).await;
    until("that it leads", || second.leads(), |leads| *leads).await;
    story.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    kafka.proxy.thaw();
    let sent = story.replayed(name, "slow", "read_uncommitted").await.len();
    // What an aborted slice had brought there counts as uncertain.
    let is_known = |status: &DLQReplayStatus| {
        let told = status.progress.as_ref().map_or(0, |progress| progress.sent + progress.uncertain);
        status.sent_truncated.is_some() && told == sent as i64
    };
    story.until_replay("slow", "that it is known what was sent", is_known).await;
    story.create_replay("rest", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("rest").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(story.replayed(name, "rest", "read_uncommitted").await.len(), 40 - sent, "each once");
}

#[tokio::test]
async fn an_owner_that_loses_its_lease_and_has_it_again_goes_on() {
    let name = "takeover-same";
    let story = Story::with_dead_letters(name, 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("on", json!({"action": "Replay", "messagesPerSecond": 1})).await;
    story.until_sent("on", 2).await;
    story.operator.api.freeze();
    until("that it leads no more", || async { story.operator.leads().await }, |leads| !leads).await;
    story.operator.api.thaw();
    story.patch_replay("on", json!({"messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("on").await;
    let told = status.progress.clone().unwrap_or_default();
    // At most what was on its way when the lease was lost is uncertain.
    assert!(["AllSettled", "Unsettled"].contains(&reason.as_str()), "{reason}: {}", message(&status));
    assert_eq!((told.sent + told.uncertain, told.remaining), (40, 0), "{reason}: {}", message(&status));
    story.is_told_truly("on", &status).await;
}
