//! Stand-ins for Strimzi: the relevant parts of its CRDs, a `Kafka` object and a fake Topic
//! Operator.

use super::Cluster;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use redrive_kafka::admin::{
    Admin, AdminError, ConfigChange, ConfigNames, ConfigSource, NewTopic, Topic, TopicLookup,
};
use redrive_kafka::settings::Settings;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;

const APPLY: [&str; 4] = ["apply", "--server-side", "-f", "-"];

async fn install_crd(cluster: &Cluster, kind: &str, plural: &str, versions: Value) {
    let name = format!("{plural}.kafka.strimzi.io");
    let names = json!({"kind": kind, "plural": plural, "singular": kind.to_lowercase()});
    let crd = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": name},
        "spec": {"group": "kafka.strimzi.io", "scope": "Namespaced", "names": names, "versions": versions},
    });
    cluster
        .kubectl_with_stdin(&APPLY, &crd.to_string())
        .await
        .expect("the CRD is applied");
    let established = [
        "wait",
        "--for=condition=Established",
        &format!("crd/{name}"),
        "--timeout=30s",
    ];
    cluster
        .kubectl(&established)
        .await
        .expect("the CRD is established");
}

/// Installs the Kafka CRD and applies a `Kafka` named `our` with one internal listener.
pub async fn install_kafka(
    cluster: &Cluster,
    namespace: &str,
    listener: &str,
    tls: bool,
    address: &str,
) {
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let versions = json!([{"name": "v1beta2", "served": true, "storage": true, "schema": schema}]);
    install_crd(cluster, "Kafka", "kafkas", versions).await;
    let kafka = json!({
        "apiVersion": "kafka.strimzi.io/v1beta2", "kind": "Kafka",
        "metadata": {"name": "our", "namespace": namespace},
        "spec": {"kafka": {"listeners": [{"name": listener, "port": 9093, "type": "internal", "tls": tls}]}},
        "status": {"listeners": [{"name": listener, "bootstrapServers": address}]},
    });
    cluster
        .kubectl_with_stdin(&APPLY, &kafka.to_string())
        .await
        .expect("the Kafka is applied");
}

/// Installs the KafkaTopic CRD with its published schema, in both versions.
pub async fn install_kafka_topic_crd(cluster: &Cluster) {
    let condition = json!({"type": "object", "properties": {
        "type": {"type": "string"}, "status": {"type": "string"}, "lastTransitionTime": {"type": "string"},
        "reason": {"type": "string"}, "message": {"type": "string"},
    }});
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {
        "apiVersion": {"type": "string"}, "kind": {"type": "string"}, "metadata": {"type": "object"},
        "spec": {"type": "object", "properties": {
            "topicName": {"type": "string"}, "partitions": {"type": "integer", "minimum": 1},
            "replicas": {"type": "integer", "minimum": 1, "maximum": 32767},
            "config": {"type": "object", "x-kubernetes-preserve-unknown-fields": true},
        }},
        "status": {"type": "object", "properties": {
            "conditions": {"type": "array", "items": condition}, "observedGeneration": {"type": "integer"},
            "topicName": {"type": "string"}, "topicId": {"type": "string"},
        }},
    }}});
    let version = |name: &str, storage: bool| {
        let status = json!({"status": {}});
        json!({"name": name, "served": true, "storage": storage, "schema": schema, "subresources": status})
    };
    install_crd(
        cluster,
        "KafkaTopic",
        "kafkatopics",
        json!([version("v1", true), version("v1beta2", false)]),
    )
    .await;
}

/// Installs the KafkaUser CRD with the parts of its published schema that concern ACLs.
pub async fn install_kafka_user_crd(cluster: &Cluster) {
    let one_of = |words: &[&str]| json!({"type": "string", "enum": words});
    let resource = json!({"type": "object", "required": ["type"], "properties": {
        "type": one_of(&["topic", "group", "cluster", "transactionalId"]), "name": {"type": "string"},
        "patternType": one_of(&["literal", "prefix"]),
    }});
    let operations = [
        "Read",
        "Write",
        "Create",
        "Delete",
        "Alter",
        "Describe",
        "ClusterAction",
        "AlterConfigs",
        "DescribeConfigs",
        "IdempotentWrite",
        "All",
    ];
    let acl = json!({"type": "object", "required": ["resource", "operations"], "properties": {
        "type": one_of(&["allow", "deny"]), "host": {"type": "string"}, "resource": resource,
        "operations": {"type": "array", "items": one_of(&operations)},
    }});
    let schema = json!({"openAPIV3Schema": {"type": "object", "required": ["spec"], "properties": {
        "spec": {"type": "object", "properties": {
            "authentication": {"type": "object", "required": ["type"], "properties": {
                "type": one_of(&["tls", "tls-external", "scram-sha-512"]),
            }},
            "authorization": {"type": "object", "required": ["acls", "type"], "properties": {
                "type": one_of(&["simple"]), "acls": {"type": "array", "items": acl},
            }},
        }},
    }}});
    install_crd(
        cluster,
        "KafkaUser",
        "kafkausers",
        json!([{"name": "v1", "served": true, "storage": true, "schema": schema}]),
    )
    .await;
}

pub fn topics(client: &Client, namespace: &str) -> Api<DynamicObject> {
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(
        "kafka.strimzi.io",
        "v1",
        "KafkaTopic",
    ));
    Api::namespaced_with(client.clone(), namespace, &resource)
}

const FINALIZER: &str = "strimzi.io/topic-operator";
/// The real Topic Operator resyncs every 120 seconds.
const RESYNC_INTERVAL: Duration = Duration::from_millis(300);

/// Creates, alters and deletes topics to match KafkaTopics, reverts config changes by other
/// clients, and reports a status.
pub struct TopicOperator {
    task: JoinHandle<()>,
    reverts: Arc<AtomicUsize>,
}

struct Reconciler {
    api: Api<DynamicObject>,
    admin: Admin,
    reverts: Arc<AtomicUsize>,
}

impl TopicOperator {
    pub fn start(client: &Client, namespace: &str, settings: &Settings) -> Self {
        let reverts = Arc::new(AtomicUsize::new(0));
        let reconciler = Reconciler {
            api: topics(client, namespace),
            admin: Admin::connect(settings),
            reverts: reverts.clone(),
        };
        let task = tokio::spawn(async move {
            let mut interval = tokio::time::interval(RESYNC_INTERVAL);
            loop {
                interval.tick().await;
                reconciler.reconcile_all().await;
            }
        });
        Self { task, reverts }
    }

    /// Returns how often the operator has altered a topic's config to match its KafkaTopic.
    pub fn revert_count(&self) -> usize {
        self.reverts.load(Ordering::Relaxed)
    }
}

impl Drop for TopicOperator {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Reconciler {
    async fn reconcile_all(&self) {
        let selector = ListParams::default().labels("strimzi.io/cluster=our");
        for object in self
            .api
            .list(&selector)
            .await
            .map(|list| list.items)
            .unwrap_or_default()
        {
            let topic = object.data["spec"]["topicName"]
                .as_str()
                .map_or_else(|| object.name_any(), str::to_owned);
            if object.metadata.deletion_timestamp.is_some() {
                self.delete_topic(&object, &topic).await;
                continue;
            }
            if object
                .annotations()
                .get("strimzi.io/managed")
                .is_some_and(|managed| managed == "false")
            {
                continue;
            }
            if object.finalizers().is_empty() {
                self.set_finalizers(&object, &[FINALIZER]).await;
            }
            let condition = match self.reconcile_topic(&object, &topic).await {
                Ok(()) => json!({"type": "Ready", "status": "True"}),
                Err((reason, message)) => {
                    json!({"type": "Ready", "status": "False", "reason": reason, "message": message})
                }
            };
            self.write_status(&object, condition).await;
        }
    }

    async fn delete_topic(&self, object: &DynamicObject, topic: &str) {
        let Ok(lookup) = self.admin.topic(topic).await else {
            return;
        };
        if let Some(existing) = lookup.found()
            && self
                .admin
                .delete_topic_by_id(existing.id)
                .await
                .is_err_and(|error| !error.is_unknown())
        {
            return;
        }
        self.set_finalizers(object, &[]).await;
    }

    async fn set_finalizers(&self, object: &DynamicObject, finalizers: &[&str]) {
        let patch = Patch::Merge(json!({"metadata": {"finalizers": finalizers}}));
        // The next resync retries a failed patch.
        let _ = self
            .api
            .patch(&object.name_any(), &PatchParams::default(), &patch)
            .await;
    }

    async fn reconcile_topic(
        &self,
        object: &DynamicObject,
        topic: &str,
    ) -> Result<(), (&'static str, String)> {
        let kafka_error = |error: AdminError| ("KafkaError", error.to_string());
        let spec = &object.data["spec"];
        let text = |value: &Value| {
            value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned)
        };
        let config = spec["config"].as_object().cloned().unwrap_or_default();
        let configs: BTreeMap<_, _> = config
            .iter()
            .map(|(name, value)| (name.clone(), text(value)))
            .collect();
        let partitions = spec["partitions"].as_i64().map(|number| number as i32);
        match self.admin.topic(topic).await.map_err(kafka_error)? {
            TopicLookup::Found(existing) => self.alter_topic(&existing, partitions, &configs).await,
            _ => {
                let replication_factor = spec["replicas"].as_i64().map(|number| number as i16);
                let new = NewTopic {
                    name: topic.into(),
                    partitions,
                    replication_factor,
                    configs,
                };
                self.admin
                    .create_topic(&new)
                    .await
                    .map(drop)
                    .map_err(kafka_error)
            }
        }
    }

    async fn alter_topic(
        &self,
        existing: &Topic,
        partitions: Option<i32>,
        desired: &BTreeMap<String, String>,
    ) -> Result<(), (&'static str, String)> {
        let kafka_error = |error: AdminError| ("KafkaError", error.to_string());
        let current = existing.partitions.len() as i32;
        match partitions {
            Some(desired) if desired < current => {
                return Err(("NotSupported", "Decreasing partitions not supported".into()));
            }
            Some(desired) if desired > current => self
                .admin
                .grow_partitions(&existing.name, desired)
                .await
                .map_err(kafka_error)?,
            _ => {}
        }
        let Ok(configs) = self
            .admin
            .topic_config(&existing.name, ConfigNames::All)
            .await
            .map_err(kafka_error)?
        else {
            return Ok(());
        };
        let overrides = configs
            .0
            .iter()
            .filter(|(_, entry)| entry.source == ConfigSource::Topic);
        let deletions = overrides
            .filter(|(name, _)| !desired.contains_key(*name))
            .map(|(name, _)| ConfigChange::delete(name));
        let differs =
            |(name, value): &(&String, &String)| configs.value(name) != Some(value.as_str());
        let updates = desired
            .iter()
            .filter(differs)
            .map(|(name, value)| ConfigChange::set(name, value));
        let changes: Vec<_> = deletions.chain(updates).collect();
        if changes.is_empty() {
            return Ok(());
        }
        self.reverts.fetch_add(1, Ordering::Relaxed);
        self.admin
            .alter_topic_config(&existing.name, &changes)
            .await
            .map_err(kafka_error)
    }

    async fn write_status(&self, object: &DynamicObject, ready: Value) {
        let status =
            json!({"observedGeneration": object.metadata.generation, "conditions": [ready]});
        if object.data["status"] == status {
            return;
        }
        let patch = Patch::Merge(json!({"status": status}));
        // The next resync retries a failed patch.
        let _ = self
            .api
            .patch_status(&object.name_any(), &PatchParams::default(), &patch)
            .await;
    }
}
