use super::*;
use crate::dead_letter::DeadLetterId;
use ActionKind::{Dismissed as WasDismissed, Sent, Skipped};

/// What a replay does with dead letter 0, whose message is `at(10)`.
#[derive(Clone, Copy, Debug)]
enum Step {
    Send,
    SendUnconfirmed,
    Interrupt,
    Dismiss,
    Reopen,
}

fn entries(uid: &str, step: Step) -> Vec<LedgerEntry> {
    let moves = vec![ordered(&[0], "10", "100")];
    let send = LedgerEntry::Outcome(outcome(uid, 1, 0, moves.clone()));
    let skipped = Unconfirmed {
        uid: uid.into(),
        skipped: sets(0, "0"),
        ..Unconfirmed::default()
    };
    let aborted = Uncertain {
        planned: Vec::new(),
        uid: uid.into(),
        step: 1,
        number: 0,
        moves,
        unlocated: PartitionSets::new(),
        at: 1,
    };
    let LedgerEntry::Dismissed(marked) = dismissed(uid, 0, "0", "10") else {
        unreachable!()
    };
    let mut entries = vec![LedgerEntry::Start(start(uid, "g"))];
    entries.extend(match step {
        Step::Send => vec![send],
        Step::SendUnconfirmed => vec![send, LedgerEntry::Unconfirmed(skipped)],
        Step::Interrupt => vec![LedgerEntry::Uncertain(aborted)],
        Step::Dismiss => vec![LedgerEntry::Dismissed(marked)],
        Step::Reopen => vec![LedgerEntry::Reopened(marked)],
    });
    entries
}

/// Ends the replays whose bit is set in `archived`, each followed by enough others to fill its
/// block.
fn history_of(steps: &[Step], archived: usize) -> History {
    let end = |uid: &str| {
        LedgerEntry::End(End {
            uid: uid.into(),
            ..End::default()
        })
    };
    let mut all = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        let uid = index.to_string();
        all.extend(entries(&uid, *step));
        if archived & (1 << index) != 0 {
            let filler = Start {
                reason: Some("x".repeat(70_000)),
                ..start(&format!("filler-{uid}"), "g")
            };
            all.extend([end(&uid), end(&filler.uid), LedgerEntry::Start(filler)]);
        }
    }
    history(all)
}

#[test]
fn reopening_restores_what_was_in_effect_before_the_dismissal() {
    use Step::*;
    let cases: [(&[Step], _, &[&str]); 8] = [
        (&[Dismiss, Reopen], None, &[]),
        (&[Dismiss, Reopen, Dismiss], Some(WasDismissed), &["2"]),
        (&[Dismiss, Dismiss, Reopen], Some(WasDismissed), &["0"]),
        (&[Dismiss, Dismiss, Reopen, Reopen], None, &[]),
        (&[SendUnconfirmed, Dismiss, Reopen], Some(Skipped), &[]),
        (&[Send, Dismiss, Reopen], Some(Sent), &[]),
        (&[Dismiss, Send, Reopen], Some(Sent), &[]),
        (&[Send, Dismiss, Reopen, Interrupt], Some(Sent), &[]),
    ];
    for (steps, expected, dismissals) in cases {
        for archived in [0, 0b0101, 0b1010, 0b1111] {
            let history = history_of(steps, archived);
            let index = ReplayIndex::new(&history, DLQ, "g", None);
            let of_any_id = index
                .of_any_id(&redrive_kafka::Coordinates::new("orders", 3, 10))
                .pop();
            let duplicate = DeadLetterId {
                partition: 0,
                offset: 7,
            };
            let lookups = [
                index.of_dead_letter(0, 0),
                index.of_record(at(10)),
                index.of_message(duplicate, &[at(10)]).action,
                of_any_id.map(|(_, action)| action),
            ];
            assert_eq!(
                lookups.map(|action| Some(action?.kind)),
                [expected; 4],
                "{steps:?}, {archived:b}"
            );
            let in_effect = history.dismissals(&sets(0, "0"));
            assert_eq!(
                Vec::from_iter(in_effect.iter().map(|(replay, _)| &replay.start().uid)),
                dismissals
            );
        }
    }
}

#[test]
fn reopened_message_awaits_its_verdict_again() {
    let mut history = history(entries("u", Step::Send));
    history.add(LedgerEntry::Start(Start {
        tracks_settlement: true,
        ..start("u", "g")
    }));
    for entry in entries("d", Step::Dismiss) {
        history.add(entry);
    }
    assert!(history.unsettled("g").is_empty());
    for entry in entries("r", Step::Reopen) {
        history.add(entry);
    }
    assert_eq!(history.unsettled("g"), sets(0, "0"));
}

#[test]
fn reopening_round_trips() {
    let start = LedgerEntry::Start(Start {
        dismisses: true,
        reopens: true,
        ..start("r", "g")
    });
    for entry in [start, entries("r", Step::Reopen).remove(1)] {
        let value = codec::encode(&entry);
        assert_eq!(
            codec::decode(entry.key(DLQ).as_bytes(), Some(&value)).unwrap(),
            entry
        );
    }
}
