//! Decodes, filters, compares and edits message payloads. Everything here is pure: the operator
//! fetches records and schemas.
//!
//! A [`Decoder`] turns a record's bytes into a [`DecodedMessage`]. Its key and value are each a
//! JSON-like [`Value`], whether they were JSON, Avro or Protobuf. A [`Filter`] or a [`Search`]
//! selects messages, [`explain`] finds what sets the failed ones apart, and [`edit`] changes a
//! value and encodes it in its original format. [`Masks`] decide what all of those may see.
//!
//! ```
//! # use redrive_payload::{Decoder, Filter, FilterError, Outcome};
//! let decoder = Decoder::default();
//! let message = decoder.message("orders", None, Some(br#"{"id": 7, "iban": null}"#.as_slice()), []);
//! assert_eq!(Filter::parse(".iban == null")?.evaluate(&message), Outcome::Match);
//! # Ok::<(), FilterError>(())
//! ```

mod decode;
pub mod edit;
pub mod explain;
pub mod filter;
mod mask;
mod schema;
mod search;
mod value;

pub use decode::{
    DecodeError, Decoded, DecodedMessage, Decoder, Defect, Encoding, Format, Header, IdType, Limit,
    MAX_BYTES, MAX_DEPTH, MAX_ITEMS, MAX_TEXT_BYTES, Note, Part, Settings, named_schema, to_hex,
};
pub use filter::{Column, EvalError, Filter, FilterError, Outcome, Reads};
pub use mask::{HIDDEN, Mask, MaskedRecord, Masks, Pattern};
pub use schema::{Encryption, Schema, SchemaError, SchemaFile, SchemaId, SchemaKind, Schemas};
pub use search::{Exact, Excerpt, RawSearch, Search, SearchError};
pub use value::{Hidden, Number, Object, Text, Value, quote, visible};
