//! What users of tools like this have met: load, refusals, conflicts, ends, and objects that change under a replay.

use super::helpers::{replay_spec, sent_count};
use crate::support::proxy::{END_TXN, Gate, PRODUCE, Side};
use crate::support::{
    ApiGate, Cluster, Found, Kafka, Operator, Options, Setting, Story, accept, accept_but, base64, letters, message,
    reject, until,
};
use redrive::api::ProblemType;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// A status below this size is cheap to read and watch. The API server's own limit is higher.
const MAX_STATUS_BYTES: usize = 64 * 1024;

#[tokio::test]
async fn selection_is_exact_while_dead_letters_keep_arriving() {
    let name = "replay-load";
    let story = Story::with_dead_letters(name, 2000).await;
    let traffic = json!([{"key": base64("traffic"), "value": base64("v")}]);
    let producer = json!({"name": name, "topic": name, "records": traffic, "everyMillis": 5});
    story.clients.ask("startTraffic", producer).await;
    story.start_consumer(json!({"default": "ACCEPT", "rules": [{"then": "REJECT", "key": base64("traffic")}]})).await;
    let dlq_end = || async {
        story.clients.ask("offsets", json!({"topic": story.dead_letter_topic()})).await["0"]["end"].as_i64()
    };
    until("dead letters from the live traffic", dlq_end, |end| end.is_some_and(|end| end > 2100)).await;
    story
        .create_replay("oldest", replay_spec(json!({"selection": {"limit": 2000}, "messagesPerSecond": 1_000_000})))
        .await;
    let (reason, status) = story.finished("oldest").await;
    let end = dlq_end().await;
    story.clients.ask("stopTraffic", json!({"name": name})).await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert!(end.is_some_and(|end| end > 2300), "dead letters must keep arriving during the replay: {end:?}");
    let replayed = story.replayed(name, "oldest", "read_uncommitted").await;
    let selected: BTreeSet<_> = (0..2000).map(|offset| format!("dlq.{name}-0@{offset}")).collect();
    assert_eq!(replayed.len(), 2000);
    assert_eq!(replayed.into_iter().collect::<BTreeSet<_>>(), selected);
}

#[tokio::test]
async fn kill_between_steps_leaves_the_rest_to_next_replay() {
    let name = "replay-third";
    let story = Story::with_dead_letters(name, 60).await;
    story.start_consumer(accept()).await;
    // The claim and the start take one transaction each and every step takes two, so the ninth is the intent of step 4.
    let gate = Gate { api: END_TXN, contains: vec![story.ledger()], nth: 9, side: Side::Request };
    let held = story.kafka.proxy.hold(gate);
    story.create_replay("killed", replay_spec(json!({"canary": {"maxStepSize": 10}}))).await;
    held.reached().await;
    story.operator.kill();
    story.operator.ended().await;
    held.release();
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("killed").await;
    assert_eq!((reason.as_str(), sent_count(&status)), ("Interrupted", 30), "{}", message(&status));
    story.is_told_truly("killed", &status).await;
    story.create_replay("rest", replay_spec(json!({}))).await;
    let (reason, rest) = story.finished("rest").await;
    assert_eq!((reason.as_str(), sent_count(&rest)), ("AllSettled", 30), "{}", message(&rest));
    let dlq = story.dead_letter_topic();
    let both: BTreeSet<_> = letters(&dlq, &[&status.sent, &rest.sent]).into_iter().collect();
    assert_eq!(both.len(), 60, "each message is in exactly one replay");
}

#[tokio::test]
async fn other_groups_on_target_block_replay_until_allowed() {
    let name = "replay-readers";
    let story = Story::with_dead_letters(name, 6).await;
    let configs = json!({
        "share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": story.dead_letter_topic(),
    });
    let group_config = |group: &str| json!({"resource": "GROUP", "name": group, "set": configs});
    for group in ["replay-readers-audit", "replay-readers-testers"] {
        story.clients.ask("alterConfigs", group_config(group)).await;
    }
    story.clients.start_share_consumer("replay-readers-audit", "replay-readers-audit", name, accept()).await;
    let analytics = json!({"name": "replay-readers-analytics", "group": "replay-readers-analytics", "topics": [name]});
    story.clients.ask("startConsumer", analytics).await;
    let others = ["replay-readers-analytics", "replay-readers-audit"];
    for group in others {
        let snapshot = || story.clients.ask("snapshot", json!({"about": group}));
        let has_offsets =
            |snapshot: &Value| snapshot["groups"][group]["offsets"].as_array().is_some_and(|list| !list.is_empty());
        until("the other reader's offsets", snapshot, has_offsets).await;
    }
    story.start_consumer(accept()).await;

    story.clients.create_topic("replay-readers-scratch", 1, json!({})).await;
    let testers = "replay-readers-testers";
    story.clients.start_share_consumer(testers, testers, "replay-readers-scratch", accept()).await;
    let target = json!({"topic": "replay-readers-scratch", "groupId": testers});
    story.create_replay("scratch", replay_spec(json!({"target": target, "selection": {"limit": 2}}))).await;
    let (reason, status) = story.finished("scratch").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert!(story.replayed(name, "scratch", "read_uncommitted").await.is_empty(), "the source gets nothing");

    story.create_replay("blocked", replay_spec(json!({}))).await;
    let (reason, status) = story.finished("blocked").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    let summary = status.preview.map(|preview| preview.summary).unwrap_or_default();
    for group in others {
        assert!(summary.find(group).is_some_and(|index| index < 150), "the summary starts with both groups: {summary}");
    }
    story.create_replay("half", replay_spec(json!({"allowOtherReaders": ["replay-readers-audit"]}))).await;
    assert_eq!(story.finished("half").await.0, "Blocked");
    assert!(story.replayed(name, "half", "read_uncommitted").await.is_empty());
    story.create_replay("allowed", replay_spec(json!({"allowOtherReaders": others}))).await;
    assert_eq!(story.finished("allowed").await.0, "AllSettled");
}

/// Starts a broker that enforces ACLs. A resource without any ACL is open to everyone.
async fn broker_with_acls() -> &'static Kafka {
    let properties = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nallow.everyone.if.no.acl.found=true\n";
    Kafka::own(Options { properties: properties.into(), ..Options::default() }).await
}

#[tokio::test]
async fn missing_write_acl_blocks_replay() {
    let name = "replay-rights";
    let topics = [name, "replay-rights-b", "replay-rights-c"];
    let story = Story::begin_on(broker_with_acls().await, name).await;
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    for (topic, count) in topics.into_iter().zip([4, 3, 2]) {
        if topic != name {
            story.clients.create_topic(topic, 1, json!({})).await;
        }
        story.clients.produce(topic, count, 1).await;
    }
    let consumer = json!({"name": name, "group": name, "topics": topics, "rules": reject()});
    story.clients.ask("startShareConsumer", consumer).await;
    until("the dead letters", || story.dead_letters(), |letters| letters.len() == 9).await;
    story.clients.change_rules(name, accept()).await;
    let topic_acl = |operation: &str| json!({"resource": "TOPIC", "name": "replay-rights-b", "operation": operation});
    story.clients.ask("allow", topic_acl("ALL")).await;
    story.clients.ask("deny", topic_acl("WRITE")).await;

    story.create_replay("all", replay_spec(json!({}))).await;
    let (reason, status) = story.finished("all").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    let problems = status.preview.clone().map(|preview| preview.problems).unwrap_or_default();
    let problem = problems.iter().find(|problem| problem.type_ == ProblemType::NotAuthorized).expect("NotAuthorized");
    assert_eq!((problem.blocking, problem.messages), (true, 3));
    assert!(problem.message.contains("replay-rights-b"), "{}", problem.message);
    for topic in topics {
        assert!(story.replayed(topic, "all", "read_uncommitted").await.is_empty(), "{topic} gets nothing");
    }

    story.create_replay("others", replay_spec(json!({"onUnsendable": "Skip"}))).await;
    let (reason, status) = story.finished("others").await;
    let skipped = status.progress.as_ref().map(|progress| progress.skipped);
    assert_eq!((reason.as_str(), sent_count(&status), skipped), ("AllSettled", 6, Some(3)), "{}", message(&status));
    story.clients.ask("withdraw", topic_acl("WRITE")).await;
    story.create_replay("granted", replay_spec(json!({}))).await;
    let (reason, status) = story.finished("granted").await;
    assert_eq!((reason.as_str(), sent_count(&status)), ("AllSettled", 3), "{}", message(&status));

    let transactional_id_acl =
        |operation: &str| json!({"resource": "TRANSACTIONAL_ID", "name": "*", "operation": operation});
    story.clients.ask("allow", transactional_id_acl("ALL")).await;
    story.clients.ask("deny", transactional_id_acl("WRITE")).await;
    story.create_replay("unfenced", replay_spec(json!({"selection": {"includeReplayed": true}}))).await;
    let (reason, status) = story.finished("unfenced").await;
    assert_eq!((reason.as_str(), sent_count(&status)), ("Blocked", 0), "{}", message(&status));
    assert!(message(&status).contains("grant Write and Describe on transactional ids"), "{}", message(&status));
}

/// Starts a replay of 30 messages, of which the 16th is large. Returns with the first step sent and no consumer running.
async fn with_a_large_message(name: &str) -> Story {
    let story = Story::begin_with_topic(Kafka::shared().await, name, 1).await;
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    let record = |i: usize| json!({"partition": 0, "value": base64(&"v".repeat(if i == 15 { 20_000 } else { 10 }))});
    let records: Vec<_> = (0..30).map(record).collect();
    story.clients.ask("produce", json!({"topic": name, "records": records})).await;
    story.reject_until(30).await;
    story.create_replay("try", replay_spec(json!({}))).await;
    story.until_sent("try", 10).await;
    story
}

#[tokio::test]
async fn rejected_record_does_not_count_as_sent() {
    let name = "replay-refused";
    Kafka::shared().await.clients().create_topic(name, 1, json!({})).await;
    let story = with_a_large_message(name).await;
    let limit = |bytes: &str| json!({"resource": "TOPIC", "name": name, "set": {"max.message.bytes": bytes}});
    story.clients.ask("alterConfigs", limit("10000")).await;
    story.start_consumer(accept()).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), sent_count(&status)), ("Failed", 10), "{}", message(&status));
    let letters = letters(&story.dead_letter_topic(), &[&status.sent]);
    assert!(!letters.contains(&format!("dlq.{name}-0@15")), "{letters:?}");
    story.is_told_truly("try", &status).await;

    story.clients.ask("alterConfigs", limit("1000000")).await;
    story.create_replay("again", replay_spec(json!({"selection": {"includeReplayed": false}}))).await;
    let (reason, again) = story.finished("again").await;
    assert_eq!(reason, "AllSettled", "{}", message(&again));
    let uncertain = status.progress.as_ref().map_or(0, |progress| progress.uncertain);
    assert_eq!(sent_count(&again), 30 - sent_count(&status) - uncertain);
    story.is_told_truly("again", &again).await;
}

#[tokio::test]
async fn graceful_shutdown_finishes_the_batch_in_flight() {
    let name = "replay-graceful";
    let story = Story::with_one_partition(name, 60).await;
    story.start_consumer(accept()).await;
    let contains = vec![story.ledger(), "redrive.dead_letter".into()];
    let held = story.kafka.proxy.hold(Gate { api: PRODUCE, contains, nth: 2, side: Side::Answer });
    story.create_replay("resumed", replay_spec(json!({}))).await;
    held.reached().await;
    story.operator.terminate();
    held.release();
    story.operator.ended().await;
    let ledger = story.clients.read(&story.ledger(), "read_committed").await;
    let last = ledger.last().and_then(|entry| entry.key.clone()).map(|key| String::from_utf8_lossy(&key).into_owned());
    assert!(last.as_ref().is_some_and(|key| key.contains("/release/")), "{last:?}");
    assert_eq!(story.replayed(name, "resumed", "read_committed").await.len(), 30, "the batch in flight is committed");
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("resumed").await;
    assert_eq!((reason.as_str(), sent_count(&status)), ("AllSettled", 60), "{}", message(&status));
    assert_eq!(status.progress.as_ref().map(|progress| progress.uncertain), Some(0));
    story.is_told_truly("resumed", &status).await;
}

#[tokio::test]
async fn dead_letter_of_transaction_marker_is_skipped() {
    let name = "replay-phantom";
    let kafka = Kafka::shared().await;
    let setting = Setting::with_locks_of(1000);
    kafka.clients().create_topic(name, setting.partitions as i32, json!({})).await;
    let story = Story::begin_with_topic(kafka, name, setting.partitions).await;
    story.apply_dlq(setting.dlq).await;
    story.until_dlq("Ready", "True").await;
    let five: Vec<_> = (0..5).map(|i| json!({"partition": 0, "value": base64(&i.to_string())})).collect();
    for _ in 0..2 {
        story.clients.ask("produce", json!({"topic": name, "records": five, "transaction": "commit"})).await;
    }
    for _ in 0..2 {
        let crashing = story.clients.apart();
        crashing.start_share_consumer("crashing", name, name, json!({"default": "CRASH"})).await;
        crashing.crashed().await;
    }
    // The topic holds ten records, plus transaction markers at offsets 5 and 11.
    let letters = until("the dead letters", || story.dead_letters(), |letters| letters.len() >= 11).await;
    let source_offset = |letter: &Found| letter.header("__dlq.errors.offset").unwrap_or_default();
    assert!(
        letters.iter().any(|letter| source_offset(letter) == "5"),
        "this Kafka version no longer dead-letters transaction markers: {letters:?}"
    );
    story.start_consumer(accept()).await;
    story.create_replay("try", replay_spec(json!({}))).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), sent_count(&status)), ("AllSettled", 10), "{}", message(&status));
    let summary = status.preview.map(|preview| preview.summary).unwrap_or_default();
    assert!(summary.contains("offsets that hold no record"), "{summary}");
    let records = story.clients.read(name, "read_uncommitted").await;
    let origins: BTreeSet<_> = records.iter().filter_map(|record| record.header("redrive.replayed_from")).collect();
    let expected = (0..5).chain(6..11).map(|offset| format!("{name}-0@{offset}"));
    assert_eq!(origins, expected.collect());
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
async fn recreated_target_stops_replay() {
    let name = "replay-anew";
    let story = Story::with_dead_letters(name, 30).await;
    story.create_replay("try", replay_spec(json!({}))).await;
    story.until_sent("try", 10).await;
    story.clients.ask("deleteTopic", json!({"topic": name})).await;
    story.clients.create_topic(name, 2, json!({})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), sent_count(&status)), ("TargetChanged", 10), "{}", message(&status));
    assert!(story.clients.read(name, "read_uncommitted").await.is_empty(), "nothing goes to the new topic");
}

#[tokio::test]
async fn deleted_dead_letter_topic_stops_replay() {
    let name = "replay-dlq-anew";
    let story = Story::with_dead_letters(name, 30).await;
    story.create_replay("try", replay_spec(json!({}))).await;
    story.until_sent("try", 10).await;
    story.clients.ask("deleteTopic", json!({"topic": story.dead_letter_topic()})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), sent_count(&status)), ("TargetChanged", 10), "{}", message(&status));
    assert_eq!(story.replayed(name, "try", "read_uncommitted").await.len(), 10);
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
