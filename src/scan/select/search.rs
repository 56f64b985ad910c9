//! Finds a text in bytes, in any letter case and however a serializer may have spelt it. Pure.

use base64::Engine;
use base64::prelude::{BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD};
use regex::bytes::{Regex, RegexBuilder};
use std::collections::BTreeSet;

/// The base64 of a shorter text would be found by chance.
const SHORTEST_IN_BASE64: usize = 6;

#[derive(Clone, Debug)]
pub struct Search {
    in_text: Regex,
    /// Latin-1 and UTF-16. Their bytes mean other letters in UTF-8, so they are not looked for there.
    in_binary: Regex,
}

impl Search {
    pub fn new(text: &str) -> Result<Self, regex::Error> {
        let any = |patterns: &[String]| RegexBuilder::new(&patterns.join("|")).unicode(false).build();
        let in_text = any(&[vec![spelt(text, escaped)], in_base64(text)].concat())?;
        let wide = |order: fn(u16) -> [u8; 2]| spelt(text, |letter| vec![literal(units(letter).flat_map(order))]);
        let in_binary = any(&[spelt(text, latin1), wide(u16::to_le_bytes), wide(u16::to_be_bytes)])?;
        Ok(Self { in_text, in_binary })
    }

    pub fn finds(&self, bytes: &[u8]) -> bool {
        let is_binary = || bytes.contains(&0) || str::from_utf8(bytes).is_err();
        self.in_text.is_match(bytes) || (is_binary() && self.in_binary.is_match(bytes))
    }
}

/// A pattern in which each letter may have any case and any of its `spellings`.
fn spelt(text: &str, spellings: impl Fn(char) -> Vec<String>) -> String {
    let any = |letter| cases(letter).into_iter().flat_map(&spellings).collect::<Vec<_>>().join("|");
    text.chars().map(|letter| ["(?:", &any(letter), ")"].concat()).collect()
}

fn cases(letter: char) -> BTreeSet<char> {
    let others = [letter.to_lowercase().to_string(), letter.to_uppercase().to_string()];
    others.iter().filter_map(|other| other.parse().ok()).chain([letter]).collect()
}

/// In UTF-8, JSON (also JSON within JSON), a URL and XML.
fn escaped(letter: char) -> Vec<String> {
    let plain = letter.to_string();
    let json = units(letter).map(|unit| format!(r"\\+u(?i:{unit:04x})")).collect::<Vec<_>>().concat();
    let mut all = vec![literal(plain.bytes()), json];
    if !letter.is_ascii_alphanumeric() {
        all.push(plain.bytes().map(|byte| format!("%(?i:{byte:02x})")).collect::<Vec<_>>().concat());
        all.push(format!("&#0*{0};|(?i:&#x0*{0:x};)", u32::from(letter)));
        all.extend(short_escapes(letter).map(str::to_owned));
    }
    all
}

fn short_escapes(letter: char) -> Option<&'static str> {
    Some(match letter {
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
        ' ' => r"\+",
        _ => return None,
    })
}

fn latin1(letter: char) -> Vec<String> {
    vec![u8::try_from(letter).map_or_else(|_| literal(letter.to_string().bytes()), |byte| literal([byte]))]
}

/// As typed, in lower and in upper case, at each of the three places where it may begin.
fn in_base64(text: &str) -> Vec<String> {
    let texts = [text.to_owned(), text.to_lowercase(), text.to_uppercase()];
    let long = texts.iter().filter(|text| text.len() >= SHORTEST_IN_BASE64);
    long.flat_map(|text| (0..3).map(|before| base64_after(before, text.as_bytes()))).collect()
}

/// The first and the last digit share their bits with the neighbours, whatever those are.
fn base64_after(before: usize, text: &[u8]) -> String {
    let own = before * 8 / 6..((before + text.len()) * 8).div_ceil(6);
    let mut digits = vec![BTreeSet::new(); own.len()];
    for neighbour in (0..16).map(|half| half * 0x11_u8) {
        let bytes = [&vec![neighbour; before], text, &[neighbour]].concat();
        for written in [BASE64_STANDARD_NO_PAD.encode(&bytes), BASE64_URL_SAFE_NO_PAD.encode(&bytes)] {
            digits.iter_mut().zip(written[own.clone()].bytes()).for_each(|(any, digit)| any.extend([digit]));
        }
    }
    digits.into_iter().map(|any| ["[", &literal(any), "]"].concat()).collect()
}

fn units(letter: char) -> impl Iterator<Item = u16> {
    let mut units = [0; 2];
    let count = letter.encode_utf16(&mut units).len();
    units.into_iter().take(count)
}

fn literal(bytes: impl IntoIterator<Item = u8>) -> String {
    bytes.into_iter().map(|byte| format!(r"\x{byte:02x}")).collect::<Vec<_>>().concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    #[test]
    fn a_text_is_found_however_it_is_spelt_and_nothing_else_is() {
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
            assert_eq!(Search::new(text).expect("a search").finds(bytes), is_found, "{text} in {bytes:?}");
        }
    }

    #[test]
    fn the_longest_text_can_be_looked_for() {
        let text = "𐐀".repeat(256);
        assert!(Search::new(&text).expect("a search").finds(text.to_lowercase().as_bytes()));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 48, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_text_is_found_between_any_neighbours(before in "\\PC{0,4}", text in "\\PC{6,12}", after in "\\PC{0,4}") {
            let (search, whole) = (Search::new(&text).expect("a search"), format!("{before}{text}{after}"));
            for written in [serde_json::json!(whole).to_string(), BASE64_STANDARD_NO_PAD.encode(&whole), whole] {
                prop_assert!(search.finds(written.as_bytes()), "{written}");
            }
        }
    }
}
