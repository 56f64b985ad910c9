//! jq's ordering and containment of values.

use super::budget::Budget;
use super::eval::{Flow, Stop};
use crate::value::Type;
use crate::{Object, Value};
use std::cmp::Ordering;

/// Values of different kinds are ordered by this rank. As in jq, false and true are two kinds.
pub(super) fn rank(value: &Value) -> (Type, bool) {
    (value.type_(), matches!(value, Value::Bool(true)))
}

pub(super) fn compare(left: &Value, right: &Value, budget: &Budget) -> Flow<Ordering> {
    budget.spend(0)?;
    Ok(match (left, right) {
        (Value::Number(left), Value::Number(right)) => {
            budget.spend(left.as_str().len() + right.as_str().len())?;
            left.cmp(right)
        }
        (Value::String(left), Value::String(right)) => {
            budget.spend(left.len().min(right.len()))?;
            left.cmp(right)
        }
        (Value::Array(left), Value::Array(right)) => {
            first_difference(left.iter().zip(right), budget)?.then(left.len().cmp(&right.len()))
        }
        (Value::Object(left), Value::Object(right)) => {
            let (left_names, left_values) = sorted(left, budget)?;
            let (right_names, right_values) = sorted(right, budget)?;
            match left_names.cmp(&right_names) {
                Ordering::Equal => {
                    first_difference(left_values.into_iter().zip(right_values), budget)?
                }
                different => different,
            }
        }
        (Value::Hidden(_), _) | (_, Value::Hidden(_)) if left.type_() == right.type_() => {
            return Err(Stop::Hidden);
        }
        _ => rank(left).cmp(&rank(right)),
    })
}

fn first_difference<'a>(
    pairs: impl Iterator<Item = (&'a Value, &'a Value)>,
    budget: &Budget,
) -> Flow<Ordering> {
    for (left, right) in pairs {
        let ordering = compare(left, right, budget)?;
        if ordering.is_ne() {
            return Ok(ordering);
        }
    }
    Ok(Ordering::Equal)
}

fn sorted<'a>(object: &'a Object, budget: &Budget) -> Flow<(Vec<&'a str>, Vec<&'a Value>)> {
    object
        .iter()
        .try_for_each(|(name, _)| budget.spend(name.len()))?;
    let mut fields = object.distinct();
    fields.sort_unstable_by_key(|(name, _)| *name);
    Ok(fields.into_iter().unzip())
}

/// A string contains its substrings, an array contains parts of any of its items, and an object
/// parts of its fields.
pub(super) fn contains(whole: &Value, part: &Value, budget: &Budget) -> Flow<bool> {
    budget.spend(0)?;
    match (whole, part) {
        (Value::String(whole), Value::String(part)) => budget
            .spend(whole.len())
            .map(|()| whole.contains(part.as_str())),
        (Value::Array(items), Value::Array(parts)) => {
            'parts: for part in parts {
                for item in items {
                    if contains(item, part, budget)? {
                        continue 'parts;
                    }
                }
                return Ok(false);
            }
            Ok(true)
        }
        (Value::Object(object), Value::Object(parts)) => {
            for (name, part) in parts.distinct() {
                budget.spend(object.len())?;
                let Some(field) = object.get(name) else {
                    return Ok(false);
                };
                if !contains(field, part, budget)? {
                    return Ok(false);
                }
            }
            Ok(true)
        }
        _ => compare(whole, part, budget).map(Ordering::is_eq),
    }
}

/// Returns the indexes of the keys in their order. Equal keys keep theirs.
pub(super) fn sort(keys: &[Value], budget: &Budget) -> Flow<Vec<usize>> {
    // The standard library's sort cannot stop when the budget is used up.
    fn merge_sort(
        range: std::ops::Range<usize>,
        keys: &[Value],
        budget: &Budget,
    ) -> Flow<Vec<usize>> {
        if range.len() < 2 {
            return Ok(range.collect());
        }
        let middle = range.start + range.len() / 2;
        let mut right = merge_sort(middle..range.end, keys, budget)?
            .into_iter()
            .peekable();
        let mut merged = Vec::with_capacity(range.len());
        for left in merge_sort(range.start..middle, keys, budget)? {
            while let Some(next) = right.peek()
                && compare(&keys[*next], &keys[left], budget)?.is_lt()
            {
                merged.extend(right.next());
            }
            merged.push(left);
        }
        merged.extend(right);
        Ok(merged)
    }
    merge_sort(0..keys.len(), keys, budget)
}
