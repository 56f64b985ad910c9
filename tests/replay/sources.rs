//! Source topics that were deleted, recreated or changed after their messages were dead-lettered.

use super::helpers::replay_spec;
use crate::query;
use crate::support::{
    ConsumedRecord, Operator, Scenario, accept, base64, forged_dead_letter, message, reject,
    resync_often, until,
};
use redrive::api::dlq_query::{Message, MessageState, MessagesQuestion};
use redrive::api::{Preview, Problem, ProblemKind, SourceStatus};
use serde_json::{Value, json};

fn problem(preview: &Preview, kind: ProblemKind) -> Problem {
    let problem = preview.problems.iter().find(|problem| problem.is(kind));
    problem
        .unwrap_or_else(|| panic!("no {kind:?} among {:?}", preview.problems))
        .clone()
}

async fn recreate_source(scenario: &Scenario) {
    scenario
        .clients
        .request("deleteTopic", json!({"topic": scenario.name}))
        .await;
    let create = || {
        scenario.clients.try_request(
            "createTopic",
            json!({"topic": scenario.name, "partitions": 2, "configs": {}}),
        )
    };
    until("the recreated topic", create, Result::is_ok)
        .await
        .expect("the topic is created");
}

/// Returns the sorted values that a replay sent to the source topic.
async fn sent_values(scenario: &Scenario, replay: &str) -> Vec<String> {
    let prefix = format!("{}/{replay}/", scenario.namespace);
    let records = scenario
        .clients
        .read(&scenario.name, "read_committed")
        .await;
    let is_replayed = |record: &&ConsumedRecord| {
        record
            .header("redrive.replay")
            .is_some_and(|id| id.starts_with(&prefix))
    };
    let text = |record: &ConsumedRecord| {
        String::from_utf8_lossy(record.value.as_deref().unwrap_or_default()).into_owned()
    };
    let mut values: Vec<_> = records.iter().filter(is_replayed).map(text).collect();
    values.sort();
    values
}

/// Sets up four dead letters with embedded payloads, and four more from the same offsets of the
/// recreated source.
async fn with_recreated_source(name: &str) -> Scenario {
    let scenario = Scenario::start(name)
        .await
        .add_dead_letters(4, json!({"copyRecords": true}))
        .await;
    scenario.until_source_is_known().await;
    recreate_source(&scenario).await;
    let new: Vec<Value> = (0..4)
        .map(|i| json!({"partition": i % 2, "value": base64(&format!("new{i}"))}))
        .collect();
    scenario
        .clients
        .request("produce", json!({"topic": scenario.name, "records": new}))
        .await;
    scenario.reject_until(8).await;
    scenario
}

/// Starts an accepting consumer and waits until the group has offsets in the source topic.
async fn start_consumer(scenario: &Scenario) {
    scenario.start_consumer(accept()).await;
    until_group_has_offsets(scenario).await;
}

async fn until_group_has_offsets(scenario: &Scenario) {
    let poll = || {
        scenario
            .clients
            .request("snapshot", json!({"about": scenario.name}))
    };
    until("the group's offsets", poll, |snapshot: &Value| {
        snapshot["groups"][&scenario.name]["offsets"]
            .as_array()
            .is_some_and(|list| list.len() == 2)
    })
    .await;
}

#[tokio::test]
async fn offsets_past_the_end_of_a_recreated_source_block() {
    let scenario = Scenario::with_dead_letters("sources-empty", 6).await;
    recreate_source(&scenario).await;
    start_consumer(&scenario).await;
    scenario
        .create_replay("try", json!({"action": "Replay"}))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    let preview = status.preview.expect("a preview");
    let recreated = problem(&preview, ProblemKind::SourceRecreated);
    assert_eq!((recreated.messages, recreated.blocking), (6, true));
    assert!(
        recreated
            .message
            .contains("selection.excludeOffsets: [{partition: 0, ranges: \"0-"),
        "{}",
        recreated.message
    );
    assert_eq!(
        preview
            .payload
            .map(|payload| (payload.original, payload.unavailable)),
        Some((0, 6))
    );
    assert!(
        scenario
            .clients
            .read("sources-empty", "read_uncommitted")
            .await
            .is_empty()
    );
}

#[tokio::test]
async fn ledger_reveals_a_source_recreated_and_refilled() {
    let scenario = Scenario::with_dead_letters("sources-other", 6).await;
    start_consumer(&scenario).await;
    scenario
        .create_replay(
            "some",
            json!({"action": "Replay", "selection": {"limit": 2}}),
        )
        .await;
    let (reason, status) = scenario.until_finished("some").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    scenario.clients.stop_share_consumer("sources-other").await;
    recreate_source(&scenario).await;
    // Unrelated records now occupy the offsets of the dead-lettered messages.
    scenario.clients.produce("sources-other", 10, 2).await;
    start_consumer(&scenario).await;
    scenario
        .create_replay("rest", json!({"action": "Replay"}))
        .await;
    let (reason, status) = scenario.until_finished("rest").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    let preview = status.preview.expect("a preview");
    assert_eq!(problem(&preview, ProblemKind::SourceRecreated).messages, 4);
    assert!(
        preview
            .summary
            .contains("skipped 2 dead letters whose messages were already replayed"),
        "{}",
        preview.summary
    );
    assert_eq!(
        scenario
            .clients
            .read("sources-other", "read_uncommitted")
            .await
            .len(),
        10,
        "nothing was sent"
    );
}

#[tokio::test]
async fn embedded_payload_is_sent_when_the_source_was_recreated() {
    let scenario = Scenario::start("sources-copy").await;
    let scenario = scenario
        .add_dead_letters(4, json!({"copyRecords": true}))
        .await;
    recreate_source(&scenario).await;
    let replacements: Vec<Value> = (0..4)
        .map(|i| json!({"partition": i % 2, "value": "b3RoZXI="}))
        .collect();
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": "sources-copy", "records": replacements}),
        )
        .await;
    start_consumer(&scenario).await;
    scenario
        .create_replay("try", json!({"action": "Replay"}))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let preview = status.preview.expect("a preview");
    let headers_lost = problem(&preview, ProblemKind::HeadersLost);
    assert!(
        headers_lost
            .message
            .contains("for 4 of them, the topic was recreated"),
        "{}",
        headers_lost.message
    );
    assert_eq!(
        sent_values(&scenario, "try").await,
        ["v0", "v1", "v2", "v3"]
    );
}

#[tokio::test]
async fn same_offsets_before_and_after_recreation_are_distinct() {
    let scenario = with_recreated_source("sources-twice").await;
    start_consumer(&scenario).await;
    // Replaying the older messages must not mark the newer ones at the same offsets as replayed.
    scenario
        .create_replay(
            "older",
            json!({"action": "Replay", "selection": {"limit": 4}}),
        )
        .await;
    let (reason, status) = scenario.until_finished("older").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        sent_values(&scenario, "older").await,
        ["v0", "v1", "v2", "v3"]
    );
    scenario
        .create_replay("both", json!({"selection": {"includeReplayed": true}}))
        .await;
    let preview = scenario.until_previewed("both").await;
    assert_eq!(
        (preview.messages, preview.entries),
        (8, 8),
        "{}",
        preview.summary
    );
    scenario
        .create_replay("newer", json!({"action": "Replay"}))
        .await;
    let (reason, status) = scenario.until_finished("newer").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        sent_values(&scenario, "newer").await,
        ["new0", "new1", "new2", "new3"]
    );
}

/// Writes a second dead letter for the message `v0`, or for its replayed record at `offset`.
async fn forge_duplicate(scenario: &Scenario, offset: i64) {
    let duplicate = forged_dead_letter(
        &scenario.name,
        &scenario.name,
        0,
        offset,
        json!({"key": base64("k0"), "value": base64("v0")}),
    );
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": [duplicate]}),
        )
        .await;
}

/// Duplicates the dead letter for `offset`, recreates the source, and returns how many messages a
/// preview selects.
async fn count_open_after_duplicate_and_recreate(scenario: &Scenario, offset: i64) -> i64 {
    scenario.clients.stop_share_consumer(&scenario.name).await;
    forge_duplicate(scenario, offset).await;
    recreate_source(scenario).await;
    scenario.create_replay("again", json!({})).await;
    scenario.until_previewed("again").await.messages
}

/// Returns the sorted values of the messages in `state` that a DLQQuery lists.
async fn listed_values(scenario: &Scenario, request: Value, state: MessageState) -> Vec<String> {
    let messages = query::run_query::<MessagesQuestion>(scenario, request)
        .await
        .messages;
    let value = |message: &Message| Some(message.value.as_ref()?.text()?.to_owned());
    let mut values: Vec<_> = messages
        .iter()
        .filter(|message| message.state == state)
        .filter_map(value)
        .collect();
    values.sort();
    values
}

#[tokio::test]
async fn same_offsets_of_two_deleted_sources_wait_for_the_user() {
    let scenario = with_recreated_source("sources-thrice").await;
    forge_duplicate(&scenario, 0).await;
    recreate_source(&scenario).await;
    start_consumer(&scenario).await;
    scenario
        .create_replay(
            "older",
            json!({"action": "Replay", "allow": ["HeadersLost"], "selection": {"limit": 4}}),
        )
        .await;
    let (reason, status) = scenario.until_finished("older").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        sent_values(&scenario, "older").await,
        ["v0", "v1", "v2", "v3"]
    );
    let newer = ["new0", "new1", "new2", "new3"];
    assert!(
        listed_values(&scenario, json!({}), MessageState::Open)
            .await
            .is_empty()
    );
    let unconfirmed = json!({"selection": {"unconfirmed": true}});
    assert_eq!(
        listed_values(&scenario, unconfirmed, MessageState::Uncertain).await,
        newer
    );
    let selection = json!({"unconfirmed": true, "payloadContains": "new"});
    scenario
        .create_replay(
            "newer",
            json!({"action": "Replay", "allow": ["HeadersLost"], "selection": selection}),
        )
        .await;
    let (reason, status) = scenario.until_finished("newer").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(sent_values(&scenario, "newer").await, newer);
}

#[tokio::test]
async fn duplicate_stays_replayed_after_the_first_dead_letter_expires() {
    let dlq = json!({"copyRecords": true, "topic": {"partitions": 1}});
    let scenario = Scenario::start("sources-expired")
        .await
        .add_dead_letters(1, dlq)
        .await;
    forge_duplicate(&scenario, 0).await;
    recreate_source(&scenario).await;
    start_consumer(&scenario).await;
    scenario
        .create_replay(
            "first",
            json!({"action": "Replay", "allow": ["HeadersLost"], "selection": {"limit": 1}}),
        )
        .await;
    scenario.until_finished("first").await;
    assert_eq!(sent_values(&scenario, "first").await, ["v0"]);
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": scenario.dead_letter_topic(), "partition": 0, "before": 1}),
        )
        .await;
    scenario
        .create_replay(
            "again",
            json!({"action": "Replay", "allow": ["HeadersLost"]}),
        )
        .await;
    let (reason, status) = scenario.until_finished("again").await;
    assert_eq!(reason, "NothingSelected", "{}", message(&status));
}

#[tokio::test]
async fn late_duplicate_is_unconfirmed_after_recreation() {
    for action in ["Replay", "Dismiss"] {
        let name = format!("sources-second-{}", action.to_lowercase());
        let scenario = Scenario::start(&name)
            .await
            .add_dead_letters(1, json!({"copyRecords": true}))
            .await;
        start_consumer(&scenario).await;
        scenario
            .create_replay("first", json!({"action": action}))
            .await;
        scenario.until_finished("first").await;
        assert_eq!(
            count_open_after_duplicate_and_recreate(&scenario, 0).await,
            0,
            "{action}"
        );
        let all = json!({"selection": {"includeReplayed": true}});
        assert_eq!(
            listed_values(&scenario, all, MessageState::Uncertain).await,
            ["v0"]
        );
    }
}

#[tokio::test]
async fn duplicate_of_a_return_is_not_selected_after_recreation() {
    for action in ["Replay", "Dismiss"] {
        let name = format!("sources-back-{}", action.to_lowercase());
        let scenario = Scenario::start(&name)
            .await
            .add_dead_letters(1, json!({"copyRecords": true}))
            .await;
        scenario.start_consumer(reject()).await;
        scenario
            .create_replay("first", json!({"action": "Replay"}))
            .await;
        assert_eq!(scenario.until_finished("first").await.0, "MessagesReturned");
        scenario.clients.stop_share_consumer(&name).await;
        start_consumer(&scenario).await;
        scenario
            .create_replay("rest", json!({"action": action}))
            .await;
        scenario.until_finished("rest").await;
        assert_eq!(
            count_open_after_duplicate_and_recreate(&scenario, 1).await,
            0,
            "{action}"
        );
    }
}

#[tokio::test]
async fn return_is_distinct_from_later_failures_at_its_offset() {
    let scenario = Scenario::start("sources-back")
        .await
        .add_dead_letters(1, json!({"copyRecords": true}))
        .await;
    scenario.start_consumer(reject()).await;
    scenario
        .create_replay("first", json!({"action": "Replay"}))
        .await;
    let (reason, status) = scenario.until_finished("first").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    let before = scenario.until_source_is_known().await;
    scenario.clients.stop_share_consumer("sources-back").await;
    recreate_source(&scenario).await;
    // The second record takes the offset that the replayed record had.
    let replacements =
        ["new0", "new1"].map(|value| json!({"partition": 0, "value": base64(value)}));
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.name, "records": replacements}),
        )
        .await;
    scenario.reject_until(4).await;
    until_source_status(&scenario, |source| source.id != before.id).await;
    assert_eq!(
        listed_values(
            &scenario,
            json!({"returnedFrom": "first"}),
            MessageState::Open
        )
        .await,
        ["v0"]
    );
    recreate_source(&scenario).await;
    assert_eq!(
        listed_values(
            &scenario,
            json!({"returnedFrom": "first"}),
            MessageState::Open
        )
        .await,
        ["v0"]
    );
}

#[tokio::test]
async fn return_from_the_original_offset_stays_open_after_recreation() {
    let scenario = Scenario::start("sources-again")
        .await
        .add_dead_letters(1, json!({"copyRecords": true}))
        .await;
    for replay in ["first", "second"] {
        scenario.start_consumer(reject()).await;
        until_group_has_offsets(&scenario).await;
        scenario
            .create_replay(
                replay,
                json!({"action": "Replay", "allow": ["HeadersLost"]}),
            )
            .await;
        let (reason, status) = scenario.until_finished(replay).await;
        assert_eq!(reason, "MessagesReturned", "{}", message(&status));
        scenario.clients.stop_share_consumer("sources-again").await;
        recreate_source(&scenario).await;
    }
    assert_eq!(
        listed_values(
            &scenario,
            json!({"returnedFrom": "second"}),
            MessageState::Open
        )
        .await,
        ["v0"]
    );
}

#[tokio::test]
async fn deleted_source_is_replayed_elsewhere_once_named() {
    let name = "sources-gone";
    let scenario = Scenario::start(name)
        .await
        .add_dead_letters(4, json!({"copyRecords": true}))
        .await;
    scenario
        .clients
        .create_topic("sources-gone-to", 2, json!({}))
        .await;
    let dead_letters = scenario.dead_letters().await;
    scenario
        .clients
        .request("deleteTopic", json!({"topic": name}))
        .await;
    let spec = |selection: Value| {
        let target = json!({"topic": "sources-gone-to"});
        json!({"action": "Replay", "strategy": "AllAtOnce", "target": target, "selection": selection})
    };
    scenario.create_replay("blocked", spec(json!({}))).await;
    let (reason, status) = scenario.until_finished("blocked").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    assert!(
        message(&status).contains("create a DLQReplay with selection.sourceTopics"),
        "{}",
        message(&status)
    );
    scenario
        .create_replay("named", spec(json!({"sourceTopics": [name]})))
        .await;
    let (reason, status) = scenario.until_finished("named").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    assert_eq!(
        scenario
            .replayed("sources-gone-to", "named", "read_committed")
            .await
            .len(),
        4
    );

    // A duplicate dead letter must not reopen a message that was sent.
    let first = &dead_letters[0];
    let number = |header: &str| {
        first
            .header(header)
            .unwrap_or_default()
            .parse::<i64>()
            .expect("a number")
    };
    let partition = number("__dlq.errors.partition");
    let offset = number("__dlq.errors.offset");
    let duplicate = forged_dead_letter(
        name,
        name,
        partition as i32,
        offset,
        json!({"value": "djA="}),
    );
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": [duplicate]}),
        )
        .await;
    scenario
        .create_replay("again", spec(json!({"sourceTopics": [name]})))
        .await;
    let (reason, status) = scenario.until_finished("again").await;
    assert_eq!(reason, "NothingSelected", "{}", message(&status));
}

#[tokio::test]
async fn preview_reports_aborted_originals_and_newer_keys() {
    let scenario = Scenario::start("sources-warn").await;
    let compact =
        json!({"resource": "TOPIC", "name": "sources-warn", "set": {"cleanup.policy": "compact"}});
    scenario.clients.request("alterConfigs", compact).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    let record = |key: &str| json!({"partition": 0, "key": base64(key), "value": base64("v")});
    let aborted =
        json!({"topic": "sources-warn", "records": [record("a")], "transaction": "abort"});
    scenario.clients.request("produce", aborted).await;
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": "sources-warn", "records": [record("b"), record("c")]}),
        )
        .await;
    scenario.reject_until(3).await;
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": "sources-warn", "records": [record("c"), record("c")]}),
        )
        .await;
    scenario.create_replay("plan", json!({})).await;
    let preview = scenario.until_previewed("plan").await;
    assert_eq!(preview.messages, 3, "{}", preview.summary);
    let aborted = problem(&preview, ProblemKind::AbortedOriginal);
    assert_eq!((aborted.blocking, aborted.messages), (true, 1));
    assert_eq!(
        problem(&preview, ProblemKind::NewerRecordSameKey).messages,
        1
    );
}

#[tokio::test]
async fn old_and_future_timestamps_do_not_block() {
    let scenario = Scenario::with_dead_letters("sources-times", 2).await;
    let day = 86_400_000;
    let now = now_millis();
    // By default a broker rejects a timestamp that is ten days ahead.
    let configs = json!({"message.timestamp.after.max.ms": (20 * day).to_string(), "retention.ms": day.to_string()});
    scenario
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "TOPIC", "name": "sources-times", "set": configs}),
        )
        .await;
    let old = json!({"partition": 0, "value": "YQ==", "timestamp": now - day + day / 20});
    let future = json!({"partition": 0, "value": "YQ==", "timestamp": now + 10 * day});
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": "sources-times", "records": [old, future]}),
        )
        .await;
    scenario.reject_until(4).await;
    scenario.create_replay("plan", json!({})).await;
    let preview = scenario.until_previewed("plan").await;
    assert_eq!(preview.messages, 4, "{}", preview.summary);
    assert!(
        preview.problems.iter().all(|problem| !problem.blocking),
        "{:?}",
        preview.problems
    );
}

/// Waits for an entry of the ShareGroupDLQ's `status.sources` that satisfies `is_wanted`.
async fn until_source_status(
    scenario: &Scenario,
    is_wanted: impl Fn(&SourceStatus) -> bool,
) -> SourceStatus {
    let poll = || async {
        let status = scenario
            .dlqs()
            .get(&scenario.name)
            .await
            .expect("the ShareGroupDLQ")
            .status
            .unwrap_or_default();
        status.sources.into_iter().find(&is_wanted)
    };
    until("the source topic in the status", poll, Option::is_some)
        .await
        .expect("a source")
}

fn now_millis() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

#[tokio::test]
async fn producer_clock_skew_is_not_mistaken_for_recreation() {
    resync_often();
    let scenario = Scenario::start("sources-ahead").await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    start_consumer(&scenario).await;
    let source = scenario.until_source_is_known().await;
    scenario.clients.stop_share_consumer("sources-ahead").await;
    let clock = || std::future::ready(now_millis());
    let id_certain_at = source.since.0.as_millisecond() + 10_000;
    until(
        "the topic ID to be older than the clock tolerance",
        clock,
        |now| *now > id_certain_at,
    )
    .await;
    let ahead = now_millis() + 14_000;
    let record = json!({"partition": 0, "value": "YQ==", "timestamp": ahead});
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": "sources-ahead", "records": [record]}),
        )
        .await;
    scenario.reject_until(1).await;
    until("the record's timestamp to become plausible", clock, |now| {
        *now > ahead - 9_000
    })
    .await;
    scenario.create_replay("plan", json!({})).await;
    let preview = scenario.until_previewed("plan").await;
    assert!(
        preview.problems.iter().all(|problem| !problem.blocking),
        "{}",
        preview.summary
    );
    assert_eq!(preview.payload.map(|payload| payload.original), Some(1));
}

/// Recreates the source with four unrelated records that are an hour old.
async fn restore_source(scenario: &Scenario) {
    recreate_source(scenario).await;
    let old: Vec<Value> = (0..4)
        .map(|i| json!({"partition": i % 2, "value": "b3RoZXI=", "timestamp": now_millis() - 3_600_000}))
        .collect();
    scenario
        .clients
        .request("produce", json!({"topic": scenario.name, "records": old}))
        .await;
}

#[tokio::test]
async fn restore_is_detected_for_failures_after_the_last_check_of_the_id() {
    resync_often();
    let name = "sources-unchecked";
    let scenario = Scenario::start(name).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    start_consumer(&scenario).await;
    let before = scenario.until_source_is_known().await;
    scenario.clients.stop_share_consumer(name).await;
    scenario.operator.kill();
    let clock = || std::future::ready(now_millis());
    until("the last check to be past", clock, |now| {
        *now > before.since.0.as_millisecond()
    })
    .await;
    scenario.clients.produce(name, 4, 2).await;
    scenario.reject_until(4).await;
    restore_source(&scenario).await;
    start_consumer(&scenario).await;

    let _operator = Operator::start(&scenario.namespace, &[]).await;
    until_source_status(&scenario, |source| source.id != before.id).await;
    scenario.create_replay("plan", json!({})).await;
    let preview = scenario.until_previewed("plan").await;
    let recreated = problem(&preview, ProblemKind::SourceRecreated);
    assert_eq!(recreated.messages, 4, "{}", preview.summary);
    assert!(!recreated.message.contains("trustSources"), "{recreated:?}");
}

#[tokio::test]
async fn recreation_is_detected_despite_old_timestamps() {
    resync_often();
    let scenario = Scenario::with_dead_letters("sources-old", 4).await;
    let before = scenario.until_source_is_known().await;
    restore_source(&scenario).await;
    for name in ["at-once", "later"] {
        scenario.create_replay(name, json!({})).await;
        let preview = scenario.until_previewed(name).await;
        assert_eq!(
            problem(&preview, ProblemKind::SourceRecreated).messages,
            4,
            "{}",
            preview.summary
        );
        start_consumer(&scenario).await;
        let source = until_source_status(&scenario, |source| source.id != before.id).await;
        assert!(
            source
                .other_until
                .is_some_and(|until| until.0 < source.since.0)
        );
        scenario.clients.stop_share_consumer("sources-old").await;
    }
}

#[tokio::test]
async fn too_many_source_topics_block_with_a_remedy() {
    let scenario = Scenario::with_one_partition("sources-many", 2).await;
    let dead_letter = |number| {
        forged_dead_letter(
            &scenario.name,
            &format!("nowhere-{number}"),
            0,
            0,
            json!({"value": "eA=="}),
        )
    };
    let records: Value = (0..1100).map(dead_letter).collect();
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": records}),
        )
        .await;
    scenario.create_replay("all", json!({})).await;
    let (reason, status) = scenario.until_finished("all").await;
    assert!(
        reason == "Blocked" && message(&status).contains("more than 1000 source topics"),
        "{}",
        message(&status)
    );
    let user = crate::plugin::user::User::in_namespace(&scenario.name).await;
    user.expect_output(
        "replay sources-many --yes",
        5,
        &["Narrow the selection in a new preview, by source topic"],
    )
    .await;
    scenario
        .create_replay(
            "own",
            json!({"selection": {"sourceTopics": [scenario.name]}}),
        )
        .await;
    assert_eq!(scenario.until_previewed("own").await.messages, 2);
}

#[tokio::test]
async fn other_message_at_a_replayed_position_counts_as_open() {
    let name = "same-position";
    let scenario = Scenario::start(name)
        .await
        .add_dead_letters(1, json!({"copyRecords": true}))
        .await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("first", replay_spec(json!({})))
        .await;
    assert_eq!(scenario.until_finished("first").await.0, "AllSettled");
    scenario.until_open(name, 0).await;

    // A second dead letter names the same offset when a truncated log reuses it.
    let other = forged_dead_letter(
        name,
        name,
        0,
        0,
        json!({"key": base64("other"), "value": base64("other")}),
    );
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": [other]}),
        )
        .await;
    scenario.until_open(name, 1).await;
    scenario.create_replay("second", json!({})).await;
    assert_eq!(scenario.until_previewed("second").await.messages, 1);
}
