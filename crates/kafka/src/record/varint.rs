//! The encodings used inside records: zigzag varints and length-prefixed bytes, where a length of
//! -1 means null.

use bytes::BytesMut;

/// Reads from the front of a slice. Each method returns `None` if the input is truncated or
/// malformed.
#[derive(Clone)]
pub(crate) struct VarintReader<'b>(pub &'b [u8]);

impl<'b> VarintReader<'b> {
    #[inline]
    pub fn varint(&mut self) -> Option<i64> {
        let mut bits = 0;
        let mut shift = 0;
        while shift < u64::BITS {
            let [byte, rest @ ..] = self.0 else {
                return None;
            };
            bits |= u64::from(byte & 0x7f) << shift;
            shift += 7;
            self.0 = rest;
            if *byte < 0x80 {
                return Some((bits >> 1).cast_signed() ^ -(bits & 1).cast_signed());
            }
        }
        None
    }

    #[inline]
    pub fn nullable(&mut self) -> Option<Option<&'b [u8]>> {
        match self.varint()? {
            -1 => Some(None),
            size => {
                let (bytes, rest) = self.0.split_at_checked(usize::try_from(size).ok()?)?;
                self.0 = rest;
                Some(Some(bytes))
            }
        }
    }

    #[inline]
    pub fn bytes(&mut self) -> Option<&'b [u8]> {
        self.nullable()?
    }
}

pub(super) fn put_varint(out: &mut BytesMut, value: i64) {
    let mut rest = zigzag(value);
    while rest >= 0x80 {
        out.extend_from_slice(&[rest as u8 | 0x80]);
        rest >>= 7;
    }
    out.extend_from_slice(&[rest as u8]);
}

pub(super) fn put_bytes(out: &mut BytesMut, bytes: Option<&[u8]>) {
    put_varint(out, bytes.map_or(-1, |bytes| bytes.len() as i64));
    out.extend_from_slice(bytes.unwrap_or_default());
}

pub(super) fn varint_size(value: i64) -> usize {
    (u64::BITS - zigzag(value).leading_zeros())
        .max(1)
        .div_ceil(7) as usize
}

pub(super) fn bytes_size(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(varint_size(-1), |bytes| {
        varint_size(bytes.len() as i64) + bytes.len()
    })
}

fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)).cast_unsigned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varint_sizes_match_kafka() {
        let table = [
            (-1, 1),
            (0, 1),
            (63, 1),
            (64, 2),
            (8191, 2),
            (8192, 3),
            (1 << 20, 4),
            (i64::MIN, 10),
            (i64::MAX, 10),
        ];
        for (value, bytes) in table {
            let mut out = BytesMut::new();
            put_varint(&mut out, value);
            assert_eq!(
                (varint_size(value), out.len(), VarintReader(&out).varint()),
                (bytes, bytes, Some(value))
            );
            assert_eq!(VarintReader(&out[..bytes - 1]).varint(), None);
        }
        assert_eq!(VarintReader(&[0x80; 20]).varint(), None);
    }
}
