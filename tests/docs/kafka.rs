//! Runs the documented commands for Kafka's command-line tools, on a dedicated broker.

use super::extract::commands;
use crate::plugin::user::User;
use crate::support::{Clients, Kafka, KafkaOptions, accept, java, until};
use serde_json::{Value, json};

/// Matches the line in docs/how-to/connections.md that defines the shell function `acls`.
pub const ACLS_FUNCTION: &str = r"acls\(\) ";

/// Patterns for the commands, in the order in which they run.
pub const COMMANDS: &[&str] = &[
    "kafka-features.sh ",
    "kafka-topics.sh .* --create ",
    "kafka-configs.sh ",
    "kafka-share-groups.sh .* --reset-offsets ",
    "kafka-share-groups.sh .* --delete-offsets ",
    "acls |kafka-acls.sh ",
    "kafka-topics.sh .* --delete ",
];

const TOOL_CLASSES: [(&str, &str); 5] = [
    ("acls", "AclCommand"),
    ("configs", "ConfigCommand"),
    ("features", "FeatureCommand"),
    ("share-groups", "consumer.group.ShareGroupCommand"),
    ("topics", "TopicCommand"),
];

const SUBSTITUTIONS: [(&str, &str); 11] = [
    ("server ...", "server \"$BROKERS\""),
    ("kafka.shop.svc:9092", "\"$BROKERS\""),
    ("User:...", "User:redrive"),
    ("{MIN_SHARE_VERSION}", "2"),
    ("--add {}", "--add --allow-principal User:broker"),
    ("{operation} {resource_flag}", "Read --group orders"),
    (
        "{}{replicas}{configs}",
        "redrive.ledger --replication-factor 1 --config cleanup.policy=compact",
    ),
    ("{topic}", "dlq.orders"),
    ("{group}", "orders"),
    ("{}", "orders"),
    ("OFFSET", "2"),
];

#[tokio::test]
async fn documented_kafka_commands_succeed() {
    let properties = "authorizer.class.name=org.apache.kafka.metadata.authorizer.\
                      StandardAuthorizer\nsuper.users=User:ANONYMOUS\n";
    let kafka = Kafka::dedicated(KafkaOptions {
        share_version: 1,
        properties: properties.into(),
        ..KafkaOptions::default()
    })
    .await;
    let clients = kafka.clients();
    let user = User::without_cluster();
    create_empty_group(&clients).await;
    install_tools(&user).await;
    let prelude = format!(
        "BROKERS={}\n{}",
        kafka.direct(),
        commands(&[ACLS_FUNCTION], &[]).concat()
    );
    for command in commands(COMMANDS, &SUBSTITUTIONS) {
        assert!(
            command.starts_with("acls ") || command.contains("$BROKERS"),
            "{command} does not target the test broker"
        );
        let output = user.shell(&format!("{prelude}\n{command}"), 0).await;
        // Some of the tools exit with 0 even when they fail.
        assert!(
            !output.contains("Error") && !output.contains("Exception"),
            "{output}"
        );
        if command.contains("--reset-offsets") {
            until(
                "the start offset to be reset",
                || offsets(&clients),
                |offsets| offsets[0]["start"] == 2,
            )
            .await;
        }
    }
}

/// Puts a script for each tool on the user's PATH, because Kafka's jars contain only the tools'
/// classes.
pub async fn install_tools(user: &User) {
    let options: Vec<_> = java()
        .get_args()
        .map(|argument| format!("'{}'", argument.display()))
        .collect();
    let java = format!(
        "java -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 {}",
        options.join(" ")
    );
    for (name, class) in TOOL_CLASSES {
        let script = format!("#!/bin/sh\nexec {java} org.apache.kafka.tools.{class} \"$@\"\n");
        user.write(&format!("kafka-{name}.sh"), &script);
    }
    user.shell("mkdir bin; install kafka-*.sh bin", 0).await;
}

async fn offsets(clients: &Clients) -> Value {
    clients
        .request("shareOffsets", json!({"group": "orders"}))
        .await
}

/// Creates a share group that has an offset but no members, because Kafka alters offsets only for
/// an empty group.
async fn create_empty_group(clients: &Clients) {
    clients.create_topic("orders", 1, json!({})).await;
    clients.produce("orders", 5, 1).await;
    clients
        .start_share_consumer("docs-consumer", "orders", "orders", accept())
        .await;
    let produce_and_get_offsets = async || {
        clients.produce("orders", 1, 1).await;
        clients
            .try_request("shareOffsets", json!({"group": "orders"}))
            .await
    };
    let has_advanced = |result: &Result<Value, _>| {
        result
            .as_ref()
            .is_ok_and(|offsets| offsets[0]["start"].as_i64() > Some(5))
    };
    until(
        "the group to have an offset",
        produce_and_get_offsets,
        has_advanced,
    )
    .await
    .expect("the last request succeeded");
    clients.stop_share_consumer("docs-consumer").await;
    let group = || clients.request("shareGroup", json!({"group": "orders"}));
    until("a group without members", group, |group| {
        group["members"] == json!([])
    })
    .await;
}
