use super::*;

fn sending(start: Start) -> History {
    history(vec![
        LedgerEntry::Start(start),
        LedgerEntry::Outcome(outcome("u", 1, 0, vec![sent("0", "10", "100", 1)])),
        LedgerEntry::Intent(Intent {
            settled: Some(Settled {
                batches: 1,
                ..Settled::default()
            }),
            ..intent("u", 2, "1-4")
        }),
        LedgerEntry::Outcome(outcome("u", 2, 1, vec![sent("1-4", "11-14", "102-105", 2)])),
    ])
}

fn tracked() -> Start {
    Start {
        tracks_settlement: true,
        ..start("u", "g")
    }
}

#[test]
fn message_is_unsettled_until_it_has_a_verdict() {
    let mut history = sending(tracked());
    assert_eq!(history.unsettled("g"), sets(0, "1-4"));
    assert!(history.unsettled("other").is_empty());
    history.add(LedgerEntry::End(End {
        uid: "u".into(),
        unsettled: sets(0, "2-4"),
        ..End::default()
    }));
    let late = LedgerEntry::Unconfirmed(Unconfirmed {
        uid: "u".into(),
        resolved: sets(0, "2"),
        skipped: sets(0, "3"),
        ..Unconfirmed::default()
    });
    history.add(late);
    assert_eq!(history.unsettled("g"), sets(0, "4"));
    history.add(LedgerEntry::Start(start("d", "g")));
    history.add(dismissed("d", 0, "4", "14"));
    assert!(history.unsettled("g").is_empty());
}

#[test]
fn sends_of_older_versions_and_copies_for_other_groups_are_never_unsettled() {
    let destination = Destination {
        topic: Some("scratch".into()),
        is_elsewhere: true,
        ..Destination::default()
    };
    for start in [
        start("u", "g"),
        Start {
            destination,
            settling_group: "other".into(),
            ..tracked()
        },
    ] {
        assert!(sending(start).unsettled("g").is_empty());
    }
}

#[test]
fn taken_back_message_keeps_its_attempts() {
    let mut history = sending(tracked());
    let entry = LedgerEntry::Unconfirmed(Unconfirmed {
        uid: "u".into(),
        taken_back: sets(0, "0-1"),
        ..Unconfirmed::default()
    });
    history.add(entry);
    let index = ReplayIndex::new(&history, DLQ, "g", None);
    assert_eq!(
        [0, 1, 2].map(|offset| index.returns_of_taken_back(0, offset)),
        [1, 2, 0]
    );
    assert_eq!(
        history
            .replay("u")
            .complete()
            .unwrap()
            .sent_or_uncertain_to(None),
        sets(0, "2-4")
    );
}

#[test]
fn return_after_the_end_is_told_from_a_settlement() {
    let mut history = sending(tracked());
    history.add(LedgerEntry::Unconfirmed(Unconfirmed {
        uid: "u".into(),
        resolved: sets(0, "1-2"),
        returned: sets(0, "1"),
        ..Unconfirmed::default()
    }));
    assert_eq!(
        [1, 2].map(|offset| history.started("u").complete().unwrap().verdict(0, offset)),
        [Verdict::Returned, Verdict::Unknown]
    );
}

#[test]
fn only_a_recorded_settlement_without_a_blind_spot_is_processed() {
    use Verdict::*;
    let verdicts = |history: &History| {
        [0, 1, 2, 3, 4].map(|offset| history.started("u").complete().unwrap().verdict(0, offset))
    };
    assert_eq!(
        verdicts(&sending(tracked())),
        [NoFailureSeen, Unsettled, Unsettled, Unsettled, Unsettled]
    );
    let end = End {
        uid: "u".into(),
        returned: sets(0, "1"),
        unsettled: sets(0, "2-4"),
        at: 5,
        ..End::default()
    };
    let late = super::Unconfirmed {
        uid: "u".into(),
        resolved: sets(0, "2-3"),
        processed: sets(0, "2"),
        skipped: sets(0, "4"),
        at: 9,
        ..super::Unconfirmed::default()
    };
    let older = [Unknown, Returned, Unknown, Unknown, Unconfirmed];
    for (start, saw_all_failures, expected) in [
        (
            tracked(),
            true,
            [
                Processed { at: 5 },
                Returned,
                Processed { at: 9 },
                Unknown,
                Unconfirmed,
            ],
        ),
        (
            tracked(),
            false,
            [
                NoFailureSeen,
                Returned,
                Processed { at: 9 },
                Unknown,
                Unconfirmed,
            ],
        ),
        (start("u", "g"), true, older),
        (
            Start {
                settling_group: "other".into(),
                ..tracked()
            },
            true,
            older,
        ),
    ] {
        let mut history = sending(start);
        history.add(LedgerEntry::End(End {
            saw_all_failures,
            ..end.clone()
        }));
        history.add(LedgerEntry::Unconfirmed(late.clone()));
        assert_eq!(verdicts(&history), expected);
    }
}
