//! Functions of arrays and objects.

use super::Call;
use crate::filter::budget::Budget;
use crate::filter::error::EvalError;
use crate::filter::eval::{self, Flow, Stop, require_visible, truth, wrong_type};
use crate::filter::{arithmetic, order};
use crate::{Object, Text, Value};
use std::borrow::Cow;
use std::cmp::Ordering;

/// As in jq, a repeated name has its first position and its last value.
pub fn object(fields: impl IntoIterator<Item = (Text, Value)>) -> Value {
    let all = Object::from_iter(fields);
    Value::Object(
        all.distinct()
            .into_iter()
            .map(|(name, value)| (name, value.clone()))
            .collect(),
    )
}

/// Evaluates `.[key]`, and slices.
pub fn index<'v>(base: &'v Value, key: &Value, budget: &Budget) -> Flow<Cow<'v, Value>> {
    require_visible(&[base, key])?;
    let found = match (base, key) {
        (Value::Object(object), Value::String(name)) => budget
            .spend(object.len() + name.len())
            .map(|()| object.get(name))?,
        (Value::Array(items), Value::Number(index)) => eval::item(items, index.to_f64() as i64),
        (Value::Null, Value::String(_) | Value::Number(_) | Value::Object(_)) => None,
        (Value::Array(items), Value::Object(_)) => {
            return budget
                .built(Value::Array(items[range(key, items.len())?].to_vec()))
                .map(Cow::Owned);
        }
        (Value::String(text), Value::Object(_)) => {
            budget.spend(text.len())?;
            let range = range(key, text.chars().count())?;
            return budget
                .built(String::from_iter(text.chars().take(range.end).skip(range.start)).into())
                .map(Cow::Owned);
        }
        (Value::Array(_), Value::Array(_)) => {
            return Err(EvalError::Refused("an array is used as an index").into());
        }
        _ => return Err(wrong_type("this index or slice", base)),
    };
    Ok(Cow::Borrowed(found.unwrap_or(&Value::Null)))
}

fn range(slice: &Value, length: usize) -> Flow<std::ops::Range<usize>> {
    let bound = |name, default: usize| match slice.get(name) {
        Some(Value::Null) => Ok(default as f64),
        Some(Value::Number(number)) if number.to_f64() < 0.0 => {
            Ok((number.to_f64() + length as f64).max(0.0))
        }
        Some(Value::Number(number)) => Ok(number.to_f64().min(length as f64)),
        Some(Value::Hidden(_)) => Err(Stop::Hidden),
        _ => Err(EvalError::Invalid("the bounds of a slice must be numbers").into()),
    };
    let start = bound("start", 0)?.floor() as usize;
    Ok(start..start.max(bound("end", length)?.ceil() as usize))
}

pub(super) fn has(call: &Call<'_>) -> Flow<Value> {
    Ok(Value::Bool(match (call.input, call.argument) {
        (Value::Null, _) => false,
        (Value::Object(object), Value::String(name)) => object.get(name).is_some(),
        (Value::Array(items), Value::Number(index)) => {
            (0..items.len() as i64).contains(&(index.to_f64() as i64))
        }
        _ => return Err(wrong_type("has with this argument", call.input)),
    }))
}

fn entries<'a>(call: &Call<'a>) -> Flow<Vec<(Value, &'a Value)>> {
    match call.input {
        Value::Object(object) => Ok(object
            .distinct()
            .into_iter()
            .map(|(name, value)| (name.into(), value))
            .collect()),
        _ => Ok(call
            .items()?
            .iter()
            .enumerate()
            .map(|(index, item)| (index.into(), item))
            .collect()),
    }
}

pub(super) fn keys(call: &Call<'_>, is_sorted: bool) -> Flow<Value> {
    let mut keys: Vec<_> = entries(call)?.into_iter().map(|(key, _)| key).collect();
    if is_sorted {
        keys.sort_by(|left, right| left.as_str().cmp(&right.as_str()));
    }
    Ok(Value::Array(keys))
}

pub(super) fn to_entries(call: &Call<'_>) -> Flow<Value> {
    let entry = |(key, value): (Value, &Value)| {
        Value::Object(Object::from_iter([("key", key), ("value", value.clone())]))
    };
    Ok(Value::Array(
        entries(call)?.into_iter().map(entry).collect(),
    ))
}

pub(super) fn from_entries(call: &Call<'_>) -> Flow<Value> {
    let field = |entry: &Value| {
        call.budget.store(entry, 0)?;
        let name = ["key", "Key", "name", "Name"]
            .iter()
            .find_map(|name| entry.get(name).filter(|key| truth(key) != Some(false)));
        require_visible(&[entry, name.unwrap_or(entry)])?;
        let Some(Value::String(name)) = name else {
            return Err(EvalError::Invalid("from_entries needs objects whose key is text").into());
        };
        Ok((
            name.clone(),
            entry
                .get("value")
                .or(entry.get("Value"))
                .cloned()
                .unwrap_or_default(),
        ))
    };
    Ok(object(
        call.members()?
            .into_iter()
            .map(field)
            .collect::<Flow<Vec<_>>>()?,
    ))
}

pub(super) fn flatten(call: &Call<'_>) -> Flow<Value> {
    fn add(value: &Value, flat: &mut Vec<Value>, budget: &Budget) -> Flow {
        budget.spend(0)?;
        if value.hides_members() {
            return Err(Stop::Hidden);
        }
        let Value::Array(items) = value else {
            flat.push(value.clone());
            return Ok(());
        };
        items.iter().try_for_each(|item| add(item, flat, budget))
    }
    let mut flat = Vec::new();
    call.members()?
        .into_iter()
        .try_for_each(|member| add(member, &mut flat, call.budget))?;
    Ok(Value::Array(flat))
}

pub(super) fn reverse(call: &Call<'_>) -> Flow<Value> {
    // jq reverses anything whose length is zero.
    if super::length(call)? == 0.into() {
        return Ok(Value::Array(Vec::new()));
    }
    Ok(Value::Array(call.items()?.iter().rev().cloned().collect()))
}

/// The position of a text in a text, or of an item or a run of items in an array.
pub(super) fn index_of(call: &Call<'_>) -> Flow<Value> {
    let position = match (call.input, call.argument) {
        (Value::String(_), Value::String(part)) if part.is_empty() => None,
        (Value::String(text), Value::String(part)) => text
            .find(part.as_str())
            .map(|end| text[..end].chars().count()),
        (Value::Array(items), Value::Array(run)) => find_run(items, run, call.budget)?,
        (Value::Array(items), item) => arithmetic::position(items, item, call.budget)?,
        (Value::Null, Value::String(_) | Value::Number(_)) => None,
        _ => {
            return Err(EvalError::Refused("index searches an array, or a text for a text").into());
        }
    };
    Ok(position.map_or(Value::Null, Value::from))
}

fn find_run(items: &[Value], run: &[Value], budget: &Budget) -> Flow<Option<usize>> {
    if run.is_empty() {
        return Ok(None);
    }

    'starts: for (start, window) in items.windows(run.len()).enumerate() {
        for (item, wanted) in window.iter().zip(run) {
            if order::compare(item, wanted, budget)?.is_ne() {
                continue 'starts;
            }
        }
        return Ok(Some(start));
    }
    Ok(None)
}

/// Returns the items in the order of their keys, and together those whose keys are equal.
fn groups(call: &Call<'_>) -> Flow<Vec<Vec<Value>>> {
    let (items, keys) = (call.items()?, call.swapped().items()?);
    let mut groups: Vec<Vec<Value>> = Vec::new();
    let mut previous = None;
    for index in order::sort(keys, call.budget)? {
        let ordering = previous
            .replace(&keys[index])
            .map(|key| order::compare(key, &keys[index], call.budget));
        let item = call.budget.copy(&items[index], 1)?;
        match (ordering.transpose()?, groups.last_mut()) {
            (Some(Ordering::Equal), Some(group)) => group.push(item),
            _ => groups.push(vec![item]),
        }
    }
    Ok(groups)
}

pub(super) fn sort(call: &Call<'_>) -> Flow<Value> {
    Ok(Value::Array(groups(call)?.into_iter().flatten().collect()))
}

pub(super) fn group(call: &Call<'_>) -> Flow<Value> {
    Ok(Value::Array(
        groups(call)?.into_iter().map(Value::Array).collect(),
    ))
}

pub(super) fn unique(call: &Call<'_>) -> Flow<Value> {
    Ok(Value::Array(
        groups(call)?
            .into_iter()
            .filter_map(|group| group.into_iter().next())
            .collect(),
    ))
}

pub(super) fn min(call: &Call<'_>) -> Flow<Value> {
    extreme(call, Ordering::is_lt)
}

/// As in jq, the last of equal items wins.
pub(super) fn max(call: &Call<'_>) -> Flow<Value> {
    extreme(call, Ordering::is_ge)
}

fn extreme(call: &Call<'_>, is_better: fn(Ordering) -> bool) -> Flow<Value> {
    let (items, keys) = (call.items()?, call.swapped().items()?);
    let mut best = 0;
    for index in 1..keys.len() {
        if is_better(order::compare(&keys[index], &keys[best], call.budget)?) {
            best = index;
        }
    }
    Ok(items.get(best).cloned().unwrap_or_default())
}
