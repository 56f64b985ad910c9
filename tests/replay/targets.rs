//! Replays to another topic: how records are partitioned, and how share groups and consumer groups
//! settle them.

use crate::support::{
    Clients, ConsumedRecord, Kafka, Scenario, accept, base64, message, reject, until,
};
use redrive::api::{Problem, ProblemKind};
use redrive::kafka::partitioner;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Produces one record to each partition and starts a consumer that commits past them.
async fn start_committed_consumer(
    clients: &Clients,
    group: &str,
    topic: &str,
    partitions: i32,
    protocol: &str,
) {
    let first: Vec<_> = (0..partitions)
        .map(|partition| json!({"partition": partition, "value": base64("first")}))
        .collect();
    clients
        .request("produce", json!({"topic": topic, "records": first}))
        .await;
    let arguments = json!({"name": group, "group": group, "topics": [topic], "protocol": protocol});
    clients.request("startConsumer", arguments).await;
    let offsets = || clients.request("consumerOffsets", json!({"group": group}));
    let is_complete = |offsets: &Value| {
        offsets
            .as_array()
            .is_some_and(|list| list.len() == partitions as usize)
    };
    until("committed offsets", offsets, is_complete).await;
}

async fn replayed(scenario: &Scenario, topic: &str) -> Vec<ConsumedRecord> {
    let records = scenario.clients.read(topic, "read_committed").await;
    records
        .into_iter()
        .filter(|record| record.header("redrive.replay").is_some())
        .collect()
}

fn source_partition(record: &ConsumedRecord) -> i32 {
    let from = record.header("redrive.replayed_from").unwrap_or_default();
    let topic_partition = from.split('@').next().unwrap_or_default();
    topic_partition
        .rsplit('-')
        .next()
        .and_then(|number| number.parse().ok())
        .unwrap_or(-1)
}

#[tokio::test]
async fn key_partitioning_matches_the_java_client() {
    let scenario = Scenario::start("targets-key").await;
    let clients = &scenario.clients;
    let target = "targets-key-scratch";
    clients.create_topic(target, 7, json!({})).await;
    // The Java producer provides the expected partition of each key.
    let keys: Vec<String> = (0..40)
        .map(|i| format!("key {i}"))
        .chain([String::new()])
        .collect();
    let keyed: Vec<_> = keys
        .iter()
        .map(|key| json!({"key": base64(key), "value": base64("java")}))
        .collect();
    let sent = clients
        .request("produce", json!({"topic": target, "records": keyed}))
        .await;
    let java_partition =
        |index: usize| sent[index]["partition"].as_i64().expect("a partition") as i32;
    let expected: BTreeMap<Vec<u8>, i32> = keys
        .iter()
        .enumerate()
        .map(|(i, key)| (key.clone().into_bytes(), java_partition(i)))
        .collect();
    for (key, partition) in &expected {
        assert_eq!(
            partitioner::KeyHash::Murmur2.partition(key, 7),
            *partition,
            "{}",
            String::from_utf8_lossy(key)
        );
    }
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    let keyless =
        (0..2).map(|partition| json!({"partition": partition, "value": base64("keyless")}));
    let records: Vec<_> = keys
        .iter()
        .enumerate()
        .map(|(i, key)| json!({"key": base64(key), "value": base64("keyed"), "partition": i % 2}))
        .chain(keyless)
        .collect();
    clients
        .request(
            "produce",
            json!({"topic": "targets-key", "records": records}),
        )
        .await;
    scenario.reject_until(records.len()).await;
    let target_spec = json!({"topic": target, "partitioning": "Key"});
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "target": target_spec, "messagesPerSecond": 1_000_000});
    scenario.create_replay("try", spec).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    let replayed = replayed(&scenario, target).await;
    assert_eq!(replayed.len(), records.len());
    for record in replayed {
        let expected = record
            .key
            .as_ref()
            .map_or(source_partition(&record), |key| expected[key]);
        assert_eq!(record.partition, expected, "{:?}", record.key);
    }
}

#[tokio::test]
async fn source_partitioning_falls_back_on_a_smaller_target() {
    let scenario = Scenario::with_dead_letters("targets-fewer", 24).await;
    scenario
        .clients
        .create_topic("targets-fewer-one", 1, json!({}))
        .await;
    scenario
        .clients
        .create_topic("targets-fewer-two", 2, json!({}))
        .await;
    for (name, topic) in [("one", "targets-fewer-one"), ("two", "targets-fewer-two")] {
        let selection = json!({"includeReplayed": true});
        let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "target": {"topic": topic}, "selection": selection});
        scenario.create_replay(name, spec).await;
        let (reason, status) = scenario.until_finished(name).await;
        assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    }
    assert_eq!(replayed(&scenario, "targets-fewer-one").await.len(), 24);
    let two = replayed(&scenario, "targets-fewer-two").await;
    assert_eq!(two.len(), 24);
    assert!(
        two.iter()
            .all(|record| record.partition == source_partition(record))
    );
}

#[tokio::test]
async fn consumer_group_settles_by_committing() {
    for protocol in ["consumer", "classic"] {
        let name = format!("targets-{protocol}");
        let target = format!("{name}-scratch");
        let scenario = Scenario::with_dead_letters(&name, 30).await;
        scenario.clients.create_topic(&target, 2, json!({})).await;
        let group = format!("{name}-group");
        start_committed_consumer(&scenario.clients, &group, &target, 2, protocol).await;
        let spec =
            json!({"action": "Replay", "target": {"topic": target}, "messagesPerSecond": 1000});
        scenario.create_replay("healthy", spec).await;
        let (reason, status) = scenario.until_finished("healthy").await;
        assert_eq!(reason, "AllSettled", "{protocol}: {}", message(&status));
        assert_eq!(
            status
                .progress
                .map(|progress| (progress.sent, progress.settled)),
            Some((30, 30))
        );
        assert_eq!(replayed(&scenario, &target).await.len(), 30);

        scenario
            .clients
            .request("stopConsumer", json!({"name": group}))
            .await;
        let spec = json!({
            "action": "Replay", "target": {"topic": target, "groupId": group}, "canary": {"stepTimeoutSeconds": 3, "consumerWaitSeconds": 0},
            "selection": {"includeReplayed": true},
        });
        scenario.create_replay("unread", spec).await;
        let (reason, status) = scenario.until_finished("unread").await;
        assert_eq!(reason, "NoneSettled", "{protocol}: {}", message(&status));
        assert_eq!(status.progress.map(|progress| progress.sent), Some(1));
    }
}

#[tokio::test]
async fn empty_consumer_group_without_offsets_blocks() {
    let scenario = Scenario::with_dead_letters("targets-uncommitted", 3).await;
    scenario
        .clients
        .create_topic("targets-uncommitted-scratch", 1, json!({}))
        .await;
    start_committed_consumer(
        &scenario.clients,
        "targets-uncommitted-g",
        "targets-uncommitted-scratch",
        1,
        "consumer",
    )
    .await;
    scenario
        .clients
        .request("stopConsumer", json!({"name": "targets-uncommitted-g"}))
        .await;
    scenario
        .clients
        .request(
            "growPartitions",
            json!({"topic": "targets-uncommitted-scratch", "partitions": 3}),
        )
        .await;
    let target =
        json!({"topic": "targets-uncommitted-scratch", "groupId": "targets-uncommitted-g"});
    scenario
        .create_replay("try", json!({"action": "Replay", "target": target}))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    assert!(
        message(&status).contains("has no committed offset on"),
        "{}",
        message(&status)
    );
}

/// Creates a topic and a share group that reads it and has its own dead-letter topic.
async fn create_target_group(
    clients: &Clients,
    group: &str,
    topic: &str,
    dlq_topic: &str,
    rules: Value,
) {
    clients.create_topic(topic, 1, json!({})).await;
    clients
        .create_topic(
            dlq_topic,
            1,
            json!({"errors.deadletterqueue.group.enable": "true"}),
        )
        .await;
    let configs = json!({"share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": dlq_topic});
    clients
        .request(
            "alterConfigs",
            json!({"resource": "GROUP", "name": group, "set": configs}),
        )
        .await;
    clients
        .start_share_consumer(group, group, topic, rules)
        .await;
}

#[tokio::test]
async fn returns_are_found_in_the_target_groups_dead_letter_topic() {
    let scenario = Scenario::with_dead_letters("targets-other", 30).await;
    let group = "targets-other-g";
    let topic = "targets-other-scratch";
    create_target_group(
        &scenario.clients,
        group,
        topic,
        "dlq.targets-other-g",
        reject(),
    )
    .await;
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "target": {"topic": topic, "groupId": group}}),
        )
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    assert_eq!(
        scenario
            .replayed(topic, "try", "read_uncommitted")
            .await
            .len(),
        10,
        "only the first step is sent"
    );
    assert!(!status.returned.is_empty());
    assert_eq!(
        scenario.dead_letters().await.len(),
        30,
        "the ShareGroupDLQ's topic is unchanged"
    );
}

#[tokio::test]
async fn dead_letter_topic_switched_mid_step_is_watched_after_restart() {
    let scenario = Scenario::with_dead_letters("targets-moved", 30).await;
    let group = "targets-moved-g";
    let topic = "targets-moved-scratch";
    create_target_group(
        &scenario.clients,
        group,
        topic,
        "dlq.targets-moved-a",
        json!({"default": "HOLD"}),
    )
    .await;
    let configs = json!({"errors.deadletterqueue.group.enable": "true"});
    scenario
        .clients
        .create_topic("dlq.targets-moved-b", 1, configs)
        .await;
    let target = json!({"topic": topic, "groupId": group});
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "target": target, "onInterruption": "Resume"}),
        )
        .await;
    scenario
        .until_replay("try", "a step to settle", |status| {
            crate::support::reason(status) == "Settling"
        })
        .await;
    let set = json!({"errors.deadletterqueue.topic.name": "dlq.targets-moved-b"});
    scenario
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "GROUP", "name": group, "set": set}),
        )
        .await;
    let last_start_entry = || async {
        let entries = scenario
            .clients
            .read(&scenario.ledger(), "read_committed")
            .await;
        let is_start = |entry: &ConsumedRecord| {
            entry
                .key
                .as_ref()
                .is_some_and(|key| String::from_utf8_lossy(key).contains("/start/"))
        };
        let value = entries
            .into_iter()
            .filter(is_start)
            .filter_map(|entry| entry.value)
            .next_back();
        String::from_utf8_lossy(&value.unwrap_or_default()).into_owned()
    };
    until("the new topic in the ledger", last_start_entry, |start| {
        start.contains("dlq.targets-moved-b")
    })
    .await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    scenario.clients.change_rules(group, reject()).await;
    let returns = || {
        scenario
            .clients
            .read("dlq.targets-moved-b", "read_uncommitted")
    };
    until("the returns while no operator runs", returns, |records| {
        !records.is_empty()
    })
    .await;
    let _next_operator = crate::support::Operator::start("targets-moved", &[]).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    assert_eq!(
        scenario
            .replayed(topic, "try", "read_uncommitted")
            .await
            .len(),
        1
    );
}

#[tokio::test]
async fn all_at_once_sends_and_settles_one_step() {
    let scenario = Scenario::with_dead_letters("targets-once", 300).await;
    scenario.start_consumer(accept()).await;
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 1_000_000});
    scenario.create_replay("try", spec).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        status
            .steps
            .iter()
            .map(|step| step.size)
            .collect::<Vec<_>>(),
        [300]
    );
    assert_eq!(
        scenario
            .replayed("targets-once", "try", "read_uncommitted")
            .await
            .len(),
        300
    );
}

#[tokio::test]
async fn all_at_once_fails_on_timeout_or_return() {
    let scenario = Scenario::with_dead_letters("targets-once-bad", 40).await;
    let spec = |mut spec: Value| {
        spec["action"] = json!("Replay");
        spec["strategy"] = json!("AllAtOnce");
        spec["messagesPerSecond"] = json!(1_000_000);
        spec
    };
    let half = json!({"selection": {"limit": 20}, "canary": {"stepTimeoutSeconds": 2, "consumerWaitSeconds": 0}});
    scenario.create_replay("unread", spec(half)).await;
    let (reason, status) = scenario.until_finished("unread").await;
    assert_eq!(reason, "NoneSettled", "{}", message(&status));
    scenario.start_consumer(reject()).await;
    scenario.create_replay("broken", spec(json!({}))).await;
    let (reason, status) = scenario.until_finished("broken").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
}

#[tokio::test]
async fn replays_are_tracked_per_target_topic() {
    let name = "targets-inspect";
    let scratch = "targets-inspect-scratch";
    let scenario = Scenario::with_dead_letters(name, 10).await;
    scenario.clients.create_topic(scratch, 1, json!({})).await;
    let target = json!({"topic": scratch});
    let first_four = json!({
        "action": "Replay", "strategy": "AllAtOnce", "target": target, "selection": {"limit": 4}, "messagesPerSecond": 1000,
    });
    scenario.create_replay("inspect", first_four).await;
    let (reason, status) = scenario.until_finished("inspect").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    scenario
        .create_replay("rest", json!({"strategy": "AllAtOnce", "target": target}))
        .await;
    assert_eq!(scenario.until_previewed("rest").await.messages, 6);
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "all",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    let (reason, status) = scenario.until_finished("all").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    scenario.assert_status_matches_kafka("all", &status).await;
    assert_eq!(
        scenario.replayed(name, "all", "read_committed").await.len(),
        10
    );
}

/// Starts a scenario with 30 dead letters whose keys are spread over six partitions as librdkafka
/// would.
async fn with_crc32_keys(name: &str) -> Scenario {
    let kafka = Kafka::shared().await;
    kafka.clients().create_topic(name, 6, json!({})).await;
    let scenario = Scenario::start_with_topic(kafka, name, 6).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    let record = |key: String| {
        let partition = partitioner::KeyHash::Crc32.partition(key.as_bytes(), 6);
        json!({"key": base64(&key), "value": base64("keyed"), "partition": partition})
    };
    let records: Vec<_> = (0..30).map(|i| record(format!("key {i}"))).collect();
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    scenario.reject_until(records.len()).await;
    scenario
}

/// Previews a replay and returns its warnings about keys.
async fn key_warnings(scenario: &Scenario, name: &str, spec: Value) -> Vec<Problem> {
    const KINDS: [ProblemKind; 3] = [
        ProblemKind::KeyOrder,
        ProblemKind::PartitionsDiffer,
        ProblemKind::NewerRecordSameKey,
    ];
    scenario.create_replay(name, spec).await;
    let problems = scenario.until_previewed(name).await.problems;
    problems
        .into_iter()
        .filter(|problem| KINDS.iter().any(|kind| problem.is(*kind)) && !problem.blocking)
        .collect()
}

#[tokio::test]
async fn preview_warns_when_keys_would_move() {
    let scenario = with_crc32_keys("targets-wider").await;
    let topic = "targets-wider-scratch";
    scenario
        .clients
        .create_topic(topic, 12, json!({"cleanup.policy": "compact"}))
        .await;
    let warnings = key_warnings(&scenario, "kept", json!({"target": {"topic": topic}})).await;
    let [warning] = &warnings[..] else {
        panic!("{warnings:?}")
    };
    assert_eq!((warning.name(), warning.messages), ("PartitionsDiffer", 30));
    assert!(
        warning
            .message
            .contains("target.partitioning: Key and target.keyHash: Crc32"),
        "{}",
        warning.message
    );

    let target = json!({"topic": topic, "groupId": "targets-wider-g", "partitioning": "Key", "keyHash": "Crc32"});
    assert_eq!(
        key_warnings(&scenario, "hashed", json!({"target": target})).await,
        []
    );
}

#[tokio::test]
async fn preview_warns_when_the_source_has_gained_partitions() {
    let scenario = with_crc32_keys("targets-grown").await;
    assert_eq!(key_warnings(&scenario, "before", json!({})).await, []);
    scenario
        .clients
        .request(
            "growPartitions",
            json!({"topic": scenario.name, "partitions": 12}),
        )
        .await;
    let warnings = key_warnings(&scenario, "after", json!({})).await;
    let [warning] = &warnings[..] else {
        panic!("{warnings:?}")
    };
    assert_eq!(warning.name(), "PartitionsDiffer");
    assert!(
        warning
            .message
            .contains("target.partitioning: Key and target.keyHash: Crc32"),
        "{}",
        warning.message
    );
    let target = json!({"partitioning": "Key", "keyHash": "Crc32"});
    assert_eq!(
        key_warnings(&scenario, "hashed", json!({"target": target})).await,
        []
    );
}

#[tokio::test]
async fn neighbors_show_added_partitions_if_few_messages_are_open() {
    let scenario = with_crc32_keys("targets-few").await;
    let grow = json!({"topic": scenario.name, "partitions": 12});
    scenario.clients.request("growPartitions", grow).await;
    let has_moved = |key: &String| partitioner::KeyHash::Crc32.partition(key.as_bytes(), 12) >= 6;
    let keys = (0..30).map(|i| format!("key {i}"));
    let (moved, unmoved): (Vec<_>, Vec<_>) = keys.partition(has_moved);
    let selected = moved[..3].iter().chain(&unmoved[..4]);
    let conditions = Vec::from_iter(selected.map(|key| format!("$key == {key:?}")));
    let selection = json!({"where": [conditions.join(" or ")]});
    let warnings = key_warnings(&scenario, "few", json!({"selection": selection})).await;
    let found = Vec::from_iter(warnings.iter().map(|it| (it.name(), it.messages)));
    assert_eq!(found, [("PartitionsDiffer", 7)]);
}
