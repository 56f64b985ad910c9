//! Decides, record by record, which format a key or value has, and decodes it.

mod decoded;
mod error;
mod framing;
mod json;
mod limits;
mod message;
mod text;

use std::sync::Arc;

pub use decoded::{Decoded, Format, Note};
pub use error::{DecodeError, Defect, Limit};
use framing::Frame;
pub(crate) use json::parse as parse_json;
pub use limits::{MAX_BYTES, MAX_DEPTH, MAX_ITEMS, MAX_TEXT_BYTES};
pub use message::{DecodedMessage, to_hex};
pub use text::Encoding;
use text::JsonPolicy;

use crate::{SchemaId, Schemas};

/// A record header's name and value.
pub type Header<'a> = (&'a [u8], Option<&'a [u8]>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Part {
    Key,
    Value,
}

/// What the number in a record's prefix means. The bytes don't say, and Apicurio has two ranges of IDs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum IdType {
    #[default]
    Confluent,
    GlobalId,
    ContentId,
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
        Self { settings, schemas: schemas.into() }
    }

    /// Returns the registry schema that [`Self::decode`] uses for this payload, whether or not it has been loaded.
    pub fn needed_schema(&self, topic: &str, part: Part, bytes: &[u8], headers: &[Header<'_>]) -> Option<SchemaId> {
        self.settings.registry?;
        let _ = self.schemas.local(topic, part);
        Some(self.frame(part, bytes, headers)?.id)
    }

    pub fn decode(&self, _topic: &str, part: Part, bytes: &[u8], headers: &[Header<'_>]) -> Decoded {
        if bytes.len() > MAX_BYTES {
            return Decoded::binary(DecodeError::Limit(Limit::Bytes));
        }
        match self.frame(part, bytes, headers) {
            Some(frame) => {
                let decoded = decode_json_body(bytes, frame.body_start);
                let decoded = decoded.unwrap_or_else(|| Decoded::binary(DecodeError::NoRegistry(frame.id)));
                Decoded { schema_id: Some(frame.id), ..decoded }
            }
            None => decode_unframed(part, bytes, headers),
        }
    }

    fn frame<'a>(&self, part: Part, bytes: &[u8], headers: &[Header<'a>]) -> Option<Frame<'a>> {
        let id_type = self.settings.registry.unwrap_or_default();
        framing::from_headers(part, headers, id_type).or_else(|| framing::from_prefix(bytes, id_type))
    }
}

fn decode_unframed(part: Part, bytes: &[u8], headers: &[Header<'_>]) -> Decoded {
    if let Some(decoded) = framing::glue_body_start(bytes).and_then(|start| decode_json_body(bytes, start)) {
        return decoded;
    }
    let policy = match part {
        Part::Key => JsonPolicy::IfStructured,
        Part::Value if has_json_content_type(headers) => JsonPolicy::Always,
        Part::Value => JsonPolicy::IfIntended,
    };
    let decoded = text::decode(bytes, policy);
    if decoded.value.is_err()
        && !json::is_intended(bytes)
        && let Some(framing) = framing::unsupported(part, bytes, headers)
    {
        return Decoded::binary(DecodeError::Unsupported(framing));
    }
    decoded
}

/// Decodes the body behind a prefix if it is JSON, which needs no schema. Avro can start with a brace or a bracket by
/// chance, so a body that does not parse counts as JSON only if it starts with a quoted field name.
fn decode_json_body(bytes: &[u8], start: usize) -> Option<Decoded> {
    let body = &bytes[start..];
    let mut decoded = text::decode(body, JsonPolicy::IfStructured);
    if decoded.format != Format::Json {
        let fields = body.trim_ascii_start().strip_prefix(b"{")?;
        if !fields.trim_ascii_start().starts_with(b"\"") {
            return None;
        }
        decoded = text::decode(body, JsonPolicy::Always);
    }
    Some(decoded.offset_by(start))
}

/// Recognizes `application/json` and types such as `application/cloudevents+json; charset=utf-8`.
fn has_json_content_type(headers: &[Header<'_>]) -> bool {
    let header = headers.iter().rev().find(|(name, _)| name.eq_ignore_ascii_case(b"content-type"));
    let Some((_, Some(content_type))) = header else { return false };
    let media_type = content_type.split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii();
    let suffix = media_type.rsplit(|byte| matches!(byte, b'/' | b'+')).next().unwrap_or_default();
    suffix.eq_ignore_ascii_case(b"json")
}
