mod avro;
mod jq;
mod json;
mod protobuf;
mod rules;
mod schemas;

use super::*;
use crate::decode::tests::{ID, TOPIC, compile, prefixed, seeded, with_registry};
use crate::{Decoder, IdType, SchemaKind, Value};

fn message<'a>(decoder: &'a Decoder, bytes: &'a [u8]) -> DecodedMessage<'a> {
    decoder.message(TOPIC, None, Some(bytes), [])
}

fn registry(kind: SchemaKind, schema: &str) -> Decoder {
    with_registry(IdType::Confluent, ID, compile(kind, schema))
}

#[track_caller]
fn apply(decoder: &Decoder, rule: &str, bytes: &[u8]) -> Outcome {
    Edit::parse(&[rule])
        .unwrap()
        .apply(&message(decoder, bytes))
}

#[track_caller]
fn changed(outcome: Outcome) -> Edited {
    let Outcome::Changed(edited) = outcome else {
        panic!("{outcome:?}")
    };
    edited
}

#[track_caller]
fn decoded(decoder: &Decoder, edited: &Edited) -> Value {
    message(decoder, &edited.bytes)
        .value()
        .value
        .clone()
        .unwrap()
}

/// Returns the path, which is empty for the whole value, and the cause.
#[track_caller]
fn failed(outcome: Outcome) -> (String, Cause) {
    let Outcome::Failed(failure) = outcome else {
        panic!("{outcome:?}")
    };
    (
        failure
            .path
            .map(|path| path.to_string())
            .unwrap_or_default(),
        failure.cause,
    )
}

#[test]
fn diff_lists_changes_in_order() {
    let before =
        Value::parse_json(r#"{"a":1,"k":0,"k":2,"items":[1,2,3],"n":1.0,"moved":[1,2]}"#).unwrap();
    let after =
        Value::parse_json(r#"{"a":1,"k":2,"items":[1,3],"n":1,"moved":[2,1],"x y":null}"#).unwrap();
    let change = |path: &str, before: Option<&str>, after: Option<&str>| Change {
        path: path.into(),
        before: before.map(Into::into),
        after: after.map(Into::into),
    };
    let changes = vec![
        change(".k", Some("0"), None),
        change(".items[1]", Some("2"), None),
        change(".n", Some("1.0"), Some("1")),
        change(".moved", Some("[1,2]"), Some("[2,1]")),
        change(r#".["x y"]"#, None, Some("null")),
    ];
    assert_eq!(
        diff(
            &before,
            &after,
            DiffLimits {
                changes: 2,
                ..DiffLimits::BRIEF
            }
        ),
        Diff {
            changes: changes[..2].into(),
            omitted: 3
        }
    );
    assert_eq!(
        diff(&before, &after, DiffLimits::BRIEF),
        Diff {
            changes,
            omitted: 0
        }
    );
    assert_eq!(diff(&before, &before, DiffLimits::BRIEF), Diff::default());
}

#[test]
fn diff_shows_where_long_text_differs() {
    let text = |middle: &str| Value::from(format!("{0}{middle}{0}", "ü".repeat(1000)));
    let after = diff(&text("old"), &text("new"), DiffLimits::BRIEF)
        .changes
        .remove(0)
        .after
        .unwrap();
    assert!(
        after.starts_with('…')
            && after.contains("new")
            && after.chars().count() <= DiffLimits::BRIEF.chars
    );
}

#[test]
fn failures_hide_field_names() {
    let Outcome::Failed(failure) =
        apply(&Decoder::default(), ".[] |= tonumber", br#"{"secret":"x"}"#)
    else {
        panic!()
    };
    assert!(!format!("{failure} {failure:?}").contains("secret"));
    assert!(failure.detail().starts_with(".secret: "));
}

#[test]
fn verification_catches_a_wrong_result() {
    let avro = registry(SchemaKind::Avro, r#"{"type":"map","values":"int"}"#);
    let cases = [
        (
            Decoder::default(),
            br#"{"a":1,"b":1.0}"#.to_vec(),
            br#"{"a":2,"b":1}"#.to_vec(),
        ),
        (
            avro.clone(),
            prefixed(b"\x04\x02a\x02\x02b\x02\0"),
            prefixed(b"\x04\x02a\x04\x02b\x04\0"),
        ),
        (
            avro,
            prefixed(b"\x04\x02a\x02\x02b\x02\0"),
            prefixed(b"\x02\x02a\x04\0"),
        ),
    ];
    for (decoder, original, wrong) in cases {
        let message = message(&decoder, &original);
        let edit = Edit::parse(&[".a = 2"]).unwrap();
        let draft =
            super::apply::run(&edit.0, message.value().value.as_ref().unwrap(), &message).unwrap();
        assert_eq!(
            verify::read_back(&message, &wrong, &draft)
                .unwrap_err()
                .cause,
            Cause::ReadsBackDifferently
        );
    }
}
