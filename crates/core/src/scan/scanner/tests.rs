use super::*;
use crate::fixtures::at_once;
use crate::fixtures::{self, TOPIC_ID};
use crate::kafka::admin::Admin;
use crate::kafka::offset_set::OffsetSet;
use crate::kafka::record::Header;
use crate::kafka::settings::Settings;
use crate::kafka::{Coordinates, TopicId, TopicPartition};
use crate::ledger::{History, LedgerEntry, Lineage, Move, Origins, Outcome, Start, Unconfirmed};
use crate::message::Doubt;
use crate::message::resolve::fingerprint;
use crate::past::Recorded;
use crate::queue::scope::{PreviewSkips, SendOptions};
use crate::queue::topics::TopicInfo;
use crate::scan::select::Filter;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const REJECTED: &str = "Offset rejected by client.";
const DELIVERY_LIMIT: &str = "Offset delivery count exceeded the threshold.";

/// When the dead letters were written.
const WRITTEN_AT: i64 = 1_700_000_000_000;
const DLQ_ID: TopicId = TopicId::from_u128(9);

/// The input of a scan: dead letters of messages from `orders-0`, that topic, the records that it
/// still has, and the ledger.
struct Fixture {
    dead_letters: Vec<Record>,
    topic: TopicInfo,
    source_records: Vec<Record>,
    history: History,
    lineage: Lineage,
    skipped: PreviewSkips,
    /// What replays record as the end of the dead-letter topic at their start.
    dead_letter_ends: BTreeMap<i32, i64>,
}

fn record(offset: i64, timestamp: i64, key: Option<&'static str>) -> Record {
    let value = key.map(Into::into);
    Record {
        partition: 0,
        offset,
        timestamp,
        key: key.map(Into::into),
        value,
        headers: Default::default(),
        codec: None,
        producer_id: -1,
    }
}

/// A dead letter for the message at offset `source`. `embedded` is the key of its embedded payload,
/// if any.
fn dead_letter(offset: i64, source: i64, message: &str, embedded: Option<&'static str>) -> Record {
    let source = source.to_string();
    let context = [
        ("topic", "orders"),
        ("partition", "0"),
        ("offset", source.as_str()),
        ("group", "orders"),
        ("message", message),
    ];
    let context = context.map(|(name, value)| (format!("__dlq.errors.{name}"), value));
    Record {
        headers: context
            .iter()
            .map(|(key, value)| Header::new(key, Some(value.as_bytes())))
            .collect(),
        ..record(offset, WRITTEN_AT, embedded)
    }
}

fn fixture(dead_letters: Vec<Record>) -> Fixture {
    Fixture {
        dead_letters,
        topic: fixtures::topic_info("orders", 0..100, &[]),
        source_records: Vec::new(),
        history: History::default(),
        lineage: Lineage::default(),
        skipped: PreviewSkips::default(),
        dead_letter_ends: BTreeMap::new(),
    }
}

/// Consecutive dead letters for these source offsets, whose records all exist.
fn failures(sources: &[i64]) -> Fixture {
    let dead_letters = sources
        .iter()
        .zip(0..)
        .map(|(source, offset)| dead_letter(offset, *source, REJECTED, None));
    let source_records = (0..100)
        .map(|offset| record(offset, WRITTEN_AT, Some("k")))
        .collect();
    Fixture {
        source_records,
        ..fixture(dead_letters.collect())
    }
}

impl Fixture {
    /// Adds a replay that selected the dead letters `selected`, and sent one message:
    /// `[dead letter, origin, target offset]`.
    fn replay(self, uid: &str, group: &str, selected: &str, sent: [i64; 3]) -> Self {
        self.replay_in(TOPIC_ID, uid, group, selected, sent)
    }

    fn replay_in(
        mut self,
        id: TopicId,
        uid: &str,
        group: &str,
        selected: &str,
        [dead_letter, origin, target]: [i64; 3],
    ) -> Self {
        let only = |offset: i64| OffsetSet::from_iter([offset]);
        let partition = TopicPartition::new("orders", 0);
        let sent = Move {
            dlq_partition: 0,
            dlq_offsets: only(dead_letter),
            dlq_order: Vec::new(),
            source: partition.clone(),
            source_id: id,
            source_offsets: only(origin),
            origins: Some(Origins {
                topic: "orders".into(),
                id,
                partition: 0,
                offsets: only(origin),
            }),
            target: partition,
            target_id: id,
            target_offsets: only(target),
            attempt: 1,
        };
        let selected = PartitionSets::from([(0, OffsetSet::parse(selected).expect("ranges"))]);
        let start = Start {
            uid: uid.into(),
            name: uid.into(),
            group: group.into(),
            selected,
            dead_letter_ends: self.dead_letter_ends.clone(),
            ..Start::default()
        };
        for entry in [
            LedgerEntry::Start(start),
            LedgerEntry::Outcome(Outcome {
                uid: uid.into(),
                moves: vec![sent],
                ..Outcome::default()
            }),
        ] {
            self.lineage.add(DLQ_ID, &entry);
            self.history.add(entry);
        }
        self
    }

    /// Runs the passes of a scan with the fetches replaced by the fixture's records.
    fn scan(&self, selection: &Value) -> ScanResult {
        let settings = Settings::plaintext("nowhere:9092");
        let send = SendOptions {
            replay: "shop/a",
            routing: Default::default(),
            copies_to: None,
            forwards_error_headers: false,
        };
        let scope = Scope {
            passed_before: None,
            masks: &redrive_payload::Masks::default(),
            admin: &Admin::connect(&settings),
            settings: &settings,
            dead_letter_topic: "dlq.orders",
            group: "orders",
            format: &Default::default(),
            settlement: &Default::default(),
            committed: None,
            payloads: &Default::default(),
            memory: Default::default(),
            sources: &[],
            sources_checked_at: None,
            declared_at: None,
            trusted_sources: &[],
            send: Some(send),
            skipped: self.skipped.clone(),
        };
        let recorded = Recorded::new(
            &scope,
            DLQ_ID,
            self.history.clone().into(),
            self.lineage.clone().into(),
            &BTreeMap::new(),
        );
        let past = Past::new(recorded, Arc::default());
        let selection = serde_json::from_value(selection.clone()).expect("a selection");
        let matcher = Matcher::new(Some(&selection)).expect("a valid selection");
        let mut scanner = at_once(Scanner::new(&scope, matcher, &past));
        scanner
            .classifier
            .topics
            .insert("orders".into(), self.topic.clone());

        let parsed = self
            .dead_letters
            .iter()
            .filter_map(|record| Some((scope.format.parse(record).ok()?, scanner.content(record))));
        let excluded = parsed
            .filter(|(dead_letter, _)| scanner.is_excluded(dead_letter))
            .collect();
        for message in self.classify(&scanner, excluded).messages {
            scanner.excluded.insert(&message);
        }
        if let Some(limit) = scanner.matcher.limit() {
            let mut planner = LimitPlanner::new(limit);
            let batch = self.read(&mut scanner, None);
            scanner.add_to_plan(batch, &mut planner);
            scanner.result = ScanResult::default();
            scanner.limit = planner.finish();
        }
        for priority in 0..3 {
            let deferred = (priority > 0).then(|| scanner.deferred[priority - 1].clone());
            let batch = self.read(&mut scanner, deferred.as_ref());
            scanner
                .add_batch(at_once(past.index.load_retained()), batch, priority)
                .expect("few sources");
        }
        scanner.result.matching.unmatched_addresses =
            scanner.matcher.unmatched_addresses(&scanner.named);
        scanner.result
    }

    fn read(&self, scanner: &mut Scanner<'_>, only: Option<&PartitionSets>) -> ClassifiedBatch {
        let past = scanner.classifier.past;
        let is_wanted = |record: &&Record| only.is_none_or(|only| only.contains(0, record.offset));
        let candidates = self
            .dead_letters
            .iter()
            .filter(is_wanted)
            .filter_map(|record| scanner.prefilter(at_once(past.index.load_retained()), record))
            .collect();
        self.classify(scanner, candidates)
    }

    fn classify(&self, scanner: &Scanner<'_>, candidates: Vec<ScanCandidate>) -> ClassifiedBatch {
        let options = SummaryOptions {
            fingerprint: true,
            hashes: false,
            max_bytes: usize::MAX,
        };
        let summarize = |record: &Record| {
            (
                Coordinates::new("orders", 0, record.offset),
                scanner.summarize("orders", record, options),
            )
        };
        let originals = Originals {
            committed: self.source_records.iter().map(summarize).collect(),
            ..Originals::default()
        };
        let loaded = at_once(scanner.classifier.past.load([], &[]));
        let rules = scanner.classifier.rules(loaded);
        let classify = |(dead_letter, mut content): ScanCandidate| {
            let mut message = rules.identify(
                dead_letter,
                || content.embedded.as_deref().map(fingerprint),
                &originals,
                Fetch::All,
            );
            rules.decide(&mut message, &originals, Fetch::All);
            scanner.judge_embedded(&message, &mut content);
            (message, content)
        };
        let (messages, contents): (Vec<_>, Vec<_>) = candidates.into_iter().map(classify).unzip();
        ClassifiedBatch {
            messages,
            contents,
            originals,
            options,
        }
    }

    fn selects(&self, selection: Value) -> String {
        selected(&self.scan(&selection))
    }
}

fn selected(result: &ScanResult) -> String {
    result
        .selected
        .get(&0)
        .map(ToString::to_string)
        .unwrap_or_default()
}

fn source_offsets(field: &str, ranges: &str) -> Value {
    json!({field: [{"topic": "orders", "partition": 0, "ranges": ranges}]})
}

#[test]
fn duplicate_dead_letters_are_one_message() {
    let result = failures(&[7, 8, 7]).scan(&json!({}));
    assert_eq!(
        (
            selected(&result).as_str(),
            result.dead_letters,
            result.messages
        ),
        ("0-1", 3, 2)
    );
}

#[test]
fn another_groups_replay_is_the_same_message() {
    let both = || failures(&[7, 50]).replay("theirs", "mail", "9", [9, 7, 50]);
    assert_eq!(both().selects(json!({})), "0");
    assert_eq!(
        both().selects(source_offsets("excludeSourceOffsets", "50")),
        ""
    );
    assert_eq!(
        both()
            .replay("ours", "orders", "0", [0, 7, 60])
            .selects(json!({})),
        "",
        "sending covers both dead letters"
    );
}

#[test]
fn sendable_dead_letter_is_preferred_to_a_lost_one() {
    let mut fixture = failures(&[7, 50, 8]).replay("theirs", "mail", "9", [9, 7, 50]);
    fixture.topic = fixtures::topic_info("orders", 20..100, &[]);
    fixture.source_records.drain(..20);
    fixture.history.add(LedgerEntry::Start(Start {
        topics: [("orders".into(), TOPIC_ID)].into(),
        ..Start::default()
    }));
    let result = fixture.scan(&json!({}));
    assert_eq!(
        (
            selected(&result).as_str(),
            result.payloads.unavailable[&0].to_string().as_str()
        ),
        ("1-2", "2")
    );
}

#[test]
fn returned_message_is_open_until_it_is_sent_again() {
    let returned = || failures(&[7, 8, 50]).replay("first", "orders", "0-1", [0, 7, 50]);
    let rows = [
        (json!({}), "1-2"),
        (json!({"includeReplayed": true}), "1-2"),
        (json!({"returned": true}), "2"),
        (json!({"returned": false}), "1"),
        (json!({"maxAttempts": 1}), "1"),
        (json!({"limit": 1}), "2"),
        (source_offsets("sourceOffsets", "7"), "2"),
        (source_offsets("sourceOffsets", "50"), "2"),
        (source_offsets("excludeSourceOffsets", "7"), "1"),
    ];
    for (selection, expected) in rows {
        assert_eq!(
            returned().selects(selection.clone()),
            expected,
            "{selection}"
        );
    }
    assert_eq!(
        returned()
            .replay("second", "orders", "2", [2, 7, 60])
            .selects(json!({})),
        "1"
    );
}

#[test]
fn remainder_is_what_a_replay_left_or_got_back() {
    let fixture = failures(&[7, 8, 9, 50]).replay("first", "orders", "0-1", [0, 7, 50]);
    assert_eq!(fixture.selects(json!({"remainderOf": "first"})), "1,3");
    assert_eq!(
        fixture
            .selects(json!({"remainderOf": "first", "returned": false, "includeReplayed": true})),
        "1"
    );
}

#[test]
fn limit_takes_the_lowest_origins() {
    assert_eq!(
        failures(&[9, 8, 3, 8, 5]).selects(json!({"limit": 2})),
        "2,4"
    );
}

#[test]
fn unconfirmed_message_is_selected_only_on_request() {
    let mut fixture = failures(&[7, 8, 7]).replay("first", "orders", "0", [0, 7, 50]);
    let skipped = PartitionSets::from_pairs([(0, 0)]);
    fixture.history.add(LedgerEntry::Unconfirmed(Unconfirmed {
        uid: "first".into(),
        skipped,
        ..Unconfirmed::default()
    }));
    assert_eq!(fixture.selects(json!({})), "1");
    assert_eq!(fixture.selects(json!({"unconfirmed": true})), "0");
    assert_eq!(
        fixture.selects(json!({"unconfirmed": true, "remainderOf": "first"})),
        "0"
    );
}

#[test]
fn return_shares_an_origin_without_a_topic_id_if_its_payload_is_equal() {
    for (returned, messages) in [("a", 1), ("b", 2)] {
        let mut fixture = fixture(vec![
            dead_letter(0, 7, REJECTED, Some("a")),
            dead_letter(1, 50, REJECTED, Some(returned)),
        ])
        .replay_in(TopicId::nil(), "first", "orders", "0", [0, 7, 50]);
        fixture.topic = fixtures::topic_info("orders", 60..100, &[]);

        let result = fixture.scan(&json!({"includeReplayed": true}));
        assert_eq!(result.messages, messages, "{returned}");
    }
}

#[test]
fn collision_in_a_deleted_topic_is_left_to_the_user() {
    let dead_letters = vec![
        dead_letter(0, 7, REJECTED, Some("a")),
        dead_letter(1, 7, REJECTED, Some("b")),
    ];
    let recreated = |selected| {
        let topic = fixtures::topic_info("orders", 0..0, &[]);
        Fixture {
            topic,
            ..fixture(dead_letters.clone())
        }
        .replay_in(
            TopicId::from_u128(77),
            "first",
            "orders",
            selected,
            [0, 7, 50],
        )
    };
    assert_eq!(recreated("0").selects(json!({})), "");
    let result = recreated("0").scan(&json!({"unconfirmed": true}));
    assert_eq!(
        (selected(&result).as_str(), &result.samples[0].state),
        ("1", &State::Unconfirmed(Doubt::Ambiguous))
    );
    assert_eq!(
        recreated("0-1").selects(json!({})),
        "1",
        "that replay had found two messages"
    );
}

#[test]
fn untraceable_record_of_another_group_is_left_to_the_user() {
    let dead_letters = vec![
        dead_letter(0, 7, REJECTED, Some("a")),
        dead_letter(1, 50, REJECTED, Some("a")),
    ];
    let topic = fixtures::topic_info("orders", 0..0, &[]);
    let fixture = Fixture {
        topic,
        ..fixture(dead_letters)
    }
    .replay_in(TopicId::from_u128(77), "first", "mail", "9", [9, 7, 50]);
    assert_eq!(fixture.selects(json!({})), "0");
    assert_eq!(fixture.selects(json!({"unconfirmed": true})), "1");
}

#[test]
fn replayed_record_is_never_taken_for_a_marker() {
    let dead_letters = vec![
        dead_letter(0, 7, REJECTED, None),
        dead_letter(1, 50, DELIVERY_LIMIT, None),
    ];
    let fixture = Fixture {
        dead_letter_ends: [(0, 1)].into(),
        ..fixture(dead_letters)
    };
    let result = fixture
        .replay("first", "orders", "0", [0, 7, 50])
        .scan(&json!({}));
    assert_eq!(
        (selected(&result).as_str(), result.skipped.phantoms),
        ("1", 0)
    );
    assert_eq!(
        (&result.samples[0].state, result.samples[0].facts.is_lost),
        (&State::Pending, true)
    );
}

#[test]
fn duplicate_of_an_unconfirmed_message_outlives_its_other_dead_letter() {
    let topic = fixtures::topic_info("orders", 0..0, &[]);
    let only = |offset: i64| PartitionSets::from([(0, OffsetSet::from_iter([offset]))]);
    let mut fixture = Fixture {
        topic,
        ..fixture(vec![dead_letter(1, 7, REJECTED, Some("a"))])
    };
    fixture = fixture.replay_in(TopicId::from_u128(77), "first", "orders", "0", [0, 7, 50]);
    let start = at_once(fixture.history.started("first"))
        .expect("a replay")
        .start()
        .clone();
    fixture.history.add(LedgerEntry::Start(Start {
        redundant: only(1),
        ..start
    }));
    assert_eq!(fixture.selects(json!({"unconfirmed": true})), "");
    fixture.history.add(LedgerEntry::Unconfirmed(Unconfirmed {
        uid: "first".into(),
        skipped: only(0),
        ..Unconfirmed::default()
    }));
    assert_eq!(fixture.selects(json!({"unconfirmed": true})), "1");
}

#[test]
fn source_addresses_without_a_dead_letter_are_reported() {
    let at = |topic, ranges| json!([{"topic": topic, "partition": 0, "ranges": ranges}]);
    let rows = [
        (json!({"sourceOffsets": at("orders", "7,0-9")}), vec![]),
        (
            json!({"sourceOffsets": at("orders", "7,80")}),
            vec![(Filter::SourceOffsets, "orders-0@80")],
        ),
        (json!({"excludeSourceOffsets": at("orders", "8")}), vec![]),
        (
            json!({"excludeSourceOffsets": at("order", "8")}),
            vec![(Filter::ExcludeSourceOffsets, "order-0@8")],
        ),
    ];
    for (selection, expected) in rows {
        let expected: Vec<_> = expected
            .into_iter()
            .map(|(filter, at)| (filter, Coordinates::parse(at).expect("an address")))
            .collect();
        assert_eq!(
            failures(&[7, 8])
                .scan(&selection)
                .matching
                .unmatched_addresses,
            expected,
            "{selection}"
        );
    }
}

#[test]
fn unsearchable_messages_are_counted_by_reason() {
    let keys = json!({"keys": ["k"]});
    let headers = json!({"headers": [{"name": "tenant", "value": "acme"}]});
    // Expected: the selected offsets, the count with a missing record, and the count with Read
    // denied.
    let rows = [
        (&keys, false, ("1", 1, 0)),
        (&keys, true, ("1", 0, 1)),
        (&headers, false, ("", 2, 0)),
        (&headers, true, ("", 0, 2)),
    ];
    for (selection, is_denied, expected) in rows {
        let mut fixture = fixture(vec![
            dead_letter(0, 7, REJECTED, None),
            dead_letter(1, 8, REJECTED, Some("k")),
        ]);
        if is_denied {
            fixture.topic = fixtures::deny_read(fixture.topic);
        }
        let result = fixture.scan(selection);
        let denied = result
            .skipped
            .read_denied
            .get("orders")
            .copied()
            .unwrap_or(0);
        assert_eq!(
            (
                selected(&result).as_str(),
                result.skipped.unsearchable,
                denied
            ),
            expected,
            "{selection} {is_denied}"
        );
    }
}

#[test]
fn exclusion_covers_all_dead_letters_of_the_message() {
    // The message at offset 7 has three dead letters. A fourth is of the message that was there
    // before the topic was recreated.
    let duplicate = |offset| dead_letter(offset, 7, REJECTED, Some("new"));
    let others = [
        dead_letter(1, 7, REJECTED, Some("old")),
        dead_letter(2, 8, REJECTED, Some("other")),
    ];
    let dead_letters = [&[duplicate(0)][..], &others, &[duplicate(3), duplicate(4)]].concat();
    let source_records = vec![
        record(7, WRITTEN_AT, Some("new")),
        record(8, WRITTEN_AT, Some("other")),
    ];
    let fixture = Fixture {
        source_records,
        ..fixture(dead_letters)
    };
    for (excluded, expected) in [("3", "1-2"), ("1", "0,2"), ("2", "0-1")] {
        assert_eq!(
            fixture.selects(json!({"excludeOffsets": [{"partition": 0, "ranges": excluded}]})),
            expected,
            "without {excluded}"
        );
    }
}

#[test]
fn replaced_message_does_not_inherit_attempts() {
    // Either the record replayed to offset 7 returned, or it was written long after the dead
    // letter.
    for (written, returns) in [(WRITTEN_AT, 1), (WRITTEN_AT + 60_000, 0)] {
        let source_records = vec![record(7, written, Some("k"))];
        let fixture = Fixture {
            source_records,
            ..fixture(vec![dead_letter(1, 7, REJECTED, None)])
        }
        .replay("u", "orders", "0", [0, 0, 7]);
        assert_eq!(fixture.scan(&json!({})).samples[0].returns(), returns);
    }
}

#[test]
fn phantoms_are_recognized_until_retention_passes_them() {
    let possible_phantoms = PartitionSets::from_pairs([(0, 0)]);
    for (log, expected) in [
        (0..100, ("1", 1, PartitionSets::new())),
        (50..100, ("0-1", 0, possible_phantoms)),
    ] {
        let topic = fixtures::topic_info("orders", log, &[]);
        let dead_letters = vec![
            dead_letter(0, 7, DELIVERY_LIMIT, None),
            dead_letter(1, 8, REJECTED, None),
        ];
        let result = Fixture {
            topic,
            ..fixture(dead_letters)
        }
        .scan(&json!({}));
        assert_eq!(
            (
                selected(&result).as_str(),
                result.skipped.phantoms,
                result.payloads.possible_phantoms
            ),
            expected
        );
    }
}

#[test]
fn recorded_phantom_stays_skipped_after_retention() {
    let dead_letters = || {
        vec![
            dead_letter(0, 7, DELIVERY_LIMIT, None),
            dead_letter(1, 8, REJECTED, None),
        ]
    };
    let preview = fixture(dead_letters()).scan(&json!({}));
    let skipped = PreviewSkips {
        phantoms: preview.skipped.phantom_offsets,
        ..PreviewSkips::default()
    };
    let topic = fixtures::topic_info("orders", 50..100, &[]);
    let start = Fixture {
        topic,
        skipped,
        ..fixture(dead_letters())
    }
    .scan(&json!({}));
    assert_eq!(
        (selected(&start).as_str(), &start.selected),
        ("1", &preview.selected)
    );
}

#[test]
fn dead_letter_in_doubt_at_preview_holds_back_its_duplicates() {
    let in_doubt = PartitionSets::from_pairs([(0, 0)]);
    let skipped = PreviewSkips {
        in_doubt: in_doubt.clone(),
        ..PreviewSkips::default()
    };
    let result = Fixture {
        skipped,
        ..failures(&[7, 8, 7])
    }
    .scan(&json!({}));
    assert_eq!(
        (selected(&result).as_str(), result.skipped.needs_recovery),
        ("1", false)
    );
    assert_eq!(result.skipped.in_doubt_offsets, in_doubt);
}
