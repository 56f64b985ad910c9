//! Matches a whole key or header value by its bytes, or by the way it is displayed.

use super::{is_printable, parse_hex};
use crate::{Decoded, DecodedMessage, Value, visible};
use std::collections::HashSet;

/// A set of texts, of which any may match.
#[derive(Clone, Default)]
pub struct Exact {
    texts: HashSet<Vec<u8>>,
    /// The bytes of the texts that are written as `0x…`, or are integers.
    binary: HashSet<Vec<u8>>,
    /// The texts that are JSON objects or arrays, without whitespace.
    json: HashSet<String>,
}

impl Exact {
    pub fn new<'a>(texts: impl IntoIterator<Item = &'a str>) -> Self {
        let mut exact = Self::default();
        for text in texts {
            exact.texts.insert(text.into());
            if text.starts_with("0x") && text.len().is_multiple_of(2) {
                exact.binary.extend(parse_hex(text));
            }
            // Java's serializers for Long and Integer write big-endian bytes.
            if let Some(number) = text
                .parse::<i64>()
                .ok()
                .filter(|number| number.to_string() == text)
            {
                exact.binary.insert(number.to_be_bytes().into());
                exact.binary.extend(
                    i32::try_from(number)
                        .ok()
                        .map(|number| number.to_be_bytes().into()),
                );
            }
            match Value::parse_json(text) {
                // Text with something invisible in it is displayed in quotes.
                Ok(Value::String(unquoted)) if visible(&unquoted) == text => {
                    exact.texts.insert(unquoted.as_bytes().into());
                }
                Ok(value @ (Value::Object(_) | Value::Array(_))) => {
                    exact.json.insert(value.to_json());
                }
                _ => {}
            }
        }
        exact
    }

    /// Hex stands only for bytes that are displayed that way, because a key such as an Ethereum
    /// address is text.
    pub fn matches_bytes(&self, bytes: &[u8]) -> bool {
        self.texts.contains(bytes) || (self.binary.contains(bytes) && !is_printable(bytes))
    }

    pub fn matches_decoded(&self, decoded: &Decoded) -> bool {
        match &decoded.value {
            Ok(Value::String(text)) => self.texts.contains(text.as_bytes()),
            Ok(value @ (Value::Object(_) | Value::Array(_))) => {
                self.json.contains(&value.to_json())
            }
            Ok(Value::Null | Value::Hidden(_)) | Err(_) => false,
            Ok(scalar) => self.texts.contains(scalar.to_json().as_bytes()),
        }
    }

    /// Header values have no schema, but can be text in another encoding.
    pub fn matches_header(&self, value: &[u8]) -> bool {
        let matches_as_text = || {
            let message = DecodedMessage::new(None, None, [(&b""[..], Some(value))]);
            message
                .headers()
                .get("")
                .and_then(Value::as_str)
                .is_some_and(|text| self.texts.contains(text.as_bytes()))
        };
        self.matches_bytes(value) || (!is_printable(value) && matches_as_text())
    }
}

/// Hides the texts, which are payload data.
impl std::fmt::Debug for Exact {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("<texts>")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_match_as_displayed() {
        let rows: [(&str, &[u8], bool); 13] = [
            ("42", b"\0\0\0\0\0\0\0*", true),
            ("42", b"\0\0\0*", true),
            ("042", b"\0\0\0*", false),
            ("cust-3", b"cust-3", true),
            ("cust-3", b"cust-3 ", false),
            (r#""cust-3 ""#, b"cust-3 ", true),
            (r#""cust-3""#, b"cust-3", false),
            ("0x00000000000003E8", b"\0\0\0\0\0\0\x03\xe8", true),
            ("0x6b31", b"0x6b31", true),
            ("0x6b31", b"k1", false),
            ("cust-3", b"\xff\xfec\0u\0s\0t\0-\x003\0", true),
            (r#"{"id": 7}"#, b"\0\0\0\0\x01{\"id\":7}", true),
            ("7", b"7.0", false),
        ];
        for (text, key, expected) in rows {
            let (exact, message) = (Exact::new([text]), DecodedMessage::new(Some(key), None, []));
            assert_eq!(
                exact.matches_bytes(key) || exact.matches_decoded(message.key()),
                expected,
                "{text} {key:?}"
            );
        }
    }

    #[test]
    fn headers_match_as_displayed() {
        assert!(Exact::new(["0x00ff"]).matches_header(b"\0\xff"));
        assert!(Exact::new(["Herr Müller"]).matches_header(b"Herr M\xfcller"));
        assert!(!Exact::new(["ACME"]).matches_header(b"acme"));
    }
}
