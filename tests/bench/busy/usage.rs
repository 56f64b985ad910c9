//! What the operator costs, from the moment that all services run.

use crate::support::busy::Service;
use crate::support::proxy::Meter;
use crate::support::{ApiGate, Kafka, Operator, Scenario};
use std::time::Duration;

pub struct Usage {
    sources: Vec<MeteredTopic>,
    dead_letters: Vec<MeteredTopic>,
    initial_ledger_bytes: usize,
    initial_cpu: Duration,
    cpu: Duration,
    pub peak_mib: u64,
}

struct MeteredTopic {
    name: String,
    initial_bytes: usize,
    fetched: Meter,
}

impl MeteredTopic {
    async fn watch(kafka: &Kafka, name: String) -> Self {
        Self {
            initial_bytes: kafka.topic_bytes(&name),
            fetched: kafka.meter(&name).await,
            name,
        }
    }
}

impl Usage {
    pub async fn start(scenario: &Scenario, gate: &ApiGate, services: &[Service]) -> Self {
        let kafka = scenario.kafka;
        let mut sources = Vec::new();
        let mut dead_letters = Vec::new();
        for service in services {
            sources.push(MeteredTopic::watch(kafka, service.name.clone()).await);
            dead_letters.push(MeteredTopic::watch(kafka, service.dead_letter_topic()).await);
        }

        gate.take_requests();
        kafka.proxy.take_request_counts();
        kafka.proxy.take_response_bytes();
        Self {
            sources,
            dead_letters,
            initial_ledger_bytes: kafka.topic_bytes(&scenario.ledger()),
            initial_cpu: scenario.operator.cpu_time(),
            cpu: Duration::ZERO,
            peak_mib: 0,
        }
    }

    /// Call this once for each operator process, just before it ends.
    pub fn add_process(&mut self, operator: &Operator) {
        self.cpu += operator.cpu_time();
        self.peak_mib = self.peak_mib.max(operator.peak_memory() >> 20);
    }

    pub fn print(&self, scenario: &Scenario, gate: &ApiGate, elapsed: Duration) {
        let seconds = elapsed.as_secs_f64();
        println!("\nThe operator, over {seconds:.0} s");
        println!(
            "  CPU: {:.1}% of a core",
            100.0 * (self.cpu - self.initial_cpu).div_duration_f64(elapsed)
        );
        println!("  peak memory: {} MiB", self.peak_mib);
        print_api_requests(&gate.take_requests(), seconds);

        let requests = scenario.kafka.proxy.take_request_counts();
        let rate = requests.values().sum::<usize>() as f64 / seconds;
        println!("  Kafka requests: {rate:.1}/s; totals by API key: {requests:?}");
        self.print_bytes(scenario.kafka);

        let growth = scenario.kafka.topic_bytes(&scenario.ledger()) as f64
            - self.initial_ledger_bytes as f64;
        println!(
            "  ledger growth: {:.0} kB, or {:.1} MB a day",
            growth / 1e3,
            growth / 1e6 / seconds * 86_400.0
        );
    }

    fn print_bytes(&self, kafka: &Kafka) {
        let mut total = 0;
        for (label, topics) in [
            ("source topics", &self.sources),
            ("dead-letter topics", &self.dead_letters),
        ] {
            let produced: usize = topics
                .iter()
                .map(|topic| kafka.topic_bytes(&topic.name) - topic.initial_bytes)
                .sum();
            let fetched: usize = topics.iter().map(|topic| topic.fetched.take()).sum();
            println!(
                "  {label}: {} kB read, {} kB produced",
                fetched / 1000,
                produced / 1000
            );
            total += produced;
        }
        let read = kafka.proxy.take_response_bytes();
        println!(
            "  all Kafka responses: {} kB, {:.2} times what was produced",
            read / 1000,
            read as f64 / total as f64
        );
    }
}

fn print_api_requests(requests: &[String], seconds: f64) {
    let writes: Vec<_> = requests
        .iter()
        .filter(|request| !request.starts_with("GET "))
        .collect();
    println!(
        "  API reads: {:.2}/s",
        (requests.len() - writes.len()) as f64 / seconds
    );
    println!("  API writes: {:.2}/s", writes.len() as f64 / seconds);
    for resource in [
        "sharegroupdlqs",
        "consumergroupdlqs",
        "dlqreplays",
        "events",
        "leases",
    ] {
        let count = writes
            .iter()
            .filter(|request| request.contains(resource))
            .count();
        println!("    {resource}: {:.2}/s", count as f64 / seconds);
    }
    print_writes_per_run(&writes);
}

/// The lease is left out, because its renewals do not depend on runs.
fn print_writes_per_run(writes: &[&String]) {
    let count = |method: &str, resource: &str| {
        writes
            .iter()
            .filter(|request| request.starts_with(method) && request.contains(resource))
            .count()
    };
    let runs = count("POST ", "/dlqreplays");
    if runs == 0 {
        println!("  API writes per run: there was no run");
        return;
    }

    let per_run = |count: usize| count as f64 / runs as f64;
    let total = per_run(writes.len() - count("", "/leases"));
    println!("  API writes per run: {total:.1}, over {runs} runs");
    for (label, resource) in [
        ("its DLQReplay", "/dlqreplays"),
        ("Events", "/events"),
        ("the queue's status, also between runs", "groupdlqs/"),
    ] {
        println!("    {label}: {:.1}", per_run(count("", resource)));
    }
}
