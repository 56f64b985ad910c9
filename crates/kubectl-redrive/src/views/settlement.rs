//! Says how much a replay to a consumer group knows about its messages.

use super::text::sentence;
use crate::api::status;
use redrive_api::DLQReplay;
use redrive_api::SettlementStrength::{self, Confirmed, NoFailureSeen};

pub fn in_preview(strength: SettlementStrength) -> &'static str {
    match strength {
        Confirmed => {
            "Each step waits for a commit. This application writes a dead letter before it commits, so every failure shows."
        }
        NoFailureSeen => {
            "Each step waits for a commit, which can take a minute. Redrive cannot count on seeing a dead letter for every failed message, so a failure may not show."
        }
    }
}

/// Returns `None` if nothing has settled, or a share group's acknowledgments need no explanation.
pub fn in_result(replay: &DLQReplay) -> Option<String> {
    let strength = status::settlement(replay).filter(|_| status::progress(replay).settled > 0)?;
    Some(match strength {
        Confirmed => "Confirmed: the group committed the settled messages, and wrote no dead letter for them.".into(),
        NoFailureSeen => {
            // Older operators know only this cause.
            let cause = status::settlement_report(replay).and_then(|report| report.blind_spot.as_deref());
            let cause = cause.unwrap_or("the application can commit a failed message without a dead letter");
            format!("Settled only means that no failure was seen: {cause}. Check the application's log or its output.")
        }
    })
}

pub fn no_failure_seen(replay: &DLQReplay) -> String {
    format!("{}.", sentence(&status::settlement_report(replay).cloned().unwrap_or_default().no_failure_seen()))
}
