//! A history of ShareGroupDLQs, in rounds: some deeds and faults, then rest, in which all has to be as declared.

mod invariants;
mod other_clients;
mod permissions;
mod round;
mod user;

use self::permissions::Ownership;
use self::round::Round;
use super::rng::Dice;
use super::faults::{Fault, Faults};
use super::kafka::configs::Resource;
use super::kafka::{DEAD_LETTERS, GROUP, Kafka, SOURCE};
use super::operators::Operators;
use super::system::{Millis, now, tell};
use super::world::{Plot, World};
use kafka_protocol::messages::ApiKey::{self, *};
use kube::ResourceExt;
use redrive::api::{Condition, CreatePolicy, ShareGroupDLQ, conditions};
use redrive::kafka::config::AUTO_CREATE;
use std::ops::Range;
use std::time::Duration;

/// Only the first has a consumer.
const GROUPS: [&str; 2] = [GROUP, "shipping"];
const TOPICS: [&str; 2] = [DEAD_LETTERS, "dlq.shipping"];
/// The operator's default.
const RESYNC: Millis = 60_000;
/// What a look at Kafka may take, with a call that times out.
const LOOK: Millis = 15_000;
/// After the last deed or fault. What is mended for one object, another sees a resync later.
const RESTS_WITHIN: Millis = 4 * RESYNC;

#[derive(Default)]
pub struct Queues {
    round: Round,
    ownership: Ownership,
    /// When the user or others last did something.
    disturbed_at: Millis,
    /// When the operator last changed Kafka.
    changed_at: Millis,
}

impl Queues {
    /// With no object yet.
    pub fn world(mut dice: Dice) -> World<Self> {
        let mut kafka = Kafka::new(dice.pick(&[1, 1, 2, 3]), dice.fork());
        kafka.create_topic(SOURCE, 1);
        kafka.broker_configs.insert(AUTO_CREATE.into(), dice.one_in(2).to_string());
        tell(format!("brokers: {}, with {:?}", kafka.brokers.len(), kafka.broker_configs));
        let operators = Operators::new(Duration::from_millis(RESYNC.unsigned_abs()), |context, shutdown| {
            Box::pin(redrive::controllers::share_group_dlq::controller::run(context, shutdown))
        });
        World::new(Self::default(), kafka, operators, dice)
    }
}

impl Plot for Queues {
    const TEST: &str = "simulation::every_history_of_queues_ends_as_declared";
    const SEEDS: Range<u64> = 0..160;
    const ENDS: &[&str] = &[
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
        ("the user acts in that moment", |world, _| world.user_acts()),
        ("others act in that moment", |world, _| world.others_act()),
    ];
    const WRITES: &[ApiKey] = &[CreateTopics, CreatePartitions, DeleteTopics, IncrementalAlterConfigs, Produce];
    const IDLE_TICK: Millis = 1000;

    fn live(dice: Dice) -> World<Self> {
        let mut world = Self::world(dice);
        if world.dice.one_in(3) {
            world.make_topic(DEAD_LETTERS);
        }
        world.step();
        (0..world.dice.within(2..6)).for_each(|_| world.live_round());
        world
    }

    fn check_step(world: &mut World<Self>) {
        for object in std::mem::take(&mut world.api.queues.written) {
            let ready = ready(&object);
            tell(format!("{} says {}: {}", object.name_any(), ready.reason, ready.message));
            world.plot.round.versions.push(object);
        }
        for change in std::mem::take(&mut world.kafka.changes) {
            world.plot.changed_at = now();
            world.check_change(&change);
        }
    }
}

impl World<Queues> {
    fn live_round(&mut self) {
        self.plot.round = Round::begin(&self.api, &self.kafka);
        self.faults = Faults::new(self.dice.pick(&[0, 1, 2, 4]), self.dice.pick(&[2, 4]), 0);
        // Deeds come close together, at any time between two resyncs.
        let (first, spread) = (self.dice.within(0..RESYNC), self.dice.pick(&[500, 3000, 15_000]));
        for _ in 0..self.dice.within(1..7) {
            let after = first + self.dice.within(0..spread);
            let deed = if self.dice.one_in(4) { Self::others_act } else { Self::user_acts };
            self.later(after, deed);
        }
        while self.has_plans() || now() < self.calm_since().max(self.plot.changed_at) + RESYNC + LOOK {
            self.step();
            assert!(
                self.plot.changed_at < self.calm_since() + RESTS_WITHIN,
                "Kafka comes to rest: it is still changed"
            );
        }
        self.settle_ownership();
        self.check_rest();
    }

    fn calm_since(&self) -> Millis {
        self.plot.disturbed_at.max(self.faults.over_at)
    }

    fn may_create(&self, object: &ShareGroupDLQ) -> bool {
        match object.spec.topic.create {
            CreatePolicy::FollowBroker => self.kafka.config(Resource::Broker, "", AUTO_CREATE) == Some("true"),
            policy => policy == CreatePolicy::Always,
        }
    }
}

fn topic_of(object: &ShareGroupDLQ) -> String {
    object.spec.topic.name.clone().unwrap_or_else(|| format!("dlq.{}", object.spec.group_id))
}

fn ready(object: &ShareGroupDLQ) -> &Condition {
    conditions::find(object.conditions(), conditions::READY).expect("every status has Ready")
}

fn is_deleted(object: &ShareGroupDLQ) -> bool {
    object.metadata.deletion_timestamp.is_some()
}

/// Whether `rival` has the better claim to the group of `object`.
fn beats(rival: &ShareGroupDLQ, object: &ShareGroupDLQ) -> bool {
    let age = |of: &ShareGroupDLQ| (of.creation_timestamp(), of.uid());
    rival.spec.group_id == object.spec.group_id && !is_deleted(rival) && age(rival) < age(object)
}
