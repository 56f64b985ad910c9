//! Record batches as producers write them: record format v2 (KIP-98).

use super::varint::{bytes_size, number_size, put_bytes, put_number};
use super::{BATCH_OVERHEAD, Compressed, Headers};
use bytes::{BufMut, Bytes, BytesMut};

const MAGIC: u8 = 2;
const TRANSACTIONAL: u16 = 1 << 4;
/// Bytes up to the length, which counts what follows it.
const LENGTH_END: usize = 12;
/// Where the checksum is, and from where on it counts.
const CHECKSUM: usize = 17;
const CHECKED: usize = 21;
/// Where the offset of the last record is, less that of the first, and the number of records.
const LAST_DELTA: usize = 23;
const COUNT: usize = 57;
const LATEST_TIME: usize = 35;

/// Who writes, so that a batch which comes twice is known as one (KIP-98).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    pub id: i64,
    pub epoch: i16,
}

/// Records of one partition on their way to its leader.
#[derive(Debug)]
pub struct BatchWriter {
    out: BytesMut,
    count: i32,
    first_time: i64,
    latest_time: i64,
}

impl BatchWriter {
    /// `time`, in milliseconds since the epoch, is that of the first record. `sequence`: the number of the first among all that this
    /// producer has written to the partition. Without a producer the batch is in no transaction.
    pub fn new(time: i64, producer: Option<Producer>, sequence: i32) -> Self {
        let mut out = BytesMut::with_capacity(BATCH_OVERHEAD);
        let nobody = Producer { id: -1, epoch: -1 };
        let attributes = if producer.is_some() { TRANSACTIONAL } else { 0 };
        let sequence = producer.map_or(-1, |_| sequence);
        let Producer { id, epoch } = producer.unwrap_or(nobody);
        // First offset and length; the leader's epoch, which it knows best; the checksum.
        out.put_i64(0);
        out.put_i32(0);
        out.put_i32(-1);
        out.put_u8(MAGIC);
        out.put_u32(0);
        out.put_u16(attributes);
        // The last record's place, and the times of the first and the latest.
        out.put_i32(0);
        out.put_i64(time);
        out.put_i64(time);
        out.put_i64(id);
        out.put_i16(epoch);
        out.put_i32(sequence);
        out.put_i32(0);
        Self { out, count: 0, first_time: time, latest_time: time }
    }

    /// Has room for so many more bytes, so that they need not be moved on the way.
    pub fn reserve(&mut self, bytes: usize) {
        self.out.reserve(bytes);
    }

    /// Bytes so far.
    pub fn size(&self) -> usize {
        self.out.len()
    }

    pub fn count(&self) -> i32 {
        self.count
    }

    /// The only record of this batch.
    pub fn put_compressed(&mut self, record: &Compressed) {
        self.out[CHECKED + 1] |= record.codec as u8;
        self.out.put_slice(&record.bytes);
        self.count = 1;
    }

    /// A record of the same time as the first.
    pub fn push(&mut self, key: Option<&[u8]>, value: Option<&[u8]>, headers: &Headers) {
        self.push_at(self.first_time, key, value, headers);
    }

    pub fn push_at(&mut self, time: i64, key: Option<&[u8]>, value: Option<&[u8]>, headers: &Headers) {
        self.latest_time = self.latest_time.max(time);
        let later = time - self.first_time;
        let (delta, out) = (i64::from(self.count), &mut self.out);
        let size =
            1 + number_size(later) + number_size(delta) + bytes_size(key) + bytes_size(value) + headers.framed_size();
        out.reserve(number_size(size as i64) + size);
        put_number(out, size as i64);
        // Attributes, of which there are none.
        out.put_u8(0);
        put_number(out, later);
        put_number(out, delta);
        put_bytes(out, key);
        put_bytes(out, value);
        headers.put(out);
        self.count += 1;
    }

    pub fn finish(mut self) -> Bytes {
        let length = i32::try_from(self.out.len() - LENGTH_END).unwrap_or(i32::MAX);
        self.set(LENGTH_END - 4, length);
        self.set(LAST_DELTA, self.count - 1);
        self.set(COUNT, self.count);
        self.out[LATEST_TIME..][..8].copy_from_slice(&self.latest_time.to_be_bytes());
        let checksum = crc32c::crc32c(&self.out[CHECKED..]);
        self.set(CHECKSUM, checksum.cast_signed());
        self.out.freeze()
    }

    fn set(&mut self, at: usize, number: i32) {
        self.out[at..at + 4].copy_from_slice(&number.to_be_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Header, framed_size};
    use kafka_protocol::records::RecordBatchDecoder;
    use proptest::prelude::*;

    const US: Producer = Producer { id: 7, epoch: 3 };

    type Parts = (Option<Vec<u8>>, Option<Vec<u8>>, Vec<(String, Option<Vec<u8>>)>);

    fn parts() -> impl Strategy<Value = Parts> {
        let bytes = || prop::option::of(prop::collection::vec(any::<u8>(), 0..200));
        // The other implementation keeps one header of each key.
        let headers =
            prop::collection::btree_map(".{0,9}", bytes(), 0..4).prop_map(|headers| headers.into_iter().collect());
        (bytes(), bytes(), headers)
    }

    proptest! {
        #[test]
        fn another_implementation_reads_what_was_written(records in prop::collection::vec(parts(), 1..80), sequence in 0..i32::MAX / 2) {
            let mut writer = BatchWriter::new(1_000, Some(US), sequence);
            for (key, value, headers) in &records {
                let headers: Headers = headers.iter().map(|(key, value)| Header::new(key, value.as_deref())).collect();
                let before = writer.size();
                writer.push(key.as_deref(), value.as_deref(), &headers);
                let alone = framed_size(key.as_deref(), value.as_deref(), &headers);
                prop_assert!((alone..=alone + 2).contains(&(writer.size() - before)));
            }
            let mut batch = writer.finish();
            let read = RecordBatchDecoder::decode(&mut batch).expect("a batch").records;
            prop_assert_eq!(read.len(), records.len());
            for (place, (read, (key, value, headers))) in read.iter().zip(&records).enumerate() {
                prop_assert_eq!((read.offset, read.timestamp), (place as i64, 1_000));
                prop_assert_eq!((read.producer_id, read.producer_epoch, read.transactional), (US.id, US.epoch, true));
                prop_assert_eq!(read.sequence, sequence + place as i32);
                prop_assert_eq!((read.key.as_deref(), read.value.as_deref()), (key.as_deref(), value.as_deref()));
                let found: Vec<_> = read.headers.iter().map(|(key, value)| (key.to_string(), value.as_ref().map(|value| value.to_vec()))).collect();
                prop_assert_eq!(&found, headers);
            }
        }
    }

    #[test]
    fn without_a_producer_there_is_no_transaction() {
        let mut writer = BatchWriter::new(5, None, 0);
        writer.push(None, Some(b"v"), &Headers::default());
        let read = RecordBatchDecoder::decode(&mut writer.finish()).expect("a batch").records;
        assert_eq!((read[0].transactional, read[0].producer_id, read[0].sequence), (false, -1, -1));
    }
}
