//! What is odd about credentials that were refused. Each may be meant, so none is mended, and no value is ever shown.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

/// Sentences to follow a refusal, for values by their names.
pub fn of(values: [(&str, &str); 2]) -> String {
    values.into_iter().filter_map(|(name, value)| Some(format!(". The {name} {}", slip(value)?))).collect()
}

fn slip(value: &str) -> Option<&'static str> {
    const QUOTES: [char; 6] = ['"', '\'', '“', '”', '‘', '’'];
    let slips = [
        (value.ends_with(char::is_whitespace), "ends in a space"),
        (value.starts_with(char::is_whitespace), "begins with a space"),
        (value.starts_with(QUOTES) && value.ends_with(QUOTES), "stands in quotes, which count as part of it"),
        (value.contains(['\u{a0}', '\u{200b}', '\u{feff}']), "has an invisible character in it"),
        (is_encoded_text(value), "looks like base64: it may have been encoded twice"),
    ];
    slips.into_iter().find_map(|(is_so, slip)| is_so.then_some(slip))
}

/// A random password may be base64 too, but hardly that of text.
fn is_encoded_text(value: &str) -> bool {
    let is_text = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
    BASE64_STANDARD.decode(value).is_ok_and(|bytes| bytes.len() > 3 && bytes.iter().all(is_text))
}
