//! Compares the reader with prost-reflect on generated and mutated messages.

use std::sync::LazyLock;

use prost_reflect::{
    DynamicMessage, Kind, MapKey, MessageDescriptor, ReflectMessage, Value as Proto,
};

use super::*;

const ALL_TYPES: &str = r#"syntax = "proto3";
    message A {
      double a = 1; float b = 2; int32 c = 3; int64 d = 4; uint32 e = 5; uint64 f = 6; sint32 g = 7; sint64 h = 8;
      fixed32 i = 9; fixed64 j = 10; sfixed32 k = 11; sfixed64 l = 12; bool m = 13; string n = 14; bytes o = 15;
      E kind = 16; optional int32 maybe = 17; A next = 18;
      repeated sint64 packed = 19; repeated fixed32 unpacked = 20 [packed = false]; repeated A children = 21;
      map<int32, string> names = 22;
      oneof choice { string left = 23; A right = 1000; }
    }
    enum E { ZERO = 0; ONE = 1; }"#;

pub(crate) static DESCRIPTOR: LazyLock<MessageDescriptor> =
    LazyLock::new(|| reference_pool(ALL_TYPES).get_message_by_name("A").unwrap());
pub(crate) static DECODER: LazyLock<Decoder> = LazyLock::new(|| {
    with_local(Schema::from_proto_files(&[file("a.proto", ALL_TYPES)], None).unwrap())
});

/// Sets about half of the fields, taking each decision and value from `random`.
fn generate(random: &mut impl Iterator<Item = u64>, depth: usize) -> DynamicMessage {
    let mut message = DynamicMessage::new(DESCRIPTOR.clone());
    for field in DESCRIPTOR.fields() {
        let Some(bits) = random.next().filter(|bits| bits.is_multiple_of(2)) else {
            continue;
        };
        // The signed shift yields positive and negative numbers of every length.
        let bits = (bits as i64 >> (bits % 61)) as u64;
        let value = match field.kind() {
            _ if field.is_map() => {
                Proto::Map([(MapKey::I32(bits as i32), Proto::String("v".into()))].into())
            }
            Kind::Message(_) if depth == 0 => continue,
            Kind::Message(_) => Proto::Message(generate(random, depth - 1)),
            Kind::Double => Proto::F64(f64::from_bits(bits)),
            Kind::Float => Proto::F32(f32::from_bits(bits as u32)),
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Proto::I32(bits as i32),
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Proto::I64(bits as i64),
            Kind::Uint32 | Kind::Fixed32 => Proto::U32(bits as u32),
            Kind::Uint64 | Kind::Fixed64 => Proto::U64(bits),
            Kind::Bool => Proto::Bool(bits.is_multiple_of(2)),
            Kind::String => Proto::String(format!("ü{bits}")),
            Kind::Bytes => Proto::Bytes(bits.to_le_bytes().to_vec().into()),
            Kind::Enum(_) => Proto::EnumNumber(bits as i32 % 3),
        };
        message.set_field(
            &field,
            if field.is_list() {
                Proto::List(vec![value; 2])
            } else {
                value
            },
        );
    }
    message
}

pub(crate) fn to_tree(value: &Proto) -> Value {
    match value {
        Proto::Bool(value) => (*value).into(),
        Proto::I32(value) => (*value).into(),
        Proto::I64(value) => (*value).into(),
        Proto::U32(value) => (*value).into(),
        Proto::U64(value) => (*value).into(),
        Proto::F32(value) => logical::float(*value),
        Proto::F64(value) => logical::double(*value),
        Proto::String(text) => text.as_str().into(),
        Proto::Bytes(bytes) => logical::base64(bytes),
        Proto::EnumNumber(0) => "ZERO".into(),
        Proto::EnumNumber(1) => "ONE".into(),
        Proto::EnumNumber(number) => (*number).into(),
        Proto::List(items) => Value::Array(items.iter().map(to_tree).collect()),
        Proto::Map(map) => Value::Object(
            map.iter()
                .map(|(key, value)| (key.as_i32().unwrap().to_string(), to_tree(value)))
                .collect(),
        ),
        Proto::Message(message) => {
            let descriptor = message.descriptor();
            let shown = descriptor
                .fields()
                .filter(|field| !field.supports_presence() || message.has_field(field));
            Value::Object(
                shown
                    .map(|field| (field.name().to_owned(), to_tree(&message.get_field(&field))))
                    .collect(),
            )
        }
    }
}

/// Sorts fields and drops the unknown ones, because prost-reflect shuffles maps and keeps unknown
/// fields apart.
pub(crate) fn normalize(value: &Value) -> Value {
    match value {
        Value::Array(items) => Value::Array(items.iter().map(normalize).collect()),
        Value::Object(object) => {
            let mut fields = object.distinct();
            fields.retain(|(name, _)| !name.starts_with('#'));
            fields.sort_by_key(|(name, _)| *name);
            Value::Object(
                fields
                    .into_iter()
                    .map(|(name, value)| (name, normalize(value)))
                    .collect(),
            )
        }
        scalar => scalar.clone(),
    }
}

pub(crate) fn any_message() -> impl Strategy<Value = DynamicMessage> {
    prop::collection::vec(any::<u64>(), 0..100)
        .prop_map(|random| generate(&mut random.into_iter(), 2))
}

proptest! {
    #![proptest_config(seeded(200))]

    #[test]
    fn reads_what_prost_writes(message in any_message()) {
        let decoded = decode_value(&DECODER, &message.encode_to_vec());
        prop_assert_eq!(decoded.value, Ok(to_tree(&Proto::Message(message))));
        prop_assert_eq!(decoded.notes, []);
    }

    #[test]
    fn concatenated_messages_merge(first in any_message(), second in any_message()) {
        let bytes = [first.encode_to_vec(), second.encode_to_vec()].concat();
        let expected = DynamicMessage::decode(DESCRIPTOR.clone(), &bytes[..]).unwrap();
        let actual = decode_value(&DECODER, &bytes).value.unwrap();
        prop_assert_eq!(normalize(&actual), normalize(&to_tree(&Proto::Message(expected))));
    }

    #[test]
    fn fuzz_agrees_with_prost(message in any_message(), runs in prop::collection::vec(any_mutations(), 15)) {
        for mutations in runs {
            let bytes = mutate(&message.encode_to_vec(), &mutations);
            let decoded = decode_value(&DECODER, &bytes);
            assert_sound(&decoded, &bytes);
            // Only one direction holds, because prost rejects a wrong wire type where other parsers
            // skip the field.
            if let Ok(expected) = DynamicMessage::decode(DESCRIPTOR.clone(), &bytes[..]) {
                prop_assert_eq!(normalize(&decoded.value.unwrap()), normalize(&to_tree(&Proto::Message(expected))));
            }
        }
    }

    #[test]
    fn fuzz_schemas(message in any_message(), runs in prop::collection::vec(any_mutations(), 3)) {
        static ENCODED: LazyLock<Vec<u8>> = LazyLock::new(|| descriptor(ALL_TYPES));
        let body = [&[0], &message.encode_to_vec()[..]].concat();
        for mutations in runs {
            let text = String::from_utf8_lossy(&mutate(ALL_TYPES.as_bytes(), &mutations)).into_owned();
            for text in [text, BASE64_STANDARD.encode(mutate(&ENCODED, &mutations))] {
                if let Ok(schema) = Schema::compile(SchemaKind::Protobuf, &text, &[]) {
                    let body = mutate(&body, &mutations);
                    assert_sound(&decode_prefixed(schema, &body), &prefixed(&body));
                }
            }
        }
    }
}
