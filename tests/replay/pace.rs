//! Replays to real consumers that take time and can be overloaded. `simulation::busy::pace` has
//! more cases.

use super::helpers::{replay_spec, until_reason};
use super::librdkafka::leave_lone_marker;
use crate::support::busy::{ClientKind, Load, Service};
use crate::support::{
    LibrdkafkaConsumer, Operator, Scenario, ScenarioOptions, message, reason, until, until_within,
};
use redrive::api::{DLQReplayStatus, replay_status};
use serde_json::{Value, json};
use std::time::Duration;

const JOBS: usize = 80;
const TIMEOUT: Duration = Duration::from_secs(900);

async fn with_failed_jobs(name: &str, dlq: Value) -> Scenario {
    Scenario::with_options(name, JOBS, ScenarioOptions { partitions: 2, dlq }).await
}

fn automatic() -> Value {
    json!({"autoReplay": {"selection": {"causes": ["Rejected"]}}})
}

/// `count` returns how many jobs the consumer has run.
async fn assert_each_runs_once(scenario: &Scenario, count: impl AsyncFn() -> usize) {
    let queue = scenario.until_dlq("Ready", "True").await;
    if queue.spec.auto_replay.is_none() {
        scenario.create_replay("try", replay_spec(json!({}))).await;
    }
    let progress = async || {
        let replays = scenario
            .replays()
            .list(&Default::default())
            .await
            .expect("the replays")
            .items;
        let is_finished = replays.iter().all(replay_status::is_finished);
        let settled: i64 = replays
            .iter()
            .map(|replay| replay_status::progress(replay).settled)
            .sum();
        let statuses = replays.iter().filter_map(|replay| replay.status.as_ref());
        (
            count().await,
            is_finished && settled == JOBS as i64,
            Vec::from_iter(statuses.map(message)),
        )
    };
    let (count, _, messages) =
        until_within(TIMEOUT, "the jobs", progress, |(count, is_done, _)| {
            *is_done || *count > JOBS
        })
        .await;
    assert_eq!(count, JOBS, "{messages:?}");
    assert!(
        !messages.concat().contains("more than once"),
        "{messages:?}"
    );
}

async fn run_java_jobs(name: &str, job_millis: u64, dlq: Value) {
    let scenario = with_failed_jobs(name, dlq).await;
    scenario
        .start_consumer(json!({"default": "ACCEPT", "jobMillis": job_millis}))
        .await;
    assert_each_runs_once(&scenario, async || {
        scenario.clients.accepted(name).await.len()
    })
    .await;
}

async fn run_librdkafka_jobs(name: &str, dlq: Value) {
    let scenario = with_failed_jobs(name, dlq).await;
    let consumer = LibrdkafkaConsumer::start(scenario.kafka, name, name, Duration::from_secs(1));
    assert_each_runs_once(&scenario, async || consumer.processed().len()).await;
}

#[tokio::test]
async fn jobs_run_once_under_a_short_lock() {
    let config =
        json!({"share.record.lock.duration.ms": "10000", "share.heartbeat.interval.ms": "500"});
    run_java_jobs("pace-short", 350, json!({"groupConfig": config})).await;
}

#[tokio::test]
async fn java_jobs_run_once() {
    tokio::join!(
        run_java_jobs("pace-java", 1000, json!({})),
        run_java_jobs("pace-java-auto", 2000, automatic())
    );
}

#[tokio::test]
async fn first_step_that_would_outlast_the_lock_runs_once() {
    let replay = async |name: &str, is_handed_over: bool| {
        let mut scenario = Scenario::with_one_partition(name, 12).await;
        scenario
            .create_replay("try", json!({"action": "Replay"}))
            .await;
        // A consumer that starts late would get everything that has been sent in one poll.
        until_reason(&scenario, "try", "Settling").await;
        scenario
            .start_consumer(json!({"default": "ACCEPT", "jobMillis": 4000}))
            .await;
        if is_handed_over {
            scenario.until_sent("try", 2).await;
            scenario.patch_replay("try", json!({"suspend": true})).await;
            until_reason(&scenario, "try", "Suspended").await;
            scenario.operator.terminate();
            scenario.operator.until_exited().await;
            scenario.operator = Operator::start(name, &[]).await;
            scenario
                .patch_replay("try", json!({"suspend": false}))
                .await;
        }

        let is_finished = |status: &DLQReplayStatus| status.completion_time.is_some();
        let replay = scenario.until_replay_within(TIMEOUT, "try", "its end", is_finished);
        let status = replay.await.status.expect("a status");
        let runs = scenario.clients.accepted(name).await.len();
        assert_eq!(
            (&*reason(&status), runs),
            ("AllSettled", 12),
            "{name}: {status:?}"
        );
    };
    tokio::join!(replay("pace-first", false), replay("pace-handover", true));
}

#[tokio::test]
async fn librdkafka_jobs_run_once() {
    tokio::join!(
        run_librdkafka_jobs("pace-rdkafka", json!({})),
        run_librdkafka_jobs("pace-rdkafka-auto", automatic())
    );
}

#[tokio::test]
async fn consumer_that_renews_its_locks_gets_a_clean_replay() {
    let replay = async |seconds: u64, canary: Value| {
        let name = format!("pace-renew-{seconds}-{}", canary["stepTimeoutSeconds"]);
        let scenario = Scenario::with_one_partition(&name, 3).await;
        let rules = json!({"default": "ACCEPT", "renewMillis": seconds * 1000});
        scenario.start_consumer(rules).await;
        let spec = json!({"action": "Replay", "canary": canary});
        scenario.create_replay("try", spec).await;
        let is_finished = |status: &DLQReplayStatus| status.completion_time.is_some();
        let replay = scenario.until_replay_within(TIMEOUT, "try", "its end", is_finished);
        let status = replay.await.status.expect("a status");
        let accepted = scenario.clients.accepted(&name).await.len();
        (reason(&status), accepted, message(&status))
    };
    let advised = || json!({"stepTimeoutSeconds": 300});
    let (short, long, by_default) = tokio::join!(
        replay(45, advised()),
        replay(90, advised()),
        replay(90, json!({"stepTimeoutSeconds": 60}))
    );
    for (reason, accepted, message) in [short, long] {
        assert_eq!((&*reason, accepted), ("AllSettled", 3), "{message}");
        assert!(!message.contains("more than once"), "{message}");
    }
    assert!(
        by_default.2.contains("longer step timeout"),
        "{by_default:?}"
    );
}

#[tokio::test]
async fn wait_for_a_marker_is_not_taken_for_slow_jobs() {
    let name = "pace-markers";
    let scenario = with_failed_jobs(name, ScenarioOptions::with_lock_millis(10_000).dlq).await;
    let consumer =
        LibrdkafkaConsumer::start(scenario.kafka, name, name, Duration::from_millis(350));
    leave_lone_marker(&scenario, &consumer).await;
    // The first job was the record of the marker's transaction.
    assert_each_runs_once(&scenario, async || consumer.processed().len() - 1).await;

    let steps = scenario.replay("try").await.status.expect("a status").steps;
    assert!(steps.len() <= 12, "{steps:?}");
}

#[tokio::test]
async fn overloaded_service_recovers() {
    let scenario = Scenario::start("pace-overload").await;
    tokio::join!(
        assert_recovers(&scenario, 0, "10s"),
        assert_recovers(&scenario, 1, "1m")
    );
}

async fn assert_recovers(scenario: &Scenario, seed: u64, delay: &str) {
    let load = Load {
        records_per_second: 10,
        flaky_per_thousand: 10,
        poison_per_thousand: 0,
        capacity: Some(15),
    };
    let folder = tempfile::tempdir().expect("a temporary directory");
    let policy = json!({"delay": delay, "selection": {"causes": ["DeliveryLimit", "Rejected"]}});
    let service = Service::start(
        scenario,
        ClientKind::Share,
        seed,
        load,
        &policy,
        folder.path(),
    )
    .await;
    let produce = async |count| {
        let goal = service.produced() + count;
        until(
            "the orders",
            async || service.produced(),
            |produced| *produced >= goal,
        )
        .await
    };

    produce(100).await;
    service.start_outage();
    produce(300).await;
    service.end_outage();
    // The orders that were still being redelivered reach the downstream all at once.
    let recovered_at = produce(150).await;

    let judged = 2400;
    for _ in 0..8 {
        let end = produce(judged / 8).await;
        let failures = service.recovery(end).await.recoverable;
        let failed = failures
            .iter()
            .filter(|order| order.id >= recovered_at)
            .count();
        let result = format!(
            "delay {delay}: {failed} of {} live orders failed",
            end - recovered_at
        );
        println!("{result}");
        assert!(failed * 20 < judged, "{result}");
    }

    let remaining = async || service.recovery(recovered_at).await.remaining();
    until("the backlog to drain", remaining, |remaining| {
        *remaining == 0
    })
    .await;
    assert_eq!(
        service.recovery(service.produced()).await.duplicates,
        [0_usize; 0]
    );
}
