use super::*;
use crate::DecodeError;

#[track_caller]
fn edit(rule: &str, bytes: &[u8]) -> Vec<u8> {
    changed(apply(&Decoder::default(), rule, bytes)).bytes
}

fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(to_bytes).collect()
}

#[test]
fn other_bytes_survive() {
    let document = |currency: &str| {
        format!(
            " {{\"k\":1, \"k\" :1.10,\r\n\t\"\\u0063\" : \"{currency}\" ,\"n\":[1e3, \
             12345678901234567890123],\"s\":\"\\/\\ud800]\\\\\"}}\n"
        )
    };
    assert_eq!(
        edit(".c |= ascii_upcase", document("chf").as_bytes()),
        document("CHF").as_bytes()
    );
}

#[test]
fn rules_give_these_bytes() {
    let cases = [
        (
            "{\n  \"a\": 1\n}",
            ".b.c = [1]",
            "{\n  \"a\": 1,\n  \"b\": {\"c\":[1]}\n}",
        ),
        (
            r#"{ "a": 1, "b": 2, "c": 3 }"#,
            "del(.a)",
            r#"{ "b": 2, "c": 3 }"#,
        ),
        (
            r#"{"a": 1, "b": 2, "c": 3}"#,
            "del(.c, .x.y)",
            r#"{"a": 1, "b": 2}"#,
        ),
        ("[0, 1, 2, 3]", "del(.[0], .[1], .[-1])", "[2]"),
        ("[0, 1]", ".[2] = 1.50", "[0, 1, 1.50]"),
        (r#"{"a":1.0}"#, ".a = 1", r#"{"a":1}"#),
        (r#"{"a":1,"b":2,"a":3}"#, ".a = 4", r#"{"b":2,"a":4}"#),
        (r#"{"a":1,"b":2,"a":3}"#, "del(.a)", r#"{"b":2}"#),
        (
            r#"{"old":9007199254740993}"#,
            ".new = .old | del(.old)",
            r#"{"new":9007199254740993}"#,
        ),
        (
            r#"[" 007 ","+1.50",".5","5.","-1e3"]"#,
            ".[] |= tonumber",
            "[7,1.50,0.5,5,-1e3]",
        ),
        (
            r#"["31.01."]"#,
            r#".[0] |= sub("(?<d>..)\\.(?<m>..)\\."; "\(.m)-\(.d)")"#,
            r#"["01-31"]"#,
        ),
        ("order chf", r#". |= sub("CHF"; "$1"; "i")"#, "order $1"),
    ];
    for (original, rule, expected) in cases {
        assert_eq!(
            String::from_utf8(edit(rule, original.as_bytes())).unwrap(),
            expected,
            "{rule}"
        );
    }
}

#[test]
fn encodings_and_prefixes_survive() {
    type Encoder = fn(&str) -> Vec<u8>;
    let encoders: [Encoder; 5] = [
        |text| format!("\u{feff}{text}").into(),
        |text| utf16(text, u16::to_be_bytes),
        |text| utf16(&format!("\u{feff}{text}"), u16::to_le_bytes),
        |text| text.chars().map(|c| c as u8).collect(),
        |text| text.into(),
    ];
    for encode in encoders {
        let (before, after) = (
            encode(r#"{"a":"ü","c":"chf"}"#),
            encode(r#"{"a":"ü","c":"CHF"}"#),
        );
        assert_eq!(edit(".c |= ascii_upcase", &before), after);
        assert_eq!(edit(". |= ascii_upcase", &encode("abc ü")), encode("ABC ü"));
        for decoder in [Decoder::default(), registry(SchemaKind::Json, "{}")] {
            assert_eq!(
                changed(apply(&decoder, ".c |= ascii_upcase", &prefixed(&before))).bytes,
                prefixed(&after)
            );
        }
    }
    assert_eq!(
        edit(r#".[1] = "€""#, b"[\"\xfc\"]"),
        b"[\"\xfc\",\"\\u20ac\"]"
    );
}

#[test]
fn variables_can_be_assigned() {
    let message = DecodedMessage::new(
        Some(b"k1"),
        Some(b"{}"),
        [(&b"tenant"[..], Some(&b"acme"[..]))],
    );
    let edit = Edit::parse(&[".id = $key", ".tenant = $headers.tenant"]).unwrap();
    assert_eq!(
        changed(edit.apply(&message)).bytes,
        br#"{"id":"k1","tenant":"acme"}"#
    );
}

#[test]
fn equal_results_are_unchanged() {
    for rule in [
        ".c |= ascii_upcase",
        "del(.x)",
        ".items[]?.a = 1",
        r#". = {"c": "CHF"}"#,
    ] {
        assert_eq!(
            apply(&Decoder::default(), rule, br#"{ "c": "\u0043HF" }"#),
            Outcome::Unchanged,
            "{rule}"
        );
    }
}

#[test]
fn failures_name_the_field() {
    let fail = |rule, value: &str| failed(apply(&Decoder::default(), rule, value.as_bytes()));
    let missing = Cause::WrongType {
        operation: "ascii_upcase",
        found: "null",
    };
    assert_eq!(
        fail(".[].c |= ascii_upcase", r#"[{"c":"a"},{}]"#),
        (".[1].c".into(), missing)
    );
    assert_eq!(
        fail(".a |= tonumber", r#"{"a":"1,5"}"#),
        (".a".into(), Cause::NotANumber)
    );
    assert_eq!(
        fail(".a[5] = 1", "{}"),
        (".a[5]".into(), Cause::IndexOutOfRange)
    );
    assert_eq!(fail(r#". = "[]""#, "text").1, Cause::ReadsBackDifferently);
    assert!(matches!(
        fail(".a = 1", r#"{"a":"#).1,
        Cause::Undecodable(DecodeError::Malformed { .. })
    ));
    let tombstone = DecodedMessage::new(None, None, []);
    assert_eq!(
        failed(Edit::parse(&[".a = 1"]).unwrap().apply(&tombstone)).1,
        Cause::Tombstone
    );
}

#[test]
fn truncated_json_is_replaced_as_typed() {
    let decoder = Decoder::default();
    let original = prefixed(br#"{"a": 1.10, "b": "x"#);
    let message = message(&decoder, &original);
    let text = document(&message).unwrap();
    assert!(matches!(
        failed(replace(&message, &text)).1,
        Cause::InvalidJson { .. }
    ));
    let cause = failed(replace(&message, "{\n  \"ä\" 1\n}")).1;
    assert!(
        matches!(
            cause,
            Cause::InvalidJson {
                line: 2,
                column: 7,
                ..
            }
        ),
        "{cause}"
    );
    assert_eq!(
        changed(replace(&message, &format!("\u{feff}{text}\"}}\r\n"))).bytes,
        prefixed(br#"{"a": 1.10, "b": "x"}"#)
    );
}

#[test]
fn replacement_is_plain_utf8() {
    let save = |original: &[u8]| {
        let message = DecodedMessage::new(None, Some(original), []);
        replace(
            &message,
            &(document(&message).unwrap().trim_end().to_owned() + "\n"),
        )
    };
    assert_eq!(
        changed(save(&utf16("\u{feff}[1]", u16::to_le_bytes))).bytes,
        b"[1]"
    );
    assert_eq!(
        [save(b"text"), save(b"[1]\n")],
        [Outcome::Unchanged, Outcome::Unchanged]
    );
}

#[test]
fn replacement_needs_the_schema() {
    let (_, cause) = failed(replace(
        &message(&Decoder::default(), &prefixed(b"\x02")),
        "{}",
    ));
    assert_eq!(cause, Cause::Undecodable(DecodeError::NoRegistry(ID)));
}
