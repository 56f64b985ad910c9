//! Payload bytes in a query answer.

use base64::{Engine, prelude::BASE64_STANDARD};
use serde::{Deserialize, Serialize};
use std::fmt;

/// All or part of a key, value or header value. It serializes as `size` plus `text` if it is UTF-8,
/// or `base64` otherwise, and has `truncated: true` if it is only a part.
#[derive(Serialize, Deserialize, Clone, Default, PartialEq, Eq)]
#[serde(into = "ContentJson", try_from = "ContentJson")]
pub struct Content {
    pub bytes: Vec<u8>,
    /// The size in bytes before truncation.
    pub size: usize,
}

impl Content {
    /// Takes the first `max_bytes` bytes, or slightly fewer to avoid splitting a character.
    pub fn excerpt(bytes: &[u8], max_bytes: usize) -> Self {
        let prefix = &bytes[..max_bytes.min(bytes.len())];
        let end = match str::from_utf8(prefix) {
            Err(error) if error.error_len().is_none() && prefix.len() < bytes.len() => {
                error.valid_up_to()
            }
            _ => prefix.len(),
        };
        Self {
            bytes: prefix[..end].to_vec(),
            size: bytes.len(),
        }
    }

    /// Returns the content if it is UTF-8. It may contain control characters.
    pub fn text(&self) -> Option<&str> {
        str::from_utf8(&self.bytes).ok()
    }

    pub fn is_truncated(&self) -> bool {
        self.bytes.len() < self.size
    }
}

/// Omits the bytes so that payloads cannot leak into logs.
impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} bytes", self.bytes.len(), self.size)
    }
}

#[derive(Serialize, Deserialize)]
struct ContentJson {
    size: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    truncated: bool,
}

impl From<Content> for ContentJson {
    fn from(Content { bytes, size }: Content) -> Self {
        let truncated = bytes.len() < size;
        match String::from_utf8(bytes) {
            Ok(text) => Self {
                size,
                text: Some(text),
                base64: None,
                truncated,
            },
            Err(other) => Self {
                size,
                text: None,
                base64: Some(BASE64_STANDARD.encode(other.as_bytes())),
                truncated,
            },
        }
    }
}

impl TryFrom<ContentJson> for Content {
    type Error = base64::DecodeError;

    fn try_from(
        ContentJson {
            size, text, base64, ..
        }: ContentJson,
    ) -> Result<Self, Self::Error> {
        let bytes = match base64 {
            Some(base64) => BASE64_STANDARD.decode(base64)?,
            None => text.unwrap_or_default().into_bytes(),
        };
        Ok(Self { bytes, size })
    }
}

#[cfg(test)]
mod tests {
    use super::Content;

    #[test]
    fn excerpt_ends_on_character_boundary_only_for_text() {
        assert_eq!(Content::excerpt("aä".as_bytes(), 2).text(), Some("a"));
        assert_eq!(Content::excerpt(b"a\xc3", 2).bytes, b"a\xc3");
        assert_eq!(Content::excerpt(b"\xff\xc3\xa4", 2).bytes, b"\xff\xc3");
    }

    #[test]
    fn json_marks_truncated_content() {
        let json = |max_bytes| serde_json::to_string(&Content::excerpt(b"ab", max_bytes)).unwrap();
        assert_eq!(json(1), r#"{"size":2,"text":"a","truncated":true}"#);
        assert_eq!(json(2), r#"{"size":2,"text":"ab"}"#);
    }
}
