//! The preview in a DLQReplay's status: what a replay would do.

use super::{super::Time, Cause, EditPreview, FilterReport, PartitionRanges, Problem, schema};
use crate::DeadLetterFormat;
use crate::text::{counted, pluralize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The maximum number of rows in a preview's breakdown, and of messages in its sample.
pub const KEPT_PREVIEW_ROWS: usize = 20;

/// What a replay would do, as of the time the preview was taken.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Preview {
    /// Identifies exactly this set of messages.
    #[schemars(length(min = 1, max = 80))]
    pub token: String,

    /// When the preview was taken.
    #[schemars(with = "schema::DateTime")]
    pub taken_at: Time,

    /// Equal to takenAt.
    #[schemars(with = "schema::DateTime")]
    pub evaluation_time: Time,

    /// The other DLQReplay that spec.previewToken comes from. Its selection and target are used.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub quotes: Option<String>,

    /// The time up to which the ledger was read. Absent if there is no ledger yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub ledger_as_of: Option<Time>,

    /// A digest of the ConsumerGroupDLQ's format and custom mapping, which the token covers.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub mapping_digest: Option<String>,

    /// The offsets of the dead-letter topic that were scanned.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 10000),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["partition"])
    )]
    pub bounds: Vec<Bounds>,

    /// Dead letters within the bounds that the preview left out, and that its replay therefore
    /// leaves out too. Absent if there are none or too many to list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub left_out: Option<LeftOut>,

    /// A one-line summary that starts with any problems.
    #[schemars(length(max = 4096))]
    pub summary: String,

    /// The part of the summary that says which messages are selected and which are skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub scope: Option<String>,

    /// How many of the selected messages a replay would send, once it skips those that cannot be
    /// sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub sendable: Option<i64>,

    /// The selection and target in words, such as: every dead letter of the group, back to orders.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub selection: Option<String>,

    /// The selection in words, without the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub criteria: Option<String>,

    /// The version of the spec that the operator applied. Nothing can start from a preview whose
    /// version is too low for its spec. Absent means 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 2))]
    pub selection_version: Option<i32>,

    /// The format of a ConsumerGroupDLQ's dead letters. Absent for a ShareGroupDLQ.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format: Option<DeadLetterFormat>,

    /// What it means that a message has settled, if the group of a ConsumerGroupDLQ settles it.
    /// Confirmed: every failure would show. NoFailureSeen: one could go unnoticed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settlement: Option<SettlementStrength>,

    /// Selected messages whose dead letter does not say where they came from. They need
    /// spec.target.topic, and sending them to a topic that the group reads closes them. Omitted if
    /// there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub without_coordinates: Option<i64>,

    /// Selected messages whose original the queue's findOriginals has found. They do not count as
    /// withoutCoordinates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub found_originals: Option<i64>,

    /// The queue's spec.replayTopic.name, if the messages go there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 249))]
    pub replay_topic: Option<String>,

    /// The target topic. If there are several, the first and the number of others.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 300))]
    pub destination: Option<String>,

    /// The number of distinct messages selected.
    #[schemars(range(min = 0))]
    pub messages: i64,

    /// The number of their dead letters. A broker may write more than one for a message.
    #[schemars(range(min = 0))]
    pub entries: i64,

    /// Open messages of the queue that are not selected, including unconfirmed ones. Omitted if
    /// they could not be counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub other_open: Option<i64>,

    /// The unconfirmed messages among otherOpen. Omitted if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub other_unconfirmed: Option<i64>,

    /// When the newest selected message was dead-lettered.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub last_failure_time: Option<Time>,

    /// Selected messages that the group has received since they failed, through another group's
    /// replay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub received: Option<Received>,

    /// What reopening the messages would do. Present if the selection takes only dismissed ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reopening: Option<Reopening>,

    /// Present if the selection has where or contains, which confirms that the operator applied
    /// them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filters: Option<FilterReport>,

    /// Present if the spec has an edit, which confirms that the operator applies it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edit: Option<EditPreview>,

    /// The selected dead letters, which automatic replay leaves alone while they are reserved or
    /// await an approval. Omitted if the queue has neither automatic replay nor approvals, or if
    /// they are too scattered to list.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 1000), extend("x-kubernetes-list-type" = "atomic"))]
    pub selected_offsets: Vec<PartitionRanges>,

    /// Problems that a replay would have, blocking ones first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 100), extend("x-kubernetes-list-type" = "atomic"))]
    pub problems: Vec<Problem>,

    /// Selected messages that an automatic replay leaves to a user, by problem.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 100), extend("x-kubernetes-list-type" = "atomic"))]
    pub holds: Vec<Hold>,

    /// The topics that the messages would be sent to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 256),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["topic"])
    )]
    pub targets: Vec<PreviewTarget>,

    /// Message counts by source topic, cause and hour, most frequent first. At most 20 rows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 20), extend("x-kubernetes-list-type" = "atomic"))]
    pub breakdown: Vec<BreakdownRow>,

    /// Selected messages that were replayed before.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub already_replayed: Option<AlreadyReplayed>,

    /// Where the records to send would be read from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload: Option<Payload>,

    /// A sample of at most 20 selected messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 20), extend("x-kubernetes-list-type" = "atomic"))]
    pub sample: Vec<SampleMessage>,
}

impl Preview {
    /// Returns the flag for a printed `start` command. An edit gets none, so that whoever pastes it
    /// sees the changes and is asked.
    pub fn token_flag(&self) -> String {
        if self.edit.is_some() {
            String::new()
        } else {
            format!(" --token {}", self.token)
        }
    }

    /// Whether any problem keeps the operation from starting.
    pub fn blocks(&self, operation: super::Operation) -> bool {
        let mut problems = self.problems.iter();
        problems.any(|problem| problem.blocking && problem.concerns(operation))
    }

    /// Whether messages were still failing when the preview was taken.
    pub fn is_failing_now(&self) -> bool {
        const RECENT_SECONDS: i64 = 30;
        let since = self.taken_at.0.as_second() - RECENT_SECONDS;
        self.last_failure_time
            .as_ref()
            .is_some_and(|time| time.0.as_second() >= since)
    }
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettlementStrength {
    Confirmed,
    NoFailureSeen,
}

impl SettlementStrength {
    /// Says what settlement shows, as a clause.
    pub fn explanation(self) -> &'static str {
        match self {
            Self::Confirmed => {
                "settlement is confirmed, because the application writes a dead letter before it \
                 commits"
            }
            Self::NoFailureSeen => {
                "settled means only that no failure was seen, because not every failure is certain \
                 to show"
            }
        }
    }
}

/// The selected messages that would not be pending after a reopening.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Reopening {
    /// Messages that would be unconfirmed.
    #[schemars(range(min = 0))]
    pub unconfirmed: i64,

    /// Messages that would stay closed, because another replay or dismissal closed them too.
    #[schemars(range(min = 0))]
    pub closed: i64,
}

impl Reopening {
    /// Says what to expect, in sentences without their periods.
    pub fn notes(self) -> Vec<String> {
        let Self {
            unconfirmed,
            closed,
        } = self;
        let mut notes = vec![
            "Nothing is sent, and automatic replay leaves reopened messages to you".to_owned(),
        ];
        if unconfirmed > 0 {
            let text =
                "<is|are> unconfirmed afterward, because the group may have processed <it|them>";
            notes.push(pluralize(
                unconfirmed,
                &format!("{} {text}", counted(unconfirmed, "message")),
            ));
        }
        if closed > 0 {
            let text =
                "<stays|stay> closed, because another replay or dismissal closed <it|them> too";
            notes.push(pluralize(
                closed,
                &format!("{} {text}", counted(closed, "message")),
            ));
        }
        notes
    }
}

/// Messages that another group's replay delivered to this group too, and that did not fail again.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Received {
    /// The number of messages.
    #[schemars(range(min = 0))]
    pub messages: i64,

    /// The latest DLQReplay that delivered any of them, as namespace/name.
    #[schemars(length(max = 512))]
    pub replay: String,

    /// Their offsets in the dead-letter topic. A long list is truncated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 256), extend("x-kubernetes-list-type" = "atomic"))]
    pub offsets: Vec<PartitionRanges>,
}

/// Dead letters that a preview left out for a reason that may no longer be visible when its replay
/// starts.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct LeftOut {
    /// Dead letters that another replay was about to send.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 256), extend("x-kubernetes-list-type" = "atomic"))]
    pub in_doubt: Vec<PartitionRanges>,

    /// Dead letters for source offsets that hold no record, such as transaction markers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 256), extend("x-kubernetes-list-type" = "atomic"))]
    pub without_record: Vec<PartitionRanges>,
}

/// Messages that automatic replay does not send because of one preview problem.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Hold {
    /// The type of the problem, such as TooLarge or NewerRecordSameKey.
    #[schemars(length(min = 1, max = 64))]
    pub problem: String,

    /// The number of messages.
    #[schemars(range(min = 0))]
    pub messages: i64,

    /// Their offsets in the dead-letter topic. A long list is truncated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 1000), extend("x-kubernetes-list-type" = "atomic"))]
    pub offsets: Vec<PartitionRanges>,
}

/// The scanned offsets of one partition of the dead-letter topic.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Bounds {
    /// Partition of the dead-letter topic.
    #[schemars(range(min = 0))]
    pub partition: i32,

    /// The first offset.
    #[schemars(range(min = 0))]
    pub from: i64,

    /// The offset after the last.
    #[schemars(range(min = 0))]
    pub until: i64,
}

/// A topic that the messages would be sent to.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct PreviewTarget {
    /// Name of the topic.
    #[schemars(length(min = 1, max = 249))]
    pub topic: String,

    /// Whether the topic exists.
    pub exists: bool,

    /// Whether the credentials of the queue may write to it.
    pub authorized: bool,

    /// The number of messages that would be sent to it.
    #[schemars(range(min = 0))]
    pub messages: i64,

    /// The number of members of the settling group that currently read it.
    #[schemars(range(min = 0))]
    pub live_consumers: i32,

    /// Every group that reads the topic or still has offsets for it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 100),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["groupId"])
    )]
    pub groups: Vec<TargetGroup>,
}

/// A group that reads a target.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct TargetGroup {
    /// The group ID.
    #[schemars(length(max = 1024))]
    pub group_id: String,

    /// The group type.
    #[serde(rename = "type")]
    pub type_: GroupType,

    /// The current number of members, as far as they are visible.
    #[schemars(range(min = 0))]
    pub members: i32,

    /// Whether it would receive the messages.
    pub will_receive: bool,
}

/// The group type (`group.type` in Kafka's admin tools).
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupType {
    Share,
    Consumer,
    Classic,
    Streams,
    Other,
}

/// The messages that share a source topic, cause and hour.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BreakdownRow {
    /// The source topic.
    #[schemars(length(min = 1, max = 249))]
    pub source_topic: String,

    /// Why they were dead-lettered.
    pub cause: Cause,

    /// The hour (UTC) in which they were dead-lettered.
    #[schemars(with = "schema::DateTime")]
    pub hour: Time,

    /// The number of messages.
    #[schemars(range(min = 0))]
    pub count: i64,
}

/// Selected messages that were replayed before.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct AlreadyReplayed {
    /// The number of messages.
    #[schemars(range(min = 0))]
    pub messages: i64,

    /// When a matching message, selected or not, was last replayed or dismissed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub last_time: Option<Time>,

    /// The DLQReplay that did so, as namespace/name.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub last_replay: Option<String>,
}

/// Where the records to send would be read from.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Payload {
    /// Messages whose original record, with headers, is still in the source topic.
    #[schemars(range(min = 0))]
    pub original: i64,

    /// Messages of which only the payload embedded in the dead letter is left. Brokers embed no
    /// headers.
    #[schemars(range(min = 0))]
    pub copy_only: i64,

    /// Messages with neither an original record nor an embedded payload.
    #[schemars(range(min = 0))]
    pub unavailable: i64,
}

/// One selected message.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SampleMessage {
    /// Partition of its dead letter.
    #[schemars(range(min = 0))]
    pub partition: i32,

    /// Offset of its dead letter.
    #[schemars(range(min = 0))]
    pub offset: i64,

    /// The coordinates of the record that failed, as topic-partition@offset.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 300))]
    pub source: Option<String>,

    /// The record that a producer first wrote, if source is a replayed record.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 300))]
    pub origin: Option<String>,

    /// The topic that it would be sent to.
    #[schemars(length(max = 249))]
    pub target: String,

    /// Why it was dead-lettered.
    pub cause: Cause,

    /// The broker's error text, or the class of the application's root exception.
    #[schemars(length(max = 1024))]
    pub message: String,

    /// Its delivery count.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub deliveries: Option<i32>,

    /// The attempt number that this replay would have, starting at 1.
    #[schemars(range(min = 1))]
    pub attempt: i32,

    /// When it was dead-lettered.
    #[schemars(with = "schema::DateTime")]
    pub dead_lettered_at: Time,

    /// When it was last replayed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub replayed_at: Option<Time>,
}
