//! Decodes, filters, compares and edits message payloads. Everything here is pure: the operator fetches records and schemas.

mod decode;
pub mod edit;
pub mod explain;
pub mod filter;
mod schema;
mod search;
mod value;

pub use decode::{
    DecodeError, Decoded, DecodedMessage, Decoder, Defect, Encoding, Format, Header, IdType, Limit, MAX_BYTES,
    MAX_DEPTH, MAX_ITEMS, MAX_TEXT_BYTES, Note, Part, Settings, to_hex,
};
pub use filter::{Column, EvalError, Filter, FilterError, Outcome, Reads};
pub use schema::{Schema, SchemaError, SchemaFile, SchemaId, SchemaKind, Schemas};
pub use search::{Exact, Excerpt, RawSearch, Search, SearchError};
pub use value::{Number, Object, Text, Value, quote, visible};
