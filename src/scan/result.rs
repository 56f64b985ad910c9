//! What is in the dead-letter topic, as one pass over it finds: the selected set, and the figures a preview tells. Pure.
//!
//! Memory follows the number of partitions, causes and hours, not the number of dead letters: the sets are compressed.
//! Only a message of which nothing but a copy is left takes some twenty bytes.

use super::identity::Messages;
use super::resolve::{Fingerprint, Found, Key, Payload};
use super::select::misses::Misses;
use super::selected::Letter;
use crate::kafka::offset_set::{OffsetSet, PartitionSets, by_partition};
use crate::kafka::{Coordinates, TopicPartition};
use crate::ledger::dead_letter::{Cause, DeadLetter};
use std::collections::{BTreeMap, HashMap};

/// A preview shows this many messages.
const SAMPLES: usize = 20;
/// Hours x causes x topics beyond this many are counted together, in the least frequent group.
const GROUPS: usize = 10_000;
const HOUR: i64 = 3_600_000;
/// Keys kept, to look for newer records of them: some MiB.
const KEYS: usize = 200_000;

/// An earlier replay of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Earlier {
    /// Milliseconds since the epoch.
    pub at: i64,
    /// `<namespace>/<name>` of the DLQReplay.
    pub replay: String,
    /// Of the DLQReplay: one made anew under the name is another one.
    pub uid: String,
    /// It did not send the message, but marked it as handled.
    pub dismissed: bool,
    /// It sent the message, and this is the dead letter as which it came back.
    pub came_back: bool,
    /// A replay was cut off while sending the message, and none has committed it.
    pub uncertain: bool,
}

#[derive(Clone, Debug)]
pub struct Sample {
    pub letter: Letter,
    pub message: String,
    pub earlier: Option<Earlier>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Group {
    pub source_topic: String,
    pub cause: Cause,
    /// Start of the hour, in milliseconds since the epoch.
    pub hour: i64,
}

/// Offsets in source topics.
pub type Sources = BTreeMap<TopicPartition, OffsetSet>;

/// What was found out about a dead letter that matches.
pub struct Entry<'a> {
    /// Why the message was dead-lettered, in the broker's words.
    pub message: &'a str,
    pub found: Found,
    /// That of the message, unless it was in a topic that is another one today.
    pub key: Option<Key>,
    /// The content that would be sent, where it is the dead letter's copy.
    pub copy: Option<Fingerprint>,
    /// The original's, in milliseconds since the epoch.
    pub time: Option<i64>,
    /// That of the record in its place, where nothing but this time says that it is another one.
    pub newer_time: Option<i64>,
    /// Which hashes of its key lead to the partition it was in.
    pub follows: Option<[bool; 3]>,
    /// Compaction has removed its record.
    pub superseded: bool,
    /// That record is of a transaction that was aborted.
    pub aborted: bool,
    /// The time of the message or of its dead letter cannot be.
    pub implausible: bool,
    pub expires_soon: bool,
    pub too_large: bool,
    /// Its context headers are to go along, and are beyond the limit.
    pub huge_context: bool,
    /// It has no key, and the target is compacted.
    pub keyless: bool,
    pub earlier: Option<Earlier>,
    /// The dead letter as which the message was replayed to another topic before it came back as this one, by partition and offset.
    pub origin: Option<(i32, i64)>,
}

impl Entry<'_> {
    pub fn new(found: Found) -> Self {
        Self {
            message: "",
            found,
            key: None,
            copy: None,
            time: None,
            newer_time: None,
            follows: None,
            superseded: false,
            aborted: false,
            implausible: false,
            expires_soon: false,
            too_large: false,
            huge_context: false,
            keyless: false,
            earlier: None,
            origin: None,
        }
    }
}

/// Dead letters of one source topic that are older than the records they name.
#[derive(Clone, Debug)]
pub struct Suspects {
    pub letters: PartitionSets,
    /// Of the first, in milliseconds since the epoch.
    pub letter_time: i64,
    pub record_time: i64,
}

#[derive(Clone, Debug, Default)]
pub struct Survey {
    pub misses: Misses,
    /// Dead letters that match, more than one for a message included.
    pub entries: u64,
    /// Distinct messages that match.
    pub messages: u64,
    /// The offsets, in the dead-letter topic, of what would be sent: one dead letter for each message.
    pub selected: PartitionSets,
    seen: Messages,
    /// Further dead letters of messages that are selected and can be sent, whether or not they match.
    doubles: PartitionSets,
    /// Messages whose dead letters are excluded, and these, with those that they had on another topic before.
    excluded: Messages,
    excluded_letters: PartitionSets,
    /// The selected dead letters by the partition their messages are from.
    pub letters: BTreeMap<TopicPartition, PartitionSets>,
    /// Dead letters left out because a replay has sent their messages, and they have not come back since.
    pub replayed_before: u64,
    /// The same of messages that were marked as handled.
    pub dismissed_before: u64,
    /// The same of those whose replay was cut off.
    pub uncertain_before: u64,
    /// The latest replay of any message seen.
    pub last_replay: Option<Earlier>,
    /// Selected messages that came back from an earlier replay.
    pub came_back: u64,
    /// Where those of them are that can be sent, dismissed since or not.
    pub returns: Sources,
    /// Those that did not, and are included all the same: they would be there twice.
    pub repeated: u64,
    /// Those of them whose replay was cut off.
    pub uncertain: PartitionSets,
    /// Those that were marked as handled, and are included all the same.
    pub taken_up: u64,
    /// These by the replay that had them last.
    pub replayed_by: BTreeMap<String, PartitionSets>,
    /// Dead letters for offsets that hold no record (transaction markers, compacted records).
    pub phantoms: u64,
    /// These, and second dead letters of a message that is selected or was dealt with.
    pub redundant: PartitionSets,
    /// Records in the dead-letter topic that are no dead letters, and the reason of the first.
    pub unreadable: u64,
    pub first_unreadable: Option<String>,
    /// Dead letters of other groups that share the topic.
    pub of_other_groups: u64,
    /// Dead letters that were begun to be sent and whose outcome is not known yet.
    pub in_doubt: u64,
    /// Dead letters whose key or headers could not be looked at, as their record is gone.
    pub unmatched: u64,
    /// The same by source topic, where the records may not be read.
    pub closed: BTreeMap<String, u64>,
    pub original: u64,
    pub copy_only: u64,
    /// Messages of which nothing is left.
    pub unavailable: PartitionSets,
    /// Those of them that may never have been any: the broker writes such dead letters for offsets without a record too.
    pub doubtful: PartitionSets,
    /// Messages in whose place another record is, and of which there is no copy.
    pub replaced: PartitionSets,
    /// The same with a copy, which is sent.
    pub replaced_with_copy: PartitionSets,
    /// Those of `replaced` of which that is a guess, by source topic.
    pub suspects: BTreeMap<String, Suspects>,
    /// Those of `unavailable` that compaction has removed.
    pub superseded: PartitionSets,
    /// For each hash, the keys that were in another partition than it leads to.
    pub off_hash: [u64; 3],
    /// The time of the oldest original, in milliseconds since the epoch.
    pub oldest: Option<i64>,
    /// Messages that were delivered as often as the group allows.
    pub over_limit: u64,
    pub too_large: PartitionSets,
    pub huge_context: PartitionSets,
    pub keyless: PartitionSets,
    pub aborted: u64,
    pub implausible: u64,
    pub expires_soon: u64,
    /// Newest offsets by key, for as many keys as are kept: what newer records are compared with.
    pub keys: Keys,
    groups: HashMap<Group, u64>,
    pub samples: Vec<Sample>,
}

impl Survey {
    /// Counts a dead letter that matches the selection.
    pub fn add(&mut self, letter: Letter, entry: Entry<'_>) {
        if self.is_excluded(&letter, &entry) {
            return;
        }
        self.entries += 1;
        let source = letter.source.topic_partition();
        let is_double = entry.origin.is_some_and(|origin| self.stands_for_message(origin));
        let can_be_sent = entry.found.payload != Payload::Unavailable;
        if is_double || !self.seen.add(&letter.source, entry.found.payload, entry.copy.as_ref()) {
            if is_double || can_be_sent {
                note(&mut self.doubles, &letter);
            }
            note(&mut self.redundant, &letter);
            return;
        }
        // The message may have come back more than once.
        if let Some((partition, offset)) = entry.origin.filter(|_| can_be_sent) {
            self.doubles.entry(partition).or_default().insert(offset);
        }
        self.messages += 1;
        self.count_payload(&letter, &entry);
        self.note_earlier(entry.earlier.as_ref());
        if let Some(earlier) = &entry.earlier {
            if earlier.uncertain {
                note(&mut self.uncertain, &letter);
            }
            match (earlier.dismissed && !earlier.uncertain, earlier.came_back) {
                (true, _) => self.taken_up += 1,
                (false, true) => self.came_back += 1,
                (false, false) => self.repeated += 1,
            }
            note(self.replayed_by.entry(earlier.uid.clone()).or_default(), &letter);
        }
        self.count_traits(&letter, &entry);
        note(&mut self.selected, &letter);
        note(self.letters.entry(source).or_default(), &letter);
        self.keys.note(&letter.source, entry.key);
        self.count_group(&letter);
        if self.samples.len() < SAMPLES {
            self.samples.push(Sample { letter, message: entry.message.into(), earlier: entry.earlier });
        }
    }

    /// Leaves out the message of a dead letter, whichever others it has. Where this one can't be sent, another one may be.
    pub fn exclude(
        &mut self,
        letter: &DeadLetter,
        payload: Payload,
        copy: Option<&Fingerprint>,
        origin: Option<(i32, i64)>,
    ) {
        self.excluded.add(&letter.source, payload, copy);
        let letters = origin.into_iter().chain([(letter.partition, letter.offset)]);
        for (partition, offset) in letters.filter(|_| payload != Payload::Unavailable) {
            self.excluded_letters.entry(partition).or_default().insert(offset);
        }
    }

    fn is_excluded(&self, letter: &Letter, entry: &Entry<'_>) -> bool {
        let mut letters = entry.origin.into_iter().chain([(letter.partition, letter.offset)]);
        letters.any(|(partition, offset)| by_partition::contains(&self.excluded_letters, partition, offset))
            || self.excluded.has(&letter.source, entry.found.payload, entry.copy.as_ref())
    }

    /// Whether the message of that dead letter is sent by it, or by another one.
    fn stands_for_message(&self, (partition, offset): (i32, i64)) -> bool {
        let is_in = |sets: &PartitionSets| by_partition::contains(sets, partition, offset);
        let can_be_sent = !is_in(&self.unavailable) && !is_in(&self.replaced);
        is_in(&self.doubles) || (is_in(&self.selected) && can_be_sent)
    }

    /// Selected messages that an earlier replay sent or dismissed.
    pub fn selected_again(&self) -> u64 {
        self.came_back + self.repeated + self.taken_up
    }

    /// Counts a dead letter that matches but whose message was replayed already.
    pub fn leave_out_replayed(&mut self, earlier: &Earlier) {
        match (earlier.dismissed, earlier.uncertain) {
            (true, _) => self.dismissed_before += 1,
            (false, true) => self.uncertain_before += 1,
            (false, false) => self.replayed_before += 1,
        }
        self.note_earlier(Some(earlier));
    }

    pub fn left_out_before(&self) -> u64 {
        self.replayed_before + self.dismissed_before + self.uncertain_before
    }

    /// Counts a dead letter whose key or headers are asked for and can't be looked at. `is_closed`: as the topic may not be read.
    pub fn leave_out_unmatched(&mut self, source: &Coordinates, is_closed: bool) {
        let count = if is_closed { self.closed.entry(source.topic.clone()).or_default() } else { &mut self.unmatched };
        *count += 1;
    }

    pub fn note_redundant(&mut self, letter: &DeadLetter) {
        self.redundant.entry(letter.partition).or_default().insert(letter.offset);
    }

    pub fn leave_out_unreadable(&mut self, why: impl ToString) {
        self.unreadable += 1;
        self.first_unreadable.get_or_insert_with(|| why.to_string());
    }

    /// The most frequent groups first.
    pub fn breakdown(&self, most: usize) -> Vec<(Group, u64)> {
        let mut groups: Vec<_> = self.groups.iter().map(|(group, count)| (group.clone(), *count)).collect();
        groups.sort_by(|(a, m), (b, n)| n.cmp(m).then_with(|| a.cmp(b)));
        groups.truncate(most);
        groups
    }

    fn count_traits(&mut self, letter: &Letter, entry: &Entry<'_>) {
        if letter.attempt > 1 && entry.found.payload != Payload::Unavailable {
            self.returns.entry(letter.source.topic_partition()).or_default().insert(letter.source.offset);
        }
        self.aborted += u64::from(entry.aborted);
        self.implausible += u64::from(entry.implausible);
        self.expires_soon += u64::from(entry.expires_soon);
        self.over_limit += u64::from(letter.cause == Cause::DeliveryLimit);
        self.oldest = entry.time.filter(|time| *time >= 0).into_iter().chain(self.oldest).min();
        for (off, follows) in self.off_hash.iter_mut().zip(entry.follows.into_iter().flatten()) {
            *off += u64::from(!follows);
        }
        if let Some(record_time) = entry.newer_time {
            let first = Suspects { letters: PartitionSets::new(), letter_time: letter.timestamp, record_time };
            note(&mut self.suspects.entry(letter.source.topic.clone()).or_insert(first).letters, letter);
        }
    }

    fn count_payload(&mut self, letter: &Letter, entry: &Entry<'_>) {
        match (entry.found.payload, entry.found.replaced) {
            (Payload::Original, _) => self.original += 1,
            (Payload::Copy, replaced) => {
                self.copy_only += 1;
                if replaced {
                    note(&mut self.replaced_with_copy, letter);
                }
            }
            (Payload::Unavailable, true) => note(&mut self.replaced, letter),
            (Payload::Unavailable, false) => {
                note(&mut self.unavailable, letter);
                if entry.superseded {
                    note(&mut self.superseded, letter);
                }
                if letter.cause == Cause::DeliveryLimit {
                    note(&mut self.doubtful, letter);
                }
            }
        }
        if entry.huge_context {
            note(&mut self.huge_context, letter);
        }
        if entry.too_large {
            note(&mut self.too_large, letter);
        }
        if entry.keyless {
            note(&mut self.keyless, letter);
        }
    }

    fn note_earlier(&mut self, earlier: Option<&Earlier>) {
        let known = self.last_replay.as_ref().map_or(i64::MIN, |last| last.at);
        if let Some(earlier) = earlier.filter(|earlier| earlier.at > known) {
            self.last_replay = Some(earlier.clone());
        }
    }

    fn count_group(&mut self, letter: &Letter) {
        let hour = letter.timestamp - letter.timestamp.rem_euclid(HOUR);
        let group = Group { source_topic: letter.source.topic.clone(), cause: letter.cause, hour };
        if self.groups.len() < GROUPS || self.groups.contains_key(&group) {
            *self.groups.entry(group).or_default() += 1;
        }
    }
}

fn note(sets: &mut PartitionSets, letter: &Letter) {
    sets.entry(letter.partition).or_default().insert(letter.offset);
}

/// The newest selected offset of each key, by source partition, up to a bound.
#[derive(Clone, Debug, Default)]
pub struct Keys {
    by_partition: BTreeMap<TopicPartition, HashMap<Key, i64>>,
    count: usize,
    /// Whether there were more keys than are kept.
    pub overflowed: bool,
}

impl Keys {
    fn note(&mut self, source: &Coordinates, key: Option<Key>) {
        let Some(key) = key else { return };
        if self.count >= KEYS {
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

    pub fn of(&self, partition: &TopicPartition) -> Option<&HashMap<Key, i64>> {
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

    fn letter(offset: i64, source: i64) -> Letter {
        Letter {
            partition: 0,
            offset,
            timestamp: 2 * HOUR + offset,
            source: Coordinates::new("orders", 0, source),
            cause: Cause::Rejected,
            deliveries: None,
            attempt: 1,
            has_copy: false,
            error_headers: Default::default(),
        }
    }

    fn entry(payload: Payload, earlier: Option<Earlier>) -> Entry<'static> {
        Entry { earlier, ..Entry::new(Found { payload, replaced: false }) }
    }

    #[test]
    fn two_dead_letters_of_a_message_count_as_two_entries_and_one_message() {
        let mut survey = Survey::default();
        for (offset, source) in [(0, 7), (1, 8), (2, 7)] {
            survey.add(letter(offset, source), entry(Payload::Original, None));
        }
        assert_eq!((survey.entries, survey.messages), (3, 2));
        assert_eq!(survey.selected, BTreeMap::from([(0, [0, 1].into_iter().collect())]));
        assert_eq!(survey.letters.values().collect::<Vec<_>>(), [&survey.selected]);
        assert_eq!(survey.breakdown(20)[0].1, 2);
    }

    #[test]
    fn a_message_that_came_back_is_sent_once_by_whichever_of_its_dead_letters_can_be() {
        let mut survey = Survey::default();
        let back_as = |origin| Entry { origin: Some((0, origin)), ..entry(Payload::Original, None) };
        survey.add(letter(0, 7), entry(Payload::Original, None));
        survey.add(letter(1, 8), entry(Payload::Unavailable, None));
        survey.add(letter(2, 40), back_as(0));
        survey.add(letter(3, 50), back_as(2));
        survey.add(letter(4, 41), back_as(1));
        survey.add(letter(5, 42), back_as(9));
        survey.add(letter(6, 43), back_as(9));
        assert_eq!((survey.entries, survey.messages), (7, 4));
        assert_eq!(survey.selected, BTreeMap::from([(0, [0, 1, 4, 5].into_iter().collect())]));
    }

    #[test]
    fn messages_that_were_at_one_place_before_and_after_the_topic_was_made_anew_are_two() {
        let mut survey = Survey::default();
        let copy = |content: u8| Entry { copy: Some([content; 32]), ..entry(Payload::Copy, None) };
        survey.add(letter(0, 7), copy(1));
        survey.add(letter(1, 7), entry(Payload::Original, None));
        survey.add(letter(2, 7), copy(2));
        survey.add(letter(3, 7), entry(Payload::Unavailable, None));
        assert_eq!((survey.entries, survey.messages), (4, 4));
        survey.add(letter(4, 7), copy(1));
        survey.add(letter(5, 7), entry(Payload::Original, None));
        assert_eq!((survey.entries, survey.messages, survey.selected[&0].len()), (6, 4, 4));
    }

    #[test]
    fn the_latest_earlier_replay_is_told_and_what_is_left_out_is_counted_by_why() {
        let mut survey = Survey::default();
        let earlier = |at, replay: &str| Earlier {
            at,
            replay: replay.into(),
            uid: replay.into(),
            dismissed: false,
            came_back: false,
            uncertain: false,
        };
        survey.leave_out_replayed(&earlier(5, "shop/a"));
        survey.leave_out_replayed(&earlier(9, "shop/b"));
        survey.add(letter(0, 1), entry(Payload::Copy, Some(earlier(7, "shop/c"))));
        assert_eq!(survey.last_replay, Some(earlier(9, "shop/b")));
        assert_eq!((survey.replayed_before, survey.repeated, survey.copy_only), (2, 1, 1));
        survey.leave_out_replayed(&Earlier { dismissed: true, uncertain: true, ..earlier(3, "shop/d") });
        survey.leave_out_replayed(&Earlier { uncertain: true, ..earlier(3, "shop/e") });
        assert_eq!((survey.replayed_before, survey.dismissed_before, survey.uncertain_before), (2, 1, 1));
    }

    #[test]
    fn what_cannot_be_sent_is_known_by_its_offset_and_cause() {
        let mut survey = Survey::default();
        survey.add(letter(4, 1), entry(Payload::Unavailable, None));
        let replaced = Found { payload: Payload::Unavailable, replaced: true };
        survey.add(letter(5, 2), Entry { found: replaced, ..entry(Payload::Unavailable, None) });
        survey.add(letter(6, 3), Entry { too_large: true, ..entry(Payload::Original, None) });
        let only = |offset: i64| BTreeMap::from([(0, [offset].into_iter().collect::<OffsetSet>())]);
        assert_eq!((survey.unavailable, survey.replaced, survey.too_large), (only(4), only(5), only(6)));
    }

    #[test]
    fn records_that_are_no_dead_letters_are_counted_and_the_first_is_told() {
        let mut survey = Survey::default();
        survey.leave_out_unreadable("first");
        survey.leave_out_unreadable("second");
        assert_eq!((survey.unreadable, survey.first_unreadable.as_deref()), (2, Some("first")));
    }

    #[test]
    fn of_each_key_the_newest_selected_offset_is_kept() {
        let record = |key: &'static str| crate::kafka::record::Record {
            partition: 0,
            offset: 0,
            timestamp: 0,
            key: Some(key.into()),
            value: None,
            headers: Default::default(),
            codec: None,
        };
        let mut survey = Survey::default();
        for (offset, key) in [(1, "a"), (5, "a"), (3, "b")] {
            let key = Key::of(&record(key));
            survey.add(letter(offset, offset), Entry { key, ..entry(Payload::Original, None) });
        }
        let keys = survey.keys.of(&TopicPartition::new("orders", 0)).expect("keys of the partition");
        let mut offsets: Vec<_> = keys.values().collect();
        offsets.sort();
        assert_eq!(offsets, [&3, &5]);
    }
}
