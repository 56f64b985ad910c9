//! What `create` finds for real frameworks with unusual settings, judged by what the application
//! then processes.

use super::incident::{FAILED, FAST_COMMITS, Incident, ORDERS};
use super::shapes::shorten_waits;
use crate::plugin::user::{User, assert_contains};
use crate::support::frameworks::JavaApplication;
use crate::support::{GroupScenario, base64, until};
use serde_json::json;

async fn with_topic(name: &str, dead_letter_topic: &str) -> GroupScenario {
    let scenario = GroupScenario::start(name).await;
    scenario
        .base
        .clients
        .create_topic(dead_letter_topic, 2, json!({}))
        .await;
    GroupScenario {
        dead_letter_topic: dead_letter_topic.into(),
        ..scenario
    }
}

async fn create(scenario: &GroupScenario, flags: &str) -> (User, String) {
    let GroupScenario { base, group, .. } = scenario;
    let user = User::in_namespace(&base.name).await;
    let create = format!(
        "create {group} --name {} --bootstrap-server {} --yes {flags}",
        base.name,
        base.kafka.direct()
    );
    let output = user.run(&create, 0).await;
    shorten_waits(&user, &base.name).await;
    (user, output)
}

#[tokio::test]
async fn order_never_gets_the_type_of_its_spring_wrapper() {
    const TYPE: &str = "dev.redrive.test.Order";
    let name = "dt-wrapper";
    let scenario = GroupScenario::start(name).await;
    let (clients, servers) = (&scenario.base.clients, scenario.base.kafka.direct());
    let settings = [
        ("style", "wrapping"),
        ("bootstrap", &servers),
        ("topic", name),
        ("group", name),
        ("deadLetterTopic", "dt-wrapper-dlt"),
    ];
    let application = JavaApplication::deploy("spring", name, &settings);
    let records = Vec::from_iter((0..49).map(|id| {
        let order = json!({"id": id, "customer": "c", "iban": (id % 7 != 3).then_some("CH93")});
        let headers = [["__TypeId__".into(), base64(TYPE)], ["tenant".into(), base64("eu")]];
        json!({"key": base64(&format!("k{id}")), "value": base64(&order.to_string()), "partition": 0, "headers": headers})
    }));
    clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    scenario.until_committed().await;
    let (user, _) = create(&scenario, "").await;
    application.fix();

    user.run("replay dt-wrapper --where '.id < 45' --yes", 0)
        .await;
    let replayed = scenario.source_records().await.split_off(49);
    let seen = replayed.iter().map(|record| {
        (
            record.key.clone(),
            record.header("__TypeId__"),
            record.header("tenant"),
        )
    });
    let expected = [3, 10, 17, 24, 31, 38].map(|id| {
        (
            Some(format!("k{id}").into()),
            Some(TYPE.into()),
            Some("eu".into()),
        )
    });
    assert_eq!(Vec::from_iter(seen), expected);

    // Only the copy of the last one is left, and Spring would drop that if it were labeled as a
    // wrapper.
    clients
        .request(
            "deleteRecords",
            json!({"topic": name, "partition": 0, "before": 49}),
        )
        .await;
    user.expect_output("replay dt-wrapper --yes", 4, &["--allow-inexact-copies"])
        .await;
    user.run("replay dt-wrapper --allow-inexact-copies --yes", 0)
        .await;
    assert_eq!(application.processed(), Vec::from_iter(0..49));
}

#[tokio::test]
async fn custom_suffixes_of_spring_are_recognized() {
    let settings = [
        ("style", "retryTopics"),
        ("retrySuffix", ".again"),
        ("dltSuffix", ".parked"),
    ];
    let incident = Incident::start(
        with_topic("dt-suffix", "dt-suffix.parked").await,
        "spring",
        &settings,
        None,
    )
    .await;
    let listener = || {
        incident
            .scenario
            .base
            .clients
            .request("consumerOffsets", json!({"group": "dt-suffix.parked"}))
    };
    until("Spring's own dead-letter listener", listener, |offsets| {
        offsets[0].is_object()
    })
    .await;

    let (user, created) = create(&incident.scenario, "--dead-letter-topic dt-suffix.parked").await;
    assert_contains(
        &created,
        &[
            "retries messages from dt-suffix.again-300",
            "retries messages from dt-suffix.again-600",
        ],
    );
    incident.stop_canary(json!({})).await;
    incident.application.fix();
    let replayed = user.run("replay dt-suffix --yes", 0).await;
    assert!(
        !created.contains("dismiss") && !replayed.contains("dismiss"),
        "{created}{replayed}"
    );
    incident.assert_resolved(1 + FAILED).await;
}

#[tokio::test]
async fn topic_of_a_connector_is_found_and_its_newer_rows_are_kept() {
    let scenario = GroupScenario {
        group: "connect-dt-sink".into(),
        ..with_topic("dt-sink", "dlq-dt-sink").await
    };
    let Incident {
        scenario,
        application,
        ..
    } = &Incident::start(scenario, "connect", &[FAST_COMMITS], None).await;
    let update = json!({"key": base64("k1"), "value": base64(r#"{"id": 8, "iban": "CH93"}"#), "partition": 0});
    scenario
        .base
        .clients
        .request("produce", json!({"topic": "dt-sink", "records": [update]}))
        .await;
    scenario
        .base
        .clients
        .request("deleteTopic", json!({"topic": "dt-sink-dlt"}))
        .await;

    let (user, created) = create(scenario, "").await;
    assert_contains(&created, &["dlq-dt-sink", "format Connect"]);
    user.expect_output(
        "create connect-dt-s --dry-run",
        0,
        &["Did you mean connect-dt-sink?"],
    )
    .await;
    application.fix();
    user.expect_output(
        "preview dt-sink",
        0,
        &["1 message has a newer record", "--skip-superseded"],
    )
    .await;
    user.run("replay dt-sink --skip-superseded --yes", 0).await;
    assert_eq!(
        application.processed(),
        Vec::from_iter((0..=ORDERS).filter(|id| *id != 1))
    );
}
