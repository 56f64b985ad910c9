//! Finds text wherever a message displays it: in the decoded value, the key or a header.

mod exact;
mod raw;

pub use exact::Exact;
pub use raw::RawSearch;

use crate::{Decoded, DecodedMessage, Value, to_hex, visible};
use regex::{Regex, RegexBuilder};
use std::fmt;
use std::ops::Range;

pub const MAX_SEARCH_CHARS: usize = 1024;
/// The pattern for every encoding of a longer text would be too large.
const MAX_RAW_CHARS: usize = 256;
/// Without `0x`, fewer bytes than this are more likely an order number than part of a hex dump.
const MIN_BARE_HEX_BYTES: usize = 4;
const CHARS_BEFORE: usize = 20;
const CHARS_AFTER: usize = 100;
const MAX_MATCHED_CHARS: usize = 200;
/// Brokers and replays add these headers, so they are not part of what the producer sent.
const ADDED_HEADERS: [&[u8]; 2] = [b"redrive.", b"__dlq.errors."];
/// Whitespace, also as it is escaped in a JSON string.
const SPACE: &str = r"(?:\s|\\[nrt])";

#[derive(Clone, Debug, thiserror::Error)]
pub enum SearchError {
    #[error("the text is empty or blank")]
    Empty,
    #[error("the text is longer than {MAX_SEARCH_CHARS} characters; search for a part of it")]
    TooLong,
}

/// Ignores case, the amount of whitespace, and whitespace around punctuation.
#[derive(Clone)]
pub struct Search {
    displayed: Regex,
    raw: Option<RawSearch>,
    /// The bytes that the text stands for, if it is hex.
    bytes: Option<Vec<u8>>,
    /// Whether the text is an ID or a word that the raw search finds in any verbatim value that
    /// displays it.
    is_word: bool,
}

/// A match and its surroundings. `…` marks a cut, and a match outside the value starts with `key: `
/// or the header's name.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Excerpt {
    pub before: String,
    pub matched: String,
    pub after: String,
}

impl Search {
    pub fn new(text: &str) -> Result<Self, SearchError> {
        let length = text.chars().count();
        // Whitespace is ignored, so it alone would match every message.
        if text.trim().is_empty() {
            return Err(SearchError::Empty);
        }
        if length > MAX_SEARCH_CHARS {
            return Err(SearchError::TooLong);
        }

        // A list ends a cut value with an ellipsis, which is easily copied along.
        let uncut = Some(text.trim_matches('…'))
            .filter(|uncut| !uncut.is_empty())
            .unwrap_or(text);
        let displayed = RegexBuilder::new(&pattern(uncut))
            .case_insensitive(true)
            .build();
        let raw = if length <= MAX_RAW_CHARS {
            Some(RawSearch::new(text).map_err(|_| SearchError::TooLong)?)
        } else {
            None
        };
        let is_word = text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_.@".contains(&byte));

        Ok(Self {
            is_word: is_word && length <= MAX_RAW_CHARS,
            displayed: displayed.map_err(|_| SearchError::TooLong)?,
            raw,
            bytes: parse_hex(uncut),
        })
    }

    pub fn is_match(&self, message: &DecodedMessage<'_>) -> bool {
        if self.is_in_raw_bytes(message) {
            return true;
        }
        // Decoding the value would take most of the time of a search for an ID.
        if self.is_word && message.is_value_verbatim() {
            return self.find_outside_value(message).is_some();
        }
        self.find_displayed(message).is_some()
    }

    /// Returns an empty match at the start of the value if the text occurs only in an encoded form,
    /// such as base64.
    pub fn find(&self, message: &DecodedMessage<'_>) -> Option<Excerpt> {
        let start_of_value =
            || Excerpt::new("", &display(message.value(), message.raw_value()), 0..0);
        let in_value = self.find_in_part("", message.value(), message.raw_value());
        let found = in_value.into_iter().chain(self.find_outside_value(message));
        let best = found.min_by_key(|excerpt| self.find_whole(&excerpt.to_string()).is_none());
        best.or_else(|| self.is_in_raw_bytes(message).then(start_of_value))
    }

    fn is_in_raw_bytes(&self, message: &DecodedMessage<'_>) -> bool {
        let Some(raw) = &self.raw else { return false };
        let headers = producer_headers(message).map(|(_, value)| value);
        [message.raw_value(), message.raw_key()]
            .into_iter()
            .chain(headers)
            .flatten()
            .any(|bytes| raw.is_match(bytes))
    }

    fn find_displayed(&self, message: &DecodedMessage<'_>) -> Option<Excerpt> {
        self.find_in_part("", message.value(), message.raw_value())
            .or_else(|| self.find_outside_value(message))
    }

    fn find_outside_value(&self, message: &DecodedMessage<'_>) -> Option<Excerpt> {
        self.find_in_part("key: ", message.key(), message.raw_key())
            .or_else(|| {
                producer_headers(message).find_map(|(name, value)| self.find_in_header(name, value))
            })
    }

    fn find_in_part(
        &self,
        label: &str,
        decoded: &Decoded,
        bytes: Option<&[u8]>,
    ) -> Option<Excerpt> {
        let bytes = bytes?;
        let in_text = match &decoded.value {
            Ok(Value::String(text)) => self
                .find_in_text(label, text)
                .or_else(|| self.find_in_text(label, &visible(text))),
            _ => self.find_in_text(label, &display(decoded, Some(bytes))),
        };
        in_text.or_else(|| self.find_hex(label, bytes))
    }

    /// A header is displayed as its name and value, in a table or with `:` or `=` between them.
    fn find_in_header(&self, name: &[u8], value: Option<&[u8]>) -> Option<Excerpt> {
        let name = String::from_utf8_lossy(name);
        let value = value.unwrap_or_default();
        let text = String::from_utf8_lossy(value);
        let in_line = |separator: &str| {
            let line = format!("{name}{separator}{text}");
            // The separator alone is no match, or a search for a space or `=` would select every
            // message with a header.
            let is_in_data = |found: &regex::Match<'_>| {
                found.start() < name.len() || found.end() > name.len() + separator.len()
            };
            self.displayed
                .find_iter(&line)
                .find(is_in_data)
                .map(|found| Excerpt::new("", &line, found.range()))
        };
        [": ", "=", " "]
            .into_iter()
            .find_map(in_line)
            .or_else(|| self.find_hex(&format!("{name}: "), value))
    }

    fn find_in_text(&self, label: &str, text: &str) -> Option<Excerpt> {
        let first = self.displayed.find(text)?.range();
        Some(Excerpt::new(
            label,
            text,
            self.find_whole(text).unwrap_or(first),
        ))
    }

    /// Returns the first match that is not part of a longer word or number.
    pub fn find_whole(&self, text: &str) -> Option<Range<usize>> {
        let mut matches = self.displayed.find_iter(text).map(|found| found.range());
        matches.find(|found| {
            !continues(text[..found.start].chars().rev()) && !continues(text[found.end..].chars())
        })
    }

    fn find_hex(&self, label: &str, bytes: &[u8]) -> Option<Excerpt> {
        let wanted = self.bytes.as_ref()?;
        if is_printable(bytes) {
            return None;
        }

        let start = "0x".len() + 2 * memchr::memmem::find(bytes, wanted)?;
        Some(Excerpt::new(
            label,
            &to_hex(bytes),
            start..start + 2 * wanted.len(),
        ))
    }
}

/// Hides the text, which can be payload data.
impl fmt::Debug for Search {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("<search>")
    }
}

impl Excerpt {
    fn new(label: &str, text: &str, found: Range<usize>) -> Self {
        let before = &text[..found.start];
        let start = before
            .char_indices()
            .rev()
            .nth(CHARS_BEFORE - 1)
            .map_or(0, |(index, _)| index);
        let matched = first_chars(&text[found.clone()], MAX_MATCHED_CHARS);
        let rest = &text[found.start + matched.len()..];
        let after = first_chars(rest, CHARS_AFTER);
        let ellipsis = |is_cut| if is_cut { "…" } else { "" };
        Self {
            before: [label, ellipsis(start > 0), &before[start..]].concat(),
            matched: matched.to_owned(),
            after: [after, ellipsis(after.len() < rest.len())].concat(),
        }
    }
}

impl fmt::Display for Excerpt {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{}{}", self.before, self.matched, self.after)
    }
}

/// Whether these characters, which lead away from a match, belong to its word or number.
fn continues(mut characters: impl Iterator<Item = char>) -> bool {
    match characters.next() {
        Some('.') => characters
            .next()
            .is_some_and(|character| character.is_ascii_digit()),
        next => next.is_some_and(char::is_alphanumeric),
    }
}

/// Whether the bytes are plain UTF-8 text, which is never displayed as hex.
fn is_printable(bytes: &[u8]) -> bool {
    str::from_utf8(bytes)
        .is_ok_and(|text| !text.contains(|c: char| c.is_control() && !c.is_ascii_whitespace()))
}

fn first_chars(text: &str, count: usize) -> &str {
    text.char_indices()
        .nth(count)
        .map_or(text, |(index, _)| &text[..index])
}

fn display(decoded: &Decoded, bytes: Option<&[u8]>) -> String {
    match &decoded.value {
        Ok(Value::String(text)) => text.to_string(),
        Ok(Value::Hidden(_)) | Err(_) => {
            String::from_utf8_lossy(bytes.unwrap_or_default()).into_owned()
        }
        Ok(value) => value.to_json(),
    }
}

fn producer_headers<'a>(message: &DecodedMessage<'a>) -> impl Iterator<Item = crate::Header<'a>> {
    let headers = message.raw_headers().iter().copied();
    headers.filter(|(name, _)| !ADDED_HEADERS.iter().any(|prefix| name.starts_with(prefix)))
}

/// Whitespace between two words must be there, so that `no table` does not find `notable`. Next to
/// JSON's punctuation it is optional, which makes compact and indented JSON equal.
fn pattern(text: &str) -> String {
    if text.trim().is_empty() {
        return regex::escape(text);
    }
    let is_structural = |c: char| "{}[]:,\"=<>".contains(c);
    let mut pattern = String::new();
    let mut previous = None;
    let mut follows_space = false;
    for character in text.chars() {
        if character.is_whitespace() {
            follows_space = true;
            continue;
        }
        match previous {
            None if follows_space && character.is_ascii_alphanumeric() => {
                pattern.push_str(r"(?-u:\b)")
            }
            Some(previous) if is_structural(previous) || is_structural(character) => {
                pattern.extend([SPACE, "*"])
            }
            Some(_) if follows_space => pattern.extend([SPACE, "+"]),
            _ => {}
        }
        match character {
            // A string is displayed with escapes inside JSON, and without them in a column.
            '"' => pattern.push_str(r#"\\*""#),
            '\\' => pattern.push_str(r"\\+"),
            _ => pattern.push_str(&regex::escape(character.encode_utf8(&mut [0; 4]))),
        }
        (previous, follows_space) = (Some(character), false);
    }
    if follows_space && previous.is_some_and(|last: char| last.is_ascii_alphanumeric()) {
        pattern.push_str(r"(?-u:\b)");
    }
    pattern
}

/// Reads `0x0001ff`, or bytes copied from a hex dump. A list may cut the last byte in half.
fn parse_hex(text: &str) -> Option<Vec<u8>> {
    let text = text.replace(char::is_whitespace, "").to_lowercase();
    let (digits, min_bytes) = text
        .strip_prefix("0x")
        .map_or((text.as_str(), MIN_BARE_HEX_BYTES), |digits| (digits, 1));
    let digits = digits
        .chars()
        .map(|digit| digit.to_digit(16))
        .collect::<Option<Vec<_>>>()?;
    let bytes: Vec<_> = digits
        .as_chunks::<2>()
        .0
        .iter()
        .map(|pair| (pair[0] * 16 + pair[1]) as u8)
        .collect();
    (bytes.len() >= min_bytes).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Format, Part};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    fn search(text: &str) -> Search {
        Search::new(text).expect("a search")
    }

    /// A message whose bytes contain nothing of what it displays, as with Avro.
    fn binary_message(value: Value) -> DecodedMessage<'static> {
        DecodedMessage::new(None, Some(b"\x02"), [])
            .with_decoded(Part::Value, Decoded::new(Format::Avro, Ok(value)))
    }

    proptest! {
        #[test]
        fn skipping_the_decoder_changes_no_result(
            value in r#"\{"[a-c]{1,2}": ?("([a-c1-3 .@-]|\\n|\\u000a|\\u0061|\u{200b}){0,6}"|[1-3]e[1-3]|1\.10)\}?"#,
            text in "[a-cA-Cnu0-3.@-]{1,3}",
        ) {
            let message = DecodedMessage::new(Some(b"n1"), Some(value.as_bytes()), []);
            prop_assert_eq!(search(&text).is_match(&message), search(&text).find(&message).is_some());
        }
    }

    #[test]
    fn header_separator_is_not_part_of_the_message() {
        let message = DecodedMessage::new(None, Some(b"x"), [(&b"tenant"[..], Some(&b"acme"[..]))]);
        for (text, is_found) in [
            ("=", false),
            (":", false),
            ("tenant=acme", true),
            ("tenant:", true),
        ] {
            assert_eq!(search(text).is_match(&message), is_found, "{text:?}");
        }
    }

    #[test]
    fn blank_text_is_refused() {
        assert!(matches!(Search::new(" \t"), Err(SearchError::Empty)));
    }

    #[test]
    fn whitespace_matters_only_between_words() {
        for (text, value, is_found) in [
            (r#""iban": null"#, r#"{"iban":null}"#, true),
            (r#""iban":null"#, "{\"iban\" :\n null", true),
            (r#"  "IBAN": null,"#, r#"{"iban":null,"a":1}"#, true),
            (r#""a":1,"b…"#, r#"{"a": 1, "bc": 2}"#, true),
            ("say \"hi\"  now", r#"{"a":"say \"hi\"\nnow"}"#, true),
            ("müller", r#"{"a":"M\u00dcller"}"#, true),
            ("cust-31", r#"{"a":"Y3VzdC0zMQ=="}"#, true),
            ("no table", "notable", false),
            ("notable", "no table", false),
            (" 42 ", "1423", false),
            ("12.5", "12. 5", false),
        ] {
            let message = DecodedMessage::new(None, Some(value.as_bytes()), []);
            assert_eq!(
                search(text).is_match(&message),
                is_found,
                "{text} in {value}"
            );
            assert_eq!(
                search(text).find(&message).is_some(),
                is_found,
                "{text} in {value}"
            );
        }
    }

    #[test]
    fn excerpt_names_the_part() {
        let headers: [crate::Header<'_>; 3] = [
            (b"tenant", Some(b"acme")),
            (b"trace", Some(b"\xff\x00\x10")),
            (b"redrive.replay", Some(b"first")),
        ];
        let value = format!(r#"{{"padding":"{}","iban":null}}"#, "x".repeat(30));
        let message = DecodedMessage::new(
            Some(b"\0\0\0\0\0\0\x03\xe8"),
            Some(value.as_bytes()),
            headers,
        );
        for (text, expected) in [
            (
                r#""iban": null"#,
                Some(r#"…xxxxxxxxxxxxxxxxxx","iban":null}"#),
            ),
            ("0x00000000000003E8", Some("key: 0x00000000000003e8")),
            ("00 00 03 e8", Some("key: 0x00000000000003e8")),
            ("tenant: acme", Some("tenant: acme")),
            ("0xff0010", Some("trace: 0xff0010")),
            ("03e8", None),
            ("first", None),
        ] {
            assert_eq!(
                search(text)
                    .find(&message)
                    .map(|excerpt| excerpt.to_string())
                    .as_deref(),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn longest_text_is_accepted() {
        let text = "\"ü\":".repeat(MAX_SEARCH_CHARS / 4);
        assert!(search(&text).is_match(&binary_message(text.as_str().into())));
        assert!(Search::new(&(text + "a")).is_err());
    }

    fn any_value() -> impl Strategy<Value = Value> {
        let text = "[aÜ1 ,:\"\\\\\n\u{feff}{]{0,5}";
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<i32>().prop_map(Value::from),
            text.prop_map(Value::from)
        ];
        leaf.prop_recursive(3, 8, 3, move |inner| {
            let object = prop::collection::vec((text, inner.clone()), 1..3);
            let object = object.prop_map(|fields| Value::Object(fields.into_iter().collect()));
            prop_oneof![
                object,
                prop::collection::vec(inner, 0..3).prop_map(Value::Array)
            ]
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 48, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn finds_any_displayed_lines(value in any_value(), first in 0..4_usize, count in 1..4_usize) {
            let value = Value::Array(vec![Value::Null, Value::Null, value]);
            let text = value.to_pretty_json().lines().skip(first).take(count).collect::<Vec<_>>().join("\n");
            prop_assert!(search(&text).is_match(&binary_message(value)), "{text}");
        }
    }
}
