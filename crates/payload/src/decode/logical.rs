//! Converts the types that JSON lacks: decimals, times, bytes and floats that are not finite.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use jiff::SignedDuration;
use jiff::civil::{self, DateTime, Time};
use smol_str::format_smolstr;

use crate::{Number, Value};

pub const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);
/// Converting to decimal digits takes quadratic time. This is enough for over 600 digits.
pub const MAX_DECIMAL_BYTES: usize = 256;
/// A decimal with a larger scale is written with an exponent instead of being padded with zeros.
const MAX_PLAIN_SCALE: i64 = 100;

pub fn base64(bytes: &[u8]) -> Value {
    BASE64_STANDARD.encode(bytes).into()
}

pub fn float(value: f32) -> Value {
    Number::from_f32(value).map_or_else(|| non_finite(value.into()), Value::Number)
}

pub fn double(value: f64) -> Value {
    Number::from_f64(value).map_or_else(|| non_finite(value), Value::Number)
}

fn non_finite(value: f64) -> Value {
    match value {
        f64::INFINITY => "Infinity".into(),
        f64::NEG_INFINITY => "-Infinity".into(),
        _ => "NaN".into(),
    }
}

/// Converts a big-endian two's complement integer, divided by `10^scale`. One that is too long
/// stays bytes.
pub fn decimal(unscaled: &[u8], scale: i64) -> Value {
    if unscaled.len() > MAX_DECIMAL_BYTES {
        return base64(unscaled);
    }
    let is_negative = unscaled.first().is_some_and(|byte| *byte >= 0x80);
    let sign = if is_negative { "-" } else { "" };
    let mut buffer = itoa::Buffer::new();
    let long_digits;
    let digits = if unscaled.len() <= size_of::<i128>() {
        let value = unscaled
            .iter()
            .fold(-i128::from(is_negative), |value, byte| {
                value << 8 | i128::from(*byte)
            });
        buffer.format(value.unsigned_abs())
    } else {
        long_digits = magnitude_digits(unscaled, is_negative);
        &long_digits
    };
    let text = match scale {
        0 => format_smolstr!("{sign}{digits}"),
        1..=MAX_PLAIN_SCALE => {
            let scale = scale as usize;
            let (whole, fraction) = digits.split_at(digits.len().saturating_sub(scale));
            format_smolstr!("{sign}{whole:0>1}.{fraction:0>scale$}")
        }
        _ => format_smolstr!("{sign}{digits}e{}", -i128::from(scale)),
    };
    Value::Number(Number::parse(&text).expect("the text is a JSON number"))
}

/// Returns the decimal digits of the absolute value of a two's complement integer.
fn magnitude_digits(bytes: &[u8], is_negative: bool) -> String {
    const BASE: u64 = 1_000_000_000;
    // Each limb holds nine digits, least significant first.
    let mut limbs = vec![0];
    let mut multiply_and_add = |factor: u64, mut carry: u64| {
        for limb in &mut limbs {
            let sum = *limb * factor + carry;
            *limb = sum % BASE;
            carry = sum / BASE;
        }
        if carry > 0 {
            limbs.push(carry);
        }
    };
    for byte in bytes {
        multiply_and_add(256, u64::from(if is_negative { !byte } else { *byte }));
    }
    multiply_and_add(1, u64::from(is_negative));
    let mut limbs = limbs.iter().rev();
    let first = limbs
        .next()
        .expect("there is at least one limb")
        .to_string();
    limbs.fold(first, |digits, limb| digits + &format!("{limb:09}"))
}

/// Returns RFC 3339 text, or `None` outside the years 0 to 9999. A local timestamp has no `Z`.
pub fn timestamp(since_epoch: SignedDuration, is_utc: bool) -> Option<Value> {
    let time = after_epoch(since_epoch)?;
    let digits = fraction_digits(time.subsec_nanosecond());
    Some(Value::String(format_smolstr!(
        "{time:.digits$}{}",
        if is_utc { "Z" } else { "" }
    )))
}

pub fn date(days: i32) -> Option<Value> {
    let date = after_epoch(SignedDuration::from_hours(i64::from(days) * 24))?.date();
    Some(Value::String(format_smolstr!("{date}")))
}

pub fn time_of_day(since_midnight: SignedDuration) -> Option<Value> {
    let time = Time::midnight().checked_add(since_midnight).ok()?;
    let digits = fraction_digits(time.subsec_nanosecond());
    Some(Value::String(format_smolstr!("{time:.digits$}")))
}

/// Returns seconds with the suffix `s`, as in Protobuf's JSON.
pub fn duration(duration: SignedDuration) -> Value {
    let sign = if duration.is_negative() { "-" } else { "" };
    let seconds = duration.as_secs().unsigned_abs();
    let nanos = duration.subsec_nanos().abs();
    let fraction = format!(".{nanos:09}");
    let length = if nanos == 0 {
        0
    } else {
        1 + fraction_digits(nanos)
    };
    format!("{sign}{seconds}{}s", &fraction[..length]).into()
}

/// Uses a civil time because jiff's timestamps end before 9999-12-31, which many systems use to
/// mean "never".
fn after_epoch(duration: SignedDuration) -> Option<DateTime> {
    EPOCH
        .checked_add(duration)
        .ok()
        .filter(|time| time.year() >= 0)
}

/// Fractions have 0, 3, 6 or 9 digits, as in Java and in Protobuf's JSON.
fn fraction_digits(nanos: i32) -> usize {
    match nanos {
        0 => 0,
        _ if nanos % 1_000_000 == 0 => 3,
        _ if nanos % 1_000 == 0 => 6,
        _ => 9,
    }
}
