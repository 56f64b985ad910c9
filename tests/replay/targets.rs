//! Where messages go, and which group says that they are done: another topic, by number or by key, share groups of others
//! and ordinary consumer groups.

use crate::support::{Clients, Found, Story, accept, base64, message, reject, until};
use redrive::kafka::partitioner;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// One record in every partition, and a consumer that has committed behind them.
async fn start_committed(clients: &Clients, group: &str, topic: &str, partitions: i32, protocol: &str) {
    let first: Vec<_> =
        (0..partitions).map(|partition| json!({"partition": partition, "value": base64("first")})).collect();
    clients.ask("produce", json!({"topic": topic, "records": first})).await;
    let arguments = json!({"name": group, "group": group, "topics": [topic], "protocol": protocol});
    clients.ask("startConsumer", arguments).await;
    let look = || clients.ask("consumerOffsets", json!({"group": group}));
    let all = |offsets: &Value| offsets.as_array().is_some_and(|all| all.len() == partitions as usize);
    until("committed offsets", look, all).await;
}

async fn replayed(story: &Story, topic: &str) -> Vec<Found> {
    let found = story.clients.read(topic, "read_committed").await;
    found.into_iter().filter(|record| record.header("redrive.replay").is_some()).collect()
}

fn from_partition(record: &Found) -> i32 {
    let from = record.header("redrive.replayed_from").unwrap_or_default();
    let place = from.split('@').next().unwrap_or_default();
    place.rsplit('-').next().and_then(|number| number.parse().ok()).unwrap_or(-1)
}

#[tokio::test]
async fn by_key_a_record_goes_where_the_java_client_sends_that_key() {
    let story = Story::begin("targets-key").await;
    let (clients, target) = (&story.clients, "targets-key-scratch");
    clients.create_topic(target, 7, json!({})).await;
    // Where the real producer puts each key.
    let keys: Vec<String> = (0..40).map(|i| format!("key {i}")).chain([String::new()]).collect();
    let keyed: Vec<_> = keys.iter().map(|key| json!({"key": base64(key), "value": base64("java")})).collect();
    let sent = clients.ask("produce", json!({"topic": target, "records": keyed})).await;
    let java = |index: usize| sent[index]["partition"].as_i64().expect("a partition") as i32;
    let expected: BTreeMap<Vec<u8>, i32> =
        keys.iter().enumerate().map(|(i, key)| (key.clone().into_bytes(), java(i))).collect();
    for (key, partition) in &expected {
        assert_eq!(partitioner::KeyHash::Murmur2.partition(key, 7), *partition, "{}", String::from_utf8_lossy(key));
    }
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    let keyless = (0..2).map(|partition| json!({"partition": partition, "value": base64("keyless")}));
    let records: Vec<_> = keys
        .iter()
        .enumerate()
        .map(|(i, key)| json!({"key": base64(key), "value": base64("ours"), "partition": i % 2}))
        .chain(keyless)
        .collect();
    clients.ask("produce", json!({"topic": "targets-key", "records": records})).await;
    story.reject_until(records.len()).await;
    let target_spec = json!({"topic": target, "partitioning": "Key"});
    let spec =
        json!({"action": "Replay", "strategy": "AllAtOnce", "target": target_spec, "messagesPerSecond": 1_000_000});
    story.create_replay("try", spec).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    let replayed = replayed(&story, target).await;
    assert_eq!(replayed.len(), records.len());
    for record in replayed {
        let expected = record.key.as_ref().map_or(from_partition(&record), |key| expected[key]);
        assert_eq!(record.partition, expected, "{:?}", record.key);
    }
}

#[tokio::test]
async fn source_keeps_the_partition_and_goes_by_key_where_the_target_has_fewer() {
    let story = Story::with_dead_letters("targets-fewer", 24).await;
    story.clients.create_topic("targets-fewer-one", 1, json!({})).await;
    story.clients.create_topic("targets-fewer-two", 2, json!({})).await;
    for (name, topic) in [("one", "targets-fewer-one"), ("two", "targets-fewer-two")] {
        let selection = json!({"includeReplayed": true});
        let spec =
            json!({"action": "Replay", "strategy": "AllAtOnce", "target": {"topic": topic}, "selection": selection});
        story.create_replay(name, spec).await;
        let (reason, status) = story.finished(name).await;
        assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    }
    assert_eq!(replayed(&story, "targets-fewer-one").await.len(), 24);
    let two = replayed(&story, "targets-fewer-two").await;
    assert_eq!(two.len(), 24);
    assert!(two.iter().all(|record| record.partition == from_partition(record)));
}

#[tokio::test]
async fn an_ordinary_consumer_group_settles_what_it_has_committed() {
    for protocol in ["consumer", "classic"] {
        let (name, target) = (format!("targets-{protocol}"), format!("targets-{protocol}-scratch"));
        let story = Story::with_dead_letters(&name, 30).await;
        story.clients.create_topic(&target, 2, json!({})).await;
        let group = format!("{name}-group");
        start_committed(&story.clients, &group, &target, 2, protocol).await;
        let spec = json!({"action": "Replay", "target": {"topic": target}, "messagesPerSecond": 1000});
        story.create_replay("healthy", spec).await;
        let (reason, status) = story.finished("healthy").await;
        assert_eq!(reason, "AllSettled", "{protocol}: {}", message(&status));
        assert_eq!(status.progress.map(|progress| (progress.sent, progress.settled)), Some((30, 30)));
        assert_eq!(replayed(&story, &target).await.len(), 30);

        story.clients.ask("stopConsumer", json!({"name": group})).await;
        let spec = json!({
            "action": "Replay", "target": {"topic": target, "groupId": group}, "canary": {"stepTimeoutSeconds": 3},
            "selection": {"includeReplayed": true},
        });
        story.create_replay("nobody", spec).await;
        let (reason, status) = story.finished("nobody").await;
        assert_eq!(reason, "NoneSettled", "{protocol}: {}", message(&status));
        assert_eq!(status.progress.map(|progress| progress.sent), Some(10));
    }
}

#[tokio::test]
async fn a_consumer_group_without_members_that_has_committed_nothing_blocks() {
    let story = Story::with_dead_letters("targets-uncommitted", 3).await;
    story.clients.create_topic("targets-uncommitted-scratch", 1, json!({})).await;
    start_committed(&story.clients, "targets-uncommitted-g", "targets-uncommitted-scratch", 1, "consumer").await;
    story.clients.ask("stopConsumer", json!({"name": "targets-uncommitted-g"})).await;
    story.clients.ask("growPartitions", json!({"topic": "targets-uncommitted-scratch", "partitions": 3})).await;
    let target = json!({"topic": "targets-uncommitted-scratch", "groupId": "targets-uncommitted-g"});
    story.create_replay("try", json!({"action": "Replay", "target": target})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    assert!(message(&status).contains("has no committed offset on"), "{}", message(&status));
}

/// A share group on a topic of its own, with a dead-letter topic of its own.
async fn testers(clients: &Clients, group: &str, topic: &str, dead_letters: &str, rules: Value) {
    clients.create_topic(topic, 1, json!({})).await;
    clients.create_topic(dead_letters, 1, json!({"errors.deadletterqueue.group.enable": "true"})).await;
    let configs = json!({"share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": dead_letters});
    clients.ask("alterConfigs", json!({"resource": "GROUP", "name": group, "set": configs})).await;
    clients.start_share_consumer(group, group, topic, rules).await;
}

#[tokio::test]
async fn what_another_share_group_rejects_is_found_in_its_own_dead_letter_topic() {
    let story = Story::with_dead_letters("targets-other", 30).await;
    let (group, topic) = ("targets-other-g", "targets-other-scratch");
    testers(&story.clients, group, topic, "dlq.targets-other-g", reject()).await;
    story.create_replay("try", json!({"action": "Replay", "target": {"topic": topic, "groupId": group}})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    assert_eq!(story.replayed(topic, "try", "read_uncommitted").await.len(), 10, "the first step and no more");
    assert!(!status.returned.is_empty());
    assert_eq!(story.dead_letters().await.len(), 30, "nothing in the ShareGroupDLQ's own");
}

#[tokio::test]
async fn a_dead_letter_topic_that_comes_into_force_in_mid_step_is_looked_at_too_and_by_the_next_owner() {
    let story = Story::with_dead_letters("targets-moved", 30).await;
    let (group, topic) = ("targets-moved-g", "targets-moved-scratch");
    testers(&story.clients, group, topic, "dlq.targets-moved-a", json!({"default": "HOLD"})).await;
    let configs = json!({"errors.deadletterqueue.group.enable": "true"});
    story.clients.create_topic("dlq.targets-moved-b", 1, configs).await;
    let target = json!({"topic": topic, "groupId": group});
    story.create_replay("try", json!({"action": "Replay", "target": target, "onInterruption": "Resume"})).await;
    story.until_replay("try", "a step to settle", |status| crate::support::reason(status) == "Settling").await;
    let set = json!({"errors.deadletterqueue.topic.name": "dlq.targets-moved-b"});
    story.clients.ask("alterConfigs", json!({"resource": "GROUP", "name": group, "set": set})).await;
    let ledger = || async {
        let found = story.clients.read(&story.ledger(), "read_committed").await;
        let start =
            |record: &Found| record.key.as_ref().is_some_and(|key| String::from_utf8_lossy(key).contains("/start/"));
        let starts = found.into_iter().filter(start).filter_map(|record| record.value);
        starts.map(|value| String::from_utf8_lossy(&value).into_owned()).next_back().unwrap_or_default()
    };
    until("the new topic in the ledger", ledger, |start| start.contains("dlq.targets-moved-b")).await;
    story.operator.kill();
    story.operator.ended().await;
    story.clients.change_rules(group, reject()).await;
    let count = || story.clients.read("dlq.targets-moved-b", "read_uncommitted");
    until("what came back while nobody looked", count, |letters| letters.len() >= 10).await;
    let _second = crate::support::Operator::start("targets-moved", &[]).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    assert_eq!(story.replayed(topic, "try", "read_uncommitted").await.len(), 10);
}

#[tokio::test]
async fn all_at_once_sends_everything_in_one_step_and_watches_it() {
    let story = Story::with_dead_letters("targets-once", 300).await;
    story.start_consumer(accept()).await;
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 1_000_000});
    story.create_replay("try", spec).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(status.steps.iter().map(|step| step.size).collect::<Vec<_>>(), [300]);
    assert_eq!(story.replayed("targets-once", "try", "read_uncommitted").await.len(), 300);
}

#[tokio::test]
async fn all_at_once_ends_where_something_comes_back_and_where_nobody_takes_anything() {
    let story = Story::with_dead_letters("targets-once-bad", 40).await;
    let spec = |more: Value| {
        let mut spec = json!({"action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 1_000_000});
        more.as_object().into_iter().flatten().for_each(|(name, value)| spec[name] = value.clone());
        spec
    };
    let half = json!({"selection": {"limit": 20}, "canary": {"stepTimeoutSeconds": 2}});
    story.create_replay("nobody", spec(half)).await;
    let (reason, status) = story.finished("nobody").await;
    assert_eq!(reason, "NoneSettled", "{}", message(&status));
    story.start_consumer(reject()).await;
    story.create_replay("broken", spec(json!({}))).await;
    let (reason, status) = story.finished("broken").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
}

#[tokio::test]
async fn a_look_at_messages_on_another_topic_takes_none_from_their_source_and_is_not_repeated() {
    let (name, scratch) = ("targets-look", "targets-look-scratch");
    let story = Story::with_dead_letters(name, 10).await;
    story.clients.create_topic(scratch, 1, json!({})).await;
    let target = json!({"topic": scratch});
    let some = json!({
        "action": "Replay", "strategy": "AllAtOnce", "target": target, "selection": {"limit": 4}, "messagesPerSecond": 1000,
    });
    story.create_replay("look", some).await;
    let (reason, status) = story.finished("look").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    story.create_replay("rest", json!({"strategy": "AllAtOnce", "target": target})).await;
    assert_eq!(story.previewed("rest").await.messages, 6);
    story.start_consumer(accept()).await;
    story.create_replay("all", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("all").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    story.is_told_truly("all", &status).await;
    assert_eq!(story.replayed(name, "all", "read_committed").await.len(), 10);
}
