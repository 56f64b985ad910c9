//! Replays to consumers that take time and can be overloaded. The seed selects a scenario's case.

use super::MINUTE;
use super::capacity::Setup;
use super::service::{Client, Service};
use crate::api_server::kafka_spec;
use crate::applications::consumer::{Behavior, ConsumerApp};
use crate::applications::framework::Framework;
use crate::kafka::share_group::ConsumerBehavior;
use crate::kafka::{DEAD_LETTERS, GROUP, OTHER_GROUP, SOURCE};
use crate::rng::Rng;
use crate::system::{Millis, now, trace};
use crate::world::World;
use crate::{child_seed, run_generated};
use redrive::api::outcome::Reason;
use redrive::api::{AutoReplayState, ConsumerGroupDLQ, ShareGroupDLQ, replay_status};
use serde_json::{Value, json};

const SHARE: Setup = Setup {
    client: Client::Share,
    partitions: 6,
    workers: 1,
    capacity: 10_000,
};
const APPLICATION: Setup = Setup {
    client: Client::PeriodicCommits,
    ..SHARE
};
const BOTH_KINDS: [Setup; 2] = [SHARE, APPLICATION];
const NO_TRAFFIC: Millis = 1000 * MINUTE;

macro_rules! cases {
    ($name:ident, $cases:expr) => {
        mod $name {
            use super::*;

            #[test]
            fn holds() {
                run_generated(0..$cases.len() as u64, |rng| {
                    let cases = $cases;
                    let case = &cases[child_seed().expect("a seed") as usize % cases.len()];
                    trace(format!("RESULT of {case:?}"));
                    $name(case, rng)
                });
            }
        }
    };
}

#[derive(Clone, Copy, Debug)]
struct SlowJobs {
    setup: Setup,
    job_time: Millis,
    lock: Millis,
}

fn slow_jobs() -> Vec<SlowJobs> {
    let setups = [
        Setup {
            partitions: 1,
            ..SHARE
        },
        Setup {
            workers: 3,
            ..SHARE
        },
        Setup {
            partitions: 24,
            workers: 8,
            ..SHARE
        },
        Setup {
            partitions: 1,
            ..APPLICATION
        },
    ];
    let times = [
        (1000, 30_000),
        (2000, 30_000),
        (350, 10_000),
        (4000, 30_000),
    ];
    setups
        .map(|setup| {
            times.map(|(job_time, lock)| SlowJobs {
                setup,
                job_time,
                lock,
            })
        })
        .concat()
}

impl SlowJobs {
    /// Live traffic takes a fifth of one consumer's time.
    fn with_backlog(self, spec: Value, rng: Rng) -> World<Service> {
        let mut world = self.setup.deploy(rng);
        world.set_lock(self.lock);
        world.workload.interval = 5 * self.job_time;
        world.workload.transient_per_mille = 0;
        world.declare(spec);
        world.fail_messages(160);
        world.set_job_time(self.job_time);
        world.run_for(MINUTE / 4);
        world
    }
}

cases!(manual_replay_runs_slow_jobs_once, slow_jobs());
fn manual_replay_runs_slow_jobs_once(case: &SlowJobs, rng: Rng) -> World<Service> {
    let mut world = case.with_backlog(json!({"autoReplay": null}), rng);
    let start = now();
    let replay = world.replay_by_hand();

    assert_eq!(
        (world.late_jobs(), replay_status::reason(&replay)),
        (0, Some(Reason::AllSettled))
    );
    assert_eq!(world.outcome(160).left, 0);
    assert!(
        now() - start < 2 * 160 * case.job_time,
        "the consumer was mostly idle"
    );
    assert!(!json!(replay.status).to_string().contains("more than once"));
    world
}

cases!(new_leader_keeps_the_step_size, slow_jobs()[..2].to_vec());
fn new_leader_keeps_the_step_size(case: &SlowJobs, rng: Rng) -> World<Service> {
    let mut world = case.with_backlog(json!({}), rng);
    world.run_until("a step has been measured", 5 * MINUTE, |world| {
        world.outcome(160).left < 120
    });
    while world.is_sending() {
        world.step();
    }
    world.operators.crash_leader();

    world.run_until("the jobs have run", 12 * MINUTE, |world| {
        world.outcome(160).left == 0
    });
    assert_eq!((world.late_jobs(), world.outcome(160).duplicates), (0, 0));
    world
}

cases!(automatic_replay_runs_slow_jobs_once, slow_jobs());
fn automatic_replay_runs_slow_jobs_once(case: &SlowJobs, rng: Rng) -> World<Service> {
    let mut world = case.with_backlog(json!({}), rng);
    world.run_until(
        "the jobs have run",
        12 * MINUTE * (case.job_time / 2000).max(1),
        |world| world.late_jobs() > 0 || world.outcome(160).left == 0,
    );
    assert_eq!((world.late_jobs(), world.outcome(160).duplicates), (0, 0));
    world
}

cases!(
    step_that_outlasts_the_lock_is_reported,
    [SlowJobs {
        setup: SHARE,
        job_time: 2000,
        lock: 30_000
    }]
);
fn step_that_outlasts_the_lock_is_reported(case: &SlowJobs, rng: Rng) -> World<Service> {
    let mut world = case.with_backlog(json!({"autoReplay": null}), rng);
    // The jobs become slow only after the first step has been timed.
    world.set_job_time(0);
    world.start_replay_by_hand();
    let deadline = now() + MINUTE;
    while world.outcome(160).left > 150 {
        assert!(now() < deadline, "the first step is not done");
        world.step();
    }
    world.set_job_time(case.job_time);
    let status = json!(world.finish_replay_by_hand().status).to_string();
    assert!(world.late_jobs() > 0);
    assert!(status.contains("may have run more than once"), "{status}");
    world
}

cases!(
    fast_consumer_gets_full_steps,
    [
        (SHARE, 110_000),
        (
            Setup {
                workers: 12,
                partitions: 24,
                ..SHARE
            },
            125_000
        ),
        (APPLICATION, 135_000)
    ]
);
/// `unpaced` is the shortest time that the replay has taken with steps that always double. One slow
/// poll of a large group looks like a slow job, and may keep the next few steps smaller than that.
fn fast_consumer_gets_full_steps((setup, unpaced): &(Setup, Millis), rng: Rng) -> World<Service> {
    let mut world = setup.deploy(rng);
    world.declare(json!({"autoReplay": null}));
    // The last deliveries come one by one, and live records would fail beside them for minutes.
    world.workload.produced_at = None;
    world.fail_messages(10_000);
    world.workload.produced_at = Some(now());
    world.workload.transient_per_mille = 0;
    world.run_for(MINUTE / 4);

    world.max_tick = 10;
    let start = now();
    let steps = world.replay_by_hand().status.expect("a status").steps;
    let sizes: Vec<_> = steps.iter().map(|step| step.size).collect();
    assert!(now() - start <= unpaced * 11 / 10, "{} ms", now() - start);
    let first_full = sizes
        .iter()
        .position(|size| *size == 1000)
        .expect("a full step");
    assert!(
        sizes[first_full..sizes.len() - 1]
            .iter()
            .all(|size| *size == 1000),
        "{sizes:?}"
    );
    if setup.workers == 1 {
        assert_eq!(sizes[..8], [10, 20, 40, 80, 160, 320, 640, 1000]);
    }
    assert_eq!(world.outcome(10_000).left, 0);
    world
}

#[derive(Debug)]
struct Overload {
    setup: Setup,
    delay: &'static str,
    outage: Millis,
}

fn overloads() -> Vec<Overload> {
    let mut cases = Vec::new();
    for kind in BOTH_KINDS {
        for (capacity, partitions) in [(15, 6), (12, 2), (30, 12)] {
            let setup = Setup {
                capacity,
                partitions,
                ..kind
            };
            // The last backlog is large enough for the budget to reach the spare capacity.
            let long = Millis::from(capacity - 10) * MINUTE / 3 + MINUTE / 2;
            for (delay, outage) in [("10s", MINUTE / 2), ("1m", MINUTE / 2), ("1m", long)] {
                cases.push(Overload {
                    setup,
                    delay,
                    outage,
                });
            }
        }
    }
    cases
}

cases!(overloaded_service_recovers, overloads());
fn overloaded_service_recovers(case: &Overload, rng: Rng) -> World<Service> {
    let mut world = case.setup.deploy(rng);
    world.declare(json!({"autoReplay": {"delay": case.delay}}));
    world.run_for(MINUTE);
    world.start_outage(case.outage);
    world.run_for(case.outage);

    // Judging from the end of the outage leaves no time in which a replay may do harm.
    let first = world.workload.messages.len();
    let judged = 7200;
    world.run_until("twelve minutes have passed", 13 * MINUTE, |world| {
        let count = world.workload.messages.len();
        let failed = world.failed_among(first..count, 1);
        assert!(
            failed * 20 < judged,
            "{failed} of {} live records failed",
            count - first
        );
        count >= first + judged
    });

    let failed = world.failed_among(first..first + judged, 1);
    trace(format!("RESULT {failed} of {judged} live records failed"));
    world.run_until("the queue is drained", 10 * MINUTE, |world| {
        world.outcome(first + judged).left == 0
    });
    let outcome = world.outcome(first + judged);
    assert!(
        outcome.recovered >= 300 && outcome.duplicates == 0,
        "{outcome:?}"
    );
    world
}

cases!(ample_capacity_is_used_after_a_long_outage, BOTH_KINDS);
fn ample_capacity_is_used_after_a_long_outage(setup: &Setup, rng: Rng) -> World<Service> {
    let mut world = setup.deploy(rng);
    world.declare(json!({}));
    world.start_outage(60 * MINUTE);
    world.run_for(60 * MINUTE);

    // Five seconds at 100 a second hold nine or ten batches.
    let backlog = world.workload.messages.len();
    world.run_until("the rate limit is reached", 10 * MINUTE, |world| {
        let messages = world.workload.messages[..backlog].iter();
        messages
            .filter(|message| message.processed_at > Some(now() - 5000))
            .count()
            >= 450
    });
    world
}

cases!(
    short_outage_parks_few_last_attempts,
    [0, 4000, 20_000]
        .map(|after| BOTH_KINDS.map(|setup| (setup, after)))
        .concat()
);
fn short_outage_parks_few_last_attempts(
    &(setup, after): &(Setup, Millis),
    rng: Rng,
) -> World<Service> {
    let mut world = setup.deploy(rng);
    world.declare(json!({"autoReplay": {"maxAttempts": 1, "delay": "3m"}}));
    world.fail_messages(250);
    world.run_until_a_run_exists();
    world.run_for(after);
    world.start_outage(20_000);

    world.run_until("each has had its attempt", 15 * MINUTE, |world| {
        world.outcome(250).left == world.failed_among(0..250, 2)
    });
    let parked = world.failed_among(0..world.workload.messages.len(), 2);
    trace(format!("RESULT {parked} are parked"));
    assert!(parked <= 10, "{parked} are parked");
    world
}

cases!(busy_key_with_poison_catches_up, BOTH_KINDS);
fn busy_key_with_poison_catches_up(setup: &Setup, rng: Rng) -> World<Service> {
    let mut world = setup.deploy(rng);
    // The key has one record a second. More traffic of other keys would only slow the test.
    world.workload.interval = 500;
    world.workload.busy_key_per_mille = 500;
    world.workload.poison_per_mille = 2;
    world.declare(json!({}));
    world.run_for(15 * MINUTE);
    world.start_outage(10 * MINUTE);
    world.run_for(10 * MINUTE);
    world.run_until("the status names the first message", 30 * MINUTE, |world| {
        json!(world.status())["blockingMessage"]["waiting"].as_i64() > Some(0)
    });

    // One poison message alone holds its key for 36 minutes.
    world.run_for(35 * MINUTE);
    let judged = world.workload.messages.len();
    world.run_until("the key has caught up", 50 * MINUTE, |world| {
        world.outcome(judged).left == 0
    });
    let outcome = world.outcome(judged);
    assert!(
        outcome.parked >= 5 && outcome.duplicates == 0,
        "{outcome:?}"
    );
    for message in &world.workload.messages {
        assert!(
            message
                .failed_at
                .windows(2)
                .all(|pair| pair[1] - pair[0] >= MINUTE)
        );
    }
    world
}

cases!(long_run_follows_its_queue, [10, 1_000_000]);
fn long_run_follows_its_queue(first_step: &i32, rng: Rng) -> World<Service> {
    let mut world = SHARE.deploy(rng);
    world.declare(json!({"autoReplay": {"canary": {"initialStepSize": first_step}}}));
    world.fail_messages(1000);
    world.run_until("the budget has grown", 5 * MINUTE, |world| {
        world
            .status()
            .pace
            .is_some_and(|pace| pace.messages_per_second >= 4)
    });

    world.api.queues.edit(GROUP, |spec| {
        spec.auto_replay
            .as_mut()
            .expect("a policy")
            .messages_per_second = 1
    });
    world.run_for(3000);
    let left = world.outcome(1000).left;
    world.run_for(20_000);
    let processed = left - world.outcome(1000).left;
    assert!((10..=22).contains(&processed), "{processed} in 20 s");

    world.run_for(10_000);
    let metrics = world.operators.leader().expect("a leader").metrics();
    let budget = metrics
        .lines()
        .find(|line| line.starts_with("redrive_auto_replay_messages_per_second"));
    assert!(
        budget.is_some_and(|line| line.ends_with(" 1")),
        "{budget:?}"
    );
    world
}

/// Adds a group of the same kind that fails only on the message `2000`, and its queue.
fn add_other_queue(world: &mut World<Service>, client: Client) {
    let mut spec = json!({
        "kafka": kafka_spec(), "groupId": OTHER_GROUP, "topic": {"name": DEAD_LETTERS},
        "autoReplay": {"allowOtherReaders": [GROUP], "delay": "10s"},
    });
    if client == Client::Share {
        world
            .kafka
            .add_other_group(ConsumerBehavior::Accepts, false, false);
        let other = world.kafka.other_group.as_mut().expect("the other group");
        other.poison.insert("2000".into());
        let queue = ShareGroupDLQ::new(OTHER_GROUP, serde_json::from_value(spec).expect("a spec"));
        world.api.queues.create(queue, OTHER_GROUP);
    } else {
        let mut other = ConsumerApp::deploy_as(
            OTHER_GROUP,
            Framework::Spring,
            &mut world.kafka,
            world.rng.fork(),
        );
        other.behavior = Behavior::Accepts;
        other.poison.insert("2000".into());
        world.workload.neighbor = Some(other);
        spec["format"] = json!("Spring");
        let queue =
            ConsumerGroupDLQ::new(OTHER_GROUP, serde_json::from_value(spec).expect("a spec"));
        world.api.consumer_queues.create(queue, OTHER_GROUP);
    }
}

cases!(
    queues_of_one_topic_take_turns,
    [200, 2000]
        .map(|time| [(Client::Share, time), (Client::Spring, time)])
        .concat()
);
fn queues_of_one_topic_take_turns(
    &(client, job_time): &(Client, Millis),
    rng: Rng,
) -> World<Service> {
    let mut world = Setup { client, ..SHARE }.deploy(rng);
    world.workload.interval = NO_TRAFFIC;
    add_other_queue(&mut world, client);
    world.declare(json!({"autoReplay": {"allowOtherReaders": [OTHER_GROUP]}}));
    world.fail_messages(2000);
    world.set_job_time(job_time);
    world.run_until_a_run_exists();

    world.produce();
    let failed_at = now();
    world.run_until("its status names the first queue", MINUTE, |world| {
        let status = match client {
            Client::Share => json!(world.api.queues.objects[OTHER_GROUP].status),
            _ => json!(world.api.consumer_queues.objects[OTHER_GROUP].status),
        };
        status["autoReplay"]["message"].to_string().contains(GROUP)
    });
    world.run_until(
        "the other group gets a retry",
        failed_at + 2 * MINUTE - now(),
        |world| match &world.workload.neighbor {
            Some(other) => other.dead_letters.len() > 1,
            None => world.kafka.share_group(OTHER_GROUP).dead_letters.len() > 1,
        },
    );

    let left = world.outcome(2000).left;
    world.run_until("the first queue goes on", 2 * MINUTE, |world| {
        world.outcome(2000).left + 20 < left
    });
    world
}

cases!(
    held_message_is_checked_again,
    [0, 10_000]
        .map(|pause| BOTH_KINDS.map(|setup| (setup, pause)))
        .concat()
);
fn held_message_is_checked_again(&(setup, pause): &(Setup, Millis), rng: Rng) -> World<Service> {
    let mut world = setup.deploy(rng);
    world.workload.interval = NO_TRAFFIC;
    world.declare(json!({}));
    world.fail_messages(1);
    world
        .kafka
        .configure_topic(SOURCE, "max.message.bytes", 100);
    world.run_until("it is held", 3 * MINUTE, |world| world.status().held == 1);

    world
        .kafka
        .configure_topic(SOURCE, "max.message.bytes", 1 << 20);
    for policy in [Value::Null, json!({})] {
        if setup.client == Client::Share {
            let policy = serde_json::from_value(policy).expect("a policy");
            world
                .api
                .queues
                .edit(GROUP, |spec| spec.auto_replay = policy);
        } else {
            let policy = serde_json::from_value(policy).expect("a policy");
            world
                .api
                .consumer_queues
                .edit(GROUP, |spec| spec.auto_replay = policy);
        }
        world.run_for(pause);
    }
    world.run_until("it is processed", 3 * MINUTE, |world| {
        world.outcome(1).left == 0
    });
    world
}

cases!(
    slow_commits_still_show_an_outage,
    [
        json!({"commitIntervalSeconds": 900}),
        json!({"gracePeriodSeconds": 400})
    ]
);
fn slow_commits_still_show_an_outage(spec: &Value, rng: Rng) -> World<Service> {
    let mut world = Setup {
        client: Client::CommitsFirst,
        ..SHARE
    }
    .deploy(rng);
    world.workload.interval = 2000;
    world.declare(spec.clone());
    world.start_outage(60 * MINUTE);
    world.run_until("the outage is seen", 20 * MINUTE, |world| {
        world.status().state == AutoReplayState::StillFailing
    });
    world
}

cases!(restart_in_an_outage_sends_no_last_attempt, BOTH_KINDS);
fn restart_in_an_outage_sends_no_last_attempt(setup: &Setup, rng: Rng) -> World<Service> {
    let mut world = setup.deploy(rng);
    world.workload.interval = 1000;
    world.declare(json!({"autoReplay": {"maxAttempts": 1, "maxDelay": "2m"}}));
    world.start_outage(6 * MINUTE);
    world.run_for(4 * MINUTE);
    world.operators.crash_leader();
    world.run_for(2 * MINUTE);

    assert_eq!(world.kafka.messages().len(), 0, "last attempts were sent");
    world.expect_drained(8 * MINUTE);
    world
}
