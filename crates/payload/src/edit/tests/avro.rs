use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::types::Value as Avro;
use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::decode::tests::avro::any_case;
use crate::decode::tests::{any_mutations, mutate, with_local};

const EVENT: &str = r#"["null",
    {"type":"record","name":"Created","fields":[{"name":"id","type":"int"}]},
    {"type":"record","name":"Deleted","fields":[{"name":"id","type":"int"}]},
    {"type":"record","name":"Moved","fields":[{"name":"id","type":"int"},{"name":"to","type":"int"}]}]"#;
const ORDER: &str = r#"{"type":"record","name":"Order","fields":[
    {"name":"id","type":"long"}, {"name":"currency","type":"string"}, {"name":"note","type":["null","string"]}]}"#;

fn outcome(schema: &str, rule: &str, body: &[u8]) -> Outcome {
    apply(&registry(SchemaKind::Avro, schema), rule, &prefixed(body))
}

#[track_caller]
fn assert_edit(schema: &str, rule: &str, body: &[u8], expected: &[u8]) {
    assert_eq!(
        changed(outcome(schema, rule, body)).bytes,
        prefixed(expected),
        "{rule}"
    );
}

fn read_with_apache_avro(schema: &str, mut body: &[u8]) -> Avro {
    let schema = apache_avro::Schema::parse_str(schema).unwrap();
    let value = GenericDatumReader::builder(&schema)
        .build()
        .unwrap()
        .read_value(&mut body)
        .unwrap();
    assert!(body.is_empty());
    value
}

#[test]
fn unions_keep_their_branch() {
    assert_edit(EVENT, ".id = 2", b"\x04\x02", b"\x04\x04");
    assert_edit(r#"["int","long"]"#, ". = 2", b"\x02\x02", b"\x02\x04");
    assert_edit(
        r#"["string",{"type":"enum","name":"E","symbols":["a","A"]}]"#,
        ". |= ascii_upcase",
        b"\x02\0",
        b"\x02\x02",
    );
    let events = format!(r#"{{"type":"array","items":{EVENT}}}"#);
    assert_edit(
        &events,
        "del(.[0])",
        b"\x04\x02\x02\x04\x02\0",
        b"\x02\x04\x02\0",
    );
    assert_edit(
        &events,
        ". = [.[1], .[0]]",
        b"\x04\x02\x02\x04\x04\0",
        b"\x04\x04\x04\x02\x02\0",
    );
    assert_eq!(
        failed(outcome(EVENT, "del(.to)", b"\x06\x02\x02")),
        (".to".into(), Cause::MissingField)
    );
}

#[test]
fn new_values_choose_a_branch() {
    assert_edit(EVENT, r#". = {"to":2,"id":1}"#, b"\0", b"\x06\x02\x04");
    assert_edit(
        r#"["string","int"]"#,
        ". |= tonumber",
        b"\0\x021",
        b"\x02\x02",
    );
    assert_edit(
        r#"["null","bytes","string"]"#,
        r#". = "abcd""#,
        b"\0",
        b"\x04\x08abcd",
    );
    assert_eq!(
        failed(outcome(EVENT, ".id = 1", b"\0")).1,
        Cause::AmbiguousUnion
    );
}

#[test]
fn oddities_survive() {
    let schema = r#"{"type":"record","name":"my-shop.A","fields":[
        {"name":"map","type":{"type":"map","values":"int"}}, {"name":"id","type":{"type":"string","logicalType":"uuid"}},
        {"name":"nan","type":"float"}, {"name":"c","type":"string","default":null}]}"#;
    // The map has two blocks, the ID is neither a UUID nor UTF-8, the NaN has a payload, and bytes
    // follow the record.
    let body = |c: &[u8]| {
        [
            b"\x02\x02z\x02\x01\x06\x02a\x04\0\x04N\xff\x01\0\xc0\x7f\x06",
            c,
            b"!!",
        ]
        .concat()
    };
    assert_edit(schema, ".c |= ascii_upcase", &body(b"chf"), &body(b"CHF"));
}

#[test]
fn logical_types_are_encoded() {
    let logical = |base: &str, name: &str| json!({"type": base, "logicalType": name, "precision": 4, "scale": 2});
    let fixed = json!({"type": "fixed", "name": "F", "size": 3, "logicalType": "decimal", "precision": 4, "scale": 2});
    let timestamp = logical("long", "timestamp-millis");
    let cases = [
        (logical("bytes", "decimal"), "12.3", Ok("12.30")),
        (logical("bytes", "decimal"), "0", Ok("0.00")),
        (logical("bytes", "decimal"), "1.234", Err(Cause::TooPrecise)),
        (logical("bytes", "decimal"), "100", Err(Cause::TooPrecise)),
        (
            logical("bytes", "decimal"),
            "1e999999999999999999999",
            Err(Cause::TooPrecise),
        ),
        (logical("bytes", "big-decimal"), "-1.280", Ok("-1.280")),
        (fixed, "-0.05", Ok("-0.05")),
        (
            timestamp.clone(),
            r#""2026-01-01T01:00:00.5+01:00""#,
            Ok(r#""2026-01-01T00:00:00.500Z""#),
        ),
        (
            timestamp.clone(),
            r#""9999-12-31T23:59:59Z""#,
            Ok(r#""9999-12-31T23:59:59Z""#),
        ),
        (timestamp.clone(), "1000", Ok(r#""1970-01-01T00:00:01Z""#)),
        (
            timestamp.clone(),
            r#""2026-01-01T00:00:00.0001Z""#,
            Err(Cause::TooPrecise),
        ),
        (
            timestamp,
            r#""2026-01-01T00:00:00""#,
            Err(Cause::Expected("a timestamp such as 2026-01-31T12:00:00Z")),
        ),
        (
            logical("int", "date"),
            r#""1969-12-31""#,
            Ok(r#""1969-12-31""#),
        ),
        (
            logical("int", "time-millis"),
            r#""12:30""#,
            Ok(r#""12:30:00""#),
        ),
        (
            logical("string", "uuid"),
            r#""N/A""#,
            Err(Cause::Expected("a UUID")),
        ),
        (json!("float"), "0.1", Ok("0.1")),
        (json!("float"), "16777217", Err(Cause::TooPrecise)),
        (json!("double"), r#""NaN""#, Ok(r#""NaN""#)),
        (
            json!("int"),
            "2147483648",
            Err(Cause::Expected("a 32-bit integer")),
        ),
        (json!("long"), "9007199254740993.0", Ok("9007199254740993")),
    ];
    for (avro_type, literal, expected) in cases {
        let schema = json!(["null", avro_type]).to_string();
        let actual = match outcome(&schema, &format!(". = {literal}"), b"\0") {
            Outcome::Changed(edited) => {
                read_with_apache_avro(&schema, &edited.bytes[5..]);
                Ok(decoded(&registry(SchemaKind::Avro, &schema), &edited).to_json())
            }
            other => Err(failed(other).1),
        };
        assert_eq!(actual, expected.map(String::from), "{literal} as {schema}");
    }
}

#[test]
fn the_schema_is_enforced() {
    let fail = |rule| failed(outcome(ORDER, rule, b"\x02\x06chf\0"));
    assert_eq!(
        fail(".curency = 1"),
        (".curency".into(), Cause::UnknownField)
    );
    assert_eq!(fail("del(.id)"), (".id".into(), Cause::MissingField));
    assert_eq!(
        fail(".note = 1"),
        (".note".into(), Cause::Expected("a string"))
    );
    assert_edit(
        ORDER,
        "del(.note)",
        b"\x02\x06chf\x02\x02a",
        b"\x02\x06chf\0",
    );
    assert_eq!(
        outcome(ORDER, "del(.note)", b"\x02\x06chf\0"),
        Outcome::Unchanged
    );
}

#[test]
fn every_framing_survives() {
    let rule = Edit::parse(&[".currency |= ascii_upcase"]).unwrap();
    let local = with_local(compile(SchemaKind::Avro, ORDER));
    for prefix in [&b""[..], b"\0\0\0\0\x07", b"\xc3\x0112345678"] {
        let edited = changed(rule.apply(&message(&local, &[prefix, b"\x02\x06chf\0"].concat())));
        assert_eq!(edited.bytes, [prefix, b"\x02\x06CHF\0"].concat());
    }
    let registry = registry(SchemaKind::Avro, ORDER);
    let header = (&b"__value_schema_id"[..], Some(&b"\0\0\0\0\x07"[..]));
    assert_eq!(
        changed(rule.apply(&registry.message(TOPIC, None, Some(b"\x02\x06chf\0"), [header]))).bytes,
        b"\x02\x06CHF\0"
    );
    assert_edit(r#""bytes""#, r#". = "YWI=""#, b"x", b"ab");
}

#[test]
fn a_truncated_record_is_repaired() {
    let decoder = registry(SchemaKind::Avro, ORDER);
    let original = prefixed(b"\x54\x06c");
    let message = message(&decoder, &original);
    let text = document(&message).unwrap();
    assert_eq!(
        Value::parse_json(&text).unwrap().to_json(),
        r#"{"id":42,"currency":"","note":null}"#
    );
    assert_eq!(
        changed(replace(&message, &text.replace(r#""""#, r#""CHF""#))).bytes,
        prefixed(b"\x54\x06CHF\0")
    );
}

proptest! {
    #![proptest_config(seeded(200))]

    #[test]
    fn writes_what_apache_avro_writes(case in any_case()) {
        let (schema, body) = case.encode();
        let decoder = registry(SchemaKind::Avro, &schema);
        let original = prefixed(&body);
        let text = document(&message(&decoder, &original)).unwrap();
        prop_assert_eq!(replace(&message(&decoder, &original), &text), Outcome::Unchanged);
        if !body.is_empty() {
            prop_assert_eq!(changed(replace(&message(&decoder, &prefixed(b"")), &text)).bytes, original);
        }
    }

    #[test]
    fn unnamed_bytes_survive(case in any_case()) {
        let (inner, inner_body) = case.encode();
        let renamed = inner.replace(r#""name":"T"#, r#""name":"U"#);
        let schema = format!(r#"{{"type":"record","name":"Outer","fields":[
            {{"name":"a","type":{inner}}}, {{"name":"c","type":"string"}}, {{"name":"b","type":{renamed}}}]}}"#);
        let body = |c: &[u8]| [&inner_body, c, &inner_body].concat();
        assert_edit(&schema, r#".c = "long""#, &body(b"\x02x"), &body(b"\x08long"));
        read_with_apache_avro(&schema, &body(b"\x08long"));
    }

    /// A mutated record that still decodes supplies other values of the same schema.
    #[test]
    fn any_valid_document_replaces(case in any_case(), runs in prop::collection::vec(any_mutations(), 10)) {
        let (schema, body) = case.encode();
        let decoder = registry(SchemaKind::Avro, &schema);
        let original = prefixed(&body);
        for mutations in runs {
            let mutated = prefixed(&mutate(&body, &mutations));
            let Ok(text) = document(&message(&decoder, &mutated)) else { continue };
            match replace(&message(&decoder, &original), &text) {
                Outcome::Changed(edited) => {
                    prop_assert_eq!(decoded(&decoder, &edited), Value::parse_json(&text).unwrap());
                    read_with_apache_avro(&schema, &edited.bytes[5..]);
                }
                Outcome::Unchanged => {}
                Outcome::Failed(failure) => prop_assert!(matches!(failure.cause, Cause::TooPrecise | Cause::Expected("a number")), "{}", failure),
            }
        }
    }
}
