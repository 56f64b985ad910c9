//! Measures a restart of busy queues, each with its own Kafka user, on day 30 and on day 365.
//!
//! The runs are written while no operator is running. An operator then packs and expires them, and
//! the broker compacts the ledger.

use super::super::{env_number, format_requests, format_seconds};
use super::{ARGUMENTS, RETAINED_DAYS};
use crate::docs::captures;
use crate::queue::World;
use crate::support::packing::{
    PACK_AT_ONCE, compact, compact_but_keep_tombstones, delete_all_records,
};
use crate::support::{
    Backfill, DEFAULT_JVM_OPTIONS, Kafka, KafkaOptions, Operator, Tenant, until_within,
};
use futures::future::join_all;
use serde_json::json;
use std::time::{Duration, Instant};

const NAMESPACE: &str = "bench-users";
const TIMEOUT: Duration = Duration::from_secs(3600);
const DECLARED_AT_ONCE: usize = 20;
const QUEUES_PER_BUSY_QUEUE: usize = 3;
/// A busy queue has a run every minute, with as many messages as those of the `busy` benchmark have
/// on an ordinary day.
const RUNS_PER_HOUR: usize = 60;
const MESSAGES_PER_RUN: usize = 12;
const ENTRIES_PER_RUN: usize = 4;
/// The days before the retained week have fewer runs, because a full year takes hours to write.
const RUNS_PER_EXPIRED_DAY: usize = 4;
/// A run waits up to two hours for its pack, and then up to six for compaction.
const UNCOMPACTED_HOURS: usize = 8;
/// With the tests' small buffer, the cleaner would copy a large ledger dozens of times, and keep
/// each copy for a minute. This size is Kafka's default.
const CLEANER_PROPERTIES: &str =
    "log.cleaner.dedupe.buffer.size=134217728\nlog.segment.delete.delay.ms=1000\n";

struct BusyInstallation {
    kafka: &'static Kafka,
    world: World,
    backfill: Backfill,
    queues: Vec<String>,
    busy: Vec<String>,
    /// The number of runs that are in no pack yet, in all queues.
    unpacked_runs: usize,
    packs: usize,
}

impl BusyInstallation {
    async fn start(busy: usize) -> Self {
        let options = KafkaOptions {
            jvm: &DEFAULT_JVM_OPTIONS,
            properties: CLEANER_PROPERTIES.into(),
            ..KafkaOptions::default()
        };
        let kafka = Tenant::start_broker(options).await;
        let mut backfill = Backfill::new(kafka, NAMESPACE).await;
        backfill.is_scattered = true;
        backfill.is_automatic = true;
        let queues: Vec<_> = (0..busy * QUEUES_PER_BUSY_QUEUE)
            .map(|index| format!("queue-{index}"))
            .collect();
        Self {
            kafka,
            world: World::new(NAMESPACE).await,
            backfill,
            busy: queues[..busy].to_vec(),
            queues,
            unpacked_runs: 0,
            packs: 0,
        }
    }

    /// Declares each queue with its own user, and lets an operator create the dead-letter topics.
    async fn declare(&self) {
        let operator = Operator::start(NAMESPACE, &ARGUMENTS).await;
        for queues in self.queues.chunks(DECLARED_AT_ONCE) {
            join_all(queues.iter().map(|queue| self.declare_queue(queue))).await;
        }
        stop(&operator).await;
    }

    async fn declare_queue(&self, queue: &str) {
        let topics = [&Operator::ledger(NAMESPACE), queue, &format!("dlq.{queue}")];
        let tenant = Tenant::create(self.kafka, queue, &topics).await;
        self.kafka.clients().create_topic(queue, 1, json!({})).await;
        let kafka = tenant.store_secret(NAMESPACE, queue).await;
        let spec = json!({"kafka": kafka, "topic": {"create": "Always"}});
        self.world.apply(queue, &self.kafka.proxied(), spec).await;
        self.world.reaches(queue, "Ready").await;
    }

    async fn add_runs(&mut self, runs: usize) {
        for queue in &self.busy {
            self.backfill
                .add_replays(queue, runs, MESSAGES_PER_RUN)
                .await;
            self.unpacked_runs += runs;
        }
    }

    /// Returns an operator that has packed every run.
    async fn pack(&mut self, keeps_tombstones: bool) -> Operator {
        // The broker may clean a full segment at any time, and then fixes how long its tombstones
        // stay.
        let ledger = Operator::ledger(NAMESPACE);
        let retention = if keeps_tombstones { "604800000" } else { "0" };
        let config =
            json!({"resource": "TOPIC", "name": ledger, "set": {"delete.retention.ms": retention}});
        self.kafka.clients().request("alterConfigs", config).await;

        let start = Instant::now();
        let operator = Operator::start(NAMESPACE, &[ARGUMENTS, PACK_AT_ONCE].concat()).await;
        let runs = std::mem::take(&mut self.unpacked_runs);
        let packed = async || logged_sum(&operator, "packed finished", "entries");
        until_within(TIMEOUT, "the packs", packed, |entries| {
            *entries == runs * ENTRIES_PER_RUN
        })
        .await;

        self.packs += logged_sum(&operator, "packed finished", "packs");
        println!(
            "reading and packing {runs} runs took {} and {} MiB",
            format_seconds(start.elapsed()),
            operator.peak_memory() >> 20,
        );
        operator
    }

    /// Adds days that are past retention, and lets all runs so far expire.
    async fn add_expired_days(&mut self, days: usize) {
        self.add_runs(days * RUNS_PER_EXPIRED_DAY).await;
        for queue in &self.queues {
            delete_all_records(self.kafka, queue).await;
            delete_all_records(self.kafka, &format!("dlq.{queue}")).await;
        }

        let operator = self.pack(false).await;
        let packs = std::mem::take(&mut self.packs);
        let expired = async || logged_sum(&operator, "expired packs", "packs");
        until_within(TIMEOUT, "the expiry", expired, |expired| *expired == packs).await;
        stop(&operator).await;
    }

    async fn add_retained_week(&mut self, keeps_tombstones: bool) {
        let hours = 24 * env_number("BENCH_DAYS", RETAINED_DAYS) - UNCOMPACTED_HOURS;
        self.add_runs(hours * RUNS_PER_HOUR).await;
        stop(&self.pack(keeps_tombstones).await).await;

        let ledger = Operator::ledger(NAMESPACE);
        if keeps_tombstones {
            compact_but_keep_tombstones(self.kafka, &ledger, TIMEOUT).await;
        } else {
            compact(self.kafka, &ledger, TIMEOUT).await;
        }
        let size = self.kafka.log_bytes(&ledger);
        println!("{} packs take {} KiB", self.packs, size >> 10);
        self.add_runs(UNCOMPACTED_HOURS * RUNS_PER_HOUR).await;
    }

    async fn measure_restart(&mut self, day: usize) {
        // The restart must find a count that no earlier status had.
        for queue in &self.queues {
            self.backfill.add_failures(queue, day).await;
        }

        let ledger = Operator::ledger(NAMESPACE);
        let meter = self.kafka.meter(&ledger).await;
        meter.take();
        self.kafka.proxy.take_request_counts();
        let start = Instant::now();
        let operator = Operator::start(NAMESPACE, &ARGUMENTS).await;
        // Listing all queues again and again would take a third of a core from the restart.
        for queue in &self.queues {
            let count = async || open_count(self.world.objects().get(queue).await.unwrap());
            until_within(TIMEOUT, "the open count", count, |count| *count == day).await;
        }

        let size = self.kafka.log_bytes(&ledger);
        println!(
            "day {day}: a restart counted {} queues in {} ({} of CPU), read the ledger of {} MiB {:.1} times, and took {} MiB",
            self.queues.len(),
            format_seconds(start.elapsed()),
            format_seconds(operator.cpu_time()),
            size >> 20,
            meter.take() as f64 / size as f64,
            operator.peak_memory() >> 20,
        );
        let requests = self.kafka.proxy.take_request_counts();
        println!("its requests: {}", format_requests(&requests));
        stop(&operator).await;

        // An operator that has run for a minute begins to pack.
        self.packs += logged_sum(&operator, "packed finished", "packs");
        self.unpacked_runs -= logged_sum(&operator, "packed finished", "entries") / ENTRIES_PER_RUN;
    }
}

async fn stop(operator: &Operator) {
    operator.terminate();
    operator.until_exited().await;
}

/// Adds up a field of the log lines that have this message.
fn logged_sum(operator: &Operator, message: &str, field: &str) -> usize {
    let values = captures(&format!("{message}.* {field}=([0-9]+)"), &operator.log());
    values
        .iter()
        .map(|value| value.parse::<usize>().unwrap())
        .sum()
}

fn open_count(queue: redrive::api::ShareGroupDLQ) -> usize {
    json!(queue.status)["backlog"]["notReplayed"]
        .as_u64()
        .unwrap_or(0) as usize
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn after_a_busy_month_and_a_busy_year() {
    let mut installation = BusyInstallation::start(env_number("BENCH_QUEUES", 10)).await;
    installation.declare().await;

    let mut today = 0;
    for day in [30, 365] {
        installation
            .add_expired_days(day - RETAINED_DAYS - today)
            .await;
        // The two days show what the week of `delete.retention.ms` costs.
        installation.add_retained_week(day == 365).await;
        installation.measure_restart(day).await;
        today = day;
    }
}
