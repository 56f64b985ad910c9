//! Compares edits with real jq, on generated rules and values.

use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use serde_json::Value as Json;

use super::*;
use crate::filter::jq_tests::{as_floats, container, jq, json};

const BATCHES: usize = 4;
const RULES_PER_BATCH: usize = 200;
const VALUES_PER_BATCH: usize = 40;

const STEPS: [&str; 11] = [
    ".a",
    ".a",
    ".b",
    ".b",
    r#"."c d""#,
    "[]",
    "[0]",
    "[1]",
    "[]?",
    ".a?",
    "[-1]",
];
/// `tostring` of `1.0` and of a container depends on jq's version, so the rules pass it no such
/// input.
const FUNCTIONS: [&str; 11] = [
    "(. // 1)",
    "length",
    "map(select(. != null))",
    "tonumber",
    "ascii_upcase",
    "ascii_downcase",
    "(ascii_upcase | tostring)",
    r#"sub("[ab]"; "x")"#,
    r#"gsub("[ab]"; "")"#,
    r#"gsub("A"; "ü"; "i")"#,
    r#"sub("(?<first>[a-z])"; "<\(.first)>")"#,
];

fn rule() -> impl Strategy<Value = String> {
    let path = || {
        prop::collection::vec(select(&STEPS[..]), 1..3)
            .prop_map(|steps| format!(".{}", steps.concat().trim_start_matches('.')))
    };
    let selected = || {
        let condition = select(&[". == 1", ". != null", ".a? == 1", r#"type == "string""#][..]);
        (path(), condition, select(&["", " | .a"][..]))
            .prop_map(|(path, condition, rest)| format!("({path} | select({condition}){rest})"))
    };
    let operation = prop_oneof![
        (
            prop_oneof![path(), selected()],
            select(&["=", "+=", "//="][..]),
            json(1)
        )
            .prop_map(|(path, operator, value)| format!("{path} {operator} {value}")),
        selected().prop_map(|path| format!("del({path})")),
        (
            path(),
            prop_oneof![json(2), path().prop_map(|path| path.replace("[]", "[0]"))]
        )
            .prop_map(|(path, value)| format!("{path} = {value}")),
        (path(), select(&FUNCTIONS[..]))
            .prop_map(|(path, function)| format!("{path} |= {function}")),
        prop::collection::vec(path(), 1..3).prop_map(|paths| format!("del({})", paths.join(", "))),
    ];
    prop::collection::vec(operation, 1..3).prop_map(|operations| operations.join(" | "))
}

/// Returns, for each rule and value, a list with jq's result, which is empty after an error.
fn run_jq(rules: &[String], values: &[String]) -> Vec<Vec<Vec<Json>>> {
    jq(
        rules
            .iter()
            .map(|rule| format!("[$values[] | [try ({rule}) catch empty]]")),
        values,
    )
}

#[test]
#[ignore = "needs jq: make test SHARDS=jq"]
fn edits_agree_with_jq() {
    let mut runner = TestRunner::deterministic();
    let (rule, value) = (rule(), container(json(2)));
    let decoder = Decoder::default();
    let mut changed_count = 0;
    for _ in 0..BATCHES {
        let texts = std::iter::repeat_with(|| rule.new_tree(&mut runner).unwrap().current());
        let rules: Vec<_> = texts
            .filter(|text| Edit::parse(&[text]).is_ok())
            .take(RULES_PER_BATCH)
            .collect();
        let values: Vec<_> = (0..VALUES_PER_BATCH)
            .map(|_| value.new_tree(&mut runner).unwrap().current())
            .collect();
        let values: Vec<_> = values
            .iter()
            .map(|value| value.replace(',', " ,\n").replace(':', " : "))
            .collect();
        for (rule, row) in rules.iter().zip(run_jq(&rules, &values)) {
            let edit = Edit::parse(&[rule]).unwrap();
            for (value, mut expected) in values.iter().zip(row) {
                let outcome = edit.apply(&message(&decoder, value.as_bytes()));
                assert_eq!(outcome, edit.apply(&message(&decoder, value.as_bytes())));
                changed_count += usize::from(matches!(outcome, Outcome::Changed(_)));
                let actual = match &outcome {
                    Outcome::Unchanged => Some(value.as_bytes()),
                    Outcome::Changed(edited) => Some(&edited.bytes[..]),
                    // jq pads the array with nulls.
                    Outcome::Failed(Failure {
                        cause: Cause::IndexOutOfRange,
                        ..
                    }) => continue,
                    Outcome::Failed(Failure {
                        cause: Cause::Expression(crate::EvalError::Refused(_)),
                        ..
                    }) => continue,
                    Outcome::Failed(Failure {
                        cause: Cause::WrongType { .. } | Cause::NotANumber,
                        ..
                    }) => None,
                    Outcome::Failed(failure) => panic!("{rule} on {value}: {failure}"),
                };
                // jq fails to delete from a missing array.
                if expected.is_empty() && rule.contains("del") && rule.contains("[]") {
                    continue;
                }
                let actual = actual.map(|bytes| as_floats(serde_json::from_slice(bytes).unwrap()));
                assert_eq!(actual, expected.pop().map(as_floats), "{rule} on {value}");
            }
        }
    }
    assert!(
        changed_count > BATCHES * RULES_PER_BATCH * VALUES_PER_BATCH / 10,
        "too few changes: {changed_count}"
    );
}

proptest! {
    #![proptest_config(seeded(300))]

    #[test]
    fn unnamed_text_survives(before in json(3), old in json(2), new in json(2), after in json(3)) {
        let (start, end) = (format!("{{ \"p\":{before} ,\n\"x\":\t"), format!(" , \"q\" :{after}}} "));
        let original = format!("{start}{old}{end}");
        if let Outcome::Changed(edited) = apply(&Decoder::default(), &format!(".x = {new}"), original.as_bytes()) {
            prop_assert!(edited.bytes.starts_with(start.as_bytes()) && edited.bytes.ends_with(end.as_bytes()));
        } else {
            prop_assert_eq!(old, new);
        }
    }
}
