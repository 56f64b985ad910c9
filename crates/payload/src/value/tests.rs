use std::hash::{BuildHasher, RandomState};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

fn number(text: &str) -> Number {
    Number::parse(text).unwrap()
}

#[test]
fn numbers_compare_exactly() {
    let ascending = [
        "-1e99999999999999999999",
        "-10",
        "-0.5",
        "0",
        "1e-400",
        "0.1",
        "0.10000000000000001",
        "9007199254740992",
        "9007199254740993",
        "12345678901234567890123",
        "1e400",
    ];
    assert!(ascending.map(number).is_sorted_by(|a, b| a < b));
    for (a, b) in [
        ("1.10", "1.1"),
        ("1e3", "1000"),
        ("-0", "0.0e7"),
        ("0.012", "12E-3"),
        ("100.0", "1e+2"),
    ] {
        assert_eq!(number(a), number(b));
    }
}

#[test]
fn only_json_numbers_parse() {
    for text in ["", "-", "01", "1.", ".5", "+1", "1e", "NaN", "1 "] {
        assert_eq!(Number::parse(text), None, "{text}");
    }
}

#[test]
fn rendering_keeps_numbers_order_and_duplicates() {
    let json = r#"{"z":12.50,"a":[1e3,{}],"z":123456789012345678901234}"#;
    let value = Value::parse_json(json).unwrap();
    assert_eq!(value.to_json(), json);
    assert_eq!(
        value.get("z").unwrap().to_json(),
        "123456789012345678901234"
    );
    let Value::Object(object) = &value else {
        panic!("not an object")
    };
    assert_eq!(
        object.distinct(),
        [
            ("z", value.get("z").unwrap()),
            ("a", value.get("a").unwrap())
        ]
    );
}

#[test]
fn invisible_text_is_quoted() {
    assert_eq!(visible("Müller & Co 👩‍💻"), "Müller & Co 👩‍💻");
    assert_eq!(visible("a "), r#""a ""#);
    assert_eq!(
        visible("\u{feff}a\u{a0}\u{202e}\u{9b}\n"),
        r#""\ufeffa\u00a0\u202e\u009b\n""#
    );
}

/// A number's text, and its value in units of 10^-12.
fn any_decimal() -> impl Strategy<Value = (String, i128)> {
    (-30..30_i128, "[015]{0,4}", -6..6_i32).prop_map(|(whole, fraction, exponent)| {
        let point = if fraction.is_empty() { "" } else { "." };
        let digits: i128 = format!("{whole}{fraction}").parse().unwrap();
        let scaled = digits * 10_i128.pow((12 + exponent) as u32 - fraction.len() as u32);
        let suffix = if exponent == 0 {
            String::new()
        } else {
            format!("e{exponent}")
        };
        (format!("{whole}{point}{fraction}{suffix}"), scaled)
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn number_order_matches_integers((a, scaled_a) in any_decimal(), (b, scaled_b) in any_decimal()) {
        prop_assert_eq!(number(&a).cmp(&number(&b)), scaled_a.cmp(&scaled_b));
        let hasher = RandomState::new();
        prop_assert_eq!(hasher.hash_one(number(&a)), hasher.hash_one(number(&format!("{scaled_a}e-12"))));
    }

    #[test]
    fn floats_round_trip(double in any::<f64>(), float in any::<f32>()) {
        prop_assert_eq!(number(Number::from_f64(double).unwrap().as_str()).to_f64(), double);
        prop_assert_eq!(number(Number::from_f32(float).unwrap().as_str()).as_str().parse(), Ok(float));
    }
}
