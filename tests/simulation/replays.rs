//! The replay workload: a user replays the dead letters of a small cluster while faults are injected.

mod faults;
mod invariants;
mod oracle;
mod user;

use self::invariants::Invariants;
use self::user::User;
use super::api_server::{NAMESPACE, kafka_spec, time};
use super::faults::{Fault, FaultPlan};
use super::kafka::share_group::ConsumerBehavior::{Accepts, AcceptsLate, Hangs, Random, Rejects, Releases};
use super::kafka::{ARCHIVE, CLUSTER, DEAD_LETTERS, GROUP, Kafka, LEDGER, SOURCE};
use super::operators::Operators;
use super::rng::Rng;
use super::system::{self, Millis, now, trace};
use super::world::{TICK, Workload, World};
use kafka_protocol::messages::ApiKey::{self, AddPartitionsToTxn, EndTxn, InitProducerId, Produce};
use redrive::controllers::context::Context;
use redrive::kafka::config::CLEANUP;
use redrive::kafka::topic_id_text;
use redrive::runtime::Shutdown;
use serde_json::json;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// A run continues for this long after all replays have finished, to check that nothing more is sent.
const COOLDOWN: Millis = 2000;
/// Every replay must finish within this time after the last fault.
const COMPLETION_TIMEOUT: Millis = 180_000;

pub struct Replays {
    user: User,
    invariants: Invariants,
}

impl Replays {
    /// Builds a world that has dead letters but no replay yet.
    pub fn world(mut rng: Rng) -> World<Self> {
        let workload = Self { user: User::new(&mut rng), invariants: Invariants::default() };
        // The refresh interval is a day, because no ShareGroupDLQ controller runs to refresh the connections.
        let operators = Operators::new(Duration::from_secs(86_400), |context, shutdown| {
            Box::pin(run_controller(context, shutdown))
        });
        let mut world = World::new(workload, build_cluster(&mut rng), operators, rng);
        world.publish_queue();
        world
    }
}

impl Workload for Replays {
    const TEST_NAME: &str = "simulation::replay_invariants_hold";
    const DEFAULT_SEEDS: Range<u64> = 0..1000;
    const EXPECTED_OUTCOMES: &[&str] = &[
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
    const WRITE_APIS: &[ApiKey] = &[InitProducerId, AddPartitionsToTxn, Produce, EndTxn];
    const IDLE_TICK: Millis = TICK;

    fn run(mut rng: Rng) -> World<Self> {
        let faults = FaultPlan::new(rng.within(2..8), rng.pick(&[4, 8, 16]), rng.pick(&[0, 6, 12, 12]));
        let mut world = Self::world(rng);
        world.faults = faults;
        world.begin_replays();
        world.run_until_finished();
        world.workload.invariants.check_end(&world.kafka, world.api.replays.objects.values());
        world
    }

    fn check_step(world: &mut World<Self>) {
        if world.has_operator_without_watch() {
            world.workload.invariants.postpone_stops();
        }
        for replay in std::mem::take(&mut world.api.replays.written) {
            world.read_status(&replay);
            world.workload.invariants.check_status(&world.kafka, &replay);
        }
    }
}

impl World<Replays> {
    fn has_operator_without_watch(&self) -> bool {
        self.api.replays.active_watches() < self.operators.active_count()
    }

    fn run_until_finished(&mut self) {
        let mut last_activity = now();
        while now() < last_activity + COOLDOWN {
            self.step();
            let unfinished = &self.workload.user.unfinished;
            let is_delayed = self.network.due().any(|due| due > now() + COOLDOWN / 2);
            if is_delayed || self.has_operator_without_watch() || self.has_scheduled_tasks() || !unfinished.is_empty() {
                last_activity = now();
            }
            assert!(
                now() < self.faults.all_ended_at + COMPLETION_TIMEOUT,
                "termination: {unfinished:?} did not finish"
            );
        }
    }

    /// Writes the ShareGroupDLQ as its controller would after a reconcile.
    fn publish_queue(&mut self) {
        let kafka = &self.kafka;
        let first_ledger = kafka.deleted.iter().find(|topic| topic.name == LEDGER).unwrap_or(&kafka.topics[LEDGER]);
        let source = topic_id_text(kafka.topics[SOURCE].id);
        let since = time(kafka.topics[SOURCE].created);
        let other_until = kafka.was_recreated(SOURCE).then_some(&since);
        let ready =
            json!({"type": "Ready", "status": "True", "reason": "Ready", "message": "", "lastTransitionTime": time(0)});
        let status = json!({
            "conditions": [ready],
            "broker": {"clusterId": CLUSTER, "ledgerTopicId": topic_id_text(first_ledger.id)},
            "topic": {"name": DEAD_LETTERS},
            "sources": [{"topic": SOURCE, "id": source, "since": since, "otherUntil": other_until}],
        });
        let spec = json!({"groupId": GROUP, "kafka": kafka_spec()});
        let dlq = json!({"metadata": {"name": GROUP, "namespace": NAMESPACE}, "spec": spec, "status": status});
        self.api.unlisted_queue = Some(dlq.to_string().into());
    }
}

async fn run_controller(context: Arc<Context>, shutdown: Shutdown) {
    let spec = serde_json::from_value(kafka_spec()).expect("spec.kafka");
    context.connections.resolve(&context.client, NAMESPACE, &spec).await.expect("no Secret is needed");
    redrive::controllers::replay::controller::run(context, shutdown).await;
}

/// Builds a cluster with a few dead letters, and a consumer that may have been fixed since it rejected them.
fn build_cluster(rng: &mut Rng) -> Kafka {
    let mut kafka = Kafka::new(rng.pick(&[1, 1, 2, 2, 3]), rng.fork());
    for topic in [SOURCE, DEAD_LETTERS, ARCHIVE, LEDGER] {
        kafka.create_topic(topic, rng.pick(&[1, 1, 2]));
    }
    let read_committed = rng.one_in(2);
    let copy_records = rng.one_in(2);
    kafka.configure_topic(LEDGER, CLEANUP, "compact");
    kafka.enable_dead_letters(read_committed, copy_records);
    kafka.group.duplicates_dead_letters = rng.one_in(5);
    for _ in 0..rng.within(1..7) {
        kafka.produce();
    }
    for _ in 0..3 {
        system::advance(3000);
        kafka.advance(now());
        kafka.events.drain(..).for_each(trace);
    }
    let group = &mut kafka.group;
    group.behavior =
        if rng.one_in(2) { Accepts } else { rng.pick(&[AcceptsLate, Random, Random, Rejects, Releases, Hangs]) };
    trace(format!(
        "brokers: {}; consumer behavior: {:?}; read_committed: {}; embedded payloads: {}",
        kafka.brokers.len(),
        group.behavior,
        read_committed,
        copy_records
    ));
    kafka
}
