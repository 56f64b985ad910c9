//! What limits the speed of a replay, and the words for it that every surface shares.

use crate::text::{counted, pluralize, with_separators};
use crate::{Time, schema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What limits the speed of a replay, and when it should finish.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ReplayPace {
    /// One of RateLimit, RetryBudget, RecordLock, ConsumerSpeed, Failures and OtherQueue.
    #[schemars(with = "String", length(max = 64))]
    pub limit: PaceLimit,

    /// The rate at which a step is sent, rounded.
    #[schemars(range(min = 0))]
    pub messages_per_second: i64,

    /// The largest step that the consumer is known to be able to take. Omitted until a step has
    /// been measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub max_step_size: Option<i64>,

    /// When the replay should finish at this pace. Omitted until a step has been measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub finish_time: Option<Time>,

    /// The slowest step, if it took longer than the share group's record lock. Its messages may
    /// have run more than once.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub step_over_lock: Option<i32>,

    /// The namespace and name of the queue whose replay has the dead-letter topic or the group.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 317))]
    pub other_queue: Option<String>,
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PaceLimit {
    #[default]
    RateLimit,
    RetryBudget,
    RecordLock,
    ConsumerSpeed,
    Failures,
    OtherQueue,
    /// A limit that only a newer operator knows.
    #[serde(other)]
    Unknown,
}

impl PaceLimit {
    /// Names the limit, to follow the words "limited by".
    pub fn cause(self) -> &'static str {
        match self {
            Self::RateLimit => "the rate limit",
            Self::RetryBudget => "the retry budget",
            Self::RecordLock => "what one consumer finishes within the record lock",
            Self::ConsumerSpeed => "the consumer's speed",
            Self::Failures => "messages that fail again",
            Self::OtherQueue => "another queue's replay",
            Self::Unknown => "the operator",
        }
    }
}

impl ReplayPace {
    /// Says what limits the replay, as a clause.
    pub fn describe(&self) -> String {
        if let Some(queue) = &self.other_queue {
            return format!("waiting for a replay of queue {queue}");
        }
        let rate = with_separators(self.messages_per_second);
        let cause = self.limit.cause();
        match (self.limit, self.max_step_size) {
            (PaceLimit::RateLimit, _) => format!("up to {rate} per second"),
            (PaceLimit::RetryBudget, _) => format!("up to {rate} per second, limited by {cause}"),
            (PaceLimit::RecordLock, Some(size)) => {
                format!("{} at a time, limited by {cause}", with_separators(size))
            }
            _ => format!("limited by {cause}"),
        }
    }
}

/// Messages that took long enough to fail for the lock of each delivery to have expired.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ExpiredLocks {
    pub messages: u64,
    pub lock_millis: i64,
}

impl ExpiredLocks {
    pub const REMEDY: &str = "check the consumer's log before a replay. If its jobs are slow, \
                              raise share.record.lock.duration.ms or poll fewer records at a time";

    /// Says what may have happened, as a clause.
    pub fn describe(self) -> String {
        let text = format!(
            "the work of {} may have been done already: <it|they> failed late enough for the \
             record lock of {} s to expire on every delivery. A lag or an old timestamp looks the \
             same",
            counted(self.messages, "message"),
            self.lock_millis as f64 / 1000.0
        );
        pluralize(self.messages, &text)
    }
}
