//! Problems with dead letters that name no position.

use super::rule::{Finding, RuleInput};
use crate::api::text::pluralize;
use crate::api::{ProblemKind, Remedy, SpecField};
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::dead_letter::DeadLetterId;
use crate::message::lookups::Miss;
use crate::originals::MAX_DEAD_LETTERS;
use crate::originals::search::MAX_RECORDS;
use std::collections::BTreeMap;

pub(super) fn no_coordinates(input: &RuleInput<'_>) -> Vec<Finding> {
    let RuleInput {
        request, observed, ..
    } = input;
    if needs_format(input) {
        return Vec::from_iter(format_pending(input));
    }
    // Such a message returns as a new one, so automatic replay could not count its attempts.
    if request.routing.fixed_target().is_some() && !request.is_automatic {
        return Vec::new();
    }
    let sources = Vec::from_iter(
        observed
            .application
            .iter()
            .flat_map(|application| &application.main_sources)
            .map(String::as_str),
    );
    let has_other_sources = observed
        .format
        .assumed_topic()
        .is_some_and(|assumed| sources.iter().any(|topic| *topic != assumed));
    let dead_letters = if request.is_automatic || has_other_sources {
        observed.scan.without_source.clone()
    } else {
        observed.scan.without_topic()
    };

    let example = sources[..sources.len().min(3)].join(", ");
    let example = if example.is_empty() {
        example
    } else {
        format!(" (the group reads {example})")
    };
    let found = Finding::if_any(ProblemKind::NoCoordinates, &dead_letters, |count| {
        format!(
            "{count} dead <letter does|letters do> not say which topic <its message|their \
             messages> came from{example}"
        )
    });
    let Some(found) = found else {
        return Vec::new();
    };

    // With several sources, one target would receive the messages of the others too.
    vec![if sources.len() <= 1 {
        found.with_remedy(Remedy::set(
            "name the target",
            [SpecField::TargetTopic.to_choose()],
        ))
    } else if observed.lookups.is_none() && !request.is_automatic {
        found.with_remedy(enable_search(input))
    } else {
        found.with_exclusion()
    }]
}

/// Without its format, a dead letter may be an envelope, so nothing may advise sending it as it is.
pub(super) fn needs_format(input: &RuleInput<'_>) -> bool {
    input
        .observed
        .application
        .as_ref()
        .is_some_and(|application| application.is_format_pending)
        && !input.observed.scan.without_source.is_empty()
        && !input.request.spec.allow_inexact_copies
}

fn format_pending(input: &RuleInput<'_>) -> Option<Finding> {
    let mut dead_letters = input.observed.scan.without_source.clone();
    dead_letters.add(&input.observed.scan.payloads.inexact);
    let found = Finding::if_any(ProblemKind::NoCoordinates, &dead_letters, |count| {
        format!(
            "the queue was created before its first dead letter, so it does not know the format \
             of {count} message<|s>"
        )
    })?;
    Some(found.with_remedy(Remedy::manual(
        "run kubectl redrive create again with this group and its --dead-letter-topic",
    )))
}

fn enable_search(input: &RuleInput<'_>) -> Remedy {
    input.request.queue_address().change(
        "have the queue find <its original|their originals>",
        "findOriginals",
        true.into(),
    )
}

/// Only a warning, because the rules for copies decide whether the replay is blocked.
pub(super) fn not_found(input: &RuleInput<'_>) -> Vec<Finding> {
    let Some(lookups) = &input.observed.lookups else {
        return Vec::new();
    };
    if needs_format(input) {
        return Vec::new();
    }

    let mut by_cause = BTreeMap::<Miss, PartitionSets>::new();
    for (&partition, offsets) in &input.observed.scan.without_source {
        for id in offsets
            .iter()
            .map(|offset| DeadLetterId { partition, offset })
        {
            if let Err(miss) = lookups.original(id) {
                id.add_to(by_cause.entry(miss).or_default());
            }
        }
    }
    let problems = by_cause.into_iter().filter_map(|(miss, dead_letters)| {
        Finding::if_any(ProblemKind::OriginalNotFound, &dead_letters, |count| {
            format!(
                "{count} <original was|originals were> not found, because {}",
                explain(miss)
            )
        })
    });
    problems.collect()
}

pub(super) fn identical_records(input: &RuleInput<'_>) -> Vec<Finding> {
    let siblings = input.observed.siblings.iter();
    let count = siblings.filter(|sibling| !sibling.is_duplicate).count() as u64;
    if count == 0 {
        return Vec::new();
    }

    let message = format!(
        "{count} more dead <letter|letters> may belong to a selected message or to an identical \
         record. <It is|They are> not sent, and will be unconfirmed"
    );
    vec![Finding::new(
        ProblemKind::SameOriginal,
        count,
        pluralize(count, &message),
    )]
}

fn explain(miss: Miss) -> String {
    match miss {
        Miss::NoMatch => "no source record shortly before the failure has the copy's value. The \
                          application may change its copies, a producer's clock may be ahead, or \
                          the queue's mapping may be wrong"
            .into(),
        Miss::NotNearby => "no source record shortly before the failure has the copy's value, and \
                            wider searches kept finding nothing. The application may change its \
                            copies. To search further, select messages by their addresses"
            .into(),
        Miss::Ambiguous => "several different source records have the copy's value".into(),
        Miss::Deleted => "a source topic has deleted records from around that time".into(),
        Miss::ReadDenied => "a source topic cannot be read. Grant the queue's Kafka user Read on \
                             every topic of the group"
            .into(),
        Miss::PastLimit => format!(
            "one search covers at most {MAX_DEAD_LETTERS} dead letters and {} million source \
             records. Replay the others first, or select a shorter period. If that does not \
             help, the application may change its copies",
            MAX_RECORDS / 1_000_000
        ),
    }
}
