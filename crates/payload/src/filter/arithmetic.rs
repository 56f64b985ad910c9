//! `+`, `-`, `*`, `/` and `%`.

use super::budget::Budget;
use super::error::EvalError;
use super::eval::{Flow, Stop, require_visible, wrong_type};
use super::{function, order};
use crate::value::{Decimal, Type};
use crate::{Number, Object, Value};
use jaq_core::ops::Math;

const TOO_MANY_DIGITS: EvalError =
    EvalError::Refused("a number has more than 38 digits, so the result would not be exact");
const DIVISION_BY_ZERO: EvalError = EvalError::Invalid("a number is divided by zero");

pub fn apply(left: &Value, operator: Math, right: &Value, budget: &Budget) -> Flow<Value> {
    require_visible(&[left, right])?;
    let result = match (left, operator, right) {
        (Value::Number(left), _, Value::Number(right)) => calculate(left, operator, right, budget)?,
        (_, Math::Add, _) => sum(&[left, right], budget)?,
        (Value::Array(items), Math::Sub, Value::Array(removed)) => {
            let mut kept = Vec::new();
            for item in items {
                if position(removed, item, budget)?.is_none() {
                    kept.push(item.clone());
                }
            }
            Value::Array(kept)
        }
        (Value::Object(left), Math::Mul, Value::Object(right)) => merge(left, right, budget)?,
        (Value::String(text), Math::Div, Value::String(separator)) => {
            function::split(text, separator, budget)?
        }
        (Value::String(_), Math::Mul, Value::Number(_))
        | (Value::Number(_), Math::Mul, Value::String(_)) => {
            return Err(EvalError::Refused(
                "* would repeat a text; convert it with tonumber first",
            )
            .into());
        }
        _ => return Err(mismatch(operator.as_str(), left, right)),
    };
    budget.built(result)
}

/// Adds all values in one pass. Null adds nothing.
pub fn sum(values: &[&Value], budget: &Budget) -> Flow<Value> {
    require_visible(values)?;
    let mut values = values
        .iter()
        .copied()
        .filter(|value| **value != Value::Null);
    let Some(first) = values.next() else {
        return Ok(Value::Null);
    };
    let mut total = first.clone();
    let (mut text, mut fields) = (first.as_str().unwrap_or_default().to_owned(), Vec::new());
    for value in values {
        match (&mut total, value) {
            (Value::Number(left), Value::Number(right)) => {
                total = calculate(left, Math::Add, right, budget)?
            }
            (Value::String(_), Value::String(more)) => text.push_str(more),
            (Value::Array(items), Value::Array(more)) => items.extend_from_slice(more),
            (Value::Object(_), Value::Object(more)) => fields.extend(more.clone()),
            _ => return Err(mismatch("+", first, value)),
        }
    }
    Ok(match total {
        Value::String(_) => text.into(),
        Value::Object(object) => function::object(object.into_iter().chain(fields)),
        total => total,
    })
}

pub fn position(items: &[Value], wanted: &Value, budget: &Budget) -> Flow<Option<usize>> {
    for (index, item) in items.iter().enumerate() {
        if order::compare(item, wanted, budget)?.is_eq() {
            return Ok(Some(index));
        }
    }
    Ok(None)
}

pub fn decimal(number: &Number, budget: &Budget) -> Flow<Decimal> {
    budget.spend(number.as_str().len())?;
    Ok(Decimal::of(number).ok_or(TOO_MANY_DIGITS)?)
}

pub fn value(result: Option<Decimal>) -> Flow<Value> {
    Ok(Value::Number(result.ok_or(TOO_MANY_DIGITS)?.to_number()))
}

fn calculate(
    left_number: &Number,
    operator: Math,
    right_number: &Number,
    budget: &Budget,
) -> Flow<Value> {
    let (left, right) = (
        decimal(left_number, budget)?,
        decimal(right_number, budget)?,
    );
    value(match operator {
        Math::Add => left.plus(right),
        Math::Sub => left.plus(right.negated()),
        Math::Mul => left.times(right),
        Math::Div if right_number.to_f64() == 0.0 => return Err(DIVISION_BY_ZERO.into()),
        // A quotient that never ends is rounded as jq rounds it.
        Math::Div => left.divided_by(right).or_else(|| {
            Decimal::of(&Number::from_f64(
                left_number.to_f64() / right_number.to_f64(),
            )?)
        }),
        Math::Rem => Decimal::new(
            left.truncate()
                .checked_rem(right.truncate())
                .ok_or(DIVISION_BY_ZERO)?,
            0,
        ),
    })
}

fn merge(left: &Object, right: &Object, budget: &Budget) -> Flow<Value> {
    let mut fields = Vec::from_iter(left.clone());
    for (name, new) in right.distinct() {
        budget.spend(left.len())?;
        let merged = match (left.get(name), new) {
            (Some(Value::Object(old)), Value::Object(new)) => merge(old, new, budget)?,
            (Some(old), _) if [old, new].map(Value::type_) == [Type::Object; 2] => {
                return Err(Stop::Hidden);
            }
            _ => new.clone(),
        };
        fields.push((name.into(), merged));
    }
    Ok(function::object(fields))
}

/// Blames the operand that is not a number.
fn mismatch(operator: &'static str, left: &Value, right: &Value) -> Stop {
    match (operator, left) {
        (_, Value::Number(_)) => wrong_type("arithmetic with a number", right),
        ("+", Value::String(_)) => wrong_type("+ with text", right),
        _ => wrong_type(operator, left),
    }
}
