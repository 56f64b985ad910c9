//! Which part of a selection left dead letters out, and what these have instead. Pure.
//!
//! It ends up in a status and in Events, so it holds nothing of keys, payloads and the values of headers.

use super::Filter;
use crate::api::clip;
use crate::ledger::dead_letter::DeadLetter;
use jiff::Timestamp;
use std::collections::{BTreeMap, BTreeSet};

/// Examples for each part.
const EXAMPLES: usize = 5;

#[derive(Clone, Debug, Default)]
pub struct Misses {
    by_filter: BTreeMap<Filter, Missed>,
    /// The name of a header that is almost one asked for.
    pub near_header: Option<String>,
}

#[derive(Clone, Debug, Default)]
struct Missed {
    count: u64,
    examples: BTreeSet<String>,
    /// The times of the first and the last.
    period: Option<(i64, i64)>,
}

impl Misses {
    pub fn add(&mut self, filter: Filter, letter: &DeadLetter) {
        let (missed, time) = (self.by_filter.entry(filter).or_default(), letter.timestamp);
        missed.count += 1;
        missed.period = Some(missed.period.map_or((time, time), |(first, last)| (first.min(time), last.max(time))));
        if missed.examples.len() < EXAMPLES {
            missed.examples.extend(example(filter, letter));
        }
    }

    /// A sentence for each part that left some out.
    pub fn explain(&self) -> impl Iterator<Item = String> {
        self.by_filter.iter().map(|(filter, missed)| {
            let (field, instead) = self.instead(*filter, missed);
            format!("selection.{field} left out {}{instead}", missed.count)
        })
    }

    fn instead(&self, filter: Filter, missed: &Missed) -> (&'static str, String) {
        let some = missed.examples.iter().cloned().collect::<Vec<_>>().join(", ");
        let (first, last) = missed.period.unwrap_or_default();
        let error = |case| {
            format!(
                ": it looks in the broker's error{case}, which is {some}. To search the message, use payloadContains"
            )
        };
        let near = self.near_header.as_ref().map(|name| format!("; some have {name:?}")).unwrap_or_default();
        match filter {
            Filter::Offsets => ("offsets", format!(", such as {some} (partition@offset in the dead-letter topic)")),
            Filter::ExcludeOffsets => ("excludeOffsets", String::new()),
            Filter::Causes => ("causes", format!(": their cause is {some}")),
            Filter::MessageContains => ("messageContains", error(" (letter case counts)")),
            Filter::ErrorContains => ("errorContains", error("")),
            Filter::MinDeliveries => ("minDeliveries", format!(": their deliveries are {some}")),
            Filter::SourceTopics => ("sourceTopics", format!(": they came from {some}")),
            Filter::SourcePartitions => ("sourcePartitions", format!(": they came from partition {some}")),
            Filter::DeadLettered => ("deadLettered", format!(": they are from {} to {}", time(first), time(last))),
            Filter::MaxAttempts => ("maxAttempts", ": they came back that often".into()),
            Filter::Keys => {
                ("keys", ": a key must match exactly. For keys that are no text, set selection.keyEncoding".into())
            }
            Filter::HeaderNames => ("headers", format!(": they have no header of that name{near}")),
            Filter::HeaderValues => {
                ("headers", ": they have the header with another value (letter case counts)".into())
            }
            Filter::PayloadContains => ("payloadContains", ": the text is not in them".into()),
        }
    }
}

fn example(filter: Filter, letter: &DeadLetter) -> Option<String> {
    Some(match filter {
        Filter::Offsets => format!("{}@{}", letter.partition, letter.offset),
        Filter::Causes => format!("{:?}", letter.cause),
        Filter::MessageContains | Filter::ErrorContains => format!("{:?}", clip(&letter.message, 80)),
        Filter::MinDeliveries => letter.deliveries.map_or("not known".into(), |count| count.to_string()),
        Filter::SourceTopics => letter.source.topic.clone(),
        Filter::SourcePartitions => letter.source.partition.to_string(),
        _ => return None,
    })
}

/// To the second, as a status has it.
pub fn time(millis: i64) -> Timestamp {
    Timestamp::from_second(millis.div_euclid(1000)).unwrap_or_default()
}
