//! Owners that were given up and come back, requests that arrive late, and topics that are made anew at the worst moment.

use crate::support::proxy::{END_TXN, Gate, INIT_PRODUCER_ID, PRODUCE, Side};
use crate::support::{Chance, Cluster, Kafka, Operator, Options, Story, accept, letters, message, until};
use redrive::api::{DLQReplayStatus, conditions};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;

fn replay(more: Value) -> Value {
    let mut spec = json!({"action": "Replay", "messagesPerSecond": 1000});
    for (name, value) in more.as_object().into_iter().flatten() {
        spec[name] = value.clone();
    }
    spec
}

fn gate(api: i16, nth: u32, side: Side, contains: &[&str]) -> Gate {
    Gate { api, nth, side, contains: contains.iter().map(|text| text.to_string()).collect() }
}

fn counts(status: &DLQReplayStatus) -> (i64, i64, i64) {
    let progress = status.progress.clone().unwrap_or_default();
    (progress.sent, progress.uncertain, progress.remaining)
}

/// Every dead letter that was sent, to readers of uncommitted records too, was sent once.
async fn nothing_is_there_twice(story: &Story) -> usize {
    let found = story.clients.read(&story.name, "read_uncommitted").await;
    let sent: Vec<_> = found.iter().filter_map(|record| record.header("redrive.dead_letter")).collect();
    let distinct: BTreeSet<_> = sent.iter().collect();
    assert_eq!(distinct.len(), sent.len(), "a dead letter was sent twice");
    sent.len()
}

/// The ShareGroupDLQ knows the ledger that is there now, and will notice another.
async fn until_ledger_is_known(story: &Story) {
    let known = |dlq: &redrive::api::ShareGroupDLQ| {
        let broker = dlq.status.as_ref().and_then(|status| status.broker.as_ref());
        broker.is_some_and(|broker| broker.ledger_topic_id.is_some())
    };
    until("that the ledger is known", || async { story.dlqs().get(&story.name).await.expect("an answer") }, known)
        .await;
}

async fn until_gone(story: &Story, replay: &str) {
    let gone = || async { story.replays().get_opt(replay).await.expect("an answer").is_none() };
    until("that it is gone", gone, |gone| *gone).await;
}

#[tokio::test]
async fn an_owner_fenced_by_a_dead_ones_late_request_recovers_by_itself_and_is_not_interrupted() {
    let name = "fencing-late-init";
    let story = Story::with_one_partition(name, 60).await;
    story.start_consumer(accept()).await;
    let proxy = &story.kafka.proxy;
    let ledger = story.ledger();
    let init = proxy.hold(gate(INIT_PRODUCER_ID, 1, Side::Request, &[&ledger]));
    story.create_replay("try", replay(json!({}))).await;
    init.reached().await;
    story.operator.kill();
    story.operator.ended().await;
    let slice = proxy.hold(gate(PRODUCE, 2, Side::Answer, &[&ledger, "redrive.dead_letter"]));
    let _second = Operator::start(name, &[]).await;
    slice.reached().await;
    init.release();
    // The late request aborts what is open: then the last stable offsets are at the ends.
    let offsets = || async { story.clients.ask("offsets", json!({"topic": name})).await };
    let aborted = |offsets: &Value| offsets["0"]["end"] == offsets["0"]["stable"];
    until("that the open transaction is aborted", offsets, aborted).await;
    slice.release();
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), counts(&status)), ("Unsettled", (40, 20, 0)), "{}", message(&status));
    assert!(conditions::find(&status.conditions, "Interrupted").is_none_or(|one| one.status != "True"));
    story.is_told_truly("try", &status).await;
    nothing_is_there_twice(&story).await;
}

#[tokio::test]
async fn deleted_while_its_owner_is_stopped_and_sent_by_another_replay_nothing_goes_twice_when_it_wakes() {
    let name = "fencing-deleted";
    let story = Story::with_one_partition(name, 60).await;
    story.start_consumer(accept()).await;
    let ledger = story.ledger();
    let held = story.kafka.proxy.hold(gate(PRODUCE, 2, Side::Request, &[&ledger, "redrive.dead_letter"]));
    story.create_replay("first", replay(json!({}))).await;
    held.reached().await;
    story.operator.stop();
    story.replays().delete("first", &Default::default()).await.expect("taken");
    let _second = Operator::start(name, &[]).await;
    until_gone(&story, "first").await;
    story.create_replay("second", replay(json!({}))).await;
    let (reason, status) = story.finished("second").await;
    assert_eq!((reason.as_str(), counts(&status)), ("AllSettled", (50, 0, 0)), "{}", message(&status));
    held.release();
    story.operator.cont();
    let awake = || async { story.operator.leads().await };
    until("that the first knows it leads no more", awake, |leads| !leads).await;
    assert_eq!(story.replayed(name, "first", "read_uncommitted").await.len(), 10);
    assert_eq!(nothing_is_there_twice(&story).await, 60);
    story.is_told_truly("second", &status).await;
}

#[tokio::test]
async fn what_an_owner_had_begun_that_is_gone_with_its_object_is_found_out_by_the_next_replay() {
    let name = "fencing-forced";
    let story = Story::with_one_partition(name, 20).await;
    story.start_consumer(accept()).await;
    let ledger = story.ledger();
    let held = story.kafka.proxy.hold(gate(PRODUCE, 1, Side::Request, &[&ledger, "redrive.dead_letter"]));
    story.create_replay("first", replay(json!({"strategy": "AllAtOnce"}))).await;
    held.reached().await;
    story.operator.kill();
    story.operator.ended().await;
    story.replays().delete("first", &Default::default()).await.expect("taken");
    until_gone(&story, "first").await;
    let _second = Operator::start(name, &[]).await;
    story.create_replay("look", json!({})).await;
    let (reason, look) = story.finished("look").await;
    assert_eq!(reason, "NothingSelected", "{}", message(&look));
    assert!(message(&look).contains("20 dead letters left out, as an operator that ended"), "{}", message(&look));
    story.create_replay("second", replay(json!({}))).await;
    let (reason, status) = story.finished("second").await;
    assert_eq!((reason.as_str(), counts(&status)), ("AllSettled", (20, 0, 0)), "{}", message(&status));
    held.release();
    assert_eq!(nothing_is_there_twice(&story).await, 20);
}

#[tokio::test]
async fn two_installations_on_one_ledger_send_nothing_twice_and_both_stop() {
    let name = "fencing-installations";
    let kafka = Kafka::shared().await;
    Cluster::shared().await.namespace(name).await;
    kafka.clients().create_topic(name, 2, json!({})).await;
    // Leases that none of the two loses by being slow.
    let first = Operator::start(name, &["--lease-seconds", "60"]).await;
    // So many that none of the two has sent the last one before they have met twice.
    let story = Story::begin_with_operator(kafka, name, 2, first).await.and_dead_letters(300, json!({})).await;
    story.start_consumer(accept()).await;
    story.create_replay("try", replay(json!({"messagesPerSecond": 3, "onInterruption": "Resume"}))).await;
    story.until_sent("try", 4).await;
    let other = Operator::start(name, &["--lease-name", "another", "--lease-seconds", "60"]).await;
    until("that both lead", || async { other.leads().await && story.operator.leads().await }, |both| *both).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Failed", "{}", message(&status));
    assert!(message(&status).contains("another installation of the operator"), "{}", message(&status));
    story.is_told_truly("try", &status).await;
    nothing_is_there_twice(&story).await;
}

#[tokio::test]
async fn a_lost_ledger_stops_everything_until_it_is_accepted() {
    let name = "fencing-ledger";
    let story = Story::with_dead_letters(name, 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("before", replay(json!({"selection": {"limit": 10}}))).await;
    assert_eq!(story.finished("before").await.0, "AllSettled");
    until_ledger_is_known(&story).await;
    story.clients.ask("deleteTopic", json!({"topic": story.ledger()})).await;
    let dlq = story.until_dlq("Degraded", "True").await;
    let status = dlq.status.expect("a status");
    let degraded = conditions::find(&status.conditions, "Degraded").expect("Degraded");
    assert_eq!(degraded.reason, "LedgerLost");

    story.create_replay("refused", replay(json!({}))).await;
    let (reason, refused) = story.finished("refused").await;
    assert_eq!((reason.as_str(), counts(&refused).0), ("LedgerLost", 0), "{}", message(&refused));
    // A topic of that name made by somebody is no ledger that knows anything.
    let configs = json!({"cleanup.policy": "compact", "unclean.leader.election.enable": "false"});
    let made = json!({"topic": story.ledger(), "partitions": 1, "configs": configs});
    let id = story.clients.ask("createTopic", made).await;
    story.create_replay("refused-too", replay(json!({}))).await;
    let (reason, refused) = story.finished("refused-too").await;
    assert_eq!((reason.as_str(), counts(&refused).0), ("LedgerLost", 0), "{}", message(&refused));
    assert_eq!(nothing_is_there_twice(&story).await, 10);

    // The command that the condition names, with the id that is there now.
    let told = || async {
        let status = story.dlqs().get(name).await.expect("an answer").status.expect("a status");
        conditions::find(&status.conditions, "Degraded").map(|one| one.message.clone()).unwrap_or_default()
    };
    let command = until("the command for the new ledger", told, |told| {
        !told.contains("=none-after-") && told.contains("kubectl")
    })
    .await;
    let command: Vec<_> = command.rsplit("kubectl ").next().unwrap_or_default().split(' ').collect();
    Cluster::shared().await.kubectl(&command).await.unwrap_or_else(|error| panic!("{command:?}: {error} ({id})"));
    story.until_dlq("Degraded", "False").await;
    story.create_replay("accepted", replay(json!({}))).await;
    let (reason, status) = story.finished("accepted").await;
    // Nothing is known any more of the ten that were replayed before.
    assert_eq!((reason.as_str(), counts(&status)), ("AllSettled", (40, 0, 0)), "{}", message(&status));
}

#[tokio::test]
async fn a_ledger_lost_in_mid_run_ends_it_and_nothing_more_is_sent() {
    let name = "fencing-ledger-mid";
    let story = Story::with_dead_letters(name, 30).await;
    story.create_replay("try", replay(json!({}))).await;
    story.until_sent("try", 10).await;
    story.clients.ask("deleteTopic", json!({"topic": story.ledger()})).await;
    story.start_consumer(accept()).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), counts(&status).0), ("LedgerLost", 10), "{}", message(&status));
    assert_eq!(story.replayed(name, "try", "read_committed").await.len(), 10);
    nothing_is_there_twice(&story).await;
}

#[tokio::test]
async fn a_target_made_anew_between_send_and_commit_is_noticed_and_counts_as_sent() {
    let name = "fencing-anew";
    let story = Story::with_dead_letters(name, 30).await;
    // Claim, start and intent are transactions of their own; the fourth is the first slice.
    let held = story.kafka.proxy.hold(gate(END_TXN, 4, Side::Request, &[&story.ledger()]));
    story.create_replay("try", replay(json!({}))).await;
    held.reached().await;
    story.clients.ask("deleteTopic", json!({"topic": name})).await;
    story.clients.create_topic(name, 2, json!({})).await;
    held.release();
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), counts(&status)), ("TargetChanged", (10, 0, 20)), "{}", message(&status));
    assert_eq!(letters(&story.dead_letter_topic(), &[&status.sent]).len(), 10);
    assert!(story.clients.read(name, "read_uncommitted").await.is_empty(), "nothing is on the new topic");
}

#[tokio::test]
async fn a_batch_without_an_answer_is_not_repeated_into_a_target_made_anew() {
    let name = "fencing-repeat";
    let story = Story::with_one_partition_on(Kafka::shared().await, name, 30).await;
    let held = story.kafka.proxy.hold(gate(PRODUCE, 1, Side::Answer, &[&story.ledger(), "redrive.dead_letter"]));
    story.create_replay("try", replay(json!({}))).await;
    held.reached().await;
    story.clients.ask("deleteTopic", json!({"topic": name})).await;
    story.clients.create_topic(name, 1, json!({})).await;
    let (reason, status) = story.finished("try").await;
    assert!(story.clients.read(name, "read_uncommitted").await.is_empty(), "nothing is on the new topic");
    assert_eq!((reason.as_str(), counts(&status)), ("TargetChanged", (0, 10, 20)), "{}", message(&status));
    assert!(message(&status).contains("was deleted or made anew"), "{}", message(&status));
}

#[tokio::test]
async fn a_ledger_made_anew_between_send_and_commit_is_noticed() {
    let name = "fencing-ledger-anew";
    let story = Story::with_dead_letters(name, 30).await;
    let held = story.kafka.proxy.hold(gate(END_TXN, 4, Side::Request, &[&story.ledger()]));
    story.create_replay("try", replay(json!({}))).await;
    held.reached().await;
    until_ledger_is_known(&story).await;
    story.clients.ask("deleteTopic", json!({"topic": story.ledger()})).await;
    let configs = json!({"cleanup.policy": "compact", "unclean.leader.election.enable": "false"});
    story.clients.create_topic(&story.ledger(), 1, configs).await;
    held.release();
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), counts(&status)), ("LedgerLost", (10, 0, 20)), "{}", message(&status));
    story.is_told_truly("try", &status).await;
    story.create_replay("next", replay(json!({}))).await;
    let (reason, status) = story.finished("next").await;
    assert_eq!((reason.as_str(), counts(&status).0), ("LedgerLost", 0), "{}", message(&status));
    assert_eq!(nothing_is_there_twice(&story).await, 10);
}

#[tokio::test]
async fn a_takeover_by_slow_connections_tells_what_is_so() {
    let name = "fencing-slow";
    let kafka = Kafka::own(Options::default()).await;
    let story = Story::with_one_partition_on(kafka, name, 60).await;
    story.start_consumer(accept()).await;
    let held = kafka.proxy.hold(gate(PRODUCE, 2, Side::Answer, &[&story.ledger(), "redrive.dead_letter"]));
    story.create_replay("cut", replay(json!({}))).await;
    held.reached().await;
    story.operator.kill();
    story.operator.ended().await;
    // Fencing, ledger and scan, each request and answer of it.
    kafka.proxy.delay(&mut Chance::seeded(name), Duration::from_millis(300));
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("cut").await;
    held.release();
    assert_eq!((reason.as_str(), counts(&status)), ("Interrupted", (10, 20, 30)), "{}", message(&status));
    story.is_told_truly("cut", &status).await;
    story.create_replay("rest", replay(json!({}))).await;
    let (reason, rest) = story.finished("rest").await;
    assert_eq!((reason.as_str(), counts(&rest)), ("AllSettled", (30, 0, 0)), "{}", message(&rest));
    kafka.proxy.delay_no_more();
    story.is_told_truly("rest", &rest).await;
    assert_eq!(nothing_is_there_twice(&story).await, 60);
}

/// Messages of which each round of the next test replays some.
const ROUNDS: u64 = 5;
const EACH: i64 = 60;

#[tokio::test]
async fn killed_at_any_moment_with_another_at_hand_each_message_is_sent_once_and_listed() {
    let name = "fencing-any";
    let mut chance = Chance::seeded(name);
    let quick = ["--lease-seconds", "3"];
    let story = Story::with_dead_letters(name, (ROUNDS as i64 * EACH) as usize).await;
    story.start_consumer(accept()).await;
    // In place of the story's own, which hands over at once.
    let mut pair = [Operator::start(name, &quick).await, Operator::start(name, &quick).await];
    story.operator.terminate();
    story.operator.ended().await;
    let mut told = Vec::new();
    for round in 0..ROUNDS {
        let this = format!("round-{round}");
        let selection = json!({"limit": EACH});
        let canary = json!({"initialStepSize": 5, "maxStepSize": 20});
        story.create_replay(&this, replay(json!({"selection": selection, "canary": canary}))).await;
        // The moment is what is tested.
        tokio::time::sleep(chance.up_to(Duration::from_millis(2500))).await;
        let leading = usize::from(!pair[0].leads().await);
        pair[leading].kill();
        pair[leading].ended().await;
        pair[leading] = Operator::start(name, &quick).await;
        let (reason, status) = story.finished(&this).await;
        assert!(
            ["Interrupted", "AllSettled", "Unsettled"].contains(&reason.as_str()),
            "{reason}: {}",
            message(&status)
        );
        story.is_told_truly(&this, &status).await;
        assert_eq!(counts(&status).0 + counts(&status).1 + counts(&status).2, EACH, "{}", message(&status));
        told.extend(letters(&story.dead_letter_topic(), &[&status.sent, &status.uncertain]));
    }
    let distinct: BTreeSet<_> = told.iter().collect();
    assert_eq!(distinct.len(), told.len(), "each is in one list");
    assert_eq!(nothing_is_there_twice(&story).await, told.len());
}

#[tokio::test]
async fn a_ledger_that_forgets_is_not_relied_on_and_one_that_has_lost_entries_is_lost() {
    let name = "fencing-forgetful";
    let story = Story::with_dead_letters(name, 20).await;
    story.start_consumer(accept()).await;
    let ledger = story.ledger();
    let policy = async |policy: &str| {
        let set = json!({"resource": "TOPIC", "name": ledger, "set": {"cleanup.policy": policy}});
        story.clients.ask("alterConfigs", set).await;
    };
    story.create_replay("before", replay(json!({"selection": {"limit": 5}}))).await;
    assert_eq!(story.finished("before").await.0, "AllSettled");
    policy("compact,delete").await;
    story.create_replay("waits", replay(json!({"selection": {"limit": 5}}))).await;
    let told = |status: &DLQReplayStatus| message(status).contains("can't be relied on: its cleanup.policy");
    story.until_replay("waits", "the trouble with the ledger", told).await;

    let offsets = story.clients.ask("offsets", json!({"topic": ledger})).await;
    for (partition, of) in offsets.as_object().expect("partitions") {
        let partition: i32 = partition.parse().expect("a number");
        let cut = json!({"topic": ledger, "partition": partition, "before": of["end"]});
        story.clients.ask("deleteRecords", cut).await;
    }
    policy("compact").await;
    let (reason, status) = story.finished("waits").await;
    assert!(["LedgerLost", "SelectionChanged"].contains(&reason.as_str()), "{reason}: {}", message(&status));
    story.create_replay("refused", replay(json!({}))).await;
    let (reason, refused) = story.finished("refused").await;
    assert_eq!((reason.as_str(), counts(&refused).0), ("LedgerLost", 0), "{}", message(&refused));
    let told = message(&refused);
    let command: Vec<_> = told.rsplit("kubectl ").next().unwrap_or_default().split(' ').collect();
    Cluster::shared().await.kubectl(&command).await.unwrap_or_else(|error| panic!("{command:?}: {error}"));
    story.create_replay("accepted", replay(json!({}))).await;
    let (reason, status) = story.finished("accepted").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
}
