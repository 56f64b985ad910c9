//! The functions with a regular expression. It must be a constant, so that it is compiled once.

use super::regex::{Regex, RegexError};
use crate::filter::budget::Budget;
use crate::filter::compile::literal;
use crate::filter::eval::Flow;
use crate::filter::syntax::Term;
use crate::{FilterError, Value};
use jaq_core::load::lex::StrPart;
use jaq_core::path::Part;
use regex_automata::util::captures::Captures;
use std::sync::Arc;

#[derive(Clone)]
pub struct Substitution {
    pub(super) name: &'static str,
    pattern: Arc<Regex>,
    replacement: Vec<Piece>,
    is_global: bool,
}

#[derive(Clone)]
enum Piece {
    Text(String),
    Group(String),
}

/// Compiles the arguments of `test` or `capture`.
pub fn parse(
    name: &str,
    arguments: &[Term<'_>],
    max_regex_bytes: usize,
) -> Result<Arc<Regex>, FilterError> {
    let arguments: Option<Vec<_>> = arguments.iter().map(|term| literal(term).ok()).collect();
    let (pattern, flags) = match arguments.as_deref() {
        Some([Value::String(pattern)]) => (pattern, ""),
        Some([Value::String(pattern), Value::String(flags)]) => (pattern, flags.as_str()),
        _ => {
            let remedy = format!(r#"write a constant pattern, as in (.name | {name}("text"))"#);
            return Err(FilterError::new(
                format!("{name} has the wrong arguments"),
                remedy,
            ));
        }
    };
    if !flags.chars().all(|flag| flag == 'i') {
        return Err(FilterError::unsupported(
            &format!(r#"a flag of {name} other than "i""#),
            "remove it",
        ));
    }
    let built = Regex::new(pattern, !flags.is_empty(), max_regex_bytes).map(Arc::new);
    let remedy = r#"use the syntax of Rust's regex crate, or contains("text") for plain text"#;
    built.map_err(|error| regex_error(name, &error, remedy))
}

/// Returns the named groups of the first match.
pub(super) fn capture(pattern: &Regex, text: &str, budget: &Budget) -> Flow<Option<Value>> {
    let Some(found) = pattern.matches(text, budget).next() else {
        return Ok(None);
    };
    let groups = pattern.groups(text, found?, budget)?;
    let field = |name| {
        (
            name,
            group(text, &groups, name).map_or(Value::Null, Value::from),
        )
    };
    Ok(Some(Value::Object(
        pattern.group_names().map(field).collect(),
    )))
}

fn group<'t>(text: &'t str, groups: &Captures, name: &str) -> Option<&'t str> {
    Some(&text[groups.get_group_by_name(name)?])
}

fn regex_error(function: &str, error: &RegexError, syntax_remedy: &str) -> FilterError {
    let RegexError::Syntax(error) = error else {
        let remedy = r"repeat less, or write [a-z0-9] for \\w";
        return FilterError::new(format!("the pattern of {function} is too large"), remedy);
    };
    // The earlier lines quote the pattern.
    let message = error.to_string();
    let reason = message
        .lines()
        .last()
        .unwrap_or_default()
        .trim_start_matches("error: ");
    FilterError::new(
        format!("the pattern of {function} is invalid ({reason})"),
        syntax_remedy,
    )
}

impl Substitution {
    pub fn parse(
        name: &'static str,
        arguments: &[Term<'_>],
        max_regex_bytes: usize,
    ) -> Result<Self, FilterError> {
        let usage = || {
            let remedy = format!(
                r#"write {name}("pattern"; "replacement") with a semicolon, and add ; "i" to ignore case"#
            );
            FilterError::new(format!("{name} has the wrong arguments"), remedy)
        };
        let text = |term| match literal(term) {
            Ok(Value::String(text)) => Ok(text),
            _ => Err(usage()),
        };
        let (pattern, replacement, flags) = match arguments {
            [pattern, Term::Str(None, parts)] => (text(pattern)?, parts, "".into()),
            [pattern, Term::Str(None, parts), flags] => (text(pattern)?, parts, text(flags)?),
            _ => return Err(usage()),
        };
        if !flags.chars().all(|flag| matches!(flag, 'g' | 'i')) {
            return Err(FilterError::unsupported(
                &format!(r#"a flag of {name} other than "g" and "i""#),
                "remove it",
            ));
        }
        let built = Regex::new(&pattern, flags.contains('i'), max_regex_bytes).map(Arc::new);
        let remedy = r"use the syntax of Rust's regex crate, and put \\ before a special character";
        let pattern = built.map_err(|error| regex_error(name, &error, remedy))?;
        let replacement = parse_replacement(replacement, &pattern)?;
        Ok(Self {
            name,
            pattern,
            replacement,
            is_global: name == "gsub" || flags.contains('g'),
        })
    }

    pub(super) fn run(&self, text: &str, budget: &Budget) -> Flow<String> {
        let uses_groups = self
            .replacement
            .iter()
            .any(|piece| matches!(piece, Piece::Group(_)));
        let mut result = String::with_capacity(text.len());
        let mut copied = 0;
        let limit = if self.is_global { usize::MAX } else { 1 };
        for found in self.pattern.matches(text, budget).take(limit) {
            let found = found?;
            let groups = if uses_groups {
                Some(self.pattern.groups(text, found, budget)?)
            } else {
                None
            };
            result.push_str(&text[copied..found.start()]);
            copied = found.end();
            for piece in &self.replacement {
                let piece = match piece {
                    Piece::Text(text) => text,
                    Piece::Group(name) => groups
                        .as_ref()
                        .and_then(|groups| group(text, groups, name))
                        .unwrap_or_default(),
                };
                budget.write(piece.len().max(1))?;
                result.push_str(piece);
            }
        }
        Ok(result + &text[copied..])
    }
}

fn parse_replacement(
    parts: &[StrPart<&str, Term<'_>>],
    pattern: &Regex,
) -> Result<Vec<Piece>, FilterError> {
    let remedy = r#"name the group, as in sub("(?<id>[0-9]+)"; "A-\(.id)")"#;
    let mut pieces = Vec::new();
    for part in parts {
        let text = match part {
            StrPart::Str(text) => (*text).to_owned(),
            StrPart::Char(character) => character.to_string(),
            StrPart::Term(term) => {
                let other = || {
                    FilterError::unsupported(
                        "an interpolation other than a group in a replacement",
                        remedy,
                    )
                };
                let name = field_name(term).ok_or_else(other)?;
                let group =
                    Some(name).filter(|name| pattern.group_names().any(|known| known == name));
                let unknown = || {
                    FilterError::new(
                        "the replacement names a group that the pattern does not have",
                        remedy,
                    )
                };
                pieces.push(Piece::Group(group.ok_or_else(unknown)?));
                continue;
            }
        };
        match pieces.last_mut() {
            Some(Piece::Text(previous)) => previous.push_str(&text),
            _ => pieces.push(Piece::Text(text)),
        }
    }
    let has_reference =
        |piece: &Piece| matches!(piece, Piece::Text(text) if looks_like_reference(text));
    if pattern.has_groups() && pieces.iter().any(has_reference) {
        return Err(FilterError::new(
            r"in jq, $1 and \\1 in a replacement are plain text",
            remedy,
        ));
    }
    Ok(pieces)
}

/// Whether the text refers to a group as sed, Java or Rust would.
fn looks_like_reference(text: &str) -> bool {
    text.as_bytes()
        .windows(2)
        .any(|pair| matches!(pair, [b'$' | b'\\', b'1'..=b'9'] | b"${"))
}

fn field_name(term: &Term<'_>) -> Option<String> {
    let Term::Path(_, path) = term else {
        return None;
    };
    let [(Part::Index(name), _)] = &path.0[..] else {
        return None;
    };
    Some(literal(name).ok()?.as_str()?.to_owned())
}
