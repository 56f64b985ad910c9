use super::decision::{Decision, Inputs, after_creation, decide, has_work};
use super::runs::{End, ReplaySummary};
use crate::api::outcome::Reason;
use crate::api::{
    Approval, ApprovalScope, AutoReplayState as State, AutoReplayStatus, DLQReplaySpec, Hold,
    OnUnsendable, PartitionRanges, RESERVE, ShareGroupDLQ,
};
use crate::controllers::queue::common::observe::snapshot::{OpenCount, OpenSummary};
use crate::controllers::queue::common::plan::to_time;
use kube::ResourceExt;
use redrive_core::backlog::{Attempts, Failure};
use redrive_core::past::traffic::{Rate, Traffic};
use redrive_core::time::Millis;
use serde_json::json;

const MINUTE: Millis = 60_000;

/// A healthy queue with the default policy, whose messages failed at time 0.
struct ReconcileCase {
    object: ShareGroupDLQ,
    summary: OpenSummary,
    is_provisional: bool,
    replays: Vec<ReplaySummary>,
    /// What the next run holds.
    holds: Vec<Hold>,
    is_ready: bool,
    is_paused: bool,
    has_consumer: Option<bool>,
    now: Millis,
}

impl ReconcileCase {
    /// `groups` holds attempts and numbers of messages.
    fn new(groups: &[(u32, u64)]) -> Self {
        let object = json!({
            "metadata": {"name": "orders", "namespace": "shop", "uid": "uid", "generation": 1},
            "spec": {"kafka": {"bootstrapServers": "kafka:9092"}, "groupId": "orders", "autoReplay": {}},
            "status": {"observedGeneration": 1},
        });
        let attempts = groups
            .iter()
            .flat_map(|&(attempts, messages)| (0..messages).map(move |_| attempts));
        let failures = (0..).zip(attempts).map(|(offset, attempts)| Failure {
            attempts,
            ..failure(offset)
        });
        let attempts = Attempts::new(failures.collect());
        let count = groups.iter().map(|(_, messages)| messages).sum();
        Self {
            object: serde_json::from_value(object).expect("a queue"),
            summary: OpenSummary {
                count,
                attempts,
                traffic: Some(Traffic::default()),
                ..OpenSummary::default()
            },
            is_provisional: false,
            replays: Vec::new(),
            holds: Vec::new(),
            is_ready: true,
            is_paused: false,
            has_consumer: Some(true),
            now: 30 * MINUTE,
        }
    }

    fn count(&self) -> OpenCount {
        OpenCount::Counted {
            summary: self.summary.clone(),
            is_provisional: self.is_provisional,
        }
    }

    /// Decides, and keeps the new status and any new replay for the next call.
    fn reconcile(&mut self) -> (AutoReplayStatus, Decision) {
        let Self {
            is_ready,
            has_consumer,
            now,
            ..
        } = *self;
        let count = Some(&self.count());
        let decision = decide(&Inputs {
            object: &self.object,
            count,
            replays: &self.replays,
            is_ready,
            is_paused: self.is_paused,
            has_consumer,
            now,
        });
        let mut status = decision.status.clone();
        if let Some(replay) = &decision.create {
            status = status.map(|status| after_creation(status, replay, now));
            self.replays.extend(ReplaySummary::new(
                replay,
                None,
                jiff::Timestamp::UNIX_EPOCH,
            ));
        }
        let stored = self.object.status.get_or_insert_default();
        stored.auto_replay = status.clone().map(Box::new);
        stored.observed_generation = self.object.metadata.generation;
        (status.unwrap_or_default(), decision)
    }

    /// Starts the next run as soon as it is due, and ends it at once.
    fn run(&mut self, reason: Reason, settled: i64) -> AutoReplayStatus {
        if let Some(next) = self.reconcile().0.next_run_time {
            self.now = next.0.as_millisecond();
            self.reconcile();
        }
        let problem = (reason == Reason::Blocked).then(|| "OtherReaders".into());
        let end = End {
            at: to_time(self.now).expect("a time"),
            reason,
            settled,
            returned: if reason == Reason::MessagesReturned {
                10
            } else {
                0
            },
            has_timed_out: reason == Reason::SettledLate,
            problem,
            holds: std::mem::take(&mut self.holds),
        };
        assert!(
            self.replays
                .last_mut()
                .expect("a run")
                .end
                .replace(end)
                .is_none(),
            "a run was started"
        );
        self.reconcile().0
    }

    fn next_spec(&mut self, after: Millis) -> DLQReplaySpec {
        self.now += after;
        self.reconcile().1.create.expect("a run").spec
    }
}

fn failure(offset: i64) -> Failure {
    Failure {
        key: offset.unsigned_abs(),
        failed_at: offset,
        offset,
        ..Failure::default()
    }
}

fn traffic(percent_failing: u64) -> Option<Traffic> {
    let rate = Rate {
        records: 100,
        failed: percent_failing,
    };
    Some(Traffic {
        recent: rate,
        sustained: rate,
    })
}

fn ranges(ranges: &str) -> Vec<PartitionRanges> {
    vec![PartitionRanges {
        partition: 0,
        ranges: ranges.into(),
    }]
}

fn user_replay() -> ReplaySummary {
    ReplaySummary {
        name: "fix".into(),
        ..ReplaySummary::default()
    }
}

#[test]
fn run_names_the_due_messages() {
    let mut case = ReconcileCase::new(&[(2, 7), (3, 1), (5, 1)]);
    let replay = case.reconcile().1.create.expect("a run");
    let expected = json!({
        "causes": ["DeliveryLimit"], "maxAttempts": 5, "offsets": ranges("0-7"), "includeReplayed": false,
    });
    assert_eq!(
        (replay.name_any().as_str(), json!(replay.spec.selection)),
        ("orders-auto-1", expected)
    );
    assert_eq!(
        (
            replay.spec.on_unsendable,
            replay.spec.canary.max_returned.to_string()
        ),
        (OnUnsendable::Skip, "100%".into())
    );
    let (status, decision) = case.reconcile();
    assert_eq!(
        (status.state, decision.create),
        (State::Running, None),
        "one run at a time"
    );
}

#[test]
fn each_obstacle_prevents_a_run() {
    type Obstacle = fn(&mut ReconcileCase);
    let obstacles: [(Obstacle, State); 9] = [
        (|case| case.summary.unsettled = 1, State::WaitingForConsumer),
        (|case| case.object.spec.suspend = true, State::Suspended),
        (|case| case.is_ready = false, State::QueueNotReady),
        (|case| case.has_consumer = None, State::QueueNotReady),
        (|case| case.has_consumer = Some(false), State::NoConsumer),
        (|case| case.is_provisional = true, State::Counting),
        (|case| case.now = MINUTE / 2, State::Scheduled),
        (
            |case| case.replays.push(user_replay()),
            State::WaitingForReplay,
        ),
        (
            |case| {
                case.replays.push(ReplaySummary {
                    is_paused: true,
                    has_started: true,
                    ..user_replay()
                })
            },
            State::ReplayPaused,
        ),
    ];
    for (add, expected) in obstacles {
        let mut case = ReconcileCase::new(&[(0, 10)]);
        add(&mut case);
        let (status, decision) = case.reconcile();
        assert_eq!((status.state, decision.create), (expected, None));
    }
}

#[test]
fn open_messages_are_split_by_who_must_act() {
    let mut case = ReconcileCase::new(&[(1, 10), (5, 2), (7, 1)]);
    case.summary = OpenSummary {
        count: 20,
        pending: 17,
        unconfirmed: 2,
        lost: 2,
        ..case.summary
    };
    let (status, _) = case.reconcile();
    assert_eq!(
        (status.waiting, status.parked, status.outside_selection),
        (10, 3, 4)
    );
    assert_eq!(status.oldest_manual_time, to_time(0));
    assert_eq!(
        ReconcileCase::new(&[(1, 10)])
            .reconcile()
            .0
            .oldest_manual_time,
        None
    );

    let mut parked = ReconcileCase::new(&[(5, 2)]);
    assert!(!has_work(&parked.object, Some(&parked.count())));
    assert_eq!(parked.reconcile().0.state, State::Idle);
}

#[test]
fn traffic_decides_between_a_probe_and_a_full_run() {
    for (traffic, reason, state, offsets) in [
        (
            traffic(1),
            Reason::MessagesReturned,
            State::Scheduled,
            "0-99",
        ),
        (traffic(90), Reason::AllSettled, State::StillFailing, "0-9"),
        (None, Reason::MessagesReturned, State::BackingOff, "0-9"),
        (None, Reason::AllSettled, State::Scheduled, "0-99"),
    ] {
        let mut case = ReconcileCase::new(&[(0, 100)]);
        case.summary.traffic = traffic;
        for _ in 0..7 {
            let status = case.run(reason, 1);
            assert_eq!(
                (status.state, status.next_run_time),
                (state, to_time(case.now + MINUTE))
            );
        }
        assert_eq!(
            case.next_spec(MINUTE)
                .selection
                .expect("a selection")
                .offsets,
            ranges(offsets)
        );
    }
}

#[test]
fn run_that_settles_late_has_succeeded_and_the_next_waits_longer() {
    let mut case = ReconcileCase::new(&[(0, 100)]);
    assert_eq!(case.run(Reason::SettledLate, 1).stopped_runs, 0);
    assert_eq!(case.next_spec(5 * MINUTE).canary.step_timeout_seconds, 600);
}

#[test]
fn unconfirmed_message_is_retried_only_on_request_and_within_its_attempts() {
    for (retry_unconfirmed, attempts, expected) in [(false, 0, 0), (true, 0, 1), (true, 5, 0)] {
        let mut case = ReconcileCase::new(&[]);
        case.object
            .spec
            .auto_replay
            .as_mut()
            .expect("a policy")
            .retry_unconfirmed = retry_unconfirmed;
        case.summary.attempts = Attempts::new(vec![Failure {
            is_unconfirmed: true,
            attempts,
            ..failure(0)
        }]);
        let (status, decision) = case.reconcile();
        assert_eq!(
            [
                status.waiting,
                status.unconfirmed,
                decision.create.is_some().into()
            ],
            [expected; 3]
        );
    }
}

#[test]
fn block_outlasts_a_retry_and_a_new_spec_clears_it() {
    let mut case = ReconcileCase::new(&[(0, 10)]);
    let status = case.run(Reason::Blocked, 0);
    assert_eq!(
        (status.state, status.blocked_by.as_deref()),
        (State::Blocked, Some("OtherReaders"))
    );
    case.now += 10 * MINUTE;
    let (status, _) = case.reconcile();
    assert!(status.state == State::Running && status.is_blocked());
    case.run(Reason::Blocked, 0);
    case.now += MINUTE;
    case.object.metadata.generation = Some(2);
    let (status, decision) = case.reconcile();
    assert!(decision.create.is_some() && !status.is_blocked());
}

#[test]
fn running_replay_yields() {
    let changes: [fn(&mut ReconcileCase); 3] = [
        |case| case.object.spec.suspend = true,
        |case| case.object.spec.auto_replay = None,
        |case| case.replays.insert(0, user_replay()),
    ];
    for change in changes {
        let mut case = ReconcileCase::new(&[(0, 10)]);
        case.reconcile();
        assert!(case.reconcile().1.cancel.is_empty());
        change(&mut case);
        assert_eq!(case.reconcile().1.cancel, ["orders-auto-1"]);
    }
}

#[test]
fn deleted_run_has_ended_and_unrecorded_run_is_adopted() {
    let mut case = ReconcileCase::new(&[(0, 10)]);
    case.reconcile();
    case.object.status.get_or_insert_default().auto_replay = None;
    let (status, decision) = case.reconcile();
    assert_eq!(
        (status.last_run.map(|run| run.number), decision.create),
        (Some(1), None)
    );
    case.replays.clear();
    assert_eq!(case.reconcile().0.state, State::Scheduled);
}

#[test]
fn old_runs_are_deleted_unless_watched() {
    let mut case = ReconcileCase::new(&[(0, 10)]);
    for _ in 0..6 {
        case.run(Reason::AllSettled, 1);
    }
    case.replays[1].is_watched = true;
    assert_eq!(
        case.reconcile().1.delete,
        ["orders-auto-3", "orders-auto-1"]
    );
}

#[test]
fn held_messages_are_parked_and_excluded_until_they_are_closed() {
    let mut case = ReconcileCase::new(&[(0, 3)]);
    case.holds = vec![Hold {
        problem: "TooLarge".into(),
        messages: 2,
        offsets: ranges("0-1"),
    }];
    let status = case.run(Reason::NothingSelected, 0);
    assert_eq!(
        (
            status.waiting,
            status.parked,
            status.held,
            status.stopped_runs
        ),
        (1, 2, 2, 0)
    );
    case.now += MINUTE;
    let selection = case
        .reconcile()
        .1
        .create
        .and_then(|run| run.spec.selection)
        .expect("a run");
    assert_eq!(
        (selection.offsets, selection.exclude_offsets),
        (ranges("2"), ranges("0-1"))
    );

    case.summary.attempts = Attempts::new(vec![failure(1)]);
    let status = case.run(Reason::AllSettled, 1);
    assert_eq!(
        (status.state, status.parked, &status.holds[0].offsets),
        (State::Idle, 1, &ranges("1"))
    );
    assert!(!has_work(&case.object, Some(&case.count())));
}

#[test]
fn any_wait_becomes_overdue_after_max_delay() {
    assert_eq!(
        ReconcileCase::new(&[(0, 1)]).reconcile().0.overdue_time,
        to_time(61 * MINUTE + 1000)
    );
    let mut case = ReconcileCase::new(&[(5, 1)]);
    assert_eq!(case.reconcile().0.overdue_time, None);
    case.summary.unsettled = 1;
    case.reconcile();
    case.now += 10 * MINUTE;
    assert_eq!(case.reconcile().0.overdue_time, to_time(90 * MINUTE));
}

#[test]
fn blocked_messages_do_not_starve_those_with_more_attempts() {
    let mut case = ReconcileCase::new(&[(0, 1), (1, 10)]);
    case.run(Reason::Blocked, 0);
    assert_eq!(
        case.next_spec(MINUTE)
            .selection
            .expect("a selection")
            .offsets,
        ranges("0-10")
    );
}

fn preview_of(offsets: &str) -> serde_json::Value {
    let time = "2026-01-01T00:00:00Z";
    json!({
        "token": "pv1-0", "takenAt": time, "evaluationTime": time, "summary": "", "messages": 1, "entries": 1,
        "selectedOffsets": ranges(offsets),
    })
}

/// The operator has not yet seen that this preview was started.
fn request_for(offset: i64) -> ReplaySummary {
    let preview = preview_of(&offset.to_string());
    let spec = json!({"dlqRef": {"name": "orders"}, "action": "Replay"});
    let replay =
        json!({"metadata": {"name": "request"}, "spec": spec, "status": {"preview": preview}});
    let approval = Some(Approval {
        required: ApprovalScope::Always,
    });
    ReplaySummary::new(
        &serde_json::from_value(replay).expect("a DLQReplay"),
        approval,
        jiff::Timestamp::UNIX_EPOCH,
    )
    .expect("a summary")
}

#[test]
fn request_for_approval_keeps_only_its_messages_and_their_successors() {
    // A parked message otherwise lets its successors go.
    for attempts in [0, 5] {
        let mut case = ReconcileCase::new(&[(0, 4)]);
        let of_key = |offset| Failure {
            key: 9,
            sequence: offset,
            ..failure(offset)
        };
        case.summary.attempts = Attempts::new(vec![
            of_key(0),
            Failure {
                attempts,
                ..of_key(1)
            },
            of_key(2),
            failure(3),
        ]);
        case.replays.push(request_for(1));
        assert_eq!(
            case.next_spec(0).selection.expect("a selection").offsets,
            ranges("0,3")
        );
        assert!(case.reconcile().1.cancel.is_empty());

        case.replays.push(request_for(3));
        assert_eq!(case.reconcile().1.cancel, ["orders-auto-1"]);
    }
}

#[test]
fn forgotten_request_is_named_and_becomes_overdue() {
    let mut case = ReconcileCase::new(&[(0, 1)]);
    case.replays.push(request_for(0));
    let status = case.reconcile().0;
    assert_eq!(
        (status.state, status.replay.as_deref()),
        (State::WaitingForReplay, Some("request"))
    );
    assert!(status.overdue_time.is_some());
}

/// A preview with this annotation, some minutes after its creation.
fn prompt(annotation: &str, offsets: Option<&str>, minutes: i64) -> Option<ReplaySummary> {
    let replay = json!({
        "metadata": {"name": "prompt", "creationTimestamp": to_time(0), "annotations": {RESERVE: annotation}},
        "spec": {"dlqRef": {"name": "orders"}},
        "status": {"preview": offsets.map(preview_of)},
    });
    ReplaySummary::new(
        &serde_json::from_value(replay).unwrap(),
        None,
        to_time(minutes * MINUTE).unwrap().0,
    )
}

#[test]
fn prompt_reserves_for_ten_minutes() {
    let later = "1970-01-01T00:20:00Z";
    for (annotation, minutes, is_reserved) in [
        ("true", 9, true),
        ("true", 10, false),
        ("false", 0, false),
        (later, 19, false),
        (later, 29, true),
        (later, 30, false),
    ] {
        assert_eq!(
            prompt(annotation, Some("0"), minutes).is_some(),
            is_reserved,
            "{annotation} at {minutes}"
        );
    }
}

#[test]
fn prompt_keeps_its_key_until_a_message_is_about_to_expire() {
    for (expires_at, sent) in [(60 * MINUTE, "2"), (39 * MINUTE, "0-2")] {
        let mut case = ReconcileCase::new(&[(0, 3)]);
        let successor = Failure {
            key: 0,
            sequence: 1,
            expires_at: Some(expires_at),
            ..failure(1)
        };
        case.summary.attempts = Attempts::new(vec![failure(0), successor, failure(2)]);
        case.replays.extend(prompt("true", Some("0"), 0));
        assert_eq!(case.next_spec(0).selection.unwrap().offsets, ranges(sent));
        assert!(case.reconcile().1.cancel.is_empty());

        // A preview that has yet to be taken could select anything.
        case.replays.extend(prompt("true", None, 0));
        assert_eq!(case.reconcile().1.cancel, ["orders-auto-1"]);
    }
}

#[test]
fn pause_cancels_the_run_and_costs_no_backoff() {
    let mut case = ReconcileCase::new(&[(0, 5)]);
    assert!(case.reconcile().1.create.is_some());
    case.is_paused = true;
    let (status, decision) = case.reconcile();
    assert_eq!((status.state, decision.cancel.len()), (State::Paused, 1));

    let status = case.run(Reason::Cancelled, 0);
    assert_eq!((status.stopped_runs, status.overdue_time), (0, None));
    case.now += 60 * MINUTE;
    assert!(case.reconcile().1.create.is_none());
    case.is_paused = false;
    assert!(case.reconcile().1.create.is_some());
}
