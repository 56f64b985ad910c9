//! A queue of either kind says before an incident what Kafka would not let a replay do.

use super::obstacles::strict_broker;
use crate::compat::dashboard::Dashboard;
use crate::compat::queue::Queue;
use crate::plugin::user::{User, assert_contains, contains_phrase};
use crate::support::acls::{Acl, connection, start_with_authorizer_and_partitions};
use crate::support::{GroupScenario, Scenario, accept, until};
use redrive::api::QueueKind;
use serde_json::json;

async fn acls(scenario: &Scenario, verb: &str, resource: &str, name: &str, operations: &[&str]) {
    let pattern = if name.ends_with('.') {
        "PREFIXED"
    } else {
        "LITERAL"
    };
    for operation in operations {
        Acl {
            resource: resource.into(),
            name: name.into(),
            pattern,
            operation: (*operation).into(),
        }
        .apply(verb, scenario)
        .await;
    }
}

async fn assert_messages_can_be_read(user: &User, name: &str) {
    for (command, text) in [
        ("messages", "chf"),
        ("why", "6"),
        ("export", "Exported 6"),
        ("show", "is unknown"),
    ] {
        user.expect_output(
            &format!("{command} {name}"),
            0,
            &[text, "Replay states are unknown"],
        )
        .await;
    }
}

/// Starts with a user that can only read, and grants what the queue asks for.
async fn grant_acls_step_by_step(name: &str, kind: QueueKind) {
    let (scenario, secured) = start_with_authorizer_and_partitions(name, 1).await;
    let queue = Queue::of(scenario, kind);
    let (scenario, dlq) = (&queue.scenario, queue.scenario.dead_letter_topic());
    queue.fill(6, 6).await;
    scenario
        .clients
        .start_share_consumer(&format!("{name}-audit"), "audit", name, accept())
        .await;
    let user = User::in_namespace(name).await;

    for topic in [name, &dlq] {
        acls(scenario, "allow", "TOPIC", topic, &["READ"]).await;
    }
    queue.patch(json!({"kafka": connection(&secured)})).await;
    queue
        .until_condition("Replayable", "False NotAuthorized")
        .await;
    assert_messages_can_be_read(&user, name).await;

    acls(
        scenario,
        "allow",
        "GROUP",
        name,
        &["DESCRIBE", "DESCRIBE_CONFIGS"],
    )
    .await;
    acls(scenario, "allow", "TOPIC", &dlq, &["DESCRIBE_CONFIGS"]).await;
    queue
        .until_condition(
            "Replayable",
            &format!("DescribeConfigs, Write on topic {name}"),
        )
        .await;
    user.expect_output(&format!("why {name}"), 0, &["Replay states are unknown"])
        .await;

    acls(
        scenario,
        "allow",
        "TOPIC",
        name,
        &["DESCRIBE_CONFIGS", "WRITE"],
    )
    .await;
    acls(
        scenario,
        "allow",
        "TOPIC",
        &scenario.ledger(),
        &["CREATE", "DESCRIBE_CONFIGS", "READ", "WRITE"],
    )
    .await;
    acls(
        scenario,
        "allow",
        "TRANSACTIONAL_ID",
        "redrive.",
        &["DESCRIBE"],
    )
    .await;
    let missing = "Write on transactional IDs";
    until(
        "one missing ACL",
        || queue.until_condition("Replayable", missing),
        |text| !text.contains("topic"),
    )
    .await;
    queue.until_condition("Ready", "True Ready").await;
    user.expect_output("check", 1, &["replayable FAIL", missing])
        .await;
    assert_contains(
        &Dashboard::local(name)
            .await
            .page(&format!("/queues/{name}/{name}"))
            .await,
        &["Not replayable", missing],
    );
    until(
        "the Event",
        || scenario.events("NotReplayable"),
        |notes| !notes.is_empty(),
    )
    .await;

    acls(
        scenario,
        "allow",
        "TRANSACTIONAL_ID",
        "redrive.",
        &["WRITE"],
    )
    .await;
    queue.until_condition("Replayable", "True Replayable").await;
    user.expect_output("check", 0, &["replayable ok"]).await;
    assert_readers_are_reported(&queue, &user).await;
}

async fn assert_readers_are_reported(queue: &Queue, user: &User) {
    let (scenario, name) = (&queue.scenario, &queue.scenario.name);
    queue
        .until_condition("Degraded", "ACLs may hide some groups")
        .await;
    user.expect_output(
        &format!("replay {name} --limit 1 --yes"),
        0,
        &["ACLs may hide some groups"],
    )
    .await;

    acls(scenario, "allow", "GROUP", "*", &["DESCRIBE"]).await;
    acls(scenario, "allow", "CLUSTER", "kafka-cluster", &["DESCRIBE"]).await;
    let command = format!("preview {name} --allow-reader '*'");
    let preview = || user.run(&command, 0);
    until("the other group's name", preview, |text| {
        contains_phrase(text, "as allowed: audit") && !text.contains("hide")
    })
    .await;
    acls(scenario, "deny", "GROUP", "audit", &["DESCRIBE"]).await;
    until("the hidden group's name", preview, |text| {
        contains_phrase(text, "such as \"audit\"")
    })
    .await;
}

#[tokio::test]
async fn share_group_reports_each_missing_acl() {
    grant_acls_step_by_step("rights-share", QueueKind::ShareGroupDLQ).await;
}

#[tokio::test]
async fn consumer_group_reports_each_missing_acl() {
    grant_acls_step_by_step("rights-group", QueueKind::ConsumerGroupDLQ).await;
}

#[tokio::test]
async fn create_reports_a_policy_that_forbids_the_ledger() {
    let name = "rights-barred";
    let scenario = GroupScenario::start_on(strict_broker().await, name).await;
    let offset = json!({"group": name, "topic": name, "partition": 0, "offset": 0});
    scenario
        .base
        .clients
        .request("alterConsumerOffset", offset)
        .await;
    let create = format!(
        "create {name} --dead-letter-topic {name}-dlt --format spring --bootstrap-server {} --yes",
        scenario.base.kafka.proxied()
    );
    User::in_namespace(name)
        .await
        .expect_output(&create, 0, &["compaction needs approval"])
        .await;
    scenario
        .until_reason(name, "Replayable", "InternalTopicMissing")
        .await;
    scenario.until_reason(name, "Ready", "Ready").await;
}
