//! Decodes payloads that need no schema: JSON and plain text, in UTF-8, UTF-16 or Latin-1.

use std::borrow::Cow;
use std::fmt;

use super::{DecodeError, Decoded, Defect, Format, Note, json};

const BYTE_ORDER_MARK: char = '\u{feff}';
/// Without a byte-order mark, shorter data is more likely a binary integer than UTF-16.
const MIN_UTF16_BYTES: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Encoding {
    Utf8,
    Utf16Le,
    Utf16Be,
    Latin1,
}

impl fmt::Display for Encoding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Utf8 => "UTF-8",
            Self::Utf16Le => "UTF-16LE",
            Self::Utf16Be => "UTF-16BE",
            Self::Latin1 => "Latin-1",
        })
    }
}

/// When text is read as JSON.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum JsonPolicy {
    /// For header values, which are compared as text.
    Never,
    /// For keys: `42` and `{tenant}:7` are text, and only a valid object or array is JSON.
    IfStructured,
    /// For values: valid JSON is JSON, and what only begins like JSON is malformed.
    IfIntended,
    /// For payloads whose schema or content type says JSON.
    Always,
}

pub fn decode(bytes: &[u8], policy: JsonPolicy) -> Decoded {
    let source = Source::new(bytes);
    let mut decoded = source
        .decode_json(policy)
        .unwrap_or_else(|| source.decode_text());
    if decoded.format != Format::Binary {
        if source.encoding != Encoding::Utf8 {
            decoded.notes.push(Note::Encoding(source.encoding));
        }
        if source.text.starts_with(BYTE_ORDER_MARK) {
            decoded.notes.push(Note::ByteOrderMark);
        }
    }
    decoded
}

/// Recognizes UTF-16 by its byte-order mark, or by starting with three ASCII characters.
pub fn detect_utf16(bytes: &[u8]) -> Option<Encoding> {
    let is_ascii_text = |byte: u8| byte.is_ascii() && !is_binary(char::from(byte));
    match bytes {
        [0xff, 0xfe, ..] => Some(Encoding::Utf16Le),
        [0xfe, 0xff, ..] => Some(Encoding::Utf16Be),
        _ => match *bytes.first_chunk::<MIN_UTF16_BYTES>()? {
            [a, 0, b, 0, c, 0] if [a, b, c].into_iter().all(is_ascii_text) => {
                Some(Encoding::Utf16Le)
            }
            [0, a, 0, b, 0, c] if [a, b, c].into_iter().all(is_ascii_text) => {
                Some(Encoding::Utf16Be)
            }
            _ => None,
        },
    }
}

/// Control characters mark data as binary, except for whitespace and the escape that colors a log
/// line.
pub fn is_binary(c: char) -> bool {
    c < ' ' && !matches!(c, '\t' | '\n' | '\r' | '\u{c}' | '\u{1b}')
}

/// Whether invalid UTF-8 is plausible as Latin-1: it is at least half ASCII and has no C1 control
/// characters.
fn is_latin1(bytes: &[u8]) -> bool {
    let non_ascii = bytes.iter().filter(|byte| !byte.is_ascii()).count();
    non_ascii * 2 <= bytes.len() && !bytes.iter().any(|byte| (0x80..0xa0).contains(byte))
}

/// A payload transcoded to UTF-8, up to its first invalid character.
struct Source<'a> {
    text: Cow<'a, str>,
    encoding: Encoding,
    /// Why `text` does not cover the whole payload.
    defect: Option<Defect>,
    byte_count: usize,
}

impl<'a> Source<'a> {
    fn new(bytes: &'a [u8]) -> Self {
        if let Some(encoding) = detect_utf16(bytes) {
            return Self::from_utf16(bytes, encoding);
        }
        let byte_count = bytes.len();
        let error = match str::from_utf8(bytes) {
            Ok(text) => {
                return Self {
                    text: text.into(),
                    encoding: Encoding::Utf8,
                    defect: None,
                    byte_count,
                };
            }
            Err(error) => error,
        };
        let valid = bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        // A valid multi-byte character before the error shows that this is damaged UTF-8.
        if valid.is_ascii() && is_latin1(bytes) {
            let text = bytes.iter().copied().map(char::from).collect();
            return Self {
                text,
                encoding: Encoding::Latin1,
                defect: None,
                byte_count,
            };
        }
        let defect = if error.error_len().is_none() {
            Defect::EndsEarly
        } else {
            Defect::Invalid("UTF-8 sequence")
        };
        Self {
            text: valid.into(),
            encoding: Encoding::Utf8,
            defect: Some(defect),
            byte_count,
        }
    }

    fn from_utf16(bytes: &[u8], encoding: Encoding) -> Self {
        let to_unit = if encoding == Encoding::Utf16Le {
            u16::from_le_bytes
        } else {
            u16::from_be_bytes
        };
        let (pairs, odd_byte) = bytes.as_chunks::<2>();
        let mut text = String::with_capacity(pairs.len());
        let mut defect = if odd_byte.is_empty() {
            None
        } else {
            Some(Defect::EndsEarly)
        };
        for c in char::decode_utf16(pairs.iter().copied().map(to_unit)) {
            let Ok(c) = c else {
                defect = Some(Defect::Invalid("UTF-16 sequence"));
                break;
            };
            text.push(c);
        }
        Self {
            text: text.into(),
            encoding,
            defect,
            byte_count: bytes.len(),
        }
    }

    /// Returns `None` if the payload should be read as plain text instead.
    fn decode_json(&self, policy: JsonPolicy) -> Option<Decoded> {
        let json = self
            .text
            .strip_prefix(BYTE_ORDER_MARK)
            .unwrap_or(&self.text);
        let should_parse = match policy {
            JsonPolicy::Never => false,
            JsonPolicy::IfStructured => json.trim_ascii_start().starts_with(['{', '[']),
            JsonPolicy::IfIntended | JsonPolicy::Always => true,
        };
        if !should_parse {
            return None;
        }
        let start = self.text.len() - json.len();
        let result = json::parse(json)
            .map_err(|error| error.map_position(|index| self.byte_position(start + index)));
        let result = match (result, self.defect) {
            (
                Ok(_)
                | Err(DecodeError::Malformed {
                    defect: Defect::EndsEarly,
                    ..
                }),
                Some(defect),
            ) => {
                let is_cut = defect == Defect::EndsEarly;
                let position = if is_cut {
                    self.byte_count
                } else {
                    self.byte_position(self.text.len())
                };
                Err(DecodeError::Malformed {
                    format: Format::Json,
                    defect,
                    position,
                })
            }
            (result, _) => result,
        };
        let is_json = result.is_ok()
            || policy == JsonPolicy::Always
            || (policy == JsonPolicy::IfIntended && json::is_intended(json.as_bytes()));
        is_json.then(|| Decoded::new(Format::Json, result))
    }

    fn decode_text(&self) -> Decoded {
        if self.defect.is_some() || self.text.contains(is_binary) {
            return Decoded::new(Format::Binary, Err(DecodeError::Binary));
        }
        let content = self
            .text
            .strip_prefix(BYTE_ORDER_MARK)
            .unwrap_or(&self.text);
        // A UTF-16 decoder consumes the mark, while a UTF-8 decoder hands it to the application as
        // part of the text.
        let text = if self.encoding == Encoding::Utf8 {
            &self.text
        } else {
            content
        };
        Decoded::new(Format::Text, Ok(text.into())).with_whitespace_notes()
    }

    /// Translates an index into `text` to a position in the payload.
    fn byte_position(&self, index: usize) -> usize {
        match self.encoding {
            Encoding::Utf8 => index,
            Encoding::Latin1 => self.text[..index].chars().count(),
            Encoding::Utf16Le | Encoding::Utf16Be => self.text[..index].encode_utf16().count() * 2,
        }
    }
}
