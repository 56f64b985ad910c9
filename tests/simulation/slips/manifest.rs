//! A queue's manifest, and the rules by which the API server would refuse it.

use crate::api_server::kafka_spec;
use crate::support::apply::merge_patch;
use redrive::api::{ConsumerGroupDLQSpec, DeadLetterFormat, QueueKind, ShareGroupDLQSpec};
use serde_json::{Value, json};

/// The delay of automatic replay.
pub const DELAY_SECONDS: i64 = 10;

#[derive(Clone, PartialEq)]
pub struct Manifest {
    pub kind: QueueKind,
    /// The fields of the spec that describe Kafka. Only these have slips.
    pub claims: Value,
    /// The other fields, such as `autoReplay`.
    pub settings: Value,
}

impl Manifest {
    pub fn new(kind: QueueKind, claims: Value) -> Self {
        let settings = json!({
            "kafka": kafka_spec(),
            "autoReplay": {"delay": format!("{DELAY_SECONDS}s")},
            "commitIntervalSeconds": 0,
            "gracePeriodSeconds": 1,
        });
        Self {
            kind,
            claims,
            settings,
        }
    }

    pub fn share_spec(&self) -> serde_json::Result<ShareGroupDLQSpec> {
        serde_json::from_value(merge_patch(&self.settings, self.claims.clone()))
    }

    pub fn consumer_spec(&self) -> serde_json::Result<ConsumerGroupDLQSpec> {
        serde_json::from_value(merge_patch(&self.settings, self.claims.clone()))
    }

    /// Whether an edit can turn a queue with this manifest into the other.
    pub fn can_become(&self, other: &Self) -> bool {
        self.kind == other.kind
            && self.claims["groupId"] == other.claims["groupId"]
            && self.claims["topic"]["name"] == other.claims["topic"]["name"]
    }

    /// Whether the CRD accepts the manifest. The model of the API server validates nothing.
    pub fn is_valid(&self) -> bool {
        match self.kind {
            QueueKind::ShareGroupDLQ => self.share_spec().is_ok(),
            QueueKind::ConsumerGroupDLQ => self
                .consumer_spec()
                .is_ok_and(|spec| fields_agree(&spec) && mapping_is_complete(&spec)),
        }
    }
}

fn fields_agree(spec: &ConsumerGroupDLQSpec) -> bool {
    use DeadLetterFormat::{Connect, Custom, SpringRetryTopics};
    (spec.format == Custom) == spec.custom.is_some()
        && (spec.connector.is_none() || spec.format == Connect)
        && (spec.retry_topics.is_empty() || matches!(spec.format, SpringRetryTopics | Custom))
        && !spec.source_topics.contains(&spec.topic.name)
}

fn mapping_is_complete(spec: &ConsumerGroupDLQSpec) -> bool {
    let Some(mapping) = &spec.custom else {
        return true;
    };
    let envelope = mapping.envelope.as_deref().cloned().unwrap_or_default();
    let topic = mapping.topic.as_ref();
    mapping.partition.is_some() == mapping.offset.is_some()
        && envelope.partition.is_some() == envelope.offset.is_some()
        && topic.is_none_or(|topic| topic.header.is_some() != topic.value.is_some())
        && (!mapping.has_position() || topic.is_some() || envelope.topic.is_some())
        && (mapping.envelope.is_none() || envelope.value.is_some() || mapping.has_position())
}
