//! The ledger's entry types. Their JSON names are part of the ledger format and never change.

use super::moves::{Move, Origins};
use super::position::Partition;
use crate::{Digest, Evidence, FormatMarker, FoundOriginals, Pack, Replacement, Rewinds, Siblings};
use redrive_kafka::offset_set::{OffsetSet, PartitionSets};
use redrive_kafka::{TopicId, TopicPartition};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// One entry about one dead-letter topic. Later entries with the same [key](LedgerEntry::key)
/// replace earlier ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LedgerEntry {
    Claim(Claim),
    Start(Start),
    Intent(Intent),
    Outcome(Outcome),
    Uncertain(Uncertain),
    Unconfirmed(Unconfirmed),
    Dismissed(Dismissed),
    /// Undoes the latest dismissal of each of these messages.
    Reopened(Dismissed),
    Release(Release),
    End(End),
    Owned(Owned),
    Rewinds(Rewinds),
    Evidence(Evidence),
    Loss(Loss),
    Pack(Pack),
    Digest(Digest),
    Format(FormatMarker),
}

/// An operator replica has taken over sending for this dead-letter topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The replica's identity.
    pub operator: String,
    /// Recorded so that two installations on one Kafka cluster can't share a ledger unnoticed.
    pub installation: String,
    /// The lease's `leaseTransitions`. A claim with a higher term supersedes this one.
    pub term: u64,
    /// Milliseconds since the epoch, here and in every entry.
    pub at: i64,
    /// `None` stands for the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactional_id_prefix: Option<String>,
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approved_by: Option<String>,
    /// Set if the replay never ran. It then selects nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub declined: Option<Box<Declined>>,
    /// Whether the operator started the replay for `spec.autoReplay`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub automatic: bool,
    pub strategy: String,
    /// Whether the messages are dismissed or reopened rather than sent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dismisses: bool,
    /// Whether they are reopened. It is set only together with `dismisses`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reopens: bool,
    /// The dead-letter topic's name. Empty in entries from older versions.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub dead_letter_topic: String,
    /// Identifies the mapping by which an application's dead letters were selected. Entries from
    /// older versions have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mapping_digest: Option<String>,
    /// Offsets in the dead-letter topic.
    pub selected: PartitionSets,
    /// Selected dead letters that can't be sent.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub skipped: PartitionSets,
    /// Dead letters that may not come from the current source topic. Another message may be at
    /// their source offsets.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub replaced: PartitionSets,
    /// Duplicates and malformed records, which no replay will ever select. They are not open.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub redundant: PartitionSets,
    /// The records to send for dead letters that name no position.
    #[serde(default, skip_serializing_if = "FoundOriginals::is_empty")]
    pub originals: FoundOriginals,
    #[serde(default, skip_serializing_if = "Siblings::is_empty")]
    pub siblings: Siblings,
    /// The IDs of the source and target topics, to detect that one was recreated.
    pub topics: BTreeMap<String, TopicId>,
    /// Entries from older versions omit this even when the target is another topic.
    #[serde(default, skip_serializing_if = "Destination::is_source")]
    pub destination: Destination,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edit: Option<Edit>,
    /// The group whose progress settles a message. Empty if settlement is not checked.
    pub settling_group: String,
    /// The end offsets of the dead-letter topic before the first send. Returned messages appear
    /// after them.
    pub dead_letter_ends: BTreeMap<i32, i64>,
    /// Every dead-letter topic that the settling group has used since the first send. Entries
    /// from older versions have only `dead_letter_ends`.
    #[serde(rename = "tails", default, skip_serializing_if = "Vec::is_empty")]
    pub watch_starts: Vec<WatchStart>,
    /// The other topics in which a failure of the settling group could land, as of the first send.
    #[serde(rename = "other_tails", default, skip_serializing_if = "Vec::is_empty")]
    pub other_watch_starts: Vec<WatchStart>,
    /// Whether the ledger records which of the sent messages have a verdict. Entries from older
    /// versions do not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tracks_settlement: bool,
    /// The UID of the queue. While a queue is being recreated, nothing watches its messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue_uid: Option<String>,
    /// Whether no dead letter of the queue shows where the target's failures go.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_failure_route_unknown: bool,
    /// Whether compaction can remove a replayed record before the group reads it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_compacted_target: bool,
    /// Whether the preview found no copy without headers, so that none may replace an original.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_headers: bool,
    pub at: i64,
}

impl Start {
    /// Whether both DLQReplays have the same name and spec, as after GitOps has recreated one.
    pub fn has_manifest_of(&self, other: &Self) -> bool {
        self.namespace == other.namespace
            && self.name == other.name
            && self.spec_digest == other.spec_digest
    }

    /// Whether a search has found the original of every message to send.
    pub fn has_found_all(&self) -> bool {
        let found = self
            .originals
            .iter()
            .filter(|(id, _)| !id.is_in(&self.skipped))
            .count() as u64;
        found > 0 && found + self.skipped.count() == self.selected.count()
    }

    /// Raises the offset of each partition above all dead letters that the replay has seen.
    pub(crate) fn raise_dead_letter_ends(&self, ends: &mut BTreeMap<i32, i64>) {
        let handled = self
            .selected
            .spans()
            .into_iter()
            .chain(self.redundant.spans())
            .chain(self.siblings.all().spans());
        let handled_ends = handled.map(|span| (span.partition, span.until));
        for (partition, end) in handled_ends.chain(self.dead_letter_ends.clone()) {
            let highest = ends.entry(partition).or_default();
            *highest = end.max(*highest);
        }
    }

    /// Returns the topics that messages may be sent to.
    pub fn targets(&self) -> BTreeSet<String> {
        match &self.destination.topic {
            Some(target) => BTreeSet::from([target.clone()]),
            None if self.destination.replay_topics.is_empty() => {
                self.topics.keys().cloned().collect()
            }
            None => self.destination.replay_topics.values().cloned().collect(),
        }
    }

    /// Whether the queue's own group settles the messages, so that sending closes them whatever the
    /// target.
    pub fn is_settled_by_own_group(&self) -> bool {
        self.tracks_settlement && self.settling_group == self.group
    }

    /// Whether every send counts as one to the source topic, even if it went to another topic than
    /// the one that it failed in. Entries from older versions omit the destination, but do not
    /// track settlement either.
    pub fn stands_for_source(&self) -> bool {
        self.is_settled_by_own_group()
            || (self.tracks_settlement && self.destination.topic.is_none())
    }

    /// Whether the replay closes messages, as opposed to copying them to a topic for another group.
    pub fn closes_messages(&self) -> bool {
        !self.destination.is_elsewhere || self.is_settled_by_own_group()
    }
}

/// An approver has turned a replay down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Declined {
    pub by: String,
    pub reason: String,
    /// How many messages the replay asked for.
    pub messages: u64,
}

/// The edit that a replay applies. Its constants are payload data, so the ledger has only their
/// digest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edit {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    pub digest: String,
    /// The kinds of change, such as "2 rules and 1 header".
    pub description: String,
    /// How many of the selected messages it changes.
    pub changed: u64,
    /// Where it changes them, without names that look like data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
    /// The rules and header changes without their constants, if an approver has reviewed them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<String>,
}

/// Where a replay sends its messages. This is stored because it comes from the previewed DLQReplay,
/// which may have been deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destination {
    /// Without this or `replay_topics`, each message goes back to its source topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The replay topic of each source topic, if the messages go there.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub replay_topics: BTreeMap<String, String>,
    /// Whether to partition by key instead of keeping the original partition.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_key: bool,
    /// Whether to include the dead letter's error headers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub error_headers: bool,
    /// Whether it is known that none of the messages came from the target topic.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_elsewhere: bool,
    /// `None` means the Java client's hash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_hash: Option<redrive_kafka::partitioner::KeyHash>,
    /// Whether a replayed record keeps the original's timestamp.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub original_time: bool,
}

impl Destination {
    /// Returns whether every message goes back to its source unchanged.
    pub fn is_source(&self) -> bool {
        *self == Self::default()
    }
}

/// The offsets from which a dead-letter topic is watched for returned messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchStart {
    pub topic: String,
    pub id: TopicId,
    /// A partition that is missing here is read from its beginning.
    pub ends: BTreeMap<i32, i64>,
}

/// Written just before a batch is sent. It is *open* until each of its messages is recorded as sent
/// or uncertain, or a later intent replaces it. Until then, any of them may be on the target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    pub uid: String,
    pub step: u32,
    /// The size of the whole step. It has an intent for each batch.
    pub size: u64,
    #[serde(rename = "letters")]
    pub dlq_offsets: PartitionSets,
    pub targets: Vec<IntentTarget>,
    /// The ID of the producer that writes the records. Before format 6 there was none, because the
    /// records were in the transaction of their outcome.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub producer_id: Option<i64>,
    /// The batch's moves, without target offsets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub planned: Vec<Move>,
    /// The earlier dead letters that are closed by sending these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaces: Vec<Replacement>,
    /// A checkpoint of what had settled when this was written, and needs no further checks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settled: Option<Settled>,
    #[serde(rename = "disturbed", default, skip_serializing_if = "Option::is_none")]
    pub invalidation: Option<Invalidation>,
    pub at: i64,
}

impl Intent {
    /// Returns the intent that replaces this one once its messages are known to be sent or unsent.
    pub fn withdrawn(&self) -> Self {
        Self {
            dlq_offsets: PartitionSets::new(),
            targets: Vec::new(),
            producer_id: None,
            planned: Vec::new(),
            replaces: Vec::new(),
            ..self.clone()
        }
    }
}

/// Records that settlement can no longer be verified for the messages that were unsettled at the
/// time, up to and including `step`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invalidation {
    pub step: u32,
    /// A sentence for the user.
    pub cause: String,
}

/// A checkpoint up to which every sent message had settled or returned. Retention may have deleted
/// the evidence since.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settled {
    /// The checkpoint covers the batches below this number.
    #[serde(rename = "slices")]
    pub batches: u32,
    /// How far the dead-letter topics had been read.
    #[serde(rename = "tails")]
    pub watch_starts: Vec<WatchStart>,
    /// The dead letters whose messages had returned by then, within the replay's tolerance.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub returned: PartitionSets,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IntentTarget {
    pub topic: String,
    pub id: TopicId,
    pub partition: i32,
    /// A high watermark from before the batch. All of the batch's records come after it.
    pub end_offset: i64,
}

/// The messages of one batch that a broker acknowledged, or that a recovery found on the target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    pub uid: String,
    pub step: u32,
    #[serde(rename = "slice")]
    pub batch: u32,
    pub moves: Vec<Move>,
    /// Dead letters that turned out to be unsendable and were skipped.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub skipped: PartitionSets,
    pub at: i64,
}

impl Outcome {
    /// Merges a later outcome of the same replay into this one.
    pub fn extend(&mut self, later: Self) {
        self.step = later.step;
        self.batch = later.batch;
        self.at = later.at;
        for new_move in later.moves {
            if !Move::merge_into(self.moves.iter_mut(), &new_move) {
                self.moves.push(new_move);
            }
        }
        self.skipped.add(&later.skipped);
    }
}

/// Messages of an interrupted batch that consumers may or may not receive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uncertain {
    pub uid: String,
    pub step: u32,
    /// Counts this replay's interruptions from 0, because a step can be interrupted more than once.
    pub number: u32,
    /// Records that were found on the target in an aborted transaction, which only an intent from
    /// before format 6 leaves. `target_offsets` is empty if the log was already deleted.
    pub moves: Vec<Move>,
    /// Dead letters whose records could not be located.
    pub unlocated: PartitionSets,
    /// The intent's planned moves that have any of those, which say what messages they stand for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub planned: Vec<Move>,
    pub at: i64,
}

/// Committed messages that are open again, and the verdicts that came after their replay had
/// stopped. The entry may be written after the replay has ended, and replaces the replay's previous
/// one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unconfirmed {
    pub uid: String,
    /// Dead letters whose replayed records were deleted before the group processed them.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub expired: PartitionSets,
    /// Dead letters whose replayed records the group's offsets passed without showing that a
    /// consumer received them.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub skipped: PartitionSets,
    /// The dead letters in `skipped` that a new dead letter may or may not stand for.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub ambiguous: PartitionSets,
    /// The dead letters in `ambiguous` for which a wrong mapping sent another record.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub wrong_record: PartitionSets,
    /// Dead letters whose messages failed again where no queue shows them. They stand for those
    /// messages again.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub taken_back: PartitionSets,
    /// Dead letters whose messages settled or returned after the replay had stopped.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub resolved: PartitionSets,
    /// The dead letters in `resolved` whose messages settled while every failure would have been
    /// seen.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub processed: PartitionSets,
    /// The dead letters in `resolved` whose messages returned.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub returned: PartitionSets,
    pub at: i64,
}

/// Dead letters that a user dismissed or reopened. Nothing is sent for them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dismissed {
    pub uid: String,
    /// Counts this replay's entries from 0, because a large selection has several.
    pub number: u32,
    #[serde(rename = "letters")]
    pub dismissals: Vec<Dismissal>,
    /// Dead letters that were deleted from the topic before they could be read.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub gone: PartitionSets,
    pub at: i64,
}

impl Dismissed {
    pub fn dlq_offsets(&self) -> PartitionSets {
        let mut offsets = self.gone.clone();
        for dismissal in &self.dismissals {
            offsets
                .partition_mut(dismissal.dlq_partition)
                .union_with(&dismissal.dlq_offsets);
        }
        offsets
    }
}

/// Dismissed messages that share a dead-letter partition and a source partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dismissal {
    #[serde(rename = "letter_partition")]
    pub dlq_partition: i32,
    #[serde(rename = "letters")]
    pub dlq_offsets: OffsetSet,
    pub source: TopicPartition,
    pub source_id: TopicId,
    pub source_offsets: OffsetSet,
    /// Set if the records that failed are replayed ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origins: Option<Origins>,
}

impl Dismissal {
    pub fn source_partition(&self) -> Partition<'_> {
        Partition {
            topic: &self.source.topic,
            id: self.source_id,
            partition: self.source.partition,
        }
    }
}

/// The owner stopped gracefully between two batches, so the next owner can continue without
/// recovery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    pub uid: String,
    pub at: i64,
}

/// The replay has finished, and never sends again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    pub uid: String,
    pub reason: String,
    pub message: String,
    pub counts: BTreeMap<String, u64>,
    /// The dead letters whose messages had returned by then. Empty in entries from older
    /// versions.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub returned: PartitionSets,
    /// The dead letters whose messages had neither settled nor returned by then.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub unsettled: PartitionSets,
    /// The settling group's epoch, if messages were unsettled and it had members. It is 0 for a
    /// consumer group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub active_epoch: Option<i32>,
    /// Whether every failure would have been seen, so that the messages that had settled by then
    /// were processed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub saw_all_failures: bool,
    /// The user who canceled the replay, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canceled_by: Option<String>,
    pub at: i64,
}

/// Redrive manages this dead-letter topic, because it created or adopted it for a ShareGroupDLQ.
/// The entry outlives that object, so that its successor manages the topic too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owned {
    pub topic: String,
    /// Whether the topic existed before Redrive took it over.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub adopted: bool,
    pub at: i64,
}

/// An earlier ledger or some entries were lost, so the dead letters below these offsets may have
/// been replayed or dismissed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    pub ends: BTreeMap<i32, i64>,
    /// Set if the loss was recorded before a user accepted it. Replays wait until the queue's
    /// annotation has this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept_with: Option<String>,
    pub at: i64,
}

impl LedgerEntry {
    /// Returns the record key: `<dead-letter topic ID>/<kind>`, followed by whatever distinguishes
    /// entries of that kind.
    pub fn key(&self, dlq: TopicId) -> String {
        let kind = self.kind();
        match self {
            Self::Evidence(Evidence { id, .. }) => format!("{dlq}/{kind}/{id}"),
            Self::Rewinds(Rewinds { group, .. }) => format!("{dlq}/{kind}/{group}"),
            Self::Pack(pack) => Pack::key(dlq, pack.number),
            Self::Claim(_) | Self::Owned(_) | Self::Loss(_) | Self::Digest(_) | Self::Format(_) => {
                format!("{dlq}/{kind}")
            }
            Self::Start(Start { uid, .. })
            | Self::Intent(Intent { uid, .. })
            | Self::Unconfirmed(Unconfirmed { uid, .. })
            | Self::Release(Release { uid, .. })
            | Self::End(End { uid, .. }) => format!("{dlq}/{kind}/{uid}"),
            Self::Outcome(Outcome {
                uid,
                step,
                batch: number,
                ..
            })
            | Self::Uncertain(Uncertain {
                uid, step, number, ..
            }) => format!("{dlq}/{kind}/{uid}/{step}/{number}"),
            Self::Dismissed(Dismissed { uid, number, .. })
            | Self::Reopened(Dismissed { uid, number, .. }) => {
                format!("{dlq}/{kind}/{uid}/{number}")
            }
        }
    }

    /// Returns the UID of the entry's replay, or `None` for an entry about the topic itself.
    pub fn uid(&self) -> Option<&str> {
        match self {
            Self::Claim(_)
            | Self::Owned(_)
            | Self::Rewinds(_)
            | Self::Evidence(_)
            | Self::Loss(_)
            | Self::Pack(_)
            | Self::Digest(_)
            | Self::Format(_) => None,
            Self::Start(Start { uid, .. })
            | Self::Intent(Intent { uid, .. })
            | Self::Outcome(Outcome { uid, .. })
            | Self::Uncertain(Uncertain { uid, .. })
            | Self::Dismissed(Dismissed { uid, .. })
            | Self::Reopened(Dismissed { uid, .. })
            | Self::Unconfirmed(Unconfirmed { uid, .. })
            | Self::Release(Release { uid, .. })
            | Self::End(End { uid, .. }) => Some(uid),
        }
    }

    /// Returns the records that the entry says were written, whether or not they were committed.
    pub fn moves(&self) -> &[Move] {
        match self {
            Self::Outcome(Outcome { moves, .. }) | Self::Uncertain(Uncertain { moves, .. }) => {
                moves
            }
            _ => &[],
        }
    }

    /// Returns the kind's name, as used in keys and values.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Claim(_) => "claim",
            Self::Start(_) => "start",
            Self::Intent(_) => "intent",
            Self::Outcome(_) => "outcome",
            Self::Uncertain(_) => "uncertain",
            Self::Unconfirmed(_) => "unconfirmed",
            Self::Dismissed(_) => "dismissed",
            Self::Reopened(_) => "reopened",
            Self::Release(_) => "release",
            Self::End(_) => "end",
            Self::Owned(_) => "owned",
            Self::Rewinds(_) => "rewinds",
            Self::Evidence(_) => "evidence",
            Self::Loss(_) => "loss",
            Self::Pack(_) => "pack",
            Self::Digest(_) => "digest",
            Self::Format(_) => "format",
        }
    }
}
