//! Hints about likely mistakes in rejected credentials. Values are never corrected, because they
//! may be intended, and never shown.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

/// Returns sentences to append to an authentication error, given pairs of label and value.
pub fn describe(values: [(&str, &str); 2]) -> String {
    values
        .into_iter()
        .filter_map(|(name, value)| Some(format!(". The {name} {}", hint(value)?)))
        .collect()
}

fn hint(value: &str) -> Option<&'static str> {
    const QUOTES: [char; 6] = ['"', '\'', '“', '”', '‘', '’'];
    let hints = [
        (value.ends_with(char::is_whitespace), "ends in a space"),
        (
            value.starts_with(char::is_whitespace),
            "begins with a space",
        ),
        (
            value.starts_with(QUOTES) && value.ends_with(QUOTES),
            "is in quotes, which count as part of it",
        ),
        (
            value.contains(['\u{a0}', '\u{200b}', '\u{feff}']),
            "contains an invisible character",
        ),
        (
            is_encoded_text(value),
            "looks like base64: it may have been encoded twice",
        ),
    ];
    hints
        .into_iter()
        .find_map(|(applies, hint)| applies.then_some(hint))
}

/// A random password may be valid base64, but it is unlikely to decode to text.
fn is_encoded_text(value: &str) -> bool {
    let is_text = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
    BASE64_STANDARD
        .decode(value)
        .is_ok_and(|bytes| bytes.len() > 3 && bytes.iter().all(is_text))
}
