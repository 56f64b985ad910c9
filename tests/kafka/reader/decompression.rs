//! A few bytes in a topic that stand for very many.

use crate::kafka::helpers::{SOON, producer};
use crate::support::{Operator, Story, forged, message};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseRecord, Producer};
use redrive::api::ProblemType;
use serde_json::json;

#[tokio::test]
async fn a_batch_that_unpacks_beyond_the_limit_is_named_and_read_once_that_is_raised() {
    let story = Story::with_one_partition("unpacking", 1).await;
    let producer =
        producer(&story.kafka.settings(), &[("compression.type", "zstd"), ("message.max.bytes", "50000000")]);
    let zeros = vec![0_u8; 33 << 20];
    assert!(producer.send(BaseRecord::<(), _>::to(&story.name).payload(&zeros)).is_ok());
    producer.flush(SOON).expect("it is sent");
    let letter = forged(&story.name, &story.name, 0, 1, json!({}));
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": [letter]})).await;
    story.create_replay("try", json!({})).await;
    let words = "unpacking-0@1: it unpacks to more than 32 MiB";
    story.until_replay("try", words, |status| message(status).contains(words)).await;

    story.operator.terminate();
    story.operator.ended().await;
    let _operator = Operator::start(&story.namespace, &["--max-unpacked-mib=40"]).await;
    assert_eq!(story.previewed("try").await.messages, 2);
}

#[tokio::test]
async fn huge_error_headers_are_not_held_in_memory_and_their_messages_can_go_without_them() {
    const LETTERS: usize = 100;
    let story = Story::with_one_partition("huge-context", 1).await;
    let originals = vec![json!({"value": "eA=="}); LETTERS];
    story.clients.ask("produce", json!({"topic": story.name, "records": originals})).await;
    (1..=LETTERS).for_each(forger(&story));
    story.clients.create_topic("huge-context-to", 1, json!({})).await;
    let before = story.operator.peak_memory();

    story.create_replay("look", json!({"target": {"topic": "huge-context-to"}})).await;
    let problems = story.previewed("look").await.problems;
    let problem = problems.iter().find(|one| one.type_ == ProblemType::TooLarge).expect("TooLarge");
    assert!(problem.message.starts_with("100 dead letters have more than 4096 bytes"), "{problem:?}");
    assert!(problem.message.ends_with("target.errorHeaders: Drop"), "{problem:?}");

    for (name, headers, sent) in [("keep", "Keep", 1), ("drop", "Drop", 100)] {
        let target = json!({"topic": "huge-context-to", "errorHeaders": headers});
        let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "target": target, "onUnsendable": "Skip"});
        story.create_replay(name, spec).await;
        let (reason, status) = story.finished(name).await;
        assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
        assert_eq!(story.replayed("huge-context-to", name, "read_committed").await.len(), sent);
    }
    let grown = (story.operator.peak_memory() - before) >> 20;
    assert!(grown < 150, "400 MiB of headers took {grown} MiB");
}

/// Writes a dead letter with an error text of 4 MiB for the message at an offset.
fn forger(story: &Story) -> impl Fn(usize) {
    let producer =
        producer(&story.kafka.settings(), &[("compression.type", "zstd"), ("message.max.bytes", "50000000")]);
    let (topic, text) = (story.dead_letter_topic(), "x".repeat(4 << 20));
    move |offset| {
        let (name, offset) = (story.name.as_str(), offset.to_string());
        let all = [("topic", name), ("group", name), ("partition", "0"), ("offset", &offset), ("message", &text)];
        let headers = all.into_iter().fold(OwnedHeaders::new(), |headers, (key, value)| {
            headers.insert(Header { key: &format!("__dlq.errors.{key}"), value: Some(value) })
        });
        assert!(producer.send(BaseRecord::<(), ()>::to(&topic).headers(headers)).is_ok());
        producer.flush(SOON).expect("it is sent");
    }
}
