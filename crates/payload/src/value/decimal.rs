//! Exact arithmetic on numbers of up to 38 digits. `None` means that a result would need more.

use super::Number;

const MAX_SCALE: u32 = 38;

/// The number `units / 10^scale`, without zeros at the end of its fraction.
#[derive(Clone, Copy)]
pub struct Decimal {
    units: i128,
    scale: u32,
}

impl Decimal {
    pub fn new(mut units: i128, mut scale: u32) -> Option<Self> {
        while scale > 0 && units % 10 == 0 {
            (units, scale) = (units / 10, scale - 1);
        }
        (scale <= MAX_SCALE && units != i128::MIN).then_some(Self { units, scale })
    }

    pub fn of(number: &Number) -> Option<Self> {
        let (mantissa, exponent) = number
            .as_str()
            .split_once(['e', 'E'])
            .unwrap_or((number.as_str(), "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let fraction = fraction.trim_end_matches('0');
        let units: i128 = [whole, fraction].concat().parse().ok()?;
        let scale = fraction.len() as i64 - i64::from(exponent.parse::<i16>().ok()?);
        match u32::try_from(scale) {
            Ok(scale) => Self::new(units, scale),
            Err(_) => Self::new(shift(units, scale.unsigned_abs() as u32)?, 0),
        }
    }

    pub fn to_number(self) -> Number {
        let scale = self.scale as usize;
        let digits = format!("{:0>1$}", self.units.unsigned_abs(), scale + 1);
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        let (sign, point) = (
            if self.units < 0 { "-" } else { "" },
            if scale > 0 { "." } else { "" },
        );
        Number::parse(&format!("{sign}{whole}{point}{fraction}"))
            .expect("digits with a point are a number")
    }

    pub fn negated(self) -> Self {
        Self {
            units: -self.units,
            ..self
        }
    }

    pub fn plus(self, other: Self) -> Option<Self> {
        let scale = self.scale.max(other.scale);
        Self::new(
            shift(self.units, scale - self.scale)?
                .checked_add(shift(other.units, scale - other.scale)?)?,
            scale,
        )
    }

    pub fn times(self, other: Self) -> Option<Self> {
        Self::new(
            self.units.checked_mul(other.units)?,
            self.scale + other.scale,
        )
    }

    /// Also returns `None` if the quotient never ends.
    pub fn divided_by(self, other: Self) -> Option<Self> {
        let dividend = shift(self.units, other.scale)?;
        let mut attempts =
            (0..=MAX_SCALE).map_while(|digits| Some((shift(dividend, digits)?, digits)));
        let (units, digits) =
            attempts.find(|(units, _)| units.checked_rem(other.units) == Some(0))?;
        Self::new(units / other.units, self.scale + digits)
    }

    pub fn truncate(self) -> i128 {
        self.units / self.one()
    }

    pub fn floor(self) -> i128 {
        self.units.div_euclid(self.one())
    }

    pub fn ceil(self) -> i128 {
        -self.negated().floor()
    }

    /// Rounds a half away from zero.
    pub fn round(self) -> i128 {
        let rest = (self.units % self.one()).abs();
        self.truncate()
            + if rest >= self.one() - rest {
                self.units.signum()
            } else {
                0
            }
    }

    fn one(self) -> i128 {
        10_i128.pow(self.scale)
    }
}

fn shift(units: i128, digits: u32) -> Option<i128> {
    units.checked_mul(10_i128.checked_pow(digits)?)
}
