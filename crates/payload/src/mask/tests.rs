mod patterns;
mod properties;

use proptest::prelude::*;

use super::*;
use crate::decode::tests::seeded;
use crate::edit::{Cause, DiffLimits, Edit, Outcome, diff};
use crate::filter::Outcome::{Hidden, Match, NoMatch};
use crate::{Column, Filter, Header, Search};

const PAN: &str = "4111111111111111";

fn masks() -> Masks {
    let path = |path, keep_last| Mask::path(path, keep_last).unwrap();
    Masks::new(vec![
        path(".payment.card.pan", 4),
        Mask::field("Email", 0),
        path("$headers.X-Token", 0),
    ])
}

/// Returns the key, the value and the headers as they are shown.
fn shown(key: &str, value: &str, headers: &[(&str, &[u8])]) -> [String; 3] {
    let headers = headers
        .iter()
        .map(|(name, value)| (name.as_bytes(), Some(*value)));
    masks().read(
        &DecodedMessage::new(Some(key.as_bytes()), Some(value.as_bytes()), headers),
        |shown| {
            let text = |bytes: Option<&[u8]>| String::from_utf8(bytes.unwrap().into()).unwrap();
            [
                text(shown.raw_key()),
                text(shown.raw_value()),
                shown.headers().to_json(),
            ]
        },
    )
}

fn edited(rule: &str, value: &str) -> Outcome {
    let real = DecodedMessage::new(None, Some(value.as_bytes()), []);
    masks().read(&real, |shown| {
        Edit::parse(&[rule]).unwrap().apply_masked(shown, &real)
    })
}

#[test]
fn values_are_hidden_whatever_their_shape() {
    for (value, expected) in [
        (
            r#"{"payment":{"card":{"PAN":"4111111111111111"}}}"#,
            r#"{"payment":{"card":{"PAN":"****1111"}}}"#,
        ),
        (
            r#"{"payment":{"card":{"pan":4111111111111111}}}"#,
            r#"{"payment":{"card":{"pan":"****1111 (number)"}}}"#,
        ),
        (
            r#"{"payment":{"card":{"pan":"4111111"}}}"#,
            r#"{"payment":{"card":{"pan":"****"}}}"#,
        ),
        (
            r#"{"payment":{"card":{"pan":null}}}"#,
            r#"{"payment":{"card":{"pan":null}}}"#,
        ),
        (
            r#"{"payment":[{"card":{"pan":"x"}}]}"#,
            r#"{"payment":[{"card":{"pan":"****"}}]}"#,
        ),
        (
            r#"{"payment":{"card":"4111111111111111"}}"#,
            r#"{"payment":{"card":"****"}}"#,
        ),
        (
            r#"{"a":[{"EMAIL":{"to":"x"}}],"email":"a","email":"b"}"#,
            r#"{"a":[{"EMAIL":"**** (object)"}],"email":"****","email":"****"}"#,
        ),
        (
            r#"{"body":"{\"email\": \"a@example.org\"}"}"#,
            r#"{"body":"{\"email\":\"****\"}"}"#,
        ),
        (r#"{"body":"{\"email\": \"a@exam"}"#, r#"{"body":"****"}"#),
    ] {
        assert_eq!(shown("k", value, &[])[1], expected);
    }
}

#[test]
fn copies_are_removed() {
    let value = format!(
        r#"{{"payment":{{"card":{{"pan":"{PAN}"}}}},"email":"Al@x.ch","note":"é 4111 1111-1111 1111, al@X.ch.","n":{PAN},"{PAN}":1}}"#
    );
    let headers: [(_, &[u8]); 4] = [
        ("x-token", b"abc"),
        ("echo", b"abc"),
        ("id", b"\0\x01"),
        ("kafka_dlt-exception-message", b"bad name Al"),
    ];
    assert_eq!(
        shown(&format!("card-{PAN}"), &value, &headers),
        [
            "card-****1111",
            r#"{"payment":{"card":{"pan":"****1111"}},"email":"****","note":"é ****1111, ****.","n":"****1111 (number)","****1111":1}"#,
            r#"{"x-token":"****","echo":"****","id":"****","kafka_dlt-exception-message":"****"}"#
        ]
    );
}

#[test]
fn what_cannot_be_checked_is_hidden() {
    for value in [
        format!(r#"{{"payment":{{"card":{{"pan":"{PAN}"#),
        format!("<pan>{PAN}</pan>"),
        PAN.into(),
    ] {
        assert_eq!(
            shown(PAN, &value, &[("ref", PAN.as_bytes())]),
            ["****", "****", r#"{"ref":"****"}"#]
        );
    }
    masks().read(&DecodedMessage::new(None, Some(b"{\"a\":"), []), |shown| {
        assert_eq!((shown.size(), shown.is_malformed()), (5, true));
        assert_eq!(
            shown.value().value.as_ref().unwrap_err().to_string(),
            "JSON ends early"
        );
    });
}

#[test]
fn many_similar_values_stay_quick() {
    let list = |name: &str| {
        Vec::from_iter((0..20_000).map(|n| format!(r#"{{"{name}":"411111{n:010}"}}"#))).join(",")
    };
    assert!(
        !shown("k", &format!("[{},{}]", list("email"), list("copy")), &[])[1].contains("411111")
    );
}

#[test]
fn only_the_shape_of_a_masked_value_may_be_tested() {
    let is_refused = |text: &str| Filter::parse(text).unwrap().masked_path(&masks()).is_some();
    for text in [
        r#".payment.card.pan == "1""#,
        ".a[].email | length > 3",
        r#"$headers["x-token"] == "a""#,
        ".payment[0].card.pan",
    ] {
        assert!(is_refused(text), "{text}");
    }
    let message = DecodedMessage::new(
        None,
        Some(br#"{"email":7,"payment":{"card":{"pan":null}}}"#),
        [],
    );
    for text in [
        ".payment.card.pan == null",
        r#"(.email | type) == "number""#,
        r#"has("email")"#,
        ".payment.card != 1",
    ] {
        assert!(!is_refused(text), "{text}");
        assert!(
            masks().read(&message, |shown| Filter::parse(text)
                .unwrap()
                .matches(shown)),
            "{text}"
        );
    }
    for rule in [
        r#".email = "a""#,
        ".note = .email",
        "del(.payment.card.pan)",
        r#"if .email == "a" then .x = 1 end"#,
    ] {
        assert!(
            Edit::parse(&[rule])
                .unwrap()
                .masked_path(&masks())
                .is_some(),
            "{rule}"
        );
    }
}

#[test]
fn rules_change_the_true_bytes_outside_the_masks() {
    let value = r#"{"a": {"email": "a@example.org", "n": 1}, "b": {"email": "b@example.org", "n": 2}, "note": "to a@example.org",
        "list": [{"email": "c@example.org"}, {"email": "d@example.org"}]}"#;
    let Outcome::Changed(result) = edited(".a.n += 4 | del(.list[0])", value) else {
        panic!()
    };
    let expected = value
        .replace("1}", "5}")
        .replace(r#"{"email": "c@example.org"}, "#, "");
    assert_eq!(String::from_utf8(result.bytes).unwrap(), expected);

    for rule in [
        ". + {version: 2}",
        ".list |= reverse",
        ".list |= map(.n = 1)",
        ".c = .a",
        "{a, note}",
        "with_entries(.) | .x = 1",
    ] {
        let unmasked = Edit::parse(&[rule]).unwrap().apply(&DecodedMessage::new(
            None,
            Some(value.as_bytes()),
            [],
        ));
        assert!(matches!(unmasked, Outcome::Changed(_)), "{rule}");
        assert_eq!(edited(rule, value), unmasked, "{rule}");
    }
    for (rule, cause) in [
        (".short = .note[0:4]", Cause::Masked),
        (".n = (.note | length)", Cause::Masked),
        (r#".same = (.note == "x")"#, Cause::Masked),
        (
            r#".c = (try (.note | ascii_upcase) catch "x")"#,
            Cause::Masked,
        ),
        (".c = (.a | tojson)", Cause::Masked),
        (".c = $size", Cause::Masked),
        (".a = .b", Cause::OverwritesMasked),
        (".a = null", Cause::OverwritesMasked),
        (r#".note = "to a@example.org""#, Cause::OverwritesMasked),
        (".c = .note", Cause::MovesMasked),
    ] {
        let Outcome::Failed(failure) = edited(rule, value) else {
            panic!("{rule}")
        };
        assert_eq!(failure.cause, cause, "{rule}");
    }
}

#[test]
fn condition_on_a_hidden_value_selects_nothing() {
    let value = br#"{"id":1,"email":"a@example.com","stars":"****","body":"{\"email\":\"b@example.com\",\"n\":2}"}"#;
    let real = DecodedMessage::new(Some(b"a@example.com"), Some(value), []);
    for (filter, expected) in [
        (r#"$key != "a@example.com""#, Hidden),
        (r#"$key == "****""#, Hidden),
        (r#"($key | test("^a")) | not"#, Hidden),
        (r#"(try ($key | tonumber) catch 0) == 0"#, Hidden),
        ("$size < 1000", Hidden),
        (r#"$key == "b" or .id == 1"#, Match),
        (r#"($key | startswith("b")) and .id == 2"#, NoMatch),
        (r#"any(.[]; . == "****")"#, Match),
        ("(.body | fromjson | .n) == 2", Match),
        ("$key != null", Match),
    ] {
        assert_eq!(
            masks().read(&real, |shown| Filter::parse(filter)
                .unwrap()
                .evaluate(shown)),
            expected,
            "{filter}"
        );
    }
}

#[test]
fn asterisks_in_a_message_are_ordinary_text() {
    let Outcome::Changed(result) =
        edited(".b = .a[1:]", r#"{"email":"a@example.com","a":"*****"}"#)
    else {
        panic!()
    };
    assert_eq!(
        result.bytes,
        br#"{"email":"a@example.com","a":"*****","b":"****"}"#
    );
}

#[test]
fn paths_are_parsed_or_refused() {
    for path in [
        ".",
        ".a",
        ".a-b[].c",
        ".[].a",
        r#".["a b"].c"#,
        "$key",
        "$key.id",
        "$headers",
        r#"$headers["a.b"]"#,
    ] {
        assert!(Mask::path(path, 0).is_some(), "{path}");
    }
    for path in [
        "", "a", ".a.", "..a", ".a[0]", ".a | .b", "$.a", "$keys", r#".["a"#, r#".[""]"#,
    ] {
        assert!(Mask::path(path, 0).is_none(), "{path}");
    }
}

/// Returns everything that a user can learn about a message, given guesses at its hidden values.
fn observe(pan: &str, email: &str, token: &str, guesses: &[&str; 3]) -> Vec<String> {
    let value = format!(
        r#"{{"id":7,"payment":{{"card":{{"pan":"{pan}"}}}},"to":[{{"email":"{email}","n":0}}],"note":"for {email} on {pan}"}}"#
    );
    let key = format!("c:{email}");
    let headers: [Header<'_>; 2] = [
        (b"x-token", Some(token.as_bytes())),
        (b"card", Some(pan.as_bytes())),
    ];
    let real = DecodedMessage::new(Some(key.as_bytes()), Some(value.as_bytes()), headers);
    masks().read(&real, |shown| {
        let mut seen = vec![format!(
            "{:?}",
            (
                shown.raw_key(),
                shown.raw_value(),
                shown.raw_headers(),
                shown.key(),
                shown.value()
            )
        )];
        for column in [
            ".",
            "$key",
            "$headers",
            "$size",
            "tojson | length",
            "[.. | strings | length]",
        ] {
            seen.push(format!(
                "{:?}",
                Column::parse(column).unwrap().values(shown).unwrap()
            ));
        }
        for guess in guesses {
            let search = Search::new(guess).unwrap();
            seen.push(format!(
                "{} {:?}",
                search.is_match(shown),
                search.find(shown).map(|found| found.to_string())
            ));
            let filter = Filter::parse(&format!(
                r#"[.., $key, $headers] | tojson | contains("{guess}")"#
            ))
            .unwrap();
            seen.push(format!("{:?}", filter.evaluate(shown)));
            for rule in [
                format!(r#".x = "{guess}""#),
                format!(r#".payment.card = {{pan: "{guess}"}}"#),
                format!(r#"del(.to[0]) | .to[0] = {{email: "{guess}", n: 0}}"#),
                format!(r#".note = "for {} on {}""#, guesses[1], guesses[0]),
                ".x = (tojson | @base64)".into(),
                ".to[].n = ($key | length)".into(),
            ] {
                let edit = Edit::parse(&[rule]).unwrap();
                seen.push(match edit.apply_masked(shown, &real) {
                    Outcome::Changed(_) => {
                        let before = shown.value().value.as_ref().unwrap();
                        format!(
                            "{:?}",
                            diff(before, &edit.result(shown).unwrap(), DiffLimits::WHOLE)
                        )
                    }
                    Outcome::Failed(failure) => failure.detail(),
                    Outcome::Unchanged => String::new(),
                });
            }
        }
        seen
    })
}

proptest! {
    #![proptest_config(seeded(24))]

    #[test]
    fn hidden_parts_make_no_difference(
        hidden in prop::array::uniform2(("[0-9]{6,15}", "[a-zé]{3,20}@[a-z]{2,8}", "[A-Z]{6,30}")),
    ) {
        let [(pan, email, token), (other_pan, other_email, other_token)] = hidden;
        let (pan, other_pan) = (pan + "1234", other_pan + "1234");
        let guesses = [pan.as_str(), &email, &token];
        prop_assert_eq!(observe(&pan, &email, &token, &guesses), observe(&other_pan, &other_email, &other_token, &guesses));
    }
}

#[test]
fn flattened_names_and_tombstones_hide_the_value_too() {
    let flattened = br#"{"payment.card.pan":"4111111111111111","user.email":"a@example.com"}"#;
    for value in [Some(&flattened[..]), None] {
        masks().read(
            &DecodedMessage::new(Some(b"k-4111111111111111"), value, []),
            |shown| {
                let shown = [shown.raw_key(), shown.raw_value()]
                    .map(Option::unwrap_or_default)
                    .concat();
                let shown = String::from_utf8(shown).unwrap();
                assert!(
                    !shown.contains("41111") && !shown.contains("example"),
                    "{shown}"
                );
            },
        );
    }
}
