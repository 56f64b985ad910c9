//! A scenario whose queue is a ConsumerGroupDLQ.

use super::apply::{Objects, merge_patch};
use super::{ConsumedRecord, Kafka, Scenario, until};
use kube::Api;
use redrive_api::{
    ConsumerGroupDLQ, DLQReplayStatus, DlqRef, Preview, QueueKind, QueueResource, conditions,
};
use serde_json::{Value, json};

pub struct GroupScenario {
    /// The underlying scenario, whose name is also that of the source topic and of the
    /// ConsumerGroupDLQ.
    pub base: Scenario,
    pub group: String,
    pub dead_letter_topic: String,
}

impl GroupScenario {
    /// Starts an operator, and creates the source topic and the dead-letter topic with two
    /// partitions each.
    pub async fn start(name: &str) -> Self {
        Self::start_on(Kafka::shared().await, name).await
    }

    pub async fn start_on(kafka: &'static Kafka, name: &str) -> Self {
        Self::extend(Scenario::start_on(kafka, name).await).await
    }

    /// Adds the dead-letter topic to a scenario.
    pub async fn extend(base: Scenario) -> Self {
        let dead_letter_topic = format!("{}-dlt", base.name);
        base.clients
            .create_topic(&dead_letter_topic, 2, json!({}))
            .await;
        Self {
            group: base.name.clone(),
            dead_letter_topic,
            base,
        }
    }

    pub fn dlq_ref(&self) -> DlqRef {
        DlqRef {
            kind: QueueKind::ConsumerGroupDLQ,
            name: self.base.name.clone(),
        }
    }

    /// Applies the scenario's ConsumerGroupDLQ. Its format defaults to Spring.
    pub async fn apply_queue(&self, overrides: Value) {
        self.apply_named_queue(&self.base.name, overrides).await;
    }

    pub async fn apply_named_queue(&self, name: &str, overrides: Value) {
        let spec = json!({
            "kafka": {"bootstrapServers": self.base.kafka.proxied()},
            "groupId": self.group,
            "topic": {"name": self.dead_letter_topic},
            "format": "Spring",
        });
        let queues = Objects::new::<ConsumerGroupDLQ>(
            self.base.replays().into_client(),
            &self.base.namespace,
        );
        queues
            .apply(name, &merge_patch(&spec, overrides))
            .await
            .expect("the ConsumerGroupDLQ is accepted");
    }

    pub async fn queue(&self, name: &str) -> ConsumerGroupDLQ {
        let api = Api::namespaced(self.base.replays().into_client(), &self.base.namespace);
        api.get(name).await.expect("the ConsumerGroupDLQ")
    }

    /// Waits until a queue's condition has the reason for the current spec, and returns the
    /// condition's message.
    pub async fn until_reason(&self, name: &str, condition: &str, reason: &str) -> String {
        let get = async || {
            let queue = self.queue(name).await;
            let current = conditions::find(queue.conditions(), condition)
                .filter(|condition| condition.observed_generation == queue.metadata.generation);
            current
                .map(|condition| (condition.reason.clone(), condition.message.clone()))
                .unwrap_or_default()
        };
        until(
            &format!("{condition}: {reason} on {name}"),
            get,
            |(actual, _)| actual == reason,
        )
        .await
        .1
    }

    /// Waits until the scenario's queue is ready and has this many open messages.
    pub async fn until_open(&self, count: usize) {
        self.until_open_in(&self.base.name, count).await;
    }

    pub async fn until_open_in(&self, name: &str, count: usize) {
        let status = async || self.queue(name).await.status.unwrap_or_default();
        until(&format!("{count} open messages"), status, |status| {
            let open = status
                .backlog
                .as_ref()
                .and_then(|backlog| backlog.not_replayed);
            conditions::is_true(&status.conditions, conditions::READY) && open == Some(count as i64)
        })
        .await;
    }

    /// Creates a DLQReplay whose first step is one message.
    pub async fn create_replay(&self, name: &str, overrides: Value) {
        let spec = json!({"dlqRef": self.dlq_ref(), "canary": {"initialStepSize": 1}, "messagesPerSecond": 1000});
        self.base
            .create_replay(name, merge_patch(&spec, overrides))
            .await;
    }

    pub async fn preview(&self, name: &str, overrides: Value) -> Preview {
        self.create_replay(name, overrides).await;
        self.base.until_previewed(name).await
    }

    /// Runs a replay to its end, and asserts the reason of its `Succeeded` condition.
    pub async fn replay(&self, name: &str, overrides: Value, expected: &str) -> DLQReplayStatus {
        self.create_replay(name, merge_patch(&json!({"action": "Replay"}), overrides))
            .await;
        let (reason, status) = self.base.until_finished(name).await;
        assert_eq!(reason, expected, "{name}: {}", super::message(&status));
        status
    }

    pub async fn source_records(&self) -> Vec<ConsumedRecord> {
        self.base
            .clients
            .read(&self.base.name, "read_committed")
            .await
    }

    pub async fn dead_letters(&self) -> Vec<ConsumedRecord> {
        self.base
            .clients
            .read(&self.dead_letter_topic, "read_committed")
            .await
    }

    /// Waits until the group has committed past every record in the source topic.
    pub async fn until_committed(&self) {
        let records = self.source_records().await;
        let offsets = || {
            self.base
                .clients
                .request("consumerOffsets", json!({"group": self.group}))
        };
        let has_passed = |offsets: &Value, record: &ConsumedRecord| {
            offsets.as_array().into_iter().flatten().any(|offset| {
                offset["topic"] == self.base.name
                    && offset["partition"] == record.partition
                    && offset["offset"].as_i64() > Some(record.offset)
            })
        };
        until("the group to commit", offsets, |offsets| {
            records.iter().all(|record| has_passed(offsets, record))
        })
        .await;
    }
}
