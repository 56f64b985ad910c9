//! One partition: its batches, and what its leader knows of producers (KIP-98).

use super::transactions::Producer;
use crate::simulation::system::{EPOCH, Millis};
use bytes::{Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::records::{Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// So many of a producer's last batches are known when they come again.
const REMEMBERED: usize = 5;

#[derive(Default)]
pub struct Log {
    pub leader: i32,
    /// Batches below it stay here, for the invariants.
    pub start: i64,
    pub end: i64,
    pub batches: Vec<Batch>,
    /// Producer id and offsets of each aborted transaction.
    pub aborted: Vec<(i64, Range<i64>)>,
    producers: BTreeMap<i64, ProducerState>,
}

pub struct Batch {
    pub offsets: Range<i64>,
    pub records: Vec<Record>,
    /// Empty once it is compacted away.
    pub bytes: Bytes,
    pub origin: Option<Origin>,
}

/// How a transactional batch came into the log.
#[derive(Clone, Copy)]
pub struct Origin {
    pub transaction: usize,
    pub at: Millis,
    /// Of the lease, as its sender held it.
    pub term: u64,
}

#[derive(Default)]
struct ProducerState {
    epoch: i16,
    /// Sequence numbers and first offset of the epoch's batches.
    batches: Vec<(Range<i32>, i64)>,
    /// First offset and number of its open transaction.
    open: Option<(i64, usize)>,
}

impl Log {
    pub fn led_by(leader: i32) -> Self {
        Self { leader, ..Self::default() }
    }

    /// The last stable offset or the high watermark.
    pub fn end_for(&self, reads_committed: bool) -> i64 {
        let open = self.producers.values().filter_map(|state| state.open).filter(|_| reads_committed);
        open.map(|(first, _)| first.max(self.start)).min().unwrap_or(self.end)
    }

    pub fn records(&self) -> impl Iterator<Item = &Record> {
        self.batches.iter().flat_map(|batch| &batch.records)
    }

    pub fn is_aborted(&self, record: &Record) -> bool {
        self.aborted.iter().any(|(id, offsets)| *id == record.producer_id && offsets.contains(&record.offset))
    }

    pub fn open_transaction(&self, producer: Producer) -> Option<usize> {
        let state = self.producers.get(&producer.id).filter(|state| state.epoch == producer.epoch)?;
        state.open.map(|(_, transaction)| transaction)
    }

    pub fn append_plain(&mut self, record: Record) -> i64 {
        self.append(vec![record], None)
    }

    /// The offset of the first record, also where the batch is there already.
    pub fn append_transactional(&mut self, records: Vec<Record>, origin: Origin) -> Result<i64, ResponseError> {
        let first = &records[0];
        let sequences = first.sequence..first.sequence + records.len() as i32;
        let is_known = self.producers.contains_key(&first.producer_id);
        let state = self.producers.entry(first.producer_id).or_default();
        state.enter(first.producer_epoch)?;
        if let Some((_, offset)) = state.batches.iter().rev().take(REMEMBERED).find(|(of, _)| *of == sequences) {
            return Ok(*offset);
        }
        if is_known && sequences.start != state.batches.last().map_or(0, |(last, _)| last.end) {
            return Err(ResponseError::OutOfOrderSequenceNumber);
        }
        state.batches.push((sequences, self.end));
        state.open.get_or_insert((self.end, origin.transaction));
        Ok(self.append(records, Some(origin)))
    }

    pub fn append_marker(&mut self, producer: Producer, commits: bool, now: Millis) {
        let state = self.producers.entry(producer.id).or_default();
        state.enter(producer.epoch).expect("the coordinator has the newest epoch");
        if let Some((first, _)) = state.open.take().filter(|_| !commits) {
            self.aborted.push((producer.id, first..self.end));
        }
        self.append_plain(Record {
            control: true,
            key: Some(vec![0, 0, 0, u8::from(commits)].into()),
            ..producer.stamp(record(Some(vec![0; 6].into()), now), -1)
        });
    }

    fn append(&mut self, mut records: Vec<Record>, origin: Option<Origin>) -> i64 {
        let first = self.end;
        records.iter_mut().zip(first..).for_each(|(record, offset)| record.offset = offset);
        self.end += records.len() as i64;
        self.batches.push(Batch { offsets: first..self.end, bytes: encode(&records), records, origin });
        first
    }

    /// Removes the stable batches that were aborted, or whose keys all have a later committed record.
    pub fn compact(&mut self) {
        let (stable, mut later) = (self.end_for(true), BTreeSet::new());
        for index in (0..self.batches.len()).rev() {
            let Batch { offsets, records, .. } = &self.batches[index];
            if offsets.end > stable || records[0].control {
                continue;
            }
            if records.iter().filter(|record| !self.is_aborted(record) && later.insert(record.key.clone())).count() == 0
            {
                self.batches[index].bytes.clear();
            }
        }
    }
}

impl ProducerState {
    fn enter(&mut self, epoch: i16) -> Result<(), ResponseError> {
        if epoch > self.epoch {
            (self.epoch, self.batches) = (epoch, Vec::new());
        }
        if epoch == self.epoch { Ok(()) } else { Err(ResponseError::InvalidProducerEpoch) }
    }
}

/// Its key is its value.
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
    let (mut bytes, options) = (BytesMut::new(), RecordEncodeOptions { version: 2, compression: Compression::None });
    RecordBatchEncoder::encode(&mut bytes, records, &options).expect("records of format 2");
    bytes.freeze()
}
