//! Evaluates an expression as jq does. Results are passed to a callback by reference, so nothing of a message is copied.

use super::compile::{Access, Expr, Function};
use super::error::EvalError;
use super::order;
use super::path::{Root, Step};
use crate::{DecodedMessage, Number, SchemaId, Value, to_hex};
use std::borrow::Cow;
use std::cell::Cell;

/// Only an expression that compares every item with every other one can take more steps than a message's size allows.
const BASE_STEPS: usize = 100_000;
const STEPS_PER_BYTE: usize = 64;
const MAX_STEPS: usize = 20_000_000;
/// Scanning this many bytes of text, or this many field names, counts as one step.
const UNITS_PER_STEP: usize = 16;

/// Why an evaluation ended before its last result.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Stop {
    /// The callback needs no more results.
    Done,
    Error(EvalError),
    Undecodable,
}

pub(super) type Flow<T = ()> = Result<T, Stop>;
type Emit<'a> = &'a mut dyn FnMut(&Value) -> Flow;
/// `None` stands for the message's value, which is decoded only when something reads it.
type Input<'a> = Option<&'a Value>;

/// The steps that one evaluation may still take.
pub(super) struct Budget(Cell<usize>);

impl Budget {
    /// Spends one step, and more for scanning `units` bytes or names.
    pub fn spend(&self, units: usize) -> Flow {
        let left = self.0.get().checked_sub(1 + units / UNITS_PER_STEP);
        self.0.set(left.unwrap_or(0));
        left.map(drop).ok_or(Stop::Error(EvalError::TooManySteps))
    }
}

pub(super) fn run(expr: &Expr, message: &DecodedMessage<'_>, emit: Emit<'_>) -> Flow {
    let steps = message.size().saturating_mul(STEPS_PER_BYTE).saturating_add(BASE_STEPS).min(MAX_STEPS);
    Evaluator { message, budget: Budget(steps.into()) }.run(expr, None, emit)
}

pub(super) fn is_true(value: &Value) -> bool {
    !matches!(value, Value::Null | Value::Bool(false))
}

pub(crate) fn root<'a>(root: Root, message: &'a DecodedMessage<'_>) -> Flow<Cow<'a, Value>> {
    Ok(match root {
        Root::Value => Cow::Borrowed(decoded_value(message)?),
        Root::Key => match &message.key().value {
            Ok(key) => Cow::Borrowed(key),
            Err(_) => Cow::Owned(to_hex(message.raw_key().unwrap_or_default()).into()),
        },
        Root::Headers => Cow::Borrowed(message.headers()),
        Root::SchemaId => Cow::Owned(message.value().schema_id.map_or(Value::Null, SchemaId::to_value)),
        Root::Size => Cow::Owned(message.size().into()),
        Root::Malformed => Cow::Owned(message.is_malformed().into()),
    })
}

fn decoded_value<'a>(message: &'a DecodedMessage<'_>) -> Flow<&'a Value> {
    message.value().value.as_ref().map_err(|_| Stop::Undecodable)
}

/// Returns the item at a jq index, which counts from the end if it is negative.
pub(super) fn item(items: &[Value], index: i64) -> Option<&Value> {
    let distance = usize::try_from(index.unsigned_abs()).ok()?;
    items.get(if index < 0 { items.len().checked_sub(distance)? } else { distance })
}

struct Evaluator<'a> {
    message: &'a DecodedMessage<'a>,
    budget: Budget,
}

/// The distinct truth values among an operand's results, in order, and how its evaluation ended.
struct Truths {
    values: [Option<bool>; 2],
    end: Flow,
}

impl Evaluator<'_> {
    fn run(&self, expr: &Expr, input: Input<'_>, emit: Emit<'_>) -> Flow {
        self.budget.spend(0)?;
        let input_value = || input.map_or_else(|| decoded_value(self.message), Ok);
        match expr {
            Expr::Identity => emit(input_value()?),
            Expr::Literal(value) => emit(value),
            Expr::Variable(variable) => emit(root(*variable, self.message)?.as_ref()),
            Expr::Path(base, steps) => self.run(base, input, &mut |value| self.walk(value, steps, emit)),
            Expr::Pipe(left, right) => self.run(left, input, &mut |value| self.run(right, Some(value), emit)),
            // The right operand is jq's outer loop.
            Expr::Compare(left, comparison, right) => self.run(right, input, &mut |right| {
                self.run(left, input, &mut |left| {
                    let ordering = order::compare(left, right, &self.budget)?;
                    emit(&comparison.run(&(ordering as i8), &0).into())
                })
            }),
            Expr::And(left, right) => self.connect(left, right, false, input, emit),
            Expr::Or(left, right) => self.connect(left, right, true, input, emit),
            Expr::Call(function) => emit(&self.call(function, input_value()?)?),
        }
    }

    /// Evaluates `and` or `or`. An operand that is `decisive` determines the result alone.
    ///
    /// jq evaluates the right operand again for each result of the left one. That only repeats results, so doing it once keeps
    /// conditions on several arrays linear.
    fn connect(&self, left: &Expr, right: &Expr, decisive: bool, input: Input<'_>, emit: Emit<'_>) -> Flow {
        let left = self.truths(left, input);
        // The order of the operands must not matter in `.iban == null or $malformed`.
        if left.end == Err(Stop::Undecodable) && self.truths(right, input).values == [Some(decisive), None] {
            return emit(&decisive.into());
        }
        for value in left.values.into_iter().flatten() {
            if value == decisive {
                emit(&decisive.into())?;
            } else {
                self.run(right, input, &mut |value| emit(&is_true(value).into()))?;
            }
        }
        left.end
    }

    fn truths(&self, expr: &Expr, input: Input<'_>) -> Truths {
        let mut values = [None; 2];
        let end = self.run(expr, input, &mut |value| {
            let truth = Some(is_true(value));
            values[usize::from(values[0].is_some() && values[0] != truth)] = truth;
            Ok(())
        });
        Truths { values, end }
    }

    fn walk(&self, mut value: &Value, steps: &[Access], emit: Emit<'_>) -> Flow {
        for (index, access) in steps.iter().enumerate() {
            let rest = &steps[index + 1..];
            self.budget.spend(if let Value::Object(object) = value { object.len() } else { 0 })?;
            value = match (&access.step, value) {
                (Step::Field(name), Value::Object(object)) => object.get(name).unwrap_or(&Value::Null),
                (Step::Index(index), Value::Array(items)) => item(items, *index).unwrap_or(&Value::Null),
                (Step::Field(_) | Step::Index(_), Value::Null) => value,
                (Step::Each, Value::Array(items)) => {
                    return items.iter().try_for_each(|item| self.walk(item, rest, emit));
                }
                (Step::Each, Value::Object(object)) => {
                    return object.distinct().into_iter().try_for_each(|(_, item)| self.walk(item, rest, emit));
                }
                _ if access.is_optional => return Ok(()),
                (Step::Field(_), _) => return Err(wrong_type("a field name", value)),
                (Step::Index(_), _) => return Err(wrong_type("an index", value)),
                (Step::Each, _) => return Err(wrong_type("[]", value)),
            };
        }
        emit(value)
    }

    fn call(&self, function: &Function, input: &Value) -> Flow<Value> {
        self.budget.spend(match input {
            Value::String(text) => text.len(),
            Value::Object(object) => object.len() * UNITS_PER_STEP,
            _ => 0,
        })?;
        let text = |operation| input.as_str().ok_or_else(|| wrong_type(operation, input));
        Ok(match function {
            Function::Not => (!is_true(input)).into(),
            Function::Type => input.type_name().into(),
            Function::Length => length(input)?,
            Function::Has(step) => has(input, step)?.into(),
            Function::Test(pattern) => pattern.is_match(text("test")?).into(),
            Function::StartsWith(prefix) => text("startswith")?.starts_with(prefix).into(),
            Function::EndsWith(suffix) => text("endswith")?.ends_with(suffix).into(),
            Function::Contains(part) if order::rank(input) != order::rank(part) => {
                return Err(wrong_type("contains with this argument", input));
            }
            Function::Contains(part) => order::contains(input, part, &self.budget)?.into(),
        })
    }
}

fn length(value: &Value) -> Flow<Value> {
    Ok(match value {
        Value::Null => 0.into(),
        Value::Bool(_) => return Err(wrong_type("length", value)),
        Value::Number(number) => {
            Number::parse(number.as_str().trim_start_matches('-')).expect("a number without its sign is one").into()
        }
        Value::String(text) => text.chars().count().into(),
        Value::Array(items) => items.len().into(),
        Value::Object(object) => object.distinct().len().into(),
    })
}

fn has(value: &Value, step: &Step) -> Flow<bool> {
    match (value, step) {
        (Value::Null, _) => Ok(false),
        (Value::Object(object), Step::Field(name)) => Ok(object.get(name).is_some()),
        (Value::Array(items), Step::Index(index)) => Ok(item(items, *index).is_some()),
        _ => Err(wrong_type("has with this argument", value)),
    }
}

fn wrong_type(operation: &'static str, value: &Value) -> Stop {
    Stop::Error(EvalError::WrongType { operation, found: value.type_with_article() })
}
