//! Recognizes typical mistakes and unsupported syntax before parsing, where jq would only say "syntax error".
//!
//! These checks also bound the nesting, and with it the recursion of the lexer, the parser and the evaluator.

use super::error::FilterError;
use super::path::is_identifier;
use crate::quote;
use jaq_core::load::lex::{Tok, Token};
use jaq_core::load::span;

const MAX_DEPTH: usize = 20;
pub(crate) const MAX_OPERATORS: usize = 200;

pub(super) const FUNCTIONS: &str = "the functions are not, has, type, length, test, startswith, endswith and contains";
const COMPARISONS: [&str; 6] = ["==", "!=", "<", "<=", ">", ">="];
/// Characters that open or close text in other languages, or that a word processor substitutes for quotes.
const OTHER_QUOTES: [char; 9] = ['\'', '`', '‘', '’', '“', '”', '„', '«', '»'];
/// The jq functions without arguments that people try. Any other bare word is more likely a field name or text.
pub(crate) const JQ_FUNCTIONS: &str = "abs add all any arrays ascii ascii_downcase ascii_upcase booleans ceil debug empty env \
    explode first flatten floor from_entries fromdate fromdateiso8601 fromjson halt halt_error implode infinite input \
    inputs isnan keys keys_unsorted last leaf_paths ltrim max min nan now nulls numbers objects paths recurse reverse \
    round rtrim scalars sort sqrt stderr strings to_entries todate tojson tonumber tostring trim unique utf8bytelength \
    values";

/// What a string may interpolate.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Interpolation {
    Refused,
    /// Only `\(.name)`, with which the replacement of `sub` refers to a group of the pattern.
    Groups,
}

/// Finds the mistakes that jq's lexer would reject or misread.
pub(super) fn check_text(text: &str, interpolation: Interpolation) -> Result<(), FilterError> {
    let (mut at, mut depth) = (0, 0_usize);
    while let Some(character) = text[at..].chars().next() {
        let rest = &text[at..];
        let mut length = character.len_utf8();
        match character {
            '"' => length = check_string(text, at, interpolation)?,
            '.' => length = check_field(text, at)?,
            '0'..='9' => length = run(rest, |c| c.is_ascii_digit() || c == '.').len(),
            '$' if rest.starts_with("$.") => {
                return Err(FilterError::new("$. is JSONPath", "start the path with the dot").with_fix(at..at + 1, ""));
            }
            '$' | '_' | 'a'..='z' | 'A'..='Z' => {
                length += run(&rest[1..], |c| c.is_ascii_alphanumeric() || c == '_').len()
            }
            '[' if rest.starts_with("[*]") => {
                return Err(FilterError::new("[*] is JSONPath", "write [] for every item").with_fix(at..at + 3, "[]"));
            }
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth = depth.saturating_sub(1),
            '&' => {
                let operator = run(rest, |c| c == '&');
                return Err(other_spelling(text, operator, "and"));
            }
            '~' => return Err(FilterError::unsupported("~", r#"to match a pattern, write .name | test("^a")"#)),
            '#' => return Err(FilterError::unsupported("a comment (#)", "remove it, or put text in double quotes")),
            _ if OTHER_QUOTES.contains(&character) => return Err(other_quotes(text, at, character)),
            ' ' | '\t' | '\n' | '\r' => {}
            _ if character.is_whitespace() || matches!(character, '\u{200b}' | '\u{feff}') => {
                let cause = format!("the expression contains the invisible character U+{:04X}", u32::from(character));
                return Err(FilterError::new(cause, "replace it with a space").with_fix(at..at + length, " "));
            }
            _ => {}
        }
        if depth > MAX_DEPTH {
            return Err(FilterError::new(format!("brackets are nested more than {MAX_DEPTH} deep"), "simplify it"));
        }
        at += length;
    }
    Ok(())
}

/// The longest prefix whose characters all satisfy `accepts`.
fn run(text: &str, accepts: impl Fn(char) -> bool) -> &str {
    &text[..text.find(|c| !accepts(c)).unwrap_or(text.len())]
}

/// Returns the length of the string literal that starts at `start`.
fn check_string(text: &str, start: usize, interpolation: Interpolation) -> Result<usize, FilterError> {
    let mut characters = text[start..].char_indices().skip(1);
    while let Some((index, character)) = characters.next() {
        match character {
            '"' => return Ok(index + 1),
            '\\' => match characters.next() {
                None | Some((_, '"' | '\\' | '/' | 'b' | 'f' | 'n' | 'r' | 't' | 'u')) => {}
                Some((open, '(')) if interpolation == Interpolation::Groups => check_group(&text[start + open + 1..])?,
                Some((_, '(')) => {
                    let remedy = r"compare the parts separately, or write \\( for a parenthesis in a pattern";
                    return Err(FilterError::unsupported(r"string interpolation with \(", remedy));
                }
                Some(_) => {
                    let error = FilterError::new("a backslash in text starts an escape", r#"double it, as in "\\d""#);
                    return Err(error.with_fix(start + index..start + index, "\\"));
                }
            },
            _ => {}
        }
    }
    Err(FilterError::new("text has no closing quote", "end it with a straight double quote (\")"))
}

/// Checks what follows `\(` in a string.
fn check_group(rest: &str) -> Result<(), FilterError> {
    match rest.strip_prefix('.').and_then(|rest| rest.split_once(')')) {
        Some((name, _)) if is_identifier(name) => Ok(()),
        _ => Err(FilterError::new(
            r"\( in text starts an interpolation",
            r"write \\( for a parenthesis in a pattern, or \(.name) for a named group in a replacement",
        )),
    }
}

/// Returns the length of the dot at `start` and the field name after it.
fn check_field(text: &str, start: usize) -> Result<usize, FilterError> {
    let name = run(&text[start + 1..], |c| c.is_alphanumeric() || "_-@$".contains(c));
    let range = start..start + 1 + name.len();
    if name.is_empty() || is_identifier(name) {
        return Ok(range.len());
    }
    if !name.bytes().all(|byte| byte.is_ascii_digit()) {
        let cause = "a field name with a character other than A-Z, digits and _ needs quotes";
        return Err(
            FilterError::new(cause, r#"write it as in ."trace-id""#).with_fix(range, format!(".{}", quote(name)))
        );
    }
    let error =
        FilterError::new("a dot is followed by a digit", "write an index as in .items[0], and a fraction as in 0.5");
    if text[..start].ends_with(|c: char| c.is_alphanumeric() || "_]\"".contains(c)) {
        return Err(error.with_fix(range, format!("[{name}]")));
    }
    Err(error.with_fix(start..start, "0"))
}

fn other_quotes(text: &str, start: usize, quote_mark: char) -> FilterError {
    let kind = if quote_mark.is_ascii() { "single quotes" } else { "curly quotes" };
    let inner_start = start + quote_mark.len_utf8();
    // Windows' cmd passes single quotes on to the program, and no shell removes curly ones.
    if start == 0
        && let Some(inner) = text[inner_start..].strip_suffix(OTHER_QUOTES)
        && inner.starts_with(['.', '$', '('])
    {
        let error = FilterError::new(format!("the whole expression is in {kind}"), "remove them");
        return error.with_fix(0..text.len(), inner);
    }
    let error = FilterError::new(format!("{kind} are not jq"), "put text in straight double quotes (\")");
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
    let replacement = if is_word && !text[..range.start].ends_with(' ') { format!(" {jq} ") } else { jq.to_owned() };
    FilterError::new(format!("{found} is not jq"), format!("write {jq}")).with_fix(range, replacement)
}

/// Finds the mistakes that jq's parser would reject or misread.
pub(super) fn check_tokens(text: &str, tokens: &[Token<&str>]) -> Result<(), FilterError> {
    let is_operator = |token: &str| matches!(token, "|" | "," | "and" | "or" | "-" | "?");
    if count(tokens, &is_operator) > MAX_OPERATORS {
        let remedy = r#"shorten it, for example with a pattern such as .id | test("^(a|b|c)$")"#;
        return Err(FilterError::new(format!("the expression has more than {MAX_OPERATORS} operators"), remedy));
    }
    check_block(text, tokens, false)
}

pub(crate) fn count(tokens: &[Token<&str>], accepts: &dyn Fn(&str) -> bool) -> usize {
    let in_token = |token: &Token<&str>| match &token.1 {
        Tok::Block(inner) => count(inner, accepts),
        _ => usize::from(accepts(token.0)),
    };
    tokens.iter().map(in_token).sum()
}

/// `holds_literals` is set for the arguments of a function and the items of an array, where a bare word must be text.
fn check_block(text: &str, tokens: &[Token<&str>], holds_literals: bool) -> Result<(), FilterError> {
    let mut has_comparison = false;
    for (index, token) in tokens.iter().enumerate() {
        let previous = index.checked_sub(1).map(|index| &tokens[index]);
        let next = tokens.get(index + 1);
        match &token.1 {
            Tok::Sym => check_symbol(text, token.0, next)?,
            Tok::Word => check_word(text, token.0, previous, next, holds_literals)?,
            Tok::Fmt => return Err(FilterError::unsupported("a format such as @base64", FUNCTIONS)),
            Tok::Block(inner) => {
                let is_call = previous.is_some_and(|token| matches!(token.1, Tok::Word) && !is_connective(token.0));
                check_block(text, inner, is_call || !token.0.starts_with('('))?;
            }
            Tok::Var | Tok::Num | Tok::Str(_) => {}
        }
        if COMPARISONS.contains(&token.0) {
            if has_comparison {
                return Err(FilterError::new("comparisons cannot be chained", "join them, as in .n > 1 and .n < 9"));
            }
            has_comparison = true;
        } else if is_connective(token.0) || matches!(token.0, "|" | "," | ";") {
            has_comparison = false;
        }
    }
    Ok(())
}

fn is_connective(token: &str) -> bool {
    matches!(token, "and" | "or")
}

fn check_symbol(text: &str, symbol: &str, next: Option<&Token<&str>>) -> Result<(), FilterError> {
    Err(match symbol {
        "=" => FilterError::new("= is an assignment", "compare with ==").with_fix(span(text, symbol), "=="),
        "===" => other_spelling(text, symbol, "=="),
        "!==" | "<>" => other_spelling(text, symbol, "!="),
        "=>" => other_spelling(text, symbol, ">="),
        "=<" => other_spelling(text, symbol, "<="),
        "||" => other_spelling(text, symbol, "or"),
        "!" => misplaced_not("!"),
        "-" if next.is_some_and(|next| matches!(next.1, Tok::Num)) => return Ok(()),
        "+" | "-" | "*" | "/" | "%" => arithmetic(symbol),
        "//" => FilterError::unsupported("the alternative operator //", "write both cases, as in .n == null or .n < 5"),
        "|=" | "+=" | "-=" | "*=" | "/=" | "%=" | "//=" => {
            FilterError::unsupported(&format!("the assignment {symbol}"), "a filter only compares, as in .n == 5")
        }
        ".." => FilterError::unsupported("recursive descent (..)", "write the whole path, as in .items[].sku"),
        _ if symbol.starts_with('.') && next.is_some_and(|next| next.0.starts_with('(')) => misplaced_function(),
        _ => return Ok(()),
    })
}

fn check_word(
    text: &str,
    word: &str,
    previous: Option<&Token<&str>>,
    next: Option<&Token<&str>>,
    holds_literals: bool,
) -> Result<(), FilterError> {
    let next = next.map_or("", |token| token.0);
    let is_compared = previous.is_some_and(|token| COMPARISONS.contains(&token.0));
    let follows_value = previous.is_some_and(|token| match token.1 {
        Tok::Sym => token.0.starts_with('.') || token.0 == "?",
        _ => !is_connective(token.0),
    });
    let lowercase = word.to_lowercase();
    Err(match word {
        _ if next == ":" => return Ok(()),
        "and" | "or" | "null" | "true" | "false" => return Ok(()),
        "as" | "def" | "if" | "try" | "reduce" | "foreach" | "label" | "break" | "import" | "include" => {
            FilterError::unsupported(&format!("the keyword {word}"), "combine comparisons with and, or and not")
        }
        _ if matches!(lowercase.as_str(), "and" | "or" | "null" | "true" | "false") => {
            other_spelling(text, word, &lowercase)
        }
        "None" | "nil" | "undefined" => other_spelling(text, word, "null"),
        _ if lowercase == "in" => FilterError::unsupported(word, r#"list the cases, as in .c == "a" or .c == "b""#),
        _ if follows_value && lowercase == "is" => FilterError::new("is is not jq", "compare with == or !="),
        _ if follows_value => misplaced_function(),
        _ if lowercase == "not" && next.starts_with(['.', '$', '(']) => misplaced_not("not"),
        "not" | "type" | "length" | "has" | "test" | "startswith" | "endswith" | "contains" => return Ok(()),
        "select" | "any" | "map" if next.starts_with('(') => FilterError::unsupported(
            &format!("the function {word}"),
            "write only the condition, as in .items[] | .qty > 1 and .price == 0",
        ),
        _ if next.starts_with('(') => FilterError::unsupported(&format!("the function {word}"), FUNCTIONS),
        _ if !is_compared && JQ_FUNCTIONS.split(' ').any(|name| name == word) => {
            let remedy = format!("{FUNCTIONS}, and a field starts with a dot");
            FilterError::unsupported(&format!("the function {word}"), &remedy)
        }
        _ if (is_compared || holds_literals) && !next.starts_with(['.', '[']) => {
            let start = span(text, word).start;
            let unquoted = run(&text[start..], |c| c.is_alphanumeric() || "_-".contains(c));
            let remedy = "put it in double quotes, and in a shell put single quotes around the whole expression";
            FilterError::new("text has no quotes", remedy).with_fix(span(text, unquoted), quote(unquoted))
        }
        _ => FilterError::new("a field has no leading dot", "write it as in .total.currency")
            .with_fix(span(text, word), format!(".{word}")),
    })
}

pub(super) fn arithmetic(operator: &str) -> FilterError {
    FilterError::unsupported(&format!("arithmetic ({operator})"), "compare with a constant, as in .total > 100")
}

fn misplaced_not(found: &str) -> FilterError {
    FilterError::new(format!("{found} before a condition is not jq"), "put not after it, as in (.paid | not)")
}

fn misplaced_function() -> FilterError {
    FilterError::new(
        "an operator is missing",
        r#"compare with ==, or pass a value to a function with |, as in (.name | startswith("a"))"#,
    )
}
