//! Says how much a replay to a consumer group knows about its messages.

use redrive_api::SettlementStrength::{self, Confirmed, NoFailureSeen};

pub fn in_preview(strength: SettlementStrength) -> &'static str {
    match strength {
        Confirmed => {
            "The result will be confirmed: this application commits a failed message only after writing its dead letter."
        }
        NoFailureSeen => {
            "The best result will be \"no failure seen\": this application can commit a failed message without a dead letter."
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
