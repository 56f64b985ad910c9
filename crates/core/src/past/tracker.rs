//! Gathers the evidence that a queue's messages reached its group again, and keeps it up to date.
//!
//! A dead letter's state can depend on later ones, so this reads the dead-letter topic ahead of any
//! scan: once, and then only what is new. What Kafka would forget applies at once in this process,
//! and waits here until it is in the ledger.

mod index;
mod sample;

use self::index::Index;
use super::Recorded;
use super::rewind_detector::RewindDetector;
use super::traffic::TrafficMeter;
use crate::error::ScanError;
use crate::kafka::admin::AdminError;
use crate::kafka::admin::share_groups::ShareOffsets;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::kafka::{LogRange, TopicId};
use crate::ledger::{Copied, Evidence, LedgerError, PositionSet, Rewind, RewindSet};
use crate::message::redeliveries::Redeliveries;
use crate::pace::budget::RetryBudget;
use crate::pace::fit::RecentFit;
use crate::queue::Queue;
use crate::time::{Millis, now};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Tracks one queue, for one incarnation of its dead-letter topic.
#[derive(Default)]
pub struct RedeliveryTracker {
    index: tokio::sync::Mutex<Index>,
    /// The lock is held during a sample, because samples that overtake each other would look like a
    /// rewind.
    detector: tokio::sync::Mutex<RewindDetector>,
    state: Mutex<TrackerState>,
    /// Measures the group's traffic from the samples that are taken for the detector.
    pub traffic: TrafficMeter,
    /// Carries the rate of automatic replay from run to run. A restart begins at a low rate again.
    pub budget: Mutex<RetryBudget>,
    pub recent_fit: Mutex<RecentFit>,
}

#[derive(Default)]
struct TrackerState {
    /// The result of the last complete read and the rewinds since, for callers that cannot wait for
    /// the index.
    latest: Arc<Redeliveries>,
    /// Evidence that is not in the index yet.
    unindexed: NewEvidence,
    /// Evidence that is not in the ledger yet.
    unrecorded: NewEvidence,
    sources: BTreeSet<String>,
    /// The other topics that are named like dead-letter topics of the group.
    found_by_name: BTreeSet<String>,
    reported_unread: BTreeSet<String>,
    /// The dead letters for which a replay may have sent another record, until that is checked.
    doubtful_sends: PartitionSets,
}

/// Evidence that this process has found.
#[derive(Clone, Default, PartialEq)]
struct NewEvidence {
    rewinds: RewindSet,
    copied: Copied,
}

impl RedeliveryTracker {
    /// Returns the evidence up to the end of `log`. If the call is canceled, the next one continues
    /// from where it stopped.
    pub async fn read(
        &self,
        queue: &Queue,
        recorded: &Recorded,
        log: &BTreeMap<i32, LogRange>,
    ) -> Result<Arc<Redeliveries>, ScanError> {
        let mut index = self.index.lock().await;
        let found = std::mem::take(&mut self.state.lock().unindexed);
        index.add_evidence(recorded.dlq_id, &found.rewinds, &found.copied);
        let found_by_name = self.state.lock().found_by_name.clone();
        Box::pin(index.update(queue, &self.sources(queue), &found_by_name, recorded, log)).await?;

        let mut state = self.state.lock();
        state.latest = index.redeliveries.clone();
        for rewind in state.unindexed.rewinds.missing_from(state.latest.rewinds()) {
            Arc::make_mut(&mut state.latest).add_rewind(&rewind);
        }
        Ok(state.latest.clone())
    }

    /// Has the next read start over, because other dead letters have taken some offsets.
    pub async fn forget_dead_letters(&self) {
        let mut index = self.index.lock().await;
        *index = Index::default();
        let mut state = self.state.lock();
        state.unindexed = state.unrecorded.clone();
        state.doubtful_sends = PartitionSets::new();
    }

    pub fn latest(&self) -> Arc<Redeliveries> {
        self.state.lock().latest.clone()
    }

    /// Tracks these topics too. A queue's status lists a new source only later, and has room for
    /// only so many.
    pub fn set_sources(&self, topics: BTreeSet<String>) {
        self.state.lock().sources = topics;
    }

    /// Adds the sources that no reconcile has seen yet. Another queue's replay to one of them would
    /// go unnoticed.
    pub async fn ensure_sources(&self, queue: &Queue) -> Result<(), AdminError> {
        if queue.declared_sources.is_empty() {
            let offsets = queue.settlement.offsets(&queue.admin, &queue.group).await?;
            let topics = offsets.into_keys().map(|at| at.topic);
            self.state
                .lock()
                .sources
                .extend(topics.filter(|topic| *topic != queue.dead_letter_topic));
        }
        Ok(())
    }

    /// Looks for other topics into which a script's copy may have failed, among those that existed
    /// `max_age` ago.
    pub async fn find_other_topics(
        &self,
        queue: &Queue,
        max_age: Duration,
    ) -> Result<(), AdminError> {
        if queue.format.can_name_earlier_failures() {
            let mut subjects = self.sources(queue);
            subjects.insert(queue.group.clone());
            let names = queue.listing(max_age).await?.resembling(&subjects);
            self.state.lock().found_by_name = names;
        }
        Ok(())
    }

    /// Returns the topics that have become unread since the last call.
    pub fn take_newly_unread(&self) -> Vec<String> {
        let state = &mut *self.state.lock();
        let unread = &state.latest.unread_topics;
        let new = unread.difference(&state.reported_unread).cloned().collect();
        state.reported_unread.clone_from(unread);
        new
    }

    fn sources(&self, queue: &Queue) -> BTreeSet<String> {
        queue
            .sources
            .iter()
            .map(|source| &source.topic)
            .chain(&self.state.lock().sources)
            .cloned()
            .collect()
    }

    /// Whether a sample has been taken since these dead letters were written. Only then does every
    /// rewind cover them.
    pub async fn has_sampled(&self, dead_letters: &PartitionSets) -> bool {
        self.detector.lock().await.has_seen(dead_letters)
    }

    /// Looks for a rewind since the last sample, and returns the offsets that the group has
    /// certainly passed. It writes nothing.
    pub async fn sample(&self, queue: &Queue) -> Result<ShareOffsets, AdminError> {
        let mut detector = self.detector.lock().await;
        let (sample, passed) = sample::read(queue, self.sources(queue), &self.latest()).await?;
        if let Some(sample) = &sample
            && let Err(error) = self.traffic.add_sample(queue, &passed, sample).await
        {
            tracing::warn!(queue.group, %error, "cannot measure the traffic in the group's retry topics");
        }

        let commit_interval = queue
            .settlement
            .commits()
            .filter(|rule| !rule.is_share_group)
            .map(|rule| Millis::from(rule.interval_seconds) * 1000);
        let topic_names = sample
            .as_ref()
            .map(|sample| sample.topic_names.clone())
            .unwrap_or_default();
        if let Some(rewind) = sample.and_then(|sample| detector.add(sample, commit_interval)) {
            log_rewind(&queue.group, &rewind, &topic_names, &self.latest());
            let mut state = self.state.lock();
            state.unindexed.rewinds.add(&rewind);
            state.unrecorded.rewinds.add(&rewind);
            // A running replay must not wait for the next count to learn of it.
            Arc::make_mut(&mut state.latest).add_rewind(&rewind);
        }
        Ok(passed)
    }

    pub fn add_copied(&self, mut copied: Copied) {
        let mut state = self.state.lock();
        copied.subtract(&state.latest.copied);
        state.unindexed.copied.add(&copied);
        state.unrecorded.copied.add(&copied);
    }

    pub fn add_doubtful_sends(&self, partition: i32, offsets: &OffsetSet) {
        if !offsets.is_empty() {
            let mut state = self.state.lock();
            state
                .doubtful_sends
                .partition_mut(partition)
                .union_with(offsets);
        }
    }

    pub fn doubtful_sends(&self) -> PartitionSets {
        self.state.lock().doubtful_sends.clone()
    }

    pub fn remove_doubtful_sends(&self, checked: &PartitionSets) {
        self.state.lock().doubtful_sends.subtract(checked);
    }

    /// Takes the `failed` records from a count of the whole `log`, which saves a read when the
    /// first redelivery turns up.
    pub fn add_counted(
        &self,
        dlq_id: TopicId,
        log: &BTreeMap<i32, LogRange>,
        failed: &PositionSet,
    ) {
        if let Ok(mut index) = self.index.try_lock() {
            index.add_counted(dlq_id, log, failed);
        }
    }

    /// Writes the new evidence to the ledger. Writing some of it twice does no harm.
    pub async fn record(&self, queue: &Queue, dlq_id: TopicId) -> Result<(), LedgerError> {
        let found = self.state.lock().unrecorded.clone();
        if found == NewEvidence::default() {
            return Ok(());
        }
        let Some(ledger) = queue.intact_ledger().await? else {
            return Ok(());
        };

        let handle = queue.bind(ledger, dlq_id);
        for rewind in found.rewinds.missing_from(&RewindSet::default()) {
            let evidence = Evidence::of_rewind(&queue.group, rewind, now());
            handle.append(evidence).await?;
        }
        if !found.copied.is_empty() {
            let evidence = Evidence::of_copies(&queue.group, found.copied.clone(), now());
            handle.append(evidence).await?;
        }

        let mut state = self.state.lock();
        if state.unrecorded == found {
            state.unrecorded = NewEvidence::default();
        }
        Ok(())
    }
}

/// Logs a line for each topic, leaving out the partitions in which a `known` rewind covers the same
/// dead letters.
fn log_rewind(
    group: &str,
    rewind: &Rewind,
    topic_names: &BTreeMap<TopicId, String>,
    known: &Redeliveries,
) {
    let mut found = RewindSet::default();
    found.add(rewind);

    let new_rewinds = found.missing_from(known.rewinds());
    for (id, offsets) in new_rewinds.into_iter().flat_map(|new| new.offsets) {
        let topic = topic_names.get(&id).map_or("", String::as_str);
        let failed_records: u64 = offsets
            .iter()
            .map(|(partition, first)| known.count_failures(topic, *partition, *first))
            .sum();
        tracing::info!(
            group,
            topic,
            failed_records,
            ?offsets,
            "the group went back, and may receive failed messages again"
        );
    }
}
