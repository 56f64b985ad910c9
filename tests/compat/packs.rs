//! A ledger that a released version wrote is packed only with consent, and keeps its answers.

use super::mixed_versions::start_released_operator;
use super::plugin::{Session, current_plugin};
use super::queue::Queue;
use crate::queue::World;
use crate::replay::cost::empty_queue;
use crate::support::packing::PACK_AT_ONCE;
use crate::support::until;
use redrive::api::replay_status;
use serde_json::{Value, json};

async fn states_and_log(queue: &Queue) -> Vec<Value> {
    let mut session = Session::new(current_plugin(), &queue.scenario.name);
    let mut answers = Vec::new();
    for command in [
        "messages {queue} --limit 500 --include-replayed",
        "log {queue} --limit 100",
    ] {
        let (output, mut printed) = session.run_json(command).await;
        assert!(printed["items"][0].is_object(), "{command}: {output:?}");
        answers.push(printed["items"].take());
    }
    answers
}

/// Packs all runs of a queue with automatic replay, whose ledger comes from a fixture.
pub async fn assert_packing_changes_nothing(queue: &mut Queue) {
    let replays = queue.scenario.replays();
    let mut applied = replays.list(&Default::default()).await.unwrap().items;
    applied.retain(|replay| {
        replay.auto_replay_run().is_none() && replay_status::progress(replay).sent > 0
    });
    replays
        .delete_collection(&Default::default(), &Default::default())
        .await
        .unwrap();
    let before = states_and_log(queue).await;

    let scenario = &mut queue.scenario;
    scenario.restart_with(&PACK_AT_ONCE).await;
    let events = async || scenario.events("LedgerNotPacked").await.concat();
    until("the request for consent", events, |note| {
        note.contains("operator.packExistingLedger")
    })
    .await;
    let records = scenario
        .clients
        .read(&scenario.ledger(), "read_committed")
        .await;
    assert!(
        records
            .iter()
            .flat_map(|record| &record.value)
            .all(|value| !value.starts_with(br#"{"v":5"#))
    );

    scenario
        .restart_with(&[&PACK_AT_ONCE[..], &["--pack-existing-ledger=true"]].concat())
        .await;
    scenario.operator.until_packed().await;
    scenario.compact_ledger().await;
    scenario.restart_with(&[]).await;
    assert_eq!(states_and_log(queue).await, before);

    // A GitOps tool applies a deleted manifest again.
    let records = queue.source_records().await.len();
    for replay in applied {
        let name = replay.metadata.name.unwrap();
        queue.create_replay(&name, json!(replay.spec)).await;
        let (reason, _) = queue.scenario.until_finished(&name).await;
        assert_eq!(
            queue.source_records().await.len(),
            records,
            "{name}: {reason}"
        );
    }
}

#[tokio::test]
async fn released_operator_serves_no_queue_of_a_packed_ledger() {
    let (name, neighbor) = ("compat-packed", "compat-packed-neighbor");
    let (mut scenario, mut backfill) = empty_queue(name).await;
    let world = World {
        client: scenario.dlqs().into_client(),
        namespace: name.into(),
    };
    world
        .apply(
            neighbor,
            &scenario.kafka.proxied(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches(neighbor, "Ready").await;
    backfill.is_automatic = true;
    backfill.add_replays(name, 2, 1).await;

    scenario.restart_with(&PACK_AT_ONCE).await;
    scenario.operator.until_packed().await;
    scenario.compact_ledger().await;
    let _released = start_released_operator(&scenario, 0).await;
    for queue in [name, neighbor] {
        let conditions = async || json!(world.get(queue).await)["status"]["conditions"].to_string();
        until("the refusal", conditions, |conditions| {
            conditions.contains("LedgerUnavailable") && conditions.contains("format version 5")
        })
        .await;
    }
}
