//! The functions with a regular expression. It must be a constant, so that it is compiled once.

use crate::filter::budget::Budget;
use crate::filter::compile::literal;
use crate::filter::eval::Flow;
use crate::filter::syntax::Term;
use crate::{FilterError, Value};
use jaq_core::load::lex::StrPart;
use jaq_core::path::Part;
use regex::{Regex, RegexBuilder};

#[derive(Clone)]
pub struct Substitution {
    pub(super) name: &'static str,
    pattern: Regex,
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
) -> Result<Regex, FilterError> {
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
    let built = RegexBuilder::new(pattern)
        .case_insensitive(!flags.is_empty())
        .size_limit(max_regex_bytes)
        .build();
    let remedy = r#"use the syntax of Rust's regex crate, or contains("text") for plain text"#;
    built.map_err(|error| regex_error(name, &error, remedy))
}

/// Returns the named groups of the first match.
pub(super) fn capture(pattern: &Regex, text: &str) -> Option<Value> {
    let captures = pattern.captures(text)?;
    let group = |name| {
        (
            name,
            captures
                .name(name)
                .map_or(Value::Null, |group| group.as_str().into()),
        )
    };
    Some(Value::Object(
        pattern.capture_names().flatten().map(group).collect(),
    ))
}

fn regex_error(function: &str, error: &regex::Error, syntax_remedy: &str) -> FilterError {
    let regex::Error::Syntax(message) = error else {
        let remedy = r"repeat less, or write [a-z0-9] for \\w";
        return FilterError::new(format!("the pattern of {function} is too large"), remedy);
    };
    // The earlier lines quote the pattern.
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
        let built = RegexBuilder::new(&pattern)
            .case_insensitive(flags.contains('i'))
            .size_limit(max_regex_bytes)
            .dfa_size_limit(max_regex_bytes)
            .build();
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
        // With a repetition, the search for each match may scan the whole rest of the text.
        let may_rescan = self.is_global && self.pattern.as_str().contains(['*', '+', '{']);
        let mut result = String::with_capacity(text.len());
        let mut copied = 0;
        for captures in
            self.pattern
                .captures_iter(text)
                .take(if self.is_global { usize::MAX } else { 1 })
        {
            let found = captures.get(0).expect("group 0 is the whole match");
            if may_rescan {
                budget.rescan(text.len() - copied)?;
            }
            result.push_str(&text[copied..found.start()]);
            copied = found.end();
            for piece in &self.replacement {
                let piece = match piece {
                    Piece::Text(text) => text,
                    Piece::Group(name) => captures.name(name).map_or("", |group| group.as_str()),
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
                let group = Some(name)
                    .filter(|name| pattern.capture_names().flatten().any(|known| known == name));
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
    if pattern.captures_len() > 1 && pieces.iter().any(has_reference) {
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
