//! Keeps a followed ledger's memory small: compresses what was added, and evicts by the log starts
//! of the dead-letter topics.

use crate::LedgerEntry;
use crate::contents::Contents;
use redrive_kafka::admin::{Admin, AdminError, OffsetSpec, TopicLookup};
use redrive_kafka::{Isolation, TopicId, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Each user checks the log starts this often, or after this many finished replays. A read that is
/// still going on waits for more of them.
const CHECK_INTERVAL: Duration = Duration::from_mins(10);
pub const REPLAYS_PER_CHECK: u64 = 100;
pub const REPLAYS_PER_CHECK_WHILE_READING: u64 = 10_000;
/// A topic that no user has seen for this many checks belongs to no queue of this process.
const MAX_UNSEEN_CHECKS: u32 = 3;
/// Limits the histories whose last block is not compressed.
const MAX_UNCOMPRESSED: usize = 256;
/// Loaded packs are evicted once they take this much memory, and otherwise after each
/// [`CHECK_INTERVAL`].
const MAX_LOADED_PACK_BYTES: usize = 32 << 20;
const PACK_CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct Retention {
    /// When any user last checked for topics that no user has a queue for.
    pub other_topics: CheckSchedule,
    packs_checked_at: Option<Instant>,
    packs_evicted_at: Option<Instant>,
    uncompressed: BTreeSet<TopicId>,
    finished_replays: u64,
    /// When any user last saw each dead-letter topic, or else when the first one failed to.
    seen: BTreeMap<TopicId, Moment>,
}

/// A point in time, and in the number of finished replays that have been read.
#[derive(Clone, Copy)]
struct Moment {
    at: Instant,
    finished_replays: u64,
}

/// What one user sees of a dead-letter topic.
pub enum DeadLetterLog {
    /// The log start of each partition that is available.
    Starts(BTreeMap<i32, i64>),
    /// The topic was deleted or recreated.
    Gone,
    /// The user has no queue for the topic, or may not describe it.
    Hidden,
}

/// When a check was last made.
#[derive(Default)]
pub struct CheckSchedule {
    last: Option<Moment>,
}

impl CheckSchedule {
    pub fn replays_since(&self, finished_replays: u64) -> u64 {
        // The count begins again at zero if the ledger is read again, which makes a check due.
        finished_replays.abs_diff(self.last.map_or(0, |last| last.finished_replays))
    }

    /// Returns whether a check is due, and if so, counts it as made.
    pub fn start_if_due(&mut self, finished_replays: u64, max_replays: u64) -> bool {
        let is_recent = self
            .last
            .is_some_and(|last| last.at.elapsed() < CHECK_INTERVAL);
        if is_recent && self.replays_since(finished_replays) < max_replays {
            return false;
        }
        self.last = Some(Moment {
            at: Instant::now(),
            finished_replays,
        });
        true
    }
}

impl Retention {
    pub fn finished_replays(&self) -> u64 {
        self.finished_replays
    }

    /// Notes an entry that is about to be added, and that may finish a replay.
    pub fn note(&mut self, dlq: TopicId, entry: &LedgerEntry, contents: &mut Arc<Contents>) {
        if matches!(entry, LedgerEntry::End(_) | LedgerEntry::Unconfirmed(_)) {
            if self.uncompressed.len() >= MAX_UNCOMPRESSED {
                self.compress(contents);
            }
            self.uncompressed.insert(dlq);
            self.finished_replays += 1;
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

    /// Evicts the loaded packs if that is due. A caller that has loaded one keeps it.
    pub fn evict_packs(&mut self, contents: &mut Arc<Contents>) {
        let now = Instant::now();
        if self
            .packs_checked_at
            .is_some_and(|at| now - at < PACK_CHECK_INTERVAL)
        {
            return;
        }
        self.packs_checked_at = Some(now);

        let histories = contents.histories.values();
        let loaded: usize = histories.map(|history| history.loaded_pack_bytes()).sum();
        let evicted_at = self.packs_evicted_at.get_or_insert(now);
        if loaded < MAX_LOADED_PACK_BYTES && now - *evicted_at < CHECK_INTERVAL {
            return;
        }
        *evicted_at = now;
        for history in Arc::make_mut(contents).histories.values_mut() {
            if history.loaded_pack_bytes() > 0 {
                Arc::make_mut(history).evict_packs();
            }
        }
    }

    /// Evicts by what one user has seen. A topic that is hidden from this user stays in memory for
    /// as long as another user sees it, who would otherwise have to read it again.
    pub fn evict(&mut self, contents: &mut Arc<Contents>, logs: BTreeMap<TopicId, DeadLetterLog>) {
        let now = Moment {
            at: Instant::now(),
            finished_replays: self.finished_replays,
        };
        for (dlq, log) in logs {
            let seen = self.seen.entry(dlq).or_insert(now);
            let log_starts = match &log {
                DeadLetterLog::Starts(starts) => {
                    *seen = now;
                    Some(starts)
                }
                DeadLetterLog::Hidden if !seen.is_long_before(now) => continue,
                DeadLetterLog::Hidden | DeadLetterLog::Gone => None,
            };

            let contents = Arc::make_mut(contents);
            if let Some(history) = contents.histories.get_mut(&dlq) {
                Arc::make_mut(history).evict(log_starts);
                contents.has_evicted |= history.has_evicted();
            }
        }
    }
}

impl Moment {
    /// Whether every user who follows the ledger has had several checks between the two moments.
    fn is_long_before(self, now: Self) -> bool {
        let max_replays = u64::from(MAX_UNSEEN_CHECKS) * REPLAYS_PER_CHECK_WHILE_READING;
        now.at - self.at >= MAX_UNSEEN_CHECKS * CHECK_INTERVAL
            || now.finished_replays - self.finished_replays >= max_replays
    }
}

/// Returns the names of the wanted dead-letter topics whose histories have something to evict.
pub fn evictable_topics(
    contents: &Contents,
    is_wanted: impl Fn(&TopicId) -> bool,
) -> BTreeMap<TopicId, String> {
    let mut names = BTreeMap::new();
    for (dlq, history) in &contents.histories {
        if is_wanted(dlq) && !history.topic.is_empty() && history.has_evictable() {
            names.insert(*dlq, history.topic.clone());
        }
    }
    names
}

/// Returns what the admin's user sees of each topic. A partition that is unavailable has no log
/// start, so nothing of it is past retention.
pub async fn look_up(
    admin: &Admin,
    names: &BTreeMap<TopicId, String>,
) -> Result<BTreeMap<TopicId, DeadLetterLog>, AdminError> {
    if names.is_empty() {
        return Ok(BTreeMap::new());
    }
    let lookups = admin.topics(&names.values().cloned().collect()).await?;

    let mut visible = BTreeSet::new();
    let mut partitions = BTreeSet::new();
    for topic in lookups.values().filter_map(|lookup| lookup.found()) {
        visible.insert(topic.name.clone());
        for partition in &topic.partitions {
            partitions.insert(TopicPartition::new(&topic.name, partition.id));
        }
    }
    let offsets = admin
        .offsets(
            &partitions,
            OffsetSpec::Earliest,
            Isolation::ReadUncommitted,
        )
        .await?;
    let mut starts = BTreeMap::<String, BTreeMap<i32, i64>>::new();
    for (at, start) in offsets {
        if let Ok(start) = start {
            starts
                .entry(at.topic)
                .or_default()
                .insert(at.partition, start);
        }
    }

    // The IDs come last, because the offsets of a topic that has been recreated say nothing about
    // its predecessor.
    let ids = admin.topic_ids(&visible).await?;
    let log = |dlq, name| {
        if matches!(lookups.get(name), Some(TopicLookup::NotAuthorized)) {
            DeadLetterLog::Hidden
        } else if ids.get(name) == Some(dlq) {
            DeadLetterLog::Starts(starts.get(name).cloned().unwrap_or_default())
        } else {
            DeadLetterLog::Gone
        }
    };
    Ok(names
        .iter()
        .map(|(dlq, name)| (*dlq, log(dlq, name)))
        .collect())
}
