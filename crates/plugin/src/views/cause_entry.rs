//! One cause of a queue's failures: its error, its condition, its time, and whether it is fixed.

use super::text::{self, ago, clock, counted, exact_time, number, pluralize, valid_time};
use super::{Tone, application, cause_outcomes};
use crate::api::{causes::CauseSelection, sanitize};
use jiff::Timestamp;
use redrive_api::dlq_query::{FailureCause, Outage, Recovery, RecoveryState, WhyAnswer};
use redrive_api::{Selection, addresses, clip};

const REJECTED: &str = "Rejected by the consumer";
const MAX_ERROR_CHARS: usize = 160;
/// Keeps a command short enough to paste, and a URL short enough for proxies.
const MAX_ADDRESS_BYTES: usize = 600;

/// The names and values of filter flags.
pub type FilterFlags = Vec<(&'static str, String)>;

pub struct CauseEntry {
    /// An estimate starts with `~`.
    pub count: String,
    /// `Class: message`, or empty.
    pub error: String,
    /// The expression that the messages match, or empty.
    pub condition: String,
    /// What they have in common if it is no condition, or else how many others match.
    pub pattern: String,
    pub notes: Vec<String>,
    pub period: String,
    /// What became of the messages, or empty if only open ones are selected.
    pub outcome: String,
    /// Whether it is fixed, in two or three words, and the evidence.
    pub state: &'static str,
    pub evidence: String,
    pub tone: Tone,
    /// The filters that list its messages, if there are any.
    pub filters: FilterFlags,
    /// One of the messages with its trace, and then the links for it. Only `why` has them.
    pub example: Vec<String>,
}

impl CauseEntry {
    pub fn list(answer: &WhyAnswer, now: Timestamp) -> Vec<Self> {
        answer
            .causes
            .iter()
            .map(|cause| Self::new(cause, answer.sampled, now))
            .collect()
    }

    fn new(cause: &FailureCause, is_estimate: bool, now: Timestamp) -> Self {
        let error = cause
            .exception
            .as_ref()
            .map(|group| application::error_line(&group.class, group.example.as_ref()))
            .or(cause.rejected.then(|| REJECTED.into()));
        let mut notes = Vec::from_iter(
            cause
                .condition
                .as_ref()
                .and_then(|finding| finding.note.as_deref())
                .map(sanitize),
        );
        let hint = cause
            .outage
            .as_ref()
            .and_then(|outage| outage.hints.first());
        notes.extend(hint.map(|hint| format!("or a bad batch with {}", hint.expression)));

        let has_kind = cause.condition.is_some() || hint.is_some();
        let is_over = cause
            .outcomes
            .as_ref()
            .is_some_and(|outcomes| outcomes.open == 0);
        let RecoveryWords {
            tone,
            state,
            evidence,
        } = match &cause.recovery {
            _ if cause.everyday && !is_over => RecoveryWords {
                tone: Tone::Plain,
                state: "Everyday failures",
                evidence: "no more than usual.".into(),
            },
            Some(found) if !is_over => recovery(found, has_kind, now),
            _ => RecoveryWords {
                tone: Tone::Plain,
                state: "",
                evidence: String::new(),
            },
        };
        let offsets = addresses(&cause.offsets);
        let filters = match &cause.selection {
            Some(selection) => filter_flags(selection),
            None if !is_estimate && (1..=MAX_ADDRESS_BYTES).contains(&offsets.len()) => {
                vec![("message", offsets)]
            }
            None => Vec::new(),
        };
        Self {
            count: count(cause.messages, is_estimate),
            error: clip(&error.unwrap_or_default(), MAX_ERROR_CHARS),
            condition: cause
                .condition
                .as_ref()
                .map(|finding| finding.expression.clone())
                .unwrap_or_default(),
            pattern: pattern(cause),
            notes,
            outcome: cause
                .outcomes
                .as_ref()
                .map(|outcomes| cause_outcomes::describe(outcomes, is_estimate))
                .unwrap_or_default(),
            period: period(cause, now).unwrap_or_default(),
            state,
            evidence,
            tone,
            filters,
            example: Vec::new(),
        }
    }

    /// Names the cause in one line. The error is enough unless another of the `entries` has it too.
    pub fn title(&self, entries: &[Self]) -> String {
        let pattern = if self.condition.is_empty() {
            &self.pattern
        } else {
            &self.condition
        };
        if self.error.is_empty() || (self.error == REJECTED && !pattern.is_empty()) {
            pattern.clone()
        } else if !pattern.is_empty()
            && entries
                .iter()
                .filter(|other| other.error == self.error)
                .count()
                > 1
        {
            format!("{pattern}: {}", self.error)
        } else {
            self.error.clone()
        }
    }
}

pub fn count(messages: u64, is_estimate: bool) -> String {
    format!(
        "{}{}",
        if is_estimate { "~" } else { "" },
        number(messages.cast_signed())
    )
}

/// Says how many messages of the chosen causes are not selected, or nothing.
pub fn left_out(selection: &CauseSelection, answer: &WhyAnswer) -> String {
    if selection.overlapping.is_empty() {
        return String::new();
    }
    let others = Vec::from_iter(
        selection
            .overlapping
            .iter()
            .map(|index| (index + 1).to_string()),
    )
    .join(" or ");
    let count = count(selection.left_out, answer.sampled);
    pluralize(
        selection.left_out,
        &format!("{count} of these also match<es|> cause {others}, and stay<s|> open."),
    )
}

/// Warns if a cause looks fixed, but most of its messages would fail of another.
pub fn mostly_unsendable(answer: &WhyAnswer, index: usize) -> Option<String> {
    if !answer.causes.get(index)?.looks_fixed() {
        return None;
    }
    match CauseSelection::new(answer, &[index].into()) {
        Ok(alone) if alone.left_out > alone.messages => Some(left_out(&alone, answer)),
        Ok(_) => None,
        Err(reason) => Some(reason.into()),
    }
}

/// Covers the filters that a cause can have.
pub fn filter_flags(selection: &Selection) -> FilterFlags {
    let period = selection.dead_lettered.clone().unwrap_or_default();
    let mut flags = Vec::from_iter(
        selection
            .r#where
            .iter()
            .map(|expression| ("where", expression.clone())),
    );
    flags.extend([
        (
            "error-contains",
            selection.error_contains.clone().unwrap_or_default(),
        ),
        (
            "since",
            period
                .from
                .map(|time| exact_time(time.0))
                .unwrap_or_default(),
        ),
        (
            "until",
            period
                .until
                .map(|time| exact_time(time.0))
                .unwrap_or_default(),
        ),
        (
            "cause",
            Vec::from_iter(selection.causes.iter().copied().map(text::cause)).join(","),
        ),
        ("source-topic", selection.source_topics.join(",")),
        (
            "source-partition",
            Vec::from_iter(selection.source_partitions.iter().map(i32::to_string)).join(","),
        ),
        ("message", addresses(&selection.offsets)),
    ]);
    flags.retain(|(_, value)| !value.is_empty());
    flags
}

fn pattern(cause: &FailureCause) -> String {
    match (&cause.condition, &cause.outage, &cause.duplicate_of) {
        (Some(_), ..) if cause.neighbors == 0 => "(no others to compare)".into(),
        (Some(finding), ..) => {
            format!(
                "({} of {})",
                number(finding.others.cast_signed()),
                counted(cause.neighbors, "other")
            )
        }
        (_, Some(Outage { partitions, .. }), _) if partitions.is_empty() => {
            "probably an outage".into()
        }
        (_, Some(Outage { partitions, .. }), _) => {
            let names = Vec::from_iter(
                partitions
                    .iter()
                    .map(|at| format!("{}-{}", at.topic, at.partition)),
            );
            format!("only in partition {}", names.join(", "))
        }
        (.., Some(path)) => format!("probably duplicates: an earlier message has their {path}"),
        _ if cause.is_explained() => String::new(),
        _ => "not explained".into(),
    }
}

fn period(cause: &FailureCause, now: Timestamp) -> Option<String> {
    let [first, last] = [
        valid_time(cause.first.as_ref()?)?,
        valid_time(cause.last.as_ref()?)?,
    ]
    .map(|time| clock(time, now));
    Some(if first == last {
        format!("at {first} UTC")
    } else {
        format!("{first} to {last} UTC")
    })
}

/// Whether a cause looks fixed, and what shows that.
struct RecoveryWords {
    tone: Tone,
    state: &'static str,
    evidence: String,
}

fn recovery(recovery: &Recovery, has_kind: bool, now: Timestamp) -> RecoveryWords {
    let last_failure = valid_time(&recovery.since);
    let since = last_failure.map_or("the last failure".into(), |time| clock(time, now));
    let successes = counted(
        recovery.successes,
        if has_kind { "such message" } else { "message" },
    );
    let mut passed = format!("{successes} since {since} did not fail.");
    if recovery.failures > 0 {
        passed += &format!(
            " {} did, which is about the usual rate.",
            number(recovery.failures.cast_signed())
        );
    }
    match recovery.state {
        RecoveryState::LooksFixed => RecoveryWords {
            tone: Tone::Good,
            state: "Looks fixed",
            evidence: passed,
        },
        RecoveryState::StillFailing => RecoveryWords {
            tone: Tone::Attention,
            state: "Still failing",
            evidence: format!(
                "the last one {}.",
                last_failure.map_or("has no valid time".into(), |time| ago(time, now))
            ),
        },
        RecoveryState::NoSuchMessage => {
            let checked = counted(recovery.checked, "newer message");
            RecoveryWords {
                tone: Tone::Plain,
                state: "No such message since",
                evidence: format!("none among {checked} checked."),
            }
        }
        RecoveryState::Lagging => RecoveryWords {
            tone: Tone::Plain,
            state: "Cannot tell yet",
            evidence: "the group lags in a partition where they failed.".into(),
        },
        RecoveryState::Unknown if recovery.successes > 0 => RecoveryWords {
            tone: Tone::Plain,
            state: "Too few to tell",
            evidence: passed,
        },
        RecoveryState::Unknown => RecoveryWords {
            tone: Tone::Plain,
            state: "No evidence yet",
            evidence: format!("no such message is known to have succeeded since {since}."),
        },
    }
}
