//! The manifests of the queues that a command works on.

use parking_lot::Mutex;
use redrive_api::{
    ConsumerGroupDLQ, PayloadSpec, QueueKind, QueueResource, ShareGroupDLQ, ShareGroupDLQStatus,
};
use redrive_core::format::Format;
use redrive_core::queue::directory::{DeclaredQueue, Directory};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub enum Manifest {
    Share(Box<ShareGroupDLQ>),
    Consumer(Box<ConsumerGroupDLQ>),
}

impl Manifest {
    pub fn parse(mut manifest: Value) -> Result<Self, String> {
        // Caches are keyed by the UID.
        let metadata = &manifest["metadata"];
        let identity = json!([manifest["kind"], metadata["namespace"], metadata["name"]]);
        manifest["metadata"]["uid"] = identity.to_string().into();
        manifest["status"] = Value::Null;

        let parsed = if manifest["kind"] == json!(QueueKind::ShareGroupDLQ) {
            serde_path_to_error::deserialize(manifest).map(Self::Share)
        } else {
            serde_path_to_error::deserialize(manifest).map(Self::Consumer)
        };
        parsed.map_err(|error| format!("{error}."))
    }

    pub fn resource(&self) -> &dyn QueueResource {
        match self {
            Self::Share(queue) => &**queue,
            Self::Consumer(queue) => &**queue,
        }
    }

    pub fn status_mut(&mut self) -> &mut ShareGroupDLQStatus {
        match self {
            Self::Share(queue) => queue.status.get_or_insert_default(),
            Self::Consumer(queue) => queue.status.get_or_insert_default(),
        }
    }

    pub fn set_payload(&mut self, payload: Option<PayloadSpec>) {
        match self {
            Self::Share(queue) => queue.spec.payload = payload,
            Self::Consumer(queue) => queue.spec.payload = payload,
        }
    }

    pub fn to_json(&self) -> Value {
        match self {
            Self::Share(queue) => json!(queue),
            Self::Consumer(queue) => json!(queue),
        }
    }
}

/// Stands in for the operator's cache of queues. All are on the one cluster that the command reads.
#[derive(Default)]
pub struct Declared {
    queues: Mutex<Vec<DeclaredQueue>>,
    /// The first ShareGroupDLQ of each group, as `<namespace>/<name>`.
    share_groups: Mutex<BTreeMap<String, String>>,
    /// The topics that a KafkaTopic in the input creates or changes.
    kafka_topics: Mutex<BTreeSet<String>>,
}

impl Declared {
    pub fn add_kafka_topic(&self, manifest: &Value) {
        let name = manifest["spec"]["topicName"].as_str();
        let name = name.or(manifest["metadata"]["name"].as_str());
        self.kafka_topics.lock().extend(name.map(str::to_owned));
    }

    pub fn has_kafka_topic(&self, topic: &str) -> bool {
        self.kafka_topics.lock().contains(topic)
    }

    /// Returns an earlier ShareGroupDLQ for the same group.
    pub fn conflicting(&self, queue: &dyn QueueResource) -> Option<String> {
        let first = self.share_groups.lock().get(queue.group_id()).cloned();
        first.filter(|first| *first != full_name(queue))
    }

    pub fn add(&self, queue: &dyn QueueResource) {
        if queue.application().is_none() {
            let mut groups = self.share_groups.lock();
            groups
                .entry(queue.group_id().into())
                .or_insert_with(|| full_name(queue));
        }
        let Some(topic) = queue.declared_topic() else {
            return;
        };
        let format = queue.application().map(Format::of_application);
        self.queues.lock().push(DeclaredQueue {
            namespace: queue.queue_namespace().into(),
            reference: queue.dlq_ref(),
            group: queue.group_id().into(),
            topic: topic.into(),
            format: format.unwrap_or_default(),
        });
    }
}

fn full_name(queue: &dyn QueueResource) -> String {
    let name = format!("{}/{}", queue.queue_namespace(), queue.queue_name());
    name.trim_start_matches('/').into()
}

impl Directory for Declared {
    fn find(&self, _: &str, group: &str, topics: &BTreeSet<String>) -> Vec<DeclaredQueue> {
        let matches = |it: &&DeclaredQueue| it.group == group || topics.contains(&it.topic);
        self.queues.lock().iter().filter(matches).cloned().collect()
    }
}
