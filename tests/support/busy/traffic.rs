//! Produces orders at a steady rate.

use super::worker::Worker;
use crate::SeededRng;
use parking_lot::Mutex;
use rdkafka::ClientConfig;
use rdkafka::producer::{FutureProducer, FutureRecord};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const KEYS: u64 = 2000;
/// The size of an order's note, which brings a value to about 200 bytes.
const NOTE_BYTES: usize = 150;

#[derive(Clone, Copy)]
pub struct Load {
    pub records_per_second: u32,
    pub flaky_per_thousand: u64,
    pub poison_per_thousand: u64,
    /// The requests that a share group's downstream serves in a second, if they are limited.
    pub capacity: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Iban {
    Valid,
    /// The order fails until it is replayed, so that a share group's own redeliveries do not
    /// recover it.
    Flaky,
    /// The order always fails.
    Poison,
}

#[derive(Clone, Copy, Deserialize)]
pub struct TrafficOrder {
    /// The order's position in the traffic, from 0.
    pub id: usize,
    /// The record's key.
    pub customer: u64,
    pub iban: Iban,
}

pub struct Traffic {
    state: Arc<TrafficState>,
    _worker: Worker,
}

#[derive(Default)]
struct TrafficState {
    orders: Mutex<Vec<TrafficOrder>>,
    has_failures: AtomicBool,
}

impl Traffic {
    /// All orders are valid until [`Self::start_failures`]. From then on, the same seed gives the
    /// same traffic.
    pub fn start(bootstrap: &str, topic: &str, load: Load, seed: u64) -> Self {
        let state = Arc::new(TrafficState::default());
        let shared = state.clone();
        let producer = producer(bootstrap);
        let topic = topic.to_owned();
        let mut rng = SeededRng::from_seed(seed);
        let mut due = Instant::now();

        let worker = Worker::repeat(move || {
            let id = shared.orders.lock().len();
            let order = if shared.has_failures.load(Ordering::Relaxed) {
                random_order(id, load, &mut rng)
            } else {
                TrafficOrder {
                    id,
                    customer: id as u64 % KEYS,
                    iban: Iban::Valid,
                }
            };
            let key = order.customer.to_string();
            let value = json!({"id": id, "customer": order.customer, "iban": order.iban, "note": "n".repeat(NOTE_BYTES)});
            send(
                &producer,
                FutureRecord::to(&topic)
                    .key(key.as_bytes())
                    .payload(value.to_string().as_bytes()),
            );
            shared.orders.lock().push(order);

            due += Duration::from_secs(1) / load.records_per_second;
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
        });
        Self {
            state,
            _worker: worker,
        }
    }

    pub fn start_failures(&self) {
        self.state.has_failures.store(true, Ordering::Relaxed);
    }

    /// Returns the orders that the broker has acknowledged.
    pub fn orders(&self) -> Vec<TrafficOrder> {
        self.state.orders.lock().clone()
    }
}

fn random_order(id: usize, load: Load, rng: &mut SeededRng) -> TrafficOrder {
    // Squaring gives a tenth of the traffic to the busiest 1% of the keys.
    let uniform = rng.below(1_000_000) as f64 / 1e6;
    let customer = (uniform * uniform * KEYS as f64) as u64;
    let iban = match rng.below(1000) {
        draw if draw < load.poison_per_thousand => Iban::Poison,
        draw if draw < load.poison_per_thousand + load.flaky_per_thousand => Iban::Flaky,
        _ => Iban::Valid,
    };
    TrafficOrder { id, customer, iban }
}

pub fn producer(bootstrap: &str) -> FutureProducer {
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", bootstrap)
        .set("enable.idempotence", "true")
        .set("linger.ms", "0");
    config
        .set("partitioner", "murmur2_random")
        .create()
        .expect("a producer")
}

/// Blocks until the broker has acknowledged the record.
pub fn send(producer: &FutureProducer, record: FutureRecord<'_, [u8], [u8]>) {
    let delivery = producer
        .send_result(record)
        .map_err(|(error, _)| error)
        .expect("the record is queued");
    futures::executor::block_on(delivery)
        .expect("a delivery report")
        .expect("the record is written");
}
