//! Seeded incidents in which a cause begins, and may be fixed, while traffic and background
//! failures go on.

use super::log::{self, PARTITIONS, Random, Record};
use crate::explain::{Cause, Finished, Pattern, RecoveryCheck, RecoveryState, explain};

const MILLIS_PER_RECORD: i64 = 100;
const TRIALS: u64 = 300;
const BACKGROUND_RATE: f64 = 0.003;
/// A fixed cause has enough traffic if this many of the finished records would have failed without
/// the fix.
const ENOUGH_AVOIDED: f64 = 20.0;
const PLANTED: usize = 0;
const OTHER: usize = 1;

#[derive(Clone, Copy, Default)]
struct ConsumedOrder {
    is_swiss: bool,
    is_voucher: bool,
    error: Option<usize>,
    consumed: i64,
    has_returned: bool,
}

#[derive(Debug)]
struct Trial {
    /// The share of the traffic that the cause applies to, and the share of that which fails.
    prevalence: f64,
    failure_rate: f64,
    /// How long the cause lasts, in records. The trial ends when it has lasted twice as long, or
    /// would have.
    length: usize,
    is_fixed: bool,
    /// The lag of each partition and the time in retry topics, in records.
    lag: [usize; PARTITIONS],
    retry_delay: usize,
    has_errors: bool,
}

fn millis(records: usize) -> i64 {
    records as i64 * MILLIS_PER_RECORD
}

fn record(orders: &[ConsumedOrder], index: usize, has_errors: bool) -> Record {
    let ConsumedOrder {
        is_swiss,
        is_voucher,
        error,
        ..
    } = orders[index];
    let currency = if is_swiss {
        "CHF"
    } else {
        ["EUR", "USD", "GBP"][index % 3]
    };
    let method = if is_voucher { "voucher" } else { "card" };
    let json = format!(
        r#"{{"orderId":{},"currency":"{currency}","method":"{method}"}}"#,
        10_000 + index
    );
    Record {
        json: Some(json),
        key: None,
        headers: Vec::new(),
        schema_id: 1,
        error: if has_errors { error } else { None },
    }
}

struct JudgedCause {
    cause: Cause,
    state: RecoveryState,
    /// The errors of the cause's members.
    errors: Vec<usize>,
}

fn diagnose(
    orders: &[ConsumedOrder],
    now: i64,
    retry_delay: i64,
    has_errors: bool,
) -> Vec<JudgedCause> {
    let failures = Vec::from_iter(
        orders
            .iter()
            .map(|order| order.error.map(|_| order.consumed + retry_delay)),
    );
    let index_of = |at: crate::explain::Position| at.offset as usize * PARTITIONS + at.partition;
    let record = |index| record(orders, index, has_errors);
    log::with_sample(&failures, record, |mut sample| {
        sample.failed.retain(|failed| failed.time <= now);
        sample.failed.iter_mut().for_each(|failed| {
            failed.has_returned = orders[index_of(failed.position)].has_returned
        });
        sample
            .others
            .retain(|other| orders[index_of(other.position)].consumed <= now);
        let causes = explain(&sample).causes;

        let mut check = RecoveryCheck::new(&sample, &causes, 1.0);
        (0..orders.len())
            .filter(|index| orders[*index].consumed > now)
            .for_each(|index| check.add_lag(index % PARTITIONS));
        for (index, order) in orders
            .iter()
            .enumerate()
            .skip(orders.len() / 3)
            .filter(|(_, order)| order.consumed <= now)
        {
            let (position, has_failed) = (log::position(index), order.error.is_some());
            check.add(&Finished {
                message: record(index).message(),
                position,
                produced: millis(index),
                has_failed,
            });
        }
        let judged = causes
            .into_iter()
            .zip(check.judge(now, 0))
            .map(|(cause, recovery)| {
                let errors = cause
                    .members
                    .iter()
                    .filter_map(|row| orders[index_of(sample.failed[*row].position)].error)
                    .collect();
                JudgedCause {
                    cause,
                    state: recovery.state,
                    errors,
                }
            });
        judged.collect()
    })
}

impl Trial {
    fn new(random: &mut Random, is_fixed: bool) -> Self {
        let (prevalence, failure_rate) = random.pick(&[
            (0.3, 1.0),
            (0.1, 1.0),
            (0.01, 1.0),
            (0.3, 0.5),
            (0.1, 0.2),
            (0.03, 0.5),
            (1.0, 1.0),
            (1.0, 0.05),
        ]);
        let length = (random.pick(&[10.0, 30.0, 60.0]) / (prevalence * failure_rate)) as usize;
        Self {
            prevalence,
            failure_rate,
            length,
            is_fixed,
            lag: [
                random.pick(&[0, 0, length / 4]),
                random.pick(&[0, length / 2]),
            ],
            retry_delay: random.pick(&[0, length / 3]),
            has_errors: prevalence == 1.0 && failure_rate < 1.0 || random.below(2) == 0,
        }
    }

    /// Returns the state of the largest cause with mostly planted failures, if there is one, and
    /// the failures that the fix avoided.
    fn run(&self, random: &mut Random) -> (Option<RecoveryState>, f64) {
        let [began, fixed, now] = [1, 2, 3].map(|part| millis(part * self.length));
        let mut avoided = 0.0;
        let mut orders = Vec::new();
        for index in 0..3 * self.length {
            let consumed = millis(index + self.lag[index % PARTITIONS]);
            let applies = random.fraction() < self.prevalence && consumed <= now;
            let is_broken = consumed >= began && !(self.is_fixed && consumed >= fixed);
            let error = if applies && is_broken && random.fraction() < self.failure_rate {
                Some(PLANTED)
            } else {
                (consumed <= now && random.fraction() < BACKGROUND_RATE).then_some(OTHER)
            };
            if applies && consumed >= fixed {
                avoided += self.failure_rate;
            }
            orders.push(ConsumedOrder {
                is_swiss: applies && self.prevalence < 1.0,
                is_voucher: false,
                error,
                consumed,
                has_returned: false,
            });
        }

        let causes = diagnose(&orders, now, millis(self.retry_delay), self.has_errors);
        let planted = causes.iter().find(|JudgedCause { errors, .. }| {
            errors.iter().filter(|error| **error == PLANTED).count() * 2 > errors.len()
        });
        (planted.map(|judged| judged.state), avoided)
    }
}

/// Returns how many trials said "looks fixed", of those with enough traffic or, for a broken cause,
/// with any answer.
fn count_looks_fixed(is_fixed: bool) -> (usize, usize) {
    let mut answers = Vec::new();
    for seed in 0..TRIALS {
        let mut random = Random(seed);
        let trial = Trial::new(&mut random, is_fixed);
        let (state, avoided) = trial.run(&mut random);
        let counts = if is_fixed {
            avoided >= ENOUGH_AVOIDED
        } else {
            state.is_some()
        };
        if !counts {
            continue;
        }
        let looks_fixed = state == Some(RecoveryState::LooksFixed);
        if looks_fixed != is_fixed {
            println!("seed {seed}: {state:?} for {trial:?}");
        }
        answers.push(looks_fixed);
    }
    let count = answers.iter().filter(|looks_fixed| **looks_fixed).count();
    println!(
        "{count} of {} {} causes look fixed",
        answers.len(),
        if is_fixed { "fixed" } else { "broken" }
    );
    assert!(answers.len() as u64 * 2 > TRIALS);
    (count, answers.len())
}

#[test]
fn at_most_1_percent_of_broken_causes_look_fixed() {
    let (wrong, all) = count_looks_fixed(false);
    assert!(wrong * 100 <= all);
}

#[test]
fn recognizes_90_percent_of_fixes_with_enough_traffic() {
    let (recognized, all) = count_looks_fixed(true);
    assert!(recognized * 10 >= all * 9);
}

/// Swiss orders fail from 300 to 400, and vouchers from 300 on. There are Swiss orders until
/// `last_swiss`.
fn two_causes(has_errors: bool, last_swiss: usize) -> Vec<(String, RecoveryState)> {
    let mut random = Random(1);
    let orders = Vec::from_iter((0..900).map(|index| {
        let (is_swiss, is_voucher) = (
            random.below(3) == 0 && index < last_swiss,
            random.below(25) == 0,
        );
        let error = if is_swiss && (300..400).contains(&index) {
            Some(PLANTED)
        } else if is_voucher && index >= 300 {
            Some(OTHER)
        } else {
            None
        };
        ConsumedOrder {
            is_swiss,
            is_voucher,
            error,
            consumed: millis(index),
            has_returned: false,
        }
    }));
    let causes = diagnose(&orders, millis(900), 0, has_errors);
    let failures = orders.iter().filter(|order| order.error.is_some()).count();
    assert_eq!(
        causes
            .iter()
            .map(|judged| judged.cause.members.len())
            .sum::<usize>(),
        failures
    );

    let described =
        causes
            .into_iter()
            .map(|JudgedCause { cause, state, .. }| match cause.pattern {
                Pattern::Condition(finding) if finding.others == 0 => (finding.expression, state),
                _ => panic!("a cause without an exact condition"),
            });
    described.collect()
}

#[test]
fn cause_that_ended_is_told_from_one_that_goes_on() {
    for has_errors in [true, false] {
        for (last_swiss, state) in [
            (900, RecoveryState::LooksFixed),
            (400, RecoveryState::NoSuchMessage),
        ] {
            let expected = [
                (r#".currency == "CHF""#.into(), state),
                (
                    r#".method == "voucher""#.into(),
                    RecoveryState::StillFailing,
                ),
            ];
            assert_eq!(
                two_causes(has_errors, last_swiss),
                expected,
                "{has_errors} {last_swiss}"
            );
        }
    }
}

/// Every seventh order from 300 to 400 fails with one error, and `change` alters each order.
fn state_after_a_quiet_time(
    change: impl Fn(usize, ConsumedOrder) -> ConsumedOrder,
) -> RecoveryState {
    let orders = Vec::from_iter((0..900).map(|index| {
        let error = ((300..400).contains(&index) && index % 7 == 0).then_some(PLANTED);
        change(
            index,
            ConsumedOrder {
                error,
                consumed: millis(index),
                ..ConsumedOrder::default()
            },
        )
    }));
    diagnose(&orders, millis(900), 0, true)[0].state
}

#[test]
fn other_traffic_proves_nothing_of_poison_or_of_a_stalled_partition() {
    assert_eq!(
        state_after_a_quiet_time(|_, order| order),
        RecoveryState::LooksFixed
    );
    assert_eq!(
        state_after_a_quiet_time(|_, order| ConsumedOrder {
            has_returned: true,
            ..order
        }),
        RecoveryState::Unknown
    );
    let stall = |index: usize, order| {
        if index >= 400 && index % PARTITIONS == 1 {
            ConsumedOrder {
                consumed: i64::MAX,
                ..order
            }
        } else {
            order
        }
    };
    assert_eq!(state_after_a_quiet_time(stall), RecoveryState::Lagging);
}

#[test]
fn error_without_a_condition_does_not_borrow_that_of_another() {
    let mut random = Random(1);
    let orders = Vec::from_iter((0..1500).map(|index| {
        let is_voucher = random.below(8) == 0;
        let error = if random.below(8) == 0 {
            Some(PLANTED)
        } else if is_voucher {
            Some(OTHER)
        } else {
            None
        };
        ConsumedOrder {
            is_voucher,
            error,
            consumed: millis(index),
            ..ConsumedOrder::default()
        }
    }));
    let causes = diagnose(&orders, millis(1500), 0, true);
    let sizes = causes
        .iter()
        .filter(|judged| judged.cause.error == Some(PLANTED))
        .map(|judged| judged.cause.members.len());
    assert_eq!(
        Vec::from_iter(sizes),
        [orders
            .iter()
            .filter(|order| order.error == Some(PLANTED))
            .count()]
    );
}
