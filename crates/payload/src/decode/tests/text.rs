use super::*;

fn decode(part: Part, bytes: &[u8]) -> Decoded {
    Decoder::default().decode(TOPIC, part, bytes, &[])
}

fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(to_bytes).collect()
}

#[test]
fn plain_values_are_text() {
    for text in [
        "",
        "hello",
        "[INFO] started",
        "[2026-01-01, 12:00] up",
        "[1] done",
        "007",
        "<a/>",
        "\"a\" b",
    ] {
        assert_eq!(
            decode(Part::Value, text.as_bytes()),
            Decoded::new(Format::Text, Ok(text.into()))
        );
    }
    assert_eq!(
        decode(Part::Value, b"42"),
        Decoded::new(Format::Json, Ok(42.into()))
    );
}

#[test]
fn keys_are_text_unless_structured() {
    for text in ["42", "null", "\"a\"", "{tenant}:7"] {
        assert_eq!(
            decode(Part::Key, text.as_bytes()),
            Decoded::new(Format::Text, Ok(text.into()))
        );
    }
    assert_eq!(to_json(&decode(Part::Key, br#"{"id": 1}"#)), r#"{"id":1}"#);
}

#[test]
fn marks_and_whitespace_are_kept_and_noted() {
    let key = decode(Part::Key, "\u{feff} 42\n".as_bytes());
    assert_eq!(to_json(&key), r#""\ufeff 42\n""#);
    assert_eq!(
        key.notes,
        [
            Note::LeadingWhitespace,
            Note::TrailingWhitespace,
            Note::ByteOrderMark
        ]
    );
    let value = decode(Part::Value, "\u{feff}{}".as_bytes());
    assert_eq!(
        (to_json(&value), value.notes),
        ("{}".into(), vec![Note::ByteOrderMark])
    );
}

#[test]
fn latin1() {
    let decoded = decode(Part::Value, b"{\"name\":\"M\xfcller\"}");
    assert_eq!(to_json(&decoded), r#"{"name":"Müller"}"#);
    assert_eq!(decoded.notes, [Note::Encoding(Encoding::Latin1)]);
    assert_eq!(decode(Part::Key, b"caf\xe9").value, Ok("café".into()));
}

#[test]
fn binary_is_not_text() {
    for bytes in [
        &b"\x08\x2a"[..],
        b"\xde\xad\xbe\xef",
        b"\0A\0B",
        &42_u64.to_be_bytes(),
        b"\xff\xfe\x00\xd8",
    ] {
        assert_eq!(
            decode(Part::Key, bytes),
            Decoded::binary(DecodeError::Binary)
        );
    }
}

#[test]
fn json_content_type_makes_other_text_malformed() {
    let headers = [(
        &b"Content-Type"[..],
        Some(&b"application/cloudevents+json; charset=utf-8"[..]),
    )];
    let message = DecodedMessage::new(Some(b"key"), Some(b"<html>"), headers);
    assert_eq!(
        message.value().value,
        malformed(Format::Json, Defect::Expected("a value"), 0)
    );
    assert_eq!(message.key().format, Format::Text);
}

#[test]
fn tombstone_and_headers() {
    let headers: [Header<'_>; 4] = [
        (b"a", Some(b"old")),
        (b"b", Some(b"\0\xff")),
        (b"c", None),
        (b"a", Some(b"1")),
    ];
    let message = DecodedMessage::new(None, None, headers);
    assert_eq!(
        message.headers().to_json(),
        r#"{"a":"1","b":"0x00ff","c":null}"#
    );
    assert_eq!(
        (message.value(), message.size(), message.is_malformed()),
        (&Decoded::null(), 0, false)
    );
}

proptest! {
    #![proptest_config(seeded(256))]

    #[test]
    fn utf16_round_trips(text in "[a-m]{3}[a-zü日😀]{0,20}", has_mark: bool, is_big_endian: bool, is_json: bool) {
        let source = if is_json { format!(r#"{{"a":"{text}"}}"#) } else { text.clone() };
        let marked = if has_mark { format!("\u{feff}{source}") } else { source.clone() };
        let encoding = if is_big_endian { Encoding::Utf16Be } else { Encoding::Utf16Le };
        let bytes = utf16(&marked, if is_big_endian { u16::to_be_bytes } else { u16::to_le_bytes });
        let decoded = decode(Part::Value, &bytes);
        prop_assert_eq!(to_json(&decoded), if is_json { source } else { crate::quote(&text) });
        prop_assert_eq!(decoded.notes[0], Note::Encoding(encoding));
        prop_assert_eq!(decoded.notes.contains(&Note::ByteOrderMark), has_mark);
    }

    #[test]
    fn fuzz_other_encodings(runs in prop::collection::vec(any_mutations(), 10)) {
        let json = "\u{feff}{\"a\":[\"ü😀\",1]}";
        for seed in [utf16(json, u16::to_le_bytes), utf16(&json[3..], u16::to_be_bytes), b"{\"\xfc\":\"\xe9\"}".into()] {
            for mutations in &runs {
                let bytes = mutate(&seed, mutations);
                assert_sound(&decode(Part::Value, &bytes), &bytes);
            }
        }
    }
}
