//! The functions that can follow `|=`.

use jaq_core::load::lex::StrPart;
use jaq_core::path::Part;
use regex::{Regex, RegexBuilder};

use super::Cause;
use super::apply::Budget;
use super::lint::FUNCTIONS;
use crate::filter::compile::{self, Term};
use crate::{FilterError, Number, Value};

pub enum Function {
    ToNumber,
    ToString,
    Upcase,
    Downcase,
    Substitute(Substitution),
}

pub struct Substitution {
    name: &'static str,
    pattern: Regex,
    replacement: Vec<Piece>,
    is_global: bool,
}

enum Piece {
    Text(String),
    Group(String),
}

impl Function {
    pub fn parse(name: &str, arguments: &[Term<'_>], max_regex_bytes: usize) -> Result<Self, FilterError> {
        match (name, arguments) {
            ("tonumber", []) => Ok(Self::ToNumber),
            ("tostring", []) => Ok(Self::ToString),
            ("ascii_upcase", []) => Ok(Self::Upcase),
            ("ascii_downcase", []) => Ok(Self::Downcase),
            ("sub", _) => Substitution::parse("sub", arguments, max_regex_bytes).map(Self::Substitute),
            ("gsub", _) => Substitution::parse("gsub", arguments, max_regex_bytes).map(Self::Substitute),
            (_, []) | ("del", _) => {
                Err(FilterError::new(format!("{name} cannot follow |="), format!("assign with =; {FUNCTIONS}")))
            }
            _ => Err(FilterError::new(format!("{name} takes no arguments"), format!("write .name |= {name}"))),
        }
    }

    pub fn call(&self, input: &Value, budget: &mut Budget) -> Result<Value, Cause> {
        let text = |operation| input.as_str().ok_or(Cause::WrongType { operation, found: input.type_with_article() });
        Ok(match (self, input) {
            (Self::ToNumber, Value::Number(_)) | (Self::ToString, Value::String(_)) => input.clone(),
            (Self::ToNumber, _) => to_number(text("tonumber")?).ok_or(Cause::NotANumber)?.into(),
            (Self::ToString, _) => input.to_json().into(),
            (Self::Upcase, _) => text("ascii_upcase")?.to_ascii_uppercase().into(),
            (Self::Downcase, _) => text("ascii_downcase")?.to_ascii_lowercase().into(),
            (Self::Substitute(substitution), _) => substitution.run(text(substitution.name)?, budget)?.into(),
        })
    }
}

/// Like jq, accepts surrounding whitespace, a plus sign, leading zeros and a point without digits on one side.
fn to_number(text: &str) -> Option<Number> {
    let text = text.trim_ascii();
    let sign = if text.starts_with('-') { "-" } else { "" };
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let (mantissa, exponent) = unsigned.split_at(unsigned.find(['e', 'E']).unwrap_or(unsigned.len()));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if !whole.bytes().all(|byte| byte.is_ascii_digit()) || (whole.is_empty() && fraction.is_empty()) {
        return None;
    }
    let point = if fraction.is_empty() { "" } else { "." };
    Number::parse(&format!("{sign}{:0>1}{point}{fraction}{exponent}", whole.trim_start_matches('0')))
}

impl Substitution {
    fn parse(name: &'static str, arguments: &[Term<'_>], max_regex_bytes: usize) -> Result<Self, FilterError> {
        let usage = || {
            let remedy =
                format!(r#"write {name}("pattern"; "replacement") with a semicolon, and add ; "i" to ignore case"#);
            FilterError::new(format!("{name} has the wrong arguments"), remedy)
        };
        let text = |term| match compile::literal(term) {
            Ok(Value::String(text)) => Ok(text),
            _ => Err(usage()),
        };
        let (pattern, replacement, flags) = match arguments {
            [pattern, Term::Str(None, parts)] => (text(pattern)?, parts, "".into()),
            [pattern, Term::Str(None, parts), flags] => (text(pattern)?, parts, text(flags)?),
            _ => return Err(usage()),
        };
        if !flags.chars().all(|flag| matches!(flag, 'g' | 'i')) {
            return Err(FilterError::unsupported(&format!(r#"a flag of {name} other than "g" and "i""#), "remove it"));
        }
        let built = RegexBuilder::new(&pattern)
            .case_insensitive(flags.contains('i'))
            .size_limit(max_regex_bytes)
            .dfa_size_limit(max_regex_bytes)
            .build();
        let remedy = r"use the syntax of Rust's regex crate, and put \\ before a special character";
        let pattern = built.map_err(|error| compile::regex_error(name, &error, remedy))?;
        let replacement = parse_replacement(replacement, &pattern)?;
        Ok(Self { name, pattern, replacement, is_global: name == "gsub" || flags.contains('g') })
    }

    fn run(&self, text: &str, budget: &mut Budget) -> Result<String, Cause> {
        // With a repetition, the search for each match may scan the whole rest of the text.
        let may_rescan = self.is_global && self.pattern.as_str().contains(['*', '+', '{']);
        let mut result = String::with_capacity(text.len());
        let mut copied = 0;
        for captures in self.pattern.captures_iter(text).take(if self.is_global { usize::MAX } else { 1 }) {
            let found = captures.get(0).expect("group 0 is the whole match");
            if may_rescan {
                budget.scan(text.len() - copied)?;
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

fn parse_replacement(parts: &[StrPart<&str, Term<'_>>], pattern: &Regex) -> Result<Vec<Piece>, FilterError> {
    let remedy = r#"name the group, as in sub("(?<id>[0-9]+)"; "A-\(.id)")"#;
    let mut pieces = Vec::new();
    for part in parts {
        let text = match part {
            StrPart::Str(text) => (*text).to_owned(),
            StrPart::Char(character) => character.to_string(),
            StrPart::Term(term) => {
                let group =
                    field_name(term).filter(|name| pattern.capture_names().flatten().any(|known| known == name));
                let unknown =
                    || FilterError::new("the replacement names a group that the pattern does not have", remedy);
                pieces.push(Piece::Group(group.ok_or_else(unknown)?));
                continue;
            }
        };
        match pieces.last_mut() {
            Some(Piece::Text(previous)) => previous.push_str(&text),
            _ => pieces.push(Piece::Text(text)),
        }
    }
    let has_reference = |piece: &Piece| matches!(piece, Piece::Text(text) if looks_like_reference(text));
    if pattern.captures_len() > 1 && pieces.iter().any(has_reference) {
        return Err(FilterError::new(r"in jq, $1 and \\1 in a replacement are plain text", remedy));
    }
    Ok(pieces)
}

/// Whether the text refers to a group as sed, Java or Rust would.
fn looks_like_reference(text: &str) -> bool {
    text.as_bytes().windows(2).any(|pair| matches!(pair, [b'$' | b'\\', b'1'..=b'9'] | b"${"))
}

fn field_name(term: &Term<'_>) -> Option<String> {
    let Term::Path(_, path) = term else { return None };
    let [(Part::Index(name), _)] = &path.0[..] else { return None };
    Some(compile::literal(name).ok()?.as_str()?.to_owned())
}
