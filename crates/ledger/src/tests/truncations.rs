use super::*;
use crate::dead_letter::DeadLetterId;

/// Partition 0 is cut back to offset 2, after every replay that has the default time.
fn truncation() -> LedgerEntry {
    let truncation = Truncation {
        partition: 0,
        from: 2,
        found_at: 5,
        leader_epoch: None,
    };
    Evidence::of_truncation("g", truncation)
}

fn replay(uid: &str, started_at: i64, sent: Move, has_ended: bool) -> Vec<LedgerEntry> {
    let start = Start {
        at: started_at,
        ..start(uid, "g")
    };
    let mut entries = vec![
        LedgerEntry::Start(start),
        LedgerEntry::Outcome(outcome(uid, 1, 0, vec![sent])),
    ];
    if has_ended {
        entries.push(LedgerEntry::End(End {
            uid: uid.into(),
            ..End::default()
        }));
    }
    entries
}

#[test]
fn truncation_frees_the_offsets_and_keeps_the_messages_closed() {
    for has_ended in [false, true] {
        let mut entries = replay("old", 1, ordered(&[1, 2, 3], "11-13", "101-103"), has_ended);
        entries.push(truncation());
        entries.extend(replay("new", 6, ordered(&[3], "23", "123"), has_ended));
        let index = ReplayIndex::new(&history(entries), DLQ, "g", None);

        let sender = |offset| Some(index.of_dead_letter(0, offset)?.replay.uid.clone());
        assert_eq!(
            [1, 2, 3].map(sender),
            [Some("old".into()), None, Some("new".into())]
        );
        let sent = index.of_record(at(12)).expect("the message stays closed");
        assert_eq!(sent.replay.dlq_ends, [(0, 2)].into());
    }
}

#[test]
fn truncation_frees_dead_letters_that_are_their_own_source() {
    let sent = Move {
        source: TopicPartition::new("dlq", 0),
        source_id: DLQ,
        ..sent("1-2", "1-2", "101-102", 1)
    };
    let mut entries = replay("old", 1, sent, true);
    let LedgerEntry::Start(start) = &mut entries[0] else {
        panic!("expected a start entry")
    };
    start.dead_letter_topic = "dlq".into();
    start.destination.topic = Some("orders".into());
    entries.push(truncation());
    let index = ReplayIndex::new(&history(entries), DLQ, "g", None);
    let is_closed = |offset| {
        index
            .of_record(Position {
                topic: "dlq",
                id: DLQ,
                partition: 0,
                offset,
            })
            .is_some()
    };
    assert_eq!([1, 2].map(is_closed), [true, false]);
}

#[test]
fn earlier_dismissals_and_rewinds_end_at_the_truncation() {
    let mut rewind = Rewind {
        dead_letter_ends: [(0, 4)].into(),
        ..Rewind::default()
    };
    rewind.insert(at(0).id, at(0).partition, 0);
    let history = history(vec![
        LedgerEntry::Start(start("old", "g")),
        dismissed("old", 0, "1-3", "11-13"),
        Evidence::of_rewind("g", rewind, 1),
        truncation(),
    ]);
    assert_eq!(history.dismissals(&sets(0, "0-9"))[0].1, sets(0, "1"));
    let is_covered = |offset| {
        history.rewinds["g"].covers(
            at(20),
            DeadLetterId {
                partition: 0,
                offset,
            },
        )
    };
    assert_eq!([1, 2].map(is_covered), [true, false]);
}
