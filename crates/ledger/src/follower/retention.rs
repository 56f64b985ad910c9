//! Keeps a follower's memory small: compresses what was added, and evicts by the log starts of the
//! dead-letter topics.

use crate::LedgerEntry;
use crate::contents::Contents;
use redrive_kafka::admin::{Admin, AdminError, OffsetSpec};
use redrive_kafka::{Isolation, TopicId, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Log starts are checked this often, or after this many finished replays. A read that is still
/// going on waits for more of them.
const CHECK_INTERVAL: Duration = Duration::from_secs(600);
const REPLAYS_PER_CHECK: usize = 100;
const REPLAYS_PER_CHECK_WHILE_READING: usize = 10_000;
/// Limits the histories whose last block is not compressed.
const MAX_UNCOMPRESSED: usize = 256;

#[derive(Default)]
pub struct Retention {
    uncompressed: BTreeSet<TopicId>,
    checked_at: Option<Instant>,
    new_replays: usize,
}

/// The log start of each partition, or `None` if the topic is gone or hidden.
type LogStarts = Option<BTreeMap<i32, i64>>;

impl Retention {
    /// Notes an entry that is about to be added, and that may finish a replay.
    pub fn note(&mut self, dlq: TopicId, entry: &LedgerEntry, contents: &mut Arc<Contents>) {
        if matches!(entry, LedgerEntry::End(_) | LedgerEntry::Unconfirmed(_)) {
            if self.uncompressed.len() >= MAX_UNCOMPRESSED {
                self.compress(contents);
            }
            self.uncompressed.insert(dlq);
            self.new_replays += 1;
        }
    }

    pub fn compress(&mut self, contents: &mut Arc<Contents>) {
        for dlq in std::mem::take(&mut self.uncompressed) {
            if let Some(history) = Arc::make_mut(contents).histories.get_mut(&dlq) {
                Arc::make_mut(&mut Arc::make_mut(history).finished)
                    .archive
                    .compress();
            }
        }
    }

    pub async fn evict_while_reading(&mut self, contents: &mut Arc<Contents>, admin: &Admin) {
        if self.new_replays >= REPLAYS_PER_CHECK_WHILE_READING {
            self.evict_if_due(contents, admin).await;
        }
    }

    pub async fn evict_if_due(&mut self, contents: &mut Arc<Contents>, admin: &Admin) {
        if self.new_replays < REPLAYS_PER_CHECK
            && self
                .checked_at
                .is_some_and(|at| at.elapsed() < CHECK_INTERVAL)
        {
            return;
        }
        self.checked_at = Some(Instant::now());
        self.new_replays = 0;
        let mut names = BTreeMap::new();
        for (dlq, history) in &contents.histories {
            if !history.topic.is_empty() && history.evictable().next().is_some() {
                names.insert(*dlq, history.topic.clone());
            }
        }
        if names.is_empty() {
            return;
        }
        match Box::pin(log_starts(admin, &names)).await {
            Ok(log_starts) => evict(Arc::make_mut(contents), log_starts),
            Err(error) => {
                tracing::warn!(%error, "cannot check which replays are past retention, so they stay in memory")
            }
        }
    }
}

fn evict(contents: &mut Contents, log_starts: BTreeMap<TopicId, LogStarts>) {
    for (dlq, starts) in log_starts {
        if let Some(history) = contents.histories.get_mut(&dlq) {
            Arc::make_mut(history).evict(starts.as_ref());
            contents.has_evicted |= history.has_evicted();
        }
    }
}

/// A partition that is unavailable has no log start, so nothing of it expires.
async fn log_starts(
    admin: &Admin,
    names: &BTreeMap<TopicId, String>,
) -> Result<BTreeMap<TopicId, LogStarts>, AdminError> {
    let all_names = names.values().cloned().collect();
    let mut partitions = BTreeSet::new();
    for topic in admin
        .topics(&all_names)
        .await?
        .values()
        .filter_map(|lookup| lookup.found())
    {
        partitions.extend(
            topic
                .partitions
                .iter()
                .map(|partition| TopicPartition::new(&topic.name, partition.id)),
        );
    }
    let mut by_name = BTreeMap::<String, BTreeMap<i32, i64>>::new();
    for (at, start) in admin
        .offsets(
            &partitions,
            OffsetSpec::Earliest,
            Isolation::ReadUncommitted,
        )
        .await?
    {
        by_name
            .entry(at.topic)
            .or_default()
            .extend(start.map(|start| (at.partition, start)));
    }
    // The IDs come last, because the offsets of a topic that has been recreated say nothing about
    // its predecessor.
    let ids = admin.topic_ids(&all_names).await?;
    let starts = |dlq, name| {
        (ids.get(name) == Some(dlq)).then(|| by_name.get(name).cloned().unwrap_or_default())
    };
    Ok(names
        .iter()
        .map(|(dlq, name)| (*dlq, starts(dlq, name)))
        .collect())
}
