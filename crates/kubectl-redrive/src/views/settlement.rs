//! Says how much a replay to a consumer group knows about its messages.

use redrive_api::SettlementStrength::{self, Confirmed, NoFailureSeen};

pub fn in_preview(strength: SettlementStrength) -> &'static str {
    match strength {
        Confirmed => {
            "Each step waits for a commit. This application writes a dead letter before it commits, so every failure shows."
        }
        NoFailureSeen => {
            "Each step waits for a commit, which can take a minute. This application can commit a failed message without a dead letter, so a failure may not show."
        }
    }
}

pub fn in_result(strength: SettlementStrength) -> &'static str {
    match strength {
        Confirmed => "Confirmed: the group committed the settled messages, and wrote no dead letter for them.",
        NoFailureSeen => {
            "Settled only means that no failure was seen: this application can commit a failed message without a dead letter. \
             Check its log or its output."
        }
    }
}
