//! A duration in a spec, written as Kubernetes writes it: `90s`, `5m` or `1h30m`.

use jiff::SignedDuration;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Delay {
    seconds: u32,
}

impl Delay {
    pub const fn from_secs(seconds: u32) -> Self {
        Self { seconds }
    }

    pub fn as_millis(self) -> i64 {
        i64::from(self.seconds) * 1000
    }

    /// Doubles the delay `times` times, up to `max`.
    pub fn doubled(self, times: u32, max: Self) -> Self {
        Self::from_secs(self.seconds.saturating_mul(2_u32.saturating_pow(times))).min(max)
    }
}

impl fmt::Display for Delay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let duration = SignedDuration::from_secs(self.seconds.into());
        f.write_str(&format!("{duration:#}").replace(' ', ""))
    }
}

impl Serialize for Delay {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Delay {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let duration = text.parse::<SignedDuration>().ok();
        let seconds = duration.and_then(|duration| u32::try_from(duration.as_secs()).ok());
        seconds.map(Self::from_secs).ok_or_else(|| {
            de::Error::custom("write a duration in h, m or s, such as 90s, 5m or 24h")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn round_trips() {
        for (text, seconds, written) in [
            ("90s", 90, "1m30s"),
            ("1h30m", 5400, "1h30m"),
            ("168h", 604_800, "168h"),
        ] {
            let delay: Delay = serde_json::from_value(json!(text)).expect(text);
            assert_eq!(
                (delay, json!(delay)),
                (Delay::from_secs(seconds), json!(written))
            );
        }
    }

    #[test]
    fn error_says_what_to_write() {
        for text in ["1d", "-5s", "soon"] {
            let error = serde_json::from_value::<Delay>(json!(text)).expect_err(text);
            assert!(error.to_string().contains("such as 90s"), "{error}");
        }
    }

    #[test]
    fn doubling_is_capped() {
        let doubled = |times| {
            Delay::from_secs(60)
                .doubled(times, Delay::from_secs(3600))
                .seconds
        };
        assert_eq!(
            [0, 1, 5, 6, u32::MAX].map(doubled),
            [60, 120, 1920, 3600, 3600]
        );
    }
}
