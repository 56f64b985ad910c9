//! DLQReplay: one preview of what a replay would do, and at most one replay of what it showed.

mod preview;
mod problem;
mod selection;
mod status;

pub use preview::*;
pub use problem::*;
pub use selection::*;
pub use status::*;

use super::{outcome, schema};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One preview, and at most one replay of what it showed.
///
/// What is not marked "can change" below is fixed at creation: the preview speaks about exactly this object.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "redrive.dev",
    version = "v1alpha1",
    kind = "DLQReplay",
    namespaced,
    doc = "One preview of a replay of dead letters, and at most one replay of what it showed.",
    status = "DLQReplayStatus",
    derive = "PartialEq",
    shortname = "replay",
    category = "redrive",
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
    .message("reason cannot change once action is Replay or Dismiss: the ledger has it")
    .field_path(".reason")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("has(self.selection) == has(oldSelf.selection) && (!has(self.selection) || self.selection == oldSelf.selection)")
    .message("selection cannot change, the preview is about it; make a new DLQReplay")
    .field_path(".selection")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("has(self.target) == has(oldSelf.target) && (!has(self.target) || self.target == oldSelf.target)")
    .message("target cannot change, the preview is about it; make a new DLQReplay")
    .field_path(".target")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("oldSelf.action == 'Preview' || self.action == oldSelf.action")
    .message("action cannot change once it is Replay or Dismiss; set cancel: true to stop a replay")
    .field_path(".action")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("!oldSelf.cancel || self.action == oldSelf.action")
    .message("cancelled: action cannot change any more; make a new DLQReplay for the rest")
    .field_path(".action")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("self.action != 'Preview' || !has(self.previewToken)")
    .message("previewToken goes with action: Replay or action: Dismiss")
    .field_path(".previewToken")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("oldSelf.action == 'Preview' || (has(self.previewToken) == has(oldSelf.previewToken) && (!has(self.previewToken) || self.previewToken == oldSelf.previewToken))")
    .message("previewToken cannot change once action is Replay or Dismiss; make a new DLQReplay")
    .field_path(".previewToken")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("oldSelf.action == 'Preview' || (has(self.allowOtherReaders) == has(oldSelf.allowOtherReaders) && (!has(self.allowOtherReaders) || self.allowOtherReaders == oldSelf.allowOtherReaders))")
    .message("allowOtherReaders cannot change once action is Replay or Dismiss; make a new DLQReplay")
    .field_path(".allowOtherReaders")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("oldSelf.action == 'Preview' || self.onUnsendable == oldSelf.onUnsendable")
    .message("onUnsendable cannot change once action is Replay or Dismiss; make a new DLQReplay")
    .field_path(".onUnsendable")
    .reason(Reason::FieldValueForbidden))]
#[x_kube(validation = Rule::new("oldSelf.action == 'Preview' || (has(self.trustSources) == has(oldSelf.trustSources) && (!has(self.trustSources) || self.trustSources == oldSelf.trustSources))")
    .message("trustSources cannot change once action is Replay or Dismiss; make a new DLQReplay")
    .field_path(".trustSources")
    .reason(Reason::FieldValueForbidden))]
pub struct DLQReplaySpec {
    /// The ShareGroupDLQ in this namespace whose dead letters are replayed.
    #[x_kube(validation = Rule::new("self == oldSelf")
        .message("dlqRef cannot change; make a new DLQReplay")
        .reason(Reason::FieldValueForbidden))]
    pub dlq_ref: DlqRef,

    /// Preview: look, change nothing. Replay: send. Dismiss: mark as handled, send nothing. Can change from Preview to one
    /// of the others, never back.
    #[serde(default)]
    pub action: Action,

    /// Run or dismiss exactly what the preview with this token showed (status.preview.token of a DLQReplay in this
    /// namespace). Set together with action: Replay or Dismiss, fixed from then on.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::PreviewToken>")]
    pub preview_token: Option<String>,

    /// Why, in your words; kept in the ledger. Can change until action is Replay or Dismiss, and together with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub reason: Option<String>,

    /// Which messages; every part must match. Absent: every message of the group not replayed to this target or dismissed yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selection: Option<Selection>,

    /// Where to. Absent: each message goes to the topic it came from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<Target>,

    /// Groups that did not fail and may receive the messages too; any other reader of a target blocks. cache-* stands for
    /// all that begin with cache-; a real star at the end is written \*. Can change until action is Replay or Dismiss.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        with = "Vec<schema::GroupId>",
        length(min = 1, max = 64),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub allow_other_readers: Vec<String>,

    /// Source topics that you know were not deleted and made anew, though their records' times suggest it (SourceRecreated). Can
    /// change until action is Replay or Dismiss.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<schema::TopicName>", length(min = 1, max = 256), extend("x-kubernetes-list-type" = "set"))]
    pub trust_sources: Vec<String>,

    /// Canary: a few first, then twice as many, stop when one comes back. AllAtOnce: one step.
    #[serde(default)]
    #[x_kube(validation = Rule::new("self == oldSelf")
        .message("strategy cannot change; make a new DLQReplay")
        .reason(Reason::FieldValueForbidden))]
    pub strategy: Strategy,

    /// Sizes and time-out of the steps.
    #[serde(default)]
    #[x_kube(validation = Rule::new("self == oldSelf")
        .message("canary cannot change; make a new DLQReplay")
        .reason(Reason::FieldValueForbidden))]
    pub canary: Canary,

    /// Messages sent per second at most; 1000000 is no limit. Can change at any time.
    #[serde(default = "default_pace")]
    #[schemars(range(min = 1, max = 1000000))]
    pub messages_per_second: i32,

    /// What to do if a message cannot be sent. Fail: do not start, or stop there. Skip: leave it in the queue and send the
    /// others. Can change until action is Replay or Dismiss.
    #[serde(default)]
    pub on_unsendable: OnUnsendable,

    /// What to do when the operator process that runs the replay dies. Stop: report Interrupted. Resume: the next one carries on.
    #[serde(default)]
    #[x_kube(validation = Rule::new("self == oldSelf")
        .message("onInterruption cannot change; make a new DLQReplay")
        .reason(Reason::FieldValueForbidden))]
    pub on_interruption: OnInterruption,

    /// Pause: nothing more is sent; what was sent is still watched. Can change at any time.
    #[serde(default)]
    pub suspend: bool,

    /// Stop for good. Can be set at any time; true is final.
    #[serde(default)]
    #[x_kube(validation = Rule::new("self || !oldSelf")
        .message("cancel is final; make a new DLQReplay for the rest")
        .reason(Reason::FieldValueForbidden))]
    pub cancel: bool,

    /// Seconds after which a finished DLQReplay is deleted; an unused preview counts from its takenAt. Absent: kept. Can
    /// change at any time.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 2147483647))]
    pub ttl_seconds_after_finished: Option<i32>,
}

fn default_pace() -> i32 {
    100
}

impl DLQReplay {
    /// Whether an operator process has taken the replay on, and it has not ended.
    pub fn is_under_way(&self) -> bool {
        self.status.as_ref().is_some_and(|status| status.owner.is_some() && !outcome::is_over(&status.conditions))
    }
}

impl DLQReplaySpec {
    /// A preview of everything not replayed or dismissed yet, with the defaults of the schema.
    pub fn preview_of(dlq: impl Into<String>) -> Self {
        Self {
            dlq_ref: DlqRef { name: dlq.into() },
            action: Action::default(),
            preview_token: None,
            reason: None,
            selection: None,
            target: None,
            allow_other_readers: Vec::new(),
            trust_sources: Vec::new(),
            strategy: Strategy::default(),
            canary: Canary::default(),
            messages_per_second: default_pace(),
            on_unsendable: OnUnsendable::default(),
            on_interruption: OnInterruption::default(),
            suspend: false,
            cancel: false,
            ttl_seconds_after_finished: None,
        }
    }
}

/// A ShareGroupDLQ in the same namespace.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct DlqRef {
    /// Name of the ShareGroupDLQ.
    #[schemars(with = "schema::ResourceName")]
    pub name: String,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Action {
    #[default]
    Preview,
    Replay,
    Dismiss,
}

/// Where the messages go.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Target {
    /// The topic. Absent: each message goes to the topic it came from.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::TopicName>")]
    pub topic: Option<String>,

    /// Source: the partition number the message had, by key where the target has no such partition. Key: always by the key.
    #[serde(default)]
    pub partitioning: Partitioning,

    /// How a key leads to a partition. Murmur2: as Java and KafkaJS. Crc32: as librdkafka (C, .NET, Python, node-rdkafka). Fnv1a: as
    /// Sarama (Go). Absent: Murmur2.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_hash: Option<KeyHash>,

    /// The time of a replayed record: Now, or that of the Original. Retention counts from it, so an old record may be deleted
    /// before it is read. Absent: Now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<RecordTime>,

    /// Drop or Keep the headers __dlq.errors.*. Absent: Drop to the source, Keep to another topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_headers: Option<ErrorHeaders>,

    /// The group whose progress settles a message. Absent or empty: the group of the ShareGroupDLQ for the source, the only
    /// live share group of the topic otherwise, or the only live consumer group where there is no share group.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 249))]
    pub group_id: Option<String>,
}

impl Target {
    /// Whether the `__dlq.errors.*` headers are sent along: as said, or by default only to another topic than the source.
    pub fn keeps_error_headers(&self) -> bool {
        self.error_headers.map_or(self.topic.is_some(), |headers| headers == ErrorHeaders::Keep)
    }

    pub fn keeps_time(&self) -> bool {
        self.timestamp == Some(RecordTime::Original)
    }

    /// The group asked for by name, if any.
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

/// Sizes and time-out of the steps.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Canary {
    /// Messages in the first step; no more than maxStepSize.
    #[serde(default = "default_initial_step_size")]
    #[schemars(range(min = 1, max = 1000000))]
    pub initial_step_size: i32,

    /// Messages in a step at most; steps double up to it.
    #[serde(default = "default_max_step_size")]
    #[schemars(range(min = 1, max = 1000000))]
    pub max_step_size: i32,

    /// Seconds a step has to settle, counted from the last acknowledged send.
    #[serde(default = "default_step_timeout")]
    #[schemars(range(min = 1, max = 86400))]
    pub step_timeout_seconds: i32,

    /// Seconds a step waits for a consumer while the group has none, on top of stepTimeoutSeconds. Absent: five times
    /// stepTimeoutSeconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 86400))]
    pub consumer_wait_seconds: Option<i32>,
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
