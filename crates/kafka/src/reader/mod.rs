//! Reads records, either as a stream over offset spans or individually by coordinates. It never
//! joins a group, so it leaves no state in the cluster.

mod aborted;
mod batch;
mod batch_error;
mod by_partition;
mod by_time;
mod codec;
mod cursor;
mod error;
mod fetcher;
mod limit;
mod log_client;
mod partition;
mod reuse;
mod tail;

pub use batch_error::BatchError;
pub use error::ReadError;
pub use fetcher::{Fetched, Fetcher};
pub use limit::{DEFAULT_MAX_DECOMPRESSED_MIB, set_max_decompressed_mib};
pub(crate) use reuse::Reuse;
pub use reuse::expect_rereads;

use crate::offset_set::PartitionSets;
use crate::record::Record;
use crate::settings::Settings;
use crate::{Isolation, Span};
use by_partition::ByPartition;
use by_time::ByTime;
use cursor::Cursor;
use log_client::LogClient;
use parking_lot::Mutex;
use partition::{Chunk, OutOfRangePolicy, PartitionReader, ReadOptions};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};

/// How records of different partitions are interleaved. Each partition is always in offset order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Partitions alternate in chunks as fetch responses arrive. This is the fastest order.
    ByPartition,
    /// One partition after another, lowest first, so that every read has the same order.
    Sequential,
    /// Always yields the oldest of the partitions' next records.
    ByTime,
}

/// How long a partition may make no progress before the read fails.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
/// Soft limits on the records returned at a time. A single record batch may exceed them.
///
/// A fetch of about 5,000 dead letters must fit. Otherwise a scan that parses one batch ahead would
/// parse only the small remainder on its second core.
const MAX_OUTPUT_RECORDS: usize = 8192;
const MAX_OUTPUT_BYTES: usize = 1 << 20;

/// A stream of records. It uses tens of MiB, regardless of the span lengths and the number of
/// partitions.
pub struct Reader {
    records: Records,
    markers: Arc<Mutex<PartitionSets>>,
    failed: bool,
}

enum Records {
    ByPartition(ByPartition),
    ByTime(ByTime),
}

impl Reader {
    /// Starts reading `spans` of `topic`, and must be called within a tokio runtime. Offsets
    /// without a record, such as transaction markers and compacted offsets, are skipped. The read
    /// fails if a span starts below the log start, if the topic is deleted or recreated, or if a
    /// partition makes no progress for [`IDLE_TIMEOUT`].
    ///
    /// Under [`Isolation::ReadCommitted`], reaching a span's end waits for open transactions.
    pub fn open(
        settings: &Settings,
        topic: &str,
        spans: Vec<Span>,
        isolation: Isolation,
        order: Order,
    ) -> Self {
        Self::open_with_timeout(settings, topic, spans, isolation, order, IDLE_TIMEOUT)
    }

    /// Like [`Self::open`], with a custom idle timeout.
    pub fn open_with_timeout(
        settings: &Settings,
        topic: &str,
        spans: Vec<Span>,
        isolation: Isolation,
        order: Order,
        idle_timeout: Duration,
    ) -> Self {
        Self::start(
            settings,
            topic,
            spans,
            isolation,
            order,
            idle_timeout,
            Semaphore::MAX_PERMITS,
        )
    }

    /// Like [`Self::open`], but [`Order::ByPartition`] fetches from only so many partitions at a
    /// time. A response holds at least one record batch, whatever size was requested, so only this
    /// bounds the memory for large records.
    pub fn open_with_max_fetches(
        settings: &Settings,
        topic: &str,
        spans: Vec<Span>,
        isolation: Isolation,
        order: Order,
        max_fetches: usize,
    ) -> Self {
        Self::start(
            settings,
            topic,
            spans,
            isolation,
            order,
            IDLE_TIMEOUT,
            max_fetches,
        )
    }

    fn start(
        settings: &Settings,
        topic: &str,
        spans: Vec<Span>,
        isolation: Isolation,
        order: Order,
        idle_timeout: Duration,
        max_fetches: usize,
    ) -> Self {
        let client = Arc::new(LogClient::new(settings, isolation));
        let cursors = Cursor::by_partition(spans);
        let options = ReadOptions {
            out_of_range: OutOfRangePolicy::Strict,
            max_bytes: match order {
                Order::Sequential => chunk_size(by_partition::PREFETCH_PARTITIONS),
                Order::ByPartition | Order::ByTime => chunk_size(cursors.len()),
            },
            idle_timeout,
        };
        let markers = Arc::default();
        let readers = cursors.into_iter().map(|(partition, cursor)| {
            let mut reader = PartitionReader::new(&client, topic, partition, cursor, options);
            reader.markers = Some(Arc::clone(&markers));
            reader
        });
        let records = match order {
            Order::ByPartition => Records::ByPartition(ByPartition::start(readers, max_fetches)),
            Order::Sequential => {
                Records::ByPartition(ByPartition::start_sequential(readers, max_fetches))
            }
            Order::ByTime => Records::ByTime(ByTime::start(readers)),
        };
        Self {
            records,
            markers,
            failed: false,
        }
    }

    /// Counts the transaction markers among offsets of the spans that the read has passed.
    pub fn count_markers(&self, partition: i32, offsets: Range<i64>) -> u64 {
        let markers = self.markers.lock();
        markers
            .get(&partition)
            .map_or(0, |markers| markers.len_within(offsets.start, offsets.end))
    }

    /// Returns at least one record, or `None` at the end and after an error. This is cancel safe.
    /// The records share memory; see [`Record`].
    pub async fn next_batch(&mut self) -> Option<Result<Vec<Record>, ReadError>> {
        if self.failed {
            return None;
        }
        let batch = match &mut self.records {
            Records::ByPartition(records) => records.next_batch().await,
            Records::ByTime(records) => records.next_batch().await,
        };
        self.failed = matches!(batch, Some(Err(_)));
        batch
    }
}

/// The fetch size per partition, which keeps the total at a few MiB unless there are very many
/// partitions.
fn chunk_size(partitions: usize) -> usize {
    ((4 << 20) / partitions.max(1)).clamp(32 << 10, 1 << 20)
}

type ChunkSender = mpsc::Sender<Result<Chunk, ReadError>>;

/// Prefetches chunks while the channel has room. Stops at the end, after an error, or when the
/// receiver is dropped.
async fn prefetch(mut reader: PartitionReader, chunks: ChunkSender, fetches: Arc<Semaphore>) {
    loop {
        let _fetch = fetches.acquire().await;
        let next = tokio::select! {
            biased;
            () = chunks.closed() => None,
            next = reader.next() => next.transpose(),
        };
        let Some(chunk) = next else { return };
        let is_last = chunk.is_err();
        if chunks.send(chunk).await.is_err() || is_last {
            return;
        }
    }
}

/// Collects the records to return from one call.
#[derive(Default)]
struct Output {
    records: Vec<Record>,
    bytes: usize,
}

impl Output {
    fn add(&mut self, record: Record) {
        self.bytes += record.size();
        self.records.push(record);
    }

    fn is_full(&self) -> bool {
        self.records.len() >= MAX_OUTPUT_RECORDS || self.bytes >= MAX_OUTPUT_BYTES
    }
}
