//! The log of one partition: its record batches and its leader's producer state (KIP-98).

use super::transactions::Producer;
use crate::system::{EPOCH, Millis};
use bytes::{Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::records::{
    Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// How many of a producer's most recent record batches the leader recognizes as duplicates.
const DEDUPLICATION_WINDOW: usize = 5;
/// The default of `producer.id.expiration.ms`.
pub const PRODUCER_EXPIRY: Millis = 86_400_000;

#[derive(Default)]
pub struct Log {
    pub leader: i32,
    /// The log start offset. Record batches below it are kept for the oracle.
    pub start: i64,
    pub end: i64,
    pub batches: Vec<StoredBatch>,
    /// The record batches that a truncation has removed, which are kept for the oracle.
    pub truncated: Vec<StoredBatch>,
    /// The producer ID and offset range of each aborted transaction.
    pub aborted: Vec<(i64, Range<i64>)>,
    /// Where the log ends for readers, while they are served by an isolated former leader.
    pub stale_end: Option<i64>,
    producers: BTreeMap<i64, ProducerState>,
}

pub struct StoredBatch {
    pub offsets: Range<i64>,
    pub records: Vec<Record>,
    /// The encoded record batch, which compaction clears.
    pub bytes: Bytes,
    pub origin: Option<Origin>,
}

/// How and when an operator wrote a record batch.
#[derive(Clone, Copy)]
pub struct Origin {
    /// `None` for a plain batch.
    pub transaction: Option<usize>,
    pub at: Millis,
    /// The lease term of the operator that sent the record batch.
    pub term: u64,
}

#[derive(Default)]
struct ProducerState {
    epoch: i16,
    /// The sequence numbers and base offset of each record batch in this epoch.
    batches: Vec<(Range<i32>, i64)>,
    last_timestamp: i64,
    open: Option<OpenTransaction>,
}

#[derive(Clone, Copy)]
struct OpenTransaction {
    first_offset: i64,
    number: usize,
}

impl Log {
    pub fn led_by(leader: i32) -> Self {
        Self {
            leader,
            ..Self::default()
        }
    }

    /// Returns the last stable offset for `read_committed`, and otherwise the high watermark.
    pub fn end_for(&self, read_committed: bool) -> i64 {
        let end = self.stale_end.unwrap_or(self.end);
        if !read_committed {
            return end;
        }
        let open = self.producers.values().filter_map(|state| state.open);
        open.map(|open| open.first_offset.max(self.start))
            .fold(end, i64::min)
    }

    pub fn records(&self) -> impl Iterator<Item = &Record> {
        self.batches.iter().flat_map(|batch| &batch.records)
    }

    /// Returns the record batches that end after the offset.
    pub fn batches_from(&self, offset: i64) -> &[StoredBatch] {
        &self.batches[self
            .batches
            .partition_point(|batch| batch.offsets.end <= offset)..]
    }

    pub fn records_from(&self, offset: i64) -> impl Iterator<Item = &Record> {
        self.batches_from(offset)
            .iter()
            .flat_map(|batch| &batch.records)
            .filter(move |record| record.offset >= offset)
    }

    pub fn is_aborted(&self, record: &Record) -> bool {
        self.aborted
            .iter()
            .any(|(id, offsets)| *id == record.producer_id && offsets.contains(&record.offset))
    }

    pub fn is_compacted(&self, record: &Record) -> bool {
        self.batches_from(record.offset)
            .first()
            .is_some_and(|batch| batch.bytes.is_empty())
    }

    pub fn open_transaction(&self, producer: Producer) -> Option<usize> {
        let state = self
            .producers
            .get(&producer.id)
            .filter(|state| state.epoch == producer.epoch)?;
        state.open.map(|open| open.number)
    }

    pub fn append_plain(&mut self, record: Record) -> i64 {
        self.append(vec![record], None)
    }

    /// Opens a transaction of an application. It has no [`Origin`], because no operator wrote it.
    pub fn append_uncommitted(&mut self, record: Record, producer: Producer) -> i64 {
        self.producers.entry(producer.id).or_default().open = Some(OpenTransaction {
            first_offset: self.end,
            number: usize::MAX,
        });
        self.append_plain(producer.stamp(record, 0))
    }

    /// Returns the base offset. For a duplicate, it is the offset of the original record batch.
    pub fn append_idempotent(
        &mut self,
        records: Vec<Record>,
        origin: Origin,
    ) -> Result<i64, ResponseError> {
        let first = &records[0];
        let sequences = first.sequence..first.sequence + records.len() as i32;
        if origin.transaction.is_none() {
            self.expire_producer(first.producer_id, origin.at);
        }
        let is_known_producer = self.producers.contains_key(&first.producer_id);
        let state = self.producers.entry(first.producer_id).or_default();
        state.check_epoch(first.producer_epoch)?;
        if let Some((_, offset)) = state
            .batches
            .iter()
            .rev()
            .take(DEDUPLICATION_WINDOW)
            .find(|(range, _)| *range == sequences)
        {
            return Ok(*offset);
        }
        if is_known_producer
            && sequences.start != state.batches.last().map_or(0, |(last, _)| last.end)
        {
            return Err(ResponseError::OutOfOrderSequenceNumber);
        }
        state.batches.push((sequences, self.end));
        state.last_timestamp = records.iter().fold(0, |max, it| it.timestamp.max(max));
        if let Some(number) = origin.transaction {
            state.open.get_or_insert(OpenTransaction {
                first_offset: self.end,
                number,
            });
        }
        Ok(self.append(records, Some(origin)))
    }

    /// A broker looks for expired producers every ten minutes. The model assumes that it just has.
    fn expire_producer(&mut self, id: i64, now: Millis) {
        let state = self.producers.get(&id);
        if state.is_some_and(|state| state.last_timestamp + PRODUCER_EXPIRY <= EPOCH + now) {
            self.producers.remove(&id);
        }
    }

    pub fn append_marker(&mut self, producer: Producer, is_commit: bool, now: Millis) {
        let state = self.producers.entry(producer.id).or_default();
        state
            .check_epoch(producer.epoch)
            .expect("the coordinator has the newest epoch");
        if let Some(open) = state.open.take()
            && !is_commit
        {
            self.aborted
                .push((producer.id, open.first_offset..self.end));
        }
        self.append_plain(Record {
            control: true,
            key: Some(vec![0, 0, 0, u8::from(is_commit)].into()),
            ..producer.stamp(record(Some(vec![0; 6].into()), now), -1)
        });
    }

    fn append(&mut self, mut records: Vec<Record>, origin: Option<Origin>) -> i64 {
        let first = self.end;
        records
            .iter_mut()
            .zip(first..)
            .for_each(|(record, offset)| record.offset = offset);
        self.end += records.len() as i64;
        self.batches.push(StoredBatch {
            offsets: first..self.end,
            bytes: encode(&records),
            records,
            origin,
        });
        first
    }

    /// Removes each stable record batch that was aborted, or whose keys all have a newer committed
    /// record.
    pub fn compact(&mut self) {
        let stable = self.end_for(true);
        let mut newer_keys = BTreeSet::new();
        for index in (0..self.batches.len()).rev() {
            let StoredBatch {
                offsets, records, ..
            } = &self.batches[index];
            if offsets.end > stable || records[0].control {
                continue;
            }
            let mut has_live_record = false;
            for record in records.iter().filter(|record| !self.is_aborted(record)) {
                has_live_record |= newer_keys.insert(record.key.clone());
            }
            if !has_live_record {
                self.batches[index].bytes.clear();
            }
        }
    }
}

impl ProducerState {
    fn check_epoch(&mut self, epoch: i16) -> Result<(), ResponseError> {
        if epoch > self.epoch {
            self.epoch = epoch;
            self.batches.clear();
        }
        if epoch == self.epoch {
            Ok(())
        } else {
            Err(ResponseError::InvalidProducerEpoch)
        }
    }
}

/// Builds a record whose key equals its value.
pub fn record(value: Option<Bytes>, now: Millis) -> Record {
    Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: 0,
        producer_id: -1,
        producer_epoch: -1,
        timestamp_type: TimestampType::Creation,
        offset: 0,
        sequence: -1,
        timestamp: EPOCH + now,
        key: value.clone(),
        value,
        headers: Default::default(),
    }
}

pub fn encode(records: &[Record]) -> Bytes {
    let mut bytes = BytesMut::new();
    let options = RecordEncodeOptions {
        version: 2,
        compression: Compression::None,
    };
    RecordBatchEncoder::encode(&mut bytes, records, &options).expect("the records encode");
    super::headers::restore_names(&mut bytes, records);
    bytes.freeze()
}
