//! Pure functions that build a DLQReplay's status from a snapshot of its run.

use crate::api::DLQReplay;
use crate::api::outcome::{self, Reason};
use crate::api::{self, DLQReplayStatus, PartitionRanges, Progress, StepVerdict, Time, conditions};
use crate::controllers::replay_cache::ReplayCache;
use crate::kafka::offset_set::PartitionSets;
use jiff::Timestamp;
use redrive_core::backlog::parse_offsets;
use redrive_core::engine::accounting::Account;
use redrive_core::engine::canary::Step;
use redrive_core::engine::settle::returns::{OpenIn, Returned};
use redrive_core::engine::{Outstanding, Snapshot, StepCounts};
use redrive_core::scan::select;
use redrive_core::signed;
use std::collections::BTreeMap;
use std::fmt::Display;

/// The size budget of a status as JSON. It keeps the status below 64 KiB however large the replay
/// is.
const MAX_STATUS_BYTES: usize = 60 * 1024;
/// The size budget of each list. Lists get less if the rest of the status is already large.
const MAX_LIST_BYTES: usize = 12 * 1024;
/// The size of a list entry without its ranges.
const PARTITION_OVERHEAD_BYTES: usize = 40;
/// The schema's limit on entries in a list of offsets.
const MAX_PARTITIONS: usize = 1000;

/// Sets `Succeeded` and its derived conditions, and `completionTime` the first time the reason is
/// final.
pub fn set_outcome(
    status: &mut DLQReplayStatus,
    reason: Reason,
    message: &str,
    generation: Option<i64>,
    now: Timestamp,
) {
    let now = whole_second(now);
    status.observed_generation = generation;
    outcome::set(
        &mut status.conditions,
        reason,
        message,
        generation,
        &Time(now),
    );
    if reason.is_final() {
        status.completion_time.get_or_insert(Time(now));
    }
}

/// Names the pause that holds the replay, once the replay has stopped for it.
pub fn set_pause(
    status: &mut DLQReplayStatus,
    replays: &ReplayCache,
    object: &DLQReplay,
    reason: Reason,
) {
    let pause = (reason == Reason::Suspended).then(|| replays.pause_holding(object));
    status.pause = pause.flatten().map(Box::new);
}

/// Sets the `Previewed` condition.
pub fn set_previewed(
    status: &mut DLQReplayStatus,
    previewed: bool,
    reason: impl Display,
    message: &str,
    generation: Option<i64>,
) {
    let now = Time(whole_second(Timestamp::now()));
    conditions::set(
        &mut status.conditions,
        conditions::PREVIEWED,
        previewed.into(),
        reason,
        message,
        generation,
        &now,
    );
}

/// Marks the existing preview, if any, as current for `generation`. `kubectl wait` ignores
/// conditions with a stale `observedGeneration`, so this is needed for spec changes that do not
/// trigger a new preview.
pub fn refresh_previewed(status: &mut DLQReplayStatus, generation: Option<i64>) {
    let Some(summary) = status
        .preview
        .as_ref()
        .map(|preview| preview.summary.clone())
    else {
        return;
    };
    set_previewed(status, true, "Previewed", &summary, generation);
}

/// Marks the current step as stopped, for a replay that no process will continue.
pub fn stop_step(status: &mut DLQReplayStatus) {
    let Some(step) = status.step.as_mut().filter(|step| step.verdict.is_none()) else {
        return;
    };
    step.verdict = Some(StepVerdict::Stopped);
    status.steps.push(step.clone());
    let surplus = status.steps.len().saturating_sub(api::KEPT_STEPS);
    status.steps.drain(..surplus);
}

/// Applies a snapshot of the run to the status.
pub fn with_snapshot(
    mut status: DLQReplayStatus,
    snapshot: &Snapshot,
    generation: Option<i64>,
    now: Timestamp,
) -> DLQReplayStatus {
    let Snapshot {
        reason,
        message,
        account,
        step_counts,
        ..
    } = snapshot;
    set_outcome(&mut status, *reason, message, generation, now);
    refresh_previewed(&mut status, generation);
    // An automatic run writes its first snapshot some seconds after its start.
    let owned_since = status.owner.as_ref().map(|owner| owner.since.clone());
    status
        .start_time
        .get_or_insert(owned_since.unwrap_or(Time(whole_second(now))));
    let previous = status.progress.take().unwrap_or_default();
    status.progress = Some(progress(account, step_counts.as_ref(), &previous));
    if let Some(step_counts) = step_counts {
        status.step = step_counts.step.as_ref().map(step);
        status.pace = step_counts.pace.clone();
        status.settlement = step_counts.report.clone();
        status.steps = steps(std::mem::take(&mut status.steps), step_counts);
    }
    fill_lists(&mut status, account, &Outstanding::default());
    if snapshot.is_unconfirmed {
        // If this is the run's last status, the unset field makes the next leader consult the
        // ledger.
        status.sent_truncated = None;
    }
    status
}

/// Fills the offset lists and `returned`, dividing the remaining size budget among them.
pub fn fill_lists(status: &mut DLQReplayStatus, account: &Account, outstanding: &Outstanding) {
    // The ledger's checkpoint has only the offsets of earlier returns, so their details come from
    // the previous status.
    let mut returns = std::mem::take(&mut status.returned);
    for entry in account
        .listed_returns
        .iter()
        .map(|message| returned(message, account))
    {
        match returns
            .iter_mut()
            .find(|listed| (listed.partition, listed.offset) == (entry.partition, entry.offset))
        {
            Some(listed) => listed.taken_back |= entry.taken_back,
            None => returns.push(entry),
        }
    }
    status.sent.clear();
    status.uncertain.clear();
    status.in_doubt.clear();
    status.unsettled = ranges(&outstanding.unsettled, MAX_LIST_BYTES / 2).0;
    status.expired = ranges(&outstanding.expired, MAX_LIST_BYTES / 4).0;
    // The ledger does not say why a message was skipped, so a new owner adds to the list that it
    // finds.
    let mut rejected = parse_offsets(&status.rejected);
    rejected.add(&account.rejected);
    status.rejected = ranges(&rejected, MAX_LIST_BYTES / 4).0;
    let list_bytes = (MAX_STATUS_BYTES.saturating_sub(json_size(status)) / 4).min(MAX_LIST_BYTES);
    let (sent, is_complete) = ranges(&account.sent, list_bytes);
    status.sent = sent;
    status.sent_truncated = Some(!is_complete);
    status.uncertain = ranges(&account.uncertain, list_bytes).0;
    status.in_doubt = ranges(&account.in_doubt, list_bytes).0;
    let mut bytes_left = list_bytes;
    for entry in returns.into_iter().take(api::KEPT_RETURNED) {
        let size = json_size(&entry);
        if size > bytes_left {
            break;
        }
        bytes_left -= size;
        status.returned.push(entry);
    }
}

fn json_size(value: &impl serde::Serialize) -> usize {
    serde_json::to_vec(value).map_or(0, |json| json.len())
}

/// Kubernetes stores timestamps in whole seconds. With a finer one, a status would not compare
/// equal after a round trip.
pub fn whole_second(time: Timestamp) -> Timestamp {
    Timestamp::from_second(time.as_second()).unwrap_or(time)
}

/// Builds the progress counts. A count that is not available now keeps its `previous` value.
pub fn progress(
    account: &Account,
    step_counts: Option<&StepCounts>,
    previous: &Progress,
) -> Progress {
    let final_count = |name: &str| account.final_counts.get(name).copied();
    let settled = step_counts
        .map(|counts| counts.settled)
        .or_else(|| final_count("settled"));
    let expired = step_counts
        .map(|counts| counts.expired)
        .or_else(|| final_count("expired"));
    let dismissed = signed(account.dismissed.count());
    let unconfirmed = signed(account.unconfirmed_count());
    // A new owner leaves unconfirmed what the ledger does not list as settled, even if an earlier
    // status counted it.
    let max_settled = signed(
        account
            .sent
            .count()
            .saturating_sub(account.unconfirmed.all().count()),
    );
    Progress {
        unconfirmed: (unconfirmed > 0).then_some(unconfirmed),
        other_open: previous.other_open,
        selected: signed(account.selected.count()),
        sent: signed(account.sent.count()),
        uncertain: signed(account.uncertain.count()),
        settled: settled.map_or(previous.settled, signed).min(max_settled),
        unsettled: None,
        expired: expired.map_or(previous.expired, signed),
        returned: signed(account.returned().max(final_count("returned").unwrap_or(0)))
            .max(previous.returned),
        skipped: signed(account.skipped.count()),
        dismissed: (dismissed > 0).then_some(dismissed),
        reopened: Some(signed(account.reopened.count())).filter(|count| *count > 0),
        in_doubt: signed(account.in_doubt.count()),
        remaining: signed(account.remaining().count()),
    }
}

/// Returns the latest steps. For a step that had already ended, the entry in `previous` is the more
/// accurate one and wins.
fn steps(previous: Vec<api::Step>, step_counts: &StepCounts) -> Vec<api::Step> {
    let last = step_counts
        .step
        .as_ref()
        .map_or(i32::MAX, |last| step(last).number);
    let current = step_counts.steps.iter().map(step);
    let previous = previous
        .into_iter()
        .filter(|step| step.number < last && step.verdict.is_some());
    let by_number: BTreeMap<i32, api::Step> = current
        .chain(previous)
        .map(|step| (step.number, step))
        .collect();
    let surplus = by_number.len().saturating_sub(api::KEPT_STEPS);
    by_number.into_values().skip(surplus).collect()
}

fn step(step: &Step) -> api::Step {
    let time = |millis: i64| {
        Timestamp::from_second(millis.div_euclid(1000))
            .ok()
            .map(Time)
    };
    api::Step {
        number: i32::try_from(step.number).unwrap_or(i32::MAX),
        size: signed(step.size),
        sent: signed(step.sent),
        settled: signed(step.settled),
        returned: signed(step.returned),
        started_at: time(step.started_at),
        deadline: step.deadline.and_then(time),
        verdict: step.end,
    }
}

fn returned(returned: &Returned, account: &Account) -> api::Returned {
    let (partition, offset) = returned.replayed;
    api::Returned {
        partition,
        offset,
        dead_letter_partition: returned.at.partition,
        dead_letter_offset: returned.at.offset,
        in_same_queue: Some(returned.open_in == OpenIn::SameQueue),
        topic: (returned.open_in != OpenIn::SameQueue).then(|| returned.at.topic.clone()),
        queue: if let OpenIn::OtherQueue(queue) = &returned.open_in {
            queue.clone()
        } else {
            None
        },
        taken_back: account.unconfirmed.taken_back.contains(partition, offset),
        cause: select::cause(returned.cause),
        message: api::clip(&returned.message, api::MAX_QUOTED_CHARS),
        deliveries: returned.deliveries,
    }
}

/// Formats the offsets within `max_bytes`, and returns whether all of them fit.
fn ranges(sets: &PartitionSets, max_bytes: usize) -> (Vec<PartitionRanges>, bool) {
    let mut bytes_left = max_bytes;
    let mut is_complete = true;
    let mut list = Vec::new();
    for (partition, set) in sets.iter().filter(|(_, set)| !set.is_empty()) {
        let (ranges, set_fits) =
            set.ranges_within(bytes_left.saturating_sub(PARTITION_OVERHEAD_BYTES));
        is_complete &= set_fits && list.len() < MAX_PARTITIONS;
        if ranges.is_empty() || list.len() == MAX_PARTITIONS {
            continue;
        }
        bytes_left = bytes_left.saturating_sub(ranges.len() + PARTITION_OVERHEAD_BYTES);
        list.push(PartitionRanges {
            partition: *partition,
            ranges,
        });
    }
    (list, is_complete)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::Coordinates;
    use crate::ledger::dead_letter;

    fn snapshot(account: Account) -> Snapshot {
        Snapshot {
            note: None,
            reason: Reason::Sending,
            message: "step 1".into(),
            account,
            step_counts: Some(StepCounts::default()),
            is_checked: true,
            outstanding: None,
            is_unconfirmed: false,
        }
    }

    fn status(account: Account) -> DLQReplayStatus {
        with_snapshot(
            DLQReplayStatus::default(),
            &snapshot(account),
            Some(1),
            Timestamp::UNIX_EPOCH,
        )
    }

    #[test]
    fn new_owner_adds_to_the_rejected_messages_up_to_the_limit() {
        let mut status = DLQReplayStatus::default();
        let mut account = Account::default();
        let mut reject = |offsets: Vec<i64>| {
            account.rejected =
                PartitionSets::from_pairs(offsets.into_iter().map(|offset| (0, offset)));
            fill_lists(&mut status, &account, &Outstanding::default());
            status.rejected[0].ranges.clone()
        };
        assert_eq!(
            [reject(vec![1]), reject(vec![]), reject(vec![3])],
            ["1", "1", "1,3"]
        );

        let listed = reject((5..200_000).step_by(2).collect());
        assert!(listed.starts_with("1,3,5,") && listed.len() <= MAX_LIST_BYTES / 4);
    }

    #[test]
    fn unconfirmed_cancel_leaves_sent_truncated_unset() {
        let early = Snapshot {
            reason: Reason::Cancelled,
            is_unconfirmed: true,
            ..snapshot(Account::default())
        };
        assert_eq!(
            with_snapshot(status(Account::default()), &early, None, Timestamp::now())
                .sent_truncated,
            None
        );
    }

    #[test]
    fn short_sent_list_is_complete() {
        let mut account = Account::new(
            PartitionSets::from([(0, (0..40).collect())]),
            PartitionSets::new(),
        );
        account.sent = PartitionSets::from([(0, (0..10).chain([12]).collect())]);
        let status = status(account);
        assert_eq!(
            status.sent,
            [PartitionRanges {
                partition: 0,
                ranges: "0-9,12".into()
            }]
        );
        assert_eq!(status.sent_truncated, Some(false));
        let progress = status.progress.unwrap_or_default();
        assert_eq!(
            (progress.selected, progress.sent, progress.remaining),
            (40, 11, 29)
        );
    }

    #[test]
    fn taken_back_message_no_longer_counts_as_settled() {
        let mut account = Account::default();
        account.sent = PartitionSets::from([(0, (0..3).collect())]);
        account.unconfirmed.skipped = PartitionSets::from([(0, (1..3).collect())]);
        let progress = progress(
            &account,
            None,
            &Progress {
                settled: 2,
                ..Progress::default()
            },
        );
        assert_eq!((progress.settled, progress.unconfirmed), (1, Some(2)));
    }

    #[test]
    fn long_lists_are_truncated() {
        let scattered = || {
            PartitionSets::from_iter(
                (0..50).map(|partition| (partition, (0..20_000).step_by(2).collect())),
            )
        };
        let mut account = Account::new(scattered(), PartitionSets::new());
        (account.sent, account.uncertain, account.in_doubt) =
            (scattered(), scattered(), scattered());
        let status = status(account);
        assert_eq!(status.sent_truncated, Some(true));
        assert_eq!(
            status.progress.as_ref().map(|progress| progress.sent),
            Some(500_000)
        );
        let size = serde_json::to_vec(&status)
            .map(|json| json.len())
            .unwrap_or(usize::MAX);
        assert!(size < 48 * 1024, "{size} bytes");
    }

    fn returned_at(offset: i64, message: &str) -> Returned {
        let at = Coordinates::new("t".repeat(249), 0, offset);
        Returned {
            replayed: (0, offset),
            target: at.clone(),
            at,
            cause: dead_letter::Cause::Other,
            message: message.into(),
            deliveries: Some(5),
            open_in: OpenIn::SameQueue,
        }
    }

    #[test]
    fn returns_of_previous_owner_stay_listed() {
        let account = |offsets: [i64; 2]| {
            let returned = |i| returned_at(i, "");
            let mut account = Account::default();
            account.add_returned(offsets.map(returned).into());
            account
        };
        let status = with_snapshot(
            status(account([1, 2])),
            &snapshot(account([2, 3])),
            None,
            Timestamp::UNIX_EPOCH,
        );
        assert_eq!(
            status
                .returned
                .iter()
                .map(|entry| entry.offset)
                .collect::<Vec<_>>(),
            [1, 2, 3]
        );
    }

    #[test]
    fn status_stays_small_after_many_steps() {
        let message = "\u{e4}\"".repeat(2000);
        let scattered =
            || PartitionSets::from_iter((0..9).map(|p| (p, (0..200_000).step_by(2).collect())));
        let mut account = Account::new(scattered(), PartitionSets::new());
        (account.sent, account.uncertain, account.in_doubt) =
            (scattered(), scattered(), scattered());
        let returned = |i| returned_at(i, &message);
        account.add_returned((0..9_000).map(returned).collect());
        let last_step = Step {
            number: 10_000,
            size: 1_000,
            sent: 1_000,
            left_out: 0,
            settled: 900,
            returned: 100,
            started_at: 1,
            deadline: Some(2),
            end: Some(StepVerdict::PartlySettled),
            group_was_empty: false,
        };
        let steps: Vec<_> = (9_981..=10_000)
            .map(|number| Step {
                number,
                ..last_step.clone()
            })
            .collect();
        let step_counts = StepCounts {
            step: Some(last_step),
            steps,
            ..StepCounts::default()
        };
        let snapshot = Snapshot {
            message: "m".repeat(4096),
            step_counts: Some(step_counts),
            ..snapshot(account)
        };
        let preview = serde_json::json!({
            "token": "pv1-", "takenAt": "2026-01-01T00:00:00Z", "evaluationTime": "2026-01-01T00:00:00Z",
            "summary": "s".repeat(4096), "messages": 9_000, "entries": 9_000,
            "problems": [{"type": "OtherReaders", "blocking": true, "messages": 1, "message": "p".repeat(1024)}],
        });
        let before =
            serde_json::from_value(serde_json::json!({"preview": preview})).expect("a status");
        let status = with_snapshot(before, &snapshot, Some(1), Timestamp::UNIX_EPOCH);
        assert_eq!(status.steps.len(), 20);
        assert!(status.returned.len() > 10, "{}", status.returned.len());
        assert_eq!(
            status.progress.as_ref().map(|progress| progress.returned),
            Some(9_000)
        );
        let size = serde_json::to_vec(&status)
            .map(|json| json.len())
            .unwrap_or(usize::MAX);
        assert!(size < 64 * 1024, "{size} bytes");
    }

    #[test]
    fn running_replay_keeps_previewed_current() {
        let time = "2026-01-01T00:00:00Z";
        let preview = serde_json::json!({
            "token": "pv1-", "takenAt": time, "evaluationTime": time, "summary": "5 messages", "messages": 5, "entries": 5,
        });
        let mut status: DLQReplayStatus =
            serde_json::from_value(serde_json::json!({"preview": preview})).expect("a status");
        set_previewed(
            &mut status,
            false,
            Reason::KafkaUnreachable,
            "retrying",
            Some(2),
        );
        let account = Account::new(PartitionSets::new(), PartitionSets::new());
        let status = with_snapshot(status, &snapshot(account), Some(3), Timestamp::UNIX_EPOCH);
        let previewed =
            conditions::find(&status.conditions, conditions::PREVIEWED).expect("Previewed");
        assert_eq!(
            (previewed.status.as_str(), previewed.message.as_str()),
            ("True", "5 messages")
        );
        assert_eq!(previewed.observed_generation, Some(3));
    }

    #[test]
    fn counts_add_up_to_selected() {
        let sets = |from: i64, until: i64| PartitionSets::from([(0, (from..until).collect())]);
        let mut account = Account::new(sets(0, 40), sets(0, 1));
        (account.sent, account.uncertain, account.in_doubt) =
            (sets(1, 10), sets(10, 12), sets(12, 15));
        account.add_skipped(&sets(15, 19));
        let progress = status(account).progress.unwrap_or_default();
        let Progress {
            selected,
            sent,
            uncertain,
            skipped,
            in_doubt,
            remaining,
            ..
        } = progress;
        assert_eq!(
            (sent, uncertain, skipped, in_doubt, remaining),
            (9, 2, 5, 3, 21)
        );
        assert_eq!(sent + uncertain + skipped + in_doubt + remaining, selected);
    }

    #[test]
    fn final_counts_fall_back_to_ledger() {
        let mut account = Account::new(
            PartitionSets::from([(0, (0..9).collect())]),
            PartitionSets::new(),
        );
        account.sent = account.selected.clone();
        account.final_counts = [("settled", 4), ("expired", 3), ("returned", 2)]
            .map(|(name, n)| (name.to_owned(), n))
            .into();
        let snapshot = Snapshot {
            step_counts: None,
            ..snapshot(account)
        };
        let status = with_snapshot(
            DLQReplayStatus::default(),
            &snapshot,
            Some(1),
            Timestamp::UNIX_EPOCH,
        );
        let progress = status.progress.unwrap_or_default();
        assert_eq!(
            (progress.settled, progress.expired, progress.returned),
            (4, 3, 2)
        );
    }

    #[test]
    fn steps_of_previous_owner_are_kept() {
        let number = |steps: &[api::Step]| steps.iter().map(|step| step.number).collect::<Vec<_>>();
        let ended = |number| Step {
            number,
            size: 10,
            sent: 10,
            left_out: 0,
            settled: 10,
            returned: 0,
            started_at: 0,
            deadline: None,
            end: Some(StepVerdict::Settled),
            group_was_empty: false,
        };
        let previous: Vec<_> = (1..=3).map(|number| step(&ended(number))).collect();
        let step_counts = StepCounts {
            step: Some(ended(3)),
            steps: vec![ended(3)],
            ..StepCounts::default()
        };
        assert_eq!(number(&steps(previous.clone(), &step_counts)), [1, 2, 3]);
        let open = StepCounts {
            step: Some(Step {
                end: None,
                ..ended(4)
            }),
            ..StepCounts::default()
        };
        assert_eq!(number(&steps(previous, &open)), [1, 2, 3]);
        let many: Vec<_> = (1..=25).map(ended).collect();
        let all = StepCounts {
            step: Some(ended(25)),
            steps: many,
            ..StepCounts::default()
        };
        assert_eq!(number(&steps(vec![], &all)), (6..=25).collect::<Vec<_>>());
    }

    #[test]
    fn stop_step_is_idempotent() {
        let open =
            serde_json::json!({"number": 21, "size": 9, "sent": 4, "settled": 1, "returned": 0});
        let open: api::Step = serde_json::from_value(open).expect("a step");
        let ended = |number| api::Step {
            number,
            verdict: Some(StepVerdict::Settled),
            ..open.clone()
        };
        let steps = (1..=20).map(ended).collect();
        let mut status = DLQReplayStatus {
            step: Some(open.clone()),
            steps,
            ..DLQReplayStatus::default()
        };
        for _ in 0..2 {
            stop_step(&mut status);
            let last = status.steps.last().map(|step| (step.number, step.verdict));
            assert_eq!(
                (status.steps.len(), last),
                (20, Some((21, Some(StepVerdict::Stopped))))
            );
        }
    }

    #[test]
    fn completion_time_is_set_once() {
        let mut status = DLQReplayStatus::default();
        let at = |second| Timestamp::from_second(second).unwrap_or_default();
        set_outcome(&mut status, Reason::Settling, "", Some(1), at(1));
        assert_eq!(status.completion_time, None);
        set_outcome(&mut status, Reason::AllSettled, "", Some(1), at(2));
        set_outcome(&mut status, Reason::AllSettled, "", Some(1), at(3));
        assert_eq!(status.completion_time, Some(Time(at(2))));
    }
}
