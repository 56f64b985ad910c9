use super::*;
use crate::message::belonging::Match;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use serde_json::json;

type Copier = fn(i64) -> Record;

fn record(key: Option<&str>, value: impl Into<Vec<u8>>) -> Record {
    Record {
        partition: 0,
        offset: 0,
        timestamp: 0,
        key: key.map(|key| key.to_owned().into()),
        value: Some(value.into().into()),
        headers: Default::default(),
        codec: None,
        producer_id: -1,
    }
}

fn order_json(id: i64) -> String {
    format!(
        r#"{{"order_id":{id},"currency":"EUR","amount":{}.50,"iban":"DE{id:010}"}}"#,
        id * 7
    )
}

fn order(id: i64) -> Record {
    record(Some(&format!("order-{id}")), order_json(id))
}

fn learn(original: Copier, copy: Copier) -> Identifiers {
    let compare = |id| {
        CopyComparison::new(
            &copy(id),
            &original(id),
            &[original(id - 1), original(id + 1)],
        )
    };
    let pairs = [10, 20, 30].map(compare);
    Identifiers::learn(&pairs.each_ref())
}

fn compare(identifiers: &Identifiers, copy: &Record, original: &Record) -> Match {
    Match::of(
        &identifiers.of_copy(copy),
        &identifiers.of_original(original),
    )
}

#[test]
fn copy_matches_only_its_original_however_it_was_written() {
    let copiers: [Copier; 7] = [
        order,
        |id| {
            record(None, json!({"iban": format!("DE{id:010}"), "amount": id as f64 * 7.0 + 0.5, "order_id": id}).to_string())
        },
        |id| {
            record(
                None,
                json!({"OrderId": id.to_string(), "iban": "***", "error": "no IBAN"}).to_string(),
            )
        },
        |id| {
            record(
                None,
                format!(r#"{{"error":"timeout","payload":{}}}"#, order_json(id)),
            )
        },
        |id| record(None, json!({"payload": order_json(id)}).to_string()),
        |id| {
            record(
                None,
                json!({"payload": STANDARD.encode(order_json(id))}).to_string(),
            )
        },
        |id| record(None, json!(order_json(id)).to_string()),
    ];
    for (index, copy) in copiers.into_iter().enumerate() {
        let identifiers = learn(order, copy);
        let matches = [77, 3].map(|id| compare(&identifiers, &copy(77), &order(id)));
        assert_eq!(matches, [Match::Same, Match::Other], "copier {index}");
    }
}

#[test]
fn word_identifies_a_text() {
    let xml: Copier = |id| {
        record(
            None,
            format!("<order><id>A{id}</id><lines>2</lines></order>"),
        )
    };
    let copy: Copier = |id| record(None, format!("FAILED: <order>\n<id>A{id}</id></order>"));
    let identifiers = learn(xml, copy);
    let matches = [77, 3].map(|id| compare(&identifiers, &copy(77), &xml(id)));
    assert_eq!(matches, [Match::Same, Match::Other]);
}

#[test]
fn plain_values_say_nothing_about_an_object_in_the_same_topic() {
    let text: Copier = |id| record(None, format!("paid {id}"));
    let with_error = record(None, r#"{"order_id":7,"error":"timeout"}"#);
    assert_eq!(
        compare(&learn(text, text), &with_error, &order(7)),
        Match::Unknown
    );
}

#[test]
fn new_time_or_rounded_id_is_no_other_record() {
    for [original, copy, neighbor] in [
        [
            r#"{"dev":1,"ts":5}"#,
            r#"{"dev":1,"ts":9}"#,
            r#"{"dev":1,"ts":6}"#,
        ],
        [
            r#"{"id":1152921504606846977}"#,
            r#"{"id":1152921504606847000}"#,
            r#"{"id":4}"#,
        ],
    ] {
        let [original, copy, neighbor] = [original, copy, neighbor].map(|it| record(None, it));
        assert!(!CopyComparison::new(&copy, &original, &[neighbor]).is_of_another_record());
    }
}

#[test]
fn new_random_id_alone_is_no_other_record() {
    let ids = ["9f1c6c0e-41d2", "07b5e3aa-4c90", "d2e8f7b1-4a33"];
    let is_other = |ids: [&str; 3], name: &str, kinds: [&str; 3]| {
        let [original, copy, neighbor] = [0, 1, 2].map(|index| {
            let value = json!({name: ids[index], "kind": kinds[index], "ts": index});
            record(None, value.to_string())
        });
        CopyComparison::new(&copy, &original, &[neighbor]).is_of_another_record()
    };
    assert!(!is_other(ids, "id", ["tick"; 3]));
    assert!(is_other(ids, "id", ["tick", "refund", "tick"]));
    assert!(is_other(ids, "orderId", ["tick"; 3]));
    assert!(is_other(["17", "3", "18"], "id", ["tick"; 3]));
}

#[test]
fn record_beats_another_only_by_more_than_chance() {
    let beats = |copy: &Record, [first, second]: [&Record; 2]| {
        Overlap::new(copy, first, false).beats(Overlap::new(copy, second, false))
    };
    let only_key = record(Some("order-7"), r#"{"error":"timeout"}"#);
    assert!(beats(&only_key, [&order(7), &order(8)]));
    assert!(!beats(&only_key, [&order(8), &order(7)]));

    let [on, off] = [r#"{"code":3,"room":1}"#, r#"{"code":4,"room":1}"#].map(|it| record(None, it));
    assert!(beats(&record(None, r#"{"room":1,"code":3}"#), [&on, &off]));
    assert!(!beats(
        &record(None, r#"{"error":"x","code":3}"#),
        [&on, &off]
    ));
}

#[test]
fn key_identifies_a_record_without_a_readable_copy() {
    let identifiers = learn(order, |id| {
        record(Some(&format!("order-{id}")), [0, 1, id as u8])
    });
    let copy = record(Some("order-77"), [0, 1, 77]);
    let matches = [77, 3].map(|id| compare(&identifiers, &copy, &order(id)));
    assert_eq!(matches, [Match::Likely, Match::Other]);
}

#[test]
fn key_that_the_application_chooses_identifies_nothing() {
    assert!(learn(order, |id| record(Some(&format!("error-{id}")), "failed")).is_empty());
}

#[test]
fn other_bytes_prove_nothing_against_a_binary_value() {
    let binary: Copier = |id| record(None, [0, 0, id as u8]);
    let identifiers = learn(binary, binary);
    let matches = [77, 3].map(|id| compare(&identifiers, &binary(77), &binary(id)));
    assert_eq!(matches, [Match::Same, Match::Unknown]);
}

#[test]
fn later_copies_may_differ_from_the_samples() {
    let identifiers = learn(order, order);
    let with_key = |value: &str| record(Some("order-77"), value);
    for (copy, expected) in [
        (
            with_key(r#"{"order_id":77,"amount":539.5,"iban":"***"}"#),
            Match::Same,
        ),
        (with_key(r#"{"error":"cannot deserialize"}"#), Match::Likely),
        (
            record(None, r#"{"error":"timeout","at":5}"#),
            Match::Unknown,
        ),
        (with_key("Order(id=77)"), Match::Likely),
        (with_key(&order_json(78)), Match::Other),
        (
            record(Some("parcel-5"), r#"{"parcel":5,"carrier":"DHL"}"#),
            Match::Other,
        ),
    ] {
        assert_eq!(
            compare(&identifiers, &copy, &order(77)),
            expected,
            "{:?}",
            copy.value
        );
    }
}

#[test]
fn field_that_the_neighbors_have_too_is_not_shared() {
    let comparison = CopyComparison::new(
        &record(None, order_json(9)),
        &order(3),
        &[order(2), order(4)],
    );
    assert!(!comparison.shares_value() && comparison.is_of_another_record());
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), ..Config::with_cases(300) })]

    #[test]
    fn any_value_matches_itself(value in r#"[{}\[\]":,\\ a-c0-9eynul.\x00-]{0,40}|\{("[ab]{1,2}": ?("[a-c\\"]{0,9}"|[0-9]{1,3}|null|\{"c":[0-9]\}),){0,4}"z":1\}"#) {
        let record = record(None, value);
        let identifiers = Identifiers::learn(&[&CopyComparison::new(&record, &record, &[order(1)])]);
        prop_assert_ne!(compare(&identifiers, &record, &record), Match::Other);
    }
}
