//! A Strimzi `KafkaTopic` as far as it matters here: what is read of one, and what is written. No I/O.

use crate::api::StrimziCluster;
use crate::connect::strimzi::GROUP;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::ResourceExt;
use kube::api::DynamicObject;
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

pub const KIND: &str = "KafkaTopic";
/// By this label the topic operator of a Kafka cluster knows its topics.
const CLUSTER: &str = "strimzi.io/cluster";
/// Where it is "false" the topic operator leaves the topic alone.
const MANAGED: &str = "strimzi.io/managed";
/// Has the uid of the ShareGroupDLQ that a KafkaTopic was made for. It is on none that was only changed.
const MADE_FOR: &str = "redrive.dev/made-for";
/// The longest name an object may have.
const LONGEST_NAME: usize = 253;
const HASH: usize = 10;

/// A KafkaTopic as it is.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KafkaTopic {
    pub name: String,
    pub uid: String,
    pub cluster: Option<String>,
    pub topic: String,
    pub partitions: Option<i32>,
    pub replicas: Option<i32>,
    pub config: BTreeMap<String, String>,
    /// Of the config, what was written for the ShareGroupDLQ that looks.
    pub own_config: BTreeMap<String, String>,
    /// It was made for the ShareGroupDLQ that looks.
    pub is_ours: bool,
    /// It was made for some ShareGroupDLQ, which may be gone.
    pub is_redrives: bool,
    pub is_managed: bool,
    /// When anything but its status was written last, in milliseconds since the epoch.
    pub written: i64,
    /// Since when it is being deleted, in milliseconds since the epoch.
    pub deleted: Option<i64>,
    pub told: OperatorSays,
}

/// What the topic operator says of a KafkaTopic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum OperatorSays {
    /// Nothing yet of the KafkaTopic as it is now.
    #[default]
    Nothing,
    Ready,
    NotReady {
        reason: String,
        message: String,
    },
}

impl KafkaTopic {
    /// Reads one for the ShareGroupDLQ of that uid. Fields that are not there are as if not set.
    pub fn read(found: &DynamicObject, owner: &str) -> Self {
        let spec = &found.data["spec"];
        let name = found.name_any();
        let config = texts(&spec["config"]);
        let managed = found.managed_fields();
        let own = own_names(managed, owner);
        let time = |time: &k8s_openapi::apimachinery::pkg::apis::meta::v1::Time| time.0.as_millisecond();
        let of_spec =
            managed.iter().filter(|entry| entry.subresource.is_none()).filter_map(|entry| entry.time.as_ref());
        let created = found.metadata.creation_timestamp.as_ref();
        Self {
            uid: found.uid().unwrap_or_default(),
            cluster: found.labels().get(CLUSTER).cloned(),
            topic: spec["topicName"].as_str().unwrap_or(&name).into(),
            partitions: whole(&spec["partitions"]),
            replicas: whole(&spec["replicas"]),
            own_config: config.clone().into_iter().filter(|(name, _)| own.contains(name)).collect(),
            config,
            is_redrives: found.annotations().contains_key(MADE_FOR),
            is_managed: found.annotations().get(MANAGED).is_none_or(|managed| managed != "false"),
            is_ours: found.annotations().get(MADE_FOR).is_some_and(|of| of == owner),
            written: of_spec.chain(created).map(time).max().unwrap_or(0),
            deleted: found.metadata.deletion_timestamp.as_ref().map(time),
            told: says(&found.data["status"], found.metadata.generation),
            name,
        }
    }
}

fn says(status: &Value, generation: Option<i64>) -> OperatorSays {
    if status["observedGeneration"].as_i64() < generation {
        return OperatorSays::Nothing;
    }
    let conditions = status["conditions"].as_array().map(Vec::as_slice).unwrap_or_default();
    let Some(ready) = conditions.iter().find(|condition| condition["type"] == "Ready") else {
        return OperatorSays::Nothing;
    };
    let text = |field: &str| ready[field].as_str().unwrap_or_default().to_owned();
    match ready["status"].as_str() {
        Some("True") => OperatorSays::Ready,
        Some("False") => OperatorSays::NotReady { reason: text("reason"), message: text("message") },
        _ => OperatorSays::Nothing,
    }
}

/// Strimzi takes texts, numbers and booleans for values.
fn texts(config: &Value) -> BTreeMap<String, String> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    config.as_object().into_iter().flatten().map(|(name, value)| (name.clone(), text(value))).collect()
}

fn whole(value: &Value) -> Option<i32> {
    value.as_i64().and_then(|number| i32::try_from(number).ok())
}

/// The configs that the ShareGroupDLQ's field manager holds.
fn own_names(managed: &[ManagedFieldsEntry], owner: &str) -> Vec<String> {
    let manager = field_manager(owner);
    let own = managed.iter().filter(|entry| entry.manager.as_ref() == Some(&manager));
    let configs = own.filter_map(|entry| entry.fields_v1.as_ref()?.0["f:spec"]["f:config"].as_object());
    configs.flat_map(Map::keys).filter_map(|name| name.strip_prefix("f:")).map(str::to_owned).collect()
}

/// Whether anybody but that ShareGroupDLQ has written some of its spec.
pub fn is_written_by_others(found: &DynamicObject, owner: &str) -> bool {
    let manager = field_manager(owner);
    let mut others = found.managed_fields().iter().filter(|entry| entry.manager.as_ref() != Some(&manager));
    others.any(|entry| entry.fields_v1.as_ref().is_some_and(|fields| fields.0.get("f:spec").is_some()))
}

/// Each ShareGroupDLQ has one of its own: what one no longer writes is not taken from another that has the same topic.
pub fn field_manager(owner: &str) -> String {
    format!("{}-{owner}", crate::runtime::FIELD_MANAGER)
}

/// A KafkaTopic as it is to be.
#[derive(Clone, Debug, PartialEq)]
pub struct Declaration {
    /// Of the API, as it is served.
    pub version: &'static str,
    pub name: String,
    /// Of the one that is changed; none where it is to be made.
    pub uid: Option<String>,
    /// Of the ShareGroupDLQ.
    pub owner: String,
    /// It is, or was, made by us.
    pub is_ours: bool,
    pub cluster: String,
    pub topic: String,
    pub partitions: Option<i32>,
    pub replicas: Option<i32>,
    pub config: BTreeMap<String, String>,
    /// What of it is new, for people.
    pub changes: String,
    /// Somebody else changed it.
    pub drift: bool,
}

impl Declaration {
    /// What is applied.
    pub fn manifest(&self) -> Value {
        let mut metadata = json!({"name": self.name, "labels": {CLUSTER: self.cluster}});
        if self.is_ours {
            metadata["annotations"] = json!({MADE_FOR: self.owner});
        }
        // An object made anew under the name is another one.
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

    /// What is applied to the one of that uid to take back all that was applied before: what others have written stays.
    pub fn withdrawal(&self, uid: Option<String>) -> Value {
        json!({"apiVersion": self.api_version(), "kind": KIND, "metadata": {"name": self.name, "uid": uid}})
    }

    fn api_version(&self) -> String {
        format!("{GROUP}/{}", self.version)
    }
}

/// Whether the KafkaTopic is one of that cluster.
pub fn is_of(found: &KafkaTopic, cluster: &StrimziCluster) -> bool {
    found.cluster.as_ref() == Some(&cluster.name)
}

/// The name of the KafkaTopic for a topic: the topic's own where an object may have it, else one made of it, which is the
/// same each time and another for each topic.
pub fn name_for(topic: &str) -> String {
    if is_object_name(topic) {
        return topic.to_owned();
    }
    let lower = topic.to_ascii_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let kept: String = lower.trim_matches('-').chars().take(LONGEST_NAME - HASH - 1).collect();
    let hash = &hex::encode(Sha256::digest(topic))[..HASH];
    let kept = kept.trim_end_matches('-');
    if kept.is_empty() { format!("topic-{hash}") } else { format!("{kept}-{hash}") }
}

/// A DNS subdomain (RFC 1123).
fn is_object_name(name: &str) -> bool {
    let inner = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_label =
        |label: &str| !label.is_empty() && label.chars().all(inner) && !label.starts_with('-') && !label.ends_with('-');
    name.len() <= LONGEST_NAME && name.split('.').all(is_label)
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
            "spec": {"partitions": 3, "replicas": 1, "config": {"retention.ms": 1000, "a": true, "b": "x"}},
            "status": {"observedGeneration": 2, "conditions": [{"type": "Ready", "status": "True"}]},
        });
        change(&mut object);
        serde_json::from_value(object).expect("an object")
    }

    fn found(change: impl Fn(&mut Value)) -> KafkaTopic {
        KafkaTopic::read(&object(change), "u1")
    }

    #[test]
    fn what_is_read_of_one() {
        let topic = found(|_| {});
        let config = [("a", "true"), ("b", "x"), ("retention.ms", "1000")];
        assert_eq!(topic.config, config.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
        assert_eq!(topic.own_config, [("retention.ms".to_owned(), "1000".to_owned())].into());
        assert_eq!((topic.topic.as_str(), topic.partitions, topic.replicas), ("dlq.orders", Some(3), Some(1)));
        assert_eq!((topic.is_ours, topic.written, topic.deleted), (true, 2_000, None));
        assert_eq!((topic.is_managed, topic.told), (true, OperatorSays::Ready));
        let unmanaged = found(|object| object["metadata"]["annotations"]["strimzi.io/managed"] = json!("false"));
        assert!(!unmanaged.is_managed);
        let others = found(|object| object["metadata"]["annotations"]["redrive.dev/made-for"] = json!("u2"));
        assert!(!others.is_ours && others.is_redrives);
    }

    #[test]
    fn one_whose_spec_others_have_written_too_is_known_by_its_managers() {
        let with = |manager: &str, delete: &str| {
            let entry =
                json!({"manager": manager, "operation": "Update", "fieldsV1": {(delete): {"f:partitions": {}}}});
            is_written_by_others(&object(|of| of["metadata"]["managedFields"][1] = entry.clone()), "u1")
        };
        assert!(!is_written_by_others(&object(|_| {}), "u1"));
        assert!(with("kubectl", "f:spec") && with("redrive-u2", "f:spec"));
        assert!(!with("redrive-u1", "f:spec") && !with("strimzi", "f:metadata"));
    }

    #[test]
    fn what_the_operator_says_counts_for_the_present_generation_alone() {
        assert_eq!(found(|object| object["metadata"]["generation"] = json!(3)).told, OperatorSays::Nothing);
        assert_eq!(found(|object| object["status"] = Value::Null).told, OperatorSays::Nothing);
        let refused = json!([{"type": "Ready", "status": "False", "reason": "NotSupported", "message": "m"}]);
        let told = found(|object| object["status"]["conditions"] = refused.clone()).told;
        assert_eq!(told, OperatorSays::NotReady { reason: "NotSupported".into(), message: "m".into() });
        let paused = json!([{"type": "ReconciliationPaused", "status": "True"}]);
        assert_eq!(found(|object| object["status"]["conditions"] = paused.clone()).told, OperatorSays::Nothing);
    }

    #[test]
    fn each_topic_has_a_name_that_an_object_may_have() {
        for (topic, name) in [
            ("dlq.orders", "dlq.orders"),
            ("dlq.Orders", "dlq-orders-"),
            ("dlq_orders", "dlq-orders-"),
            ("dlq..orders", "dlq--orders-"),
            ("dlq.orders-", "dlq-orders-"),
            ("___", "topic-"),
            (&"A".repeat(249), &"a".repeat(242)),
        ] {
            let found = name_for(topic);
            assert!(found.starts_with(name) && is_object_name(&found), "{topic}: {found}");
            assert_eq!(found, name_for(topic));
        }
        assert_ne!(name_for("dlq.Orders"), name_for("dlq.orderS"));
    }

    #[test]
    fn no_more_than_is_declared_is_written() {
        let mut of = Declaration {
            version: "v1",
            name: "dlq.orders".into(),
            uid: None,
            owner: "u1".into(),
            is_ours: true,
            cluster: "our".into(),
            topic: "dlq.orders".into(),
            partitions: Some(3),
            replicas: None,
            config: [("a".to_owned(), "b".to_owned())].into(),
            changes: String::new(),
            drift: false,
        };
        let manifest = of.manifest();
        assert_eq!(manifest["spec"], json!({"topicName": "dlq.orders", "partitions": 3, "config": {"a": "b"}}));
        assert_eq!(manifest["metadata"]["annotations"], json!({"redrive.dev/made-for": "u1"}));
        assert_eq!(manifest["metadata"]["labels"], json!({"strimzi.io/cluster": "our"}));
        let withdrawal = of.withdrawal(Some("k1".into()));
        assert_eq!(
            (&withdrawal["spec"], &withdrawal["metadata"]),
            (&Value::Null, &json!({"name": "dlq.orders", "uid": "k1"}))
        );
        (of.is_ours, of.uid) = (false, Some("k1".into()));
        let manifest = of.manifest();
        assert_eq!((&manifest["metadata"]["annotations"], &manifest["metadata"]["uid"]), (&Value::Null, &json!("k1")));
    }
}
