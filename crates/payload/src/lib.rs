//! Decodes, filters and compares message payloads. Everything here is pure: the operator fetches records and schemas.

mod decode;
mod schema;
mod value;

pub use decode::{
    DecodeError, Decoded, DecodedMessage, Decoder, Defect, Encoding, Format, Header, IdType, Limit, MAX_BYTES,
    MAX_DEPTH, MAX_ITEMS, MAX_TEXT_BYTES, Note, Part, Settings, to_hex,
};
pub use schema::{Schema, SchemaError, SchemaFile, SchemaId, SchemaKind, Schemas};
pub use value::{Number, Object, Text, Value, quote, visible};
