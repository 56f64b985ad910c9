//! A history of replays: a cluster with dead letters, a user who replays them, and what goes wrong meanwhile.

mod faults;
mod invariants;
mod oracle;
mod user;

use self::invariants::Invariants;
use self::user::User;
use super::api_server::{NAMESPACE, time, way_to_kafka};
use super::rng::Dice;
use super::faults::{Fault, Faults};
use super::kafka::share_group::Temper::{Accepts, Dawdles, Fickle, Hangs, Rejects, Releases};
use super::kafka::{ARCHIVE, CLUSTER, DEAD_LETTERS, GROUP, Kafka, LEDGER, SOURCE};
use super::operators::Operators;
use super::system::{self, Millis, now, tell};
use super::world::{Plot, TICK, World};
use kafka_protocol::messages::ApiKey::{self, AddPartitionsToTxn, EndTxn, InitProducerId, Produce};
use redrive::controllers::context::Context;
use redrive::kafka::config::CLEANUP;
use redrive::kafka::topic_id_text;
use redrive::runtime::Shutdown;
use serde_json::json;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// A history goes on for so long after all has ended: nothing may be sent then.
const AFTERMATH: Millis = 2000;
/// After the last fault.
const ENDS_WITHIN: Millis = 180_000;

pub struct Replays {
    user: User,
    invariants: Invariants,
}

impl Replays {
    /// With no replay yet.
    pub fn world(mut dice: Dice) -> World<Self> {
        let plot = Self { user: User::new(&mut dice), invariants: Invariants::default() };
        // No controller of ShareGroupDLQs keeps the connections fresh.
        let operators =
            Operators::new(Duration::from_secs(86_400), |context, shutdown| Box::pin(control(context, shutdown)));
        let mut world = World::new(plot, cluster(&mut dice), operators, dice);
        world.describe_queue();
        world
    }
}

impl Plot for Replays {
    const TEST: &str = "simulation::every_history_keeps_the_invariants";
    const SEEDS: Range<u64> = 0..1000;
    const ENDS: &[&str] = &[
        "AllSettled",
        "SentWithoutCheck",
        "Dismissed",
        "Cancelled",
        "MessagesReturned",
        "Interrupted",
        "SelectionChanged",
        "TargetChanged",
        "LedgerLost",
    ];
    const FAULTS: &[Fault<Self>] = faults::ALL;
    const WRITES: &[ApiKey] = &[InitProducerId, AddPartitionsToTxn, Produce, EndTxn];
    const IDLE_TICK: Millis = TICK;

    fn live(mut dice: Dice) -> World<Self> {
        let faults = Faults::new(dice.within(2..8), dice.pick(&[4, 8, 16]), dice.pick(&[0, 6, 12, 12]));
        let mut world = Self::world(dice);
        world.faults = faults;
        world.begin_replays();
        world.await_ends();
        world.plot.invariants.check_end(&world.kafka, world.api.replays.objects.values());
        world
    }

    fn check_step(world: &mut World<Self>) {
        if world.has_deaf_operator() {
            world.plot.invariants.put_off_silences();
        }
        for replay in std::mem::take(&mut world.api.replays.written) {
            world.read_status(&replay);
            world.plot.invariants.check_status(&world.kafka, &replay);
        }
    }
}

impl World<Replays> {
    fn has_deaf_operator(&self) -> bool {
        self.api.replays.listeners() < self.operators.at_work()
    }

    fn await_ends(&mut self) {
        let mut last_work = now();
        while now() < last_work + AFTERMATH {
            self.step();
            let (open, is_delayed) =
                (&self.plot.user.waits_for, self.network.due().any(|due| due > now() + AFTERMATH / 2));
            if is_delayed || self.has_deaf_operator() || self.has_plans() || !open.is_empty() {
                last_work = now();
            }
            assert!(now() < self.faults.over_at + ENDS_WITHIN, "every replay ends: {open:?} does not");
        }
    }

    /// Writes the ShareGroupDLQ as its controller would after a look at Kafka.
    fn describe_queue(&mut self) {
        let kafka = &self.kafka;
        let first_ledger = kafka.deleted.iter().find(|topic| topic.name == LEDGER).unwrap_or(&kafka.topics[LEDGER]);
        let (source, since) = (topic_id_text(kafka.topics[SOURCE].id), time(kafka.topics[SOURCE].created));
        let other_until = kafka.was_made_anew(SOURCE).then_some(&since);
        let ready =
            json!({"type": "Ready", "status": "True", "reason": "Ready", "message": "", "lastTransitionTime": time(0)});
        let status = json!({
            "conditions": [ready],
            "broker": {"clusterId": CLUSTER, "ledgerTopicId": topic_id_text(first_ledger.id)},
            "topic": {"name": DEAD_LETTERS},
            "sources": [{"topic": SOURCE, "id": source, "since": since, "otherUntil": other_until}],
        });
        let spec = json!({"groupId": GROUP, "kafka": way_to_kafka()});
        let dlq = json!({"metadata": {"name": GROUP, "namespace": NAMESPACE}, "spec": spec, "status": status});
        self.api.given_queue = Some(dlq.to_string().into());
    }
}

async fn control(context: Arc<Context>, shutdown: Shutdown) {
    let way = serde_json::from_value(way_to_kafka()).expect("spec.kafka");
    context.connections.resolve(&context.client, NAMESPACE, &way).await.expect("no Secret is needed");
    redrive::controllers::replay::controller::run(context, shutdown).await;
}

/// With a few dead letters, and a consumer that may have been mended since.
fn cluster(dice: &mut Dice) -> Kafka {
    let mut kafka = Kafka::new(dice.pick(&[1, 1, 2, 2, 3]), dice.fork());
    for topic in [SOURCE, DEAD_LETTERS, ARCHIVE, LEDGER] {
        kafka.create_topic(topic, dice.pick(&[1, 1, 2]));
    }
    let (reads_committed, copies) = (dice.one_in(2), dice.one_in(2));
    kafka.configure_topic(LEDGER, CLEANUP, "compact");
    kafka.keep_dead_letters(reads_committed, copies);
    kafka.group.doubles_letters = dice.one_in(5);
    (0..dice.within(1..7)).for_each(|_| kafka.produce());
    for _ in 0..3 {
        system::advance(3000);
        kafka.advance(now());
        kafka.news.drain(..).for_each(tell);
    }
    let group = &mut kafka.group;
    group.temper =
        if dice.one_in(2) { Accepts } else { dice.pick(&[Dawdles, Fickle, Fickle, Rejects, Releases, Hangs]) };
    tell(format!(
        "brokers: {}; the consumer from now on: {:?}; read_committed: {}; dead letters hold copies: {}",
        kafka.brokers.len(),
        group.temper,
        reads_committed,
        copies
    ));
    kafka
}
