//! Packing and expiry, on a broker that compacts the ledger.

mod neighbors;

use super::cost::empty_queue;
use super::helpers::{gate, replay_spec};
use super::index::resolve;
use crate::compat::dashboard::Dashboard;
use crate::compat::plugin::{Session, current_plugin};
use crate::query::run_query;
use crate::queue::World;
use crate::support::packing::{PACK_AT_ONCE, delete_all_records};
use crate::support::proxy::{
    ADD_PARTITIONS_TO_TXN, END_TXN, INIT_PRODUCER_ID, LIST_OFFSETS, PRODUCE, Side,
};
use crate::support::{Backfill, Operator, Scenario, accept, base64, forged_dead_letter, until};
use redrive::api::dlq_query::{ActivityQuestion, MessageQuestion, MessagesQuestion};
use redrive::kafka::TopicId;
use redrive::kafka::admin::Admin;
use redrive::kafka::settings::Settings;
use redrive::ledger::{ActionKind, Follower, History, Ledger, LedgerError, ReplayIndex};
use redrive_core::backlog::Backlogs;
use redrive_core::packing::{Installation, Neighbor, Packer, PackingError, PackingOutcome};
use redrive_core::queue::Queue;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A queue without an operator, whose ledger the test packs and reads itself.
struct PackedQueue {
    scenario: Scenario,
    queue: Queue,
    ledger: Ledger,
    dlq_id: TopicId,
}

/// An installation without DLQReplays or other queues.
struct OnlyQueue;

impl Installation for OnlyQueue {
    fn has_replay(&self, _: &str) -> bool {
        false
    }

    fn dead_letter_topics(&self) -> BTreeSet<TopicId> {
        BTreeSet::new()
    }

    fn neighbors(&self, _: &BTreeSet<String>) -> Vec<Neighbor> {
        Vec::new()
    }
}

impl PackedQueue {
    async fn start(name: &str) -> (Self, Backfill) {
        let (scenario, backfill) = automatic_queue(name).await;
        scenario.operator.terminate();
        scenario.operator.until_exited().await;
        let queue = resolve(&scenario).await;
        let packed = Self {
            ledger: Ledger::find(&queue.admin, &scenario.ledger())
                .await
                .unwrap()
                .unwrap(),
            dlq_id: scenario.kafka.topic_id(&scenario.dead_letter_topic()).await,
            queue,
            scenario,
        };
        (packed, backfill)
    }

    fn proxied(&self) -> Settings {
        Settings::plaintext(self.scenario.kafka.proxied())
    }

    /// A transaction's entries become readable only a moment after its commit.
    async fn until_stable(&self) {
        self.queue.read_ledger(Some(&self.ledger)).await.unwrap();
    }

    async fn pack(&self) {
        self.until_stable().await;
        let outcome = self.pack_with(self.queue.settings.clone()).await;
        assert_eq!(outcome.unwrap(), PackingOutcome::Done);
    }

    async fn pack_with(&self, settings: Settings) -> Result<PackingOutcome, PackingError> {
        let queue = Queue {
            settings,
            ..self.queue.clone()
        };
        let follower = queue
            .services()
            .ledgers
            .follower(&queue.settings, &queue.admin);
        follower.poll(&self.ledger).await?;
        let packer = Packer {
            queue: &queue,
            dlq_id: self.dlq_id,
            installation: &OnlyQueue,
            backlogs: &Backlogs::new(&self.ledger.topic),
            ended_by: i64::MAX,
            waits_for_neighbors: true,
        };
        Box::pin(packer.run(|| false)).await
    }

    fn follower(&self) -> Follower {
        let follower = Follower::new(&self.proxied(), &Admin::connect(&self.proxied()));
        follower.serve(self.dlq_id);
        follower
    }

    async fn read(&self, follower: &Follower) -> Arc<History> {
        let snapshot = follower.read(&self.ledger).await.unwrap();
        snapshot.history(self.dlq_id).await.unwrap()
    }

    /// Asserts that each dead letter was sent by a run of its own, and that all runs are in packs.
    async fn assert_packed(&self, history: &History, dead_letters: &[i64]) {
        let replays = history.replays().await.unwrap();
        let index = ReplayIndex::new(history, self.dlq_id, &self.queue.group, None);
        let index = index.load_retained().await.unwrap();
        for offset in dead_letters {
            let action = index.of_dead_letter(0, *offset);
            assert_eq!(
                action.map(|action| action.kind),
                Some(ActionKind::Sent),
                "{offset}"
            );
        }
        assert_eq!(
            (replays.iter().count(), history.unpacked_runs()),
            (dead_letters.len(), 0)
        );
    }
}

async fn automatic_queue(name: &str) -> (Scenario, Backfill) {
    let (scenario, mut backfill) = empty_queue(name).await;
    backfill.is_automatic = true;
    (scenario, backfill)
}

/// Writes a dead letter of the group with a copy of this source record.
async fn fail(scenario: &Scenario, group: &str, offset: i64) {
    let value = json!({"order": "v".repeat(88)}).to_string();
    let copy = json!({"key": base64("0"), "value": base64(&value)});
    let record = forged_dead_letter(group, &scenario.name, 0, offset, copy);
    let request = json!({"topic": format!("dlq.{group}"), "records": [record]});
    scenario.clients.request("produce", request).await;
}

async fn until_unconfirmed(world: &World, queue: &str, count: usize) {
    let backlog = async || json!(world.get(queue).await)["status"]["backlog"].take();
    until("the unconfirmed messages", backlog, |backlog| {
        backlog["notReplayed"] == count
            && backlog["unconfirmed"] == count
            && backlog["provisional"] != true
    })
    .await;
}

#[tokio::test]
async fn paused_reader_gets_the_pack_of_the_entries_that_it_missed() {
    let (packed, mut backfill) = PackedQueue::start("packs-paused").await;
    let sent = backfill.add_replays("packs-paused", 5, 1).await;

    // The third response has the stable end, up to which the reader is about to fetch.
    let end = gate(LIST_OFFSETS, 3, Side::Response, &[&packed.ledger.topic]);
    let end = packed.scenario.kafka.proxy.hold(end);
    let follower = packed.follower();
    let (history, ()) = tokio::join!(packed.read(&follower), async {
        end.reached().await;
        packed.pack().await;
        packed.scenario.compact_ledger().await;
        end.release();
    });
    packed.assert_packed(&history, &sent).await;
}

#[tokio::test]
async fn evicted_run_whose_entries_are_gone_is_read_from_its_pack() {
    let (packed, mut backfill) = PackedQueue::start("packs-evicted").await;
    backfill.add_replays("packs-evicted", 200, 1).await;
    delete_all_records(packed.scenario.kafka, "dlq.packs-evicted").await;
    let follower = packed.follower();
    let stale = packed.read(&follower).await;
    assert!(
        stale
            .unpacked_replays()
            .all(|run| run.start().name != "past-1")
    );

    packed.pack().await;
    packed.scenario.compact_ledger().await;
    assert!(matches!(
        stale.named("past-1").await,
        Err(LedgerError::EntryMissing)
    ));

    let fresh = packed.read(&follower).await;
    assert_eq!(fresh.named("past-1").await.unwrap().len(), 1);
    let snapshot = follower.read(&packed.ledger).await.unwrap();
    assert!(!snapshot.has_unrecorded_loss(packed.dlq_id));
}

#[tokio::test]
async fn packer_that_dies_or_freezes_at_any_write_loses_no_run() {
    let (packed, mut backfill) = PackedQueue::start("packs-fenced").await;
    let id = format!("{}.pack", packed.dlq_id);
    let mut requests = vec![(INIT_PRODUCER_ID, 1)];
    for nth in [1, 2] {
        requests.extend([ADD_PARTITIONS_TO_TXN, PRODUCE, END_TXN].map(|api| (api, nth)));
    }

    let mut sent = Vec::new();
    for (api, nth) in requests {
        for (side, wakes) in [
            (Side::Request, true),
            (Side::Request, false),
            (Side::Response, true),
            (Side::Response, false),
        ] {
            sent.extend(backfill.add_replays("packs-fenced", 1, 1).await);
            packed.until_stable().await;
            let held = packed
                .scenario
                .kafka
                .proxy
                .hold(gate(api, nth, side, &[&id]));
            let mut first = Box::pin(packed.pack_with(packed.proxied()));
            tokio::select! {
                result = &mut first => panic!("the packer was not held: {result:?}"),
                () = held.reached() => {}
            }
            let first = wakes.then_some(first);

            // The successor's pack has the same number as the one that is held, and one more run.
            sent.extend(backfill.add_replays("packs-fenced", 1, 1).await);
            packed
                .pack_with(packed.queue.settings.clone())
                .await
                .unwrap();
            held.release();
            if let Some(first) = first {
                let result = first.await;
                assert!(
                    matches!(result, Ok(_) | Err(PackingError::Send(_))),
                    "{result:?}"
                );
            }
        }
    }

    packed.pack().await;
    packed.scenario.compact_ledger().await;
    packed
        .assert_packed(&*packed.read(&packed.follower()).await, &sent)
        .await;
}

async fn answers(scenario: &Scenario) -> Value {
    let all = json!({"selection": {"includeReplayed": true}});
    json!([
        run_query::<MessageQuestion>(scenario, json!({"partition": 0, "offset": 0})).await,
        run_query::<MessagesQuestion>(scenario, all).await.messages,
        run_query::<ActivityQuestion>(scenario, json!({})).await,
    ])
}

#[tokio::test]
async fn record_that_returns_after_packing_keeps_its_origin_and_attempts() {
    let name = "packs-return";
    let (mut scenario, mut backfill) = automatic_queue(name).await;
    backfill.add_replays(name, 3, 1).await;
    let before = answers(&scenario).await;

    scenario.restart_with(&PACK_AT_ONCE).await;
    scenario.operator.until_packed().await;
    assert_eq!(answers(&scenario).await, before);
    scenario.compact_ledger().await;
    scenario.restart_with(&[]).await;
    assert_eq!(answers(&scenario).await, before);

    // The first run wrote offset 3 for offset 0, which now has a duplicate dead letter too.
    scenario.restart_with(&[]).await;
    let records = [0, 3].map(|offset| forged_dead_letter(name, name, 0, offset, json!({})));
    let request = json!({"topic": scenario.dead_letter_topic(), "records": records});
    scenario.clients.request("produce", request).await;
    scenario.until_open(name, 1).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("again", replay_spec(json!({})))
        .await;
    assert_eq!(scenario.until_finished("again").await.0, "AllSettled");

    let source = scenario.clients.read(name, "read_committed").await;
    assert_eq!(source.len(), 7);
    let origin = source[6].header("redrive.origin").unwrap();
    assert!(origin.starts_with("packs-return-0@0/"), "{origin}");
    assert_eq!(source[6].header("redrive.attempt").unwrap(), "2");
}

#[tokio::test]
async fn stalled_packing_is_reported_until_it_recovers() {
    let name = "packs-stalled";
    let (mut scenario, mut backfill) = automatic_queue(name).await;
    backfill.add_replays(name, 20, 1).await;
    let ledger = scenario.ledger();
    let limit = |bytes: &str| json!({"resource": "TOPIC", "name": ledger, "set": {"max.message.bytes": bytes}});
    scenario.clients.request("alterConfigs", limit("500")).await;
    scenario.restart_with(&PACK_AT_ONCE).await;

    let metrics = async || scenario.operator.get("/metrics").await.unwrap();
    let gauge = format!(
        r#"redrive_ledger_packing_stalled{{queue_namespace="{name}",namespace="{name}",name="{name}"}}"#
    );
    until("the stall", metrics, |text| {
        text.contains(&format!("{gauge} 1"))
    })
    .await;
    let events = async || scenario.events("PackingFailed").await.concat();
    until("its cause", events, |note| note.contains(&ledger)).await;

    scenario
        .clients
        .request("alterConfigs", limit("1000000"))
        .await;
    scenario.operator.until_packed().await;
    until("the recovery", metrics, |text| {
        text.contains(&format!("{gauge} 0"))
    })
    .await;
}

/// Declares a second group's queue, with a failure on the record that the first group's only run
/// has sent again.
async fn add_neighbor(scenario: &Scenario, world: &World) -> String {
    let group = format!("{}-second", scenario.name);
    let offset = json!({"group": group, "topic": scenario.name, "partition": 0, "offset": 2});
    scenario.clients.request("alterShareOffsets", offset).await;
    world
        .apply(
            &group,
            &scenario.kafka.proxied(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;

    // A later dead letter is known to come from this topic even after its record is gone.
    let since = async || {
        Some(
            world
                .get(&group)
                .await
                .status?
                .sources
                .first()?
                .since
                .0
                .as_second(),
        )
    };
    until("the source's ID to be known", since, |since| {
        since.is_some_and(|since| since + 11 < jiff::Timestamp::now().as_second())
    })
    .await;
    fail(scenario, &group, 0).await;
    until_unconfirmed(world, &group, 1).await;
    group
}

#[tokio::test]
async fn pack_expires_once_nothing_depends_on_it_and_late_failures_are_unconfirmed() {
    let name = "packs-expiry";
    let (mut scenario, mut backfill) = automatic_queue(name).await;
    backfill.add_replays(name, 1, 1).await;
    let world = World {
        client: scenario.dlqs().into_client(),
        namespace: name.into(),
    };
    let neighbor = add_neighbor(&scenario, &world).await;
    scenario.restart_with(&PACK_AT_ONCE).await;
    scenario.operator.until_packed().await;

    delete_all_records(scenario.kafka, &scenario.dead_letter_topic()).await;
    scenario
        .operator
        .until_logged("Kafka still has records")
        .await;
    delete_all_records(scenario.kafka, name).await;
    scenario.compact_ledger().await;
    scenario.restart_with(&PACK_AT_ONCE).await;
    scenario.operator.until_logged("may depend on it").await;
    assert_doubted(name, &neighbor, json!("Replayed")).await;

    delete_all_records(scenario.kafka, &format!("dlq.{neighbor}")).await;
    scenario.operator.until_logged("expired packs").await;
    scenario.compact_ledger().await;
    scenario.restart_with(&[]).await;
    for group in [name, &neighbor] {
        fail(&scenario, group, 0).await;
        until_unconfirmed(&world, group, 1).await;
    }

    let mut session = Session::new(current_plugin(), name);
    for run in ["{queue}-auto-1", "{queue}-auto-cg-1"] {
        let error = String::from_utf8(session.run(&format!("cancel {run}")).await.stderr).unwrap();
        assert!(error.contains("log packs-expiry"), "{error}");
    }
    let log = String::from_utf8(session.run("log {queue}").await.stdout).unwrap();
    let page = Dashboard::local(name)
        .await
        .page(&format!("/activity/ledger?queue={name}"))
        .await;
    for text in [log, page] {
        assert!(
            text.contains("no longer listed: 1 automatic run of"),
            "{text}"
        );
    }
    assert_eq!(
        session.run_json("log {queue}").await.1["expiredRuns"][0]["sent"],
        1
    );
}

#[tokio::test]
async fn doubt_of_another_installation_survives_expiry() {
    let name = "packs-installations";
    let (mut scenario, mut backfill) = automatic_queue(name).await;
    backfill.add_replays(name, 1, 1).await;
    let world = World::new("packs-installations-other").await;
    let arguments = ["--ledger-topic", &scenario.ledger()];
    let other = Operator::start(&world.namespace, &arguments).await;
    let neighbor = add_neighbor(&scenario, &world).await;

    for topic in [name, &scenario.dead_letter_topic()] {
        delete_all_records(scenario.kafka, topic).await;
    }
    scenario.restart_with(&PACK_AT_ONCE).await;
    scenario.operator.until_logged("expired packs").await;
    scenario.compact_ledger().await;
    assert_doubted(&world.namespace, &neighbor, Value::Null).await;

    other.terminate();
    other.until_exited().await;
    let _other = Operator::start(&world.namespace, &arguments).await;
    assert_doubted(&world.namespace, &neighbor, Value::Null).await;
}

/// Asserts that the queue's first message is unconfirmed, with this known cause of a redelivery.
async fn assert_doubted(namespace: &str, queue: &str, cause: Value) {
    let mut session = Session::new(current_plugin(), namespace);
    let (output, answer) = session.run_json(&format!("message {queue} 0@0")).await;
    assert_eq!(answer["message"]["state"], "Uncertain", "{output:?}");
    assert_eq!(answer["message"]["redelivery"], cause);
}
