//! A few bytes in a topic that stand for very many.

use crate::kafka_tools::{SOON, producer};
use crate::support::{Operator, Story, forged, message};
use rdkafka::producer::{BaseRecord, Producer};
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
