//! Reports uncertain messages, whose replay was interrupted mid-send. They count as open, but lists and replays skip
//! them by default, so the user has to be told about them.

use super::text::plural;
use redrive_api::dlq_query::Uncertain;

pub fn warning(uncertain: &Uncertain) -> String {
    let messages = plural(uncertain.count.cast_signed(), "message");
    let them = if uncertain.count == 1 { "it" } else { "them" };
    format!(
        "A replay was interrupted while sending {messages}. Consumers with read_committed did not receive {them}; others may have. \
         Lists and replays skip {them}."
    )
}

/// Formats the offsets as a value for `--message`.
pub fn ranges(uncertain: &Uncertain) -> String {
    let ranges = uncertain
        .offsets
        .iter()
        .flat_map(|entry| entry.ranges.split(',').map(|range| format!("{}@{range}", entry.partition)));
    ranges.collect::<Vec<_>>().join(",")
}
