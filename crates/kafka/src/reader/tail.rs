//! A cache of one partition's newest record batches. It performs no I/O.
//!
//! Within one leader epoch, only deletion and compaction change a log below its high watermark. The
//! caller asks the leader about the epoch and the log start before each use.

use super::batch::Batch;
use bytes::{Buf, Bytes, BytesMut};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::{Duration, Instant};

/// Batches further from the end are not cached, so that a scan of a long log leaves room.
const NEWEST_OFFSETS: i64 = 1000;
const MAX_AGE: Duration = Duration::from_secs(270);
/// The memory that a cached batch takes in addition to its bytes.
const ENTRY_BYTES: usize = 200;
const LEADER_EPOCH_POSITION: usize = 12;

/// One permit for each byte that the process may still cache.
static PROCESS_ROOM: Semaphore = Semaphore::const_new(16 << 20);

pub(super) struct Tail {
    /// By base offset.
    batches: BTreeMap<i64, CachedBatch>,
    /// The end of the log in the latest response.
    end: i64,
    topic_room: Arc<Semaphore>,
}

struct CachedBatch {
    bytes: Bytes,
    last_offset: i64,
    leader_epoch: i32,
    fetched_at: Instant,
    _room: (OwnedSemaphorePermit, SemaphorePermit<'static>),
}

/// Consecutive cached batches, which the leader has yet to confirm.
pub(super) struct CacheHit {
    pub log: Bytes,
    /// The offset after the last batch.
    pub until: i64,
    /// The epoch in which all of the batches were written.
    pub leader_epoch: i32,
    /// The last known end of the log, where a fetch returns nothing that was read before.
    pub end: i64,
}

impl Tail {
    pub(super) fn new(topic_room: Arc<Semaphore>) -> Self {
        Self {
            batches: BTreeMap::new(),
            end: 0,
            topic_room,
        }
    }

    /// Returns the batches from `offset` on. As with a broker, the first may exceed `max_bytes`.
    pub(super) fn get(&self, offset: i64, max_bytes: usize) -> Option<CacheHit> {
        let (_, first) = self.batches.range(..=offset).next_back()?;
        if first.last_offset < offset {
            return None;
        }

        let mut log = BytesMut::from(&first.bytes[..]);
        let mut until = first.last_offset + 1;
        while let Some(next) = self.batches.get(&until)
            && next.leader_epoch == first.leader_epoch
            && log.len() + next.bytes.len() <= max_bytes
        {
            log.extend_from_slice(&next.bytes);
            until = next.last_offset + 1;
        }
        Some(CacheHit {
            log: log.freeze(),
            until,
            leader_epoch: first.leader_epoch,
            end: self.end,
        })
    }

    /// Adds the batches of a response while there is room. Those of transactions are left out,
    /// because only the broker knows which were aborted.
    pub(super) fn add(&mut self, log: &Bytes, end: i64) {
        self.end = end;
        let mut rest = log.clone();
        // An invalid batch is not cached, and the reader that needs it reports it.
        while let Ok(Some(batch)) = Batch::split_first(&mut rest) {
            let until = log.len() - rest.len();
            let bytes = &log[until - batch.size()..until];
            if (end.saturating_sub(NEWEST_OFFSETS)..end).contains(&batch.last_offset)
                && !batch.is_transactional()
                && let Some(cached) = self.copy(&batch, bytes)
            {
                self.batches.insert(batch.base_offset, cached);
            }
        }
    }

    /// Copies the bytes, because a slice would keep the whole response in memory.
    fn copy(&self, batch: &Batch, bytes: &[u8]) -> Option<CachedBatch> {
        let size = u32::try_from(bytes.len() + ENTRY_BYTES).ok()?;
        let room = (
            self.topic_room.clone().try_acquire_many_owned(size).ok()?,
            PROCESS_ROOM.try_acquire_many(size).ok()?,
        );
        let leader_epoch = (&bytes[LEADER_EPOCH_POSITION..]).get_i32();
        if leader_epoch < 0 || !batch.is_intact() {
            return None;
        }
        Some(CachedBatch {
            bytes: Bytes::copy_from_slice(bytes),
            last_offset: batch.last_offset,
            leader_epoch,
            fetched_at: Instant::now(),
            _room: room,
        })
    }

    /// Removes the batches of this leader epoch.
    pub(super) fn remove_epoch(&mut self, leader_epoch: i32) {
        self.batches
            .retain(|_, batch| batch.leader_epoch != leader_epoch);
    }

    pub(super) fn remove_expired(&mut self) {
        self.batches
            .retain(|_, batch| batch.fetched_at.elapsed() < MAX_AGE);
    }
}
