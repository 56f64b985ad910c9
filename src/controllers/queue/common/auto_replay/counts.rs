//! Fills in the counts of `status.autoReplay`. Pure.

use crate::api::{AutoReplay, AutoReplayStatus};
use crate::controllers::queue::common::observe::snapshot::OpenSummary;
use crate::controllers::queue::common::plan::to_time;
use redrive_core::backlog::{Holds, WaitingMessage};
use redrive_core::signed;

/// Returns the holds of the status without the messages that have been closed since.
pub fn open_holds(status: &AutoReplayStatus, policy: &AutoReplay, summary: &OpenSummary) -> Holds {
    let mut holds = Holds::default();
    for hold in &status.holds {
        holds.add(
            &hold.problem,
            summary.attempts.waiting_among(policy, &hold.offsets),
        );
    }
    holds
}

pub fn set(
    status: &mut AutoReplayStatus,
    policy: &AutoReplay,
    summary: &OpenSummary,
    holds: &Holds,
) {
    let split = summary.attempts.split(policy, holds.dead_letters());
    status.waiting = signed(split.waiting);
    status.behind_returned =
        behind_returned(summary.attempts.waiting(policy, holds.dead_letters()));
    status.unconfirmed = signed(split.unconfirmed);
    status.parked = signed(split.parked);
    status.held = signed(holds.dead_letters().count().min(split.parked));
    status.holds = holds.to_status();
    status.outside_selection = signed(summary.pending.saturating_sub(split.pending));
    status.oldest_manual_time = split.oldest_manual.and_then(to_time);
}

/// Counts the messages that wait behind an earlier one of their key that has returned.
fn behind_returned<'a>(waiting: impl Iterator<Item = WaitingMessage<'a>>) -> i64 {
    let (mut count, mut has_first_returned) = (0, false);
    for message in waiting {
        if message.place == 0 {
            has_first_returned = message.failure.attempts > 0;
        } else if has_first_returned {
            count += 1;
        }
    }
    count
}
