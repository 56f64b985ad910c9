use super::Health::{Doubtful, Failing, Normal, Returning};
use super::*;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use redrive_core::backlog::Failure;

const MINUTE: Millis = 60_000;

fn failure(key: u64, attempts: u32, minute: i64) -> Failure {
    Failure {
        key,
        attempts,
        failed_at: minute * MINUTE,
        ..Failure::default()
    }
}

/// A failure's index is its offset, and its position in the source.
fn schedule<T>(
    failures: &[Failure],
    health: Health,
    now: Millis,
    ask: impl Fn(Schedule<'_>) -> T,
) -> T {
    let failures = (0..).zip(failures).map(|(offset, failure)| Failure {
        offset,
        sequence: offset,
        ..*failure
    });
    let policy = &serde_json::from_str("{}").expect("a policy");
    ask(Schedule {
        policy,
        attempts: &Attempts::new(failures.collect()),
        held: &PartitionSets::new(),
        reserved: &PartitionSets::new(),
        health,
        is_measured: true,
        now,
    })
}

fn minutes_until_run(failure: Failure, health: Health) -> Option<i64> {
    schedule(&[failure], health, 0, |schedule| schedule.next_run(0)).map(|run| run.at / MINUTE)
}

fn selected(failures: &[Failure], health: Health, now: Millis) -> Vec<i64> {
    schedule(failures, health, now, |schedule| schedule.select(2))
        .values()
        .flat_map(|set| set.iter())
        .collect()
}

#[test]
fn delay_doubles_until_the_message_is_parked() {
    let waits =
        [0, 1, 2, 3, 4, 5].map(|attempts| minutes_until_run(failure(0, attempts, 0), Normal));
    assert_eq!(waits, [Some(1), Some(2), Some(4), Some(8), Some(16), None]);
}

#[test]
fn only_the_last_attempt_waits_for_the_group() {
    let waits = |attempts| {
        [Doubtful, Returning, Failing]
            .map(|health| minutes_until_run(failure(0, attempts, 0), health))
    };
    assert_eq!(waits(3), [Some(8); 3]);
    assert_eq!(waits(4), [Some(60), Some(60), None]);
}

#[test]
fn near_deadline_shortens_the_wait_down_to_the_delay() {
    let wait = |expires_at| {
        minutes_until_run(
            Failure {
                expires_at: Some(expires_at),
                ..failure(0, 4, 0)
            },
            Doubtful,
        )
    };
    assert_eq!(
        [10 * MINUTE, 0, Millis::MIN].map(wait),
        [Some(5), Some(1), Some(1)]
    );
}

#[test]
fn failure_in_the_future_is_not_postponed() {
    assert_eq!(
        minutes_until_run(
            Failure {
                failed_at: Millis::MAX,
                ..failure(0, 1, 0)
            },
            Normal
        ),
        Some(0)
    );
}

#[test]
fn run_takes_all_that_is_due_and_a_probe_those_with_the_fewest_attempts() {
    let failures = [
        failure(0, 3, 0),
        failure(1, 0, 8),
        failure(2, 0, 10),
        failure(3, 1, 0),
        failure(4, 4, 0),
    ];
    assert_eq!(selected(&failures, Normal, 10 * MINUTE), [0, 1, 3]);
    assert_eq!(selected(&failures, Failing, 10 * MINUTE), [1, 3]);
}

#[test]
fn run_that_cannot_list_everything_takes_the_first_of_each_key() {
    // The second message of each key failed first, so its dead letter has the lower offset.
    let (keys, far) = (4000, 1 << 40);
    let pair = |key: i64| {
        [(0, 2 * far), (1, far)].map(|(sequence, base)| Failure {
            sequence,
            offset: base + 2 * key,
            ..failure(key as u64, 0, 0)
        })
    };
    let attempts = &Attempts::new((0..keys).flat_map(pair).collect());
    let policy = &serde_json::from_str("{}").expect("a policy");
    let run = Schedule {
        policy,
        attempts,
        held: &PartitionSets::new(),
        reserved: &PartitionSets::new(),
        health: Normal,
        is_measured: true,
        now: 2 * MINUTE,
    }
    .select(2);
    assert_eq!((run.count(), run[&0].first()), (4000, Some(2 * far)));
}

#[test]
fn waiting_behind_poison_is_overdue_after_two_hours() {
    let behind = [failure(0, 3, 100), failure(0, 0, 0)];
    assert_eq!(selected(&behind, Normal, 110 * MINUTE), [0]);
    for (failures, minute) in [(behind, 120), ([failure(0, 5, 100), failure(0, 0, 0)], 160)] {
        let at = schedule(&failures, Normal, 101 * MINUTE, |schedule| {
            schedule.overdue_at()
        });
        assert_eq!(at.map(|at| at / MINUTE), Some(minute));
    }
}

#[test]
fn time_behind_poison_counts_as_backoff() {
    let wait = |attempts, health| {
        let next = Failure {
            first_failed_at: 0,
            ..failure(0, attempts, 50)
        };
        let run = schedule(
            &[failure(0, 5, 20), next],
            health,
            50 * MINUTE,
            |schedule| schedule.next_run(0),
        );
        run.expect("a run").at / MINUTE - 50
    };
    assert_eq!(
        [1, 2, 3, 4].map(|attempts| wait(attempts, Normal)),
        [1, 1, 1, 11]
    );
    assert_eq!(wait(4, Doubtful), 60);
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(29), ..ProptestConfig::default() })]

    #[test]
    fn announced_run_respects_every_clock_and_key(
        rows in prop::collection::vec((0_u64..4, 0_u32..7, 0_i64..30), 0..12),
        health in prop::sample::select(vec![Normal, Doubtful, Returning, Failing]),
        not_before in 0..60 * MINUTE,
    ) {
        let failures: Vec<_> = rows.into_iter().map(|(key, attempts, minute)| failure(key, attempts, minute)).collect();
        let Some(run) = schedule(&failures, health, 30 * MINUTE, |schedule| schedule.next_run(not_before)) else {
            prop_assert!(health == Failing || failures.iter().all(|failure| failure.attempts >= 5));
            return Ok(());
        };
        prop_assert!((not_before..=90 * MINUTE).contains(&run.at));
        let sent = selected(&failures, health, run.at);
        prop_assert!(!sent.is_empty());
        for &offset in &sent {
            let Failure { key, attempts, failed_at, .. } = failures[offset as usize];
            let parked = failures[..offset as usize].iter().filter(|earlier| earlier.key == key && earlier.attempts >= 5);
            let behind = parked.map(|earlier| earlier.failed_at).fold(0, Millis::max);
            prop_assert!(attempts < 5 && failed_at + ((MINUTE << attempts) - behind).max(MINUTE) <= run.at);
            for (earlier, failure) in (0..offset).zip(&failures) {
                prop_assert!(failure.key != key || failure.attempts >= 5 || sent.contains(&earlier));
            }
        }
    }
}
