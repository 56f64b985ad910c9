//! Finds the paths of rules that no message has. jq reads a mistyped field as null, and creates one
//! that is assigned.

use super::{Edit, Outcome};
use crate::DecodedMessage;
use crate::filter::usage::Usage;
use crate::filter::{Coverage, MissingPath};

#[derive(Clone)]
pub struct TypoCheck {
    usage: Usage,
    coverage: Coverage,
    erases: bool,
}

/// The paths are fit for a status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Typo {
    pub path: String,
    pub nearest: Option<String>,
    pub effect: TypoEffect,
    /// Whether messages have the path in another spelling, which the rules do not read.
    pub is_misspelled: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TypoEffect {
    /// The path is copied, and the edit turns a value into null.
    Erases,
    ReadsNull,
    /// The path is assigned, and a similar one exists.
    AddsField,
}

impl TypoCheck {
    pub fn new(edit: &Edit) -> Self {
        let usage = Usage::of_rules(&edit.0);
        let coverage = Coverage::of_paths(usage.read.iter().chain(&usage.written));
        Self {
            usage,
            coverage,
            erases: false,
        }
    }

    pub fn observe(&mut self, message: &DecodedMessage<'_>, outcome: &Outcome) {
        self.coverage.observe(message);
        self.erases |= matches!(outcome, Outcome::Changed(edited) if edited.erases);
    }

    pub fn typos(&self) -> Vec<Typo> {
        let Usage {
            read,
            copied,
            written,
            ..
        } = &self.usage;
        let classify = |missing: &MissingPath| {
            let is_read = read.contains(&missing.path);
            // A rule that reads the similar field renames it.
            let respelling = missing.respelling();
            let is_misspelled = respelling.is_some_and(|similar| !read.contains(similar));
            let effect = if is_read && self.erases && copied.contains(&missing.path) {
                TypoEffect::Erases
            } else if is_read && !written.contains(&missing.path) {
                TypoEffect::ReadsNull
            } else if is_misspelled {
                TypoEffect::AddsField
            } else {
                return None;
            };
            let nearest = missing.public_nearest().map(|path| path.redacted());
            Some(Typo {
                path: missing.path.redacted(),
                nearest,
                effect,
                is_misspelled,
            })
        };
        self.coverage
            .missing()
            .iter()
            .filter(|missing| missing.was_checked())
            .filter_map(classify)
            .collect()
    }
}
