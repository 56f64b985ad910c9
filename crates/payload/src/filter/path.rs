//! A location in a message.

use crate::quote;
use std::fmt;

/// A location in a message. It displays as a jq expression.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Path {
    pub root: Root,
    pub steps: Vec<Step>,
}

/// Where a path starts: at the value, or at one of the variables.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Root {
    Value,
    Key,
    Headers,
    SchemaId,
    Size,
    Malformed,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Step {
    Field(String),
    /// A negative index counts from the end.
    Index(i64),
    /// Every item of an array, or every value of an object.
    Each,
}

impl Root {
    pub(crate) const VARIABLES: [Self; 5] = [
        Self::Key,
        Self::Headers,
        Self::SchemaId,
        Self::Size,
        Self::Malformed,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Value => ".",
            Self::Key => "$key",
            Self::Headers => "$headers",
            Self::SchemaId => "$schemaId",
            Self::Size => "$size",
            Self::Malformed => "$malformed",
        }
    }
}

impl Path {
    pub(super) fn join(mut self, steps: impl IntoIterator<Item = Step>) -> Self {
        self.steps.extend(steps);
        self
    }
}

impl From<Root> for Path {
    fn from(root: Root) -> Self {
        Self {
            root,
            steps: Vec::new(),
        }
    }
}

impl fmt::Display for Path {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let starts_with_dot =
            matches!(self.steps.first(), Some(Step::Field(name)) if is_identifier(name));
        if self.root != Root::Value || !starts_with_dot {
            formatter.write_str(self.root.name())?;
        }
        self.steps.iter().try_for_each(|step| match step {
            Step::Field(name) if is_identifier(name) => write!(formatter, ".{name}"),
            Step::Field(name) => write!(formatter, "[{}]", quote(name)),
            Step::Index(index) => write!(formatter, "[{index}]"),
            Step::Each => formatter.write_str("[]"),
        })
    }
}

/// Whether jq accepts the field name without quotes.
pub(super) fn is_identifier(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}
