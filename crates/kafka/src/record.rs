//! A Kafka record as it is: null and empty told apart, headers in order, nothing assumed to be text.

mod batch;
mod compress;
mod headers;
mod varint;

pub use batch::{BatchWriter, Producer};
pub(crate) use compress::SNAPPY_BLOCKS;
pub use compress::{Codec, Compressed};
pub use headers::{Header, Headers, HeadersWriter};
pub(crate) use varint::Parts;

use bytes::{Bytes, BytesMut};
use varint::{bytes_size, number_size};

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
    pub headers: Headers,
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
        let headers = self.headers.detached(buffer);
        Self { key, value, headers, ..self }
    }

    /// Bytes of key, value and headers.
    pub fn size(&self) -> usize {
        size(self.key.as_deref(), self.value.as_deref(), &self.headers)
    }

    /// Bytes the record takes in an uncompressed batch.
    pub fn framed_size(&self) -> usize {
        framed_size(self.key.as_deref(), self.value.as_deref(), &self.headers)
    }

    /// The value of the last header of that key, as consumers read it.
    pub fn header(&self, key: &str) -> Option<&[u8]> {
        self.headers.iter().filter(|header| header.key == key.as_bytes()).last()?.value
    }
}

/// Bytes of small records that share their memory.
const TOGETHER: usize = 64 << 10;

fn take(buffer: &mut BytesMut, bytes: &[u8]) -> Bytes {
    buffer.extend_from_slice(bytes);
    buffer.split().freeze()
}

/// Bytes of key, value and headers.
pub fn size(key: Option<&[u8]>, value: Option<&[u8]>, headers: &Headers) -> usize {
    let bytes = |part: Option<&[u8]>| part.map_or(0, <[u8]>::len);
    bytes(key) + bytes(value) + headers.size()
}

/// Bytes of an uncompressed batch besides its records: what `max.message.bytes` of a topic counts is the batch a record comes
/// in, at least one of its own (record format v2).
pub const BATCH_OVERHEAD: usize = 61;

/// Bytes a record takes in an uncompressed batch, for which it is the first.
pub fn framed_size(key: Option<&[u8]>, value: Option<&[u8]>, headers: &Headers) -> usize {
    // Attributes, and time and offset less those of the batch.
    let body = 3 + bytes_size(key) + bytes_size(value) + headers.framed_size();
    number_size(body as i64) + body
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_records_size_in_a_batch_is_that_of_its_parts_and_their_lengths() {
        assert_eq!(framed_size(None, None, &Headers::default()), 1 + 3 + 1 + 1 + 1);
        assert_eq!(framed_size(Some(b"k"), Some(&[0; 64]), &Headers::default()), 2 + 3 + 2 + (2 + 64) + 1);
        let header = Header::new("ab", None);
        assert_eq!(framed_size(None, None, &Headers::from_iter([header])), 1 + 3 + 1 + 1 + 1 + 3 + 1);
    }
}
