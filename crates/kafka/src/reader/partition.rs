//! Reads one partition chunk by chunk, with retries and an idle timeout.

use super::ReadError;
use super::aborted::AbortedTransactions;
use super::batch::Batch;
use super::batch_error::BatchError;
use super::cursor::{Cursor, OffsetRanges};
use super::log_client::{FetchError, FetchLimits, LogClient, LogData};
use crate::Coordinates;
use crate::offset_set::PartitionSets;
use crate::record::Record;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// The delay between fetch attempts. The usual cause is a leader election, which has to be polled.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Before Kafka 3.8, a fetch's wait is also the timeout of a read from tiered storage. A broker
/// that has the records responds as soon as it has read them.
const REMOTE_READ_WAIT: Duration = Duration::from_secs(5);
/// How long a new topic's metadata may take to reach all brokers.
const METADATA_PROPAGATION_TIMEOUT: Duration = Duration::from_secs(3);
/// Gaps up to this size are read through, because skipping one costs another request.
const MAX_GAP_BYTES: i64 = 128 << 10;
/// A read of few ranges can afford a request for each, so the gaps that it reads through are
/// smaller.
const GAP_BYTES_PER_RANGE: i64 = 1 << 10;
/// A broker returns the first batch whole, whatever the limit, so a fetch of one record can be
/// small.
const MIN_FETCH_BYTES: usize = 1 << 10;
/// With batches above this size, a fetch asks for a whole number of them.
const LARGE_BATCH_BYTES: usize = 16 << 10;
/// The assumed record size until a record has been seen.
const INITIAL_BYTES_PER_OFFSET: i64 = 1000;
/// The idle timeout while throttled. A record batch that is larger than about ten seconds' worth of
/// the quota never arrives.
const THROTTLED_IDLE_TIMEOUT: Duration = Duration::from_mins(2);

/// How to treat requested offsets that are outside the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OutOfRangePolicy {
    /// Wait for future offsets, and fail on deleted ones.
    Strict,
    /// Treat them as having no record.
    Skip,
}

#[derive(Clone, Copy)]
pub(super) struct ReadOptions {
    pub out_of_range: OutOfRangePolicy,
    /// The size limit of one chunk.
    pub max_bytes: usize,
    /// How long the read may make no progress.
    pub idle_timeout: Duration,
}

pub(super) struct PartitionReader {
    client: Arc<LogClient>,
    topic: String,
    partition: i32,
    cursor: Cursor,
    options: ReadOptions,
    pub(super) last_fetch: LastFetch,
    /// If set, it receives the wanted offsets that hold a transaction marker.
    pub(super) markers: Option<Arc<Mutex<PartitionSets>>>,
}

/// What the last response showed. The next reader of the partition can start with it.
pub(super) struct LastFetch {
    /// The end of the log.
    end: i64,
    /// The average size per offset.
    bytes_per_offset: i64,
    /// The size of the largest record batch.
    batch_bytes: usize,
    pub surplus: Option<Surplus>,
}

/// The part of a response that lies beyond the wanted offsets.
pub(super) struct Surplus {
    /// The batches hold all records from this offset to their end.
    from: i64,
    batches: Vec<FetchedBatch>,
    /// The size of the response that they keep in memory.
    pub bytes: usize,
    pub fetched_at: Instant,
}

struct FetchedBatch {
    batch: Batch,
    /// Whether the batch holds readable records, unlike a marker or an aborted batch.
    has_records: bool,
}

impl Default for LastFetch {
    fn default() -> Self {
        Self {
            end: 0,
            bytes_per_offset: INITIAL_BYTES_PER_OFFSET,
            batch_bytes: 0,
            surplus: None,
        }
    }
}

/// The record batches from one fetch that contain wanted offsets.
pub(super) struct Chunk {
    topic: String,
    partition: i32,
    wanted: OffsetRanges,
    /// Offsets below this were returned in an earlier chunk.
    from: i64,
    batches: VecDeque<Batch>,
}

/// Tracks how long the read has made no progress, and why.
struct Stall {
    since: Instant,
    cause: Option<String>,
    /// The number of responses that were empty because of a quota.
    throttled: u32,
}

impl PartitionReader {
    pub(super) fn new(
        client: &Arc<LogClient>,
        topic: &str,
        partition: i32,
        cursor: Cursor,
        options: ReadOptions,
    ) -> Self {
        Self {
            client: Arc::clone(client),
            topic: topic.into(),
            partition,
            cursor,
            options,
            last_fetch: LastFetch::default(),
            markers: None,
        }
    }

    fn position(&self) -> Coordinates {
        Coordinates::new(&self.topic, self.partition, self.cursor.position())
    }

    /// Returns the next chunk, or `None` once all wanted offsets are read. This is not cancel safe:
    /// dropping it can lose a chunk.
    pub(super) async fn next(&mut self) -> Result<Option<Chunk>, ReadError> {
        if !self.cursor.is_done()
            && let Some(surplus) = self
                .last_fetch
                .surplus
                .take()
                .filter(|surplus| surplus.from <= self.cursor.position())
            && let Some(chunk) = self.take_wanted(surplus)
        {
            return Ok(Some(chunk));
        }
        let mut stall = Stall {
            since: Instant::now(),
            cause: None,
            throttled: 0,
        };
        while !self.cursor.is_done() {
            let at = self.position();
            match self
                .client
                .fetch(&at, self.fetch_limits(stall.throttled))
                .await
            {
                Ok(data) => {
                    let end = data.end;
                    self.last_fetch.end = end;
                    let chunk =
                        self.build_chunk(data)
                            .map_err(|source| ReadError::InvalidBatch {
                                at: self.position(),
                                source,
                            })?;
                    if chunk.is_some() {
                        return Ok(chunk);
                    }
                    if self.cursor.position() > at.offset {
                        stall.since = Instant::now();
                        stall.throttled = 0;
                    } else if self.options.out_of_range == OutOfRangePolicy::Skip
                        && at.offset >= end
                    {
                        self.skip_out_of_range(&at).await?;
                    }
                }
                Err(FetchError::OutOfRange)
                    if self.options.out_of_range == OutOfRangePolicy::Skip =>
                {
                    self.skip_out_of_range(&at).await?
                }
                Err(error) => stall.wait_or_fail(error, &at).await?,
            }
            stall.check(self.options.idle_timeout, at)?;
        }
        Ok(None)
    }

    /// Halves the fetch size for each throttled response, because a quota allows either the whole
    /// fetch or nothing.
    fn fetch_limits(&self, throttled: u32) -> FetchLimits {
        let LastFetch {
            bytes_per_offset,
            batch_bytes,
            ..
        } = self.last_fetch;
        let max_offsets =
            i64::try_from(self.options.max_bytes).unwrap_or(i64::MAX) / bytes_per_offset;
        let gap_bytes = MAX_GAP_BYTES.min(self.cursor.wanted().count() * GAP_BYTES_PER_RANGE);
        let offsets = self
            .cursor
            .fetch_length(gap_bytes / bytes_per_offset, max_offsets.max(1));
        // Add a quarter, because batches are fetched whole and record sizes vary.
        let bytes =
            usize::try_from(offsets * bytes_per_offset * 5 / 4).unwrap_or(self.options.max_bytes);
        let mut bytes = bytes
            .min(self.options.max_bytes)
            .checked_shr(throttled)
            .unwrap_or(0);
        if batch_bytes > LARGE_BATCH_BYTES {
            // A broker cuts off the last batch at the limit, and that part has to be fetched again.
            bytes = bytes.min(bytes / batch_bytes * batch_bytes + batch_bytes / 32);
        }
        let wait = if self.cursor.position() < self.last_fetch.end {
            REMOTE_READ_WAIT
        } else if self.options.out_of_range == OutOfRangePolicy::Strict {
            RETRY_DELAY
        } else {
            Duration::ZERO
        };
        FetchLimits {
            max_bytes: bytes.clamp(
                MIN_FETCH_BYTES.min(self.options.max_bytes),
                self.options.max_bytes,
            ),
            wait,
        }
    }

    fn build_chunk(&mut self, data: LogData) -> Result<Option<Chunk>, BatchError> {
        let LogData {
            mut log, aborted, ..
        } = data;
        let bytes = log.len();
        let mut aborted = AbortedTransactions::new(aborted);
        let mut batches = Vec::new();
        while let Some(batch) = Batch::split_first(&mut log)? {
            let has_records = !aborted.is_aborted(&batch)? && !batch.is_control();
            batches.push(FetchedBatch { batch, has_records });
        }
        if let (Some(first), Some(last)) = (batches.first(), batches.last())
            && batches.iter().any(|entry| entry.has_records)
        {
            let offsets = (last.batch.last_offset + 1 - first.batch.base_offset).max(1);
            let bytes = i64::try_from(bytes - log.len()).unwrap_or(i64::MAX);
            self.last_fetch.bytes_per_offset = (bytes / offsets).clamp(1, MAX_GAP_BYTES);
            self.last_fetch.batch_bytes = batches
                .iter()
                .map(|entry| entry.batch.size())
                .max()
                .unwrap_or(0);
        }
        Ok(self.take_wanted(Surplus {
            from: self.cursor.position(),
            batches,
            bytes,
            fetched_at: Instant::now(),
        }))
    }

    /// Moves past the batches, and keeps those that reach beyond the last wanted offset.
    fn take_wanted(&mut self, mut fetched: Surplus) -> Option<Chunk> {
        let from = self.cursor.position();
        let wanted = self.cursor.wanted().clone();
        let mut batches = VecDeque::new();
        for FetchedBatch { batch, has_records } in fetched
            .batches
            .iter()
            .filter(|entry| entry.batch.last_offset >= from)
        {
            self.cursor.advance_to(batch.last_offset + 1);
            if !wanted.has_any(batch.base_offset.max(from), batch.last_offset) {
                continue;
            }
            if *has_records {
                batches.push_back(batch.clone());
            } else if batch.is_control()
                && let Some(markers) = &self.markers
            {
                markers.lock().insert(self.partition, batch.base_offset);
            }
        }
        fetched.from = wanted.end();
        fetched
            .batches
            .retain(|entry| entry.batch.last_offset >= wanted.end());
        self.last_fetch.surplus = Some(fetched).filter(|surplus| !surplus.batches.is_empty());
        (!batches.is_empty()).then(|| Chunk {
            topic: self.topic.clone(),
            partition: self.partition,
            wanted,
            from,
            batches,
        })
    }

    /// Skips offsets below the log start or past its end. A newly elected leader may not know its
    /// end offset yet, but it does not respond to ListOffsets until it does.
    async fn skip_out_of_range(&mut self, at: &Coordinates) -> Result<(), ReadError> {
        let (start, end) = self.client.log_bounds(at).await?;
        self.cursor
            .advance_to(if at.offset >= end { i64::MAX } else { start });
        Ok(())
    }
}

impl Chunk {
    /// Decodes the next record batch, or returns `None` after the last.
    pub(super) fn next_records(&mut self) -> Option<Result<Vec<Record>, ReadError>> {
        let mut records = Vec::new();
        Some(
            self.read_next(|record| records.push(record))?
                .map(|()| records),
        )
    }

    /// Like [`Self::next_records`], but passes each record to `emit`.
    pub(super) fn read_next(&mut self, emit: impl FnMut(Record)) -> Option<Result<(), ReadError>> {
        let batch = self.batches.pop_front()?;
        let is_wanted = self
            .wanted
            .filter(batch.base_offset.max(self.from), batch.last_offset);
        let at = || Coordinates::new(&self.topic, self.partition, batch.base_offset);
        Some(
            batch
                .read(self.partition, is_wanted, emit)
                .map_err(|source| ReadError::InvalidBatch { at: at(), source }),
        )
    }
}

impl Stall {
    /// Sleeps if a retry may help, and otherwise returns the error.
    async fn wait_or_fail(&mut self, error: FetchError, at: &Coordinates) -> Result<(), ReadError> {
        match error {
            FetchError::Terminal(error) => return Err(error),
            FetchError::OutOfRange => return Err(ReadError::OffsetOutOfRange { at: at.clone() }),
            FetchError::Missing if self.since.elapsed() >= METADATA_PROPAGATION_TIMEOUT => {
                return Err(ReadError::TopicGone { at: at.clone() });
            }
            FetchError::Missing => {}
            FetchError::Throttled => {
                self.throttled += 1;
                self.cause = None;
            }
            FetchError::Transient(cause) => self.cause = Some(cause),
        }
        sleep(RETRY_DELAY).await;
        Ok(())
    }

    fn check(&self, idle_timeout: Duration, at: Coordinates) -> Result<(), ReadError> {
        let waited = self.since.elapsed();
        let idle_timeout = if self.throttled > 0 {
            idle_timeout.max(THROTTLED_IDLE_TIMEOUT)
        } else {
            idle_timeout
        };
        if waited < idle_timeout {
            Ok(())
        } else if self.throttled > 0 && self.cause.is_none() {
            Err(ReadError::Throttled { at })
        } else {
            Err(ReadError::TimedOut {
                at,
                waited,
                cause: self.cause.clone(),
            })
        }
    }
}
