//! The value of `--retention`.

use jiff::{SignedDuration, Span, SpanRelativeTo};
use redrive_api::ShareGroupDLQ;
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    For(SignedDuration),
    Forever,
}

impl Retention {
    pub const DEFAULT: Self = Self::For(ShareGroupDLQ::DEFAULT_RETENTION);

    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let text = text.trim().to_lowercase();
        if matches!(text.as_str(), "forever" | "unlimited" | "-1") {
            return Ok(Self::Forever);
        }
        let duration = text
            .parse::<Span>()
            .and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
        // The minimum also refuses 6m, which is six minutes and not six months.
        let duration = duration
            .ok()
            .filter(|duration| *duration >= SignedDuration::from_hours(1));
        duration
            .map(Self::For)
            .ok_or("expected at least an hour, in hours, days or weeks, such as 90d; or forever")
    }

    /// Returns the value of `retention.ms`.
    pub fn config(self) -> String {
        match self {
            Self::For(duration) => duration.as_millis().to_string(),
            Self::Forever => "-1".into(),
        }
    }
}

impl fmt::Display for Retention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::For(duration) if duration.as_secs() % 86_400 == 0 => {
                write!(f, "{}d", duration.as_secs() / 86_400)
            }
            Self::For(duration) => write!(f, "{duration:#}"),
            Self::Forever => f.write_str("forever"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_needs_a_unit_and_at_least_an_hour() {
        let config = |text| Retention::parse(text).map(Retention::config).ok();
        assert_eq!(
            ["2w", "14 days", "Forever"].map(config),
            ["1209600000", "1209600000", "-1"].map(|ms| Some(ms.into()))
        );
        assert_eq!(
            ["6m", "30", "-3d", "1 month", ""].map(config),
            [const { None }; 5]
        );
    }
}
