//! Home-made dead letters, from `create` to a finished replay, judged by what the service
//! processed.

use crate::plugin::user::{User, assert_contains};
use crate::support::{Kafka, Python, Scenario, until};
use futures::{FutureExt, StreamExt, stream};
use serde_json::json;
use std::panic::AssertUnwindSafe;

const ORDERS: usize = 40;
const REFUSED: [(&str, &str); 3] = [
    ("bakdata-avro", "only JSON envelopes can be unwrapped"),
    ("kstreamplify", "only JSON envelopes can be unwrapped"),
    (
        "sarama-reference",
        "an offset in .originalOffset, but no partition",
    ),
];

/// See `order_service.py`.
pub struct Service {
    python: Python,
    prefix: String,
}

impl Service {
    pub async fn start(kafka: &Kafka, prefix: &str, shapes: &[&str]) -> Self {
        let servers = kafka.direct();
        let python = Python::start(
            "confluent-kafka",
            "order_service.py",
            &[&[&servers, prefix], shapes].concat(),
        );
        python.until_line("started").await;
        for shape in python.lines("shape ") {
            python.until_line(&format!("ready {shape}.")).await;
        }
        Self {
            python,
            prefix: prefix.into(),
        }
    }

    pub fn name(&self, shape: &str) -> String {
        format!("{}-{shape}", self.prefix)
    }

    pub fn fix(&self, shape: &str) {
        std::fs::write(self.python.path(&format!("fixed-{shape}")), "")
            .expect("the file is written");
    }

    pub fn failures(&self, shape: &str) -> usize {
        self.python.lines(&format!("failed {shape} ")).len()
    }

    /// Each order must have its own bytes and key.
    pub async fn until_processed_once(&self, shape: &str) {
        let lines = async || self.python.lines(&format!("processed {shape} "));
        let processed = until(shape, lines, |lines| lines.len() >= ORDERS).await;
        for number in 0..ORDERS {
            let count = processed
                .iter()
                .filter(|line| **line == format!("{number} True order-{number}"))
                .count();
            assert_eq!(count, 1, "{shape}: order {number} in {processed:?}");
        }
        assert_eq!(processed.len(), ORDERS, "{shape}");
    }
}

/// The service commits twice a second, and writes a dead letter before it does.
pub async fn shorten_waits(user: &User, queue: &str) {
    let patch = json!({"spec": {"commitIntervalSeconds": 1, "gracePeriodSeconds": 1}});
    user.shell(
        &format!("kubectl patch cgdlq {queue} --type=merge -p '{patch}'"),
        0,
    )
    .await;
}

struct ShapeScenario {
    scenario: Scenario,
    service: Service,
    user: User,
    /// The flags for `create`.
    flags: String,
}

async fn start(name: &str, shapes: &[&str]) -> ShapeScenario {
    let kafka = Kafka::shared().await;
    let (scenario, service) =
        tokio::join!(Scenario::start(name), Service::start(kafka, name, shapes));
    ShapeScenario {
        scenario,
        service,
        user: User::in_namespace(name).await,
        flags: format!("--bootstrap-server {} --yes", kafka.direct()),
    }
}

#[tokio::test]
async fn listed_shapes_are_replayed_or_refused_with_the_cause() {
    let ShapeScenario {
        scenario: _scenario,
        service,
        flags,
        ..
    } = start("shape", &[]).await;
    let resolve = async |shape: String| {
        let (user, name) = (User::in_namespace("shape").await, service.name(&shape));
        let create = format!("create {name} --dead-letter-topic {name}.dlq {flags}");
        if let Some((_, cause)) = REFUSED.iter().find(|(refused, _)| *refused == shape) {
            return user.expect_output(&create, 1, &[cause]).await;
        }
        let created = user.run(&create, 0).await;
        shorten_waits(&user, &name).await;
        let why = user.json(&format!("why {name}"), 0).await;
        assert!(
            why["findings"][0]["where"].to_string().contains(".iban"),
            "{shape}: {why}\n{created}"
        );
        service.fix(&shape);
        user.run(&format!("replay {name} --yes"), 0).await;
        service.until_processed_once(&shape).await;
    };
    let shapes = service.python.lines("shape ");
    assert_eq!(shapes.len(), 35);
    // One run should name every shape that fails.
    let attempt = async |shape: String| {
        AssertUnwindSafe(resolve(shape.clone()))
            .catch_unwind()
            .await
            .err()
            .map(|_| shape)
    };
    let failed: Vec<_> = stream::iter(shapes)
        .map(attempt)
        .buffer_unordered(4)
        .collect()
        .await;
    assert_eq!(Vec::from_iter(failed.into_iter().flatten()), [""; 0]);
}

#[tokio::test]
async fn envelope_without_position_is_found_by_name_and_its_return_is_seen() {
    let ShapeScenario {
        scenario: _scenario,
        service,
        user,
        flags,
    } = start("usual", &["faust"]).await;
    let name = service.name("faust");
    let created = user.run(&format!("create {name} {flags}"), 0).await;
    assert_contains(
        &created,
        &[
            "field .raw_value, as text",
            "finds each original by its value",
        ],
    );
    shorten_waits(&user, &name).await;
    user.expect_output(
        &format!("why {name} -o wide"),
        0,
        &["--error-contains 'order has no IBAN'"],
    )
    .await;
    let failures = service.failures("faust");
    let stopped = user
        .shell(&format!("kubectl redrive replay {name} --yes || true"), 0)
        .await;
    assert_contains(&stopped, &["1 failed again"]);
    assert_eq!(
        service.failures("faust"),
        failures + 1,
        "only the canary was sent"
    );

    service.fix("faust");
    user.run(&format!("replay {name} --yes"), 0).await;
    service.until_processed_once("faust").await;
}

#[tokio::test]
async fn envelope_stands_in_for_an_expired_original() {
    let ShapeScenario {
        scenario,
        service,
        user,
        flags,
    } = start("expired", &["devkit"]).await;
    let name = service.name("devkit");
    user.run(&format!("create {name} {flags}"), 0).await;
    shorten_waits(&user, &name).await;
    for partition in 0..2 {
        scenario
            .clients
            .request(
                "deleteRecords",
                json!({"topic": name, "partition": partition, "before": -1}),
            )
            .await;
    }
    service.fix("devkit");
    user.run(&format!("replay {name} --yes"), 0).await;
    service.until_processed_once("devkit").await;
    for record in scenario.clients.read(&name, "read_committed").await {
        let own: Vec<_> = record
            .headers
            .iter()
            .filter(|(name, _)| !name.starts_with(b"redrive."))
            .collect();
        assert_eq!(own, [&(b"tenant".to_vec(), Some(b"eu".to_vec()))]);
    }
}

#[tokio::test]
async fn envelope_is_mapped_by_its_names_if_all_originals_have_expired() {
    let shapes = ["sarama-envelope", "franz-envelope"];
    let ShapeScenario {
        scenario,
        service,
        user,
        flags,
    } = start("unverified", &shapes).await;
    for shape in shapes {
        let name = service.name(shape);
        for partition in 0..2 {
            scenario
                .clients
                .request(
                    "deleteRecords",
                    json!({"topic": name, "partition": partition, "before": -1}),
                )
                .await;
        }
        user.expect_output(
            &format!("create {name} {flags}"),
            0,
            &["Not verified", "field .offset", "field .value"],
        )
        .await;
        shorten_waits(&user, &name).await;
        service.fix(shape);
        user.expect_output(
            &format!("replay {name} --yes"),
            4,
            &["--allow-inexact-copies"],
        )
        .await;
        user.run(&format!("replay {name} --yes --allow-inexact-copies"), 0)
            .await;
        service.until_processed_once(shape).await;
    }
}
