//! Brokers drop dead letters, or an ACL is revoked, while Redrive waits for messages to settle.

use super::{
    WatchProgress, counts, restart_operator, short_timeout_spec, timed_out_replay, until_message,
    until_status, until_watch_ends,
};
use crate::support::secured::{PASSWORD, SecuredKafka, USER};
use crate::support::{Cluster, Kafka, KafkaOptions, Scenario, accept, message, reason, reject};
use redrive::api::DLQReplayStatus;
use serde_json::json;

fn unconfirmed(status: &DLQReplayStatus) -> Option<i64> {
    status.progress.as_ref()?.unconfirmed
}

#[tokio::test]
async fn messages_never_settle_once_dead_letters_may_be_dropped() {
    let mut scenario = timed_out_replay("watching-dropped").await;
    let disable = json!({"errors.deadletterqueue.group.enable": "false"});
    scenario
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "TOPIC", "name": scenario.dead_letter_topic(), "set": disable}),
        )
        .await;
    until_message(&scenario, "Do not send them again yet").await;
    restart_operator(&mut scenario).await;
    scenario.start_consumer(accept()).await;
    let status = until_watch_ends(&scenario).await;
    assert_eq!(
        (counts(&status), unconfirmed(&status)),
        (
            WatchProgress {
                sent: 10,
                settled: 0,
                returned: 0,
                unsettled: Some(0)
            },
            Some(10)
        )
    );
    assert!(
        status
            .watch
            .and_then(|watch| watch.doubt)
            .is_some_and(|doubt| doubt.contains("DeadLettersDropped"))
    );
}

/// Creates a topic and a share group, both called `name`. The brokers have yet to create the
/// group's dead-letter topic.
async fn create_target_group(scenario: &Scenario, name: &str) {
    scenario.clients.create_topic(name, 1, json!({})).await;
    let set = json!({"share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": format!("dlq.{name}")});
    scenario
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "GROUP", "name": name, "set": set}),
        )
        .await;
    scenario
        .clients
        .start_share_consumer(name, name, name, json!({"default": "RENEW"}))
        .await;
}

#[tokio::test]
async fn target_groups_dlq_may_appear_late_but_needs_the_prefix() {
    let properties = "errors.deadletterqueue.auto.create.topics.enable=true\n".into();
    let kafka = Kafka::dedicated(KafkaOptions {
        properties,
        ..KafkaOptions::default()
    })
    .await;
    let scenario = Scenario::with_one_partition_on(kafka, "watching-prefix", 10).await;
    create_target_group(&scenario, "scratch-late").await;
    let mut late = short_timeout_spec();
    late["target"] = json!({"topic": "scratch-late", "groupId": "scratch-late"});
    scenario.create_replay("late", late).await;
    let (_, status) = scenario.until_finished("late").await;
    assert_eq!(
        counts(&status),
        WatchProgress {
            sent: 1,
            settled: 0,
            returned: 0,
            unsettled: Some(1)
        },
        "{}",
        message(&status)
    );
    scenario
        .clients
        .change_rules("scratch-late", reject())
        .await;
    scenario
        .until_replay("late", "the returns", |status| {
            counts(status)
                == WatchProgress {
                    sent: 1,
                    settled: 0,
                    returned: 1,
                    unsettled: Some(0),
                }
        })
        .await;

    create_target_group(&scenario, "scratch-lost").await;
    let target = json!({"topic": "scratch-lost", "groupId": "scratch-lost"});
    scenario
        .create_replay("try", json!({"action": "Replay", "target": target}))
        .await;
    scenario.until_sent("try", 1).await;
    let prefix = json!({"errors.deadletterqueue.topic.name.prefix": "dlq.watching"});
    scenario
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "BROKER", "name": "", "set": prefix}),
        )
        .await;
    let blocked = until_status(&scenario, "DLQNotReady", |status| {
        reason(status) == "DLQNotReady"
    })
    .await;
    assert!(
        message(&blocked).contains("dlq.scratch-lost"),
        "{}",
        message(&blocked)
    );
    scenario
        .clients
        .change_rules("scratch-lost", reject())
        .await;
    scenario.patch_replay("try", json!({"cancel": true})).await;
    let status = until_status(&scenario, "unconfirmed messages", |status| {
        status.completion_time.is_some() && unconfirmed(status) == Some(1)
    })
    .await;
    assert_eq!(
        counts(&status),
        WatchProgress {
            sent: 1,
            settled: 0,
            returned: 0,
            unsettled: Some(0)
        },
        "lost messages must not count as settled"
    );
}

#[tokio::test]
async fn revoked_acl_is_not_reported_as_kafka_unreachable() {
    let name = "watching-acl";
    let authorizer =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let properties =
        format!("{authorizer}\nsuper.users=User:ANONYMOUS\nallow.everyone.if.no.acl.found=true\n");
    let secured = SecuredKafka::start(&properties).await;
    let scenario = Scenario::start_on(secured.kafka, name).await;
    let data = json!({"ca.crt": secured.ca, "username": USER, "password": PASSWORD});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data});
    let cluster = Cluster::shared().await;
    cluster
        .kubectl_with_stdin(&["apply", "-n", name, "-f", "-"], &secret.to_string())
        .await
        .expect("the Secret is accepted");
    let kafka = json!({
        "bootstrapServers": secured.address("SCRAM"),
        "tls": {"caSecret": {"name": name}},
        "sasl": {"mechanism": "SCRAM-SHA-512", "secret": {"name": name}},
    });
    let scenario = scenario.add_dead_letters(10, json!({"kafka": kafka})).await;
    scenario
        .create_replay("try", json!({"action": "Replay"}))
        .await;
    for (resource, expected) in [
        ("TOPIC", "Describe on it"),
        ("GROUP", "on group watching-acl"),
    ] {
        until_status(&scenario, "a step to settle", |status| {
            reason(status) == "Settling"
        })
        .await;
        let acl = json!({"resource": resource, "name": name, "operation": "DESCRIBE", "principal": format!("User:{USER}")});
        scenario.clients.request("deny", acl.clone()).await;
        let is_reported =
            |status: &_| reason(status) == "DLQNotReady" && message(status).contains(expected);
        until_status(&scenario, "the missing ACL", is_reported).await;
        scenario.clients.request("withdraw", acl).await;
    }
    scenario.start_consumer(accept()).await;
    assert_eq!(scenario.until_finished("try").await.0, "AllSettled");
}
