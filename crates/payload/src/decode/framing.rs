//! Finds the schema ID that a registry's serializer wrote in a header or in front of the payload.

use uuid::Uuid;

use super::{Header, IdType, Part, glue, text};
use crate::SchemaId;

const MAGIC_ID: u8 = 0;
const MAGIC_GUID: u8 = 1;
const MAX_PLAUSIBLE_ID: u64 = (1 << 24) - 1;
const SINGLE_OBJECT_PREFIX_BYTES: usize = 10;

pub struct Frame<'a> {
    pub id: SchemaId,
    /// The length of the prefix, which is 0 if the ID is in a header.
    pub body_start: usize,
    pub message_type: MessageType<'a>,
}

impl Frame<'_> {
    /// Registries count up from 1 or 100001, so a huge ID suggests that the prefix is really data.
    pub fn has_plausible_id(&self) -> bool {
        match self.id {
            SchemaId::Id(id) => u64::from(id) <= MAX_PLAUSIBLE_ID,
            SchemaId::GlobalId(id) | SchemaId::ContentId(id) => id <= MAX_PLAUSIBLE_ID,
            SchemaId::Guid(_) => true,
        }
    }
}

/// Where a Protobuf record says which message of its schema it holds.
#[derive(Clone, Copy)]
pub enum MessageType<'a> {
    /// The body starts with Confluent's indexes or Apicurio's type name.
    InBody,
    /// Confluent's indexes, from a header.
    Indexes(&'a [u8]),
    /// Apicurio's headers with the Java class and the Protobuf type. The class may be a generic
    /// one.
    Names([Option<&'a [u8]>; 2]),
    /// The body starts with AWS Glue's index.
    GlueIndex,
    /// The record does not say, so it holds the first message.
    First,
}

struct HeaderNames {
    confluent: &'static str,
    global_id: &'static str,
    content_id: &'static str,
    message_type: &'static str,
    encoding: &'static str,
    without_id: [&'static str; 2],
}

const KEY_HEADERS: HeaderNames = HeaderNames {
    confluent: "__key_schema_id",
    global_id: "apicurio.key.globalId",
    content_id: "apicurio.key.contentId",
    message_type: "apicurio.key.msgType",
    encoding: "apicurio.key.encoding",
    without_id: ["apicurio.key.contentHash", "apicurio.key.artifactId"],
};

const VALUE_HEADERS: HeaderNames = HeaderNames {
    confluent: "__value_schema_id",
    global_id: "apicurio.value.globalId",
    content_id: "apicurio.value.contentId",
    message_type: "apicurio.value.msgType",
    encoding: "apicurio.value.encoding",
    without_id: ["apicurio.value.contentHash", "apicurio.value.artifactId"],
};

fn header_names(part: Part) -> &'static HeaderNames {
    match part {
        Part::Key => &KEY_HEADERS,
        Part::Value => &VALUE_HEADERS,
    }
}

/// Returns the value of the last header with this name, which is the one that deserializers read.
fn last_header<'a>(headers: &[Header<'a>], name: &str) -> Option<&'a [u8]> {
    headers
        .iter()
        .rev()
        .find(|(key, _)| *key == name.as_bytes())?
        .1
}

/// Returns the schema that a key or value seems to name, without decoding it.
pub fn named_schema(part: Part, bytes: &[u8], headers: &[Header<'_>]) -> Option<SchemaId> {
    // A key that is a plain 64-bit integer starts with a zero byte too.
    let may_be_integer = part == Part::Key && bytes.len() == size_of::<u64>();
    let frame = match from_headers(part, headers, IdType::Confluent) {
        Some(frame) => frame,
        None if may_be_integer => return None,
        None => from_prefix(bytes, IdType::Confluent)?,
    };
    frame.has_plausible_id().then_some(frame.id)
}

pub fn from_headers<'a>(part: Part, headers: &[Header<'a>], id_type: IdType) -> Option<Frame<'a>> {
    let names = header_names(part);
    if let Some(header) = last_header(headers, names.confluent)
        && let Some((id, indexes)) = split_id(header, id_type)
    {
        let message_type = if indexes.is_empty() {
            MessageType::First
        } else {
            MessageType::Indexes(indexes)
        };
        return Some(Frame {
            id,
            body_start: 0,
            message_type,
        });
    }
    let number = |name| {
        Some(u64::from_be_bytes(
            last_header(headers, name)?.try_into().ok()?,
        ))
    };
    let global_id = number(names.global_id).map(SchemaId::GlobalId);
    let id = global_id.or_else(|| number(names.content_id).map(SchemaId::ContentId))?;
    let message_type = match [names.message_type, "apicurio.protobuf.type"]
        .map(|name| last_header(headers, name))
    {
        [None, None] => MessageType::First,
        type_names => MessageType::Names(type_names),
    };
    Some(Frame {
        id,
        body_start: 0,
        message_type,
    })
}

pub fn from_prefix(bytes: &[u8], id_type: IdType) -> Option<Frame<'static>> {
    let (id, body) = split_id(bytes, id_type)?;
    // Big-endian UTF-16 starts with a zero byte too, but would give an ID above 150 million.
    if text::detect_utf16(bytes).is_some() {
        return None;
    }
    Some(Frame {
        id,
        body_start: bytes.len() - body.len(),
        message_type: MessageType::InBody,
    })
}

fn split_id(bytes: &[u8], id_type: IdType) -> Option<(SchemaId, &[u8])> {
    match bytes.split_first()? {
        (&MAGIC_ID, rest) => split_number(rest, id_type),
        (&MAGIC_GUID, rest) => {
            let (guid, body) = rest.split_first_chunk()?;
            Some((SchemaId::Guid(Uuid::from_bytes(*guid)), body))
        }
        _ => None,
    }
}

/// Reads an ID of four bytes, or of eight if the first four are zero, as Apicurio's deserializer
/// does. No registry assigns the ID 0, so a small integer in eight bytes is not mistaken for a
/// prefix.
fn split_number(bytes: &[u8], id_type: IdType) -> Option<(SchemaId, &[u8])> {
    let (first, rest) = bytes.split_first_chunk()?;
    let is_wide = *first == [0; 4];
    let (digits, body) = if is_wide {
        rest.split_first_chunk()?
    } else {
        (first, rest)
    };
    let number = u32::from_be_bytes(*digits);
    let id = match id_type {
        _ if number == 0 => return None,
        IdType::GlobalId => SchemaId::GlobalId(number.into()),
        IdType::ContentId => SchemaId::ContentId(number.into()),
        // Only Apicurio writes eight bytes, and by default they hold a global ID.
        IdType::Confluent if is_wide => SchemaId::GlobalId(number.into()),
        IdType::Confluent | IdType::Glue => SchemaId::Id(number),
    };
    Some((id, body))
}

/// Whether Apicurio's serializer wrote Avro's JSON encoding instead of the binary one.
pub fn is_avro_json(part: Part, headers: &[Header<'_>]) -> bool {
    last_header(headers, header_names(part).encoding) == Some(b"JSON")
}

/// Returns where the body starts in Avro's single-object encoding, behind a marker and a schema
/// fingerprint.
pub fn single_object_body_start(bytes: &[u8]) -> Option<usize> {
    (bytes.starts_with(&[0xc3, 1]) && bytes.len() >= SINGLE_OBJECT_PREFIX_BYTES)
        .then_some(SINGLE_OBJECT_PREFIX_BYTES)
}

/// Names a framing that Redrive recognizes but cannot resolve.
pub fn unsupported(part: Part, bytes: &[u8], headers: &[Header<'_>]) -> Option<&'static str> {
    if header_names(part)
        .without_id
        .iter()
        .any(|name| last_header(headers, name).is_some())
    {
        return Some("an Apicurio schema reference without a global ID or content ID");
    }
    let is_glue = glue::frame(bytes).is_some();
    is_glue.then_some(
        "AWS Glue's format without https://glue.REGION.amazonaws.com as the schema registry",
    )
}
