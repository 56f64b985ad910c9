//! Finds comparisons whose result says nothing about the messages. jq orders values of different
//! types without an error, and times as text.

use super::expr::{Access, Expr};
use super::{Filter, Path, Root, eval};
use crate::{DecodedMessage, Value};
use jaq_core::ops::Cmp;
use jiff::Timestamp;

const MAX_COMPARISONS: usize = 32;

#[derive(Clone, Default)]
pub struct Comparisons(Vec<Comparison>);

#[derive(Clone)]
struct Comparison {
    path: Path,
    expr: Expr,
    operator: Cmp,
    constant: Value,
    time: Option<Timestamp>,
    has_same_type: bool,
    problem: Option<Problem>,
}

#[derive(Clone, Copy, PartialEq)]
enum Problem {
    IsTime,
    IsText,
    IsNumber,
    IsBoolean,
    /// The text of a time compares differently than the time does.
    OtherZone,
}

impl Comparisons {
    pub fn new(filters: &[Filter]) -> Self {
        let compared = filters.iter().flat_map(|filter| &filter.0.usage.compared);
        let scalars = compared.filter(|compared| {
            matches!(
                compared.constant,
                Value::Bool(_) | Value::Number(_) | Value::String(_)
            )
        });
        Self(
            scalars
                .take(MAX_COMPARISONS)
                .map(|compared| {
                    Comparison::new(&compared.path, compared.operator, &compared.constant)
                })
                .collect(),
        )
    }

    /// Costs nothing once each path has had its constant's type, unless that is a time.
    pub fn observe(&mut self, message: &DecodedMessage<'_>) {
        self.0
            .iter_mut()
            .filter(|comparison| !comparison.is_decided())
            .for_each(|comparison| comparison.observe(message));
    }

    /// Returns warnings about comparisons that probably do not mean what they say. A warning quotes
    /// neither a message nor a constant.
    pub fn cautions(&self) -> Vec<String> {
        let mut cautions = Vec::from_iter(self.0.iter().filter_map(Comparison::caution));
        cautions.dedup();
        cautions
    }
}

impl Comparison {
    fn new(path: &Path, operator: Cmp, constant: &Value) -> Self {
        let base = if path.root == Root::Value {
            Expr::Identity
        } else {
            Expr::Variable(path.root)
        };
        let steps = path.steps.iter().map(|step| Access {
            step: step.clone(),
            is_optional: true,
        });
        Self {
            path: path.clone(),
            expr: Expr::Path(base.into(), steps.collect()),
            operator,
            constant: constant.clone(),
            time: time(constant),
            has_same_type: false,
            problem: None,
        }
    }

    fn is_decided(&self) -> bool {
        self.has_same_type && (self.time.is_none() || self.problem == Some(Problem::OtherZone))
    }

    fn observe(&mut self, message: &DecodedMessage<'_>) {
        let mut note = |value: &Value| {
            if value.type_name() != self.constant.type_name() {
                self.problem = self.problem.or_else(|| mismatch(value));
                return Ok(());
            }
            self.has_same_type = true;
            if let Some((constant, found)) = self
                .time
                .and_then(|constant| Some((constant, time(value)?)))
                && self.operator.run(&found, &constant)
                    != self.operator.run(&value.as_str(), &self.constant.as_str())
            {
                self.problem = Some(Problem::OtherZone);
            }
            Ok(())
        };
        // The filter itself reports a value that cannot be decoded.
        let (Ok(()) | Err(_)) = eval::run(&self.expr, message, &mut note);
    }

    fn caution(&self) -> Option<String> {
        let problem = self
            .problem
            .filter(|problem| *problem == Problem::OtherZone || !self.has_same_type)?;
        let path = self.path.redacted();
        let (found, remedy) = match problem {
            Problem::OtherZone => {
                return Some(format!(
                    "{path} has times in another zone or precision, which compare wrongly as \
                     text. Pass both sides to fromdateiso8601, as in ({path} | fromdateiso8601)"
                ));
            }
            Problem::IsTime => (
                "a time",
                format!("Compare ({path} | fromdateiso8601) with seconds since 1970"),
            ),
            Problem::IsText => (
                "text",
                format!(
                    "Write text or an enum's name in double quotes, or compare ({path} | tonumber)"
                ),
            ),
            Problem::IsNumber => ("a number", "Write a number without quotes".into()),
            Problem::IsBoolean => ("a boolean", "Write true or false without quotes".into()),
        };
        let constant = self.constant.type_with_article();
        Some(format!(
            "{path} is {found} but is compared with {constant}, so its value makes no difference. \
             {remedy}"
        ))
    }
}

fn mismatch(value: &Value) -> Option<Problem> {
    match value {
        Value::String(_) if time(value).is_some() => Some(Problem::IsTime),
        Value::String(_) => Some(Problem::IsText),
        Value::Number(_) => Some(Problem::IsNumber),
        Value::Bool(_) => Some(Problem::IsBoolean),
        _ => None,
    }
}

fn time(value: &Value) -> Option<Timestamp> {
    value.as_str()?.parse().ok()
}
