//! A buffer that validates lengths, so that a garbage response cannot exhaust memory.
//!
//! kafka-protocol allocates an array's claimed length before it reads the first element, so five
//! bad bytes can request hundreds of gigabytes and abort the process. In a flexible message, every
//! length, count and size is an unsigned varint (KIP-482) that implies at least its value minus one
//! in bytes. A varint may therefore exceed the remaining length by at most one. The decoder reads
//! varints as runs of single bytes, which is where this buffer checks them. Tag numbers are also
//! varints but have no such bound, so small values, which are harmless, always pass.

use bytes::{Buf, Bytes, TryGetError};
use kafka_protocol::protocol::buf::ByteBuf;
use std::ops::Range;

/// Varints up to this value pass regardless of the remaining length.
const MAX_UNCHECKED: u64 = 0x7f;
/// A varint with this many continuation bytes exceeds the size of any frame.
const MAX_CONTINUATION_BYTES: u32 = 4;

pub struct CheckedBuf {
    bytes: Bytes,
    /// The partial value of the varint being read, and the number of its bytes read so far.
    value: u64,
    bytes_read: u32,
}

impl CheckedBuf {
    pub fn new(bytes: Bytes) -> Self {
        Self {
            bytes,
            value: 0,
            bytes_read: 0,
        }
    }

    fn check(&mut self, byte: u8) -> Result<(), TryGetError> {
        self.value |= u64::from(byte & 0x7f) << (7 * self.bytes_read);
        self.bytes_read += 1;
        let is_last = byte < 0x80;
        let available = self.bytes.len();
        let fits = self.value <= MAX_UNCHECKED.max(available as u64 + 1)
            && (is_last || self.bytes_read < MAX_CONTINUATION_BYTES);
        let requested = usize::try_from(self.value).unwrap_or(usize::MAX);
        if is_last || !fits {
            self.reset_varint();
        }
        if fits {
            Ok(())
        } else {
            Err(TryGetError {
                requested,
                available,
            })
        }
    }

    fn reset_varint(&mut self) {
        self.value = 0;
        self.bytes_read = 0;
    }
}

impl Buf for CheckedBuf {
    fn remaining(&self) -> usize {
        self.bytes.len()
    }

    fn chunk(&self) -> &[u8] {
        &self.bytes
    }

    fn advance(&mut self, count: usize) {
        self.reset_varint();
        self.bytes.advance(count);
    }

    fn try_get_u8(&mut self) -> Result<u8, TryGetError> {
        let byte = self.bytes.try_get_u8()?;
        self.check(byte)?;
        Ok(byte)
    }
}

impl ByteBuf for CheckedBuf {
    fn peek_bytes(&mut self, range: Range<usize>) -> Bytes {
        self.bytes.slice(range)
    }

    fn get_bytes(&mut self, size: usize) -> Bytes {
        self.reset_varint();
        self.bytes.split_to(size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages::MetadataResponse;
    use kafka_protocol::protocol::Decodable;

    fn checked(bytes: &[u8]) -> CheckedBuf {
        CheckedBuf::new(Bytes::copy_from_slice(bytes))
    }

    fn read_varint(buffer: &mut CheckedBuf) -> Result<(), TryGetError> {
        while buffer.try_get_u8()? >= 0x80 {}
        Ok(())
    }

    #[test]
    fn length_may_exceed_remainder_by_one() {
        let mut long = vec![0x81, 0x02]; // 257
        long.resize(2 + 256, 0);
        assert!(read_varint(&mut checked(&long)).is_ok());
        long.pop();
        assert!(read_varint(&mut checked(&long)).is_err());
    }

    #[test]
    fn trailing_tag_numbers_pass() {
        assert!(read_varint(&mut checked(&[100, 0])).is_ok());
    }

    #[test]
    fn overlong_varints_fail() {
        assert!(read_varint(&mut checked(&[0x80, 0x80, 0x80, 0x80, 0x80, 0x01])).is_err());
        assert!(read_varint(&mut checked(&[0xff; 64])).is_err());
    }

    #[test]
    fn other_reads_reset_the_varint() {
        let mut buffer = checked(&[1, 0, 0, 0, 9, 2, 0]);
        assert_eq!(buffer.try_get_u8(), Ok(1));
        assert_eq!(buffer.try_get_i32(), Ok(9));
        assert_eq!(buffer.try_get_u8(), Ok(2));
    }

    #[test]
    fn huge_array_length_is_an_error() {
        let mut response = checked(&[0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f, 0, 0, 0]);
        assert!(MetadataResponse::decode(&mut response, 12).is_err());
    }
}
