//! Compiles a rule, and refuses one whose result would not be the changed message.

use jaq_core::load::lex::{Tok, Token};
use jaq_core::load::span;
use jaq_core::ops::{Cmp, Math};

use crate::FilterError;
use crate::filter::compile::{MAX_REGEX_BYTES, compile_tokens};
use crate::filter::expr::Expr;
use crate::filter::lint::Purpose;
use crate::filter::syntax::tokenize;

/// The patterns of an edit with several rules share this much memory.
const MAX_EDIT_REGEX_BYTES: usize = 4 * MAX_REGEX_BYTES;
const FORMS: &str =
    r#"write a rule as in .currency = "CHF", .currency |= ascii_upcase or del(.note)"#;

/// Parses one of an edit's `rule_count` rules.
pub fn parse(text: &str, rule_count: usize) -> Result<Expr, FilterError> {
    if text.trim().is_empty() {
        return Err(FilterError::new("the rule is empty", FORMS));
    }
    let tokens = tokenize(text)?;
    let expr = compile_tokens(
        text,
        &tokens,
        Purpose::Rule,
        MAX_REGEX_BYTES.min(MAX_EDIT_REGEX_BYTES / rule_count),
    )?;
    let stage = match stage_that_loses_the_message(&expr) {
        Some(stage) => stage,
        None if matches!(expr, Expr::Identity) => &expr,
        None => return Ok(expr),
    };

    Err(match stage {
        Expr::Compare(_, Cmp::Eq, _) => {
            let error = FilterError::new("== is a comparison", "assign with =");
            match &tokens
                .iter()
                .filter(|token| token.0 == "==")
                .collect::<Vec<_>>()[..]
            {
                [operator] => error.with_fix(span(text, operator.0), "="),
                _ => error,
            }
        }
        Expr::List(_) => FilterError::new(
            "a comma or empty would not give exactly one result",
            "join changes with |",
        ),
        Expr::Select(_) => FilterError::new(
            "select would leave nothing of the other messages",
            "put the condition in a filter, or write if CONDITION then CHANGE end",
        ),
        Expr::Call(..) => FilterError::new(
            "a function is not applied to a field",
            "write it after |=, and several in parentheses, as in .id |= (tostring | ascii_upcase)",
        ),
        Expr::Path(..) if expr.change_count() > 0 => FilterError::new(
            "a path before | would replace the whole message with that part",
            "put all of the path in parentheses, as in (.items[] | select(.qty == 0) | .qty) = 1",
        ),
        _ => FilterError::new("a part of the rule changes nothing", FORMS),
    })
}

fn stage_that_loses_the_message(expr: &Expr) -> Option<&Expr> {
    let in_either = |left, right| {
        stage_that_loses_the_message(left).or_else(|| stage_that_loses_the_message(right))
    };
    match expr {
        Expr::Pipe(left, right)
        | Expr::If {
            then: left,
            otherwise: right,
            ..
        } => in_either(left, right),
        Expr::Bind(_, body) => stage_that_loses_the_message(body),
        Expr::Math(left, Math::Add | Math::Mul, right) => stage_that_loses_the_message(left)
            .and(stage_that_loses_the_message(right))
            .map(|_| expr),
        Expr::Identity
        | Expr::Update(..)
        | Expr::Delete(_)
        | Expr::Walk(_)
        | Expr::Object(_)
        | Expr::Array(_) => None,
        _ if expr.calls("to_entries") || expr.calls("from_entries") => None,
        _ => Some(expr),
    }
}

/// Returns the rule with one space between its tokens. Text that is no rule is returned as it is.
pub fn normalize(text: &str) -> String {
    tokenize(text).map_or_else(|_| text.to_owned(), |tokens| join(&tokens))
}

fn join(tokens: &[Token<&str>]) -> String {
    let spell = |token: &Token<&str>| match &token.1 {
        // A block's tokens include its closing bracket, but not its opening one.
        Tok::Block(inner) => format!("{} {}", &token.0[..1], join(inner)),
        _ => token.0.to_owned(),
    };
    tokens.iter().map(spell).collect::<Vec<_>>().join(" ")
}
