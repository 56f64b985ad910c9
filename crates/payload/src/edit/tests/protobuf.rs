use proptest::prelude::*;
use prost_reflect::prost::Message as _;
use prost_reflect::{DynamicMessage, Value as Proto};

use super::*;
use crate::decode::tests::protobuf::generated::{
    DECODER, DESCRIPTOR, any_message, normalize, to_tree,
};
use crate::decode::tests::{any_mutations, mutate};

const ORDER: &str = r#"syntax = "proto3";
    import "google/protobuf/any.proto"; import "google/protobuf/duration.proto"; import "google/protobuf/struct.proto";
    import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto"; import "confluent/type/decimal.proto";
    message Other { string x = 1; }
    message Order {
      string currency = 1; map<string, int32> tags = 2; Order parent = 3; repeated int32 sizes = 4;
      oneof payment { string iban = 5; string card = 6; }
      google.protobuf.Timestamp at = 7; google.protobuf.Duration ttl = 8; google.protobuf.Struct extra = 9;
      google.protobuf.Int32Value count = 10; google.protobuf.Any detail = 11; confluent.type.Decimal total = 12;
    }"#;

static ORDERS: std::sync::LazyLock<Decoder> =
    std::sync::LazyLock::new(|| registry(SchemaKind::Protobuf, ORDER));

/// Names the second message of the file.
fn framed(body: &[u8]) -> Vec<u8> {
    prefixed(&[b"\x02\x02", body].concat())
}

fn outcome(rule: &str, body: &[u8]) -> Outcome {
    apply(&ORDERS, rule, &framed(body))
}

#[test]
fn rules_give_these_bytes() {
    let cases: [(_, &[u8], &[u8]); 10] = [
        // Unknown fields survive at any level, also one that has a known number and another wire
        // type.
        (
            ".parent.currency |= ascii_upcase",
            b"\x78\x01\x1a\x07\x08\x05\x0a\x01a\x70\x02",
            b"\x78\x01\x1a\x07\x08\x05\x0a\x01A\x70\x02",
        ),
        (r##"del(."#15")"##, b"\x0a\x01a\x78\x01", b"\x0a\x01a"),
        (
            ".tags.a = 3",
            b"\x12\x05\x0a\x01z\x10\x01\x12\x05\x0a\x01a\x10\x02",
            b"\x12\x05\x0a\x01z\x10\x01\x12\x05\x0a\x01a\x10\x03",
        ),
        (".sizes[1] = 3", b"\x20\x01\x20\x02", b"\x20\x01\x20\x03"),
        ("del(.sizes[0])", b"\x22\x02\x01\x02", b"\x22\x01\x02"),
        (r#".currency = """#, b"\x0a\x01a\x0a\x01b", b""),
        (".parent = null | del(.currency)", b"\x0a\x01a\x1a\0", b""),
        // The card was overwritten by the IBAN, and must not reappear.
        ("del(.iban)", b"\x32\x01c\x2a\x01i", b""),
        (
            ".at.seconds = 1",
            b"\x3a\x07\x08\x80\x80\x80\x80\x80\x7f",
            b"\x3a\x02\x08\x01",
        ),
        (
            ".total = 1.5",
            b"\x62\x07\x0a\x01\x01\x10\x09\x18\x02",
            b"\x62\x08\x0a\x02\x00\x96\x10\x09\x18\x02",
        ),
    ];
    for (rule, body, expected) in cases {
        assert_eq!(
            changed(outcome(rule, body)).bytes,
            framed(expected),
            "{rule}"
        );
    }
}

#[test]
fn well_known_types_are_encoded() {
    let cases = [
        (
            "at",
            r#""1969-12-31T23:59:59.500Z""#,
            r#".at = "2026-01-01T00:00:00Z""#,
            r#""2026-01-01T00:00:00Z""#,
        ),
        ("ttl", r#""-1.500s""#, r#".ttl = "2.5s""#, r#""2.500s""#),
        ("count", "0", ".count = 1", "1"),
        (
            "extra",
            r#"{"a":[null,true,{"b":"x"}],"n":1.5}"#,
            ".extra.a[2].b = null",
            r#"{"a":[null,true,{"b":null}],"n":1.5}"#,
        ),
        (
            "detail",
            r#"{"@type":"t/Other","x":"a"}"#,
            r#".detail.x = "b""#,
            r#"{"@type":"t/Other","x":"b"}"#,
        ),
        (
            "detail",
            r#"{"@type":"t/New","value":"CAE="}"#,
            r#".detail."@type" = "t/Old""#,
            r#"{"@type":"t/Old","value":"CAE="}"#,
        ),
        (
            "detail",
            r#"{"@type":"t/google.protobuf.Int32Value","value":1}"#,
            ".detail.value = 2",
            r#"{"@type":"t/google.protobuf.Int32Value","value":2}"#,
        ),
    ];
    for (field, first, rule, second) in cases {
        let created = changed(outcome(&format!(".{field} = {first}"), b""));
        assert_eq!(
            decoded(&ORDERS, &created).get(field).unwrap().to_json(),
            first
        );
        let edited = changed(outcome(rule, &created.bytes[framed(b"").len()..]));
        assert_eq!(
            decoded(&ORDERS, &edited).get(field).unwrap().to_json(),
            second
        );
    }
}

#[test]
fn the_schema_is_enforced() {
    let fail = |rule| failed(outcome(rule, b"\x2a\x01i\x78\x01"));
    assert_eq!(
        fail(r#".card = "c""#),
        (".card".into(), Cause::OneofConflict)
    );
    assert_eq!(
        fail(".parent.curency = 1"),
        (".parent.curency".into(), Cause::UnknownField)
    );
    assert_eq!(
        fail(".tags.a = 1.5"),
        (".tags.a".into(), Cause::Expected("a 32-bit integer"))
    );
    assert_eq!(
        fail(r#".count = "1""#),
        (".count".into(), Cause::Expected("a 32-bit integer"))
    );
    assert_eq!(fail(r##"."#15" = 2"##).1, Cause::UnknownFieldChanged);
}

#[test]
fn proto2_has_groups_and_required_fields() {
    let schema = r#"syntax = "proto2"; message A { required int32 id = 1; optional group G = 2 { optional int32 n = 1; } }"#;
    let decoder = registry(SchemaKind::Protobuf, schema);
    let original = prefixed(b"\0\x08\x01\x13\x08\x01\x14");
    assert_eq!(
        changed(apply(&decoder, ".id = 0 | .g.n = 2", &original)).bytes,
        prefixed(b"\0\x08\0\x13\x08\x02\x14")
    );
    assert_eq!(
        failed(apply(&decoder, "del(.id)", &original)),
        (".id".into(), Cause::MissingField)
    );
}

#[test]
fn a_truncated_message_is_repaired() {
    let decoder = registry(SchemaKind::Protobuf, ORDER);
    let original = framed(b"\x0a\x03CHF\x2a\x09CH");
    let message = message(&decoder, &original);
    let text = document(&message).unwrap();
    assert_eq!(
        Value::parse_json(&text).unwrap().to_json(),
        r#"{"currency":"CHF","tags":{},"sizes":[]}"#
    );
    let edited = changed(replace(
        &message,
        &text.replacen('{', r#"{"iban":"CH1","#, 1),
    ));
    assert_eq!(edited.bytes, framed(b"\x0a\x03CHF\x2a\x03CH1"));
}

fn read_with_prost(bytes: &[u8]) -> Value {
    normalize(&to_tree(&Proto::Message(
        DynamicMessage::decode(DESCRIPTOR.clone(), bytes).unwrap(),
    )))
}

proptest! {
    #![proptest_config(seeded(150))]

    #[test]
    fn prost_reads_any_replacement(old in any_message(), new in any_message()) {
        let (old, new) = (old.encode_to_vec(), new.encode_to_vec());
        let text = document(&message(&DECODER, &new)).unwrap();
        for original in [&old[..], b"\x72\x05"] {
            let outcome = replace(&message(&DECODER, original), &text);
            prop_assert_eq!(&outcome, &replace(&message(&DECODER, original), &text));
            let bytes = if outcome == Outcome::Unchanged { original.to_vec() } else { changed(outcome).bytes };
            prop_assert_eq!(read_with_prost(&bytes), read_with_prost(&new));
        }
    }

    #[test]
    fn unnamed_bytes_survive(mut original in any_message()) {
        original.set_field_by_name("n", Proto::String("chf".into()));
        let mut expected = original.clone();
        expected.set_field_by_name("n", Proto::String("Swiss franc".into()));
        let with_unknown = |message: &DynamicMessage| [&message.encode_to_vec()[..], b"\xf8\x7f\x01"].concat();
        let edited = changed(apply(&DECODER, r#".n = "Swiss franc""#, &with_unknown(&original)));
        prop_assert_eq!(edited.bytes, with_unknown(&expected));
    }

    #[test]
    fn fuzz_messages(original in any_message(), runs in prop::collection::vec(any_mutations(), 10)) {
        let edit = Edit::parse(&[".children[].c = 1 | del(.packed[0]) | .next.names.\"1\" = \"a\""]).unwrap();
        for mutations in runs {
            let bytes = mutate(&original.encode_to_vec(), &mutations);
            let message = message(&DECODER, &bytes);
            prop_assert_eq!(matches!(edit.apply(&message), Outcome::Failed(_)), message.value().value.is_err());
            prop_assert!(document(&message).is_ok());
        }
    }
}
