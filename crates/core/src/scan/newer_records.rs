//! Finds selected messages whose key has a newer record, because replaying an old state after a newer one may undo it.
//!
//! Unless the user asks, only compacted topics are checked. Elsewhere a key usually names a customer or a device and always has
//! newer records.

use super::message::Message;
use super::resolve::KeyDigest;
use super::scope::ScanError;
use super::scope::Scope;
use super::topics::TopicInfo;
use crate::kafka::admin::OffsetSpec;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::{Order, Reader};
use crate::kafka::settings::Settings;
use crate::kafka::{Coordinates, Isolation, Span, TopicPartition};
use crate::ledger::{Lineage, Link, Position};
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Limits the records that an unrequested check reads, so that a preview finishes in seconds.
const MAX_RECORDS: i64 = 200_000;
/// Limits the tracked messages to a few MiB.
pub const MAX_MESSAGES: usize = 200_000;
const MAX_EXAMPLES: usize = 10;

/// The selected messages that have a key, by source partition.
#[derive(Clone, Debug, Default)]
pub struct KeyedMessages {
    by_partition: BTreeMap<TopicPartition, Vec<Keyed>>,
    count: usize,
    has_overflowed: bool,
}

#[derive(Clone, Copy, Debug)]
struct Keyed {
    key: KeyDigest,
    /// Where the message was first written to this partition.
    offset: i64,
    dead_letter: (i32, i64),
}

#[derive(Clone, Copy)]
pub enum Search<'a> {
    /// Checks the compacted ones among these topics, within a budget.
    Compacted(&'a BTreeSet<String>),
    /// Reads the compacted ones among these topics to their ends, including open transactions.
    AllCompacted(&'a BTreeSet<String>),
    /// Reads every source to its end.
    Full,
}

#[derive(Debug, Default)]
pub struct Superseded {
    pub dead_letters: PartitionSets,
    /// The first few of the messages.
    pub examples: Vec<Coordinates>,
    /// Whether some messages were not checked, because there are too many or their topic cannot be read.
    pub is_incomplete: bool,
}

impl Search<'_> {
    /// An open transaction may yet commit. Kafka cannot show one without also showing aborted records, which then count too.
    fn isolation(self) -> Isolation {
        if matches!(self, Self::AllCompacted(_)) { Isolation::ReadUncommitted } else { Isolation::ReadCommitted }
    }
}

impl Superseded {
    fn add(&mut self, partition: &TopicPartition, message: &Keyed) {
        self.dead_letters.insert(message.dead_letter.0, message.dead_letter.1);
        let example = Coordinates::new(&partition.topic, partition.partition, message.offset);
        if self.examples.len() < MAX_EXAMPLES && !self.examples.contains(&example) {
            self.examples.push(example);
        }
    }
}

impl KeyedMessages {
    pub fn insert(&mut self, message: &Message, key: KeyDigest) {
        if self.count >= MAX_MESSAGES {
            self.has_overflowed = true;
            return;
        }
        self.count += 1;
        let dead_letter = &message.dead_letter;
        let offset = first_offset(message.source(), Some(message.origin()));
        let keyed = Keyed { key, offset, dead_letter: (dead_letter.partition, dead_letter.offset) };
        self.by_partition.entry(dead_letter.source.record().topic_partition()).or_default().push(keyed);
    }

    pub fn may_have_any(&self, partition: &TopicPartition) -> bool {
        self.has_overflowed || self.by_partition.contains_key(partition)
    }

    /// Finds the messages whose key has a newer record in their source partition, other than a selected one.
    pub async fn superseded(
        &self,
        settings: &Settings,
        topics: &BTreeMap<String, TopicInfo>,
        lineage: &Lineage,
        search: Search<'_>,
    ) -> Result<Superseded, ScanError> {
        let (spans, is_complete) = self.spans(topics, search);
        let mut superseded = Superseded { is_incomplete: self.has_overflowed || !is_complete, ..Superseded::default() };
        for (partition, span) in spans {
            let messages = &self.by_partition[partition];
            let id = topics.get(&partition.topic).and_then(TopicInfo::found).map(|topic| topic.id).unwrap_or_default();
            let mut newest = NewestRecords::new(messages);
            let mut reader =
                Reader::open(settings, &partition.topic, vec![span], search.isolation(), Order::ByPartition);
            while let Some(batch) = reader.next_batch().await {
                for record in batch? {
                    let Some(key) = KeyDigest::from_record(&record) else { continue };
                    let at =
                        Position { topic: &partition.topic, id, partition: partition.partition, offset: record.offset };
                    let link = lineage.link(at);
                    newest.add(key, first_offset(at, link.as_ref().and_then(Link::origin)));
                }
            }
            for message in messages.iter().filter(|message| newest.supersedes(message)) {
                superseded.add(partition, message);
            }
        }
        Ok(superseded)
    }

    /// Adds the messages whose key was written to another partition of `topic` at or after `since`, as happens once partitions
    /// have been added.
    pub async fn add_moved_keys(
        &self,
        scope: &Scope<'_>,
        (name, topic): (&str, &TopicInfo),
        since: Millis,
        superseded: &mut Superseded,
    ) -> Result<(), ScanError> {
        let mut by_key = HashMap::<_, Vec<_>>::new();
        for (partition, messages) in self.by_partition.iter().filter(|(partition, _)| partition.topic == name) {
            messages.iter().for_each(|message| by_key.entry(message.key).or_default().push((partition, message)));
        }
        let partitions = topic.log_ranges.keys().map(|partition| TopicPartition::new(name, *partition)).collect();
        let starts = scope.admin.offsets(&partitions, OffsetSpec::AtTime(since), Isolation::ReadUncommitted).await?;
        let mut spans = Vec::new();
        for (partition, log) in &topic.log_ranges {
            match starts.get(&TopicPartition::new(name, *partition)) {
                Some(Ok(from)) if (0..log.end).contains(from) => {
                    spans.push(Span { partition: *partition, from: *from, until: log.end })
                }
                Some(Ok(_)) => {}
                _ => superseded.is_incomplete = true,
            }
        }
        let mut reader = Reader::open(scope.settings, name, spans, Isolation::ReadUncommitted, Order::ByPartition);
        while let Some(batch) = reader.next_batch().await {
            for record in batch? {
                let Some(messages) = KeyDigest::from_record(&record).and_then(|key| by_key.get_mut(&key)) else {
                    continue;
                };
                for (partition, message) in
                    messages.extract_if(.., |(partition, _)| partition.partition != record.partition)
                {
                    superseded.add(partition, message);
                }
            }
        }
        Ok(())
    }

    /// Returns the spans to search, from the oldest message of each partition to the log end, and whether they are all of them.
    fn spans(&self, topics: &BTreeMap<String, TopicInfo>, search: Search<'_>) -> (Vec<(&TopicPartition, Span)>, bool) {
        let mut spans = Vec::new();
        let mut is_complete = true;
        for (partition, messages) in &self.by_partition {
            let Some(topic) = topics.get(&partition.topic) else { continue };
            if let Search::Compacted(names) | Search::AllCompacted(names) = search
                && !(topic.is_compacted() && names.contains(&partition.topic))
            {
                continue;
            }
            if topic.is_read_denied() {
                is_complete = false;
            } else if let Some(log) = topic.log_ranges.get(&partition.partition) {
                let oldest = messages.iter().map(|message| message.offset).min().unwrap_or(log.stable);
                let until = if search.isolation() == Isolation::ReadCommitted { log.stable } else { log.end };
                let span = Span { partition: partition.partition, from: (oldest + 1).max(log.start), until };
                spans.extend((span.from < span.until).then_some((partition, span)));
            }
        }
        if matches!(search, Search::Compacted(_)) {
            // The shortest come first, so that one old message cannot hide the newer records of the others.
            spans.sort_by_key(|(_, span)| span.until - span.from);
            let mut records = 0;
            spans.retain(|(_, span)| {
                records += span.until - span.from;
                records <= MAX_RECORDS
            });
            is_complete &= records <= MAX_RECORDS;
        }
        (spans, is_complete)
    }
}

/// A replayed record is as old as its message.
fn first_offset(record: Position<'_>, origin: Option<Position<'_>>) -> i64 {
    origin.filter(|origin| origin.partition() == record.partition()).unwrap_or(record).offset
}

/// The newest unselected record of each selected key in one partition.
struct NewestRecords {
    selected: BTreeSet<i64>,
    by_key: HashMap<KeyDigest, i64>,
}

impl NewestRecords {
    fn new(messages: &[Keyed]) -> Self {
        Self {
            selected: messages.iter().map(|message| message.offset).collect(),
            by_key: messages.iter().map(|message| (message.key, -1)).collect(),
        }
    }

    fn add(&mut self, key: KeyDigest, offset: i64) {
        if let Some(newest) = self.by_key.get_mut(&key)
            && !self.selected.contains(&offset)
        {
            *newest = offset.max(*newest);
        }
    }

    fn supersedes(&self, message: &Keyed) -> bool {
        self.by_key.get(&message.key).is_some_and(|newest| *newest > message.offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::record::Record;
    use crate::scan::samples;

    fn keyed(key: &'static str, offset: i64) -> Keyed {
        let record = Record {
            partition: 0,
            offset,
            timestamp: 0,
            key: Some(key.into()),
            value: None,
            headers: Default::default(),
            codec: None,
        };
        Keyed { key: KeyDigest::from_record(&record).expect("a key"), offset, dead_letter: (0, offset) }
    }

    #[test]
    fn only_an_unselected_newer_record_supersedes() {
        let selected = [keyed("a", 1), keyed("b", 2), keyed("a", 4), keyed("b", 5)];
        let mut newest = NewestRecords::new(&selected);
        for record in selected.iter().chain(&[keyed("a", 3), keyed("b", 0), keyed("c", 9)]) {
            newest.add(record.key, record.offset);
        }
        assert_eq!(selected.map(|message| newest.supersedes(&message)), [true, false, false, false]);
    }

    #[test]
    fn unrequested_check_reads_only_short_compacted_targets() {
        let by_partition = BTreeMap::from([(TopicPartition::new("orders", 0), vec![keyed("a", 7)])]);
        let messages = KeyedMessages { by_partition, ..KeyedMessages::default() };
        let compacted = |log| samples::topic_info("orders", log, &[("cleanup.policy", "compact")]);
        let orders = BTreeSet::from(["orders".to_owned()]);
        let none = BTreeSet::new();
        let rows = [
            (compacted(0..100), Search::Compacted(&orders), (1, true)),
            (compacted(0..100), Search::Compacted(&none), (0, true)),
            (compacted(0..1_000_000), Search::Compacted(&orders), (0, false)),
            (compacted(0..1_000_000), Search::Full, (1, true)),
            (samples::topic_info("orders", 0..100, &[]), Search::Compacted(&orders), (0, true)),
            (samples::topic_info("orders", 0..100, &[]), Search::Full, (1, true)),
            (samples::deny_read(compacted(0..100)), Search::Full, (0, false)),
        ];
        for (row, (topic, search, expected)) in rows.into_iter().enumerate() {
            let (spans, is_complete) = messages.spans(&BTreeMap::from([("orders".into(), topic)]), search);
            assert_eq!((spans.len(), is_complete), expected, "row {row}");
        }
    }
}
