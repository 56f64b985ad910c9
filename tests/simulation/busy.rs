//! Automatic replay with the default policy, on a service whose traffic and failures never stop. No
//! user acts.

mod alerts;
mod capacity;
mod outcome;
mod pace;
mod service;

use self::service::{Client, Service};
use super::system::{EPOCH, Millis, now, trace};
use super::world::World;
use kafka_protocol::messages::ApiKey;
use redrive::api::FailureRate;
use serde_json::{Value, json};
use std::ops::RangeInclusive;

const MINUTE: Millis = 60_000;
/// The default `autoReplay.delay`.
const DELAY: Millis = MINUTE;

/// Makes a test of the scenario for each client. Exactly these alerts must fire.
macro_rules! scenario {
    ($name:ident, $alerts:tt) => {
        scenario!($name, share_group: Share => $alerts, consumer_group: PeriodicCommits => $alerts);
    };
    ($name:ident, $($test:ident: $client:ident => $alerts:tt),+) => {
        mod $name {
            use super::*;
            $(
                #[tokio::test]
                async fn $test() {
                    alerts::simulate_and_expect(&$alerts, |rng| {
                        let mut world = Service::deploy(Client::$client, rng);
                        $name(&mut world);
                        world
                    })
                    .await;
                }
            )+
        }
    };
}

scenario!(ordinary_day, ["MessagesParked"]);
fn ordinary_day(world: &mut World<Service>) {
    world.declare(json!({}));
    world.workload.poison_per_mille = 2;
    world.run_for(15 * MINUTE);
    let judged = world.workload.messages.len();
    world.run_until("the poison is parked", 120 * MINUTE, |world| {
        world.outcome(judged).is_finished()
    });

    let outcome = world.outcome(judged);
    assert!(
        outcome.recovered > 50 && outcome.parked > 10 && outcome.duplicates == 0,
        "{outcome:?}"
    );
    assert!(outcome.median_wait < 2 * DELAY, "{outcome:?}");
    world.run_until("the status counts them", MINUTE / 2, |world| {
        world.status().parked >= outcome.parked as i64
    });
}

scenario!(cost_of_a_run, []);
fn cost_of_a_run(world: &mut World<Service>) {
    world.declare(json!({}));
    world.run_for(3 * MINUTE);
    finish_next_run(world);

    let opened_before = world.network.connections_opened();
    assert_eq!(finish_next_run(world), ["Sending", "AllSettled"]);
    let opened = world.network.connections_opened() - opened_before;
    trace(format!("RESULT {opened} connections were opened"));
    // The ledger's producer has one connection each for its coordinator, metadata and records. The
    // target's has one for metadata and three for records.
    assert!(opened <= 7, "{opened} connections were opened");
}

scenario!(run_scans_once, []);
fn run_scans_once(world: &mut World<Service>) {
    world.declare(json!({}));
    let deadline = now() + 5 * MINUTE;
    while world.workload.run_reasons.is_empty() {
        assert!(now() < deadline, "no run has started");
        if world.api.replays.objects.is_empty() {
            world.network.request_counts.clear();
        }
        world.step();
    }

    assert_eq!(world.workload.run_reasons, ["Sending"]);
    // A scan lists the groups twice: to find the target's readers, and the settling group.
    let counts = &world.network.request_counts;
    assert_eq!(counts[&(ApiKey::ListGroups as i16)], 2, "{counts:?}");
}

scenario!(only_a_long_run_reports_progress, []);
fn only_a_long_run_reports_progress(world: &mut World<Service>) {
    world.declare(json!({}));
    world.kafka.lag = Some(6000);
    assert_eq!(finish_next_run(world), ["Sending", "AllSettled"]);

    world.kafka.lag = Some(20_000);
    let reasons = finish_next_run(world);
    assert!(reasons.contains(&"Settling".into()), "{reasons:?}");
}

/// Returns the reasons of the statuses that are written until a run has settled.
fn finish_next_run(world: &mut World<Service>) -> Vec<String> {
    world.workload.run_reasons.clear();
    world.run_until("a run has settled", 5 * MINUTE, |world| {
        world.workload.run_reasons.contains(&"AllSettled".into())
    });
    world.workload.run_reasons.clone()
}

// Poison and whatever waits behind it do outlive this retention. Only an application's dead letter
// has a copy.
scenario!(
    short_retention,
    share_group: Share => ["DeadLettersExpireSoon", "MessagesLost", "MessagesParked"],
    consumer_group: PeriodicCommits => ["DeadLettersExpireSoon", "MessagesParked"]
);
fn short_retention(world: &mut World<Service>) {
    world.set_retention(10 * MINUTE);
    world.declare(json!({}));
    world.workload.poison_per_mille = 2;
    world.run_for(30 * MINUTE);
    let judged = world.workload.messages.len();
    world.run_for(3 * MINUTE);

    let outcome = world.outcome(judged);
    assert!(
        outcome.recovered > 100 && outcome.left == outcome.behind_poison && outcome.duplicates == 0,
        "{outcome:?}"
    );
}

scenario!(short_outage, share_group: Share => [], consumer_group: PeriodicCommits => [], retry_topics: RetryTopics => []);
fn short_outage(world: &mut World<Service>) {
    world.declare(json!({}));
    world.run_for(2 * MINUTE);
    world.fail_for(1000, MINUTE);
    world.expect_drained(5 * MINUTE);
}

scenario!(long_outage, ["AutoReplayOverdue", "FailureRateHigh"]);
fn long_outage(world: &mut World<Service>) {
    world.declare(json!({}));
    world.workload.interval = 2000;
    world.fail_for(1000, 180 * MINUTE);
    let probes = world.kafka.messages().len();
    assert!(
        probes <= 180 * 10,
        "{probes} messages were sent into the outage"
    );
    world.run_until("more than probes is sent", 3 * DELAY, |world| {
        world.kafka.messages().len() > probes + 100
    });
    world.expect_drained(30 * MINUTE);
}

scenario!(tenth_fails, ["FailureRateHigh"]);
fn tenth_fails(world: &mut World<Service>) {
    world.declare(json!({}));
    world.workload.interval = 500;
    world.fail_for(100, 45 * MINUTE);
    world.expect_drained(25 * MINUTE);
}

// These end ten minutes into the incident, so the alert must have fired by then.
scenario!(everything_fails, ["FailureRateHigh"]);
fn everything_fails(world: &mut World<Service>) {
    start_with_usual_failures(world, json!({}));
    world.fail_for(1000, 10 * MINUTE);
    assert_raised_to(world, 97.0..=100.0);
}

scenario!(tenant_fails, ["FailureRateHigh"]);
fn tenant_fails(world: &mut World<Service>) {
    start_with_usual_failures(world, json!({}));
    world.fail_for(370, 10 * MINUTE);
    assert_raised_to(world, 25.0..=50.0);
}

scenario!(
    tenant_fails_without_automatic_replay,
    ["FailureBurst", "FailureRateHigh"]
);
fn tenant_fails_without_automatic_replay(world: &mut World<Service>) {
    start_with_usual_failures(world, json!({"autoReplay": null}));
    world.fail_for(370, 10 * MINUTE);
    assert_raised_to(world, 25.0..=50.0);
}

scenario!(fifth_fails_and_is_recovered, ["FailureRateHigh"]);
fn fifth_fails_and_is_recovered(world: &mut World<Service>) {
    start_with_usual_failures(world, json!({}));
    world.workload.transient_per_mille = 200;
    world.run_for(3 * MINUTE);
    world.operators.crash_leader();
    world.run_for(7 * MINUTE);
    assert_raised_to(world, 10.0..=30.0);
}

scenario!(one_failure_on_a_quiet_queue, []);
fn one_failure_on_a_quiet_queue(world: &mut World<Service>) {
    world.declare(json!({}));
    world.workload.interval = 1000 * MINUTE;
    world.workload.transient_per_mille = 1000;
    world.produce();
    world.run_for(MINUTE / 2);
    assert_eq!(world.failure_rate(), Some(FailureRate::default()));

    world.run_for(12 * MINUTE);
    assert_eq!((world.outcome(1).left, world.failure_rate()), (0, None));
}

fn start_with_usual_failures(world: &mut World<Service>, spec: Value) {
    world.declare(spec);
    world.workload.interval = 200;
    world.run_for(5 * MINUTE);
    assert_eq!(world.failure_rate().expect("a rate").raised_since, None);
}

fn assert_raised_to(world: &World<Service>, percent: RangeInclusive<f64>) {
    let rate = world.failure_rate().expect("a rate");
    assert!(
        percent.contains(&rate.percent.expect("enough traffic")),
        "{rate:?}"
    );
    assert!(
        rate.usual_percent.is_some_and(|usual| usual < 2.5),
        "{rate:?}"
    );
    let since = rate.raised_since.expect("a raised rate").0.as_millisecond();
    assert!(
        EPOCH + now() - since > 8 * MINUTE,
        "the rise was interrupted"
    );
}

scenario!(lag, []);
fn lag(world: &mut World<Service>) {
    world.declare(json!({}));
    world.fail_for(1000, MINUTE / 6);
    drain_with_lag(world);
}

scenario!(lag_with_a_replay_topic, []);
fn lag_with_a_replay_topic(world: &mut World<Service>) {
    world.declare_with_replay_topic();
    world.fail_for(1000, MINUTE / 6);
    drain_with_lag(world);
}

scenario!(lag_without_traffic, []);
fn lag_without_traffic(world: &mut World<Service>) {
    world.declare(json!({}));
    world.fail_for(1000, MINUTE / 6);
    world.workload.interval = 1000 * MINUTE;
    drain_with_lag(world);
}

/// The 100 messages would take too long in steps that do not grow. The first step has four parts,
/// and each waits for the lag.
fn drain_with_lag(world: &mut World<Service>) {
    let lag = 3 * MINUTE / 2;
    world.kafka.lag = Some(lag);
    world.expect_drained(15 * MINUTE + 3 * lag);
}

scenario!(restarts, []);
fn restarts(world: &mut World<Service>) {
    world.declare(json!({}));
    let judged = restart_everything(world);
    let outcome = world.outcome(judged);
    assert!(
        outcome.left <= world.unconfirmed() && outcome.duplicates == 0,
        "{outcome:?}"
    );
    assert!(
        world.unconfirmed() <= world.workload.in_flight_at_restarts,
        "{} are unconfirmed",
        world.unconfirmed()
    );
}

scenario!(restarts_with_retry_unconfirmed, []);
fn restarts_with_retry_unconfirmed(world: &mut World<Service>) {
    world.declare(json!({"autoReplay": {"retryUnconfirmed": true}}));
    let judged = restart_everything(world);
    assert_eq!((world.outcome(judged).left, world.unconfirmed()), (0, 0));
}

/// Each restart strikes while a run is sending. Returns the number of messages that have had the
/// time to recover.
fn restart_everything(world: &mut World<Service>) -> usize {
    world.workload.transient_per_mille = 40;
    let restarts: [fn(&mut World<Service>); 5] = [
        |world| world.restart_consumer(1000),
        |world| world.restart_consumer(45_000),
        |world| world.restart_consumer(2 * MINUTE),
        |world| world.operators.crash_leader(),
        |world| world.crash_broker(20_000),
    ];
    for restart in restarts {
        let deadline = now() + 5 * MINUTE;
        while !world.is_sending() {
            assert!(now() < deadline, "automatic replay has stalled");
            world.step();
        }
        world.note_in_flight();
        restart(world);
        world.run_for(MINUTE / 2);
    }
    let judged = world.workload.messages.len();
    world.run_for(4 * MINUTE);
    judged
}
