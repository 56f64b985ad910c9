//! Replays of records that are compressed, carry their own timestamps, use another partitioner or
//! are compacted.

use super::{
    assert_contains, empty_queue, is_blocked, now_millis, preview, problem, produce,
    replay_expecting,
};
use crate::support::{ConsumedRecord, accept, base64, forged_dead_letter, until};
use rdkafka::producer::{FutureProducer, FutureRecord};
use redrive::api::ProblemKind;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const HOUR_MILLIS: i64 = 3_600_000;

#[tokio::test]
async fn compressed_and_near_limit_records_are_replayed() {
    let scenario = empty_queue("records-large").await;
    let value = |bytes: usize| "{\"order\": 4711} ".repeat(bytes / 16);
    let cases = [
        ("zstd", 3 << 20),
        ("gzip", 1 << 20),
        ("lz4", 1 << 20),
        ("snappy", 1 << 20),
        ("none", (1 << 20) - 96),
    ];
    for (codec, bytes) in cases {
        let properties = json!({"compression.type": codec, "max.request.size": "9000000"});
        let records =
            [value(bytes), value(16)].map(|value| json!({"partition": 0, "value": base64(&value)}));
        for record in records {
            scenario
                .clients
                .request(
                    "produce",
                    json!({"topic": scenario.name, "records": [record], "properties": properties}),
                )
                .await;
        }
    }
    scenario.reject_until(10).await;
    scenario.start_consumer(accept()).await;
    preview(&scenario, "all", json!({})).await;
    replay_expecting(&scenario, "all", "AllSettled").await;
    let records = scenario
        .clients
        .read(&scenario.name, "read_committed")
        .await;
    let values: Vec<_> = records.into_iter().map(|record| record.value).collect();
    // `assert_eq!` would print megabytes on failure.
    assert!(
        values[..10] == values[10..],
        "the replayed values differ from the originals"
    );
}

#[tokio::test]
async fn trust_sources_overrides_a_guess_caused_by_clock_skew() {
    let name = "records-clock";
    let scenario = empty_queue(name).await.add_dead_letters(1, json!({})).await;
    produce(
        &scenario,
        json!([{"partition": 0, "value": "YQ==", "timestamp": now_millis() - HOUR_MILLIS}, {"partition": 0}]),
    )
    .await;
    // A broker cannot be made to write dead letters with past timestamps, so the test forges them.
    let dead_letter =
        |offset, time: i64| forged_dead_letter(name, name, 0, offset, json!({"timestamp": time}));
    let dead_letters = [
        dead_letter(1, now_millis() - HOUR_MILLIS - 300_000),
        dead_letter(2, 86_400_000),
    ];
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": dead_letters}),
        )
        .await;
    scenario.start_consumer(accept()).await;
    let plan = preview(&scenario, "plan", json!({})).await;
    let guess = problem(&plan, ProblemKind::PositionsSuspect);
    assert_eq!((guess.messages, guess.blocking), (1, true));
    for part in [
        "may have been recreated",
        "a record from 20",
        "a dead letter from 20",
        "spec.trustSources: [records-clock]",
    ] {
        assert_contains(&guess.message, part);
    }
    scenario
        .patch_replay("plan", json!({"trustSources": [name]}))
        .await;
    let status = replay_expecting(&scenario, "plan", "AllSettled").await;
    assert_eq!(status.progress.map(|progress| progress.sent), Some(3));
}

#[tokio::test]
async fn compacted_messages_do_not_block_and_can_be_dismissed() {
    let scenario = empty_queue("records-compacted").await;
    let record = |key: &str| json!({"partition": 0, "key": base64(key), "value": "YQ=="});
    produce(&scenario, json!([record("a"), record("b"), record("c")])).await;
    scenario
        .start_consumer(
            json!({"default": "REJECT", "rules": [{"then": "RELEASE", "offsets": "1"}]}),
        )
        .await;
    until(
        "the dead letters",
        || scenario.dead_letters(),
        |records| records.len() == 3,
    )
    .await;
    scenario
        .clients
        .change_rules(&scenario.name, accept())
        .await;
    let set = json!({"cleanup.policy": "compact", "segment.ms": "500", "min.cleanable.dirty.ratio": "0.01"});
    scenario
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "TOPIC", "name": scenario.name, "set": set}),
        )
        .await;
    let first_offset = async || {
        produce(&scenario, json!([record("a"), record("b")])).await;
        scenario
            .clients
            .read(&scenario.name, "read_committed")
            .await[0]
            .offset
    };
    until("compaction", first_offset, |offset| *offset == 2).await;
    for (name, expected_reason) in [("first", "AllSettled"), ("second", "NothingSelected")] {
        let plan = preview(&scenario, name, json!({})).await;
        assert_eq!(
            (
                problem(&plan, ProblemKind::Superseded).messages,
                is_blocked(&plan)
            ),
            (2, false),
            "{}",
            plan.summary
        );
        replay_expecting(&scenario, name, expected_reason).await;
    }
    scenario
        .create_replay("dismiss", json!({"action": "Dismiss"}))
        .await;
    let (_, status) = scenario.until_finished("dismiss").await;
    assert_eq!(
        status.progress.and_then(|progress| progress.dismissed),
        Some(2)
    );
}

#[tokio::test]
async fn original_timestamps_are_kept_and_checked_against_retention() {
    let scenario = empty_queue("records-time").await;
    let times = [
        now_millis() - 3 * HOUR_MILLIS,
        now_millis() - 5 * HOUR_MILLIS,
        now_millis() - HOUR_MILLIS,
    ];
    produce(
        &scenario,
        json!(times.map(|time| json!({"partition": 0, "value": "YQ==", "timestamp": time}))),
    )
    .await;
    scenario.reject_until(3).await;
    for (case, config) in ["retention.ms", "message.timestamp.before.max.ms"]
        .into_iter()
        .enumerate()
    {
        let topic = format!("records-time-{case}");
        scenario
            .clients
            .create_topic(&topic, 1, json!({config: HOUR_MILLIS.to_string()}))
            .await;
        let plan = preview(
            &scenario,
            &topic,
            json!({"target": {"topic": topic, "timestamp": "Original"}}),
        )
        .await;
        let retention_problem = problem(&plan, ProblemKind::OriginalTimestamps);
        assert!(
            retention_problem.blocking && retention_problem.message.contains(config),
            "{retention_problem:?}"
        );
    }
    scenario.start_consumer(accept()).await;
    let plan = preview(
        &scenario,
        "back",
        json!({"target": {"timestamp": "Original"}}),
    )
    .await;
    assert_contains(&plan.summary, "may delete the oldest record in 16");
    replay_expecting(&scenario, "back", "AllSettled").await;
    let records = scenario
        .clients
        .request(
            "readTopic",
            json!({"topic": scenario.name, "isolation": "read_committed"}),
        )
        .await;
    assert_eq!(
        [3, 4, 5].map(|index| records[index]["timestamp"].clone()),
        times.map(Value::from)
    );
}

#[tokio::test]
async fn key_hash_matches_librdkafka_partitioners() {
    for (partitioner, hash) in [("consistent_random", "Crc32"), ("fnv1a", "Fnv1a")] {
        let scenario = empty_queue(&format!("records-{}", hash.to_lowercase())).await;
        let target = format!("{}-to", scenario.name);
        scenario.clients.create_topic(&target, 7, json!({})).await;
        let mut config = rdkafka::ClientConfig::new();
        config
            .set("bootstrap.servers", scenario.kafka.direct())
            .set("partitioner", partitioner);
        let producer: FutureProducer = config.create().expect("a producer");
        for key in (0..24).map(|number| format!("key {number}")) {
            for topic in [&scenario.name, &target] {
                producer
                    .send(FutureRecord::to(topic).key(&key).payload("v"), None)
                    .await
                    .expect("the send succeeds");
            }
        }
        scenario.reject_until(24).await;
        let mut spec =
            json!({"strategy": "AllAtOnce", "target": {"topic": target, "partitioning": "Key"}});
        assert_contains(
            &preview(&scenario, "java", spec.clone()).await.summary,
            &format!("target.keyHash: {hash}"),
        );
        spec["target"]["keyHash"] = json!(hash);
        assert_eq!(preview(&scenario, "matching", spec).await.problems, []);
        replay_expecting(&scenario, "matching", "SentWithoutCheck").await;
        let records = scenario.clients.read(&target, "read_committed").await;
        let key_partitions: BTreeSet<_> = records
            .iter()
            .map(|ConsumedRecord { key, partition, .. }| (key, partition))
            .collect();
        assert_eq!(
            (records.len(), key_partitions.len()),
            (48, 24),
            "each key has one partition"
        );
    }
}
