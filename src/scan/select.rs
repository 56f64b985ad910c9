//! Which dead letters a DLQReplay is about. Pure.

pub mod misses;
pub mod search;

use self::search::Search;
use super::prepare::{ERRORS, OURS};
use crate::api::{self, Cause, KeyEncoding};
use crate::kafka::offset_set::{ParseOffsets, PartitionSets, parse_ranges};
use crate::kafka::record::Record;
use crate::kafka::{Coordinates, Span};
use crate::ledger::dead_letter;
use crate::ledger::dead_letter::DeadLetter;
use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

#[derive(Debug, thiserror::Error)]
pub enum ParseSelectionError {
    #[error("spec.selection.{field}: the ranges of partition {partition} can't be read: {source}")]
    ReadRanges { field: &'static str, partition: i32, source: ParseOffsets },
    #[error(
        "spec.selection.keys[{index}] is not {encoding:?}; correct it, or choose another spec.selection.keyEncoding"
    )]
    ReadKey { index: usize, encoding: KeyEncoding },
    #[error("spec.selection.{field} can't be looked for: {source}; try a shorter text")]
    Search { field: &'static str, source: regex::Error },
}

/// A part of a selection that leaves a dead letter out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Filter {
    Offsets,
    ExcludeOffsets,
    Causes,
    MessageContains,
    ErrorContains,
    MinDeliveries,
    SourceTopics,
    SourcePartitions,
    DeadLettered,
    MaxAttempts,
    Keys,
    HeaderNames,
    HeaderValues,
    PayloadContains,
}

/// A selection as it is asked for each dead letter.
#[derive(Clone, Debug, Default)]
pub struct Matcher {
    asked: api::Selection,
    offsets: Option<Ranges>,
    excluded: Ranges,
    keys: BTreeSet<Vec<u8>>,
    in_payload: Option<Search>,
    in_error: Option<Search>,
}

/// Ranges by partition, in ascending order and apart from each other.
type Ranges = BTreeMap<i32, Vec<RangeInclusive<i64>>>;

impl Matcher {
    pub fn new(selection: Option<&api::Selection>) -> Result<Self, ParseSelectionError> {
        let asked = selection.cloned().unwrap_or_default();
        let offsets = parse("offsets", &asked.offsets)?;
        let excluded = parse("excludeOffsets", &asked.exclude_offsets)?;
        Ok(Self {
            offsets: Some(offsets).filter(|ranges| !ranges.is_empty()),
            excluded,
            keys: keys(&asked)?,
            in_payload: search("payloadContains", asked.payload_contains.as_deref())?,
            in_error: search("errorContains", asked.error_contains.as_deref())?,
            asked,
        })
    }

    /// Whether messages are selected that were replayed before.
    pub fn includes_replayed(&self) -> bool {
        self.asked.include_replayed
    }

    /// The most messages that may be selected.
    pub fn limit(&self) -> Option<u64> {
        self.asked.limit.map(|limit| limit.unsigned_abs().into())
    }

    /// The first part of the selection that does not match what the dead letter tells by itself.
    pub fn miss(&self, letter: &DeadLetter) -> Option<Filter> {
        let asked = &self.asked;
        let within = |of: &Ranges| of.get(&letter.partition).is_some_and(|ranges| contains(ranges, letter.offset));
        first_miss([
            (Filter::Offsets, self.offsets.as_ref().is_none_or(within)),
            (Filter::ExcludeOffsets, !within(&self.excluded)),
            (Filter::Causes, one_of(&asked.causes, &cause(letter.cause))),
            (
                Filter::MessageContains,
                asked.message_contains.as_deref().is_none_or(|text| letter.message.contains(text)),
            ),
            (Filter::ErrorContains, self.in_error.as_ref().is_none_or(|text| text.finds(letter.message.as_bytes()))),
            (Filter::MinDeliveries, letter.deliveries >= asked.min_deliveries),
            (Filter::SourceTopics, one_of(&asked.source_topics, &letter.source.topic)),
            (Filter::SourcePartitions, one_of(&asked.source_partitions, &letter.source.partition)),
            (Filter::DeadLettered, self.matches_time(letter.timestamp)),
        ])
    }

    /// Whether messages from there are asked for.
    pub fn matches_source(&self, source: &Coordinates) -> bool {
        one_of(&self.asked.source_topics, &source.topic) && one_of(&self.asked.source_partitions, &source.partition)
    }

    /// Whether messages are asked for that were replayed, and came back, so often.
    pub fn matches_attempts(&self, attempts: u32) -> bool {
        self.asked.max_attempts.is_none_or(|most| attempts < most.unsigned_abs())
    }

    /// The part of these spans whose dead letters are excluded.
    pub fn excluded(&self, spans: &[Span]) -> Vec<Span> {
        let excluded = |span: &Span| {
            let (partition, from, until) = (span.partition, span.from, span.until);
            let cut = move |range: &RangeInclusive<i64>| Span {
                partition,
                from: from.max(*range.start()),
                until: until.min(range.end().saturating_add(1)),
            };
            let ranges = self.excluded.get(&partition).into_iter().flatten();
            ranges.map(cut).filter(|span| span.from < span.until).collect::<Vec<_>>()
        };
        spans.iter().flat_map(excluded).collect()
    }

    /// Whether the selection is about what only the record itself tells: its key, headers and payload.
    pub fn asks_for_content(&self) -> bool {
        !self.keys.is_empty() || !self.asked.headers.is_empty() || self.in_payload.is_some()
    }

    /// The first part about key, headers and payload that does not match.
    pub fn content_miss(&self, record: &Record) -> Option<Filter> {
        let has = |asked: &api::HeaderMatch, any_value: bool| {
            let mut named = record.headers.iter().filter(|header| header.key == asked.name.as_bytes());
            named.any(|header| any_value || header.value == Some(asked.value.as_bytes()))
        };
        first_miss([
            (Filter::Keys, self.matches_key(record)),
            (Filter::HeaderNames, self.asked.headers.iter().all(|asked| has(asked, true))),
            (Filter::HeaderValues, self.asked.headers.iter().all(|asked| has(asked, false))),
            (Filter::PayloadContains, self.matches_text(record)),
        ])
    }

    /// A header's name that differs from one asked for by letter case or a slip.
    pub fn near_header(&self, record: &Record) -> Option<String> {
        let is_near = |name: &&str| {
            let near = |asked: &str| strsim::osa_distance(&asked.to_lowercase(), &name.to_lowercase()) <= 2;
            let asked = || self.asked.headers.iter().map(|asked| asked.name.as_str());
            asked().all(|asked| asked != *name)
                && asked().any(|asked| asked.len().abs_diff(name.len()) <= 4 && near(asked))
        };
        record.headers.iter().filter_map(|header| str::from_utf8(header.key).ok()).find(is_near).map(str::to_owned)
    }

    /// Whether the copy in the dead letter matches. The broker copies no headers, so where some are asked for it can only tell
    /// that it does not.
    pub fn matches_copy(&self, copy: &Record) -> Option<bool> {
        let matches = self.copy_miss(copy).is_none();
        (!matches || self.asked.headers.is_empty()).then_some(matches)
    }

    pub fn copy_miss(&self, copy: &Record) -> Option<Filter> {
        first_miss([(Filter::Keys, self.matches_key(copy)), (Filter::PayloadContains, self.matches_text(copy))])
    }

    fn matches_key(&self, record: &Record) -> bool {
        self.keys.is_empty() || record.key.as_deref().is_some_and(|key| self.keys.contains(key))
    }

    /// The headers that brokers and replays add are no part of the message.
    fn matches_text(&self, record: &Record) -> bool {
        let Some(text) = &self.in_payload else { return true };
        let own =
            record.headers.iter().filter(|header| !header.key.starts_with(OURS) && !header.key.starts_with(ERRORS));
        let parts = [record.value.as_deref(), record.key.as_deref()].into_iter().chain(own.map(|header| header.value));
        parts.flatten().any(|bytes| text.finds(bytes))
    }

    fn matches_time(&self, timestamp: i64) -> bool {
        let Some(period) = &self.asked.dead_lettered else { return true };
        let millis = |time: &api::Time| time.0.as_millisecond();
        period.from.as_ref().is_none_or(|from| millis(from) <= timestamp)
            && period.until.as_ref().is_none_or(|until| timestamp < millis(until))
    }
}

fn first_miss<const N: usize>(parts: [(Filter, bool); N]) -> Option<Filter> {
    parts.into_iter().find(|(_, matches)| !matches).map(|(filter, _)| filter)
}

fn search(field: &'static str, text: Option<&str>) -> Result<Option<Search>, ParseSelectionError> {
    text.map(Search::new).transpose().map_err(|source| ParseSelectionError::Search { field, source })
}

fn keys(asked: &api::Selection) -> Result<BTreeSet<Vec<u8>>, ParseSelectionError> {
    let encoding = asked.key_encoding.unwrap_or_default();
    let read =
        |(index, text): (usize, &String)| key(text, encoding).ok_or(ParseSelectionError::ReadKey { index, encoding });
    asked.keys.iter().enumerate().map(read).collect()
}

/// As tools print them: hex with 0x, spaces, colons or the dashes of a UUID; base64 of either alphabet, padded or not.
fn key(text: &str, encoding: KeyEncoding) -> Option<Vec<u8>> {
    let digits = text.replace(char::is_whitespace, "");
    match encoding {
        KeyEncoding::Text => Some(text.into()),
        KeyEncoding::Hex => hex::decode(digits.to_lowercase().replace("0x", "").replace([':', '-'], "")).ok(),
        KeyEncoding::Base64 => {
            BASE64_STANDARD_NO_PAD.decode(digits.trim_end_matches('=').replace('-', "+").replace('_', "/")).ok()
        }
    }
}

fn parse(field: &'static str, list: &[api::PartitionRanges]) -> Result<Ranges, ParseSelectionError> {
    let parse = |one: &api::PartitionRanges| {
        let error = |source| ParseSelectionError::ReadRanges { field, partition: one.partition, source };
        Ok((one.partition, merged(parse_ranges(&one.ranges).map_err(error)?)))
    };
    list.iter().map(parse).collect()
}

/// Overlapping ranges made one, so that one look finds whether an offset is in any.
fn merged(mut ranges: Vec<RangeInclusive<i64>>) -> Vec<RangeInclusive<i64>> {
    ranges.sort_by_key(|range| *range.start());
    let mut merged: Vec<RangeInclusive<i64>> = Vec::new();
    for range in ranges {
        match merged.last_mut() {
            Some(last) if range.start() <= last.end() => *last = *last.start()..=*last.end().max(range.end()),
            _ => merged.push(range),
        }
    }
    merged
}

fn contains(ranges: &[RangeInclusive<i64>], offset: i64) -> bool {
    let at = ranges.partition_point(|range| *range.end() < offset);
    ranges.get(at).is_some_and(|range| range.contains(&offset))
}

fn one_of<T: PartialEq>(list: &[T], value: &T) -> bool {
    list.is_empty() || list.contains(value)
}

/// As much of an exclusion as fits into a message one still reads, in bytes.
const LONGEST_RANGES: usize = 600;

/// The part of a selection that leaves these dead letters out, ready to be pasted.
pub fn exclusion(letters: &PartitionSets) -> String {
    let (mut left, mut whole, mut parts) = (LONGEST_RANGES, true, Vec::new());
    for (partition, set) in letters.iter().filter(|(_, set)| !set.is_empty()) {
        let (ranges, complete) = set.ranges_within(left);
        whole &= complete;
        left -= ranges.len().min(left);
        if !ranges.is_empty() {
            parts.push(format!("{{partition: {partition}, ranges: \"{ranges}\"}}"));
        }
    }
    let more = if whole { "" } else { " and more that a further preview will name" };
    format!("selection.excludeOffsets: [{}]{more}", parts.join(", "))
}

/// The cause as the API names it.
pub fn cause(cause: dead_letter::Cause) -> Cause {
    match cause {
        dead_letter::Cause::Rejected => Cause::Rejected,
        dead_letter::Cause::DeliveryLimit => Cause::DeliveryLimit,
        dead_letter::Cause::Other => Cause::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::Coordinates;
    use crate::kafka::record::Header;
    use serde_json::{Value, json};

    fn letter() -> DeadLetter {
        DeadLetter {
            partition: 0,
            offset: 7,
            timestamp: 1_000,
            group: "orders".into(),
            source: Coordinates::new("orders", 1, 70),
            cause: dead_letter::Cause::Rejected,
            message: "Offset rejected by client.".into(),
            deliveries: Some(2),
            has_copy: false,
        }
    }

    fn matches(selection: Value) -> bool {
        let selection: api::Selection = serde_json::from_value(selection).expect("a selection");
        let matcher = Matcher::new(Some(&selection)).expect("ranges that can be read");
        matcher.miss(&letter()).is_none() && matcher.matches_attempts(1)
    }

    #[test]
    fn every_part_must_match() {
        let table = [
            (json!({}), true),
            (json!({"offsets": [{"partition": 0, "ranges": "0-9"}]}), true),
            (json!({"offsets": [{"partition": 0, "ranges": "8,9"}]}), false),
            (json!({"offsets": [{"partition": 0, "ranges": "0-9223372036854775807"}]}), true),
            (json!({"offsets": [{"partition": 0, "ranges": "20-30,6-8,0-3,7-9"}]}), true),
            (json!({"offsets": [{"partition": 0, "ranges": "20-30,8-9,0-6"}]}), false),
            (json!({"offsets": [{"partition": 1, "ranges": "0-9"}]}), false),
            (json!({"excludeOffsets": [{"partition": 0, "ranges": "7"}]}), false),
            (json!({"excludeOffsets": [{"partition": 1, "ranges": "7"}]}), true),
            (json!({"causes": ["Rejected"]}), true),
            (json!({"causes": ["DeliveryLimit"]}), false),
            (json!({"messageContains": "rejected"}), true),
            (json!({"messageContains": "timed out"}), false),
            (json!({"minDeliveries": 2}), true),
            (json!({"minDeliveries": 3}), false),
            (json!({"maxAttempts": 2}), true),
            (json!({"maxAttempts": 1}), false),
            (json!({"sourceTopics": ["orders", "x"]}), true),
            (json!({"sourceTopics": ["x"]}), false),
            (json!({"sourcePartitions": [0]}), false),
            (json!({"sourcePartitions": [1]}), true),
            (json!({"deadLettered": {"from": "1970-01-01T00:00:01Z"}}), true),
            (json!({"deadLettered": {"until": "1970-01-01T00:00:01Z"}}), false),
            (json!({"deadLettered": {"from": "1970-01-01T00:00:02Z"}}), false),
            (json!({"causes": ["Rejected"], "minDeliveries": 3}), false),
        ];
        for (selection, expected) in table {
            assert_eq!(matches(selection.clone()), expected, "{selection}");
        }
    }

    #[test]
    fn keys_and_headers_are_those_of_the_original() {
        let header = |key, value: Option<&'static str>| Header::new(key, value.map(str::as_bytes));
        let original = Record {
            partition: 0,
            offset: 0,
            timestamp: 0,
            key: Some("k1".into()),
            value: None,
            headers: [header("tenant", Some("acme")), header("tenant", Some("other")), header("trace", None)]
                .into_iter()
                .collect(),
            codec: None,
        };
        let tenant = |value: &str| json!({"name": "tenant", "value": value});
        let table = [
            (json!({}), true, Some(true)),
            (json!({"keys": ["k0", "k1"]}), true, Some(true)),
            (json!({"keys": ["k"]}), false, Some(false)),
            (json!({"keys": ["0x6B 31"], "keyEncoding": "Hex"}), true, Some(true)),
            (json!({"keys": ["azE"], "keyEncoding": "Base64"}), true, Some(true)),
            (json!({"payloadContains": "K1"}), true, Some(true)),
            (json!({"payloadContains": "k2"}), false, Some(false)),
            (json!({"headers": [tenant("acme")]}), true, None),
            (json!({"headers": [tenant("other")]}), true, None),
            (json!({"headers": [tenant("none")]}), false, None),
            (json!({"headers": [tenant("acme"), {"name": "trace", "value": ""}]}), false, None),
            (json!({"keys": ["k1"], "headers": [tenant("acme")]}), true, None),
            (json!({"keys": ["k"], "headers": [tenant("acme")]}), false, Some(false)),
        ];
        for (selection, by_original, by_copy) in table {
            let selection: api::Selection = serde_json::from_value(selection).expect("a selection");
            let matcher = Matcher::new(Some(&selection)).expect("ranges that can be read");
            let matches = (matcher.content_miss(&original).is_none(), matcher.matches_copy(&original));
            assert_eq!(matches, (by_original, by_copy), "{selection:?}");
        }
    }

    #[test]
    fn what_is_excluded_is_known_as_far_as_it_is_there() {
        let excluded =
            json!([{"partition": 0, "ranges": "0-3,8,20-9223372036854775807"}, {"partition": 7, "ranges": "1"}]);
        let selection: api::Selection =
            serde_json::from_value(json!({"excludeOffsets": excluded})).expect("a selection");
        let matcher = Matcher::new(Some(&selection)).expect("ranges that can be read");
        let span = |(partition, from, until)| Span { partition, from, until };
        let found = matcher.excluded(&[(0, 2, 30), (1, 0, 30)].map(span));
        assert_eq!(found, [(0, 2, 4), (0, 8, 9), (0, 20, 30)].map(span));
    }

    #[test]
    fn what_to_leave_out_can_be_pasted_and_stays_short() {
        let few = PartitionSets::from([(0, (0..3).collect()), (2, [7].into_iter().collect())]);
        let told = "selection.excludeOffsets: [{partition: 0, ranges: \"0-2\"}, {partition: 2, ranges: \"7\"}]";
        assert_eq!(exclusion(&few), told);
        let many = exclusion(&PartitionSets::from([(0, (0..10_000).step_by(2).collect())]));
        assert!(many.len() < 800 && many.ends_with("a further preview will name"), "{many}");
    }

    #[test]
    fn ranges_that_make_no_sense_are_named() {
        let selection = api::Selection {
            offsets: vec![api::PartitionRanges { partition: 3, ranges: "9-1".into() }],
            ..api::Selection::default()
        };
        let error = Matcher::new(Some(&selection)).expect_err("9-1 runs backwards").to_string();
        assert!(error.contains("spec.selection.offsets") && error.contains("partition 3"), "{error}");
    }
}
