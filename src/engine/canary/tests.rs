use super::*;
use proptest::prelude::*;

const POLICY: Policy = Policy {
    initial_step: 10,
    max_step: 40,
    step_timeout: 60_000,
    redelivery_time: 150_000,
    all_at_once: false,
    most_in_partition: None,
};

fn observation(settled: u64, pending: u64) -> Observation {
    let standing = Standing { settled, pending, ..Standing::default() };
    Observation { returned: 0, standing, earlier: Standing::default(), dlq_ready: true, blind: false }
}

fn calm() -> Request {
    Request::default()
}

/// What comes of it when the same is seen twice at that time: the first look past a deadline decides nothing.
fn seen_twice(canary: &mut Canary, observation: &Observation, request: Request, now: Millis) -> Action {
    let first = canary.next(observation, request, now);
    assert!(matches!(first, Action::Watch | Action::Pause), "{first:?}");
    canary.next(observation, request, now)
}

/// A canary that has sent its first step of ten at time 0.
fn after_first_step() -> Canary {
    let mut canary = Canary::new(POLICY, 120, true);
    assert_eq!(canary.next(&observation(0, 0), calm(), 0), Action::BeginStep { number: 1, size: 10 });
    canary.record_begun(1, 10, 0);
    assert_eq!(canary.next(&observation(0, 0), calm(), 0), Action::Send { at_most: 10 });
    canary.record_slice(10, 0, 0);
    canary
}

#[test]
fn steps_double_up_to_the_cap_and_the_last_is_what_is_left() {
    let mut canary = Canary::new(POLICY, 120, true);
    let mut sizes = Vec::new();
    while let Action::BeginStep { number, size } =
        canary.next(&observation(canary.step().map_or(0, |s| s.size), 0), calm(), 0)
    {
        canary.record_begun(number, size, 0);
        canary.record_slice(size, 0, 0);
        sizes.push(size);
    }
    assert_eq!(sizes, [10, 20, 40, 40, 10]);
    assert_eq!(canary.phase(), &Phase::Over(Verdict::AllSettled));
}

#[test]
fn one_return_stops_at_once_also_while_sending_and_paused() {
    let returned = Observation { returned: 1, ..observation(0, 10) };
    for request in [calm(), Request { suspend: true, cancel: false }] {
        assert_eq!(after_first_step().next(&returned, request, 1), Action::Finish(Verdict::Returned));
    }
}

#[test]
fn nothing_settled_stops_at_the_timeout_and_not_before() {
    let none = Observation {
        standing: Standing { surely_none: true, pending: 10, ..Standing::default() },
        ..observation(0, 10)
    };
    let mut canary = after_first_step();
    assert_eq!(canary.next(&none, calm(), 59_999), Action::Watch);
    assert_eq!(seen_twice(&mut canary, &none, calm(), 60_000), Action::Finish(Verdict::NoneSettled));
    let mut undecided = after_first_step();
    let end = seen_twice(&mut undecided, &observation(0, 10), calm(), 60_000);
    assert_eq!(end, Action::Finish(Verdict::Unsettled(Cause::Waiting)));
    let mut done_in_time = after_first_step();
    assert_eq!(done_in_time.next(&observation(0, 10), calm(), 60_000), Action::Watch);
    assert_eq!(done_in_time.next(&observation(10, 0), calm(), 60_250), Action::BeginStep { number: 2, size: 20 });
}

#[test]
fn a_partly_settled_step_is_followed_only_when_a_crash_would_have_shown() {
    let mut canary = after_first_step();
    assert_eq!(canary.next(&observation(4, 6), calm(), 60_000), Action::Watch);
    assert_eq!(canary.next(&observation(4, 6), calm(), 149_999), Action::Watch);
    assert_eq!(canary.next(&observation(4, 6), calm(), 150_000), Action::BeginStep { number: 2, size: 20 });
    assert_eq!(canary.step().and_then(|step| step.end), Some(StepVerdict::PartlySettled));
}

#[test]
fn what_an_earlier_step_still_owes_keeps_the_end_from_being_good() {
    let mut canary = Canary::new(Policy { max_step: 10, ..POLICY }, 10, true);
    canary.record_begun(1, 10, 0);
    canary.record_slice(10, 0, 0);
    let owed = Observation { earlier: Standing { pending: 1, ..Standing::default() }, ..observation(10, 0) };
    assert_eq!(canary.next(&owed, calm(), 1), Action::Finish(Verdict::Unsettled(Cause::Waiting)));
}

#[test]
fn a_pause_sends_nothing_and_its_timer_runs_on() {
    let pause = Request { suspend: true, cancel: false };
    let mut canary = after_first_step();
    assert_eq!(canary.next(&observation(0, 10), pause, 1), Action::Pause);
    assert_eq!(canary.next(&observation(10, 0), pause, 2), Action::Pause, "settled, and the next step waits");
    assert_eq!(canary.next(&observation(0, 0), calm(), 3), Action::BeginStep { number: 2, size: 20 });
    let mut unsettled = after_first_step();
    let end = seen_twice(&mut unsettled, &observation(0, 10), pause, 60_000);
    assert!(matches!(end, Action::Finish(Verdict::Unsettled(_))));
}

#[test]
fn a_dead_letter_topic_that_is_not_ready_freezes_the_deadline() {
    let unready = Observation { dlq_ready: false, ..observation(0, 10) };
    let mut canary = after_first_step();
    assert_eq!(canary.next(&observation(0, 10), calm(), 10_000), Action::Watch);
    assert_eq!(canary.next(&unready, calm(), 50_000), Action::Hold);
    assert_eq!(canary.next(&unready, calm(), 90_000), Action::Hold);
    assert_eq!(canary.next(&observation(0, 10), calm(), 130_000), Action::Watch, "80 s of 130 did not count");
    assert!(matches!(seen_twice(&mut canary, &observation(0, 10), calm(), 140_000), Action::Finish(_)));
}

#[test]
fn a_cancel_ends_in_every_phase() {
    let cancel = Request { suspend: false, cancel: true };
    let mut between = Canary::new(POLICY, 5, true);
    let mut sending = Canary::new(POLICY, 5, true);
    sending.record_begun(1, 5, 0);
    for canary in [&mut between, &mut sending, &mut after_first_step()] {
        assert_eq!(canary.next(&observation(0, 0), cancel, 0), Action::Finish(Verdict::Cancelled));
        assert_eq!(canary.next(&observation(0, 0), calm(), 0), Action::Finish(Verdict::Cancelled), "and stays so");
    }
}

#[test]
fn a_handed_over_canary_goes_on_with_the_next_step() {
    let already = Already { sent: 30, last_step: Some((2, 20)), sent_in_last_step: 20, ..Already::default() };
    let mut canary = Canary::resume(POLICY, 120, true, already, 0);
    assert_eq!(canary.next(&observation(20, 0), calm(), 1), Action::BeginStep { number: 3, size: 40 });
    let begun_only = Already { sent: 10, last_step: Some((2, 20)), ..Already::default() };
    let mut canary = Canary::resume(POLICY, 120, true, begun_only, 0);
    assert_eq!(canary.step(), None, "nothing is told of a step that was not");
    assert_eq!(canary.next(&observation(0, 0), calm(), 1), Action::BeginStep { number: 2, size: 20 });
}

#[test]
fn all_at_once_is_one_step_of_everything() {
    let policy = Policy { all_at_once: true, ..POLICY };
    let mut canary = Canary::new(policy, 500, true);
    assert_eq!(canary.next(&observation(0, 0), calm(), 0), Action::BeginStep { number: 1, size: 500 });
    canary.record_begun(1, 500, 0);
    canary.record_slice(300, 5, 0);
    assert_eq!(canary.next(&observation(100, 200), calm(), 1), Action::Send { at_most: 195 });
    canary.record_slice(195, 0, 10);
    assert_eq!(canary.next(&observation(400, 95), calm(), 60_009), Action::Watch);
    let unsettled = Action::Finish(Verdict::Unsettled(Cause::Waiting));
    let mut slow = canary.clone();
    assert_eq!(seen_twice(&mut slow, &observation(400, 95), calm(), 60_010), Action::Watch, "as every other step");
    assert_eq!(slow.next(&observation(400, 95), calm(), 150_010), unsettled);
    assert_eq!(canary.next(&observation(495, 0), calm(), 60_010), Action::Finish(Verdict::AllSettled));
}

#[test]
fn all_at_once_goes_on_sending_in_its_step_when_another_owner_takes_it_up() {
    let policy = Policy { all_at_once: true, ..POLICY };
    let already =
        Already { sent: 300, left_out: 5, last_step: Some((1, 500)), sent_in_last_step: 300, ..Already::default() };
    let mut canary = Canary::resume(policy, 500, true, already, 0);
    assert_eq!(canary.next(&observation(0, 300), calm(), 1), Action::Send { at_most: 195 });
    let all = Already { sent: 495, sent_in_last_step: 495, ..already };
    assert_eq!(Canary::resume(policy, 500, true, all, 0).next(&observation(0, 495), calm(), 1), Action::Watch);
}

#[test]
fn without_a_group_to_ask_all_is_sent_and_that_is_it() {
    let mut canary = Canary::new(Policy { all_at_once: true, ..POLICY }, 20, false);
    canary.record_begun(1, 20, 0);
    canary.record_slice(20, 0, 0);
    assert_eq!(canary.next(&observation(0, 0), calm(), 0), Action::Finish(Verdict::SentWithoutCheck));
    assert_eq!(canary.step().and_then(|step| step.end), Some(StepVerdict::Unchecked));
}

#[test]
fn the_last_step_has_a_verdict_whatever_ends_the_replay() {
    let expired = Observation { standing: Standing { expired: 1, ..Standing::default() }, ..observation(0, 0) };
    let mut canary = after_first_step();
    assert_eq!(canary.next(&expired, calm(), 1), Action::Finish(Verdict::Expired));
    assert_eq!(canary.step().and_then(|step| step.end), Some(StepVerdict::Expired));
    let mut stopped = after_first_step();
    stopped.cut_off(4, StepVerdict::Stopped);
    assert_eq!(stopped.step().map(|step| (step.settled, step.end)), Some((4, Some(StepVerdict::Stopped))));
}

#[test]
fn a_step_that_settled_while_the_group_was_empty_is_not_doubled() {
    let mut canary = after_first_step();
    let standing = Standing { settled: 10, group_was_empty: true, ..Standing::default() };
    assert_eq!(
        canary.next(&Observation { standing, ..observation(0, 0) }, calm(), 1),
        Action::BeginStep { number: 2, size: 10 }
    );
    canary.record_begun(2, 10, 1);
    canary.record_slice(10, 0, 1);
    assert_eq!(
        canary.next(&observation(10, 0), calm(), 2),
        Action::BeginStep { number: 3, size: 20 },
        "and grows again"
    );
}

#[test]
fn time_in_which_nothing_could_be_seen_does_not_count() {
    let blind = Observation { blind: true, ..observation(0, 10) };
    let mut canary = after_first_step();
    assert_eq!(canary.next(&observation(0, 10), calm(), 10_000), Action::Watch);
    assert_eq!(canary.next(&blind, calm(), 70_000), Action::Watch);
    assert_eq!(canary.next(&observation(0, 10), calm(), 119_999), Action::Watch);
    assert!(matches!(seen_twice(&mut canary, &observation(0, 10), calm(), 120_000), Action::Finish(_)));
}

#[test]
fn a_late_return_of_an_earlier_step_stops_it_too() {
    let mut canary = after_first_step();
    assert_eq!(canary.next(&observation(10, 0), calm(), 1), Action::BeginStep { number: 2, size: 20 });
    canary.record_begun(2, 20, 1);
    canary.record_slice(5, 0, 1);
    let late = Observation { returned: 1, ..observation(0, 5) };
    assert_eq!(canary.next(&late, calm(), 2), Action::Finish(Verdict::Returned));
}

#[test]
fn a_step_of_which_nothing_can_be_sent_is_followed_by_the_next() {
    let mut canary = Canary::new(POLICY, 12, true);
    canary.record_begun(1, 10, 0);
    canary.record_slice(0, 10, 0);
    assert_eq!(canary.next(&observation(0, 0), calm(), 1), Action::BeginStep { number: 2, size: 2 });
    canary.record_begun(2, 2, 1);
    canary.record_slice(0, 2, 1);
    assert_eq!(canary.next(&observation(0, 0), calm(), 2), Action::Finish(Verdict::AllSettled));
}

#[test]
fn a_step_of_which_nothing_was_sent_is_followed_by_one_as_large() {
    let mut canary = Canary::new(POLICY, 100, true);
    canary.record_begun(1, 10, 0);
    canary.record_slice(0, 10, 0);
    assert_eq!(canary.next(&observation(0, 0), calm(), 1), Action::BeginStep { number: 2, size: 10 });
}

/// One thing the world may do between two looks.
#[derive(Clone, Debug)]
struct Turn {
    settles: u64,
    returns: bool,
    expires: bool,
    passes: Millis,
    request: Request,
    ready: bool,
    blind: bool,
    group_was_empty: bool,
    slice: u64,
    /// Of a slice, in percent: what can't be sent or becomes uncertain.
    left_out: u64,
    /// The owner is lost here, and another takes it up.
    taken_over: bool,
}

fn turn() -> impl Strategy<Value = Turn> {
    let rarely = || prop::bool::weighted(0.02);
    let request = (prop::bool::weighted(0.1), prop::bool::weighted(0.005));
    let request = request.prop_map(|(suspend, cancel)| Request { suspend, cancel });
    let events = (prop::bool::weighted(0.005), prop::bool::weighted(0.003), rarely(), rarely(), rarely());
    (0u64..30, 0i64..40_000, request, prop::bool::weighted(0.9), 1u64..30, 0u64..101, events).prop_map(
        |(settles, passes, request, ready, slice, left_out, (returns, expires, blind, group_was_empty, taken_over))| {
            Turn {
                settles,
                returns,
                expires,
                passes,
                request,
                ready,
                blind,
                group_was_empty,
                slice,
                left_out: if left_out < 80 { 0 } else { left_out },
                taken_over,
            }
        },
    )
}

/// A world around a canary: it counts what was done, and knows by itself what is allowed.
struct World {
    policy: Policy,
    selected: u64,
    canary: Canary,
    now: Millis,
    sent: u64,
    left_out: u64,
    /// Number and size of the last step.
    begun: Option<(u32, u64)>,
    /// Of the open step.
    sent_in_step: u64,
    settled_in_step: u64,
    settled_before: u64,
    returned: u64,
    expired: u64,
    over: Option<Verdict>,
}

impl World {
    fn new(policy: Policy, selected: u64) -> Self {
        let canary = Canary::new(policy, selected, true);
        let (now, sent, left_out, sent_in_step, settled_in_step, settled_before) = (0, 0, 0, 0, 0, 0);
        let (returned, expired, begun, over) = (0, 0, None, None);
        Self {
            policy,
            selected,
            canary,
            now,
            sent,
            left_out,
            begun,
            sent_in_step,
            settled_in_step,
            settled_before,
            returned,
            expired,
            over,
        }
    }

    /// As the ledger would tell a new owner.
    fn take_over(&mut self) {
        let already = Already {
            sent: self.sent,
            left_out: self.left_out,
            returned: self.returned,
            last_step: self.begun,
            sent_in_last_step: self.sent_in_step,
        };
        self.canary = Canary::resume(self.policy, self.selected, true, already, self.now);
    }

    fn observation(&self, turn: &Turn) -> Observation {
        let before = self.sent - self.sent_in_step;
        let standing = Standing {
            settled: self.settled_in_step,
            pending: self.sent_in_step - self.settled_in_step,
            expired: self.expired,
            group_was_empty: turn.group_was_empty,
            ..Standing::default()
        };
        let pending = before - self.settled_before;
        let earlier = Standing { settled: self.settled_before, pending, ..Standing::default() };
        Observation { returned: self.returned, standing, earlier, dlq_ready: turn.ready, blind: turn.blind }
    }

    fn live(&mut self, turn: &Turn) -> Result<(), TestCaseError> {
        self.now += turn.passes;
        if turn.taken_over && self.over.is_none() {
            self.take_over();
        }
        self.settled_in_step = (self.settled_in_step + turn.settles).min(self.sent_in_step);
        self.returned += u64::from(turn.returns && self.sent > 0);
        self.expired += u64::from(turn.expires && self.sent_in_step > 0);
        let observation = self.observation(turn);
        let action = self.canary.next(&observation, turn.request, self.now);
        self.check(turn, &action)?;
        match action {
            Action::BeginStep { number, size } => {
                self.settled_before += self.settled_in_step;
                (self.sent_in_step, self.settled_in_step) = (0, 0);
                self.begun = Some((number, size));
                self.canary.record_begun(number, size, self.now);
            }
            Action::Send { at_most } => {
                let slice = turn.slice.min(at_most);
                let left_out = slice * turn.left_out / 100;
                self.canary.record_slice(slice - left_out, left_out, self.now);
                self.sent += slice - left_out;
                self.sent_in_step += slice - left_out;
                self.left_out += left_out;
            }
            Action::Finish(verdict) => self.over = Some(verdict),
            Action::Watch | Action::Pause | Action::Hold => {}
        }
        Ok(())
    }

    fn check(&self, turn: &Turn, action: &Action) -> Result<(), TestCaseError> {
        if let Some(verdict) = &self.over {
            prop_assert_eq!(action, &Action::Finish(verdict.clone()), "an end stays what it is");
            return Ok(());
        }
        let ends = matches!(action, Action::Finish(_));
        prop_assert!(self.returned == 0 || ends, "the first return stops it");
        prop_assert!(!turn.request.cancel || ends, "a cancel stops it");
        let acts = matches!(action, Action::BeginStep { .. } | Action::Send { .. });
        prop_assert!(!acts || (turn.ready && !turn.request.suspend), "{:?}", action);
        if let Action::BeginStep { size, .. } = action {
            let cap = if self.policy.all_at_once { self.selected } else { self.policy.max_step };
            prop_assert!((1..=cap).contains(size), "a step of {size}");
        }
        if let Action::Finish(Verdict::AllSettled) = action {
            prop_assert_eq!(self.sent + self.left_out, self.selected);
            prop_assert_eq!(self.settled_before + self.settled_in_step, self.sent, "all of it is settled");
        }
        prop_assert_eq!(
            (self.canary.sent(), self.canary.remaining()),
            (self.sent, self.selected - self.sent - self.left_out)
        );
        Ok(())
    }
}

fn policy() -> impl Strategy<Value = Policy> {
    (any::<bool>(), 1u64..50, 0u64..100, 1i64..200_000).prop_map(
        |(all_at_once, initial_step, more, redelivery_time)| Policy {
            most_in_partition: None,
            all_at_once,
            initial_step,
            max_step: initial_step + more,
            redelivery_time,
            ..POLICY
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    /// Whatever happens, owners that are lost on the way included: never more than was selected, no step above the cap,
    /// nothing sent after the end or while paused, a stop at the first return, and sums that add up. And when the world
    /// comes to rest it ends, whatever the consumers have done.
    #[test]
    fn the_promises_hold_in_any_history(
        policy in policy(),
        selected in 0u64..400,
        turns in prop::collection::vec(turn(), 1..150),
        settles_in_the_end in any::<bool>(),
    ) {
        let mut world = World::new(policy, selected);
        for turn in &turns {
            world.live(turn)?;
        }
        let calm = Turn {
            settles: if settles_in_the_end { u64::MAX / 2 } else { 0 },
            returns: false,
            expires: false,
            passes: 1_000,
            request: Request::default(),
            ready: true,
            blind: false,
            group_was_empty: false,
            slice: 1_000,
            left_out: 0,
            taken_over: false,
        };
        for _ in 0..5_000 {
            world.live(&calm)?;
        }
        prop_assert!(world.over.is_some(), "it ends: {:?}", world.canary);
    }

    /// Where consumers settle everything the replay ends, and well.
    #[test]
    fn a_healthy_consumer_brings_it_to_its_end(policy in policy(), selected in 0u64..2_000) {
        let mut canary = Canary::new(policy, selected, true);
        for _ in 0..5_000 {
            let open = canary.step().filter(|step| step.end.is_none()).map_or(0, |step| step.sent);
            match canary.next(&observation(open, 0), Request::default(), 0) {
                Action::BeginStep { number, size } => canary.record_begun(number, size, 0),
                Action::Send { at_most } => canary.record_slice(at_most, 0, 0),
                _ => break,
            }
        }
        prop_assert_eq!(canary.phase(), &Phase::Over(Verdict::AllSettled));
        prop_assert_eq!(canary.sent(), selected);
    }
}
