//! What users of tools like this have met: load, refusals, conflicts, ends, and objects that change under a replay.

use crate::support::proxy::{END_TXN, Gate, PRODUCE, Side};
use crate::support::{
    ApiGate, Cluster, Kafka, Operator, Options, Setting, Story, accept, accept_but, base64, letters, message, reject,
    until,
};
use redrive::api::{DLQReplayStatus, ProblemType};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The API server's own limit for an etcd value is higher; below this a status is quick to read and to watch.
const STATUS_BYTES: usize = 64 * 1024;

fn replay(more: Value) -> Value {
    let mut spec = json!({"action": "Replay", "messagesPerSecond": 1000});
    for (name, value) in more.as_object().into_iter().flatten() {
        spec[name] = value.clone();
    }
    spec
}

fn sent(status: &DLQReplayStatus) -> i64 {
    status.progress.as_ref().map_or(0, |progress| progress.sent)
}

#[tokio::test]
async fn a_selection_is_sent_exactly_while_hundreds_a_second_are_dead_lettered() {
    let name = "cases-load";
    let story = Story::with_dead_letters(name, 2000).await;
    let traffic = json!([{"key": base64("traffic"), "value": base64("v")}]);
    let every = json!({"name": name, "topic": name, "records": traffic, "everyMillis": 5});
    story.clients.ask("startTraffic", every).await;
    story.start_consumer(json!({"default": "ACCEPT", "rules": [{"then": "REJECT", "key": base64("traffic")}]})).await;
    let ends = || async {
        story.clients.ask("offsets", json!({"topic": story.dead_letter_topic()})).await["0"]["end"].as_i64()
    };
    until("dead letters of the traffic", ends, |end| end.is_some_and(|end| end > 2100)).await;
    story.create_replay("oldest", replay(json!({"selection": {"limit": 2000}, "messagesPerSecond": 1_000_000}))).await;
    let (reason, status) = story.finished("oldest").await;
    let end = ends().await;
    story.clients.ask("stopTraffic", json!({"name": name})).await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert!(end.is_some_and(|end| end > 2300), "it was dead-lettered all the time: {end:?}");
    let replayed = story.replayed(name, "oldest", "read_uncommitted").await;
    let selected: BTreeSet<_> = (0..2000).map(|offset| format!("dlq.{name}-0@{offset}")).collect();
    assert_eq!(replayed.len(), 2000);
    assert_eq!(replayed.into_iter().collect::<BTreeSet<_>>(), selected);
}

#[tokio::test]
async fn killed_after_the_third_of_six_steps_it_is_interrupted_and_another_replay_sends_exactly_the_rest() {
    let name = "cases-third";
    let story = Story::with_dead_letters(name, 60).await;
    story.start_consumer(accept()).await;
    // Transactions: claim, start, and two for each step. The ninth would be the intent of the fourth step.
    let gate = Gate { api: END_TXN, contains: vec![story.ledger()], nth: 9, side: Side::Request };
    let held = story.kafka.proxy.hold(gate);
    story.create_replay("cut", replay(json!({"canary": {"maxStepSize": 10}}))).await;
    held.reached().await;
    story.operator.kill();
    story.operator.ended().await;
    held.release();
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("cut").await;
    assert_eq!((reason.as_str(), sent(&status)), ("Interrupted", 30), "{}", message(&status));
    story.is_told_truly("cut", &status).await;
    story.create_replay("rest", replay(json!({}))).await;
    let (reason, rest) = story.finished("rest").await;
    assert_eq!((reason.as_str(), sent(&rest)), ("AllSettled", 30), "{}", message(&rest));
    let dlq = story.dead_letter_topic();
    let both: BTreeSet<_> = letters(&dlq, &[&status.sent, &rest.sent]).into_iter().collect();
    assert_eq!(both.len(), 60, "each once, in one of the two");
}

#[tokio::test]
async fn other_readers_of_either_kind_block_until_allowed_and_get_nothing_of_a_replay_to_another_topic() {
    let name = "cases-readers";
    let story = Story::with_dead_letters(name, 6).await;
    let configs = json!({
        "share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": story.dead_letter_topic(),
    });
    let earliest = |group: &str| json!({"resource": "GROUP", "name": group, "set": configs});
    for group in ["cases-readers-audit", "cases-readers-testers"] {
        story.clients.ask("alterConfigs", earliest(group)).await;
    }
    story.clients.start_share_consumer("cases-readers-audit", "cases-readers-audit", name, accept()).await;
    let analytics = json!({"name": "cases-readers-analytics", "group": "cases-readers-analytics", "topics": [name]});
    story.clients.ask("startConsumer", analytics).await;
    let others = ["cases-readers-analytics", "cases-readers-audit"];
    for group in others {
        let reads = || story.clients.ask("snapshot", json!({"about": group}));
        let found = |seen: &Value| seen["groups"][group]["offsets"].as_array().is_some_and(|list| !list.is_empty());
        until("the other reader's offsets", reads, found).await;
    }
    story.start_consumer(accept()).await;

    story.clients.create_topic("cases-readers-scratch", 1, json!({})).await;
    let testers = "cases-readers-testers";
    story.clients.start_share_consumer(testers, testers, "cases-readers-scratch", accept()).await;
    let target = json!({"topic": "cases-readers-scratch", "groupId": testers});
    story.create_replay("scratch", replay(json!({"target": target, "selection": {"limit": 2}}))).await;
    let (reason, status) = story.finished("scratch").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert!(story.replayed(name, "scratch", "read_uncommitted").await.is_empty(), "the source gets nothing");

    story.create_replay("blocked", replay(json!({}))).await;
    let (reason, status) = story.finished("blocked").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    let summary = status.preview.map(|preview| preview.summary).unwrap_or_default();
    for group in others {
        assert!(summary.find(group).is_some_and(|at| at < 150), "the preview leads with both: {summary}");
    }
    story.create_replay("half", replay(json!({"allowOtherReaders": ["cases-readers-audit"]}))).await;
    assert_eq!(story.finished("half").await.0, "Blocked");
    assert!(story.replayed(name, "half", "read_uncommitted").await.is_empty());
    story.create_replay("allowed", replay(json!({"allowOtherReaders": others}))).await;
    assert_eq!(story.finished("allowed").await.0, "AllSettled");
}

/// Brokers that ask who may do what; without a rule for a resource everybody may everything.
async fn with_rights() -> &'static Kafka {
    let properties = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nallow.everyone.if.no.acl.found=true\n";
    Kafka::own(Options { properties: properties.into(), ..Options::default() }).await
}

#[tokio::test]
async fn without_the_right_to_write_to_one_of_three_targets_nothing_is_sent_and_the_number_is_told() {
    let (name, topics) = ("cases-rights", ["cases-rights", "cases-rights-b", "cases-rights-c"]);
    let story = Story::begin_on(with_rights().await, name).await;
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
    let right = |operation: &str| json!({"resource": "TOPIC", "name": "cases-rights-b", "operation": operation});
    story.clients.ask("allow", right("ALL")).await;
    story.clients.ask("deny", right("WRITE")).await;

    story.create_replay("all", replay(json!({}))).await;
    let (reason, status) = story.finished("all").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    let problems = status.preview.clone().map(|preview| preview.problems).unwrap_or_default();
    let problem = problems.iter().find(|one| one.type_ == ProblemType::NotAuthorized).expect("NotAuthorized");
    assert_eq!((problem.blocking, problem.messages), (true, 3));
    assert!(problem.message.contains("cases-rights-b"), "{}", problem.message);
    for topic in topics {
        assert!(story.replayed(topic, "all", "read_uncommitted").await.is_empty(), "{topic} gets nothing");
    }

    story.create_replay("others", replay(json!({"onUnsendable": "Skip"}))).await;
    let (reason, status) = story.finished("others").await;
    let skipped = status.progress.as_ref().map(|progress| progress.skipped);
    assert_eq!((reason.as_str(), sent(&status), skipped), ("AllSettled", 6, Some(3)), "{}", message(&status));
    story.clients.ask("withdraw", right("WRITE")).await;
    story.create_replay("granted", replay(json!({}))).await;
    let (reason, status) = story.finished("granted").await;
    assert_eq!((reason.as_str(), sent(&status)), ("AllSettled", 3), "{}", message(&status));

    let ids = |operation: &str| json!({"resource": "TRANSACTIONAL_ID", "name": "*", "operation": operation});
    story.clients.ask("allow", ids("ALL")).await;
    story.clients.ask("deny", ids("WRITE")).await;
    story.create_replay("unfenced", replay(json!({"selection": {"includeReplayed": true}}))).await;
    let (reason, status) = story.finished("unfenced").await;
    assert_eq!((reason.as_str(), sent(&status)), ("Blocked", 0), "{}", message(&status));
    assert!(message(&status).contains("grant Write and Describe on transactional ids"), "{}", message(&status));
}

/// Thirty messages of which the sixteenth is large. The first step is sent, and waits for a consumer.
async fn with_a_large_message(name: &str) -> Story {
    let story = Story::begin_with_topic(Kafka::shared().await, name, 1).await;
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    let record = |i: usize| json!({"partition": 0, "value": base64(&"v".repeat(if i == 15 { 20_000 } else { 10 }))});
    let records: Vec<_> = (0..30).map(record).collect();
    story.clients.ask("produce", json!({"topic": name, "records": records})).await;
    story.reject_until(30).await;
    story.create_replay("try", replay(json!({}))).await;
    story.until_sent("try", 10).await;
    story
}

#[tokio::test]
async fn what_the_broker_refuses_does_not_count_as_sent() {
    let name = "cases-refused";
    Kafka::shared().await.clients().create_topic(name, 1, json!({})).await;
    let story = with_a_large_message(name).await;
    let limit = |bytes: &str| json!({"resource": "TOPIC", "name": name, "set": {"max.message.bytes": bytes}});
    story.clients.ask("alterConfigs", limit("10000")).await;
    story.start_consumer(accept()).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), sent(&status)), ("Failed", 10), "{}", message(&status));
    let letters = letters(&story.dead_letter_topic(), &[&status.sent]);
    assert!(!letters.contains(&format!("dlq.{name}-0@15")), "{letters:?}");
    story.is_told_truly("try", &status).await;

    story.clients.ask("alterConfigs", limit("1000000")).await;
    story.create_replay("again", replay(json!({"selection": {"includeReplayed": false}}))).await;
    let (reason, again) = story.finished("again").await;
    assert_eq!(reason, "AllSettled", "{}", message(&again));
    let uncertain = status.progress.as_ref().map_or(0, |progress| progress.uncertain);
    assert_eq!(sent(&again), 30 - sent(&status) - uncertain);
    story.is_told_truly("again", &again).await;
}

#[tokio::test]
async fn a_graceful_end_in_the_middle_of_a_slice_finishes_it_and_is_no_interruption() {
    let name = "cases-graceful";
    let story = Story::with_one_partition(name, 60).await;
    story.start_consumer(accept()).await;
    let contains = vec![story.ledger(), "redrive.dead_letter".into()];
    let held = story.kafka.proxy.hold(Gate { api: PRODUCE, contains, nth: 2, side: Side::Answer });
    story.create_replay("goes-on", replay(json!({}))).await;
    held.reached().await;
    story.operator.terminate();
    held.release();
    story.operator.ended().await;
    let ledger = story.clients.read(&story.ledger(), "read_committed").await;
    let last = ledger.last().and_then(|entry| entry.key.clone()).map(|key| String::from_utf8_lossy(&key).into_owned());
    assert!(last.as_ref().is_some_and(|key| key.contains("/release/")), "{last:?}");
    assert_eq!(story.replayed(name, "goes-on", "read_committed").await.len(), 30, "the slice in hand is finished");
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("goes-on").await;
    assert_eq!((reason.as_str(), sent(&status)), ("AllSettled", 60), "{}", message(&status));
    assert_eq!(status.progress.as_ref().map(|progress| progress.uncertain), Some(0));
    story.is_told_truly("goes-on", &status).await;
}

#[tokio::test]
async fn a_dead_letter_of_a_transaction_marker_is_nobodys_message_and_is_never_sent() {
    let name = "cases-phantom";
    let kafka = Kafka::shared().await;
    let setting = Setting::with_locks_of(1000);
    kafka.clients().create_topic(name, setting.partitions as i32, json!({})).await;
    let story = Story::begin_with_topic(kafka, name, setting.partitions).await;
    story.apply_dlq(setting.dlq).await;
    story.until_dlq("Ready", "True").await;
    let five: Vec<_> = (0..5).map(|i| json!({"partition": 0, "value": base64(&i.to_string())})).collect();
    for ending in ["commit", "commit"] {
        story.clients.ask("produce", json!({"topic": name, "records": five, "transaction": ending})).await;
    }
    for _ in 0..2 {
        let crashing = story.clients.apart();
        crashing.start_share_consumer("crashing", name, name, json!({"default": "CRASH"})).await;
        crashing.crashed().await;
    }
    // Ten records, and the markers at the offsets 5 and 11.
    let letters = until("the dead letters", || story.dead_letters(), |letters| letters.len() >= 11).await;
    let of = |letter: &crate::support::Found| letter.header("__dlq.errors.offset").unwrap_or_default();
    assert!(
        letters.iter().any(|letter| of(letter) == "5"),
        "a phantom, or this Kafka writes none any more: {letters:?}"
    );
    story.start_consumer(accept()).await;
    story.create_replay("try", replay(json!({}))).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), sent(&status)), ("AllSettled", 10), "{}", message(&status));
    let summary = status.preview.map(|preview| preview.summary).unwrap_or_default();
    assert!(summary.contains("offsets that hold no record"), "{summary}");
    let found = story.clients.read(name, "read_uncommitted").await;
    let from: BTreeSet<_> = found.iter().filter_map(|record| record.header("redrive.replayed_from")).collect();
    let records = (0..5).chain(6..11).map(|offset| format!("{name}-0@{offset}"));
    assert_eq!(from, records.collect());
}

#[tokio::test]
async fn a_conflict_at_the_status_write_sends_nothing_twice_and_the_status_catches_up() {
    let name = "cases-conflict";
    let cluster = Cluster::shared().await;
    cluster.namespace(name).await;
    let gate = ApiGate::start(cluster);
    let operator = Operator::start_behind(&gate, name, &[]).await;
    let kafka = Kafka::shared().await;
    kafka.clients().create_topic(name, 1, json!({})).await;
    let story = Story::begin_with_operator(kafka, name, 1, operator).await;
    let story = story.and_dead_letters(40, json!({})).await;
    story.start_consumer(accept()).await;
    let refused = gate.refuse_status("step 3, ");
    let at_the_end = gate.refuse_status("\"reason\":\"AllSettled\"");
    story.create_replay("try", replay(json!({"canary": {"maxStepSize": 10}}))).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert!(refused.patch().is_some() && at_the_end.patch().is_some(), "both were met");
    assert_eq!(
        status.steps.iter().map(|step| (step.number, step.sent)).collect::<Vec<_>>(),
        [(1, 10), (2, 10), (3, 10), (4, 10)]
    );
    assert_eq!(story.replayed(name, "try", "read_uncommitted").await.len(), 40);
    story.is_told_truly("try", &status).await;
}

#[tokio::test]
async fn of_many_steps_the_status_keeps_the_newest_and_the_totals() {
    let name = "cases-steps";
    let story = Story::with_dead_letters(name, 25).await;
    story.start_consumer(accept()).await;
    let canary = json!({"initialStepSize": 1, "maxStepSize": 1});
    story.create_replay("try", replay(json!({"canary": canary, "messagesPerSecond": 1_000_000}))).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), sent(&status)), ("AllSettled", 25), "{}", message(&status));
    assert_eq!(status.steps.iter().map(|step| step.number).collect::<Vec<_>>(), (6..=25).collect::<Vec<_>>());
    let bytes = serde_json::to_vec(&status).expect("JSON").len();
    assert!(bytes < STATUS_BYTES, "{bytes} bytes");
    story.is_told_truly("try", &status).await;
}

#[tokio::test]
async fn a_target_made_anew_in_mid_canary_stops_it() {
    let name = "cases-anew";
    let story = Story::with_dead_letters(name, 30).await;
    story.create_replay("try", replay(json!({}))).await;
    story.until_sent("try", 10).await;
    story.clients.ask("deleteTopic", json!({"topic": name})).await;
    story.clients.create_topic(name, 2, json!({})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), sent(&status)), ("TargetChanged", 10), "{}", message(&status));
    assert!(story.clients.read(name, "read_uncommitted").await.is_empty(), "nothing goes to the new topic");
}

#[tokio::test]
async fn a_dead_letter_topic_made_anew_in_mid_canary_stops_it() {
    let name = "cases-dlq-anew";
    let story = Story::with_dead_letters(name, 30).await;
    story.create_replay("try", replay(json!({}))).await;
    story.until_sent("try", 10).await;
    story.clients.ask("deleteTopic", json!({"topic": story.dead_letter_topic()})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), sent(&status)), ("TargetChanged", 10), "{}", message(&status));
    assert_eq!(story.replayed(name, "try", "read_uncommitted").await.len(), 10);
}

#[tokio::test]
async fn kubectl_wait_returns_at_once_after_every_kind_of_end() {
    let name = "cases-wait";
    let story = Story::with_dead_letters(name, 40).await;
    story.start_consumer(accept_but("20-24", "REJECT")).await;
    let cluster = Cluster::shared().await;
    // What kubectl waits for is there once the end is: it is given the time for one look.
    let end = async |replay: &str| {
        let (reason, _) = story.finished(replay).await;
        let object = format!("dlqreplay/{replay}");
        let wait = ["wait", &object, "-n", name, "--for=condition=Finished", "--timeout=5s"];
        cluster.kubectl(&wait).await.unwrap_or_else(|error| panic!("{replay}: {error}"));
        reason
    };

    story.create_replay("returns", replay(json!({"selection": {"limit": 10}}))).await;
    assert_eq!(end("returns").await, "MessagesReturned");
    story.clients.change_rules(name, accept()).await;

    story.create_replay("settles", replay(json!({"selection": {"limit": 10}}))).await;
    assert_eq!(end("settles").await, "AllSettled");

    story.create_replay("cancelled", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("cancelled", 1).await;
    story.patch_replay("cancelled", json!({"cancel": true})).await;
    assert_eq!(end("cancelled").await, "Cancelled");

    story.create_replay("interrupted", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("interrupted", 1).await;
    story.operator.kill();
    let _second = Operator::start(name, &[]).await;
    assert_eq!(end("interrupted").await, "Interrupted");
}
