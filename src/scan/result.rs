//! The result of one scan of a dead-letter topic: the selected set and the counts that a preview reports. Pure.
//!
//! The sets are compressed, so memory grows with the number of partitions, causes and hours, not of dead letters. The
//! exception is a message of which only the embedded payload is left, which takes about twenty bytes.

use super::identity::{MessageSet, SourceOffsets};
use super::resolve::{Fingerprint, KeyDigest, PayloadSource, Resolution};
use super::select::misses::Misses;
use super::selected::SelectedDeadLetter;
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::kafka::{Coordinates, TopicPartition};
use crate::ledger::dead_letter::{Cause, DeadLetter};
use std::collections::{BTreeMap, HashMap};

/// The number of sample messages in a preview.
const MAX_SAMPLES: usize = 20;
/// Limits the breakdown groups (hour, cause and topic). Messages of further groups are not broken down.
const MAX_GROUPS: usize = 10_000;
const HOUR: i64 = 3_600_000;
/// Limits the keys tracked for the search for newer records to a few MiB.
const MAX_KEYS: usize = 200_000;

/// An earlier replay of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlierReplay {
    /// Milliseconds since the epoch.
    pub at: i64,
    /// `<namespace>/<name>` of the DLQReplay.
    pub replay: String,
    /// The DLQReplay's UID, which distinguishes it from a recreated object of the same name.
    pub uid: String,
    /// The replay dismissed the message instead of sending it.
    pub dismissed: bool,
    /// The replay sent the message, which then returned as this dead letter.
    pub returned: bool,
    /// The replay was interrupted while sending the message, and no replay has committed it since.
    pub uncertain: bool,
}

#[derive(Clone, Debug)]
pub struct Sample {
    pub dead_letter: SelectedDeadLetter,
    pub message: String,
    pub earlier: Option<EarlierReplay>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct BreakdownGroup {
    pub source_topic: String,
    pub cause: Cause,
    /// Start of the hour, in milliseconds since the epoch.
    pub hour: i64,
}

/// What the scanner determined about a matching dead letter.
pub struct Findings<'a> {
    /// The broker's error text.
    pub message: &'a str,
    pub resolution: Resolution,
    /// The message's key, unless its source topic has been recreated.
    pub key: Option<KeyDigest>,
    /// The fingerprint of the embedded payload, if that is what would be sent.
    pub embedded: Option<Fingerprint>,
    /// The original record's timestamp, in milliseconds since the epoch.
    pub original_timestamp: Option<i64>,
    /// The timestamp of the record at the source coordinates, if it is the only evidence that the record was replaced.
    pub newer_timestamp: Option<i64>,
    /// For each key hash, whether it maps the key to the source partition.
    pub hash_matches: Option<[bool; 3]>,
    /// Compaction has removed the original record.
    pub compacted_away: bool,
    /// The original record belongs to an aborted transaction.
    pub aborted: bool,
    /// The timestamp of the message or of its dead letter is impossible.
    pub implausible: bool,
    pub expires_soon: bool,
    pub too_large: bool,
    /// The context headers would be forwarded and exceed the size limit.
    pub context_too_large: bool,
    /// The message has no key, and the target is compacted.
    pub keyless: bool,
    pub earlier: Option<EarlierReplay>,
    /// If the message returned from a replay to another topic, the partition and offset of the replayed dead letter.
    pub origin: Option<(i32, i64)>,
}

impl Findings<'_> {
    pub fn new(resolution: Resolution) -> Self {
        Self {
            message: "",
            resolution,
            key: None,
            embedded: None,
            original_timestamp: None,
            newer_timestamp: None,
            hash_matches: None,
            compacted_away: false,
            aborted: false,
            implausible: false,
            expires_soon: false,
            too_large: false,
            context_too_large: false,
            keyless: false,
            earlier: None,
            origin: None,
        }
    }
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
    pub misses: Misses,
    /// Matching dead letters, including duplicates of a message.
    pub dead_letters: u64,
    /// Distinct messages that match.
    pub messages: u64,
    /// The dead-letter offsets to send, one for each message.
    pub selected: PartitionSets,
    seen: MessageSet,
    /// Additional dead letters, matching or not, of selected messages that can be sent.
    duplicates: PartitionSets,
    /// The messages whose dead letters are excluded.
    excluded: MessageSet,
    /// The excluded dead letters and their origins.
    excluded_offsets: PartitionSets,
    /// The selected dead letters by source partition.
    pub selected_by_source: BTreeMap<TopicPartition, PartitionSets>,
    /// Dead letters skipped because a replay sent their message and it has not returned.
    pub replayed_before: u64,
    /// Dead letters skipped because their message was dismissed.
    pub dismissed_before: u64,
    /// Dead letters skipped because the replay of their message was interrupted.
    pub uncertain_before: u64,
    /// The latest replay of any message seen.
    pub last_replay: Option<EarlierReplay>,
    /// Selected messages that returned from an earlier replay.
    pub returned: u64,
    /// The source offsets of returned messages that can be sent, even if they were dismissed since.
    pub returned_offsets: SourceOffsets,
    /// Selected messages that were replayed and did not return. Sending them again duplicates them.
    pub repeated: u64,
    /// Selected messages whose earlier replay was interrupted.
    pub uncertain: PartitionSets,
    /// Selected messages that were dismissed before.
    pub previously_dismissed: u64,
    /// Selected messages that were replayed or dismissed before, by the UID of the last replay that handled them.
    pub replayed_by: BTreeMap<String, PartitionSets>,
    /// Dead letters for offsets that hold no record (transaction markers, compacted records).
    pub phantoms: u64,
    pub phantom_offsets: PartitionSets,
    /// Phantoms, and duplicate dead letters of a message that is selected or was already handled.
    pub redundant: PartitionSets,
    /// Records in the dead-letter topic that cannot be parsed, and the error for the first.
    pub unreadable: u64,
    pub first_unreadable: Option<String>,
    /// Dead letters of other groups that share the topic.
    pub from_other_groups: u64,
    /// Dead letters skipped because a replay began to send them and the outcome is, or was at the preview, unknown.
    pub in_doubt: u64,
    pub in_doubt_offsets: PartitionSets,
    /// Whether the ledger still has some of them in doubt.
    pub needs_recovery: bool,
    /// Dead letters that content filters cannot be applied to, because the original record is gone.
    pub unsearchable: u64,
    /// Dead letters that content filters cannot be applied to, because Read is denied, by source topic.
    pub read_denied: BTreeMap<String, u64>,
    pub original: u64,
    pub embedded_only: u64,
    /// Messages with neither an original record nor an embedded payload.
    pub unavailable: PartitionSets,
    /// The part of `unavailable` that may be phantoms, which look the same once retention has passed their offset.
    pub possible_phantoms: PartitionSets,
    /// Messages without an embedded payload whose source offset now holds a different record.
    pub replaced: PartitionSets,
    /// Messages whose source offset now holds a different record, and whose embedded payload is sent.
    pub replaced_with_embedded: PartitionSets,
    /// The part of `replaced` that is inferred from timestamps alone, by source topic.
    pub suspected_replacements: BTreeMap<String, SuspectedReplacements>,
    /// The part of `unavailable` that compaction has removed.
    pub compacted_away: PartitionSets,
    /// For each key hash, the number of keys that it does not map to their source partition.
    pub hash_mismatches: [u64; 3],
    /// The timestamp of the oldest original record, in milliseconds since the epoch.
    pub oldest_timestamp: Option<i64>,
    /// Messages that reached the group's delivery limit.
    pub at_delivery_limit: u64,
    pub too_large: PartitionSets,
    pub context_too_large: PartitionSets,
    pub keyless: PartitionSets,
    pub aborted: u64,
    pub implausible: u64,
    pub expires_soon: u64,
    /// The newest selected offset of each tracked key, for the search for newer records.
    pub keys: NewestOffsets,
    groups: HashMap<BreakdownGroup, u64>,
    pub samples: Vec<Sample>,
}

impl ScanResult {
    /// Counts a dead letter that matches the selection. Returns whether it is selected, which it is unless its message
    /// is excluded or already selected.
    pub fn add(&mut self, dead_letter: SelectedDeadLetter, findings: Findings<'_>) -> bool {
        if self.is_excluded(&dead_letter, &findings) {
            return false;
        }
        self.dead_letters += 1;
        let source = dead_letter.source.topic_partition();
        let is_duplicate = findings.origin.is_some_and(|origin| self.is_covered(origin));
        let can_be_sent = findings.resolution.payload != PayloadSource::Unavailable;
        if is_duplicate
            || !self.seen.insert(&dead_letter.source, findings.resolution.payload, findings.embedded.as_ref())
        {
            if is_duplicate || can_be_sent {
                insert(&mut self.duplicates, &dead_letter);
            }
            insert(&mut self.redundant, &dead_letter);
            return false;
        }
        // The message may have returned more than once.
        if can_be_sent && let Some((partition, offset)) = findings.origin {
            self.duplicates.entry(partition).or_default().insert(offset);
        }
        self.messages += 1;
        self.count_payload(&dead_letter, &findings);
        self.track_last_replay(findings.earlier.as_ref());
        if let Some(earlier) = &findings.earlier {
            if earlier.uncertain {
                insert(&mut self.uncertain, &dead_letter);
            }
            if earlier.dismissed && !earlier.uncertain {
                self.previously_dismissed += 1;
            } else if earlier.returned {
                self.returned += 1;
            } else {
                self.repeated += 1;
            }
            insert(self.replayed_by.entry(earlier.uid.clone()).or_default(), &dead_letter);
        }
        self.count_details(&dead_letter, &findings);
        insert(&mut self.selected, &dead_letter);
        insert(self.selected_by_source.entry(source).or_default(), &dead_letter);
        self.keys.insert(&dead_letter.source, findings.key);
        self.count_group(&dead_letter);
        if self.samples.len() < MAX_SAMPLES {
            self.samples.push(Sample { dead_letter, message: findings.message.into(), earlier: findings.earlier });
        }
        true
    }

    /// Excludes the message of a dead letter, and so its other dead letters. If this one cannot be sent, another still may.
    pub fn exclude(
        &mut self,
        dead_letter: &DeadLetter,
        payload: PayloadSource,
        fingerprint: Option<&Fingerprint>,
        origin: Option<(i32, i64)>,
    ) {
        self.excluded.insert(&dead_letter.source, payload, fingerprint);
        if payload == PayloadSource::Unavailable {
            return;
        }
        for (partition, offset) in origin.into_iter().chain([(dead_letter.partition, dead_letter.offset)]) {
            self.excluded_offsets.entry(partition).or_default().insert(offset);
        }
    }

    fn is_excluded(&self, dead_letter: &SelectedDeadLetter, findings: &Findings<'_>) -> bool {
        let mut offsets = findings.origin.into_iter().chain([(dead_letter.partition, dead_letter.offset)]);
        offsets.any(|(partition, offset)| by_partition::contains(&self.excluded_offsets, partition, offset))
            || self.excluded.contains(&dead_letter.source, findings.resolution.payload, findings.embedded.as_ref())
    }

    /// Whether the message of that dead letter is already going to be sent, through it or through another one.
    fn is_covered(&self, (partition, offset): (i32, i64)) -> bool {
        let is_in = |sets: &PartitionSets| by_partition::contains(sets, partition, offset);
        let can_be_sent = !is_in(&self.unavailable) && !is_in(&self.replaced);
        is_in(&self.duplicates) || (is_in(&self.selected) && can_be_sent)
    }

    /// Selected messages that an earlier replay sent or dismissed.
    pub fn selected_again(&self) -> u64 {
        self.returned + self.repeated + self.previously_dismissed
    }

    /// Counts a matching dead letter whose message was already replayed or dismissed.
    pub fn skip_replayed(&mut self, earlier: &EarlierReplay) {
        if earlier.dismissed {
            self.dismissed_before += 1;
        } else if earlier.uncertain {
            self.uncertain_before += 1;
        } else {
            self.replayed_before += 1;
        }
        self.track_last_replay(Some(earlier));
    }

    pub fn already_handled(&self) -> u64 {
        self.replayed_before + self.dismissed_before + self.uncertain_before
    }

    pub fn skip_in_doubt(&mut self, dead_letter: &DeadLetter) {
        self.in_doubt += 1;
        self.in_doubt_offsets.entry(dead_letter.partition).or_default().insert(dead_letter.offset);
    }

    pub fn skip_phantom(&mut self, dead_letter: &DeadLetter) {
        self.phantoms += 1;
        self.phantom_offsets.entry(dead_letter.partition).or_default().insert(dead_letter.offset);
    }

    /// Counts a dead letter that content filters cannot be applied to. `is_denied` means that ACLs are the reason.
    pub fn skip_unsearchable(&mut self, source: &Coordinates, is_denied: bool) {
        let count =
            if is_denied { self.read_denied.entry(source.topic.clone()).or_default() } else { &mut self.unsearchable };
        *count += 1;
    }

    pub fn mark_redundant(&mut self, dead_letter: &DeadLetter) {
        self.redundant.entry(dead_letter.partition).or_default().insert(dead_letter.offset);
    }

    pub fn skip_unreadable(&mut self, error: impl ToString) {
        self.unreadable += 1;
        self.first_unreadable.get_or_insert_with(|| error.to_string());
    }

    /// Returns the most frequent groups first.
    pub fn breakdown(&self, max_rows: usize) -> Vec<(BreakdownGroup, u64)> {
        let mut groups: Vec<_> = self.groups.iter().map(|(group, count)| (group.clone(), *count)).collect();
        groups.sort_by(|(a, a_count), (b, b_count)| b_count.cmp(a_count).then_with(|| a.cmp(b)));
        groups.truncate(max_rows);
        groups
    }

    fn count_details(&mut self, dead_letter: &SelectedDeadLetter, findings: &Findings<'_>) {
        if dead_letter.attempt > 1 && findings.resolution.payload != PayloadSource::Unavailable {
            self.returned_offsets
                .entry(dead_letter.source.topic_partition())
                .or_default()
                .insert(dead_letter.source.offset);
        }
        self.aborted += u64::from(findings.aborted);
        self.implausible += u64::from(findings.implausible);
        self.expires_soon += u64::from(findings.expires_soon);
        self.at_delivery_limit += u64::from(dead_letter.cause == Cause::DeliveryLimit);
        self.oldest_timestamp =
            findings.original_timestamp.filter(|time| *time >= 0).into_iter().chain(self.oldest_timestamp).min();
        for (mismatches, matches) in self.hash_mismatches.iter_mut().zip(findings.hash_matches.into_iter().flatten()) {
            *mismatches += u64::from(!matches);
        }
        if let Some(record_time) = findings.newer_timestamp {
            let first = SuspectedReplacements {
                dead_letters: PartitionSets::new(),
                dead_letter_time: dead_letter.timestamp,
                record_time,
            };
            insert(
                &mut self.suspected_replacements.entry(dead_letter.source.topic.clone()).or_insert(first).dead_letters,
                dead_letter,
            );
        }
    }

    fn count_payload(&mut self, dead_letter: &SelectedDeadLetter, findings: &Findings<'_>) {
        match (findings.resolution.payload, findings.resolution.replaced) {
            (PayloadSource::Original, _) => self.original += 1,
            (PayloadSource::Embedded, replaced) => {
                self.embedded_only += 1;
                if replaced {
                    insert(&mut self.replaced_with_embedded, dead_letter);
                }
            }
            (PayloadSource::Unavailable, true) => insert(&mut self.replaced, dead_letter),
            (PayloadSource::Unavailable, false) => {
                insert(&mut self.unavailable, dead_letter);
                if findings.compacted_away {
                    insert(&mut self.compacted_away, dead_letter);
                }
                if dead_letter.cause == Cause::DeliveryLimit {
                    insert(&mut self.possible_phantoms, dead_letter);
                }
            }
        }
        if findings.context_too_large {
            insert(&mut self.context_too_large, dead_letter);
        }
        if findings.too_large {
            insert(&mut self.too_large, dead_letter);
        }
        if findings.keyless {
            insert(&mut self.keyless, dead_letter);
        }
    }

    fn track_last_replay(&mut self, earlier: Option<&EarlierReplay>) {
        let latest = self.last_replay.as_ref().map_or(i64::MIN, |last| last.at);
        if let Some(earlier) = earlier.filter(|earlier| earlier.at > latest) {
            self.last_replay = Some(earlier.clone());
        }
    }

    fn count_group(&mut self, dead_letter: &SelectedDeadLetter) {
        let hour = dead_letter.timestamp - dead_letter.timestamp.rem_euclid(HOUR);
        let group = BreakdownGroup { source_topic: dead_letter.source.topic.clone(), cause: dead_letter.cause, hour };
        if self.groups.len() < MAX_GROUPS || self.groups.contains_key(&group) {
            *self.groups.entry(group).or_default() += 1;
        }
    }
}

fn insert(sets: &mut PartitionSets, dead_letter: &SelectedDeadLetter) {
    sets.entry(dead_letter.partition).or_default().insert(dead_letter.offset);
}

/// The newest selected offset of each key by source partition, for at most `MAX_KEYS` keys.
#[derive(Clone, Debug, Default)]
pub struct NewestOffsets {
    by_partition: BTreeMap<TopicPartition, HashMap<KeyDigest, i64>>,
    count: usize,
    /// Whether some keys were dropped.
    pub overflowed: bool,
}

impl NewestOffsets {
    fn insert(&mut self, source: &Coordinates, key: Option<KeyDigest>) {
        let Some(key) = key else { return };
        if self.count >= MAX_KEYS {
            self.overflowed = true;
            return;
        }
        let keys = self.by_partition.entry(source.topic_partition()).or_default();
        let newest = keys.entry(key).or_insert_with(|| {
            self.count += 1;
            source.offset
        });
        *newest = source.offset.max(*newest);
    }

    pub fn in_partition(&self, partition: &TopicPartition) -> Option<&HashMap<KeyDigest, i64>> {
        self.by_partition.get(partition)
    }

    pub fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.by_partition.keys()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::Coordinates;

    fn dead_letter(offset: i64, source: i64) -> SelectedDeadLetter {
        SelectedDeadLetter {
            partition: 0,
            offset,
            timestamp: 2 * HOUR + offset,
            source: Coordinates::new("orders", 0, source),
            cause: Cause::Rejected,
            deliveries: None,
            attempt: 1,
            has_embedded_payload: false,
            error_headers: Default::default(),
        }
    }

    fn findings(payload: PayloadSource, earlier: Option<EarlierReplay>) -> Findings<'static> {
        Findings { earlier, ..Findings::new(Resolution { payload, replaced: false }) }
    }

    #[test]
    fn duplicate_dead_letters_count_as_one_message() {
        let mut scan = ScanResult::default();
        for (offset, source) in [(0, 7), (1, 8), (2, 7)] {
            scan.add(dead_letter(offset, source), findings(PayloadSource::Original, None));
        }
        assert_eq!((scan.dead_letters, scan.messages), (3, 2));
        assert_eq!(scan.selected, BTreeMap::from([(0, [0, 1].into_iter().collect())]));
        assert_eq!(scan.selected_by_source.values().collect::<Vec<_>>(), [&scan.selected]);
        assert_eq!(scan.breakdown(20)[0].1, 2);
    }

    #[test]
    fn returned_message_is_selected_once() {
        let mut scan = ScanResult::default();
        let returned_from = |origin| Findings { origin: Some((0, origin)), ..findings(PayloadSource::Original, None) };
        scan.add(dead_letter(0, 7), findings(PayloadSource::Original, None));
        scan.add(dead_letter(1, 8), findings(PayloadSource::Unavailable, None));
        scan.add(dead_letter(2, 40), returned_from(0));
        scan.add(dead_letter(3, 50), returned_from(2));
        scan.add(dead_letter(4, 41), returned_from(1));
        scan.add(dead_letter(5, 42), returned_from(9));
        scan.add(dead_letter(6, 43), returned_from(9));
        assert_eq!((scan.dead_letters, scan.messages), (7, 4));
        assert_eq!(scan.selected, BTreeMap::from([(0, [0, 1, 4, 5].into_iter().collect())]));
    }

    #[test]
    fn same_offset_in_recreated_topic_is_another_message() {
        let mut scan = ScanResult::default();
        let embedded =
            |content: u8| Findings { embedded: Some([content; 32]), ..findings(PayloadSource::Embedded, None) };
        scan.add(dead_letter(0, 7), embedded(1));
        scan.add(dead_letter(1, 7), findings(PayloadSource::Original, None));
        scan.add(dead_letter(2, 7), embedded(2));
        scan.add(dead_letter(3, 7), findings(PayloadSource::Unavailable, None));
        assert_eq!((scan.dead_letters, scan.messages), (4, 4));
        scan.add(dead_letter(4, 7), embedded(1));
        scan.add(dead_letter(5, 7), findings(PayloadSource::Original, None));
        assert_eq!((scan.dead_letters, scan.messages, scan.selected[&0].len()), (6, 4, 4));
    }

    #[test]
    fn tracks_last_replay_and_counts_skips_by_reason() {
        let mut scan = ScanResult::default();
        let earlier = |at, replay: &str| EarlierReplay {
            at,
            replay: replay.into(),
            uid: replay.into(),
            dismissed: false,
            returned: false,
            uncertain: false,
        };
        scan.skip_replayed(&earlier(5, "shop/a"));
        scan.skip_replayed(&earlier(9, "shop/b"));
        scan.add(dead_letter(0, 1), findings(PayloadSource::Embedded, Some(earlier(7, "shop/c"))));
        assert_eq!(scan.last_replay, Some(earlier(9, "shop/b")));
        assert_eq!((scan.replayed_before, scan.repeated, scan.embedded_only), (2, 1, 1));
        scan.skip_replayed(&EarlierReplay { dismissed: true, uncertain: true, ..earlier(3, "shop/d") });
        scan.skip_replayed(&EarlierReplay { uncertain: true, ..earlier(3, "shop/e") });
        assert_eq!((scan.replayed_before, scan.dismissed_before, scan.uncertain_before), (2, 1, 1));
    }

    #[test]
    fn unsendable_offsets_are_grouped_by_cause() {
        let mut scan = ScanResult::default();
        scan.add(dead_letter(4, 1), findings(PayloadSource::Unavailable, None));
        let replaced = Resolution { payload: PayloadSource::Unavailable, replaced: true };
        scan.add(dead_letter(5, 2), Findings { resolution: replaced, ..findings(PayloadSource::Unavailable, None) });
        scan.add(dead_letter(6, 3), Findings { too_large: true, ..findings(PayloadSource::Original, None) });
        let only =
            |offset: i64| BTreeMap::from([(0, [offset].into_iter().collect::<crate::kafka::offset_set::OffsetSet>())]);
        assert_eq!((scan.unavailable, scan.replaced, scan.too_large), (only(4), only(5), only(6)));
    }

    #[test]
    fn counts_unreadable_records_and_keeps_first_error() {
        let mut scan = ScanResult::default();
        scan.skip_unreadable("first");
        scan.skip_unreadable("second");
        assert_eq!((scan.unreadable, scan.first_unreadable.as_deref()), (2, Some("first")));
    }

    #[test]
    fn keeps_newest_offset_per_key() {
        let record = |key: &'static str| crate::kafka::record::Record {
            partition: 0,
            offset: 0,
            timestamp: 0,
            key: Some(key.into()),
            value: None,
            headers: Default::default(),
            codec: None,
        };
        let mut scan = ScanResult::default();
        for (offset, key) in [(1, "a"), (5, "a"), (3, "b")] {
            let key = KeyDigest::from_record(&record(key));
            scan.add(dead_letter(offset, offset), Findings { key, ..findings(PayloadSource::Original, None) });
        }
        let keys = scan.keys.in_partition(&TopicPartition::new("orders", 0)).expect("keys of the partition");
        let mut offsets: Vec<_> = keys.values().collect();
        offsets.sort();
        assert_eq!(offsets, [&3, &5]);
    }
}
