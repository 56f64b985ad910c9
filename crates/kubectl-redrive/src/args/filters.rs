//! Filter flags, which build `spec.selection`. Each flag also accepts its field name as an alias.

use super::values::{distinct, variant};
use crate::failure::Failure;
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, value_parser};
use jiff::{Span, SpanRelativeTo, Timestamp, civil, tz::TimeZone};
use redrive_api::{Cause, HeaderMatch, KeyEncoding, PartitionRanges, Period, Selection, Time};
use std::collections::BTreeMap;
use std::str::FromStr;

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Filters (all must match; default: every open message)")]
pub struct Filters {
    /// Failure cause: rejected, delivery-limit or other
    #[arg(long, alias = "causes", value_delimiter = ',', value_parser = variant::<Cause>)]
    pub cause: Vec<Cause>,
    /// Text in the value, key or a header (case-insensitive)
    #[arg(long, alias = "payload-contains", value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub contains: Option<String>,
    /// Exact key; can be repeated
    #[arg(long, alias = "keys", allow_negative_numbers = true)]
    pub key: Vec<String>,
    /// Encoding of --key: text, hex or base64
    #[arg(long, value_name = "HOW", requires = "key", value_parser = variant::<KeyEncoding>, hide_short_help = true)]
    pub key_encoding: Option<KeyEncoding>,
    /// Header that the message must have
    #[arg(long, alias = "headers", value_name = "NAME=VALUE", value_parser = header)]
    pub header: Vec<HeaderMatch>,
    /// Dead-lettered since: 2h, 3d, "2026-11-30 08:00" (local), 2026-11-30T08:00Z
    #[arg(long, alias = "since-time", value_name = "TIME")]
    pub since: Option<String>,
    /// Dead-lettered before this time, in the format of --since
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// Only these messages: 0@4711, or 0@10-19,1@7
    #[arg(long, alias = "offsets", value_name = "P@OFFSET", value_delimiter = ',')]
    pub message: Vec<OffsetRange>,
    /// Exclude these messages, in the format of --message
    #[arg(long, alias = "exclude-offsets", value_name = "P@OFFSET", value_delimiter = ',')]
    pub exclude: Vec<OffsetRange>,
    /// Source topic
    #[arg(long, alias = "source-topics", value_name = "TOPIC", value_delimiter = ',')]
    pub source_topic: Vec<String>,
    /// Source partition
    #[arg(long, alias = "source-partitions", value_name = "N", value_delimiter = ',', hide_short_help = true)]
    pub source_partition: Vec<i32>,
    /// Text in the broker's error message
    #[arg(long, alias = "message-contains", value_name = "TEXT", hide_short_help = true)]
    pub error_contains: Option<String>,
    /// Minimum delivery count
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub min_deliveries: Option<i32>,
    /// Skip messages that have returned from this many replays
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_attempts: Option<i32>,
    /// Include replayed and dismissed messages; a replay sends them AGAIN
    #[arg(long)]
    pub include_replayed: bool,
    /// Maximum number of messages. A replay takes the oldest; a list shows the newest (default 20)
    #[arg(long, value_name = "N", value_parser = value_parser!(i32).range(1..=1_000_000_000))]
    pub limit: Option<i32>,
}

impl Filters {
    /// Returns `None` if no filter is set, which selects every open message.
    pub fn selection(&self, now: Timestamp) -> Result<Option<Selection>, Failure> {
        let selection = Selection {
            offsets: by_partition(self.message.iter().map(OffsetRange::ranges)),
            exclude_offsets: by_partition(self.exclude.iter().map(OffsetRange::ranges)),
            causes: distinct(&self.cause),
            payload_contains: self.contains.clone(),
            error_contains: self.error_contains.clone(),
            min_deliveries: self.min_deliveries,
            max_attempts: self.max_attempts,
            source_topics: distinct(&self.source_topic),
            source_partitions: distinct(&self.source_partition),
            dead_lettered: self.period(now)?,
            keys: distinct(&self.key),
            key_encoding: self.key_encoding,
            headers: self.header.clone(),
            include_replayed: self.include_replayed,
            limit: self.limit,
            ..Selection::default()
        };
        Ok((selection != Selection::default()).then_some(selection))
    }

    fn period(&self, now: Timestamp) -> Result<Option<Period>, Failure> {
        let parse = |flag, text: &Option<String>| text.as_ref().map(|text| time(flag, text.trim(), now)).transpose();
        match (parse("--since", &self.since)?, parse("--until", &self.until)?) {
            (None, None) => Ok(None),
            (Some(from), Some(until)) if from >= until => {
                Err(Failure::new("--since must be earlier than --until, as in --since 3h --until 1h."))
            }
            (from, until) => Ok(Some(Period { from, until })),
        }
    }
}

/// Consecutive offsets in one partition of the dead-letter topic: `0@4711` or `0@10-19`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetRange {
    pub partition: i32,
    pub first: i64,
    pub last: i64,
}

impl OffsetRange {
    pub fn ranges(&self) -> PartitionRanges {
        let Self { partition, first, last } = *self;
        PartitionRanges { partition, ranges: if first == last { first.to_string() } else { format!("{first}-{last}") } }
    }

    fn parse(text: &str) -> Option<Self> {
        let (partition, offsets) = text.trim().split_once('@')?;
        let (first, last) = offsets.split_once('-').unwrap_or((offsets, offsets));
        let range = Self { partition: partition.parse().ok()?, first: first.parse().ok()?, last: last.parse().ok()? };
        (range.partition >= 0 && range.first <= range.last).then_some(range)
    }
}

impl FromStr for OffsetRange {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::parse(text).ok_or(
            "expected PARTITION@OFFSET as in the MESSAGE column, such as 0@4711, or an ascending range such as 0@3-9",
        )
    }
}

/// Merges the ranges into one entry per partition, which the API server requires.
pub fn by_partition(lists: impl IntoIterator<Item = PartitionRanges>) -> Vec<PartitionRanges> {
    let mut joined = BTreeMap::<i32, Vec<String>>::new();
    for list in lists {
        joined.entry(list.partition).or_default().push(list.ranges);
    }
    joined.into_iter().map(|(partition, ranges)| PartitionRanges { partition, ranges: ranges.join(",") }).collect()
}

fn header(text: &str) -> Result<HeaderMatch, &'static str> {
    let (name, value) = text.split_once('=').filter(|(name, _)| !name.is_empty()).ok_or("expected NAME=VALUE")?;
    Ok(HeaderMatch { name: name.into(), value: value.into() })
}

fn time(flag: &str, text: &str, now: Timestamp) -> Result<Time, Failure> {
    let local = || TimeZone::system().to_timestamp(text.parse::<civil::DateTime>().ok()?).ok();
    let time = text.parse().ok().or_else(local).or_else(|| time_ago(text, now));
    let hint = "expected a duration, such as 2h or 3d, or a date and time, such as 2026-11-30T08:00Z";
    time.map(Time).ok_or_else(|| Failure::new(format!("{flag} {text}: {hint}.")))
}

fn time_ago(text: &str, now: Timestamp) -> Option<Timestamp> {
    // jiff parses 08:00:00 as eight hours, but the user means a time of day.
    if text.contains(':') {
        return None;
    }
    let span = text.parse::<Span>().ok()?;
    now.checked_sub(span.abs().to_duration(SpanRelativeTo::days_are_24_hours()).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    fn parse(text: &str) -> Option<String> {
        time("--since", text, "2026-12-24T12:00:00Z".parse().expect("a time")).ok().map(|time| time.0.to_string())
    }

    #[test]
    fn parses_relative_and_absolute_times() {
        for text in ["36h", "1d12h", "36 hours ago", "2160m", "2026-12-23T00:00Z", "2026-12-23 01:00:00+01:00"] {
            assert_eq!(parse(text).as_deref(), Some("2026-12-23T00:00:00Z"), "{text}");
        }
        for text in ["", "yesterday", "08:00:00", "5", "99999999999999d"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn offset_range_must_ascend(partition in -2..9, first in -2..9i64, last in -2..9i64) {
            let is_valid = partition >= 0 && (0..=last).contains(&first);
            let expected = is_valid.then_some(OffsetRange { partition, first, last });
            prop_assert_eq!(OffsetRange::parse(&format!("{partition}@{first}-{last}")), expected);
        }
    }
}
