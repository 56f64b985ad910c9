//! A preview tells what a replay would do, and changes nothing.

use crate::support::secured::{PASSWORD, Secured, USER};
use crate::support::{Cluster, Kafka, Options, Story, accept, forged, message, reason, until};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{Patch, PatchParams};
use redrive::api::{Preview, ProblemType};
use serde_json::{Value, json};

async fn snapshot(story: &Story) -> Value {
    story.clients.ask("snapshot", json!({"about": story.name})).await
}

fn has(preview: &Preview, problem: ProblemType) -> bool {
    preview.problems.iter().any(|one| one.type_ == problem)
}

#[tokio::test]
async fn a_preview_reports_missing_targets_targets_without_consumers_and_repeat_replays_and_changes_nothing() {
    let story = Story::with_dead_letters("preview-report", 12).await;
    // The consumer that rejected them may still be leaving.
    let is_empty = |seen: &Value| seen["groups"]["preview-report"]["state"] == "Empty";
    let before = until("an empty group", || snapshot(&story), is_empty).await;

    story.create_replay("idle", json!({})).await;
    let preview = story.previewed("idle").await;
    assert_eq!((preview.messages, preview.entries), (12, 12));
    assert!(has(&preview, ProblemType::NoLiveConsumers), "{:?}", preview.problems);
    assert!(
        preview.summary.starts_with("no member of group preview-report reads preview-report"),
        "{}",
        preview.summary
    );
    let target = &preview.targets[0];
    assert_eq!(
        (target.topic.as_str(), target.exists, target.authorized, target.live_consumers),
        ("preview-report", true, true, 0)
    );
    assert_eq!(preview.breakdown.iter().map(|row| row.count).sum::<i64>(), 12);
    assert_eq!(preview.payload.as_ref().map(|payload| payload.original), Some(12));

    story.create_replay("nowhere", json!({"target": {"topic": "preview-report-missing", "groupId": "x"}})).await;
    let preview = story.previewed("nowhere").await;
    assert!(has(&preview, ProblemType::TargetMissing), "{:?}", preview.problems);
    assert!(
        preview.summary.starts_with("target topic preview-report-missing does not exist (12 messages)"),
        "{}",
        preview.summary
    );
    assert_eq!(snapshot(&story).await, before, "a preview changed Kafka");

    story.start_consumer(crate::support::reject()).await;
    story.create_replay("again", json!({"action": "Replay", "selection": {"limit": 4}})).await;
    let (reason, _) = story.finished("again").await;
    assert_eq!(reason, "MessagesReturned");
    until("what came back", || story.dead_letters(), |letters| letters.len() == 16).await;
    story.create_replay("repeat", json!({})).await;
    let preview = story.previewed("repeat").await;
    let repeated = preview.already_replayed.clone().expect("earlier replays");
    assert_eq!(preview.messages, 12, "8 never replayed, 4 that came back");
    assert_eq!(repeated.last_replay.as_deref(), Some("preview-report/again"));
    assert!(has(&preview, ProblemType::AlreadyReplayed) && !has(&preview, ProblemType::NoLiveConsumers));
    assert_eq!(preview.sample.iter().filter(|one| one.attempt == 2).count(), 4);
}

#[tokio::test]
async fn a_preview_names_other_readers_and_they_block() {
    let story = Story::with_dead_letters("preview-readers", 4).await;
    story
        .clients
        .ask("startConsumer", json!({"name": "analytics", "group": "analytics-pr", "topics": ["preview-readers"]}))
        .await;
    let reads = || story.clients.ask("snapshot", json!({"about": "analytics-pr"}));
    until("the other reader's offsets", reads, |seen: &Value| {
        seen["groups"]["analytics-pr"]["offsets"].as_array().is_some_and(|list| !list.is_empty())
    })
    .await;
    story.start_consumer(accept()).await;
    story.create_replay("blocked", json!({"action": "Replay"})).await;
    let (reason, status) = story.finished("blocked").await;
    assert_eq!(reason, "Blocked");
    assert!(message(&status).contains("analytics-pr (Consumer"), "{}", message(&status));
    assert!(story.replayed("preview-readers", "blocked", "read_uncommitted").await.is_empty());
    story.create_replay("allowed", json!({"action": "Replay", "allowOtherReaders": ["analytics-pr"]})).await;
    assert_eq!(story.finished("allowed").await.0, "AllSettled");
}

#[tokio::test]
async fn a_selection_that_matches_nothing_is_finished_at_once() {
    let story = Story::with_dead_letters("preview-nothing", 2).await;
    for (name, action) in [("look", "Preview"), ("run", "Replay")] {
        story.create_replay(name, json!({"action": action, "selection": {"messageContains": "no such text"}})).await;
        assert_eq!(story.finished(name).await.0, "NothingSelected");
    }
}

#[tokio::test]
async fn keys_of_records_that_may_not_be_read_block_rather_than_match_nothing() {
    let name = "preview-closed";
    let properties = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
                      super.users=User:ANONYMOUS\nallow.everyone.if.no.acl.found=true\n";
    let secured = Secured::start(properties).await;
    let story = Story::begin_on(secured.kafka, name).await;
    let secrets: Api<Secret> = Api::namespaced(Cluster::shared().await.client().await, name);
    let (metadata, data) = (json!({"name": "user"}), json!({"username": USER, "password": PASSWORD}));
    let user = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data});
    secrets.patch("user", &PatchParams::apply("test").force(), &Patch::Apply(user)).await.expect("the Secret is taken");
    let sasl = json!({"mechanism": "PLAIN", "secret": {"name": "user"}});
    let kafka = json!({"bootstrapServers": secured.address("PLAIN"), "sasl": sasl});
    let story = story.and_dead_letters(4, json!({"kafka": kafka})).await;
    for (verb, operation) in [("allow", "ALL"), ("deny", "READ")] {
        let principal = format!("User:{USER}");
        let right = json!({"resource": "TOPIC", "name": name, "operation": operation, "principal": principal});
        story.clients.ask(verb, right).await;
    }
    story.create_replay("look", json!({"selection": {"keys": ["k1"]}})).await;
    let (reason, status) = story.finished("look").await;
    let told = message(&status);
    assert_eq!(reason, "Blocked", "{told}");
    assert!(told.contains(&format!("4 dead letters; grant Read on topic {name}")), "{told}");
}

#[tokio::test]
async fn a_preview_waits_for_its_share_group_dlq_and_is_taken_by_itself() {
    let story = Story::begin("preview-waits").await;
    story.create_replay("early", json!({})).await;
    let waiting = story.until_replay("early", "WaitingForDLQ", |status| reason(status) == "WaitingForDLQ").await;
    let conditions = waiting.status.map(|status| status.conditions).unwrap_or_default();
    let previewed = redrive::api::conditions::find(&conditions, "Previewed").expect("told at once");
    assert_eq!((previewed.status.as_str(), previewed.reason.as_str()), ("False", "DLQNotReady"));
    story.apply_dlq(json!({})).await;
    assert_eq!(story.finished("early").await.0, "NothingSelected");
}

#[tokio::test]
async fn a_preview_says_what_is_wrong_with_another_target_and_with_doubled_dead_letters() {
    let (name, scratch) = ("preview-scratch", "preview-scratch-to");
    let story = Story::with_dead_letters(name, 6).await;
    story.clients.create_topic(scratch, 1, json!({})).await;
    story.create_replay("nobody", json!({"target": {"topic": scratch}})).await;
    let preview = story.previewed("nobody").await;
    assert!(has(&preview, ProblemType::NoSettlingGroup), "{:?}", preview.problems);
    let differ = preview.problems.iter().find(|one| one.type_ == ProblemType::PartitionsDiffer);
    assert_eq!(differ.map(|problem| (problem.messages, problem.blocking)), Some((3, false)), "{:?}", preview.problems);
    story.create_replay("latest", json!({"target": {"topic": scratch, "groupId": "preview-testers"}})).await;
    let preview = story.previewed("latest").await;
    assert!(has(&preview, ProblemType::GroupNotInitialised), "{:?}", preview.problems);
    assert!(!has(&preview, ProblemType::NoSettlingGroup), "{:?}", preview.problems);

    let first = story.dead_letters().await.first().and_then(|letter| letter.header("__dlq.errors.offset"));
    let offset = first.and_then(|offset| offset.parse().ok()).expect("an offset");
    let partition = story.dead_letters().await[0].header("__dlq.errors.partition").expect("a partition");
    let again = forged(name, name, partition.parse().expect("a number"), offset, json!({}));
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": [again]})).await;
    story.create_replay("doubled", json!({})).await;
    let preview = story.previewed("doubled").await;
    assert_eq!((preview.messages, preview.entries), (6, 7));
    assert!(has(&preview, ProblemType::DuplicateEntries), "{:?}", preview.problems);
}

#[tokio::test]
async fn without_the_verification_of_partitions_a_replay_is_blocked() {
    let properties = "transaction.partition.verification.enable=false\n".to_string();
    let kafka = Kafka::own(Options { properties, ..Options::default() }).await;
    let story = Story::with_dead_letters_on(kafka, "preview-unfenced", 3).await;
    story.start_consumer(accept()).await;
    story.create_replay("try", json!({"action": "Replay"})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    assert!(status.preview.is_some_and(|preview| has(&preview, ProblemType::NotFenceable)));
    assert!(story.replayed("preview-unfenced", "try", "read_uncommitted").await.is_empty());
}
