//! Record batches as they are in a log and in a broker's answers: record format v2 (KIP-98).
//!
//! Anyone may have written them, so no length in them is believed before the bytes are there.

use super::batch_error::BatchError;
use super::{codec, limit};
use crate::record::{Codec, Headers, Parts, Record};
use bytes::{Buf, Bytes};

/// Bytes up to the length, which counts what follows it.
const LENGTH_END: usize = 12;
/// Where the number of the format is.
const MAGIC: usize = 16;
/// Bytes before the first record.
const HEAD: usize = 61;
/// Bytes of a header once it is taken out of its record, as a query does.
const LISTED_HEADER: usize = 64;

const CODEC: u16 = 0b111;
/// The times are the broker's.
const APPEND_TIME: u16 = 1 << 3;
const TRANSACTIONAL: u16 = 1 << 4;
const CONTROL: u16 = 1 << 5;

/// Some records that were written together.
#[derive(Clone, Debug)]
pub(super) struct Batch {
    /// Offset of the first record when it was written; compaction may have taken it.
    pub base: i64,
    pub last: i64,
    pub producer: i64,
    attributes: u16,
    first_time: i64,
    latest_time: i64,
    count: i32,
    checksum: u32,
    /// What the checksum is of: from the attributes to the end.
    checked: Bytes,
}

impl Batch {
    /// Cuts off the first batch. None where the rest is less than one: the end of an answer may be.
    pub(super) fn cut(log: &mut Bytes) -> Result<Option<Self>, BatchError> {
        if log.len() <= MAGIC {
            return Ok(None);
        }
        let size = usize::try_from((&log[8..]).get_i32()).map_err(|_| BatchError::ReadLength)? + LENGTH_END;
        if log[MAGIC] != 2 {
            return Err(BatchError::KnowFormat { magic: log[MAGIC] });
        }
        if size < HEAD {
            return Err(BatchError::ReadLength);
        }
        if log.len() < size {
            return Ok(None);
        }
        let mut head = log.split_to(size);
        let base = head.get_i64();
        head.advance(MAGIC + 1 - 8);
        let checksum = head.get_u32();
        let checked = head.clone();
        let (attributes, last) = (head.get_u16(), base + i64::from(head.get_i32()));
        let (first_time, latest_time, producer) = (head.get_i64(), head.get_i64(), head.get_i64());
        head.advance(2 + 4);
        let count = head.get_i32();
        Ok(Some(Self { base, last, producer, attributes, first_time, latest_time, count, checksum, checked }))
    }

    pub(super) fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL != 0
    }

    /// It holds no records but the end of a transaction.
    pub(super) fn is_control(&self) -> bool {
        self.attributes & CONTROL != 0
    }

    /// Gives those records whose offsets are wanted. They share the batch's memory.
    pub(super) fn read(
        &self,
        partition: i32,
        wants: impl Fn(i64) -> bool,
        mut give: impl FnMut(Record),
    ) -> Result<(), BatchError> {
        if crc32c::crc32c(&self.checked) != self.checksum {
            return Err(BatchError::MatchChecksum);
        }
        let unpacked = codec::decompress(self.attributes & CODEC, self.checked.slice(HEAD - MAGIC - 1 - 4..))?;
        let (mut records, mut room) = (Parts(&unpacked), limit::structures());
        for _ in 0..self.count {
            let (offset, timestamp, body) = self.next_record(&mut records).ok_or(BatchError::ReadLength)?;
            if wants(offset) {
                let (key, value, headers) = content(body, &unpacked).ok_or(BatchError::ReadLength)?;
                // A record and a header take a few bytes there, and many times that here.
                room = room
                    .checked_sub(size_of::<Record>() + headers.count() * LISTED_HEADER)
                    .ok_or(BatchError::BoundSize)?;
                give(Record {
                    partition,
                    offset,
                    timestamp,
                    key,
                    value,
                    headers,
                    codec: Codec::numbered(self.attributes & CODEC),
                });
            }
        }
        Ok(())
    }

    /// Its offset, its time and the rest of it.
    fn next_record<'b>(&self, records: &mut Parts<'b>) -> Option<(i64, i64, Parts<'b>)> {
        // Past the attributes, of which there are none.
        let mut body = Parts(records.bytes()?.get(1..)?);
        let time = self.first_time.wrapping_add(body.number()?);
        let offset = self.base.wrapping_add(body.number()?);
        Some((offset, if self.attributes & APPEND_TIME != 0 { self.latest_time } else { time }, body))
    }
}

/// Key, value and headers, which share the `memory` that the body is in.
fn content(mut body: Parts<'_>, memory: &Bytes) -> Option<(Option<Bytes>, Option<Bytes>, Headers)> {
    let shared = |part| memory.slice_ref(part);
    Some((body.nullable()?.map(shared), body.nullable()?.map(shared), Headers::read(body, memory)?))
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

    /// A record as another implementation writes it.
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
            headers: [(StrBytes::from_static_str("h"), None), (StrBytes::from_static_str("i"), Some(Bytes::new()))]
                .into(),
        }
    }

    pub fn log(records: &[Written], compression: Compression) -> Bytes {
        let mut log = BytesMut::new();
        let options = RecordEncodeOptions { version: 2, compression };
        RecordBatchEncoder::encode(&mut log, records, &options).expect("a batch");
        log.freeze()
    }

    fn read(log: &mut Bytes, wants: impl Fn(i64) -> bool) -> Result<Vec<Record>, BatchError> {
        let mut records = Vec::new();
        while let Some(batch) = Batch::cut(log)? {
            batch.read(3, &wants, |record| records.push(record))?;
        }
        Ok(records)
    }

    #[test]
    fn batches_of_every_codec_are_read_as_they_were_written() {
        use Compression::{Gzip, Lz4, None, Snappy, Zstd};
        let all: Vec<Written> = (40..60).map(|offset| written(offset, -1, false)).collect();
        for codec in [None, Gzip, Snappy, Lz4, Zstd] {
            let records = read(&mut log(&all, codec), |offset| offset != 41).expect("records");
            assert_eq!(records.len(), 19, "{codec:?}");
            for (record, written) in records.iter().zip(all.iter().filter(|written| written.offset != 41)) {
                assert_eq!((record.partition, record.offset, record.timestamp), (3, written.offset, written.timestamp));
                assert_eq!((&record.key, &record.value), (&written.key, &written.value));
                let headers: Vec<_> = written.headers.iter().map(|(key, value)| (&**key, value.as_deref())).collect();
                let found = record.headers.iter().map(|header| (std::str::from_utf8(header.key), header.value));
                assert_eq!(found.map(|(key, value)| (key.expect("text"), value)).collect::<Vec<_>>(), headers);
            }
        }
    }

    #[test]
    fn what_is_cut_off_comes_again_and_what_is_wrong_is_told() {
        let whole = log(&[written(0, -1, false)], Compression::None);
        assert!(read(&mut whole.slice(..whole.len() - 1), |_| true).expect("no error").is_empty());
        let with = |at: usize, byte: u8| {
            let mut changed = BytesMut::from(&whole[..]);
            changed[at] = byte;
            read(&mut changed.freeze(), |_| true).expect_err("an error")
        };
        assert_eq!(with(MAGIC, 1), BatchError::KnowFormat { magic: 1 });
        assert_eq!(with(whole.len() - 1, 0xff), BatchError::MatchChecksum);
        assert_eq!(with(8, 0xff), BatchError::ReadLength);
    }

    #[test]
    fn a_few_bytes_that_stand_for_gigabytes_of_headers_are_refused() {
        let many = limit::structures() / LISTED_HEADER + 1;
        let headers = (0..many).map(|number| (StrBytes::from_string(format!("{number:x}")), None)).collect();
        let record = Written { headers, ..written(0, -1, false) };
        assert_eq!(read(&mut log(&[record], Compression::Zstd), |_| true), Err(BatchError::BoundSize));
    }

    proptest! {
        /// Also where the checksum is right, as whoever writes garbage can make it so.
        #[test]
        fn garbage_is_read_or_refused(bytes in prop::collection::vec(any::<u8>(), 40..200), codec in 0..8u16) {
            let checked = Bytes::from(bytes);
            let batch = Batch {
                base: 0, last: 9, producer: 0, attributes: codec, first_time: 0, latest_time: 0, count: 10,
                checksum: crc32c::crc32c(&checked), checked,
            };
            let _read_or_refused = batch.read(0, |_| true, drop);
        }
    }
}
