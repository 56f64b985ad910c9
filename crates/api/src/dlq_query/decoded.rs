//! Decoded keys and values in a query answer.

use super::Content;
use serde::{Deserialize, Serialize};

/// A key or value as the operator decoded it, or the reason why it could not.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Decoded {
    /// The name to display, such as `JSON`, `Avro` or `text`. It is not an enum, so that clients
    /// can show formats that are newer than they are.
    pub format: String,
    /// The number or GUID that the schema registry knows the schema by.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema_id: Option<String>,
    /// The decoded value as compact JSON text, which keeps numbers exact. Plain text is a JSON
    /// string. `None` if there is an `error`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub json: Option<Content>,
    /// Why the bytes cannot be decoded. It never quotes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The byte at which a malformed payload fails to decode, counted from 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_position: Option<usize>,
    /// The `error` is not about this message: its schema could not be loaded, and a retry may
    /// succeed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub schema_unavailable: bool,
    /// What a reader would not see but a consumer may fail on, such as a byte-order mark.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

impl Decoded {
    /// The `format` of a payload that is itself JSON.
    pub const JSON: &str = "JSON";
    /// The `format` of a payload that was not recognized.
    pub const BINARY: &str = "binary";
}
