//! Older brokers, and brokers with the restrictions that hosted services document.

use super::shapes::{Service, shorten_waits};
use crate::plugin::user::{User, assert_contains};
use crate::support::acls::Acl;
use crate::support::proxy::{Gate, PRODUCE, Side};
use crate::support::secured::{PASSWORD, USER};
use crate::support::{Kafka, KafkaOptions, KafkaVersion, Operator, Scenario, message, until};
use redrive::kafka::admin::{Admin, ConfigNames};
use redrive::ledger::{Ledger, LedgerSpec};
use serde_json::json;

const BLOCKED: i32 = 4;

async fn hosted_kafka() -> &'static Kafka {
    let properties = format!(
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.\
         users=User:ANONYMOUS\ncreate.topic.policy.class.name=dev.redrive.test.TopicPolicy\nsasl.\
         enabled.mechanisms=PLAIN\nlistener.name.tenant.plain.sasl.jaas.config=org.apache.kafka.\
         common.security.plain.PlainLoginModule required user_{USER}=\"{PASSWORD}\";\n"
    );
    let listeners = &[("TENANT", "SASL_PLAINTEXT")];
    Kafka::dedicated(KafkaOptions {
        version: KafkaVersion::V3_6,
        listeners,
        properties,
        ..KafkaOptions::default()
    })
    .await
}

#[tokio::test]
async fn kafka_3_6_with_hosted_limits_replays_envelopes_in_three_commands() {
    let name = "tenant-serverless";
    let kafka = hosted_kafka().await;
    let (mut scenario, service) = tokio::join!(
        Scenario::start_on(kafka, name),
        Service::start(kafka, name, &["python"])
    );
    let ledger = Operator::ledger(name);
    for (resource, name) in [
        ("TOPIC", "tenant"),
        ("TOPIC", &ledger),
        ("GROUP", "tenant"),
        ("TRANSACTIONAL_ID", "tenant"),
    ] {
        let acl = Acl {
            resource: resource.into(),
            name: name.into(),
            pattern: "PREFIXED",
            operation: "ALL".into(),
        };
        acl.apply("allow", &scenario).await;
    }
    let (user, queue) = (User::in_namespace(name).await, service.name("python"));
    user.shell(
        &format!(
            "kubectl create secret generic login --from-literal=username={USER} \
             --from-literal=password={PASSWORD}"
        ),
        0,
    )
    .await;
    let connection = format!(
        "--bootstrap-server 127.0.0.1:{} --sasl-secret login --sasl-mechanism plain --allow-plaintext",
        kafka.port("TENANT")
    );
    user.expect_output(
        &format!("create {queue} {connection} --yes"),
        0,
        &["field .payload", "A replay sends the original"],
    )
    .await;
    shorten_waits(&user, &queue).await;
    user.expect_output(
        &format!("show {queue}"),
        0,
        &["transactional IDs with the prefix \"redrive.\""],
    )
    .await;

    let restart = async |scenario: &mut Scenario, prefix: &str| {
        scenario.operator.terminate();
        scenario.operator.until_exited().await;
        scenario.operator = Operator::start(name, &["--transactional-id-prefix", prefix]).await;
    };
    restart(&mut scenario, "tenant.").await;
    user.expect_output(&format!("why {queue}"), 0, &[".iban"])
        .await;
    service.fix("python");
    user.run(&format!("replay {queue} --limit 1 --yes"), 0)
        .await;

    restart(&mut scenario, "tenant-new.").await;
    user.expect_output(
        &format!("replay {queue} --yes"),
        BLOCKED,
        &["would not fence them"],
    )
    .await;
    restart(&mut scenario, "tenant.").await;
    user.run(&format!("replay {queue} --yes"), 0).await;
    service.until_processed_once("python").await;

    let admin = Admin::connect(&kafka.settings());
    for (service, size, segment) in [
        ("express", 9 << 20, 1 << 30),
        ("confluent", 8 << 20, 64 << 20),
        ("serverless", 8 << 20, 1 << 30),
    ] {
        let spec = LedgerSpec::new(format!("{service}.ledger"), 1, None);
        assert!(
            Ledger::preflight(&admin, &spec)
                .await
                .expect("a response")
                .is_none(),
            "{service}"
        );
        Ledger::ensure(&admin, &spec).await.expect(service);
        let names = ["max.message.bytes", "segment.bytes"];
        let configs = admin
            .topic_config(&spec.topic, ConfigNames::only(names))
            .await
            .expect("a response")
            .expect("the configs");
        assert_eq!(
            names.map(|name| configs.number(name)),
            [Some(size), Some(segment)],
            "{service}"
        );
    }
}

/// The first operator crashes with a record on its way, which arrives after the successor has taken
/// over. The successor must not send that message again.
#[tokio::test]
async fn kafka_3_6_delivers_the_late_record_of_a_crashed_operator_once() {
    let name = "fenced";
    let kafka = Kafka::dedicated(KafkaOptions {
        version: KafkaVersion::V3_6,
        ..KafkaOptions::default()
    })
    .await;
    let (mut scenario, service) = tokio::join!(
        Scenario::start_on(kafka, name),
        Service::start(kafka, name, &["python"])
    );
    let (user, queue) = (User::in_namespace(name).await, service.name("python"));
    user.run(
        &format!(
            "create {queue} --bootstrap-server {} --yes",
            kafka.proxied()
        ),
        0,
    )
    .await;
    shorten_waits(&user, &queue).await;
    service.fix("python");

    let contains = vec![queue.clone(), "redrive.replayed_from".into()];
    let held = kafka.proxy.hold(Gate {
        api: PRODUCE,
        contains,
        nth: 1,
        side: Side::Request,
    });
    let dlq_ref = json!({"kind": "ConsumerGroupDLQ", "name": queue});
    scenario
        .create_replay(
            "all",
            json!({"dlqRef": dlq_ref, "action": "Replay", "canary": {"initialStepSize": 1}}),
        )
        .await;
    held.reached().await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    scenario.operator = Operator::start(name, &[]).await;
    let (reason, status) = scenario.until_finished("all").await;
    assert_eq!(reason, "Interrupted", "{}", message(&status));
    assert_eq!(status.progress.expect("the counts").uncertain, 1);
    held.release();
    let read = || scenario.clients.read(&queue, "read_committed");
    until("the late record", read, |records| records.len() > 40).await;

    user.run("rest all --yes", 0).await;
    service.until_processed_once("python").await;
    let records = scenario.clients.read(&queue, "read_uncommitted").await;
    assert_eq!(
        records.len(),
        40 + service.failures("python"),
        "the uncertain message was not sent again"
    );
}

#[tokio::test]
async fn kafka_3_5_is_read_but_not_replayed() {
    let name = "too-old";
    let kafka = Kafka::dedicated(KafkaOptions {
        version: KafkaVersion::V3_5,
        ..KafkaOptions::default()
    })
    .await;
    let (scenario, service) = tokio::join!(
        Scenario::start_on(kafka, name),
        Service::start(kafka, name, &["dekaf"])
    );
    let (user, queue) = (User::in_namespace(name).await, service.name("dekaf"));
    let offsets = json!({"group": "audit", "topic": queue, "partition": 0, "offset": 0});
    scenario
        .clients
        .request("alterConsumerOffset", offsets)
        .await;
    user.run(
        &format!(
            "create {queue} --dead-letter-topic {queue}.dlq --bootstrap-server {} --yes",
            kafka.direct()
        ),
        0,
    )
    .await;
    user.expect_output(&format!("why {queue}"), 0, &[".iban"])
        .await;
    let blocked = user.run(&format!("replay {queue} --yes"), BLOCKED).await;
    assert_contains(&blocked, &["before Kafka 3.6", "audit"]);
    user.run(&format!("dismiss {queue} --limit 1 --yes"), 0)
        .await;
}
