//! Replay topics for consumers that derive the registry's subject from the topic. See
//! `encrypting_service.py`.

use crate::plugin::user::User;
use crate::support::{GroupScenario, Python, free_port, until};
use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::{Value, json};

fn queue(registry_url: &str) -> Value {
    json!({
        "format": "Custom", "custom": {}, "findOriginals": true, "gracePeriodSeconds": 1,
        "replayTopic": {"name": "{topic}.replay"},
        "payload": {"schemaRegistry": {"url": registry_url}},
    })
}

async fn start(name: &str, mode: &str) -> (GroupScenario, Python, User) {
    let scenario = GroupScenario::start(name).await;
    scenario
        .base
        .clients
        .create_topic(&format!("{name}.replay"), 2, json!({}))
        .await;
    let (servers, port) = (scenario.base.kafka.direct(), free_port().to_string());
    let service = Python::start(
        "confluent-kafka",
        "encrypting_service.py",
        &[&servers, name, &port, mode],
    );
    service.until_line("failed").await;
    scenario
        .apply_queue(queue(&format!("http://127.0.0.1:{port}")))
        .await;
    scenario.until_open(1).await;
    scenario.until_committed().await;
    (scenario, service, User::in_namespace(name).await)
}

#[tokio::test]
async fn encrypted_record_is_replayed_only_to_its_source() {
    let (scenario, service, user) = start("sj-secret", "encrypted").await;
    user.expect_output(
        "replay sj-secret --yes",
        4,
        &["cannot decrypt 1 message", "--to-source"],
    )
    .await;
    user.run("replay sj-secret --to-source --yes", 0).await;
    assert_eq!(service.lines("received "), ["CH93"]);

    // The rest of the test shows what the block prevents.
    let value = BASE64_STANDARD.encode(
        scenario.source_records().await[0]
            .value
            .as_ref()
            .expect("a value"),
    );
    scenario
        .base
        .clients
        .request(
            "produce",
            json!({"topic": "sj-secret.replay", "records": [{"value": value}]}),
        )
        .await;
    let received = until(
        "the copy",
        async || service.lines("received "),
        |lines| lines.len() == 2,
    )
    .await;
    assert_ne!(received[1], "CH93");
}

#[tokio::test]
async fn encryption_is_found_under_any_subject_and_an_outage_does_not_hide_it() {
    let (scenario, service, user) = start("sj-context", "associated").await;
    let replay = "replay sj-context --yes";
    user.expect_output(replay, 4, &["cannot decrypt 1 message"])
        .await;

    let unreachable = format!("http://127.0.0.1:{}", free_port());
    scenario.apply_queue(queue(&unreachable)).await;
    user.expect_output(replay, 4, &["schemas of sj-context were not checked"])
        .await;

    user.run(&format!("{replay} --to-source"), 0).await;
    assert_eq!(service.lines("received "), ["CH93"]);
}

#[tokio::test]
async fn target_without_a_subject_gets_a_warning() {
    let (_scenario, service, user) = start("sj-clear", "clear").await;
    user.expect_output(
        "replay sj-clear --yes",
        0,
        &["no subject sj-clear.replay-value", "AvroConverter"],
    )
    .await;
    assert_eq!(service.lines("received "), ["CH93"]);
}
