//! Compares the decision by range with that of the rules, for generated ledgers and evidence.

use super::*;
use crate::fixtures::{self, TOPIC_ID};
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::kafka::record::Record;
use crate::kafka::{Coordinates, TopicPartition};
use crate::ledger::dead_letter::Cause;
use crate::ledger::{
    Digest, End, History, Intent, LedgerEntry, Lineage, Move, Outcome, Recipient, ReplayIndex,
    Rewind, Start,
};
use crate::message::redeliveries::{CopyId, CopyLog, FailedCopy, Redeliveries};
use crate::message::resolve::fingerprint;
use crate::message::timeline::Timeline;
use crate::past::{Past, Recorded};
use crate::scan::classifier::{Fetch, Sources};
use crate::scan::record_summary::{RecordSummary, SummaryOptions};
use futures::FutureExt;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;

const DLQ_ID: TopicId = TopicId::from_u128(9);
const OTHER_ID: TopicId = TopicId::from_u128(77);
const GROUP: &str = "billing";
const START: i64 = 1_700_000_000_000;
const OFFSETS: i64 = 24;

#[derive(Clone, Copy, Debug)]
enum EventKind {
    Sent,
    Archived,
    InDoubt,
    Delivered,
    Forgotten,
    Rewound,
    Resent,
    CopyClosed,
    CopyDoubted,
    Recreated,
    Trusted,
}

#[derive(Clone, Copy, Debug)]
struct Event {
    kind: EventKind,
    dlq_partition: i32,
    dead_letter: i64,
    source: i64,
    target: i64,
    topic_id: TopicId,
}

#[derive(Default)]
struct PastBuilder {
    history: History,
    lineage: Lineage,
    redeliveries: Redeliveries,
    copies: CopyLog,
    timeline: Timeline,
}

impl PastBuilder {
    fn add(&mut self, uid: String, event: Event) {
        let Event {
            dlq_partition,
            dead_letter,
            source,
            topic_id,
            ..
        } = event;
        let copied = Arc::make_mut(&mut self.redeliveries.copied);
        match event.kind {
            EventKind::Sent | EventKind::Archived | EventKind::InDoubt => {
                for entry in replay(uid, event) {
                    self.lineage.add(DLQ_ID, &entry);
                    self.history.add(entry);
                }
            }
            EventKind::Delivered => {
                for entry in replay(uid, event) {
                    self.lineage.add(OTHER_ID, &entry);
                }
            }
            EventKind::Forgotten => {
                let floor = json!({"topic": "orders", "id": topic_id, "partition": 0, "offset": source, "last_start": START});
                let floors = serde_json::from_value(json!([floor])).expect("floors");
                self.lineage.add(
                    DLQ_ID,
                    &LedgerEntry::Digest(Digest {
                        floors,
                        ..Digest::default()
                    }),
                );
            }
            EventKind::Rewound => self.redeliveries.add_rewind(&Rewind {
                dead_letter_ends: [(dlq_partition, dead_letter)].into(),
                offsets: [(topic_id, [(0, source)].into())].into(),
            }),
            EventKind::Resent => self.copies.add(FailedCopy {
                has_queue: dead_letter % 2 == 0,
                id: CopyId {
                    dlq_id: DLQ_ID,
                    dead_letter: fixtures::dead_letter(dead_letter).id(),
                },
                source: at(event.target),
                named: [at(source)].into(),
                replayed_at: None,
                key_hash: None,
                content: fingerprint(&record(source)),
            }),
            EventKind::CopyClosed => _ = copied.closed.insert(dlq_partition, dead_letter),
            EventKind::CopyDoubted => _ = copied.doubted.insert(dlq_partition, dead_letter),
            EventKind::Recreated => self.timeline.extend_earlier(record(source).timestamp),
            EventKind::Trusted => self.timeline.trust(),
        }
    }

    fn finish(mut self) -> Past {
        let recipient = Recipient {
            dlq_id: DLQ_ID,
            group: GROUP,
            topics: ["orders"].into(),
        };
        let deliveries = self
            .lineage
            .load_deliveries(
                &recipient,
                &self.redeliveries.failed,
                &mut Default::default(),
            )
            .now_or_never();
        self.redeliveries
            .set_deliveries(deliveries.expect("nothing is evicted").expect("deliveries"));
        self.redeliveries.copies = self.copies.take_update().unwrap_or_default().into();
        let recorded = Recorded {
            dlq_id: DLQ_ID,
            index: ReplayIndex::new(&self.history, DLQ_ID, GROUP, None),
            history: self.history.into(),
            lineage: self.lineage.into(),
            timelines: [("orders".into(), self.timeline)].into(),
            ..Recorded::default()
        };
        Past::new(recorded, self.redeliveries.into())
    }
}

fn replay(uid: String, event: Event) -> Vec<LedgerEntry> {
    let selected = PartitionSets::from_pairs([(event.dlq_partition, event.dead_letter)]);
    let sent = Move {
        dlq_partition: event.dlq_partition,
        dlq_offsets: OffsetSet::from_iter([event.dead_letter]),
        dlq_order: Vec::new(),
        source: TopicPartition::new("orders", 0),
        source_id: event.topic_id,
        source_offsets: OffsetSet::from_iter([event.source]),
        origins: None,
        target: TopicPartition::new("orders", 0),
        target_id: event.topic_id,
        target_offsets: OffsetSet::from_iter([event.target]),
        attempt: 1,
    };
    let mut entries = vec![
        LedgerEntry::Start(Start {
            uid: uid.clone(),
            group: GROUP.into(),
            selected: selected.clone(),
            ..Start::default()
        }),
        LedgerEntry::Intent(Intent {
            uid: uid.clone(),
            dlq_offsets: selected,
            ..Intent::default()
        }),
        LedgerEntry::Outcome(Outcome {
            uid: uid.clone(),
            moves: vec![sent],
            ..Outcome::default()
        }),
        LedgerEntry::End(End {
            uid,
            ..End::default()
        }),
    ];
    entries.truncate(match event.kind {
        EventKind::InDoubt => 2,
        EventKind::Sent => 3,
        _ => 4,
    });
    entries
}

fn at(offset: i64) -> Coordinates {
    Coordinates::new("orders", 0, offset)
}

fn record(offset: i64) -> Record {
    Record {
        partition: 0,
        offset,
        timestamp: START + offset * 5000,
        key: None,
        value: Some(offset.to_string().into()),
        headers: Default::default(),
        codec: None,
        producer_id: -1,
    }
}

/// Returns how many dead letters were decided by range. Every seventh original is missing, and every
/// fifth copy is that of another record.
fn compare(events: &[Event], dead_letters: &[DeadLetter]) -> usize {
    let mut builder = PastBuilder::default();
    for (number, event) in events.iter().enumerate() {
        builder.add(number.to_string(), *event);
    }
    let past = &builder.finish();
    let topics = &BTreeMap::from([(
        "orders".into(),
        fixtures::topic_info("orders", 0..OFFSETS, &[]),
    )]);
    let loaded = past
        .load([], &[])
        .now_or_never()
        .expect("nothing is evicted")
        .expect("the past");
    let rules = Rules {
        group: GROUP,
        target: None,
        past,
        loaded,
        sources: Sources {
            past,
            topics,
            now: 2 * START,
        },
    };

    let options = SummaryOptions {
        fingerprint: true,
        hashes: false,
        max_bytes: usize::MAX,
    };
    let stored = (0..OFFSETS).filter(|offset| offset % 7 != 6);
    let originals = Originals {
        committed: stored
            .map(|offset| {
                (
                    at(offset),
                    RecordSummary::new(&record(offset), None, options),
                )
            })
            .collect(),
        ..Originals::default()
    };
    let embedded = |index: usize| {
        let offset = dead_letters[index].source.record().offset;
        Some(fingerprint(&record(offset + i64::from(index % 5 == 4))))
    };

    let found = find(rules, dead_letters, embedded, &originals);
    for (index, dead_letter) in dead_letters.iter().enumerate() {
        if let Some(untouched) = found[index] {
            let mut expected = rules.identify(
                dead_letter.clone(),
                || embedded(index),
                &originals,
                Fetch::All,
            );
            rules.decide(&mut expected, &originals, Fetch::All);
            assert_eq!(
                format!("{:?}", untouched.into_message(dead_letter.clone())),
                format!("{expected:?}")
            );
        }
    }
    found.iter().flatten().count()
}

prop_compose! {
    fn event()(
        kind in prop::sample::select(KINDS),
        dlq_partition in 0..2,
        [dead_letter, source, target] in prop::array::uniform3(0..OFFSETS),
        topic_id in prop::sample::select(vec![TOPIC_ID, TOPIC_ID, OTHER_ID, TopicId::nil()]),
    ) -> Event {
        Event { kind, dlq_partition, dead_letter, source, target, topic_id }
    }
}

const KINDS: &[EventKind] = {
    use EventKind::*;
    &[
        Sent,
        Archived,
        InDoubt,
        Delivered,
        Forgotten,
        Rewound,
        Resent,
        CopyClosed,
        CopyDoubted,
        Recreated,
        Trusted,
    ]
};

prop_compose! {
    fn dead_letter()(
        partition in 0..2,
        [offset, source] in prop::array::uniform2(0..OFFSETS + 2),
        delay in -4..10_i64,
        [has_payload, is_exact, is_rejected] in any::<[bool; 3]>(),
    ) -> DeadLetter {
        DeadLetter {
            partition,
            offset,
            timestamp: record(source + delay).timestamp,
            cause: if is_rejected { Cause::Rejected } else { Cause::DeliveryLimit },
            has_payload,
            is_exact,
            has_exact_value: is_exact,
            marks: Default::default(),
            suspicion: Default::default(),
            ..fixtures::dead_letter(source)
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 1000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn ranges_agree_with_the_rules(
        events in prop::collection::vec(event(), 0..6),
        dead_letters in prop::collection::vec(dead_letter(), 1..20),
    ) {
        compare(&events, &dead_letters);
    }
}

#[test]
fn only_the_mentioned_dead_letters_need_the_rules() {
    let dead_letters: Vec<_> = (0..6).map(fixtures::dead_letter).collect();
    assert_eq!(compare(&[], &dead_letters), 6);
    for kind in [EventKind::Sent, EventKind::Archived] {
        let event = Event {
            kind,
            dlq_partition: 0,
            dead_letter: 1,
            source: 2,
            target: 4,
            topic_id: TOPIC_ID,
        };
        assert_eq!(compare(&[event], &dead_letters), 3);
    }
}
