//! Why one message cannot be edited.

use std::fmt;

use crate::filter::eval::Stop;
use crate::filter::{EvalError, Path, Root, Step};
use crate::{DecodeError, Decoded, Defect};

/// Displays only its cause, because the names in its path can be payload data.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("{cause}")]
pub struct Failure {
    pub cause: Cause,
    /// The field at fault, unless it is the whole value.
    pub path: Option<Path>,
}

/// No cause quotes payload data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    #[error("the value cannot be decoded: {0}")]
    Undecodable(DecodeError),
    #[error("the message is a tombstone, which has no value to edit")]
    Tombstone,
    #[error("the value is compressed, so it can only be replayed as it is")]
    Compressed,
    #[error("{operation} cannot be applied to {found}")]
    WrongType {
        operation: &'static str,
        found: &'static str,
    },
    #[error("tonumber cannot be applied to text that is not a number")]
    NotANumber,
    #[error(transparent)]
    Expression(EvalError),
    #[error("the index is outside the array")]
    IndexOutOfRange,
    #[error("the schema expects {0}")]
    Expected(&'static str),
    #[error("the rule computes from a masked value; use only the other fields")]
    Masked,
    #[error(
        "the rule overwrites a masked value; change only the other fields, or leave this message \
         out"
    )]
    OverwritesMasked,
    #[error(
        "the rule moves a masked value to a field that its mask does not cover; leave it where it \
         is"
    )]
    MovesMasked,
    #[error("the schema's ENCRYPT rule covers the field, and Redrive cannot encrypt a new value")]
    Encrypted,
    #[error("the new value breaks the keyword {0} of its JSON Schema")]
    BreaksSchema(String),
    #[error("the new value cannot be checked, because its JSON Schema is not valid")]
    InvalidSchema,
    #[error("@type names no branch of the union")]
    UnknownBranch,
    #[error("the schema has no such field")]
    UnknownField,
    #[error("a field that the schema requires is missing")]
    MissingField,
    #[error("a field is given twice")]
    DuplicateField,
    #[error("a field that is not in the schema can only be kept or deleted")]
    UnknownFieldChanged,
    #[error("the value fits several branches of a union, and Redrive does not guess")]
    AmbiguousUnion,
    #[error("two fields of a oneof are set; delete one of them")]
    OneofConflict,
    #[error("the value has more digits than its type can store")]
    TooPrecise,
    #[error("the new value cannot be read: {0}")]
    InvalidResult(DecodeError),
    #[error("JSON {defect}, at line {line}, column {column}")]
    InvalidJson {
        defect: Defect,
        line: usize,
        column: usize,
    },
    #[error("the new value would not read back as it was written")]
    ReadsBackDifferently,
    #[error("the new value would be too large or too deeply nested")]
    TooLarge,
}

impl Failure {
    /// The field and the cause. It can hold payload data, so it does not belong in a status, an
    /// Event or a log.
    pub fn detail(&self) -> String {
        match &self.path {
            Some(path) => format!("{path}: {}", self.cause),
            None => self.cause.to_string(),
        }
    }

    pub(super) fn undecodable(decoded: &Decoded) -> Self {
        decoded
            .value
            .as_ref()
            .err()
            .cloned()
            .unwrap_or(DecodeError::Binary)
            .into()
    }

    /// Puts a step in front of the path, as the failure passes from a member to its container.
    pub(super) fn within(mut self, step: Step) -> Self {
        self.path
            .get_or_insert_with(|| Root::Value.into())
            .steps
            .insert(0, step);
        self
    }

    pub(super) fn in_field(self, name: &str) -> Self {
        self.within(Step::Field(name.into()))
    }

    pub(super) fn in_item(self, index: usize) -> Self {
        self.within(Step::Index(index as i64))
    }

    /// Removes the first step of the path, for a field that is encoded but not displayed.
    pub(super) fn without_first_step(mut self) -> Self {
        self.path = self.path.filter(|path| path.steps.len() > 1);
        if let Some(path) = &mut self.path {
            path.steps.remove(0);
        }
        self
    }
}

impl Cause {
    /// Whether every other edit of the value would fail too.
    pub fn is_permanent(&self) -> bool {
        matches!(
            self,
            Self::Tombstone | Self::Compressed | Self::Undecodable(DecodeError::Unsupported(_))
        )
    }

    pub(super) fn into_stop(self) -> Stop {
        Stop::Error(match self {
            Self::WrongType { operation, found } => EvalError::WrongType { operation, found },
            Self::NotANumber => EvalError::NotANumber,
            Self::Expression(error) => error,
            Self::IndexOutOfRange => EvalError::Refused("the index is outside the array"),
            Self::Masked => return Stop::Hidden,
            _ => EvalError::TooLarge,
        })
    }

    pub(super) fn in_field(self, name: &str) -> Failure {
        Failure::from(self).in_field(name)
    }
}

impl From<Cause> for Failure {
    fn from(cause: Cause) -> Self {
        Self { cause, path: None }
    }
}

impl From<Stop> for Failure {
    fn from(stop: Stop) -> Self {
        let error = match stop {
            Stop::Error(error) => error,
            Stop::Hidden => return Cause::Masked.into(),
            Stop::Done | Stop::Undecodable => {
                unreachable!("a rule has a decoded value, and takes all results")
            }
        };
        Self::from(match error {
            EvalError::WrongType { operation, found } => Cause::WrongType { operation, found },
            EvalError::NotANumber => Cause::NotANumber,
            EvalError::TooLarge => Cause::TooLarge,
            other => Cause::Expression(other),
        })
    }
}

impl From<DecodeError> for Failure {
    fn from(error: DecodeError) -> Self {
        Cause::Undecodable(error).into()
    }
}

impl fmt::Debug for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.cause.fmt(formatter)
    }
}
