//! Many queues on one cluster, each with a real consumer that rejects every message until it is replayed.

use super::PATIENCE;
use crate::queue::World;
use crate::support::{Cluster, Story, base64, message, reason, until_within};
use futures::future::join_all;
use kube::runtime::wait::await_condition;
use redrive::api::DLQReplay;
use serde_json::{Value, json};

/// Their names, which are also those of their groups and source topics.
pub async fn declare(story: &Story, count: usize, servers: &str) -> Vec<String> {
    let world = World { client: Cluster::shared().await.client().await, namespace: story.namespace.clone() };
    let names: Vec<_> = (0..count).map(|number| format!("{}-{number}", story.name)).collect();
    let rules = json!({"default": "REJECT", "rules": [{"then": "ACCEPT", "header": ["redrive.attempt", base64("1")]}]});
    for name in &names {
        story.clients.create_topic(name, 1, json!({})).await;
        let spec = json!({"topic": {"create": "Always"}, "groupConfig": {"share.auto.offset.reset": "earliest"}});
        world.apply(name, servers, spec).await;
    }
    join_all(names.iter().map(|name| world.reaches(name, "Ready"))).await;
    for name in &names {
        story.clients.start_share_consumer(name, name, name, rules.clone()).await;
    }
    names
}

/// Returns when so many new messages have failed.
pub async fn fail(story: &Story, queue: &str, count: usize) {
    let end =
        async || story.clients.ask("offsets", json!({"topic": format!("dlq.{queue}")})).await["0"]["end"].as_u64();
    let before = end().await.expect("an offset");
    story.clients.produce(queue, count, 1).await;
    until_within(PATIENCE, "the dead letters", end, |end| *end >= Some(before + count as u64)).await;
}

pub fn of(queue: &str, action: &str) -> Value {
    json!({"dlqRef": {"name": queue}, "action": action, "ttlSecondsAfterFinished": 150})
}

/// Waits for the end of a replay, which has to have settled so many messages.
pub async fn settles(story: &Story, name: &str, count: usize) {
    let is_over =
        |replay: Option<&DLQReplay>| replay.and_then(|of| of.status.as_ref()?.completion_time.as_ref()).is_some();
    let ended = tokio::time::timeout(PATIENCE, await_condition(story.replays(), name, is_over)).await;
    let status = ended.expect("an end").expect("a watch").and_then(|replay| replay.status).expect("a status");
    let settled = status.progress.as_ref().map_or(0, |progress| progress.settled as usize);
    assert_eq!((reason(&status).as_str(), settled), ("AllSettled", count), "{name}: {}", message(&status));
}
