//! Exact decimal numbers.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

use super::Text;

/// A number, stored as its JSON text. Comparison is exact and by value: `1.10` equals `1.1`, and
/// `1e3` equals `1000`.
#[derive(Clone)]
pub struct Number(Text);

impl Number {
    /// Returns `None` unless the whole text is a JSON number.
    pub fn parse(text: &str) -> Option<Self> {
        match Self::parse_prefix(text) {
            Ok(number) if number.0.len() == text.len() => Some(number),
            _ => None,
        }
    }

    /// Parses the number that `text` starts with. The error is the position at which a digit is
    /// missing.
    pub(crate) fn parse_prefix(text: &str) -> Result<Self, usize> {
        let bytes = text.as_bytes();
        let skip_digits = |start: usize| match bytes[start..]
            .iter()
            .take_while(|byte| byte.is_ascii_digit())
            .count()
        {
            0 => Err(start),
            count => Ok(start + count),
        };
        let start = usize::from(bytes.first() == Some(&b'-'));
        let mut end = if bytes.get(start) == Some(&b'0') {
            start + 1
        } else {
            skip_digits(start)?
        };
        if bytes.get(end) == Some(&b'.') {
            end = skip_digits(end + 1)?;
        }
        if matches!(bytes.get(end), Some(b'e' | b'E')) {
            let has_sign = matches!(bytes.get(end + 1), Some(b'+' | b'-'));
            end = skip_digits(end + 1 + usize::from(has_sign))?;
        }
        Ok(Self(text[..end].into()))
    }

    /// Returns the shortest text that reads back as `value`, or `None` for NaN and the infinities.
    pub fn from_f64(value: f64) -> Option<Self> {
        value
            .is_finite()
            .then(|| Self(zmij::Buffer::new().format_finite(value).into()))
    }

    /// Like [`Self::from_f64`]. Widening the float first would turn 0.1 into 0.10000000149011612.
    pub fn from_f32(value: f32) -> Option<Self> {
        value
            .is_finite()
            .then(|| Self(zmij::Buffer::new().format_finite(value).into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the nearest float, which is infinite if the number is too large.
    pub fn to_f64(&self) -> f64 {
        self.0.parse().expect("a JSON number is a valid float")
    }

    /// Returns the number if it is written as an integer and fits.
    pub fn to_i64(&self) -> Option<i64> {
        self.0.parse().ok()
    }
}

/// A number as `sign × 0.digits × 10^exponent`, where the digits have no leading or trailing zeros.
struct Normalized<'a> {
    sign: i8,
    exponent: i128,
    /// The significant digits, which may still contain the decimal point.
    digits: &'a str,
}

impl<'a> Normalized<'a> {
    fn new(number: &'a Number) -> Self {
        let text = number.as_str();
        let unsigned = text.trim_start_matches('-');
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let Some(first) = mantissa.find(|c| !matches!(c, '0' | '.')) else {
            return Self {
                sign: 0,
                exponent: 0,
                digits: "",
            };
        };
        let saturated = if exponent.starts_with('-') {
            i64::MIN
        } else {
            i64::MAX
        };
        let exponent = i128::from(exponent.parse().unwrap_or(saturated));
        let point = mantissa.find('.').unwrap_or(mantissa.len());
        let shift = point as i128 - first as i128 + i128::from(first > point);
        Self {
            sign: if text.starts_with('-') { -1 } else { 1 },
            exponent: exponent + shift,
            digits: mantissa[first..].trim_end_matches(['0', '.']),
        }
    }

    fn digits(&self) -> impl Iterator<Item = u8> {
        self.digits.bytes().filter(|byte| *byte != b'.')
    }
}

impl Ord for Number {
    fn cmp(&self, other: &Self) -> Ordering {
        if let (Some(left), Some(right)) = (self.to_i64(), other.to_i64()) {
            return left.cmp(&right);
        }
        let left = Normalized::new(self);
        let right = Normalized::new(other);
        let magnitude = left
            .exponent
            .cmp(&right.exponent)
            .then_with(|| left.digits().cmp(right.digits()));
        left.sign.cmp(&right.sign).then(if left.sign < 0 {
            magnitude.reverse()
        } else {
            magnitude
        })
    }
}

impl PartialOrd for Number {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Number {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Number {}

impl Hash for Number {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let normalized = Normalized::new(self);
        (normalized.sign, normalized.exponent).hash(state);
        normalized.digits().for_each(|digit| state.write_u8(digit));
    }
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Hides the number, except in this crate's tests, so that payload data cannot reach a log by
/// accident.
impl fmt::Debug for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if cfg!(test) { &self.0 } else { "<number>" })
    }
}

macro_rules! from_integers {
    ($($integer:ty),*) => {$(
        impl From<$integer> for Number {
            fn from(value: $integer) -> Self {
                Self(itoa::Buffer::new().format(value).into())
            }
        }
    )*};
}

from_integers!(i32, u32, i64, u64, usize);
