//! Topics and lease terms that are lost or reset at moments too rare for the simulation's usual seeds to hit.

use super::helpers::until_reason;
use crate::support::proxy::{Gate, Side};
use crate::support::{Cluster, Kafka, Operator, PATIENCE, Story, message, until};
use kafka_protocol::messages::ApiKey;
use kube::api::Patch;
use redrive::engine::settle::returns::{SentIndex, Tails};
use redrive::engine::settle::sampler::WatchError;
use redrive::kafka::admin::Admin;
use redrive::kafka::settings::Settings;
use serde_json::json;

#[tokio::test]
async fn return_watcher_detects_topic_recreated_mid_poll() {
    let topic = "losses-returns";
    let kafka = Kafka::shared().await;
    let clients = kafka.clients();
    let settings = Settings::plaintext(kafka.proxied());
    clients.create_topic(topic, 1, json!({})).await;
    clients.produce(topic, 1, 1).await;
    let admin = Admin::connect(&settings).with_timeout(PATIENCE);
    let sent = SentIndex::default();
    let mut watcher = Tails::start(&admin, "group", &[topic.into()].into()).await.expect("the watcher starts");
    let gate = Gate { api: ApiKey::ListOffsets as i16, nth: 1, side: Side::Request, contains: vec![topic.into()] };
    let held = kafka.proxy.hold(gate);
    let recreate = async {
        held.reached().await;
        clients.ask("deleteTopic", json!({"topic": topic})).await;
        clients.create_topic(topic, 1, json!({})).await;
        clients.produce(topic, 1, 1).await;
        held.release();
    };
    let (result, ()) = tokio::join!(watcher.read(&admin, &settings, &sent, ("group", Default::default())), recreate);
    assert!(matches!(result, Err(WatchError::LoseTopic { .. })), "{result:?}");
}

#[tokio::test]
async fn cancelled_replay_reports_a_lost_ledger() {
    let story = Story::with_dead_letters("losses-ledger", 2).await;
    story.create_replay("try", json!({})).await;
    let now = story.previewed("try").await.taken_at;
    let ledger_id = async || story.until_dlq("Ready", "True").await.status?.broker?.ledger_topic_id;
    until("the ledger's topic ID in the status", ledger_id, Option::is_some).await;
    story.operator.terminate();
    story.operator.ended().await;
    story.patch_replay("try", json!({"action": "Replay", "cancel": true})).await;
    // An operator leaves this status when it has to acknowledge a cancel before it can read the ledger.
    let cancelled = json!({"type": "Succeeded", "status": "False", "reason": "Cancelled", "message": "", "lastTransitionTime": now});
    let status = json!({"conditions": [cancelled], "owner": {"identity": "gone", "since": now}, "sentTruncated": null});
    let patch = Patch::Merge(json!({"status": status}));
    story.replays().patch_status("try", &Default::default(), &patch).await.expect("the status is patched");
    story.clients.ask("deleteTopic", json!({"topic": story.ledger()})).await;
    let describe = || story.clients.try_ask("describeTopic", json!({"topic": story.ledger()}));
    until("the ledger to be deleted", describe, Result::is_err).await.expect_err("the ledger is deleted");
    let _next = Operator::start(&story.namespace, &[]).await;
    until_reason(&story, "try", "LedgerLost").await;
}

#[tokio::test]
async fn operator_with_a_stale_term_does_nothing() {
    let name = "losses-term";
    let cluster = Cluster::shared().await;
    let mut story = Story::with_dead_letters(name, 2).await;
    for (term, replay, expected) in [(50, "first", "1 message is marked"), (5, "second", "has taken over with term 5")]
    {
        story.operator.terminate();
        story.operator.ended().await;
        let patch = json!({"spec": {"leaseTransitions": term}}).to_string();
        let command = ["-n", name, "patch", "lease", "redrive", "--type=merge", "-p", &patch];
        cluster.kubectl(&command).await.expect("the lease is patched");
        story.operator = Operator::start(name, &[]).await;
        story.create_replay(replay, json!({"action": "Dismiss", "selection": {"limit": 1}})).await;
        story.until_replay(replay, expected, |status| message(status).contains(expected)).await;
    }
    story.create_replay("preview", json!({})).await;
    assert_eq!(story.previewed("preview").await.messages, 1);
}
