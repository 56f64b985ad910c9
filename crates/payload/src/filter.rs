//! Filters, columns and the expressions in rules: a subset of jq that runs in bounded time and
//! memory.

mod arithmetic;
pub(crate) mod budget;
mod column;
mod comparisons;
pub(crate) mod compile;
mod coverage;
mod error;
pub(crate) mod eval;
pub(crate) mod expr;
mod function;
#[cfg(test)]
pub(crate) mod jq_tests;
pub(crate) mod lint;
mod order;
mod path;
pub(crate) mod syntax;
#[cfg(test)]
mod tests;
pub(crate) mod usage;

pub use column::Column;
pub use comparisons::Comparisons;
pub use coverage::{Coverage, MissingPath};
pub use error::{EvalError, FilterError};
pub use path::{Path, Root, Step};
pub use syntax::MAX_EXPRESSION_CHARS;

use crate::{DecodedMessage, Masks};
use eval::Stop;
use expr::Expr;
use std::fmt;
use std::sync::Arc;
use usage::Usage;

/// How many mistakes a suggestion corrects at most.
const MAX_FIXES: usize = 16;

/// A condition on a message. It is cheap to clone.
#[derive(Clone)]
pub struct Filter(Arc<Program>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Match,
    NoMatch,
    /// The expression failed before it produced a true result.
    Error(EvalError),
    /// The result depends on a value that cannot be decoded.
    Undecodable,
    /// The result depends on a value that a mask hides.
    Hidden,
}

/// The parts of a message that an expression may read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reads {
    pub key: bool,
    pub value: bool,
    pub headers: bool,
}

impl Filter {
    pub fn parse(text: &str) -> Result<Self, FilterError> {
        let parse = |text: &str| Program::new(text, compile::compile(text)?.into_condition()?);
        with_suggestion(text, parse).map(|program| Self(program.into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0.text
    }

    /// A message matches if any result is neither false nor null, as with jq's `select`.
    pub fn evaluate(&self, message: &DecodedMessage<'_>) -> Outcome {
        match eval::holds(&self.0.expr, message) {
            Ok(false) => Outcome::NoMatch,
            Ok(true) | Err(Stop::Done) => Outcome::Match,
            Err(Stop::Hidden) => Outcome::Hidden,
            Err(Stop::Error(error)) => Outcome::Error(error),
            Err(Stop::Undecodable) => Outcome::Undecodable,
        }
    }

    pub fn matches(&self, message: &DecodedMessage<'_>) -> bool {
        self.evaluate(message) == Outcome::Match
    }

    /// Whether the filter looks like the opposite of a condition on any item, which it is not.
    pub fn negates_items(&self) -> bool {
        self.0.expr.negates_items()
    }

    /// The paths that the filter reads, in order and without duplicates.
    pub fn paths(&self) -> &[Path] {
        &self.0.usage.read
    }

    /// The first masked value of which the filter asks more than whether it is missing, null or of
    /// some type.
    pub fn masked_path(&self, masks: &Masks) -> Option<&Path> {
        self.0
            .usage
            .inspected
            .iter()
            .find(|path| masks.covers(path))
    }

    pub fn reads(&self) -> Reads {
        self.0.reads()
    }
}

impl fmt::Display for Filter {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}

impl fmt::Debug for Filter {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// A compiled expression.
struct Program {
    text: String,
    expr: Expr,
    usage: Usage,
}

impl Program {
    fn new(text: &str, expr: Expr) -> Result<Self, FilterError> {
        let usage = Usage::of_filter(&expr);
        if usage.read.is_empty() {
            let remedy = "start with a field, as in .total.currency";
            return Err(FilterError::new(
                "the expression reads nothing of the message",
                remedy,
            ));
        }
        Ok(Self {
            text: text.trim().to_owned(),
            expr,
            usage,
        })
    }

    fn reads(&self) -> Reads {
        let reads_any = |roots: &[Root]| {
            self.usage
                .read
                .iter()
                .any(|path| roots.contains(&path.root))
        };
        Reads {
            key: reads_any(&[Root::Key]),
            value: reads_any(&[Root::Value, Root::SchemaId, Root::Malformed]),
            headers: reads_any(&[Root::Headers]),
        }
    }
}

/// Hides the text, except in this crate's tests, because its constants can be payload data.
impl fmt::Debug for Program {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(if cfg!(test) {
            &self.text
        } else {
            "<expression>"
        })
    }
}

/// Parses the text. If that fails, and correcting its mistakes one by one leads to a valid
/// expression, the error suggests it.
pub(crate) fn with_suggestion<T>(
    text: &str,
    parse: impl Fn(&str) -> Result<T, FilterError>,
) -> Result<T, FilterError> {
    parse(text).map_err(|mut error| {
        let mut corrected = text.to_owned();
        let mut next_fix = error.fix.take();
        for _ in 0..MAX_FIXES {
            let Some(fix) = next_fix else { break };
            corrected.replace_range(fix.range, &fix.replacement);
            let Err(next_error) = parse(&corrected) else {
                error.suggestion = Some(corrected);
                break;
            };
            next_fix = next_error.fix;
        }
        error
    })
}
