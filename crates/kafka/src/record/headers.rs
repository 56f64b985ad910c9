//! Record headers, kept in their wire encoding. A replayed record has about a dozen, and allocating
//! each separately would cost more time and memory than a small record itself.

use super::varint::{VarintReader, bytes_size, put_bytes, put_varint, varint_size};
use super::{SHARED_BUFFER_BYTES, copy_into};
use bytes::{Bytes, BytesMut};

/// Kafka defines keys as strings, but a producer can write any bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header<'h> {
    pub key: &'h [u8],
    pub value: Option<&'h [u8]>,
}

impl<'h> Header<'h> {
    pub fn new(key: &'h str, value: Option<&'h [u8]>) -> Self {
        Self {
            key: key.as_bytes(),
            value,
        }
    }

    /// The header's encoded size.
    pub fn framed_size(self) -> usize {
        bytes_size(Some(self.key)) + bytes_size(self.value)
    }

    #[inline]
    fn read(reader: &mut VarintReader<'h>) -> Option<Self> {
        Some(Self {
            key: reader.bytes()?,
            value: reader.nullable()?,
        })
    }
}

/// An ordered list of headers, in which keys may repeat.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Headers {
    count: usize,
    /// Holds exactly `count` complete headers.
    bytes: Bytes,
}

impl Headers {
    /// Reads headers without copying. `reader` must point into `buffer`. Returns `None` if they are
    /// malformed.
    pub(crate) fn read(mut reader: VarintReader<'_>, buffer: &Bytes) -> Option<Self> {
        let count = usize::try_from(reader.varint()?).ok()?;
        let all = reader.0;
        for _ in 0..count {
            Header::read(&mut reader)?;
        }
        Some(Self {
            count,
            bytes: buffer.slice_ref(&all[..all.len() - reader.0.len()]),
        })
    }

    pub fn iter(&self) -> impl Iterator<Item = Header<'_>> {
        let mut reader = VarintReader(&self.bytes);
        std::iter::from_fn(move || Header::read(&mut reader))
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    pub(super) fn size(&self) -> usize {
        self.bytes.len()
    }

    /// The encoded size, including the header count.
    pub(super) fn framed_size(&self) -> usize {
        varint_size(self.count as i64) + self.size()
    }

    pub(super) fn put(&self, out: &mut BytesMut) {
        put_varint(out, self.count as i64);
        out.extend_from_slice(&self.bytes);
    }

    pub(super) fn detached(&self, buffer: &mut BytesMut) -> Self {
        Self {
            count: self.count,
            bytes: copy_into(buffer, &self.bytes),
        }
    }
}

impl<'h> FromIterator<Header<'h>> for Headers {
    fn from_iter<I: IntoIterator<Item = Header<'h>>>(headers: I) -> Self {
        let mut writer = HeadersWriter {
            count: 0,
            out: BytesMut::new(),
        };
        for header in headers {
            writer.push(header);
        }
        writer.take()
    }
}

/// Encodes the headers of successive records into a shared buffer.
pub struct HeadersWriter {
    count: usize,
    out: BytesMut,
}

impl Default for HeadersWriter {
    fn default() -> Self {
        // When the buffer is used up, BytesMut allocates another of the same capacity.
        Self {
            count: 0,
            out: BytesMut::with_capacity(SHARED_BUFFER_BYTES),
        }
    }
}

impl HeadersWriter {
    pub fn push(&mut self, header: Header<'_>) {
        put_bytes(&mut self.out, Some(header.key));
        put_bytes(&mut self.out, header.value);
        self.count += 1;
    }

    pub fn append(&mut self, headers: &Headers) {
        self.out.extend_from_slice(&headers.bytes);
        self.count += headers.count;
    }

    /// Returns the headers written since the last call.
    pub fn take(&mut self) -> Headers {
        Headers {
            count: std::mem::take(&mut self.count),
            bytes: self.out.split().freeze(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    fn read(bytes: &Bytes) -> Option<Headers> {
        Headers::read(VarintReader(bytes), bytes)
    }

    proptest! {
        #[test]
        fn round_trips_and_rejects_truncation(pairs in vec(any::<(Vec<u8>, Option<Vec<u8>>)>(), 0..6)) {
            let all: Vec<_> = pairs.iter().map(|(key, value)| Header { key, value: value.as_deref() }).collect();
            let (headers, mut out) = (Headers::from_iter(all.clone()), BytesMut::new());
            prop_assert_eq!(headers.iter().collect::<Vec<_>>(), all);
            headers.put(&mut out);
            // Trailing bytes must be ignored even though they look like a header.
            out.extend_from_slice(&[0, 0]);
            let out = out.freeze();
            prop_assert!((0..headers.framed_size()).all(|cut| read(&out.slice(..cut)).is_none()));
            prop_assert_eq!(read(&out), Some(headers));
        }
    }

    #[test]
    fn null_key_and_negative_count_are_rejected() {
        assert_eq!(read(&Bytes::from_static(&[2, 1, 0])), None);
        assert_eq!(read(&Bytes::from_static(&[1])), None);
    }
}
