//! Decides when the next automatic replay starts, and which messages it takes. Pure.

use crate::api::AutoReplay;
use redrive_core::backlog::AttemptGroup;
use redrive_core::time::Millis;

/// The pause after any run, in which its last ledger entries reach the open count.
const MIN_PAUSE: Millis = 3000;

/// What the next run depends on, besides the policy and the time.
#[derive(Clone, Copy, Debug)]
pub struct History<'a> {
    /// Fewest attempts first.
    pub groups: &'a [AttemptGroup],
    /// When the group's newest dead letter was written.
    pub newest_failure: Option<Millis>,
    pub last_run_end: Option<Millis>,
    pub stopped_runs: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextRun {
    /// A whole second, which may have passed.
    pub at: Millis,
    /// The run takes the messages that have returned this many times.
    pub attempts: u32,
    pub wait: Wait,
}

/// What keeps a run from starting sooner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    Delay,
    NewFailures,
    Backoff,
}

/// Returns `None` if every message is parked.
pub fn next_run(policy: &AutoReplay, history: History<'_>, now: Millis) -> Option<NextRun> {
    let waiting = history.groups.iter().filter(|group| group.attempts < policy.max_attempts);
    let runs: Vec<_> = waiting.map(|group| run_for(policy, group, history)).collect();
    let start = runs.iter().map(|run| run.at).min()?.max(now);
    runs.into_iter().find(|run| run.at <= start)
}

/// Each group has its own `maxDelay`, so that a steady trickle of new failures can't starve the messages that have returned.
fn run_for(policy: &AutoReplay, group: &AttemptGroup, history: History<'_>) -> NextRun {
    let since = next_second(group.waiting_since);
    let due_at = since + policy.delay_after(group.attempts).as_millis();
    let quiet_at = history.newest_failure.map_or(0, |newest| next_second(newest) + policy.delay.as_millis());
    let overdue_at = since + policy.max_delay.as_millis();
    let (pause, cause) = match history.stopped_runs {
        0 => (MIN_PAUSE, Wait::Delay),
        stopped => (policy.delay_after(stopped).as_millis().max(MIN_PAUSE), Wait::Backoff),
    };
    let backoff_until = history.last_run_end.map_or(0, |end| next_second(end) + pause);
    let mut run = NextRun { at: due_at, attempts: group.attempts, wait: Wait::Delay };
    for (at, wait) in [(quiet_at.min(overdue_at), Wait::NewFailures), (backoff_until, cause)] {
        if at > run.at {
            run = NextRun { at, wait, ..run };
        }
    }
    run
}

/// Returns the time before which a message with this many attempts must have failed to be due `now`. It is a whole second,
/// because a selection holds nothing finer.
pub fn due_before(policy: &AutoReplay, attempts: u32, now: Millis) -> Millis {
    now - now.rem_euclid(1000) - policy.delay_after(attempts).as_millis()
}

/// Anyone who can write a dead letter chooses its timestamp, so this also keeps later sums from overflowing.
fn next_second(time: Millis) -> Millis {
    (time.clamp(0, Millis::MAX / 2) / 1000 + 1) * 1000
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Delay;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::json;

    const MINUTE: Millis = 60_000;

    fn defaults() -> AutoReplay {
        serde_json::from_value(json!({})).expect("a policy")
    }

    fn group(attempts: u32, waiting_since: Millis) -> AttemptGroup {
        AttemptGroup { attempts, messages: 1, waiting_since, oldest_failure: None }
    }

    /// All times are in minutes. Groups are attempts and the time of the oldest dead letter.
    fn next(groups: &[(u32, i64)], newest: i64, stopped: Option<(u32, i64)>, now: i64) -> Option<(i64, u32, Wait)> {
        let groups: Vec<_> = groups.iter().map(|(attempts, since)| group(*attempts, since * MINUTE)).collect();
        let history = History {
            groups: &groups,
            newest_failure: Some(newest * MINUTE),
            last_run_end: stopped.map(|(_, end)| end * MINUTE),
            stopped_runs: stopped.map_or(0, |(runs, _)| runs),
        };
        next_run(&defaults(), history, now * MINUTE).map(|run| (run.at / MINUTE, run.attempts, run.wait))
    }

    #[test]
    fn delay_doubles_until_the_message_is_parked() {
        let due = |attempts| next(&[(attempts, 10)], 10, None, 10).map(|(at, ..)| at - 10);
        assert_eq!([0, 1, 2, 3, 4, 5].map(due), [Some(1), Some(2), Some(4), Some(8), Some(16), None]);
    }

    #[test]
    fn new_failures_postpone_a_run_until_max_delay() {
        assert_eq!(next(&[(0, 0)], 30, None, 30), Some((31, 0, Wait::NewFailures)));
        assert_eq!(next(&[(0, 0)], 90, None, 90), Some((60, 0, Wait::NewFailures)));
    }

    #[test]
    fn fewest_attempts_go_first_among_the_due() {
        assert_eq!(next(&[(0, 20), (3, 0)], 20, None, 25), Some((21, 0, Wait::Delay)));
        assert_eq!(next(&[(2, 20), (3, 0)], 20, None, 21), Some((21, 3, Wait::NewFailures)));
    }

    #[test]
    fn trickle_does_not_starve_returned_messages() {
        assert_eq!(next(&[(0, 55), (1, 0)], 61, None, 61).map(|(_, attempts, _)| attempts), Some(1));
    }

    #[test]
    fn stopped_runs_back_the_queue_off() {
        assert_eq!(next(&[(0, 0)], 10, Some((1, 10)), 10), Some((12, 0, Wait::Backoff)));
        assert_eq!(next(&[(0, 0)], 10, Some((40, 10)), 10), Some((70, 0, Wait::Backoff)));
    }

    #[test]
    fn forged_timestamps_do_not_overflow() {
        let groups = [group(0, 0), group(1, Millis::MAX)];
        let history =
            History { groups: &groups, newest_failure: Some(Millis::MAX), last_run_end: None, stopped_runs: 0 };
        assert_eq!(next_run(&defaults(), history, 0).map(|run| run.at / MINUTE), Some(60));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(29), ..ProptestConfig::default() })]

        #[test]
        fn run_respects_every_bound(
            (delay, extra, max_attempts) in (1_u32..300, 0_u32..3000, 1_u32..8),
            groups in prop::collection::btree_map(0_u32..9, 0..100 * MINUTE, 0..5),
            (newest, end, now) in (0..100 * MINUTE, 0..100 * MINUTE, 0..200 * MINUTE),
            stopped_runs in 0_u32..12,
        ) {
            let [delay, max_delay] = [delay, delay + extra].map(Delay::from_secs);
            let policy = AutoReplay { delay, max_delay, max_attempts, ..defaults() };
            let groups: Vec<_> = groups.into_iter().map(|(attempts, since)| group(attempts, since)).collect();
            let history = History { groups: &groups, newest_failure: Some(newest), last_run_end: Some(end), stopped_runs };
            let Some(run) = next_run(&policy, history, now) else {
                prop_assert!(groups.iter().all(|group| group.attempts >= max_attempts));
                return Ok(());
            };
            let start = run.at.max(now);
            let since = groups.iter().find(|group| group.attempts == run.attempts).expect("a group").waiting_since;
            prop_assert!(run.attempts < max_attempts);
            prop_assert!(since < due_before(&policy, run.attempts, start), "the run selects a message");
            prop_assert!(start >= newest + delay.as_millis() || start >= since + max_delay.as_millis());
            prop_assert!(stopped_runs == 0 || start >= end + policy.delay_after(stopped_runs).as_millis());
            prop_assert!(run.at <= since.max(end) + max_delay.as_millis() + MIN_PAUSE + 1000, "no wait exceeds maxDelay");
            prop_assert_eq!(next_run(&policy, history, start), Some(run), "the announced run is the one that starts");
        }
    }
}
