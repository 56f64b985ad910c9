//! A service that fails on chosen orders, writes their dead letters, and logs what it processes.

use crate::support::{GroupScenario, base64, until};
use parking_lot::Mutex;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::message::{BorrowedMessage, Header, Headers, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{ClientConfig, Message};
use serde_json::{Value, json};
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

const POLL: Duration = Duration::from_millis(100);
/// Every order's customer starts with this, so it stands for payload data.
pub const CUSTOMER: &str = "customer-";
/// Every order has this header.
pub const PRODUCER_HEADER: &str = "shop-channel";

/// What a service adds to its dead letters.
#[derive(Clone, Copy)]
pub enum HeaderStyle {
    Spring,
    /// The position as text, the customer, and a `retry-count` of 2 below order 8 and 3 from there.
    Headers,
    /// The position as text, and the group.
    WithGroup,
    /// The position, with the topic as `kafka://topic/NAME`.
    Uri,
    /// The topic, but no position.
    TopicOnly,
    /// No headers, because the value wraps the order in an object that has its position and key.
    Envelope,
    /// Nothing, because a retry topic's records already name their original.
    Forwarding,
}

#[derive(Clone)]
pub struct Deployment {
    pub group: String,
    /// A topic, or a pattern that starts with `^`.
    pub subscription: String,
    pub dead_letter_topic: String,
    pub style: HeaderStyle,
    /// The orders that fail. Each entry makes one delivery fail.
    pub failures: Vec<usize>,
}

struct ServiceState {
    deployment: Deployment,
    processed: Vec<usize>,
    /// The orders whose offsets were committed, whether they failed or not.
    committed: Vec<usize>,
}

/// A running service, which stops when dropped.
pub struct OrderService(Arc<Mutex<ServiceState>>);

impl Deployment {
    pub fn of(scenario: &GroupScenario, style: HeaderStyle, failures: &[usize]) -> Self {
        Self {
            group: scenario.group.clone(),
            subscription: scenario.base.name.clone(),
            dead_letter_topic: scenario.dead_letter_topic.clone(),
            style,
            failures: failures.into(),
        }
    }

    /// Moves the service to a new topic, and to a group of the same name.
    pub async fn on_new_topic(self, scenario: &GroupScenario, name: &str) -> Self {
        scenario.base.clients.create_topic(name, 2, json!({})).await;
        Self {
            group: name.into(),
            subscription: name.into(),
            ..self
        }
    }

    pub fn start(self, scenario: &GroupScenario) -> OrderService {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", scenario.base.kafka.direct());
        let producer: BaseProducer = config.create().expect("a producer");
        config
            .set("group.id", &self.group)
            .set("auto.offset.reset", "earliest")
            .set("enable.auto.commit", "false");
        let consumer: BaseConsumer = config.create().expect("a consumer");
        consumer
            .subscribe(&[&self.subscription])
            .expect("a subscription");

        let state = Arc::new(Mutex::new(ServiceState {
            deployment: self,
            processed: Vec::new(),
            committed: Vec::new(),
        }));
        let weak = Arc::downgrade(&state);
        std::thread::spawn(move || consume(&consumer, &producer, &weak));
        OrderService(state)
    }
}

impl OrderService {
    /// Starts the scenario's own service, and waits until it has taken these orders.
    pub async fn after(
        scenario: &GroupScenario,
        style: HeaderStyle,
        orders: Range<usize>,
        failures: &[usize],
    ) -> Self {
        let service = Deployment::of(scenario, style, failures).start(scenario);
        service.take(scenario, orders).await;
        service
    }

    /// Produces the orders to the service's topic, and waits until it has committed them.
    pub async fn take(&self, scenario: &GroupScenario, orders: Range<usize>) {
        let topic = self.0.lock().deployment.subscription.clone();
        produce_orders(scenario, &topic, orders.clone()).await;
        self.until_committed(&Vec::from_iter(orders)).await;
    }

    pub async fn until_committed(&self, orders: &[usize]) {
        let committed = async || self.0.lock().committed.clone();
        until("the commits", committed, |ids| {
            orders.iter().all(|id| ids.contains(id))
        })
        .await;
    }

    pub fn write_dead_letters_to(&self, topic: &str) {
        self.0.lock().deployment.dead_letter_topic = topic.into();
    }

    /// Returns the sorted IDs of the orders that succeeded, including repeats.
    pub fn processed(&self) -> Vec<usize> {
        let mut ids = self.0.lock().processed.clone();
        ids.sort();
        ids
    }

    /// Waits for as many successes as expected, which must then be exactly those.
    pub async fn until_processed(&self, expected: impl IntoIterator<Item = usize>) {
        let mut expected = Vec::from_iter(expected);
        expected.sort();
        let is_complete = |ids: &Vec<usize>| ids.len() >= expected.len();
        let processed = until("the orders", async || self.processed(), is_complete).await;
        assert_eq!(processed, expected);
    }
}

pub fn all_but(orders: Range<usize>, failed: &[usize]) -> Vec<usize> {
    orders.filter(|id| !failed.contains(id)).collect()
}

/// Every order is in partition 0. Parsing and serializing one again changes its bytes.
pub async fn produce_orders(scenario: &GroupScenario, topic: &str, orders: Range<usize>) {
    let headers = json!([[PRODUCER_HEADER, base64("web")]]);
    let records = Vec::from_iter(orders.map(|id| {
        let key = base64(&format!("order-{id}"));
        let value = format!(r#"{{ "id": {id}, "customer": "{CUSTOMER}{id}", "amount": 12.50 }}"#);
        json!({"key": key, "value": base64(&value), "partition": 0, "headers": headers})
    }));
    let request = json!({"topic": topic, "records": records});
    scenario.base.clients.request("produce", request).await;
}

fn consume(consumer: &BaseConsumer, producer: &BaseProducer, state: &Weak<Mutex<ServiceState>>) {
    while let Some(state) = state.upgrade() {
        // The client retries after an error by itself.
        let Some(Ok(record)) = consumer.poll(POLL) else {
            continue;
        };
        let order: Value =
            serde_json::from_slice(record.payload().expect("a value")).expect("JSON");
        let id = order["id"].as_u64().expect("an ID") as usize;

        let deployment = state.lock().deployment.clone();
        if let Some(index) = deployment
            .failures
            .iter()
            .position(|failing| *failing == id)
        {
            state.lock().deployment.failures.remove(index);
            dead_letter(producer, &deployment, &record, &order);
        } else {
            state.lock().processed.push(id);
        }
        consumer
            .commit_message(&record, CommitMode::Sync)
            .expect("a commit");
        state.lock().committed.push(id);
    }
}

/// The copy is serialized again, so its bytes alone cannot confirm or refute a position.
fn dead_letter(
    producer: &BaseProducer,
    deployment: &Deployment,
    record: &BorrowedMessage<'_>,
    order: &Value,
) {
    let mut headers = OwnedHeaders::new();
    for header in record.headers().iter().flat_map(|headers| headers.iter()) {
        headers = headers.insert(header);
    }
    for (key, value) in context(deployment, record, order) {
        let value = Some(&value);
        headers = headers.insert(Header { key, value });
    }
    let key = record.key().expect("a key");
    let copy = match deployment.style {
        HeaderStyle::Envelope => json!({
            "topic": record.topic(),
            "partition": record.partition(),
            "offset": record.offset(),
            "key": String::from_utf8_lossy(key),
            "error": "the bank is down",
            "payload": String::from_utf8_lossy(record.payload().expect("a value")),
        }),
        _ => order.clone(),
    };
    let copy = copy.to_string();
    let dead_letter = BaseRecord::to(&deployment.dead_letter_topic)
        .partition(0)
        .key(key)
        .payload(&copy)
        .headers(headers);
    producer
        .send(dead_letter)
        .map_err(|(error, _)| error)
        .expect("the dead letter is queued");
    producer
        .flush(Duration::from_secs(30))
        .expect("the dead letter is written");
}

fn context(
    deployment: &Deployment,
    record: &BorrowedMessage<'_>,
    order: &Value,
) -> Vec<(&'static str, Vec<u8>)> {
    let (topic, partition, offset) = (record.topic(), record.partition(), record.offset());
    let error = ("error", "the bank is down".into());
    let retries = if order["id"].as_u64() < Some(8) {
        "2"
    } else {
        "3"
    };
    match deployment.style {
        HeaderStyle::Spring => vec![
            (
                "kafka_dlt-exception-fqcn",
                "java.net.ConnectException".into(),
            ),
            ("kafka_dlt-original-topic", topic.into()),
            (
                "kafka_dlt-original-partition",
                partition.to_be_bytes().into(),
            ),
            ("kafka_dlt-original-offset", offset.to_be_bytes().into()),
            (
                "kafka_dlt-original-consumer-group",
                deployment.group.clone().into(),
            ),
        ],
        HeaderStyle::Headers => vec![
            ("source-topic", topic.into()),
            ("source-partition", partition.to_string().into()),
            ("source-offset", offset.to_string().into()),
            ("retry-count", retries.into()),
            (
                "buyer",
                order["customer"].as_str().expect("a customer").into(),
            ),
            error,
        ],
        HeaderStyle::WithGroup => vec![
            ("source-topic", topic.into()),
            ("source-partition", partition.to_string().into()),
            ("source-offset", offset.to_string().into()),
            ("consumer-group", deployment.group.clone().into()),
        ],
        HeaderStyle::Uri => vec![
            (
                "original-destination",
                format!("kafka://topic/{topic}").into(),
            ),
            ("original-partition", partition.to_string().into()),
            ("original-offset", offset.to_string().into()),
            error,
        ],
        HeaderStyle::TopicOnly => vec![("source-topic", topic.into()), error],
        HeaderStyle::Envelope | HeaderStyle::Forwarding => Vec::new(),
    }
}
