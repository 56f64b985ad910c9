//! Recognizes typical mistakes and unsupported syntax before parsing, where jq would only say
//! "syntax error".
//!
//! These checks also bound the nesting, and with it the recursion of the lexer, the parser and the
//! evaluator.

mod tokens;

pub(crate) use tokens::{Purpose, check_tokens, count};

use super::error::FilterError;
use super::path::is_identifier;
use crate::quote;
use jaq_core::load::span;

const MAX_DEPTH: usize = 20;

pub(super) const FUNCTIONS: &str = "the filter language's reference lists the functions, such as \
                                    select, any, map, test and tonumber";
/// Characters that open or close text in other languages, or that a word processor substitutes for
/// quotes.
const OTHER_QUOTES: [char; 9] = ['\'', '`', '‘', '’', '“', '”', '„', '«', '»'];

/// Finds the mistakes that jq's lexer would reject or misread.
pub(super) fn check_text(text: &str) -> Result<(), FilterError> {
    check_code(text, 0, 0).map(drop)
}

/// Starts inside `outer` brackets, and returns the position of the one that closes the innermost of
/// them.
fn check_code(text: &str, start: usize, outer: usize) -> Result<usize, FilterError> {
    let (mut at, mut depth) = (start, outer);
    while let Some(character) = text[at..].chars().next() {
        let rest = &text[at..];
        let mut length = character.len_utf8();
        match character {
            '"' => length = check_string(text, at, depth)?,
            '.' => length = check_field(text, at)?,
            '0'..='9' => length = run(rest, |c| c.is_ascii_digit() || c == '.').len(),
            '$' if rest.starts_with("$.") => {
                return Err(
                    FilterError::new("$. is JSONPath", "start the path with the dot")
                        .with_fix(at..at + 1, ""),
                );
            }
            '$' | '_' | 'a'..='z' | 'A'..='Z' => {
                length += run(&rest[1..], |c| c.is_ascii_alphanumeric() || c == '_').len()
            }
            '[' if rest.starts_with("[*]") => {
                return Err(
                    FilterError::new("[*] is JSONPath", "write [] for every item")
                        .with_fix(at..at + 3, "[]"),
                );
            }
            '(' | '[' | '{' => depth += 1,
            ')' if outer > 0 && depth == outer => break,
            ')' | ']' | '}' => depth = depth.saturating_sub(1),
            '&' => {
                let operator = run(rest, |c| c == '&');
                return Err(other_spelling(text, operator, "and"));
            }
            '~' => {
                return Err(FilterError::unsupported(
                    "~",
                    r#"to match a pattern, write .name | test("^a")"#,
                ));
            }
            '#' => {
                return Err(FilterError::unsupported(
                    "a comment (#)",
                    "remove it, or put text in double quotes",
                ));
            }
            _ if OTHER_QUOTES.contains(&character) => {
                return Err(other_quotes(text, at, character));
            }
            ' ' | '\t' | '\n' | '\r' => {}
            _ if character.is_whitespace() || matches!(character, '\u{200b}' | '\u{feff}') => {
                let cause = format!(
                    "the expression contains the invisible character U+{:04X}",
                    u32::from(character)
                );
                return Err(FilterError::new(cause, "replace it with a space")
                    .with_fix(at..at + length, " "));
            }
            _ => {}
        }
        check_depth(depth)?;
        at += length;
    }
    Ok(at)
}

fn check_depth(depth: usize) -> Result<(), FilterError> {
    if depth > MAX_DEPTH {
        return Err(FilterError::new(
            format!("brackets are nested more than {MAX_DEPTH} deep"),
            "simplify it",
        ));
    }
    Ok(())
}

/// The longest prefix whose characters all satisfy `accepts`.
fn run(text: &str, accepts: impl Fn(char) -> bool) -> &str {
    &text[..text.find(|c| !accepts(c)).unwrap_or(text.len())]
}

/// Returns the length of the string literal that starts at `start`.
fn check_string(text: &str, start: usize, depth: usize) -> Result<usize, FilterError> {
    let mut at = start + 1;
    while let Some(found) = text[at..].find(['"', '\\']) {
        at += found + 1;
        match text.as_bytes()[at - 1..] {
            [b'"', ..] => return Ok(at - start),
            [_] => break,
            [
                _,
                b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't' | b'u',
                ..,
            ] => at += 1,
            [_, b'(', ..] => at = check_interpolation(text, at + 1, depth + 1)?,
            _ => {
                let error = FilterError::new(
                    "a backslash in text starts an escape",
                    r#"double it, as in "\\d""#,
                );
                return Err(error.with_fix(at - 1..at - 1, "\\"));
            }
        }
    }
    Err(FilterError::new(
        "text has no closing quote",
        "end it with a straight double quote (\")",
    ))
}

/// Returns the position of its closing parenthesis.
fn check_interpolation(text: &str, start: usize, depth: usize) -> Result<usize, FilterError> {
    check_depth(depth)?;
    let is_expression = text[start..]
        .trim_start()
        .starts_with(|c: char| c.is_ascii_alphanumeric() || ".$([{-@".contains(c));
    if is_expression {
        let end = check_code(text, start, depth)?;
        if end < text.len() {
            return Ok(end);
        }
    }

    Err(FilterError::new(
        r"\( in text starts an interpolation",
        r"write \\( for a parenthesis in a pattern",
    ))
}

/// Returns the length of the dot at `start` and the field name after it.
fn check_field(text: &str, start: usize) -> Result<usize, FilterError> {
    let name = run(&text[start + 1..], |c| {
        c.is_alphanumeric() || "_-@$".contains(c)
    });
    let range = start..start + 1 + name.len();
    if name.is_empty() || is_identifier(name) {
        return Ok(range.len());
    }
    if !name.bytes().all(|byte| byte.is_ascii_digit()) {
        let cause = "a field name with a character other than A-Z, digits and _ needs quotes";
        return Err(FilterError::new(cause, r#"write it as in ."trace-id""#)
            .with_fix(range, format!(".{}", quote(name))));
    }
    let error = FilterError::new(
        "a dot is followed by a digit",
        "write an index as in .items[0], and a fraction as in 0.5",
    );
    if text[..start].ends_with(|c: char| c.is_alphanumeric() || "_]\"".contains(c)) {
        return Err(error.with_fix(range, format!("[{name}]")));
    }
    Err(error.with_fix(start..start, "0"))
}

fn other_quotes(text: &str, start: usize, quote_mark: char) -> FilterError {
    let kind = if quote_mark.is_ascii() {
        "single quotes"
    } else {
        "curly quotes"
    };
    let inner_start = start + quote_mark.len_utf8();
    // Windows' cmd passes single quotes on to the program, and no shell removes curly ones.
    if start == 0
        && let Some(inner) = text[inner_start..].strip_suffix(OTHER_QUOTES)
        && inner.starts_with(['.', '$', '('])
    {
        let error = FilterError::new(format!("the whole expression is in {kind}"), "remove them");
        return error.with_fix(0..text.len(), inner);
    }
    let error = FilterError::new(
        format!("{kind} are not jq"),
        "put text in straight double quotes (\")",
    );
    match text[inner_start..].match_indices(OTHER_QUOTES).next() {
        Some((length, closing)) => {
            let inner = &text[inner_start..inner_start + length];
            error.with_fix(start..inner_start + length + closing.len(), quote(inner))
        }
        None => error,
    }
}

/// An operator or constant of another language, which jq spells as `jq`.
fn other_spelling(text: &str, found: &str, jq: &str) -> FilterError {
    let range = span(text, found);
    let is_word = jq.starts_with(char::is_alphabetic) && !found.starts_with(char::is_alphabetic);
    let replacement = if is_word && !text[..range.start].ends_with(' ') {
        format!(" {jq} ")
    } else {
        jq.to_owned()
    };
    FilterError::new(format!("{found} is not jq"), format!("write {jq}"))
        .with_fix(range, replacement)
}
