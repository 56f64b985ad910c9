//! Splits records into record batches, in order per partition. It performs no I/O.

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

/// The producer's next sequence number for each partition, which brokers use to discard duplicates.
#[derive(Default)]
pub(super) struct Sequences(HashMap<TopicPartition, i32>);

impl Sequences {
    /// The sequence number of the record that follows `count` more. It wraps from `i32::MAX` to 0.
    fn after(&self, tp: &TopicPartition, count: usize) -> i32 {
        let next = self.0.get(tp).copied().unwrap_or(0);
        next.wrapping_add(count as i32) & i32::MAX
    }

    fn advance(&mut self, tp: &TopicPartition, count: usize) {
        self.0.insert(tp.clone(), self.after(tp, count));
    }
}

pub(super) struct Queue {
    records: Vec<OutgoingRecord>,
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
    acknowledged: usize,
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
        let next = self.indexes[self.batched..]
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
#[derive(Clone)]
pub(super) struct OutgoingBatch {
    pub bytes: Bytes,
    /// The batch's range within the partition's records.
    pub records: Range<usize>,
}

pub(super) type Batches = BTreeMap<Arc<TopicPartition>, OutgoingBatch>;

impl Queue {
    pub(super) fn new(records: Vec<OutgoingRecord>) -> Self {
        let mut partitions: BTreeMap<Arc<TopicPartition>, Pending> = BTreeMap::new();
        for (index, record) in records.iter().enumerate() {
            match partitions.get_mut(&record.to) {
                Some(pending) => pending.indexes.push(index),
                None => drop(partitions.insert(
                    record.to.clone(),
                    Pending {
                        indexes: vec![index],
                        ..Pending::default()
                    },
                )),
            }
        }
        Self {
            offsets: vec![-1; records.len()],
            records,
            partitions,
            compresses: false,
        }
    }

    pub(super) fn compressed(self) -> Self {
        Self {
            compresses: true,
            ..self
        }
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.keys().map(Arc::as_ref)
    }

    /// The indexes of the partition's records among all records.
    pub(super) fn indexes_of(&self, tp: &TopicPartition) -> &[usize] {
        self.partitions
            .get(tp)
            .map_or(&[], |pending| &pending.indexes)
    }

    /// The oldest timestamp among the records that have one of their own.
    pub(super) fn oldest_timestamp(&self) -> Option<i64> {
        self.records
            .iter()
            .filter_map(|record| record.timestamp)
            .min()
    }

    /// Encodes the next record batch of each partition. `now` is in milliseconds since the epoch.
    /// No batch of several records exceeds `max_bytes`, because brokers reject a batch as a whole.
    pub(super) fn next_batches(
        &mut self,
        producer: Producer,
        sequences: &Sequences,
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
            let base_timestamp = pending.next(&self.records).timestamp.unwrap_or(now);
            let sequence = sequences.after(tp, pending.batched);
            let mut writer = BatchWriter::new(base_timestamp, Some(producer), sequence);
            pending.fill(&mut writer, &self.records, max_bytes, now);
            if self.compresses {
                writer.compress();
            }
            let records = pending.batched..pending.batched + writer.count() as usize;
            pending.batched = records.end;
            size += writer.size();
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

    /// Records that the batch was written starting at `offset`.
    pub(super) fn acknowledge(&mut self, tp: &TopicPartition, batch: &OutgoingBatch, offset: i64) {
        let Some(pending) = self.partitions.get_mut(tp) else {
            return;
        };
        pending.acknowledged = batch.records.end;
        let indexes = pending.indexes[batch.records.clone()].iter();
        for (index, offset) in indexes.zip(offset..) {
            self.offsets[*index] = offset;
        }
    }

    /// Returns the acknowledgments of the written records, in their original order, and advances the
    /// sequence numbers past them.
    pub(super) fn finish(self, sequences: &mut Sequences) -> Vec<Acknowledgment> {
        for (tp, pending) in &self.partitions {
            sequences.advance(tp, pending.acknowledged);
        }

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

    const PRODUCER: Producer = Producer {
        id: 7,
        epoch: 3,
        is_transactional: false,
    };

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
            let mut queue = Queue::new(records.to_vec());
            let mut next = || queue.next_batches(PRODUCER, &sequences, BATCH_OVERHEAD + 200, 1);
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
            assert_eq!(queue.indexes_of(&a)[third[&a].records.clone()], [3, 4]);
            for (tp, batch, offset) in [
                (&a, &first, 5),
                (&b, &first, 70),
                (&a, &second, 6),
                (&a, &third, 8),
            ] {
                queue.acknowledge(tp, &batch[tp], offset);
            }
            let offsets: Vec<_> = queue
                .finish(&mut sequences)
                .into_iter()
                .map(|ack| ack.offset)
                .collect();
            assert_eq!(offsets, [5, 70, 6, 8, 9, 71]);
        }
    }

    #[test]
    fn batches_respect_size_limit() {
        let tp = Arc::new(TopicPartition::new("orders", 0));
        let records = vec![record(&tp, 50); 300];
        for max_bytes in 5_000..5_060 {
            let (mut queue, sequences) = (Queue::new(records.to_vec()), Sequences::default());
            let batch = &queue.next_batches(PRODUCER, &sequences, max_bytes, 1)[&tp];
            assert!(
                batch.bytes.len() <= max_bytes && batch.records.len() > 70,
                "{max_bytes}: {}",
                batch.bytes.len()
            );
        }
    }

    #[test]
    fn batch_that_was_only_encoded_takes_no_sequence_numbers() {
        let tp = Arc::new(TopicPartition::new("orders", 0));
        let mut queue = Queue::new(vec![record(&tp, 50); 900]);
        let mut sequences = Sequences::default();
        let [first, _unsent] =
            [(); 2].map(|()| queue.next_batches(PRODUCER, &sequences, 10_000, 1));
        let written = first[&tp].records.len();
        queue.acknowledge(&tp, &first[&tp], 0);

        assert!(
            queue
                .finish(&mut sequences)
                .iter()
                .map(|ack| ack.index)
                .eq(0..written)
        );
        assert_eq!(sequences.after(&tp, 0), written as i32);
    }

    #[test]
    fn sequence_wraps_to_zero() {
        let (tp, mut sequences) = (TopicPartition::new("orders", 0), Sequences::default());
        sequences.advance(&tp, i32::MAX as usize);
        assert_eq!(sequences.after(&tp, 0), i32::MAX);
        sequences.advance(&tp, 3);
        assert_eq!(sequences.after(&tp, 0), 2);
    }
}
