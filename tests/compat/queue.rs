//! A queue of either kind with the records that the fixtures were recorded on.

use crate::support::apply::merge_patch;
use crate::support::{
    Cluster, ConsumedRecord, Kafka, LONG_JOB_TIMEOUT, Scenario, accept_except, base64, until,
    until_within,
};
use base64::{Engine, prelude::BASE64_STANDARD};
use kube::CustomResourceExt;
use kube::api::{Api, DynamicObject};
use redrive::api::{ConsumerGroupDLQ, QueueKind, ShareGroupDLQ, ShareGroupDLQStatus, conditions};
use serde_json::{Value, json};

/// The queue, its namespace, its group and its source topic share one name. Each topic has one
/// partition.
pub struct Queue {
    pub scenario: Scenario,
    kind: QueueKind,
}

impl Queue {
    /// Creates the source topic and starts the current operator.
    pub async fn start(name: &str, kind: QueueKind) -> Self {
        Self::start_on(Kafka::shared().await, name, kind).await
    }

    pub async fn start_on(kafka: &'static Kafka, name: &str, kind: QueueKind) -> Self {
        kafka.clients().create_topic(name, 1, json!({})).await;
        Self::of(Scenario::start_with_topic(kafka, name, 1).await, kind)
    }

    pub fn of(scenario: Scenario, kind: QueueKind) -> Self {
        Self { scenario, kind }
    }

    /// Applies a merge patch to the queue's spec.
    pub async fn patch(&self, spec: Value) {
        let name = &self.scenario.name;
        let patch = [
            "-n",
            name,
            "patch",
            &self.kind.to_string(),
            name,
            "--type=merge",
            "-p",
            &json!({"spec": spec}).to_string(),
        ];
        Cluster::shared()
            .await
            .kubectl(&patch)
            .await
            .expect("the patch is accepted");
    }

    /// Waits until a field of `status.backlog` has the value.
    pub async fn until_backlog(&self, field: &str, value: impl Into<Value>) {
        let value = value.into();
        until(
            &format!("{field}: {value}"),
            || self.object(),
            |queue| queue["status"]["backlog"][field] == value,
        )
        .await;
    }

    /// Waits until the condition, written as `STATUS REASON: MESSAGE`, contains the text. Returns
    /// all of it.
    pub async fn until_condition(&self, type_: &str, text: &str) -> String {
        let get = async || {
            let status: ShareGroupDLQStatus =
                serde_json::from_value(self.object().await["status"].take()).expect("a status");
            let found = conditions::find(&status.conditions, type_);
            found
                .map(|found| format!("{} {}: {}", found.status, found.reason, found.message))
                .unwrap_or_default()
        };
        until(&format!("{type_}: {text}"), get, |condition| {
            condition.contains(text)
        })
        .await
    }

    /// Deletes the first dead letters, as retention does.
    pub async fn expire(&self, before: i64) {
        let request =
            json!({"topic": self.scenario.dead_letter_topic(), "partition": 0, "before": before});
        self.scenario
            .clients
            .request("deleteRecords", request)
            .await;
    }

    /// Declares the queue, and writes `failed` records that become dead letters followed by `good`
    /// ones. The consumer keeps running, and accepts all later records.
    pub async fn fill(&self, failed: usize, good: usize) {
        let Scenario { name, clients, .. } = &self.scenario;
        let records: Vec<_> = (0..failed + good)
            .map(|id| order(id, if id < failed { "chf" } else { "EUR" }))
            .collect();
        if self.kind == QueueKind::ShareGroupDLQ {
            self.scenario.apply_dlq(json!({})).await;
            self.scenario.until_dlq("Ready", "True").await;
            clients
                .request("produce", json!({"topic": name, "records": records}))
                .await;
            self.scenario
                .start_consumer(accept_except(&format!("0-{}", failed - 1), "REJECT"))
                .await;
        } else {
            clients
                .request("produce", json!({"topic": name, "records": records}))
                .await;
            self.start_application().await;
            self.until_committed().await;
            clients
                .create_topic(&self.scenario.dead_letter_topic(), 1, json!({}))
                .await;
            self.dead_letter(&self.source_records().await[..failed])
                .await;
            self.declare_consumer_group().await;
        }
        until(
            "the open count",
            || self.object(),
            |queue| queue["status"]["backlog"]["notReplayed"] == failed,
        )
        .await;
    }

    async fn declare_consumer_group(&self) {
        let Scenario { name, kafka, .. } = &self.scenario;
        let spec = json!({
            "kafka": {"bootstrapServers": kafka.proxied()}, "groupId": name,
            "topic": {"name": self.scenario.dead_letter_topic()}, "format": "Spring",
        });
        let queue = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": self.kind, "metadata": {"name": name}, "spec": spec});
        let apply = ["-n", name, "apply", "--server-side", "-f", "-"];
        Cluster::shared()
            .await
            .kubectl_with_stdin(&apply, &queue.to_string())
            .await
            .expect("the queue is accepted");
    }

    async fn start_application(&self) {
        let Scenario { name, clients, .. } = &self.scenario;
        clients
            .request(
                "startConsumer",
                json!({"name": name, "group": name, "topics": [name]}),
            )
            .await;
    }

    /// Writes dead letters as Spring does.
    pub async fn dead_letter(&self, records: &[ConsumedRecord]) {
        let Scenario { name, clients, .. } = &self.scenario;
        let records: Vec<_> = records
            .iter()
            .map(|record| spring_dead_letter(name, record))
            .collect();
        clients
            .request(
                "produce",
                json!({"topic": self.scenario.dead_letter_topic(), "records": records}),
            )
            .await;
    }

    /// Runs `work`, during which the consumer fails on the first new record and on no other.
    pub async fn with_one_failure<T>(&self, work: impl Future<Output = T>) -> T {
        let Scenario { name, clients, .. } = &self.scenario;
        let end = async || {
            clients.request("offsets", json!({"topic": name})).await["0"]["end"]
                .as_i64()
                .expect("an end")
        };
        let next = end().await;
        if self.kind == QueueKind::ShareGroupDLQ {
            clients
                .change_rules(name, accept_except(&next.to_string(), "REJECT"))
                .await;
            return work.await;
        }
        // An application writes the dead letter before it commits, so the consumer is stopped until
        // then.
        clients.request("stopConsumer", json!({"name": name})).await;
        let application = async {
            // `work` can be a whole session, which runs twenty commands before it sends anything.
            until_within(LONG_JOB_TIMEOUT, "a new record", &end, |end| *end > next).await;
            let failed = async || {
                self.source_records()
                    .await
                    .into_iter()
                    .find(|record| record.offset == next)
            };
            self.dead_letter(
                until("its commit", failed, Option::is_some)
                    .await
                    .as_slice(),
            )
            .await;
            self.start_application().await;
        };
        tokio::join!(work, application).0
    }

    /// Waits until a consumer group has committed past every record. Before that, a returned
    /// message cannot be replayed.
    pub async fn until_committed(&self) {
        let Scenario { name, clients, .. } = &self.scenario;
        if self.kind == QueueKind::ConsumerGroupDLQ {
            let last = self
                .source_records()
                .await
                .last()
                .map(|record| record.offset);
            let offsets = || clients.request("consumerOffsets", json!({"group": name}));
            until("the group's commit", offsets, |offsets| {
                offsets[0]["offset"].as_i64() > last
            })
            .await;
        }
    }

    pub async fn source_records(&self) -> Vec<ConsumedRecord> {
        self.scenario
            .clients
            .read(&self.scenario.name, "read_committed")
            .await
    }

    pub async fn object(&self) -> Value {
        let name = &self.scenario.name;
        let resource = match self.kind {
            QueueKind::ShareGroupDLQ => ShareGroupDLQ::api_resource(),
            QueueKind::ConsumerGroupDLQ => ConsumerGroupDLQ::api_resource(),
        };
        let queues = Api::<DynamicObject>::namespaced_with(
            self.scenario.dlqs().into_client(),
            name,
            &resource,
        );
        json!(queues.get(name).await.expect("the queue"))
    }

    pub async fn create_replay(&self, name: &str, spec: Value) {
        self.scenario
            .create_replay(
                name,
                merge_patch(&json!({"dlqRef": {"kind": self.kind}}), spec),
            )
            .await;
    }
}

pub fn order(id: usize, currency: &str) -> Value {
    json!({
        "key": base64(&format!("k{id}")),
        "value": base64(&json!({"currency": currency, "id": id}).to_string()),
        "headers": [["app.id", base64(&format!("id-{id}"))], ["app.null", null]],
    })
}

pub fn spring_dead_letter(name: &str, record: &ConsumedRecord) -> Value {
    let encode =
        |bytes: &Option<Vec<u8>>| bytes.as_ref().map(|bytes| BASE64_STANDARD.encode(bytes));
    let mut headers: Vec<_> = record
        .headers
        .iter()
        .map(|(name, value)| json!([String::from_utf8_lossy(name), encode(value)]))
        .collect();
    let trace = "java.lang.IllegalStateException: unknown currency\n\tat \
                 shop.Billing.charge(Billing.java:42)\n";
    headers.extend([
        json!([
            "kafka_dlt-exception-fqcn",
            base64("java.lang.IllegalStateException")
        ]),
        json!(["kafka_dlt-exception-message", base64("unknown currency")]),
        json!(["kafka_dlt-exception-stacktrace", base64(trace)]),
        json!(["kafka_dlt-original-topic", base64(name)]),
        json!([
            "kafka_dlt-original-partition",
            BASE64_STANDARD.encode(record.partition.to_be_bytes())
        ]),
        json!([
            "kafka_dlt-original-offset",
            BASE64_STANDARD.encode(record.offset.to_be_bytes())
        ]),
        json!(["kafka_dlt-original-consumer-group", base64(name)]),
    ]);
    json!({"key": encode(&record.key), "value": encode(&record.value), "headers": headers})
}
