//! Shows well-known types as Protobuf's JSON mapping does.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use jiff::SignedDuration;

use crate::decode::logical;
use crate::schema::protobuf::WellKnown;
use crate::{Text, Value};

/// Converts a decoded message. One that is out of range stays an object, so nothing is hidden.
pub fn simplify(well_known: WellKnown, mut fields: Vec<(Text, Value)>) -> Value {
    let simplified = match (well_known, &mut fields[..]) {
        (WellKnown::Timestamp, [(_, seconds), (_, nanos)]) => to_timestamp(seconds, nanos),
        (WellKnown::Duration, [(_, seconds), (_, nanos)]) => {
            to_duration(seconds, nanos).map(logical::duration)
        }
        (WellKnown::Value, []) => Some(Value::Null),
        (WellKnown::Value, [(name, _)]) if name == "null_value" => Some(Value::Null),
        (WellKnown::Value | WellKnown::Wrapper, [(_, value)]) => Some(std::mem::take(value)),
        (WellKnown::ConfluentDecimal, [(_, unscaled), _precision, (_, scale)]) => {
            to_decimal(unscaled, scale)
        }
        _ => None,
    };
    simplified.unwrap_or_else(|| Value::Object(fields.into()))
}

fn to_timestamp(seconds: &Value, nanos: &Value) -> Option<Value> {
    if to_integer(nanos)? < 0 {
        return None;
    }
    logical::timestamp(to_duration(seconds, nanos)?, true)
}

fn to_duration(seconds: &Value, nanos: &Value) -> Option<SignedDuration> {
    let nanos = to_integer(nanos).filter(|nanos| nanos.unsigned_abs() < 1_000_000_000)?;
    SignedDuration::from_secs(to_integer(seconds)?).checked_add(SignedDuration::from_nanos(nanos))
}

fn to_decimal(unscaled: &Value, scale: &Value) -> Option<Value> {
    Some(logical::decimal(
        &BASE64_STANDARD.decode(unscaled.as_str()?).ok()?,
        to_integer(scale)?,
    ))
}

fn to_integer(value: &Value) -> Option<i64> {
    match value {
        Value::Number(number) => number.to_i64(),
        _ => None,
    }
}
