//! Splits a transaction's records into record batches, in order per partition. It performs no I/O.

use super::{Acknowledgment, OutgoingRecord};
use crate::TopicPartition;
use crate::record::{BatchWriter, Producer};
use bytes::Bytes;
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

/// Limits the bytes in flight across all partitions, because brokers limit the request size.
const MAX_IN_FLIGHT_BYTES: usize = 16 << 20;

/// The most that a record can grow when it is not first in its batch, through its offset delta,
/// timestamp delta and length.
const MAX_DELTA_BYTES: usize = 13;

/// With this many records for one partition, the last gets its own record batch. Share consumers
/// fetch whole batches, and Kafka's console consumer stalls when a fetch ends just before a
/// transaction marker.
const SEPARATE_LAST_THRESHOLD: usize = 100;

/// The producer's next sequence number for each partition, which brokers use to discard duplicates.
#[derive(Default)]
pub(super) struct Sequences(HashMap<TopicPartition, i32>);

impl Sequences {
    fn next(&self, tp: &TopicPartition) -> i32 {
        self.0.get(tp).copied().unwrap_or(0)
    }

    /// Sequence numbers wrap from `i32::MAX` to 0.
    fn advance(&mut self, tp: &TopicPartition, by: i32) {
        let next = self.next(tp).wrapping_add(by) & i32::MAX;
        self.0.insert(tp.clone(), next);
    }
}

pub(super) struct Queue<'r> {
    records: &'r [OutgoingRecord],
    partitions: BTreeMap<Arc<TopicPartition>, Pending>,
    offsets: Vec<i64>,
    /// Whether the record batches are compressed.
    compresses: bool,
}

#[derive(Default)]
struct Pending {
    /// The indexes of this partition's records among all records.
    indexes: Vec<usize>,
    /// How many of them are already in record batches.
    batched: usize,
}

impl Pending {
    fn next<'r>(&self, records: &'r [OutgoingRecord]) -> &'r OutgoingRecord {
        &records[self.indexes[self.batched]]
    }

    /// Adds as many records as fit, and at least one.
    fn fill(
        &self,
        writer: &mut BatchWriter,
        records: &[OutgoingRecord],
        max_bytes: usize,
        now: i64,
    ) {
        let end = self.indexes.len() - usize::from(self.indexes.len() >= SEPARATE_LAST_THRESHOLD);
        let next = self.indexes[self.batched..end.max(self.batched + 1)]
            .iter()
            .map(|index| &records[*index]);
        if let Some(compressed) = &self.next(records).compressed {
            return writer.put_compressed(compressed);
        }
        // Records in one partition usually have similar sizes.
        let estimated_size = self.next(records).framed_size() + 8;
        writer.reserve((next.len() * estimated_size).min(max_bytes.max(estimated_size)));
        for record in next.take_while(|record| record.compressed.is_none()) {
            if writer.count() > 0
                && writer.size() + record.framed_size() + MAX_DELTA_BYTES > max_bytes
            {
                break;
            }
            writer.push_at(
                record.timestamp.unwrap_or(now),
                record.key.as_deref(),
                record.value.as_deref(),
                &record.headers,
            );
        }
    }
}

/// An encoded record batch for one partition.
pub(super) struct OutgoingBatch {
    pub bytes: Bytes,
    /// The batch's range within the partition's records.
    records: Range<usize>,
}

pub(super) type Batches = BTreeMap<Arc<TopicPartition>, OutgoingBatch>;

impl<'r> Queue<'r> {
    pub(super) fn new(records: &'r [OutgoingRecord]) -> Self {
        let mut partitions: BTreeMap<Arc<TopicPartition>, Pending> = BTreeMap::new();
        for (index, record) in records.iter().enumerate() {
            match partitions.get_mut(&record.to) {
                Some(pending) => pending.indexes.push(index),
                None => drop(partitions.insert(
                    record.to.clone(),
                    Pending {
                        indexes: vec![index],
                        batched: 0,
                    },
                )),
            }
        }
        Self {
            records,
            partitions,
            offsets: vec![-1; records.len()],
            compresses: false,
        }
    }

    pub(super) fn compressed(self) -> Self {
        Self {
            compresses: true,
            ..self
        }
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = &Arc<TopicPartition>> {
        self.partitions.keys()
    }

    /// Encodes the next record batch of each partition. `now` is in milliseconds since the epoch.
    /// No batch of several records exceeds `max_bytes`, because brokers reject a batch as a whole.
    pub(super) fn next_batches(
        &mut self,
        producer: Producer,
        sequences: &mut Sequences,
        max_bytes: usize,
        now: i64,
    ) -> Batches {
        let mut batches = BTreeMap::new();
        let mut size = 0;
        for (tp, pending) in self
            .partitions
            .iter_mut()
            .filter(|(_, pending)| pending.batched < pending.indexes.len())
        {
            if size >= MAX_IN_FLIGHT_BYTES {
                break;
            }
            let base_timestamp = pending.next(self.records).timestamp.unwrap_or(now);
            let mut writer = BatchWriter::new(base_timestamp, Some(producer), sequences.next(tp));
            pending.fill(&mut writer, self.records, max_bytes, now);
            if self.compresses {
                writer.compress();
            }
            let records = pending.batched..pending.batched + writer.count() as usize;
            pending.batched = records.end;
            size += writer.size();
            sequences.advance(tp, writer.count());
            batches.insert(
                tp.clone(),
                OutgoingBatch {
                    bytes: writer.finish(),
                    records,
                },
            );
        }
        batches
    }

    /// Undoes `unsent`, the most recently encoded batches, and drops all pending records except a
    /// final one that needs its own batch.
    pub(super) fn cut_short(&mut self, unsent: &Batches, sequences: &mut Sequences) {
        for (tp, pending) in &mut self.partitions {
            if let Some(batch) = unsent.get(tp) {
                pending.batched = batch.records.start;
                sequences.advance(tp, -(batch.records.len() as i32));
            }
            pending.indexes.truncate(
                pending.batched + usize::from(pending.batched + 1 >= SEPARATE_LAST_THRESHOLD),
            );
        }
    }

    /// The index, among all records, of the partition's first record.
    pub(super) fn first_index_of(&self, tp: &TopicPartition) -> usize {
        self.partitions
            .get(tp)
            .and_then(|pending| pending.indexes.first())
            .copied()
            .unwrap_or(0)
    }

    /// Converts an index within a record batch to an index among all records.
    pub(super) fn index_of(
        &self,
        tp: &TopicPartition,
        batch: &OutgoingBatch,
        record: usize,
    ) -> usize {
        let indexes = self
            .partitions
            .get(tp)
            .map(|pending| &pending.indexes[batch.records.clone()]);
        indexes
            .and_then(|indexes| indexes.get(record).or(indexes.first()))
            .copied()
            .unwrap_or(0)
    }

    /// Records that the batch was written starting at `offset`.
    pub(super) fn acknowledge(&mut self, tp: &TopicPartition, batch: &OutgoingBatch, offset: i64) {
        let Some(pending) = self.partitions.get(tp) else {
            return;
        };
        let indexes = pending.indexes[batch.records.clone()].iter();
        for (index, offset) in indexes.zip(offset..) {
            self.offsets[*index] = offset;
        }
    }

    /// Returns the acknowledgments of the written records, in their original order.
    pub(super) fn finish(self) -> Vec<Acknowledgment> {
        let written = self
            .offsets
            .into_iter()
            .enumerate()
            .filter(|(_, offset)| *offset >= 0);
        written
            .map(|(index, offset)| Acknowledgment {
                index,
                to: self.records[index].to.clone(),
                offset,
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::BATCH_OVERHEAD;
    use kafka_protocol::records::RecordBatchDecoder;

    const PRODUCER: Producer = Producer { id: 7, epoch: 3 };

    fn record(to: &Arc<TopicPartition>, bytes: usize) -> OutgoingRecord {
        OutgoingRecord::new(to.clone(), None, Some(vec![b'v'; bytes].into()))
    }

    /// Returns the value sizes and the first record's sequence number.
    fn read(batch: &OutgoingBatch) -> (Vec<usize>, i32) {
        let records = RecordBatchDecoder::decode(&mut batch.bytes.clone())
            .expect("a batch")
            .records;
        let sizes = records
            .iter()
            .map(|record| record.value.as_ref().map_or(0, Bytes::len));
        (sizes.collect(), records[0].sequence)
    }

    #[test]
    fn partitions_are_batched_and_sequenced_separately() {
        let [a, b] = [0, 1].map(|partition| Arc::new(TopicPartition::new("orders", partition)));
        let records = [
            record(&a, 10),
            record(&b, 20),
            record(&a, 900),
            record(&a, 30),
            record(&a, 40),
            record(&b, 50),
        ];
        let mut sequences = Sequences::default();
        for round in 0..2 {
            let mut queue = Queue::new(&records);
            let mut next = || queue.next_batches(PRODUCER, &mut sequences, BATCH_OVERHEAD + 200, 1);
            let [first, second, third, none] = [next(), next(), next(), next()];
            assert_eq!(
                (read(&first[&a]), read(&first[&b])),
                ((vec![10], 4 * round), (vec![20, 50], 2 * round))
            );
            assert_eq!(
                read(&second[&a]),
                (vec![900], 4 * round + 1),
                "an oversized record gets its own batch"
            );
            assert_eq!(
                (read(&third[&a]), third.len(), none.len()),
                ((vec![30, 40], 4 * round + 2), 1, 0)
            );
            assert_eq!(
                [0, 1, 9].map(|record| queue.index_of(&a, &third[&a], record)),
                [3, 4, 3]
            );
            for (tp, batch, offset) in [
                (&a, &first, 5),
                (&b, &first, 70),
                (&a, &second, 6),
                (&a, &third, 8),
            ] {
                queue.acknowledge(tp, &batch[tp], offset);
            }
            let offsets: Vec<_> = queue.finish().into_iter().map(|ack| ack.offset).collect();
            assert_eq!(offsets, [5, 70, 6, 8, 9, 71]);
        }
    }

    #[test]
    fn batches_respect_size_limit() {
        let tp = Arc::new(TopicPartition::new("orders", 0));
        let records = vec![record(&tp, 50); 300];
        for max_bytes in 5_000..5_060 {
            let (mut queue, mut sequences) = (Queue::new(&records), Sequences::default());
            let batch = &queue.next_batches(PRODUCER, &mut sequences, max_bytes, 1)[&tp];
            assert!(
                batch.bytes.len() <= max_bytes && batch.records.len() > 70,
                "{max_bytes}: {}",
                batch.bytes.len()
            );
        }
    }

    #[test]
    fn cut_short_keeps_sequence_and_separates_last_record() {
        let tp = Arc::new(TopicPartition::new("orders", 0));
        let records = vec![record(&tp, 50); 900];
        let (mut queue, mut sequences) = (Queue::new(&records), Sequences::default());
        let [first, unsent] =
            [(); 2].map(|()| queue.next_batches(PRODUCER, &mut sequences, 10_000, 1));
        queue.cut_short(&unsent, &mut sequences);
        let [last, none] =
            [(); 2].map(|()| queue.next_batches(PRODUCER, &mut sequences, 10_000, 1));
        let written = first[&tp].records.len();
        assert_eq!(
            (read(&last[&tp]), none.len()),
            ((vec![50], written as i32), 0)
        );
        queue.acknowledge(&tp, &first[&tp], 0);
        queue.acknowledge(&tp, &last[&tp], 500);
        assert!(queue.finish().iter().map(|ack| ack.index).eq(0..=written));
    }

    #[test]
    fn sequence_wraps_to_zero() {
        let (tp, mut sequences) = (TopicPartition::new("orders", 0), Sequences::default());
        sequences.advance(&tp, i32::MAX);
        assert_eq!(sequences.next(&tp), i32::MAX);
        sequences.advance(&tp, 3);
        assert_eq!(sequences.next(&tp), 2);
    }
}
