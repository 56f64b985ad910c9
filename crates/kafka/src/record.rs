//! A Kafka record as it is: null and empty told apart, headers in order, nothing assumed to be text.

mod batch;
mod compress;

pub use batch::{BatchWriter, Producer};
pub(crate) use compress::SNAPPY_BLOCKS;
pub use compress::{Codec, Compressed};

use bytes::{Bytes, BytesMut};

/// One header. Kafka calls keys strings, yet nothing stops a producer from writing other bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    pub key: Bytes,
    pub value: Option<Bytes>,
}

impl Header {
    /// A copy of both.
    pub fn new(key: impl AsRef<[u8]>, value: Option<&[u8]>) -> Self {
        Self { key: Bytes::copy_from_slice(key.as_ref()), value: value.map(Bytes::copy_from_slice) }
    }

    /// The same at the end of the buffer.
    pub fn detached(&self, buffer: &mut BytesMut) -> Self {
        Self { key: take(buffer, &self.key), value: self.value.as_ref().map(|value| take(buffer, value)) }
    }
}

/// What was read shares the memory of all that came with it: whoever keeps a record for longer keeps it [`detached`].
///
/// [`detached`]: Record::detached
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub partition: i32,
    pub offset: i64,
    /// Milliseconds since the epoch; -1 where the record has none.
    pub timestamp: i64,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<Header>,
    /// That of the batch it was read from.
    pub codec: Option<Codec>,
}

impl Record {
    /// The same at the end of the buffer. Records that are kept together may share one.
    pub fn detached(self, buffer: &mut BytesMut) -> Self {
        let size = self.size();
        if buffer.capacity() < size {
            *buffer = BytesMut::with_capacity(size.max(TOGETHER));
        }
        let key = self.key.map(|key| take(buffer, &key));
        let value = self.value.map(|value| take(buffer, &value));
        let headers = self.headers.iter().map(|header| header.detached(buffer)).collect();
        Self { key, value, headers, ..self }
    }

    /// Bytes of key, value and headers, without Kafka's own few bytes around them.
    pub fn size(&self) -> usize {
        size(self.key.as_deref(), self.value.as_deref(), &self.headers)
    }

    /// Bytes the record takes in an uncompressed batch.
    pub fn framed_size(&self) -> usize {
        framed_size(self.key.as_deref(), self.value.as_deref(), &self.headers)
    }

    /// The value of the last header of that key, as consumers read it.
    pub fn header(&self, key: &str) -> Option<&[u8]> {
        let found = self.headers.iter().rev().find(|h| h.key == key.as_bytes());
        found.and_then(|h| h.value.as_deref())
    }
}

/// Bytes of small records that share their memory.
const TOGETHER: usize = 64 << 10;

fn take(buffer: &mut BytesMut, bytes: &[u8]) -> Bytes {
    buffer.extend_from_slice(bytes);
    buffer.split().freeze()
}

/// Bytes of key, value and headers.
pub fn size(key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header]) -> usize {
    let bytes = |part: Option<&[u8]>| part.map_or(0, <[u8]>::len);
    let headers = headers.iter().map(|header| header.key.len() + bytes(header.value.as_deref()));
    bytes(key) + bytes(value) + headers.sum::<usize>()
}

/// Bytes of an uncompressed batch besides its records: what `max.message.bytes` of a topic counts is the batch a record comes
/// in, at least one of its own (record format v2).
pub const BATCH_OVERHEAD: usize = 61;

/// Bytes a record takes in an uncompressed batch, for which it is the first.
pub fn framed_size(key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header]) -> usize {
    let headers_size: usize = headers.iter().map(header_size).sum();
    // Attributes, and time and offset less those of the batch.
    let body = 3 + part(key) + part(value) + varint_size(length(headers.len())) + headers_size;
    varint_size(length(body)) + body
}

/// Bytes a header takes in a record.
pub fn header_size(header: &Header) -> usize {
    sized(&header.key) + part(header.value.as_deref())
}

/// No length stands for null.
fn part(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(varint_size(-1), sized)
}

/// So many bytes, with their number before them.
fn sized(bytes: &[u8]) -> usize {
    varint_size(length(bytes.len())) + bytes.len()
}

fn length(bytes: usize) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

/// Bytes of a number as Kafka writes it: zigzag, seven bits to the byte.
fn varint_size(number: i64) -> usize {
    let zigzag = ((number << 1) ^ (number >> 63)).cast_unsigned();
    let bits = (u64::BITS - zigzag.leading_zeros()).max(1);
    bits.div_ceil(7) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_take_as_many_bytes_as_kafka_gives_them() {
        let table = [(-1, 1), (0, 1), (63, 1), (64, 2), (8191, 2), (8192, 3), (1 << 20, 4)];
        for (number, bytes) in table {
            assert_eq!(varint_size(number), bytes, "{number}");
        }
    }

    #[test]
    fn a_records_size_in_a_batch_is_that_of_its_parts_and_their_lengths() {
        assert_eq!(framed_size(None, None, &[]), 1 + 3 + 1 + 1 + 1);
        assert_eq!(framed_size(Some(b"k"), Some(&[0; 64]), &[]), 2 + 3 + 2 + (2 + 64) + 1);
        let header = Header::new("ab", None);
        assert_eq!(framed_size(None, None, &[header]), 1 + 3 + 1 + 1 + 1 + 3 + 1);
    }
}
