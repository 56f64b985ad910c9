//! Runs generated expressions on messages with and without masks.

use proptest::sample::select;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::*;
use crate::Value;

const CASES: usize = 3000;
const OPERANDS: &str = r#".; .id; .tags; .missing; .card; .note; .a; .a[]; .b; .b[]; .c; .c[]; .d; .d[]; .list; .list[]; .list[][]; .body;
    .byName; $key; $headers; $headers.to; $size; ..; null; true; 0; 7; "****"; "key"; "al@example.org"; "4111111111111111"; [1]; {}"#;
const FUNCTIONS: &str = r#"not; type; length; abs; floor; tonumber; tostring; tojson; fromjson; utf8bytelength; ascii_upcase; trim; todate;
    @base64; @base64d; keys; to_entries; from_entries; add; flatten; reverse; sort; unique; min; max; any; all; values; strings; first;
    .[]?; .key?; .[0]?; .[0:3]; test("^[a4]"); capture("(?<x>l)"); [..]; walk(values); del(.key?); (.key? = 1); map_values(1)"#;
const FORMS: &str = r#"X == Y, X != Y, X < Y, X and Y, X or Y, X // Y, X + Y, X - Y, X * Y, X[Y]?, X[Y:], [X,Y], {key: X,value: Y}, {X: Y},
    {secret: X} * Y, X * {secret: {n: 1}}, X | Y, X | has(Y), X | in(Y), X | contains(Y), X | inside(Y), X | startswith(Y), X | ltrimstr(Y),
    X | split(Y), X | join(Y), X | index(Y), X | sort_by(Y), X | group_by(Y), X | map(Y), X | select(Y), any(X; Y), all(X; Y), IN(X; Y),
    if X then Y else 1 end, try X catch 0, isempty(X), first(X), "a\(X)", reduce X as $x (Y; . + $x), [X == Y or Y], X == Y and X != 7"#;
const FILTERS: &str = "X, X | not, X == Y, X != Y, [X?] != [Y?], X > .id, X != null, isempty(X?) \
                       | not, any(X?; . != 7),
    (X == Y) or .id == 7, ((X == Y) and .id == 0) | not";
const RULES: &str = ".new = X, .new = [X], .id = X, .a |= X, .list |= X, . + {new: X}, if X then \
                     .id = 0 end, del(.list[] | select(X))";

/// Two messages that differ only in what is hidden. The operands hold correct guesses for the
/// first.
const RECORDS: [(&str, &str); 2] = [
    (
        "al@example.org",
        r#"{"id":7,"tags":["x","y"],"card":"4111111111111111","note":"for al@example.org","a":{"secret":true},"b":{"secret":{"key":"k"}},
        "c":{"secret":7},"d":{"secret":[1]},"list":[{"secret":"key"},{"secret":"key"}],"body":"{\"secret\":0,\"n\":1}","byName":{"al@example.org":1}}"#,
    ),
    (
        "customer@mail.example.com",
        r#"{"id":7,"tags":["x","y"],"card":"378282246310005","note":"for b@example.com","a":{"secret":false},"b":{"secret":{}},
        "c":{"secret":-1.5},"d":{"secret":[[],2]},"list":[{"secret":"12"},{"secret":""}],"body":"{\"secret\":99,\"n\":1}","byName":{"c@example.org":1}}"#,
    ),
];

fn one_of(list: &'static str, separators: &[&str]) -> impl Strategy<Value = String> + use<> {
    let lines = separators.iter().fold(list.to_owned(), |list, separator| {
        list.replace(separator, "\n")
    });
    select(Vec::from_iter(
        lines
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty())
            .map(String::from),
    ))
}

fn filled(forms: &'static str, operand: BoxedStrategy<String>) -> impl Strategy<Value = String> {
    (one_of(forms, &[", ", ",\n"]), operand.clone(), operand).prop_map(|(form, x, y)| {
        form.replace('X', &format!("({x})"))
            .replace('Y', &format!("({y})"))
    })
}

/// Yields the same texts in every run. Some of them are not valid.
fn generate(forms: &'static str) -> impl Iterator<Item = String> {
    let expression = one_of(OPERANDS, &[";"]).prop_recursive(3, 4, 2, |inner| {
        let call = (inner.clone(), one_of(FUNCTIONS, &[";"]))
            .prop_map(|(input, function)| format!("({input}) | {function}"));
        prop_oneof![inner.clone(), call, filled(FORMS, inner)]
    });
    let (texts, mut runner) = (
        filled(forms, expression.boxed()),
        TestRunner::deterministic(),
    );
    (0..CASES).map(move |_| texts.new_tree(&mut runner).unwrap().current())
}

fn messages() -> [(DecodedMessage<'static>, MaskedRecord); 2] {
    let masks = Masks::new(vec![
        Mask::field("secret", 0),
        Mask::pattern(Pattern::CardNumber, 0),
        Mask::pattern(Pattern::Email, 0),
    ]);
    RECORDS.map(|(key, value)| {
        let key = Some(key.as_bytes());
        let real = DecodedMessage::new(key, Some(value.as_bytes()), [(&b"to"[..], key)]);
        let masked = masks.apply(&real).unwrap();
        (real, masked)
    })
}

/// Whether the real value has everything that the shown one claims.
fn agrees(shown: &Value, real: &Value) -> bool {
    match (shown, real) {
        (Value::Hidden(_), _) => shown.type_() == real.type_(),
        (Value::Array(shown), Value::Array(real)) => {
            shown.len() == real.len() && shown.iter().zip(real).all(|(a, b)| agrees(a, b))
        }
        (Value::Object(shown), Value::Object(real)) => {
            shown.len() == real.len()
                && shown
                    .iter()
                    .zip(real.iter())
                    .all(|(a, b)| a.0 == b.0 && agrees(a.1, b.1))
        }
        _ => shown == real,
    }
}

#[test]
fn filter_selects_a_subset_and_counts_the_rest() {
    let (messages, mut outcomes) = (messages(), Vec::new());
    for filter in generate(FILTERS).filter_map(|text| Filter::parse(&text).ok()) {
        for (real, masked) in &messages {
            let outcome = filter.evaluate(&masked.message());
            assert!(
                outcome == Hidden || (outcome == Match) == filter.matches(real),
                "{filter}: {outcome:?}"
            );
            outcomes.push(outcome);
        }
    }
    for kind in [Match, NoMatch, Hidden] {
        let count = outcomes.iter().filter(|outcome| **outcome == kind).count();
        assert!(
            count > CASES / 20,
            "only {count} of {} are {kind:?}",
            outcomes.len()
        );
    }
}

#[test]
fn accepted_rule_gives_the_same_bytes_and_a_true_diff() {
    let (messages, mut accepted) = (messages(), 0);
    for (rule, edit) in
        generate(RULES).filter_map(|rule| Edit::parse(&[&rule]).ok().map(|edit| (rule, edit)))
    {
        for (real, masked) in &messages {
            let sent = |outcome| match outcome {
                Outcome::Changed(edited) => Some(edited.bytes),
                Outcome::Unchanged => real.raw_value().map(Vec::from),
                Outcome::Failed(_) => None,
            };
            if let Some(bytes) = sent(edit.apply_masked(&masked.message(), real)) {
                assert_eq!(Some(bytes), sent(edit.apply(real)), "{rule}");
                accepted += 1;
            }
            if let Ok(shown) = edit.result(&masked.message()) {
                assert!(
                    edit.result(real).is_ok_and(|real| agrees(&shown, &real)),
                    "{rule}"
                );
            }
        }
    }
    assert!(accepted > CASES / 10, "only {accepted} rules were accepted");
}

#[test]
fn hidden_content_changes_no_output() {
    let messages = messages();
    for (filter, rule) in generate(FILTERS).zip(generate(RULES)) {
        let parsed = (
            Filter::parse(&filter).ok(),
            Column::parse(&filter).ok(),
            Edit::parse(&[&rule]).ok(),
        );
        let [first, second] = messages.each_ref().map(|(real, masked)| {
            let (shown, (filter, column, edit)) = (&masked.message(), &parsed);
            let edited = edit
                .as_ref()
                .map(|edit| match edit.apply_masked(shown, real) {
                    Outcome::Changed(edited) => {
                        format!("{:?} {:?}", edited.paths, edit.result(shown))
                    }
                    Outcome::Failed(failure) => failure.detail(),
                    Outcome::Unchanged => String::new(),
                });
            let cell = column
                .as_ref()
                .map(|column| Value::Array(column.values(shown).unwrap()).to_json());
            (
                filter.as_ref().map(|filter| filter.evaluate(shown)),
                cell,
                edited,
            )
        });
        assert_eq!(first, second, "{filter}\n{rule}");
    }
}
