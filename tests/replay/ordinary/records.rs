//! Records as other producers write them: compressed, with their own times, by other hashes, in compacted topics.

use super::{assert_ends_as, assert_says, blocks, declared, now, preview, problem, produce};
use crate::support::{Found, accept, base64, forged, until};
use rdkafka::producer::{FutureProducer, FutureRecord};
use redrive::api::ProblemType;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const HOUR: i64 = 3_600_000;

#[tokio::test]
async fn what_a_topic_took_compressed_or_barely_it_takes_again() {
    let story = declared("records-large").await;
    let value = |bytes: usize| "{\"order\": 4711} ".repeat(bytes / 16);
    let rows = [("zstd", 3 << 20), ("gzip", 1 << 20), ("lz4", 1 << 20), ("snappy", 1 << 20), ("none", (1 << 20) - 96)];
    for (codec, bytes) in rows {
        let properties = json!({"compression.type": codec, "max.request.size": "9000000"});
        let records = [value(bytes), value(16)].map(|value| json!({"partition": 0, "value": base64(&value)}));
        for record in records {
            story
                .clients
                .ask("produce", json!({"topic": story.name, "records": [record], "properties": properties}))
                .await;
        }
    }
    story.reject_until(10).await;
    story.start_consumer(accept()).await;
    preview(&story, "all", json!({})).await;
    assert_ends_as(&story, "all", "AllSettled").await;
    let found = story.clients.read(&story.name, "read_committed").await;
    let values: Vec<_> = found.into_iter().map(|record| record.value).collect();
    assert!(values[..10] == values[10..], "each is there again as it was");
}

#[tokio::test]
async fn a_clock_that_was_ahead_is_told_as_a_guess_that_the_user_can_overrule() {
    let name = "records-clock";
    let story = declared(name).await.and_dead_letters(1, json!({})).await;
    produce(&story, json!([{"partition": 0, "value": "YQ==", "timestamp": now() - HOUR}, {"partition": 0}])).await;
    // No broker can be made to write dead letters of such times now.
    let letter = |offset, time: i64| forged(name, name, 0, offset, json!({"timestamp": time}));
    let letters = [letter(1, now() - HOUR - 300_000), letter(2, 86_400_000)];
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": letters})).await;
    story.start_consumer(accept()).await;
    let seen = preview(&story, "look", json!({})).await;
    let guess = problem(&seen, ProblemType::SourceRecreated);
    assert_eq!(
        (guess.messages, guess.blocking, problem(&seen, ProblemType::TimestampsImplausible).messages),
        (1, true, 1)
    );
    for part in ["This is a guess", "a record of 20", "its dead letter of 20", "spec.trustSources: [records-clock]"] {
        assert_says(&guess.message, part);
    }
    story.patch_replay("look", json!({"trustSources": [name]})).await;
    let status = assert_ends_as(&story, "look", "AllSettled").await;
    assert_eq!(status.progress.map(|progress| progress.sent), Some(3));
}

#[tokio::test]
async fn messages_that_compaction_removed_are_told_alike_block_nothing_and_can_be_dismissed() {
    let story = declared("records-compacted").await;
    let record = |key: &str| json!({"partition": 0, "key": base64(key), "value": "YQ=="});
    produce(&story, json!([record("a"), record("b"), record("c")])).await;
    story.start_consumer(json!({"default": "REJECT", "rules": [{"then": "RELEASE", "offsets": "1"}]})).await;
    until("the dead letters", || story.dead_letters(), |letters| letters.len() == 3).await;
    story.clients.change_rules(&story.name, accept()).await;
    let set = json!({"cleanup.policy": "compact", "segment.ms": "500", "min.cleanable.dirty.ratio": "0.01"});
    story.clients.ask("alterConfigs", json!({"resource": "TOPIC", "name": story.name, "set": set})).await;
    let first = async || {
        produce(&story, json!([record("a"), record("b")])).await;
        story.clients.read(&story.name, "read_committed").await[0].offset
    };
    until("compaction", first, |offset| *offset == 2).await;
    for (name, end) in [("first", "AllSettled"), ("second", "NothingSelected")] {
        let seen = preview(&story, name, json!({})).await;
        assert_eq!((problem(&seen, ProblemType::Superseded).messages, blocks(&seen)), (2, false), "{}", seen.summary);
        assert_ends_as(&story, name, end).await;
    }
    story.create_replay("away", json!({"action": "Dismiss"})).await;
    assert_eq!(story.finished("away").await.1.progress.and_then(|progress| progress.dismissed), Some(2));
}

#[tokio::test]
async fn a_record_keeps_its_time_if_asked_and_what_that_means_for_retention_is_told() {
    let story = declared("records-time").await;
    let times = [now() - 3 * HOUR, now() - 5 * HOUR, now() - HOUR];
    produce(&story, json!(times.map(|time| json!({"partition": 0, "value": "YQ==", "timestamp": time})))).await;
    story.reject_until(3).await;
    for (row, config) in ["retention.ms", "message.timestamp.before.max.ms"].into_iter().enumerate() {
        let topic = format!("records-time-{row}");
        story.clients.create_topic(&topic, 1, json!({config: HOUR.to_string()})).await;
        let seen = preview(&story, &topic, json!({"target": {"topic": topic, "timestamp": "Original"}})).await;
        let told = problem(&seen, ProblemType::OriginalTimestamps);
        assert!(told.blocking && told.message.contains(config), "{told:?}");
    }
    story.start_consumer(accept()).await;
    let seen = preview(&story, "back", json!({"target": {"timestamp": "Original"}})).await;
    assert_says(&seen.summary, "may delete the oldest in 16");
    assert_ends_as(&story, "back", "AllSettled").await;
    let found = story.clients.ask("readTopic", json!({"topic": story.name, "isolation": "read_committed"})).await;
    assert_eq!([3, 4, 5].map(|at| found[at]["timestamp"].clone()), times.map(Value::from));
}

#[tokio::test]
async fn keys_go_where_librdkafka_sends_them_and_the_preview_names_the_hash() {
    for (partitioner, hash) in [("consistent_random", "Crc32"), ("fnv1a", "Fnv1a")] {
        let story = declared(&format!("records-{}", hash.to_lowercase())).await;
        let target = format!("{}-to", story.name);
        story.clients.create_topic(&target, 7, json!({})).await;
        let mut config = rdkafka::ClientConfig::new();
        config.set("bootstrap.servers", story.kafka.direct()).set("partitioner", partitioner);
        let producer: FutureProducer = config.create().expect("a producer");
        for (topic, key) in (0..24).flat_map(|key| [&story.name, &target].map(|topic| (topic, format!("key {key}")))) {
            producer.send(FutureRecord::to(topic).key(&key).payload("v"), None).await.expect("it is sent");
        }
        story.reject_until(24).await;
        let mut spec = json!({"strategy": "AllAtOnce", "target": {"topic": target, "partitioning": "Key"}});
        assert_says(&preview(&story, "java", spec.clone()).await.summary, &format!("target.keyHash: {hash}"));
        spec["target"]["keyHash"] = json!(hash);
        assert_eq!(preview(&story, "own", spec).await.problems, []);
        assert_ends_as(&story, "own", "SentWithoutCheck").await;
        let found = story.clients.read(&target, "read_committed").await;
        let places: BTreeSet<_> = found.iter().map(|Found { key, partition, .. }| (key, partition)).collect();
        assert_eq!((found.len(), places.len()), (48, 24), "each key has one partition");
    }
}
