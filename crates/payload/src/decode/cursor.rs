//! Reads the primitives that Avro and Protobuf share.

use std::ops::Range;

use super::{DecodeError, Defect, Format};

/// A position in a range of the payload. Positions count from the payload's first byte, so that
/// errors can report them.
#[derive(Clone)]
pub struct Cursor<'a> {
    format: Format,
    payload: &'a [u8],
    position: usize,
    end: usize,
}

impl<'a> Cursor<'a> {
    pub fn new(format: Format, payload: &'a [u8], range: Range<usize>) -> Self {
        Self {
            format,
            payload,
            position: range.start,
            end: range.end,
        }
    }

    pub fn position(&self) -> usize {
        self.position
    }

    pub fn remaining(&self) -> usize {
        self.end - self.position
    }

    /// Skips `length` bytes and returns their range.
    #[inline]
    pub fn range(&mut self, length: u64) -> Result<Range<usize>, DecodeError> {
        if length > self.remaining() as u64 {
            return Err(self.overrun());
        }
        let start = self.position;
        self.position += length as usize;
        Ok(start..self.position)
    }

    #[inline]
    pub fn bytes(&mut self, length: u64) -> Result<&'a [u8], DecodeError> {
        Ok(&self.payload[self.range(length)?])
    }

    #[inline]
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        Ok(self
            .bytes(N as u64)?
            .try_into()
            .expect("the slice has N bytes"))
    }

    #[inline]
    pub fn varint(&mut self) -> Result<u64, DecodeError> {
        let start = self.position;
        let mut value = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let [byte] = self.array()?;
            if shift == 63 && byte > 1 {
                break;
            }
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(self.invalid("integer", start))
    }

    #[inline]
    pub fn zigzag(&mut self) -> Result<i64, DecodeError> {
        self.varint().map(from_zigzag)
    }

    #[cold]
    pub fn invalid(&self, what: &'static str, position: usize) -> DecodeError {
        DecodeError::Malformed {
            format: self.format,
            defect: Defect::Invalid(what),
            position,
        }
    }

    #[cold]
    fn overrun(&self) -> DecodeError {
        if self.end < self.payload.len() {
            return self.invalid("length", self.position);
        }
        DecodeError::Malformed {
            format: self.format,
            defect: Defect::EndsEarly,
            position: self.end,
        }
    }
}

pub fn from_zigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}
