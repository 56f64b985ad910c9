//! What a DLQReplay selects, when its token stops matching, and which specs it rejects.

use crate::support::{
    LONG_JOB_TIMEOUT, Scenario, accept, base64, forged_dead_letter, message, reason, reject, until,
};
use redrive::api::{Preview, ProblemKind};
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub(super) async fn preview(scenario: &Scenario, name: &str, spec: Value) -> Preview {
    scenario.create_replay(name, spec).await;
    scenario.until_previewed(name).await
}

#[tokio::test]
async fn selects_by_key_header_cause_offset_and_limit() {
    let scenario = Scenario::with_dead_letters("selection-parts", 8).await;
    let header = |id: &str| json!([{"name": "app.id", "value": id}]);
    let cases = [
        ("keys", json!({"keys": ["k1", "k3", "none"]}), 2),
        ("header", json!({"headers": header("id-2")}), 1),
        (
            "no-header",
            json!({"headers": [{"name": "app.null", "value": ""}]}),
            0,
        ),
        (
            "key-and-header",
            json!({"keys": ["k1"], "headers": header("id-2")}),
            0,
        ),
        ("causes", json!({"causes": ["DeliveryLimit"]}), 0),
        ("text", json!({"messageContains": "rejected by"}), 8),
        ("partition", json!({"sourcePartitions": [1]}), 4),
        ("topic", json!({"sourceTopics": ["another"]}), 0),
        ("limit", json!({"limit": 3}), 3),
        (
            "past",
            json!({"deadLettered": {"until": "2020-01-01T00:00:00Z"}}),
            0,
        ),
        (
            "ranges",
            json!({"offsets": [{"partition": 0, "ranges": "0-9"}], "excludeOffsets": [{"partition": 0, "ranges": "1,3"}]}),
            6,
        ),
    ];
    for (name, selection, expected) in cases {
        let preview = preview(&scenario, name, json!({"selection": selection})).await;
        assert_eq!(
            preview.messages, expected,
            "{selection}: {}",
            preview.summary
        );
    }
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "run",
            json!({"action": "Replay", "selection": {"keys": ["k1", "k3"]}}),
        )
        .await;
    let (reason, status) = scenario.until_finished("run").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let records = scenario
        .clients
        .read("selection-parts", "read_committed")
        .await;
    let replayed = records
        .iter()
        .filter(|record| record.header("redrive.replay").is_some());
    let mut keys: Vec<_> = replayed
        .map(|record| record.key.clone().unwrap_or_default())
        .collect();
    keys.sort();
    assert_eq!(keys, [b"k1", b"k3"]);
}

#[tokio::test]
async fn excluding_any_duplicate_dead_letter_excludes_the_message() {
    let name = "selection-double";
    let scenario = Scenario::with_dead_letters(name, 4).await;
    let first = scenario.dead_letters().await.remove(1);
    let number = |header: &str| {
        first
            .header(header)
            .and_then(|text| text.parse::<i64>().ok())
            .expect("a number")
    };
    let partition = number("__dlq.errors.partition");
    let offset = number("__dlq.errors.offset");
    let duplicate = forged_dead_letter(name, name, partition as i32, offset, json!({}));
    let sent = scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": [duplicate]}),
        )
        .await;
    let second = sent[0]["offset"].as_i64().expect("an offset");
    let without =
        |offset: i64| json!({"excludeOffsets": [{"partition": 0, "ranges": offset.to_string()}]});
    for offset in [first.offset, second] {
        let plan = preview(
            &scenario,
            &format!("without-{offset}"),
            json!({"selection": without(offset)}),
        )
        .await;
        assert_eq!(
            (plan.messages, plan.entries),
            (3, 3),
            "without {offset}: {}",
            plan.summary
        );
    }
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "run",
            json!({"action": "Replay", "selection": without(first.offset)}),
        )
        .await;
    let (reason, status) = scenario.until_finished("run").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        scenario.replayed(name, "run", "read_committed").await.len(),
        3
    );
}

#[tokio::test]
async fn retention_changes_only_selections_that_lose_dead_letters() {
    let scenario = Scenario::with_dead_letters("selection-retention", 8).await;
    scenario.start_consumer(accept()).await;
    let dlq = scenario.dead_letter_topic();
    let all = preview(&scenario, "all", json!({})).await;
    let later = json!({"selection": {"excludeOffsets": [{"partition": 0, "ranges": "0-3"}]}});
    assert_eq!(preview(&scenario, "later", later).await.messages, 4);
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": dlq, "partition": 0, "before": 3}),
        )
        .await;
    scenario.start_replay("all", json!({})).await;
    let (reason, status) = scenario.until_finished("all").await;
    assert_eq!(reason, "SelectionChanged", "{}", message(&status));
    assert!(
        message(&status).contains("showed 8 messages, but the same scan now finds 5"),
        "{}",
        message(&status)
    );
    scenario.start_replay("later", json!({})).await;
    let (reason, status) = scenario.until_finished("later").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        scenario
            .replayed("selection-retention", "later", "read_committed")
            .await
            .len(),
        4
    );

    scenario
        .create_replay(
            "stale",
            json!({"action": "Replay", "previewToken": all.token}),
        )
        .await;
    let (reason, status) = scenario.until_finished("stale").await;
    assert_eq!(reason, "SelectionChanged", "{}", message(&status));
}

#[tokio::test]
async fn token_of_replayed_messages_is_rejected() {
    let scenario = Scenario::with_dead_letters("selection-done", 4).await;
    scenario.start_consumer(accept()).await;
    let token = preview(&scenario, "plan", json!({})).await.token;
    scenario
        .create_replay("run", json!({"action": "Replay", "previewToken": token}))
        .await;
    assert_eq!(scenario.until_finished("run").await.0, "AllSettled");
    scenario
        .create_replay("again", json!({"action": "Replay", "previewToken": token}))
        .await;
    let (reason, status) = scenario.until_finished("again").await;
    assert_eq!(reason, "SelectionChanged", "{}", message(&status));
    assert!(
        message(&status).contains("replayed"),
        "{}",
        message(&status)
    );
    scenario.create_replay("rest", json!({})).await;
    let (reason, status) = scenario.until_finished("rest").await;
    assert_eq!(reason, "NothingSelected");
    assert!(
        message(&status).contains("4 dead letters whose messages were already replayed"),
        "{}",
        message(&status)
    );
}

#[tokio::test]
async fn returned_message_is_sent_once_to_another_topic() {
    let scenario = Scenario::with_dead_letters("selection-back", 6).await;
    scenario.start_consumer(reject()).await;
    scenario
        .create_replay("first", json!({"action": "Replay"}))
        .await;
    assert_eq!(scenario.until_finished("first").await.0, "MessagesReturned");
    until(
        "the returned messages",
        || scenario.dead_letters(),
        |records| records.len() == 12,
    )
    .await;

    scenario
        .clients
        .create_topic("selection-back-to", 1, json!({}))
        .await;
    let elsewhere = json!({"target": {"topic": "selection-back-to"}, "strategy": "AllAtOnce"});
    let plan = preview(&scenario, "elsewhere", elsewhere.clone()).await;
    assert_eq!((plan.messages, plan.entries), (6, 12));
    scenario
        .patch_replay(
            "elsewhere",
            json!({"action": "Replay", "previewToken": plan.token}),
        )
        .await;
    let (reason, status) = scenario.until_finished("elsewhere").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    let replayed = scenario
        .clients
        .read("selection-back-to", "read_committed")
        .await;
    let ids: BTreeSet<_> = replayed
        .iter()
        .filter_map(|record| record.header("app.id"))
        .collect();
    assert_eq!((replayed.len(), ids.len()), (6, 6));
    scenario.create_replay("again", elsewhere).await;
    assert_eq!(scenario.until_finished("again").await.0, "NothingSelected");
    // The messages are still open for their source topic.
    assert_eq!(preview(&scenario, "rest", json!({})).await.messages, 6);
}

#[tokio::test]
async fn queued_include_replayed_replay_does_not_resend() {
    let scenario = Scenario::with_dead_letters("selection-twice", 6).await;
    scenario.start_consumer(accept()).await;
    let spec =
        |rate: i32| json!({"messagesPerSecond": rate, "selection": {"includeReplayed": true}});
    preview(&scenario, "second", spec(1000)).await;
    scenario.create_replay("first", spec(2)).await;
    scenario.until_previewed("first").await;
    scenario.start_replay("first", json!({})).await;
    scenario.until_sent("first", 1).await;
    scenario
        .patch_replay("first", json!({"suspend": true}))
        .await;
    scenario.start_replay("second", json!({})).await;
    scenario
        .until_replay("second", "waiting", |status| {
            reason(status) == "WaitingForReplay"
        })
        .await;
    scenario
        .patch_replay("first", json!({"suspend": false}))
        .await;
    assert_eq!(scenario.until_finished("first").await.0, "AllSettled");
    let (reason, status) = scenario.until_finished("second").await;
    assert_eq!(reason, "SelectionChanged", "{}", message(&status));
    assert!(
        message(&status).contains("selection-twice/first has replayed"),
        "{}",
        message(&status)
    );
    assert!(
        scenario
            .replayed("selection-twice", "second", "read_uncommitted")
            .await
            .is_empty()
    );
    // A new preview shows them as replayed, so a replay based on it may send them again.
    scenario
        .create_replay(
            "third",
            json!({"action": "Replay", "selection": {"includeReplayed": true}}),
        )
        .await;
    assert_eq!(scenario.until_finished("third").await.0, "AllSettled");
}

#[tokio::test]
async fn token_stays_valid_after_a_blocking_problem_is_fixed() {
    let scenario = Scenario::with_dead_letters("selection-fix", 3).await;
    let target = json!({"target": {"topic": "selection-fixed", "groupId": "selection-testers"}});
    let plan = preview(&scenario, "plan", target).await;
    assert!(
        plan.problems
            .iter()
            .any(|problem| problem.is(ProblemKind::TargetMissing)),
        "{:?}",
        plan.problems
    );
    let status = scenario
        .until_replay("plan", "AwaitingReplay", |status| {
            reason(status) == "AwaitingReplay"
        })
        .await
        .status;
    let text = message(&status.expect("a status"));
    assert!(
        text.contains("A replay would be blocked (TargetMissing"),
        "{text}"
    );
    let clients = &scenario.clients;
    clients.create_topic("selection-fixed", 2, json!({})).await;
    let configs = json!({
        "share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": scenario.dead_letter_topic(),
    });
    clients
        .request(
            "alterConfigs",
            json!({"resource": "GROUP", "name": "selection-testers", "set": configs}),
        )
        .await;
    clients
        .start_share_consumer(
            "selection-testers",
            "selection-testers",
            "selection-fixed",
            accept(),
        )
        .await;
    scenario
        .patch_replay(
            "plan",
            json!({"action": "Replay", "previewToken": plan.token}),
        )
        .await;
    let (reason, status) = scenario.until_finished("plan").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        scenario
            .replayed("selection-fixed", "plan", "read_committed")
            .await
            .len(),
        3
    );
}

#[tokio::test]
async fn changing_allow_other_readers_refreshes_the_preview() {
    let scenario = Scenario::with_dead_letters("selection-again", 3).await;
    let reader = json!({"name": "sa-reader", "group": "selection-again-reader", "topics": ["selection-again"]});
    scenario.clients.request("startConsumer", reader).await;
    let has_other_readers = |preview: &Preview| {
        preview
            .problems
            .iter()
            .any(|problem| problem.is(ProblemKind::OtherReaders))
    };
    scenario.create_replay("plan", json!({})).await;
    scenario
        .until_replay("plan", "a preview", |status| status.preview.is_some())
        .await;
    // The reader may not have joined yet. Each change of the spec triggers another preview.
    let refresh_preview = || async {
        let rate = 1 + jiff::Timestamp::now().as_millisecond() % 1000;
        scenario
            .patch_replay("plan", json!({"messagesPerSecond": rate}))
            .await;
        scenario.until_previewed("plan").await
    };
    until("the other reader", refresh_preview, has_other_readers).await;
    scenario
        .patch_replay(
            "plan",
            json!({"allowOtherReaders": ["selection-again-reader"]}),
        )
        .await;
    scenario
        .until_replay("plan", "a preview that allows the reader", |status| {
            status
                .preview
                .as_ref()
                .is_some_and(|preview| !has_other_readers(preview))
        })
        .await;
}

#[tokio::test]
async fn reserved_targets_and_reversed_ranges_block() {
    let scenario = Scenario::with_dead_letters("selection-refused", 2).await;
    let cases = [
        (
            "dlq",
            json!({"target": {"topic": "dlq.selection-refused"}}),
            "is a dead-letter topic",
        ),
        (
            "ledger",
            json!({"target": {"topic": scenario.ledger()}}),
            "is the ledger",
        ),
        (
            "ranges",
            json!({"selection": {"offsets": [{"partition": 0, "ranges": "9-1"}]}}),
            "spec.selection.offsets",
        ),
    ];
    for (name, mut spec, expected) in cases {
        spec["action"] = json!("Replay");
        scenario.create_replay(name, spec).await;
        let (reason, status) = scenario.until_finished(name).await;
        assert_eq!(reason, "Blocked", "{name}: {}", message(&status));
        assert!(
            message(&status).contains(expected),
            "{name}: {}",
            message(&status)
        );
    }
}

#[tokio::test]
async fn token_pins_a_scattered_half_of_100_000_messages() {
    const TOTAL: usize = 100_000;
    const CHUNK: usize = 10_000;
    let name = "selection-half";
    let scenario = Scenario::with_dead_letters(name, 2).await;
    scenario
        .clients
        .create_topic("selection-half-scratch", 2, json!({}))
        .await;
    // A multiplicative hash scatters the chosen half and picks the same one in every run.
    let is_chosen = |i: usize| (i.wrapping_mul(2_654_435_761) >> 13).is_multiple_of(2);
    let dead_letter = |i: usize| {
        let mut dead_letter = forged_dead_letter(
            name,
            name,
            (i % 2) as i32,
            (1 + i / 2) as i64,
            json!({"partition": 0}),
        );
        if is_chosen(i) {
            let headers = dead_letter["headers"].as_array_mut().expect("headers");
            headers.retain(|header| header[0] != "__dlq.errors.message");
            headers.push(json!([
                "__dlq.errors.message",
                base64("of the chosen half")
            ]));
        }
        dead_letter
    };
    for start in (0..TOTAL).step_by(CHUNK) {
        scenario.clients.produce(name, CHUNK, 2).await;
        let dead_letters: Vec<Value> = (start..start + CHUNK).map(dead_letter).collect();
        scenario
            .clients
            .request(
                "produce",
                json!({"topic": scenario.dead_letter_topic(), "records": dead_letters}),
            )
            .await;
    }
    let expected = (0..TOTAL).filter(|i| is_chosen(*i)).count();
    let spec = json!({
        "selection": {"messageContains": "chosen half"},
        "target": {"topic": "selection-half-scratch"},
        "strategy": "AllAtOnce",
    });
    let plan = preview(&scenario, "plan", spec).await;
    assert_eq!(plan.messages as usize, expected, "{}", plan.summary);
    let later: Vec<Value> = (0..10).map(dead_letter).collect();
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": later}),
        )
        .await;
    let run = json!({"action": "Replay", "previewToken": plan.token, "strategy": "AllAtOnce", "messagesPerSecond": 1_000_000});
    scenario.create_replay("run", run).await;
    scenario
        .until_replay_within(LONG_JOB_TIMEOUT, "run", "the end", |status| {
            status.completion_time.is_some()
        })
        .await;
    let (reason, status) = scenario.until_finished("run").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    let sent = scenario
        .replayed("selection-half-scratch", "run", "read_committed")
        .await;
    let mut distinct = sent.clone();
    distinct.dedup();
    assert_eq!((sent.len(), distinct.len()), (expected, expected));
}
