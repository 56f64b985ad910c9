//! Conditions on text that departs from the spelling or the format that the others share.

use super::{Kind, MAX_LITERAL_BYTES, Proposer};
use crate::quote;
use jiff::Timestamp;
use std::collections::BTreeSet;

/// The number of other messages that must agree on a format before all messages are checked.
const PROBES: usize = 20;
/// A field with more values than this has no fixed vocabulary.
const MAX_VOCABULARY: usize = 30;

/// A way to misspell a value.
struct Misspelling {
    is_misspelled: fn(&str) -> bool,
    /// The regular expression that finds the misspelling.
    pattern: &'static str,
    note: &'static str,
}

const MISSPELLINGS: [Misspelling; 3] = [
    Misspelling {
        is_misspelled: |text| text.trim().len() < text.len(),
        pattern: r"^\s|\s$",
        note: "whitespace around the value",
    },
    Misspelling {
        is_misspelled: |text| text.bytes().any(|byte| byte.is_ascii_lowercase()),
        pattern: "[a-z]",
        note: "lowercase, unlike the others",
    },
    Misspelling {
        is_misspelled: |text| text.bytes().any(|byte| byte.is_ascii_uppercase()),
        pattern: "[A-Z]",
        note: "uppercase, unlike the others",
    },
];

impl<'a> Proposer<'_, 'a> {
    /// Returns the texts of the failed messages or of the others.
    fn texts(&self, is_failed: bool) -> impl Iterator<Item = &'a str> {
        let cells = self
            .field
            .cells
            .iter()
            .filter(move |cell| self.failed.contains(cell.row) == is_failed);
        cells.filter_map(|cell| cell.value.as_str())
    }

    /// Adds the values that differ from a value of the others only in case or whitespace.
    pub(super) fn add_misspellings(&mut self) {
        let mut vocabulary = BTreeSet::new();
        for text in self.texts(false) {
            vocabulary.insert(text);
            if vocabulary.len() > MAX_VOCABULARY {
                return;
            }
        }
        let mut variants: BTreeSet<_> = self.texts(true).collect();
        variants.retain(|text| {
            text.len() <= MAX_LITERAL_BYTES
                && !vocabulary.contains(text)
                && vocabulary
                    .iter()
                    .any(|known| known.eq_ignore_ascii_case(text.trim()))
        });
        for Misspelling {
            is_misspelled,
            pattern,
            note,
        } in MISSPELLINGS
        {
            let variants: Vec<_> = variants.iter().filter(|text| is_misspelled(text)).collect();
            if variants.is_empty() || vocabulary.iter().any(|known| is_misspelled(known)) {
                continue;
            }
            if let [text] = variants[..] {
                let rows = self.rows(|cell| cell.value.as_str() == Some(text));
                self.add_with_note(
                    Kind::Spelling,
                    format!("{} == {}", self.path, quote(text)),
                    Some(note.into()),
                    rows,
                );
            }
            let rows = self.rows(|cell| cell.value.as_str().is_some_and(is_misspelled));
            let expression = format!("({} | test({}))", self.path, quote(pattern));
            self.add_with_note(Kind::Spelling, expression, Some(note.into()), rows);
        }
    }

    /// Adds the texts that are no time where the others are, or that lack the shape of the others.
    pub(super) fn add_formats(&mut self) {
        let probes: Vec<_> = self.texts(false).take(PROBES).collect();
        if probes.len() < PROBES {
            return;
        }
        if probes.iter().all(|text| is_time(text)) {
            let expression = format!(
                "({} | try (fromdateiso8601 | false) catch true)",
                self.operand("string")
            );
            let rows = self.rows(|cell| cell.value.as_str().is_some_and(|text| !is_time(text)));
            self.add_with_note(
                Kind::Form,
                expression,
                Some("not a valid time with a zone".into()),
                rows,
            );
        } else if probes[0].len() <= MAX_LITERAL_BYTES
            && probes.iter().all(|text| shape(text).eq(shape(probes[0])))
        {
            let usual: Vec<_> = shape(probes[0]).collect();
            let rows = self.rows(|cell| {
                cell.value
                    .as_str()
                    .is_some_and(|text| !shape(text).eq(usual.iter().copied()))
            });
            let expression = format!("({} | test({}) | not)", self.path, quote(&pattern(&usual)));
            self.add_with_note(
                Kind::Shape,
                expression,
                Some("not in the format of the others".into()),
                rows,
            );
        }
    }
}

fn is_time(text: &str) -> bool {
    text.parse::<Timestamp>().is_ok()
}

/// Replaces each run of digits, of lowercase letters or of uppercase letters with `0`, `a` or `A`.
fn shape(text: &str) -> impl Iterator<Item = char> {
    let mut previous = ' ';
    text.chars().filter_map(move |character| {
        let class = match character {
            '0'..='9' => '0',
            'a'..='z' => 'a',
            'A'..='Z' => 'A',
            other => other,
        };
        let is_repeated = class == previous && class.is_ascii_alphanumeric();
        previous = class;
        (!is_repeated).then_some(class)
    })
}

fn pattern(shape: &[char]) -> String {
    let parts = shape.iter().map(|class| match class {
        '0' => "[0-9]+".into(),
        'a' => "[a-z]+".into(),
        'A' => "[A-Z]+".into(),
        '-' => "-".into(),
        other => regex::escape(&other.to_string()),
    });
    format!("^{}$", parts.collect::<String>())
}
