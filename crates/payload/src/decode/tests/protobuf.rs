pub(crate) mod generated;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::DescriptorPool;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::FileDescriptorSet;
use protox::file::{File, FileResolver, GoogleFileResolver};

use super::*;

const ORDER: &str = r#"syntax = "proto3";
    package shop;
    message Other { string x = 1; }
    message Order {
      map<string, string> tags = 1;
      message Line { string sku = 1; }
      message Discount { int32 percent = 1; }
    }"#;

/// Compiles one file with protox alone, to get the descriptors that other tools would produce.
fn reference_pool(text: &'static str) -> DescriptorPool {
    struct Resolver(&'static str);
    impl FileResolver for Resolver {
        fn open_file(&self, name: &str) -> Result<File, protox::Error> {
            if name == "a.proto" {
                File::from_source(name, self.0)
            } else {
                GoogleFileResolver::new().open_file(name)
            }
        }
    }
    protox::Compiler::with_file_resolver(Resolver(text))
        .open_file("a.proto")
        .unwrap()
        .descriptor_pool()
}

fn descriptor(text: &'static str) -> Vec<u8> {
    reference_pool(text)
        .get_file_by_name("a.proto")
        .unwrap()
        .encode_to_vec()
}

fn decode_bare(text: &str, bytes: &[u8]) -> Decoded {
    decode_value(
        &with_local(Schema::from_proto_files(&[file("a.proto", text)], Some("A")).unwrap()),
        bytes,
    )
}

fn length_delimited(number: u8, content: &[u8]) -> Vec<u8> {
    [
        &[number << 3 | 2, u8::try_from(content.len()).unwrap()],
        content,
    ]
    .concat()
}

#[test]
fn indexes_and_names_select_the_message() {
    let cases: [(&[u8], &str); 6] = [
        (b"\0\x0a\x01a", r#"{"x":"a"}"#),
        (b"\x02\x02", r#"{"tags":{}}"#),
        (b"\x04\x02\x00\x0a\x01a", r#"{"sku":"a"}"#),
        (b"\x04\x02\x04\x08\x05", r#"{"percent":5}"#),
        (b"\x07\x0a\x05Order", r#"{"tags":{}}"#),
        (b"\x06\x0a\x04Line\x0a\x01a", r#"{"sku":"a"}"#),
    ];
    for text in [ORDER.into(), BASE64_STANDARD.encode(descriptor(ORDER))] {
        let schema = compile(SchemaKind::Protobuf, &text);
        for (body, expected) in cases {
            assert_eq!(to_json(&decode_prefixed(schema.clone(), body)), expected);
        }
        // Index 1 is Line if map entries count, and Discount otherwise. The body decides.
        assert_eq!(
            to_json(&decode_prefixed(schema.clone(), b"\x04\x02\x02\x0a\x01a")),
            r#"{"sku":"a"}"#
        );
        assert_eq!(
            to_json(&decode_prefixed(schema.clone(), b"\x04\x02\x02\x08\x05")),
            r#"{"percent":5}"#
        );
        assert_eq!(
            decode_prefixed(schema, b"\x02\x08").value,
            Err(DecodeError::UnknownMessageType(ID))
        );
    }
}

#[test]
fn apicurio_name_may_be_followed_by_indexes() {
    for indexes in [&b""[..], b"\x04\x02\x00"] {
        let body = [b"\x06\x0a\x04Line", indexes, b"\x0a\x01a"].concat();
        assert_eq!(
            to_json(&decode_prefixed(
                compile(SchemaKind::Protobuf, ORDER),
                &body
            )),
            r#"{"sku":"a"}"#
        );
    }
}

#[test]
fn headers_select_the_message() {
    let id = 7_u64.to_be_bytes();
    let apicurio: Header<'_> = (b"apicurio.value.globalId", Some(&id));
    let class =
        |name: &'static str| -> Header<'_> { (b"apicurio.value.msgType", Some(name.as_bytes())) };
    for (id, headers) in [
        (
            ID,
            vec![(
                &b"__value_schema_id"[..],
                Some(&b"\0\0\0\0\x07\x04\x02\x00"[..]),
            )],
        ),
        (
            SchemaId::GlobalId(7),
            vec![apicurio, class("com.shop.OrderProto$Order$Line")],
        ),
        (
            SchemaId::GlobalId(7),
            vec![
                apicurio,
                class("com.google.protobuf.DynamicMessage"),
                (b"apicurio.protobuf.type", Some(b"Line")),
            ],
        ),
    ] {
        let decoder = with_registry(IdType::Confluent, id, compile(SchemaKind::Protobuf, ORDER));
        assert_eq!(
            to_json(&decoder.decode(TOPIC, Part::Value, b"\x0a\x01a", &headers)),
            r#"{"sku":"a"}"#
        );
    }
}

#[test]
fn absent_and_unknown_fields() {
    let text = "syntax = 'proto3'; enum E { NONE = 0; }
        message A { int64 order_id = 1; optional int32 qty = 2; A next = 3; E kind = 4; repeated \
                bool flags = 5; }";
    assert_eq!(
        to_json(&decode_bare(text, b"")),
        r#"{"order_id":0,"kind":"NONE","flags":[]}"#
    );
    let decoded = decode_bare(text, b"\x48\x01\x20\x07\x0a\x02hi\x48\x02\x10\0");
    assert_eq!(
        to_json(&decoded),
        r##"{"order_id":0,"qty":0,"kind":7,"flags":[],"#1":"hi","#9":[1,2]}"##
    );
    assert_eq!(decoded.notes, [Note::UnknownFields(2)]);
}

#[test]
fn proto2_groups_extensions_and_strings() {
    let text = "message A { required string s = 1; optional group G = 2 { optional int32 n = 3 \
                [default = 4]; }
        optional E e = 4; extensions 9; } extend A { optional bool flag = 9; }
        enum E { option allow_alias = true; ONE = 1; UNO = 1; }";
    let decoded = decode_bare(text, b"\x0a\x01\xfc\x13\x18\x05\x14\x20\x01\x48\x01");
    assert_eq!(
        to_json(&decoded),
        "{\"s\":\"\u{fffd}\",\"g\":{\"n\":5},\"e\":\"ONE\",\"[flag]\":true}"
    );
    assert_eq!(decoded.notes, [Note::InvalidUtf8]);
}

#[test]
fn well_known_types() {
    let any = |name: &str| {
        [
            length_delimited(1, name.as_bytes()),
            length_delimited(2, b"\x08\x01"),
        ]
        .concat()
    };
    let cases: [(&str, &str, &[u8], &str); 10] = [
        (
            "timestamp",
            "Timestamp",
            b"\x08\x80\xf2\xd6\xca\x06",
            r#""2026-01-01T00:00:00Z""#,
        ),
        (
            "timestamp",
            "Timestamp",
            b"\x08\x80\x80\x80\x80\x80\x20",
            r#"{"seconds":1099511627776,"nanos":0}"#,
        ),
        (
            "duration",
            "Duration",
            b"\x08\x01\x10\x80\xca\xb5\xee\x01",
            r#""1.500s""#,
        ),
        ("wrappers", "Int64Value", b"", "0"),
        (
            "struct",
            "Struct",
            b"\x0a\x07\x0a\x01a\x12\x02\x08\0",
            r#"{"a":null}"#,
        ),
        ("struct", "Value", b"\x32\x04\x0a\x02\x20\x01", "[true]"),
        ("any", "Any", &any("x/B"), r#"{"@type":"x/B","n":1}"#),
        (
            "any",
            "Any",
            &any("x/Unknown"),
            r#"{"@type":"x/Unknown","value":"CAE="}"#,
        ),
        (
            "any",
            "confluent.type.Decimal",
            b"\x0a\x02\x04\xce\x18\x02",
            "12.30",
        ),
        (
            "any",
            "google.type.Date",
            b"\x10\x01",
            r#"{"year":0,"month":1,"day":0}"#,
        ),
    ];
    for (import, name, content, expected) in cases {
        let package = if name.contains('.') {
            ""
        } else {
            "google.protobuf."
        };
        let text = format!(
            "syntax = 'proto3'; import 'google/protobuf/{import}.proto'; import \
             'google/type/date.proto';
             import 'confluent/type/decimal.proto'; message A {{ {package}{name} v = 1; }} message \
             B {{ int32 n = 1; }}"
        );
        assert_eq!(
            to_json(&decode_bare(&text, &length_delimited(1, content))),
            format!(r#"{{"v":{expected}}}"#)
        );
    }
}

#[test]
fn defects_have_positions() {
    let text = "syntax = 'proto3'; message A { string s = 1; A next = 2; }";
    let cases: [(&[u8], Defect, usize); 4] = [
        (b"\x0a\x05ab", Defect::EndsEarly, 4),
        (b"\x0a\x02a\xff", Defect::Invalid("UTF-8 sequence"), 3),
        (b"\x0a\0\x07", Defect::Invalid("field tag"), 2),
        (b"\x12\x02\x0a\x01\x0a\0", Defect::Invalid("length"), 4),
    ];
    for (bytes, defect, position) in cases {
        assert_eq!(
            decode_bare(text, bytes).value,
            malformed(Format::Protobuf, defect, position)
        );
    }
}

const PAYMENT: &str = r#"syntax = "proto3";
    import "shop/money.proto";
    import "confluent/meta.proto";
    import "buf/validate/validate.proto";
    option (confluent.file_meta) = { doc: "Payments" };
    message Payment { Money total = 1 [(buf.validate.field).required = true]; }
    service Payments { rpc Pay(Payment) returns (Missing); }"#;
const MONEY: &str = r#"syntax = "proto3"; message Money { string currency = 1; }"#;

#[test]
fn imports_resolve_and_options_are_ignored() {
    let body = b"\0\x0a\x05\x0a\x03EUR";
    let from_descriptor = [file(
        "shop/money.proto",
        &BASE64_STANDARD.encode(descriptor(MONEY)),
    )];
    let from_config_map = [
        file("shop/money.proto", MONEY),
        file("payment.proto", PAYMENT),
    ];
    for schema in [
        Schema::compile(SchemaKind::Protobuf, PAYMENT, &from_descriptor),
        Schema::from_proto_files(&from_config_map, Some(".Payment")),
    ] {
        assert_eq!(
            to_json(&decode_prefixed(schema.unwrap(), body)),
            r#"{"total":{"currency":"EUR"}}"#
        );
    }
}

#[test]
fn descriptor_set_loads_as_binary_or_base64() {
    let set = FileDescriptorSet {
        file: reference_pool(MONEY)
            .file_descriptor_protos()
            .cloned()
            .collect(),
    };
    for bytes in [
        set.encode_to_vec(),
        format!("{}\n", BASE64_STANDARD.encode(set.encode_to_vec())).into_bytes(),
    ] {
        let decoder = with_local(Schema::from_descriptor_set(&bytes, None).unwrap());
        assert_eq!(
            to_json(&decode_value(&decoder, b"\x0a\x03EUR")),
            r#"{"currency":"EUR"}"#
        );
    }
}

#[test]
fn schema_errors_name_the_cause() {
    let error = |text: &str, name| {
        Schema::from_proto_files(&[file("a.proto", text)], name)
            .unwrap_err()
            .to_string()
    };
    assert_eq!(
        error("\nsecret token;", None),
        "a.proto has a syntax error in line 2"
    );
    assert_eq!(
        error("edition = \"2023\";", None),
        "a.proto uses Protobuf editions; only proto2 and proto3 are supported"
    );
    assert_eq!(
        error(ORDER, None),
        "the message type is required; choose from shop.Order, shop.Other"
    );
    assert_eq!(
        error(MONEY, Some("Mony")),
        "message type Mony is not defined; choose from Money"
    );
    assert_eq!(
        error("import 'a.proto';", None),
        "the imports of a.proto form a cycle"
    );
    assert!(
        error(PAYMENT, None).ends_with("shop/money.proto"),
        "{}",
        error(PAYMENT, None)
    );
}

#[test]
fn deep_schemas_do_not_overflow_the_stack() {
    let chain = (0..500).map(|index| {
        file(
            &format!("{index}"),
            &format!("import '{}'; message M{index} {{}}", index + 1),
        )
    });
    Schema::from_proto_files(&chain.collect::<Vec<_>>(), Some("M0")).unwrap();
    for (start, level) in [
        ("", "message A {"),
        ("option (a) = {", "a {"),
        ("message A {", "optional group G = 1 {"),
    ] {
        assert!(
            Schema::compile(
                SchemaKind::Protobuf,
                &(start.to_owned() + &level.repeat(20_000)),
                &[]
            )
            .is_err()
        );
    }
}
