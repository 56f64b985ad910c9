//! Reading records: whole spans as a stream, or single ones by their coordinates. Never as a member of a group, so nothing
//! is left behind in the cluster.

mod aborted;
mod batch;
mod batch_error;
mod by_partition;
mod by_time;
mod codec;
mod cursor;
mod error;
mod fetcher;
mod lane;
mod limit;
mod source;

pub use batch_error::BatchError;
pub use error::ReadError;
pub use fetcher::{Fetched, Fetcher};
pub use limit::{DEFAULT_UNPACKED_MIB, limit_unpacked};

use crate::record::Record;
use crate::settings::Settings;
use crate::{Isolation, Span};
use by_partition::ByPartition;
use by_time::ByTime;
use cursor::Cursor;
use lane::{Lane, Manner, Outside, Piece};
use source::Source;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// In which order records of several partitions come. Within a partition it is always that of their offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// As the brokers send them: partitions take turns by the piece. The fastest.
    ByPartition,
    /// By time stamp: of the partitions' next records always the oldest one.
    ByTime,
}

/// How long nothing may come from a partition while something is still to come.
pub const PATIENCE: Duration = Duration::from_secs(20);
/// Records and bytes that are given at a time; a single batch of the log may have more.
const BATCH_RECORDS: usize = 4096;
const BATCH_BYTES: usize = 1 << 20;

/// A stream of records in bounded memory: tens of MiB, whatever the length of the spans and the number of partitions.
pub struct Reader {
    records: Records,
    failed: bool,
}

enum Records {
    ByPartition(ByPartition),
    ByTime(ByTime),
}

impl Reader {
    /// Starts to read `spans` of `topic`. Offsets without a record, as of transaction markers and compacted ones, are
    /// passed over; a span that starts below the log start is an error, as are a topic that vanishes or is made anew, and
    /// brokers that send nothing for [`PATIENCE`].
    ///
    /// Under [`Isolation::ReadCommitted`] a span's end waits for transactions that are still open. To be called within a tokio
    /// runtime.
    pub fn open(settings: &Settings, topic: &str, spans: Vec<Span>, isolation: Isolation, order: Order) -> Self {
        Self::open_patiently(settings, topic, spans, isolation, order, PATIENCE)
    }

    /// The same with another patience.
    pub fn open_patiently(
        settings: &Settings,
        topic: &str,
        spans: Vec<Span>,
        isolation: Isolation,
        order: Order,
        patience: Duration,
    ) -> Self {
        let (source, cursors) = (Arc::new(Source::new(settings, isolation)), Cursor::by_partition(spans));
        let manner = Manner { outside: Outside::Matters, most: piece_size(cursors.len()), patience };
        let lanes = cursors.into_iter().map(|(partition, cursor)| Lane::new(&source, topic, partition, cursor, manner));
        let records = match order {
            Order::ByPartition => Records::ByPartition(ByPartition::start(lanes)),
            Order::ByTime => Records::ByTime(ByTime::start(lanes)),
        };
        Self { records, failed: false }
    }

    /// The next records, some at least; none after the last, and after an error. May be dropped at any time: nothing is lost.
    /// They share their memory; see [`Record`].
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

/// Bytes asked for at a time, so that all partitions together stay within some MiB as long as there are not too many.
fn piece_size(partitions: usize) -> usize {
    ((4 << 20) / partitions.max(1)).clamp(32 << 10, 1 << 20)
}

type Pieces = mpsc::Sender<Result<Piece, ReadError>>;

/// Reads ahead by as many pieces as there is room for. Ends when all is read, it failed, or nobody wants the rest.
async fn feed(mut lane: Lane, pieces: Pieces) {
    loop {
        let next = tokio::select! {
            next = lane.next() => next.transpose(),
            () = pieces.closed() => None,
        };
        let Some(piece) = next else { return };
        let is_last = piece.is_err();
        if pieces.send(piece).await.is_err() || is_last {
            return;
        }
    }
}

/// Records on their way out.
#[derive(Default)]
struct Batch {
    records: Vec<Record>,
    bytes: usize,
}

impl Batch {
    fn add(&mut self, record: Record) {
        self.bytes += record.size();
        self.records.push(record);
    }

    fn is_full(&self) -> bool {
        self.records.len() >= BATCH_RECORDS || self.bytes >= BATCH_BYTES
    }
}
