//! Warns of two queues for the same dead letters, as a copied manifest leaves them.
//!
//! They share their history in the ledger, so no message is sent twice. But suspending one does
//! not stop the automatic replay of the other.

use crate::api::{ConsumerGroupDLQ, DlqReason as Reason, QueueResource};
use crate::controllers::queue::common::plan::checks::Warning;

/// Whether `other` has the dead letters of `object`, which is on this Kafka cluster. Two queues
/// may share a group and a topic if their mappings or source topics tell their dead letters apart.
pub fn is_duplicate(
    other: &dyn QueueResource,
    object: &ConsumerGroupDLQ,
    cluster_id: &str,
) -> bool {
    let (Some(theirs), own) = (other.application(), &object.spec) else {
        return false;
    };
    let their_cluster = other
        .queue_status()
        .and_then(|status| status.broker.as_ref()?.cluster_id.as_deref());
    let has_common_source = own.source_topics.is_empty()
        || theirs.source_topics.is_empty()
        || (own.source_topics.iter()).any(|topic| theirs.source_topics.contains(topic));

    other.object_meta().uid != object.metadata.uid
        && their_cluster == Some(cluster_id)
        && theirs.group_id == own.group_id
        && theirs.topic.name == own.topic.name
        && theirs.mapping() == own.mapping()
        && has_common_source
}

pub fn warning(other: &str) -> Warning {
    Warning {
        reason: Reason::ResourceConflict,
        message: format!(
            "ConsumerGroupDLQ {other} has the same group and topic, so both list the same \
             messages, and suspending one does not stop the other. Delete one, or correct its \
             groupId and topic.name"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn queue(uid: &str, changes: Value) -> ConsumerGroupDLQ {
        let mut spec = json!({
            "kafka": {"bootstrapServers": "kafka.invalid:9092"}, "groupId": "billing",
            "topic": {"name": "shop-dlt"}, "format": "Connect", "sourceTopics": ["orders"],
        });
        for (field, value) in changes.as_object().unwrap() {
            spec[field] = value.clone();
        }
        let status = json!({"broker": {"clusterId": "here"}});
        serde_json::from_value(json!({"metadata": {"uid": uid}, "spec": spec, "status": status}))
            .unwrap()
    }

    #[test]
    fn only_a_queue_with_the_same_dead_letters_is_a_duplicate() {
        let own = queue("own", json!({}));
        for (changes, expected) in [
            (json!({}), true),
            (json!({"autoReplay": {}}), true),
            (json!({"sourceTopics": []}), true),
            (json!({"sourceTopics": ["refunds", "orders"]}), true),
            (json!({"sourceTopics": ["refunds"]}), false),
            (json!({"connector": "archive"}), false),
            (json!({"groupId": "shipping"}), false),
            (json!({"topic": {"name": "shop-fatal-dlt"}}), false),
        ] {
            let other = queue("other", changes.clone());
            assert_eq!(is_duplicate(&other, &own, "here"), expected, "{changes}");
        }
        assert!(!is_duplicate(&own, &own, "here"));
        assert!(!is_duplicate(&queue("other", json!({})), &own, "elsewhere"));
    }
}
