//! Case-insensitive text search in bytes that also matches the ways in which serializers escape or
//! encode text.

use base64::Engine;
use base64::prelude::{BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD};
use regex::bytes::{Regex, RegexBuilder};
use std::collections::BTreeSet;

/// The base64 form of a shorter text would match by chance.
const MIN_BASE64_TEXT_BYTES: usize = 6;

#[derive(Clone, Debug)]
pub struct RawSearch {
    in_text: Regex,
    /// Matches wherever `in_text` does without an escape. It starts with literals, which makes it
    /// several times faster.
    prefilter: Regex,
    /// Matches Latin-1 and UTF-16. Their bytes mean other characters in UTF-8, so valid UTF-8 text
    /// is not searched with it.
    in_binary: Regex,
}

impl RawSearch {
    pub fn new(text: &str) -> Result<Self, regex::Error> {
        let any_of = |patterns: &[String]| {
            RegexBuilder::new(&patterns.join("|"))
                .unicode(false)
                .build()
        };
        let mut exact = vec![pattern(text, escaped)];
        let mut approximate = vec![pattern(text, unescaped)];
        for digits in in_base64(text) {
            exact.push(digits.concat());
            approximate.push(digits[1..digits.len() - 1].concat());
        }

        let utf16 = |order: fn(u16) -> [u8; 2]| {
            pattern(text, |character| {
                vec![literal(utf16_units(character).flat_map(order))]
            })
        };
        let in_binary = any_of(&[
            pattern(text, latin1),
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
        ])?;
        Ok(Self {
            in_text: any_of(&exact)?,
            prefilter: any_of(&approximate)?,
            in_binary,
        })
    }

    pub fn is_match(&self, bytes: &[u8]) -> bool {
        let may_be_in_text =
            memchr::memchr3(b'\\', b'%', b'&', bytes).is_some() || self.prefilter.is_match(bytes);
        let is_binary = || {
            memchr::memchr(0, bytes).is_some()
                || (!bytes.is_ascii() && str::from_utf8(bytes).is_err())
        };
        (may_be_in_text && self.in_text.is_match(bytes))
            || (is_binary() && self.in_binary.is_match(bytes))
    }
}

/// Builds a pattern in which each character may have any case and any of its `spellings`.
fn pattern(text: &str, spellings: impl Fn(char) -> Vec<String>) -> String {
    let alternatives = |character| {
        cases(character)
            .into_iter()
            .flat_map(&spellings)
            .collect::<Vec<_>>()
            .join("|")
    };
    text.chars()
        .map(|character| ["(?:", &alternatives(character), ")"].concat())
        .collect()
}

fn cases(character: char) -> BTreeSet<char> {
    let others = [
        character.to_lowercase().to_string(),
        character.to_uppercase().to_string(),
    ];
    others
        .iter()
        .filter_map(|other| other.parse().ok())
        .chain([character])
        .collect()
}

/// The spellings of a character that start with none of `\`, `%` and `&`. A URL has `+` for a
/// space.
fn unescaped(character: char) -> Vec<String> {
    vec![if character == ' ' {
        "[ +]".into()
    } else {
        literal(character.to_string().bytes())
    }]
}

/// The spellings of a character in UTF-8, JSON (including JSON nested in a JSON string), URLs and
/// XML.
fn escaped(character: char) -> Vec<String> {
    let plain = character.to_string();
    let json = utf16_units(character)
        .map(|unit| format!(r"\\+u(?i:{unit:04x})"))
        .collect::<Vec<_>>()
        .concat();
    let mut spellings = unescaped(character);
    spellings.push(json);
    if !character.is_ascii_alphanumeric() {
        spellings.push(
            plain
                .bytes()
                .map(|byte| format!("%(?i:{byte:02x})"))
                .collect::<Vec<_>>()
                .concat(),
        );
        spellings.push(format!("&#0*{0};|(?i:&#x0*{0:x};)", u32::from(character)));
        spellings.extend(short_escapes(character).map(str::to_owned));
    }
    spellings
}

fn short_escapes(character: char) -> Option<&'static str> {
    Some(match character {
        '"' => r#"\\+"|&quot;"#,
        '\\' => r"\\+",
        '/' => r"\\+/",
        '\n' => r"\\+n",
        '\r' => r"\\+r",
        '\t' => r"\\+t",
        '&' => "&amp;",
        '<' => "&lt;",
        '>' => "&gt;",
        '\'' => "&apos;",
        _ => return None,
    })
}

fn latin1(character: char) -> Vec<String> {
    vec![u8::try_from(character).map_or_else(
        |_| literal(character.to_string().bytes()),
        |byte| literal([byte]),
    )]
}

/// Patterns for the text as typed, in lowercase and in uppercase, at each of the three base64
/// alignments.
fn in_base64(text: &str) -> Vec<Vec<String>> {
    let texts = [text.to_owned(), text.to_lowercase(), text.to_uppercase()];
    let long = texts
        .iter()
        .filter(|text| text.len() >= MIN_BASE64_TEXT_BYTES);
    long.flat_map(|text| (0..3).map(|prefix_len| base64_after(prefix_len, text.as_bytes())))
        .collect()
}

/// A pattern for each digit of `text` after `prefix_len` bytes. The first and the last share bits
/// with unknown bytes.
fn base64_after(prefix_len: usize, text: &[u8]) -> Vec<String> {
    let text_digits = prefix_len * 8 / 6..((prefix_len + text.len()) * 8).div_ceil(6);
    let mut digits = vec![BTreeSet::new(); text_digits.len()];
    for neighbor in (0..16).map(|half| half * 0x11_u8) {
        let bytes = [&vec![neighbor; prefix_len], text, &[neighbor]].concat();
        for encoded in [
            BASE64_STANDARD_NO_PAD.encode(&bytes),
            BASE64_URL_SAFE_NO_PAD.encode(&bytes),
        ] {
            digits
                .iter_mut()
                .zip(encoded[text_digits.clone()].bytes())
                .for_each(|(choices, digit)| choices.extend([digit]));
        }
    }
    digits
        .into_iter()
        .map(|choices| ["[", &literal(choices), "]"].concat())
        .collect()
}

fn utf16_units(character: char) -> impl Iterator<Item = u16> {
    let mut utf16_units = [0; 2];
    let count = character.encode_utf16(&mut utf16_units).len();
    utf16_units.into_iter().take(count)
}

fn literal(bytes: impl IntoIterator<Item = u8>) -> String {
    bytes
        .into_iter()
        .map(|byte| format!(r"\x{byte:02x}"))
        .collect::<Vec<_>>()
        .concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    #[test]
    fn matches_encoded_text_without_false_positives() {
        let rows: [(&str, &[u8], bool); 14] = [
            ("müller", "Herr MÜLLER".as_bytes(), true),
            ("müller", b"M\\u00DCller", true),
            ("müller", b"M%C3%BCller", true),
            ("müller", b"M&#252;ller", true),
            ("müller", b"M\xfcller", true),
            ("eur", b"E\0U\0R\0", true),
            ("😀", b"\\ud83d\\ude00", true),
            (r#""iban": null"#, br#""{\"iban\": null}""#, true),
            ("a/b", br"a\/b", true),
            ("a.c", b"abc", false),
            ("ä", "中".as_bytes(), false),
            ("中", b"N-", false),
            ("cust-31", b"Y3VzdC0zMQ==", true),
            ("cust-32", b"Y3VzdC0zMQ==", false),
        ];
        for (text, bytes, is_found) in rows {
            assert_eq!(
                RawSearch::new(text).expect("a search").is_match(bytes),
                is_found,
                "{text} in {bytes:?}"
            );
        }
    }

    #[test]
    fn longest_allowed_text_matches() {
        let text = "𐐀".repeat(256);
        assert!(
            RawSearch::new(&text)
                .expect("a search")
                .is_match(text.to_lowercase().as_bytes())
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 48, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn matches_inside_any_text(before in "\\PC{0,4}", text in "\\PC{6,12}", after in "\\PC{0,4}") {
            let (search, whole) = (RawSearch::new(&text).expect("a search"), format!("{before}{text}{after}"));
            for encoded in [serde_json::json!(whole).to_string(), BASE64_STANDARD_NO_PAD.encode(&whole), whole] {
                prop_assert!(search.is_match(encoded.as_bytes()), "{encoded}");
            }
        }
    }
}
