//! Gathers the evidence that a queue's messages reached its group again, and keeps it up to date.
//!
//! A dead letter's state can depend on later ones, so this reads the dead-letter topic ahead of any scan: once, and then only
//! what is new. Rewinds leave no trace in Kafka, so they are sampled and recorded in the ledger.

mod sample;

use super::past::Past;
use super::resolve::fingerprint;
use super::scope::ScanError;
use super::topics::LogRange;
use crate::evidence::need::Redeliveries;
use crate::evidence::need::rewinds::RewindDetector;
use crate::kafka::admin::AdminError;
use crate::kafka::admin::share_groups::ShareOffsets;
use crate::kafka::reader::{Order, Reader};
use crate::kafka::record::Record;
use crate::kafka::{Span, TopicId};
use crate::ledger::{LedgerEntry, LedgerError, Lineage, Recipient, Rewind, Rewinds};
use crate::queue::Queue;
use crate::time::{Millis, now};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Tracks one queue, for one incarnation of its dead-letter topic.
#[derive(Default)]
pub struct RedeliveryTracker {
    index: tokio::sync::Mutex<Index>,
    /// The result of the last complete read, for callers that cannot wait for the index.
    latest: Mutex<Arc<Redeliveries>>,
    /// The lock is held during a sample, because samples that overtake each other would look like a rewind.
    detector: tokio::sync::Mutex<RewindDetector>,
    /// The rewinds that this process has seen, and those of them that it has recorded.
    seen: Mutex<Rewinds>,
    recorded: Mutex<Rewinds>,
}

#[derive(Default)]
struct Index {
    redeliveries: Arc<Redeliveries>,
    delivery_count: u64,
    /// The range of each dead-letter partition that has been read.
    read: BTreeMap<i32, Span>,
}

impl RedeliveryTracker {
    /// Returns the evidence up to the end of `log`. If the call is canceled, the next one continues from where it stopped.
    pub async fn read(
        &self,
        queue: &Queue,
        past: &Past,
        log: &BTreeMap<i32, LogRange>,
    ) -> Result<Arc<Redeliveries>, ScanError> {
        let mut index = self.index.lock().await;
        let mut all = past.history.rewinds.get(&queue.group).cloned().unwrap_or_default();
        self.seen.lock().rewinds.iter().for_each(|rewind| all.add(rewind));
        let has_rewinds = !all.rewinds.is_empty();
        index.update_rewinds(all.rewinds);
        index.update_deliveries(queue, past);
        // A broker's dead letter keeps no headers, so it can only show that a known redelivery failed.
        if queue.format.name().is_some() || has_rewinds || index.delivery_count > 0 {
            index.catch_up(queue, &past.lineage, log).await?;
        }
        *self.latest.lock() = index.redeliveries.clone();
        Ok(index.redeliveries.clone())
    }

    pub fn latest(&self) -> Arc<Redeliveries> {
        self.latest.lock().clone()
    }

    /// Looks for a rewind since the last sample, and returns the offsets that the group has certainly passed. It writes nothing.
    pub async fn sample(&self, queue: &Queue) -> Result<ShareOffsets, AdminError> {
        let mut detector = self.detector.lock().await;
        let (sample, passed) = sample::read(queue, &self.latest()).await?;
        let commit_interval = queue.settlement.commits().map(|rule| Millis::from(rule.interval_seconds) * 1000);
        if let Some(rewind) = sample.and_then(|sample| detector.add(sample, commit_interval)) {
            tracing::info!(queue.group, offsets = ?rewind.offsets, "the group went back, and may receive failed messages again");
            self.seen.lock().add(&rewind);
            // A running replay must not wait for the next count to learn of it.
            Arc::make_mut(&mut self.latest.lock()).add_rewind(rewind);
        }
        Ok(passed)
    }

    /// Writes any new rewinds to the ledger. Until then, they apply only in this process.
    pub async fn record(&self, queue: &Queue, dlq_id: TopicId) -> Result<(), LedgerError> {
        let seen = self.seen.lock().clone();
        if seen == *self.recorded.lock() {
            return Ok(());
        }
        let Some(ledger) = queue.intact_ledger().await? else { return Ok(()) };
        let handle = queue.bind(ledger, dlq_id);
        let known = handle.history().await?.rewinds.get(&queue.group).cloned().unwrap_or_default();
        let mut entry = Rewinds { group: queue.group.clone(), at: now(), ..known };
        seen.rewinds.iter().for_each(|rewind| entry.add(rewind));
        handle.append(LedgerEntry::Rewinds(entry)).await?;
        *self.recorded.lock() = seen;
        Ok(())
    }
}

impl Index {
    fn update_rewinds(&mut self, rewinds: Vec<Rewind>) {
        let mut has_changed = false;
        for rewind in rewinds.iter().filter(|rewind| !self.redeliveries.has_rewind(rewind)) {
            has_changed = true;
            for (partition, read) in &mut self.read {
                read.until = read.until.min(rewind.dead_letter_ends.get(partition).copied().unwrap_or(0));
            }
        }
        if has_changed {
            Arc::make_mut(&mut self.redeliveries).set_rewinds(rewinds);
        }
    }

    fn update_deliveries(&mut self, queue: &Queue, past: &Past) {
        let topics = queue.sources.iter().map(|source| source.topic.as_str()).collect();
        let recipient = Recipient { dlq_id: past.dlq_id, group: &queue.group, topics };
        let count = past.lineage.delivery_count(&recipient);
        if count != self.delivery_count {
            self.delivery_count = count;
            Arc::make_mut(&mut self.redeliveries).set_deliveries(past.lineage.deliveries(&recipient));
        }
    }

    async fn catch_up(
        &mut self,
        queue: &Queue,
        lineage: &Lineage,
        log: &BTreeMap<i32, LogRange>,
    ) -> Result<(), ScanError> {
        let mut spans = Vec::new();
        for (&partition, range) in log {
            let read = self.read.entry(partition).or_insert(Span { partition, from: range.start, until: range.start });
            if read.from < range.start {
                read.from = range.start;
                Arc::make_mut(&mut self.redeliveries).forget_deleted(partition, range.start);
            }
            let from = read.until.max(read.from);
            if from < range.end {
                spans.push(Span { partition, from, until: range.end });
            }
        }
        let isolation = queue.format.isolation();
        let mut reader =
            Reader::open(&queue.settings, &queue.dead_letter_topic, spans.clone(), isolation, Order::ByPartition);
        while let Some(records) = reader.next_batch().await {
            let redeliveries = Arc::make_mut(&mut self.redeliveries);
            for record in records? {
                add_record(redeliveries, queue, lineage, &record);
                self.read.entry(record.partition).and_modify(|read| read.until = record.offset + 1);
            }
        }
        for span in spans {
            self.read.entry(span.partition).and_modify(|read| read.until = span.until);
        }
        Ok(())
    }
}

fn add_record(redeliveries: &mut Redeliveries, queue: &Queue, lineage: &Lineage, record: &Record) {
    // The open count reports the records that are not dead letters.
    let Some(dead_letter) = queue.format.parse(record).ok().filter(|parsed| parsed.group == queue.group) else {
        return;
    };
    let source = dead_letter.source.record();
    let is_replayed =
        lineage.offsets_of_any_id(&source.topic, source.partition).any(|offsets| offsets.contains(source.offset));
    redeliveries.add_failure(&dead_letter, is_replayed);
    if queue.format.has_repeated_headers(record) {
        let content = fingerprint(record);
        for earlier in queue.format.named_failures(record) {
            redeliveries.add_resent(&dead_letter, content, earlier);
        }
    }
}
