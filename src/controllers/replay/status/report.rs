//! What a DLQReplay's status says, from what its run tells. Pure.

use crate::api::outcome::{self, Reason};
use crate::api::{self, DLQReplayStatus, PartitionRanges, Progress, StepVerdict, Time, conditions};
use crate::engine::accounting::Account;
use crate::engine::canary::Step;
use crate::engine::settle::returns::Returned;
use crate::engine::{Figures, Outstanding, Snapshot};
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::offset_set::by_partition::count;
use crate::runtime::signed;
use crate::scan::select;
use jiff::Timestamp;
use std::collections::BTreeMap;
use std::fmt::Display;

/// A status is at most this large, in bytes of JSON: it is to stay below 64 KiB, whatever the replay's size.
const LARGEST: usize = 60 * 1024;
/// Each list of the status is cut at this many bytes, and sooner where the rest of it is large already.
const LONGEST_LIST: usize = 12 * 1024;
/// What a partition takes in a list beside its ranges.
const FRAME: usize = 40;
/// A list of offsets names at most this many partitions.
const PARTITIONS: usize = 1000;

/// Sets the summary and all that follows from it; the end is noted once.
pub fn tell(status: &mut DLQReplayStatus, reason: Reason, message: &str, generation: Option<i64>, now: Timestamp) {
    let now = whole_second(now);
    status.observed_generation = generation;
    outcome::set(&mut status.conditions, reason, message, generation, &Time(now));
    if reason.is_final() {
        status.completion_time.get_or_insert(Time(now));
    }
}

/// Whether there is a preview, and if not why.
pub fn tell_previewed(
    status: &mut DLQReplayStatus,
    previewed: bool,
    reason: impl Display,
    message: &str,
    generation: Option<i64>,
) {
    let now = Time(whole_second(Timestamp::now()));
    conditions::set(&mut status.conditions, conditions::PREVIEWED, previewed.into(), reason, message, generation, &now);
}

/// The preview that is there. Where none is taken any more it goes for every later spec, too: `kubectl wait` asks for that.
pub fn tell_preview(status: &mut DLQReplayStatus, generation: Option<i64>) {
    let Some(summary) = status.preview.as_ref().map(|preview| preview.summary.clone()) else { return };
    tell_previewed(status, true, "Previewed", &summary, generation);
}

/// Ends the step in hand of a replay that nobody goes on with.
pub fn stop_step(status: &mut DLQReplayStatus) {
    let Some(step) = status.step.as_mut().filter(|step| step.verdict.is_none()) else { return };
    step.verdict = Some(StepVerdict::Stopped);
    status.steps.push(step.clone());
    let surplus = status.steps.len().saturating_sub(api::KEPT_STEPS);
    status.steps.drain(..surplus);
}

/// The status with what the run tells.
pub fn with_snapshot(
    mut status: DLQReplayStatus,
    snapshot: &Snapshot,
    generation: Option<i64>,
    now: Timestamp,
) -> DLQReplayStatus {
    let Snapshot { reason, message, account, figures, .. } = snapshot;
    tell(&mut status, *reason, message, generation, now);
    tell_preview(&mut status, generation);
    status.start_time.get_or_insert(Time(whole_second(now)));
    let known = status.progress.take().unwrap_or_default();
    status.progress = Some(progress(account, figures.as_ref(), &known));
    if let Some(figures) = figures {
        status.step = figures.step.as_ref().map(step);
        status.steps = steps(std::mem::take(&mut status.steps), figures);
    }
    list(&mut status, account, &Outstanding::default());
    if snapshot.is_unconfirmed {
        // So whoever leads asks the ledger, should this be the run's last word.
        status.sent_truncated = None;
    }
    status
}

/// The lists share what is left beside everything else.
pub fn list(status: &mut DLQReplayStatus, account: &Account, outstanding: &Outstanding) {
    status.returned.clear();
    [&mut status.sent, &mut status.uncertain, &mut status.in_doubt].into_iter().for_each(Vec::clear);
    status.unsettled = ranges(&outstanding.unsettled, LONGEST_LIST / 2).0;
    status.expired = ranges(&outstanding.expired, LONGEST_LIST / 4).0;
    let each = (LARGEST.saturating_sub(size(status)) / 4).min(LONGEST_LIST);
    let (sent, whole) = ranges(&account.sent, each);
    status.sent = sent;
    status.sent_truncated = Some(!whole);
    status.uncertain = ranges(&account.uncertain, each).0;
    status.in_doubt = ranges(&account.in_doubt, each).0;
    let mut left = each;
    let fits = |one: &api::Returned| {
        let size = size(one);
        let fits = size <= left;
        left = left.saturating_sub(size);
        fits
    };
    status.returned = account.told.iter().take(api::KEPT_RETURNED).map(returned).take_while(fits).collect();
}

/// Bytes of JSON.
fn size(of: &impl serde::Serialize) -> usize {
    serde_json::to_vec(of).map_or(0, |json| json.len())
}

/// Times are whole seconds on the wire: others would make a status that was read back differ from itself.
pub fn whole_second(time: Timestamp) -> Timestamp {
    Timestamp::from_second(time.as_second()).unwrap_or(time)
}

/// What is not known now stays as it was told last.
pub fn progress(account: &Account, figures: Option<&Figures>, known: &Progress) -> Progress {
    let at_end = |name: &str| account.at_end.get(name).copied();
    let figure = |of: fn(&Figures) -> u64, name| figures.map(of).or_else(|| at_end(name)).map(signed);
    Progress {
        selected: signed(count(&account.selected)),
        sent: signed(count(&account.sent)),
        uncertain: signed(count(&account.uncertain)),
        settled: figure(|figures| figures.settled, "settled").unwrap_or(known.settled),
        unsettled: None,
        expired: figure(|figures| figures.expired, "expired").unwrap_or(known.expired),
        returned: signed(account.returned().max(at_end("returned").unwrap_or(0))).max(known.returned),
        skipped: signed(count(&account.skipped)),
        dismissed: Some(signed(count(&account.dismissed))).filter(|count| *count > 0),
        in_doubt: signed(count(&account.in_doubt)),
        remaining: signed(count(&account.remaining())),
    }
}

/// The last steps. Of those that had ended before, what was told then is known best.
fn steps(known: Vec<api::Step>, figures: &Figures) -> Vec<api::Step> {
    let last = figures.step.as_ref().map_or(i32::MAX, |last| step(last).number);
    let own = figures.steps.iter().map(step);
    let known = known.into_iter().filter(|step| step.number < last && step.verdict.is_some());
    let by_number: BTreeMap<i32, api::Step> = own.chain(known).map(|step| (step.number, step)).collect();
    let surplus = by_number.len().saturating_sub(api::KEPT_STEPS);
    by_number.into_values().skip(surplus).collect()
}

fn step(step: &Step) -> api::Step {
    let time = |millis: i64| Timestamp::from_second(millis.div_euclid(1000)).ok().map(Time);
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

fn returned(one: &Returned) -> api::Returned {
    api::Returned {
        partition: one.letter.0,
        offset: one.letter.1,
        dead_letter_partition: one.now.partition,
        dead_letter_offset: one.now.offset,
        in_same_queue: Some(one.is_in_same_queue),
        cause: select::cause(one.now.cause),
        message: api::clip(&one.now.message, api::CLIPPED_MESSAGE),
        deliveries: one.now.deliveries,
    }
}

/// The offsets as text, and whether all of them are in it.
fn ranges(sets: &PartitionSets, most: usize) -> (Vec<PartitionRanges>, bool) {
    let (mut left, mut whole, mut list) = (most, true, Vec::new());
    for (partition, set) in sets.iter().filter(|(_, set)| !set.is_empty()) {
        let (ranges, complete) = set.ranges_within(left.saturating_sub(FRAME));
        whole &= complete && list.len() < PARTITIONS;
        if ranges.is_empty() || list.len() == PARTITIONS {
            continue;
        }
        left = left.saturating_sub(ranges.len() + FRAME);
        list.push(PartitionRanges { partition: *partition, ranges });
    }
    (list, whole)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::Coordinates;
    use crate::ledger::dead_letter;
    use crate::ledger::dead_letter::DeadLetter;

    fn snapshot(account: Account) -> Snapshot {
        Snapshot {
            reason: Reason::Sending,
            message: "step 1".into(),
            account,
            figures: Some(Figures::default()),
            is_checked: true,
            outstanding: None,
            is_unconfirmed: false,
        }
    }

    fn status(account: Account) -> DLQReplayStatus {
        with_snapshot(DLQReplayStatus::default(), &snapshot(account), Some(1), Timestamp::UNIX_EPOCH)
    }

    #[test]
    fn a_cancel_that_the_ledger_lacks_does_not_claim_to_list_all_that_was_sent() {
        let early = Snapshot { reason: Reason::Cancelled, is_unconfirmed: true, ..snapshot(Account::default()) };
        assert_eq!(with_snapshot(status(Account::default()), &early, None, Timestamp::now()).sent_truncated, None);
    }

    #[test]
    fn the_sent_list_is_whole_while_it_is_short() {
        let mut account = Account::new(PartitionSets::from([(0, (0..40).collect())]), PartitionSets::new());
        account.sent = PartitionSets::from([(0, (0..10).chain([12]).collect())]);
        let status = status(account);
        assert_eq!(status.sent, [PartitionRanges { partition: 0, ranges: "0-9,12".into() }]);
        assert_eq!(status.sent_truncated, Some(false));
        let progress = status.progress.unwrap_or_default();
        assert_eq!((progress.selected, progress.sent, progress.remaining), (40, 11, 29));
    }

    #[test]
    fn a_long_list_is_cut_and_says_so_and_the_status_stays_small() {
        let scattered =
            || PartitionSets::from_iter((0..50).map(|partition| (partition, (0..20_000).step_by(2).collect())));
        let mut account = Account::new(scattered(), PartitionSets::new());
        (account.sent, account.uncertain, account.in_doubt) = (scattered(), scattered(), scattered());
        let status = status(account);
        assert_eq!(status.sent_truncated, Some(true));
        assert_eq!(status.progress.as_ref().map(|progress| progress.sent), Some(500_000));
        let size = serde_json::to_vec(&status).map(|json| json.len()).unwrap_or(usize::MAX);
        assert!(size < 48 * 1024, "{size} bytes");
    }

    fn letter(offset: i64, message: &str) -> DeadLetter {
        DeadLetter {
            partition: 0,
            offset,
            timestamp: 0,
            group: "orders".into(),
            source: Coordinates::new("t".repeat(249), 0, offset),
            cause: dead_letter::Cause::Other,
            message: message.to_owned().into(),
            deliveries: Some(5),
            has_copy: false,
        }
    }

    #[test]
    fn after_ten_thousand_steps_with_failures_the_status_is_small() {
        let message = "\u{e4}\"".repeat(2000);
        let scattered = || PartitionSets::from_iter((0..9).map(|p| (p, (0..200_000).step_by(2).collect())));
        let mut account = Account::new(scattered(), PartitionSets::new());
        (account.sent, account.uncertain, account.in_doubt) = (scattered(), scattered(), scattered());
        let returned = |i| Returned { letter: (0, i), now: letter(i, &message), is_in_same_queue: true };
        account.add_returned((0..9_000).map(returned).collect());
        let one = Step {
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
        let steps: Vec<_> = (9_981..=10_000).map(|number| Step { number, ..one.clone() }).collect();
        let figures = Figures { step: Some(one), steps, ..Figures::default() };
        let snapshot = Snapshot { message: "m".repeat(4096), figures: Some(figures), ..snapshot(account) };
        let preview = serde_json::json!({
            "token": "pv1-", "takenAt": "2026-01-01T00:00:00Z", "evaluationTime": "2026-01-01T00:00:00Z",
            "summary": "s".repeat(4096), "messages": 9_000, "entries": 9_000,
            "problems": [{"type": "OtherReaders", "blocking": true, "messages": 1, "message": "p".repeat(1024)}],
        });
        let before = serde_json::from_value(serde_json::json!({"preview": preview})).expect("a status");
        let status = with_snapshot(before, &snapshot, Some(1), Timestamp::UNIX_EPOCH);
        assert_eq!(status.steps.len(), 20);
        assert!(status.returned.len() > 10, "{}", status.returned.len());
        assert_eq!(status.progress.as_ref().map(|progress| progress.returned), Some(9_000));
        let size = serde_json::to_vec(&status).map(|json| json.len()).unwrap_or(usize::MAX);
        assert!(size < 64 * 1024, "{size} bytes");
    }

    #[test]
    fn what_was_shown_goes_for_the_spec_of_a_replay_that_runs() {
        let time = "2026-01-01T00:00:00Z";
        let preview = serde_json::json!({
            "token": "pv1-", "takenAt": time, "evaluationTime": time, "summary": "5 messages", "messages": 5, "entries": 5,
        });
        let mut status: DLQReplayStatus =
            serde_json::from_value(serde_json::json!({"preview": preview})).expect("a status");
        tell_previewed(&mut status, false, Reason::KafkaUnreachable, "it is tried again", Some(2));
        let account = Account::new(PartitionSets::new(), PartitionSets::new());
        let status = with_snapshot(status, &snapshot(account), Some(3), Timestamp::UNIX_EPOCH);
        let told = conditions::find(&status.conditions, conditions::PREVIEWED).expect("Previewed");
        assert_eq!((told.status.as_str(), told.message.as_str()), ("True", "5 messages"));
        assert_eq!(told.observed_generation, Some(3));
    }

    #[test]
    fn figures_add_up_to_what_was_selected() {
        let sets = |from: i64, until: i64| PartitionSets::from([(0, (from..until).collect())]);
        let mut account = Account::new(sets(0, 40), sets(0, 1));
        (account.sent, account.uncertain, account.in_doubt) = (sets(1, 10), sets(10, 12), sets(12, 15));
        account.add_skipped(&sets(15, 19));
        let progress = status(account).progress.unwrap_or_default();
        let Progress { selected, sent, uncertain, skipped, in_doubt, remaining, .. } = progress;
        assert_eq!((sent, uncertain, skipped, in_doubt, remaining), (9, 2, 5, 3, 21));
        assert_eq!(sent + uncertain + skipped + in_doubt + remaining, selected);
    }

    #[test]
    fn an_end_that_only_the_ledger_has_is_told_with_its_figures() {
        let mut account = Account::new(PartitionSets::from([(0, (0..9).collect())]), PartitionSets::new());
        account.at_end = [("settled", 4), ("expired", 3), ("returned", 2)].map(|(name, n)| (name.to_owned(), n)).into();
        let snapshot = Snapshot { figures: None, ..snapshot(account) };
        let status = with_snapshot(DLQReplayStatus::default(), &snapshot, Some(1), Timestamp::UNIX_EPOCH);
        let progress = status.progress.unwrap_or_default();
        assert_eq!((progress.settled, progress.expired, progress.returned), (4, 3, 2));
    }

    #[test]
    fn steps_of_an_earlier_owner_stay_told() {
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
        let known: Vec<_> = (1..=3).map(|number| step(&ended(number))).collect();
        let figures = Figures { step: Some(ended(3)), steps: vec![ended(3)], ..Figures::default() };
        assert_eq!(number(&steps(known.clone(), &figures)), [1, 2, 3]);
        let open = Figures { step: Some(Step { end: None, ..ended(4) }), ..Figures::default() };
        assert_eq!(number(&steps(known, &open)), [1, 2, 3]);
        let many: Vec<_> = (1..=25).map(ended).collect();
        let all = Figures { step: Some(ended(25)), steps: many, ..Figures::default() };
        assert_eq!(number(&steps(vec![], &all)), (6..=25).collect::<Vec<_>>());
    }

    #[test]
    fn the_step_in_hand_of_a_lost_replay_is_ended_once() {
        let open = serde_json::json!({"number": 21, "size": 9, "sent": 4, "settled": 1, "returned": 0});
        let open: api::Step = serde_json::from_value(open).expect("a step");
        let ended = |number| api::Step { number, verdict: Some(StepVerdict::Settled), ..open.clone() };
        let steps = (1..=20).map(ended).collect();
        let mut status = DLQReplayStatus { step: Some(open.clone()), steps, ..DLQReplayStatus::default() };
        for _ in 0..2 {
            stop_step(&mut status);
            let last = status.steps.last().map(|step| (step.number, step.verdict));
            assert_eq!((status.steps.len(), last), (20, Some((21, Some(StepVerdict::Stopped)))));
        }
    }

    #[test]
    fn the_end_is_noted_once() {
        let mut status = DLQReplayStatus::default();
        let at = |second| Timestamp::from_second(second).unwrap_or_default();
        tell(&mut status, Reason::Settling, "", Some(1), at(1));
        assert_eq!(status.completion_time, None);
        tell(&mut status, Reason::AllSettled, "", Some(1), at(2));
        tell(&mut status, Reason::AllSettled, "", Some(1), at(3));
        assert_eq!(status.completion_time, Some(Time(at(2))));
    }
}
