//! The automatic replay workload. Both controllers run, a consumer has an outage, and no user acts.

mod invariants;

use self::invariants::Invariants;
use super::api_server::kafka_spec;
use super::faults::{Fault, FaultPlan};
use super::kafka::log::record;
use super::kafka::share_group::ConsumerBehavior::{Accepts, AcceptsLate, Releases};
use super::kafka::{DEAD_LETTERS, GROUP, Kafka, SOURCE};
use super::operators::{Operators, all_controllers};
use super::rng::Rng;
use super::system::{Millis, now, trace};
use super::world::{Workload, World};
use kafka_protocol::messages::ApiKey::{self, AddPartitionsToTxn, EndTxn, InitProducerId, Produce};
use kafka_protocol::records::Record;
use redrive::api::{AutoReplay, AutoReplayState, ShareGroupDLQ};
use serde_json::json;
use std::ops::Range;
use std::time::Duration;

/// Every message must be sent or parked within this time after the outage and the faults have
/// ended.
const RECOVERY_TIMEOUT: Millis = 900_000;
/// How long nothing more may be sent at the end, on top of `maxDelay`.
const COOLDOWN: Millis = 10_000;

pub struct AutoReplays {
    policy: AutoReplay,
    invariants: Invariants,
    produced: u32,
}

impl AutoReplays {
    fn world(mut rng: Rng) -> World<Self> {
        let mut kafka = Kafka::new(rng.pick(&[1, 1, 2]), rng.fork());
        kafka.create_topic(SOURCE, rng.pick(&[1, 2]));
        kafka.create_topic(DEAD_LETTERS, rng.pick(&[1, 2]));
        let copy_records = rng.one_in(2);
        kafka.enable_dead_letters(GROUP, rng.one_in(2), copy_records);
        kafka.group.duplicates_dead_letters = rng.one_in(3);
        let policy = json!({
            "delay": rng.pick(&["5s", "10s"]),
            "maxDelay": rng.pick(&["20s", "40s"]),
            "maxAttempts": rng.within(1..4),
            "canary": {"initialStepSize": 5, "stepTimeoutSeconds": 5, "maxReturned": "100%"},
        });
        trace(format!("the policy is {policy}"));
        let spec = json!({"kafka": kafka_spec(), "groupId": GROUP, "copyRecords": copy_records, "autoReplay": policy});
        let workload = Self {
            policy: serde_json::from_value(policy).expect("a policy"),
            invariants: Invariants::default(),
            produced: 0,
        };
        let mut operators = Operators::new(Duration::from_secs(60), all_controllers);
        operators.config.pack_seconds = 10;
        let mut world = World::new(workload, kafka, operators, rng);
        world.api.queues.create(
            ShareGroupDLQ::new(GROUP, serde_json::from_value(spec).expect("a spec")),
            GROUP,
        );
        world
    }
}

impl Workload for AutoReplays {
    const TEST_NAME: &str = "auto_replay_invariants_hold";
    const DEFAULT_SEEDS: Range<u64> = 0..38;
    const EXPECTED_OUTCOMES: &[&str] = &[
        "a message was delivered",
        "a message was parked",
        "a run waited for its turn",
        "an old run was deleted",
        "a run was packed",
        "a record arrived after its recovery",
        "a key was replayed across runs",
    ];
    const FAULTS: &[Fault<Self>] = &[
        ("the consumer leaves", World::remove_consumer),
        ("the queue is suspended", World::suspend),
    ];
    const WRITE_APIS: &[ApiKey] = &[InitProducerId, AddPartitionsToTxn, Produce, EndTxn];
    const IDLE_TICK: Millis = 500;

    fn run(mut rng: Rng) -> World<Self> {
        let faults = FaultPlan::new(rng.pick(&[0, 4, 8, 12]), 6, 4);
        let mut world = Self::world(rng);
        world.run_until("the queue is reconciled", |world| {
            world.api.queues.objects[GROUP].status.is_some()
        });
        world.faults = faults;
        if world.rng.one_in(4) {
            world.crash_at_next_batch();
        }
        world.run_outage();
        world.run_until("every message is sent or parked", |world| {
            world.has_recovered()
        });
        let sent = world.kafka.messages().len();
        world.run_for(world.workload.policy.max_delay.as_millis() + COOLDOWN);
        assert_eq!(
            world.kafka.messages().len(),
            sent,
            "quiescence: more was sent after the queue became idle"
        );
        world.check_end();
        world
    }

    fn check_step(world: &mut World<Self>) {
        world.check_runs();
    }
}

impl World<AutoReplays> {
    /// The consumer fails every message for a while, and then only the poison ones.
    fn run_outage(&mut self) {
        let duration = self.rng.pick(&[3000, 60_000, 200_000]);
        let poison = (1..=self.rng.pick(&[0, 1, 1, 6])).map(|number| format!("m{number}").into());
        self.kafka.group.poison = poison.collect();
        trace(format!(
            "an outage of {duration} ms begins; poison messages: {:?}",
            self.kafka.group.poison
        ));
        self.kafka.group.behavior = Releases;
        (0..self.rng.pick(&[2, 12, 25])).for_each(|_| self.produce());
        for _ in 0..self.rng.pick(&[0, 10]) {
            let delay = self.rng.within(0..duration);
            self.schedule(delay, |world| world.produce());
        }
        self.run_for(duration);
        trace("the outage ends");
        self.kafka.group.behavior = self.rng.pick(&[Accepts, AcceptsLate]);
        self.run_for(30_000);
        self.end_faults();
    }

    /// Half of the messages share a few keys.
    fn produce(&mut self) {
        self.workload.produced += 1;
        let value = format!("m{}", self.workload.produced);
        let key = self
            .rng
            .pick(&[None, None, None, Some("a"), Some("b"), Some("c")])
            .map(Into::into);
        let partition = self.rng.index(self.kafka.logs(SOURCE).len());
        self.kafka.logs(SOURCE)[partition].append_plain(Record {
            key,
            ..record(Some(value.into()), now())
        });
    }

    /// A clock that stays an hour behind would postpone every attempt by that hour.
    fn end_faults(&mut self) {
        self.workload.invariants.had_faults = self.faults.any_injected();
        let ended_at = std::mem::take(&mut self.faults).all_ended_at;
        self.run_for(ended_at - now());
        self.operators
            .all
            .iter_mut()
            .for_each(|operator| operator.skew = 0);
    }

    fn has_recovered(&self) -> bool {
        let status = self.api.queues.objects[GROUP].status.as_ref();
        let Some((backlog, auto_replay)) =
            status.and_then(|status| status.backlog.as_ref().zip(status.auto_replay.as_ref()))
        else {
            return false;
        };
        let dead_letters = self.kafka.group.dead_letters.len();
        auto_replay.state == AutoReplayState::Idle
            && !backlog.provisional
            && backlog.messages == dead_letters as i64
            && !self.has_scheduled_tasks()
            && self.unresolved().is_empty()
    }

    fn run_until(&mut self, goal: &str, is_reached: fn(&Self) -> bool) {
        let deadline = now() + RECOVERY_TIMEOUT;
        while !is_reached(self) {
            assert!(
                now() < deadline,
                "termination: timed out before {goal}; unresolved: {:?}",
                self.unresolved()
            );
            self.run_for(1000);
        }
    }

    fn remove_consumer(&mut self, duration: Millis) {
        self.kafka.group.set_empty(true);
        self.schedule(duration, |world| world.kafka.group.set_empty(false));
    }

    fn suspend(&mut self, duration: Millis) {
        self.api.queues.edit(GROUP, |spec| spec.suspend = true);
        self.outages.forbid_retries(duration);
        self.schedule(duration, |world| {
            world.api.queues.edit(GROUP, |spec| spec.suspend = false)
        });
    }
}
