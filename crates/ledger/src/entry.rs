//! What the ledger can hold: the entries, as they are in memory and in JSON.

use redrive_kafka::offset_set::{OffsetSet, PartitionSets, by_partition};
use redrive_kafka::{TopicId, TopicPartition};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One entry about one dead-letter topic. Later entries with the same [key](Entry::key) replace earlier ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    Claim(Claim),
    Start(Start),
    Intent(Intent),
    Outcome(Outcome),
    Uncertain(Uncertain),
    Dismissed(Dismissed),
    Release(Release),
    End(End),
    Owned(Owned),
}

/// An operator process has taken over the sending for this dead-letter topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The process.
    pub operator: String,
    /// The installation it belongs to: two of them on one Kafka cluster must not share a ledger unnoticed.
    pub installation: String,
    /// The lease's `leaseTransitions` when it was taken. A claim with a higher one outranks this one.
    pub term: u64,
    /// Milliseconds since the epoch, here and in every entry.
    pub at: i64,
}

/// A replay has frozen its selection; nothing is sent yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    pub uid: String,
    pub namespace: String,
    pub name: String,
    pub group: String,
    pub token: String,
    pub spec_digest: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requested_by: Option<String>,
    pub strategy: String,
    /// Whether the messages are marked as handled rather than sent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dismisses: bool,
    /// The dead-letter topic's name; empty in entries of operators that did not write it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub dead_letter_topic: String,
    /// Offsets in the dead-letter topic.
    pub selected: PartitionSets,
    /// Those of the selected ones that are not to be sent, as they can't be.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub skipped: PartitionSets,
    /// Those whose source topic was made anew since they were dead-lettered: another message is, or will be, at their offsets.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub replaced: PartitionSets,
    /// Dead letters that no replay will ever take: second ones of a message, and those of no message. They are not open.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub redundant: PartitionSets,
    /// Ids of the source and target topics by name: under another id it is another topic.
    pub topics: BTreeMap<String, TopicId>,
    /// Also that of an operator that did not write it, for messages that go elsewhere.
    #[serde(default, skip_serializing_if = "Destination::is_source")]
    pub destination: Destination,
    /// The group whose progress settles a message; empty where none is asked.
    pub settling_group: String,
    /// Ends of the dead-letter topic before the first send, by partition: what came back lies from there on.
    pub dead_letter_ends: BTreeMap<i32, i64>,
    /// Every topic the settling group's dead letters have gone to since the first send. Empty in entries of operators that
    /// only knew `dead_letter_ends`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tails: Vec<TailStart>,
    pub at: i64,
}

/// Where the messages of a replay go, as the DLQReplay said that was previewed: it may be another one, and gone by now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destination {
    /// None: each message goes to the topic it came from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// Whether a message's key decides its partition, rather than the number it had.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_key: bool,
    /// Whether the headers that tell of the failure go along.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub error_headers: bool,
    /// Whether it is known that none of the messages came from that topic.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_elsewhere: bool,
    /// Absent: that of the Java client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_hash: Option<redrive_kafka::partitioner::KeyHash>,
    /// Whether a record keeps the time of its original.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub original_time: bool,
}

impl Destination {
    /// Whether everything goes back to where it was, as it was.
    pub fn is_source(&self) -> bool {
        *self == Self::default()
    }
}

/// From where on a dead-letter topic is read for messages that come back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TailStart {
    pub topic: String,
    pub id: TopicId,
    /// By partition. One that is not named is read from its beginning.
    pub ends: BTreeMap<i32, i64>,
}

/// The next step is about to be sent. Whatever of it has no outcome may be on the target, from the recorded offsets on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    pub uid: String,
    pub step: u32,
    /// Messages of the whole step; a large one has several intents, one after the other.
    pub size: u64,
    pub letters: PartitionSets,
    pub targets: Vec<IntentTarget>,
    /// What need not be looked at again, as it was all settled when this was written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settled: Option<Settled>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disturbed: Option<Disturbed>,
    pub at: i64,
}

/// Messages that were open by then, of this step and those before: it can't be known any more whether they were done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disturbed {
    pub step: u32,
    /// A sentence for the user.
    pub cause: String,
}

/// Up to where everything that was sent was settled, and nothing had come back. Retention may have taken it since.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settled {
    /// The slices below this number.
    pub slices: u32,
    /// How far the dead-letter topics had been read by then.
    pub tails: Vec<TailStart>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IntentTarget {
    pub topic: String,
    pub id: TopicId,
    pub partition: i32,
    /// The high watermark before the step: nothing of the step lies below it.
    pub end_offset: i64,
}

/// A slice of a step was sent. It is in the transaction that sent the slice, so either both are there or neither.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    pub uid: String,
    pub step: u32,
    pub slice: u32,
    pub moves: Vec<Move>,
    /// Letters that turned out not to be sendable, and were left out.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub skipped: PartitionSets,
    pub at: i64,
}

impl Outcome {
    /// Takes in a later one of the same replay.
    pub fn extend(&mut self, later: Self) {
        (self.step, self.slice, self.at) = (later.step, later.slice, later.at);
        for one in later.moves {
            if !self.moves.iter_mut().any(|known| known.extend(&one)) {
                self.moves.push(one);
            }
        }
        by_partition::add(&mut self.skipped, &later.skipped);
    }
}

/// Letters of one dead-letter partition whose originals, of one source partition, went to one target partition.
///
/// Letters and target offsets pair up by rank: within a move records are sent in ascending order of their dead letters.
/// Source offsets are a set only, as dead letters are not in the order of their source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    pub letter_partition: i32,
    pub letters: OffsetSet,
    pub source: TopicPartition,
    pub source_id: TopicId,
    pub source_offsets: OffsetSet,
    pub target: TopicPartition,
    pub target_id: TopicId,
    pub target_offsets: OffsetSet,
    /// 1 for a record never sent by us before, 2 where that copy was dead-lettered and sent again, and so on.
    pub attempt: u32,
}

impl Move {
    /// Whether it brought the messages to that topic; none: back to where they came from.
    pub fn is_to(&self, topic: Option<&str>) -> bool {
        self.target.topic == topic.unwrap_or(&self.source.topic)
    }

    /// Takes in what went the same way later. False, and nothing is taken in, where it went another way, or where letters and
    /// target offsets would not pair up by rank any more.
    pub fn extend(&mut self, later: &Self) -> bool {
        let way = |of: &Self| (of.letter_partition, of.source_id, of.target_id, of.attempt);
        let same = way(self) == way(later) && (&self.source, &self.target) == (&later.source, &later.target);
        let ascends = |ours: &OffsetSet, more: &OffsetSet| ours.last() < more.first();
        let fits =
            same && ascends(&self.letters, &later.letters) && ascends(&self.target_offsets, &later.target_offsets);
        if fits {
            self.letters.union_with(&later.letters);
            self.source_offsets.union_with(&later.source_offsets);
            self.target_offsets.union_with(&later.target_offsets);
        }
        fits
    }
}

/// Letters of a step whose slice was cut off: readers of uncommitted records may have seen them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uncertain {
    pub uid: String,
    pub step: u32,
    /// Counts the times this replay was cut off, from 0: a step can be cut off more than once.
    pub number: u32,
    /// Found on the target, in an aborted transaction. `target_offsets` is empty where the log was gone.
    pub moves: Vec<Move>,
    /// Letters of which nothing more is known.
    pub unlocated: PartitionSets,
    pub at: i64,
}

/// Letters that were marked as handled: nothing is sent for them, and no later replay selects them by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dismissed {
    pub uid: String,
    /// Counts the entries of one replay, from 0: a large selection has several.
    pub number: u32,
    pub letters: Vec<Dismissal>,
    /// Letters that were deleted from the dead-letter topic before they could be looked at.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub gone: PartitionSets,
    pub at: i64,
}

impl Dismissed {
    pub fn all_letters(&self) -> PartitionSets {
        let mut all = self.gone.clone();
        for of in &self.letters {
            all.entry(of.letter_partition).or_default().union_with(&of.letters);
        }
        all
    }
}

/// Dismissed letters of one dead-letter partition whose originals are, or were, in one source partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dismissal {
    pub letter_partition: i32,
    pub letters: OffsetSet,
    pub source: TopicPartition,
    pub source_id: TopicId,
    pub source_offsets: OffsetSet,
}

/// The owner stopped in good order between two slices: the next one goes on, without an interruption.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    pub uid: String,
    pub at: i64,
}

/// The replay is over; nothing of it is ever sent again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    pub uid: String,
    pub reason: String,
    pub message: String,
    pub counts: BTreeMap<String, u64>,
    pub at: i64,
}

/// The dead-letter topic is Redrive's: it was made, or allowed to be changed, for some ShareGroupDLQ. Whichever comes after that
/// one knows it by this.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owned {
    /// Its name.
    pub topic: String,
    /// Somebody else made it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub adopted: bool,
    pub at: i64,
}

impl Entry {
    /// The record key in the compacted topic: `<dead-letter topic id>/<kind>` and what tells entries of that kind apart.
    pub fn key(&self, dlq: TopicId) -> String {
        let kind = self.kind();
        match self {
            Self::Claim(_) | Self::Owned(_) => format!("{dlq}/{kind}"),
            Self::Start(Start { uid, .. })
            | Self::Intent(Intent { uid, .. })
            | Self::Release(Release { uid, .. })
            | Self::End(End { uid, .. }) => format!("{dlq}/{kind}/{uid}"),
            Self::Outcome(Outcome { uid, step, slice: number, .. })
            | Self::Uncertain(Uncertain { uid, step, number, .. }) => format!("{dlq}/{kind}/{uid}/{step}/{number}"),
            Self::Dismissed(Dismissed { uid, number, .. }) => format!("{dlq}/{kind}/{uid}/{number}"),
        }
    }

    /// The replay that the entry is about; none where it is about the topic itself.
    pub fn uid(&self) -> Option<&str> {
        match self {
            Self::Claim(_) | Self::Owned(_) => None,
            Self::Start(Start { uid, .. })
            | Self::Intent(Intent { uid, .. })
            | Self::Outcome(Outcome { uid, .. })
            | Self::Uncertain(Uncertain { uid, .. })
            | Self::Dismissed(Dismissed { uid, .. })
            | Self::Release(Release { uid, .. })
            | Self::End(End { uid, .. }) => Some(uid),
        }
    }

    /// The name of the kind in keys and values.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Claim(_) => "claim",
            Self::Start(_) => "start",
            Self::Intent(_) => "intent",
            Self::Outcome(_) => "outcome",
            Self::Uncertain(_) => "uncertain",
            Self::Dismissed(_) => "dismissed",
            Self::Release(_) => "release",
            Self::End(_) => "end",
            Self::Owned(_) => "owned",
        }
    }
}
