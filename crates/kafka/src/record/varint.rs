//! Numbers within a record, zigzag with seven bits to the byte, and bytes with such a length before them. Null has the length -1.

use bytes::BytesMut;

/// What is left to be read. Each part is None where it is cut off or malformed.
#[derive(Clone)]
pub(crate) struct Parts<'b>(pub &'b [u8]);

impl<'b> Parts<'b> {
    #[inline]
    pub fn number(&mut self) -> Option<i64> {
        let (mut bits, mut shift) = (0, 0);
        while shift < u64::BITS {
            let [byte, rest @ ..] = self.0 else { return None };
            (bits, shift, self.0) = (bits | u64::from(byte & 0x7f) << shift, shift + 7, rest);
            if *byte < 0x80 {
                return Some((bits >> 1).cast_signed() ^ -(bits & 1).cast_signed());
            }
        }
        None
    }

    #[inline]
    pub fn nullable(&mut self) -> Option<Option<&'b [u8]>> {
        match self.number()? {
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

pub(super) fn put_number(out: &mut BytesMut, number: i64) {
    let mut rest = zigzag(number);
    while rest >= 0x80 {
        out.extend_from_slice(&[rest as u8 | 0x80]);
        rest >>= 7;
    }
    out.extend_from_slice(&[rest as u8]);
}

pub(super) fn put_bytes(out: &mut BytesMut, bytes: Option<&[u8]>) {
    put_number(out, bytes.map_or(-1, |bytes| bytes.len() as i64));
    out.extend_from_slice(bytes.unwrap_or_default());
}

pub(super) fn number_size(number: i64) -> usize {
    (u64::BITS - zigzag(number).leading_zeros()).max(1).div_ceil(7) as usize
}

pub(super) fn bytes_size(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(number_size(-1), |bytes| number_size(bytes.len() as i64) + bytes.len())
}

fn zigzag(number: i64) -> u64 {
    ((number << 1) ^ (number >> 63)).cast_unsigned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_take_as_many_bytes_as_kafka_gives_them() {
        let table =
            [(-1, 1), (0, 1), (63, 1), (64, 2), (8191, 2), (8192, 3), (1 << 20, 4), (i64::MIN, 10), (i64::MAX, 10)];
        for (number, bytes) in table {
            let mut out = BytesMut::new();
            put_number(&mut out, number);
            assert_eq!((number_size(number), out.len(), Parts(&out).number()), (bytes, bytes, Some(number)));
            assert_eq!(Parts(&out[..bytes - 1]).number(), None);
        }
        assert_eq!(Parts(&[0x80; 20]).number(), None);
    }
}
