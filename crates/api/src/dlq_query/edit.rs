//! What queries say about edits, and the encrypted value that replaces a message's own.

use super::{AnswerKey, Content, Recipient, SealError};
use serde::{Deserialize, Serialize};

/// What a client needs to replace the value of a message.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Draft {
    /// The public key of the leading operator process. It changes with the leader.
    pub key: String,
    /// An opaque name of the queue, for [`NewValue::queue`].
    pub queue: String,
    /// The value as text to edit, or `None` if there is an `error`.
    pub document: Option<Content>,
    pub error: Option<String>,
}

/// The content of `spec.edit.sealedValue`. It names its message, so that a copy cannot be applied
/// to, or read through, another.
#[derive(Serialize, Deserialize)]
pub struct NewValue {
    /// Random text that keeps anyone from guessing the value from its digest.
    pub salt: String,
    pub queue: String,
    /// The partition and offset of the dead letter.
    pub partition: i32,
    pub offset: i64,
    /// The edited [`Draft::document`].
    pub document: String,
}

impl NewValue {
    /// Encrypts the value to a [`Draft::key`].
    pub fn seal(&self, key: &str) -> Result<String, SealError> {
        Recipient::new(key)?.seal(serde_json::json!(self).to_string().as_bytes())
    }

    /// Returns `None` unless `sealed` is a value that was encrypted to `key`.
    pub fn open(sealed: &str, key: &AnswerKey) -> Option<Self> {
        serde_json::from_slice(&key.open(sealed).ok()?).ok()
    }
}

/// What an edit would do to one message. It has neither changes nor an error if the message stays
/// the same.
#[derive(Serialize, Deserialize, Clone, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct EditDiff {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
    /// The number of further changes.
    pub omitted: usize,
    /// Why the message cannot be edited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Set with an error if no other edit could change the value either, not even a replacement.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
    /// Set if masks hide some of the change, so that the old and the new value cannot be compared.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub masked: bool,
}

/// One changed field or header. Long values are cut.
#[derive(Serialize, Deserialize, Clone, PartialEq)]
pub struct Change {
    /// A jq path such as `.total.currency` or `$headers["tenant"]`.
    pub path: String,
    /// `None` if the field is added.
    pub before: Option<String>,
    /// `None` if it is removed.
    pub after: Option<String>,
}

/// Omits the changes, so that payloads cannot leak into logs.
impl std::fmt::Debug for EditDiff {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} changes", self.changes.len() + self.omitted)
    }
}

/// The edit of a replay, as recorded in the ledger.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct ActivityEdit {
    /// The user who wrote the edit.
    pub by: Option<String>,
    pub digest: String,
    /// As in [`Edit::describe`](crate::Edit::describe).
    pub description: String,
    /// How many of the selected messages it changes.
    pub changed: u64,
    /// Where it changes them, without names that look like data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
    /// The rules and header changes without their strings and long numbers, if an approver has
    /// reviewed them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<String>,
}
