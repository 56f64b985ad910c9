//! A consumer that writes Spring's dead letters, and whose speed and failures a test controls.

use crate::support::GroupScenario;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::message::{BorrowedMessage, Header, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{ClientConfig, Message};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

const POLL: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Default, PartialEq)]
pub enum Behavior {
    #[default]
    Fails,
    Works,
    /// Stays in the group, but takes no record.
    Hangs,
    /// Takes this long for each record.
    Lags(Duration),
}

#[derive(Default)]
struct ControlledState {
    behavior: Behavior,
    processed: Vec<String>,
}

/// A running consumer, which stops when dropped.
pub struct ControlledConsumer(Arc<Mutex<ControlledState>>);

impl ControlledConsumer {
    pub fn start(scenario: &GroupScenario) -> Self {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", scenario.base.kafka.proxied());
        let producer: BaseProducer = config.create().expect("a producer");
        config
            .set("group.id", &scenario.group)
            .set("auto.offset.reset", "earliest")
            .set("enable.auto.commit", "false");
        let consumer: BaseConsumer = config.create().expect("a consumer");
        consumer
            .subscribe(&[&scenario.base.name])
            .expect("a subscription");
        let application = Self(Arc::default());
        let state = Arc::downgrade(&application.0);
        let (group, topic) = (scenario.group.clone(), scenario.dead_letter_topic.clone());
        std::thread::spawn(move || {
            consume(&consumer, &state, |record| {
                dead_letter(&producer, &group, &topic, record)
            })
        });
        application
    }

    pub fn set(&self, behavior: Behavior) {
        self.0.lock().expect("the state").behavior = behavior;
    }

    /// Returns the values that succeeded, in order.
    pub fn processed(&self) -> Vec<String> {
        self.0.lock().expect("the state").processed.clone()
    }
}

fn consume(
    consumer: &BaseConsumer,
    state: &Weak<Mutex<ControlledState>>,
    fail: impl Fn(&BorrowedMessage<'_>),
) {
    let mut next = None;
    while let Some(state) = state.upgrade() {
        // The client retries after an error by itself.
        let Some(record) = next.take().or_else(|| consumer.poll(POLL)?.ok()) else {
            continue;
        };
        let behavior = state.lock().expect("the state").behavior;
        match behavior {
            Behavior::Hangs => {
                next = Some(record);
                std::thread::sleep(POLL);
                continue;
            }
            Behavior::Fails => fail(&record),
            Behavior::Lags(delay) => std::thread::sleep(delay),
            Behavior::Works => {}
        }
        if behavior != Behavior::Fails {
            let value = String::from_utf8_lossy(record.payload().unwrap_or(b"tombstone"));
            state
                .lock()
                .expect("the state")
                .processed
                .push(value.into());
        }
        consumer
            .commit_message(&record, CommitMode::Sync)
            .expect("a commit");
    }
}

fn dead_letter(producer: &BaseProducer, group: &str, topic: &str, record: &BorrowedMessage<'_>) {
    let mut headers = record
        .headers()
        .map_or_else(OwnedHeaders::new, |headers| headers.detach());
    for (name, value) in [
        ("exception-fqcn", "java.net.ConnectException".as_bytes()),
        ("original-topic", record.topic().as_bytes()),
        ("original-partition", &record.partition().to_be_bytes()),
        ("original-offset", &record.offset().to_be_bytes()),
        ("original-consumer-group", group.as_bytes()),
    ] {
        headers = headers.insert(Header {
            key: &format!("kafka_dlt-{name}"),
            value: Some(value),
        });
    }
    let mut dead_letter = BaseRecord::<[u8], [u8]>::to(topic)
        .partition(record.partition())
        .headers(headers);
    (dead_letter.key, dead_letter.payload) = (record.key(), record.payload());
    producer
        .send(dead_letter)
        .map_err(|(error, _)| error)
        .expect("the dead letter is queued");
    producer
        .flush(Duration::from_secs(30))
        .expect("the dead letter is written");
}
