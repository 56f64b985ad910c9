//! Matches dead letters against a selection. Pure.

mod addresses;
mod content;
pub mod misses;

use self::addresses::Addresses;
pub use self::content::{ContentMatcher, ContentVerdict};
use crate::api::{self, Cause, ClosedState, Remedy, Setting, SpecField};
use crate::error::ParseSelectionError;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::{Coordinates, Span};
use crate::ledger::dead_letter::Source;
use crate::ledger::dead_letter::{DeadLetter, DeadLetterId};
use crate::ledger::{Lineage, PositionSet, dead_letter};
use crate::message::{Message, Retry, State};
use redrive_payload::{RawSearch, Search};

/// A part of a selection that can reject a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Filter {
    Offsets,
    SourceOffsets,
    ExcludeOffsets,
    ExcludeSourceOffsets,
    Causes,
    MessageContains,
    ErrorContains,
    MinDeliveries,
    SourceTopics,
    SourcePartitions,
    DeadLettered,
    MaxAttempts,
    MinAttempts,
    Remainder,
    Returned,
    Unconfirmed,
    State,
    DismissedBy,
    Keys,
    HeaderNames,
    HeaderValues,
    PayloadContains,
    Where,
    /// An expression of `where` failed on the message.
    WhereFailed,
    /// `where` or `contains` needs a value that cannot be decoded.
    Undecodable,
    /// Some filter depends on what a mask hides, and no other rejects the message.
    Hidden,
    Contains,
}

/// A selection compiled for matching many dead letters.
#[derive(Clone, Debug, Default)]
pub struct Matcher {
    selection: api::Selection,
    offsets: Addresses,
    excluded: Addresses,
    in_error: Option<RawSearch>,
    content: ContentMatcher,
    is_automatic: bool,
    retries_unconfirmed: bool,
}

impl Matcher {
    pub fn new(selection: Option<&api::Selection>) -> Result<Self, ParseSelectionError> {
        let selection = selection.cloned().unwrap_or_default();
        Ok(Self {
            offsets: Addresses::parse(
                ("offsets", &selection.offsets),
                ("sourceOffsets", &selection.source_offsets),
            )?,
            excluded: Addresses::parse(
                ("excludeOffsets", &selection.exclude_offsets),
                ("excludeSourceOffsets", &selection.exclude_source_offsets),
            )?,
            in_error: search("errorContains", selection.error_contains.as_deref())?,
            content: ContentMatcher::new(&selection)?,
            selection,
            is_automatic: false,
            retries_unconfirmed: false,
        })
    }

    pub fn for_automatic_run(self, retries_unconfirmed: bool) -> Self {
        Self {
            is_automatic: true,
            retries_unconfirmed,
            ..self
        }
    }

    /// Whether the selection names its dead letters, and the preview need not explain why the
    /// others were left out.
    pub fn reads_only_addressed(&self) -> bool {
        self.is_automatic && !self.selection.offsets.is_empty()
    }

    /// Whether the queue's policy selects this message although it is unconfirmed.
    pub fn accepts_duplicate(&self, message: &Message) -> bool {
        self.retries_unconfirmed && Retry::of(message) == Retry::MayDuplicate
    }

    /// The compiled `selection.where`.
    pub fn filters(&self) -> &[redrive_payload::Filter] {
        &self.content.filters
    }

    /// The compiled `selection.contains`.
    pub fn searches(&self) -> &[Search] {
        &self.content.searches
    }

    /// Whether messages that were already replayed are selected too.
    pub fn includes_replayed(&self) -> bool {
        self.selection.includes_closed()
    }

    pub fn names_dead_letters(&self) -> bool {
        !self.selection.offsets.is_empty()
    }

    pub fn may_resend(&self) -> bool {
        self.selection.may_resend()
    }

    pub fn skips_superseded(&self) -> bool {
        self.selection.skip_superseded
    }

    pub fn skips_republished(&self) -> bool {
        self.selection.skip_republished
    }

    pub fn without_limit(&self) -> Self {
        Self {
            selection: api::Selection {
                limit: None,
                ..self.selection.clone()
            },
            ..self.clone()
        }
    }

    /// Returns a matcher that applies only `where`, to messages in any state.
    pub fn only_where(&self) -> Result<Self, ParseSelectionError> {
        Self::new(Some(&api::Selection {
            r#where: self.selection.r#where.clone(),
            include_replayed: true,
            ..api::Selection::default()
        }))
    }

    pub fn remainder_of(&self) -> Option<&str> {
        self.selection.remainder_of.as_deref()
    }

    pub fn dismissed_by(&self) -> Option<&str> {
        self.selection.dismissed_by.as_deref()
    }

    /// Whether the selection takes only dismissed messages.
    pub fn selects_dismissed(&self) -> bool {
        self.selection.closed_state() == Some(ClosedState::Dismissed)
    }

    pub fn matches_state(&self, state: &State) -> bool {
        state.is_selected_by_default()
            || self.includes_replayed()
            || (self.selection.unconfirmed && state.is_open())
    }

    /// Whether the selection takes every message that a default one does.
    pub fn selects_all(&self) -> bool {
        self.selection
            == api::Selection {
                include_replayed: self.includes_replayed(),
                ..api::Selection::default()
            }
    }

    /// The maximum number of messages to select.
    pub fn limit(&self) -> Option<u64> {
        self.selection
            .limit
            .map(|limit| limit.unsigned_abs().into())
    }

    /// The first filter that rejects the dead letter, among those that need only its context
    /// headers. If a replay may have written its record, the origin may still match the filters for
    /// the source.
    pub fn miss(&self, dead_letter: &DeadLetter, may_be_replayed: bool) -> Option<Filter> {
        let selection = &self.selection;
        let source = dead_letter.source.stored_at();
        let may_match_origin = may_be_replayed && !selection.source_offsets.is_empty();
        first_miss([
            (
                self.offsets_filter(),
                self.offsets.is_empty() || self.offsets.contains(dead_letter) || may_match_origin,
            ),
            (
                Filter::ExcludeOffsets,
                !self.excluded.has_dead_letter(dead_letter),
            ),
            (
                Filter::ExcludeSourceOffsets,
                !self.excluded.has_record(dead_letter.source.stored_at()),
            ),
            (
                Filter::Causes,
                allows(&selection.causes, &cause(dead_letter.cause)),
            ),
            (
                Filter::MessageContains,
                selection
                    .message_contains
                    .as_deref()
                    .is_none_or(|text| dead_letter.message.contains(text)),
            ),
            (
                Filter::MinDeliveries,
                dead_letter.deliveries >= selection.min_deliveries,
            ),
            (
                Filter::SourceTopics,
                may_be_replayed || self.matches_topic(&dead_letter.source),
            ),
            (
                Filter::SourcePartitions,
                may_be_replayed || allows(&selection.source_partitions, &source.partition),
            ),
            (
                Filter::DeadLettered,
                self.matches_time(dead_letter.timestamp),
            ),
        ])
    }

    /// Whether any filter applies before a dead letter's state is looked up.
    pub fn filters_headers(&self) -> bool {
        let selection = &self.selection;
        let lists = [
            selection.causes.len(),
            selection.source_topics.len(),
            selection.source_partitions.len(),
        ];
        lists != [0; 3]
            || !self.offsets.is_empty()
            || !self.excluded.is_empty()
            || self.in_error.is_some()
            || selection.message_contains.is_some()
            || selection.min_deliveries.is_some()
            || selection.dead_lettered.is_some()
            || selection.remainder_of.is_some()
    }

    /// The parts of `spans` that `offsets` covers.
    pub fn addressed(&self, spans: &[Span]) -> Vec<Span> {
        self.offsets.clip(spans)
    }

    /// Applies `errorContains`. `details` holds an application's error texts, which are too large
    /// to keep with the dead letter.
    pub fn error_miss<'r>(
        &self,
        dead_letter: &DeadLetter,
        mut details: impl Iterator<Item = &'r [u8]>,
    ) -> Option<Filter> {
        let text = self.in_error.as_ref()?;
        let is_match = text.is_match(dead_letter.message.as_bytes())
            || details.any(|detail| text.is_match(detail));
        (!is_match).then_some(Filter::ErrorContains)
    }

    pub fn error_text(&self) -> Option<&str> {
        self.selection.error_contains.as_deref()
    }

    /// Whether `sourceOffsets` or `excludeSourceOffsets` names the record.
    pub fn names_record(&self, at: &Coordinates) -> bool {
        self.offsets.has_record(at) || self.excluded.has_record(at)
    }

    /// Returns the addresses of those two lists that match none of the `named` records, which have
    /// nil IDs.
    pub fn unmatched_addresses(&self, named: &PositionSet) -> Vec<(Filter, Coordinates)> {
        let lists = [
            (Filter::SourceOffsets, &self.offsets),
            (Filter::ExcludeSourceOffsets, &self.excluded),
        ];
        lists
            .into_iter()
            .flat_map(|(filter, list)| {
                list.unmatched(named)
                    .into_iter()
                    .map(move |at| (filter, at))
            })
            .collect()
    }

    /// Returns the start of each range of `excludeOffsets` that has none of the `seen` dead letters.
    pub fn unmatched_exclusions(&self, seen: &PartitionSets) -> Vec<DeadLetterId> {
        self.excluded.unmatched_dead_letters(seen)
    }

    fn matches_topic(&self, source: &Source) -> bool {
        let topics = &self.selection.source_topics;
        allows(topics, &source.stored_at().topic)
            || topics
                .iter()
                .any(|topic| Some(topic.as_str()) == source.topic())
    }

    /// Whether the source topic and partition match.
    pub fn matches_source(&self, source: &Coordinates) -> bool {
        allows(&self.selection.source_topics, &source.topic)
            && allows(&self.selection.source_partitions, &source.partition)
    }

    /// The first filter that rejects the message, among those that need its origin or its state.
    pub fn message_miss(&self, message: &Message) -> Option<Filter> {
        let selection = &self.selection;
        let has_origin = |addresses: &Addresses| {
            message
                .replayed
                .as_ref()
                .is_some_and(|replayed| addresses.has_record(&replayed.origin.at))
        };
        let is_addressed = self.offsets.is_empty()
            || self.offsets.contains(&message.dead_letter)
            || has_origin(&self.offsets);
        let sources = [
            message.dead_letter.source.stored_at(),
            message.main_source(),
        ];
        let is_in_partition = match message.dead_letter.source {
            Source::Known(_) | Source::Found { .. } => {
                sources.iter().any(|source| self.matches_source(source))
            }
            Source::Unknown { .. } => allows(&selection.source_partitions, &sources[0].partition),
        };
        first_miss([
            (self.offsets_filter(), is_addressed),
            (
                Filter::SourceTopics,
                self.matches_topic(&message.dead_letter.source)
                    || allows(&selection.source_topics, &sources[1].topic),
            ),
            (Filter::SourcePartitions, is_in_partition),
            (Filter::ExcludeSourceOffsets, !has_origin(&self.excluded)),
            (
                Filter::MaxAttempts,
                selection
                    .max_attempts
                    .is_none_or(|max| message.returns() < max.unsigned_abs()),
            ),
            (
                Filter::MinAttempts,
                selection
                    .min_attempts
                    .is_none_or(|min| message.returns() >= min.unsigned_abs()),
            ),
            // A dead letter that was taken back is older than the failure from which the delay of
            // its next attempt counts.
            (
                Filter::DeadLettered,
                selection.max_attempts.is_none() || self.matches_time(message.last_failed_at()),
            ),
            (
                Filter::Returned,
                selection
                    .returned
                    .is_none_or(|returned| returned == (message.returns() > 0)),
            ),
            (
                Filter::Unconfirmed,
                !selection.unconfirmed || matches!(message.state, State::Unconfirmed(_)),
            ),
            (
                Filter::State,
                selection
                    .closed_state()
                    .is_none_or(|wanted| message.state.to_selection() == Some(wanted)),
            ),
        ])
    }

    fn offsets_filter(&self) -> Filter {
        if self.selection.source_offsets.is_empty() {
            Filter::Offsets
        } else {
            Filter::SourceOffsets
        }
    }

    /// The parts of `spans` that `excludeOffsets` covers.
    pub fn excluded(&self, spans: &[Span]) -> Vec<Span> {
        self.excluded.clip(spans)
    }

    pub fn is_excluded(&self, dead_letter: &DeadLetter) -> bool {
        self.excluded.contains(dead_letter)
    }

    /// Whether `excludeSourceOffsets` names a record that a replay wrote.
    pub fn excludes_replayed_record(&self, lineage: &Lineage) -> bool {
        self.excluded.has_replayed_record(lineage)
    }

    /// Whether the selection filters by key, headers or payload, which requires the record itself.
    pub fn needs_content(&self) -> bool {
        !self.content.is_empty()
    }

    pub fn content(&self) -> &ContentMatcher {
        &self.content
    }

    pub fn matches_time(&self, timestamp: i64) -> bool {
        let Some(period) = &self.selection.dead_lettered else {
            return true;
        };
        let millis = |time: &api::Time| time.0.as_millisecond();
        period
            .from
            .as_ref()
            .is_none_or(|from| millis(from) <= timestamp)
            && period
                .until
                .as_ref()
                .is_none_or(|until| timestamp < millis(until))
    }
}

fn first_miss<const N: usize>(parts: [(Filter, bool); N]) -> Option<Filter> {
    parts
        .into_iter()
        .find(|(_, matches)| !matches)
        .map(|(filter, _)| filter)
}

fn search(
    field: &'static str,
    text: Option<&str>,
) -> Result<Option<RawSearch>, ParseSelectionError> {
    text.map(RawSearch::new)
        .transpose()
        .map_err(|source| ParseSelectionError::InvalidSearch { field, source })
}

fn allows<T: PartialEq>(list: &[T], value: &T) -> bool {
    list.is_empty() || list.contains(value)
}

/// Limits the bytes of ranges in a suggested exclusion, to keep the message readable.
const MAX_EXCLUSION_BYTES: usize = 600;

/// Returns the remedy that excludes these dead letters, or as many as fit in a status.
pub fn exclusion(dead_letters: &PartitionSets) -> Remedy {
    let mut bytes_left = MAX_EXCLUSION_BYTES;
    let mut is_complete = true;
    let mut offsets = Vec::new();
    for (partition, set) in dead_letters.iter().filter(|(_, set)| !set.is_empty()) {
        let (ranges, complete) = set.ranges_within(bytes_left);
        is_complete &= complete;
        bytes_left -= ranges.len().min(bytes_left);
        if !ranges.is_empty() {
            offsets.push(crate::api::PartitionRanges {
                partition: *partition,
                ranges,
            });
        }
    }
    let description = if is_complete {
        "leave <it|them> in the queue"
    } else {
        "leave the first ones in the queue, and list the next"
    };
    Remedy::set(
        description,
        [Setting {
            offsets,
            ..SpecField::ExcludeOffsets.to_choose()
        }],
    )
}

/// Converts a cause to its API type.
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
    use crate::ledger::dead_letter::Source;
    use serde_json::{Value, json};

    fn dead_letter() -> DeadLetter {
        DeadLetter {
            partition: 0,
            offset: 7,
            timestamp: 1_000,
            group: "orders".into(),
            source: Source::Known(Coordinates::new("orders", 1, 70)),
            original_timestamp: None,
            text_key: None,
            key_hash: None,
            cause: dead_letter::Cause::Rejected,
            message: "Offset rejected by client.".into(),
            deliveries: Some(2),
            has_payload: false,
            is_exact: true,
            has_exact_value: true,
            marks: Default::default(),
            suspicion: Default::default(),
        }
    }

    fn matches(selection: Value) -> bool {
        let selection: api::Selection = serde_json::from_value(selection).expect("a selection");
        let matcher = Matcher::new(Some(&selection)).expect("a valid selection");
        matcher
            .miss(&dead_letter(), false)
            .or(matcher.error_miss(&dead_letter(), std::iter::empty()))
            .is_none()
    }

    #[test]
    fn every_filter_must_match() {
        let table = [
            (json!({}), true),
            (
                json!({"offsets": [{"partition": 0, "ranges": "0-9"}]}),
                true,
            ),
            (
                json!({"offsets": [{"partition": 0, "ranges": "8,9"}]}),
                false,
            ),
            (
                json!({"offsets": [{"partition": 0, "ranges": "0-9223372036854775807"}]}),
                true,
            ),
            (
                json!({"offsets": [{"partition": 0, "ranges": "20-30,6-8,0-3,7-9"}]}),
                true,
            ),
            (
                json!({"offsets": [{"partition": 0, "ranges": "20-30,8-9,0-6"}]}),
                false,
            ),
            (
                json!({"offsets": [{"partition": 1, "ranges": "0-9"}]}),
                false,
            ),
            (
                json!({"excludeOffsets": [{"partition": 0, "ranges": "7"}]}),
                false,
            ),
            (
                json!({"excludeOffsets": [{"partition": 1, "ranges": "7"}]}),
                true,
            ),
            (json!({"causes": ["Rejected"]}), true),
            (json!({"causes": ["DeliveryLimit"]}), false),
            (json!({"messageContains": "rejected"}), true),
            (json!({"messageContains": "timed out"}), false),
            (json!({"minDeliveries": 2}), true),
            (json!({"minDeliveries": 3}), false),
            (
                json!({"sourceOffsets": [{"topic": "orders", "partition": 1, "ranges": "70"}]}),
                true,
            ),
            (
                json!({"sourceOffsets": [{"topic": "orders", "partition": 0, "ranges": "7,70"}]}),
                false,
            ),
            (
                json!({"excludeSourceOffsets": [{"topic": "orders", "partition": 1, "ranges": "60-70"}]}),
                false,
            ),
            (json!({"sourceTopics": ["orders", "x"]}), true),
            (json!({"sourceTopics": ["x"]}), false),
            (json!({"sourcePartitions": [0]}), false),
            (json!({"sourcePartitions": [1]}), true),
            (
                json!({"deadLettered": {"from": "1970-01-01T00:00:01Z"}}),
                true,
            ),
            (
                json!({"deadLettered": {"until": "1970-01-01T00:00:01Z"}}),
                false,
            ),
            (
                json!({"deadLettered": {"from": "1970-01-01T00:00:02Z"}}),
                false,
            ),
            (json!({"causes": ["Rejected"], "minDeliveries": 3}), false),
        ];
        for (selection, expected) in table {
            assert_eq!(matches(selection.clone()), expected, "{selection}");
        }
    }

    #[test]
    fn exclusions_are_clipped_to_spans() {
        let excluded = json!([{"partition": 0, "ranges": "0-3,8,20-9223372036854775807"}, {"partition": 7, "ranges": "1"}]);
        let selection: api::Selection =
            serde_json::from_value(json!({"excludeOffsets": excluded})).expect("a selection");
        let matcher = Matcher::new(Some(&selection)).expect("a valid selection");
        let span = |(partition, from, until)| Span {
            partition,
            from,
            until,
        };
        let actual = matcher.excluded(&[(0, 2, 30), (1, 0, 30)].map(span));
        assert_eq!(actual, [(0, 2, 4), (0, 8, 9), (0, 20, 30)].map(span));
    }

    #[test]
    fn exclusion_is_pasteable_and_short() {
        let few = PartitionSets::from([(0, (0..3).collect()), (2, [7].into_iter().collect())]);
        let expected = "selection.excludeOffsets: [{partition: 0, ranges: \"0-2\"}, {partition: \
                        2, ranges: \"7\"}]";
        assert_eq!(exclusion(&few).settings[0].to_string(), expected);
        let many = exclusion(&PartitionSets::from([(
            0,
            (0..10_000).step_by(2).collect(),
        )]));
        assert!(
            many.to_string().len() < 800 && many.description.contains("the first ones"),
            "{many}"
        );
    }

    #[test]
    fn error_names_invalid_ranges() {
        let selection = api::Selection {
            offsets: vec![api::PartitionRanges {
                partition: 3,
                ranges: "9-1".into(),
            }],
            ..api::Selection::default()
        };
        let error = Matcher::new(Some(&selection))
            .expect_err("9-1 runs backwards")
            .to_string();
        assert!(
            error.contains("spec.selection.offsets") && error.contains("partition 3"),
            "{error}"
        );
    }
}
