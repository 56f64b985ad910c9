//! What has happened to one message, and what happens next.

use super::{ActivityEdit, RecordLocation};
use crate::{AutoReplayState, BlockingMessage, Time};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(tag = "event")]
pub enum HistoryEntry {
    Failed(Failed),
    Sent(Sent),
    Dismissed(Request),
    Reopened(Request),
    /// An event that only a newer operator knows.
    #[serde(other)]
    Other,
}

/// One dead letter of the message.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Failed {
    /// The dead letter's timestamp.
    pub dead_lettered_at: Time,
    /// The position of the dead letter.
    pub partition: i32,
    pub offset: i64,
    /// The record that failed.
    pub source: RecordLocation,
    /// The broker's error message, or the class of the application's root exception.
    pub error: String,
    pub deliveries: Option<i32>,
}

/// A DLQReplay, as recorded in the ledger.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Request {
    pub replay: String,
    pub by: Option<String>,
    /// Whether the operator started it for `spec.autoReplay`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub automatic: bool,
    pub reason: Option<String>,
    pub started_at: Time,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Sent {
    #[serde(flatten)]
    pub request: Request,
    /// The record that the replay wrote. `None` if an interrupted send could not be located.
    pub target: Option<RecordLocation>,
    /// The replay's edit, which need not have changed this message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edit: Option<ActivityEdit>,
    pub outcome: SendOutcome,
    /// When the ledger recorded that the message was processed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub processed_at: Option<Time>,
}

/// What became of a record that a replay wrote.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendOutcome {
    /// The record settled in the queue's group while every failure would have been seen.
    Processed,
    /// The record settled, but a failure could have gone unnoticed.
    NoFailureSeen,
    Returned,
    /// The replay was interrupted while sending, so consumers may or may not have received it.
    Interrupted,
    Unconfirmed,
    /// The record has neither settled nor returned yet.
    Unsettled,
    /// The ledger does not say.
    #[serde(other)]
    Unknown,
}

/// What automatic replay will do with an open message.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(tag = "type", rename_all_fields = "camelCase")]
pub enum NextAttempt {
    Scheduled {
        /// The attempt's number, starting at 1.
        attempt: u32,
        max_attempts: u32,
        not_before: Time,
        /// The state of automatic replay, which may postpone the attempt.
        state: AutoReplayState,
    },
    /// An earlier message with the same key goes first.
    Behind(BlockingMessage),
    /// The message is parked, or is not one that automatic replay retries.
    Never,
    /// A plan that only a newer operator knows.
    #[serde(other)]
    Other,
}
