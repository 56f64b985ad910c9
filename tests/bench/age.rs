//! Measures installations with a long history of replays.

mod users;

use super::{TIMEOUT, env_number, format_seconds, print_row, start_broker};
use crate::compat::current_plugin;
use crate::queue::World;
use crate::support::{Backfill, Cluster, Kafka, Operator, Scenario, base64, until_within};
use serde_json::json;
use std::time::{Duration, Instant};

const REPLAYS_PER_DAY: usize = 10;
const RETAINED_DAYS: usize = 7;
const OPEN: usize = 10;
const ROUNDS: usize = 7;
const ARGUMENTS: [&str; 2] = ["--resync-seconds", "60"];
/// The last one closes the open messages.
const COMMANDS: [(&str, &[&str]); 6] = [
    ("show", &["show"]),
    ("messages", &["messages"]),
    ("why", &["why"]),
    ("a page of log", &["log"]),
    ("a preview", &["preview"]),
    ("a replay", &["replay", "--yes"]),
];

/// Declares the queues. The first has the scenario's name.
async fn install(kafka: &'static Kafka, name: &str, queues: usize) -> (Scenario, Vec<String>) {
    Cluster::shared().await.create_namespace(name).await;
    let scenario =
        Scenario::start_with_operator(kafka, name, 1, Operator::start(name, &ARGUMENTS).await)
            .await;
    let world = World {
        client: scenario.dlqs().into_client(),
        namespace: name.into(),
    };
    let names: Vec<_> = [name.to_owned()]
        .into_iter()
        .chain((1..queues).map(|index| format!("{name}-{index}")))
        .collect();
    for queue in &names {
        scenario.clients.create_topic(queue, 1, json!({})).await;
        let spec = json!({"topic": {"create": "Always"}, "groupConfig": {"share.auto.offset.reset": "earliest"}});
        world.apply(queue, &kafka.proxied(), spec).await;
    }
    for queue in &names {
        world.reaches(queue, "Ready").await;
    }
    (scenario, names)
}

/// Gives every queue a year of replays, and deletes all dead letters but the last week's. The first
/// queue's are many.
async fn add_year(scenario: &Scenario, queues: &[String], closed: usize) {
    let mut backfill = Backfill::new(scenario.kafka, &scenario.namespace).await;
    for queue in queues {
        expire(
            scenario,
            queue,
            &backfill
                .add_replays(queue, (365 - RETAINED_DAYS) * REPLAYS_PER_DAY, 1)
                .await,
        )
        .await;
    }
    let replays = RETAINED_DAYS * REPLAYS_PER_DAY;
    for queue in queues {
        backfill
            .add_replays(
                queue,
                replays,
                if *queue == scenario.name {
                    closed.div_ceil(replays)
                } else {
                    1
                },
            )
            .await;
    }
}

async fn expire(scenario: &Scenario, queue: &str, dead_letters: &[i64]) {
    let before = dead_letters[dead_letters.len() - 1] + 1;
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": format!("dlq.{queue}"), "partition": 0, "before": before}),
        )
        .await;
}

async fn measure_restart(scenario: &mut Scenario) {
    let ledger = scenario.kafka.meter(&scenario.ledger()).await;
    let start = Instant::now();
    scenario.operator = Operator::start(&scenario.namespace, &ARGUMENTS).await;
    until_counted(scenario).await;
    let size = scenario.kafka.log_bytes(&scenario.ledger());
    println!(
        "a restart counted all queues in {}, and read the ledger of {} MiB {:.2} times",
        format_seconds(start.elapsed()),
        size >> 20,
        ledger.take() as f64 / size as f64
    );
}

async fn until_counted(scenario: &Scenario) {
    let counted = async || {
        let queues = scenario
            .dlqs()
            .list(&Default::default())
            .await
            .expect("the queues")
            .items;
        queues.iter().all(|queue| {
            let backlog = &json!(queue)["status"]["backlog"];
            backlog["notReplayed"] == 0 && backlog["messages"].as_u64() > Some(0)
        })
    };
    until_within(TIMEOUT, "the open counts", counted, |counted| *counted).await;
}

/// Fails some messages, and returns how long each command takes.
async fn run_round(scenario: &Scenario) -> Vec<Duration> {
    super::queues::produce_dead_letters(scenario, &scenario.name, OPEN).await;
    let mut times = Vec::new();
    for (_, arguments) in COMMANDS {
        let mut plugin = Cluster::shared().await.user_command(&current_plugin());
        let start = Instant::now();
        let output = plugin
            .args(arguments)
            .args([&scenario.name, "-n", &scenario.namespace])
            .output()
            .await
            .expect("the plugin");
        times.push(start.elapsed());
        assert!(output.status.success(), "{arguments:?}: {output:?}");
    }
    times
}

fn median(rounds: &[Vec<Duration>], command: usize) -> Duration {
    let mut times: Vec<_> = rounds.iter().map(|round| round[command]).collect();
    times.sort();
    times[times.len() / 2]
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn after_a_year() {
    let kafka = start_broker().await;
    let (new, _) = install(kafka, "bench-new", 1).await;
    let (mut old, queues) = install(kafka, "bench-old", env_number("BENCH_QUEUES", 100)).await;
    old.operator.terminate();
    old.operator.until_exited().await;
    add_year(&old, &queues, env_number("BENCH_LETTERS", 1_000_000)).await;
    measure_restart(&mut old).await;

    let rules = json!({"default": "REJECT", "rules": [{"then": "ACCEPT", "header": ["redrive.attempt", base64("1")]}]});
    let (mut old_rounds, mut new_rounds) = (Vec::new(), Vec::new());
    old.start_consumer(rules.clone()).await;
    new.start_consumer(rules).await;
    for _ in 0..ROUNDS {
        old_rounds.push(run_round(&old).await);
        new_rounds.push(run_round(&new).await);
    }
    for (index, (command, _)) in COMMANDS.iter().enumerate() {
        let (measured, baseline) = (median(&old_rounds, index), median(&new_rounds, index));
        let [measured_text, baseline_text] =
            [measured, baseline].map(|time| format!("{} ms", time.as_millis()));
        print_row(
            &format!("{command} after a year vs. a new installation"),
            measured_text,
            baseline_text,
            baseline.div_duration_f64(measured),
        );
    }
    println!(
        "peak memory of the operator: {} MiB, and {} MiB in the new installation",
        old.operator.peak_memory() >> 20,
        new.operator.peak_memory() >> 20
    );
}
