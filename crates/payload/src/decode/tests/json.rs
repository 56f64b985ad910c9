use serde_json::Value as Json;

use super::*;

#[test]
fn broken_json_reports_defect_and_position() {
    let cases: [(&[u8], Defect, usize); 12] = [
        (br#"{"a":1"#, Defect::EndsEarly, 6),
        (br#"{"a":tr"#, Defect::EndsEarly, 7),
        (br#"{"a":1}{"a":2}"#, Defect::TrailingData, 7),
        (
            br#"{"a":1,}"#,
            Defect::Expected("a field name in double quotes"),
            7,
        ),
        (
            b"{'a':1}",
            Defect::Expected("a field name in double quotes"),
            1,
        ),
        (br#" {"a":NaN}"#, Defect::Expected("a value"), 6),
        (b"[1,2.]", Defect::Expected("a digit"), 5),
        (br#"["\x"]"#, Defect::Invalid("escape sequence"), 3),
        (
            b"{\"a\":\"\n\"}",
            Defect::Invalid("control character in a string"),
            6,
        ),
        (b"{\"a\":\"\x81\"}", Defect::Invalid("UTF-8 sequence"), 6),
        (b"\xef\xbb\xbf{\"a\" 1}", Defect::Expected("a colon"), 8),
        (
            b"{\0\"\0a\0\"\0 \x001\0}\0",
            Defect::Expected("a colon"),
            10,
        ),
    ];
    for (bytes, defect, position) in cases {
        let message = DecodedMessage::new(None, Some(bytes), []);
        assert_eq!(
            message.value().value,
            malformed(Format::Json, defect, position),
            "{}",
            bytes.escape_ascii()
        );
        assert!(message.is_malformed());
    }
}

#[test]
fn error_wording() {
    let message = |json| Value::parse_json(json).unwrap_err().to_string();
    assert_eq!(message(r#"{"iban":"CH93"#), "JSON ends early, at byte 13");
    assert_eq!(
        message(r#"{"iban" 1}"#),
        "JSON is malformed: expected a colon, at byte 8"
    );
}

#[test]
fn surrogates() {
    assert_eq!(
        Value::parse_json(r#""\ud83d\ude00 \ud83d\u0041 \ude00""#),
        Ok("😀 \u{fffd}A \u{fffd}".into())
    );
}

#[test]
fn depth_limit_is_not_malformed() {
    let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
    assert!(Value::parse_json(&nested(MAX_DEPTH)).is_ok());
    let error = Value::parse_json(&nested(MAX_DEPTH + 1)).unwrap_err();
    assert_eq!(error, DecodeError::Limit(Limit::Depth));
    assert!(!error.is_malformed());
}

fn any_object() -> impl Strategy<Value = Json> {
    let text = || prop::collection::vec(any::<char>(), 0..20).prop_map(String::from_iter);
    let leaf = prop_oneof![
        Just(Json::Null),
        any::<bool>().prop_map(Json::from),
        any::<i64>().prop_map(Json::from),
        any::<f64>().prop_map(Json::from),
        text().prop_map(Json::from),
    ];
    let object =
        move |inner| prop::collection::vec((text(), inner), 0..4).prop_map(Json::from_iter);
    let tree = leaf.prop_recursive(3, 16, 4, move |inner| {
        prop_oneof![
            object(inner.clone()),
            prop::collection::vec(inner, 0..4).prop_map(Json::from)
        ]
    });
    object(tree.boxed())
}

fn read_with_serde(json: &str) -> Json {
    serde_json::from_str(json).unwrap()
}

proptest! {
    #![proptest_config(seeded(256))]

    #[test]
    fn round_trip_matches_serde(json in any_object()) {
        let value = Value::parse_json(&format!("{json:#}")).unwrap();
        let expected = read_with_serde(&json.to_string());
        prop_assert_eq!(&read_with_serde(&value.to_json()), &expected);
        prop_assert_eq!(&read_with_serde(&value.to_pretty_json()), &expected);
        prop_assert_eq!(value.to_pretty_json().lines().count(), format!("{json:#}").lines().count());
    }

    #[test]
    fn comparison_agrees_with_the_parser(json in any_object(), runs in prop::collection::vec(any_mutations(), 20)) {
        let expected = Value::parse_json(&json.to_string()).unwrap();
        let pretty = format!("{json:#}");
        let mutated = runs.iter().filter_map(|mutations| String::from_utf8(mutate(pretty.as_bytes(), mutations)).ok());
        for text in mutated.chain([pretty.clone()]) {
            let mut comparison = Comparison::new(&text);
            let parses_the_same = Value::parse_json(&text).is_ok_and(|value| value.to_json() == expected.to_json());
            prop_assert_eq!(comparison.value(&expected) && comparison.is_at_end(), parses_the_same, "{}", text);
        }
    }

    #[test]
    fn every_truncation_is_malformed(json in any_object()) {
        let bytes = json.to_string().into_bytes();
        for length in 1..bytes.len() {
            let decoded = decode_value(&Decoder::default(), &bytes[..length]);
            prop_assert_eq!(decoded.value, malformed(Format::Json, Defect::EndsEarly, length));
        }
    }

    #[test]
    fn fuzz_accepts_what_serde_accepts(json in any_object(), runs in prop::collection::vec(any_mutations(), 20)) {
        for mutations in runs {
            let bytes = mutate(json.to_string().as_bytes(), &mutations);
            assert_sound(&decode_value(&Decoder::default(), &bytes), &bytes);
            if let Ok(text) = str::from_utf8(&bytes) {
                let is_valid = serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok();
                prop_assert_eq!(Value::parse_json(text).is_ok(), is_valid, "{}", text);
            }
        }
    }
}
