//! Automatic replay for three busy services, through an outage, a rolling deployment and an
//! operator restart.

mod report;
mod usage;

use super::env_number;
use crate::support::busy::{ClientKind, Load, Service, now_millis};
use crate::support::packing::PACK_AT_ONCE;
use crate::support::prometheus::{Prometheus, rule_file};
use crate::support::{ApiGate, Cluster, Kafka, KafkaOptions, Operator, Scenario, until};
use futures::future::join_all;
use report::Report;
use serde_json::Value;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use usage::Usage;

const NAME: &str = "bench-busy";
const LOAD: Load = Load {
    records_per_second: 10,
    flaky_per_thousand: 10,
    poison_per_thousand: 2,
    capacity: None,
};
const MINUTE: Duration = Duration::from_secs(60);
const DRAIN_POLL_INTERVAL: Duration = Duration::from_secs(15);
const MAX_MIB: u64 = 128;

#[tokio::test]
#[ignore = "benchmark: run with make bench BENCH=busy"]
async fn automatic_replay_keeps_up() {
    let length = MINUTE * env_number("BENCH_MINUTES", 30) as u32;
    let policy = std::env::var("BENCH_POLICY").unwrap_or("{}".into());
    let mut bench =
        Bench::start(&serde_json::from_str(&policy).expect("BENCH_POLICY is JSON")).await;

    bench.run_until(length / 6).await;
    bench.outage().await;
    bench.run_until(length / 2).await;
    let deployment = bench.roll().await;
    bench.run_until(length * 2 / 3).await;
    let restarts = [deployment, bench.restart_operator().await];
    bench.run_until(length).await;
    let cutoffs: Vec<_> = bench.services.iter().map(Service::produced).collect();
    bench.drain(&cutoffs, length / 3).await;

    bench.usage.add_process(&bench.scenario.operator);
    bench
        .usage
        .print(&bench.scenario, &bench.gate, bench.start.elapsed());
    bench.print_alerts().await;
    let mut misses = Vec::new();
    for (service, cutoff) in bench.services.iter().zip(cutoffs) {
        let report = Report::collect(&bench.scenario, service, cutoff, &restarts).await;
        report.print();
        misses.extend(report.misses());
    }

    bench.print_pack_size().await;

    if is_debug_operator() {
        println!("\nThe memory limit does not apply to a debug build.");
    } else if bench.usage.peak_mib >= MAX_MIB {
        misses.push(format!("the operator used {} MiB", bench.usage.peak_mib));
    }
    assert!(misses.is_empty(), "{}", misses.join("\n"));
}

fn is_debug_operator() -> bool {
    Operator::program()
        .parent()
        .is_some_and(|folder| folder.ends_with("debug"))
}

/// Uses the operator's default resync interval, which the tests otherwise shorten.
async fn start_operator(gate: &ApiGate) -> Operator {
    Operator::start_behind(gate, NAME, &["--resync-seconds", "60"]).await
}

struct Bench {
    services: Vec<Service>,
    scenario: Scenario,
    gate: ApiGate,
    prometheus: Prometheus,
    usage: Usage,
    folder: PathBuf,
    /// What the operator logged before its restart.
    earlier_log: String,
    start: Instant,
}

impl Bench {
    async fn start(policy: &Value) -> Self {
        let time = jiff::Timestamp::now().strftime("%Y%m%d-%H%M%S").to_string();
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR"))
            .with_file_name("busy")
            .join(time);
        std::fs::create_dir_all(&folder).expect("a folder for the logs");
        println!("\nautoReplay: {policy}\nlogs: {}", folder.display());

        let kafka = Kafka::dedicated(KafkaOptions::default()).await;
        let cluster = Cluster::shared().await;
        cluster.create_namespace(NAME).await;
        let gate = ApiGate::start(cluster);
        let scenario =
            Scenario::start_with_operator(kafka, NAME, 1, start_operator(&gate).await).await;
        let prometheus = Prometheus::start(
            &scenario.operator,
            rule_file("prometheusRule.enabled=true").await,
        );

        let kinds = [
            ClientKind::Share,
            ClientKind::Spring,
            ClientKind::Librdkafka,
        ];
        let kinds = kinds
            .into_iter()
            .cycle()
            .take(env_number("BENCH_SERVICES", kinds.len()))
            .zip(0..);
        let services = join_all(
            kinds.map(|(kind, seed)| Service::start(&scenario, kind, seed, LOAD, policy, &folder)),
        )
        .await;
        prometheus.finds("redrive_leader == 1").await;
        let usage = Usage::start(&scenario, &gate, &services).await;
        Self {
            services,
            scenario,
            gate,
            prometheus,
            usage,
            folder,
            earlier_log: String::new(),
            start: Instant::now(),
        }
    }

    fn announce(&self, event: &str) {
        let seconds = self.start.elapsed().as_secs();
        println!("{:2}:{:02} {event}", seconds / 60, seconds % 60);
    }

    /// Lets the services run until this long after the start, and prints their progress at least
    /// once a minute.
    async fn run_until(&self, elapsed: Duration) {
        while self.start.elapsed() < elapsed {
            sleep_until((self.start + elapsed).min(Instant::now() + MINUTE)).await;
            for service in &self.services {
                let recovery = service.recovery(service.produced()).await;
                let state = service.queue().await["status"]["autoReplay"]["state"].clone();
                let (waiting, failed) =
                    (recovery.unprocessed().count(), recovery.recoverable.len());
                self.announce(&format!(
                    "{}: {waiting} of {failed} wait, {state}",
                    service.name
                ));
            }
            self.save_log();
        }
    }

    async fn outage(&self) {
        self.announce("the outage starts");
        self.services.iter().for_each(Service::start_outage);
        self.run_until(self.start.elapsed() + MINUTE).await;
        self.services.iter().for_each(Service::end_outage);
        self.announce("the outage has ended");
    }

    /// Returns when the deployment took place.
    async fn roll(&mut self) -> Range<i64> {
        let start = now_millis();
        self.announce("the rolling deployment starts");
        join_all(self.services.iter_mut().map(Service::roll)).await;
        self.announce("the rolling deployment has ended");
        start..now_millis()
    }

    /// Kills the operator, whose successor waits for the lease to expire. Returns when there was no
    /// leader.
    async fn restart_operator(&mut self) -> Range<i64> {
        let start = now_millis();
        self.announce("the operator is killed");
        self.usage.add_process(&self.scenario.operator);
        self.scenario.operator.kill();
        self.scenario.operator.until_exited().await;
        let killed = std::mem::replace(
            &mut self.scenario.operator,
            start_operator(&self.gate).await,
        );
        self.earlier_log += &killed.log();

        let port = self.scenario.operator.port;
        self.prometheus.set_targets(&[port]);
        self.prometheus
            .finds(&format!(
                r#"redrive_leader{{instance="127.0.0.1:{port}"}} == 1"#
            ))
            .await;
        self.announce("a new operator leads");
        start..now_millis()
    }

    /// Waits up to `limit` for the orders before each service's cutoff. Traffic and failures
    /// continue.
    async fn drain(&self, cutoffs: &[usize], limit: Duration) {
        self.announce("later orders are not judged");
        let deadline = Instant::now() + limit;
        loop {
            let mut remaining = 0;
            for (service, cutoff) in self.services.iter().zip(cutoffs) {
                remaining += service.recovery(*cutoff).await.remaining();
            }
            if remaining == 0 || Instant::now() >= deadline {
                self.announce(&format!("the drain has ended with {remaining} left"));
                return;
            }
            sleep_until(deadline.min(Instant::now() + DRAIN_POLL_INTERVAL)).await;
        }
    }

    async fn print_alerts(&self) {
        for (title, query) in [
            (
                "Alerts that fired",
                r#"max_over_time(ALERTS{alertstate="firing"}[30d])"#,
            ),
            ("Alerts that are pending", r#"ALERTS{alertstate="pending"}"#),
        ] {
            let alerts = self.prometheus.query(query).await.expect("the alerts");
            println!("\n{title}: {}", alerts.len());
            for alert in alerts {
                let name = alert["metric"]["alertname"]
                    .as_str()
                    .expect("the alert's name");
                println!(
                    "  {name} {}",
                    alert["metric"]["name"].as_str().unwrap_or_default()
                );
            }
        }
    }

    /// Packs the runs whose DLQReplays are gone, to show what a real run costs until it expires.
    async fn print_pack_size(&mut self) {
        self.earlier_log += &self.scenario.operator.log();
        let scenario = &mut self.scenario;
        scenario.restart_with(&PACK_AT_ONCE).await;
        let packed = async || scenario.operator.log().matches("packed finished").count();
        until("the packs", packed, |count| *count >= self.services.len()).await;

        let records = scenario
            .clients
            .read(&scenario.ledger(), "read_committed")
            .await;
        for value in records.iter().flat_map(|record| &record.value) {
            let entry: Value = serde_json::from_slice(value).expect("an entry");
            if let Some(runs) = entry["entry"]["index"]["runs"].as_array() {
                println!("A pack of {} runs takes {} bytes.", runs.len(), value.len());
            }
        }
    }

    fn save_log(&self) {
        let log = format!("{}{}", self.earlier_log, self.scenario.operator.log());
        std::fs::write(self.folder.join("operator.log"), log).expect("the operator's log is saved");
    }
}

impl Drop for Bench {
    fn drop(&mut self) {
        self.save_log();
    }
}
