//! How many returned messages a replay tolerates.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::Value;
use std::fmt;
use std::str::FromStr;

/// A percentage applies to at least this many messages, so that one early return does not exceed a
/// small one.
const MIN_BASE: u64 = 100;
const MAX_COUNT: u32 = 1_000_000_000;
const SUGGESTED_PERCENTAGES: [u32; 4] = [5, 10, 20, 50];

/// A count such as `20`, or a percentage of the messages sent such as `5%`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tolerance {
    Count(u32),
    /// In hundredths of a percent.
    BasisPoints(u32),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "write a count such as 20, or a percentage up to 100 with at most two decimals, such as 5% or \
     0.5%"
)]
pub struct ParseToleranceError;

impl Default for Tolerance {
    fn default() -> Self {
        Self::Count(0)
    }
}

impl Tolerance {
    /// With a percentage, a replay also stops once whole steps of this many messages have returned.
    /// After many healthy steps, a consumer that has just broken would otherwise fail a long way
    /// before the percentage is reached.
    pub const MAX_FAILED_IN_A_ROW: u64 = 5;

    /// How many messages may return once `sent` have been sent.
    pub fn allowed(self, sent: u64) -> u64 {
        match self {
            Self::Count(count) => count.into(),
            Self::BasisPoints(points) => sent.max(MIN_BASE).saturating_mul(points.into()) / 10_000,
        }
    }

    /// Whether the first return stops the replay.
    pub fn is_zero(&self) -> bool {
        matches!(self, Self::Count(0) | Self::BasisPoints(0))
    }

    pub fn is_percentage(self) -> bool {
        matches!(self, Self::BasisPoints(_))
    }

    /// The tolerance to suggest once this one has stopped a replay. It is low at first, so that a
    /// broken consumer still stops the replay early. Once a tolerance has proved too low, it allows
    /// twice the share that returned, because bad messages are rarely spread evenly.
    pub(super) fn suggest_next(self, returned: i64, sent: i64) -> Self {
        let [smallest, .., largest] = SUGGESTED_PERCENTAGES;
        if self.is_zero() {
            return Self::BasisPoints(smallest * 100);
        }
        let is_enough = |percent: &u32| i64::from(*percent) * sent >= 2 * 100 * returned;
        let percent = SUGGESTED_PERCENTAGES.into_iter().find(is_enough);
        Self::BasisPoints(percent.unwrap_or(largest) * 100)
    }
}

impl FromStr for Tolerance {
    type Err = ParseToleranceError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        let Some(percentage) = text.strip_suffix('%') else {
            return digits(text)
                .filter(|count| *count <= MAX_COUNT)
                .map(Self::Count)
                .ok_or(ParseToleranceError);
        };
        let percentage = percentage.trim_end();
        let (whole, decimals) = percentage.split_once('.').unwrap_or((percentage, "0"));
        if whole.is_empty() || !(1..=2).contains(&decimals.len()) {
            return Err(ParseToleranceError);
        }
        let points = digits(&format!("{whole}{decimals:0<2}"));
        points
            .filter(|points| *points <= 10_000)
            .map(Self::BasisPoints)
            .ok_or(ParseToleranceError)
    }
}

/// Unlike `str::parse`, this refuses a sign.
fn digits(text: &str) -> Option<u32> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        text.parse().ok()
    } else {
        None
    }
}

impl fmt::Display for Tolerance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Count(count) => write!(f, "{count}"),
            Self::BasisPoints(points) => write!(f, "{}%", f64::from(*points) / 100.0),
        }
    }
}

impl Serialize for Tolerance {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Count(count) => serializer.serialize_u32(*count),
            Self::BasisPoints(_) => serializer.collect_str(self),
        }
    }
}

impl<'de> Deserialize<'de> for Tolerance {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        value
            .as_str()
            .map_or_else(|| value.to_string().parse(), str::parse)
            .map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_counts_and_percentages() {
        for (text, shown) in [
            ("20", "20"),
            (" 5 % ", "5%"),
            ("0.5%", "0.5%"),
            ("2.25%", "2.25%"),
            ("100%", "100%"),
        ] {
            assert_eq!(
                text.parse::<Tolerance>()
                    .map(|tolerance| tolerance.to_string())
                    .as_deref(),
                Ok(shown)
            );
        }
        for text in [
            "",
            "%",
            "-1",
            "+1",
            "0.05",
            "101%",
            "0.001%",
            "5.%",
            ".5%",
            "five",
            "1000000001",
            "5%%",
        ] {
            assert_eq!(
                text.parse::<Tolerance>(),
                Err(ParseToleranceError),
                "{text}"
            );
        }
    }

    #[test]
    fn every_percentage_survives_a_round_trip() {
        for tolerance in (0..=10_000).map(Tolerance::BasisPoints) {
            assert_eq!(
                serde_json::from_value::<Tolerance>(serde_json::json!(tolerance)).ok(),
                Some(tolerance)
            );
        }
    }

    #[test]
    fn exceeded_tolerance_is_not_suggested_again() {
        for (used, returned, suggested) in [
            (Tolerance::Count(0), 7, 500),
            (Tolerance::Count(1), 2, 500),
            (Tolerance::Count(6), 7, 2000),
            (Tolerance::BasisPoints(500), 7, 2000),
            (Tolerance::BasisPoints(500), 100, 5000),
        ] {
            assert_eq!(
                used.suggest_next(returned, 120),
                Tolerance::BasisPoints(suggested),
                "{used}, {returned} returned"
            );
        }
    }

    #[test]
    fn percentage_applies_to_at_least_100_messages() {
        assert_eq!(
            [10, 100, 119, 1000].map(|sent| Tolerance::BasisPoints(500).allowed(sent)),
            [5, 5, 5, 50]
        );
        assert_eq!(Tolerance::Count(3).allowed(1000), 3);
    }
}
