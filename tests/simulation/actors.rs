//! The workload in which Redrive is not alone. A few messages fail, a user or automatic replay
//! sends them again, and other actors interfere. The invariants are judged by what the consumer
//! processed.

mod cast;
pub mod consumer;
mod dismissal;
mod histories;
mod invariants;
mod listing;
mod oracle;
mod oracle_tests;
mod regressions;
mod replay_topic;
mod user;

use self::cast::{Actor, Moment};
use self::consumer::Consumer;
use self::oracle::{Facts, Oracle};
use super::applications::framework::Framework;
use super::faults::{Fault, FaultPlan};
use super::kafka::{DEAD_LETTERS, GROUP, Kafka, SOURCE};
use super::operators::{Operators, all_controllers};
use super::rng::Rng;
use super::system::{self, Millis, now, trace};
use super::world::{Workload, World};
use kafka_protocol::messages::ApiKey::{self, AddPartitionsToTxn, EndTxn, InitProducerId, Produce};
use redrive::api::{QueueKind, ReplayTopic};
use redrive::kafka::config::CLEANUP;
use std::marker::PhantomData;
use std::ops::Range;
use std::time::Duration;

const RESYNC: Millis = 5000;
/// An operator without faults has seen any state that lasts this long.
const NOTICE_TIME: Millis = RESYNC + 2500;
/// Whatever the workload waits for must happen within this time after the last fault.
const TIMEOUT: Millis = 90_000;

/// A kind of queue. Each has its own test and seeds.
pub trait Kind: 'static {
    const KIND: QueueKind;
    const TEST_NAME: &str;
}

pub struct ShareGroups;
pub struct ConsumerGroups;

impl Kind for ShareGroups {
    const KIND: QueueKind = QueueKind::ShareGroupDLQ;
    const TEST_NAME: &str = "share_group_actor_invariants_hold";
}

impl Kind for ConsumerGroups {
    const KIND: QueueKind = QueueKind::ConsumerGroupDLQ;
    const TEST_NAME: &str = "consumer_group_actor_invariants_hold";
}

pub struct Actors<K> {
    consumer: Consumer,
    cast: Vec<(Actor, Moment)>,
    facts: Facts,
    replay_topic: Option<ReplayTopic>,
    /// Whether the user has turned automatic replay on yet.
    has_policy: bool,
    /// The last number that was used in a value or a UID.
    serial: u32,
    kind: PhantomData<K>,
}

impl<K: Kind> Actors<K> {
    fn world(mut rng: Rng) -> World<Self> {
        let mut kafka = Kafka::new(1, rng.fork());
        kafka.create_topic(SOURCE, rng.pick(&[1, 1, 1, 2]));
        let mut consumer = Consumer::deploy(K::KIND, &mut kafka, &mut rng);
        let is_automatic = consumer.has_coordinates() && !rng.one_in(3);
        let replay_topic = replay_topic::deploy(&consumer, &mut kafka, &mut rng);
        let cast = cast::choose(&consumer, replay_topic.is_some(), &mut rng);
        trace(format!(
            "automatic replay: {is_automatic}; actors: {cast:?}"
        ));
        let is_compacted = cast.iter().any(|(actor, _)| *actor == Actor::Update);
        // Once compaction has removed an original, nothing relates its dead letters.
        if consumer.framework() == Some(Framework::SearchedCopy) && !is_compacted {
            consumer.application().duplicates_dead_letters = true;
        }
        let diverts_failures = cast
            .iter()
            .any(|(actor, _)| matches!(actor, Actor::Skip | Actor::SecondTopic));
        let facts = Facts {
            is_automatic,
            is_compacted,
            diverts_failures,
            ..Facts::default()
        };
        Self {
            cast,
            replay_topic,
            ..Self::new(consumer, facts)
        }
        .into_world(kafka, rng)
    }

    fn new(consumer: Consumer, facts: Facts) -> Self {
        Self {
            consumer,
            cast: Vec::new(),
            facts,
            replay_topic: None,
            has_policy: false,
            serial: 0,
            kind: PhantomData,
        }
    }

    fn into_world(self, mut kafka: Kafka, rng: Rng) -> World<Self> {
        if self.facts.is_compacted {
            kafka.configure_topic(SOURCE, CLEANUP, "compact");
        }
        let mut operators = Operators::new(Duration::from_millis(RESYNC as u64), all_controllers);
        operators.config.resync_seconds = (RESYNC / 1000) as u32;
        operators.config.ledger_partitions = 1;
        operators.config.pack_seconds = 10;
        let mut world = World::new(self, kafka, operators, rng);
        world.network.latency = world.rng.pick(&[10, 30, 30]);
        world
    }
}

impl<K: Kind> Workload for Actors<K> {
    const TEST_NAME: &str = K::TEST_NAME;
    const DEFAULT_SEEDS: Range<u64> = 0..66;
    const EXPECTED_OUTCOMES: &[&str] = &[
        "Migration",
        "Script",
        "Rewind",
        "Skip",
        "SecondTopic",
        "Hang",
        "Lag",
        "Update",
        "Restore",
        "LedgerLoss",
        "Reroute",
        "Dismiss",
        "every message was processed",
        "a message stayed open",
        "a returned message was resent",
        "a message was reopened",
        "a record arrived after its recovery",
        "a message went through the replay topic",
    ];
    const FAULTS: &[Fault<Self>] = &[];
    const COVERS_ALL_FAULTS: bool = false;
    const WRITE_APIS: &[ApiKey] = &[InitProducerId, AddPartitionsToTxn, Produce, EndTxn];
    const IDLE_TICK: Millis = 250;

    fn run(rng: Rng) -> World<Self> {
        let mut world = Self::world(rng);
        world.begin_incident();
        if !world.rng.one_in(4) {
            world.fix_consumer();
        }
        if !world.rng.one_in(4) {
            world.subscribe();
        }
        world.act(Moment::BeforeReplay);
        world.plan_faults();
        world.start_replaying();
        world.wait_until("the first send", |world| {
            !world.kafka.messages().is_empty() || world.has_tried()
        });
        world.act(Moment::DuringReplay);
        world.wait_until("the end of the first replay", World::has_tried);
        world.act(Moment::AfterReplay);
        world.end_faults();
        world.subscribe();
        world.reopen();
        world.drain();
        if !world.workload.cast.is_empty() && world.rng.one_in(8) {
            world.fail_later_message();
            world.drain();
        }
        world.check_end();
        world
    }

    fn check_step(world: &mut World<Self>) {
        world.workload.consumer.advance(&mut world.kafka);
        world.workload.facts.had_faults |= world.faults.any_injected();
        world.workload.facts.has_leader_changed = world.operators.term > 1;
        // A clock that stayed an hour behind would postpone every attempt by that hour.
        if now() > world.faults.all_ended_at + NOTICE_TIME {
            world
                .operators
                .all
                .iter_mut()
                .for_each(|operator| operator.skew = 0);
        }
        world.read_statuses();
    }
}

impl<K: Kind> World<Actors<K>> {
    fn oracle(&self) -> Oracle<'_> {
        Oracle::new(
            &self.kafka,
            &self.workload.consumer,
            &self.workload.facts,
            &self.outages,
        )
    }

    fn next_serial(&mut self) -> u32 {
        self.workload.serial += 1;
        self.workload.serial
    }

    /// The queue is declared either before the failures, or soon enough after them that they are
    /// not history.
    fn begin_incident(&mut self) {
        let is_adopted = self
            .workload
            .cast
            .iter()
            .any(|(_, moment)| *moment == Moment::BeforeQueue)
            || self.rng.one_in(2);
        if is_adopted {
            self.produce_failures();
            self.consume_without_operator();
            self.act(Moment::BeforeQueue);
            system::advance(self.rng.pick(&[15_000, 600_000]));
            self.workload.facts.declared_at = now();
            self.create_queue(GROUP, DEAD_LETTERS);
        } else {
            self.create_queue(GROUP, DEAD_LETTERS);
            self.run_for(2000);
            self.produce_failures();
        }
        self.wait_until("the first count", |world| {
            world.is_quiet() && world.is_counted()
        });
    }

    /// Produces up to three failing messages among healthy ones. Neighbors share their key or their
    /// timestamp, but never both.
    fn produce_failures(&mut self) {
        let key = (!self.workload.facts.is_compacted && self.rng.one_in(3)).then_some("key");
        let interval = if key.is_some() {
            5
        } else {
            self.rng.pick(&[0, 5])
        };
        let mut failures = vec![false; 4];
        for _ in 0..self.rng.pick(&[1, 2, 2, 3]) {
            failures.insert(1 + self.rng.index(failures.len()), true);
        }
        for fails in failures {
            system::advance(interval);
            self.produce_message(key, fails);
        }
    }

    /// Whatever happened before, a queue must still deliver a message that fails afterward.
    fn fail_later_message(&mut self) {
        self.run_for(oracle::CLOCK_MARGIN);
        self.produce_message(None, true);
        self.wait_until("the later failure", |world| {
            world.workload.consumer.is_idle(&world.kafka)
        });
    }

    fn consume_without_operator(&mut self) {
        while !self.workload.consumer.is_idle(&self.kafka) {
            system::advance(200);
            self.kafka.advance(now());
            self.workload.consumer.advance(&mut self.kafka);
            self.kafka.events.drain(..).for_each(trace);
        }
    }

    /// Most runs have no faults, except for those with a reset, which only a fault can hide.
    fn plan_faults(&mut self) {
        let has_reset = self
            .workload
            .cast
            .iter()
            .any(|(actor, _)| *actor == Actor::Skip);
        let counts = if has_reset {
            [0, 1, 2, 2, 3, 4]
        } else {
            [0, 0, 0, 0, 1, 2]
        };
        self.faults = FaultPlan::new(self.rng.pick(&counts), 8, 4);
        if self.rng.one_in(6) {
            self.crash_at_next_batch();
        }
    }

    fn end_faults(&mut self) {
        self.workload.facts.had_faults |= self.faults.any_injected();
        let ended_at = std::mem::take(&mut self.faults).all_ended_at;
        self.run_for(ended_at - now());
    }

    fn wait_until(&mut self, goal: &str, is_reached: impl Fn(&Self) -> bool) {
        assert!(
            self.reaches(is_reached),
            "termination: timed out before {goal}"
        );
    }

    /// Returns false after a timeout. A wrong send is reported first, because it is often the
    /// cause.
    fn reaches(&mut self, is_reached: impl Fn(&Self) -> bool) -> bool {
        let start = now();
        while !is_reached(self) {
            if now() > start.max(self.faults.all_ended_at) + TIMEOUT {
                self.oracle().check_sends();
                return false;
            }
            self.step();
        }
        true
    }
}
