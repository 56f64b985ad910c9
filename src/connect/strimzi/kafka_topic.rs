//! Parses and builds the parts of a Strimzi `KafkaTopic` that Redrive uses. This module does no
//! I/O.

use super::GROUP;
use crate::api::StrimziCluster;
use crate::kafka::admin::ConfigChange;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::ResourceExt;
use kube::api::DynamicObject;
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

pub const KIND: &str = "KafkaTopic";
/// Assigns a KafkaTopic to the Topic Operator of one Kafka cluster.
pub const CLUSTER_LABEL: &str = "strimzi.io/cluster";
/// The Topic Operator ignores a KafkaTopic on which this is "false".
const MANAGED_ANNOTATION: &str = "strimzi.io/managed";
/// Holds the UID of the ShareGroupDLQ for which Redrive created the KafkaTopic. Adopted KafkaTopics
/// do not have it. The name is released and stored on users' KafkaTopics.
const OWNER_ANNOTATION: &str = "redrive.dev/made-for";
/// The Kubernetes limit on object names.
const MAX_NAME_LEN: usize = 253;
const HASH_LEN: usize = 10;

/// An existing KafkaTopic, from the point of view of one ShareGroupDLQ.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KafkaTopic {
    pub name: String,
    /// Set if it is not in the ShareGroupDLQ's namespace. Redrive never changes or deletes such a
    /// KafkaTopic.
    pub other_namespace: Option<String>,
    pub uid: String,
    pub cluster: Option<String>,
    pub topic: String,
    pub partitions: Option<i32>,
    pub replicas: Option<i32>,
    pub config: BTreeMap<String, String>,
    /// The entries of `config` that this ShareGroupDLQ applied.
    pub applied_config: BTreeMap<String, String>,
    /// Whether it was created for this ShareGroupDLQ.
    pub is_owned: bool,
    /// Whether it was created for any ShareGroupDLQ, including one that no longer exists.
    pub created_by_redrive: bool,
    pub is_managed: bool,
    /// The time of the last write other than to the status, in milliseconds since the epoch.
    pub written_at: i64,
    /// The deletion timestamp, in milliseconds since the epoch.
    pub deleted_at: Option<i64>,
    pub status: OperatorStatus,
    /// The reason and message of each `Warning` condition, such as one about configs that the Topic
    /// Operator may not set.
    pub warnings: Vec<String>,
}

/// The Topic Operator's `Ready` condition on a KafkaTopic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum OperatorStatus {
    /// The Topic Operator has not reported on the current generation.
    #[default]
    Pending,
    Ready,
    NotReady {
        reason: String,
        message: String,
    },
}

impl KafkaTopic {
    /// Parses a KafkaTopic for the ShareGroupDLQ with UID `owner`. Missing fields count as unset.
    pub fn read(object: &DynamicObject, owner: &str) -> Self {
        let spec = &object.data["spec"];
        let name = object.name_any();
        let config = config_strings(&spec["config"]);
        let managed = object.managed_fields();
        let applied = applied_config_names(managed, owner);
        let time =
            |time: &k8s_openapi::apimachinery::pkg::apis::meta::v1::Time| time.0.as_millisecond();
        let spec_times = managed
            .iter()
            .filter(|entry| entry.subresource.is_none())
            .filter_map(|entry| entry.time.as_ref());
        let created = object.metadata.creation_timestamp.as_ref();
        Self {
            uid: object.uid().unwrap_or_default(),
            cluster: object.labels().get(CLUSTER_LABEL).cloned(),
            topic: spec["topicName"].as_str().unwrap_or(&name).into(),
            partitions: as_i32(&spec["partitions"]),
            replicas: as_i32(&spec["replicas"]),
            applied_config: config
                .clone()
                .into_iter()
                .filter(|(name, _)| applied.contains(name))
                .collect(),
            config,
            created_by_redrive: object.annotations().contains_key(OWNER_ANNOTATION),
            is_managed: object
                .annotations()
                .get(MANAGED_ANNOTATION)
                .is_none_or(|managed| managed != "false"),
            is_owned: object
                .annotations()
                .get(OWNER_ANNOTATION)
                .is_some_and(|uid| uid == owner),
            written_at: spec_times.chain(created).map(time).max().unwrap_or(0),
            deleted_at: object.metadata.deletion_timestamp.as_ref().map(time),
            status: parse_status(&object.data["status"], object.metadata.generation),
            warnings: parse_warnings(&object.data["status"]),
            name,
            other_namespace: None,
        }
    }

    /// Marks the KafkaTopic as belonging to another namespace. Whatever its annotations say, it is
    /// not Redrive's to change.
    pub fn in_other_namespace(self, namespace: String) -> Self {
        Self {
            other_namespace: Some(namespace),
            is_owned: false,
            created_by_redrive: false,
            applied_config: BTreeMap::new(),
            ..self
        }
    }

    pub fn describe_warnings(&self) -> Option<String> {
        let name = self.qualified_name();
        let warnings = self.warnings.join("; ");
        (!warnings.is_empty())
            .then(|| format!("the Topic Operator warns about KafkaTopic {name}: {warnings}"))
    }

    /// Returns the name for messages, with the namespace if that is not the ShareGroupDLQ's.
    pub fn qualified_name(&self) -> String {
        match &self.other_namespace {
            Some(namespace) => format!("{namespace}/{}", self.name),
            None => self.name.clone(),
        }
    }
}

fn parse_status(status: &Value, generation: Option<i64>) -> OperatorStatus {
    if status["observedGeneration"].as_i64() < generation {
        return OperatorStatus::Pending;
    }
    let conditions = status["conditions"]
        .as_array()
        .map(Vec::as_slice)
        .unwrap_or_default();
    let Some(ready) = conditions
        .iter()
        .find(|condition| condition["type"] == "Ready")
    else {
        return OperatorStatus::Pending;
    };
    let text = |field: &str| ready[field].as_str().unwrap_or_default().to_owned();
    match ready["status"].as_str() {
        Some("True") => OperatorStatus::Ready,
        Some("False") => OperatorStatus::NotReady {
            reason: text("reason"),
            message: text("message"),
        },
        _ => OperatorStatus::Pending,
    }
}

fn parse_warnings(status: &Value) -> Vec<String> {
    let conditions = status["conditions"].as_array().into_iter().flatten();
    let warnings = conditions
        .filter(|condition| condition["type"] == "Warning" && condition["status"] == "True");
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    warnings
        .map(|warning| {
            format!(
                "{}: {}",
                text(&warning["reason"]),
                text(&warning["message"])
            )
        })
        .collect()
}

fn config_strings(config: &Value) -> BTreeMap<String, String> {
    config
        .as_object()
        .into_iter()
        .flatten()
        .map(|(name, value)| (name.clone(), config_string(value)))
        .collect()
}

/// Strimzi accepts strings, numbers, booleans and lists as config values, and joins a list with
/// commas.
fn config_string(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items
            .iter()
            .map(config_string)
            .collect::<Vec<_>>()
            .join(","),
        other => other.to_string(),
    }
}

fn as_i32(value: &Value) -> Option<i32> {
    value.as_i64().and_then(|number| i32::try_from(number).ok())
}

/// Returns the names of the configs that the ShareGroupDLQ's field manager owns.
fn applied_config_names(managed: &[ManagedFieldsEntry], owner: &str) -> Vec<String> {
    let manager = field_manager(owner);
    let applied = managed
        .iter()
        .filter(|entry| entry.manager.as_ref() == Some(&manager));
    let configs =
        applied.filter_map(|entry| entry.fields_v1.as_ref()?.0["f:spec"]["f:config"].as_object());
    configs
        .flat_map(Map::keys)
        .filter_map(|name| name.strip_prefix("f:"))
        .map(str::to_owned)
        .collect()
}

/// Returns whether any other field manager owns part of the spec.
pub fn has_other_spec_managers(object: &DynamicObject, owner: &str) -> bool {
    let manager = field_manager(owner);
    let mut others = object
        .managed_fields()
        .iter()
        .filter(|entry| entry.manager.as_ref() != Some(&manager));
    others.any(|entry| {
        entry
            .fields_v1
            .as_ref()
            .is_some_and(|fields| fields.0.get("f:spec").is_some())
    })
}

/// Each ShareGroupDLQ has its own field manager, so dropping a field does not remove it for another
/// that shares the topic.
pub fn field_manager(owner: &str) -> String {
    format!("{}-{owner}", crate::runtime::FIELD_MANAGER)
}

/// The desired state of a KafkaTopic.
#[derive(Clone, Debug, PartialEq)]
pub struct DesiredKafkaTopic {
    /// The API version that the server serves.
    pub version: &'static str,
    pub name: String,
    /// The UID of the KafkaTopic to update, or `None` to create one.
    pub uid: Option<String>,
    /// The UID of the ShareGroupDLQ.
    pub owner: String,
    /// Whether the KafkaTopic is, or will be, created for this ShareGroupDLQ.
    pub is_owned: bool,
    pub cluster: String,
    pub topic: String,
    pub partitions: Option<i32>,
    pub replicas: Option<i32>,
    pub config: BTreeMap<String, String>,
    /// A description of the changes, for messages.
    pub changes: String,
    /// The configs that an update sets.
    pub config_changes: Vec<ConfigChange>,
    /// Whether the changes revert an external edit.
    pub drift: bool,
}

impl DesiredKafkaTopic {
    /// Returns the manifest for server-side apply.
    pub fn manifest(&self) -> Value {
        let mut metadata = json!({"name": self.name, "labels": {CLUSTER_LABEL: self.cluster}});
        if self.is_owned {
            metadata["annotations"] = json!({OWNER_ANNOTATION: self.owner});
        }
        // The UID keeps the apply from changing a recreated object with the same name.
        if let Some(uid) = &self.uid {
            metadata["uid"] = json!(uid);
        }
        let mut spec = json!({"topicName": self.topic, "config": self.config});
        for (field, number) in [("partitions", self.partitions), ("replicas", self.replicas)] {
            if let Some(number) = number {
                spec[field] = json!(number);
            }
        }
        json!({"apiVersion": self.api_version(), "kind": KIND, "metadata": metadata, "spec": spec})
    }

    /// Returns an empty manifest that releases all fields applied earlier. The fields of other
    /// managers stay.
    pub fn release_manifest(&self, uid: Option<String>) -> Value {
        json!({"apiVersion": self.api_version(), "kind": KIND, "metadata": {"name": self.name, "uid": uid}})
    }

    fn api_version(&self) -> String {
        format!("{GROUP}/{}", self.version)
    }
}

/// Returns whether the KafkaTopic is labeled for `cluster`.
pub fn belongs_to(kafka_topic: &KafkaTopic, cluster: &StrimziCluster) -> bool {
    kafka_topic.cluster.as_ref() == Some(&cluster.name)
}

/// Returns the KafkaTopic name for a topic. If the topic name is not a valid object name, it is
/// sanitized and a hash is appended, which keeps the result stable and unique.
pub fn name_for(topic: &str) -> String {
    if is_object_name(topic) {
        return topic.to_owned();
    }
    let lower = topic
        .to_ascii_lowercase()
        .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let stem: String = lower
        .trim_matches('-')
        .chars()
        .take(MAX_NAME_LEN - HASH_LEN - 1)
        .collect();
    let hash = &hex::encode(Sha256::digest(topic))[..HASH_LEN];
    let stem = stem.trim_end_matches('-');
    if stem.is_empty() {
        format!("topic-{hash}")
    } else {
        format!("{stem}-{hash}")
    }
}

/// Returns whether `name` is a DNS subdomain (RFC 1123).
fn is_object_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_label = |label: &str| {
        !label.is_empty()
            && label.chars().all(is_allowed)
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    name.len() <= MAX_NAME_LEN && name.split('.').all(is_label)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(change: impl Fn(&mut Value)) -> DynamicObject {
        let mut object = json!({
            "apiVersion": "kafka.strimzi.io/v1", "kind": "KafkaTopic",
            "metadata": {
                "name": "dlq.orders", "uid": "k1", "generation": 2, "creationTimestamp": "1970-01-01T00:00:01Z",
                "labels": {"strimzi.io/cluster": "our"}, "annotations": {"redrive.dev/made-for": "u1"},
                "managedFields": [
                    {"manager": "redrive-u1", "operation": "Apply", "time": "1970-01-01T00:00:02Z",
                        "fieldsV1": {"f:spec": {"f:config": {"f:retention.ms": {}}}}},
                    {"manager": "strimzi", "operation": "Update", "subresource": "status", "time": "1970-01-01T00:00:09Z"},
                ],
            },
            "spec": {"partitions": 3, "replicas": 1, "config": {"retention.ms": 1000, "a": true, "b": "x", "c": ["y", 1]}},
            "status": {"observedGeneration": 2, "conditions": [{"type": "Ready", "status": "True"}]},
        });
        change(&mut object);
        serde_json::from_value(object).expect("an object")
    }

    fn parse(change: impl Fn(&mut Value)) -> KafkaTopic {
        KafkaTopic::read(&object(change), "u1")
    }

    #[test]
    fn parses_spec_status_and_ownership() {
        let topic = parse(|_| {});
        let config = [
            ("a", "true"),
            ("b", "x"),
            ("c", "y,1"),
            ("retention.ms", "1000"),
        ];
        assert_eq!(
            topic.config,
            config
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .into()
        );
        assert_eq!(
            topic.applied_config,
            [("retention.ms".to_owned(), "1000".to_owned())].into()
        );
        assert_eq!(
            (topic.topic.as_str(), topic.partitions, topic.replicas),
            ("dlq.orders", Some(3), Some(1))
        );
        assert_eq!(
            (topic.is_owned, topic.written_at, topic.deleted_at),
            (true, 2_000, None)
        );
        assert_eq!(
            (topic.is_managed, topic.status),
            (true, OperatorStatus::Ready)
        );
        let unmanaged = parse(|object| {
            object["metadata"]["annotations"]["strimzi.io/managed"] = json!("false")
        });
        assert!(!unmanaged.is_managed);
        let other_owner =
            parse(|object| object["metadata"]["annotations"]["redrive.dev/made-for"] = json!("u2"));
        assert!(!other_owner.is_owned && other_owner.created_by_redrive);
    }

    #[test]
    fn detects_other_spec_managers() {
        let with = |manager: &str, field: &str| {
            let entry = json!({"manager": manager, "operation": "Update", "fieldsV1": {(field): {"f:partitions": {}}}});
            has_other_spec_managers(
                &object(|object| object["metadata"]["managedFields"][1] = entry.clone()),
                "u1",
            )
        };
        assert!(!has_other_spec_managers(&object(|_| {}), "u1"));
        assert!(with("kubectl", "f:spec") && with("redrive-u2", "f:spec"));
        assert!(!with("redrive-u1", "f:spec") && !with("strimzi", "f:metadata"));
    }

    #[test]
    fn status_counts_only_for_current_generation() {
        assert_eq!(
            parse(|object| object["metadata"]["generation"] = json!(3)).status,
            OperatorStatus::Pending
        );
        assert_eq!(
            parse(|object| object["status"] = Value::Null).status,
            OperatorStatus::Pending
        );
        let not_ready =
            json!([{"type": "Ready", "status": "False", "reason": "NotSupported", "message": "m"}]);
        let status = parse(|object| object["status"]["conditions"] = not_ready.clone()).status;
        assert_eq!(
            status,
            OperatorStatus::NotReady {
                reason: "NotSupported".into(),
                message: "m".into()
            }
        );
        let paused = json!([{"type": "ReconciliationPaused", "status": "True"}]);
        assert_eq!(
            parse(|object| object["status"]["conditions"] = paused.clone()).status,
            OperatorStatus::Pending
        );
    }

    #[test]
    fn warning_conditions_are_kept() {
        let warning = json!({"type": "Warning", "status": "True", "reason": "NotConfigurable", "message": "m"});
        let topic = parse(|object| {
            object["status"]["conditions"] = json!([warning, {"type": "Ready", "status": "True"}])
        });
        assert_eq!(
            (topic.status, topic.warnings),
            (OperatorStatus::Ready, vec!["NotConfigurable: m".into()])
        );
    }

    #[test]
    fn derived_names_are_valid_and_distinct() {
        for (topic, name) in [
            ("dlq.orders", "dlq.orders"),
            ("dlq.Orders", "dlq-orders-"),
            ("dlq_orders", "dlq-orders-"),
            ("dlq..orders", "dlq--orders-"),
            ("dlq.orders-", "dlq-orders-"),
            ("___", "topic-"),
            (&"A".repeat(249), &"a".repeat(242)),
        ] {
            let derived = name_for(topic);
            assert!(
                derived.starts_with(name) && is_object_name(&derived),
                "{topic}: {derived}"
            );
            assert_eq!(derived, name_for(topic));
        }
        assert_ne!(name_for("dlq.Orders"), name_for("dlq.orderS"));
    }

    #[test]
    fn manifest_contains_only_declared_fields() {
        let mut desired = DesiredKafkaTopic {
            version: "v1",
            name: "dlq.orders".into(),
            uid: None,
            owner: "u1".into(),
            is_owned: true,
            cluster: "our".into(),
            topic: "dlq.orders".into(),
            partitions: Some(3),
            replicas: None,
            config: [("a".to_owned(), "b".to_owned())].into(),
            changes: String::new(),
            config_changes: vec![],
            drift: false,
        };
        let manifest = desired.manifest();
        assert_eq!(
            manifest["spec"],
            json!({"topicName": "dlq.orders", "partitions": 3, "config": {"a": "b"}})
        );
        assert_eq!(
            manifest["metadata"]["annotations"],
            json!({"redrive.dev/made-for": "u1"})
        );
        assert_eq!(
            manifest["metadata"]["labels"],
            json!({"strimzi.io/cluster": "our"})
        );
        let release_manifest = desired.release_manifest(Some("k1".into()));
        assert_eq!(
            (&release_manifest["spec"], &release_manifest["metadata"]),
            (&Value::Null, &json!({"name": "dlq.orders", "uid": "k1"}))
        );
        (desired.is_owned, desired.uid) = (false, Some("k1".into()));
        let manifest = desired.manifest();
        assert_eq!(
            (
                &manifest["metadata"]["annotations"],
                &manifest["metadata"]["uid"]
            ),
            (&Value::Null, &json!("k1"))
        );
    }
}
