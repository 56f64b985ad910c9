//! A record whose parts are decoded when they are first read.

use std::sync::{LazyLock, OnceLock};

use super::text::{self, JsonPolicy};
use super::{DecodeError, Decoded, Decoder, Header, Part};
use crate::value::Type;
use crate::{Hidden, MaskedRecord, Masks, Schema, Value};

/// What filters, columns, search and `why` read. A part that nobody reads is never decoded.
#[derive(Clone)]
pub struct DecodedMessage<'a> {
    decoder: &'a Decoder,
    topic: &'a str,
    raw_key: Option<&'a [u8]>,
    raw_value: Option<&'a [u8]>,
    raw_headers: Vec<Header<'a>>,
    key: OnceLock<Decoded>,
    value: OnceLock<Decoded>,
    headers: OnceLock<Value>,
    /// Set if the bytes are those of a masked record, which holds its decoded parts.
    masked: Option<&'a MaskedRecord>,
}

impl Decoder {
    /// Wraps a record of `topic` without decoding anything yet.
    pub fn message<'a>(
        &'a self,
        topic: &'a str,
        key: Option<&'a [u8]>,
        value: Option<&'a [u8]>,
        headers: impl IntoIterator<Item = Header<'a>>,
    ) -> DecodedMessage<'a> {
        DecodedMessage {
            decoder: self,
            topic,
            raw_key: key,
            raw_value: value,
            raw_headers: headers.into_iter().collect(),
            key: OnceLock::new(),
            value: OnceLock::new(),
            headers: OnceLock::new(),
            masked: None,
        }
    }
}

impl<'a> DecodedMessage<'a> {
    /// Wraps a record that is decoded without any schemas.
    pub fn new(
        key: Option<&'a [u8]>,
        value: Option<&'a [u8]>,
        headers: impl IntoIterator<Item = Header<'a>>,
    ) -> Self {
        static WITHOUT_SCHEMAS: LazyLock<Decoder> = LazyLock::new(Decoder::default);
        WITHOUT_SCHEMAS.message("", key, value, headers)
    }

    /// Supplies a part that has already been decoded.
    pub fn with_decoded(mut self, part: Part, decoded: Decoded) -> Self {
        match part {
            Part::Key => self.key = decoded.into(),
            Part::Value => self.value = decoded.into(),
        }
        self
    }

    pub(crate) fn of_masked(self, masked: &'a MaskedRecord) -> Self {
        Self {
            masked: Some(masked),
            ..self
        }
    }

    /// Whether this is what [`Masks`] have left of a record.
    pub fn is_masked(&self) -> bool {
        self.masked.is_some()
    }

    pub(crate) fn masks(&self) -> Option<&Masks> {
        self.masked.map(|masked| &masked.masks)
    }

    /// Whether some or all of the key or the value is hidden.
    pub fn hides(&self, part: Part) -> bool {
        let Some(masked) = self.masked else {
            return false;
        };
        let decoded = if part == Part::Key {
            &masked.key
        } else {
            &masked.value
        };
        decoded.value.as_ref().map_or(true, Value::has_hidden_part)
    }

    /// Whether a header with this name may have hidden content.
    pub fn hides_header(&self, name: &str) -> bool {
        self.masked.is_some_and(|masked| match &masked.headers {
            Value::Object(headers) => headers
                .iter()
                .any(|(other, value)| other == name && value.is_hidden()),
            _ => true,
        })
    }

    pub fn hides_anything(&self) -> bool {
        self.hides(Part::Value)
            || self.hides(Part::Key)
            || self
                .masked
                .is_some_and(|masked| masked.headers.has_hidden_part())
    }

    /// A record without a key has [`Format::Null`](super::Format::Null) and [`Value::Null`].
    pub fn key(&self) -> &Decoded {
        match self.masked {
            Some(masked) => &masked.key,
            None => self
                .key
                .get_or_init(|| self.decode(Part::Key, self.raw_key)),
        }
    }

    /// A tombstone has [`Format::Null`](super::Format::Null) and [`Value::Null`].
    pub fn value(&self) -> &Decoded {
        match self.masked {
            Some(masked) => &masked.value,
            None => self
                .value
                .get_or_init(|| self.decode(Part::Value, self.raw_value)),
        }
    }

    /// An object with the last value of each header: its text, `0x` and hex digits if it is binary,
    /// or null.
    pub fn headers(&self) -> &Value {
        self.headers.get_or_init(|| {
            let field = |(name, value): &Header<'_>| {
                (String::from_utf8_lossy(name).into(), header_value(*value))
            };
            let all = match self.masked.map(|masked| &masked.headers) {
                Some(Value::Object(all)) => all.clone(),
                Some(hidden) => return hidden.clone(),
                None => crate::Object::from(self.raw_headers.iter().map(field).collect::<Vec<_>>()),
            };
            Value::Object(
                all.distinct()
                    .into_iter()
                    .map(|(name, value)| (name, value.clone()))
                    .collect(),
            )
        })
    }

    /// The length of the value in bytes or, if that is hidden, the length of what is shown.
    pub fn size(&self) -> usize {
        self.masked
            .and_then(|masked| masked.size)
            .unwrap_or(self.raw_value.map_or(0, <[u8]>::len))
    }

    /// The value of `$size`.
    pub(crate) fn size_value(&self) -> Value {
        if self.masked.is_some_and(|masked| masked.size.is_none()) {
            Hidden::unknown(Type::Number)
        } else {
            self.size().into()
        }
    }

    /// Whether the value cannot be decoded and [the record is at fault](DecodeError::is_malformed).
    pub fn is_malformed(&self) -> bool {
        self.value()
            .value
            .as_ref()
            .is_err_and(DecodeError::is_malformed)
    }

    /// Whether the value is printable ASCII that looks like a JSON object and has neither a schema
    /// nor an escape. Its words are then displayed as they are written, which is known without
    /// decoding it.
    pub fn is_value_verbatim(&self) -> bool {
        let Some(bytes) = self.raw_value.filter(|bytes| bytes.starts_with(b"{")) else {
            return false;
        };
        let is_plain = |byte: u8| {
            (byte.wrapping_sub(b' ') < 95 && byte != b'\\') || matches!(byte, b'\n' | b'\r' | b'\t')
        };
        // Without an early exit, the compiler checks many bytes at once.
        bytes.iter().fold(true, |all, byte| all & is_plain(*byte))
            && self
                .decoder
                .schemas
                .local(self.topic, Part::Value)
                .is_none()
            && self
                .decoder
                .frame(Part::Value, bytes, &self.raw_headers)
                .is_none()
    }

    pub fn raw_key(&self) -> Option<&'a [u8]> {
        self.raw_key
    }

    pub fn raw_value(&self) -> Option<&'a [u8]> {
        self.raw_value
    }

    pub fn raw_headers(&self) -> &[Header<'a>] {
        &self.raw_headers
    }

    pub(crate) fn value_schema(&self) -> Option<&'a Schema> {
        self.decoder
            .value_schema(self.topic, self.value().schema_id)
    }

    /// Decodes other bytes as if they were this record's value.
    pub(crate) fn decode_as_value(&self, bytes: &[u8]) -> Decoded {
        self.decode(Part::Value, Some(bytes))
    }

    fn decode(&self, part: Part, bytes: Option<&[u8]>) -> Decoded {
        bytes.map_or_else(Decoded::null, |bytes| {
            self.decoder
                .decode(self.topic, part, bytes, &self.raw_headers)
        })
    }
}

fn header_value(bytes: Option<&[u8]>) -> Value {
    let Some(bytes) = bytes else {
        return Value::Null;
    };
    text::decode(bytes, JsonPolicy::Never)
        .value
        .unwrap_or_else(|_| to_hex(bytes).into())
}

/// Formats bytes as they are displayed: `0x` and lowercase hex digits.
pub fn to_hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0xf]);
    "0x".chars()
        .chain(digits.map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)])))
        .collect()
}
