//! From flags to `spec.selection`. Each flag also goes by the name of its field.

use super::values::{distinct, variant};
use crate::failure::Failure;
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, value_parser};
use jiff::{Span, SpanRelativeTo, Timestamp, civil, tz::TimeZone};
use redrive_api::{Cause, HeaderMatch, KeyEncoding, PartitionRanges, Period, Selection, Time};
use std::collections::BTreeMap;
use std::str::FromStr;

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Filters (all must match; none: every open message)")]
pub struct Filters {
    /// rejected, delivery-limit or other
    #[arg(long, alias = "causes", value_delimiter = ',', value_parser = variant::<Cause>)]
    pub cause: Vec<Cause>,
    /// Text in the value, the key or a header, in any letter case
    #[arg(long, alias = "payload-contains", value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub contains: Option<String>,
    /// The whole key; repeat it for several
    #[arg(long, alias = "keys", allow_negative_numbers = true)]
    pub key: Vec<String>,
    /// How --key is written: text, hex or base64
    #[arg(long, value_name = "HOW", requires = "key", value_parser = variant::<KeyEncoding>, hide_short_help = true)]
    pub key_encoding: Option<KeyEncoding>,
    /// A header of the message
    #[arg(long, alias = "headers", value_name = "NAME=VALUE", value_parser = header)]
    pub header: Vec<HeaderMatch>,
    /// Dead-lettered since: 2h, 3d, "2026-11-30 08:00" (local), 2026-11-30T08:00Z
    #[arg(long, alias = "since-time", value_name = "TIME")]
    pub since: Option<String>,
    /// Dead-lettered before, written as --since
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// These messages: 0@4711, or 0@10-19,1@7
    #[arg(long, alias = "offsets", value_name = "P@OFFSET", value_delimiter = ',')]
    pub message: Vec<Letters>,
    /// Not these messages, written as --message
    #[arg(long, alias = "exclude-offsets", value_name = "P@OFFSET", value_delimiter = ',')]
    pub exclude: Vec<Letters>,
    /// The topic they came from
    #[arg(long, alias = "source-topics", value_name = "TOPIC", value_delimiter = ',')]
    pub source_topic: Vec<String>,
    /// The partition they came from
    #[arg(long, alias = "source-partitions", value_name = "N", value_delimiter = ',', hide_short_help = true)]
    pub source_partition: Vec<i32>,
    /// Text in the broker's words for the cause
    #[arg(long, alias = "message-contains", value_name = "TEXT", hide_short_help = true)]
    pub error_contains: Option<String>,
    /// Delivered at least this often
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub min_deliveries: Option<i32>,
    /// Leave out what came back from this many replays
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_attempts: Option<i32>,
    /// Also what was replayed or dismissed. A replay sends those AGAIN
    #[arg(long)]
    pub include_replayed: bool,
    /// This many at most. A replay takes the oldest; a list shows the newest 20
    #[arg(long, value_name = "N", value_parser = value_parser!(i32).range(1..=1_000_000_000))]
    pub limit: Option<i32>,
}

impl Filters {
    /// None: every open message.
    pub fn selection(&self, now: Timestamp) -> Result<Option<Selection>, Failure> {
        let selection = Selection {
            offsets: by_partition(self.message.iter().map(Letters::ranges)),
            exclude_offsets: by_partition(self.exclude.iter().map(Letters::ranges)),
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
        let read = |flag, text: &Option<String>| text.as_ref().map(|text| time(flag, text.trim(), now)).transpose();
        match (read("--since", &self.since)?, read("--until", &self.until)?) {
            (None, None) => Ok(None),
            (Some(from), Some(until)) if from >= until => {
                Err(Failure::new("--since must be earlier than --until, as in --since 3h --until 1h."))
            }
            (from, until) => Ok(Some(Period { from, until })),
        }
    }
}

/// Dead letters in a row: `0@4711`, `0@10-19`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Letters {
    pub partition: i32,
    pub first: i64,
    pub last: i64,
}

impl Letters {
    pub fn ranges(&self) -> PartitionRanges {
        let Self { partition, first, last } = *self;
        PartitionRanges { partition, ranges: if first == last { first.to_string() } else { format!("{first}-{last}") } }
    }

    fn read(text: &str) -> Option<Self> {
        let (partition, offsets) = text.trim().split_once('@')?;
        let (first, last) = offsets.split_once('-').unwrap_or((offsets, offsets));
        let letters = Self { partition: partition.parse().ok()?, first: first.parse().ok()?, last: last.parse().ok()? };
        (letters.partition >= 0 && letters.first <= letters.last).then_some(letters)
    }
}

impl FromStr for Letters {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::read(text).ok_or("write PARTITION@OFFSET as in the column MESSAGE, such as 0@4711")
    }
}

/// One entry for each partition, as the API server demands.
pub fn by_partition(lists: impl IntoIterator<Item = PartitionRanges>) -> Vec<PartitionRanges> {
    let mut joined = BTreeMap::<i32, Vec<String>>::new();
    lists.into_iter().for_each(|list| joined.entry(list.partition).or_default().push(list.ranges));
    joined.into_iter().map(|(partition, ranges)| PartitionRanges { partition, ranges: ranges.join(",") }).collect()
}

fn header(text: &str) -> Result<HeaderMatch, &'static str> {
    let (name, value) = text.split_once('=').filter(|(name, _)| !name.is_empty()).ok_or("write NAME=VALUE")?;
    Ok(HeaderMatch { name: name.into(), value: value.into() })
}

fn time(flag: &str, text: &str, now: Timestamp) -> Result<Time, Failure> {
    let local = || TimeZone::system().to_timestamp(text.parse::<civil::DateTime>().ok()?).ok();
    let time = text.parse().ok().or_else(local).or_else(|| before(text, now));
    let forms = "write how long ago, such as 2h or 3d, or a date and time, such as 2026-11-30T08:00Z";
    time.map(Time).ok_or_else(|| Failure::new(format!("{flag} {text}: {forms}.")))
}

fn before(text: &str, now: Timestamp) -> Option<Timestamp> {
    // jiff reads 08:00:00 as eight hours, where a person means the time of day.
    let span = text.parse::<Span>().ok().filter(|_| !text.contains(':'))?;
    now.checked_sub(span.abs().to_duration(SpanRelativeTo::days_are_24_hours()).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    fn read(text: &str) -> Option<String> {
        time("--since", text, "2026-12-24T12:00:00Z".parse().expect("a time")).ok().map(|time| time.0.to_string())
    }

    #[test]
    fn a_time_is_taken_as_people_write_it() {
        for text in ["36h", "1d12h", "36 hours ago", "2160m", "2026-12-23T00:00Z", "2026-12-23 01:00:00+01:00"] {
            assert_eq!(read(text).as_deref(), Some("2026-12-23T00:00:00Z"), "{text}");
        }
        for text in ["", "yesterday", "08:00:00", "5", "99999999999999d"] {
            assert_eq!(read(text), None, "{text}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn letters_are_taken_only_in_ascending_order(partition in -2..9, first in -2..9i64, last in -2..9i64) {
            let is_valid = partition >= 0 && (0..=last).contains(&first);
            let expected = is_valid.then_some(Letters { partition, first, last });
            prop_assert_eq!(Letters::read(&format!("{partition}@{first}-{last}")), expected);
        }
    }
}
