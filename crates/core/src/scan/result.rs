//! The result of one scan of a dead-letter topic: the selected set and the counts that a preview
//! reports. Pure.
//!
//! The sets are compressed, so memory grows with the number of partitions, causes and hours, not of
//! dead letters. The exception is a message of which only the embedded payload is left, which takes
//! about twenty bytes.

mod breakdown;
mod earlier;
mod skipped;
mod targets;

pub use self::breakdown::{Breakdown, BreakdownGroup};
pub use self::earlier::{EarlierReplay, EarlierReplays, Received};
pub use self::skipped::Skipped;
use super::added_partitions::{AddedPartitions, HashedKey};
use super::newer_records::{Keyed, KeyedMessages, first_offset};
use super::ranges;
use super::record_summary::NamedSchemas;
use super::republished::Republished;
use super::select::Filter;
use super::select::misses::Misses;
use crate::api::{FilterReport, MissingPath, Reopening};
use crate::format::Format;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::kafka::{Coordinates, TopicPartition};
use crate::ledger::dead_letter::{Cause, DeadLetter, DeadLetterId, Source, Suspicion};
use crate::ledger::{Action, FoundOriginal, FoundOriginals, Position, PositionSet};
use crate::message::belonging::PositionDoubt;
use crate::message::identity::MessageSet;
use crate::message::resolve::{KeyDigest, PayloadSource};
use crate::message::{Message, State};
use crate::pace::locks::DeliveryTimes;
use crate::scan::edit_trial::EditResult;
use redrive_payload::SchemaId;
use std::collections::BTreeMap;

/// The number of sample messages in a preview.
const MAX_SAMPLES: usize = 20;
/// Binary data can look like any schema ID.
const MAX_SCHEMAS: usize = 256;

/// What the scanner determined about the record of a selected message.
#[derive(Default)]
pub struct Findings {
    /// The message's key, unless its source topic has been recreated.
    pub key: Option<KeyDigest>,
    /// The original record's timestamp, in milliseconds since the epoch.
    pub original_timestamp: Option<i64>,
    /// The timestamp of the record at the source coordinates, if it is the only evidence that the
    /// record was replaced.
    pub newer_timestamp: Option<i64>,
    /// See [`Keyed::is_rewritten`].
    pub rewritten: bool,
    pub hashed_key: Option<HashedKey>,
    /// Compaction has removed the original record.
    pub compacted_away: bool,
    /// The original record belongs to an aborted transaction.
    pub aborted: bool,
    pub schemas: NamedSchemas,
    pub too_large: bool,
    /// The context headers would be forwarded and exceed the size limit.
    pub context_too_large: bool,
    /// The message has no key, and the target is compacted.
    pub keyless: bool,
    /// The group has not committed past the record that failed.
    pub not_committed: bool,
    /// The record to send is a copy that may differ from the original.
    pub inexact: bool,
    /// The record to send is a copy that has no value.
    pub null_copy: bool,
    /// The message failed before the queue was declared.
    pub predates_queue: bool,
    /// The message predates the queue, and the user has not asked for it as one that is closed,
    /// unconfirmed or reopened. A script's copy would make its replay a duplicate.
    pub may_be_resent: bool,
    /// The message may have been resent, and the source no longer reaches back to its failure. A
    /// copy may have expired.
    pub predates_source: bool,
    /// The record at the source position contradicts the dead letter, and the topic is not known to
    /// have been recreated.
    pub misplaced: bool,
}

/// Dead letters of one source topic that are older than the records they name.
#[derive(Clone, Debug)]
pub struct SuspectedReplacements {
    pub dead_letters: PartitionSets,
    /// The timestamps of the first such pair, in milliseconds since the epoch.
    pub dead_letter_time: i64,
    pub record_time: i64,
}

#[derive(Clone, Debug, Default)]
pub struct ScanResult {
    /// Set if the replay has an edit.
    pub edit: Option<EditResult>,
    /// When the newest selected dead letter was written.
    pub newest_failure: Option<i64>,
    /// Matching dead letters, including duplicates of a message.
    pub dead_letters: u64,
    /// Distinct messages that match.
    pub messages: u64,
    /// The dead-letter offsets to send, one for each message.
    pub selected: PartitionSets,
    /// The selected messages.
    pub seen: MessageSet,
    /// Whether any selected message cannot be traced to an origin in a current topic.
    pub has_unknown_origin: bool,
    /// The selected dead letters that may not come from the current topic of their source's name.
    pub from_other_topics: PartitionSets,
    /// The selected dead letters that name no position, but whose original was found.
    pub originals: FoundOriginals,
    /// The selected dead letters that name no position, and whose original was not found.
    pub without_source: PartitionSets,
    /// The dead letters in `without_source` that name a topic, by that topic.
    pub with_topic_only: BTreeMap<String, PartitionSets>,
    /// The selected dead letters that are not in `without_source`, by source partition.
    pub selected_by_source: BTreeMap<TopicPartition, PartitionSets>,
    /// The selected dead letters whose message failed in a replay topic, by the partition of their
    /// origin.
    pub from_replay_topics: BTreeMap<TopicPartition, PartitionSets>,
    /// Phantoms, and duplicate dead letters of a message that is selected or was already handled.
    pub redundant: PartitionSets,
    pub samples: Vec<Message>,
    pub matching: Matching,
    pub skipped: Skipped,
    pub earlier: EarlierReplays,
    pub payloads: PayloadSources,
    pub positions: WrongPositions,
    pub records: RecordChecks,
    pub keys: Keys,
    /// The selected messages that failed before the queue was declared, and the time of the oldest.
    pub before_queue: PartitionSets,
    pub oldest_before_queue: Option<i64>,
    /// See [`Findings::predates_source`].
    pub before_source: PartitionSets,
    /// The messages that `skipRepublished` left out, if it is set.
    pub republished: Option<Republished>,
    pub breakdown: Breakdown,
    /// The selected messages that would not be pending after a reopening. The scan counts them only
    /// if the selection takes only dismissed messages.
    pub reopening: Reopening,
}

/// What the filters of the selection found.
#[derive(Clone, Debug, Default)]
pub struct Matching {
    pub misses: Misses,
    /// Set if the selection has `where` or `contains`.
    pub filters: Option<FilterReport>,
    /// Source addresses in the selection that no dead letter has, with the filter that each belongs
    /// to.
    pub unmatched_addresses: Vec<(Filter, Coordinates)>,
    /// The start of each range of `excludeOffsets` that holds no dead letter of the group.
    pub unmatched_exclusions: Vec<DeadLetterId>,
    /// The paths of `where` that no dead letter, schema or sample of the source has.
    pub unknown_paths: Vec<MissingPath>,
    /// Describes each comparison in `where` that cannot mean what it says.
    pub wrong_comparisons: Vec<String>,
}

/// Where the selected messages can be read from.
#[derive(Clone, Debug, Default)]
pub struct PayloadSources {
    pub original: u64,
    pub embedded_only: u64,
    /// The dead letters of the `embedded_only` messages.
    pub embedded: PartitionSets,
    pub inexact: PartitionSets,
    pub null_copies: PartitionSets,
    /// Messages with neither an original record nor an embedded payload.
    pub unavailable: PartitionSets,
    /// The part of `unavailable` that may be phantoms, which look the same once retention has
    /// passed their offset.
    pub possible_phantoms: PartitionSets,
    /// The part of `unavailable` that compaction has removed.
    pub compacted_away: PartitionSets,
}

/// The selected messages whose source position holds another record, or may.
#[derive(Clone, Debug, Default)]
pub struct WrongPositions {
    /// Messages without an embedded payload whose source offset now holds a different record.
    pub replaced: PartitionSets,
    /// Messages whose source offset now holds a different record, and whose embedded payload is
    /// sent.
    pub replaced_with_embedded: PartitionSets,
    /// The part of `replaced` that is inferred from timestamps alone, by source topic.
    pub suspected_replacements: BTreeMap<String, SuspectedReplacements>,
    /// Messages whose source position holds a record that contradicts the dead letter, without a
    /// known recreation.
    pub misplaced: PartitionSets,
    /// Messages whose position is unproven while others in their partition are wrong, by source
    /// topic.
    pub suspected_shifts: BTreeMap<String, PartitionSets>,
    /// See [`PositionDoubt`]. A disputed message is in none of the other sets, and has no payload.
    pub disputed: PartitionSets,
    pub unverified: PartitionSets,
    /// The disputed and unverified messages that the queue's samples do not explain yet.
    pub unexpected: PartitionSets,
}

/// What stands out about the records that would be sent.
#[derive(Clone, Debug, Default)]
pub struct RecordChecks {
    /// The timestamp of the oldest original record, in milliseconds since the epoch.
    pub oldest_timestamp: Option<i64>,
    pub delivery_times: DeliveryTimes,
    pub too_large: PartitionSets,
    pub context_too_large: PartitionSets,
    pub keyless: PartitionSets,
    pub not_committed: PartitionSets,
    /// The highest offset of those messages in each partition that the group reads them from.
    pub last_uncommitted: BTreeMap<TopicPartition, i64>,
    pub aborted: PartitionSets,
    /// The messages whose value names a schema.
    pub with_schema_id: PartitionSets,
    /// The messages by the schemas of their keys and values, for up to [`MAX_SCHEMAS`] each.
    pub by_key_schema: BTreeMap<SchemaId, PartitionSets>,
    pub by_value_schema: BTreeMap<SchemaId, PartitionSets>,
}

/// The keys of the selected messages, and how they were partitioned.
#[derive(Clone, Debug, Default)]
pub struct Keys {
    pub messages: KeyedMessages,
    /// For each key hash, the number of keys that it does not map to their source partition.
    pub hash_mismatches: [u64; 3],
    pub added_partitions: AddedPartitions,
}

impl ScanResult {
    /// Records the offsets of the messages that were [added](Self::add) from one batch.
    pub fn add_offsets(&mut self, dead_letters: Vec<&DeadLetter>) {
        let (known, unknown): (Vec<_>, Vec<_>) = dead_letters
            .into_iter()
            .partition(|dead_letter| dead_letter.source.is_known());
        for dead_letter in unknown {
            insert(&mut self.selected, dead_letter);
            insert(&mut self.without_source, dead_letter);
        }

        for range in ranges::split(known) {
            let offsets = range
                .members
                .iter()
                .map(|(_, dead_letter)| dead_letter.offset);
            let offsets = OffsetSet::from_vec(offsets.collect());
            let by_source = self
                .selected_by_source
                .entry(range.source.topic_partition())
                .or_default();
            for sets in [&mut self.selected, by_source] {
                sets.partition_mut(range.dlq_partition).union_with(&offsets);
            }
        }
    }

    /// Counts a message that is not selected yet.
    pub fn add(&mut self, message: &Message, findings: Findings) {
        let dead_letter = &message.dead_letter;
        self.seen.insert(message);
        self.has_unknown_origin |= message.origin_to_send().id.is_nil();
        self.dead_letters += 1;
        self.messages += 1;
        self.newest_failure = self.newest_failure.max(Some(dead_letter.timestamp));
        self.earlier.add(message);
        self.count_payload(message, &findings);
        self.count_details(dead_letter, &findings);

        if let Source::Found { original, .. } = &dead_letter.source {
            self.originals.insert(
                dead_letter.id(),
                FoundOriginal {
                    at: (**original).clone(),
                    returns: message.returns(),
                },
            );
        }
        if let Source::Unknown {
            topic: Some(topic), ..
        } = &dead_letter.source
        {
            insert(
                self.with_topic_only.entry(topic.to_string()).or_default(),
                dead_letter,
            );
        }
        let main_source = message.main_source();
        if message.is_from_replay_topic() {
            insert(
                self.from_replay_topics
                    .entry(main_source.topic_partition())
                    .or_default(),
                dead_letter,
            );
        }
        if !message.is_source_current {
            insert(&mut self.from_other_topics, dead_letter);
        }
        if let Some(key) = findings.key {
            let keyed = Keyed {
                key,
                offset: first_offset(
                    Position::new(main_source, message.source_id),
                    Some(message.origin()),
                ),
                timestamp: findings
                    .original_timestamp
                    .or(dead_letter.original_timestamp)
                    .unwrap_or(dead_letter.timestamp),
                dead_letter: (dead_letter.partition, dead_letter.offset),
                is_rewritten: findings.rewritten,
            };
            self.keys.messages.insert(main_source, keyed);
        }
        if findings.predates_queue {
            insert(&mut self.before_queue, dead_letter);
            self.oldest_before_queue = self
                .oldest_before_queue
                .into_iter()
                .chain([dead_letter.timestamp])
                .min();
        }
        if findings.predates_source {
            insert(&mut self.before_source, dead_letter);
        }
        self.breakdown.add(dead_letter, message.main_topic());
        if self.samples.len() < MAX_SAMPLES {
            self.samples.push(message.clone());
        }
    }

    /// Returns the selected messages that would be sent from a copy that is trusted, although it
    /// lacks the original's headers.
    pub fn without_headers(&self, format: &Format) -> PartitionSets {
        let mut copies = PartitionSets::new();
        if format.sends_copies_without_headers() {
            copies.add(&self.payloads.embedded);
            copies.add(&self.without_source);
        }
        copies
    }

    /// Counts the originals that were found by value, and have not been deleted since.
    pub fn readable_originals(&self) -> u64 {
        self.originals
            .iter()
            .filter(|(id, _)| !id.is_in(&self.payloads.embedded))
            .count() as u64
    }

    /// Returns the positions by which the selected messages are sorted, if those are all known
    /// origins.
    pub fn origins(&self) -> Option<&PositionSet> {
        (!self.has_unknown_origin && self.originals.is_empty()).then(|| self.seen.positions())
    }

    /// Counts a selected message by the state that it would have after a reopening.
    pub fn add_reopening(&mut self, state: State) {
        self.reopening.unconfirmed += i64::from(matches!(state, State::Unconfirmed(_)));
        self.reopening.closed += i64::from(!state.is_open());
    }

    /// Counts a further dead letter of a selected message.
    pub fn add_duplicate(&mut self, message: &Message) {
        self.dead_letters += 1;
        self.mark_redundant(&message.dead_letter);
    }

    /// Counts a matching dead letter whose state keeps it out of the selection.
    pub fn skip_handled(&mut self, state: &State, action: Option<&Action>) {
        match state {
            State::Dismissed => self.skipped.dismissed += 1,
            State::Unconfirmed(_) => self.skipped.unconfirmed += 1,
            _ => self.skipped.replayed += 1,
        }
        if let Some(action) = action {
            self.earlier.track_last(action.into());
        }
    }

    pub fn skip_phantom(&mut self, dead_letter: &DeadLetter) {
        self.skipped.phantoms += 1;
        self.mark_redundant(dead_letter);
        self.skipped
            .phantom_offsets
            .insert(dead_letter.partition, dead_letter.offset);
    }

    pub fn mark_redundant(&mut self, dead_letter: &DeadLetter) {
        self.redundant
            .insert(dead_letter.partition, dead_letter.offset);
    }

    fn count_details(&mut self, dead_letter: &DeadLetter, findings: &Findings) {
        if let Some(produced_at) = findings.original_timestamp {
            self.records.delivery_times.add(dead_letter, produced_at);
        }
        self.records.oldest_timestamp = findings
            .original_timestamp
            .filter(|time| *time >= 0)
            .into_iter()
            .chain(self.records.oldest_timestamp)
            .min();
        if let Some(key) = findings.hashed_key {
            for (mismatches, hash) in self.keys.hash_mismatches.iter_mut().zip(key.hashes) {
                *mismatches += u64::from(
                    (hash % key.partitions).cast_signed()
                        != dead_letter.source.stored_at().partition,
                );
            }
            self.keys
                .added_partitions
                .observe(dead_letter.source.stored_at(), key);
        }
        if let Some(record_time) = findings.newer_timestamp {
            let first = SuspectedReplacements {
                dead_letters: PartitionSets::new(),
                dead_letter_time: dead_letter.timestamp,
                record_time,
            };
            let topic = dead_letter.source.stored_at().topic.clone();
            let suspects = self
                .positions
                .suspected_replacements
                .entry(topic)
                .or_insert(first);
            insert(&mut suspects.dead_letters, dead_letter);
        }
    }

    fn count_payload(&mut self, message: &Message, findings: &Findings) {
        let dead_letter = &message.dead_letter;
        let doubt = message.resolution.doubt;
        if doubt != PositionDoubt::None && dead_letter.suspicion == Suspicion::None {
            insert(&mut self.positions.unexpected, dead_letter);
        }
        match doubt {
            PositionDoubt::Disputed => return insert(&mut self.positions.disputed, dead_letter),
            PositionDoubt::Unverified => insert(&mut self.positions.unverified, dead_letter),
            PositionDoubt::None => {}
        }
        match (message.resolution.payload, message.resolution.replaced) {
            (PayloadSource::Original, _) => self.payloads.original += 1,
            (PayloadSource::Embedded, replaced) => {
                self.payloads.embedded_only += 1;
                insert(&mut self.payloads.embedded, dead_letter);
                if replaced {
                    insert(&mut self.positions.replaced_with_embedded, dead_letter);
                }
            }
            (PayloadSource::Unavailable, true) => insert(&mut self.positions.replaced, dead_letter),
            (PayloadSource::Unavailable, false) => {
                insert(&mut self.payloads.unavailable, dead_letter);
                if findings.compacted_away {
                    insert(&mut self.payloads.compacted_away, dead_letter);
                }
                if dead_letter.cause == Cause::DeliveryLimit {
                    insert(&mut self.payloads.possible_phantoms, dead_letter);
                }
            }
        }
        for (id, by_schema) in [
            (findings.schemas.key, &mut self.records.by_key_schema),
            (findings.schemas.value, &mut self.records.by_value_schema),
        ] {
            if let Some(id) = id
                && (by_schema.len() < MAX_SCHEMAS || by_schema.contains_key(&id))
            {
                insert(by_schema.entry(id).or_default(), dead_letter);
            }
        }
        if findings.not_committed {
            let record = message
                .state
                .redelivery()
                .map_or(message.failed_record(), |redelivery| &redelivery.record);
            let last = self
                .records
                .last_uncommitted
                .entry(record.topic_partition())
                .or_default();
            *last = record.offset.max(*last);
        }
        for (applies, dead_letters) in [
            (
                findings.context_too_large,
                &mut self.records.context_too_large,
            ),
            (findings.too_large, &mut self.records.too_large),
            (findings.keyless, &mut self.records.keyless),
            (
                findings.schemas.value.is_some(),
                &mut self.records.with_schema_id,
            ),
            (findings.aborted, &mut self.records.aborted),
            (findings.not_committed, &mut self.records.not_committed),
            (findings.inexact, &mut self.payloads.inexact),
            (findings.null_copy, &mut self.payloads.null_copies),
            (findings.misplaced, &mut self.positions.misplaced),
        ] {
            if applies {
                insert(dead_letters, dead_letter);
            }
        }
    }
}

fn insert(sets: &mut PartitionSets, dead_letter: &DeadLetter) {
    sets.insert(dead_letter.partition, dead_letter.offset);
}
