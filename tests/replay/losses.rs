//! Something is lost or set back at the worst moment: too seldom for the simulation's usual seeds.

use crate::support::proxy::{Gate, Side};
use crate::support::{Cluster, Kafka, Operator, PATIENCE, Story, message, reason, until};
use kafka_protocol::messages::ApiKey;
use kube::api::Patch;
use redrive::engine::settle::returns::{SentIndex, Tails};
use redrive::engine::settle::sampler::WatchError;
use redrive::kafka::admin::Admin;
use redrive::kafka::settings::Settings;
use serde_json::json;

#[tokio::test]
async fn a_dead_letter_topic_made_anew_within_a_look_is_not_taken_for_one_without_returns() {
    let (kafka, topic) = (Kafka::shared().await, "losses-returns");
    let (clients, settings) = (kafka.clients(), Settings::plaintext(kafka.proxied()));
    clients.create_topic(topic, 1, json!({})).await;
    clients.produce(topic, 1, 1).await;
    let (admin, sent) = (Admin::connect(&settings).with_timeout(PATIENCE), SentIndex::default());
    let mut tails = Tails::start(&admin, "group", &[topic.into()].into()).await.expect("its ends");
    let gate = Gate { api: ApiKey::ListOffsets as i16, nth: 1, side: Side::Request, contains: vec![topic.into()] };
    let held = kafka.proxy.hold(gate);
    let make_anew = async {
        held.reached().await;
        clients.ask("deleteTopic", json!({"topic": topic})).await;
        clients.create_topic(topic, 1, json!({})).await;
        clients.produce(topic, 1, 1).await;
        held.release();
    };
    let (read, ()) = tokio::join!(tails.read(&admin, &settings, &sent, ("group", Default::default())), make_anew);
    assert!(matches!(read, Err(WatchError::LoseTopic { .. })), "{read:?}");
}

#[tokio::test]
async fn without_the_ledger_a_cancelled_replay_does_not_say_that_nothing_was_sent() {
    let story = Story::with_dead_letters("losses-ledger", 2).await;
    story.create_replay("try", json!({})).await;
    let now = story.previewed("try").await.taken_at;
    let ledger = async || story.until_dlq("Ready", "True").await.status?.broker?.ledger_topic_id;
    until("that the ledger is known", ledger, Option::is_some).await;
    story.operator.terminate();
    story.operator.ended().await;
    story.patch_replay("try", json!({"action": "Replay", "cancel": true})).await;
    // As an operator leaves it that had to answer the cancel before it could read the ledger.
    let end = json!({"type": "Succeeded", "status": "False", "reason": "Cancelled", "message": "", "lastTransitionTime": now});
    let status = json!({"conditions": [end], "owner": {"identity": "gone", "since": now}, "sentTruncated": null});
    story
        .replays()
        .patch_status("try", &Default::default(), &Patch::Merge(json!({"status": status})))
        .await
        .expect("taken");
    story.clients.ask("deleteTopic", json!({"topic": story.ledger()})).await;
    let describe = || story.clients.try_ask("describeTopic", json!({"topic": story.ledger()}));
    until("that the ledger is gone", describe, Result::is_err).await.expect_err("it is gone");
    let _next = Operator::start(&story.namespace, &[]).await;
    story.until_replay("try", "LedgerLost", |status| reason(status) == "LedgerLost").await;
}

#[tokio::test]
async fn an_operator_of_a_lower_term_than_the_ledger_has_does_nothing() {
    let (name, cluster) = ("losses-term", Cluster::shared().await);
    let mut story = Story::with_dead_letters(name, 2).await;
    for (term, replay, told) in [(50, "first", "1 message is marked"), (5, "second", "has taken over with term 5")] {
        story.operator.terminate();
        story.operator.ended().await;
        let patch = json!({"spec": {"leaseTransitions": term}}).to_string();
        cluster.kubectl(&["-n", name, "patch", "lease", "redrive", "--type=merge", "-p", &patch]).await.expect("taken");
        story.operator = Operator::start(name, &[]).await;
        story.create_replay(replay, json!({"action": "Dismiss", "selection": {"limit": 1}})).await;
        story.until_replay(replay, told, |status| message(status).contains(told)).await;
    }
    story.create_replay("look", json!({})).await;
    assert_eq!(story.previewed("look").await.messages, 1);
}
