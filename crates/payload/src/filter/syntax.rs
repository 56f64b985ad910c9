//! Parses text with jaq's parser, and words its errors.

use super::error::FilterError;
use super::lint;
use jaq_core::load::lex::{self, Lexer, Token};
use jaq_core::load::parse::{self, Parser};
use jaq_core::load::span;

pub const MAX_EXPRESSION_CHARS: usize = 4096;

pub(crate) type Term<'a> = parse::Term<&'a str>;

pub(crate) fn tokenize(text: &str) -> Result<Vec<Token<&str>>, FilterError> {
    if text.trim().is_empty() {
        let remedy = "in a shell, put single quotes around it, so that $key and the other \
                      variables are not expanded";
        return Err(FilterError::new("the expression is empty", remedy));
    }
    if text.chars().count() > MAX_EXPRESSION_CHARS {
        let cause = format!("the expression is longer than {MAX_EXPRESSION_CHARS} characters");
        return Err(FilterError::new(cause, "shorten it"));
    }
    lint::check_text(text)?;
    Lexer::new(text)
        .lex()
        .map_err(|errors| lex_error(text, errors.first()))
}

/// `operator_remedy` is the remedy if two terms follow each other.
pub(crate) fn parse_term<'a>(
    text: &str,
    tokens: &[Token<&'a str>],
    operator_remedy: &str,
) -> Result<Term<'a>, FilterError> {
    Parser::new(tokens)
        .parse(Parser::term)
        .map_err(|errors| parse_error(text, errors.first(), operator_remedy))
}

fn lex_error(text: &str, error: Option<&lex::Error<&str>>) -> FilterError {
    let Some((expected, rest)) = error else {
        return syntax_error(text, None, "check the syntax");
    };
    let remedy = match expected {
        lex::Expect::Token => "remove it, or put text in double quotes".to_owned(),
        lex::Expect::Unicode => {
            r"write four hex digits after \u, or the character itself".to_owned()
        }
        _ => format!("add the missing {}", expected.as_str()),
    };
    syntax_error(
        text,
        Some(rest).filter(|rest| !rest.is_empty()).copied(),
        &remedy,
    )
}

fn parse_error(
    text: &str,
    error: Option<&parse::TError<'_, &str>>,
    operator_remedy: &str,
) -> FilterError {
    let remedy = match error.map(|(expected, _)| expected) {
        Some(parse::Expect::Term) => "a path or a value belongs there",
        Some(parse::Expect::Key) => "a field name belongs after the dot",
        _ => operator_remedy,
    };
    syntax_error(
        text,
        error.and_then(|(_, token)| Some(token.as_ref()?.0)),
        remedy,
    )
}

fn syntax_error(text: &str, found: Option<&str>, remedy: &str) -> FilterError {
    let cause = match found {
        Some(found) => format!(
            "syntax error at character {}",
            text[..span(text, found).start].chars().count() + 1
        ),
        None => "the expression ends early".to_owned(),
    };
    FilterError::new(cause, remedy)
}
