//! The content of `status.answer` for each kind of query.

use super::{ActivityEdit, Content, Decoded, Draft, EditDiff, HistoryEntry, NextAttempt};
use crate::{Cause, FilterReport, PartitionRanges, Time};
use serde::{Deserialize, Serialize};
use std::{cmp::Reverse, collections::BTreeMap, fmt};

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MessagesAnswer {
    pub messages: Vec<Message>,
    /// The expressions that each message's `columns` holds the results of.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub columns: Vec<String>,
    /// Messages that could not be searched because their original record is gone. They may or may
    /// not match.
    pub unsearchable: u64,
    /// Present if the selection has `where` or `contains`, which confirms that the operator applied
    /// them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filters: Option<FilterReport>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncertain: Option<Uncertain>,
    /// `None` if the operator is still counting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open: Option<OpenCount>,
    /// The ledger is lost or may not be read, so messages that were replayed or dismissed appear as
    /// open.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub states_unknown: bool,
}

/// The open messages of the whole queue at the time of the query, regardless of the selection.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct OpenCount {
    /// Includes the unconfirmed and the lost ones.
    pub messages: u64,
    pub unconfirmed: u64,
    pub lost: u64,
    /// The fields from here on mean the same as in the queue's `status.backlog`.
    #[serde(default)]
    pub unsettled: u64,
    #[serde(default)]
    pub held_back: u64,
    #[serde(default)]
    pub expired: u64,
    pub oldest_open_time: Option<Time>,
    pub expiry_time: Option<Time>,
    pub expiry_topic: Option<String>,
    pub size_limited_topic: Option<String>,
    /// Omitted without automatic replay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_replay: Option<AutoReplayCounts>,
}

/// The open messages by what automatic replay does with them. The fields mean the same as in the
/// queue's `status.autoReplay`.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct AutoReplayCounts {
    pub waiting: i64,
    pub unconfirmed: i64,
    pub parked: i64,
    /// The parked messages that a preview problem holds, by problem.
    pub held: BTreeMap<String, i64>,
    pub outside_selection: i64,
}

/// All unconfirmed messages in the queue, regardless of the selection. They count as open, but only
/// `unconfirmed` and `includeReplayed` select them.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Uncertain {
    pub count: u64,
    /// Truncated if there are too many ranges.
    pub offsets: Vec<PartitionRanges>,
    pub offsets_complete: bool,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Message {
    /// The partition of the dead letter.
    pub partition: i32,
    pub offset: i64,
    pub dead_lettered_at: Time,
    /// The dead letter has the timestamp of the original record, so `dead_lettered_at` is not the
    /// time of the failure.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub original_timestamp: bool,
    /// The location of the record that failed. If the dead letter does not say, it is that of the
    /// dead letter itself.
    pub source: RecordLocation,
    /// The source topic, if the dead letter names no position in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_topic: Option<String>,
    /// The record that a producer first wrote, if `source` is a replayed record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_source: Option<RecordLocation>,
    /// The origin is unknown or its topic was recreated, so only the dead letter's position
    /// identifies the message.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub origin_ambiguous: bool,
    /// When the message first failed, if it has returned from a replay since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_failed_at: Option<Time>,
    pub cause: Cause,
    /// The broker's error message, or the class of the application's root exception.
    pub error: String,
    /// The message of the application's root exception, truncated. It may hold payload data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_message: Option<Content>,
    pub deliveries: Option<i32>,
    /// How many times the message was replayed and returned before this dead letter.
    pub returns: u32,
    pub state: MessageState,
    /// Why the state is `Uncertain`. `None` in that state means that a replay is sending the
    /// message right now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unconfirmed: Option<UnconfirmedCause>,
    /// How the group may have received the message again. `unconfirmed` is `Ambiguous` then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redelivery: Option<RedeliveryCause>,
    /// Whether a wrong mapping made a replay send another record in its place. `unconfirmed` is
    /// `Ambiguous` then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wrong_record_sent: bool,
    /// The send or the dismissal that closed the message. Only a list has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed_by: Option<Box<HistoryEntry>>,
    /// What automatic replay will do with the open message. `None` without automatic replay, or
    /// if the operator has not counted the message yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_attempt: Option<NextAttempt>,
    pub origin: Origin,
    /// The queue has masks, so the key, the value and the headers are the text that those have
    /// left, and not the record's bytes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub masked: bool,
    /// `None` if the key is null or no longer available.
    pub key: Option<Content>,
    pub value: Option<Content>,
    /// `None` if `key` is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decoded_key: Option<Decoded>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decoded_value: Option<Decoded>,
    /// The result of each column as JSON text: an array if there are several results, and `None` if
    /// there is none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub columns: Vec<Option<Content>>,
    /// The text around each match of `selection.contains`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub matches: Vec<Content>,
    /// Present if the query has an edit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edit: Option<EditDiff>,
}

/// The location of a record, displayed as `orders-1@51920`.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct RecordLocation {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
}

impl fmt::Display for RecordLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}@{}", self.topic, self.partition, self.offset)
    }
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageState {
    Open,
    /// The message was replayed to its source topic.
    Replayed,
    Dismissed,
    /// The message is unconfirmed, or is being sent.
    Uncertain,
}

/// How a group may have received a message again since it failed.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum RedeliveryCause {
    /// The group's offsets moved back over it, or a consumer restarted below it.
    Rewound,
    /// Another queue's replay, or a replay to another topic, wrote it to a topic that the group
    /// reads.
    Replayed,
    /// A later dead letter has its key and the headers of its failure, but another value.
    Resent,
    /// The group consumes its own dead-letter topic.
    Cycled,
    /// A cause that only a newer operator knows.
    #[serde(other)]
    Other,
}

/// Why a message may or may not have been processed.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnconfirmedCause {
    /// A replay was interrupted while sending it.
    Interrupted,
    /// Retention deleted the replayed record before the group processed it.
    Expired,
    /// The group's offsets passed the replayed record without showing that a consumer received it.
    Skipped,
    /// The dead letter may stand for the same message as another one. A recreated topic or
    /// retention has removed the evidence.
    Ambiguous,
}

/// Where the key and value were read from.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The original record in the source topic, including its headers.
    Source,
    /// The payload embedded in the dead letter. A broker's lacks the original headers, and an
    /// application's may be inexact.
    Copy,
    Gone,
    /// There is no embedded payload, and the Kafka user is not authorized to read the source topic.
    Forbidden,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MessageAnswer {
    pub message: Message,
    /// The timestamp of the original record.
    pub produced_at: Option<Time>,
    pub headers: Vec<MessageHeader>,
    /// The application's stack trace. An export omits it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace: Option<Content>,
    /// The replays and dismissals of this dead letter and of those that led to it, oldest first.
    pub attempts: Vec<Attempt>,
    /// Everything that has happened to the message, through any of its dead letters, in order. An
    /// export omits it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub history: Vec<HistoryEntry>,
    /// The history may lack entries, because it is very long or the search for a later failure ran
    /// out of time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub history_incomplete: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expired_locks: Option<crate::ExpiredLocks>,
    /// Present if the query asked for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub draft: Option<Draft>,
    /// As in [`MessagesAnswer`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub states_unknown: bool,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct MessageHeader {
    pub name: String,
    pub value: Option<Content>,
}

/// One replay or dismissal of a message.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Attempt {
    /// Name of the DLQReplay.
    pub replay: String,
    pub by: Option<String>,
    pub reason: Option<String>,
    pub at: Time,
    /// `None` for a dismissal.
    pub target: Option<RecordLocation>,
    /// True for the attempts that led to this dead letter. The outcome of later attempts is not
    /// looked up.
    pub came_back: bool,
    /// The replay was interrupted while sending, so consumers may or may not have received it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cut_off: bool,
    /// The replay had an edit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub edited: bool,
    /// The replay ended as `AllSettled`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all_settled: bool,
}

impl MessageAnswer {
    /// Returns all payload data, in the order in which a large message is split across pages.
    pub fn contents(&mut self) -> impl Iterator<Item = &mut Content> {
        let Message {
            key,
            value,
            decoded_key,
            decoded_value,
            columns,
            ..
        } = &mut self.message;
        let headers = self.headers.iter_mut().flat_map(|header| &mut header.value);
        let decoded = decoded_key
            .iter_mut()
            .chain(decoded_value)
            .flat_map(|decoded| &mut decoded.json);
        let document = self.draft.iter_mut().flat_map(|draft| &mut draft.document);
        let bytes = key.iter_mut().chain(headers).chain(value);
        bytes
            .chain(decoded)
            .chain(columns.iter_mut().flatten())
            .chain(document)
            .chain(&mut self.trace)
    }
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct GroupsAnswer {
    /// The total number of matching messages.
    pub messages: u64,
    /// The earlier dead letters of those messages that match too. A list has a row for each.
    #[serde(default)]
    pub earlier_attempts: u64,
    /// Largest first.
    pub groups: Vec<Group>,
    /// Oldest first, without empty buckets.
    pub buckets: Vec<Bucket>,
    /// The dead letters of the matching messages, unless they are too many. A partition can have
    /// several entries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offsets: Option<Vec<PartitionRanges>>,
    /// The first few other groups that would receive a replay, if the question asked for them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_readers: Vec<String>,
    /// As in [`MessagesAnswer`].
    pub unsearchable: u64,
    /// As in [`MessagesAnswer`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filters: Option<FilterReport>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncertain: Option<Uncertain>,
    /// `None` if the operator is still counting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open: Option<OpenCount>,
    /// As in [`MessagesAnswer`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub states_unknown: bool,
}

/// Messages with the same error and source topic.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Group {
    pub cause: Cause,
    /// The broker's error message, or the class of the application's root exception.
    pub error: String,
    pub source_topic: String,
    pub count: u64,
    /// How many of the messages returned from a replay.
    pub returned: u64,
    /// The highest delivery count among the messages.
    pub deliveries: Option<i32>,
    pub first: Time,
    pub last: Time,
}

/// The number of messages dead-lettered in the `bucketSeconds` that start at `from`.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct Bucket {
    pub from: Time,
    pub count: u64,
}

impl GroupsAnswer {
    pub fn add_group(&mut self, other: Group) {
        self.messages += other.count;
        let is_same_group = |existing: &&mut Group| {
            (&existing.error, &existing.source_topic) == (&other.error, &other.source_topic)
        };
        match self.groups.iter_mut().find(is_same_group) {
            Some(existing) => existing.add(&other),
            None => self.groups.push(other),
        }
        self.groups.sort_by_key(|group| Reverse(group.count));
    }

    pub fn add_bucket(&mut self, other: Bucket) {
        match self
            .buckets
            .binary_search_by_key(&other.from.0, |existing| existing.from.0)
        {
            Ok(index) => self.buckets[index].count += other.count,
            Err(index) => self.buckets.insert(index, other),
        }
    }
}

impl Group {
    fn add(&mut self, other: &Self) {
        self.count += other.count;
        self.returned += other.returned;
        self.deliveries = self.deliveries.max(other.deliveries);
        self.first.0 = self.first.0.min(other.first.0);
        self.last.0 = self.last.0.max(other.last.0);
    }
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ActivityAnswer {
    /// Newest first.
    pub replays: Vec<Activity>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expired_runs: Option<ExpiredRuns>,
}

/// The automatic runs that the ledger no longer lists, because Kafka has deleted their records.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ExpiredRuns {
    pub runs: u64,
    /// A message counts once for each time that it was sent.
    pub sent: u64,
    pub first_started_at: Time,
    pub last_started_at: Time,
}

/// One replay, dismissal or reopening, as recorded in the ledger.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Activity {
    pub namespace: String,
    pub name: String,
    pub uid: String,
    pub action: crate::Action,
    pub by: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approved_by: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub declined: Option<crate::Declined>,
    /// Whether the operator started it for `spec.autoReplay`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub automatic: bool,
    pub reason: Option<String>,
    pub started_at: Time,
    /// Topics that messages were sent to.
    pub targets: Vec<String>,
    pub selected: u64,
    pub sent: u64,
    /// The sent messages that settled while every failure would have been seen.
    #[serde(default)]
    pub processed: u64,
    pub dismissed: u64,
    /// Present for a reopening, whose `action` is `Dismiss`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reopened: Option<u64>,
    /// The selected dead letters, truncated if there are too many ranges.
    pub offsets: Vec<PartitionRanges>,
    pub offsets_complete: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edit: Option<ActivityEdit>,
    /// `None` while the replay is running.
    pub end: Option<ActivityEnd>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct ActivityEnd {
    pub at: Time,
    /// Reason and message of the DLQReplay's condition `Succeeded`.
    pub reason: String,
    pub message: String,
    /// Counts keyed by the field names of `status.progress`, such as `settled` and `returned`.
    pub counts: BTreeMap<String, u64>,
    /// The user who canceled the replay or resumed the pause, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
pub struct SentAnswer {
    pub sent: Vec<SentMessages>,
    /// Selected dead letters that were definitely not sent or dismissed, because they remain or
    /// were skipped.
    pub unsent: Vec<PartitionRanges>,
    /// Dead letters that are being sent, or whose send was interrupted.
    pub uncertain: Vec<PartitionRanges>,
}

/// Dead letters from one partition that were sent to one target partition. The nth offset in
/// `ranges` was sent to the nth offset in `targetRanges`.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SentMessages {
    pub partition: i32,
    pub ranges: String,
    pub target_topic: String,
    pub target_partition: i32,
    pub target_ranges: String,
}
