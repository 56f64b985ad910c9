//! Counts a queue's open messages. The status, the metrics, previews and queries all take their
//! number from here.
//!
//! The dead-letter topic is counted in chunks, and the unclosed dead letters of a chunk are read
//! again only if something has happened to one of them. A count after the first therefore costs
//! little more than the new dead letters and ledger entries.
//!
//! A *chunk* is a range of offsets in one partition. Say that the topic has a million dead letters,
//! and a replay closes `0@12`. Only the chunk that holds `0@12` is read again.

mod attempts;
mod changes;
mod chunk;
mod closed;
mod closed_index;
mod counter;
mod deadline;
mod expired;
mod reading;
mod uncounted;

pub use self::attempts::{
    Attempts, Failure, Holds, Split, WaitingMessage, parse_offsets, ranges_within,
};
pub use self::changes::COMPACTION_CHECK_INTERVAL;
use self::closed_index::ClosedIndex;
use self::counter::Counter;
pub use self::deadline::{Deadline, UNLIMITED_RETENTION};
pub use self::expired::{Deletions, Expired, LastCount, REPORTED_FOR, open_offsets, open_ranges};
pub use self::uncounted::{OtherOwners, held_back};
use crate::api::AutoReplaySelection;
use crate::cache::IdleCache;
use crate::error::ScanError;
use crate::format::Format;
use crate::kafka::TopicId;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::task;
use crate::ledger::{Ledger, LowestRecords, PositionSet};
use crate::message::identity::MessageSet;
use crate::originals::OriginalCache;
use crate::past::Past;
use crate::past::closed::ClosedDeadLetters;
use crate::past::tracker::RedeliveryTracker;
use crate::queue::Queue;
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// The open messages of one queue at one time.
#[derive(Debug, Default)]
pub struct OpenMessages {
    /// All open messages, including the unconfirmed and the lost ones.
    pub count: u64,
    /// The open messages that are neither unconfirmed nor lost.
    pub pending: u64,
    pub unconfirmed: u64,
    pub lost: u64,
    /// The messages that were sent and have no verdict yet. They are not open.
    pub unsettled: u64,
    /// The records that an open transaction hides.
    pub held_back: u64,
    pub is_held_back_for_long: bool,
    /// Whether an open transaction may hide ledger entries.
    pub is_provisional: bool,
    pub other_owners: OtherOwners,
    pub dlq_id: TopicId,
    /// By dead-letter partition.
    pub log_starts: BTreeMap<i32, i64>,
    pub messages: MessageSet,
    /// The dead letters of the open messages. A message may have several.
    pub dead_letters: PartitionSets,
    pub unconfirmed_dead_letters: PartitionSets,
    /// The source records that have a dead letter, open or not. Topic IDs are nil, and stand for
    /// the current topic.
    pub failed: PositionSet,
    /// The lowest sources and origins of the dead letters that no replay has closed itself.
    pub lowest_records: LowestRecords,
    /// When the oldest open message first failed.
    pub oldest_failure: Option<Millis>,
    pub deadline: Option<Deadline>,
    /// A topic whose `retention.bytes` may delete an open message before the deadline.
    pub size_limited_topic: Option<String>,
    /// The source topics that open messages depend on, because their dead letters embed no payload.
    pub needed_sources: BTreeSet<String>,
    pub attempts: Attempts,
    /// The position of a record that does not have the format, and the cause.
    pub first_unreadable: Option<String>,
}

/// Identifies the count of one queue. A new format, or a change in what automatic replay needs,
/// starts a new count.
#[derive(Clone, PartialEq, Eq, Hash)]
struct CounterKey {
    /// Queues in different namespaces never share a count, because their credentials differ.
    namespace: String,
    cluster_id: String,
    dead_letter_topic: String,
    group: String,
    format: Format,
    auto_replay_selection: Option<AutoReplaySelection>,
}

impl CounterKey {
    fn new(queue: &Queue) -> Self {
        Self {
            namespace: queue.connector.namespace.clone(),
            cluster_id: queue.cluster_id.clone(),
            dead_letter_topic: queue.dead_letter_topic.clone(),
            group: queue.group.clone(),
            format: queue.format.clone(),
            auto_replay_selection: queue.auto_replay_selection(),
        }
    }
}

/// Identifies what is cached about a group's dead letters in one topic.
#[derive(Clone, PartialEq, Eq, Hash)]
struct TopicKey {
    namespace: String,
    dlq_id: TopicId,
    group: String,
    format: Format,
}

impl TopicKey {
    fn new(queue: &Queue, dlq_id: TopicId) -> Self {
        Self {
            namespace: queue.connector.namespace.clone(),
            dlq_id,
            group: queue.group.clone(),
            format: queue.format.declared(),
        }
    }
}

#[derive(Default)]
struct CounterSlot {
    counter: Mutex<Counter>,
    /// The index of closed dead letters has its own lock, so that a scan never waits for a count.
    closed: parking_lot::Mutex<Arc<ClosedIndex>>,
}

/// Identifies what is kept in memory for counting one queue.
#[derive(Clone, PartialEq, Eq)]
pub struct BacklogKey(CounterKey);

/// Clones share the counts.
#[derive(Clone)]
pub struct Backlogs {
    ledger_topic: Arc<str>,
    counters: IdleCache<CounterKey, Arc<CounterSlot>>,
    trackers: IdleCache<TopicKey, Arc<RedeliveryTracker>>,
    originals: IdleCache<TopicKey, Arc<OriginalCache>>,
    counters_without_ledger: IdleCache<CounterKey, Arc<CounterSlot>>,
}

impl Backlogs {
    pub fn new(ledger_topic: &str) -> Self {
        Self {
            ledger_topic: ledger_topic.into(),
            counters: IdleCache::default(),
            trackers: IdleCache::default(),
            originals: IdleCache::default(),
            counters_without_ledger: IdleCache::default(),
        }
    }

    /// Counts what is open now. If the call is canceled, the next one continues from where it
    /// stopped.
    pub async fn count(&self, queue: &Queue) -> Result<Arc<OpenMessages>, ScanError> {
        loop {
            let open = self.count_provisionally(queue).await?;
            if !open.is_provisional {
                return Ok(open);
            }
            // The wait is outside the lock, so that it holds up no query.
            queue
                .read_ledger(
                    Ledger::find(&queue.admin, &self.ledger_topic)
                        .await?
                        .as_ref(),
                )
                .await?;
        }
    }

    /// Like [`Self::count`], but it does not wait for a transaction that stays open in the ledger.
    pub async fn count_provisionally(&self, queue: &Queue) -> Result<Arc<OpenMessages>, ScanError> {
        let slot = self
            .counters
            .get_or_insert_with(CounterKey::new(queue), Arc::default);
        let mut counter = slot.counter.lock().await;
        let open = Box::pin(counter.refresh(queue, Some(&self.ledger_topic), self)).await?;
        *slot.closed.lock() = counter.closed_index().into();
        Ok(open)
    }

    /// Returns the dead letters that a scan of open messages need not read. It makes no request.
    pub fn closed(&self, queue: &Queue, past: &Past) -> ClosedDeadLetters {
        let index = self
            .counters
            .get(&CounterKey::new(queue))
            .map(|slot| slot.closed.lock().clone());
        index.unwrap_or_default().as_of(past, &queue.group)
    }

    /// Counts as if nothing had been replayed or dismissed, for a Kafka user that may not read the
    /// ledger.
    pub async fn count_without_ledger(
        &self,
        queue: &Queue,
    ) -> Result<Arc<OpenMessages>, ScanError> {
        let slot = self
            .counters_without_ledger
            .get_or_insert_with(CounterKey::new(queue), Arc::default);
        let mut counter = slot.counter.lock().await;
        counter.refresh(queue, None, self).await
    }

    pub fn tracker(&self, queue: &Queue, dlq_id: TopicId) -> Arc<RedeliveryTracker> {
        self.trackers
            .get_or_insert_with(TopicKey::new(queue, dlq_id), Arc::default)
    }

    pub fn originals(&self, queue: &Queue, dlq_id: TopicId) -> Arc<OriginalCache> {
        self.originals
            .get_or_insert_with(TopicKey::new(queue, dlq_id), Arc::default)
    }

    /// Keeps what has been counted in memory, so that the next count does not start over.
    pub fn keep_alive(&self, queue: &Queue, dlq_id: TopicId) -> BacklogKey {
        let key = CounterKey::new(queue);
        self.tracker(queue, dlq_id);
        self.counters.get(&key);
        BacklogKey(key)
    }

    /// Frees the count of a queue that was deleted or has changed.
    pub fn forget(&self, BacklogKey(key): &BacklogKey) {
        self.counters.remove(key);
        self.counters_without_ledger.remove(key);
    }

    /// Drops all that is kept by offset, after the dead-letter topic was truncated.
    pub async fn forget_dead_letters(&self, queue: &Queue, dlq_id: TopicId) {
        self.tracker(queue, dlq_id).forget_dead_letters().await;
        self.originals.remove(&TopicKey::new(queue, dlq_id));
        self.forget(&BacklogKey(CounterKey::new(queue)));
    }

    /// Counts for a caller that can do without the number. After `timeout` it returns `None`, and
    /// counting goes on in the background.
    pub async fn count_within(
        &self,
        queue: &Queue,
        timeout: Duration,
    ) -> Option<Arc<OpenMessages>> {
        /// Ends background counts that queue up behind an unreachable broker.
        const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(30);
        let backlogs = self.clone();
        let queue = queue.clone();
        let count = async move {
            let counted =
                tokio::time::timeout(timeout.max(BACKGROUND_TIMEOUT), backlogs.count(&queue))
                    .await
                    .ok()?;
            counted
                .inspect_err(
                    |error| tracing::warn!(%error, queue.group, "cannot count the open messages"),
                )
                .ok()
        };
        let mut count = task::spawn(count);
        let counted = tokio::time::timeout(timeout, &mut count).await;
        count.detach();
        counted.ok()?
    }
}
