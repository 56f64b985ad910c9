use super::*;
use crate::{Encryption, Filter, Schema, SchemaFile};

const PAYMENT: &str = r#"{"type":"object","required":["amount","id"],"additionalProperties":false,"properties":{
    "id":{"type":"string"},"amount":{"type":"number","minimum":0},"note":{"maxLength":3},
    "money":{"$ref":"money.json"},"other":{"$ref":"https://schemas.invalid/other.json"}}}"#;

fn payments() -> Decoder {
    let money = SchemaFile {
        name: "money.json".into(),
        text: r#"{"enum":["CHF"]}"#.into(),
    };
    with_registry(
        IdType::Confluent,
        ID,
        Schema::compile(SchemaKind::Json, PAYMENT, &[money]).unwrap(),
    )
}

#[test]
fn edit_must_not_break_the_json_schema() {
    let (decoder, bytes) = (
        payments(),
        prefixed(br#"{"id":"a","amount":null,"note":"too long"}"#),
    );
    for (rule, path, keyword) in [
        (r#".amount = "5""#, ".amount", "type"),
        (".amount = -1", ".amount", "minimum"),
        (".amount = 1 | del(.id)", "", "required"),
        (".amount = 1 | .amuont = 1", "", "additionalProperties"),
        (r#".amount = 1 | .money = "EUR""#, ".money", "enum"),
    ] {
        assert_eq!(
            failed(apply(&decoder, rule, &bytes)),
            (path.into(), Cause::BreaksSchema(keyword.into())),
            "{rule}"
        );
    }
    // The note was too long before, and a reference that the registry lacks is not fetched.
    let warnings = changed(apply(
        &decoder,
        r#".amount = 1 | .money = "CHF" | .other = 1"#,
        &bytes,
    ))
    .warnings;
    assert!(
        matches!(&warnings[..], [only] if only.contains("not checked against https://schemas.invalid/other.json"))
    );
    let replaced = replace(&message(&decoder, &prefixed(b"{\"cut")), r#"{"id":"a"}"#);
    assert_eq!(failed(replaced).1, Cause::BreaksSchema("required".into()));
}

#[test]
fn unusable_json_schema_is_named() {
    let bytes = prefixed(br#"{"a":1}"#);
    let outcome = |schema| apply(&registry(SchemaKind::Json, schema), ".a = 2", &bytes);
    assert_eq!(failed(outcome(r#"{"type":7}"#)).1, Cause::InvalidSchema);
    changed(outcome(r##"{"$ref":"#"}"##));
}

#[test]
fn encrypted_fields_cannot_be_edited() {
    let avro = r#"{"type":"record","name":"A","fields":[
        {"name":"ssn","type":"string","confluent:tags":["PII"]},{"name":"card","type":"string"},{"name":"n","type":"int"}]}"#;
    let proto = r#"syntax = "proto3"; message A { string ssn = 1; string card = 2; int32 n = 3; }"#;
    let tagged_proto = r#"string ssn = 1 [(confluent.field_meta) = { tags: ["PII"] }];"#;
    let encryption = Encryption {
        rules: vec![vec!["PII".into()]],
        tags: [("**.card".into(), vec!["PII".into()])].into(),
    };
    for (kind, schema, tags, body) in [
        (SchemaKind::Avro, avro, avro, &b"\x02x\x02y\x02"[..]),
        (SchemaKind::Protobuf, proto, tagged_proto, b"\0\x0a\x01x"),
    ] {
        let schema = compile(kind, schema).with_encryption(&encryption, [tags].into_iter());
        let (decoder, bytes) = (with_registry(IdType::Confluent, ID, schema), prefixed(body));
        assert_eq!(
            failed(apply(&decoder, r#".ssn = "1""#, &bytes)),
            (".ssn".into(), Cause::Encrypted)
        );
        assert_eq!(
            failed(apply(&decoder, r#".card = "1""#, &bytes)).1,
            Cause::Encrypted
        );
        changed(apply(&decoder, ".n = 2", &bytes));
    }
}

#[test]
fn tag_covers_the_property_whose_schema_leads_to_it() {
    let tagged = r#"{"type":"string","confluent:tags":["PII"]}"#;
    let encryption = Encryption {
        rules: vec![vec!["PII".into()]],
        ..Encryption::default()
    };
    for property in [
        r#"{"oneOf":[{"type":"null"},TAGGED]}"#,
        r#"{"anyOf":[{"allOf":[TAGGED]}]}"#,
        r#"{"items":TAGGED}"#,
        r#"{"additionalProperties":TAGGED}"#,
        r##"{"$ref":"#/definitions/optional"}"##,
    ] {
        let text = r##"{"properties":{"card":TAGGED,"ssn":PROPERTY},"definitions":{
            "optional":{"oneOf":[{"type":"null"},{"$ref":"#/definitions/secret"}]},"secret":TAGGED}}"##;
        let text = text.replace("PROPERTY", property).replace("TAGGED", tagged);
        let schema = compile(SchemaKind::Json, &text)
            .with_encryption(&encryption, [text.as_str()].into_iter());
        let (decoder, bytes) = (
            with_registry(IdType::Confluent, ID, schema),
            prefixed(b"{}"),
        );
        assert_eq!(
            failed(apply(&decoder, r#".ssn = "1""#, &bytes)).1,
            Cause::Encrypted,
            "{property}"
        );
        changed(apply(&decoder, ".n = 2", &bytes));
    }
}

#[test]
fn union_of_records_shows_and_keeps_its_type() {
    let record = |name| {
        format!(
            r#"{{"type":"record","name":"shop.{name}","fields":[{{"name":"id","type":"int"}}]}}"#
        )
    };
    let schema = format!(
        r#"{{"type":"array","items":[{},{}]}}"#,
        record("Created"),
        record("Cancelled")
    );
    let (decoder, bytes) = (
        registry(SchemaKind::Avro, &schema),
        prefixed(b"\x04\0\x02\x02\x04\0"),
    );
    assert!(
        Filter::parse(r#".[1]["@type"] == "shop.Cancelled""#)
            .unwrap()
            .matches(&message(&decoder, &bytes))
    );
    assert_eq!(
        changed(apply(&decoder, ".[0] = .[1]", &bytes)).bytes,
        prefixed(b"\x04\x02\x04\x02\x04\0")
    );
    assert_eq!(
        changed(apply(&decoder, ".[2] = .[1]", &bytes)).bytes,
        prefixed(b"\x06\0\x02\x02\x04\x02\x04\0")
    );
    assert_eq!(
        failed(apply(&decoder, r#".[0]["@type"] = "Created""#, &bytes)).1,
        Cause::UnknownBranch
    );
}

#[test]
fn changed_paths_are_listed() {
    let bytes = br#"{"a":1,"same":1,"items":[{"q":0},{"q":0}],"old":1}"#;
    let edited = changed(apply(
        &Decoder::default(),
        ".a = 2 | .same = 1 | .items[].q = 1 | del(.old) | .x.y = 1",
        bytes,
    ));
    assert_eq!(
        Vec::from_iter(edited.paths.iter().map(Path::to_string)),
        [".a", ".items[].q", ".x", ".old"]
    );
}
