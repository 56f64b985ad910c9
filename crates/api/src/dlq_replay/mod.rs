//! DLQReplay: previews a replay of dead letters, then runs it at most once.

mod edit;
mod filter_report;
mod next_steps;
mod nulls;
mod operation;
mod pace;
mod pause;
mod preview;
mod problem;
mod remedy;
pub mod replay_status;
mod reservation;
mod selection;
mod selection_version;
mod status;
pub mod successor;
mod tolerance;

pub use crate::queue::DlqRef;
pub use edit::*;
pub use filter_report::*;
pub use next_steps::*;
pub use operation::*;
pub use pace::*;
pub use pause::*;
pub use preview::*;
pub use problem::*;
pub use remedy::*;
pub use reservation::*;
pub use selection::*;
pub use selection_version::SELECTION_VERSION;
pub use status::*;
pub use tolerance::*;

use super::{outcome, schema};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Which dead letters to replay or dismiss, and how.
///
/// Fields are immutable unless their description says otherwise, so that the preview always
/// describes this spec.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "redrive.dev",
    version = "v1alpha1",
    kind = "DLQReplay",
    namespaced,
    doc = "Previews a replay of dead letters, then runs it at most once.",
    status = "DLQReplayStatus",
    derive = "PartialEq",
    shortname = "replay",
    category = "redrive",
    validation = Rule::new(selection_version::rule())
        .message("the preview comes from an operator that ignores part of this spec, so nothing is sent or changed; upgrade the operator, then create a new DLQReplay"),
    printcolumn = r#"{"name": "State", "type": "string", "jsonPath": ".status.conditions[?(@.type==\"Succeeded\")].reason"}"#,
    printcolumn = r#"{"name": "Step", "type": "integer", "jsonPath": ".status.step.number"}"#,
    printcolumn = r#"{"name": "Sent", "type": "integer", "jsonPath": ".status.progress.sent"}"#,
    printcolumn = r#"{"name": "Settled", "type": "integer", "jsonPath": ".status.progress.settled"}"#,
    printcolumn = r#"{"name": "Returned", "type": "integer", "jsonPath": ".status.progress.returned"}"#,
    printcolumn = r#"{"name": "Selected", "type": "integer", "jsonPath": ".status.progress.selected"}"#,
    printcolumn = r#"{"name": "Remaining", "type": "integer", "jsonPath": ".status.progress.remaining"}"#,
    printcolumn = r#"{"name": "Queue", "type": "string", "jsonPath": ".spec.dlqRef.name"}"#,
    printcolumn = r#"{"name": "To", "type": "string", "jsonPath": ".status.preview.destination"}"#,
    printcolumn = r#"{"name": "Dismissed", "type": "integer", "jsonPath": ".status.progress.dismissed", "priority": 1}"#,
    printcolumn = r#"{"name": "Token", "type": "string", "jsonPath": ".status.preview.token", "priority": 1}"#,
    printcolumn = r#"{"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"}"#,
    printcolumn = r#"{"name": "Why", "type": "string", "jsonPath": ".spec.reason"}"#
)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = schema::for_kubernetes, transform = schema::refuse_mistyped_token)]
#[x_kube(validation = Rule::new("oldSelf.action == 'Preview' || (has(self.reason) == has(oldSelf.reason) && (!has(self.reason) || self.reason == oldSelf.reason))")
    .message("reason cannot change once action is Replay or Dismiss, because the ledger records it")
    .field_path(".reason")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("has(self.selection) == has(oldSelf.selection) && (!has(self.selection) || self.selection == oldSelf.selection)")
    .message("selection cannot change, because the preview is based on it; create a new DLQReplay")
    .field_path(".selection")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("has(self.target) == has(oldSelf.target) && (!has(self.target) || self.target == oldSelf.target)")
    .message("target cannot change, because the preview is based on it; create a new DLQReplay")
    .field_path(".target")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("has(self.edit) == has(oldSelf.edit) && (!has(self.edit) || self.edit == oldSelf.edit)")
    .message("edit cannot change, because the preview is based on it; create a new DLQReplay")
    .field_path(".edit")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("oldSelf.action == 'Preview' || self.action == oldSelf.action")
    .message("action cannot change once it is Replay or Dismiss; set cancel: true to stop a replay")
    .field_path(".action")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("oldSelf.action != 'Preview' || self.action == 'Preview' || has(self.previewToken)")
    .message("starting a preview requires its token; copy status.preview.token")
    .field_path(".previewToken")
    .reason(Reason::FieldValueRequired))]
#[x_kube(validation = Rule::new("!oldSelf.cancel || self.action == oldSelf.action")
    .message("action cannot change after cancel; create a new DLQReplay for the remaining messages")
    .field_path(".action")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("self.action != 'Preview' || !has(self.previewToken)")
    .message("previewToken requires action: Replay or action: Dismiss")
    .field_path(".previewToken")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("oldSelf.action == 'Preview' || (has(self.previewToken) == has(oldSelf.previewToken) && (!has(self.previewToken) || self.previewToken == oldSelf.previewToken))")
    .message("previewToken cannot change once action is Replay or Dismiss; create a new DLQReplay")
    .field_path(".previewToken")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("oldSelf.action == 'Preview' || (has(self.allowOtherReaders) == has(oldSelf.allowOtherReaders) && (!has(self.allowOtherReaders) || self.allowOtherReaders == oldSelf.allowOtherReaders))")
    .message("allowOtherReaders cannot change once action is Replay or Dismiss; create a new DLQReplay")
    .field_path(".allowOtherReaders")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("oldSelf.action == 'Preview' || (has(self.allow) == has(oldSelf.allow) && (!has(self.allow) || self.allow == oldSelf.allow))")
    .message("allow cannot change once action is Replay or Dismiss; create a new DLQReplay")
    .field_path(".allow")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("oldSelf.action == 'Preview' || self.onUnsendable == oldSelf.onUnsendable")
    .message("onUnsendable cannot change once action is Replay or Dismiss; create a new DLQReplay")
    .field_path(".onUnsendable")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("oldSelf.action == 'Preview' || (has(self.trustSources) == has(oldSelf.trustSources) && (!has(self.trustSources) || self.trustSources == oldSelf.trustSources))")
    .message("trustSources cannot change once action is Replay or Dismiss; create a new DLQReplay")
    .field_path(".trustSources")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("oldSelf.action == 'Preview' || (has(self.allowInexactCopies) && self.allowInexactCopies) == (has(oldSelf.allowInexactCopies) && oldSelf.allowInexactCopies)")
    .message("allowInexactCopies cannot change once action is Replay or Dismiss; create a new DLQReplay")
    .field_path(".allowInexactCopies")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("oldSelf.action == 'Preview' || (has(self.allowUncommitted) && self.allowUncommitted) == (has(oldSelf.allowUncommitted) && oldSelf.allowUncommitted)")
    .message("allowUncommitted cannot change once action is Replay or Dismiss; create a new DLQReplay")
    .field_path(".allowUncommitted")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("oldSelf.action == 'Preview' || (has(self.reopen) && self.reopen) == (has(oldSelf.reopen) && oldSelf.reopen)")
    .message("reopen cannot change once action is Replay or Dismiss; create a new DLQReplay")
    .field_path(".reopen")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("!has(self.reopen) || !self.reopen || (self.action != 'Replay' && (has(self.selection) ? (has(self.selection.state) ? self.selection.state == 'Dismissed' : has(self.selection.dismissedBy)) : has(self.previewToken)))")
    .message("reopen undoes dismissals: it requires action: Dismiss, and selection.state: Dismissed or selection.dismissedBy")
    .field_path(".reopen")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("self.action != 'Pause' || !(has(self.selection) || has(self.target) || has(self.edit) || has(self.previewToken))")
    .message("a pause stops every replay of its queue; create it as a new DLQReplay with only dlqRef, action and reason")
    .field_path(".action")
    .reason(Reason::FieldValueForbidden))]
pub struct DLQReplaySpec {
    /// The queue in this namespace whose dead letters are replayed.
    #[x_kube(validation = Rule::new("self == oldSelf")
        .message("dlqRef cannot change; create a new DLQReplay")
        .reason(Reason::FieldValueForbidden))]
    pub dlq_ref: DlqRef,

    /// Preview reports what a replay would do and changes nothing. Replay sends the messages.
    /// Dismiss marks them as handled without sending them. Can change once, from Preview to Replay
    /// or Dismiss, which requires previewToken. Pause stops the queue's running, automatic and new
    /// replays, until cancel is set or this DLQReplay is deleted.
    #[serde(default)]
    pub action: Action,

    /// With action: Dismiss, undo the dismissal of the selected messages instead. Each returns to
    /// the state that it had, and nothing is sent. Requires selection.state: Dismissed or
    /// selection.dismissedBy. Can change while action is Preview.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reopen: bool,

    /// Replay or dismiss exactly the messages of an earlier preview. Copy the value from
    /// status.preview.token of a DLQReplay in this namespace. Set it together with action: Replay
    /// or Dismiss; it is immutable after that.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::PreviewToken>")]
    pub preview_token: Option<String>,

    /// Why you are replaying or dismissing the messages, recorded in the ledger. Can change while
    /// action is Preview, including in the update that changes action.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub reason: Option<String>,

    /// Filters that a message must all match. If omitted, selects every message of the group that
    /// has not been replayed to this target or dismissed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selection: Option<Selection>,

    /// Where to send the messages. If omitted, each goes to the queue's replayTopic, or without
    /// one, back to its source topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<Target>,

    /// Changes to make to each message before it is sent. Starting such a replay requires the verb
    /// edit on the queue. An edit is never inherited through previewToken or selection.remainderOf:
    /// state the same one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edit: Option<Edit>,

    /// Types of preview problems that you have checked and accept. Each then only warns, and its
    /// messages are sent. Can change while action is Preview.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        with = "Vec<schema::AllowedProblem>",
        length(min = 1, max = 32),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub allow: Vec<String>,

    /// Other groups that are allowed to receive the replayed messages. Any other group that reads a
    /// target topic blocks the replay. A trailing * matches a prefix, as in cache-*; write \* for a
    /// literal one. Can change while action is Preview.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        with = "Vec<schema::GroupId>",
        length(min = 1, max = 64),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub allow_other_readers: Vec<String>,

    /// Source topics that you know were not recreated, although their record timestamps suggest it
    /// (the SourceRecreated problem). Can change while action is Preview.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<schema::TopicName>", length(min = 1, max = 256), extend("x-kubernetes-list-type" = "set"))]
    pub trust_sources: Vec<String>,

    /// If the original record is gone, send the dead letter's own key and value even though the
    /// application serialized them again, as Spring Kafka and SmallRye do. Such a copy can lack
    /// fields. Can change while action is Preview.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_inexact_copies: bool,

    /// Send messages that the group has not committed past, as when its offsets expired or it
    /// commits only successes. If it restarts below them, it receives them twice. Can change while
    /// action is Preview.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_uncommitted: bool,

    /// Canary sends a few messages first, doubles the size of each step, and stops if more messages
    /// are dead-lettered again than canary.maxReturned allows. AllAtOnce sends everything in one
    /// step.
    #[serde(default)]
    #[x_kube(validation = Rule::new("self == oldSelf")
        .message("strategy cannot change; create a new DLQReplay")
        .reason(Reason::FieldValueForbidden))]
    pub strategy: Strategy,

    /// Step sizes, timeouts, and how many messages may return.
    #[serde(default)]
    #[x_kube(validation = Rule::new("self == oldSelf")
        .message("canary cannot change; create a new DLQReplay")
        .reason(Reason::FieldValueForbidden))]
    pub canary: Canary,

    /// Rate limit in messages per second; 1000000 means unlimited. Can change at any time.
    #[serde(default = "default_rate")]
    #[schemars(range(min = 1, max = 1000000))]
    pub messages_per_second: i32,

    /// What to do if a message cannot be sent safely. Fail blocks the replay, or stops it at that message.
    /// Skip leaves the message in the queue and sends the others. Can change while action is
    /// Preview.
    #[serde(default)]
    pub on_unsendable: OnUnsendable,

    /// What to do if the operator process dies during the replay. Stop ends the replay with reason
    /// Interrupted. Resume lets the next operator process continue it.
    #[serde(default)]
    #[x_kube(validation = Rule::new("self == oldSelf")
        .message("onInterruption cannot change; create a new DLQReplay")
        .reason(Reason::FieldValueForbidden))]
    pub on_interruption: OnInterruption,

    /// Pause sending. Messages already sent are still tracked. Can change at any time.
    #[serde(default)]
    pub suspend: bool,

    /// Stop the replay permanently, or end the pause. Can be set at any time and cannot be undone.
    #[serde(default)]
    #[x_kube(validation = Rule::new("self || !oldSelf")
        .message("cancel cannot be undone; create a new DLQReplay for the remaining messages")
        .reason(Reason::FieldValueForbidden))]
    pub cancel: bool,

    /// Delete this DLQReplay this many seconds after it finishes or, for an unused preview, after
    /// status.preview.takenAt. If omitted, it is kept. Can change at any time.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 2147483647))]
    pub ttl_seconds_after_finished: Option<i32>,
}

pub(crate) fn default_rate() -> i32 {
    100
}

impl DLQReplay {
    /// Returns the number of an automatic replay, or `None` for a user's.
    pub fn auto_replay_run(&self) -> Option<u32> {
        let number: u32 = self
            .metadata
            .labels
            .as_ref()?
            .get(crate::AUTO_REPLAY_RUN)?
            .parse()
            .ok()?;
        (1..i32::MAX.cast_unsigned())
            .contains(&number)
            .then_some(number)
    }

    /// Whether an operator process has started the replay and it has not finished.
    pub fn is_running(&self) -> bool {
        self.status.as_ref().is_some_and(|status| {
            status.owner.is_some() && !outcome::is_finished(&status.conditions)
        })
    }
}

impl DLQReplaySpec {
    /// Whether the user has overridden the problem.
    pub fn allows(&self, kind: ProblemKind) -> bool {
        kind.is_allowable() && self.allow.iter().any(|name| name == kind.name())
    }

    /// Returns a spec that previews every open dead letter, using the schema's defaults.
    pub fn preview_of(dlq: impl Into<DlqRef>) -> Self {
        Self {
            dlq_ref: dlq.into(),
            action: Action::default(),
            reopen: false,
            preview_token: None,
            reason: None,
            selection: None,
            target: None,
            edit: None,
            allow: Vec::new(),
            allow_other_readers: Vec::new(),
            trust_sources: Vec::new(),
            allow_inexact_copies: false,
            allow_uncommitted: false,
            strategy: Strategy::default(),
            canary: Canary::default(),
            messages_per_second: default_rate(),
            on_unsendable: OnUnsendable::default(),
            on_interruption: OnInterruption::default(),
            suspend: false,
            cancel: false,
            ttl_seconds_after_finished: None,
        }
    }
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Action {
    #[default]
    Preview,
    Replay,
    Dismiss,
    Pause,
}

impl Action {
    /// Whether the DLQReplay sends, dismisses or reopens messages.
    pub fn handles_messages(self) -> bool {
        matches!(self, Self::Replay | Self::Dismiss)
    }
}

/// Where to send the messages.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.topic) || !has(self.toSource) || !self.toSource")
    .message("set either topic or toSource")
    .field_path(".toSource"))]
pub struct Target {
    /// Topic to send to. If omitted, each message goes to the queue's replayTopic, or without one,
    /// back to its source topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::TopicName>")]
    pub topic: Option<String>,

    /// Send each message back to its source topic, although the queue has a replayTopic.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub to_source: bool,

    /// Source keeps each message's partition number, and partitions by key if the target has no
    /// such partition. Key always partitions by key.
    #[serde(default)]
    pub partitioning: Partitioning,

    /// Hash function for partitioning by key. Murmur2 matches Java and KafkaJS, Crc32 matches
    /// librdkafka (C, .NET, Python, node-rdkafka), and Fnv1a matches Sarama (Go). Defaults to
    /// Murmur2.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_hash: Option<KeyHash>,

    /// Timestamp of each replayed record: Now or Original. Retention is based on this timestamp, so
    /// with Original an old record may be deleted before it is read. Defaults to Now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<RecordTime>,

    /// Whether to Drop or Keep the __dlq.errors.* headers. Defaults to Keep if topic is set, and to
    /// Drop otherwise. The headers that an application's framework adds are always dropped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_headers: Option<ErrorHeaders>,

    /// The group whose progress shows that a replayed message has settled. If omitted or empty, a
    /// source or replay topic uses the group of the queue. Another topic uses its only active share
    /// group or, if it has none, its only active consumer group.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 249))]
    pub group_id: Option<String>,
}

impl Target {
    /// Whether replayed records include the `__dlq.errors.*` headers. By default they do only if
    /// `topic` is set.
    pub fn keeps_error_headers(&self) -> bool {
        self.error_headers.map_or(self.topic.is_some(), |headers| {
            headers == ErrorHeaders::Keep
        })
    }

    pub fn keeps_time(&self) -> bool {
        self.timestamp == Some(RecordTime::Original)
    }

    /// Returns `group_id` unless it is absent or empty.
    pub fn settling_group(&self) -> Option<&str> {
        self.group_id.as_deref().filter(|id| !id.is_empty())
    }
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Partitioning {
    #[default]
    Source,
    Key,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyHash {
    Murmur2,
    Crc32,
    Fnv1a,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordTime {
    Now,
    Original,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorHeaders {
    Drop,
    Keep,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strategy {
    #[default]
    Canary,
    AllAtOnce,
}

/// Step sizes, timeouts, and how many messages may return.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Canary {
    /// Number of messages in the first step, capped at maxStepSize.
    #[serde(default = "default_initial_step_size")]
    #[schemars(range(min = 1, max = 1000000))]
    pub initial_step_size: i32,

    /// Maximum number of messages in a step. The step size doubles until it reaches this limit, or
    /// what the consumer can finish in time.
    #[serde(default = "default_max_step_size")]
    #[schemars(range(min = 1, max = 1000000))]
    pub max_step_size: i32,

    /// Seconds to wait for a step to settle, counted from its last acknowledged send.
    #[serde(default = "default_step_timeout")]
    #[schemars(range(min = 1, max = 86400))]
    pub step_timeout_seconds: i32,

    /// Seconds to wait in addition to stepTimeoutSeconds while the group has no consumers. Defaults
    /// to five times stepTimeoutSeconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 86400))]
    pub consumer_wait_seconds: Option<i32>,

    /// How many messages may be dead-lettered again before the replay stops: a count such as 20, or
    /// a percentage such as 5%. A percentage applies to the number sent so far, or to 100 while
    /// fewer were sent. With a percentage, the replay also stops once five or more messages in a
    /// row have returned as whole steps. Defaults to 0, which stops at the first.
    #[serde(default, skip_serializing_if = "Tolerance::is_zero")]
    #[schemars(with = "schema::Tolerance")]
    pub max_returned: Tolerance,
}

fn default_initial_step_size() -> i32 {
    10
}

fn default_max_step_size() -> i32 {
    1000
}

fn default_step_timeout() -> i32 {
    60
}

impl Default for Canary {
    fn default() -> Self {
        Self {
            initial_step_size: default_initial_step_size(),
            max_step_size: default_max_step_size(),
            step_timeout_seconds: default_step_timeout(),
            consumer_wait_seconds: None,
            max_returned: Tolerance::default(),
        }
    }
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnUnsendable {
    #[default]
    Fail,
    Skip,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnInterruption {
    #[default]
    Stop,
    Resume,
}
