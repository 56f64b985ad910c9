//! Decides, record by record, which format a key or value has, and decodes it.

pub(crate) mod avro;
mod content;
pub(crate) mod cursor;
mod decoded;
mod error;
mod framing;
pub(crate) mod glue;
mod json;
pub(crate) mod limits;
pub(crate) mod logical;
mod message;
pub(crate) mod protobuf;
#[cfg(test)]
pub(crate) mod tests;
mod text;

use std::sync::Arc;

pub(crate) use decoded::Body;
pub use decoded::{Decoded, Format, Note};
pub use error::{DecodeError, Defect, Limit};
use framing::Frame;
pub use framing::named_schema;
pub(crate) use json::{Comparison, line_and_column, parse as parse_json, plain_length};
pub use limits::{MAX_BYTES, MAX_DEPTH, MAX_ITEMS, MAX_TEXT_BYTES};
pub use message::{DecodedMessage, to_hex};
pub use text::Encoding;
use text::JsonPolicy;
pub(crate) use text::is_binary;

use crate::schema::Compiled;
use crate::{Schema, SchemaId, Schemas};

/// A record header's name and value.
pub type Header<'a> = (&'a [u8], Option<&'a [u8]>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Part {
    Key,
    Value,
}

/// What the number in a record's prefix means. The bytes don't say, and Apicurio has two ranges of
/// IDs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum IdType {
    #[default]
    Confluent,
    GlobalId,
    ContentId,
    /// The prefix has no number, but the UUID of a version in AWS Glue.
    Glue,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// `None` if the queue has no schema registry.
    pub registry: Option<IdType>,
}

/// Decodes keys and values with the schemas that it was given. It is cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Decoder {
    settings: Settings,
    schemas: Arc<Schemas>,
}

impl Decoder {
    pub fn new(settings: Settings, schemas: impl Into<Arc<Schemas>>) -> Self {
        Self {
            settings,
            schemas: schemas.into(),
        }
    }

    /// Returns the registry schema that [`Self::decode`] uses for this payload, whether or not it
    /// has been loaded.
    pub fn needed_schema(
        &self,
        topic: &str,
        part: Part,
        bytes: &[u8],
        headers: &[Header<'_>],
    ) -> Option<SchemaId> {
        self.settings.registry?;
        let unpacked = unpack(part, bytes, headers).map(|unpacked| unpacked.bytes);
        let unpacked = unpacked.transpose().ok()?;
        let bytes = unpacked.as_deref().unwrap_or(bytes);
        let frame = self.frame(part, bytes, headers)?;
        if bytes.len() > MAX_BYTES
            || self
                .decode_local(topic, part, bytes, Some(&frame))
                .is_some()
        {
            return None;
        }
        Some(frame.id)
    }

    pub fn decode(&self, topic: &str, part: Part, bytes: &[u8], headers: &[Header<'_>]) -> Decoded {
        let Some(unpacked) = unpack(part, bytes, headers) else {
            return self.decode_unpacked(topic, part, bytes, headers);
        };
        let mut decoded = match unpacked.bytes {
            Ok(bytes) => self.decode_unpacked(topic, part, &bytes, headers),
            Err(error) => Decoded::binary(error),
        };
        decoded.notes.push(unpacked.compression);
        decoded
    }

    fn decode_unpacked(
        &self,
        topic: &str,
        part: Part,
        bytes: &[u8],
        headers: &[Header<'_>],
    ) -> Decoded {
        let frame = self.frame(part, bytes, headers);
        if bytes.len() > MAX_BYTES {
            let schema_id = frame.map(|frame| frame.id);
            return Decoded {
                schema_id,
                ..Decoded::binary(DecodeError::Limit(Limit::Bytes))
            };
        }
        if let Some(decoded) = self.decode_local(topic, part, bytes, frame.as_ref()) {
            return decoded;
        }
        let Some(frame) = frame else {
            return decode_unframed(part, bytes, headers);
        };
        let decoded = match self.registry_schema(topic, frame.id) {
            Ok(_) if framing::is_avro_json(part, headers) => decode_json(bytes, frame.body_start),
            Ok(schema) => decode_framed(schema, bytes, &frame),
            Err(error) => {
                decode_json_body(bytes, frame.body_start).unwrap_or_else(|| Decoded::binary(error))
            }
        };
        // A key that is a plain 64-bit integer starts with a zero byte too.
        let may_be_integer =
            part == Part::Key && bytes.len() == size_of::<u64>() && frame.body_start > 0;
        if may_be_integer && !is_exact(&decoded) {
            return Decoded::binary(DecodeError::Binary);
        }
        Decoded {
            schema_id: Some(frame.id),
            ..decoded
        }
    }

    /// Returns the schema of a value that was decoded with one.
    fn value_schema(&self, topic: &str, id: Option<SchemaId>) -> Option<&Schema> {
        id.and_then(|id| self.registry_schema(topic, id).ok())
            .or_else(|| self.schemas.local(topic, Part::Value))
    }

    fn frame<'a>(&self, part: Part, bytes: &[u8], headers: &[Header<'a>]) -> Option<Frame<'a>> {
        let id_type = self.settings.registry.unwrap_or_default();
        if id_type == IdType::Glue {
            return glue::frame(bytes);
        }
        framing::from_headers(part, headers, id_type)
            .or_else(|| framing::from_prefix(bytes, id_type))
    }

    fn registry_schema(&self, topic: &str, id: SchemaId) -> Result<&Schema, DecodeError> {
        match self.schemas.registered(topic, id) {
            Some(Some(Ok(schema))) => Ok(schema),
            Some(Some(Err(error))) => Err(DecodeError::SchemaInvalid(id, error.clone())),
            Some(None) => Err(DecodeError::SchemaMissing(id)),
            None if self.settings.registry.is_some() => Err(DecodeError::SchemaNotLoaded(id)),
            None => Err(DecodeError::NoRegistry(id)),
        }
    }

    /// Decodes with the topic's local schema. Returns `None` if there is none, or if the record
    /// names a schema that the registry should provide.
    fn decode_local(
        &self,
        topic: &str,
        part: Part,
        bytes: &[u8],
        frame: Option<&Frame<'_>>,
    ) -> Option<Decoded> {
        let schema = self.schemas.local(topic, part)?;
        let Some(frame) = frame else {
            return Some(decode_bare_or_json(schema, bytes));
        };
        // Bare Avro can start with a zero byte, so what looks like a prefix may be data.
        if frame.body_start > 0 {
            let bare = decode_bare(schema, bytes, 0);
            if bare.value.is_ok() || !frame.has_plausible_id() {
                return Some(bare);
            }
        }
        if self.settings.registry.is_some() {
            return None;
        }
        let decoded = decode_framed(schema, bytes, frame);
        // The record may have been written with another version of the schema, so a mismatch does
        // not make it malformed.
        is_exact(&decoded).then_some(Decoded {
            schema_id: Some(frame.id),
            ..decoded
        })
    }
}

struct Unpacked {
    compression: Note,
    bytes: Result<Vec<u8>, DecodeError>,
}

fn unpack(part: Part, bytes: &[u8], headers: &[Header<'_>]) -> Option<Unpacked> {
    let (compression, bytes) = match glue::unpack(bytes) {
        Some(unpacked) => (Note::Zlib, unpacked),
        None if part == Part::Value => (Note::Gzip, content::unpack(bytes, headers)?),
        None => return None,
    };
    Some(Unpacked { compression, bytes })
}

/// Whether the payload decoded and nothing was left over.
fn is_exact(decoded: &Decoded) -> bool {
    decoded.value.is_ok()
        && !decoded
            .notes
            .iter()
            .any(|note| matches!(note, Note::TrailingBytes(_)))
}

fn decode_framed(schema: &Schema, bytes: &[u8], frame: &Frame<'_>) -> Decoded {
    match &schema.0 {
        Compiled::Avro(schema) => avro::decode_framed(schema, bytes, frame.body_start),
        Compiled::Protobuf(schema) => protobuf::decode_framed(schema, bytes, frame),
        Compiled::Json(_) => decode_json(bytes, frame.body_start),
    }
}

/// Decodes a payload that does not name its schema.
fn decode_bare(schema: &Schema, bytes: &[u8], start: usize) -> Decoded {
    match &schema.0 {
        Compiled::Avro(schema) => avro::decode_bare(schema, bytes, start),
        Compiled::Protobuf(schema) => {
            protobuf::decode(schema, schema.default_message, bytes, start)
        }
        Compiled::Json(_) => decode_json(bytes, start),
    }
}

/// Falls back to JSON, which is what a misconfigured producer usually writes to a topic that has a
/// schema.
fn decode_bare_or_json(schema: &Schema, bytes: &[u8]) -> Decoded {
    let decoded = decode_bare(schema, bytes, 0);
    if decoded.value.is_ok() || decoded.format == Format::Json {
        return decoded;
    }
    if let Some(start) =
        framing::single_object_body_start(bytes).or_else(|| glue::body_start(bytes))
        && decoded.format == Format::Avro
    {
        return decode_bare(schema, bytes, start);
    }
    let Some(mut json) = decode_json_body(bytes, 0) else {
        return decoded;
    };
    json.notes.push(Note::JsonInsteadOf(decoded.format));
    json
}

fn decode_unframed(part: Part, bytes: &[u8], headers: &[Header<'_>]) -> Decoded {
    if let Some(decoded) = glue::body_start(bytes).and_then(|start| decode_json_body(bytes, start))
    {
        return decoded;
    }
    let policy = match part {
        Part::Key => JsonPolicy::IfStructured,
        Part::Value if content::is_json(headers) => JsonPolicy::Always,
        Part::Value => JsonPolicy::IfIntended,
    };
    let decoded = text::decode(bytes, policy);
    // A producer that writes JSON despite its header is a cause of failures, so that stays visible.
    if part == Part::Value
        && let Some(format) = content::unsupported(headers)
        && !(decoded.value.is_ok() && json::is_intended(bytes))
    {
        return Decoded::binary(DecodeError::Unsupported(format));
    }
    if decoded.value.is_err()
        && !json::is_intended(bytes)
        && let Some(framing) = framing::unsupported(part, bytes, headers)
    {
        return Decoded::binary(DecodeError::Unsupported(framing));
    }
    decoded
}

fn decode_json(bytes: &[u8], start: usize) -> Decoded {
    text::decode(&bytes[start..], JsonPolicy::Always).offset_by(start)
}

/// Decodes the body behind a prefix if it is JSON, which needs no schema. Avro can start with a
/// brace or a bracket by chance, so a body that does not parse counts as JSON only if it starts
/// with a quoted field name.
fn decode_json_body(bytes: &[u8], start: usize) -> Option<Decoded> {
    let body = &bytes[start..];
    let decoded = text::decode(body, JsonPolicy::IfStructured);
    if decoded.format == Format::Json {
        return Some(decoded.offset_by(start));
    }
    let fields = body.trim_ascii_start().strip_prefix(b"{")?;
    fields
        .trim_ascii_start()
        .starts_with(b"\"")
        .then(|| decode_json(bytes, start))
}
