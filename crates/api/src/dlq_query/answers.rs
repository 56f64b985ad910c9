//! What `status.answer` holds, for each kind of question.

use super::Content;
use crate::{Cause, PartitionRanges, Time};
use serde::{Deserialize, Serialize};
use std::{cmp::Reverse, collections::BTreeMap, fmt};

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MessagesAnswer {
    pub messages: Vec<Message>,
    /// Messages that may match, but whose original is gone: what was searched for could not be checked.
    pub unsearchable: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncertain: Option<Uncertain>,
}

/// The queue's messages whose replay was cut off, whatever the question. They count as open, but only `includeReplayed` selects them.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Uncertain {
    pub count: u64,
    /// Cut where they are many scattered ones.
    pub offsets: Vec<PartitionRanges>,
    pub offsets_complete: bool,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Message {
    /// Where the dead letter is.
    pub partition: i32,
    pub offset: i64,
    pub dead_lettered_at: Time,
    /// Where the message was when it failed.
    pub source: Place,
    pub cause: Cause,
    /// The cause in the broker's words.
    pub error: String,
    pub deliveries: Option<i32>,
    /// How often it was replayed, and came back, before this dead letter.
    pub returns: u32,
    pub state: MessageState,
    pub origin: Origin,
    /// None where it is null, or gone.
    pub key: Option<Content>,
    pub value: Option<Content>,
}

/// Where a record is. Shown as `orders-1@51920`.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Place {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}@{}", self.topic, self.partition, self.offset)
    }
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageState {
    Open,
    /// Sent back to the topic it came from.
    Replayed,
    Dismissed,
    /// Its replay was cut off while sending it.
    Uncertain,
}

/// Where key and value were read.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// In the source topic, with headers.
    Source,
    /// In the dead letter, which has none of the message's headers.
    Copy,
    Gone,
    /// There is no copy, and the source topic may not be read.
    Forbidden,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MessageAnswer {
    pub message: Message,
    /// The time of the original record.
    pub produced_at: Option<Time>,
    pub headers: Vec<MessageHeader>,
    /// What was done with it, the oldest first.
    pub attempts: Vec<Attempt>,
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
    /// None where it was dismissed.
    pub target: Option<Place>,
    /// True for the attempts that led to this dead letter. The end of later ones is not looked up.
    pub came_back: bool,
    /// Its transaction was aborted: only readers with `read_uncommitted` can have got the record at `target`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cut_off: bool,
}

impl MessageAnswer {
    /// Key, header values and value, in the order in which a large message is cut into parts.
    pub fn contents(&mut self) -> impl Iterator<Item = &mut Content> {
        let headers = self.headers.iter_mut().flat_map(|header| &mut header.value);
        self.message.key.iter_mut().chain(headers).chain(&mut self.message.value)
    }
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct GroupsAnswer {
    /// All that match.
    pub messages: u64,
    /// The largest first.
    pub groups: Vec<Group>,
    /// The oldest first; empty ones are left out.
    pub buckets: Vec<Bucket>,
    /// As in [`MessagesAnswer`].
    pub unsearchable: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncertain: Option<Uncertain>,
}

/// Messages that failed alike.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Group {
    pub cause: Cause,
    /// The cause in the broker's words.
    pub error: String,
    pub source_topic: String,
    pub count: u64,
    /// How many of them came back from a replay.
    pub returned: u64,
    /// The most deliveries that one of them had.
    pub deliveries: Option<i32>,
    pub first: Time,
    pub last: Time,
}

/// Messages dead-lettered within `bucketSeconds` from a time.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct Bucket {
    pub from: Time,
    pub count: u64,
}

impl GroupsAnswer {
    pub fn add_group(&mut self, more: Group) {
        self.messages += more.count;
        let is_alike = |known: &&mut Group| (&known.error, &known.source_topic) == (&more.error, &more.source_topic);
        match self.groups.iter_mut().find(is_alike) {
            Some(known) => known.add(&more),
            None => self.groups.push(more),
        }
        self.groups.sort_by_key(|group| Reverse(group.count));
    }

    pub fn add_bucket(&mut self, more: Bucket) {
        match self.buckets.binary_search_by_key(&more.from.0, |known| known.from.0) {
            Ok(at) => self.buckets[at].count += more.count,
            Err(at) => self.buckets.insert(at, more),
        }
    }
}

impl Group {
    fn add(&mut self, more: &Self) {
        self.count += more.count;
        self.returned += more.returned;
        self.deliveries = self.deliveries.max(more.deliveries);
        self.first.0 = self.first.0.min(more.first.0);
        self.last.0 = self.last.0.max(more.last.0);
    }
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
pub struct ActivityAnswer {
    /// The newest first.
    pub replays: Vec<Activity>,
}

/// One replay or dismissal, as the ledger has it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Activity {
    pub namespace: String,
    pub name: String,
    pub uid: String,
    pub action: crate::Action,
    pub by: Option<String>,
    pub reason: Option<String>,
    pub started_at: Time,
    /// Topics that messages were sent to.
    pub targets: Vec<String>,
    pub selected: u64,
    pub sent: u64,
    pub dismissed: u64,
    /// The selected dead letters, cut where they are many scattered ones.
    pub offsets: Vec<PartitionRanges>,
    pub offsets_complete: bool,
    /// None while it runs.
    pub end: Option<ActivityEnd>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct ActivityEnd {
    pub at: Time,
    /// Reason and message of the DLQReplay's condition `Succeeded`.
    pub reason: String,
    pub message: String,
    /// By the names in its `status.progress`: `settled`, `returned` and so on.
    pub counts: BTreeMap<String, u64>,
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
pub struct SentAnswer {
    pub sent: Vec<SentMessages>,
    /// Selected dead letters that were certainly not sent or dismissed: those that remain, and those that were skipped.
    pub unsent: Vec<PartitionRanges>,
    /// Those that are on their way, or were cut off on it.
    pub uncertain: Vec<PartitionRanges>,
}

/// Dead letters of one partition that went to one partition. The nth of `ranges` is at the nth of `targetRanges`.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SentMessages {
    pub partition: i32,
    pub ranges: String,
    pub target_topic: String,
    pub target_partition: i32,
    pub target_ranges: String,
}
