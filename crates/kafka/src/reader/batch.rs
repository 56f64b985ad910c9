//! Decodes record batches in record format v2 (KIP-98).
//!
//! Any producer may have written them, so every length is checked against the available bytes.

use super::batch_error::BatchError;
use super::{codec, limit};
use crate::record::{Codec, Headers, Record, VarintReader};
use bytes::{Buf, Bytes};

/// The end of the length field, which counts the bytes after it.
const LENGTH_END: usize = 12;
/// The position of the format version.
const MAGIC_POSITION: usize = 16;
const HEADER_BYTES: usize = 61;
/// The memory that one record header takes once it is extracted from its record, as a query does.
const DECODED_HEADER_BYTES: usize = 64;

const CODEC_MASK: u16 = 0b111;
/// Set if the timestamps are the broker's log append time.
const LOG_APPEND_TIME: u16 = 1 << 3;
const TRANSACTIONAL: u16 = 1 << 4;
const CONTROL: u16 = 1 << 5;

/// A record batch whose records are not decoded yet.
#[derive(Clone, Debug)]
pub(super) struct Batch {
    /// The original offset of the first record, which compaction may have removed.
    pub base_offset: i64,
    pub last_offset: i64,
    pub producer_id: i64,
    attributes: u16,
    base_timestamp: i64,
    max_timestamp: i64,
    count: i32,
    checksum: u32,
    /// The bytes that the checksum covers, from the attributes to the end.
    checksummed: Bytes,
}

impl Batch {
    /// Splits off the first batch. Returns `None` for a partial batch, which may end a fetch
    /// response.
    pub(super) fn split_first(log: &mut Bytes) -> Result<Option<Self>, BatchError> {
        if log.len() <= MAGIC_POSITION {
            return Ok(None);
        }
        let size = usize::try_from((&log[8..]).get_i32()).map_err(|_| BatchError::InvalidLength)?
            + LENGTH_END;
        if log[MAGIC_POSITION] != 2 {
            return Err(BatchError::UnsupportedFormat {
                magic: log[MAGIC_POSITION],
            });
        }
        if size < HEADER_BYTES {
            return Err(BatchError::InvalidLength);
        }
        if log.len() < size {
            return Ok(None);
        }
        let mut header = log.split_to(size);
        let base_offset = header.get_i64();
        header.advance(MAGIC_POSITION + 1 - 8);
        let checksum = header.get_u32();
        let checksummed = header.clone();
        let attributes = header.get_u16();
        let last_offset = base_offset + i64::from(header.get_i32());
        let base_timestamp = header.get_i64();
        let max_timestamp = header.get_i64();
        let producer_id = header.get_i64();
        // Skip the producer epoch and base sequence.
        header.advance(2 + 4);
        let count = header.get_i32();
        Ok(Some(Self {
            base_offset,
            last_offset,
            producer_id,
            attributes,
            base_timestamp,
            max_timestamp,
            count,
            checksum,
            checksummed,
        }))
    }

    /// The size on the wire.
    pub(super) fn size(&self) -> usize {
        MAGIC_POSITION + 1 + size_of_val(&self.checksum) + self.checksummed.len()
    }

    pub(super) fn is_intact(&self) -> bool {
        crc32c::crc32c(&self.checksummed) == self.checksum
    }

    pub(super) fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL != 0
    }

    /// Whether the batch holds a transaction marker instead of data.
    pub(super) fn is_control(&self) -> bool {
        self.attributes & CONTROL != 0
    }

    /// Passes each record with a wanted offset to `emit`. The records share the batch's memory.
    pub(super) fn read(
        &self,
        partition: i32,
        is_wanted: impl Fn(i64) -> bool,
        mut emit: impl FnMut(Record),
    ) -> Result<(), BatchError> {
        if !self.is_intact() {
            return Err(BatchError::ChecksumMismatch);
        }
        let decompressed = codec::decompress(
            self.attributes & CODEC_MASK,
            self.checksummed
                .slice(HEADER_BYTES - MAGIC_POSITION - 1 - 4..),
        )?;
        let mut records = VarintReader(&decompressed);
        let mut budget = limit::max_decoded_bytes();
        for _ in 0..self.count {
            let RawRecord {
                offset,
                timestamp,
                body,
            } = self
                .next_record(&mut records)
                .ok_or(BatchError::InvalidLength)?;
            if is_wanted(offset) {
                let RecordContent {
                    key,
                    value,
                    headers,
                } = read_content(body, &decompressed).ok_or(BatchError::InvalidLength)?;
                // Records and headers take a few bytes on the wire but many times that in memory.
                budget = budget
                    .checked_sub(size_of::<Record>() + headers.count() * DECODED_HEADER_BYTES)
                    .ok_or(BatchError::TooLarge)?;
                emit(Record {
                    partition,
                    offset,
                    timestamp,
                    key,
                    value,
                    headers,
                    codec: Codec::from_code(self.attributes & CODEC_MASK),
                    producer_id: self.producer_id,
                });
            }
        }
        Ok(())
    }

    fn next_record<'b>(&self, records: &mut VarintReader<'b>) -> Option<RawRecord<'b>> {
        // Skip the record attributes, which are unused.
        let mut body = VarintReader(records.bytes()?.get(1..)?);
        let time = self.base_timestamp.wrapping_add(body.varint()?);
        let offset = self.base_offset.wrapping_add(body.varint()?);
        let timestamp = if self.attributes & LOG_APPEND_TIME != 0 {
            self.max_timestamp
        } else {
            time
        };
        Some(RawRecord {
            offset,
            timestamp,
            body,
        })
    }
}

/// A record whose content has not been decoded yet.
struct RawRecord<'b> {
    offset: i64,
    timestamp: i64,
    body: VarintReader<'b>,
}

struct RecordContent {
    key: Option<Bytes>,
    value: Option<Bytes>,
    headers: Headers,
}

/// Decodes the key, value and headers without copying. `body` must point into `buffer`.
fn read_content(mut body: VarintReader<'_>, buffer: &Bytes) -> Option<RecordContent> {
    let shared = |part| buffer.slice_ref(part);
    Some(RecordContent {
        key: body.nullable()?.map(shared),
        value: body.nullable()?.map(shared),
        headers: Headers::read(body, buffer)?,
    })
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use bytes::BytesMut;
    use kafka_protocol::protocol::StrBytes;
    use kafka_protocol::records::{
        Compression, Record as Written, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
    };
    use proptest::prelude::*;

    /// Builds a record for kafka-protocol's encoder.
    pub fn written(offset: i64, producer_id: i64, transactional: bool) -> Written {
        Written {
            transactional,
            control: false,
            delete_horizon: false,
            partition_leader_epoch: 0,
            producer_id,
            producer_epoch: 0,
            timestamp_type: TimestampType::Creation,
            offset,
            sequence: i32::try_from(offset).expect("a small offset"),
            timestamp: 1000 + offset,
            key: (offset % 2 == 0).then(|| Bytes::from(format!("key-{offset}"))),
            value: Some(Bytes::new()),
            headers: [
                (StrBytes::from_static_str("h"), None),
                (StrBytes::from_static_str("i"), Some(Bytes::new())),
            ]
            .into(),
        }
    }

    pub fn log(records: &[Written], compression: Compression) -> Bytes {
        let mut log = BytesMut::new();
        let options = RecordEncodeOptions {
            version: 2,
            compression,
        };
        RecordBatchEncoder::encode(&mut log, records, &options).expect("a batch");
        log.freeze()
    }

    fn read(log: &mut Bytes, is_wanted: impl Fn(i64) -> bool) -> Result<Vec<Record>, BatchError> {
        let mut records = Vec::new();
        while let Some(batch) = Batch::split_first(log)? {
            batch.read(3, &is_wanted, |record| records.push(record))?;
        }
        Ok(records)
    }

    #[test]
    fn decodes_every_codec() {
        use Compression::{Gzip, Lz4, None, Snappy, Zstd};
        let all: Vec<Written> = (40..60).map(|offset| written(offset, -1, false)).collect();
        for codec in [None, Gzip, Snappy, Lz4, Zstd] {
            let records = read(&mut log(&all, codec), |offset| offset != 41).expect("records");
            assert_eq!(records.len(), 19, "{codec:?}");
            for (record, written) in records
                .iter()
                .zip(all.iter().filter(|written| written.offset != 41))
            {
                assert_eq!(
                    (record.partition, record.offset, record.timestamp),
                    (3, written.offset, written.timestamp)
                );
                assert_eq!((&record.key, &record.value), (&written.key, &written.value));
                let headers: Vec<_> = written
                    .headers
                    .iter()
                    .map(|(key, value)| (&**key, value.as_deref()))
                    .collect();
                let decoded = record
                    .headers
                    .iter()
                    .map(|header| (std::str::from_utf8(header.key), header.value));
                assert_eq!(
                    decoded
                        .map(|(key, value)| (key.expect("text"), value))
                        .collect::<Vec<_>>(),
                    headers
                );
            }
        }
    }

    #[test]
    fn skips_partial_and_rejects_corrupt_batches() {
        let whole = log(&[written(0, -1, false)], Compression::None);
        assert!(
            read(&mut whole.slice(..whole.len() - 1), |_| true)
                .expect("no error")
                .is_empty()
        );
        let with = |position: usize, byte: u8| {
            let mut changed = BytesMut::from(&whole[..]);
            changed[position] = byte;
            read(&mut changed.freeze(), |_| true).expect_err("an error")
        };
        assert_eq!(
            with(MAGIC_POSITION, 1),
            BatchError::UnsupportedFormat { magic: 1 }
        );
        assert_eq!(with(whole.len() - 1, 0xff), BatchError::ChecksumMismatch);
        assert_eq!(with(8, 0xff), BatchError::InvalidLength);
    }

    #[test]
    fn too_many_headers_are_rejected() {
        let many = limit::max_decoded_bytes() / DECODED_HEADER_BYTES + 1;
        let headers = (0..many)
            .map(|index| (StrBytes::from_string(format!("{index:x}")), None))
            .collect();
        let record = Written {
            headers,
            ..written(0, -1, false)
        };
        assert_eq!(
            read(&mut log(&[record], Compression::Zstd), |_| true),
            Err(BatchError::TooLarge)
        );
    }

    proptest! {
        /// The checksum is valid, because a producer of garbage can compute one too.
        #[test]
        fn garbage_never_panics(bytes in prop::collection::vec(any::<u8>(), 40..200), codec in 0..8u16) {
            let checksummed = Bytes::from(bytes);
            let batch = Batch {
                base_offset: 0, last_offset: 9, producer_id: 0, attributes: codec, base_timestamp: 0, max_timestamp: 0,
                count: 10, checksum: crc32c::crc32c(&checksummed), checksummed,
            };
            let _result = batch.read(0, |_| true, drop);
        }
    }
}
