//! Pause, resume, cancel, a new pace: heard at once, also where Kafka does not answer.

use crate::support::{ApiGate, Cluster, Found, Kafka, Operator, Options, Story, accept, message, reason, until};
use redrive::api::Backlog;
use serde_json::json;
use std::time::Instant;

#[tokio::test]
async fn a_pause_sends_nothing_more_and_a_resume_goes_on() {
    let story = Story::with_dead_letters("control-pause", 60).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_replay("slow", "something sent", |status| status.progress.as_ref().is_some_and(|p| p.sent >= 2)).await;
    story.patch_replay("slow", json!({"suspend": true})).await;
    let paused = story.until_replay("slow", "a pause", |status| reason(status) == "Suspended").await;
    let sent = story.replayed("control-pause", "slow", "read_uncommitted").await.len();
    assert!(sent < 60);
    let settled =
        |status: &redrive::api::DLQReplayStatus| status.progress.as_ref().is_some_and(|p| p.settled == p.sent);
    story.until_replay("slow", "that what was sent settles all the same", settled).await;
    assert_eq!(story.replayed("control-pause", "slow", "read_uncommitted").await.len(), sent, "{paused:?}");
    story.patch_replay("slow", json!({"suspend": false, "messagesPerSecond": 1000})).await;
    assert_eq!(story.finished("slow").await.0, "AllSettled");
    assert_eq!(story.replayed("control-pause", "slow", "read_uncommitted").await.len(), 60);
}

#[tokio::test]
async fn a_cancel_finishes_at_once_and_the_rest_is_untouched() {
    let story = Story::with_dead_letters("control-cancel", 60).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_replay("slow", "something sent", |status| status.progress.as_ref().is_some_and(|p| p.sent >= 2)).await;
    story.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    let sent = story.replayed("control-cancel", "slow", "read_uncommitted").await.len();
    assert!(sent < 60, "it went on to the end");
    assert_eq!(status.progress.map(|progress| progress.sent), Some(sent as i64));
    story.create_replay("rest", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    assert_eq!(story.finished("rest").await.0, "AllSettled");
    assert_eq!(story.replayed("control-cancel", "rest", "read_uncommitted").await.len(), 60 - sent);
}

#[tokio::test]
async fn a_pause_and_a_cancel_are_heard_while_the_share_group_dlq_cannot_be_asked_for() {
    let (name, cluster, kafka) = ("control-heard", Cluster::shared().await, Kafka::shared().await);
    cluster.namespace(name).await;
    kafka.clients().create_topic(name, 2, json!({})).await;
    let gate = ApiGate::start(cluster);
    let operator = Operator::start_behind(&gate, name, &[]).await;
    let story = Story::begin_with_operator(kafka, name, 2, operator).await.and_dead_letters(60, json!({})).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 1})).await;
    story.until_sent("slow", 1).await;
    let question = format!("/sharegroupdlqs/{name}");
    gate.keep_back(Some((question.as_str(), 500)));
    story.patch_replay("slow", json!({"suspend": true})).await;
    story.until_replay("slow", "a pause", |status| reason(status) == "Suspended").await;
    story.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    assert!(story.replayed(name, "slow", "read_uncommitted").await.len() < 60, "it went on to the end");
}

#[tokio::test]
async fn a_preview_is_renewed_although_kafka_fails_and_stays_told_for_every_later_spec() {
    let (name, kafka) = ("control-renew", Kafka::own(Options::default()).await);
    let story = Story::with_dead_letters_on(kafka, name, 5).await;
    story.create_replay("look", json!({})).await;
    story.previewed("look").await;
    kafka.proxy.freeze();
    story.patch_replay("look", json!({"onUnsendable": "Skip"})).await;
    story.until_replay("look", "that Kafka is missed", |status| reason(status) == "KafkaUnreachable").await;
    kafka.proxy.thaw();
    // It waits until the condition speaks about the spec as it is now.
    let wait = ["wait", "dlqreplay/look", "-n", name, "--for=condition=Previewed", "--timeout=100s"];
    Cluster::shared().await.kubectl(&wait).await.expect("the new preview");
    story.patch_replay("look", json!({"action": "Replay", "suspend": true})).await;
    Cluster::shared().await.kubectl(&wait).await.expect("the same preview");
}

#[tokio::test]
async fn an_end_that_could_not_be_told_is_told_once_the_right_to_is_back() {
    let (name, cluster, kafka) = ("control-rights", Cluster::shared().await, Kafka::shared().await);
    cluster.namespace(name).await;
    let of = format!("--serviceaccount={name}:operator");
    let lease = ["--verb=get,create,update", "--resource=leases.coordination.k8s.io"];
    let work = ["create", "rolebinding", "work", "--clusterrole=cluster-admin", &of, "-n", name];
    for command in [
        &["create", "serviceaccount", "operator", "-n", name][..],
        &["create", "role", "lead", lease[0], lease[1], "-n", name],
        &["create", "rolebinding", "lead", "--role=lead", &of, "-n", name],
        &work,
    ] {
        cluster.kubectl(command).await.expect("the right is given");
    }
    kafka.clients().create_topic(name, 2, json!({})).await;
    let operator = Operator::start_as(cluster, name, "operator", &[]).await;
    let story = Story::begin_with_operator(kafka, name, 2, operator).await.and_dead_letters(10, json!({})).await;
    story.start_consumer(json!({"default": "HOLD"})).await;
    let canary = json!({"stepTimeoutSeconds": 600});
    story.create_replay("try", json!({"action": "Replay", "messagesPerSecond": 1000, "canary": canary})).await;
    story.until_replay("try", "a step to settle", |status| reason(status) == "Settling").await;
    // After that nothing new is told of the ShareGroupDLQ, which would have the replay looked at.
    let backlog = || async { story.dlqs().get(name).await.expect("it is there").status.and_then(|told| told.backlog) };
    let is_replayed = |backlog: &Option<Backlog>| backlog.as_ref().is_some_and(|told| told.not_replayed == Some(0));
    until("the backlog without them", backlog, is_replayed).await;

    cluster.kubectl(&["delete", "rolebinding", "work", "-n", name]).await.expect("the right is taken away");
    let account = format!("system:serviceaccount:{name}:operator");
    let question =
        ["auth", "can-i", "patch", "dlqreplays.redrive.dev", "--subresource=status", "-n", name, "--as", &account];
    until("that it may not", || cluster.kubectl(&question), |answer| answer.is_err()).await.expect_err("no");
    story.clients.change_rules(name, accept()).await;
    let given_up = || async { story.operator.log().contains("no right to tell of the replay") };
    until("that the end can't be told", given_up, |given_up| *given_up).await;
    cluster.kubectl(&work).await.expect("the right is given back");
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    story.is_told_truly("try", &status).await;
}

#[tokio::test]
async fn two_replays_of_a_group_follow_each_other() {
    let story = Story::with_dead_letters("control-queue", 40).await;
    story.create_replay("first", json!({"action": "Replay", "messagesPerSecond": 1, "selection": {"limit": 20}})).await;
    story.until_replay("first", "something sent", |status| status.progress.as_ref().is_some_and(|p| p.sent >= 1)).await;
    story.create_replay("second", json!({"action": "Replay"})).await;
    let waiting = story.until_replay("second", "waiting", |status| reason(status) == "WaitingForReplay").await;
    assert!(message(&waiting.status.expect("a status")).contains("control-queue/first"));
    story.start_consumer(accept()).await;
    story.patch_replay("first", json!({"messagesPerSecond": 1000})).await;
    assert_eq!(story.finished("first").await.0, "AllSettled");
    let (reason, status) = story.finished("second").await;
    assert!(["SelectionChanged", "AllSettled"].contains(&reason.as_str()), "{reason} {}", message(&status));
}

#[tokio::test]
async fn deleting_a_running_replay_is_a_cancel() {
    let story = Story::with_dead_letters("control-delete", 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_replay("slow", "something sent", |status| status.progress.as_ref().is_some_and(|p| p.sent >= 1)).await;
    story.replays().delete("slow", &Default::default()).await.expect("taken");
    assert!(story.replays().get_opt("slow").await.expect("an answer").is_none(), "nothing holds it");
    let ledger = async || story.clients.read(&story.ledger(), "read_committed").await;
    let is_end = |entry: &Found| entry.key.as_ref().is_some_and(|key| String::from_utf8_lossy(key).contains("/end/"));
    until("that the ledger knows the end", ledger, |entries| entries.iter().any(is_end)).await;
    let sent = story.replayed("control-delete", "slow", "read_uncommitted").await.len();
    assert!(sent < 40, "it went on to the end");
}

#[tokio::test]
async fn a_deleted_replay_that_was_paused_is_in_nobodys_way() {
    let story = Story::with_dead_letters("control-paused", 20).await;
    story.start_consumer(accept()).await;
    story.create_replay("first", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("first", 1).await;
    story.patch_replay("first", json!({"suspend": true})).await;
    story.until_replay("first", "a pause", |status| reason(status) == "Suspended").await;
    story.replays().delete("first", &Default::default()).await.expect("taken");
    story.create_replay("second", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("second").await;
    assert!(["AllSettled", "SelectionChanged"].contains(&reason.as_str()), "{reason} {}", message(&status));
}

#[tokio::test]
async fn a_cancel_is_answered_while_kafka_is_silent_and_nothing_is_sent_after_it() {
    let kafka = Kafka::own(Options::default()).await;
    let story = Story::with_dead_letters_on(kafka, "control-silent", 60).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_replay("slow", "something sent", |status| status.progress.as_ref().is_some_and(|p| p.sent >= 2)).await;
    kafka.proxy.freeze();
    story.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    kafka.proxy.thaw();
    // What was in doubt is resolved once Kafka answers, and then the figures are those of an independent reader.
    let resolved = |status: &redrive::api::DLQReplayStatus| status.in_doubt.is_empty();
    let replay = story.until_replay("slow", "that nothing is in doubt", resolved).await;
    let ends = || async {
        let ledger = story.clients.read(&story.ledger(), "read_committed").await;
        let is_end = |key: &Vec<u8>| String::from_utf8_lossy(key).contains("/end/");
        ledger.iter().any(|entry| entry.key.as_ref().is_some_and(is_end))
    };
    until("the end in the ledger", ends, |ended| *ended).await;
    let sent = story.replayed("control-silent", "slow", "read_committed").await.len();
    let told =
        |replay: &redrive::api::DLQReplay| replay.status.as_ref().and_then(|s| s.progress.as_ref().map(|p| p.sent));
    let last = until("the last figures", || story.replay("slow"), |replay| told(replay) == Some(sent as i64)).await;
    assert_eq!(told(&last), Some(sent as i64), "{replay:?}");
    assert_eq!(crate::support::reason(&last.status.expect("a status")), "Cancelled");
}

#[tokio::test]
async fn a_broker_that_dies_and_comes_back_is_waited_for() {
    let kafka = Kafka::own(Options::default()).await;
    let story = Story::with_dead_letters_on(kafka, "control-broker", 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("patient", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story
        .until_replay("patient", "something sent", |status| status.progress.as_ref().is_some_and(|p| p.sent >= 2))
        .await;
    kafka.kill(0);
    story.until_replay("patient", "that Kafka is missed", |status| reason(status) == "KafkaUnreachable").await;
    kafka.restart(0).await;
    story.patch_replay("patient", json!({"messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("patient").await;
    let told = status.progress.clone().unwrap_or_default();
    let committed = story.replayed("control-broker", "patient", "read_committed").await;
    assert_eq!(told.sent as usize, committed.len(), "{reason}: {}", message(&status));
    assert_eq!((told.sent + told.uncertain, told.remaining), (40, 0), "{reason}: {}", message(&status));
}

#[tokio::test]
async fn without_its_share_group_dlq_a_replay_stops() {
    let story = Story::with_dead_letters("control-gone", 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_replay("slow", "something sent", |status| status.progress.as_ref().is_some_and(|p| p.sent >= 1)).await;
    story.dlqs().delete("control-gone", &Default::default()).await.expect("taken");
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "DLQGone", "{}", message(&status));
    let sent = story.replayed("control-gone", "slow", "read_uncommitted").await.len();
    assert_eq!(status.progress.map(|progress| progress.sent), Some(sent as i64));
}

#[tokio::test]
async fn silence_is_told_and_a_pause_although_kafka_is_silent() {
    let kafka = Kafka::own(Options::default()).await;
    let story = Story::with_dead_letters_on(kafka, "control-silence", 60).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2, "onInterruption": "Resume"})).await;
    story.until_replay("slow", "something sent", |status| status.progress.as_ref().is_some_and(|p| p.sent >= 2)).await;
    kafka.proxy.freeze();
    let silent = |status: &redrive::api::DLQReplayStatus| {
        reason(status) == "KafkaUnreachable" && message(status).contains("has not answered since")
    };
    story.until_replay("slow", "the silence", silent).await;
    story.patch_replay("slow", json!({"suspend": true})).await;
    let paused = story.until_replay("slow", "a pause", |status| reason(status) == "Suspended").await;
    assert!(message(&paused.status.expect("a status")).contains("Kafka"), "the trouble is told with it");
    let before = story.replayed("control-silence", "slow", "read_uncommitted").await.len();
    kafka.proxy.thaw();
    let calm = |status: &redrive::api::DLQReplayStatus| {
        reason(status) == "Suspended" && !message(status).contains("Kafka") && status.in_doubt.is_empty()
    };
    story.until_replay("slow", "a pause without trouble", calm).await;
    // The one slice that was on its way may have landed.
    assert!(story.replayed("control-silence", "slow", "read_uncommitted").await.len() <= before + 3);
    story.patch_replay("slow", json!({"suspend": false, "messagesPerSecond": 1000})).await;
    let (_, status) = story.finished("slow").await;
    let told = status.progress.clone().unwrap_or_default();
    assert_eq!((told.sent + told.uncertain, told.remaining), (60, 0), "{}", message(&status));
}

#[tokio::test]
async fn a_running_replay_takes_another_way_to_kafka_with_its_share_group_dlq() {
    let (name, kafka) = ("control-way", Kafka::own(Options::default()).await);
    let story = Story::with_dead_letters_on(kafka, name, 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("slow", 2).await;
    // For good, as a listener that was taken away.
    kafka.proxy.freeze();
    story.until_replay("slow", "that Kafka is missed", |status| reason(status) == "KafkaUnreachable").await;
    story.apply_dlq(json!({"kafka": {"bootstrapServers": kafka.direct()}})).await;
    story.patch_replay("slow", json!({"messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("slow").await;
    let told = status.progress.clone().unwrap_or_default();
    assert_eq!((told.sent + told.uncertain, told.remaining), (40, 0), "{reason}: {}", message(&status));
    assert_eq!(story.replayed(name, "slow", "read_committed").await.len() as i64, told.sent);
}

#[tokio::test]
async fn a_pause_is_heard_while_a_slice_is_on_its_way() {
    use crate::support::proxy::{Gate, PRODUCE, Side};
    let story = Story::with_one_partition("control-stuck", 20).await;
    story.start_consumer(accept()).await;
    let contains = vec![story.ledger(), "redrive.dead_letter".into()];
    let held = story.kafka.proxy.hold(Gate { api: PRODUCE, contains, nth: 1, side: Side::Request });
    story.create_replay("slow", json!({"action": "Replay"})).await;
    held.reached().await;
    story.patch_replay("slow", json!({"suspend": true})).await;
    story.until_replay("slow", "a pause", |status| reason(status) == "Suspended").await;
    held.release();
    let sent = |status: &redrive::api::DLQReplayStatus| status.progress.as_ref().is_some_and(|p| p.sent == 10);
    story.until_replay("slow", "that the slice on its way is told", sent).await;
    story.patch_replay("slow", json!({"suspend": false})).await;
    assert_eq!(story.finished("slow").await.0, "AllSettled");
}

#[tokio::test]
async fn a_target_partition_without_a_leader_is_told_and_named() {
    let kafka = Kafka::own(Options { nodes: 3, ..Options::default() }).await;
    let story = Story::with_dead_letters_on(kafka, "control-leader", 60).await;
    story
        .clients
        .ask("createTopic", json!({"topic": "control-leader-to", "partitions": 6, "replicationFactor": 1}))
        .await;
    // A broker may not have heard of it yet.
    let look = || story.clients.try_ask("describeTopic", json!({"topic": "control-leader-to"}));
    let topic = until("the topic", look, |found| found.is_ok()).await.expect("it is there");
    // The source has two partitions, so two of the target's are used: lose the leader of the first.
    let leader = topic["leaders"]["0"].as_i64().expect("a leader");
    let spec = json!({
        "action": "Replay", "strategy": "AllAtOnce", "target": {"topic": "control-leader-to"}, "messagesPerSecond": 2,
    });
    story.create_replay("slow", spec).await;
    story.until_replay("slow", "something sent", |status| status.progress.as_ref().is_some_and(|p| p.sent >= 2)).await;
    kafka.kill(usize::try_from(leader).expect("a node") - 1);
    story.until_replay("slow", "the trouble", |status| reason(status) == "KafkaUnreachable").await;
    // The controller takes some seconds itself to see that the broker is gone.
    let named = |status: &redrive::api::DLQReplayStatus| {
        reason(status) == "KafkaUnreachable" && message(status).contains("control-leader-to-0")
    };
    story.until_replay("slow", "the partition without a leader", named).await;
    kafka.restart(usize::try_from(leader).expect("a node") - 1).await;
    story.patch_replay("slow", json!({"messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("slow").await;
    let told = status.progress.clone().unwrap_or_default();
    assert_eq!((told.sent + told.uncertain, told.remaining), (60, 0), "{reason}: {}", message(&status));
    let seen = story.replayed("control-leader-to", "slow", "read_committed").await;
    assert_eq!(seen.len() as i64, told.sent);
}

#[tokio::test]
async fn a_status_that_the_api_server_refuses_is_told_and_does_not_hold_up_the_replay() {
    let story = Story::with_dead_letters("control-refused", 30).await;
    story.start_consumer(accept()).await;
    story.create_replay("try", json!({"messagesPerSecond": 1000})).await;
    story.previewed("try").await;
    story.refuse_statuses("try", "object.status.?progress.?sent.orValue(0) > 0").await;
    story.patch_replay("try", json!({"action": "Replay"})).await;
    let summary = |status: &redrive::api::DLQReplayStatus| message(status).contains("the figures are not up to date");
    let told = story.until_replay("try", "the summary alone", summary).await;
    assert_eq!(told.status.expect("a status").progress.map(|progress| progress.sent), Some(0));
    until("an event", || story.events("StatusRefused"), |events| !events.is_empty()).await;
    let page = story.operator.get("/metrics").await.expect("the figures");
    assert!(page.contains("kind=\"StatusRefused\""), "{page}");
    assert!(page.contains("{controller=\"dlqreplay\",outcome=\"Unchanged\"}"), "{page}");
    assert_eq!(story.finished("try").await.0, "AllSettled");
    assert_eq!(story.replayed("control-refused", "try", "read_committed").await.len(), 30);
}

#[tokio::test]
async fn a_preview_that_the_api_server_refuses_is_told_by_an_event() {
    let story = Story::with_dead_letters("control-unseen", 3).await;
    story.create_replay("seen", json!({})).await;
    story.previewed("seen").await;
    story.refuse_statuses("seen", "object.metadata.name == 'unseen'").await;
    story.create_replay("unseen", json!({})).await;
    let events = until("an event", || story.events("StatusRefused"), |events| !events.is_empty()).await;
    assert!(events[0].contains("not with these figures"), "{events:?}");
}

#[tokio::test]
async fn while_its_share_group_dlq_is_not_ready_a_replay_waits_and_its_deadline_with_it() {
    let name = "control-unready";
    let story = Story::with_dead_letters(name, 30).await;
    story.start_consumer(json!({"default": "HOLD"})).await;
    let canary = json!({"stepTimeoutSeconds": 20});
    story.create_replay("try", json!({"action": "Replay", "messagesPerSecond": 1000, "canary": canary})).await;
    story.until_replay("try", "a step to settle", |status| reason(status) == "Settling").await;
    let began = Instant::now();
    // A group config that no broker takes loses no dead letters, but the object is not Ready.
    story.apply_dlq(json!({"groupConfig": {"share.isolation.level": "no-such-level"}})).await;
    story.until_replay("try", "DLQNotReady", |status| reason(status) == "DLQNotReady").await;
    let longer = || std::future::ready(began.elapsed().as_secs());
    until("longer than the step has", longer, |seconds| *seconds > 22).await;
    let held = story.replay("try").await.status.expect("a status");
    assert_eq!((reason(&held).as_str(), held.progress.map(|p| p.sent)), ("DLQNotReady", Some(10)));
    story.apply_dlq(json!({})).await;
    story.clients.change_rules(name, accept()).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
}

#[tokio::test]
async fn a_step_in_which_dead_letters_were_dropped_is_undecided() {
    drop_dead_letters("control-dropped", false).await;
}

#[tokio::test]
async fn it_is_so_for_the_next_owner_too() {
    drop_dead_letters("control-dropped-again", true).await;
}

/// For a time the dead-letter topic takes none. `changes`: another operator takes over after that.
async fn drop_dead_letters(name: &str, changes: bool) {
    let kafka = Kafka::shared().await;
    crate::support::Cluster::shared().await.namespace(name).await;
    kafka.clients().create_topic(name, 2, json!({})).await;
    // The settings are not put back before the replay has seen them.
    let operator = crate::support::Operator::start(name, &["--resync-seconds", "600"]).await;
    let story = Story::begin_with_operator(kafka, name, 2, operator).await.and_dead_letters(30, json!({})).await;
    story.start_consumer(json!({"default": "HOLD"})).await;
    let canary = json!({"stepTimeoutSeconds": 20});
    let spec = json!({"action": "Replay", "messagesPerSecond": 1000, "canary": canary, "onInterruption": "Resume"});
    story.create_replay("try", spec).await;
    story.until_replay("try", "a step to settle", |status| reason(status) == "Settling").await;
    let consent = async |consent: &str| {
        let set = json!({"errors.deadletterqueue.group.enable": consent});
        let change = json!({"resource": "TOPIC", "name": story.dead_letter_topic(), "set": set});
        story.clients.ask("alterConfigs", change).await;
    };
    consent("false").await;
    let held = |status: &redrive::api::DLQReplayStatus| message(status).contains("does not take dead letters");
    story.until_replay("try", "that no step follows", held).await;
    consent("true").await;
    let _next = match changes {
        true => {
            story.operator.kill();
            story.operator.ended().await;
            Some(crate::support::Operator::start(name, &["--resync-seconds", "600"]).await)
        }
        false => None,
    };
    story.clients.change_rules(name, accept()).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(message(&status).contains("DeadLettersDropped"), "{}", message(&status));
    assert_eq!(status.progress.map(|progress| (progress.sent, progress.settled)), Some((10, 0)));
}

#[tokio::test]
async fn a_namespace_that_is_deleted_does_not_hang_on_its_running_replay() {
    use k8s_openapi::api::core::v1::Namespace;
    let (home, name) = ("control-home", "control-namespace");
    let (cluster, kafka) = (crate::support::Cluster::shared().await, Kafka::shared().await);
    cluster.namespace(home).await;
    cluster.namespace(name).await;
    kafka.clients().create_topic(name, 2, json!({})).await;
    // The operator and its lease are elsewhere: nothing new can be made in a namespace that goes.
    let operator = crate::support::Operator::start(home, &["--namespaces", name]).await;
    let story = Story::begin_with_operator(kafka, name, 2, operator).await.and_dead_letters(40, json!({})).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2})).await;
    story.until_sent("slow", 2).await;
    let namespaces = kube::Api::<Namespace>::all(cluster.client().await);
    namespaces.delete(name, &Default::default()).await.expect("it can be deleted");
    // Its objects are deleted by the namespace's controller, where one runs, in any order.
    story.dlqs().delete(name, &Default::default()).await.expect("taken");
    story.replays().delete("slow", &Default::default()).await.expect("taken");
    let gone = || async { namespaces.get_opt(name).await.expect("an answer").is_none() };
    until("that the namespace is gone", gone, |gone| *gone).await;
}
