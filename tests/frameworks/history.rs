//! Topics and groups that others have acted on: scripts, restarts, expired offsets and recreated
//! objects.

use super::handmade::{
    RECOVERER, commit, fail_records, replayed, spring_dead_letter, start_consumer, until_joined,
    until_left, write_dead_letters,
};
use super::{assert_blockers, problem, run_query};
use crate::plugin::user::{User, assert_contains, suggested_command};
use crate::support::{Cluster, GroupScenario, base64, reason, until};
use redrive::api::dlq_query::{MessagesQuestion, RedeliveryCause, WhyAnswer, WhyQuestion};
use serde_json::{Value, json};

pub async fn until_unconfirmed(scenario: &GroupScenario, count: i64) {
    let unconfirmed = async || {
        scenario
            .queue(&scenario.base.name)
            .await
            .status?
            .backlog?
            .unconfirmed
    };
    until("the unconfirmed messages", unconfirmed, |found| {
        *found == Some(count)
    })
    .await;
}

async fn causes(scenario: &GroupScenario) -> Vec<Option<RedeliveryCause>> {
    let answer =
        run_query::<MessagesQuestion>(scenario, json!({"selection": {"unconfirmed": true}})).await;
    answer
        .messages
        .iter()
        .map(|message| message.redelivery)
        .collect()
}

async fn sent(scenario: &GroupScenario) -> Vec<String> {
    replayed(scenario)
        .await
        .into_iter()
        .map(|(value, _)| value)
        .collect()
}

/// A queue's creation time is rounded down to a second, so only then is it after what came before.
async fn until_next_second() {
    let second = async || jiff::Timestamp::now().as_second();
    let start = second().await;
    until("the next second", second, |now| *now > start).await;
}

/// Returns the dead letter of a resent `record` that failed at `offset`. Spring appends the new
/// position to the old one.
fn failed_again(name: &str, record: &Value, offset: i64) -> Value {
    let mut dead_letter = record.clone();
    let newer = spring_dead_letter(RECOVERER, name, offset, name);
    dead_letter["headers"]
        .as_array_mut()
        .expect("headers")
        .extend(newer["headers"].as_array().expect("headers").clone());
    dead_letter
}

#[tokio::test]
async fn messages_that_a_script_resent_count_once_and_can_be_skipped() {
    let name = "fw-script";
    let scenario = GroupScenario::start(name).await;
    fail_records(&scenario, RECOVERER, 214).await;
    let copies: Vec<_> = (0..107)
        .map(|offset| spring_dead_letter(RECOVERER, name, offset, name))
        .collect();
    scenario
        .base
        .clients
        .request("produce", json!({"topic": name, "records": copies}))
        .await;
    commit(
        &scenario,
        "fw-script-resender",
        &scenario.dead_letter_topic,
        107,
    )
    .await;
    let again = copies
        .iter()
        .zip(214..239)
        .map(|(copy, offset)| failed_again(name, copy, offset));
    write_dead_letters(&scenario, again.collect(), "none").await;
    commit(&scenario, name, name, 321).await;
    start_consumer(&scenario, name, name).await;
    until_next_second().await;

    let user = User::in_namespace(name).await;
    let create = format!(
        "create {name} --bootstrap-server {} --yes",
        scenario.base.kafka.proxied()
    );
    user.expect_output(
        &create,
        0,
        &["239 dead letters", "fw-script-resender", "dismiss --until"],
    )
    .await;
    scenario.until_open(214).await;
    let preview = user.run(&format!("preview {name}"), 4).await;
    assert_contains(
        &preview,
        &[
            "Blocked: 82 messages have a later copy",
            "132 messages without a copy",
        ],
    );
    let spec = json!({"selection": {"skipRepublished": true}, "strategy": "AllAtOnce"});
    let needed = scenario
        .replay("needed", spec, "AllSettled")
        .await
        .preview
        .expect("a preview");
    assert_eq!(
        ["Republished", "PredatesQueue"].map(|name| problem(&needed, name).messages),
        [82, 132]
    );
    let expected = (107..214)
        .map(|id| format!("v{id}"))
        .chain((0..25).map(|id| format!("copy of v{id}")));
    assert_eq!(sent(&scenario).await, Vec::from_iter(expected));
    let listed =
        run_query::<MessagesQuestion>(&scenario, json!({"selection": {"skipRepublished": true}}))
            .await;
    assert_eq!(listed.messages, []);
    user.expect_output(
        &format!("{} --yes", suggested_command(&preview, "dismiss")),
        0,
        &["82 of 82 dismissed"],
    )
    .await;
}

#[tokio::test]
async fn copies_prove_no_fix_and_are_not_sent_again() {
    let name = "fw-piped";
    let scenario = GroupScenario::start(name).await;
    let clients = &scenario.base.clients;
    let produce = async |records: Vec<Value>| {
        let request = json!({"topic": name, "records": records});
        clients.request("produce", request).await;
    };
    let value = |id: i64| base64(&format!("v{id}"));
    let payment =
        |id: i64| json!({"key": base64(&format!("k{id}")), "value": value(id), "partition": 0});
    let dead_letter = |id: i64| {
        let mut dead_letter = spring_dead_letter(RECOVERER, name, id, name);
        dead_letter["value"] = value(id).into();
        dead_letter
    };
    produce((0..40).map(payment).collect()).await;
    write_dead_letters(&scenario, (30..40).map(dead_letter).collect(), "none").await;
    commit(&scenario, name, name, 40).await;
    until_next_second().await;
    // A pipe between two kcats drops the keys and the headers.
    let copy = |id: i64| json!({"value": value(id), "partition": 0});
    produce((30..36).map(copy).collect()).await;
    start_consumer(&scenario, name, name).await;
    scenario.until_committed().await;
    scenario.apply_queue(json!({"gracePeriodSeconds": 0})).await;
    scenario.until_open(10).await;

    let why = || run_query::<WhyQuestion>(&scenario, json!({}));
    let looks_fixed = |answer: &WhyAnswer| answer.causes.iter().any(|cause| cause.looks_fixed());
    let answer = why().await;
    assert!(answer.causes[0].outage.is_some() && !looks_fixed(&answer));
    let user = User::in_namespace(name).await;
    let send_fixed = format!("replay {name} --fixed --yes");
    user.run(&send_fixed, 0).await;
    user.expect_output(
        &format!("replay {name} --yes"),
        4,
        &["6 messages have a later copy", "--skip-unsendable"],
    )
    .await;
    assert_eq!(sent(&scenario).await, [""; 0]);

    produce((40..70).map(payment).collect()).await;
    until("the evidence", why, looks_fixed).await;
    user.run(&send_fixed, 0).await;
    assert_eq!(sent(&scenario).await, ["v36", "v37", "v38", "v39"]);

    // Reopening a message asks for it.
    for verb in ["dismiss", "reopen"] {
        user.run(&format!("{verb} {name} --message 0@0 --yes"), 0)
            .await;
    }
    user.run(&format!("replay {name} --skip-unsendable --yes"), 0)
        .await;
    assert_eq!(sent(&scenario).await[4..], ["v30"]);
}

#[tokio::test]
async fn old_messages_are_blocked_only_if_others_read_them_and_the_source_is_gone() {
    let name = "fw-archived";
    let scenario = GroupScenario::start(name).await;
    let clients = &scenario.base.clients;
    for topic in [name, &scenario.dead_letter_topic] {
        let request = json!({"resource": "TOPIC", "name": topic, "set": {"retention.ms": "-1"}});
        clients.request("alterConfigs", request).await;
    }
    let week_ago = jiff::Timestamp::now().as_millisecond() - 7 * 86_400_000;
    let (mut originals, mut dead_letters) = (Vec::new(), Vec::new());
    for id in 0..5 {
        let mut dead_letter = spring_dead_letter(RECOVERER, name, id, name);
        dead_letter["timestamp"] = (week_ago + 1000).into();
        originals.push(json!({
            "key": dead_letter["key"], "value": dead_letter["value"], "partition": 0, "timestamp": week_ago,
        }));
        dead_letters.push(dead_letter);
    }
    let request = json!({"topic": name, "records": originals});
    clients.request("produce", request).await;
    write_dead_letters(&scenario, dead_letters, "none").await;
    commit(&scenario, name, name, 5).await;
    commit(&scenario, "fw-archiver", &scenario.dead_letter_topic, 3).await;
    start_consumer(&scenario, name, name).await;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(5).await;
    let user = User::in_namespace(name).await;
    let warning = "Warning: 1 message failed before the queue was declared";
    user.expect_output(&format!("replay {name} --limit 1 --yes"), 0, &[warning])
        .await;

    // The archiver has read two of the three whose originals are deleted.
    let request = json!({"topic": name, "partition": 0, "before": 4});
    clients.request("deleteRecords", request).await;
    let replay = format!("replay {name} --allow-inexact-copies --yes");
    let blocked = ["Blocked: 2 messages may have been resent", "fw-archiver"];
    user.expect_output(&replay, 4, &blocked).await;
    for flag in ["--skip-unsendable", "--allow PredatesQueue"] {
        user.run(&format!("{replay} {flag}"), 0).await;
    }
    let expected = [0, 3, 4, 1, 2].map(|id| format!("copy of v{id}"));
    assert_eq!(sent(&scenario).await, expected);
}

#[tokio::test]
async fn correction_is_sent_and_the_record_that_it_replaces_is_not() {
    let name = "fw-corrected";
    let scenario = GroupScenario::start(name).await;
    fail_records(&scenario, RECOVERER, 2).await;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(2).await;
    let mut correction = spring_dead_letter(RECOVERER, name, 0, name);
    correction["value"] = base64("corrected").into();
    // Another event, to which an application has forwarded the headers of the second failure.
    let mut forwarded = spring_dead_letter(RECOVERER, name, 1, name);
    forwarded["key"] = base64("another key").into();
    scenario
        .base
        .clients
        .request(
            "produce",
            json!({"topic": name, "records": [correction, forwarded]}),
        )
        .await;
    commit(&scenario, name, name, 4).await;
    write_dead_letters(
        &scenario,
        vec![
            failed_again(name, &correction, 2),
            failed_again(name, &forwarded, 3),
        ],
        "none",
    )
    .await;
    start_consumer(&scenario, name, name).await;

    until_unconfirmed(&scenario, 1).await;
    scenario.replay("all", json!({}), "AllSettled").await;
    assert_eq!(sent(&scenario).await, ["v1", "corrected", "copy of v1"]);
    assert_eq!(causes(&scenario).await, [Some(RedeliveryCause::Resent)]);
}

#[tokio::test]
async fn restart_below_a_failure_makes_it_unconfirmed() {
    let name = "fw-restarted";
    let scenario = GroupScenario::start(name).await;
    fail_records(&scenario, RECOVERER, 3).await;
    commit(&scenario, name, name, 2).await;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(3).await;
    assert_blockers(
        &scenario.preview("early", json!({})).await,
        &["NotCommitted"],
    );
    start_consumer(&scenario, name, name).await;
    scenario.until_committed().await;
    scenario.replay("later", json!({}), "AllSettled").await;
    assert_eq!(sent(&scenario).await, ["v0", "v1"]);
    assert_eq!(causes(&scenario).await, [Some(RedeliveryCause::Rewound)]);

    let log = scenario.base.operator.log();
    let rewinds: Vec<_> = log
        .lines()
        .filter(|line| line.contains("the group went back"))
        .collect();
    assert_eq!(rewinds.len(), 1, "{rewinds:#?}");
    assert_contains(rewinds[0], &[r#"topic="fw-restarted" failed_records=1 "#]);
}

#[tokio::test]
async fn automatic_replay_finds_copies_from_just_before_the_queue() {
    let name = "fw-just-before";
    let scenario = GroupScenario::start(name).await;
    fail_records(&scenario, RECOVERER, 3).await;
    // The new record has the key and value of the first message.
    scenario.base.clients.produce(name, 1, 1).await;
    start_consumer(&scenario, name, name).await;
    until_next_second().await;
    scenario
        .apply_queue(json!({"autoReplay": {"delay": "1s"}}))
        .await;
    let status = async || scenario.queue(name).await.status?.auto_replay;
    let status = until("the holds", status, |status| {
        status.as_ref().is_some_and(|status| status.held == 3)
    })
    .await;
    assert_eq!(status.expect("a status").holds[0].problem, "PredatesQueue");
    assert!(sent(&scenario).await.is_empty());

    let user = User::in_namespace(name).await;
    user.expect_output(
        &format!("preview {name}"),
        4,
        &["1 message has a later copy", "2 messages without a copy"],
    )
    .await;
    let filtered = user.run(&format!("preview {name} --contains v0"), 4).await;
    user.expect_output(
        suggested_command(&filtered, "dismiss"),
        1,
        &["1 message would be dismissed"],
    )
    .await;
    let shown = user.run(&format!("show {name}"), 0).await;
    let replayed = user
        .run(&format!("{} --yes", suggested_command(&shown, "replay")), 0)
        .await;
    assert_eq!(sent(&scenario).await, ["v1", "v2"]);
    user.expect_output(
        &format!("{} --yes", suggested_command(&replayed, "dismiss")),
        0,
        &["1 of 1 dismissed"],
    )
    .await;
}

#[tokio::test]
async fn rewind_stops_a_running_replay() {
    let name = "fw-overtaken";
    let scenario = GroupScenario::start(name).await;
    fail_records(&scenario, RECOVERER, 30).await;
    start_consumer(&scenario, name, name).await;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(30).await;
    scenario
        .create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 1}))
        .await;
    scenario.base.until_sent("slow", 1).await;
    scenario
        .base
        .patch_replay("slow", json!({"suspend": true}))
        .await;
    scenario
        .base
        .until_replay("slow", "the pause", |status| reason(status) == "Suspended")
        .await;
    scenario.until_committed().await;
    let before = sent(&scenario).await;

    scenario
        .base
        .clients
        .request("stopConsumer", json!({"name": name}))
        .await;
    until_left(&scenario, name).await;
    commit(&scenario, name, name, 0).await;
    until(
        "the rewind to be seen",
        || causes(&scenario),
        |causes| !causes.is_empty(),
    )
    .await;
    start_consumer(&scenario, name, name).await;
    scenario.until_committed().await;
    scenario
        .base
        .patch_replay("slow", json!({"suspend": false}))
        .await;
    assert_eq!(
        scenario.base.until_finished("slow").await.0,
        "SelectionChanged"
    );
    assert_eq!(sent(&scenario).await, before);
}

#[tokio::test]
async fn group_that_never_commits_past_a_failure_has_an_override() {
    let name = "fw-successes";
    let scenario = GroupScenario::start(name).await;
    fail_records(&scenario, RECOVERER, 1).await;
    commit(&scenario, name, name, 0).await;
    let stuck = json!({"name": name, "group": name, "topics": [name], "protocol": "classic", "stuck": true});
    scenario.base.clients.request("startConsumer", stuck).await;
    until_joined(&scenario, name).await;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(1).await;
    let preview = scenario.preview("blocked", json!({})).await;
    assert!(
        problem(&preview, "NotCommitted")
            .message
            .contains("spec.allowUncommitted: true")
    );
    let allowed =
        json!({"action": "Replay", "allowUncommitted": true, "canary": {"stepTimeoutSeconds": 2}});
    scenario.create_replay("allowed", allowed).await;
    scenario.base.until_finished("allowed").await;
    assert_eq!(sent(&scenario).await, ["v0"]);
}

#[tokio::test]
async fn dismissed_message_stays_closed_for_a_renamed_group() {
    let name = "fw-regrouped";
    let scenario = GroupScenario::start(name).await;
    fail_records(&scenario, "x-", 2).await;
    scenario
        .apply_named_queue(
            "old",
            json!({"format": "SpringCloudStream", "groupId": "fw-regrouped-old"}),
        )
        .await;
    scenario.until_open_in("old", 2).await;
    let dismissal =
        json!({"dlqRef": {"name": "old"}, "action": "Dismiss", "selection": {"limit": 1}});
    scenario.replay("dismiss", dismissal, "Dismissed").await;
    Cluster::shared()
        .await
        .kubectl(&["delete", "cgdlq", "old", "-n", name])
        .await
        .expect("it is deleted");

    start_consumer(&scenario, name, name).await;
    scenario
        .apply_queue(json!({"format": "SpringCloudStream", "gracePeriodSeconds": 0}))
        .await;
    scenario.until_open(1).await;
    scenario.replay("other", json!({}), "AllSettled").await;
    assert_eq!(sent(&scenario).await, ["v1"]);
}

#[tokio::test]
async fn recreated_replay_that_had_selected_nothing_sends_nothing() {
    let name = "fw-synced";
    let scenario = GroupScenario::start(name).await;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(0).await;
    scenario
        .replay("from-git", json!({}), "NothingSelected")
        .await;
    Cluster::shared()
        .await
        .kubectl(&["delete", "dlqreplay", "from-git", "-n", name])
        .await
        .expect("it is deleted");
    fail_records(&scenario, RECOVERER, 2).await;
    start_consumer(&scenario, name, name).await;
    scenario.until_open(2).await;
    scenario
        .replay("from-git", json!({}), "AlreadyReplayed")
        .await;
    assert_eq!(replayed(&scenario).await, []);
}

#[tokio::test]
async fn null_copy_is_announced_as_a_tombstone() {
    let name = "fw-null-copy";
    let scenario = GroupScenario::start(name).await;
    scenario.base.clients.produce(name, 1, 1).await;
    let mut dead_letter = spring_dead_letter(RECOVERER, name, 0, name);
    dead_letter["value"] = Value::Null;
    write_dead_letters(&scenario, vec![dead_letter], "none").await;
    commit(&scenario, name, name, 1).await;
    scenario
        .base
        .clients
        .request(
            "deleteRecords",
            json!({"topic": name, "partition": 0, "before": 1}),
        )
        .await;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(1).await;
    let preview = scenario
        .preview("copy", json!({"allowInexactCopies": true}))
        .await;
    assert_eq!(problem(&preview, "Tombstones").messages, 1);
}
