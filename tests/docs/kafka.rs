//! The printed commands of Kafka's own tools, on a broker of the test's own.

use super::printed::commands;
use crate::plugin::user::User;
use crate::support::{Clients, Kafka, Options, accept, java, until};
use serde_json::{Value, json};

/// The line of docs/how-to/connections.md that makes `acls` a command.
pub const SHORTHAND: &str = r"acls\(\) ";

pub const STEPS: &[&str] = &[
    "kafka-features.sh ",
    "kafka-topics.sh .* --create ",
    "kafka-configs.sh ",
    "kafka-share-groups.sh .* --reset-offsets ",
    "kafka-share-groups.sh .* --delete-offsets ",
    "acls |kafka-acls.sh ",
    "kafka-topics.sh .* --delete ",
];

const CLASSES: [(&str, &str); 5] = [
    ("acls", "AclCommand"),
    ("configs", "ConfigCommand"),
    ("features", "FeatureCommand"),
    ("share-groups", "consumer.group.ShareGroupCommand"),
    ("topics", "TopicCommand"),
];

const BLANKS: [(&str, &str); 11] = [
    ("server ...", "server \"$BROKERS\""),
    ("kafka.shop.svc:9092", "\"$BROKERS\""),
    ("User:...", "User:redrive"),
    ("{SHARE_VERSION}", "2"),
    ("--add {}", "--add --allow-principal User:broker"),
    ("{operation} --{kind}", "Read --group"),
    ("{}{replicas}{configs}", "redrive.ledger --replication-factor 1 --config cleanup.policy=compact"),
    ("{topic}", "dlq.orders"),
    ("{group}", "orders"),
    ("{}", "orders"),
    ("OFFSET", "2"),
];

#[tokio::test]
async fn kafkas_tools_take_the_printed_commands() {
    let properties =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:ANONYMOUS\n";
    let kafka = Kafka::own(Options { share_version: 1, properties: properties.into(), ..Options::default() }).await;
    let (clients, user) = (kafka.clients(), User::without_cluster());
    stopped_group(&clients).await;
    user.write("tools", &tools(kafka));
    for command in commands(STEPS, &BLANKS) {
        assert!(command.starts_with("acls ") || command.contains("$BROKERS"), "{command} is for another broker");
        let told = user.shell(&format!(". ./tools; {command}"), 0).await;
        // Some of them exit with 0 whatever happened.
        assert!(!told.contains("Error") && !told.contains("Exception"), "{told}");
        if command.contains("--reset-offsets") {
            until("the new start", || offsets(&clients), |offsets| offsets[0]["start"] == 2).await;
        }
    }
}

/// Kafka's scripts are not among its jars. Each of them starts one class.
fn tools(kafka: &Kafka) -> String {
    let options: Vec<_> = java().get_args().map(|word| format!("'{}'", word.display())).collect();
    let java = format!("java -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 {}", options.join(" "));
    let script = |(name, class)| format!("kafka-{name}.sh() {{ {java} org.apache.kafka.tools.{class} \"$@\"; }}\n");
    format!("BROKERS={}\n{}{}", kafka.direct(), CLASSES.map(script).concat(), commands(&[SHORTHAND], &[]).concat())
}

async fn offsets(clients: &Clients) -> Value {
    clients.ask("shareOffsets", json!({"group": "orders"})).await
}

/// It has an offset and no member: only then does Kafka change its offsets.
async fn stopped_group(clients: &Clients) {
    clients.create_topic("orders", 1, json!({})).await;
    clients.produce("orders", 5, 1).await;
    clients.start_share_consumer("of-the-pages", "orders", "orders", accept()).await;
    let after_a_record = async || {
        clients.produce("orders", 1, 1).await;
        clients.try_ask("shareOffsets", json!({"group": "orders"})).await
    };
    let has_read = |told: &Result<Value, _>| told.as_ref().is_ok_and(|of| of[0]["start"].as_i64() > Some(5));
    until("an offset", after_a_record, has_read).await.expect("it was waited for");
    clients.stop_share_consumer("of-the-pages").await;
    let group = || clients.ask("shareGroup", json!({"group": "orders"}));
    until("a group without members", group, |group| group["members"] == json!([])).await;
}
