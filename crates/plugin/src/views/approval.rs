//! What a second person sees before they approve.

use super::messages::addresses;
use super::text::counted;
use crate::api::{SharedDiff, status};
use crate::args::offset_ranges;
use redrive_api::{DLQReplay, OnUnsendable};

pub const REQUIRED: &str =
    "This queue requires an approval: nothing changes until a second person has given it.";
pub const CANNOT_COMPARE: &str = "This review cannot compare the old and the new value, because \
                                  masks hide some of what changes.";
const MAX_NAMED_RANGES: usize = 5;

/// Returns who asks, why, and which safety checks they override. A fact that does not apply is
/// empty.
pub fn request(replay: &DLQReplay) -> Vec<(&'static str, String)> {
    let spec = &replay.spec;
    let problems = spec
        .allow
        .iter()
        .map(|problem| format!("the problem {problem} does not block"));
    let readers = spec
        .allow_other_readers
        .iter()
        .map(|group| format!("the group {group} may receive them too"));
    let sources = spec
        .trust_sources
        .iter()
        .map(|topic| format!("the topic {topic} is trusted not to be recreated"));
    let switches = [
        (
            spec.allow_inexact_copies,
            "copies may differ from their originals",
        ),
        (
            spec.allow_uncommitted,
            "the group may receive uncommitted messages twice",
        ),
        (
            spec.on_unsendable == OnUnsendable::Skip,
            "messages that cannot be sent are skipped",
        ),
    ];
    let switches = switches
        .into_iter()
        .filter(|(is_set, _)| *is_set)
        .map(|(_, effect)| effect.to_owned());
    vec![
        (
            "Started by",
            status::requested_by(replay).unwrap_or_default().into(),
        ),
        (
            "Edit by",
            status::edited_by(replay).unwrap_or_default().into(),
        ),
        (
            "Reason",
            spec.reason.clone().unwrap_or_else(|| "none given".into()),
        ),
        (
            "Overrides",
            Vec::from_iter(problems.chain(readers).chain(sources).chain(switches)).join("; "),
        ),
    ]
}

/// Formats `3 messages: 0@1-2,1@7`.
pub fn label(diff: &SharedDiff) -> String {
    let mut ranges = offset_ranges(diff.positions.iter().copied());
    let more = if ranges.len() > MAX_NAMED_RANGES {
        " and others"
    } else {
        ""
    };
    ranges.truncate(MAX_NAMED_RANGES);
    format!(
        "{}: {}{more}",
        counted(diff.positions.len(), "message"),
        addresses(&ranges)
    )
}
