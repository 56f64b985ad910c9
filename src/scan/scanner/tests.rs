use super::*;
use crate::api;
use crate::controllers::replay::preview::observe::samples;
use crate::kafka::admin::Admin;
use crate::kafka::settings::Settings;
use crate::ledger::History;
use crate::scan::newer_records;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const REJECTED: &str = "Offset rejected by client.";
const DELIVERY_LIMIT: &str = "Offset delivery count exceeded the threshold.";

/// When the dead letters were written.
const AT: i64 = 1_700_000_000_000;

/// What a pass meets: dead letters of messages from `orders-0`, that topic, and the records that it still has.
struct World {
    letters: Vec<Record>,
    topic: TopicFacts,
    there: Vec<Record>,
    history: History,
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

/// A dead letter, of the message that was at `source`. `copy`: its key, if it holds one.
fn letter(offset: i64, source: i64, message: &str, copy: Option<&'static str>) -> Record {
    let source = source.to_string();
    let told = [
        ("topic", "orders"),
        ("partition", "0"),
        ("offset", source.as_str()),
        ("group", "orders"),
        ("message", message),
    ];
    let told = told.map(|(name, value)| (format!("__dlq.errors.{name}"), value));
    Record {
        headers: told.iter().map(|(key, value)| Header::new(key, Some(value.as_bytes()))).collect(),
        ..record(offset, AT, copy)
    }
}

fn world(letters: Vec<Record>) -> World {
    let topic = samples::facts("orders", 0..100, &[]);
    World { letters, topic, there: Vec::new(), history: History::default() }
}

impl World {
    fn survey(self, selection: &Value) -> Survey {
        self.look(selection).0
    }

    /// What is found for that selection, and the topics that were looked at.
    fn look(self, selection: &Value) -> (Survey, BTreeMap<String, TopicFacts>) {
        let settings = Settings::plaintext("nowhere:9092");
        let at = Scope {
            admin: &Admin::connect(&settings),
            settings: &settings,
            dead_letter_topic: "dlq.orders",
            group: "orders",
            ledger_topic: "ledger",
            replay: "shop/a",
            target: None,
            keeps_error_headers: false,
            settling_group: None,
            sources: &[],
            trusted: &[],
            may_go_by_key: false,
            bounds: None,
            left_out: PartitionSets::new(),
        };
        let past = Past::new(&at, &self.history, &BTreeMap::new());
        let selection: api::Selection = serde_json::from_value(selection.clone()).expect("a selection");
        let matcher = Matcher::new(Some(&selection)).expect("ranges that can be read");
        let wanted = Wanted { fingerprint: true, hashes: false, room: usize::MAX };
        let record_facts = |record: &Record| {
            (Coordinates::new("orders", 0, record.offset), Glimpse::of(record, matcher.content_miss(record), wanted))
        };
        let committed = self.there.iter().map(record_facts).collect();
        let originals = Originals { committed, others: Fetched::default(), wanted };
        let mut pass = Pass::new(&at, matcher, &past);
        pass.topics.insert("orders".into(), self.topic);
        let excluded = pass.matcher.excluded(&[Span { partition: 0, from: 0, until: 100 }]);
        let is_excluded =
            |letter: &&Record| excluded.iter().any(|span| (span.from..span.until).contains(&letter.offset));
        for letter in self.letters.iter().filter(is_excluded) {
            let candidate = pass.read_excluded(letter).expect("a dead letter of the group");
            pass.exclude(&candidate, &originals);
        }
        pass.choose(self.letters).into_iter().for_each(|candidate| pass.add(candidate, &originals));
        (pass.survey, pass.topics)
    }
}

fn selected(survey: &Survey) -> String {
    survey.selected.get(&0).map(ToString::to_string).unwrap_or_default()
}

#[test]
fn keys_and_headers_that_can_not_be_looked_at_are_counted_by_the_reason() {
    let (keys, headers) = (json!({"keys": ["k"]}), json!({"headers": [{"name": "tenant", "value": "acme"}]}));
    let letters = || vec![letter(0, 7, REJECTED, None), letter(1, 8, REJECTED, Some("k"))];
    // Selected, gone with their record, and of a topic that may not be read.
    let rows = [
        (&keys, false, ("1", 1, 0)),
        (&keys, true, ("1", 0, 1)),
        (&headers, false, ("", 2, 0)),
        (&headers, true, ("", 0, 2)),
    ];
    for (selection, is_closed, expected) in rows {
        let mut world = world(letters());
        if is_closed {
            world.topic = samples::closed(world.topic);
        }
        let survey = world.survey(selection);
        let closed = survey.closed.get("orders").copied().unwrap_or(0);
        assert_eq!((selected(&survey).as_str(), survey.unmatched, closed), expected, "{selection} {is_closed}");
    }
}

#[test]
fn newer_records_of_a_copys_key_are_looked_for_where_it_goes_back_to_its_topic_and_that_may_be_read() {
    let topic = |log| samples::facts("orders", log, &[("cleanup.policy", "compact")]);
    let rows = [
        (topic(0..100), "orders", true),
        (topic(0..100), "scratch", false),
        (samples::facts("orders", 0..100, &[]), "orders", false),
        (samples::closed(topic(0..100)), "orders", false),
        // It ends before the message: it is another topic today.
        (topic(0..5), "orders", false),
    ];
    for (topic, target, expected) in rows {
        let world = World { topic, ..world(vec![letter(0, 7, REJECTED, Some("k"))]) };
        let (survey, topics) = world.look(&json!({}));
        let spans = newer_records::spans(&topics, &survey, &BTreeSet::from([target.to_owned()]));
        assert_eq!(spans.contains_key("orders"), expected, "to {target}");
    }
}

#[test]
fn whoever_excludes_a_dead_letter_gets_none_of_its_message_and_all_others() {
    // Of the message at 7 there are three dead letters, and one of another that was there before the topic was made anew.
    let letters = || {
        let double = |offset| letter(offset, 7, REJECTED, Some("new"));
        vec![
            double(0),
            letter(1, 7, REJECTED, Some("old")),
            letter(2, 8, REJECTED, Some("other")),
            double(3),
            double(4),
        ]
    };
    for (excluded, expected) in [("3", "1-2"), ("1", "0,2"), ("2", "0-1")] {
        let there = vec![record(7, AT, Some("new")), record(8, AT, Some("other"))];
        let selection = json!({"excludeOffsets": [{"partition": 0, "ranges": excluded}]});
        let survey = World { there, ..world(letters()) }.survey(&selection);
        assert_eq!(selected(&survey), expected, "without {excluded}");
    }
}

#[test]
fn an_attempt_is_not_that_of_another_message_at_the_same_place() {
    // The copy at 7 came back, or it was written when the dead letter was there for long.
    for (written, attempt) in [(AT, 2), (AT + 60_000, 1)] {
        let survey = |selection: Value| {
            let (there, history) = (vec![record(7, written, Some("k"))], samples::sent_to(7));
            World { there, history, ..world(vec![letter(1, 7, REJECTED, None)]) }.survey(&selection)
        };
        assert_eq!(survey(json!({})).samples[0].letter.attempt, attempt);
        assert_eq!(survey(json!({"maxAttempts": 1})).messages, u64::from(attempt == 1));
    }
}

#[test]
fn dead_letters_of_no_message_are_known_as_long_as_their_offsets_are_in_the_log_and_doubted_then() {
    let doubted = by_partition::of([(0, 0)]);
    for (log, expected) in [(0..100, ("1", 1, PartitionSets::new())), (50..100, ("0-1", 0, doubted))] {
        let topic = samples::facts("orders", log, &[]);
        let letters = vec![letter(0, 7, DELIVERY_LIMIT, None), letter(1, 8, REJECTED, None)];
        let survey = World { topic, ..world(letters) }.survey(&json!({}));
        assert_eq!((selected(&survey).as_str(), survey.phantoms, survey.doubtful), expected);
    }
}
