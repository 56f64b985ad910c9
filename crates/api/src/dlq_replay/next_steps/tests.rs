use super::NextStepType::*;
use super::*;
use crate::{AUTO_REPLAY_RUN, DLQReplayStatus, Progress, Time, outcome};
use serde_json::json;

fn ended(reason: Reason, progress: Progress) -> DLQReplay {
    let spec = json!({"dlqRef": {"name": "q"}, "action": "Replay"});
    let mut replay = DLQReplay::new("try", serde_json::from_value(spec).unwrap());
    let returned = json!({"partition": 0, "offset": 3, "deadLetterPartition": 0, "deadLetterOffset": 200, "inSameQueue": true, "cause": "Rejected", "message": ""});
    let mut status = DLQReplayStatus {
        returned: (0..progress.returned.min(1))
            .map(|_| serde_json::from_value(returned.clone()).unwrap())
            .collect(),
        progress: Some(progress),
        ..DLQReplayStatus::default()
    };
    outcome::set(
        &mut status.conditions,
        reason,
        "",
        None,
        &Time(jiff::Timestamp::UNIX_EPOCH),
    );
    replay.status = Some(status);
    replay
}

fn returns(sent: i64, settled: i64, returned: i64, remaining: i64) -> Progress {
    Progress {
        sent,
        settled,
        returned,
        remaining,
        ..Progress::default()
    }
}

fn advice(replay: &DLQReplay) -> Advice {
    Advice::new(replay, "q", Leftovers::at_end(replay))
}

fn types(replay: &DLQReplay) -> Vec<NextStepType> {
    advice(replay).steps.iter().map(|step| step.type_).collect()
}

#[test]
fn steps_after_returns_depend_on_what_succeeded_and_is_left() {
    let table: [(_, &[_]); 4] = [
        (returns(120, 0, 120, 30), &[SendRest, InspectReturned]),
        (returns(120, 119, 1, 30), &[SendOthers, SendRest]),
        (
            returns(120, 119, 1, 0),
            &[InspectReturned, SendRest, EditReturned, DismissReturned],
        ),
        (
            returns(1, 0, 1, 19),
            &[SendRest, SendOthers, InspectReturned],
        ),
    ];
    for (progress, expected) in table {
        assert_eq!(
            types(&ended(Reason::MessagesReturned, progress.clone())),
            expected,
            "{progress:?}"
        );
    }
    let first_of_twenty = advice(&ended(Reason::MessagesReturned, returns(1, 0, 1, 19)));
    assert_eq!(
        first_of_twenty.steps[1].command,
        "rest try --skip-returned --tolerate 5%"
    );
}

#[test]
fn one_step_is_recommended_and_it_never_dismisses_or_resends() {
    let unconfirmed = Progress {
        unconfirmed: Some(2),
        ..returns(10, 7, 1, 5)
    };
    for reason in Reason::ALL {
        for progress in [
            returns(10, 10, 0, 5),
            returns(10, 9, 1, 0),
            returns(10, 0, 10, 5),
            unconfirmed.clone(),
        ] {
            let mut replay = ended(reason, progress);
            replay.status.as_mut().unwrap().expired =
                serde_json::from_value(json!([{"partition": 0, "ranges": "1-2"}])).unwrap();
            let steps = advice(&replay).steps;
            let Some((first, others)) = steps.split_first() else {
                continue;
            };
            assert!(
                first.recommended && others.iter().all(|step| !step.recommended),
                "{reason}: {steps:?}"
            );
            assert!(
                ![
                    DismissReturned,
                    DismissUnconfirmed,
                    DismissNew,
                    SendUnconfirmed
                ]
                .contains(&first.type_),
                "{reason}"
            );
        }
    }
}

#[test]
fn resending_is_not_advised_while_a_consumer_may_receive_the_messages() {
    let mut replay = ended(
        Reason::Interrupted,
        Progress {
            uncertain: 2,
            unconfirmed: Some(2),
            ..Progress::default()
        },
    );
    assert_eq!(
        types(&replay),
        [ListUnconfirmed, SendUnconfirmed, DismissUnconfirmed]
    );
    assert_eq!(advice(&replay).steps[1].command, "rest try --unconfirmed");
    replay.status.as_mut().unwrap().watch = Some(Watch {
        active: true,
        ..Watch::default()
    });
    assert_eq!(types(&replay), [ListUnconfirmed]);
}

#[test]
fn automatic_replay_asks_for_no_action() {
    for reason in [Reason::MessagesReturned, Reason::WithinTolerance] {
        let mut replay = ended(reason, returns(10, 0, 10, 5));
        replay
            .labels_mut()
            .insert(AUTO_REPLAY_RUN.into(), "1".into());
        assert_eq!(types(&replay), [ShowQueue]);
    }
}

#[test]
fn messages_that_returned_to_another_queue_cannot_be_selected() {
    let mut replay = ended(Reason::MessagesReturned, returns(1, 0, 1, 0));
    replay.status.as_mut().unwrap().returned[0].in_same_queue = Some(false);
    let commands: Vec<_> = advice(&replay)
        .steps
        .into_iter()
        .map(|step| step.command)
        .collect();
    assert_eq!(commands, ["message q 0@3"]);
}

#[test]
fn nothing_is_advised_once_the_messages_are_closed() {
    let replay = ended(
        Reason::MessagesReturned,
        Progress {
            unconfirmed: Some(1),
            ..returns(10, 0, 9, 5)
        },
    );
    assert_eq!(
        Advice::new(&replay, "q", Leftovers::default()),
        Advice::default()
    );
}

#[test]
fn step_of_a_newer_operator_still_parses() {
    assert_eq!(
        serde_json::from_value::<NextStepType>(json!("Future")).unwrap(),
        Unknown
    );
}

#[test]
fn messages_that_returned_only_from_an_earlier_replay_are_not_dismissed_or_skipped() {
    let time = "2026-01-01T00:00:00Z";
    let preview = json!({"token": "t", "takenAt": time, "evaluationTime": time, "summary": "", "messages": 50, "entries": 50, "alreadyReplayed": {"messages": 20}});
    let mut replay = ended(Reason::MessagesReturned, returns(1, 0, 1, 49));
    replay.status.as_mut().unwrap().preview = serde_json::from_value(preview).unwrap();
    let commands: Vec<_> = advice(&replay)
        .steps
        .into_iter()
        .map(|step| step.command)
        .collect();
    assert_eq!(
        commands,
        [
            "rest try",
            "rest try --exclude 0@200 --tolerate 5%",
            "message q 0@200"
        ]
    );

    // The status lists only one of these two.
    replay.status.as_mut().unwrap().progress = Some(returns(2, 0, 2, 48));
    assert_eq!(types(&replay), [SendRest, InspectReturned]);
}

#[test]
fn unconfirmed_and_unsent_messages_get_one_suggestion_each() {
    let replay = ended(
        Reason::Unconfirmed,
        Progress {
            unconfirmed: Some(2),
            ..returns(10, 8, 0, 5)
        },
    );
    assert_eq!(
        Vec::from_iter(advice(&replay).suggested().map(|step| step.type_)),
        [ListUnconfirmed, SendRest]
    );
}

#[test]
fn edit_keeps_the_consents() {
    let mut replay = ended(Reason::WithinTolerance, returns(10, 9, 1, 0));
    replay.spec.allow_other_readers = vec!["cache-*".into()];
    assert_eq!(
        advice(&replay).steps[2].command,
        "edit q 0@200 --allow-reader 'cache-*'"
    );
}
