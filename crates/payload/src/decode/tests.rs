pub(crate) mod avro;
mod framing;
mod json;
pub(crate) mod protobuf;
mod text;

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;

use super::*;
use crate::{SchemaFile, SchemaKind, Value};

pub(crate) const TOPIC: &str = "orders";
pub(crate) const ID: SchemaId = SchemaId::Id(7);

pub(crate) fn seeded(cases: u32) -> ProptestConfig {
    ProptestConfig {
        cases,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    }
}

pub(crate) fn file(name: &str, text: &str) -> SchemaFile {
    SchemaFile {
        name: name.into(),
        text: text.into(),
    }
}

pub(crate) fn compile(kind: SchemaKind, text: &str) -> Schema {
    Schema::compile(kind, text, &[]).unwrap()
}

pub(crate) fn with_registry(id_type: IdType, id: SchemaId, schema: Schema) -> Decoder {
    let mut schemas = Schemas::default();
    schemas.insert(id, Ok(schema));
    Decoder::new(
        Settings {
            registry: Some(id_type),
        },
        schemas,
    )
}

pub(crate) fn with_local(schema: Schema) -> Decoder {
    let mut schemas = Schemas::default();
    schemas.insert_local(TOPIC, Part::Value, schema);
    Decoder::new(Settings::default(), schemas)
}

/// Puts Confluent's prefix for [`ID`] in front of the body.
pub(crate) fn prefixed(body: &[u8]) -> Vec<u8> {
    [&[0, 0, 0, 0, 7], body].concat()
}

fn decode_prefixed(schema: Schema, body: &[u8]) -> Decoded {
    decode_value(
        &with_registry(IdType::Confluent, ID, schema),
        &prefixed(body),
    )
}

fn decode_value(decoder: &Decoder, bytes: &[u8]) -> Decoded {
    decoder.decode(TOPIC, Part::Value, bytes, &[])
}

#[track_caller]
fn to_json(decoded: &Decoded) -> String {
    decoded.value.as_ref().unwrap().to_json()
}

fn malformed(format: Format, defect: Defect, position: usize) -> Result<Value, DecodeError> {
    Err(DecodeError::Malformed {
        format,
        defect,
        position,
    })
}

#[derive(Debug)]
pub(crate) struct ByteMutation {
    kind: u8,
    index: Index,
    byte: u8,
}

pub(crate) type Mutations = Vec<ByteMutation>;

/// Favors the bytes that mean something in one of the formats.
pub(crate) fn any_mutations() -> impl Strategy<Value = Mutations> {
    let meaningful =
        prop::sample::select(&b"\0\x01\x02\x0a\x0b\x0c\x7f\x80\xff\"\\{}[],:;.-e0u "[..]);
    let byte = prop_oneof![any::<u8>(), meaningful];
    let mutation = (0..6_u8, any::<Index>(), byte).prop_map(|(kind, index, byte)| ByteMutation {
        kind,
        index,
        byte,
    });
    prop::collection::vec(mutation, 1..4)
}

pub(crate) fn mutate(bytes: &[u8], mutations: &Mutations) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for ByteMutation { kind, index, byte } in mutations {
        let position = index.index(bytes.len() + 1);
        match kind {
            _ if position == bytes.len() => bytes.push(*byte),
            0 => bytes[position] = *byte,
            1 => bytes[position] ^= 1 << (byte % 8),
            2 => bytes.insert(position, *byte),
            3 => drop(bytes.remove(position)),
            4 => bytes.truncate(position),
            _ => bytes.extend_from_within(position..),
        }
    }
    bytes
}

/// Whatever the input, a value renders as valid JSON and an error points into the payload.
#[track_caller]
fn assert_sound(decoded: &Decoded, bytes: &[u8]) {
    match &decoded.value {
        Ok(value) => assert_eq!(
            Value::parse_json(&value.to_pretty_json()).as_ref(),
            Ok(value)
        ),
        Err(DecodeError::Malformed { position, .. }) => assert!(*position <= bytes.len()),
        Err(_) => {}
    }
}
