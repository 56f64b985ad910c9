//! A record's headers, kept as they are on the wire. A replayed record has a dozen: one by one they would cost more time and
//! memory than a small record itself.

use super::varint::{Parts, bytes_size, number_size, put_bytes, put_number};
use super::{TOGETHER, take};
use bytes::{Bytes, BytesMut};

/// Kafka calls keys strings, yet nothing stops a producer from writing other bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header<'h> {
    pub key: &'h [u8],
    pub value: Option<&'h [u8]>,
}

impl<'h> Header<'h> {
    pub fn new(key: &'h str, value: Option<&'h [u8]>) -> Self {
        Self { key: key.as_bytes(), value }
    }

    /// Bytes it takes in a record.
    pub fn framed_size(self) -> usize {
        bytes_size(Some(self.key)) + bytes_size(self.value)
    }

    #[inline]
    fn read(parts: &mut Parts<'h>) -> Option<Self> {
        Some(Self { key: parts.bytes()?, value: parts.nullable()? })
    }
}

/// In their order. A key may be there more than once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Headers {
    count: usize,
    /// Exactly `count` whole headers.
    bytes: Bytes,
}

impl Headers {
    /// From `parts`, which lie in `memory` and go on sharing it. None where they are malformed.
    pub(crate) fn read(mut parts: Parts<'_>, memory: &Bytes) -> Option<Self> {
        let (count, all) = (usize::try_from(parts.number()?).ok()?, parts.0);
        for _ in 0..count {
            Header::read(&mut parts)?;
        }
        Some(Self { count, bytes: memory.slice_ref(&all[..all.len() - parts.0.len()]) })
    }

    pub fn iter(&self) -> impl Iterator<Item = Header<'_>> {
        let mut parts = Parts(&self.bytes);
        std::iter::from_fn(move || Header::read(&mut parts))
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    pub(super) fn size(&self) -> usize {
        self.bytes.len()
    }

    /// With their number.
    pub(super) fn framed_size(&self) -> usize {
        number_size(self.count as i64) + self.size()
    }

    pub(super) fn put(&self, out: &mut BytesMut) {
        put_number(out, self.count as i64);
        out.extend_from_slice(&self.bytes);
    }

    pub(super) fn detached(&self, buffer: &mut BytesMut) -> Self {
        Self { count: self.count, bytes: take(buffer, &self.bytes) }
    }
}

impl<'h> FromIterator<Header<'h>> for Headers {
    fn from_iter<I: IntoIterator<Item = Header<'h>>>(headers: I) -> Self {
        let mut writer = HeadersWriter { count: 0, out: BytesMut::new() };
        headers.into_iter().for_each(|header| writer.push(header));
        writer.take()
    }
}

/// Writes the headers of one record after the other, into memory that they share.
pub struct HeadersWriter {
    count: usize,
    out: BytesMut,
}

impl Default for HeadersWriter {
    fn default() -> Self {
        // When it is used up, the next one is as large.
        Self { count: 0, out: BytesMut::with_capacity(TOGETHER) }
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

    /// Those written since the last time.
    pub fn take(&mut self) -> Headers {
        Headers { count: std::mem::take(&mut self.count), bytes: self.out.split().freeze() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    fn read(bytes: &Bytes) -> Option<Headers> {
        Headers::read(Parts(bytes), bytes)
    }

    proptest! {
        #[test]
        fn headers_are_read_whole_or_not_at_all(pairs in vec(any::<(Vec<u8>, Option<Vec<u8>>)>(), 0..6)) {
            let all: Vec<_> = pairs.iter().map(|(key, value)| Header { key, value: value.as_deref() }).collect();
            let (headers, mut out) = (Headers::from_iter(all.clone()), BytesMut::new());
            prop_assert_eq!(headers.iter().collect::<Vec<_>>(), all);
            headers.put(&mut out);
            // What follows them is none of theirs, though it looks like a header.
            out.extend_from_slice(&[0, 0]);
            let out = out.freeze();
            prop_assert!((0..headers.framed_size()).all(|cut| read(&out.slice(..cut)).is_none()));
            prop_assert_eq!(read(&out), Some(headers));
        }
    }

    #[test]
    fn a_null_key_and_a_negative_count_are_refused() {
        assert_eq!(read(&Bytes::from_static(&[2, 1, 0])), None);
        assert_eq!(read(&Bytes::from_static(&[1])), None);
    }
}
