//! The status of a DLQReplay.

use super::super::{Condition, Time};
use super::{Cause, DlqRef, PartitionRanges, Preview, SettlementStrength, schema};
use crate::text::counted;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maximum length of `status.steps`.
pub const KEPT_STEPS: usize = 20;

/// Maximum length of `status.returned`.
pub const KEPT_RETURNED: usize = 50;

/// The preview, progress and result of the replay.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = schema::for_status, extend("default" = {"observedGeneration": -1}))]
pub struct DLQReplayStatus {
    /// The metadata.generation that this status describes, or -1 before the first reconcile.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -1))]
    pub observed_generation: Option<i64>,

    /// Previewed reports whether the preview is ready. Succeeded summarizes the replay; Complete,
    /// Failed, Finished, Reconciling, Stalled, Suspended and Interrupted are derived from it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        with = "Vec<schema::StatusCondition>",
        length(min = 1, max = 16),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"])
    )]
    pub conditions: Vec<Condition>,

    /// When the replay started.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub start_time: Option<Time>,

    /// When the replay finished, successfully or not.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub completion_time: Option<Time>,

    /// The operator process that runs the replay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,

    /// The pause of the queue that holds this replay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pause: Option<Box<super::Pause>>,

    /// UIDs of the pauses that spec.allow overrode when the replay started. Any other holds it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 100), inner(length(max = 64)), extend("x-kubernetes-list-type" = "atomic"))]
    pub allowed_pauses: Vec<String>,

    /// What a replay would do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preview: Option<Preview>,

    /// Set once the replay has been started, if its queue requires an approval for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approval: Option<crate::ApprovalStatus>,

    /// Message counts by state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,

    /// What limits the speed of the replay, and when it should finish.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pace: Option<super::ReplayPace>,

    /// The current step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<Step>,

    /// The last 20 steps, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 20), extend("x-kubernetes-list-type" = "atomic"))]
    pub steps: Vec<Step>,

    /// Offsets of the dead letters sent so far. The list is complete unless sentTruncated is true.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 1000),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["partition"])
    )]
    pub sent: Vec<PartitionRanges>,

    /// Whether the sent list is truncated. The ledger always has the full list. Omitted while this
    /// is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sent_truncated: Option<bool>,

    /// Offsets of dead letters whose send was interrupted. They may or may not have been delivered,
    /// so they are unconfirmed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 1000),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["partition"])
    )]
    pub uncertain: Vec<PartitionRanges>,

    /// Offsets of dead letters in a batch whose outcome is not recorded yet. No replay selects them
    /// until it is.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 1000),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["partition"])
    )]
    pub in_doubt: Vec<PartitionRanges>,

    /// Offsets of dead letters that were skipped because the broker rejected their records. The
    /// list may be incomplete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 1000),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["partition"])
    )]
    pub rejected: Vec<PartitionRanges>,

    /// The first 50 messages that were sent and then dead-lettered again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 50), extend("x-kubernetes-list-type" = "atomic"))]
    pub returned: Vec<Returned>,

    /// Dead-letter offsets of the messages in progress.unsettled. Set once the replay has finished.
    /// A long list is truncated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 1000),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["partition"])
    )]
    pub unsettled: Vec<PartitionRanges>,

    /// Dead-letter offsets of the messages in progress.expired. Set once the replay has finished. A
    /// long list is truncated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 1000),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["partition"])
    )]
    pub expired: Vec<PartitionRanges>,

    /// Tracking of messages that could still settle or return when the replay finished. Omitted if
    /// there is nothing to report.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub watch: Option<Watch>,

    /// Where the replay looked for failures, and what that proves. Omitted without a settling
    /// group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settlement: Option<SettlementReport>,

    /// The later DLQReplay that took over the messages that this one left. The counts in progress
    /// do not change with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub continued_by: Option<String>,

    /// The message of Succeeded without its advice, or while a step runs, without its counts. It is
    /// set if the two differ.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub cause: Option<String>,

    /// The problems that blocked the replay when it was started. They can differ from those of the
    /// preview.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 100), extend("x-kubernetes-list-type" = "atomic"))]
    pub problems: Vec<super::Problem>,

    /// What to do after the replay has finished or was paused, the recommended step first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 16), extend("x-kubernetes-list-type" = "atomic"))]
    pub next_steps: Vec<super::NextStep>,
}

/// The evidence behind a replay's result.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SettlementReport {
    /// Confirmed: every failure would have been seen. NoFailureSeen: one could have gone unnoticed.
    /// For a share group, it is omitted unless it is NoFailureSeen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strength: Option<SettlementStrength>,

    /// The first 10 topics that were watched for failures.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 10), inner(length(max = 249)), extend("x-kubernetes-list-type" = "atomic"))]
    pub topics: Vec<String>,

    /// Why a failure could have gone unnoticed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub blind_spot: Option<String>,

    /// A topic with a new record that may or may not be the failure of a sent message. That message
    /// is unconfirmed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 249))]
    pub ambiguous_topic: Option<String>,

    /// The queue's own group settles the messages, so sending closes them whatever the target.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_own_group: bool,

    /// The share group reads with read_committed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_committed: bool,

    /// Set if the group was still working through earlier records during the last step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag: Option<Lag>,
}

impl SettlementReport {
    /// Whether a message that has settled was certainly processed.
    pub fn sees_all_failures(&self) -> bool {
        self.strength != Some(SettlementStrength::NoFailureSeen)
    }

    /// Says what settlement shows, as a clause.
    pub fn explanation(&self) -> Option<String> {
        match &self.blind_spot {
            Some(cause) => Some(format!("{}, but {cause}", self.no_failure_seen())),
            None => self.strength.map(|strength| strength.explanation().into()),
        }
    }

    /// Names the watched topics, as a clause.
    pub fn no_failure_seen(&self) -> String {
        if self.topics.is_empty() {
            "no failure seen".into()
        } else {
            format!("no failure seen in {}", self.topics.join(", "))
        }
    }

    /// Explains an ambiguous return, as a clause.
    pub fn ambiguity(&self) -> Option<String> {
        let topic = self.ambiguous_topic.as_ref()?;
        Some(format!(
            "a new record in {topic} may be the failure of a sent message, but does not identify \
             it for certain"
        ))
    }
}

/// How far a working group is from the messages of a step.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Lag {
    /// Records that the group has to process first.
    #[schemars(range(min = 0))]
    pub records: i64,

    /// A step timeout that covers this lag at the group's speed.
    #[schemars(range(min = 1, max = 86400))]
    pub step_timeout_seconds: i32,
}

impl Lag {
    pub fn describe(self, group: &str) -> String {
        format!(
            "group {group} is working, but lags {} behind the sent messages",
            counted(self.records, "record")
        )
    }
}

/// Tracking of sent messages after a replay has finished.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Watch {
    /// True while messages can still settle or return and the status is kept up to date. False once
    /// the status is final.
    pub active: bool,

    /// The message that the replay reported when it stopped.
    #[schemars(length(max = 2048))]
    pub stopped_because: String,

    /// Why the group's offsets do not show whether the unsettled messages were processed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub doubt: Option<String>,

    /// The group's start offset moved past messages while the group may have had no members, so
    /// they may have been skipped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub group_was_empty: bool,

    /// The group's epoch, while it has no members and has passed none of the unsettled messages.
    /// After a restart, an unchanged epoch shows the operator that no consumer can have received
    /// them in the meantime.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub idle_group_epoch: Option<i32>,
}

/// The operator process that runs a replay.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Owner {
    /// Identity of the process, as it appears in the leader election Lease.
    #[schemars(length(min = 1, max = 253))]
    pub identity: String,

    /// When the process took ownership of this replay.
    #[schemars(with = "schema::DateTime")]
    pub since: Time,
}

/// Message counts by state.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    /// Messages selected by the preview.
    #[schemars(range(min = 0))]
    pub selected: i64,

    /// Messages that were written to the target.
    #[schemars(range(min = 0))]
    pub sent: i64,

    /// Messages whose send was interrupted. They may or may not have been delivered.
    #[schemars(range(min = 0))]
    pub uncertain: i64,

    /// Sent messages that the group has finished processing.
    #[schemars(range(min = 0))]
    pub settled: i64,

    /// Sent messages that have not been seen to settle or return, and are not unconfirmed. Set once
    /// the replay has finished.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub unsettled: Option<i64>,

    /// Sent messages that retention deleted before the group processed them.
    #[schemars(range(min = 0))]
    pub expired: i64,

    /// Messages that were sent but may never have been processed, including uncertain and expired
    /// ones. They stay open. Omitted if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub unconfirmed: Option<i64>,

    /// Sent messages that were dead-lettered again.
    #[schemars(range(min = 0))]
    pub returned: i64,

    /// Messages skipped because compaction removed them, because a newer dead letter of the same
    /// message is selected, or because they cannot be sent and onUnsendable is Skip.
    #[schemars(range(min = 0))]
    pub skipped: i64,

    /// Messages in a batch whose outcome is not recorded yet.
    #[schemars(range(min = 0))]
    pub in_doubt: i64,

    /// Messages marked as handled by action: Dismiss.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub dismissed: Option<i64>,

    /// Messages whose dismissal was undone by reopen: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub reopened: Option<i64>,

    /// Open messages of the queue that this replay did not select, as of when it finished.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub other_open: Option<i64>,

    /// Selected messages that have not been sent, dismissed, reopened or skipped.
    #[schemars(range(min = 0))]
    pub remaining: i64,
}

/// One step of a canary.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Step {
    /// Number of the step, starting at 1.
    #[schemars(range(min = 1))]
    pub number: i32,

    /// Messages in the step.
    #[schemars(range(min = 0))]
    pub size: i64,

    /// Messages of the step that were written to the target.
    #[schemars(range(min = 0))]
    pub sent: i64,

    /// Messages of the step that the group has finished processing.
    #[schemars(range(min = 0))]
    pub settled: i64,

    /// Messages of the step that were dead-lettered again.
    #[schemars(range(min = 0))]
    pub returned: i64,

    /// When the step started.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub started_at: Option<Time>,

    /// When the step times out. Set once all its messages are sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub deadline: Option<Time>,

    /// How the step ended. Omitted while it is running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verdict: Option<StepVerdict>,
}

/// How a step ended.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepVerdict {
    /// The group processed all of its messages, except for any that returned within
    /// canary.maxReturned.
    Settled,
    /// The group processed some of its messages before the timeout.
    PartlySettled,
    /// More messages were dead-lettered again than canary.maxReturned allows, or all of the step's
    /// were.
    Returned,
    /// The group processed none of its messages before the timeout.
    NoneSettled,
    /// The replay was cancelled.
    Cancelled,
    /// The operator process died during the step. Its counts were reconstructed afterward.
    Interrupted,
    /// Retention deleted some of its messages before the group processed them.
    Expired,
    /// All its messages were sent, and there was no group to check.
    Unchecked,
    /// The replay ended during the step, for the reason given in the conditions.
    Stopped,
}

/// A message that was sent and dead-lettered again.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Returned {
    /// Partition of the dead letter that was replayed.
    #[schemars(range(min = 0))]
    pub partition: i32,

    /// Offset of the dead letter that was replayed.
    #[schemars(range(min = 0))]
    pub offset: i64,

    /// Partition of the new dead letter.
    #[schemars(range(min = 0))]
    pub dead_letter_partition: i32,

    /// Offset of the new dead letter.
    #[schemars(range(min = 0))]
    pub dead_letter_offset: i64,

    /// Whether the new dead letter is in this queue. False if it belongs to another group or topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_same_queue: Option<bool>,

    /// Topic of the new dead letter. Omitted if it is in this queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 249))]
    pub topic: Option<String>,

    /// The other queue of this namespace in which the message is open now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<DlqRef>,

    /// No queue shows the new dead letter, so the message is open here under the one that was
    /// replayed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub taken_back: bool,

    /// Why it was dead-lettered again.
    pub cause: Cause,

    /// The broker's error message.
    #[schemars(length(max = 1024))]
    pub message: String,

    /// Delivery count of the replayed record.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub deliveries: Option<i32>,
}
