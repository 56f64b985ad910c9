use apache_avro::types::Value as Avro;
use apache_avro::writer::datum::GenericDatumWriter;
use serde_json::{Value as Json, json};

use super::*;
use crate::Number;

fn decode(schema: &str, body: &[u8]) -> Decoded {
    decode_prefixed(compile(SchemaKind::Avro, schema), body)
}

pub(crate) fn write(schema: &str, value: Avro) -> Vec<u8> {
    let schema = apache_avro::Schema::parse_str(schema).unwrap();
    GenericDatumWriter::builder(&schema)
        .build()
        .unwrap()
        .write_value_to_vec(value)
        .unwrap()
}

#[test]
fn logical_types() {
    let logical = |base: &str, name: &str| json!({"type": base, "logicalType": name}).to_string();
    let decimal = r#"{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}"#;
    let fixed = |size: u8, name: &str| {
        json!({"type": "fixed", "name": "F", "size": size, "logicalType": name}).to_string()
    };
    let long = |value| write(r#""long""#, Avro::Long(value));
    let big_decimal = logical("bytes", "big-decimal");
    let cases = [
        (decimal.into(), b"\x04\x04\xce".to_vec(), "12.30"),
        (decimal.into(), b"\x02\xfb".to_vec(), "-0.05"),
        (fixed(2, "decimal"), b"\xff\x00".to_vec(), "-256"),
        (
            big_decimal.clone(),
            write(&big_decimal, Avro::BigDecimal("-1.250".parse().unwrap())),
            "-1.250",
        ),
        (
            logical("long", "timestamp-millis"),
            long(1_767_225_600_000),
            r#""2026-01-01T00:00:00Z""#,
        ),
        (
            logical("long", "timestamp-millis"),
            long(253_402_300_799_999),
            r#""9999-12-31T23:59:59.999Z""#,
        ),
        (
            logical("long", "timestamp-millis"),
            long(i64::MAX),
            "9223372036854775807",
        ),
        (
            logical("long", "timestamp-micros"),
            long(-1),
            r#""1969-12-31T23:59:59.999999Z""#,
        ),
        (
            logical("long", "local-timestamp-nanos"),
            long(500_000_000),
            r#""1970-01-01T00:00:00.500""#,
        ),
        (logical("int", "date"), long(20454), r#""2026-01-01""#),
        (logical("int", "date"), long(i32::MIN.into()), "-2147483648"),
        (
            logical("int", "time-millis"),
            long(45_296_000),
            r#""12:34:56""#,
        ),
        (logical("long", "time-micros"), long(-1), "-1"),
        (logical("string", "uuid"), b"\x06N/A".to_vec(), r#""N/A""#),
        (
            logical("string", "timestamp-millis"),
            b"\x02a".to_vec(),
            r#""a""#,
        ),
        (
            fixed(16, "uuid"),
            vec![0xab; 16],
            r#""abababab-abab-abab-abab-abababababab""#,
        ),
        (
            fixed(12, "duration"),
            b"\x01\0\0\0\x02\0\0\0\x03\0\0\0".to_vec(),
            r#"{"months":1,"days":2,"milliseconds":3}"#,
        ),
        (r#""float""#.into(), 0.1_f32.to_le_bytes().to_vec(), "0.1"),
        (
            r#""double""#.into(),
            f64::NAN.to_le_bytes().to_vec(),
            r#""NaN""#,
        ),
        (r#""bytes""#.into(), b"\xff\x00".to_vec(), r#""/wA=""#),
    ];
    for (schema, body, expected) in cases {
        assert_eq!(to_json(&decode(&schema, &body)), expected, "{schema}");
    }
}

#[test]
fn blocks_keep_their_order() {
    // The second block has a negative count, followed by its size.
    let decoded = decode(
        r#"{"type":"map","values":"int"}"#,
        b"\x02\x02z\x02\x01\x06\x02a\x04\0",
    );
    assert_eq!(to_json(&decoded), r#"{"z":1,"a":2}"#);
}

#[test]
fn what_consumers_tolerate_is_noted() {
    let decoded = decode(r#""string""#, b"\x04\xfc !!");
    assert_eq!(decoded.value, Ok("\u{fffd} ".into()));
    assert_eq!(
        decoded.notes,
        [
            Note::TrailingWhitespace,
            Note::InvalidUtf8,
            Note::TrailingBytes(2)
        ]
    );
}

#[test]
fn defects_have_positions() {
    let cases: [(&str, &[u8], Defect, usize); 7] = [
        (r#""string""#, b"\x06E", Defect::EndsEarly, 7),
        (r#""string""#, b"\x01", Defect::Invalid("length"), 5),
        (
            r#"["null","boolean"]"#,
            b"\x04",
            Defect::Invalid("union branch"),
            5,
        ),
        (
            r#"["null","boolean"]"#,
            b"\x02\x02",
            Defect::Invalid("boolean"),
            6,
        ),
        (
            r#""int""#,
            b"\xff\xff\xff\xff\x7f",
            Defect::Invalid("32-bit integer"),
            5,
        ),
        (r#""long""#, &[0xff; 11], Defect::Invalid("integer"), 5),
        (
            r#"{"type":"array","items":"int"}"#,
            b"\xfe\xff\xff\x7f\x02",
            Defect::EndsEarly,
            10,
        ),
    ];
    for (schema, body, defect, position) in cases {
        assert_eq!(
            decode(schema, body).value,
            malformed(Format::Avro, defect, position),
            "{schema}"
        );
    }
}

const PAYMENT: &str = r#"{"type":"record","name":"Payment","namespace":"my-shop","fields":[
    /* "A comment" */ {"name":"note","type":"string","default":null,"doc":"see \"http://a\""}, // Another
    {"name":"total","type":"Money"}, {"name":"refund","type":["null","my-shop.Payment"]}]}"#;

fn money_files() -> Vec<SchemaFile> {
    vec![
        file(
            "money",
            r#"{"type":"record","name":"my-shop.Money","fields":[{"name":"c","type":{"type":"Currency"}}]}"#,
        ),
        file(
            "currency",
            "\u{feff}{\"type\":\"enum\",\"name\":\"Currency\",\"symbols\":[\"EUR\",\"CHF\"]}",
        ),
    ]
}

#[test]
fn references_resolve_in_any_order() {
    let expected =
        r#"{"note":"","total":{"c":"CHF"},"refund":{"note":"","total":{"c":"EUR"},"refund":null}}"#;
    let body = b"\0\x02\x02\0\0\0";
    let files = money_files();
    assert_eq!(
        to_json(&decode_prefixed(
            Schema::compile(SchemaKind::Avro, PAYMENT, &files).unwrap(),
            body
        )),
        expected
    );
}

#[test]
fn schema_errors_name_the_cause() {
    let error = |text| {
        Schema::compile(SchemaKind::Avro, text, &[])
            .unwrap_err()
            .to_string()
    };
    assert_eq!(error(PAYMENT), "type Money is not defined");
    assert_eq!(
        error(r#"{"type":"record","name":"A"}"#),
        r#"a type or field has no "fields""#
    );
    assert_eq!(
        error(r#"["null",["int"]]"#),
        "a union contains another union"
    );
    assert_eq!(error(r#"{"type":"#), "JSON ends early, at line 1, column 9");
}

/// A schema, a value for apache-avro to write, and what Redrive should read.
#[derive(Clone, Debug)]
pub(crate) struct AvroCase {
    schema: Json,
    written: Avro,
    expected: Value,
}

impl AvroCase {
    /// Returns the schema's text, with a unique name for each named type, and the encoded value.
    pub fn encode(&self) -> (String, Vec<u8>) {
        let text = self.schema.to_string();
        let mut parts = text.split("UNNAMED");
        let first = parts.next().unwrap().to_owned();
        let schema = parts.enumerate().fold(first, |schema, (index, part)| {
            format!("{schema}T{index}{part}")
        });
        let bytes = write(&schema, self.written.clone());
        (schema, bytes)
    }
}

pub(crate) fn any_case() -> impl Strategy<Value = AvroCase> {
    let case = |schema, written, expected| AvroCase {
        schema,
        written,
        expected,
    };
    let leaf = prop_oneof![
        any::<bool>().prop_map(move |v| case(json!("boolean"), Avro::Boolean(v), v.into())),
        any::<i32>().prop_map(move |v| case(json!("int"), Avro::Int(v), v.into())),
        any::<i64>().prop_map(move |v| case(json!("long"), Avro::Long(v), v.into())),
        any::<f32>().prop_map(move |v| case(json!("float"), Avro::Float(v), Number::from_f32(v).unwrap().into())),
        any::<f64>().prop_map(move |v| case(json!("double"), Avro::Double(v), Number::from_f64(v).unwrap().into())),
        "[a-zü😀\"]{0,80}".prop_map(move |v| case(json!("string"), Avro::String(v.clone()), v.into())),
        any::<Vec<u8>>().prop_map(move |v| case(json!("bytes"), Avro::Bytes(v.clone()), logical::base64(&v))),
        (0..3_u32).prop_map(move |index| {
            let schema = json!({"type": "enum", "name": "UNNAMED", "symbols": ["S0", "S1", "S2"]});
            case(schema, Avro::Enum(index, format!("S{index}")), format!("S{index}").into())
        }),
        ("-?[1-9][0-9]{0,60}", 0..120_i64).prop_map(move |(digits, scale)| {
            let unscaled = digits.parse::<apache_avro::BigDecimal>().unwrap().into_bigint_and_exponent().0;
            let schema = json!({"type": "bytes", "logicalType": "decimal", "precision": 120, "scale": scale});
            let expected = Number::parse(&format!("{digits}e-{scale}")).unwrap();
            case(
                schema,
                Avro::Decimal(apache_avro::Decimal::new(unscaled.to_signed_bytes_be()).unwrap()),
                expected.into(),
            )
        }),
    ];
    let record = move |fields: Vec<AvroCase>| {
        let named = || {
            fields
                .iter()
                .enumerate()
                .map(|(index, field)| (format!("f{index}"), field.clone()))
        };
        let schemas: Vec<_> = named()
            .map(|(name, field)| json!({"name": name, "type": field.schema}))
            .collect();
        case(
            json!({"type": "record", "name": "UNNAMED", "fields": schemas}),
            Avro::Record(named().map(|(name, field)| (name, field.written)).collect()),
            Value::Object(
                named()
                    .map(|(name, field)| (name, field.expected))
                    .collect(),
            ),
        )
    };
    let tree = leaf.prop_recursive(4, 24, 4, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..5).prop_map(record),
            (inner.clone(), 0..4_usize).prop_map(move |(item, count)| {
                let schema = json!({"type": "array", "items": item.schema});
                case(
                    schema,
                    Avro::Array(vec![item.written; count]),
                    Value::Array(vec![item.expected; count]),
                )
            }),
            inner.clone().prop_map(move |value| {
                let schema = json!({"type": "map", "values": value.schema});
                let expected = Value::Object([("k", value.expected)].into_iter().collect());
                case(
                    schema,
                    Avro::Map([("k".into(), value.written)].into()),
                    expected,
                )
            }),
            (inner, any::<bool>()).prop_map(move |(branch, is_null)| match branch {
                union if union.schema.is_array() => union,
                _ if is_null => case(
                    json!(["null", branch.schema]),
                    Avro::Union(0, Avro::Null.into()),
                    Value::Null
                ),
                _ => case(
                    json!(["null", branch.schema]),
                    Avro::Union(1, branch.written.into()),
                    branch.expected
                ),
            }),
        ]
    });
    prop::collection::vec(tree, 1..4).prop_map(record)
}

proptest! {
    #![proptest_config(seeded(256))]

    #[test]
    fn reads_what_apache_avro_writes(case in any_case(), cut: Index) {
        let (schema, body) = case.encode();
        let decoded = decode(&schema, &body);
        prop_assert_eq!(decoded.value, Ok(case.expected));
        prop_assert_eq!(decoded.notes, []);
        if !body.is_empty() {
            let length = cut.index(body.len());
            prop_assert_eq!(decode(&schema, &body[..length]).value, malformed(Format::Avro, Defect::EndsEarly, 5 + length));
        }
    }

    #[test]
    fn fuzz_records(case in any_case(), runs in prop::collection::vec(any_mutations(), 20)) {
        let (schema, body) = case.encode();
        let schema = compile(SchemaKind::Avro, &schema);
        let decoders = [with_local(schema.clone()), with_registry(IdType::Confluent, ID, schema)];
        for mutations in runs {
            for (decoder, seed) in decoders.iter().zip([&body, &prefixed(&body)]) {
                let bytes = mutate(seed, &mutations);
                assert_sound(&decode_value(decoder, &bytes), &bytes);
            }
        }
    }

    #[test]
    fn fuzz_schemas(case in any_case(), runs in prop::collection::vec(any_mutations(), 10)) {
        let (schema, body) = case.encode();
        for mutations in runs {
            let text = String::from_utf8_lossy(&mutate(schema.as_bytes(), &mutations)).into_owned();
            if let Ok(schema) = Schema::compile(SchemaKind::detect(&text), &text, &[]) {
                assert_sound(&decode_prefixed(schema, &body), &prefixed(&body));
            }
        }
    }
}
