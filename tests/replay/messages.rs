//! The identity and order of messages: across returns, restarts, other groups' replays and
//! recreated sources.

use super::helpers::replay_spec;
use crate::query::run_query;
use crate::support::{
    ApiGate, Cluster, Kafka, Operator, Scenario, accept, base64, forged_dead_letter, message,
    reject, until,
};
use redrive::api::dlq_query::{GroupsQuestion, MessagesQuestion, SentQuestion};
use redrive::api::{DLQReplayStatus, ProblemKind, SourceStatus};
use serde_json::{Value, json};

/// Returns the values that a replay sent to the source topic, in the order of the log.
async fn sent_values(scenario: &Scenario, replay: &str) -> Vec<String> {
    let prefix = format!("{}/{replay}/", scenario.namespace);
    let mut records = scenario
        .clients
        .read(&scenario.name, "read_committed")
        .await;
    records.retain(|record| {
        record
            .header("redrive.replay")
            .is_some_and(|id| id.starts_with(&prefix))
    });
    records
        .iter()
        .map(|record| String::from_utf8_lossy(record.value.as_deref().unwrap_or_default()).into())
        .collect()
}

fn values(numbers: impl IntoIterator<Item = i64>) -> Vec<String> {
    numbers
        .into_iter()
        .map(|number| format!("v{number}"))
        .collect()
}

async fn run(scenario: &Scenario, name: &str, spec: Value, expected: &str) -> DLQReplayStatus {
    scenario.create_replay(name, replay_spec(spec)).await;
    let (reason, status) = scenario.until_finished(name).await;
    assert_eq!(reason, expected, "{}", message(&status));
    status
}

async fn count_open(scenario: &Scenario) -> u64 {
    let count = || async { run_query::<GroupsQuestion>(scenario, json!({})).await.open };
    until("the open count", count, Option::is_some)
        .await
        .map_or(0, |open| open.messages)
}

/// Sets up messages `v0`, `v1`, ... in one partition, whose dead letters are written in the given
/// order.
async fn failed_in_order(name: &str, offsets: &[i64]) -> Scenario {
    let scenario = Scenario::with_one_partition(name, 0).await;
    scenario.clients.produce(name, offsets.len(), 1).await;
    scenario.start_consumer(accept()).await;
    until_caught_up(&scenario, name).await;
    let records: Vec<_> = offsets
        .iter()
        .map(|offset| forged_dead_letter(name, name, 0, *offset, json!({})))
        .collect();
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": records}),
        )
        .await;
    scenario
}

async fn until_caught_up(scenario: &Scenario, group: &str) {
    let offsets = || {
        scenario
            .clients
            .request("shareOffsets", json!({"group": group}))
    };
    until("the group to catch up", offsets, |offsets| {
        offsets[0]["lag"] == 0
    })
    .await;
}

#[tokio::test]
async fn remainder_puts_returned_messages_back_in_order() {
    let name = "messages-rest";
    let scenario = Scenario::with_one_partition(name, 15).await;
    scenario.start_consumer(reject()).await;
    run(&scenario, "first", json!({}), "MessagesReturned").await;
    until(
        "all returns",
        || scenario.dead_letters(),
        |records| records.len() == 25,
    )
    .await;
    assert_eq!(count_open(&scenario).await, 15);

    let returned =
        run_query::<MessagesQuestion>(&scenario, json!({"selection": {"returned": true}}))
            .await
            .messages;
    assert_eq!(returned.len(), 10);
    for row in &returned {
        assert!(
            row.first_source
                .as_ref()
                .is_some_and(|first| first.offset < 10),
            "{row:?}"
        );
        assert!(
            row.first_failed_at
                .as_ref()
                .is_some_and(|first| first.0 <= row.dead_lettered_at.0),
            "{row:?}"
        );
    }

    scenario.clients.change_rules(name, accept()).await;
    run(
        &scenario,
        "rest",
        json!({"selection": {"remainderOf": "first"}}),
        "AllSettled",
    )
    .await;
    assert_eq!(sent_values(&scenario, "rest").await, values(0..15));
    assert_eq!(count_open(&scenario).await, 0);
    let records = scenario.clients.read(name, "read_committed").await;
    let lineage: Vec<_> = records
        .iter()
        .filter(|record| record.value.as_deref() == Some(b"v3"))
        .filter_map(|record| {
            record
                .header("redrive.origin")
                .zip(record.header("redrive.original_timestamp"))
        })
        .collect();
    assert!(
        lineage.len() == 2
            && lineage[0] == lineage[1]
            && lineage[0].0.starts_with("messages-rest-0@3/"),
        "{lineage:?}"
    );
}

#[tokio::test]
async fn limit_and_replay_follow_source_order() {
    let scenario = failed_in_order("messages-order", &[1, 2, 4, 3, 0]).await;
    let status = run(
        &scenario,
        "some",
        json!({"selection": {"limit": 3}}),
        "AllSettled",
    )
    .await;
    assert_eq!(sent_values(&scenario, "some").await, values(0..3));
    assert_eq!(
        status.preview.and_then(|preview| preview.other_open),
        Some(2)
    );
    let sent = run_query::<SentQuestion>(&scenario, json!({"replay": "some"}))
        .await
        .sent;
    let pairs: Vec<_> = sent
        .iter()
        .map(|sent| (sent.ranges.as_str(), sent.target_ranges.as_str()))
        .collect();
    assert_eq!(pairs, [("4", "5"), ("0-1", "6-7")]);
    run(&scenario, "others", json!({}), "AllSettled").await;
    assert_eq!(sent_values(&scenario, "others").await, values(3..5));
}

#[tokio::test]
async fn order_holds_across_steps_and_a_restart() {
    let name = "messages-restart";
    let scenario = failed_in_order(name, &Vec::from_iter((0..40).rev())).await;
    scenario
        .create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 5}))
        .await;
    scenario.until_sent("slow", 3).await;
    scenario
        .patch_replay("slow", json!({"suspend": true}))
        .await;
    // A busy replay shows Suspended early. The step's progress appears only once the pause is in
    // the ledger.
    let is_paused =
        |status: &redrive::api::DLQReplayStatus| message(status).contains("sent: suspended");
    scenario
        .until_replay("slow", "the recorded pause", is_paused)
        .await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    let _next = Operator::start(name, &[]).await;
    let owner = scenario
        .replay("slow")
        .await
        .status
        .and_then(|status| status.owner);
    scenario
        .until_replay("slow", "the next owner", |status| {
            status.owner != owner && is_paused(status)
        })
        .await;
    scenario
        .patch_replay("slow", json!({"suspend": false, "messagesPerSecond": 1000}))
        .await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(sent_values(&scenario, "slow").await, values(0..40));
}

/// Sets up two groups that have rejected the same three messages. Returns the second queue's name;
/// its consumer keeps running.
async fn with_second_group(name: &str) -> (Scenario, String) {
    let scenario = Scenario::with_one_partition(name, 3).await;
    let other = format!("{name}-other");
    let mut queue = scenario.dlqs().get(name).await.expect("the queue");
    queue.spec.group_id = other.clone();
    let queue = redrive::api::ShareGroupDLQ::new(&other, queue.spec);
    scenario
        .dlqs()
        .create(&Default::default(), &queue)
        .await
        .expect("the second queue");
    let get = || async { scenario.dlqs().get(&other).await.expect("the second queue") };
    until("the second queue", get, |queue| {
        redrive::api::conditions::is_true(queue.conditions(), "Ready")
    })
    .await;
    scenario
        .clients
        .start_share_consumer(&other, &other, name, reject())
        .await;
    until_dead_letters(&scenario, &other, 3).await;
    scenario.start_consumer(accept()).await;
    (scenario, other)
}

async fn until_dead_letters(scenario: &Scenario, group: &str, count: usize) {
    let topic = format!("dlq.{group}");
    until(
        "the dead letters",
        || scenario.clients.read(&topic, "read_uncommitted"),
        |records| records.len() >= count,
    )
    .await;
}

#[tokio::test]
async fn another_groups_replay_is_the_same_message() {
    let name = "messages-groups";
    let (scenario, other) = with_second_group(name).await;
    run(
        &scenario,
        "mail",
        json!({"allowOtherReaders": [other]}),
        "AllSettled",
    )
    .await;
    until_dead_letters(&scenario, &other, 6).await;
    scenario.clients.change_rules(&other, accept()).await;
    let spec = json!({"dlqRef": {"name": other}, "allowOtherReaders": [name]});
    let preview = run(&scenario, "ship", spec.clone(), "AllSettled")
        .await
        .preview
        .expect("a preview");
    assert_eq!(
        (preview.messages, preview.entries, preview.received),
        (3, 6, None)
    );
    assert_eq!(sent_values(&scenario, "ship").await, values(0..3));
    run(&scenario, "again", spec, "NothingSelected").await;
}

/// Like [`with_second_group`], after the replay `mail` of the first group. The second group accepts
/// two of its three records.
pub async fn with_received_messages(name: &str) -> (Scenario, String) {
    let (scenario, other) = with_second_group(name).await;
    // The replayed records follow the originals.
    scenario
        .clients
        .change_rules(&other, crate::support::accept_except("4", "REJECT"))
        .await;
    run(
        &scenario,
        "mail",
        json!({"allowOtherReaders": [other]}),
        "AllSettled",
    )
    .await;
    until_dead_letters(&scenario, &other, 4).await;
    until_caught_up(&scenario, &other).await;
    (scenario, other)
}

#[tokio::test]
async fn messages_received_through_another_group_are_unconfirmed() {
    let name = "messages-received";
    let (scenario, other) = with_received_messages(name).await;
    scenario
        .create_replay("ship", json!({"dlqRef": {"name": other}}))
        .await;
    let preview = scenario.until_previewed("ship").await;
    assert_eq!(
        (preview.messages, preview.other_unconfirmed),
        (1, Some(2)),
        "only the one that failed again is needed"
    );
    scenario
        .create_replay(
            "again",
            json!({"dlqRef": {"name": other}, "selection": {"unconfirmed": true}}),
        )
        .await;
    let preview = scenario.until_previewed("again").await;
    let received = preview.received.expect("received messages");
    assert_eq!(
        (
            preview.messages,
            received.messages,
            received.offsets[0].ranges.as_str()
        ),
        (2, 2, "0,2")
    );
    assert_eq!(received.replay, format!("{name}/mail"));
}

#[tokio::test]
async fn rewound_messages_are_unconfirmed_unless_they_fail_again() {
    let name = "messages-rewound";
    let scenario = Scenario::with_one_partition(name, 4).await;
    until_caught_up(&scenario, name).await;
    scenario.until_source_is_known().await;
    scenario.create_replay("before", json!({})).await;
    assert_eq!(scenario.until_previewed("before").await.messages, 4);
    scenario
        .clients
        .request(
            "alterShareOffsets",
            json!({"group": name, "topic": name, "partition": 0, "offset": 1}),
        )
        .await;
    // The group has yet to receive them by itself.
    run(
        &scenario,
        "early",
        json!({"selection": {"unconfirmed": true}}),
        "Blocked",
    )
    .await;

    scenario
        .start_consumer(crate::support::accept_except("2", "REJECT"))
        .await;
    until_dead_letters(&scenario, name, 5).await;
    let preview = run(&scenario, "needed", json!({}), "AllSettled")
        .await
        .preview
        .expect("a preview");
    assert_eq!(sent_values(&scenario, "needed").await, ["v0", "v2"]);
    assert_eq!(preview.other_unconfirmed, Some(2));
}

/// Recreates the source topic of a queue with two dead letters, and lets three new messages fail.
async fn fail_in_recreated_source(scenario: &Scenario) {
    let name = &scenario.name;
    scenario.until_source_is_known().await;
    scenario
        .clients
        .request("deleteTopic", json!({"topic": name}))
        .await;
    let create = || {
        scenario.clients.try_request(
            "createTopic",
            json!({"topic": name, "partitions": 1, "configs": {}}),
        )
    };
    until("the recreated topic", create, Result::is_ok)
        .await
        .expect("the topic is created");
    scenario.clients.produce(name, 3, 1).await;
    scenario.reject_until(5).await;
}

async fn recorded_sources(scenario: &Scenario) -> Vec<SourceStatus> {
    scenario
        .dlqs()
        .get(&scenario.name)
        .await
        .expect("the ShareGroupDLQ")
        .status
        .unwrap_or_default()
        .sources
}

async fn assert_only_new_failures_are_sendable(scenario: &Scenario, replay: &str) {
    scenario.create_replay(replay, json!({})).await;
    let preview = scenario.until_previewed(replay).await;
    let payload = preview.payload.unwrap_or_default();
    assert_eq!(
        (payload.original, payload.unavailable),
        (3, 2),
        "{}",
        preview.summary
    );
}

#[tokio::test]
async fn new_failures_of_a_recreated_source_are_sendable_at_once() {
    let scenario = Scenario::with_one_partition("messages-recreated", 2).await;
    fail_in_recreated_source(&scenario).await;
    assert_only_new_failures_are_sendable(&scenario, "plan").await;
}

#[tokio::test]
async fn new_failures_are_sendable_while_the_status_has_the_old_source_id() {
    let name = "messages-stale-status";
    let (cluster, kafka) = (Cluster::shared().await, Kafka::shared().await);
    cluster.create_namespace(name).await;
    kafka.clients().create_topic(name, 1, json!({})).await;
    let gate = ApiGate::start(cluster);
    let operator = Operator::start_behind(&gate, name, &["--resync-seconds", "1"]).await;
    let scenario = Scenario::start_with_operator(kafka, name, 1, operator)
        .await
        .add_dead_letters(2, json!({}))
        .await;
    gate.fail_statuses(Some("otherUntil"));
    fail_in_recreated_source(&scenario).await;
    // The second of these writes comes from a reconcile that began after the last dead letter.
    for _ in 0..2 {
        let rejection = gate.reject_status("otherUntil");
        until(
            "a status write",
            async || rejection.patch(),
            Option::is_some,
        )
        .await;
    }
    assert_only_new_failures_are_sendable(&scenario, "before").await;

    gate.fail_statuses(None);
    until(
        "the new ID",
        || recorded_sources(&scenario),
        |sources| sources[0].other_until.is_some(),
    )
    .await;
    assert_only_new_failures_are_sendable(&scenario, "after").await;
}

#[tokio::test]
async fn superseded_messages_are_skipped_on_request() {
    let name = "messages-superseded";
    let scenario = Scenario::with_one_partition(name, 4).await;
    scenario.start_consumer(accept()).await;
    let newer =
        [0, 2].map(|number| json!({"partition": 0, "key": base64(&format!("k{number}")), "value": base64("newer")}));
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": newer}))
        .await;
    let status = run(
        &scenario,
        "one",
        json!({"selection": {"skipSuperseded": true, "limit": 1}}),
        "AllSettled",
    )
    .await;
    assert!(
        status
            .preview
            .iter()
            .flat_map(|preview| &preview.problems)
            .any(|problem| problem.is(ProblemKind::Superseded))
    );
    run(
        &scenario,
        "others",
        json!({"selection": {"skipSuperseded": true}}),
        "AllSettled",
    )
    .await;
    assert_eq!(
        [
            sent_values(&scenario, "one").await,
            sent_values(&scenario, "others").await
        ]
        .concat(),
        values([1, 3])
    );
    assert_eq!(count_open(&scenario).await, 2);
}

#[tokio::test]
async fn remainder_of_an_unknown_replay_is_blocked() {
    let scenario = Scenario::with_one_partition("messages-unknown", 1).await;
    let status = run(
        &scenario,
        "rest",
        json!({"selection": {"remainderOf": "typo"}}),
        "Blocked",
    )
    .await;
    assert!(message(&status).contains("typo"), "{}", message(&status));
}
