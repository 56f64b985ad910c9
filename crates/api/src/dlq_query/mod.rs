//! DLQQuery: a read-only query about dead letters, and one page of its answer. Clients use
//! [`QueryPager`].

mod answers;
mod causes;
mod content;
mod decoded;
mod discover;
mod edit;
mod export;
mod history;
mod pager;
mod questions;
mod seal;
mod status;
mod why;

pub use answers::*;
pub use causes::*;
pub use content::Content;
pub use decoded::Decoded;
pub use discover::*;
pub use edit::*;
pub use export::*;
pub use history::*;
pub use pager::{PagerError, QueryPager, Question};
pub use questions::*;
pub use seal::{AnswerKey, Recipient, SealError};
pub use status::*;
pub use why::*;

use crate::{DlqRef, schema};
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

/// The query. Set exactly one of messages, message, export, groups, why, activity, sent and
/// discover. Immutable.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "redrive.dev",
    version = "v1alpha1",
    kind = "DLQQuery",
    plural = "dlqqueries",
    namespaced,
    doc = "A read-only query about dead letters. The operator answers it once and deletes it a \
           minute later.",
    status = "DLQQueryStatus",
    derive = "PartialEq",
    printcolumn = r#"{"name": "Queue", "type": "string", "jsonPath": ".spec.dlqRef.name"}"#,
    printcolumn = r#"{"name": "State", "type": "string", "jsonPath": ".status.conditions[?(@.type==\"Succeeded\")].reason"}"#,
    printcolumn = r#"{"name": "Scanned", "type": "integer", "jsonPath": ".status.scanned"}"#,
    printcolumn = r#"{"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"}"#
)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = schema::for_kubernetes)]
#[x_kube(validation = Rule::new("self == oldSelf")
    .message("spec cannot change; create a new DLQQuery")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("[has(self.messages), has(self.message), has(self.export), has(self.groups), has(self.why), has(self.activity), has(self.sent), has(self.discover)].exists_one(asked, asked)")
    .message("set exactly one of messages, message, export, groups, why, activity, sent and discover"))]
#[x_kube(validation = Rule::new("has(self.answerTo) || !(has(self.messages) || has(self.message) || has(self.export) || has(self.why))")
    .message("answers that contain payloads must be encrypted; set answerTo, or use kubectl redrive messages")
    .field_path(".answerTo")
    .reason(Reason::FieldValueRequired))]
pub struct DLQQuerySpec {
    /// The queue in this namespace to query.
    pub dlq_ref: DlqRef,

    /// List messages, each with the start of its key and value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages: Option<MessagesQuestion>,

    /// Get one complete message and its history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<MessageQuestion>,

    /// Get complete messages, oldest first, up to the dead letters that existed when the first page
    /// was read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub export: Option<ExportQuestion>,

    /// Count messages by cause, broker error, source topic and time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<GroupsQuestion>,

    /// Find what failed messages have in common, compared with neighbors that did not fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why: Option<WhyQuestion>,

    /// List replays and dismissals: who requested each one, when and why, and how it ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub activity: Option<ActivityQuestion>,

    /// List every message that one replay sent, and where it went.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sent: Option<SentQuestion>,

    /// List the groups in the queue's Kafka cluster, with what is needed to declare queues for
    /// them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub discover: Option<DiscoverQuestion>,

    /// Read and filter the true values, although the queue masks them. It requires the verb unmask
    /// on the queue, and the user's name in the annotation redrive.dev/queried-by.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unmask: Option<Unmask>,

    /// A one-time X25519 public key (32 bytes in base64) to encrypt the answer to. Required for
    /// messages, message, export and why. If omitted, the answer is plain JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z0-9+/]{43}=$')")
        .message("not an X25519 public key: encode its 32 raw bytes in base64, which gives 44 characters"))]
    pub answer_to: Option<String>,
}

/// A request to see masked values.
#[derive(schemars::JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Unmask {
    /// Why they are needed. It is recorded in the operator's log and in an Event.
    #[schemars(length(min = 1, max = 512))]
    pub reason: String,
}

impl DLQQuerySpec {
    /// Returns the name of the field that holds the question.
    pub fn query_type(&self) -> &'static str {
        let types = [
            ("messages", self.messages.is_some()),
            ("message", self.message.is_some()),
            ("export", self.export.is_some()),
            ("groups", self.groups.is_some()),
            ("why", self.why.is_some()),
            ("activity", self.activity.is_some()),
            ("sent", self.sent.is_some()),
            ("discover", self.discover.is_some()),
        ];
        types
            .into_iter()
            .find(|(_, is_set)| *is_set)
            .map_or("unknown", |(name, _)| name)
    }
}
