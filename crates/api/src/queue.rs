//! What ShareGroupDLQ and ConsumerGroupDLQ have in common.

use crate::{
    Approval, AutoReplay, Canary, Cause, Condition, ConsumerGroupDLQ, ConsumerGroupDLQSpec,
    FORMAT_PENDING, HeaderMapping, Kafka, Mask, PayloadSpec, ReplayTopic, ShareGroupDLQ,
    ShareGroupDLQStatus, schema,
};
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::Resource;
use kube::core::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt;

/// A queue in the same namespace.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Hash)]
#[serde(rename_all = "camelCase")]
pub struct DlqRef {
    /// Kind of the queue. Defaults to ShareGroupDLQ.
    // The default is never written, because the ledger holds digests of specs that predate this
    // field.
    #[serde(default, skip_serializing_if = "QueueKind::is_default")]
    pub kind: QueueKind,

    /// Name of the queue.
    #[schemars(with = "schema::ResourceName")]
    pub name: String,
}

/// A name alone refers to a ShareGroupDLQ.
impl<T: Into<String>> From<T> for DlqRef {
    fn from(name: T) -> Self {
        Self {
            kind: QueueKind::default(),
            name: name.into(),
        }
    }
}

#[derive(
    JsonSchema,
    Serialize,
    Deserialize,
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    strum::Display,
)]
pub enum QueueKind {
    #[default]
    ShareGroupDLQ,
    ConsumerGroupDLQ,
}

impl QueueKind {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The kind as it is typed in a kubectl command.
    pub fn singular(self) -> &'static str {
        match self {
            Self::ShareGroupDLQ => "sharegroupdlq",
            Self::ConsumerGroupDLQ => "consumergroupdlq",
        }
    }
}

/// A ShareGroupDLQ or a ConsumerGroupDLQ.
pub trait QueueResource: fmt::Debug + Send + Sync {
    fn queue_kind(&self) -> QueueKind;
    fn object_meta(&self) -> &ObjectMeta;
    fn queue_status(&self) -> Option<&ShareGroupDLQStatus>;
    fn kafka(&self) -> &Kafka;
    fn group_id(&self) -> &str;
    /// The dead-letter topic, if the spec names it.
    fn declared_topic(&self) -> Option<&str>;
    fn payload(&self) -> Option<&PayloadSpec>;
    fn replay_topic(&self) -> Option<&ReplayTopic> {
        None
    }
    fn approval(&self) -> Option<Approval> {
        None
    }

    fn masks(&self) -> &[Mask] {
        self.payload().map_or(&[], |payload| &payload.mask)
    }

    /// `spec.autoReplay`, with the defaults that depend on the kind and the format.
    fn auto_replay(&self) -> Option<Cow<'_, AutoReplay>>;
    fn is_suspended(&self) -> bool;
    /// Whether the spec ensures that new dead letters embed the payload.
    fn copies_records(&self) -> bool;
    /// The spec that describes the application, or `None` if brokers write the dead letters.
    fn application(&self) -> Option<&ConsumerGroupDLQSpec>;
    fn object_reference(&self) -> ObjectReference;
    fn owner_reference(&self) -> Option<OwnerReference>;

    /// Whether it still has the empty mapping that `create` gives a queue for an empty topic.
    fn is_format_pending(&self) -> bool {
        self.object_meta()
            .annotations
            .as_ref()
            .is_some_and(|annotations| annotations.contains_key(FORMAT_PENDING))
            && self
                .application()
                .is_some_and(|spec| spec.mapping() == HeaderMapping::default())
    }

    /// Returns the conditions, which are empty before the first reconcile.
    fn conditions(&self) -> &[Condition] {
        self.queue_status()
            .map(|status| status.conditions.as_slice())
            .unwrap_or_default()
    }

    fn queue_name(&self) -> &str {
        self.object_meta().name.as_deref().unwrap_or_default()
    }

    fn queue_namespace(&self) -> &str {
        self.object_meta().namespace.as_deref().unwrap_or_default()
    }

    fn annotation(&self, name: &str) -> Option<&str> {
        Some(self.object_meta().annotations.as_ref()?.get(name)?)
    }

    fn dlq_ref(&self) -> DlqRef {
        DlqRef {
            kind: self.queue_kind(),
            name: self.queue_name().into(),
        }
    }

    /// The canary settings that a replay of this queue should start from.
    fn default_canary(&self) -> Canary {
        self.application()
            .map(ConsumerGroupDLQSpec::canary)
            .unwrap_or_default()
    }
}

/// Implements the methods that read the same fields in both kinds.
macro_rules! common_fields {
    ($kind:ident) => {
        fn queue_kind(&self) -> QueueKind {
            QueueKind::$kind
        }

        fn object_meta(&self) -> &ObjectMeta {
            &self.metadata
        }

        fn queue_status(&self) -> Option<&ShareGroupDLQStatus> {
            self.status.as_ref()
        }

        fn kafka(&self) -> &Kafka {
            &self.spec.kafka
        }

        fn group_id(&self) -> &str {
            &self.spec.group_id
        }

        fn payload(&self) -> Option<&PayloadSpec> {
            self.spec.payload.as_ref()
        }

        fn replay_topic(&self) -> Option<&ReplayTopic> {
            self.spec.replay_topic.as_ref()
        }

        fn approval(&self) -> Option<Approval> {
            self.spec.approval
        }

        fn is_suspended(&self) -> bool {
            self.spec.suspend
        }

        fn object_reference(&self) -> ObjectReference {
            self.object_ref(&())
        }

        fn owner_reference(&self) -> Option<OwnerReference> {
            self.owner_ref(&())
        }
    };
}

impl QueueResource for ShareGroupDLQ {
    common_fields!(ShareGroupDLQ);

    fn declared_topic(&self) -> Option<&str> {
        self.spec.topic.name.as_deref()
    }

    fn auto_replay(&self) -> Option<Cow<'_, AutoReplay>> {
        self.spec.auto_replay.as_deref().map(Cow::Borrowed)
    }

    fn copies_records(&self) -> bool {
        self.spec.copy_records == Some(true)
    }

    fn application(&self) -> Option<&ConsumerGroupDLQSpec> {
        None
    }
}

impl QueueResource for ConsumerGroupDLQ {
    common_fields!(ConsumerGroupDLQ);

    fn declared_topic(&self) -> Option<&str> {
        Some(&self.spec.topic.name)
    }

    fn auto_replay(&self) -> Option<Cow<'_, AutoReplay>> {
        let mut policy = self.spec.auto_replay.as_deref()?.clone();
        // Every dead letter that an application writes has this cause.
        policy.selection.causes = vec![Cause::Other];
        // The API server fills in a timeout that knows nothing of the format.
        if policy.canary.step_timeout_seconds == Canary::default().step_timeout_seconds {
            policy.canary.step_timeout_seconds = self.spec.canary().step_timeout_seconds;
        }
        Some(Cow::Owned(policy))
    }

    fn copies_records(&self) -> bool {
        true
    }

    fn application(&self) -> Option<&ConsumerGroupDLQSpec> {
        Some(&self.spec)
    }
}
