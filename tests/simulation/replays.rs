//! The replay workload: a user replays the dead letters of a small cluster while faults are
//! injected.

mod cluster;
mod edits;
mod faults;
mod invariants;
mod message_invariants;
mod messages;
mod open_count;
pub mod oracle;
mod user;

use self::cluster::EarlierSend;
use self::invariants::Invariants;
use self::messages::Messages;
use self::open_count::OpenCount;
use self::user::User;
use super::api_server::{NAMESPACE, kafka_spec, time};
use super::faults::outages::OffsetReset;
use super::faults::{Fault, FaultPlan};
use super::kafka::share_group::RecordPosition;
use super::kafka::{CLUSTER, DEAD_LETTERS, GROUP, LEDGER, SOURCE};
use super::operators::Operators;
use super::rng::Rng;
use super::system::{Millis, now};
use super::world::{TICK, Workload, World};
use kafka_protocol::messages::ApiKey::{self, AddPartitionsToTxn, EndTxn, InitProducerId, Produce};
use redrive::controllers::context::Context;
use redrive::kafka::topic_id_text;
use serde_json::json;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// A run continues for this long after all replays have finished, to check that nothing more is
/// sent.
const COOLDOWN: Millis = 2000;
/// Every replay must finish within this time after the last fault.
const COMPLETION_TIMEOUT: Millis = 180_000;

pub struct Replays {
    user: User,
    invariants: Invariants,
    open_count: OpenCount,
    earlier: Vec<EarlierSend>,
    /// The reset that skipped each record.
    resets: BTreeMap<RecordPosition, OffsetReset>,
}

impl Replays {
    /// Builds a world that has dead letters but no replay yet.
    pub fn world(mut rng: Rng) -> World<Self> {
        let (kafka, earlier) = cluster::build(&mut rng);
        let workload = Self {
            user: User::new(&mut rng),
            invariants: Invariants::default(),
            open_count: OpenCount::default(),
            earlier,
            resets: BTreeMap::new(),
        };
        // The refresh interval is a day, because no ShareGroupDLQ controller runs to refresh the
        // connections.
        let operators = Operators::new(Duration::from_secs(86_400), |context, shutdown| {
            Box::pin(run_controller(context, shutdown))
        });
        let mut world = World::new(workload, kafka, operators, rng);
        world.publish_queue();
        world
    }
}

impl Workload for Replays {
    const TEST_NAME: &str = "replay_invariants_hold";
    const DEFAULT_SEEDS: Range<u64> = 0..1000;
    const EXPECTED_OUTCOMES: &[&str] = &[
        "AllSettled",
        "WithinTolerance",
        "SentWithoutCheck",
        "Dismissed",
        "Cancelled",
        "MessagesReturned",
        "Interrupted",
        "SelectionChanged",
        "TargetChanged",
        "LedgerLost",
        "Unconfirmed",
        "a returned message was resent",
        "a message was left uncertain",
        "a record arrived after its recovery",
        "a recovery found a record",
        "a rule was applied",
        "a new value was sent",
        "an unconfirmed message was resent",
        "the other group's open count included a replayed record",
    ];
    const FAULTS: &[Fault<Self>] = faults::ALL;
    const WRITE_APIS: &[ApiKey] = &[InitProducerId, AddPartitionsToTxn, Produce, EndTxn];
    const IDLE_TICK: Millis = TICK;

    fn run(mut rng: Rng) -> World<Self> {
        let faults = FaultPlan::new(
            rng.within(2..8),
            rng.pick(&[4, 8, 16]),
            rng.pick(&[0, 6, 12, 12]),
        );
        let mut world = Self::world(rng);
        world.faults = faults;
        world.begin_replays();
        world.run_until_finished();
        world.run_until_quiet();
        world
            .workload
            .invariants
            .check_end(&world.kafka, world.api.replays.objects.values());
        let messages = Messages::new(&world.kafka, GROUP, &world.workload.earlier);
        message_invariants::check_no_duplicates(&messages, &world.workload.user);
        message_invariants::check_origin_order(&messages);
        edits::check_edits_are_applied(&messages);
        edits::check_no_original_after_edit(&messages);
        world
    }

    fn check_step(world: &mut World<Self>) {
        if world.has_operator_without_watch() {
            world.workload.invariants.postpone_stops();
        }
        for replay in std::mem::take(&mut world.api.replays.written) {
            world.read_status(&replay);
            let unseen_skips = world.unseen_skips();
            world
                .workload
                .invariants
                .check_status(&world.kafka, &replay, &unseen_skips);
            if world.rng.one_in(6) {
                world.begin_open_count();
            }
        }
        world.finish_open_count();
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
            if is_delayed
                || self.has_operator_without_watch()
                || self.has_scheduled_tasks()
                || !unfinished.is_empty()
            {
                last_activity = now();
            }
            assert!(
                now() < self.faults.all_ended_at + COMPLETION_TIMEOUT,
                "termination: {unfinished:?} did not finish"
            );
        }
    }

    /// Gives the watches time to record what was lost, and checks the final open count.
    fn run_until_quiet(&mut self) {
        let deadline = now().max(self.faults.all_ended_at) + COMPLETION_TIMEOUT;
        self.faults = FaultPlan::default();
        self.workload.user.stop_replaying();
        loop {
            let messages = Messages::new(&self.kafka, GROUP, &self.workload.earlier);
            let lost = message_invariants::silently_lost(
                &messages,
                &self.api.replays.objects,
                &self.workload.user,
                &self.unseen_skips(),
            );
            // A deposed leader can still overwrite a final status, which the leader then restores.
            if lost.is_empty()
                && self.is_open_count_checked()
                && self.workload.user.unfinished.is_empty()
            {
                return;
            }
            assert!(
                now() < deadline || lost.is_empty(),
                "no silent loss: dead letters {lost:?} count as sent"
            );
            assert!(
                now() < deadline,
                "termination: the open count or a replay did not finish"
            );
            if open_count::is_ledger_stable(&self.kafka) {
                self.begin_open_count();
            }
            self.step();
        }
    }

    /// Writes the ShareGroupDLQ as its controller would after a reconcile.
    fn publish_queue(&mut self) {
        let kafka = &self.kafka;
        let first_ledger = kafka
            .deleted
            .iter()
            .find(|topic| topic.name == LEDGER)
            .unwrap_or(&kafka.topics[LEDGER]);
        let source = topic_id_text(kafka.topics[SOURCE].id);
        let since = time(kafka.topics[SOURCE].created);
        let other_until = kafka.was_recreated(SOURCE).then_some(&since);
        let ready = json!({"type": "Ready", "status": "True", "reason": "Ready", "message": "", "lastTransitionTime": time(0)});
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

async fn run_controller(context: Arc<Context>, shutdown: CancellationToken) {
    let spec = serde_json::from_value(kafka_spec()).expect("spec.kafka");
    context
        .connections
        .resolve(&context.client, NAMESPACE, &spec)
        .await
        .expect("no Secret is needed");
    redrive::controllers::replay::controller::run(context, shutdown).await;
}
