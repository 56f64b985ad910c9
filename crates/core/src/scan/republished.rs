//! Finds selected messages that a user or a script has copied back to their source topic.
//!
//! A later record is a copy if it has the key and value of the original or of the dead letter. It
//! also is if it has the key and the dead letter's headers, as after a correction. A record
//! without a key needs only the value, because many scripts drop the key.

use super::classifier::Classifier;
use super::newer_records::MAX_MESSAGES;
use crate::error::ScanError;
use crate::kafka::admin::OffsetSpec;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::{Order, Reader};
use crate::kafka::record::Record;
use crate::kafka::{Isolation, Span, TopicPartition};
use crate::message::Message;
use crate::message::resolve::VALUE_PART;
use crate::message::resolve::{Fingerprint, KeyDigest, RecordInfo, fingerprint};
use crate::time::Millis;
use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;

/// A record without a key is compared with the messages of this many keys that have its value.
const MAX_KEYS: usize = 100;

#[derive(Clone, Debug, Default)]
pub struct Republished {
    pub dead_letters: PartitionSets,
    /// Whether some messages were not checked, because there are too many, their topic cannot be
    /// read, or the search ended early.
    pub is_incomplete: bool,
}

/// The messages to look for, by source topic.
#[derive(Default)]
pub struct CopySearch {
    topics: BTreeMap<String, WantedInTopic>,
    count: usize,
    is_incomplete: bool,
}

#[derive(Default)]
struct WantedInTopic {
    /// Each list is sorted before the search, the oldest message last.
    by_content: BTreeMap<Fingerprint, Vec<Wanted>>,
    by_position: HashMap<(i32, i64), Wanted>,
}

#[derive(Clone, Copy)]
struct Wanted {
    /// `None` if the position is not one of the current topic.
    position: Option<(i32, i64)>,
    timestamp: Millis,
    key: Option<KeyDigest>,
    dead_letter: (i32, i64),
}

impl Wanted {
    fn precedes(&self, record: &Record) -> bool {
        match self.position {
            Some((partition, offset)) if partition == record.partition => offset < record.offset,
            // A script may keep the timestamp. Without a position, an equal one may be the
            // original's own.
            Some(_) => self.timestamp <= record.timestamp,
            None => self.timestamp < record.timestamp,
        }
    }
}

impl CopySearch {
    /// `record` is the one that would be sent. `target` stands in for the source if the dead letter
    /// names none.
    pub fn insert(&mut self, message: &Message, record: &RecordInfo, target: Option<&str>) {
        let dead_letter = &message.dead_letter;
        let source = dead_letter.source.position();
        self.count += 1;
        let topic = match dead_letter.source.topic().or(target) {
            Some(topic) if self.count <= MAX_MESSAGES => topic,
            _ => {
                self.is_incomplete = true;
                return;
            }
        };

        let position = match source {
            Some(source) if !message.resolution.replaced => Some((source.partition, source.offset)),
            _ => None,
        };
        let wanted = Wanted {
            position,
            timestamp: record.timestamp,
            key: record.key,
            dead_letter: (dead_letter.partition, dead_letter.offset),
        };

        let topic = self.topics.entry(topic.to_owned()).or_default();
        topic
            .by_position
            .extend(source.map(|source| ((source.partition, source.offset), wanted)));
        for content in record.fingerprint.into_iter().chain(
            message
                .embedded
                .filter(|copy| Some(*copy) != record.fingerprint),
        ) {
            topic
                .by_content
                .entry(content)
                .or_insert_with(|| Vec::with_capacity(1))
                .push(wanted);
        }
    }

    /// Reads every partition of the sources from the oldest message to its end, because a script
    /// may partition differently. The limit is in bytes and not in time, so that a replay's start
    /// finds every copy that its preview did.
    pub async fn run(
        self,
        classifier: &Classifier<'_>,
        max_bytes: usize,
    ) -> Result<Republished, ScanError> {
        let mut bytes = 0;
        let scope = classifier.scope;
        let mut found = Republished {
            is_incomplete: self.is_incomplete,
            ..Republished::default()
        };
        for (name, mut wanted) in self.topics {
            let Some(topic) = classifier
                .topics
                .get(&name)
                .filter(|topic| !topic.is_read_denied())
            else {
                found.is_incomplete = true;
                continue;
            };
            for messages in wanted.by_content.values_mut() {
                messages.sort_by_key(|message| {
                    std::cmp::Reverse((message.timestamp, message.position))
                });
            }
            let since = wanted
                .by_content
                .values()
                .flatten()
                .map(|message| message.timestamp)
                .min()
                .unwrap_or(0)
                .max(0);
            let partitions = topic
                .log_ranges
                .keys()
                .map(|partition| TopicPartition::new(&name, *partition))
                .collect();
            let mut spans = Vec::new();
            for (at, from) in scope
                .admin
                .offsets(
                    &partitions,
                    OffsetSpec::AtTime(since),
                    Isolation::ReadCommitted,
                )
                .await?
            {
                let until = topic
                    .log_ranges
                    .get(&at.partition)
                    .map_or(0, |log| log.stable);
                let partition = at.partition;
                let from = from.map_err(|error| ScanError::ReadOffsets {
                    partition: at,
                    error,
                })?;
                if (0..until).contains(&from) {
                    spans.push(Span {
                        partition,
                        from,
                        until,
                    });
                }
            }

            let mut reader = Reader::open(
                scope.settings,
                &name,
                spans,
                Isolation::ReadCommitted,
                Order::ByTime,
            );
            while let Some(batch) = reader.next_batch().await {
                if bytes > max_bytes {
                    found.is_incomplete = true;
                    return Ok(found);
                }
                for record in batch? {
                    bytes += record.size();
                    wanted.match_record(classifier, &name, &record, &mut found.dead_letters);
                }
            }
        }
        Ok(found)
    }
}

impl WantedInTopic {
    fn match_record(
        &mut self,
        classifier: &Classifier<'_>,
        topic: &str,
        record: &Record,
        found: &mut PartitionSets,
    ) {
        // The ledger already accounts for Redrive's own records.
        if classifier
            .past
            .lineage
            .offsets_of_any_id(topic, record.partition)
            .any(|offsets| offsets.contains(record.offset))
        {
            return;
        }
        for named in classifier.scope.format.named_failures(record) {
            if let Some(message) = self.by_position.get(&(named.partition, named.offset))
                && named.topic == topic
                && message.key == KeyDigest::from_record(record)
            {
                found.insert(message.dead_letter.0, message.dead_letter.1);
                return;
            }
        }
        // One copy stands for one message, even if several have the same key and value.
        if let Some(message) = self.take_copied(record) {
            found.insert(message.dead_letter.0, message.dead_letter.1);
        }
    }

    /// Removes the oldest message that the record may be a copy of.
    fn take_copied(&mut self, record: &Record) -> Option<Wanted> {
        let mut candidates = self
            .by_content
            .range_mut(copied_contents(record))
            .take(MAX_KEYS);
        let (content, message) = candidates.find_map(|(content, messages)| {
            Some((*content, messages.pop_if(|oldest| oldest.precedes(record))?))
        })?;
        if self.by_content[&content].is_empty() {
            self.by_content.remove(&content);
        }
        Some(message)
    }
}

/// Returns the fingerprints of the messages that the record may be a copy of.
pub fn copied_contents(record: &Record) -> RangeInclusive<Fingerprint> {
    let first = fingerprint(record);
    let mut last = first;
    if record.key.is_none() {
        last[VALUE_PART..].fill(u8::MAX);
    }
    first..=last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_past_the_limit_is_incomplete() {
        let record = RecordInfo {
            marks: Default::default(),
            timestamp: 0,
            size: 0,
            fingerprint: None,
            key: None,
            text_key: None,
        };
        let mut search = CopySearch {
            count: MAX_MESSAGES - 1,
            ..CopySearch::default()
        };
        for (offset, is_incomplete) in [(0, false), (1, true)] {
            search.insert(&crate::fixtures::message(offset), &record, None);
            assert_eq!(search.is_incomplete, is_incomplete);
        }
    }
}
