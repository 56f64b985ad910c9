//! Sets up many queues on one cluster, each with a real consumer that accepts live traffic and
//! rejects all other messages until they are replayed.

use super::TIMEOUT;
use crate::queue::World;
use crate::support::{Cluster, Scenario, base64, message, reason, until_within};
use futures::future::join_all;
use kube::runtime::wait::await_condition;
use redrive::api::DLQReplay;
use serde_json::{Value, json};

const LIVE_VALUE: &str = "live";

/// Declares `count` queues and returns their names, which are also the names of their groups and
/// source topics.
pub async fn declare(scenario: &Scenario, count: usize, servers: &str) -> Vec<String> {
    let world = World {
        client: Cluster::shared().await.client().await,
        namespace: scenario.namespace.clone(),
    };
    let names: Vec<_> = (0..count)
        .map(|index| format!("{}-{index}", scenario.name))
        .collect();
    let replayed = json!({"then": "ACCEPT", "header": ["redrive.attempt", base64("1")]});
    let live = json!({"then": "ACCEPT", "value": base64(LIVE_VALUE)});
    let rules = json!({"default": "REJECT", "rules": [replayed, live]});
    for name in &names {
        scenario.clients.create_topic(name, 1, json!({})).await;
        let spec = json!({"topic": {"create": "Always"}, "groupConfig": {"share.auto.offset.reset": "earliest"}});
        world.apply(name, servers, spec).await;
    }
    join_all(names.iter().map(|name| world.reaches(name, "Ready"))).await;
    for name in &names {
        scenario
            .clients
            .start_share_consumer(name, name, name, rules.clone())
            .await;
    }
    names
}

/// Starts producing about 100 records a second, which the queue's consumer accepts.
pub async fn start_live_traffic(scenario: &Scenario, queue: &str) {
    let record = json!({"value": base64(LIVE_VALUE)});
    let traffic = json!({"name": queue, "topic": queue, "records": [record], "everyMillis": 10});
    scenario.clients.request("startTraffic", traffic).await;
}

/// Produces `count` messages and waits until all of them are dead-lettered.
pub async fn produce_dead_letters(scenario: &Scenario, queue: &str, count: usize) {
    let end = async || {
        scenario
            .clients
            .request("offsets", json!({"topic": format!("dlq.{queue}")}))
            .await["0"]["end"]
            .as_u64()
    };
    let before = end().await.expect("an offset");
    scenario.clients.produce(queue, count, 1).await;
    until_within(TIMEOUT, "the dead letters", end, |end| {
        *end >= Some(before + count as u64)
    })
    .await;
}

pub fn replay_spec(queue: &str, action: &str) -> Value {
    json!({"dlqRef": {"name": queue}, "action": action, "ttlSecondsAfterFinished": 150})
}

/// Waits until a replay has finished, and asserts that it settled `count` messages.
pub async fn until_settled(scenario: &Scenario, name: &str, count: usize) {
    let is_finished = |replay: Option<&DLQReplay>| {
        replay
            .and_then(|replay| replay.status.as_ref()?.completion_time.as_ref())
            .is_some()
    };
    let result = tokio::time::timeout(
        TIMEOUT,
        await_condition(scenario.replays(), name, is_finished),
    )
    .await;
    let replay = result
        .expect("the replay finishes in time")
        .expect("the watch succeeds");
    let status = replay.and_then(|replay| replay.status).expect("a status");
    let settled = status
        .progress
        .as_ref()
        .map_or(0, |progress| progress.settled as usize);
    assert_eq!(
        (reason(&status).as_str(), settled),
        ("AllSettled", count),
        "{name}: {}",
        message(&status)
    );
}
