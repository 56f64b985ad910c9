//! `check -f`, as a step of a pull request.

use super::{Visitor, start_home_made_incident, start_share_incident};
use crate::plugin::user::assert_contains;
use crate::support::{Kafka, Scenario, until};
use redrive::api::conditions;
use serde_json::{Value, json};

/// The address is the operator's, which the check must not use.
const RENDERED: &str = "# Source: chart/templates/secret.yaml
apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {password: hunter2}
---
apiVersion: redrive.dev/v1alpha1
kind: ShareGroupDLQ
metadata: {name: mailer}
spec:
  kafka: {bootstrapServers: 'kafka.invalid:9092'}
  groupId: pull-mailer
  groupConfig: {share.isolation.level: read_committed}
---
apiVersion: redrive.dev/v1alpha1
kind: ConsumerGroupDLQ
metadata: {name: billing, namespace: shop}
spec:
  kafka: {bootstrapServers: 'kafka.invalid:9092'}
  groupId: pull-billing
  topic: {name: pull-billing-dlq}
  format: Custom
  custom:
    topic: {header: x-source-topic}
    partition: {header: x-source-partition}
    offset: {header: x-source-offset}
";

#[tokio::test]
async fn only_a_contradiction_or_an_error_fails() {
    let kafka = Kafka::shared().await;
    start_share_incident(kafka, "pull-mailer").await;
    start_home_made_incident(kafka, "pull-billing").await;
    let visitor = Visitor::of(kafka);
    let check = async |manifests: &str, code: i32| {
        visitor.user.write("rendered.yaml", manifests);
        let output = visitor.run("check -f - <rendered.yaml", code).await;
        assert!(!output.contains("hunter2"));
        output
    };

    assert_contains(&check(RENDERED, 0).await, &["mailer ok", "shop/billing ok"]);
    let creating = "  topic: {create: Always}\n  groupConfig";
    let first_release = RENDERED.replace("pull-", "not-yet-deployed-");
    check(&first_release.replace("  groupConfig", creating), 0).await;
    let kafka_topic = "---\nkind: KafkaTopic\nmetadata: {name: dlq.not-yet-deployed-mailer}\n";
    check(&format!("{first_release}{kafka_topic}"), 0).await;
    let copied = RENDERED.replace("{name: mailer}", "{name: copy}");
    assert_contains(
        &check(&format!("{RENDERED}---\n{copied}"), 1).await,
        &["mailer ok", "copy FAIL ResourceConflict"],
    );
    let similar_name = RENDERED.replace("pull-billing", "pull-billing-eu");
    check(&similar_name, 0).await;
    let moved = RENDERED.replace(
        "  groupConfig",
        "  topic: {name: dlq.other, create: Always}\n  groupConfig",
    );
    assert_contains(&check(&moved, 0).await, &["go to dlq.pull-mailer now"]);
    assert_contains(
        &check(&moved.replace("dlq.other", "other"), 1).await,
        &["dlq."],
    );

    for (right, wrong, expected) in [
        ("x-source-offset", "x-retry-count", "custom.offset"),
        ("pull-billing-dlq", "pull-billing", "spec.topic.name"),
        (
            "groupId: pull-billing",
            "groupId: pull-biling",
            "spec.groupId",
        ),
        (
            "groupId: pull-mailer",
            "groupId: pull-billing",
            "ConsumerGroupDLQ",
        ),
        (
            "groupId: pull-mailer",
            "groupID: pull-mailer",
            "spec.groupID",
        ),
        (
            "{name: pull-billing-dlq}",
            "pull-billing-dlq",
            "spec.topic:",
        ),
        ("pull-billing-dlq", "redrive.ledger", "Redrive's ledger"),
        (
            "9092'}",
            "9092', sasl: {mechanism: PLAIN, secret: {name: login}}}",
            "allowPlaintext",
        ),
        ("format: Custom", "format: [", "not valid YAML"),
    ] {
        assert_contains(
            &check(&RENDERED.replace(right, wrong), 1).await,
            &[expected],
        );
    }
    assert_contains(&check("", 1).await, &["is empty"]);
}

#[tokio::test]
async fn check_fails_for_the_reason_that_the_operator_is_not_ready() {
    let scenario = Scenario::start("pull-ready").await;
    let enabled = json!({"errors.deadletterqueue.group.enable": "true"});
    let compacted =
        json!({"errors.deadletterqueue.group.enable": "true", "cleanup.policy": "compact"});
    let always = |field: &str, value: Value| json!({"topic": {"create": "Always", field: value}});
    let unknown_config = json!({"retention.millis": "1"});
    // Each row has the configs of the topic if it exists, the spec, and the reason of Ready.
    let rows = [
        (None, json!({}), "CreationNotAllowed"),
        (None, json!({"topic": {"create": "Never"}}), "TopicMissing"),
        (
            None,
            always("name", json!("pull-unprefixed")),
            "PrefixMismatch",
        ),
        (None, always("replicationFactor", json!(9)), "InvalidConfig"),
        (
            None,
            always("config", unknown_config.clone()),
            "InvalidConfig",
        ),
        (
            None,
            json!({"topic": {"create": "Always"}, "suspend": true}),
            "Suspended",
        ),
        (Some(json!({})), json!({}), "NotEnabledForGroups"),
        (Some(compacted), json!({}), "CompactedTopic"),
        (
            Some(enabled.clone()),
            always("partitions", json!(1)),
            "PartitionDecreaseNotSupported",
        ),
        (
            Some(enabled.clone()),
            always("partitions", json!(3)),
            "AdoptionNotAllowed",
        ),
        (
            Some(enabled.clone()),
            json!({"topic": {"adopt": true, "config": unknown_config}}),
            "InvalidConfig",
        ),
        (
            Some(enabled),
            json!({"groupConfig": {"share.isolation.level": "committed"}}),
            "InvalidConfig",
        ),
        (
            Some(json!({})),
            json!({"topic": {"adopt": true, "partitions": 3}}),
            "Ready",
        ),
        (None, always("partitions", json!(1)), "Ready"),
    ];

    let (visitor, queues) = (Visitor::of(scenario.kafka), scenario.dlqs());
    let check = async |queue: &Value, code: i32| {
        visitor.user.write("queue.json", &queue.to_string());
        visitor.run("check -f queue.json", code).await
    };
    let mut last = Value::Null;
    for (index, (configs, mut spec, reason)) in rows.into_iter().enumerate() {
        let name = format!("would-be-ready-{index}");
        if let Some(configs) = configs {
            let topic = format!("dlq.{name}");
            scenario.clients.create_topic(&topic, 2, configs).await;
        }
        spec["groupId"] = json!(name);
        spec["kafka"] = json!({"bootstrapServers": scenario.kafka.direct()});
        last = json!({
            "apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ",
            "metadata": {"name": name}, "spec": spec,
        });
        if reason == "Ready" {
            check(&last, 0).await;
        } else {
            assert_contains(&check(&last, 1).await, &[&format!("FAIL {reason}:")]);
        }

        let queue = serde_json::from_value(last.clone()).unwrap();
        queues.create(&Default::default(), &queue).await.unwrap();
        let ready = async || {
            let queue = queues.get(&name).await.unwrap();
            conditions::find(queue.conditions(), conditions::READY).cloned()
        };
        until(reason, ready, |ready| {
            ready.as_ref().is_some_and(|ready| match reason {
                "Ready" => ready.status == "True",
                _ => ready.status == "False" && ready.reason == reason,
            })
        })
        .await;
    }

    // The ledger shows that the operator has created the last topic, and so may change it.
    last["spec"]["topic"]["partitions"] = json!(2);
    visitor.user.write("queue.json", &last.to_string());
    let script = format!(
        "check -f queue.json --ledger-topic {} || true",
        scenario.ledger()
    );
    let output = || visitor.run(&script, 0);
    until("the check to pass", output, |it| {
        it.contains("does not list group")
    })
    .await;
}

#[tokio::test]
async fn examples_have_no_unknown_field() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/manifests/examples");
    let visitor = Visitor::of(Kafka::shared().await);
    let check = format!("check -f {folder}/sharegroupdlq.yaml -f {folder}/replay-topic.yaml");
    visitor.run(&check, 0).await;
}
