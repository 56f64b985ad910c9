//! Finds the causes of a preview's messages, and selects the messages of some of them.

use super::{Cluster, status};
use crate::args::{OffsetRange, by_partition, offset_ranges};
use crate::failure::{Failure, unless_forbidden};
use redrive_api::dlq_query::{FailureCause, WhyAnswer};
use redrive_api::{DLQReplay, PartitionRanges, Period, Selection, addresses};
use std::cmp::Reverse;
use std::collections::BTreeSet;

const MALFORMED: &str = "$malformed";

/// The messages of some causes, except for those that another cause would probably fail.
pub struct CauseSelection {
    /// The filters to add to those of the answer.
    pub filters: Selection,
    /// `messages` and `left_out` are estimates if the answer is sampled.
    pub messages: u64,
    pub left_out: u64,
    /// The indexes of the causes for which messages are left out.
    pub overlapping: Vec<usize>,
}

impl Cluster {
    /// Returns `None` if the causes would not describe what is sent, or the user may not read
    /// messages.
    pub async fn causes_of_preview(
        &self,
        replay: &DLQReplay,
    ) -> Result<Option<WhyAnswer>, Failure> {
        let selection = previewed(replay);
        if selection.limit.is_some() || replay.spec.edit.is_some() {
            return Ok(None);
        }
        let answer = unless_forbidden(
            self.masked()
                .why(&replay.spec.dlq_ref, Some(selection))
                .await,
        )?;
        Ok(answer
            .filter(|answer| answer.causes.iter().any(FailureCause::is_explained))
            .map(in_stable_order))
    }
}

/// Orders the causes by how hard they first hit. A user chooses one by the number that an earlier
/// screen gave it, so a cause that grows past another must keep its place.
pub fn in_stable_order(mut answer: WhyAnswer) -> WhyAnswer {
    answer
        .causes
        .sort_by_key(|cause| (!cause.is_explained(), Reverse(cause.in_first_minute)));
    answer
}

/// Returns the replay's selection without the dead letters that are newer than its preview.
fn previewed(replay: &DLQReplay) -> Selection {
    let mut selection = replay.spec.selection.clone().unwrap_or_default();
    let bounds = status::preview(replay)
        .into_iter()
        .flat_map(|preview| &preview.bounds);
    let newer = bounds.map(|bounds| {
        OffsetRange {
            partition: bounds.partition,
            first: bounds.until,
            last: i64::MAX - 1,
        }
        .ranges()
    });
    selection.exclude_offsets = by_partition(selection.exclude_offsets.into_iter().chain(newer));
    selection
}

impl CauseSelection {
    /// Selects exactly the messages that were counted, by their offsets. For a sample it takes
    /// filters instead. The error says why these causes cannot be chosen.
    pub fn new(answer: &WhyAnswer, chosen: &BTreeSet<usize>) -> Result<Self, &'static str> {
        let causes = Vec::from_iter(chosen.iter().map(|index| &answer.causes[*index]));
        let members =
            BTreeSet::from_iter(causes.iter().flat_map(|cause| dead_letters(&cause.offsets)));
        let mut kept = members.clone();
        let (mut overlapping, mut avoided) = (Vec::new(), Vec::new());
        for (index, other) in answer
            .causes
            .iter()
            .enumerate()
            .filter(|(index, _)| !chosen.contains(index))
        {
            let shared = &dead_letters(&other.also_matches) & &members;
            // Filters also select the messages of other causes, as those that failed during an
            // outage.
            if !other.looks_fixed() || shared.is_empty() {
                avoided.extend(&other.condition);
            }
            if !other.looks_fixed() && !shared.is_empty() {
                kept = &kept - &shared;
                overlapping.push(index);
            }
        }
        // A selection without offsets would select every open message.
        if kept.is_empty() {
            return Err("All of these also match another cause, which does not look fixed.");
        }

        let all: u64 = causes.iter().map(|cause| cause.messages).sum();
        let messages = all * kept.len() as u64 / members.len() as u64;
        let filters = if answer.sampled {
            let mut filters = any_of(&causes)?;
            filters.r#where.extend(
                avoided
                    .iter()
                    .map(|condition| format!("[({})?] | any | not", condition.expression)),
            );
            filters
        } else {
            Selection {
                offsets: to_ranges(kept),
                ..Selection::default()
            }
        };
        Ok(Self {
            filters,
            messages,
            left_out: all - messages,
            overlapping,
        })
    }

    /// Selects one cause, if it looks fixed and any of its messages can be sent.
    pub fn if_fixed(answer: &WhyAnswer, index: usize) -> Option<Self> {
        if !answer.causes[index].looks_fixed() {
            return None;
        }
        Self::new(answer, &BTreeSet::from([index])).ok()
    }

    /// Narrows the selection that the answer is about. The result never matches a message that
    /// `base` does not.
    pub fn within(&self, mut base: Selection) -> Result<Selection, &'static str> {
        let filters = self.filters.clone();
        if !filters.offsets.is_empty() {
            return Ok(Selection {
                offsets: filters.offsets,
                source_offsets: Vec::new(),
                ..base
            });
        }
        if base.error_contains.is_some() && filters.error_contains.is_some() {
            return Err(
                "A replay takes only one text to find in errors, and this one has one already.",
            );
        }
        base.error_contains = base.error_contains.or(filters.error_contains);
        base.r#where.extend(filters.r#where);
        if !filters.causes.is_empty() {
            base.causes = filters.causes;
        }
        if !filters.source_partitions.is_empty() {
            (base.source_topics, base.source_partitions) =
                (filters.source_topics, filters.source_partitions);
        }
        if let Some(Period { from, until }) = filters.dead_lettered {
            let own = base.dead_lettered.unwrap_or_default();
            base.dead_lettered = Some(Period {
                from: from.max(own.from),
                until: until.into_iter().chain(own.until).min(),
            });
        }
        Ok(base)
    }
}

fn any_of(causes: &[&FailureCause]) -> Result<Selection, &'static str> {
    if let [cause] = causes {
        return cause
            .selection
            .clone()
            .ok_or("These are too many to list, and no filter selects them.");
    }
    let mut conditions = Vec::new();
    for cause in causes {
        let condition = cause
            .condition
            .as_ref()
            .filter(|condition| cause.exception.is_none() && condition.expression != MALFORMED);
        let condition =
            condition.ok_or("No one filter selects these causes, so send them one at a time.")?;
        conditions.push(format!("([({})?] | any)", condition.expression));
    }
    Ok(Selection {
        r#where: vec![conditions.join(" or ")],
        ..Selection::default()
    })
}

pub fn to_ranges(dead_letters: impl IntoIterator<Item = (i32, i64)>) -> Vec<PartitionRanges> {
    by_partition(offset_ranges(dead_letters).iter().map(OffsetRange::ranges))
}

pub fn dead_letters(offsets: &[PartitionRanges]) -> BTreeSet<(i32, i64)> {
    let addresses = addresses(offsets);
    let ranges = addresses.split(',').flat_map(str::parse::<OffsetRange>);
    ranges
        .flat_map(|range| (range.first..=range.last).map(move |offset| (range.partition, offset)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures::two_causes;
    use redrive_payload::{DecodedMessage, Filter};

    #[test]
    fn messages_that_another_unfixed_cause_matches_stay_open() {
        for (chosen, expected, left_out) in [
            (vec![0], "0@11-156", 11),
            (vec![1], "0@157-249", 0),
            (vec![0, 1], "0@0-249", 0),
        ] {
            let selection =
                CauseSelection::new(&two_causes(), &chosen.into_iter().collect()).unwrap();
            assert_eq!(
                (
                    addresses(&selection.filters.offsets).as_str(),
                    selection.left_out
                ),
                (expected, left_out)
            );
        }
    }

    #[test]
    fn cause_that_outgrows_another_keeps_its_number() {
        let mut answer = two_causes();
        (
            answer.causes[0].in_first_minute,
            answer.causes[1].in_first_minute,
        ) = (20, 90);
        assert_eq!(in_stable_order(answer).causes[0].messages, 93);
    }

    #[test]
    fn sampled_causes_add_their_filters_to_the_users() {
        let mut answer = WhyAnswer {
            sampled: true,
            ..two_causes()
        };
        assert!(CauseSelection::new(&answer, &[0, 1].into()).is_err());
        answer
            .causes
            .iter_mut()
            .for_each(|cause| cause.exception = None);
        // The sample need not show an overlap.
        answer.causes[1].also_matches.clear();

        let own = Selection {
            r#where: vec![".id > 1".into()],
            ..Selection::default()
        };
        for (order, expected) in [
            (
                r#"{"id": 2, "currency": "CHF", "payment": 7}"#,
                [true, true],
            ),
            (
                r#"{"id": 2, "currency": "CHF", "payment": {"method": "voucher"}}"#,
                [false, true],
            ),
            (r#"{"id": 2, "currency": "EUR"}"#, [false, false]),
            (r#"{"id": 1, "currency": "CHF"}"#, [false, false]),
        ] {
            let message = DecodedMessage::new(None, Some(order.as_bytes()), []);
            let selected = [[0].into(), [0, 1].into()].map(|chosen| {
                let selection = CauseSelection::new(&answer, &chosen)
                    .unwrap()
                    .within(own.clone())
                    .unwrap();
                selection
                    .r#where
                    .iter()
                    .all(|text| Filter::parse(text).unwrap().matches(&message))
            });
            assert_eq!(selected, expected, "{order}");
        }
    }
}
