//! Messages whose replay was cut off. They count as open, yet no list or replay takes them unasked, so they have to be named.

use super::text::counted;
use redrive_api::dlq_query::Uncertain;

pub fn warning(uncertain: &Uncertain) -> String {
    let messages = counted(uncertain.count.cast_signed(), "message");
    let them = if uncertain.count == 1 { "it" } else { "them" };
    format!(
        "A replay was cut off while sending {messages}. Consumers with read_committed did not get {them}; others may have. \
         Lists and replays leave {them} out."
    )
}

/// As `--message` takes them.
pub fn letters(uncertain: &Uncertain) -> String {
    let ranges =
        uncertain.offsets.iter().flat_map(|of| of.ranges.split(',').map(|range| format!("{}@{range}", of.partition)));
    ranges.collect::<Vec<_>>().join(",")
}
