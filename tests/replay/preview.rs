//! A preview reports what a replay would do and changes nothing in Kafka.

use crate::support::secured::{PASSWORD, SecuredKafka, USER};
use crate::support::{
    Cluster, Kafka, KafkaOptions, Scenario, accept, forged_dead_letter, message, reason, until,
};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{Patch, PatchParams};
use redrive::api::{Preview, ProblemKind};
use serde_json::{Value, json};

async fn kafka_state(scenario: &Scenario) -> Value {
    scenario
        .clients
        .request("snapshot", json!({"about": scenario.name}))
        .await
}

fn has_problem(preview: &Preview, kind: ProblemKind) -> bool {
    preview.problems.iter().any(|problem| problem.is(kind))
}

#[tokio::test]
async fn reports_problems_without_changing_kafka() {
    let scenario = Scenario::with_dead_letters("preview-report", 12).await;
    // The consumer that rejected the messages may still be leaving the group.
    let is_empty = |snapshot: &Value| snapshot["groups"]["preview-report"]["state"] == "Empty";
    let before = until("an empty group", || kafka_state(&scenario), is_empty).await;

    scenario.create_replay("idle", json!({})).await;
    let preview = scenario.until_previewed("idle").await;
    assert_eq!((preview.messages, preview.entries), (12, 12));
    assert!(
        has_problem(&preview, ProblemKind::NoLiveConsumers),
        "{:?}",
        preview.problems
    );
    assert!(
        preview
            .summary
            .starts_with("no member of group preview-report is reading preview-report"),
        "{}",
        preview.summary
    );
    let target = &preview.targets[0];
    assert_eq!(
        (
            target.topic.as_str(),
            target.exists,
            target.authorized,
            target.live_consumers
        ),
        ("preview-report", true, true, 0)
    );
    assert_eq!(
        preview.breakdown.iter().map(|row| row.count).sum::<i64>(),
        12
    );
    assert_eq!(
        preview.payload.as_ref().map(|payload| payload.original),
        Some(12)
    );

    scenario
        .create_replay(
            "nowhere",
            json!({"target": {"topic": "preview-report-missing", "groupId": "x"}}),
        )
        .await;
    let preview = scenario.until_previewed("nowhere").await;
    assert!(
        has_problem(&preview, ProblemKind::TargetMissing),
        "{:?}",
        preview.problems
    );
    assert!(
        preview
            .summary
            .starts_with("target topic preview-report-missing does not exist (12 messages)"),
        "{}",
        preview.summary
    );
    assert_eq!(
        kafka_state(&scenario).await,
        before,
        "a preview changed Kafka"
    );

    scenario.start_consumer(crate::support::reject()).await;
    scenario
        .create_replay(
            "again",
            json!({"action": "Replay", "selection": {"limit": 4}}),
        )
        .await;
    let (reason, _) = scenario.until_finished("again").await;
    assert_eq!(reason, "MessagesReturned");
    until(
        "the returned messages",
        || scenario.dead_letters(),
        |records| records.len() == 16,
    )
    .await;
    scenario.create_replay("repeat", json!({})).await;
    let preview = scenario.until_previewed("repeat").await;
    let repeated = preview.already_replayed.clone().expect("earlier replays");
    assert_eq!(preview.messages, 12, "8 never replayed and 4 returned");
    assert_eq!(
        repeated.last_replay.as_deref(),
        Some("preview-report/again")
    );
    assert!(
        has_problem(&preview, ProblemKind::AlreadyReplayed)
            && !has_problem(&preview, ProblemKind::NoLiveConsumers)
    );
    assert_eq!(
        preview
            .sample
            .iter()
            .filter(|sample| sample.attempt == 2)
            .count(),
        4
    );
}

#[tokio::test]
async fn other_readers_block_until_allowed() {
    let scenario = Scenario::with_dead_letters("preview-readers", 4).await;
    scenario
        .clients
        .request(
            "startConsumer",
            json!({"name": "analytics", "group": "analytics-pr", "topics": ["preview-readers"]}),
        )
        .await;
    let reader_state = || {
        scenario
            .clients
            .request("snapshot", json!({"about": "analytics-pr"}))
    };
    until(
        "the other reader's offsets",
        reader_state,
        |snapshot: &Value| {
            snapshot["groups"]["analytics-pr"]["offsets"]
                .as_array()
                .is_some_and(|list| !list.is_empty())
        },
    )
    .await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("blocked", json!({"action": "Replay"}))
        .await;
    let (reason, status) = scenario.until_finished("blocked").await;
    assert_eq!(reason, "Blocked");
    assert!(
        message(&status).contains("analytics-pr (Consumer"),
        "{}",
        message(&status)
    );
    assert!(
        scenario
            .replayed("preview-readers", "blocked", "read_uncommitted")
            .await
            .is_empty()
    );
    scenario
        .create_replay(
            "allowed",
            json!({"action": "Replay", "allowOtherReaders": ["analytics-pr"]}),
        )
        .await;
    assert_eq!(scenario.until_finished("allowed").await.0, "AllSettled");
}

#[tokio::test]
async fn empty_selection_finishes_immediately() {
    let scenario = Scenario::with_dead_letters("preview-nothing", 2).await;
    for (name, action) in [("plan", "Preview"), ("run", "Replay")] {
        scenario
            .create_replay(
                name,
                json!({"action": action, "selection": {"messageContains": "no such text"}}),
            )
            .await;
        assert_eq!(scenario.until_finished(name).await.0, "NothingSelected");
    }
}

#[tokio::test]
async fn key_filter_without_read_acl_blocks() {
    let name = "preview-closed";
    let properties = "authorizer.class.name=org.apache.kafka.metadata.authorizer.\
                      StandardAuthorizer\nsuper.users=User:ANONYMOUS\nallow.everyone.if.no.acl.\
                      found=true\n";
    let secured = SecuredKafka::start(properties).await;
    let scenario = Scenario::start_on(secured.kafka, name).await;
    let secrets: Api<Secret> = Api::namespaced(Cluster::shared().await.client().await, name);
    let data = json!({"username": USER, "password": PASSWORD});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "user"}, "stringData": data});
    let params = PatchParams::apply("test").force();
    secrets
        .patch("user", &params, &Patch::Apply(secret))
        .await
        .expect("the Secret is accepted");
    let sasl = json!({"mechanism": "PLAIN", "secret": {"name": "user"}, "allowPlaintext": true});
    let kafka = json!({"bootstrapServers": secured.address("PLAIN"), "sasl": sasl});
    let scenario = scenario.add_dead_letters(4, json!({"kafka": kafka})).await;
    for (verb, operation) in [("allow", "ALL"), ("deny", "READ")] {
        let principal = format!("User:{USER}");
        let acl = json!({"resource": "TOPIC", "name": name, "operation": operation, "principal": principal});
        scenario.clients.request(verb, acl).await;
    }
    scenario
        .create_replay("plan", json!({"selection": {"keys": ["k1"]}}))
        .await;
    let (reason, status) = scenario.until_finished("plan").await;
    let text = message(&status);
    assert_eq!(reason, "Blocked", "{text}");
    assert!(
        text.contains("4 dead letters") && text.contains(&format!("grant Read on topic {name}")),
        "{text}"
    );
}

#[tokio::test]
async fn waits_for_its_share_group_dlq() {
    let scenario = Scenario::start("preview-waits").await;
    scenario.create_replay("early", json!({})).await;
    let waiting = scenario
        .until_replay("early", "WaitingForDLQ", |status| {
            reason(status) == "WaitingForDLQ"
        })
        .await;
    let conditions = waiting
        .status
        .map(|status| status.conditions)
        .unwrap_or_default();
    let previewed =
        redrive::api::conditions::find(&conditions, "Previewed").expect("a Previewed condition");
    assert_eq!(
        (previewed.status.as_str(), previewed.reason.as_str()),
        ("False", "DLQNotReady")
    );
    scenario.apply_dlq(json!({})).await;
    assert_eq!(scenario.until_finished("early").await.0, "NothingSelected");
}

#[tokio::test]
async fn reports_target_problems_and_duplicate_dead_letters() {
    let name = "preview-scratch";
    let scratch = "preview-scratch-to";
    let scenario = Scenario::with_dead_letters(name, 6).await;
    scenario.clients.create_topic(scratch, 1, json!({})).await;
    scenario
        .create_replay("unread", json!({"target": {"topic": scratch}}))
        .await;
    let preview = scenario.until_previewed("unread").await;
    assert!(
        has_problem(&preview, ProblemKind::NoSettlingGroup),
        "{:?}",
        preview.problems
    );
    let mismatch = preview.problems.iter().find(|problem| {
        problem.is(ProblemKind::PartitionsDiffer) && problem.message.contains("does not have")
    });
    assert_eq!(
        mismatch.map(|problem| (problem.messages, problem.blocking)),
        Some((3, false)),
        "{:?}",
        preview.problems
    );
    scenario
        .create_replay(
            "latest",
            json!({"target": {"topic": scratch, "groupId": "preview-testers"}}),
        )
        .await;
    let preview = scenario.until_previewed("latest").await;
    assert!(
        has_problem(&preview, ProblemKind::GroupNotInitialized),
        "{:?}",
        preview.problems
    );
    assert!(
        !has_problem(&preview, ProblemKind::NoSettlingGroup),
        "{:?}",
        preview.problems
    );

    let first = scenario.dead_letters().await.remove(0);
    let offset = first
        .header("__dlq.errors.offset")
        .expect("an offset")
        .parse()
        .expect("a number");
    let partition = first
        .header("__dlq.errors.partition")
        .expect("a partition")
        .parse()
        .expect("a number");
    let duplicate = forged_dead_letter(name, name, partition, offset, json!({}));
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": [duplicate]}),
        )
        .await;
    scenario.create_replay("duplicates", json!({})).await;
    let preview = scenario.until_previewed("duplicates").await;
    assert_eq!((preview.messages, preview.entries), (6, 7));
}

#[tokio::test]
async fn disabled_partition_verification_blocks() {
    let properties = "transaction.partition.verification.enable=false\n".to_string();
    let kafka = Kafka::dedicated(KafkaOptions {
        properties,
        ..KafkaOptions::default()
    })
    .await;
    let scenario = Scenario::with_dead_letters_on(kafka, "preview-unfenced", 3).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("try", json!({"action": "Replay"}))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    assert!(
        status
            .preview
            .is_some_and(|preview| has_problem(&preview, ProblemKind::NotFenceable))
    );
    assert!(
        scenario
            .replayed("preview-unfenced", "try", "read_uncommitted")
            .await
            .is_empty()
    );
}

#[tokio::test]
async fn wrong_kind_of_queue_is_named() {
    let name = "preview-wrong-kind";
    let scenario = Scenario::start(name).await;
    scenario.apply_dlq(json!({})).await;
    let queue = json!({"kind": "ConsumerGroupDLQ", "name": name});
    scenario
        .create_replay("plan", json!({"dlqRef": queue}))
        .await;
    let replay = scenario
        .until_replay("plan", "WaitingForDLQ", |status| {
            reason(status) == "WaitingForDLQ"
        })
        .await;
    let advice = message(&replay.status.expect("a status"));
    assert!(advice.contains("dlqRef.kind: ShareGroupDLQ"), "{advice}");
}
