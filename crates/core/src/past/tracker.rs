//! Gathers the evidence that a queue's messages reached its group again, and keeps it up to date.
//!
//! A dead letter's state can depend on later ones, so this reads the dead-letter topic ahead of any scan: once, and then only
//! what is new. Rewinds leave no trace in Kafka, so they are sampled and recorded in the ledger.

mod index;
mod sample;

use self::index::Index;
use crate::error::ScanError;
use crate::kafka::LogRange;
use crate::kafka::TopicId;
use crate::kafka::admin::AdminError;
use crate::kafka::admin::share_groups::ShareOffsets;
use crate::ledger::{LedgerEntry, LedgerError, Rewinds};
use crate::message::redeliveries::Redeliveries;
use crate::past::Past;
use crate::past::rewind_detector::RewindDetector;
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
        Box::pin(index.update(queue, past, log, all.rewinds)).await?;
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
