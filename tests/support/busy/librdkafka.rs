//! A member on librdkafka that commits automatically, and writes dead letters with headers of its
//! own.

use super::traffic::{Iban, TrafficOrder, producer, send};
use super::worker::Worker;
use super::{Delivery, Service, now_millis};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::message::{BorrowedMessage, Header, Headers, OwnedHeaders};
use rdkafka::producer::FutureRecord;
use rdkafka::{ClientConfig, Message};
use serde_json::{Value, json};
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

/// Returns the queue's `spec.custom`. It leaves out `commit`, because auto-commit promises no
/// order.
pub fn mapping() -> Value {
    json!({
        "topic": {"header": "source-topic"},
        "partition": {"header": "source-partition"},
        "offset": {"header": "source-offset"},
        "copy": "Exact",
    })
}

pub fn start(service: &Service, log: &Path) -> Worker {
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", &service.bootstrap)
        .set("group.id", &service.name);
    // The Rust client discards the records that it polls while it closes, so their offsets must not
    // be stored.
    config.set("enable.auto.offset.store", "false");
    let consumer: BaseConsumer = config
        .set("auto.offset.reset", "earliest")
        .create()
        .expect("a consumer");
    consumer
        .subscribe(&[&service.name])
        .expect("a subscription");

    let producer = producer(&service.bootstrap);
    let dead_letter_topic = service.dead_letter_topic();
    let outage = service.outage_file();
    let mut log = File::options()
        .append(true)
        .open(log)
        .expect("the member's log");
    Worker::repeat(move || {
        let Some(record) = consumer.poll(Duration::from_millis(500)) else {
            return;
        };
        // The client reconnects by itself. An error that lasts shows as orders that were never
        // delivered.
        let Ok(record) = record.inspect_err(|error| println!("a member cannot consume: {error}"))
        else {
            return;
        };
        consumer
            .store_offset_from_message(&record)
            .expect("the offset is stored");
        let delivery = process(&record, outage.exists());
        log.write_all(format!("{}\n", json!(delivery)).as_bytes())
            .expect("the delivery is logged");
        if !delivery.succeeded {
            send(&producer, dead_letter(&dead_letter_topic, &record));
        }
    })
}

fn process(record: &BorrowedMessage<'_>, is_outage: bool) -> Delivery {
    let order: TrafficOrder =
        serde_json::from_slice(record.payload().expect("a value")).expect("an order");
    let replayed = record
        .headers()
        .is_some_and(|headers| headers.iter().any(|header| header.key == "redrive.attempt"));
    let is_payable = order.iban == Iban::Valid || (order.iban == Iban::Flaky && replayed);
    Delivery {
        millis: now_millis(),
        id: order.id,
        partition: record.partition(),
        offset: record.offset(),
        replayed,
        succeeded: is_payable && !is_outage,
    }
}

fn dead_letter<'a>(
    topic: &'a str,
    record: &'a BorrowedMessage<'_>,
) -> FutureRecord<'a, [u8], [u8]> {
    let mut headers = record
        .headers()
        .map_or_else(OwnedHeaders::new, |headers| headers.detach());
    for (key, value) in [
        ("source-topic", record.topic().to_owned()),
        ("source-partition", record.partition().to_string()),
        ("source-offset", record.offset().to_string()),
    ] {
        headers = headers.insert(Header {
            key,
            value: Some(&value),
        });
    }
    FutureRecord::to(topic)
        .key(record.key().expect("a key"))
        .payload(record.payload().expect("a value"))
        .headers(headers)
}
