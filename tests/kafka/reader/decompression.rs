//! Small compressed record batches that expand to a very large size.

use crate::kafka::helpers::{TIMEOUT, producer};
use crate::support::{Operator, Scenario, forged_dead_letter, message};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseRecord, Producer};
use redrive::api::ProblemKind;
use serde_json::json;

#[tokio::test]
async fn oversized_batch_is_reported_until_limit_is_raised() {
    let scenario = Scenario::with_one_partition("unpacking", 1).await;
    let producer = producer(
        &scenario.kafka.settings(),
        &[
            ("compression.type", "zstd"),
            ("message.max.bytes", "50000000"),
        ],
    );
    let zeros = vec![0_u8; 33 << 20];
    assert!(
        producer
            .send(BaseRecord::<(), _>::to(&scenario.name).payload(&zeros))
            .is_ok()
    );
    producer.flush(TIMEOUT).expect("it is sent");
    let dead_letter = forged_dead_letter(&scenario.name, &scenario.name, 0, 1, json!({}));
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": [dead_letter]}),
        )
        .await;
    scenario.create_replay("try", json!({})).await;
    let phrase = "unpacking-0@1: it decompresses to more than 32 MiB";
    scenario
        .until_replay("try", phrase, |status| message(status).contains(phrase))
        .await;

    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    let _operator = Operator::start(&scenario.namespace, &["--max-unpacked-mib=40"]).await;
    assert_eq!(scenario.until_previewed("try").await.messages, 2);
}

#[tokio::test]
async fn huge_error_headers_are_not_buffered_and_can_be_dropped() {
    const DEAD_LETTERS: usize = 100;
    let scenario = Scenario::with_one_partition("huge-context", 1).await;
    let originals = vec![json!({"value": "eA=="}); DEAD_LETTERS];
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.name, "records": originals}),
        )
        .await;
    (1..=DEAD_LETTERS).for_each(huge_dead_letter_writer(&scenario));
    scenario
        .clients
        .create_topic("huge-context-to", 1, json!({}))
        .await;
    let before = scenario.operator.peak_memory();

    scenario
        .create_replay("preview", json!({"target": {"topic": "huge-context-to"}}))
        .await;
    let problems = scenario.until_previewed("preview").await.problems;
    let problem = problems
        .iter()
        .find(|problem| problem.is(ProblemKind::TooLarge))
        .expect("TooLarge");
    assert!(
        problem
            .message
            .starts_with("100 dead letters have more than 4096 bytes"),
        "{problem:?}"
    );
    assert!(
        problem.message.contains("with target.errorHeaders: Drop;"),
        "{problem:?}"
    );

    for (name, headers, sent) in [("keep", "Keep", 1), ("drop", "Drop", 100)] {
        let target = json!({"topic": "huge-context-to", "errorHeaders": headers});
        let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "target": target, "onUnsendable": "Skip"});
        scenario.create_replay(name, spec).await;
        let (reason, status) = scenario.until_finished(name).await;
        assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
        assert_eq!(
            scenario
                .replayed("huge-context-to", name, "read_committed")
                .await
                .len(),
            sent
        );
    }
    let growth = (scenario.operator.peak_memory() - before) >> 20;
    assert!(growth < 150, "400 MiB of headers took {growth} MiB");
}

/// Returns a function that writes a dead letter with a 4 MiB error message for the record at an
/// offset.
fn huge_dead_letter_writer(scenario: &Scenario) -> impl Fn(usize) {
    let producer = producer(
        &scenario.kafka.settings(),
        &[
            ("compression.type", "zstd"),
            ("message.max.bytes", "50000000"),
        ],
    );
    let topic = scenario.dead_letter_topic();
    let text = "x".repeat(4 << 20);
    move |offset| {
        let name = scenario.name.as_str();
        let offset = offset.to_string();
        let fields = [
            ("topic", name),
            ("group", name),
            ("partition", "0"),
            ("offset", &offset),
            ("message", &text),
        ];
        let headers = fields
            .into_iter()
            .fold(OwnedHeaders::new(), |headers, (key, value)| {
                headers.insert(Header {
                    key: &format!("__dlq.errors.{key}"),
                    value: Some(value),
                })
            });
        assert!(
            producer
                .send(BaseRecord::<(), ()>::to(&topic).headers(headers))
                .is_ok()
        );
        producer.flush(TIMEOUT).expect("it is sent");
    }
}
