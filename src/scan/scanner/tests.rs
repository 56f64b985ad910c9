use super::*;
use crate::api;
use crate::kafka::admin::Admin;
use crate::kafka::settings::Settings;
use crate::ledger::History;
use crate::scan::scope::{PreviewSkips, SendOptions};
use crate::scan::{newer_records, samples};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const REJECTED: &str = "Offset rejected by client.";
const DELIVERY_LIMIT: &str = "Offset delivery count exceeded the threshold.";

/// When the dead letters were written.
const WRITTEN_AT: i64 = 1_700_000_000_000;

/// The input of a scan: dead letters of messages from `orders-0`, that topic, and the records that it still has.
struct Fixture {
    dead_letters: Vec<Record>,
    topic: TopicInfo,
    source_records: Vec<Record>,
    history: History,
    skipped: PreviewSkips,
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
    }
}

/// A dead letter for the message at offset `source`. `embedded` is the key of its embedded payload, if any.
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
        headers: context.iter().map(|(key, value)| Header::new(key, Some(value.as_bytes()))).collect(),
        ..record(offset, WRITTEN_AT, embedded)
    }
}

fn fixture(dead_letters: Vec<Record>) -> Fixture {
    let topic = samples::topic_info("orders", 0..100, &[]);
    Fixture {
        dead_letters,
        topic,
        source_records: Vec::new(),
        history: History::default(),
        skipped: PreviewSkips::default(),
    }
}

impl Fixture {
    fn scan(self, selection: &Value) -> ScanResult {
        self.scan_with_topics(selection).0
    }

    /// Returns the scan result and the topics that were looked up.
    fn scan_with_topics(self, selection: &Value) -> (ScanResult, BTreeMap<String, TopicInfo>) {
        let settings = Settings::plaintext("nowhere:9092");
        let send =
            SendOptions { replay: "shop/a", target: None, forwards_error_headers: false, may_partition_by_key: false };
        let scope = Scope {
            admin: &Admin::connect(&settings),
            settings: &settings,
            dead_letter_topic: "dlq.orders",
            group: "orders",
            sources: &[],
            trusted_sources: &[],
            send: Some(send),
            skipped: self.skipped,
        };
        let past_replays = PastReplays::new(&scope, &self.history, &BTreeMap::new());
        let selection: api::Selection = serde_json::from_value(selection.clone()).expect("a selection");
        let matcher = Matcher::new(Some(&selection)).expect("a valid selection");
        let options = SummaryOptions { fingerprint: true, hashes: false, max_bytes: usize::MAX };
        let summarize = |record: &Record| {
            (
                Coordinates::new("orders", 0, record.offset),
                RecordSummary::new(record, matcher.content_miss(record), options),
            )
        };
        let committed = self.source_records.iter().map(summarize).collect();
        let originals = Originals { committed, uncommitted: Fetched::default(), options };
        let mut scanner = Scanner::new(&scope, matcher, &past_replays);
        scanner.topics.insert("orders".into(), self.topic);
        let excluded = scanner.matcher.excluded(&[Span { partition: 0, from: 0, until: 100 }]);
        let is_excluded =
            |dead_letter: &&Record| excluded.iter().any(|span| (span.from..span.until).contains(&dead_letter.offset));
        for dead_letter in self.dead_letters.iter().filter(is_excluded) {
            let candidate = scanner.read_excluded(dead_letter).expect("a dead letter of the group");
            scanner.exclude(&candidate, &originals);
        }
        for candidate in scanner.candidates(self.dead_letters) {
            scanner.add(candidate, &originals);
        }
        (scanner.result, scanner.topics)
    }
}

fn selected(result: &ScanResult) -> String {
    result.selected.get(&0).map(ToString::to_string).unwrap_or_default()
}

#[test]
fn unsearchable_messages_are_counted_by_reason() {
    let (keys, headers) = (json!({"keys": ["k"]}), json!({"headers": [{"name": "tenant", "value": "acme"}]}));
    let dead_letters = || vec![dead_letter(0, 7, REJECTED, None), dead_letter(1, 8, REJECTED, Some("k"))];
    // Expected: the selected offsets, the count with a missing record, and the count with Read denied.
    let rows = [
        (&keys, false, ("1", 1, 0)),
        (&keys, true, ("1", 0, 1)),
        (&headers, false, ("", 2, 0)),
        (&headers, true, ("", 0, 2)),
    ];
    for (selection, is_denied, expected) in rows {
        let mut fixture = fixture(dead_letters());
        if is_denied {
            fixture.topic = samples::deny_read(fixture.topic);
        }
        let result = fixture.scan(selection);
        let denied = result.read_denied.get("orders").copied().unwrap_or(0);
        assert_eq!((selected(&result).as_str(), result.unsearchable, denied), expected, "{selection} {is_denied}");
    }
}

#[test]
fn newer_records_are_searched_only_in_readable_compacted_source() {
    let topic = |log| samples::topic_info("orders", log, &[("cleanup.policy", "compact")]);
    let rows = [
        (topic(0..100), "orders", true),
        (topic(0..100), "scratch", false),
        (samples::topic_info("orders", 0..100, &[]), "orders", false),
        (samples::deny_read(topic(0..100)), "orders", false),
        // The log ends before the message, so the topic has been recreated.
        (topic(0..5), "orders", false),
    ];
    for (topic, target, expected) in rows {
        let fixture = Fixture { topic, ..fixture(vec![dead_letter(0, 7, REJECTED, Some("k"))]) };
        let (result, topics) = fixture.scan_with_topics(&json!({}));
        let spans = newer_records::spans(&topics, &result, &BTreeSet::from([target.to_owned()]));
        assert_eq!(spans.contains_key("orders"), expected, "to {target}");
    }
}

#[test]
fn exclusion_covers_all_dead_letters_of_the_message() {
    // The message at offset 7 has three dead letters. A fourth is of the message that was there before the topic was recreated.
    let dead_letters = || {
        let duplicate = |offset| dead_letter(offset, 7, REJECTED, Some("new"));
        vec![
            duplicate(0),
            dead_letter(1, 7, REJECTED, Some("old")),
            dead_letter(2, 8, REJECTED, Some("other")),
            duplicate(3),
            duplicate(4),
        ]
    };
    for (excluded, expected) in [("3", "1-2"), ("1", "0,2"), ("2", "0-1")] {
        let source_records = vec![record(7, WRITTEN_AT, Some("new")), record(8, WRITTEN_AT, Some("other"))];
        let selection = json!({"excludeOffsets": [{"partition": 0, "ranges": excluded}]});
        let result = Fixture { source_records, ..fixture(dead_letters()) }.scan(&selection);
        assert_eq!(selected(&result), expected, "without {excluded}");
    }
}

#[test]
fn replaced_message_does_not_inherit_attempts() {
    // Either the record replayed to offset 7 returned, or it was written long after the dead letter.
    for (written, attempt) in [(WRITTEN_AT, 2), (WRITTEN_AT + 60_000, 1)] {
        let scan = |selection: Value| {
            let source_records = vec![record(7, written, Some("k"))];
            let history = samples::sent_to(7);
            Fixture { source_records, history, ..fixture(vec![dead_letter(1, 7, REJECTED, None)]) }.scan(&selection)
        };
        assert_eq!(scan(json!({})).samples[0].dead_letter.attempt, attempt);
        assert_eq!(scan(json!({"maxAttempts": 1})).messages, u64::from(attempt == 1));
    }
}

#[test]
fn phantoms_are_recognized_until_retention_passes_them() {
    let possible_phantoms = by_partition::from_pairs([(0, 0)]);
    for (log, expected) in [(0..100, ("1", 1, PartitionSets::new())), (50..100, ("0-1", 0, possible_phantoms))] {
        let topic = samples::topic_info("orders", log, &[]);
        let dead_letters = vec![dead_letter(0, 7, DELIVERY_LIMIT, None), dead_letter(1, 8, REJECTED, None)];
        let result = Fixture { topic, ..fixture(dead_letters) }.scan(&json!({}));
        assert_eq!((selected(&result).as_str(), result.phantoms, result.possible_phantoms), expected);
    }
}

#[test]
fn recorded_phantom_stays_skipped_after_retention() {
    let dead_letters = || vec![dead_letter(0, 7, DELIVERY_LIMIT, None), dead_letter(1, 8, REJECTED, None)];
    let preview = fixture(dead_letters()).scan(&json!({}));
    let skipped = PreviewSkips { phantoms: preview.phantom_offsets, ..PreviewSkips::default() };
    let topic = samples::topic_info("orders", 50..100, &[]);
    let start = Fixture { topic, skipped, ..fixture(dead_letters()) }.scan(&json!({}));
    assert_eq!((selected(&start).as_str(), &start.selected), ("1", &preview.selected));
}

#[test]
fn dead_letter_in_doubt_at_preview_is_skipped_without_recovery() {
    let in_doubt = by_partition::from_pairs([(0, 0)]);
    let skipped = PreviewSkips { in_doubt: in_doubt.clone(), ..PreviewSkips::default() };
    let dead_letters = vec![dead_letter(0, 7, REJECTED, None), dead_letter(1, 8, REJECTED, None)];
    let result = Fixture { skipped, ..fixture(dead_letters) }.scan(&json!({}));
    assert_eq!((selected(&result).as_str(), result.needs_recovery), ("1", false));
    assert_eq!(result.in_doubt_offsets, in_doubt);
}
