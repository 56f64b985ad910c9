//! Why a queue's messages failed, cause by cause.

use super::application;
use super::cause_entry::{CauseEntry, count};
use super::messages::filter_notes;
use super::offer::Outlook;
use super::open::STATES_UNKNOWN;
use super::text::{self, counted};
use crate::api::{QueueView, sanitize};
use jiff::Timestamp;
use redrive_api::FailureReference;
use redrive_api::dlq_query::WhyAnswer;
use redrive_payload::explain::MIN_SUPPORT;

pub struct WhyReport<'a> {
    pub answer: &'a WhyAnswer,
    /// The number of messages and of causes.
    pub headline: String,
    /// Takes the headline's place on a screen that has its own count.
    pub age: String,
    /// What could not be compared, and why.
    pub warnings: Vec<String>,
    /// Empty if all messages are open, and none is explained.
    pub causes: Vec<CauseEntry>,
    /// The conclusion if there are messages, but no causes.
    pub verdict: Option<WhyVerdict>,
    /// Like [`CauseEntry::example`], if no cause is listed.
    pub example: Vec<String>,
}

pub struct WhyVerdict {
    pub headline: &'static str,
    pub detail: String,
}

impl<'a> WhyReport<'a> {
    pub const HINT: &'static str = "Hint, which may be chance: no neighbor matches";

    /// `is_filtered` means that the answer is about a part of the queue.
    pub fn new(
        answer: &'a WhyAnswer,
        queue: &QueueView,
        is_filtered: bool,
        now: Timestamp,
    ) -> Self {
        let mut causes = CauseEntry::list(answer, now);
        for (entry, cause) in causes.iter_mut().zip(&answer.causes) {
            entry.example = (cause.example.as_ref()).map_or_else(Vec::new, |it| example(it, queue));
        }
        let explained = answer
            .causes
            .iter()
            .filter(|cause| cause.is_explained())
            .count();
        let mut warnings = warnings(answer, queue);
        if explained == 0 {
            causes.retain(|cause| !cause.outcome.is_empty());
        } else if queue.has_original_timestamps() {
            warnings.push(application::ORIGINAL_TIMESTAMPS.into());
        }
        let unlisted = answer.causes.iter().skip(causes.len());
        let examples = unlisted.filter_map(|cause| cause.example.as_ref());
        Self {
            answer,
            example: examples.flat_map(|it| example(it, queue)).collect(),
            headline: headline(answer, queue, is_filtered, explained),
            age: age(answer, now),
            warnings,
            causes,
            verdict: (answer.messages > 0 && explained == 0).then(|| verdict(answer, is_filtered)),
        }
    }
}

fn age(answer: &WhyAnswer, now: Timestamp) -> String {
    let when = answer
        .analyzed_at
        .as_ref()
        .map(|time| format!(" at {} UTC", text::clock(time.0, now)));
    let sample = if answer.sampled {
        ", from a sample"
    } else {
        ""
    };
    when.map_or(String::new(), |when| format!("Analyzed{when}{sample}."))
}

fn headline(answer: &WhyAnswer, queue: &QueueView, is_filtered: bool, causes: usize) -> String {
    let state = if is_filtered { "matching" } else { "open" };
    let about = if answer.estimated { "About " } else { "" };
    let has_outcomes = answer.causes.iter().any(|cause| cause.outcomes.is_some());
    let label = if has_outcomes { "failed" } else { state };
    let unconfirmed = answer.unconfirmed.unwrap_or(0);
    let mut total = format!("{about}{} {label}", number(answer.messages + unconfirmed));
    if causes > 0 {
        total += &format!(", {}", counted(causes, "cause"));
        if let Some(rest) = answer.causes.iter().find(|cause| !cause.is_explained()) {
            total += &format!(
                " and {} not explained",
                count(rest.messages, answer.sampled)
            );
        }
    }
    if unconfirmed > 0 {
        total += &format!(", {} unconfirmed", number(unconfirmed));
    }
    total += &match answer.open {
        None => ".".into(),
        Some(0) => ". None is still open.".into(),
        Some(open) => text::pluralize(open, &format!(". {} <is|are> still open.", number(open))),
    };
    match (answer.messages, answer.sampled) {
        (0, _) if unconfirmed > 0 => total,
        (0, true) => {
            "No message in a sample of the queue matches. Narrow it to a time range.".into()
        }
        (0, false) if queue.contradiction().is_some() => {
            format!("{} counts no {state} message.", queue.id().label())
        }
        (0, false) => format!("There are no {state} messages in {}.", queue.id().label()),
        (_, true) => format!(
            "{total} Estimated from a sample of {}.",
            number(answer.failed + answer.unreadable)
        ),
        (_, false) => total,
    }
}

fn warnings(answer: &WhyAnswer, queue: &QueueView) -> Vec<String> {
    let mut warnings = filter_notes(answer.filters.as_ref());
    if answer.states_unknown {
        warnings.push(STATES_UNKNOWN.into());
    }
    if answer.messages == 0 {
        warnings.extend(
            queue
                .open(None, false)
                .and_then(|open| open.uncounted.sentence()),
        );
    }
    warnings.extend(queue.contradiction_text());
    warnings.extend(answer.expired_locks.map(super::pace::expired_locks));
    if answer.unreadable > 0 {
        let unreadable = counted(answer.unreadable, "message");
        warnings.push(format!(
            "{unreadable} could not be compared: the original records are no longer readable."
        ));
    }
    if let Some(reason) = &answer.undecodable {
        let values = if answer.findings.is_empty() {
            "values"
        } else {
            "unexplained values"
        };
        warnings.push(format!(
            "The {values} cannot be decoded ({reason}), so only their keys, headers and sizes \
             were compared. For Avro or Protobuf, {}.",
            queue.schema_advice()
        ));
    }
    warnings
}

fn example(failure: &FailureReference, queue: &QueueView) -> Vec<String> {
    let trace_id = failure.trace_id.as_deref().unwrap_or_default();
    let mut lines = vec![sanitize(&format!(
        "Example: {}, trace ID {trace_id}",
        failure.source
    ))];
    lines.extend(
        super::links::of(failure, queue)
            .iter()
            .map(ToString::to_string),
    );
    lines
}

fn verdict(answer: &WhyAnswer, is_filtered: bool) -> WhyVerdict {
    let (headline, detail) = if answer.failed == 0 {
        ("These messages cannot be compared.", String::new())
    } else if Outlook::of(answer) == Outlook::Everyday {
        (
            "These are everyday failures, no more than usual.",
            String::new(),
        )
    } else if answer.failed < MIN_SUPPORT as u64 {
        (
            "There are too few messages to compare.",
            format!("A pattern takes at least {MIN_SUPPORT} messages."),
        )
    } else if answer.others == 0 {
        let filtered = if is_filtered {
            " do not match the filters,"
        } else {
            ""
        };
        let detail = format!(
            "The records around them were dead-lettered too,{filtered} are no longer readable, or \
             have not been processed yet."
        );
        ("There is nothing to compare them with.", detail)
    } else if answer.undecodable.is_some() {
        (
            "Nothing stands out in their keys, headers and sizes.",
            String::new(),
        )
    } else if !answer.exceptions.is_empty() {
        ("No pattern stands out in their contents.", String::new())
    } else {
        (
            "These messages look like the others.",
            "Check the consumer's log for the cause.".into(),
        )
    };
    WhyVerdict { headline, detail }
}

fn number(count: u64) -> String {
    text::number(count.cast_signed())
}
