//! Creates queues, and inspects the Kafka cluster for them.

use super::cluster::{FIELD_MANAGER, encode_segment};
use super::new_queues::{NewQueue, Template};
use super::{Cluster, QueueView, Scope, call, version};
use crate::args::KafkaFlags;
use crate::failure::{Failure, FailureKind};
use kube::api::{ApiResource, DeleteParams, DynamicObject, PostParams};
use kube::{Api, ResourceExt};
use redrive_api::{
    ConsumerGroupDLQ, DeadLetterFormat, DlqReason, DlqRef, Kafka, QueueKind, ShareGroupDLQ,
    conditions,
};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// The group of a temporary queue, and the start of its name.
const PROBE: &str = "redrive-probe";
const READY_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl QueueView {
    /// Whether it is the temporary queue of another `create`, which is about to delete it.
    pub fn is_probe(&self) -> bool {
        self.group_id() == PROBE
    }
}

impl Cluster {
    /// Returns the settings from the flags, or else those that all of this namespace's `queues`
    /// share.
    pub async fn template(
        &self,
        flags: &KafkaFlags,
        queues: &[QueueView],
    ) -> Result<Template, Failure> {
        if let Some(kafka) = flags.connection().map_err(Failure::new)? {
            return Ok(Template {
                kafka,
                ..Template::default()
            });
        }
        if let Some(like) = &flags.like {
            return Ok(self.find_queue(like).await?.template());
        }
        let mut queues: Vec<_> = queues.iter().filter(|queue| !queue.is_probe()).collect();
        // Only a share group's queue has a provisioner.
        queues.sort_by_key(|queue| queue.id().is_consumer_group());
        let Some(first) = queues.first() else {
            self.ensure_namespace_exists().await?;
            return Err(Failure::new(format!(
                "Namespace {} has no queue to copy the Kafka connection from. Add \
                 --bootstrap-server HOST:PORT, --strimzi-cluster or --binding-secret.",
                self.namespace
            )));
        };
        match queues.iter().find(|other| other.kafka() != first.kafka()) {
            None => Ok(first.template()),
            Some(other) => Err(Failure::new(format!(
                "The queues in namespace {} connect to Kafka in different ways. Choose one, such \
                 as --like {} or --like {}.",
                self.namespace,
                first.id(),
                other.id()
            ))),
        }
    }

    /// Creates a suspended queue, through which a cluster that has none can be inspected. It is of
    /// the kind that the user is about to create, because they may not be allowed the other.
    pub async fn create_probe(
        &self,
        kafka: &Kafka,
        dead_letter_topic: Option<&str>,
    ) -> Result<DlqRef, Failure> {
        let mut spec = json!({"kafka": kafka, "groupId": PROBE, "suspend": true});
        let mut kind = QueueKind::ShareGroupDLQ;
        if let Some(topic) = dead_letter_topic {
            kind = QueueKind::ConsumerGroupDLQ;
            spec["topic"] = json!({"name": topic});
            spec["format"] = json!(DeadLetterFormat::Spring);
        }
        let metadata = json!({"generateName": format!("{PROBE}-")});
        let manifest = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec});
        match self.post("create a queue", kind, &manifest, false).await {
            Ok(created) => Ok(DlqRef {
                kind,
                name: created.name_any(),
            }),
            Err(failure) if failure.kind == FailureKind::NotFound => {
                self.ensure_namespace_exists().await?;
                Err(failure)
            }
            Err(failure) => Err(failure),
        }
    }

    pub async fn delete_probe(&self, probe: &DlqRef) -> Result<(), Failure> {
        let operation = format!("delete the temporary queue {}", probe.name);
        call(
            &operation,
            self.queue_api(probe.kind)
                .delete(&probe.name, &DeleteParams::default()),
        )
        .await
        .map(drop)
    }

    pub async fn create_queue(&self, queue: &NewQueue) -> Result<(), Failure> {
        self.post(
            &format!("create queue {}", queue.name),
            queue.kind(),
            &queue.manifest,
            false,
        )
        .await
        .map(drop)
    }

    /// Has the API server check the queue without storing it.
    pub async fn validate_queue(&self, queue: &NewQueue) -> Result<(), Failure> {
        self.post(
            &format!("create queue {}", queue.name),
            queue.kind(),
            &queue.manifest,
            true,
        )
        .await
        .map(drop)
    }

    /// Returns the queues once each is stalled, or ready and checked for replays, or as they are
    /// after two minutes.
    pub async fn await_queues(&self, new: &[NewQueue]) -> Result<Vec<QueueView>, Failure> {
        let wanted: BTreeSet<_> = new.iter().map(|queue| queue.name.as_str()).collect();
        let deadline = Instant::now() + READY_TIMEOUT;
        loop {
            let mut queues = self.queues(Scope::Namespace).await?;
            queues.retain(|queue| wanted.contains(queue.name()));
            if queues.iter().all(|queue| {
                queue.has_settled() && !awaits_kafka(queue) && !awaits_replay_checks(queue)
            }) || Instant::now() >= deadline
            {
                return Ok(queues);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn post(
        &self,
        operation: &str,
        kind: QueueKind,
        manifest: &Value,
        dry_run: bool,
    ) -> Result<DynamicObject, Failure> {
        let object = serde_json::from_value(manifest.clone()).expect("the manifest has metadata");
        let params = PostParams {
            field_manager: Some(FIELD_MANAGER.into()),
            dry_run,
        };
        let request = version::create_strictly(self.queue_api(kind), &params, &object);
        call(operation, request).await
    }

    fn queue_api(&self, kind: QueueKind) -> Api<DynamicObject> {
        let resource = match kind {
            QueueKind::ShareGroupDLQ => ApiResource::erase::<ShareGroupDLQ>(&()),
            QueueKind::ConsumerGroupDLQ => ApiResource::erase::<ConsumerGroupDLQ>(&()),
        };
        Api::namespaced_with(
            self.client.clone(),
            &encode_segment(&self.namespace),
            &resource,
        )
    }
}

/// Kafka has just been inspected with the same settings, so it is probably only slow.
fn awaits_kafka(queue: &QueueView) -> bool {
    queue
        .condition(conditions::READY)
        .is_some_and(|ready| ready.reason == DlqReason::KafkaUnreachable.to_string())
}

/// The first queue of a connection can be ready before Kafka has answered whether it permits
/// replays.
fn awaits_replay_checks(queue: &QueueView) -> bool {
    let replayable = queue.condition(conditions::REPLAYABLE);
    queue.not_ready_message().is_none()
        && replayable
            .is_some_and(|condition| condition.reason == DlqReason::Progressing.to_string())
}
