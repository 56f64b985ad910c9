//! Bytes of a user's message in an answer.

use base64::{Engine, prelude::BASE64_STANDARD};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A key, a value or a header's value, or a piece of it. In JSON: `size`, and `text` where it is UTF-8, else `base64`.
#[derive(Serialize, Deserialize, Clone, Default, PartialEq, Eq)]
#[serde(into = "Written", try_from = "Written")]
pub struct Content {
    pub bytes: Vec<u8>,
    /// Bytes of the whole.
    pub size: usize,
}

impl Content {
    /// The first `most` bytes, or a few less where a character would be cut in two.
    pub fn excerpt(whole: &[u8], most: usize) -> Self {
        let piece = &whole[..most.min(whole.len())];
        let end = match str::from_utf8(piece) {
            Err(error) if error.error_len().is_none() && piece.len() < whole.len() => error.valid_up_to(),
            _ => piece.len(),
        };
        Self { bytes: piece[..end].to_vec(), size: whole.len() }
    }

    /// None where it is not UTF-8. It may hold control characters.
    pub fn text(&self) -> Option<&str> {
        str::from_utf8(&self.bytes).ok()
    }

    pub fn is_cut(&self) -> bool {
        self.bytes.len() < self.size
    }
}

/// Without the bytes, so that they can't slip into a log.
impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} bytes", self.bytes.len(), self.size)
    }
}

#[derive(Serialize, Deserialize)]
struct Written {
    size: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
}

impl From<Content> for Written {
    fn from(Content { bytes, size }: Content) -> Self {
        match String::from_utf8(bytes) {
            Ok(text) => Self { size, text: Some(text), base64: None },
            Err(other) => Self { size, text: None, base64: Some(BASE64_STANDARD.encode(other.as_bytes())) },
        }
    }
}

impl TryFrom<Written> for Content {
    type Error = base64::DecodeError;

    fn try_from(Written { size, text, base64 }: Written) -> Result<Self, Self::Error> {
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
    fn an_excerpt_of_text_stays_text_and_other_bytes_stay_whole() {
        assert_eq!(Content::excerpt("aä".as_bytes(), 2).text(), Some("a"));
        assert_eq!(Content::excerpt(b"a\xc3", 2).bytes, b"a\xc3");
        assert_eq!(Content::excerpt(b"\xff\xc3\xa4", 2).bytes, b"\xff\xc3");
    }
}
