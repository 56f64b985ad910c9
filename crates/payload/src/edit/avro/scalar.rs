//! Encodes Avro's primitive and logical types from their displayed form.

use uuid::Uuid;

use crate::Value;
use crate::decode::logical::MAX_DECIMAL_BYTES;
use crate::edit::Cause;
use crate::edit::convert::{self, NANOS_PER_SECOND, Unscaled};
use crate::schema::avro::{BytesMeaning, TimeUnit, Type};

const NANOS_PER_DAY: i128 = 86_400 * NANOS_PER_SECOND;
const UUID_CHARS: usize = 36;

pub fn write_long(value: i64, out: &mut Vec<u8>) {
    convert::write_varint(convert::to_zigzag(value), out);
}

pub fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    write_long(bytes.len() as i64, out);
    out.extend(bytes);
}

pub fn write(avro_type: &Type, value: &Value, out: &mut Vec<u8>) -> Result<(), Cause> {
    match avro_type {
        Type::Null if *value == Value::Null => {}
        Type::Null => return Err(Cause::Expected("null")),
        Type::Boolean => out.push(convert::boolean(value)?.into()),
        Type::Int => write_long(
            convert::integer::<i32>(value, "a 32-bit integer")?.into(),
            out,
        ),
        Type::Long => write_long(convert::integer(value, "a 64-bit integer")?, out),
        Type::Float => out.extend(convert::float(value)?.to_le_bytes()),
        Type::Double => out.extend(convert::double(value)?.to_le_bytes()),
        Type::String => write_bytes(convert::string(value)?.as_bytes(), out),
        Type::UuidString => {
            uuid(value)?;
            write_bytes(convert::string(value)?.as_bytes(), out);
        }
        Type::Bytes { size, meaning } => {
            let bytes = bytes(value, *size, *meaning)?;
            match size {
                None => write_bytes(&bytes, out),
                Some(size) if *size == bytes.len() as u64 => out.extend(bytes),
                Some(_) => return Err(Cause::Expected("a value of another length")),
            }
        }
        Type::Enum(symbols) => {
            let index = symbols
                .iter()
                .position(|symbol| Some(symbol.as_str()) == value.as_str());
            write_long(
                index.ok_or(Cause::Expected("one of the enum's symbols"))? as i64,
                out,
            );
        }
        Type::Date => write_long(date(value)?.into(), out),
        Type::TimeOfDay(unit) => write_long(time_of_day(value, *unit)?, out),
        Type::Timestamp { unit, is_utc } => write_long(timestamp(value, *unit, *is_utc)?, out),
        Type::Array(_) => return Err(Cause::Expected("an array")),
        Type::Record(_) | Type::Map(_) | Type::Union(_) | Type::Reference(_) => {
            return Err(Cause::Expected("an object"));
        }
    }
    Ok(())
}

fn uuid(value: &Value) -> Result<Uuid, Cause> {
    let text = value.as_str().filter(|text| text.len() == UUID_CHARS);
    text.and_then(|text| Uuid::try_parse(text).ok())
        .ok_or(Cause::Expected("a UUID"))
}

fn bytes(value: &Value, size: Option<u64>, meaning: BytesMeaning) -> Result<Vec<u8>, Cause> {
    match (meaning, value) {
        (BytesMeaning::Raw, _) => convert::bytes(value),
        (BytesMeaning::Decimal { scale, precision }, Value::Number(number)) => {
            let unscaled = Unscaled::new(number, scale)?;
            if precision.is_some_and(|precision| unscaled.precision() as i64 > precision) {
                return Err(Cause::TooPrecise);
            }
            Ok(unscaled.to_bytes(size.unwrap_or(0).min(MAX_DECIMAL_BYTES as u64) as usize))
        }
        (BytesMeaning::BigDecimal, Value::Number(number)) => {
            let scale =
                i32::try_from(convert::written_scale(number)).map_err(|_| Cause::TooPrecise)?;
            let mut bytes = Vec::new();
            write_bytes(
                &Unscaled::new(number, scale.into())?.to_bytes(0),
                &mut bytes,
            );
            write_long(scale.into(), &mut bytes);
            Ok(bytes)
        }
        (BytesMeaning::Decimal { .. } | BytesMeaning::BigDecimal, _) => {
            Err(Cause::Expected("a number"))
        }
        (BytesMeaning::Uuid, _) => Ok(uuid(value)?.into_bytes().into()),
        (BytesMeaning::Duration, _) => {
            let expected = "an object with whole months, days and milliseconds";
            let mut bytes = Vec::new();
            for name in ["months", "days", "milliseconds"] {
                bytes.extend(
                    convert::integer::<u32>(value.get(name).unwrap_or(&Value::Null), expected)?
                        .to_le_bytes(),
                );
            }
            Ok(bytes)
        }
    }
}

/// Like the other times, a date may be given as the number that is stored.
fn date(value: &Value) -> Result<i32, Cause> {
    let expected = "a date such as 2026-01-31";
    match value.as_str().and_then(convert::parse_timestamp) {
        Some(time) if !time.has_offset && time.nanos % NANOS_PER_DAY == 0 => {
            Ok((time.nanos / NANOS_PER_DAY) as i32)
        }
        _ => convert::integer(value, expected),
    }
}

fn time_of_day(value: &Value, unit: TimeUnit) -> Result<i64, Cause> {
    let expected = "a time such as 12:30:00";
    let count = match value.as_str().and_then(convert::time_of_day_nanos) {
        Some(nanos) => count(nanos, unit)?,
        None => convert::integer(value, expected)?,
    };
    if (0..NANOS_PER_DAY).contains(&unit.times(count).as_nanos()) {
        Ok(count)
    } else {
        Err(Cause::Expected(expected))
    }
}

fn timestamp(value: &Value, unit: TimeUnit, is_utc: bool) -> Result<i64, Cause> {
    match value {
        Value::Number(_) => convert::integer(value, "a timestamp"),
        _ if is_utc => count(convert::utc_timestamp_nanos(value)?, unit),
        _ => match value.as_str().and_then(convert::parse_timestamp) {
            Some(time) if !time.has_offset => count(time.nanos, unit),
            _ => Err(Cause::Expected(
                "a local timestamp such as 2026-01-31T12:00:00",
            )),
        },
    }
}

fn count(nanos: i128, unit: TimeUnit) -> Result<i64, Cause> {
    let unit_nanos = unit.times(1).as_nanos();
    if nanos % unit_nanos != 0 {
        return Err(Cause::TooPrecise);
    }
    i64::try_from(nanos / unit_nanos)
        .map_err(|_| Cause::Expected("a timestamp between the years 1678 and 2261"))
}
