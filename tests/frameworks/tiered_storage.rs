//! Originals that only tiered storage still has. See `SlowRemoteStorage.java`.

use super::handmade::{RECOVERER, fail_records, replayed, start_consumer};
use crate::support::{GroupScenario, Kafka, KafkaOptions, KafkaVersion, until};
use serde_json::json;

#[tokio::test]
async fn kafka_3_7_serves_remote_originals_and_a_failing_count_degrades_the_queue() {
    let name = "tiered";
    let outage = tempfile::NamedTempFile::new().expect("a file");
    let outage_file = format!("rsm.config.outage={}\n", outage.path().display());
    let properties = [
        "remote.log.storage.system.enable=true",
        "remote.log.storage.manager.class.name=dev.redrive.test.SlowRemoteStorage",
        "remote.log.metadata.manager.listener.name=DIRECT",
        "rlmm.config.remote.log.metadata.topic.replication.factor=1",
        "rlmm.config.remote.log.metadata.topic.num.partitions=1",
        "remote.log.manager.task.interval.ms=500",
        "log.retention.check.interval.ms=500",
        &outage_file,
    ];
    let options = KafkaOptions {
        version: KafkaVersion::V3_7,
        properties: properties.join("\n"),
        ..KafkaOptions::default()
    };
    let kafka = Kafka::dedicated(options).await;
    let scenario = GroupScenario::start_on(kafka, name).await;
    let tiering = json!({"remote.storage.enable": "true", "local.retention.ms": "1"});
    scenario
        .base
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "TOPIC", "name": name, "set": tiering}),
        )
        .await;
    fail_records(&scenario, RECOVERER, 3).await;
    until(
        "the originals to leave the broker",
        async || kafka.has_first_segment(name),
        |is_local| !is_local,
    )
    .await;

    scenario.apply_queue(json!({})).await;
    scenario
        .until_reason(name, "Degraded", "CountFailing")
        .await;
    drop(outage);
    scenario.until_open(3).await;
    scenario.until_reason(name, "Degraded", "NoWarnings").await;

    let local =
        json!({"resource": "TOPIC", "name": name, "set": {"local.retention.ms": "3600000"}});
    scenario.base.clients.request("alterConfigs", local).await;
    start_consumer(&scenario, name, name).await;
    scenario.replay("all", json!({}), "AllSettled").await;
    // The test's own reader does not wait for remote records.
    scenario
        .base
        .clients
        .request(
            "deleteRecords",
            json!({"topic": name, "partition": 0, "before": 3}),
        )
        .await;
    assert_eq!(
        Vec::from_iter(
            replayed(&scenario)
                .await
                .into_iter()
                .map(|(value, _)| value)
        ),
        ["v0", "v1", "v2"]
    );
}
