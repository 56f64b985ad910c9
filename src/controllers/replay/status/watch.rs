//! Pure functions for `status.watch`, which tracks sent messages after a replay has finished. It
//! informs the user, and it is the checkpoint from which the next operator process resumes
//! watching.

use super::report;
use crate::api::QueueKind;
use crate::api::outcome::{self, Reason};
use crate::api::{DLQReplay, DLQReplayStatus, Watch, clip, conditions};
use redrive_core::backlog::parse_offsets;
use redrive_core::engine::settle::post_run::Gap;
use redrive_core::engine::settle::post_run::{Checkpoint, PollResult};
use redrive_core::engine::{Outstanding, Snapshot};
use redrive_core::signed;
use redrive_core::time::Millis;

const MAX_DOUBT_CHARS: usize = 1024;
const LATE_RETURN_PERIOD: Millis = 15 * 60_000;

pub fn is_active(object: &DLQReplay) -> bool {
    object
        .status
        .as_ref()
        .and_then(|status| status.watch.as_ref())
        .is_some_and(|watch| watch.active)
}

/// Whether the replay has just ended with settled messages that its application may still fail on.
/// An automatic run's messages are retried whenever they return, and no user acts on its result.
pub fn awaits_late_returns(object: &DLQReplay, now: Millis) -> bool {
    let Some(status) = &object.status else {
        return false;
    };
    let (Some(progress), Some(report)) = (&status.progress, &status.settlement) else {
        return false;
    };
    object.spec.dlq_ref.kind == QueueKind::ConsumerGroupDLQ
        && object.auto_replay_run().is_none()
        && !report.sees_all_failures()
        && progress.settled > 0
        && progress.unsettled == Some(0)
        && now - completion_millis(status) < LATE_RETURN_PERIOD
}

/// Starts the watch at the end of a run. The status must already have its final counts.
pub fn begin(status: &mut DLQReplayStatus, last_snapshot: &Snapshot) {
    status.watch = None;
    if !last_snapshot.is_checked {
        return;
    }
    let Some(outstanding) = &last_snapshot.outstanding else {
        return begin_from_counts(status, last_snapshot.reason, &last_snapshot.message);
    };
    let has_pending = outstanding.unsettled.count() + last_snapshot.account.uncertain.count() > 0;
    let explains_unconfirmed =
        outstanding.doubt.is_some() && !last_snapshot.account.unconfirmed.is_empty();
    if has_pending || explains_unconfirmed || outstanding.group_was_empty {
        status.watch = Some(new_watch(
            has_pending,
            last_snapshot.reason,
            &last_snapshot.message,
        ));
    }
    set_outstanding(status, outstanding);
    report::fill_lists(status, &last_snapshot.account, outstanding);
}

/// Starts the watch from the counts alone, when it is unknown which messages are still pending.
pub fn begin_from_counts(status: &mut DLQReplayStatus, reason: Reason, message: &str) {
    let Some(progress) = &status.progress else {
        return;
    };
    // An uncertain message is unconfirmed from the start, but it can still return.
    let unconfirmed = (progress.unconfirmed.unwrap_or(0) - progress.uncertain).max(0);
    if progress.sent + progress.uncertain > progress.settled + progress.returned + unconfirmed {
        status.watch = Some(new_watch(true, reason, message));
    }
}

fn new_watch(has_pending: bool, reason: Reason, message: &str) -> Watch {
    // Watching needs the target offsets of the sent messages, which only the ledger has.
    let active = has_pending && reason != Reason::LedgerLost;
    Watch {
        active,
        stopped_because: clip(message, conditions::MAX_MESSAGE_CHARS),
        ..Watch::default()
    }
}

/// Applies the result of a poll to the status.
pub fn apply_poll(status: &mut DLQReplayStatus, poll_result: &PollResult<'_>) {
    status.watch.get_or_insert_default().active = poll_result.can_change;
    apply_counts(status, poll_result);
}

pub fn apply_counts(status: &mut DLQReplayStatus, poll_result: &PollResult<'_>) {
    let mut progress = report::progress(
        poll_result.account,
        None,
        &status.progress.take().unwrap_or_default(),
    );
    progress.settled = signed(poll_result.settled);
    status.progress = Some(progress);
    status.settlement = poll_result.report.clone();

    set_outstanding(status, &poll_result.outstanding);
    report::fill_lists(status, poll_result.account, &poll_result.outstanding);
}

fn set_outstanding(status: &mut DLQReplayStatus, outstanding: &Outstanding) {
    let progress = status.progress.get_or_insert_default();
    progress.unsettled = Some(signed(outstanding.unsettled.count()));
    progress.expired = signed(outstanding.expired.count());
    if let Some(watch) = &mut status.watch {
        watch.doubt = outstanding
            .doubt
            .as_ref()
            .map(|doubt| clip(doubt, MAX_DOUBT_CHARS));
        watch.group_was_empty = outstanding.group_was_empty;
        watch.idle_group_epoch = outstanding.idle_epoch;
    }
}

/// Returns the current reason and the message with which the replay stopped.
pub fn stop_outcome(status: &DLQReplayStatus) -> (Reason, String) {
    let stop_message = status
        .watch
        .as_ref()
        .map(|watch| watch.stopped_because.clone());
    (
        outcome::reason_of(&status.conditions).unwrap_or(Reason::Failed),
        stop_message.unwrap_or_default(),
    )
}

/// Ends the watch after an error that leaves no ledger entry to continue from.
pub fn abandon(status: &mut DLQReplayStatus, cause: &str) -> (Reason, String) {
    let watch = status.watch.get_or_insert_default();
    watch.active = false;
    watch.doubt = Some(clip(cause, MAX_DOUBT_CHARS));
    stop_outcome(status)
}

/// Returns the reason and message to report after a transient error.
pub fn stale_outcome(status: &DLQReplayStatus, cause: &str) -> (Reason, String) {
    let (reason, stop_message) = stop_outcome(status);
    (
        reason,
        format!("{stop_message}. The counts may be out of date: {cause}"),
    )
}

pub fn completion_millis(status: &DLQReplayStatus) -> Millis {
    status
        .completion_time
        .as_ref()
        .map_or(0, |time| time.0.as_millisecond())
}

pub fn checkpoint(status: &DLQReplayStatus) -> Checkpoint {
    let progress = status.progress.clone().unwrap_or_default();
    let watch = status.watch.clone().unwrap_or_default();
    let unsettled = parse_offsets(&status.unsettled);
    let expired = parse_offsets(&status.expired);
    Checkpoint {
        is_complete: progress.unsettled == Some(signed(unsettled.count()))
            && progress.expired == signed(expired.count()),
        outstanding: Outstanding {
            unsettled,
            expired,
            doubt: watch.doubt,
            group_was_empty: watch.group_was_empty,
            idle_epoch: watch.idle_group_epoch,
        },
        settled: progress.settled.unsigned_abs(),
        unsettled_step: status
            .step
            .as_ref()
            .filter(|step| step.settled == 0)
            .map_or(0, |step| step.sent.unsigned_abs()),
        ended_at: completion_millis(status),
        gap: Gap::None,
        report: status.settlement.clone(),
    }
}

/// Drops entries that do not parse, which makes the list count as truncated.
#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{PartitionRanges, Progress};

    #[test]
    fn truncated_list_gives_incomplete_checkpoint() {
        let is_complete = |unsettled| {
            let progress = Some(Progress {
                unsettled,
                ..Progress::default()
            });
            let unsettled = vec![PartitionRanges {
                partition: 0,
                ranges: "0-9".into(),
            }];
            checkpoint(&DLQReplayStatus {
                progress,
                unsettled,
                ..DLQReplayStatus::default()
            })
            .is_complete
        };
        assert_eq!(
            [Some(10), Some(11), None].map(is_complete),
            [true, false, false]
        );
    }
}
