//! Functions that read or write text.

use super::Call;
use crate::filter::arithmetic;
use crate::filter::budget::{Budget, MEMBER_BYTES};
use crate::filter::error::EvalError;
use crate::filter::eval::{Flow, Stop, wrong_type};
use crate::value::Decimal;
use crate::{DecodeError, Number, Value};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_PAD_INDIFFERENT};
use jiff::Timestamp;

pub(super) fn to_string(call: &Call<'_>) -> Flow<Value> {
    if let Value::String(_) = call.input {
        Ok(call.input.clone())
    } else {
        to_json(call)
    }
}

pub(super) fn to_json(call: &Call<'_>) -> Flow<Value> {
    if call.input.has_hidden_part() {
        Err(Stop::Hidden)
    } else {
        Ok(call.input.to_json().into())
    }
}

pub(super) fn to_number(call: &Call<'_>) -> Flow<Value> {
    match call.input {
        Value::Number(_) => Ok(call.input.clone()),
        _ => Ok(parse_number(call.text()?)
            .ok_or(EvalError::NotANumber)?
            .into()),
    }
}

/// Accepts surrounding whitespace, a plus sign, leading zeros and a point without digits on one
/// side.
fn parse_number(text: &str) -> Option<Number> {
    let text = text.trim_ascii();
    let sign = if text.starts_with('-') { "-" } else { "" };
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let (mantissa, exponent) =
        unsigned.split_at(unsigned.find(['e', 'E']).unwrap_or(unsigned.len()));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if !whole.bytes().all(|byte| byte.is_ascii_digit()) || (whole.is_empty() && fraction.is_empty())
    {
        return None;
    }
    let point = if fraction.is_empty() { "" } else { "." };
    Number::parse(&format!(
        "{sign}{:0>1}{point}{fraction}{exponent}",
        whole.trim_start_matches('0')
    ))
}

pub(super) fn from_json(call: &Call<'_>) -> Flow<Value> {
    if let Value::Hidden(hidden) = call.input {
        return hidden.json().cloned().ok_or(Stop::Hidden);
    }
    Ok(
        Value::parse_json(call.text()?).map_err(|error| match error {
            DecodeError::Malformed { .. } => {
                EvalError::Invalid("fromjson cannot be applied to text that is not JSON")
            }
            _ => EvalError::TooLarge,
        })?,
    )
}

pub(super) fn strip(
    call: &Call<'_>,
    strip: for<'t> fn(&'t str, &str) -> Option<&'t str>,
) -> Flow<Value> {
    let text = call.text()?;
    Ok(strip(text, call.swapped().text()?).unwrap_or(text).into())
}

pub fn split(text: &str, separator: &str, budget: &Budget) -> Flow<Value> {
    budget.spend(text.len() + separator.len())?;
    // Rust also finds an empty separator at both ends.
    let parts = text
        .split(separator)
        .filter(|part| !part.is_empty() || !(separator.is_empty() || text.is_empty()));
    parts
        .map(|part| budget.write(MEMBER_BYTES).map(|()| part.into()))
        .collect::<Flow<_>>()
        .map(Value::Array)
}

pub(super) fn join(call: &Call<'_>) -> Flow<Value> {
    let mut joined = String::new();
    for (index, member) in call.members()?.into_iter().enumerate() {
        if index > 0 && *call.argument != Value::Null {
            let separator = call.swapped().text()?;
            call.budget.write(separator.len())?;
            joined.push_str(separator);
        }
        match member {
            Value::Null => {}
            Value::String(text) => joined.push_str(text),
            Value::Bool(_) | Value::Number(_) => member.write_json(&mut joined),
            Value::Array(_) | Value::Object(_) | Value::Hidden(_) => {
                return Err(wrong_type("join with this item", member));
            }
        }
    }
    Ok(joined.into())
}

pub(super) fn to_base64(call: &Call<'_>) -> Flow<Value> {
    Ok(STANDARD
        .encode(to_string(call)?.as_str().unwrap_or_default())
        .into())
}

pub(super) fn from_base64(call: &Call<'_>) -> Flow<Value> {
    let bytes = STANDARD_PAD_INDIFFERENT.decode(call.text()?);
    let bytes = bytes
        .map_err(|_| EvalError::Invalid("@base64d cannot be applied to text that is not base64"))?;
    // jq would replace the other bytes, which corrupts them.
    Ok(String::from_utf8(bytes)
        .map_err(|_| EvalError::Refused("@base64d gives bytes that are not UTF-8"))?
        .into())
}

/// Unlike jq, it also reads offsets and fractions, which decoded timestamps have.
pub(super) fn from_date(call: &Call<'_>) -> Flow<Value> {
    let time = call.text()?.parse::<Timestamp>();
    let time = time.map_err(|_| {
        EvalError::Invalid("fromdateiso8601 needs a time with a zone, as in 2026-01-31T12:00:00Z")
    })?;
    arithmetic::value(Decimal::new(time.as_nanosecond(), 9))
}

pub(super) fn to_date(call: &Call<'_>) -> Flow<Value> {
    let seconds = i64::try_from(call.decimal()?.truncate()).ok();
    let time = seconds.and_then(|seconds| Timestamp::from_second(seconds).ok());
    Ok(time
        .ok_or(EvalError::Refused(
            "todate needs seconds; divide milliseconds by 1000",
        ))?
        .to_string()
        .into())
}
