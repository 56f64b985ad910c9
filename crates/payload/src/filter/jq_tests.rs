//! Compares filters with real jq, on generated expressions and values.

use super::{Column, Filter, Outcome, compile, eval};
use crate::{DecodedMessage, Value};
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
const STEPS: [&str; 12] = [
    ".a",
    ".a",
    ".b",
    ".b",
    r#"."c d""#,
    "[]",
    "[]",
    "[0]",
    "[-1]",
    "[]?",
    ".a?",
    r#"["b"]"#,
];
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

pub(crate) fn container(
    item: impl Strategy<Value = String> + Clone + 'static,
) -> BoxedStrategy<String> {
    let field = (select(&["a", "b", "c d"][..]), item.clone())
        .prop_map(|(name, value)| format!(r#""{name}":{value}"#));
    let object =
        prop::collection::vec(field, 0..5).prop_map(|fields| format!("{{{}}}", fields.join(",")));
    let array =
        prop::collection::vec(item, 0..4).prop_map(|items| format!("[{}]", items.join(",")));
    prop_oneof![2 => object, 1 => array].boxed()
}

pub(crate) fn json(depth: u32) -> BoxedStrategy<String> {
    select(&SCALARS[..])
        .prop_map(String::from)
        .prop_recursive(depth, 12, 3, container)
        .boxed()
}

fn expression() -> impl Strategy<Value = String> {
    let root = select(&["", "", "", "", "", "$key"][..]);
    let path = (root, prop::collection::vec(select(&STEPS[..]), 0..3)).prop_map(|(root, steps)| {
        let path = format!("{root}{}", steps.concat());
        if path.starts_with(['.', '$']) {
            path
        } else {
            format!(".{path}")
        }
    });
    let call = prop_oneof![
        3 => select(&CALLS[..]).prop_map(String::from),
        1 => json(2).prop_map(|part| format!("contains({part})")),
    ];
    let comparison = || select(&["==", "==", "!=", "<", "<=", ">", ">="][..]);
    let piped = (path.clone(), call).prop_map(|(path, call)| format!("({path} | {call})"));
    let operand = prop_oneof![3 => path, 2 => piped];
    let compared = (
        operand.clone(),
        comparison(),
        prop_oneof![2 => json(1), 1 => operand.clone()],
    )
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

/// `make jq` puts jq in the cache. Otherwise it must be on the PATH.
fn jq_program() -> PathBuf {
    let default_cache = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.cache");
    let cached = std::env::var_os("REDRIVE_CACHE")
        .map_or(default_cache, PathBuf::from)
        .join("tools/bin/jq");
    if cached.exists() { cached } else { "jq".into() }
}

/// Returns, for each filter and value, jq's results up to and including the first error. Each value
/// is also its own key.
fn run_jq(filters: &[Filter], values: &[String]) -> Vec<Vec<Vec<Option<bool>>>> {
    let case =
        |filter| format!("[$values[] | . as $key | [try (({filter}) | not | not) catch null]]");
    jq(filters.iter().map(case), values)
}

/// Returns the result of each program, which finds the values in `$values`.
pub(crate) fn jq<T: serde::de::DeserializeOwned>(
    programs: impl Iterator<Item = String>,
    values: &[String],
) -> Vec<T> {
    let program = programs.collect::<Vec<_>>().join(",");
    let values = format!("[{}]", values.join(","));
    let output = Command::new(jq_program())
        .args(["-nc", "--argjson", "values", &values, &program])
        .output();
    let output = output.expect("jq is missing: run `make jq`");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::Deserializer::from_slice(&output.stdout)
        .into_iter()
        .map(|row| row.expect("JSON from jq"))
        .collect()
}

#[test]
#[ignore = "needs jq: make test SHARDS=jq"]
fn filters_agree_with_jq() {
    let mut runner = TestRunner::deterministic();
    let (expression, value) = (expression(), container(json(2)));
    let mut outcomes = [0; 3];
    for _ in 0..BATCHES {
        let texts = std::iter::repeat_with(|| {
            expression
                .new_tree(&mut runner)
                .expect("an expression")
                .current()
        });
        let filters: Vec<_> = texts
            .filter_map(|text| Filter::parse(&text).ok())
            .take(EXPRESSIONS_PER_BATCH)
            .collect();
        let values: Vec<_> = (0..VALUES_PER_BATCH)
            .map(|_| value.new_tree(&mut runner).expect("a value").current())
            .collect();
        let messages: Vec<_> = values
            .iter()
            .map(|value| DecodedMessage::new(Some(value.as_bytes()), Some(value.as_bytes()), []))
            .collect();
        let rows = run_jq(&filters, &values);
        assert_eq!(rows.len(), filters.len());
        for (filter, row) in filters.iter().zip(rows) {
            for ((message, value), results) in messages.iter().zip(&values).zip(row) {
                let expected = results
                    .into_iter()
                    .find(|result| *result != Some(false))
                    .unwrap_or(Some(false));
                let actual = match filter.evaluate(message) {
                    Outcome::Match => Some(true),
                    Outcome::NoMatch => Some(false),
                    Outcome::Error(_) => None,
                    Outcome::Undecodable | Outcome::Hidden => panic!("{value} is JSON"),
                };
                assert_eq!(actual, expected, "{filter} on {value}");
                outcomes[actual.map_or(2, usize::from)] += 1;
            }
        }
    }
    let min_count = BATCHES * EXPRESSIONS_PER_BATCH * VALUES_PER_BATCH / 10;
    assert!(
        outcomes.iter().all(|count| *count > min_count),
        "the cases are too one-sided: {outcomes:?}"
    );
}

/// The stages from which expressions are built. Each stage is applied to the result of the one
/// before. No stage shows how a number is written, which jq does not always keep.
const STAGES: &str = r#".a; .b?; .[]?; .[0]; .[1:]; .[:-1]; .[.a]?; ..; $key; [.[]]; [.a, .b]; {a, x: .b}; {(.a): 1}; select(.a); select(. != 1)
    map(.a?); map(select(. != null)); . + {} | map_values([.]); add; any; all; any(.[]; . == 1); all(. != null); IN(1, "a"); IN(.[]; 1, 2)
    index("a"); index(1); keys; keys_unsorted; to_entries; with_entries(select(.value)); flatten; reverse; sort; unique; min; max
    sort_by(.a); group_by(type); unique_by(length); min_by(.b); max_by(.a); first; last; first(.[]); last(.[]); [limit(2; .[])]
    isempty(.[]); values; strings; numbers; length; floor; ceil; round; fabs; -.; . + 1; . - 0.5; . * 4; . / 4; . % 2; .a + .b; .a - .b
    .a * .b; [.[] + .[]]; .a // .b; (.[] // 1); (.a.b)?; try (. + 1) catch "e"; if . then .a? else 1 end; if .a then 1 elif .b then 2 end
    . as $x | [$x, .a?]; reduce .[] as $x (0; . + $x); [.[] and .[0]]; walk(if . == 1 then 2 else . end); has("a"); in({"a": 1})
    inside("abc"); ltrimstr("a"); rtrimstr("b"); split("b"); split(""); trim; ascii_downcase; tonumber; fromjson; utf8bytelength
    strings | "<\(.)|\(length)>"; strings | @base64 | @base64d; [.[] | strings] | join("-"); capture("(?<x>a)(?<y>b)?"); numbers | fabs | todate | fromdate"#;

#[test]
#[ignore = "needs jq: make test SHARDS=jq"]
fn computed_values_agree_with_jq() {
    let mut depth = 0;
    let ends_stage = |character| {
        depth += i32::from(character == '(') - i32::from(character == ')');
        depth == 0 && matches!(character, ';' | '\n')
    };
    let stages: Vec<_> = STAGES
        .split(ends_stage)
        .map(|stage| format!("({})", stage.trim()))
        .collect();
    for stage in &stages {
        Column::parse(&format!(".a | {stage}")).expect(stage);
    }
    let expression =
        prop::collection::vec(select(stages), 1..4).prop_map(|stages| stages.join(" | "));
    let mut runner = TestRunner::deterministic();
    let mut compared = 0;
    for _ in 0..BATCHES {
        let texts = std::iter::repeat_with(|| {
            expression
                .new_tree(&mut runner)
                .expect("an expression")
                .current()
        });
        let columns: Vec<_> = texts
            .filter_map(|text| Column::parse(&text).ok())
            .take(EXPRESSIONS_PER_BATCH)
            .collect();
        let values: Vec<_> = (0..VALUES_PER_BATCH)
            .map(|_| json(3).new_tree(&mut runner).expect("a value").current())
            .collect();
        // A result is wrapped in an array, and an error is null.
        let case = |column: &Column| {
            format!(
                "[$values[] | . as $key | [try ({} | [.]) catch null]]",
                column.as_str()
            )
        };
        for (column, row) in columns.iter().zip(jq::<Vec<Vec<serde_json::Value>>>(
            columns.iter().map(case),
            &values,
        )) {
            for (value, expected) in values.iter().zip(row) {
                // A key that is no array or object would be text.
                if column.reads().key && !value.starts_with(['[', '{']) {
                    continue;
                }
                let message =
                    DecodedMessage::new(Some(value.as_bytes()), Some(value.as_bytes()), []);
                let mut actual = Vec::new();
                let mut collect = |result: &Value| {
                    actual.push(
                        serde_json::from_str(&format!("[{}]", result.to_json())).expect("JSON"),
                    );
                    Ok(())
                };
                match eval::run(
                    &compile::compile(column.as_str()).expect("it parsed"),
                    &message,
                    &mut collect,
                ) {
                    Ok(()) => {}
                    Err(eval::Stop::Error(error)) if error.can_be_caught() => {
                        actual.push(serde_json::Value::Null)
                    }
                    Err(_) => continue,
                }
                compared += usize::from(actual.iter().any(|result| !result.is_null()));
                assert_eq!(
                    as_floats(actual.into()),
                    as_floats(expected.into()),
                    "{} on {value}",
                    column.as_str()
                );
            }
        }
    }
    assert!(
        compared > BATCHES * EXPRESSIONS_PER_BATCH * VALUES_PER_BATCH / 10,
        "too few results: {compared}"
    );
}

/// Makes `1.0` equal to `1`.
pub(crate) fn as_floats(json: serde_json::Value) -> serde_json::Value {
    match json {
        serde_json::Value::Number(number) => number.as_f64().into(),
        serde_json::Value::Array(items) => items.into_iter().map(as_floats).collect(),
        serde_json::Value::Object(fields) => fields
            .into_iter()
            .map(|(name, value)| (name, as_floats(value)))
            .collect(),
        other => other,
    }
}
