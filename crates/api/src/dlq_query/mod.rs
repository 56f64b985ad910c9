//! DLQQuery: one question about dead letters, and one page of its answer. A client needs only [`Asking`].

mod answers;
mod asking;
mod content;
mod questions;
mod seal;
mod status;

pub use answers::*;
pub use asking::{AskError, Asking, Question};
pub use content::Content;
pub use questions::*;
pub use seal::{AnswerKey, Recipient, SealError};
pub use status::*;

use crate::{DlqRef, schema};
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

/// The question: exactly one of messages, message, groups, activity and sent. It cannot change.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "redrive.dev",
    version = "v1alpha1",
    kind = "DLQQuery",
    plural = "dlqqueries",
    namespaced,
    doc = "One question about dead letters. The operator answers it once, and deletes it a minute later.",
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
    .message("a question cannot change; make a new DLQQuery")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("[has(self.messages), has(self.message), has(self.groups), has(self.activity), has(self.sent)].exists_one(asked, asked)")
    .message("set exactly one of messages, message, groups, activity and sent"))]
#[x_kube(validation = Rule::new("has(self.answerTo) || !(has(self.messages) || has(self.message))")
    .message("payloads are only answered sealed: set answerTo, or let kubectl redrive messages do it")
    .field_path(".answerTo")
    .reason(Reason::FieldValueRequired))]
pub struct DLQQuerySpec {
    /// The ShareGroupDLQ in this namespace that is asked about.
    pub dlq_ref: DlqRef,

    /// A list of messages, each with the beginning of its key and value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages: Option<MessagesQuestion>,

    /// One whole message, with its earlier attempts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<MessageQuestion>,

    /// Counts by cause, the broker's words, source topic and time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<GroupsQuestion>,

    /// Who replayed or dismissed what, when, why, and how it ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub activity: Option<ActivityQuestion>,

    /// Every message that one replay sent, and where to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sent: Option<SentQuestion>,

    /// A one-time X25519 public key, 32 bytes in base64. The answer is sealed to it. Absent: the answer is plain JSON,
    /// which only groups, activity and sent allow.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z0-9+/]{43}=$')")
        .message("not an X25519 public key: give its 32 raw bytes in base64, 44 characters"))]
    pub answer_to: Option<String>,
}
