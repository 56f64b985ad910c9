//! Queues that are deployed with their application, by Helm.

use crate::plugin::user::{User, assert_contains};
use crate::support::{GroupScenario, Scenario, accept, until};
use redrive::api::conditions;
use serde_json::{Value, json};

fn queue(scenario: &GroupScenario, topic: &str) -> Value {
    let name = &scenario.base.name;
    let kafka = json!({"bootstrapServers": scenario.base.kafka.direct()});
    let spec =
        json!({"kafka": kafka, "groupId": name, "topic": {"name": topic}, "format": "Spring"});
    let metadata = json!({"name": name, "namespace": name});
    json!({"apiVersion": "redrive.dev/v1alpha1", "kind": "ConsumerGroupDLQ", "metadata": metadata, "spec": spec})
}

async fn helm(user: &User, queue: &Value, wait: &str, code: i32) {
    user.shell("mkdir -p chart/templates", 0).await;
    user.write(
        "chart/Chart.yaml",
        "{apiVersion: v2, name: service, version: 1.0.0}",
    );
    user.write("chart/templates/queue.yaml", &queue.to_string());
    user.shell(
        &format!("helm upgrade --install service ./chart {wait}"),
        code,
    )
    .await;
}

#[tokio::test]
async fn release_needs_neither_the_topic_nor_its_format() {
    let (name, topic) = ("gitops-release", "gitops-release-later");
    let scenario = GroupScenario::start(name).await;
    let (user, clients) = (User::in_namespace(name).await, &scenario.base.clients);
    let mut queue = queue(&scenario, topic);
    helm(&user, &queue, "--wait --timeout 60s", 0).await;
    scenario
        .until_reason(name, "Degraded", "TopicMissing")
        .await;

    for (command, code, text) in [
        ("log".into(), 0, "No replays or dismissals found."),
        (format!("check {name}"), 0, "the operator responds"),
        ("find order-1".into(), 0, "topic does not exist yet."),
        (format!("replay {name} --yes"), 1, "Nothing has failed in"),
        (format!("messages {name}"), 1, "Nothing has failed in"),
        (format!("why {name}"), 1, "Nothing has failed in"),
    ] {
        user.expect_output(&command, code, &[text]).await;
    }

    clients.create_topic(topic, 1, json!({})).await;
    clients.produce(topic, 3, 1).await;
    queue["spec"]["gracePeriodSeconds"] = json!(1);
    helm(&user, &queue, "--wait --timeout 60s", 0).await;
    scenario.until_reason(name, "Ready", "FormatMismatch").await;
    let metrics = async || scenario.base.operator.get("/metrics").await.unwrap();
    until("the alert's series", metrics, |text| {
        text.lines()
            .any(|line| line.starts_with("redrive_queue_ready") && line.contains("FormatMismatch"))
    })
    .await;
    user.expect_output(
        &format!("messages {name}"),
        1,
        &["do not have format Spring"],
    )
    .await;

    clients
        .request("deleteTopic", json!({"topic": topic}))
        .await;
    let message = scenario.until_reason(name, "Ready", "TopicMissing").await;
    assert_contains(&message, &["was deleted"]);
    helm(&user, &queue, "--wait --timeout 3s", 1).await;

    queue["spec"]["kafka"]["bootstrapServers"] = json!("127.0.0.1:1");
    helm(&user, &queue, "--wait=legacy --timeout 60s", 0).await;
    scenario
        .until_reason(name, "Ready", "KafkaUnreachable")
        .await;
}

#[tokio::test]
async fn configs_that_were_set_outside_redrive_count() {
    let name = "gitops-outside";
    let scenario = Scenario::start(name).await;
    let (clients, replay_topic) = (&scenario.clients, format!("{name}.replay"));
    let earliest = json!({"share.auto.offset.reset": "earliest"});
    clients
        .request(
            "alterConfigs",
            json!({"resource": "GROUP", "name": name, "set": earliest}),
        )
        .await;
    clients.create_topic(&replay_topic, 1, json!({})).await;
    scenario.start_consumer(accept()).await;
    clients
        .start_share_consumer(&replay_topic, name, &replay_topic, accept())
        .await;
    scenario
        .apply_dlq(json!({"groupConfig": null, "replayTopic": {"name": replay_topic}}))
        .await;
    scenario.until_dlq("Replayable", "True").await;

    let unclean = json!({"unclean.leader.election.enable": "true"});
    let topic = scenario.dead_letter_topic();
    clients
        .request(
            "alterConfigs",
            json!({"resource": "TOPIC", "name": topic, "set": unclean}),
        )
        .await;
    let warnings = async || {
        let status = scenario.until_dlq("Ready", "True").await.status?;
        Some(
            conditions::find(&status.conditions, conditions::DEGRADED)?
                .message
                .clone(),
        )
    };
    until("the note", warnings, |text| {
        text.as_ref()
            .is_some_and(|text| text.contains("unclean election"))
    })
    .await;
}
