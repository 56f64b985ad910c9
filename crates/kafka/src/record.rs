//! Kafka records, preserved exactly: null differs from empty, headers keep their order, and nothing
//! is assumed to be text.

mod batch;
mod compress;
mod headers;
mod varint;

pub use batch::{BatchWriter, Producer};
pub(crate) use compress::SNAPPY_MAGIC;
pub use headers::{Header, Headers, HeadersWriter};
pub(crate) use varint::VarintReader;

use bytes::{Bytes, BytesMut};
use varint::{bytes_size, varint_size};

/// A fetched record shares the buffer of its whole fetch response. Call [`Record::detached`] before
/// keeping it for long.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub partition: i32,
    pub offset: i64,
    /// Milliseconds since the epoch, or -1 if the record has no timestamp.
    pub timestamp: i64,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Headers,
    /// The compression codec of the record batch that it was read from.
    pub codec: Option<Codec>,
    /// The producer ID of that batch, or -1 if its producer was not idempotent.
    pub producer_id: i64,
}

impl Record {
    /// Copies the record to the end of `buffer`, which records with similar lifetimes can share.
    pub fn detached(self, buffer: &mut BytesMut) -> Self {
        let size = self.size();
        if buffer.capacity() < size {
            *buffer = BytesMut::with_capacity(size.max(SHARED_BUFFER_BYTES));
        }
        let key = self.key.map(|key| copy_into(buffer, &key));
        let value = self.value.map(|value| copy_into(buffer, &value));
        let headers = self.headers.detached(buffer);
        Self {
            key,
            value,
            headers,
            ..self
        }
    }

    /// The combined size of the key, value and headers.
    pub fn size(&self) -> usize {
        size(self.key.as_deref(), self.value.as_deref(), &self.headers)
    }

    /// The record's size in an uncompressed record batch.
    pub fn framed_size(&self) -> usize {
        framed_size(self.key.as_deref(), self.value.as_deref(), &self.headers)
    }

    /// The value of the last header with this key, which is the one that consumers use.
    pub fn header(&self, key: &str) -> Option<&[u8]> {
        self.headers
            .iter()
            .filter(|header| header.key == key.as_bytes())
            .last()?
            .value
    }
}

/// A compression codec, with its code in the record batch attributes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Codec {
    Gzip = 1,
    Snappy = 2,
    Lz4 = 3,
    Zstd = 4,
}

/// A compressed record, which needs its own record batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compressed {
    pub codec: Codec,
    pub bytes: Bytes,
}

/// The size of a buffer that small records share.
const SHARED_BUFFER_BYTES: usize = 64 << 10;

fn copy_into(buffer: &mut BytesMut, bytes: &[u8]) -> Bytes {
    buffer.extend_from_slice(bytes);
    buffer.split().freeze()
}

/// The combined size of a key, value and headers.
pub fn size(key: Option<&[u8]>, value: Option<&[u8]>, headers: &Headers) -> usize {
    let bytes = |part: Option<&[u8]>| part.map_or(0, <[u8]>::len);
    bytes(key) + bytes(value) + headers.size()
}

/// The size of a v2 record batch header. A topic's `max.message.bytes` applies to the whole batch,
/// so a record needs at least this much in addition to its own size.
pub const BATCH_OVERHEAD: usize = 61;

/// A record's size as the first record of an uncompressed record batch.
pub fn framed_size(key: Option<&[u8]>, value: Option<&[u8]>, headers: &Headers) -> usize {
    // The attributes, timestamp delta and offset delta take one byte each.
    let body = 3 + bytes_size(key) + bytes_size(value) + headers.framed_size();
    varint_size(body as i64) + body
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn framed_size_includes_length_prefixes() {
        assert_eq!(
            framed_size(None, None, &Headers::default()),
            1 + 3 + 1 + 1 + 1
        );
        assert_eq!(
            framed_size(Some(b"k"), Some(&[0; 64]), &Headers::default()),
            2 + 3 + 2 + (2 + 64) + 1
        );
        let header = Header::new("ab", None);
        assert_eq!(
            framed_size(None, None, &Headers::from_iter([header])),
            1 + 3 + 1 + 1 + 1 + 3 + 1
        );
    }
}
