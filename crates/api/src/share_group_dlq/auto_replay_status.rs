//! `status.autoReplay` of a ShareGroupDLQ.

use super::schema;
use crate::{Hold, ReplayPace, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What automatic replay is doing or waiting for.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct AutoReplayStatus {
    /// One of Idle, Scheduled, StillFailing, BackingOff, Running, WaitingForReplay, Counting,
    /// Blocked, NoConsumer, WaitingForConsumer, ReplayPaused, QueueNotReady, Paused and Suspended.
    #[schemars(with = "String", length(min = 1, max = 64))]
    pub state: AutoReplayState,

    /// The state in words, with a remedy if one is needed.
    #[schemars(length(max = 2048))]
    pub message: String,

    /// The DLQReplay that is running, paused or blocked, if the state is about one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub replay: Option<String>,

    /// What limits the speed of the running replay, and when it should finish.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pace: Option<ReplayPace>,

    /// Open messages that are waiting for an automatic attempt.
    #[schemars(range(min = 0))]
    pub waiting: i64,

    /// The waiting messages whose key has an earlier one that has returned from a replay. Omitted
    /// if there are none.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0))]
    pub behind_returned: i64,

    /// The returned message that most of those wait for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocking_message: Option<BlockingMessage>,

    /// The waiting messages that are unconfirmed, with retryUnconfirmed. Omitted if there are none.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0))]
    pub unconfirmed: i64,

    /// Open messages that have reached maxAttempts or are held, and wait for a user.
    #[schemars(range(min = 0))]
    pub parked: i64,

    /// The parked messages that a preview problem holds. Omitted if there are none.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0))]
    pub held: i64,

    /// The held messages, by problem.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 100), extend("x-kubernetes-list-type" = "atomic"))]
    pub holds: Vec<Hold>,

    /// Open messages that do not match the selection, and wait for a user. Excludes unconfirmed and
    /// lost ones.
    #[schemars(range(min = 0))]
    pub outside_selection: i64,

    /// When the oldest open message that is not waiting for an automatic attempt first failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub oldest_manual_time: Option<Time>,

    /// When a message will have been due, or the consumer awaited, for maxDelay. Waiting behind its
    /// key counts after twice as long, and at least two hours.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub overdue_time: Option<Time>,

    /// When the next replay starts.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub next_run_time: Option<Time>,

    /// The lowest attempt among the messages of the next replay, starting at 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<i32>", range(min = 1))]
    pub next_attempt: Option<u32>,

    /// Replays that have stopped early since one last delivered a message. A change to the spec
    /// resets this.
    #[schemars(with = "i32", range(min = 0))]
    pub stopped_runs: u32,

    /// The preview problem or the reason that blocked the last replay. It stays set until a replay
    /// gets past it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub blocked_by: Option<String>,

    /// The latest automatic DLQReplay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_run: Option<AutoReplayRun>,
}

fn is_zero(count: &i64) -> bool {
    *count == 0
}

impl AutoReplayStatus {
    /// Whether waiting messages will not be sent until a user acts. This stays true while a blocked
    /// replay is retried.
    pub fn is_blocked(&self) -> bool {
        use AutoReplayState::{Blocked, NoConsumer, ReplayPaused};
        match self.state {
            Blocked | NoConsumer | ReplayPaused => true,
            state => !state.is_stopped() && self.blocked_by.is_some(),
        }
    }
}

/// Users and alerts rely on these names.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq, strum::Display)]
pub enum AutoReplayState {
    /// No message is waiting for an attempt.
    #[default]
    Idle,
    /// The messages' delay has not passed yet.
    Scheduled,
    /// The group fails most of its traffic, so only probes are sent.
    StillFailing,
    /// The last replay's messages returned, and there is no traffic to judge by, so only probes are
    /// sent.
    BackingOff,
    Running,
    /// A user's replay goes first.
    WaitingForReplay,
    /// The open messages are being counted.
    Counting,
    /// The last replay could not start, or could not be created.
    Blocked,
    NoConsumer,
    /// A paused replay keeps others from starting.
    ReplayPaused,
    QueueNotReady,
    /// A DLQReplay with `action: Pause` is in effect.
    Paused,
    Suspended,
    /// Messages that were sent have not settled yet.
    WaitingForConsumer,
    /// A state that only a newer operator knows.
    #[serde(other)]
    Unknown,
}

impl AutoReplayState {
    /// Whether a person has stopped automatic replay.
    pub fn is_stopped(self) -> bool {
        matches!(self, Self::Paused | Self::Suspended)
    }
}

/// A message that later ones with its key wait for.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockingMessage {
    /// Partition of its latest dead letter.
    #[schemars(range(min = 0))]
    pub partition: i32,

    /// Offset of its latest dead letter.
    #[schemars(range(min = 0))]
    pub offset: i64,

    /// Messages that wait for it.
    #[schemars(range(min = 1))]
    pub waiting: i64,
}

/// A DLQReplay that the operator created.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct AutoReplayRun {
    /// Name of the DLQReplay.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,

    /// Number of the run, starting at 1.
    #[schemars(with = "i32", range(min = 1))]
    pub number: u32,

    /// When it was created.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub start_time: Option<Time>,

    /// When it finished. Omitted while it is running.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub end_time: Option<Time>,
}
