//! A queue of either kind reports the failed messages that its open count leaves out.

use crate::compat::dashboard::Dashboard;
use crate::compat::queue::{Queue, spring_dead_letter};
use crate::plugin::user::{User, assert_contains};
use crate::support::apply::Objects;
use crate::support::{Operator, reject, resync_often, until};
use redrive::api::QueueKind::{self, ConsumerGroupDLQ, ShareGroupDLQ};
use serde_json::{Value, json};

async fn dismiss(queue: &Queue, limit: i64) {
    queue
        .create_replay(
            "dismissal",
            json!({"action": "Dismiss", "selection": {"limit": limit}}),
        )
        .await;
    assert_eq!(
        queue.scenario.until_finished("dismissal").await.0,
        "Dismissed"
    );
}

/// Returns a queue with one dismissed message, and five more records in its source topic.
async fn handled_queue(name: &str, kind: QueueKind) -> Queue {
    let queue = Queue::start(name, kind).await;
    queue.fill(1, 5).await;
    dismiss(&queue, 1).await;
    queue
}

/// Checks the plugin, the dashboard and the metrics. `text` starts with the metric's value.
pub async fn assert_reported(queue: &Queue, operator: &Operator, text: &str, metric: &str) {
    let name = &queue.scenario.name;
    let user = User::in_namespace(name).await;
    for command in [
        format!("show {name}"),
        format!("messages {name}"),
        "queues".into(),
    ] {
        let output = user.run(&command, 0).await;
        assert_contains(&output, &[text]);
        assert!(!output.contains("Nothing is open"), "{output}");
    }
    let dashboard = Dashboard::local(name).await;
    for path in [
        format!("/?namespace={name}"),
        format!("/queues/{name}/{name}"),
    ] {
        assert_contains(&dashboard.page(&path).await, &[text]);
    }
    let sample = async || {
        let page = operator.get("/metrics").await.expect("the metrics");
        page.lines()
            .find(|line| line.starts_with(metric))
            .unwrap_or_default()
            .to_owned()
    };
    until(metric, sample, |line| {
        line.rsplit(' ').next() == text.split(' ').next()
    })
    .await;
}

#[tokio::test]
async fn expired_messages_are_counted_once_across_a_restart() {
    resync_often();
    for (name, kind) in [
        ("expired-share", ShareGroupDLQ),
        ("expired-group", ConsumerGroupDLQ),
    ] {
        let queue = Queue::start(name, kind).await;
        queue.fill(7, 0).await;
        dismiss(&queue, 2).await;
        queue.expire(4).await;
        queue.until_backlog("expired", 2).await;

        queue.scenario.operator.terminate();
        queue.scenario.operator.until_exited().await;
        queue.expire(7).await;
        let operator = Operator::start(name, &[]).await;
        queue.until_backlog("expired", 5).await;
        queue
            .until_condition("Degraded", "True MessagesExpired")
            .await;
        assert_reported(
            &queue,
            &operator,
            "5 messages that expired unhandled",
            "redrive_expired_messages",
        )
        .await;
        let note = format!("3 open messages expired unhandled in dlq.{name}");
        until(
            "the Event",
            || queue.scenario.events("DeadLettersExpired"),
            |notes| notes.contains(&note),
        )
        .await;
        assert_eq!(operator.log().matches(&note).count(), 1);
    }
}

#[tokio::test]
async fn open_transaction_holds_the_count_back() {
    resync_often();
    let name = "held-back";
    let queue = handled_queue(name, ConsumerGroupDLQ).await;
    let (scenario, topic) = (&queue.scenario, queue.scenario.dead_letter_topic());
    let timeout = json!({"transaction.timeout.ms": "600000"});
    let open = json!({"topic": topic, "records": [{}], "transaction": "open", "transactionName": name, "properties": timeout});
    scenario.clients.request("produce", open).await;
    queue.dead_letter(&queue.source_records().await[1..]).await;
    queue.until_backlog("heldBack", 6).await;
    assert_reported(
        &queue,
        &scenario.operator,
        "6 records held back",
        "redrive_held_back_records",
    )
    .await;
    User::in_namespace(name)
        .await
        .expect_output(&format!("preview {name}"), 0, &["holds back 6 records"])
        .await;
    queue
        .until_condition("Degraded", "True CountHeldBack")
        .await;

    scenario
        .clients
        .request(
            "endTransaction",
            json!({"transactionName": name, "commit": false}),
        )
        .await;
    queue.until_backlog("notReplayed", 5).await;
    queue.until_condition("Degraded", "False NoWarnings").await;

    scenario
        .clients
        .request("deleteTopic", json!({"topic": topic}))
        .await;
    let notes = until(
        "the Event",
        || scenario.events("DeadLettersLost"),
        |notes| !notes.is_empty(),
    )
    .await;
    assert_contains(&notes[0], &["5 open messages"]);
}

#[tokio::test]
async fn dead_letters_with_forwarded_headers_are_reported_and_not_merged() {
    resync_often();
    let upstream = Queue::start("forwarding", ConsumerGroupDLQ).await;
    upstream.fill(1, 2).await;
    let queue = handled_queue("forwarded", ConsumerGroupDLQ).await;
    let (scenario, topic) = (&queue.scenario, queue.scenario.dead_letter_topic());
    let records: Vec<_> = upstream
        .source_records()
        .await
        .iter()
        .map(|record| spring_dead_letter("forwarding", record))
        .collect();
    let queues = Objects::new::<redrive::api::ConsumerGroupDLQ>(
        scenario.replays().into_client(),
        "forwarded",
    );
    let mut spec = upstream.object().await["spec"].take();
    queues
        .apply("upstream", &spec)
        .await
        .expect("the queue is accepted");
    scenario
        .clients
        .request("produce", json!({"topic": topic, "records": records}))
        .await;

    queue.until_backlog("unowned", 3).await;
    let warning = queue.until_condition("Degraded", "True OtherOwner").await;
    assert_contains(
        &warning,
        &["group \"forwarding\"", "forwarded its retry headers"],
    );
    assert_reported(
        &queue,
        &scenario.operator,
        "3 dead letters that no queue owns",
        "redrive_unowned_dead_letters{queue_namespace=\"forwarded\",namespace=\"forwarded\",name=\"forwarded\"",
    )
    .await;
    queue.until_backlog("notReplayed", 0).await;
    upstream.until_backlog("notReplayed", 1).await;
    queue.expire(2).await;
    queue.until_backlog("unowned", 2).await;

    // Only a queue on the same topic owns them.
    spec["topic"]["name"] = topic.into();
    queues
        .apply("sharing", &spec)
        .await
        .expect("the queue is accepted");
    queue.until_condition("Degraded", "False NoWarnings").await;
}

#[tokio::test]
async fn share_group_without_a_queue_leaves_unowned_dead_letters() {
    let (name, other) = ("unowned-share", "unowned-share-other");
    let queue = handled_queue(name, ShareGroupDLQ).await;
    let (scenario, topic) = (&queue.scenario, queue.scenario.dead_letter_topic());
    let configs =
        json!({"errors.deadletterqueue.topic.name": topic, "share.auto.offset.reset": "earliest"});
    scenario
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "GROUP", "name": other, "set": configs}),
        )
        .await;
    scenario
        .clients
        .start_share_consumer(other, other, name, reject())
        .await;
    queue.until_backlog("unowned", 6).await;
    queue
        .until_condition("Degraded", "Create a ShareGroupDLQ for that group")
        .await;

    let queues =
        Objects::new::<redrive::api::ShareGroupDLQ>(scenario.replays().into_client(), name);
    let spec = json!({"kafka": {"bootstrapServers": scenario.kafka.proxied()}, "groupId": other, "topic": {"name": topic}});
    queues
        .apply(other, &spec)
        .await
        .expect("the queue is accepted");
    queue.until_backlog("unowned", Value::Null).await;
}

#[tokio::test]
async fn sent_messages_are_shown_until_they_settle() {
    for (name, kind, client) in [
        ("unsettled-share", ShareGroupDLQ, "ShareConsumer"),
        ("unsettled-group", ConsumerGroupDLQ, "Consumer"),
    ] {
        let queue = Queue::start(name, kind).await;
        let scenario = &queue.scenario;
        queue.fill(2, 0).await;
        scenario
            .clients
            .request(&format!("stop{client}"), json!({"name": name}))
            .await;
        queue
            .create_replay(
                "all",
                json!({"action": "Replay", "strategy": "AllAtOnce", "canary": {"stepTimeoutSeconds": 1}}),
            )
            .await;
        assert_eq!(
            scenario.until_finished("all").await.0,
            "NoneSettled",
            "{kind}"
        );
        queue.until_backlog("unsettled", 2).await;
        assert_reported(
            &queue,
            &scenario.operator,
            "2 messages sent, with no result yet",
            "redrive_unsettled_messages",
        )
        .await;

        let consumer =
            json!({"name": name, "group": name, "topics": [name], "rules": {"default": "ACCEPT"}});
        scenario
            .clients
            .request(&format!("start{client}"), consumer)
            .await;
        queue.until_backlog("unsettled", Value::Null).await;
        User::in_namespace(name)
            .await
            .expect_output(&format!("show {name}"), 0, &["Nothing is open"])
            .await;
    }
}
