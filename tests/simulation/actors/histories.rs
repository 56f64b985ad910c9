//! Long histories of one queue, without faults. After each event, every view of the queue must
//! equal a model that follows the three rules of docs/design/messages.md. There are no allowances.

mod cases;
mod events;
mod originals;
mod packs;
mod pauses;
mod searches;
mod views;

use super::consumer::Consumer;
use super::oracle::{CLOCK_MARGIN, Facts};
use super::{Actors, ConsumerGroups, Kind, ShareGroups};
use crate::applications::framework::Framework;
use crate::kafka::share_group::DeadLetter;
use crate::kafka::{DEAD_LETTERS, GROUP, Kafka, SOURCE};
use crate::rng::Rng;
use crate::world::World;
use crate::{run_generated, simulate_seeds};
use bytes::Bytes;
use redrive::api::QueueKind;
use std::ops::Range;

const PARTITIONS: usize = 2;
const EVENTS: usize = 70;
const DEFAULT_SEEDS: Range<u64> = 0..24;

#[test]
fn generated_histories_of_a_consumer_group() {
    run_generated(DEFAULT_SEEDS, generate::<ConsumerGroups>);
}

#[test]
fn generated_histories_of_a_share_group() {
    run_generated(DEFAULT_SEEDS, generate::<ShareGroups>);
}

/// The seeds of `make test`, which follow the default ones.
#[test]
fn a_few_generated_histories() {
    for kind in ["consumer_group", "share_group"] {
        let test = format!("actors::histories::generated_histories_of_a_{kind}");
        simulate_seeds(&test, &(DEFAULT_SEEDS.end..DEFAULT_SEEDS.end + 2));
    }
}

fn generate<K: Kind>(rng: Rng) -> World<Actors<K>> {
    let mut history = History::<K>::start(rng, Facts::default());
    for _ in 0..EVENTS {
        history.add_random_event();
        history.check();
    }
    history.finish()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ExpectedState {
    Pending,
    Unconfirmed,
    Sent,
    Dismissed,
}

/// What the consumer does when it receives a message again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NextDelivery {
    Succeeds,
    Fails,
}

struct ExpectedMessage {
    value: Bytes,
    state: ExpectedState,
    /// The dead letters that no send or dismissal has closed for good, oldest first. The message
    /// expires with the last.
    dead_letters: Vec<DeadLetter>,
    /// The partition and offset of the dead letter whose dismissal was undone last.
    reopened: Option<(i32, i64)>,
}

struct History<K> {
    world: World<Actors<K>>,
    messages: Vec<ExpectedMessage>,
}

impl<K: Kind> History<K> {
    fn start(rng: Rng, facts: Facts) -> Self {
        Self::start_with(Framework::Spring, rng, facts)
    }

    /// The framework applies only to a consumer group.
    fn start_with(framework: Framework, mut rng: Rng, facts: Facts) -> Self {
        let mut kafka = Kafka::new(1, rng.fork());
        kafka.create_topic(SOURCE, PARTITIONS);
        let consumer = match K::KIND {
            QueueKind::ShareGroupDLQ => Consumer::deploy_share(&mut kafka, true, true),
            QueueKind::ConsumerGroupDLQ => {
                let consumer = Consumer::deploy_application(framework, &mut kafka, rng.fork());
                kafka.create_topic(DEAD_LETTERS, PARTITIONS);
                consumer
            }
        };

        let mut world = Actors::new(consumer, facts).into_world(kafka, rng);
        world.operators.config.resync_seconds = 60;
        world.produce_message(None, false);
        world.create_queue(GROUP, DEAD_LETTERS);
        world.run_for(CLOCK_MARGIN);
        Self {
            world,
            messages: Vec::new(),
        }
    }

    fn add_random_event(&mut self) {
        let partition = self.world.rng.index(PARTITIONS);
        let delivery = self.world.rng.pick(&[
            NextDelivery::Succeeds,
            NextDelivery::Succeeds,
            NextDelivery::Fails,
        ]);
        let can_copy = self.world.workload.consumer.keeps_headers();
        let pending = self.pick(ExpectedState::Pending);
        let dismissed = self.pick(ExpectedState::Dismissed);

        match (self.world.rng.index(20), pending, dismissed) {
            (0..6, ..) => {
                let fresh = self.fail(partition);
                self.rewind_over(fresh, delivery);
            }
            (6..9, Some(id), _) if can_copy => self.copy(id, partition),
            (9, Some(id), _) if can_copy && self.messages[id].dead_letters.len() == 1 => {
                self.correct(id, partition)
            }
            (10..13, Some(id), _) => self.send(id, delivery),
            (13, Some(id), _) => self.dismiss(id),
            (14, _, Some(id)) => self.reopen(id),
            // The first partition keeps its dead letters, so they outlive later ones, and their
            // evidence piles up.
            (15..17, ..) if can_copy => self.delete_dead_letters(1),
            (17, ..) => self.restart_operator(),
            _ => _ = self.fail(partition),
        }
    }

    fn pick(&mut self, state: ExpectedState) -> Option<usize> {
        let ids: Vec<_> = self.in_state(state).map(|(id, _)| id).collect();
        (!ids.is_empty()).then(|| self.world.rng.pick(&ids))
    }

    fn in_state(&self, state: ExpectedState) -> impl Iterator<Item = (usize, &ExpectedMessage)> {
        let messages = self.messages.iter().enumerate();
        messages
            .filter(move |(_, message)| message.state == state && !message.dead_letters.is_empty())
    }

    fn finish(mut self) -> World<Actors<K>> {
        self.replay_automatically();
        self.world
    }

    /// Automatic replay must deliver exactly the pending messages, except for reopened ones.
    fn replay_automatically(&mut self) {
        let due = self
            .in_state(ExpectedState::Pending)
            .filter(|(id, message)| message.reopened != Some(self.latest(*id).location));
        let due: Vec<_> = due.map(|(id, _)| id).collect();
        let mut expected = self.processed();
        for id in due {
            expected.push(self.messages[id].value.clone());
            self.messages[id].state = ExpectedState::Sent;
        }
        expected.sort();

        self.world.fix_consumer();
        self.world.workload.facts.is_automatic = true;
        self.world.start_replaying();
        self.world.run_for(CLOCK_MARGIN);
        self.world.wait_until("automatic replay is done", |world| {
            world.is_policy_idle() && world.is_quiet()
        });
        assert_eq!(self.processed(), expected, "automatic replay");
        self.check();
    }

    /// Returns the values that the consumer has processed, sorted.
    fn processed(&self) -> Vec<Bytes> {
        let kafka = &self.world.kafka;
        let mut values: Vec<_> = kafka
            .processed
            .iter()
            .filter_map(|(at, _)| kafka.record_at(*at).value.clone())
            .collect();
        values.sort();
        values
    }
}
