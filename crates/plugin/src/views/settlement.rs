//! Says how much a replay to a consumer group knows about its messages.

use super::Words;
use crate::api::status;
use crate::failure::sentence;
use redrive_api::DLQReplay;
use redrive_api::SettlementStrength::{self, Confirmed, NoFailureSeen};

pub const UNPROVEN: &str = "with no failure seen";

pub fn is_unproven(replay: &DLQReplay) -> bool {
    status::settlement(replay) == Some(NoFailureSeen)
}

/// Names the messages that have settled. They are "processed" only if a failure would have been
/// seen.
pub fn state(replay: &DLQReplay, words: Words) -> &'static str {
    if is_unproven(replay) {
        UNPROVEN
    } else {
        words.processed()
    }
}

pub fn in_preview(strength: SettlementStrength) -> &'static str {
    match strength {
        Confirmed => "",
        NoFailureSeen => {
            "The group's offsets cannot prove success here, so check the application afterward."
        }
    }
}

/// Returns `None` if nothing has settled, or if that proves that it was processed.
pub fn in_result(replay: &DLQReplay) -> Option<String> {
    // A stored status that names no blind spot had this one.
    let cause = status::settlement_report(replay).and_then(|report| report.blind_spot.as_deref());
    let cause =
        cause.unwrap_or("the application can move past a failed message without a dead letter");
    (is_unproven(replay) && status::progress(replay).settled > 0)
        .then(|| format!("Check that the work was done: {cause}."))
}

pub fn no_failure_seen(replay: &DLQReplay) -> String {
    format!(
        "{}.",
        sentence(
            &status::settlement_report(replay)
                .cloned()
                .unwrap_or_default()
                .no_failure_seen()
        )
    )
}
