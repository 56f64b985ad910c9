//! Records that wait to be sent, in the order of each partition. Pure.

use super::{Acknowledged, Outgoing};
use crate::TopicPartition;
use crate::record::{BatchWriter, Producer};
use bytes::Bytes;
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

/// Bytes that are on their way together, for all partitions: requests have a limit.
const MOST_TOGETHER: usize = 16 << 20;

/// Bytes by which a record is larger than it would be as the first of its batch: its place, its time, and the size of these.
const MOST_PLACE: usize = 13;

/// Of so many records for one partition the last goes in a batch of its own. Share consumers fetch whole batches, and Kafka's console
/// consumer stalls when a fetch ends just before a transaction's marker.
const LAST_ALONE_FROM: usize = 100;

/// The numbers by which brokers know what they have already, by partition: of the next record that a producer writes.
#[derive(Default)]
pub(super) struct Sequences(HashMap<TopicPartition, i32>);

impl Sequences {
    fn next(&self, at: &TopicPartition) -> i32 {
        self.0.get(at).copied().unwrap_or(0)
    }

    /// After the largest number comes 0.
    fn advance(&mut self, at: &TopicPartition, by: i32) {
        let next = self.next(at).wrapping_add(by) & i32::MAX;
        self.0.insert(at.clone(), next);
    }
}

pub(super) struct Queue<'r> {
    records: &'r [Outgoing],
    partitions: BTreeMap<Arc<TopicPartition>, Waiting>,
    offsets: Vec<i64>,
}

#[derive(Default)]
struct Waiting {
    /// Places among all records.
    places: Vec<usize>,
    /// So many of them are in batches.
    taken: usize,
}

impl Waiting {
    fn next<'r>(&self, records: &'r [Outgoing]) -> &'r Outgoing {
        &records[self.places[self.taken]]
    }

    /// Puts in as many as fit, and one at least.
    fn fill(&self, writer: &mut BatchWriter, records: &[Outgoing], largest: usize, now: i64) {
        let end = self.places.len() - usize::from(self.places.len() >= LAST_ALONE_FROM);
        let next = self.places[self.taken..end.max(self.taken + 1)].iter().map(|place| &records[*place]);
        if let Some(compressed) = &self.next(records).compressed {
            return writer.put_compressed(compressed);
        }
        // Records of one partition are mostly of one size.
        let each = self.next(records).framed_size() + 8;
        writer.reserve((next.len() * each).min(largest.max(each)));
        for record in next.take_while(|record| record.compressed.is_none()) {
            if writer.count() > 0 && writer.size() + record.framed_size() + MOST_PLACE > largest {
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

/// Some records of one partition.
pub(super) struct Batch {
    pub bytes: Bytes,
    /// Which of the partition's records they are.
    records: Range<usize>,
}

pub(super) type Batches = BTreeMap<Arc<TopicPartition>, Batch>;

impl<'r> Queue<'r> {
    pub(super) fn new(records: &'r [Outgoing]) -> Self {
        let mut partitions: BTreeMap<Arc<TopicPartition>, Waiting> = BTreeMap::new();
        for (place, record) in records.iter().enumerate() {
            match partitions.get_mut(&record.to) {
                Some(waiting) => waiting.places.push(place),
                None => drop(partitions.insert(record.to.clone(), Waiting { places: vec![place], taken: 0 })),
            }
        }
        Self { records, partitions, offsets: vec![-1; records.len()] }
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = &Arc<TopicPartition>> {
        self.partitions.keys()
    }

    /// The next batch of each partition, at `time` in milliseconds since the epoch. None of several records is larger than
    /// `largest`, as brokers refuse a batch as a whole.
    pub(super) fn next_batches(
        &mut self,
        producer: Producer,
        sequences: &mut Sequences,
        largest: usize,
        time: i64,
    ) -> Batches {
        let (mut batches, mut size) = (BTreeMap::new(), 0);
        for (at, waiting) in self.partitions.iter_mut().filter(|(_, waiting)| waiting.taken < waiting.places.len()) {
            if size >= MOST_TOGETHER {
                break;
            }
            let first_time = waiting.next(self.records).timestamp.unwrap_or(time);
            let mut writer = BatchWriter::new(first_time, Some(producer), sequences.next(at));
            waiting.fill(&mut writer, self.records, largest, time);
            let records = waiting.taken..waiting.taken + writer.count() as usize;
            (waiting.taken, size) = (records.end, size + writer.size());
            sequences.advance(at, writer.count());
            batches.insert(at.clone(), Batch { bytes: writer.finish(), records });
        }
        batches
    }

    /// Takes back `unsent`, the batches made last, and gives up what still waits, but for a last record that has to go alone.
    pub(super) fn cut_short(&mut self, unsent: &Batches, sequences: &mut Sequences) {
        for (at, waiting) in &mut self.partitions {
            if let Some(batch) = unsent.get(at) {
                waiting.taken = batch.records.start;
                sequences.advance(at, -(batch.records.len() as i32));
            }
            waiting.places.truncate(waiting.taken + usize::from(waiting.taken + 1 >= LAST_ALONE_FROM));
        }
    }

    /// The place, among all records, of the first for that partition.
    pub(super) fn first_of(&self, at: &TopicPartition) -> usize {
        self.partitions.get(at).and_then(|waiting| waiting.places.first()).copied().unwrap_or(0)
    }

    /// The place, among all records, of one in a batch.
    pub(super) fn place_of(&self, at: &TopicPartition, batch: &Batch, record: usize) -> usize {
        let places = self.partitions.get(at).map(|waiting| &waiting.places[batch.records.clone()]);
        places.and_then(|places| places.get(record).or(places.first())).copied().unwrap_or(0)
    }

    /// The batch is in the log, from that offset on.
    pub(super) fn acknowledge(&mut self, at: &TopicPartition, batch: &Batch, offset: i64) {
        let Some(waiting) = self.partitions.get(at) else { return };
        let places = waiting.places[batch.records.clone()].iter();
        places.zip(offset..).for_each(|(place, offset)| self.offsets[*place] = offset);
    }

    /// Where each record is that was written, in their order.
    pub(super) fn finish(self) -> Vec<Acknowledged> {
        let written = self.offsets.into_iter().enumerate().filter(|(_, offset)| *offset >= 0);
        written.map(|(place, offset)| Acknowledged { place, to: self.records[place].to.clone(), offset }).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::BATCH_OVERHEAD;
    use kafka_protocol::records::RecordBatchDecoder;

    const US: Producer = Producer { id: 7, epoch: 3 };

    fn record(to: &Arc<TopicPartition>, bytes: usize) -> Outgoing {
        Outgoing::new(to.clone(), None, Some(vec![b'v'; bytes].into()))
    }

    /// Sizes of the values, and the sequence number of the first record.
    fn read(batch: &Batch) -> (Vec<usize>, i32) {
        let records = RecordBatchDecoder::decode(&mut batch.bytes.clone()).expect("a batch").records;
        let sizes = records.iter().map(|record| record.value.as_ref().map_or(0, Bytes::len));
        (sizes.collect(), records[0].sequence)
    }

    #[test]
    fn each_partition_has_its_own_order_numbers_and_batches_of_bounded_size() {
        let [a, b] = [0, 1].map(|partition| Arc::new(TopicPartition::new("orders", partition)));
        let records = [record(&a, 10), record(&b, 20), record(&a, 900), record(&a, 30), record(&a, 40), record(&b, 50)];
        let mut sequences = Sequences::default();
        for round in 0..2 {
            let mut queue = Queue::new(&records);
            let mut next = || queue.next_batches(US, &mut sequences, BATCH_OVERHEAD + 200, 1);
            let [first, second, third, none] = [next(), next(), next(), next()];
            assert_eq!((read(&first[&a]), read(&first[&b])), ((vec![10], 4 * round), (vec![20, 50], 2 * round)));
            assert_eq!(read(&second[&a]), (vec![900], 4 * round + 1), "a large one goes alone");
            assert_eq!((read(&third[&a]), third.len(), none.len()), ((vec![30, 40], 4 * round + 2), 1, 0));
            assert_eq!([0, 1, 9].map(|record| queue.place_of(&a, &third[&a], record)), [3, 4, 3]);
            for (at, batch, offset) in [(&a, &first, 5), (&b, &first, 70), (&a, &second, 6), (&a, &third, 8)] {
                queue.acknowledge(at, &batch[at], offset);
            }
            let offsets: Vec<_> = queue.finish().into_iter().map(|one| one.offset).collect();
            assert_eq!(offsets, [5, 70, 6, 8, 9, 71]);
        }
    }

    #[test]
    fn no_batch_of_several_records_is_larger_than_topics_take() {
        let at = Arc::new(TopicPartition::new("orders", 0));
        let records = vec![record(&at, 50); 300];
        for largest in 5_000..5_060 {
            let (mut queue, mut sequences) = (Queue::new(&records), Sequences::default());
            let batch = &queue.next_batches(US, &mut sequences, largest, 1)[&at];
            assert!(batch.bytes.len() <= largest && batch.records.len() > 70, "{largest}: {}", batch.bytes.len());
        }
    }

    #[test]
    fn a_slice_that_is_cut_short_leaves_no_gap_in_the_numbers_and_ends_with_a_record_alone() {
        let at = Arc::new(TopicPartition::new("orders", 0));
        let records = vec![record(&at, 50); 900];
        let (mut queue, mut sequences) = (Queue::new(&records), Sequences::default());
        let [first, unsent] = [(); 2].map(|()| queue.next_batches(US, &mut sequences, 10_000, 1));
        queue.cut_short(&unsent, &mut sequences);
        let [last, none] = [(); 2].map(|()| queue.next_batches(US, &mut sequences, 10_000, 1));
        let written = first[&at].records.len();
        assert_eq!((read(&last[&at]), none.len()), ((vec![50], written as i32), 0));
        queue.acknowledge(&at, &first[&at], 0);
        queue.acknowledge(&at, &last[&at], 500);
        assert!(queue.finish().iter().map(|one| one.place).eq(0..=written));
    }

    #[test]
    fn after_the_largest_number_comes_zero() {
        let (at, mut sequences) = (TopicPartition::new("orders", 0), Sequences::default());
        sequences.advance(&at, i32::MAX);
        assert_eq!(sequences.next(&at), i32::MAX);
        sequences.advance(&at, 3);
        assert_eq!(sequences.next(&at), 2);
    }
}
