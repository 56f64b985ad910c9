mod archive;
mod packs;
mod reopening;
mod truncations;
mod verdicts;

use super::*;
use futures::FutureExt;
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use redrive_kafka::TopicPartition;
use redrive_kafka::offset_set::{OffsetSet, PartitionSets};
use std::collections::BTreeMap;

const DLQ: TopicId = TopicId::from_u128(7);

fn offsets(text: &str) -> OffsetSet {
    OffsetSet::parse(text).unwrap()
}

fn sets(partition: i32, text: &str) -> PartitionSets {
    PartitionSets::from([(partition, offsets(text))])
}

fn start(uid: &str, group: &str) -> Start {
    Start {
        uid: uid.into(),
        namespace: "shop".into(),
        name: format!("replay-{uid}"),
        group: group.into(),
        token: "t".into(),
        spec_digest: "d".into(),
        reason: None,
        requested_by: None,
        strategy: "Canary".into(),
        selected: sets(0, "0-99"),
        topics: BTreeMap::from([("orders".into(), TopicId::from_u128(1))]),
        settling_group: group.into(),
        dead_letter_ends: BTreeMap::from([(0, 100)]),
        at: 1,
        ..Start::default()
    }
}

fn intent(uid: &str, step: u32, dlq_offsets: &str) -> Intent {
    let dlq_offsets = sets(0, dlq_offsets);
    Intent {
        uid: uid.into(),
        step,
        size: dlq_offsets[&0].len(),
        dlq_offsets,
        at: 1,
        ..Intent::default()
    }
}

/// Builds a move from dead-letter partition 0 and source `orders-3` back to `orders-3`.
fn sent(dlq_offsets: &str, sources: &str, targets: &str, attempt: u32) -> Move {
    Move {
        dlq_partition: 0,
        dlq_offsets: offsets(dlq_offsets),
        origins: None,
        source: TopicPartition::new("orders", 3),
        source_id: TopicId::from_u128(1),
        source_offsets: offsets(sources),
        target: TopicPartition::new("orders", 3),
        target_id: TopicId::from_u128(1),
        target_offsets: offsets(targets),
        attempt,
        dlq_order: Vec::new(),
    }
}

fn at(offset: i64) -> Position<'static> {
    Position {
        topic: "orders",
        id: TopicId::from_u128(1),
        partition: 3,
        offset,
    }
}

/// Builds a move of these dead letters, in this order, with the given origins.
fn ordered(dlq_offsets: &[i64], origins: &str, targets: &str) -> Move {
    let mut sent = sent("", origins, targets, 1);
    sent.set_dlq_offsets(dlq_offsets);
    Move {
        origins: Some(Origins {
            offsets: offsets(origins),
            ..Origins::new(at(0).partition())
        }),
        ..sent
    }
}

fn outcome(uid: &str, step: u32, batch: u32, moves: Vec<Move>) -> Outcome {
    Outcome {
        uid: uid.into(),
        step,
        batch,
        moves,
        at: i64::from(100 * step + batch),
        ..Outcome::default()
    }
}

fn dismissed(uid: &str, number: u32, dlq_offsets: &str, sources: &str) -> LedgerEntry {
    let dismissal = Dismissal {
        dlq_partition: 0,
        dlq_offsets: offsets(dlq_offsets),
        origins: None,
        source: TopicPartition::new("orders", 3),
        source_id: TopicId::from_u128(1),
        source_offsets: offsets(sources),
    };
    LedgerEntry::Dismissed(Dismissed {
        uid: uid.into(),
        number,
        dismissals: vec![dismissal],
        gone: PartitionSets::new(),
        at: 400,
    })
}

/// Runs a lookup that needs nothing from Kafka.
trait Complete<T>: Future<Output = Result<T, LedgerError>> + Sized {
    fn complete(self) -> T {
        self.now_or_never().unwrap().unwrap()
    }
}

impl<T, F: Future<Output = Result<T, LedgerError>>> Complete<T> for F {}

fn history(entries: Vec<LedgerEntry>) -> History {
    let mut history = History::default();
    for entry in entries {
        history.add(entry);
    }
    history
}

fn claim(operator: &str, term: u64) -> LedgerEntry {
    LedgerEntry::Claim(Claim {
        operator: operator.into(),
        installation: "i".into(),
        term,
        at: 0,
        transactional_id_prefix: None,
    })
}

fn owned() -> LedgerEntry {
    LedgerEntry::Owned(Owned {
        topic: "dlq.orders".into(),
        adopted: false,
        at: 0,
    })
}

#[test]
fn ownership_entry_is_not_a_send() {
    assert!(history(vec![owned()]).is_empty());
    let decoded = codec::decode(owned().key(DLQ).as_bytes(), Some(&codec::encode(&owned())));
    assert_eq!(decoded.unwrap(), owned());
    let mut summary = LedgerSummary::default();
    summary.add(
        DLQ,
        &LedgerEntry::Owned(Owned {
            topic: "dlq.orders".into(),
            adopted: false,
            at: 0,
        }),
        0,
    );
    assert_eq!(
        summary.owned(DLQ).map(|owned| owned.topic.as_str()),
        Some("dlq.orders")
    );
    assert_eq!(
        (summary.owned(TopicId::from_u128(8)), summary.revision(DLQ)),
        (None, 0)
    );
}

#[test]
fn keys_identify_topic_kind_and_entry() {
    let key = |entry: LedgerEntry| entry.key(DLQ).replace(&DLQ.to_string(), "ID");
    assert_eq!(key(claim("a", 1)), "ID/claim");
    assert_eq!(key(LedgerEntry::Start(start("u", "g"))), "ID/start/u");
    assert_eq!(key(LedgerEntry::Intent(intent("u", 3, "1"))), "ID/intent/u");
    assert_eq!(
        key(LedgerEntry::Outcome(outcome("u", 3, 8, vec![]))),
        "ID/outcome/u/3/8"
    );
    let uncertain = Uncertain {
        planned: Vec::new(),
        uid: "u".into(),
        step: 3,
        number: 1,
        moves: vec![],
        unlocated: sets(0, "1"),
        at: 0,
    };
    assert_eq!(key(LedgerEntry::Uncertain(uncertain)), "ID/uncertain/u/3/1");
    assert_eq!(key(dismissed("u", 4, "1", "1")), "ID/dismissed/u/4");
    assert_eq!(key(owned()), "ID/owned");
    assert_eq!(
        key(LedgerEntry::Release(Release {
            uid: "u".into(),
            at: 0
        })),
        "ID/release/u"
    );
}

#[test]
fn value_matches_the_documented_format() {
    let text = String::from_utf8(codec::encode(&claim("pod-1", 4))).unwrap();
    let expected =
        r#"{"v":6,"kind":"claim","entry":{"operator":"pod-1","installation":"i","term":4,"at":0}}"#;
    assert_eq!(text, expected);
}

#[test]
fn default_fields_are_omitted() {
    let (plain, intent) = (start("u", "g"), intent("u", 1, "1"));
    for entry in [
        LedgerEntry::Start(plain.clone()),
        LedgerEntry::Intent(intent),
    ] {
        let text = String::from_utf8(codec::encode(&entry)).unwrap();
        assert!(
            !text.contains("destination") && !text.contains("settled\""),
            "{text}"
        );
        let decoded = codec::decode(entry.key(DLQ).as_bytes(), Some(text.as_bytes())).unwrap();
        assert_eq!(decoded, entry);
    }
    let destination = Destination {
        topic: Some("scratch".into()),
        error_headers: true,
        ..Destination::default()
    };
    let text = String::from_utf8(codec::encode(&LedgerEntry::Start(Start {
        destination,
        ..plain
    })))
    .unwrap();
    assert!(
        text.contains(r#""destination":{"topic":"scratch","error_headers":true}"#),
        "{text}"
    );
}

#[test]
fn invalid_record_names_the_cause() {
    let key = claim("a", 1).key(DLQ);
    let decode = |key: &str, value: &str| codec::decode(key.as_bytes(), Some(value.as_bytes()));
    let valid = String::from_utf8(codec::encode(&claim("a", 1))).unwrap();
    assert!(decode(&key, &valid).is_ok());

    assert!(matches!(
        decode("claim", &valid),
        Err(DecodeError::InvalidKey(_))
    ));
    assert!(matches!(
        codec::decode(key.as_bytes(), None),
        Err(DecodeError::MissingValue)
    ));
    assert!(matches!(
        decode(&format!("{DLQ}/start/u"), &valid),
        Err(DecodeError::KeyMismatch { .. })
    ));
    for version in [0, 7, 16, 60] {
        let unknown = valid.replace("\"v\":6", &format!("\"v\":{version}"));
        assert!(matches!(
            decode(&key, &unknown),
            Err(DecodeError::UnsupportedVersion { found }) if found == version
        ));
    }
    let other = valid.replace("\"claim\",", "\"future\",");
    assert!(
        matches!(decode(&key, &other), Err(DecodeError::UnknownKind(kind)) if kind == "future")
    );
    assert!(matches!(
        decode(&key, "{\"v\":1,\"kind\":\"claim\",\"entry\":{}}"),
        Err(DecodeError::InvalidValue(_))
    ));
    assert!(matches!(
        decode(&key, ""),
        Err(DecodeError::InvalidValue(_))
    ));
}

#[test]
fn highest_term_wins_then_latest_claim() {
    let winner = |claims: [(&str, u64); 3]| {
        history(claims.map(|(operator, term)| claim(operator, term)).into())
            .claim
            .unwrap()
            .operator
    };
    assert_eq!(winner([("a", 1), ("b", 3), ("late", 2)]), "b");
    assert_eq!(winner([("a", 1), ("b", 3), ("again", 3)]), "again");
}

#[test]
fn terms_of_different_installations_are_not_compared() {
    let foreign = Claim {
        operator: "c".into(),
        installation: "elsewhere".into(),
        term: 1,
        at: 0,
        transactional_id_prefix: None,
    };
    let history = history(vec![claim("a", 9), LedgerEntry::Claim(foreign.clone())]);
    assert_eq!(history.claim, Some(foreign));
}

#[test]
fn step_can_be_interrupted_twice() {
    let uncertain = |number, offsets: &str| {
        let unlocated = sets(0, offsets);
        LedgerEntry::Uncertain(Uncertain {
            planned: Vec::new(),
            uid: "u".into(),
            step: 1,
            number,
            moves: vec![],
            unlocated,
            at: 0,
        })
    };
    let history = history(vec![
        LedgerEntry::Start(start("u", "g")),
        uncertain(1, "5"),
        uncertain(0, "2-3"),
        uncertain(1, "6"),
    ]);
    assert_eq!(
        history.replay("u").complete().unwrap().uncertain_offsets(),
        sets(0, "2-3,6")
    );
}

#[test]
fn intent_is_unresolved_until_sent_or_uncertain() {
    let mut entries = vec![
        LedgerEntry::Start(start("u", "g")),
        LedgerEntry::Intent(intent("u", 1, "0-9")),
        LedgerEntry::Outcome(outcome("u", 1, 0, vec![sent("0-9", "0-9", "100-109", 1)])),
        LedgerEntry::Intent(intent("u", 2, "10-29")),
    ];
    assert_eq!(
        history(entries.clone())
            .replay("u")
            .complete()
            .unwrap()
            .unresolved(),
        sets(0, "10-29")
    );
    entries.push(LedgerEntry::Outcome(outcome(
        "u",
        2,
        0,
        vec![sent("10-14", "10-14", "111-115", 1)],
    )));
    assert_eq!(
        history(entries.clone())
            .replay("u")
            .complete()
            .unwrap()
            .unresolved(),
        sets(0, "15-29")
    );
    let moves = vec![sent("15-16", "15-16", "117-118", 1)];
    let unlocated = sets(0, "20");
    entries.push(LedgerEntry::Uncertain(Uncertain {
        planned: Vec::new(),
        uid: "u".into(),
        step: 2,
        number: 0,
        moves,
        unlocated,
        at: 5,
    }));
    let replay = history(entries).replay("u").complete().unwrap();
    assert_eq!(replay.unresolved(), sets(0, "17-19,21-29"));
    assert_eq!(replay.sent(), sets(0, "0-14"));
    assert_eq!(replay.uncertain_offsets(), sets(0, "15-16,20"));
}

#[test]
fn no_claim_closes_the_intent_of_a_plain_batch() {
    let plain = Intent {
        producer_id: Some(7),
        ..intent("u", 1, "0-9")
    };
    let in_doubt = |intent: &Intent, later: Vec<LedgerEntry>| {
        let begun = [
            LedgerEntry::Start(start("u", "g")),
            LedgerEntry::Intent(intent.clone()),
        ];
        let history = history(
            [claim("a", 1)]
                .into_iter()
                .chain(begun)
                .chain(later)
                .collect(),
        );
        (
            history.in_doubt("g").count(),
            history.open_intents().count(),
        )
    };
    let outcome = |letters| {
        LedgerEntry::Outcome(outcome("u", 1, 0, vec![sent(letters, letters, letters, 1)]))
    };

    assert_eq!(in_doubt(&plain, vec![claim("b", 2)]), (10, 1));
    assert_eq!(in_doubt(&plain, vec![outcome("0-3")]), (6, 1));
    assert_eq!(in_doubt(&plain, vec![outcome("0-9")]), (0, 0));
    assert_eq!(
        in_doubt(&plain, vec![LedgerEntry::Intent(plain.withdrawn())]),
        (0, 0)
    );

    let transactional = intent("u", 1, "0-9");
    assert_eq!(in_doubt(&transactional, vec![]), (10, 0));
    assert_eq!(in_doubt(&transactional, vec![claim("b", 2)]), (0, 0));
}

/// Another dead letter of such a message would otherwise be pending, and be sent unasked.
#[test]
fn unlocated_record_puts_its_message_in_doubt() {
    let uncertain = Uncertain {
        uid: "u".into(),
        step: 1,
        number: 0,
        moves: Vec::new(),
        unlocated: sets(0, "0,3"),
        planned: vec![ordered(&[2, 1, 3, 0], "10-13", "")],
        at: 3,
    };
    let history = history(vec![
        LedgerEntry::Start(start("u", "g")),
        LedgerEntry::Uncertain(uncertain),
    ]);

    let index = ReplayIndex::new(&history, DLQ, "g", None);
    let latest = |offset| {
        index
            .of_record(at(offset))
            .map(|action| (action.kind, action.attempt))
    };
    let interrupted = Some((ActionKind::Interrupted, 1));
    assert_eq!(
        [10, 11, 12, 13].map(latest),
        [None, None, interrupted, interrupted]
    );
}

#[test]
fn unlocated_records_count_for_every_possible_target() {
    let uncertain = Uncertain {
        planned: Vec::new(),
        uid: "u".into(),
        step: 1,
        number: 0,
        moves: vec![],
        unlocated: sets(0, "5"),
        at: 0,
    };
    let to = |topic: Option<&str>, is_elsewhere| {
        let destination = Destination {
            topic: topic.map(str::to_owned),
            is_elsewhere,
            ..Destination::default()
        };
        let start = Start {
            destination,
            ..start("u", "g")
        };
        let history = history(vec![
            LedgerEntry::Start(start),
            LedgerEntry::Uncertain(uncertain.clone()),
        ]);
        [None, Some("scratch"), Some("other")].map(|topic| {
            let index = ReplayIndex::new(&history, DLQ, "g", topic);
            let is_handled = !history
                .replay("u")
                .complete()
                .unwrap()
                .sent_or_uncertain_to(topic)
                .is_empty();
            assert_eq!(
                is_handled,
                index.of_dead_letter(0, 5).is_some(),
                "the preview and the start see the same"
            );
            is_handled
        })
    };
    assert_eq!(to(None, false), [true, false, false]);
    assert_eq!(to(Some("scratch"), true), [false, true, false]);
    assert_eq!(to(Some("scratch"), false), [true, true, false]);
}

#[test]
fn skipped_dead_letters_are_resolved_but_not_sent() {
    let with_skips = Outcome {
        skipped: sets(0, "3-4"),
        ..outcome("u", 1, 0, vec![sent("0-2", "0-2", "100-102", 1)])
    };
    let entries = vec![
        LedgerEntry::Start(Start {
            skipped: sets(0, "50"),
            ..start("u", "g")
        }),
        LedgerEntry::Intent(intent("u", 1, "0-9")),
        LedgerEntry::Outcome(with_skips),
    ];
    let replay = history(entries).replay("u").complete().unwrap();
    assert_eq!(
        (replay.sent(), replay.skipped()),
        (sets(0, "0-2"), sets(0, "3-4,50"))
    );
    assert_eq!(replay.unresolved(), sets(0, "5-9"));
}

#[test]
fn dismissals_are_indexed_by_source() {
    let gone = Dismissed {
        uid: "u".into(),
        number: 2,
        dismissals: vec![],
        gone: sets(1, "7"),
        at: 5,
    };
    let entries = vec![
        LedgerEntry::Start(start("u", "g")),
        dismissed("u", 0, "0-1", "10,12"),
        LedgerEntry::Dismissed(gone),
        dismissed("u", 0, "0-1", "10,12"),
    ];
    let history = history(entries);
    let both = PartitionSets::from([(0, offsets("0-1")), (1, offsets("7"))]);
    assert_eq!(history.replay("u").complete().unwrap().dismissed(), both);
    let index = ReplayIndex::new(&history, DLQ, "g", None);
    let by = |offset| {
        index
            .of_record(at(offset))
            .map(|action| (action.kind, action.replay.name.clone()))
    };
    assert_eq!(
        (by(12), by(11)),
        (Some((ActionKind::Dismissed, "shop/replay-u".into())), None)
    );
    assert!(
        ReplayIndex::new(&history, DLQ, "h", None)
            .of_record(at(12))
            .is_none()
    );
}

#[test]
fn older_entries_decode() {
    let (key, text) = (
        LedgerEntry::Start(start("u", "g")).key(DLQ),
        codec::encode(&LedgerEntry::Start(start("u", "g"))),
    );
    let text = String::from_utf8(text).unwrap();
    assert!(
        !["dismisses", "skipped", "tails", "dead_letter_topic"]
            .iter()
            .any(|field| text.contains(field)),
        "{text}"
    );
    let decoded = codec::decode(key.as_bytes(), Some(text.as_bytes())).unwrap();
    assert_eq!(decoded, LedgerEntry::Start(start("u", "g")));
}

#[test]
fn release_lasts_until_the_next_send() {
    let released =
        |entries: Vec<LedgerEntry>| history(entries).replay("u").complete().unwrap().released;
    let release = LedgerEntry::Release(Release {
        uid: "u".into(),
        at: 9,
    });
    let entries = vec![LedgerEntry::Start(start("u", "g")), release];
    assert!(released(entries.clone()));
    assert!(!released(
        [entries, vec![LedgerEntry::Intent(intent("u", 1, "0"))]].concat()
    ));
}

#[test]
fn finished_replay_merges_its_outcomes() {
    let end = End {
        uid: "u".into(),
        reason: "AllSettled".into(),
        at: 9,
        ..End::default()
    };
    let other_partition = Move {
        dlq_partition: 1,
        ..sent("5", "50", "104", 1)
    };
    let mut entries = vec![
        LedgerEntry::Start(start("u", "g")),
        LedgerEntry::Outcome(outcome("u", 1, 0, vec![sent("1,3", "60-61", "100,102", 1)])),
        LedgerEntry::Outcome(outcome(
            "u",
            2,
            1,
            vec![sent("4", "58", "107", 1), other_partition.clone()],
        )),
        // Merged with the others, this move would not pair up by rank.
        LedgerEntry::Outcome(outcome("u", 2, 2, vec![sent("2", "59", "108", 1)])),
    ];
    let running = history(entries.clone());
    entries.push(LedgerEntry::End(end));
    let finished = history(entries);
    let outcomes = finished.replay("u").complete().unwrap().outcomes.clone();
    let [merged] = outcomes.as_slice() else {
        panic!("{outcomes:?}")
    };
    assert_eq!(
        merged.moves,
        [
            sent("1,3-4", "58,60-61", "100,102,107", 1),
            other_partition,
            sent("2", "59", "108", 1)
        ]
    );
    assert_eq!(
        finished.replay("u").complete().unwrap().sent(),
        running.replay("u").complete().unwrap().sent()
    );
}

#[test]
fn index_reports_the_latest_action() {
    use ActionKind::{Expired, Interrupted, Sent, Skipped};
    let unconfirmed = Unconfirmed {
        uid: "z".into(),
        expired: sets(0, "2"),
        skipped: sets(0, "0,3"),
        at: 9,
        ..Unconfirmed::default()
    };
    let moves = vec![ordered(&[1, 4], "12,14", "201-202")];
    let history = history(vec![
        LedgerEntry::Start(start("z", "g")),
        LedgerEntry::Outcome(outcome(
            "z",
            1,
            0,
            vec![ordered(&[2, 0, 1, 3], "10-13", "100-103")],
        )),
        LedgerEntry::Start(start("a", "g")),
        LedgerEntry::Outcome(outcome("a", 1, 0, vec![ordered(&[3], "13", "200")])),
        LedgerEntry::Uncertain(Uncertain {
            planned: Vec::new(),
            uid: "a".into(),
            step: 1,
            number: 0,
            moves,
            unlocated: sets(0, ""),
            at: 3,
        }),
        // The first replay's watch reports after the second replay has sent one of the messages
        // again.
        LedgerEntry::Unconfirmed(unconfirmed),
    ]);
    let index = ReplayIndex::new(&history, DLQ, "g", None);
    let kinds =
        [10, 11, 12, 13, 14].map(|offset| index.of_record(at(offset)).map(|action| action.kind));
    assert_eq!(kinds, [Expired, Skipped, Sent, Sent, Interrupted].map(Some));
    assert!(
        index
            .of_record(Position {
                id: TopicId::from_u128(2),
                ..at(10)
            })
            .is_none()
    );
    assert!(
        ReplayIndex::new(&history, DLQ, "g", Some("scratch"))
            .of_record(at(10))
            .is_none()
    );
}

#[test]
fn lineage_pairs_records_with_origins_and_dead_letters() {
    let mut lineage = Lineage::default();
    let moves = vec![
        ordered(&[2, 0, 1], "10-11,15", "100,102-103"),
        sent("7-8", "20-21", "104-105", 1),
    ];
    // Compaction can leave a rewritten start after the outcomes.
    lineage.add(DLQ, &LedgerEntry::Outcome(outcome("u", 1, 0, moves)));
    lineage.add(DLQ, &LedgerEntry::Start(start("u", "g")));
    let trace = |offset| {
        let link = lineage.link(at(offset))?;
        Some((
            link.origin().map(|origin| origin.offset),
            link.dead_letter()?.1,
        ))
    };
    assert_eq!(
        [100, 101, 103, 105].map(trace),
        [
            Some((Some(10), 2)),
            None,
            Some((Some(15), 1)),
            Some((None, 8))
        ]
    );
    assert!(
        lineage
            .link(Position {
                id: TopicId::from_u128(2),
                ..at(100)
            })
            .is_none()
    );
}

#[test]
fn entries_are_written_in_format_6_and_read_in_every_format() {
    let reordered = vec![ordered(&[1, 0], "10-11", "100-101")];
    let checkpoint = Intent {
        settled: Some(Settled {
            returned: sets(0, "1"),
            ..Settled::default()
        }),
        ..intent("u", 1, "1")
    };
    for entry in [
        claim("a", 1),
        LedgerEntry::Start(start("u", "g")),
        LedgerEntry::Intent(checkpoint),
        LedgerEntry::Outcome(outcome("u", 1, 0, reordered)),
        LedgerEntry::Unconfirmed(Unconfirmed::default()),
    ] {
        let written = String::from_utf8(codec::encode(&entry)).unwrap();
        let rest = written.strip_prefix(r#"{"v":6,"#).expect(&written);
        // With a space, as in a repaired entry, the value takes the slower path.
        for space in ["", " "] {
            for version in 1..=6 {
                let stored = format!(r#"{{"v":{space}{version},{rest}"#);
                let read = codec::decode(entry.key(DLQ).as_bytes(), Some(stored.as_bytes()));
                assert_eq!(read.unwrap(), entry, "{stored}");
            }
        }
    }
}

#[test]
fn origin_header_round_trips() {
    for position in [
        at(81),
        Position {
            id: TopicId::nil(),
            topic: "a-1.b",
            ..at(0)
        },
    ] {
        assert_eq!(Origin::parse(&position.to_string()), Some(position.into()));
    }
    assert_eq!(
        ["", "orders-1@2/", "orders@2"].map(Origin::parse),
        [None, None, None]
    );
}

fn any_sets() -> impl Strategy<Value = PartitionSets> {
    btree_map(
        0..20i32,
        vec(0..500i64, 0..30).prop_map(OffsetSet::from_iter),
        0..4,
    )
    .prop_map(PartitionSets::from_iter)
}

fn any_move() -> impl Strategy<Value = Move> {
    (
        0..9i32,
        vec(0..500i64, 0..20),
        ".{0,9}",
        any::<u128>(),
        1..4u32,
    )
        .prop_map(|(partition, offsets, topic, id, attempt)| {
            let set = OffsetSet::from_iter(offsets);
            Move {
                dlq_partition: partition,
                dlq_offsets: set.clone(),
                dlq_order: (0..attempt - 1).rev().collect(),
                origins: (partition > 3).then(|| Origins {
                    offsets: set.clone(),
                    ..Origins::new(at(0).partition())
                }),
                source: TopicPartition::new(&topic, partition),
                source_id: TopicId::from_u128(id),
                source_offsets: set.clone(),
                target: TopicPartition::new(topic, partition + 1),
                target_id: TopicId::from_u128(id / 2),
                target_offsets: set,
                attempt,
            }
        })
}

fn any_entry() -> impl Strategy<Value = LedgerEntry> {
    let text = || ".{0,12}";
    let claim = (text(), text(), any::<u64>(), any::<i64>()).prop_map(
        |(operator, installation, term, at)| {
            LedgerEntry::Claim(Claim {
                operator,
                installation,
                term,
                at,
                transactional_id_prefix: None,
            })
        },
    );
    let start = (text(), text(), option::of(text()), any_sets(), any::<i64>()).prop_map(
        |(uid, name, reason, selected, at)| {
            let ends = BTreeMap::from([(3, at)]);
            let watch_starts = vec![WatchStart {
                topic: name.clone(),
                id: TopicId::from_u128(3),
                ends,
            }];
            let (skipped, dead_letter_topic, dismisses) =
                (selected.clone(), name.clone(), at % 2 == 0);
            let destination = Destination {
                topic: reason.clone(),
                by_key: dismisses,
                error_headers: at % 3 == 0,
                is_elsewhere: at % 5 == 0,
                ..Destination::default()
            };
            let start = Start {
                skipped,
                dead_letter_topic,
                dismisses,
                destination,
                watch_starts,
                ..start(&uid, "g")
            };
            LedgerEntry::Start(Start {
                name,
                requested_by: reason.clone(),
                reason,
                selected,
                at,
                ..start
            })
        },
    );
    let target = (text(), any::<u128>(), 0..9i32, any::<i64>()).prop_map(
        |(topic, id, partition, end_offset)| IntentTarget {
            topic,
            id: TopicId::from_u128(id),
            partition,
            end_offset,
        },
    );
    let intent = (text(), any::<u32>(), any_sets(), vec(target, 0..3)).prop_map(
        |(uid, step, dlq_offsets, targets)| {
            let settled = (step % 2 == 0).then(|| Settled {
                returned: PartitionSets::new(),
                batches: step,
                watch_starts: vec![WatchStart::default()],
            });
            let invalidation = (step % 3 == 0).then(|| Invalidation {
                step,
                cause: "something changed".into(),
            });
            let [letter, earlier] = [9, 2].map(|offset| crate::dead_letter::DeadLetterId {
                partition: 0,
                offset,
            });
            let replacement = crate::Replacement {
                letter,
                earlier,
                topic: TopicId::from_u128(3),
            };
            LedgerEntry::Intent(Intent {
                uid,
                step,
                size: 9,
                dlq_offsets,
                targets,
                producer_id: (step % 5 > 0).then_some(step.into()),
                planned: Vec::new(),
                replaces: Vec::from_iter((step % 7 == 0).then_some(replacement)),
                settled,
                invalidation,
                at: 3,
            })
        },
    );
    let outcome = (
        text(),
        any::<u32>(),
        any::<u32>(),
        vec(any_move(), 0..3),
        any_sets(),
    )
        .prop_map(|(uid, step, batch, moves, skipped)| {
            LedgerEntry::Outcome(Outcome {
                uid,
                step,
                batch,
                moves,
                skipped,
                at: 3,
            })
        });
    let dismissed = (text(), any::<u32>(), vec(any_move(), 0..3), any_sets()).prop_map(
        |(uid, number, moves, gone)| {
            let dismissal = |sent_move: Move| Dismissal {
                dlq_partition: sent_move.dlq_partition,
                dlq_offsets: sent_move.dlq_offsets,
                source: sent_move.source,
                source_id: sent_move.source_id,
                source_offsets: sent_move.source_offsets,
                origins: sent_move.origins,
            };
            LedgerEntry::Dismissed(Dismissed {
                uid,
                number,
                dismissals: moves.into_iter().map(dismissal).collect(),
                gone,
                at: 3,
            })
        },
    );
    let uncertain = (text(), any::<u32>(), vec(any_move(), 0..3), any_sets()).prop_map(
        |(uid, step, moves, unlocated)| {
            LedgerEntry::Uncertain(Uncertain {
                planned: Vec::new(),
                uid,
                step,
                number: 2,
                moves,
                unlocated,
                at: 3,
            })
        },
    );
    let release =
        (text(), any::<i64>()).prop_map(|(uid, at)| LedgerEntry::Release(Release { uid, at }));
    let end = (
        text(),
        text(),
        text(),
        btree_map(text(), any::<u64>(), 0..3),
        any::<i64>(),
    )
        .prop_map(|(uid, reason, message, counts, at)| {
            LedgerEntry::End(End {
                uid,
                reason,
                message,
                counts,
                at,
                ..End::default()
            })
        });
    let unconfirmed = (text(), any_sets(), any_sets()).prop_map(|(uid, expired, skipped)| {
        LedgerEntry::Unconfirmed(Unconfirmed {
            uid,
            expired,
            skipped,
            at: 3,
            ..Unconfirmed::default()
        })
    });
    prop_oneof![
        claim,
        start,
        intent,
        outcome,
        uncertain,
        unconfirmed,
        dismissed,
        release,
        end
    ]
}

proptest! {
    #[test]
    fn entries_round_trip(entry in any_entry(), dlq in any::<u128>()) {
        let dlq = TopicId::from_u128(dlq);
        let (key, value) = (entry.key(dlq), codec::encode(&entry));
        prop_assert_eq!(codec::decode(key.as_bytes(), Some(&value)).unwrap(), entry);
    }

    /// However the dead letters are ordered and split into batches, merged moves pair each with the
    /// record that it was sent to.
    #[test]
    fn merging_keeps_the_pairing(order in Just(Vec::from_iter(0..40i64)).prop_shuffle(), size in 1..9usize) {
        let mut moves: Vec<Move> = Vec::new();
        for (batch, dlq_offsets) in order.chunks(size).enumerate() {
            let range = format!("{}-{}", batch * size, batch * size + dlq_offsets.len() - 1);
            let sent = ordered(dlq_offsets, &range, &range);
            if !Move::merge_into(moves.iter_mut(), &sent) {
                moves.push(sent);
            }
        }
        let expected: Vec<_> = order.iter().copied().zip(0..).collect();
        prop_assert_eq!(&moves.iter().flat_map(Move::pairs).collect::<Vec<_>>(), &expected);
        for (dlq_offset, target) in expected {
            prop_assert_eq!(moves.iter().find_map(|sent| sent.dead_letter_sent_to(target)), Some(dlq_offset));
        }
    }

    /// However a step is split into batches, each dead letter is either sent or unresolved.
    #[test]
    fn sent_and_unresolved_add_up_to_the_intent(batch_sizes in vec(1..9i64, 1..8), committed in 0..8usize) {
        let total: i64 = batch_sizes.iter().sum();
        let mut entries = vec![LedgerEntry::Start(start("u", "g")), LedgerEntry::Intent(intent("u", 1, &format!("0-{}", total - 1)))];
        let (mut offset, mut target) = (0, 1000);
        for (batch, size) in batch_sizes.iter().enumerate().take(committed) {
            let range = format!("{offset}-{}", offset + size - 1);
            let moves = vec![sent(&range, &range, &format!("{target}-{}", target + size - 1), 1)];
            entries.push(LedgerEntry::Outcome(outcome("u", 1, batch as u32, moves)));
            // A transaction marker follows each batch.
            (offset, target) = (offset + size, target + size + 1);
        }
        let history = history(entries);
        let replay = &history.replay("u").complete().unwrap();
        let sent: u64 = replay.sent().values().map(OffsetSet::len).sum();
        let unresolved: u64 = replay.unresolved().values().map(OffsetSet::len).sum();
        prop_assert_eq!((sent, sent + unresolved), (offset as u64, total as u64));
    }
}

#[test]
fn new_entry_copies_only_its_own_replay() {
    let mut history = History::default();
    history.add(LedgerEntry::Start(start("old", "billing")));
    history.add(LedgerEntry::Start(start("new", "billing")));
    let held = history.clone();

    history.add(LedgerEntry::Outcome(outcome(
        "new",
        1,
        0,
        vec![sent("0-9", "0-9", "100-109", 1)],
    )));
    assert!(std::sync::Arc::ptr_eq(
        &history.replay("old").complete().unwrap(),
        &held.replay("old").complete().unwrap()
    ));
    assert_eq!(
        (
            history.replay("new").complete().unwrap().sent(),
            held.replay("new").complete().unwrap().sent()
        ),
        (sets(0, "0-9"), PartitionSets::new())
    );
}

#[test]
fn restoring_any_entry_changes_nothing() {
    let replay = |uid: &str, batches: &[&str]| {
        let mut entries = vec![LedgerEntry::Start(start(uid, "billing"))];
        for (batch, range) in (0..).zip(batches) {
            entries.push(LedgerEntry::Outcome(outcome(
                uid,
                batch + 1,
                batch,
                vec![sent(range, range, range, 1)],
            )));
        }
        entries.push(LedgerEntry::End(End {
            uid: uid.into(),
            ..End::default()
        }));
        entries
    };
    let entries = [replay("a", &["0-1", "2-3", "4-5"]), replay("b", &["5-6"])].concat();
    let senders = |entries| {
        let history = history(entries);
        let index = ReplayIndex::new(&history, DLQ, "billing", None);
        Vec::from_iter((0..7).map(|offset| {
            index
                .of_dead_letter(0, offset)
                .map(|action| action.replay.uid.clone())
        }))
    };
    let expected = senders(entries.clone());
    assert!(expected.iter().all(Option::is_some));
    for (index, restored) in entries.iter().enumerate() {
        let mut rewritten = entries.clone();
        rewritten.push(restored.clone());
        assert_eq!(senders(rewritten.clone()), expected, "{restored:?}");
        rewritten.remove(index);
        assert_eq!(
            senders(rewritten),
            expected,
            "after compaction: {restored:?}"
        );
    }
}
