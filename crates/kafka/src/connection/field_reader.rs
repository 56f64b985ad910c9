//! Decodes the start of a message field by field, where the rest is not needed or may be in a
//! version that kafka-protocol lacks.

use bytes::{Buf, Bytes, TryGetError};
use kafka_protocol::protocol::buf::ByteBuf;
use thiserror::Error;

#[derive(Debug, PartialEq, Eq, Error)]
pub enum FieldError {
    #[error("{0}")]
    Truncated(#[from] TryGetError),
    #[error("a string is not valid UTF-8")]
    InvalidUtf8,
    #[error("a length of {0} is out of range")]
    InvalidLength(i64),
}

/// Reads fields in order, checking every length against the available bytes.
pub struct FieldReader<'a>(pub &'a mut Bytes);

impl FieldReader<'_> {
    pub fn i16(&mut self) -> Result<i16, FieldError> {
        Ok(self.0.try_get_i16()?)
    }

    pub fn i32(&mut self) -> Result<i32, FieldError> {
        Ok(self.0.try_get_i32()?)
    }

    /// Skips the tagged fields that end a structure. Brokers may add them without a new API
    /// version.
    pub fn tags(&mut self) -> Result<(), FieldError> {
        for _ in 0..self.varint()? {
            self.varint()?;
            let size = self.varint()? as usize;
            self.bytes(size)?;
        }
        Ok(())
    }

    /// Reads an array in the legacy encoding. Null counts as empty.
    pub fn legacy_array<T>(
        &mut self,
        mut element: impl FnMut(&mut Self) -> Result<T, FieldError>,
    ) -> Result<Vec<T>, FieldError> {
        let count = self.i32()?;
        if count > self.0.remaining() as i32 {
            return Err(FieldError::InvalidLength(count.into()));
        }
        (0..count).map(|_| element(self)).collect()
    }

    pub fn legacy_string(&mut self) -> Result<String, FieldError> {
        let length = self.i16()?;
        self.text(usize::try_from(length).map_err(|_| FieldError::InvalidLength(length.into()))?)
    }

    fn varint(&mut self) -> Result<u32, FieldError> {
        let mut value = 0;
        for index in 0..5 {
            let byte = self.0.try_get_u8()?;
            value |= u32::from(byte & 0x7f) << (7 * index);
            if byte < 0x80 {
                break;
            }
        }
        Ok(value)
    }

    fn text(&mut self, length: usize) -> Result<String, FieldError> {
        String::from_utf8(self.bytes(length)?.into()).map_err(|_| FieldError::InvalidUtf8)
    }

    fn bytes(&mut self, length: usize) -> Result<Bytes, FieldError> {
        let available = self.0.remaining();
        self.0.try_get_bytes(length).map_err(|_| {
            TryGetError {
                requested: length,
                available,
            }
            .into()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read<T>(
        bytes: &[u8],
        read: impl FnOnce(&mut FieldReader) -> Result<T, FieldError>,
    ) -> Result<T, FieldError> {
        read(&mut FieldReader(&mut Bytes::copy_from_slice(bytes)))
    }

    #[test]
    fn tags_are_skipped() {
        assert_eq!(
            read(b"\x01\x07\x02xy\x00\x05", |f| f
                .tags()
                .and_then(|()| f.i16())),
            Ok(5)
        );
    }

    #[test]
    fn legacy_fields_are_read() {
        assert_eq!(read(b"\x00\x02ab", |f| f.legacy_string()), Ok("ab".into()));
        assert_eq!(
            read(b"\x00\x00\x00\x01\x00\x07", |f| f
                .legacy_array(FieldReader::i16)),
            Ok(vec![7])
        );
        assert_eq!(
            read(b"\xff\xff\xff\xff", |f| f.legacy_array(FieldReader::i16)),
            Ok(vec![])
        );
    }

    #[test]
    fn bad_lengths_are_errors() {
        assert_eq!(
            read(b"\xff\xff", |f| f.legacy_string()),
            Err(FieldError::InvalidLength(-1))
        );
        assert!(
            read(b"\x7f\xff\xff\xff\x00", |f| f
                .legacy_array(FieldReader::i16))
            .is_err()
        );
        assert!(read(b"\x00\x09ab", |f| f.legacy_string()).is_err());
        assert_eq!(
            read(b"\x00\x01\xff", |f| f.legacy_string()),
            Err(FieldError::InvalidUtf8)
        );
    }
}
