//! Explains which filters of a selection rejected dead letters, and what values those had instead.
//! Pure.
//!
//! The text goes into a status and into Events, so it never contains keys, payloads or header
//! values.

use super::Filter;
use crate::api::clip;
use crate::ledger::dead_letter::DeadLetter;
use crate::time::to_second;
use std::collections::{BTreeMap, BTreeSet};

/// Limits the example values kept per filter.
const MAX_EXAMPLES: usize = 5;

#[derive(Clone, Debug, Default)]
pub struct Misses {
    by_filter: BTreeMap<Filter, FilterMisses>,
    /// A header name that closely resembles a requested one.
    pub similar_header: Option<String>,
}

#[derive(Clone, Debug, Default)]
struct FilterMisses {
    count: u64,
    examples: BTreeSet<String>,
    period: Option<MissedPeriod>,
}

/// The earliest and the latest timestamp of the dead letters that a filter rejected.
#[derive(Clone, Copy, Debug, Default)]
struct MissedPeriod {
    first: i64,
    last: i64,
}

impl Misses {
    pub fn add(&mut self, filter: Filter, dead_letter: &DeadLetter) {
        let missed = self.by_filter.entry(filter).or_default();
        let time = dead_letter.timestamp;
        missed.count += 1;
        let period = missed.period.get_or_insert(MissedPeriod {
            first: time,
            last: time,
        });
        period.first = period.first.min(time);
        period.last = period.last.max(time);

        if missed.examples.len() < MAX_EXAMPLES {
            missed.examples.extend(example(filter, dead_letter));
        }
    }

    pub fn count(&self, filter: Filter) -> u64 {
        self.by_filter.get(&filter).map_or(0, |missed| missed.count)
    }

    /// Returns one sentence for each filter that rejected a dead letter.
    pub fn explain(&self) -> impl Iterator<Item = String> {
        self.by_filter.iter().filter_map(|(filter, missed)| {
            let (name, detail) = self.describe(*filter, missed)?;
            Some(format!("{name} excluded {}{detail}", missed.count))
        })
    }

    /// Returns the filter's name, in words that suit every surface, and the rest of its sentence.
    fn describe(&self, filter: Filter, missed: &FilterMisses) -> Option<(&'static str, String)> {
        let examples = missed
            .examples
            .iter()
            .cloned()
            .collect::<Vec<_>>()
            .join(", ");
        let MissedPeriod { first, last } = missed.period.unwrap_or_default();
        let error = |case| {
            format!(
                ": it searches the error text{case}, such as {examples}. To search the message, \
                 use the payload search"
            )
        };
        let similar = self
            .similar_header
            .as_ref()
            .map(|name| format!("; some have {name:?}"))
            .unwrap_or_default();
        Some(match filter {
            Filter::Offsets => (
                "the offset filter",
                format!(", such as {examples} (partition@offset in the dead-letter topic)"),
            ),
            Filter::SourceOffsets => ("the source offset filter", format!(", such as {examples}")),
            Filter::ExcludeSourceOffsets => {
                ("the list of source offsets to leave out", String::new())
            }
            Filter::Remainder => (
                "the remainder filter",
                ": that replay sent them or did not select them".into(),
            ),
            Filter::Returned => ("the filter on returned messages", String::new()),
            Filter::Unconfirmed => (
                "the filter on unconfirmed messages",
                ": they are not unconfirmed".into(),
            ),
            Filter::State => ("the state filter", ": they are in another state".into()),
            Filter::DismissedBy => (
                "the dismissal filter",
                ": that dismissal is not what closed them last".into(),
            ),
            Filter::ExcludeOffsets => ("the list of offsets to leave out", String::new()),
            Filter::Causes => ("the cause filter", format!(": their cause is {examples}")),
            Filter::MessageContains => ("the error search", error(" (case-sensitive)")),
            Filter::ErrorContains => ("the error search", error("")),
            Filter::MinDeliveries => (
                "the minimum of deliveries",
                format!(": their delivery count is {examples}"),
            ),
            Filter::SourceTopics => (
                "the source topic filter",
                format!(": they came from {examples}"),
            ),
            Filter::SourcePartitions => (
                "the source partition filter",
                format!(": they came from partition {examples}"),
            ),
            Filter::DeadLettered => (
                "the time filter",
                format!(
                    ": they are from {} to {}",
                    to_second(first),
                    to_second(last)
                ),
            ),
            Filter::MaxAttempts => (
                "the maximum of attempts",
                ": they have reached that many attempts".into(),
            ),
            Filter::MinAttempts => (
                "the minimum of attempts",
                ": they have had fewer attempts".into(),
            ),
            Filter::Keys => (
                "the key filter",
                ": a key must match exactly. Write a binary key as 0x and hex digits, or name its \
                 encoding"
                    .into(),
            ),
            Filter::HeaderNames => (
                "the header filter",
                format!(": they have no header of that name{similar}"),
            ),
            Filter::HeaderValues => (
                "the header filter",
                ": they have the header with a different value (case-sensitive)".into(),
            ),
            Filter::PayloadContains => (
                "the payload search",
                ": they do not contain the text".into(),
            ),
            Filter::Where => ("the expression", String::new()),
            Filter::Contains => (
                "the payload search",
                ": they do not contain the text".into(),
            ),
            // The filter report has these, even if other messages match.
            Filter::WhereFailed | Filter::Undecodable | Filter::Hidden => return None,
        })
    }
}

fn example(filter: Filter, dead_letter: &DeadLetter) -> Option<String> {
    Some(match filter {
        Filter::Offsets => format!("{}@{}", dead_letter.partition, dead_letter.offset),
        Filter::SourceOffsets => dead_letter.source.stored_at().to_string(),
        Filter::Causes => format!("{:?}", dead_letter.cause),
        Filter::MessageContains | Filter::ErrorContains => {
            format!("{:?}", clip(&dead_letter.message, 80))
        }
        Filter::MinDeliveries => dead_letter
            .deliveries
            .map_or("unknown".into(), |count| count.to_string()),
        Filter::SourceTopics => dead_letter.source.stored_at().topic.clone(),
        Filter::SourcePartitions => dead_letter.source.stored_at().partition.to_string(),
        _ => return None,
    })
}
