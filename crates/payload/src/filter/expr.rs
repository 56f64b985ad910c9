//! A compiled expression of a filter, a column or a rule.

use super::function::{Function, Gives};
use super::path::{Root, Step};
use crate::Value;
use jaq_core::ops::{Cmp, Math};

#[derive(Clone)]
pub(crate) enum Expr {
    Identity,
    /// `..`
    Recurse,
    Literal(Value),
    Variable(Root),
    /// A variable of `as`, by the number of bindings that lie between it and its use.
    Local(usize),
    Path(Box<Expr>, Vec<Access>),
    /// A computed index or, as in jq, an object with the `start` and `end` of a slice.
    Index {
        base: Box<Expr>,
        key: Box<Expr>,
        is_optional: bool,
    },
    Pipe(Box<Expr>, Box<Expr>),
    /// `SOURCE as $name | BODY`
    Bind(Box<Expr>, Box<Expr>),
    Reduce {
        source: Box<Expr>,
        start: Box<Expr>,
        update: Box<Expr>,
    },
    /// Expressions that commas join.
    List(Vec<Expr>),
    Compare(Box<Expr>, Cmp, Box<Expr>),
    Math(Box<Expr>, Math, Box<Expr>),
    And(Box<Expr>, Box<Expr>),
    Or(Box<Expr>, Box<Expr>),
    /// `//`
    Alternative(Box<Expr>, Box<Expr>),
    If {
        condition: Box<Expr>,
        then: Box<Expr>,
        otherwise: Box<Expr>,
    },
    Select(Box<Expr>),
    /// Holds the result after an error, if any.
    Try(Box<Expr>, Option<Value>),
    Array(Box<Expr>),
    Object(Vec<(Expr, Expr)>),
    /// Whether any result is true.
    Any(Box<Expr>),
    /// The first results.
    Limit(usize, Box<Expr>),
    Walk(Box<Expr>),
    Call(Function, Option<Box<Expr>>),
    /// `|=`, to which the other assignments are reduced.
    Update(Vec<Target>, Box<Expr>),
    Delete(Vec<Target>),
}

#[derive(Clone)]
pub(crate) struct Access {
    pub step: Step,
    /// Set by `?`: a value of the wrong type gives no result instead of an error.
    pub is_optional: bool,
}

/// The way to the values that a rule changes.
pub(crate) type Target = Vec<Hop>;

#[derive(Clone)]
pub(crate) enum Hop {
    Access(Access),
    Select(Expr),
}

impl Expr {
    /// `.` with one step.
    pub fn step(step: Step) -> Self {
        Self::Path(
            Self::Identity.into(),
            vec![Access {
                step,
                is_optional: false,
            }],
        )
    }

    pub fn pipe_into(self, next: Self) -> Self {
        Self::Pipe(self.into(), next.into())
    }

    /// The last stage of a pipeline, which produces the results.
    pub fn output(&self) -> &Self {
        match self {
            Self::Pipe(_, right) | Self::Bind(_, right) => right.output(),
            _ => self,
        }
    }

    pub fn first_stage(&self) -> &Self {
        match self {
            Self::Pipe(left, _) | Self::Path(left, _) => left.first_stage(),
            _ => self,
        }
    }

    pub fn calls(&self, name: &str) -> bool {
        matches!(self, Self::Call(function, _) if function.name() == name)
    }

    pub fn is_boolean(&self) -> bool {
        match self.output() {
            Self::Compare(..) | Self::And(..) | Self::Or(..) | Self::Any(_) => true,
            Self::Call(function, _) => function.gives() == Gives::Boolean,
            _ => false,
        }
    }

    /// Whether `not` is applied to a whole condition on `[]`. That negates the result of each item,
    /// and not their summary.
    pub fn negates_items(&self) -> bool {
        match self {
            Self::Pipe(left, right)
                if left.is_boolean() && left.iterates() && right.first_stage().calls("not") =>
            {
                true
            }
            Self::Any(_) | Self::Array(_) => false,
            _ => self.operands().into_iter().any(Self::negates_items),
        }
    }

    /// Whether it can have several results.
    pub fn iterates(&self) -> bool {
        match self {
            Self::Path(_, steps) if steps.iter().any(|access| access.step == Step::Each) => true,
            Self::Recurse | Self::List(_) => true,
            Self::Array(_) | Self::Any(_) | Self::Limit(1, _) | Self::Reduce { .. } => false,
            Self::Walk(_) | Self::Update(..) | Self::Delete(_) => false,
            _ => self.operands().into_iter().any(Self::iterates),
        }
    }

    /// The number of paths that it assigns or deletes.
    pub fn change_count(&self) -> usize {
        let own = if let Self::Update(targets, _) | Self::Delete(targets) = self {
            targets.len()
        } else {
            0
        };
        own + self
            .operands()
            .into_iter()
            .map(Self::change_count)
            .sum::<usize>()
    }

    /// Leaves out the conditions in targets.
    pub fn operands(&self) -> Vec<&Self> {
        match self {
            Self::Identity
            | Self::Recurse
            | Self::Literal(_)
            | Self::Variable(_)
            | Self::Local(_)
            | Self::Delete(_) => Vec::new(),
            Self::Path(inner, _)
            | Self::Select(inner)
            | Self::Try(inner, _)
            | Self::Array(inner)
            | Self::Any(inner)
            | Self::Limit(_, inner)
            | Self::Walk(inner)
            | Self::Update(_, inner) => vec![inner],
            Self::Index {
                base: left,
                key: right,
                ..
            }
            | Self::Pipe(left, right)
            | Self::Bind(left, right)
            | Self::Compare(left, _, right)
            | Self::Math(left, _, right)
            | Self::And(left, right)
            | Self::Or(left, right)
            | Self::Alternative(left, right) => vec![left, right],
            Self::Reduce {
                source,
                start,
                update,
            } => vec![source, start, update],
            Self::If {
                condition,
                then,
                otherwise,
            } => vec![condition, then, otherwise],
            Self::List(items) => items.iter().collect(),
            Self::Object(fields) => fields
                .iter()
                .flat_map(|(name, value)| [name, value])
                .collect(),
            Self::Call(_, argument) => argument.as_deref().into_iter().collect(),
        }
    }
}
