//! What other installations and tenants can do to a queue's packs.

use super::{PackedQueue, add_neighbor, assert_doubted, automatic_queue};
use crate::plugin::user::{User, assert_contains, contains_phrase};
use crate::queue::World;
use crate::replay::helpers::{gate, replay_spec};
use crate::support::packing::{PACK_AT_ONCE, delete_all_records};
use crate::support::proxy::{PRODUCE, Side};
use crate::support::{Operator, Scenario, accept, message, reason, resync_often, until};
use kube::api::{Patch, PatchParams};
use redrive::ledger::{Claim, LedgerEntry};
use serde_json::{Value, json};

const OTHER_PREFIX: &str = "--transactional-id-prefix=moved.";

/// Declares the scenario's queue in another installation on the same ledger.
async fn second_installation(scenario: &Scenario, arguments: &[&str]) -> (World, Operator) {
    let world = World::new(&format!("{}-moved", scenario.name)).await;
    let ledger = scenario.ledger();
    let arguments = [&["--ledger-topic", &ledger, OTHER_PREFIX], arguments].concat();
    let operator = Operator::start(&world.namespace, &arguments).await;
    let spec = json!({"topic": {"adopt": true}});
    let servers = scenario.kafka.proxied();
    world.apply(&scenario.name, &servers, spec).await;
    (world, operator)
}

#[tokio::test]
async fn installation_with_another_prefix_packs_nothing() {
    let name = "packs-prefix";
    let (mut packed, mut backfill) = PackedQueue::start(name).await;
    let claim = LedgerEntry::Claim(Claim {
        operator: "first".into(),
        installation: "first".into(),
        term: 0,
        at: 0,
        transactional_id_prefix: None,
    });
    let admin = &packed.queue.admin;
    let written = packed.ledger.append(admin, packed.dlq_id, &claim, 0);
    written.await.unwrap();
    let sent = backfill.add_replays(name, 5, 1).await;

    let (_world, other) = second_installation(&packed.scenario, &PACK_AT_ONCE).await;
    other.until_logged("would not fence them").await;
    assert_eq!(packed.read(&packed.follower()).await.pack_count(), 0);

    let namespace = &packed.scenario.namespace;
    packed.scenario.operator = Operator::start(namespace, &PACK_AT_ONCE).await;
    packed.scenario.operator.until_packed().await;
    packed.scenario.compact_ledger().await;
    let history = packed.read(&packed.follower()).await;
    packed.assert_packed(&history, &sent).await;
    assert!(!other.log().contains("packed finished"));
}

#[tokio::test]
async fn two_prefixes_that_claim_a_new_queue_together_send_once() {
    let name = "packs-claims";
    let (scenario, mut backfill) = automatic_queue(name).await;
    backfill.add_failures(name, 5).await;
    scenario.start_consumer(accept()).await;
    let (world, _other) = second_installation(&scenario, &[]).await;
    world.reaches(name, "Ready").await;

    // The second installation has found no claim, and its own is on its way.
    let producer = format!("moved.{}", scenario.ledger());
    let claim = gate(PRODUCE, 1, Side::Request, &[&producer]);
    let claim = scenario.kafka.proxy.hold_with_retries(claim);
    let replays = kube::Api::namespaced(world.client.clone(), &world.namespace);
    let spec = json!({"dlqRef": {"name": name}, "action": "Replay"});
    let late = redrive::api::DLQReplay::new("late", serde_json::from_value(spec).unwrap());
    replays.create(&Default::default(), &late).await.unwrap();
    claim.reached().await;

    let slow = replay_spec(json!({"messagesPerSecond": 1}));
    scenario.create_replay("first", slow).await;
    scenario.until_sent("first", 1).await;
    claim.release();
    let status = async || {
        replays
            .get("late")
            .await
            .unwrap()
            .status
            .unwrap_or_default()
    };
    let rejected = until("the rejection", status, |status| {
        message(status).contains("would not fence them")
    })
    .await;
    assert_ne!(reason(&rejected), "KafkaUnreachable");
    assert_eq!(scenario.until_finished("first").await.0, "AllSettled");
    assert_eq!(
        scenario.clients.read(name, "read_uncommitted").await.len(),
        10
    );
}

#[tokio::test]
async fn running_replay_of_another_installation_is_no_orphan() {
    let name = "packs-foreign";
    let (scenario, mut backfill) = automatic_queue(name).await;
    backfill.add_failures(name, 1).await;
    let (world, other) = second_installation(&scenario, &[]).await;
    world.reaches(name, "Ready").await;

    scenario
        .create_replay("first", replay_spec(json!({})))
        .await;
    other
        .until_logged("another installation may still watch")
        .await;
    scenario.start_consumer(accept()).await;
    assert_eq!(scenario.until_finished("first").await.0, "AllSettled");
    assert!(!other.log().contains("no longer does"));
}

#[tokio::test]
async fn neighbor_without_its_secret_delays_expiry_only_for_a_while() {
    let name = "packs-secret";
    let (mut scenario, mut backfill) = automatic_queue(name).await;
    backfill.add_replays(name, 1, 1).await;
    let world = World {
        client: scenario.dlqs().into_client(),
        namespace: name.into(),
    };
    let neighbor = add_neighbor(&scenario, &world).await;
    let set_login = async |sasl: Value| {
        let patch = Patch::Merge(json!({"spec": {"kafka": {"sasl": sasl}}}));
        let (queues, params) = (world.objects(), PatchParams::default());
        queues.patch(&neighbor, &params, &patch).await.unwrap();
    };
    set_login(json!({"mechanism": "SCRAM-SHA-256", "secret": {"name": "lost"}})).await;
    for topic in [name, &scenario.dead_letter_topic()] {
        delete_all_records(scenario.kafka, topic).await;
    }

    scenario.restart_with(&PACK_AT_ONCE).await;
    scenario.operator.until_logged("waits=true").await;
    assert!(!scenario.operator.log().contains("expired packs"));
    scenario.operator.until_logged("expired packs").await;
    assert_eq!(scenario.events("PackingFailed").await, [""; 0]);

    set_login(Value::Null).await;
    world.reaches(&neighbor, "Ready").await;
    assert_doubted(name, &neighbor, Value::Null).await;
}

#[tokio::test]
async fn show_says_why_and_how_fast_the_ledger_grows_for_good() {
    resync_often();
    let name = "packs-forever";
    let (mut scenario, mut backfill) = automatic_queue(name).await;
    backfill.add_replays(name, 20, 1).await;
    scenario.apply_dlq(json!({"autoReplay": {}})).await;
    scenario.restart_with(&PACK_AT_ONCE).await;
    scenario.operator.until_packed().await;

    let user = User::in_namespace(name).await;
    let show = async || user.run(&format!("show {name}"), 0).await;
    for (retention, policy, cause) in [
        ("-1", "delete", Some("has unlimited retention")),
        ("604800000", "compact", Some("is compacted")),
        ("604800000", "compact,delete", None),
    ] {
        let configs = json!({"retention.ms": retention, "cleanup.policy": policy});
        let request = json!({"resource": "TOPIC", "name": name, "set": configs});
        scenario.clients.request("alterConfigs", request).await;
        let is_current = |text: &String| match cause {
            Some(cause) => contains_phrase(text, &format!("because {name} {cause}")),
            None => !text.contains("The ledger grows"),
        };
        let shown = until("the ledger's growth", show, is_current).await;
        if cause.is_some() {
            assert_contains(&shown, &["KiB a day without limit"]);
        }
    }
}
