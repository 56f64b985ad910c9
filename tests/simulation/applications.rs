//! The consumer group workload. An application writes its own dead letters, and a user replays them
//! through a ConsumerGroupDLQ.

pub mod consumer;
mod faults;
pub mod framework;
mod invariants;
mod user;

use self::consumer::{Behavior, ConsumerApp};
use self::framework::Framework::*;
use self::invariants::Report;
use super::api_server::kafka_spec;
use super::faults::{Fault, FaultPlan};
use super::kafka::{DEAD_LETTERS, GROUP, Kafka};
use super::operators::{Operators, all_controllers};
use super::rng::Rng;
use super::system::{self, Millis, now, trace};
use super::world::{Workload, World};
use crate::support::apply::merge_patch;
use kafka_protocol::messages::ApiKey::{
    self, AddPartitionsToTxn, EndTxn, InitProducerId, OffsetFetch, Produce,
};
use redrive::api::ConsumerGroupDLQ;
use redrive::api::outcome::Reason;
use serde_json::json;
use std::ops::Range;
use std::time::Duration;

/// A header of every message. A replay must keep it, although it starts like Spring's headers.
const OWN_HEADER: &str = "kafka_tenant";
const RESYNC: Millis = 60_000;
/// Whatever the workload waits for must happen within this time after the last fault.
const TIMEOUT: Millis = 240_000;

pub struct Applications {
    application: ConsumerApp,
    reports: Vec<Report>,
}

impl Applications {
    /// Builds a world in which a few messages have failed, and no operator has run yet.
    fn world(mut rng: Rng) -> World<Self> {
        let mut kafka = Kafka::new(rng.pick(&[1, 1, 2]), rng.fork());
        let frameworks = [
            Spring,
            SpringRetryTopics,
            SpringRetryTopics,
            SmallRye,
            Connect,
            ConnectWithoutHeaders,
            Streams,
        ];
        let application = ConsumerApp::deploy(rng.pick(&frameworks), &mut kafka, rng.fork());
        let spec =
            json!({"kafka": kafka_spec(), "groupId": GROUP, "topic": {"name": DEAD_LETTERS}});
        let spec = serde_json::from_value(merge_patch(&spec, application.framework.spec()))
            .expect("a spec");
        let operators = Operators::new(Duration::from_millis(RESYNC as u64), all_controllers);
        let mut world = World::new(
            Self {
                application,
                reports: Vec::new(),
            },
            kafka,
            operators,
            rng,
        );
        (0..world.rng.within(1..7)).for_each(|_| world.produce());
        // Connect and Streams give a dead letter the timestamp of its message, which can be much
        // older.
        system::advance(world.rng.pick(&[0, 3_600_000]));
        while !world.workload.application.is_idle(&world.kafka) {
            system::advance(200);
            world.workload.application.advance(&mut world.kafka);
        }
        if world.rng.one_in(4) {
            world.delete_originals();
        }
        world
            .api
            .consumer_queues
            .create(ConsumerGroupDLQ::new(GROUP, spec), GROUP);
        world
    }
}

impl Workload for Applications {
    const TEST_NAME: &str = "consumer_group_invariants_hold";
    const DEFAULT_SEEDS: Range<u64> = 0..32;
    const EXPECTED_OUTCOMES: &[&str] = &[
        "AllSettled",
        "WithinTolerance",
        "MessagesReturned",
        "NoneSettled",
        "a record arrived after its recovery",
        "a returned message was resent",
    ];
    const FAULTS: &[Fault<Self>] = faults::ALL;
    /// OffsetFetch is included so that faults also strike while a step settles.
    const WRITE_APIS: &[ApiKey] = &[
        InitProducerId,
        AddPartitionsToTxn,
        Produce,
        EndTxn,
        OffsetFetch,
    ];
    const IDLE_TICK: Millis = 500;

    fn run(rng: Rng) -> World<Self> {
        let mut world = Self::world(rng);
        world.await_open_count(RESYNC / 2);
        world.faults = FaultPlan::new(
            world.rng.pick(&[0, 6, 9, 12]),
            world.rng.pick(&[4, 8, 16]),
            world.rng.pick(&[6, 12]),
        );
        if world.rng.one_in(4) {
            world.crash_at_next_batch();
        }
        for _ in 0..world.rng.within(1..4) {
            let behaviors = [
                Behavior::Accepts,
                Behavior::AcceptsSlowly,
                Behavior::Fails,
                Behavior::Flaky,
                Behavior::Flaky,
            ];
            let behavior = world.rng.pick(&behaviors);
            world.set_behavior(behavior);
            if world.rng.one_in(6) {
                world.block_consumer(20_000);
            }
            world.replay_with_random_spec();
            let pause = world.rng.pick(&[0, 0, 8000]);
            world.run_for(pause);
        }
        world.end_faults();
        world.check_open_count();
        world.set_behavior(Behavior::Accepts);
        let reason = world.replay(json!({"strategy": "AllAtOnce"}));
        assert!(
            matches!(reason, Reason::AllSettled | Reason::NothingSelected),
            "recovery: the last replay is {reason}"
        );
        if reason == Reason::AllSettled {
            world.check_open_count();
        }
        world
    }

    fn check_step(world: &mut World<Self>) {
        world.workload.application.advance(&mut world.kafka);
        for replay in std::mem::take(&mut world.api.replays.written) {
            world.record_status(&replay);
        }
        for queue in std::mem::take(&mut world.api.consumer_queues.written) {
            let status = queue.status.expect("the status was just written");
            let reasons: Vec<_> = status
                .conditions
                .iter()
                .map(|condition| &condition.reason)
                .collect();
            let open = status
                .backlog
                .as_ref()
                .and_then(|backlog| backlog.not_replayed);
            trace(format!(
                "the queue reports {reasons:?} and {open:?} open messages"
            ));
        }
    }
}

impl World<Applications> {
    fn produce(&mut self) {
        // A message that was once resent by hand still has some of the framework's headers.
        let mut headers = vec![OWN_HEADER];
        if let Some(leftover) = self.workload.application.framework.exception_header()
            && self.rng.one_in(3)
        {
            headers.push(leftover);
        }
        self.kafka.produce_with_headers(&headers);
    }

    fn set_behavior(&mut self, behavior: Behavior) {
        trace(format!("the application's behavior is {behavior:?}"));
        self.workload.application.behavior = behavior;
    }

    fn end_faults(&mut self) {
        let ended_at = std::mem::take(&mut self.faults).all_ended_at;
        self.run_for(ended_at - now());
        self.operators
            .all
            .iter_mut()
            .for_each(|operator| operator.skew = 0);
    }

    /// Waits for a resync first, because an outdated count can be right by chance.
    fn check_open_count(&mut self) {
        self.wait_until("the application is idle", |world| {
            !world.has_scheduled_tasks() && world.workload.application.is_idle(&world.kafka)
        });
        self.check_history();
        self.run_for(RESYNC + 5000);
        self.await_open_count(TIMEOUT);
        self.check_history();
    }

    fn await_open_count(&mut self, timeout: Millis) {
        let deadline = now() + timeout;
        loop {
            let status = self.api.consumer_queues.objects[GROUP].status.as_ref();
            let backlog = status
                .and_then(|status| status.backlog.as_ref())
                .filter(|backlog| !backlog.provisional);
            let counted = backlog.and_then(|backlog| backlog.not_replayed);
            let open = self.open_messages();
            let allowed = open.len()..=open.len() + self.untraceable_count();
            if counted.is_some_and(|counted| allowed.contains(&(counted as usize))) {
                return;
            }
            assert!(
                now() < deadline,
                "accurate open count: dead letters {open:?} are open, but the status has \
                 {counted:?}"
            );
            self.run_for(1000);
        }
    }

    fn wait_until(&mut self, goal: &str, is_reached: impl Fn(&Self) -> bool) {
        let start = now();
        while !is_reached(self) {
            assert!(
                now() < start.max(self.faults.all_ended_at) + TIMEOUT,
                "termination: timed out before {goal}"
            );
            self.step();
        }
    }
}
