//! The ShareGroupDLQ workload. Each round applies some actions and faults, waits for steady state,
//! and then checks that Kafka matches the specs.

mod invariants;
mod other_clients;
mod permissions;
mod round;
mod user;

use self::permissions::Ownership;
use self::round::Round;
use super::faults::{Fault, FaultPlan};
use super::kafka::configs::Resource;
use super::kafka::{DEAD_LETTERS, GROUP, Kafka, SOURCE};
use super::operators::Operators;
use super::rng::Rng;
use super::system::{Millis, now, trace};
use super::world::{Workload, World};
use kafka_protocol::messages::ApiKey::{self, *};
use kube::ResourceExt;
use redrive::api::{Condition, CreatePolicy, ShareGroupDLQ, conditions};
use redrive::kafka::config::AUTO_CREATE;
use std::ops::Range;
use std::time::Duration;

/// Only the first group has a consumer.
const GROUPS: [&str; 2] = [GROUP, "shipping"];
const TOPICS: [&str; 2] = [DEAD_LETTERS, "dlq.shipping"];
/// The operator's default resync interval.
const RESYNC: Millis = 60_000;
/// How long a reconcile can take, including one request that times out.
const MAX_RECONCILE_TIME: Millis = 15_000;
/// How long after the last action or fault the operator may still change Kafka. It spans several
/// resyncs because an object sees a repair made for another object only at its next resync.
const QUIESCENCE_TIMEOUT: Millis = 4 * RESYNC;

#[derive(Default)]
pub struct Queues {
    round: Round,
    ownership: Ownership,
    /// When the user or another Kafka client last acted.
    last_action_at: Millis,
    /// How often other Kafka clients have acted.
    client_actions: usize,
    /// When the operator last changed Kafka.
    last_change_at: Millis,
}

impl Queues {
    /// Builds a world that has no ShareGroupDLQ yet.
    pub fn world(mut rng: Rng) -> World<Self> {
        let mut kafka = Kafka::new(rng.pick(&[1, 1, 2, 3]), rng.fork());
        kafka.create_topic(SOURCE, 1);
        kafka
            .broker_configs
            .insert(AUTO_CREATE.into(), rng.one_in(2).to_string());
        trace(format!(
            "brokers: {}, with {:?}",
            kafka.brokers.len(),
            kafka.broker_configs
        ));
        let operators = Operators::new(
            Duration::from_millis(RESYNC.unsigned_abs()),
            |context, shutdown| Box::pin(redrive::controllers::queue::run(context, shutdown)),
        );
        World::new(Self::default(), kafka, operators, rng)
    }
}

impl Workload for Queues {
    const TEST_NAME: &str = "queue_invariants_hold";
    const DEFAULT_SEEDS: Range<u64> = 0..160;
    const EXPECTED_OUTCOMES: &[&str] = &[
        "Ready",
        "Removed",
        "ResourceConflict",
        "Suspended",
        "AdoptionNotAllowed",
        "NotEnabledForGroups",
        "TopicMissing",
        "PartitionDecreaseNotSupported",
    ];
    const FAULTS: &[Fault<Self>] = &[
        ("the user acts concurrently", |world, _| {
            world.run_user_action()
        }),
        ("another client acts concurrently", |world, _| {
            world.run_client_action()
        }),
    ];
    const REPLAYS: bool = false;
    const WRITE_APIS: &[ApiKey] = &[
        CreateTopics,
        CreatePartitions,
        DeleteTopics,
        IncrementalAlterConfigs,
        Produce,
    ];
    const IDLE_TICK: Millis = 1000;

    fn run(rng: Rng) -> World<Self> {
        let mut world = Self::world(rng);
        if world.rng.one_in(3) {
            world.create_external_topic(DEAD_LETTERS);
        }
        world.step();
        for _ in 0..world.rng.within(2..6) {
            world.run_round();
        }
        world
    }

    fn check_step(world: &mut World<Self>) {
        for object in std::mem::take(&mut world.api.queues.written) {
            let ready = ready(&object);
            trace(format!(
                "{} reports {}: {}",
                object.name_any(),
                ready.reason,
                ready.message
            ));
            world.workload.round.versions.push(object);
        }
        for change in std::mem::take(&mut world.kafka.changes) {
            world.workload.last_change_at = now();
            world.check_change(&change);
        }
    }
}

impl World<Queues> {
    fn run_round(&mut self) {
        self.workload.round = Round::begin(&self.api, &self.kafka);
        self.faults = FaultPlan::new(self.rng.pick(&[0, 1, 2, 4]), self.rng.pick(&[2, 4]), 0);
        // The actions of a round are close together, and start at any point in the resync interval.
        let start = self.rng.within(0..RESYNC);
        let spread = self.rng.pick(&[500, 3000, 15_000]);
        for _ in 0..self.rng.within(1..7) {
            let delay = start + self.rng.within(0..spread);
            let action = if self.rng.one_in(4) {
                Self::run_client_action
            } else {
                Self::run_user_action
            };
            self.schedule(delay, action);
        }
        while self.has_scheduled_tasks()
            || now()
                < self
                    .last_action_or_fault()
                    .max(self.workload.last_change_at)
                    + RESYNC
                    + MAX_RECONCILE_TIME
        {
            self.step();
            assert!(
                self.workload.last_change_at < self.last_action_or_fault() + QUIESCENCE_TIMEOUT,
                "quiescence: the operator is still changing Kafka"
            );
        }
        self.save_ownership();
        self.check_steady_state();
    }

    fn last_action_or_fault(&self) -> Millis {
        self.workload.last_action_at.max(self.faults.all_ended_at)
    }

    fn may_create(&self, object: &ShareGroupDLQ) -> bool {
        match object.spec.topic.create {
            CreatePolicy::FollowBroker => {
                self.kafka.config(Resource::Broker, "", AUTO_CREATE) == Some("true")
            }
            policy => policy == CreatePolicy::Always,
        }
    }
}

fn topic_of(object: &ShareGroupDLQ) -> String {
    object
        .spec
        .topic
        .name
        .clone()
        .unwrap_or_else(|| format!("dlq.{}", object.spec.group_id))
}

fn ready(object: &ShareGroupDLQ) -> &Condition {
    conditions::find(object.conditions(), conditions::READY).expect("every status has Ready")
}

fn is_deleted(object: &ShareGroupDLQ) -> bool {
    object.metadata.deletion_timestamp.is_some()
}

/// Returns whether `other` wins a conflict with `object` over their group.
fn wins_conflict(other: &ShareGroupDLQ, object: &ShareGroupDLQ) -> bool {
    let age = |queue: &ShareGroupDLQ| (queue.creation_timestamp(), queue.uid());
    other.spec.group_id == object.spec.group_id && !is_deleted(other) && age(other) < age(object)
}
