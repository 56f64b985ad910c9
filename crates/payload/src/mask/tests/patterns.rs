use super::*;

fn with_patterns(others: &[Mask]) -> Masks {
    Masks::new(
        [
            &[
                Mask::pattern(Pattern::CardNumber, 4),
                Mask::pattern(Pattern::Email, 0),
            ],
            others,
        ]
        .concat(),
    )
}

fn shown_value(masks: &Masks, value: &str) -> String {
    let real = DecodedMessage::new(None, Some(value.as_bytes()), []);
    masks.read(&real, |shown| {
        String::from_utf8(shown.raw_value().unwrap().into()).unwrap()
    })
}

#[test]
fn cards_and_emails_are_found_anywhere() {
    for (value, expected) in [
        (
            r#"{"payload":{"number":"5555555555554444"}}"#,
            r#"{"payload":{"number":"****4444"}}"#,
        ),
        (
            r#"[378282246310005,4111111111111111.0]"#,
            r#"["****0005 (number)","****1111.0 (number)"]"#,
        ),
        (r#"{"6011111111111117":1}"#, r#"{"****1117":1}"#),
        (
            r#"{"body":"{\"n\": \"3530111333300000\"}"}"#,
            r#"{"body":"{\"n\":\"****0000\"}"}"#,
        ),
        (
            "paid 2026 4111 1111 1111 1111 12/28, 3782-822463-10005",
            "paid 2026 ****1111 12/28, ****0005",
        ),
        (
            "<pan>2223003122003222</pan>card30569309025904é",
            "<pan>****3222</pan>card****5904é",
        ),
        ("to 'zoë.o'neil+shop@mail.example.co.uk'.", "to '****'."),
        ("to 4111111111111111@example.com", "to ****"),
    ] {
        assert_eq!(shown_value(&with_patterns(&[]), value), expected);
    }
}

#[test]
fn other_long_numbers_stay() {
    for value in [
        r#"{"failsLuhn":"4111111111111112","noIssuer":"9999999999999995","tooLong":"41111111111111110000"}"#,
        r#"{"millis":1798761600004,"fraction":0.4111111111111111}"#,
        "41 11 11 11 11 11 11 11 at orders-0@17 in java.lang.Object@1a2b, lib@1.2.3",
    ] {
        assert_eq!(shown_value(&with_patterns(&[]), value), value);
    }
}

#[test]
fn copy_inside_a_match_does_not_expose_the_rest() {
    let masks = with_patterns(&[Mask::field("bin", 0)]);
    assert_eq!(
        shown_value(&masks, r#"{"bin":"401288","n":"4012888888881881"}"#),
        r#"{"bin":"****","n":"****1881"}"#
    );
}

#[test]
fn rule_can_put_a_card_back() {
    let masks = with_patterns(&[Mask::path(".pan", 4).unwrap()]);
    for (value, rule) in [
        (
            r#"{"number":"4111111111111111"}"#,
            ".pan = .number | del(.number)",
        ),
        (r#"{"payload":{"pan":"4111111111111111"}}"#, ". = .payload"),
        (
            r#"{"body":"{\"pan\":\"4111111111111111\"}"}"#,
            ". = (.body | fromjson)",
        ),
    ] {
        let (real, edit) = (
            DecodedMessage::new(None, Some(value.as_bytes()), []),
            Edit::parse(&[rule]).unwrap(),
        );
        assert_eq!(edit.masked_path(&masks), None, "{rule}");
        let Outcome::Changed(result) = masks.read(&real, |shown| edit.apply_masked(shown, &real))
        else {
            panic!("{rule}")
        };
        assert_eq!(result.bytes, br#"{"pan":"4111111111111111"}"#, "{rule}");
    }
}

proptest! {
    #![proptest_config(seeded(200))]

    #[test]
    fn card_is_hidden_whatever_surrounds_it(before in "[0-9a@.é\u{a0} -]{0,24}", after in "[0-9a@.é\u{a0} -]{0,24}") {
        let shown = shown_value(&with_patterns(&[]), &format!("x{before} 4012 8888 8888 1881 {after}"));
        prop_assert!(!shown.contains("8888"), "{}", shown);
    }
}
