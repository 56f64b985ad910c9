//! Writes JSON and plain text in the original's character encoding.

use std::borrow::Cow;

use super::draft::Draft;
use super::{Cause, json};
use crate::{Decoded, Encoding, Format, Note, Value};

pub const BYTE_ORDER_MARK: char = '\u{feff}';

pub fn write(
    decoded: &Decoded,
    body: &[u8],
    draft: &Draft<'_>,
    out: &mut Vec<u8>,
) -> Result<(), Cause> {
    let original = to_utf8(decoded, body);
    let mut text = String::with_capacity(original.len() + original.len() / 8);
    if decoded.format == Format::Json {
        let from_value = original
            .trim_start_matches(BYTE_ORDER_MARK)
            .trim_ascii_start();
        let value = from_value.trim_ascii_end();
        text.push_str(&original[..original.len() - from_value.len()]);
        json::write(draft, value, &mut text);
        text.push_str(&from_value[value.len()..]);
    } else {
        let not_text = Cause::WrongType {
            operation: "a rule that does not give text",
            found: "a plain text message",
        };
        // In UTF-8, the mark is part of the decoded text.
        if encoding(decoded) != Encoding::Utf8 && original.starts_with(BYTE_ORDER_MARK) {
            text.push(BYTE_ORDER_MARK);
        }
        text.push_str(draft.scalar().and_then(Value::as_str).ok_or(not_text)?);
    }
    match encoding(decoded) {
        Encoding::Utf8 => out.extend(text.as_bytes()),
        Encoding::Utf16Le => out.extend(text.encode_utf16().flat_map(u16::to_le_bytes)),
        Encoding::Utf16Be => out.extend(text.encode_utf16().flat_map(u16::to_be_bytes)),
        // JSON escapes what Latin-1 lacks. Plain text cannot, and fails the verification.
        Encoding::Latin1 => text
            .encode_utf16()
            .for_each(|unit| match u8::try_from(unit) {
                Ok(byte) => out.push(byte),
                Err(_) => out.extend(format!("\\u{unit:04x}").as_bytes()),
            }),
    }
    Ok(())
}

/// Transcodes a body, including its byte-order mark. What is invalid becomes U+FFFD.
pub fn to_utf8<'a>(decoded: &Decoded, body: &'a [u8]) -> Cow<'a, str> {
    let from_utf16 = |to_unit: fn([u8; 2]) -> u16| {
        String::from_utf16_lossy(
            &body
                .as_chunks()
                .0
                .iter()
                .copied()
                .map(to_unit)
                .collect::<Vec<_>>(),
        )
        .into()
    };
    match encoding(decoded) {
        // The strict conversion is several times faster.
        Encoding::Utf8 => {
            str::from_utf8(body).map_or_else(|_| String::from_utf8_lossy(body), Cow::Borrowed)
        }
        Encoding::Utf16Le => from_utf16(u16::from_le_bytes),
        Encoding::Utf16Be => from_utf16(u16::from_be_bytes),
        Encoding::Latin1 => body.iter().copied().map(char::from).collect(),
    }
}

fn encoding(decoded: &Decoded) -> Encoding {
    let noted = decoded.notes.iter().find_map(|note| match note {
        Note::Encoding(encoding) => Some(*encoding),
        _ => None,
    });
    noted.unwrap_or(Encoding::Utf8)
}
