//! Measures a restart against the age of an installation and the number of its Kafka users.

use super::super::{TIMEOUT, env_number, format_seconds};
use super::{ARGUMENTS, BUSY_MESSAGES_PER_RUN, BUSY_RUNS_PER_DAY, RETAINED_DAYS};
use crate::queue::World;
use crate::support::{
    Backfill, DEFAULT_JVM_OPTIONS, Kafka, KafkaOptions, Operator, Tenant, until_within,
};
use serde_json::json;
use std::time::Instant;

const NAMESPACE: &str = "bench-users";

/// Busy queues whose past is written while the operator is stopped.
struct BusyInstallation {
    kafka: &'static Kafka,
    world: World,
    backfill: Backfill,
    queues: Vec<String>,
    /// The offset after each day's dead letters, which is the same in every queue.
    day_ends: Vec<i64>,
    /// The offsets of the dead letters that are open.
    open: Vec<i64>,
}

impl BusyInstallation {
    async fn start(queues: usize) -> Self {
        let options = KafkaOptions {
            jvm: &DEFAULT_JVM_OPTIONS,
            ..KafkaOptions::default()
        };
        let kafka = Tenant::start_broker(options).await;
        let mut backfill = Backfill::new(kafka, NAMESPACE).await;
        backfill.is_scattered = true;
        Self {
            kafka,
            world: World::new(NAMESPACE).await,
            backfill,
            queues: (0..queues).map(|index| format!("busy-{index}")).collect(),
            day_ends: Vec::new(),
            open: Vec::new(),
        }
    }

    /// Creates a user who may use the ledger and the topics of these queues.
    async fn add_user(&self, name: &str, queues: &[String]) -> Tenant {
        let mut topics = vec![Operator::ledger(NAMESPACE)];
        for queue in queues {
            topics.extend([queue.clone(), format!("dlq.{queue}")]);
        }
        let topics: Vec<_> = topics.iter().map(String::as_str).collect();
        Tenant::create(self.kafka, name, &topics).await
    }

    /// Declares each queue with its user, and lets an operator create the dead-letter topics.
    async fn declare(&self, tenants: &[Tenant]) {
        let operator = Operator::start(NAMESPACE, &ARGUMENTS).await;
        for (queue, tenant) in self.queues.iter().zip(tenants) {
            self.kafka.clients().create_topic(queue, 1, json!({})).await;
            let kafka = tenant.store_secret(NAMESPACE, queue).await;
            let spec = json!({"kafka": kafka, "topic": {"create": "Always"}});
            self.world.apply(queue, &self.kafka.proxied(), spec).await;
            self.world.reaches(queue, "Ready").await;
        }
        operator.terminate();
        operator.until_exited().await;
    }

    /// Adds a day of runs to every queue, and deletes the dead letters that are past retention.
    async fn add_day(&mut self) {
        let mut end = 0;
        for queue in &self.queues {
            let dead_letters = self
                .backfill
                .add_replays(queue, BUSY_RUNS_PER_DAY, BUSY_MESSAGES_PER_RUN)
                .await;
            end = dead_letters[dead_letters.len() - 1] + 1;
        }
        self.day_ends.push(end);

        let Some(&before) = self.day_ends.iter().rev().nth(RETAINED_DAYS) else {
            return;
        };
        for queue in &self.queues {
            let deletion =
                json!({"topic": format!("dlq.{queue}"), "partition": 0, "before": before});
            self.kafka
                .clients()
                .request("deleteRecords", deletion)
                .await;
        }
        self.open.retain(|offset| *offset >= before);
    }

    async fn measure_restart(&mut self, users: usize) {
        // Each restart finds a count that no earlier status had.
        let added = self
            .world
            .objects()
            .get(&self.queues[0])
            .await
            .map(open_count)
            .unwrap()
            + 1;
        let mut offsets = Vec::new();
        for queue in &self.queues {
            offsets = self.backfill.add_failures(queue, added).await;
        }
        self.open.extend(offsets);

        let ledger = Operator::ledger(NAMESPACE);
        let meter = self.kafka.meter(&ledger).await;
        let start = Instant::now();
        let operator = Operator::start(NAMESPACE, &ARGUMENTS).await;
        let counts = async || {
            let queues = self
                .world
                .objects()
                .list(&Default::default())
                .await
                .unwrap();
            Vec::from_iter(queues.into_iter().map(open_count))
        };
        let is_counted = |counts: &Vec<usize>| counts.iter().all(|count| *count == self.open.len());
        until_within(TIMEOUT, "the open counts", counts, is_counted).await;

        let size = self.kafka.log_bytes(&ledger);
        println!(
            "day {}, {users} users: a restart counted {} queues in {}, read the ledger of {} MiB {:.1} times, and took {} MiB",
            self.day_ends.len(),
            self.queues.len(),
            format_seconds(start.elapsed()),
            size >> 20,
            meter.take() as f64 / size as f64,
            operator.peak_memory() >> 20,
        );
        operator.terminate();
        operator.until_exited().await;
    }
}

fn open_count(queue: redrive::api::ShareGroupDLQ) -> usize {
    json!(queue.status)["backlog"]["notReplayed"]
        .as_u64()
        .unwrap_or(0) as usize
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn with_one_user_and_with_one_for_each_queue() {
    let mut installation = BusyInstallation::start(env_number("BENCH_QUEUES", 10)).await;
    let queues = installation.queues.clone();
    let common = installation.add_user("common", &queues).await;
    let mut tenants = Vec::new();
    for queue in &queues {
        tenants.push(
            installation
                .add_user(queue, std::slice::from_ref(queue))
                .await,
        );
    }
    installation.declare(&tenants).await;

    let last_day = env_number("BENCH_DAYS", 14);
    for day in 1..=last_day {
        installation.add_day().await;
        if ![1, RETAINED_DAYS, last_day].contains(&day) {
            continue;
        }

        for queue in &queues {
            common.store_secret(NAMESPACE, queue).await;
        }
        installation.measure_restart(1).await;
        for (queue, tenant) in queues.iter().zip(&tenants) {
            tenant.store_secret(NAMESPACE, queue).await;
        }
        installation.measure_restart(tenants.len()).await;
    }
}
