//! Encodes record batches in record format v2 (KIP-98).

use super::varint::{bytes_size, put_bytes, put_varint, varint_size};
use super::{BATCH_OVERHEAD, Codec, Compressed, Headers};
use bytes::{BufMut, Bytes, BytesMut};
use std::ops::RangeInclusive;

const MAGIC: u8 = 2;
const CODEC_BITS: u8 = 0b111;
const TRANSACTIONAL: u16 = 1 << 4;
/// The sizes of the records that are worth compressing. Larger ones stay as they are, so that a
/// broker never accepts a batch that a reader would refuse to decompress.
const COMPRESSIBLE_BYTES: RangeInclusive<usize> = 256..=1 << 20;
// Byte positions in the batch header. The length field counts the bytes after it, and the checksum
// covers everything from the attributes onward.
const LENGTH_END: usize = 12;
const CHECKSUM: usize = 17;
const ATTRIBUTES: usize = 21;
const LAST_OFFSET_DELTA: usize = 23;
const MAX_TIMESTAMP: usize = 35;
const RECORD_COUNT: usize = 57;

/// A producer's identity, which lets brokers detect duplicate batches (KIP-98).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    pub id: i64,
    pub epoch: i16,
    pub is_transactional: bool,
}

impl Producer {
    /// How the protocol says that there is no producer.
    pub const NONE: Self = Self {
        id: -1,
        epoch: -1,
        is_transactional: false,
    };
}

/// Encodes records for one partition into a record batch.
#[derive(Debug)]
pub struct BatchWriter {
    out: BytesMut,
    count: i32,
    base_timestamp: i64,
    max_timestamp: i64,
}

impl BatchWriter {
    /// `time` is the first record's timestamp in milliseconds since the epoch, and `sequence` is
    /// its sequence number.
    pub fn new(time: i64, producer: Option<Producer>, sequence: i32) -> Self {
        let mut out = BytesMut::with_capacity(BATCH_OVERHEAD);
        let sequence = if producer.is_some() { sequence } else { -1 };
        let Producer {
            id,
            epoch,
            is_transactional,
        } = producer.unwrap_or(Producer::NONE);
        let attributes = if is_transactional { TRANSACTIONAL } else { 0 };
        // The broker sets the base offset and leader epoch, and `finish` sets the length and
        // checksum.
        out.put_i64(0);
        out.put_i32(0);
        out.put_i32(-1);
        out.put_u8(MAGIC);
        out.put_u32(0);
        out.put_u16(attributes);
        // The last offset delta, base timestamp and max timestamp follow.
        out.put_i32(0);
        out.put_i64(time);
        out.put_i64(time);
        out.put_i64(id);
        out.put_i16(epoch);
        out.put_i32(sequence);
        out.put_i32(0);
        Self {
            out,
            count: 0,
            base_timestamp: time,
            max_timestamp: time,
        }
    }

    /// Reserves capacity for `bytes` more bytes, to avoid reallocating.
    pub fn reserve(&mut self, bytes: usize) {
        self.out.reserve(bytes);
    }

    /// The encoded size so far.
    pub fn size(&self) -> usize {
        self.out.len()
    }

    pub fn count(&self) -> i32 {
        self.count
    }

    /// Writes a compressed record, which must be the batch's only record.
    pub fn put_compressed(&mut self, record: &Compressed) {
        self.out[ATTRIBUTES + 1] |= record.codec as u8;
        self.out.put_slice(&record.bytes);
        self.count = 1;
    }

    /// Appends a record with the batch's base timestamp.
    pub fn push(&mut self, key: Option<&[u8]>, value: Option<&[u8]>, headers: &Headers) {
        self.push_at(self.base_timestamp, key, value, headers);
    }

    pub fn push_at(
        &mut self,
        time: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &Headers,
    ) {
        self.max_timestamp = self.max_timestamp.max(time);
        let timestamp_delta = time - self.base_timestamp;
        let offset_delta = i64::from(self.count);
        let out = &mut self.out;
        let size = 1
            + varint_size(timestamp_delta)
            + varint_size(offset_delta)
            + bytes_size(key)
            + bytes_size(value)
            + headers.framed_size();
        out.reserve(varint_size(size as i64) + size);
        put_varint(out, size as i64);
        // Record attributes are unused.
        out.put_u8(0);
        put_varint(out, timestamp_delta);
        put_varint(out, offset_delta);
        put_bytes(out, key);
        put_bytes(out, value);
        headers.put(out);
        self.count += 1;
    }

    /// Compresses the records if that makes them smaller. No record may be added afterward.
    ///
    /// The codec is gzip. Brokers decompress what they receive, and need a native library for every
    /// other codec.
    pub fn compress(&mut self) {
        let records = &self.out[BATCH_OVERHEAD..];
        let is_compressed = self.out[ATTRIBUTES + 1] & CODEC_BITS != 0;
        if is_compressed || !COMPRESSIBLE_BYTES.contains(&records.len()) {
            return;
        }

        // The batch is just as valid if compression fails.
        if let Ok(compressed) = Codec::Gzip.compress(records)
            && compressed.len() < records.len()
        {
            self.out[ATTRIBUTES + 1] |= Codec::Gzip as u8;
            self.out.truncate(BATCH_OVERHEAD);
            self.out.put_slice(&compressed);
        }
    }

    pub fn finish(mut self) -> Bytes {
        let length = i32::try_from(self.out.len() - LENGTH_END).unwrap_or(i32::MAX);
        self.set(LENGTH_END - 4, length);
        self.set(LAST_OFFSET_DELTA, self.count - 1);
        self.set(RECORD_COUNT, self.count);
        self.out[MAX_TIMESTAMP..][..8].copy_from_slice(&self.max_timestamp.to_be_bytes());
        let checksum = crc32c::crc32c(&self.out[ATTRIBUTES..]);
        self.set(CHECKSUM, checksum.cast_signed());
        self.out.freeze()
    }

    fn set(&mut self, position: usize, value: i32) {
        self.out[position..position + 4].copy_from_slice(&value.to_be_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Header, framed_size};
    use kafka_protocol::records::RecordBatchDecoder;
    use proptest::prelude::*;

    const PRODUCER: Producer = Producer {
        id: 7,
        epoch: 3,
        is_transactional: true,
    };

    #[derive(Debug)]
    struct Content {
        key: Option<Vec<u8>>,
        value: Option<Vec<u8>>,
        headers: Vec<(String, Option<Vec<u8>>)>,
    }

    fn content() -> impl Strategy<Value = Content> {
        let bytes = || prop::option::of(prop::collection::vec(any::<u8>(), 0..200));
        // kafka-protocol keeps only one header per key.
        let headers = prop::collection::btree_map(".{0,9}", bytes(), 0..4)
            .prop_map(|headers| headers.into_iter().collect());
        (bytes(), bytes(), headers).prop_map(|(key, value, headers)| Content {
            key,
            value,
            headers,
        })
    }

    #[test]
    fn only_batches_of_moderate_size_are_compressed() {
        for (size, is_compressed) in [(20, false), (2000, true), (1 << 20, false)] {
            let value = vec![b'v'; size];
            let mut writer = BatchWriter::new(1_000, Some(PRODUCER), 5);
            writer.push(Some(b"a"), Some(&value), &Headers::default());
            writer.push(Some(b"b"), Some(&value), &Headers::default());
            writer.compress();
            assert_eq!(writer.size() < 2 * size, is_compressed, "{size} bytes");

            let read = RecordBatchDecoder::decode(&mut writer.finish())
                .expect("a batch")
                .records;
            let values: Vec<_> = read.iter().map(|record| record.value.as_deref()).collect();
            assert_eq!(values, [Some(&value[..]); 2]);
            assert!(read[1].transactional);
        }
    }

    proptest! {
        #[test]
        fn kafka_protocol_decodes_written_batch(records in prop::collection::vec(content(), 1..80), sequence in 0..i32::MAX / 2) {
            let mut writer = BatchWriter::new(1_000, Some(PRODUCER), sequence);
            for Content { key, value, headers } in &records {
                let headers: Headers = headers.iter().map(|(key, value)| Header::new(key, value.as_deref())).collect();
                let before = writer.size();
                writer.push(key.as_deref(), value.as_deref(), &headers);
                let alone = framed_size(key.as_deref(), value.as_deref(), &headers);
                prop_assert!((alone..=alone + 2).contains(&(writer.size() - before)));
            }
            let mut batch = writer.finish();
            let read = RecordBatchDecoder::decode(&mut batch).expect("a batch").records;
            prop_assert_eq!(read.len(), records.len());
            for (index, (read, Content { key, value, headers })) in read.iter().zip(&records).enumerate() {
                prop_assert_eq!((read.offset, read.timestamp), (index as i64, 1_000));
                prop_assert_eq!((read.producer_id, read.producer_epoch, read.transactional), (PRODUCER.id, PRODUCER.epoch, true));
                prop_assert_eq!(read.sequence, sequence + index as i32);
                prop_assert_eq!((read.key.as_deref(), read.value.as_deref()), (key.as_deref(), value.as_deref()));
                let decoded: Vec<_> = read.headers.iter().map(|(key, value)| (key.to_string(), value.as_ref().map(|value| value.to_vec()))).collect();
                prop_assert_eq!(&decoded, headers);
            }
        }
    }

    #[test]
    fn batch_without_producer_is_not_transactional() {
        let mut writer = BatchWriter::new(5, None, 0);
        writer.push(None, Some(b"v"), &Headers::default());
        let read = RecordBatchDecoder::decode(&mut writer.finish())
            .expect("a batch")
            .records;
        assert_eq!(
            (read[0].transactional, read[0].producer_id, read[0].sequence),
            (false, -1, -1)
        );
    }
}
