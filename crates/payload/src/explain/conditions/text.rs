//! Conditions on free text: the characters and words that it contains or lacks.

use super::{Kind, MAX_LITERAL_BYTES, Proposer};
use crate::explain::rows::Rows;
use crate::explain::{MIN_SUPPORT, share};
use crate::quote;
use std::collections::HashMap;

/// The features of a text are bits. Each ASCII character has its own, except that these letters
/// stand for a class.
const CLASSES: [(u8, &str); 7] = [
    (LOWERCASE, "[a-z]"),
    (UPPERCASE, "[A-Z]"),
    (LETTER, "[A-Za-z]"),
    (DIGIT, "[0-9]"),
    (NON_ASCII, "[^[:ascii:]]"),
    (FOUR_BYTES, r"[\x{10000}-\x{10FFFF}]"),
    (PADDED, r"^\s|\s$"),
];
const LOWERCASE: u8 = b'a';
const UPPERCASE: u8 = b'A';
const LETTER: u8 = b'l';
const DIGIT: u8 = b'd';
const NON_ASCII: u8 = b'n';
/// Mostly emoji, which some databases refuse.
const FOUR_BYTES: u8 = b'e';
const PADDED: u8 = b'p';
/// Control characters, and the classes that often break a consumer.
const SUSPECT: u128 = u32::MAX as u128 | 1 << FOUR_BYTES | 1 << PADDED;

const MIN_WORD_BYTES: usize = 3;
const MAX_WORDS_PER_FIELD: usize = 3;
/// Limits the memory for counting words.
const MAX_DISTINCT_WORDS: usize = 20_000;

impl<'a> Proposer<'_, 'a> {
    /// Of a few fixed values, only the characters that are wrong in most text are of interest.
    pub(super) fn add_text(&mut self, is_enumeration: bool) {
        let texts: Vec<_> = self
            .field
            .cells
            .iter()
            .filter_map(|cell| Some((cell.row, cell.value.as_str()?)))
            .collect();
        self.add_characters(&texts, if is_enumeration { SUSPECT } else { u128::MAX });
        // Most free text has a word of its own.
        if !is_enumeration && !self.is_for_hints() {
            self.add_words(&texts);
        }
    }

    fn add_characters(&mut self, texts: &[(usize, &str)], wanted: u128) {
        let features: Vec<_> = texts
            .iter()
            .map(|(row, text)| (*row, features(text)))
            .collect();
        let in_any = features.iter().fold(0, |bits, (_, more)| bits | more);
        let in_all = features
            .iter()
            .fold(u128::MAX, |bits, (_, more)| bits & more);
        for feature in (0..128).filter(|feature| (wanted & in_any & !in_all) >> feature & 1 == 1) {
            let test = match CLASSES.iter().find(|(class, _)| *class == feature) {
                Some((_, pattern)) => format!("{} | test({})", self.path, quote(pattern)),
                None => format!(
                    "{} | contains({})",
                    self.path,
                    quote(&char::from(feature).to_string())
                ),
            };
            for (bit, expression) in [(1, format!("({test})")), (0, format!("({test} | not)"))] {
                let rows = features
                    .iter()
                    .filter(|(_, bits)| bits >> feature & 1 == bit)
                    .map(|(row, _)| *row);
                self.add(
                    Kind::Text,
                    expression,
                    Rows::new(self.failed.capacity(), rows),
                );
            }
        }
    }

    fn add_words(&mut self, texts: &[(usize, &'a str)]) {
        let mut counts = HashMap::<&str, WordCount>::new();
        for (row, text) in texts {
            let is_failed = self.failed.contains(*row);
            for word in words(text) {
                // The failed messages come first, and only their words are of interest.
                if is_failed && counts.len() < MAX_DISTINCT_WORDS {
                    counts.entry(word).or_default().add(*row, is_failed);
                } else if let Some(count) = counts.get_mut(word) {
                    count.add(*row, is_failed);
                }
            }
        }
        counts.retain(|_, count| count.failed + count.others >= MIN_SUPPORT);
        self.conditions.tests += counts.len();
        let all_failed = self.failed.count();
        let all_others = self.others.count();
        let difference =
            |count: WordCount| share(count.failed, all_failed) - share(count.others, all_others);
        let mut words: Vec<_> = counts
            .into_iter()
            .map(|(word, count)| (difference(count), word))
            .collect();
        words.sort_by(|a, b| b.0.total_cmp(&a.0).then_with(|| a.1.cmp(b.1)));
        for (_, word) in words.into_iter().take(MAX_WORDS_PER_FIELD) {
            let rows = texts
                .iter()
                .filter(|(_, text)| text.contains(word))
                .map(|(row, _)| *row);
            let expression = format!("({} | contains({}))", self.path, quote(word));
            self.add(
                Kind::Text,
                expression,
                Rows::new(self.failed.capacity(), rows),
            );
        }
    }
}

/// The number of messages that contain a word.
#[derive(Default)]
struct WordCount {
    failed: usize,
    others: usize,
    last_row: Option<usize>,
}

impl WordCount {
    fn add(&mut self, row: usize, is_failed: bool) {
        if self.last_row.replace(row) != Some(row) {
            *if is_failed {
                &mut self.failed
            } else {
                &mut self.others
            } += 1;
        }
    }
}

fn features(text: &str) -> u128 {
    let mut bits = u128::from(text.trim().len() < text.len()) << PADDED;
    for byte in text.bytes() {
        bits |= match byte {
            b'a'..=b'z' => 1 << LOWERCASE | 1 << LETTER,
            b'A'..=b'Z' => 1 << UPPERCASE | 1 << LETTER,
            b'0'..=b'9' => 1 << DIGIT,
            0xf0.. => 1 << NON_ASCII | 1 << FOUR_BYTES,
            128.. => 1 << NON_ASCII,
            _ => 1 << byte,
        };
    }
    bits
}

/// Leaves out a word that is the whole text, which an equality covers, and numbers, which are
/// mostly times and IDs.
fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric())
        .filter(move |word| {
            (MIN_WORD_BYTES..=MAX_LITERAL_BYTES).contains(&word.len())
                && word.len() < text.len()
                && word.starts_with(char::is_alphabetic)
        })
}
