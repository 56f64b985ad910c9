//! The watch after the end, as the status has it: for the user, and for the next operator process to go on from. Pure.

use super::report;
use crate::api::outcome::{self, Reason};
use crate::api::{DLQReplay, DLQReplayStatus, PartitionRanges, Watch, clip, conditions};
use crate::engine::settle::post_run::{Checkpoint, Finding};
use crate::engine::{Outstanding, Snapshot};
use crate::kafka::offset_set::by_partition::count;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::runtime::{Millis, signed};

const LONGEST_DOUBT: usize = 1024;

pub fn is_active(object: &DLQReplay) -> bool {
    object.status.as_ref().and_then(|status| status.watch.as_ref()).is_some_and(|watch| watch.active)
}

/// At the end of a run, once the status has its figures.
pub fn begin(status: &mut DLQReplayStatus, end: &Snapshot) {
    status.watch = None;
    if !end.is_checked {
        return;
    }
    let Some(outstanding) = &end.outstanding else { return begin_unseen(status, end.reason, &end.message) };
    let is_open = count(&outstanding.unsettled) + count(&end.account.uncertain) > 0;
    if is_open || outstanding.group_was_empty {
        status.watch = Some(new(is_open, end.reason, &end.message));
    }
    note(status, outstanding);
    report::list(status, &end.account, outstanding);
}

/// The same where nobody has seen which messages are open.
pub fn begin_unseen(status: &mut DLQReplayStatus, reason: Reason, message: &str) {
    let progress = status.progress.as_ref();
    if progress.is_some_and(|of| of.sent + of.uncertain > of.settled + of.returned) {
        status.watch = Some(new(true, reason, message));
    }
}

fn new(is_open: bool, reason: Reason, message: &str) -> Watch {
    // Only the ledger has where the messages went.
    let active = is_open && reason != Reason::LedgerLost;
    Watch { active, stopped_because: clip(message, conditions::LONGEST_MESSAGE), ..Watch::default() }
}

pub fn follow(status: &mut DLQReplayStatus, finding: &Finding<'_>) {
    let mut progress = report::progress(finding.account, None, &status.progress.take().unwrap_or_default());
    (progress.settled, progress.expired) = (signed(finding.settled), signed(count(&finding.outstanding.expired)));
    status.progress = Some(progress);
    status.watch.get_or_insert_default().active = finding.can_change;
    note(status, &finding.outstanding);
    report::list(status, finding.account, &finding.outstanding);
}

fn note(status: &mut DLQReplayStatus, outstanding: &Outstanding) {
    status.progress.get_or_insert_default().unsettled = Some(signed(count(&outstanding.unsettled)));
    if let Some(watch) = &mut status.watch {
        watch.doubt = outstanding.doubt.as_ref().map(|doubt| clip(doubt, LONGEST_DOUBT));
        watch.group_was_empty = outstanding.group_was_empty;
    }
}

/// The reason as it stands, and why the replay stopped.
pub fn stopped(status: &DLQReplayStatus) -> (Reason, String) {
    let because = status.watch.as_ref().map(|watch| watch.stopped_because.clone());
    (outcome::reason_of(&status.conditions).unwrap_or(Reason::Failed), because.unwrap_or_default())
}

/// No later look can find out more.
pub fn give_up(status: &mut DLQReplayStatus, why: &str) -> (Reason, String) {
    let watch = status.watch.get_or_insert_default();
    (watch.active, watch.doubt) = (false, Some(clip(why, LONGEST_DOUBT)));
    stopped(status)
}

pub fn held_up(status: &DLQReplayStatus, why: &str) -> (Reason, String) {
    let (reason, because) = stopped(status);
    (reason, format!("{because}. The figures may be out of date: {why}"))
}

pub fn ended(status: &DLQReplayStatus) -> Millis {
    status.completion_time.as_ref().map_or(0, |time| time.0.as_millisecond())
}

pub fn checkpoint(status: &DLQReplayStatus) -> Checkpoint {
    let (progress, watch) = (status.progress.clone().unwrap_or_default(), status.watch.clone().unwrap_or_default());
    let (unsettled, expired) = (sets(&status.unsettled), sets(&status.expired));
    let listed = (Some(signed(count(&unsettled))), signed(count(&expired)));
    Checkpoint {
        is_whole: listed == (progress.unsettled, progress.expired),
        outstanding: Outstanding { unsettled, expired, doubt: watch.doubt, group_was_empty: watch.group_was_empty },
        settled: progress.settled.unsigned_abs(),
        ended: ended(status),
    }
}

/// What can't be read is left out, so that the list counts as cut.
fn sets(list: &[PartitionRanges]) -> PartitionSets {
    list.iter().filter_map(|one| Some((one.partition, OffsetSet::parse(&one.ranges).ok()?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Progress;

    #[test]
    fn what_a_cut_or_missing_list_leaves_out_is_not_taken_for_settled() {
        let is_whole = |unsettled| {
            let progress = Some(Progress { unsettled, ..Progress::default() });
            let unsettled = vec![PartitionRanges { partition: 0, ranges: "0-9".into() }];
            checkpoint(&DLQReplayStatus { progress, unsettled, ..DLQReplayStatus::default() }).is_whole
        };
        assert_eq!([Some(10), Some(11), None].map(is_whole), [true, false, false]);
    }
}
