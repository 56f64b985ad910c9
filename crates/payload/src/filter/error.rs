//! Why an expression is refused, or fails on a message.

use std::fmt;
use std::ops::Range;

/// An expression that is not valid jq, is outside the subset, or cannot mean what its author
/// intended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct FilterError {
    cause: String,
    remedy: String,
    pub(super) fix: Option<Fix>,
    pub(super) suggestion: Option<String>,
}

/// A replacement of some bytes of the expression that corrects one mistake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fix {
    pub range: Range<usize>,
    pub replacement: String,
}

impl FilterError {
    /// Neither text may quote a literal or a field name, because those can be payload data.
    pub(crate) fn new(cause: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            cause: cause.into(),
            remedy: remedy.into(),
            fix: None,
            suggestion: None,
        }
    }

    pub(crate) fn unsupported(construct: &str, remedy: &str) -> Self {
        Self::new(format!("{construct} is not supported"), remedy)
    }

    pub(crate) fn with_fix(self, range: Range<usize>, replacement: impl Into<String>) -> Self {
        Self {
            fix: Some(Fix {
                range,
                replacement: replacement.into(),
            }),
            ..self
        }
    }

    /// The whole expression with its mistakes corrected, if that is obvious.
    pub fn suggestion(&self) -> Option<&str> {
        self.suggestion.as_deref()
    }

    /// Drops the suggestion, which repeats the expression's literals and so does not belong in a
    /// status or an Event.
    pub fn redacted(self) -> Self {
        Self {
            fix: None,
            suggestion: None,
            ..self
        }
    }
}

impl fmt::Display for FilterError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}; {}", self.cause, self.remedy)?;
        match &self.suggestion {
            Some(suggestion) => write!(formatter, ". Did you mean: {suggestion}"),
            None => Ok(()),
        }
    }
}

/// Why an expression failed on one message. It names types only, never data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EvalError {
    #[error("{operation} cannot be applied to {found}")]
    WrongType {
        operation: &'static str,
        found: &'static str,
    },
    #[error("it compares too many pairs of items")]
    TooManySteps,
    #[error("tonumber cannot be applied to text that is not a number")]
    NotANumber,
    /// jq fails too.
    #[error("{0}")]
    Invalid(&'static str),
    /// jq has a result, but one that is inexact or probably not meant.
    #[error("{0}")]
    Refused(&'static str),
    #[error("it builds a value that is too large or too deeply nested")]
    TooLarge,
    #[error("its pattern would take too long on a text of this length")]
    SlowPattern,
}

impl EvalError {
    /// Whether the expression ran out of time, and so would take long on more such messages too.
    pub fn is_too_slow(self) -> bool {
        matches!(self, Self::TooManySteps | Self::SlowPattern)
    }

    /// `?` and `try` hide only the errors that jq has too. Otherwise the result would silently
    /// differ from jq's.
    pub(crate) fn can_be_caught(self) -> bool {
        matches!(
            self,
            Self::WrongType { .. } | Self::NotANumber | Self::Invalid(_)
        )
    }
}
