use super::*;
use proptest::prelude::*;

const POLICY: Policy = Policy {
    recent_successes: 0,
    lock: 30_000,
    needs_whole_step: false,
    initial_step: 10,
    max_step: 40,
    step_timeout: 60_000,
    redelivery_time: 150_000,
    all_at_once: false,
    max_returned: Tolerance::Count(0),
};

fn observation(settled: u64, pending: u64) -> Observation {
    let settlement = Settlement {
        settled,
        pending,
        ..Settlement::default()
    };
    Observation {
        returned: 0,
        returned_in_step: 0,
        current: settlement,
        earlier: Settlement::default(),
        dlq_ready: true,
        extends_deadline: false,
    }
}

fn no_request() -> ControlRequest {
    ControlRequest::default()
}

/// Passes the same observation twice, because the first poll after a deadline decides nothing.
fn poll_twice(
    canary: &mut Canary,
    observation: &Observation,
    request: ControlRequest,
    now: Millis,
) -> CanaryAction {
    let first = canary.next(observation, request, now);
    assert!(
        matches!(first, CanaryAction::Watch | CanaryAction::Pause),
        "{first:?}"
    );
    canary.next(observation, request, now)
}

/// A canary that has sent its first step of ten at time 0.
fn after_first_step() -> Canary {
    let mut canary = Canary::new(POLICY, 120, true);
    assert_eq!(
        canary.next(&observation(0, 0), no_request(), 0),
        CanaryAction::BeginStep {
            number: 1,
            size: 10
        }
    );
    canary.record_step_started(1, 10, 0);
    assert_eq!(
        canary.next(&observation(0, 0), no_request(), 0),
        CanaryAction::Send { at_most: 10 }
    );
    canary.record_batch(10, 0, 0);
    canary
}

/// A canary that has sent the first message of its first step at time 0.
fn after_first_part() -> Canary {
    let mut canary = Canary::new(POLICY, 120, true);
    canary.record_step_started(1, 10, 0);
    canary.record_part_started(1);
    assert_eq!(
        canary.next(&observation(0, 0), no_request(), 0),
        CanaryAction::Send { at_most: 1 }
    );
    canary.record_batch(1, 0, 0);
    canary
}

fn all_returned(returned: u64, pending: u64) -> Observation {
    Observation {
        returned,
        returned_in_step: returned,
        ..observation(0, pending)
    }
}

#[test]
fn each_part_waits_for_the_one_before_with_a_deadline_of_its_own() {
    let mut canary = after_first_part();
    let pause = ControlRequest {
        suspend: true,
        cancel: false,
    };
    let mut now = 0;
    for (settled, size) in [(1, 2), (3, 4), (7, 3)] {
        now += 59_000;
        let waiting = observation(settled - 1, 1);
        let action = poll_twice(&mut canary, &waiting, no_request(), now);
        assert_eq!(action, CanaryAction::Watch);
        let done = observation(settled, 0);
        assert_eq!(canary.next(&done, pause, now), CanaryAction::Pause);
        assert_eq!(
            canary.next(&done, no_request(), now),
            CanaryAction::BeginPart
        );
        canary.record_part_started(size);
        assert_eq!(
            canary.next(&done, no_request(), now),
            CanaryAction::Send { at_most: size }
        );
        canary.record_batch(size, 0, now);
    }
    assert_eq!(
        canary.next(&observation(10, 0), no_request(), now),
        CanaryAction::BeginStep {
            number: 2,
            size: 20
        }
    );
}

#[test]
fn part_that_times_out_ends_the_replay() {
    let mut canary = after_first_part();
    canary.record_part_started(2);
    canary.record_batch(2, 0, 0);
    assert_eq!(
        poll_twice(&mut canary, &observation(2, 1), no_request(), 150_000),
        CanaryAction::Finish(ReplayVerdict::Unsettled(UnsettledCause::Waiting))
    );
}

#[test]
fn step_is_completed_despite_returns_only_on_request_and_while_it_is_quick() {
    let stop = CanaryAction::Finish(ReplayVerdict::Returned);
    for (completes, lacks_consumer, now, expected) in [
        (true, false, 1000, CanaryAction::BeginPart),
        (true, false, 10_000, stop.clone()),
        (true, true, 1000, stop.clone()),
        (false, false, 1000, stop.clone()),
    ] {
        let mut canary = after_first_part();
        if completes {
            canary.complete_step_despite_returns();
        }
        let returned = Observation {
            extends_deadline: lacks_consumer,
            ..all_returned(1, 0)
        };
        let action = canary.next(&returned, no_request(), now);
        assert_eq!(action, expected, "{completes}, {lacks_consumer} at {now}");
    }

    let mut canary = after_first_part();
    canary.complete_step_despite_returns();
    canary.record_part_started(9);
    canary.record_batch(9, 0, 0);
    assert_eq!(
        canary.next(&all_returned(9, 1), no_request(), 1),
        CanaryAction::Watch
    );
    assert_eq!(canary.next(&all_returned(10, 0), no_request(), 2), stop);
}

#[test]
fn steps_double_up_to_the_cap() {
    let mut canary = Canary::new(POLICY, 120, true);
    let mut sizes = Vec::new();
    while let CanaryAction::BeginStep { number, size } = canary.next(
        &observation(canary.step().map_or(0, |step| step.size), 0),
        no_request(),
        0,
    ) {
        canary.record_step_started(number, size, 0);
        canary.record_batch(size, 0, 0);
        sizes.push(size);
    }
    assert_eq!(sizes, [10, 20, 40, 40, 10]);
    assert_eq!(canary.phase(), &Phase::Finished(ReplayVerdict::AllSettled));
}

#[test]
fn return_stops_even_while_suspended() {
    let returned = Observation {
        returned: 1,
        ..observation(0, 10)
    };
    for request in [
        no_request(),
        ControlRequest {
            suspend: true,
            cancel: false,
        },
    ] {
        let mut sending = Canary::new(POLICY, 120, true);
        sending.record_step_started(1, 10, 0);
        assert_eq!(
            sending.next(&returned, request, 1),
            CanaryAction::Finish(ReplayVerdict::Returned)
        );
        assert_eq!(
            after_first_step().next(&returned, request, 1),
            CanaryAction::Finish(ReplayVerdict::Returned)
        );
    }
}

#[test]
fn unsettled_step_stops_at_the_timeout() {
    let none_processed = Observation {
        current: Settlement {
            none_processed: true,
            pending: 10,
            ..Settlement::default()
        },
        ..observation(0, 10)
    };
    let mut canary = after_first_step();
    assert_eq!(
        canary.next(&none_processed, no_request(), 59_999),
        CanaryAction::Watch
    );
    assert_eq!(
        poll_twice(&mut canary, &none_processed, no_request(), 60_000),
        CanaryAction::Finish(ReplayVerdict::NoneSettled)
    );
    let mut undecided = after_first_step();
    let end = poll_twice(&mut undecided, &observation(0, 10), no_request(), 60_000);
    assert_eq!(
        end,
        CanaryAction::Finish(ReplayVerdict::Unsettled(UnsettledCause::Waiting))
    );
    let mut done_in_time = after_first_step();
    assert_eq!(
        done_in_time.next(&observation(0, 10), no_request(), 60_000),
        CanaryAction::Watch
    );
    assert_eq!(
        done_in_time.next(&observation(10, 0), no_request(), 60_250),
        CanaryAction::BeginStep {
            number: 2,
            size: 20
        }
    );
}

#[test]
fn partly_settled_step_waits_for_redelivery() {
    let mut canary = after_first_step();
    assert_eq!(
        canary.next(&observation(4, 6), no_request(), 60_000),
        CanaryAction::Watch
    );
    assert_eq!(
        canary.next(&observation(4, 6), no_request(), 149_999),
        CanaryAction::Watch
    );
    assert_eq!(
        canary.next(&observation(4, 6), no_request(), 150_000),
        CanaryAction::BeginStep {
            number: 2,
            size: 20
        }
    );
    assert_eq!(
        canary.step().and_then(|step| step.end),
        Some(StepVerdict::PartlySettled)
    );
}

#[test]
fn pending_earlier_step_prevents_success() {
    let mut canary = Canary::new(
        Policy {
            max_step: 10,
            ..POLICY
        },
        10,
        true,
    );
    canary.record_step_started(1, 10, 0);
    canary.record_batch(10, 0, 0);
    let pending_earlier = Observation {
        earlier: Settlement {
            pending: 1,
            ..Settlement::default()
        },
        ..observation(10, 0)
    };
    assert_eq!(
        canary.next(&pending_earlier, no_request(), 1),
        CanaryAction::Finish(ReplayVerdict::Unsettled(UnsettledCause::Waiting))
    );
}

#[test]
fn suspend_stops_sending_but_not_the_deadline() {
    let pause = ControlRequest {
        suspend: true,
        cancel: false,
    };
    let mut canary = after_first_step();
    assert_eq!(
        canary.next(&observation(0, 10), pause, 1),
        CanaryAction::Pause
    );
    assert_eq!(
        canary.next(&observation(10, 0), pause, 2),
        CanaryAction::Pause,
        "settled, and the next step waits"
    );
    assert_eq!(
        canary.next(&observation(0, 0), no_request(), 3),
        CanaryAction::BeginStep {
            number: 2,
            size: 20
        }
    );
    let mut unsettled = after_first_step();
    let end = poll_twice(&mut unsettled, &observation(0, 10), pause, 60_000);
    assert!(matches!(
        end,
        CanaryAction::Finish(ReplayVerdict::Unsettled(_))
    ));
}

#[test]
fn unready_dlq_extends_the_deadline() {
    let unready = Observation {
        dlq_ready: false,
        ..observation(0, 10)
    };
    let mut canary = after_first_step();
    assert_eq!(
        canary.next(&observation(0, 10), no_request(), 10_000),
        CanaryAction::Watch
    );
    assert_eq!(
        canary.next(&unready, no_request(), 50_000),
        CanaryAction::Hold
    );
    assert_eq!(
        canary.next(&unready, no_request(), 90_000),
        CanaryAction::Hold
    );
    assert_eq!(
        canary.next(&observation(0, 10), no_request(), 130_000),
        CanaryAction::Watch,
        "80 s of 130 did not count"
    );
    assert!(matches!(
        poll_twice(&mut canary, &observation(0, 10), no_request(), 140_000),
        CanaryAction::Finish(_)
    ));
}

#[test]
fn cancel_finishes_in_every_phase() {
    let cancel = ControlRequest {
        suspend: false,
        cancel: true,
    };
    let mut between = Canary::new(POLICY, 5, true);
    let mut sending = Canary::new(POLICY, 5, true);
    sending.record_step_started(1, 5, 0);
    for canary in [&mut between, &mut sending, &mut after_first_step()] {
        assert_eq!(
            canary.next(&observation(0, 0), cancel, 0),
            CanaryAction::Finish(ReplayVerdict::Cancelled)
        );
        assert_eq!(
            canary.next(&observation(0, 0), no_request(), 0),
            CanaryAction::Finish(ReplayVerdict::Cancelled),
            "a cancel is final"
        );
    }
}

#[test]
fn resume_continues_with_the_next_step() {
    let prior = PriorProgress {
        sent: 30,
        last_step: Some(StartedStep {
            number: 2,
            size: 20,
        }),
        sent_in_last_step: 20,
        ..PriorProgress::default()
    };
    let mut canary = Canary::resume(POLICY, 120, true, prior, 0);
    assert_eq!(
        canary.next(&observation(20, 0), no_request(), 1),
        CanaryAction::BeginStep {
            number: 3,
            size: 40
        }
    );
    let started_only = PriorProgress {
        sent: 10,
        last_step: Some(StartedStep {
            number: 2,
            size: 20,
        }),
        ..PriorProgress::default()
    };
    let mut canary = Canary::resume(POLICY, 120, true, started_only, 0);
    assert_eq!(
        canary.step(),
        None,
        "a step that sent nothing is not reported"
    );
    assert_eq!(
        canary.next(&observation(0, 0), no_request(), 1),
        CanaryAction::BeginStep {
            number: 2,
            size: 20
        }
    );
}

#[test]
fn all_at_once_uses_one_step() {
    let policy = Policy {
        all_at_once: true,
        ..POLICY
    };
    let mut canary = Canary::new(policy, 500, true);
    assert_eq!(
        canary.next(&observation(0, 0), no_request(), 0),
        CanaryAction::BeginStep {
            number: 1,
            size: 500
        }
    );
    canary.record_step_started(1, 500, 0);
    canary.record_batch(300, 5, 0);
    assert_eq!(
        canary.next(&observation(100, 200), no_request(), 1),
        CanaryAction::Send { at_most: 195 }
    );
    canary.record_batch(195, 0, 10);
    assert_eq!(
        canary.next(&observation(400, 95), no_request(), 60_009),
        CanaryAction::Watch
    );
    let unsettled = CanaryAction::Finish(ReplayVerdict::Unsettled(UnsettledCause::Waiting));
    let mut slow = canary.clone();
    assert_eq!(
        poll_twice(&mut slow, &observation(400, 95), no_request(), 60_010),
        CanaryAction::Watch,
        "it waits for redelivery like any other step"
    );
    assert_eq!(
        slow.next(&observation(400, 95), no_request(), 150_010),
        unsettled
    );
    assert_eq!(
        canary.next(&observation(495, 0), no_request(), 60_010),
        CanaryAction::Finish(ReplayVerdict::AllSettled)
    );
}

#[test]
fn all_at_once_resumes_its_step() {
    let policy = Policy {
        all_at_once: true,
        ..POLICY
    };
    let prior = PriorProgress {
        sent: 300,
        left_out: 5,
        last_step: Some(StartedStep {
            number: 1,
            size: 500,
        }),
        sent_in_last_step: 300,
    };
    let mut canary = Canary::resume(policy, 500, true, prior, 0);
    assert_eq!(
        canary.next(&observation(0, 300), no_request(), 1),
        CanaryAction::Send { at_most: 195 }
    );
    let all = PriorProgress {
        sent: 495,
        sent_in_last_step: 495,
        ..prior
    };
    assert_eq!(
        Canary::resume(policy, 500, true, all, 0).next(&observation(0, 495), no_request(), 1),
        CanaryAction::Watch
    );
}

#[test]
fn no_settling_group_finishes_unchecked() {
    let mut canary = Canary::new(
        Policy {
            all_at_once: true,
            ..POLICY
        },
        20,
        false,
    );
    canary.record_step_started(1, 20, 0);
    canary.record_batch(20, 0, 0);
    assert_eq!(
        canary.next(&observation(0, 0), no_request(), 0),
        CanaryAction::Finish(ReplayVerdict::SentWithoutCheck)
    );
    assert_eq!(
        canary.step().and_then(|step| step.end),
        Some(StepVerdict::Unchecked)
    );
}

#[test]
fn last_step_always_gets_a_verdict() {
    let expired = Observation {
        current: Settlement {
            expired: 1,
            ..Settlement::default()
        },
        ..observation(0, 0)
    };
    let mut canary = after_first_step();
    assert_eq!(
        canary.next(&expired, no_request(), 1),
        CanaryAction::Finish(ReplayVerdict::Expired)
    );
    assert_eq!(
        canary.step().and_then(|step| step.end),
        Some(StepVerdict::Expired)
    );
    let mut stopped = after_first_step();
    stopped.abort_step(4, StepVerdict::Stopped);
    assert_eq!(
        stopped.step().map(|step| (step.settled, step.end)),
        Some((4, Some(StepVerdict::Stopped)))
    );
}

#[test]
fn empty_group_prevents_step_growth() {
    let mut canary = after_first_step();
    let settlement = Settlement {
        settled: 10,
        group_was_empty: true,
        ..Settlement::default()
    };
    assert_eq!(
        canary.next(
            &Observation {
                current: settlement,
                ..observation(0, 0)
            },
            no_request(),
            1
        ),
        CanaryAction::BeginStep {
            number: 2,
            size: 10
        }
    );
    canary.record_step_started(2, 10, 1);
    canary.record_batch(10, 0, 1);
    assert_eq!(
        canary.next(&observation(10, 0), no_request(), 2),
        CanaryAction::BeginStep {
            number: 3,
            size: 20
        },
        "and grows again"
    );
}

#[test]
fn unobserved_time_extends_the_deadline() {
    let unobserved = Observation {
        extends_deadline: true,
        ..observation(0, 10)
    };
    let mut canary = after_first_step();
    assert_eq!(
        canary.next(&observation(0, 10), no_request(), 10_000),
        CanaryAction::Watch
    );
    assert_eq!(
        canary.next(&unobserved, no_request(), 70_000),
        CanaryAction::Watch
    );
    assert_eq!(
        canary.next(&observation(0, 10), no_request(), 119_999),
        CanaryAction::Watch
    );
    assert!(matches!(
        poll_twice(&mut canary, &observation(0, 10), no_request(), 120_000),
        CanaryAction::Finish(_)
    ));
}

#[test]
fn late_return_stops_the_replay() {
    let mut canary = after_first_step();
    assert_eq!(
        canary.next(&observation(10, 0), no_request(), 1),
        CanaryAction::BeginStep {
            number: 2,
            size: 20
        }
    );
    canary.record_step_started(2, 20, 1);
    canary.record_batch(5, 0, 1);
    let late = Observation {
        returned: 1,
        ..observation(0, 5)
    };
    assert_eq!(
        canary.next(&late, no_request(), 2),
        CanaryAction::Finish(ReplayVerdict::Returned)
    );
}

#[test]
fn fully_skipped_step_is_followed_by_the_next() {
    let mut canary = Canary::new(POLICY, 12, true);
    canary.record_step_started(1, 10, 0);
    canary.record_batch(0, 10, 0);
    assert_eq!(
        canary.next(&observation(0, 0), no_request(), 1),
        CanaryAction::BeginStep { number: 2, size: 2 }
    );
    canary.record_step_started(2, 2, 1);
    canary.record_batch(0, 2, 1);
    assert_eq!(
        canary.next(&observation(0, 0), no_request(), 2),
        CanaryAction::Finish(ReplayVerdict::AllSettled)
    );
}

#[test]
fn fully_skipped_step_prevents_step_growth() {
    let mut canary = Canary::new(POLICY, 100, true);
    canary.record_step_started(1, 10, 0);
    canary.record_batch(0, 10, 0);
    assert_eq!(
        canary.next(&observation(0, 0), no_request(), 1),
        CanaryAction::BeginStep {
            number: 2,
            size: 10
        }
    );
}

/// A canary with the given tolerance that has sent a first step of ten.
fn tolerating(tolerance: &str, selected: u64) -> Canary {
    let max_returned = tolerance.parse().expect("a tolerance");
    let mut canary = Canary::new(
        Policy {
            max_returned,
            ..POLICY
        },
        selected,
        true,
    );
    canary.record_step_started(1, 10, 0);
    canary.record_batch(10, 0, 0);
    canary
}

fn with_returns(returned: u64, returned_in_step: u64, observation: Observation) -> Observation {
    Observation {
        returned,
        returned_in_step,
        ..observation
    }
}

#[test]
fn tolerated_returns_end_within_tolerance() {
    let mut canary = tolerating("3", 30);
    assert_eq!(
        canary.next(&with_returns(2, 2, observation(3, 5)), no_request(), 1),
        CanaryAction::Watch
    );
    let second = CanaryAction::BeginStep {
        number: 2,
        size: 20,
    };
    assert_eq!(
        canary.next(&with_returns(2, 2, observation(8, 0)), no_request(), 2),
        second
    );
    canary.record_step_started(2, 20, 2);
    canary.record_batch(20, 0, 2);
    let one_more = canary
        .clone()
        .next(&with_returns(4, 2, observation(18, 0)), no_request(), 3);
    assert_eq!(one_more, CanaryAction::Finish(ReplayVerdict::Returned));
    let end = canary.next(&with_returns(3, 1, observation(19, 0)), no_request(), 3);
    assert_eq!(end, CanaryAction::Finish(ReplayVerdict::WithinTolerance));
    assert_eq!(
        canary.step().map(|step| (step.returned, step.end)),
        Some((1, Some(StepVerdict::Settled)))
    );
}

#[test]
fn failed_step_stops_a_percentage_and_halts_growth_with_a_count() {
    let failed = with_returns(10, 10, observation(0, 0));
    assert_eq!(
        tolerating("100%", 50).next(&failed, no_request(), 1),
        CanaryAction::Finish(ReplayVerdict::Returned)
    );
    assert_eq!(
        tolerating("100%", 50).next(&with_returns(9, 9, observation(0, 1)), no_request(), 1),
        CanaryAction::Watch
    );
    let mut counting = tolerating("20", 50);
    assert_eq!(
        counting.next(&failed, no_request(), 1),
        CanaryAction::BeginStep {
            number: 2,
            size: 10
        }
    );
    assert_eq!(
        counting.step().and_then(|step| step.end),
        Some(StepVerdict::Returned)
    );
}

#[test]
fn live_successes_let_a_step_jump_and_outweigh_fewer_returns() {
    for (recent_successes, settled, expected) in [
        (
            35,
            1,
            CanaryAction::BeginStep {
                number: 2,
                size: 35,
            },
        ),
        (
            35,
            0,
            CanaryAction::BeginStep {
                number: 2,
                size: 20,
            },
        ),
        (9, 0, CanaryAction::Finish(ReplayVerdict::Returned)),
    ] {
        let mut canary = tolerating("100%", 500);
        canary.policy = Policy {
            recent_successes,
            max_step: 100,
            ..canary.policy
        };
        let observed = with_returns(10 - settled, 10 - settled, observation(settled, 0));
        assert_eq!(canary.next(&observed, no_request(), 1), expected);
    }
}

#[test]
fn partly_sent_step_has_not_failed() {
    let mut canary = Canary::new(
        Policy {
            max_returned: Tolerance::BasisPoints(10_000),
            ..POLICY
        },
        50,
        true,
    );
    canary.record_step_started(1, 10, 0);
    canary.record_batch(6, 0, 0);
    assert_eq!(
        canary.next(&with_returns(6, 6, observation(0, 0)), no_request(), 1),
        CanaryAction::Send { at_most: 4 }
    );
}

#[test]
fn tolerance_waits_for_a_message_that_is_being_redelivered() {
    let mut canary = tolerating("5%", 30);
    assert_eq!(
        poll_twice(&mut canary, &observation(0, 10), no_request(), 60_000),
        CanaryAction::Watch
    );
    let stuck = canary
        .clone()
        .next(&observation(0, 10), no_request(), 150_000);
    assert_eq!(
        stuck,
        CanaryAction::Finish(ReplayVerdict::Unsettled(UnsettledCause::Waiting))
    );
    let returned = with_returns(1, 1, observation(9, 0));
    assert_eq!(
        canary.next(&returned, no_request(), 149_000),
        CanaryAction::BeginStep {
            number: 2,
            size: 20
        }
    );
}

#[test]
fn skipped_message_stops_despite_tolerance() {
    let skipped = Settlement {
        skipped: 1,
        settled: 9,
        ..Settlement::default()
    };
    let in_step = Observation {
        current: skipped.clone(),
        ..observation(0, 0)
    };
    let earlier = Observation {
        earlier: skipped,
        ..observation(10, 0)
    };
    for observation in [in_step, earlier] {
        assert_eq!(
            tolerating("100%", 30).next(&observation, no_request(), 1),
            CanaryAction::Finish(ReplayVerdict::Unconfirmed)
        );
    }
}

/// What happens between two polls.
#[derive(Clone, Debug)]
struct Tick {
    settles: u64,
    returns: bool,
    expires: bool,
    elapsed: Millis,
    request: ControlRequest,
    ready: bool,
    unobserved: bool,
    group_was_empty: bool,
    batch: u64,
    /// The percentage of a batch that is unsendable or becomes uncertain.
    left_out: u64,
    /// Whether a new owner takes over before this poll.
    taken_over: bool,
}

fn tick() -> impl Strategy<Value = Tick> {
    let rarely = || prop::bool::weighted(0.02);
    let request = (prop::bool::weighted(0.1), prop::bool::weighted(0.005));
    let request = request.prop_map(|(suspend, cancel)| ControlRequest { suspend, cancel });
    let events = (
        prop::bool::weighted(0.005),
        prop::bool::weighted(0.003),
        rarely(),
        rarely(),
        rarely(),
    );
    (
        0u64..30,
        0i64..40_000,
        request,
        prop::bool::weighted(0.9),
        1u64..30,
        0u64..101,
        events,
    )
        .prop_map(
            |(
                settles,
                elapsed,
                request,
                ready,
                batch,
                left_out,
                (returns, expires, unobserved, group_was_empty, taken_over),
            )| {
                Tick {
                    settles,
                    returns,
                    expires,
                    elapsed,
                    request,
                    ready,
                    unobserved,
                    group_was_empty,
                    batch,
                    left_out: if left_out < 80 { 0 } else { left_out },
                    taken_over,
                }
            },
        )
}

/// Drives a canary and keeps independent counts to check its actions against.
struct Model {
    policy: Policy,
    selected: u64,
    canary: Canary,
    now: Millis,
    sent: u64,
    left_out: u64,
    last_step: Option<StartedStep>,
    sent_in_step: u64,
    settled_in_step: u64,
    settled_before: u64,
    returned: u64,
    expired: u64,
    verdict: Option<ReplayVerdict>,
}

impl Model {
    fn new(policy: Policy, selected: u64) -> Self {
        Self {
            policy,
            selected,
            canary: Canary::new(policy, selected, true),
            now: 0,
            sent: 0,
            left_out: 0,
            last_step: None,
            sent_in_step: 0,
            settled_in_step: 0,
            settled_before: 0,
            returned: 0,
            expired: 0,
            verdict: None,
        }
    }

    /// Rebuilds the canary from what a new owner would find in the ledger.
    fn take_over(&mut self) {
        let prior = PriorProgress {
            sent: self.sent,
            left_out: self.left_out,
            last_step: self.last_step,
            sent_in_last_step: self.sent_in_step,
        };
        self.canary = Canary::resume(self.policy, self.selected, true, prior, self.now);
    }

    fn observation(&self, tick: &Tick) -> Observation {
        let sent_before = self.sent - self.sent_in_step;
        let settlement = Settlement {
            settled: self.settled_in_step,
            pending: self.sent_in_step - self.settled_in_step,
            expired: self.expired,
            group_was_empty: tick.group_was_empty,
            ..Settlement::default()
        };
        let pending = sent_before - self.settled_before;
        let earlier = Settlement {
            settled: self.settled_before,
            pending,
            ..Settlement::default()
        };
        Observation {
            returned: self.returned,
            returned_in_step: 0,
            current: settlement,
            earlier,
            dlq_ready: tick.ready,
            extends_deadline: tick.unobserved,
        }
    }

    fn advance(&mut self, tick: &Tick) -> Result<(), TestCaseError> {
        self.now += tick.elapsed;
        if tick.taken_over && self.verdict.is_none() {
            self.take_over();
        }
        self.settled_in_step = (self.settled_in_step + tick.settles).min(self.sent_in_step);
        self.returned += u64::from(tick.returns && self.sent > 0);
        self.expired += u64::from(tick.expires && self.sent_in_step > 0);
        let observation = self.observation(tick);
        let action = self.canary.next(&observation, tick.request, self.now);
        self.check(tick, &action)?;
        match action {
            CanaryAction::BeginStep { number, size } => {
                self.settled_before += self.settled_in_step;
                (self.sent_in_step, self.settled_in_step) = (0, 0);
                self.last_step = Some(StartedStep { number, size });
                self.canary.record_step_started(number, size, self.now);
            }
            CanaryAction::Send { at_most } => {
                let batch = tick.batch.min(at_most);
                let left_out = batch * tick.left_out / 100;
                self.canary
                    .record_batch(batch - left_out, left_out, self.now);
                self.sent += batch - left_out;
                self.sent_in_step += batch - left_out;
                self.left_out += left_out;
            }
            CanaryAction::Finish(verdict) => self.verdict = Some(verdict),
            CanaryAction::BeginPart => prop_assert!(false, "no step was divided"),
            CanaryAction::Watch | CanaryAction::Pause | CanaryAction::Hold => {}
        }
        Ok(())
    }

    fn check(&self, tick: &Tick, action: &CanaryAction) -> Result<(), TestCaseError> {
        if let Some(verdict) = &self.verdict {
            prop_assert_eq!(
                action,
                &CanaryAction::Finish(verdict.clone()),
                "a verdict is final"
            );
            return Ok(());
        }
        let ends = matches!(action, CanaryAction::Finish(_));
        prop_assert!(
            self.returned <= self.policy.max_returned.allowed(self.sent) || ends,
            "too many returns stop it"
        );
        prop_assert!(!tick.request.cancel || ends, "a cancel stops it");
        let acts = matches!(
            action,
            CanaryAction::BeginStep { .. } | CanaryAction::Send { .. }
        );
        prop_assert!(
            !acts || (tick.ready && !tick.request.suspend),
            "{:?}",
            action
        );
        if let CanaryAction::BeginStep { size, .. } = action {
            let cap = if self.policy.all_at_once {
                self.selected
            } else {
                self.policy.max_step
            };
            prop_assert!((1..=cap).contains(size), "a step of {size}");
        }
        if let CanaryAction::Finish(ReplayVerdict::AllSettled) = action {
            prop_assert_eq!(
                (self.sent + self.left_out, self.returned),
                (self.selected, 0)
            );
            prop_assert_eq!(
                self.settled_before + self.settled_in_step,
                self.sent,
                "all of it is settled"
            );
        }
        prop_assert_eq!(
            (self.canary.sent(), self.canary.remaining()),
            (self.sent, self.selected - self.sent - self.left_out)
        );
        Ok(())
    }
}

fn policy() -> impl Strategy<Value = Policy> {
    let tolerance = prop_oneof![
        (0u32..2).prop_map(Tolerance::Count),
        (0u32..300).prop_map(Tolerance::BasisPoints)
    ];
    (any::<bool>(), 1u64..50, 0u64..100, 1i64..200_000, tolerance).prop_map(
        |(all_at_once, initial_step, headroom, redelivery_time, max_returned)| Policy {
            needs_whole_step: false,
            max_returned,
            all_at_once,
            initial_step,
            max_step: initial_step + headroom,
            redelivery_time,
            ..POLICY
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    /// In any history, including takeovers: no more is sent than was selected, no step exceeds the
    /// cap, nothing is sent after the end or while suspended, too many returns stop the replay, and
    /// the counts add up. Once the faults stop, the replay finishes whether or not the consumers
    /// settle anything.
    #[test]
    fn invariants_hold_in_any_history(
        policy in policy(),
        selected in 0u64..400,
        ticks in prop::collection::vec(tick(), 1..150),
        settles_in_the_end in any::<bool>(),
    ) {
        let mut model = Model::new(policy, selected);
        for tick in &ticks {
            model.advance(tick)?;
        }
        let fault_free = Tick {
            settles: if settles_in_the_end { u64::MAX / 2 } else { 0 },
            returns: false,
            expires: false,
            elapsed: 1_000,
            request: ControlRequest::default(),
            ready: true,
            unobserved: false,
            group_was_empty: false,
            batch: 1_000,
            left_out: 0,
            taken_over: false,
        };
        for _ in 0..5_000 {
            model.advance(&fault_free)?;
        }
        prop_assert!(model.verdict.is_some(), "it ends: {:?}", model.canary);
    }

    #[test]
    fn healthy_consumer_settles_everything(policy in policy(), selected in 0u64..2_000) {
        let mut canary = Canary::new(policy, selected, true);
        for _ in 0..5_000 {
            let sent_in_step = canary.step().filter(|step| step.end.is_none()).map_or(0, |step| step.sent);
            match canary.next(&observation(sent_in_step, 0), ControlRequest::default(), 0) {
                CanaryAction::BeginStep { number, size } => canary.record_step_started(number, size, 0),
                CanaryAction::Send { at_most } => canary.record_batch(at_most, 0, 0),
                _ => break,
            }
        }
        prop_assert_eq!(canary.phase(), &Phase::Finished(ReplayVerdict::AllSettled));
        prop_assert_eq!(canary.sent(), selected);
    }
}
