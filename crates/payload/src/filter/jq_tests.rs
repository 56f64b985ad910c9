//! Compares filters with real jq, on generated expressions and values.

use super::{Filter, Outcome};
use crate::DecodedMessage;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use std::path::{Path, PathBuf};
use std::process::Command;

const BATCHES: usize = 6;
const EXPRESSIONS_PER_BATCH: usize = 250;
const VALUES_PER_BATCH: usize = 40;

/// Numbers that a double holds exactly, because that is a documented difference.
const SCALARS: [&str; 16] = [
    "null",
    "true",
    "false",
    "0",
    "1",
    "1.0",
    "-1",
    "2",
    "1e1",
    "-2.5",
    r#""""#,
    r#""a""#,
    r#""ab""#,
    r#""B""#,
    r#""ü😀""#,
    r#""1""#,
];
const STEPS: [&str; 12] = [".a", ".a", ".b", ".b", r#"."c d""#, "[]", "[]", "[0]", "[-1]", "[]?", ".a?", r#"["b"]"#];
const CALLS: [&str; 12] = [
    "not",
    "length",
    "type",
    r#"type == "string""#,
    r#"has("a")"#,
    "has(1)",
    r#"test("^a.$")"#,
    r#"test("b|Ü"; "i")"#,
    r#"startswith("a")"#,
    r#"endswith("b")"#,
    r#"endswith("")"#,
    r#"contains("b")"#,
];

pub(crate) fn container(item: impl Strategy<Value = String> + Clone + 'static) -> BoxedStrategy<String> {
    let field = (select(&["a", "b", "c d"][..]), item.clone()).prop_map(|(name, value)| format!(r#""{name}":{value}"#));
    let object = prop::collection::vec(field, 0..5).prop_map(|fields| format!("{{{}}}", fields.join(",")));
    let array = prop::collection::vec(item, 0..4).prop_map(|items| format!("[{}]", items.join(",")));
    prop_oneof![2 => object, 1 => array].boxed()
}

pub(crate) fn json(depth: u32) -> BoxedStrategy<String> {
    select(&SCALARS[..]).prop_map(String::from).prop_recursive(depth, 12, 3, container).boxed()
}

fn expression() -> impl Strategy<Value = String> {
    let root = select(&["", "", "", "", "", "$key"][..]);
    let path = (root, prop::collection::vec(select(&STEPS[..]), 0..3)).prop_map(|(root, steps)| {
        let path = format!("{root}{}", steps.concat());
        if path.starts_with(['.', '$']) { path } else { format!(".{path}") }
    });
    let call = prop_oneof![
        3 => select(&CALLS[..]).prop_map(String::from),
        1 => json(2).prop_map(|part| format!("contains({part})")),
    ];
    let comparison = || select(&["==", "==", "!=", "<", "<=", ">", ">="][..]);
    let piped = (path.clone(), call).prop_map(|(path, call)| format!("({path} | {call})"));
    let operand = prop_oneof![3 => path, 2 => piped];
    let compared = (operand.clone(), comparison(), prop_oneof![2 => json(1), 1 => operand.clone()])
        .prop_map(|(left, comparison, right)| format!("{left} {comparison} {right}"));
    prop_oneof![operand, compared].prop_recursive(3, 6, 2, move |inner| {
        let operator = prop_oneof![4 => select(&["and", "or", "|"][..]), 1 => comparison()];
        prop_oneof![
            3 => (inner.clone(), operator, inner.clone()).prop_map(|(left, op, right)| format!("{left} {op} {right}")),
            1 => inner.clone().prop_map(|inner| format!("({inner})")),
            1 => inner.prop_map(|inner| format!("{inner} | not")),
        ]
    })
}

/// `make test` puts jq in the cache. Otherwise it must be on the PATH.
pub(crate) fn jq_program() -> PathBuf {
    let default_cache = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.cache");
    let cached = std::env::var_os("REDRIVE_CACHE").map_or(default_cache, PathBuf::from).join("tools/bin/jq");
    if cached.exists() { cached } else { "jq".into() }
}

/// Returns, for each filter and value, jq's results up to and including the first error. Each value is also its own key.
fn run_jq(filters: &[Filter], values: &[String]) -> Vec<Vec<Vec<Option<bool>>>> {
    let case = |filter| format!("[$values[] | . as $key | [try (({filter}) | not | not) catch null]]");
    let program = filters.iter().map(case).collect::<Vec<_>>().join(",");
    let values = format!("[{}]", values.join(","));
    let output = Command::new(jq_program()).args(["-nc", "--argjson", "values", &values, &program]).output();
    let output = output.expect("jq is missing: run `make test-tools`");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::Deserializer::from_slice(&output.stdout).into_iter().map(|row| row.expect("JSON from jq")).collect()
}

#[test]
fn filters_agree_with_jq() {
    let mut runner = TestRunner::deterministic();
    let (expression, value) = (expression(), container(json(2)));
    let mut outcomes = [0; 3];
    for _ in 0..BATCHES {
        let texts = std::iter::repeat_with(|| expression.new_tree(&mut runner).expect("an expression").current());
        let filters: Vec<_> = texts.filter_map(|text| Filter::parse(&text).ok()).take(EXPRESSIONS_PER_BATCH).collect();
        let values: Vec<_> =
            (0..VALUES_PER_BATCH).map(|_| value.new_tree(&mut runner).expect("a value").current()).collect();
        let messages: Vec<_> = values
            .iter()
            .map(|value| DecodedMessage::new(Some(value.as_bytes()), Some(value.as_bytes()), []))
            .collect();
        let rows = run_jq(&filters, &values);
        assert_eq!(rows.len(), filters.len());
        for (filter, row) in filters.iter().zip(rows) {
            for ((message, value), results) in messages.iter().zip(&values).zip(row) {
                let expected = results.into_iter().find(|result| *result != Some(false)).unwrap_or(Some(false));
                let actual = match filter.evaluate(message) {
                    Outcome::Match => Some(true),
                    Outcome::NoMatch => Some(false),
                    Outcome::Error(_) => None,
                    Outcome::Undecodable => panic!("{value} is JSON"),
                };
                assert_eq!(actual, expected, "{filter} on {value}");
                outcomes[actual.map_or(2, usize::from)] += 1;
            }
        }
    }
    let min_count = BATCHES * EXPRESSIONS_PER_BATCH * VALUES_PER_BATCH / 10;
    assert!(outcomes.iter().all(|count| *count > min_count), "the cases are too one-sided: {outcomes:?}");
}
