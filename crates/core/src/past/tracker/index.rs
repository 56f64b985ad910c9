//! Reads the evidence that is in dead letters and in the ledger: once, and then only what is new.

use crate::error::ScanError;
use crate::format::Format;
use crate::kafka::LogRange;
use crate::kafka::reader::Order;
use crate::kafka::record::Record;
use crate::kafka::{Span, TopicId};
use crate::ledger::dead_letter::DeadLetter;
use crate::ledger::{Lineage, Link, Origin, Position, Recipient, Rewind};
use crate::message::redeliveries::Redeliveries;
use crate::message::resolve::fingerprint;
use crate::past::Past;
use crate::queue::Queue;
use crate::queue::scope::Scope;
use crate::queue::stream::DeadLetterStream;
use crate::queue::topics::{look_up, readable};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The index is built again once Kafka has deleted this many more dead letters than it still holds.
const MAX_DELETED: i64 = 100_000;

#[derive(Default)]
pub struct Index {
    pub redeliveries: Arc<Redeliveries>,
    /// The number of deliveries in the ledger and the lowest failures, as of the last time that those were matched.
    matched: (u64, Vec<Option<i64>>),
    /// The range that has been read, by dead-letter topic and partition.
    read: BTreeMap<TopicId, BTreeMap<i32, Span>>,
    /// How many offsets Kafka has deleted since they were read.
    deleted: i64,
}

/// A dead-letter topic of the group.
struct Source<'a> {
    id: TopicId,
    name: &'a str,
    format: &'a Format,
    log: &'a BTreeMap<i32, LogRange>,
}

impl Index {
    pub async fn update(
        &mut self,
        queue: &Queue,
        past: &Past,
        log: &BTreeMap<i32, LogRange>,
        rewinds: Vec<Rewind>,
    ) -> Result<(), ScanError> {
        if self.deleted > MAX_DELETED + log.values().map(|range| range.end - range.start).sum::<i64>() {
            let revision = self.redeliveries.revision + 1;
            *self = Self::default();
            Arc::make_mut(&mut self.redeliveries).revision = revision;
        }
        let topics = queue.sources.iter().map(|source| source.topic.as_str()).collect();
        let recipient = Recipient { dlq_id: past.dlq_id, group: &queue.group, topics };
        let delivery_count = past.lineage.delivery_count(&recipient);
        let is_application = queue.format.name().is_some();
        // A broker's dead letter keeps no headers, so it can only show that a known redelivery failed.
        let needs_dead_letters = is_application || !rewinds.is_empty() || delivery_count > 0;
        self.update_rewinds(past.dlq_id, rewinds);
        if needs_dead_letters {
            let own = Source { id: past.dlq_id, name: &queue.dead_letter_topic, format: &queue.format, log };
            self.catch_up(queue, past, own).await?;
        }
        if is_application {
            self.read_other_queues(queue, past).await?;
        }
        self.update_deliveries(&past.lineage, &recipient, delivery_count).await
    }

    fn update_rewinds(&mut self, dlq_id: TopicId, rewinds: Vec<Rewind>) {
        let mut has_changed = false;
        for rewind in rewinds.iter().filter(|rewind| !self.redeliveries.has_rewind(rewind)) {
            has_changed = true;
            for (partition, read) in self.read.entry(dlq_id).or_default() {
                read.until = read.until.min(rewind.dead_letter_ends.get(partition).copied().unwrap_or(0));
            }
        }
        if has_changed {
            Arc::make_mut(&mut self.redeliveries).set_rewinds(rewinds);
        }
    }

    async fn update_deliveries(
        &mut self,
        lineage: &Lineage,
        recipient: &Recipient<'_>,
        count: u64,
    ) -> Result<(), ScanError> {
        let lowest = self.redeliveries.failed().iter().filter(|_| count > 0).map(|(_, offsets)| offsets.first());
        let current = (count, lowest.collect());
        if current == self.matched {
            return Ok(());
        }
        lineage.load_deliveries(recipient, self.redeliveries.failed()).await?;
        let deliveries = lineage.deliveries(recipient);
        let messages: u64 = deliveries.iter().map(|delivery| delivery.sent.target_offsets.len()).sum();
        if count != self.matched.0 || messages != self.redeliveries.delivery_count() {
            Arc::make_mut(&mut self.redeliveries).set_deliveries(deliveries);
        }
        self.matched = current;
        Ok(())
    }

    /// A script's copy may fail into another queue of the group, where it then stands for the message. Only the queues of one
    /// namespace are trusted with that.
    async fn read_other_queues(&mut self, queue: &Queue, past: &Past) -> Result<(), ScanError> {
        let mut others = queue.services().directory.find(&queue.cluster_id, &queue.group, &BTreeSet::new());
        others.retain(|other| other.namespace == queue.connector.namespace && other.topic != queue.dead_letter_topic);
        let topics = look_up(&queue.admin, &others.iter().map(|other| other.topic.clone()).collect()).await?;
        let mut current = BTreeSet::from([past.dlq_id]);
        for other in &others {
            let Some(topic) = topics.get(&other.topic).filter(|topic| topic.is_readable()) else { continue };
            let Some(id) = topic.found().map(|found| found.id) else { continue };
            current.insert(id);
            let log = readable(topic.log_ranges.clone(), other.format.isolation());
            self.catch_up(queue, past, Source { id, name: &other.topic, format: &other.format, log: &log }).await?;
        }
        for gone in Vec::from_iter(self.read.keys().copied().filter(|id| !current.contains(id))) {
            self.read.remove(&gone);
            Arc::make_mut(&mut self.redeliveries).forget_deleted(gone, |_| true);
        }
        Ok(())
    }

    async fn catch_up(&mut self, queue: &Queue, past: &Past, source: Source<'_>) -> Result<(), ScanError> {
        let spans = self.unread(&source);
        let scope = Scope { dead_letter_topic: source.name, format: source.format, ..Scope::new(queue) };
        let mut stream = DeadLetterStream::new(&scope, spans.clone(), Order::ByPartition);
        // The open count reports the records that are not dead letters.
        let own = |record, parsed: Result<DeadLetter, _>| {
            Some((parsed.ok().filter(|parsed| parsed.group == queue.group)?, record))
        };
        while let Some(batch) = stream.next_batch(own).await? {
            for (dead_letter, record) in batch {
                if source.id == past.dlq_id {
                    let is_replayed = past.lineage.may_have_written(dead_letter.source.record());
                    Arc::make_mut(&mut self.redeliveries).add_failure(&dead_letter, is_replayed);
                }
                if source.format.has_repeated_headers(&record) {
                    self.add_copy(&past.lineage, &source, &dead_letter, &record).await?;
                }
                self.mark_read(source.id, record.partition, record.offset + 1);
            }
        }
        spans.iter().for_each(|span| self.mark_read(source.id, span.partition, span.until));
        Ok(())
    }

    /// A copy of a replayed record is a copy of its origin too.
    async fn add_copy(
        &mut self,
        lineage: &Lineage,
        source: &Source<'_>,
        dead_letter: &DeadLetter,
        record: &Record,
    ) -> Result<(), ScanError> {
        let mut earlier = source.format.named_failures(record);
        if let Some(first) = earlier.last().filter(|first| *first != dead_letter.source.record()).cloned() {
            lineage.load(&[Position::new(&first, TopicId::nil())]).await?;
            let links = lineage.links_of_any_id(&first).filter(|link| link.replay.group == dead_letter.group);
            // After a migration, a replayed record can land on a position that older headers name.
            let is_older = |link: &Link| {
                let end = link.replay.dlq_ends.get(&dead_letter.partition).filter(|_| link.replay.dlq_id == source.id);
                end.is_none_or(|end| *end <= dead_letter.offset)
            };
            earlier
                .extend(links.filter(is_older).filter_map(|link| link.origin().map(|origin| Origin::from(origin).at)));
        }
        Arc::make_mut(&mut self.redeliveries).add_resent(source.id, dead_letter, fingerprint(record), earlier);
        Ok(())
    }

    /// Also forgets what Kafka has deleted.
    fn unread(&mut self, source: &Source<'_>) -> Vec<Span> {
        let mut spans = Vec::new();
        for (&partition, range) in source.log {
            let unread = Span { partition, from: range.start, until: range.start };
            let read = self.read.entry(source.id).or_default().entry(partition).or_insert(unread);
            if read.from < range.start {
                self.deleted += range.start - read.from;
                read.from = range.start;
                let is_deleted = |(other, offset)| other == partition && offset < range.start;
                Arc::make_mut(&mut self.redeliveries).forget_deleted(source.id, is_deleted);
            }
            let from = read.until.max(read.from);
            spans.extend((from < range.end).then_some(Span { partition, from, until: range.end }));
        }
        spans
    }

    fn mark_read(&mut self, id: TopicId, partition: i32, until: i64) {
        self.read.entry(id).or_default().entry(partition).and_modify(|read| read.until = until);
    }
}
