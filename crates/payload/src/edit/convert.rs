//! Converts displayed values back to the numbers, decimals, times and bytes that Avro and Protobuf
//! store.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use jiff::civil::Time;
use jiff::fmt::temporal::Pieces;

use super::Cause;
use crate::decode::logical::{EPOCH, MAX_DECIMAL_BYTES};
use crate::{Number, Value};

pub const NANOS_PER_SECOND: i128 = 1_000_000_000;
/// So many digits fit the longest decimal that Redrive displays.
const MAX_DIGITS: i128 = MAX_DECIMAL_BYTES as i128 * 12 / 5;

pub fn write_varint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

pub fn to_zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

/// Accepts any spelling of a whole number, such as `5.0`.
pub fn integer<T: TryFrom<i128>>(value: &Value, expected: &'static str) -> Result<T, Cause> {
    let Value::Number(number) = value else {
        return Err(Cause::Expected(expected));
    };
    let whole = Unscaled::new(number, 0)
        .ok()
        .and_then(|unscaled| unscaled.to_i128());
    whole
        .and_then(|whole| T::try_from(whole).ok())
        .ok_or(Cause::Expected(expected))
}

pub fn boolean(value: &Value) -> Result<bool, Cause> {
    match value {
        Value::Bool(value) => Ok(*value),
        _ => Err(Cause::Expected("true or false")),
    }
}

pub fn string(value: &Value) -> Result<&str, Cause> {
    value.as_str().ok_or(Cause::Expected("a string"))
}

pub fn bytes(value: &Value) -> Result<Vec<u8>, Cause> {
    value
        .as_str()
        .and_then(|text| BASE64_STANDARD.decode(text).ok())
        .ok_or(Cause::Expected("bytes in base64"))
}

pub fn double(value: &Value) -> Result<f64, Cause> {
    floating(value, Number::from_f64)
}

pub fn float(value: &Value) -> Result<f32, Cause> {
    floating(value, Number::from_f32)
}

/// Refuses a number that would be rounded, so that what is sent is what the user saw.
fn floating<T: std::str::FromStr + Copy>(
    value: &Value,
    to_number: fn(T) -> Option<Number>,
) -> Result<T, Cause> {
    match value {
        Value::Number(number) => {
            let parsed = number.as_str().parse().ok();
            parsed
                .filter(|parsed| to_number(*parsed).as_ref() == Some(number))
                .ok_or(Cause::TooPrecise)
        }
        Value::String(text) if matches!(text.as_str(), "NaN" | "Infinity" | "-Infinity") => {
            text.parse().map_err(|_| Cause::Expected("a number"))
        }
        _ => Err(Cause::Expected("a number")),
    }
}

/// A decimal multiplied by a power of ten, so that it is whole.
pub struct Unscaled {
    is_negative: bool,
    /// Has no leading zeros, and so is empty for 0.
    digits: String,
}

impl Unscaled {
    pub fn new(number: &Number, scale: i64) -> Result<Self, Cause> {
        let mantissa = number.as_str().split(['e', 'E']).next().unwrap_or_default();
        let all_digits = mantissa.replace(['-', '.'], "");
        let significant = all_digits.trim_matches('0');
        if significant.is_empty() {
            return Ok(Self {
                is_negative: false,
                digits: String::new(),
            });
        }
        let trailing_zeros = all_digits.len() - all_digits.trim_end_matches('0').len();
        let zeros = trailing_zeros as i128 + i128::from(scale) - i128::from(written_scale(number));
        if zeros < 0 || zeros + significant.len() as i128 > MAX_DIGITS {
            return Err(Cause::TooPrecise);
        }
        Ok(Self {
            is_negative: mantissa.starts_with('-'),
            digits: format!("{significant}{}", "0".repeat(zeros as usize)),
        })
    }

    pub fn precision(&self) -> usize {
        self.digits.len()
    }

    fn to_i128(&self) -> Option<i128> {
        let magnitude: i128 = if self.digits.is_empty() {
            0
        } else {
            self.digits.parse().ok()?
        };
        Some(if self.is_negative {
            -magnitude
        } else {
            magnitude
        })
    }

    /// Returns the big-endian two's complement in the fewest bytes, but at least `min_length`.
    pub fn to_bytes(&self, min_length: usize) -> Vec<u8> {
        // The bytes are little-endian until the end, and there are enough for the sign.
        let mut bytes = vec![0_u8; min_length.max(self.digits.len() / 2 + 2)];
        let mut multiply_and_add = |factor: i32, mut carry: i32| {
            for byte in &mut bytes {
                let sum = i32::from(*byte) * factor + carry;
                *byte = sum as u8;
                carry = sum >> 8;
            }
        };
        let sign = if self.is_negative { -1 } else { 1 };
        self.digits
            .bytes()
            .for_each(|digit| multiply_and_add(10, sign * i32::from(digit - b'0')));
        while bytes.len() > min_length
            && matches!(bytes[..], [.., 0..=0x7f, 0] | [.., 0x80..=0xff, 0xff])
        {
            bytes.pop();
        }
        bytes.reverse();
        bytes
    }
}

/// Returns the scale as it is written: 2 for `1.50`, and -3 for `1e3`.
pub fn written_scale(number: &Number) -> i64 {
    let (mantissa, exponent) = number
        .as_str()
        .split_once(['e', 'E'])
        .unwrap_or((number.as_str(), "0"));
    let decimals = mantissa
        .split_once('.')
        .map_or(0, |(_, fraction)| fraction.len());
    (decimals as i64).saturating_sub(exponent.parse().unwrap_or(i64::MIN))
}

pub struct ParsedTime {
    /// The time since 1970.
    pub nanos: i128,
    /// Whether the text has a UTC offset.
    pub has_offset: bool,
}

/// Parses a timestamp or a date. A date alone stands for its midnight.
pub fn parse_timestamp(text: &str) -> Option<ParsedTime> {
    let pieces = Pieces::parse(text).ok()?;
    let local = pieces
        .date()
        .to_datetime(pieces.time().unwrap_or(Time::midnight()))
        .duration_since(EPOCH);
    let offset = pieces.to_numeric_offset();
    let offset_nanos = offset.map_or(0, |offset| i128::from(offset.seconds()) * NANOS_PER_SECOND);
    Some(ParsedTime {
        nanos: local.as_nanos() - offset_nanos,
        has_offset: offset.is_some(),
    })
}

/// Requires an offset, because a local time would silently be taken for UTC.
pub fn utc_timestamp_nanos(value: &Value) -> Result<i128, Cause> {
    match value.as_str().and_then(parse_timestamp) {
        Some(time) if time.has_offset => Ok(time.nanos),
        _ => Err(Cause::Expected("a timestamp such as 2026-01-31T12:00:00Z")),
    }
}

pub fn time_of_day_nanos(text: &str) -> Option<i128> {
    let is_time_alone = text
        .bytes()
        .all(|byte| matches!(byte, b'0'..=b'9' | b':' | b'.'));
    if !is_time_alone {
        return None;
    }

    let time: Time = text.parse().ok()?;
    Some(time.duration_since(Time::midnight()).as_nanos())
}

/// Reads seconds with the suffix `s`.
pub fn duration_nanos(text: &str) -> Option<i128> {
    Unscaled::new(&Number::parse(text.strip_suffix('s')?)?, 9)
        .ok()?
        .to_i128()
}
