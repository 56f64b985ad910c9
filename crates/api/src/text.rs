//! Rules for names and wording that the operator and the plugin share.

use std::fmt::Display;

/// Kafka's limit on the length of a topic name.
pub const MAX_TOPIC_NAME_BYTES: usize = 249;

/// Whether Kafka accepts the characters and the length of a topic name.
pub fn is_topic_name(name: &str) -> bool {
    (1..=MAX_TOPIC_NAME_BYTES).contains(&name.len())
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

/// Formats a count with a noun that has a regular plural: `1 message`, `1,204 messages`.
pub fn counted(count: impl TryInto<u8> + Display + Copy, noun: &str) -> String {
    format!(
        "{} {noun}{}",
        with_separators(count),
        if is_one(count) { "" } else { "s" }
    )
}

/// Replaces each `<singular|plural>` with the form that fits `count`. Topic and object names cannot
/// contain these characters.
///
/// ```
/// use redrive_api::text::pluralize;
/// assert_eq!(pluralize(1, "message<|s> <is|are> in <topic>"), "message is in <topic>");
/// assert_eq!(pluralize(0, "message<|s> <is|are> in <topic>"), "messages are in <topic>");
/// ```
pub fn pluralize(count: impl TryInto<u8>, text: &str) -> String {
    let is_singular = is_one(count);
    text.split_inclusive('>')
        .map(|piece| choose_form(piece, is_singular).unwrap_or_else(|| piece.into()))
        .collect()
}

fn choose_form(piece: &str, is_singular: bool) -> Option<String> {
    let (before, forms) = piece.strip_suffix('>')?.rsplit_once('<')?;
    let (singular, plural) = forms.split_once('|')?;
    Some([before, if is_singular { singular } else { plural }].concat())
}

fn is_one(count: impl TryInto<u8>) -> bool {
    matches!(count.try_into(), Ok(1))
}

/// Formats a number with thousands separators: `1,204`.
pub fn with_separators(count: impl Display) -> String {
    let mut text = count.to_string();
    let first_digit = usize::from(text.starts_with('-'));
    let mut end = text.len();
    while end > first_digit + 3 {
        end -= 3;
        text.insert(end, ',');
    }
    text
}

/// Matches control characters and Unicode bidirectional formatting characters.
pub fn is_unsafe_char(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Quotes a word for a POSIX shell if necessary. Control characters are escaped, because the plugin
/// would otherwise replace them and so change the command.
pub fn shell_quote(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:@=,+".contains(c);
    // zsh expands a word that starts with =.
    if !word.is_empty() && !word.starts_with('=') && word.chars().all(is_plain) {
        return word.into();
    }
    let quote = |c: char| match c {
        '\'' => r"'\''".into(),
        _ if is_unsafe_char(c) => c
            .to_string()
            .bytes()
            .map(|byte| format!(r"'$'\x{byte:02x}''"))
            .collect::<Vec<_>>()
            .concat(),
        _ => c.to_string(),
    };
    format!("'{}'", word.chars().map(quote).collect::<String>())
}

/// Decodes UTF-8, or UTF-16 as written by Windows PowerShell, and strips the byte-order mark.
pub fn decode_text(bytes: &[u8]) -> Option<String> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| match bytes.as_chunks::<2>() {
        (pairs, []) => char::decode_utf16(pairs.iter().copied().map(unit))
            .collect::<Result<String, _>>()
            .ok(),
        _ => None,
    };
    match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, text @ ..] | text => String::from_utf8(text.to_vec()).ok(),
    }
}

pub fn capitalize(text: &str) -> String {
    let mut chars = text.chars();
    chars
        .next()
        .into_iter()
        .flat_map(char::to_uppercase)
        .chain(chars)
        .collect()
}
