//! Finds out whether a schema declares a path. A record can lack a declared one: an optional field
//! of Protobuf or JSON, or any field of a nested record that is null.
//!
//! The keys of a map are data, so a schema declares none of them.

use super::avro::{AvroSchema, Type};
use super::json::JsonSchema;
use super::protobuf::{FieldType, MessageId, ProtobufSchema};
use super::{Compiled, Schema};
use crate::filter::Step;
use serde_json::Value as Json;
use std::collections::VecDeque;

/// Ends the search in a schema whose references form a cycle.
const MAX_VISITS: usize = 1000;

impl Schema {
    /// `message` is the Protobuf message that the record was read as.
    pub(crate) fn declares(&self, steps: &[Step], message: Option<MessageId>) -> bool {
        match &self.0 {
            Compiled::Avro(schema) => avro_declares(schema, steps),
            Compiled::Protobuf(schema) => {
                message.is_some_and(|message| protobuf_declares(schema, message, steps))
            }
            Compiled::Json(schema) => json_declares(schema, steps),
        }
    }
}

/// Follows the steps from the `root` type. `alternatives` returns the types that one stands for,
/// such as the branches of a union, and `children` those that a step leads to.
fn can_follow<T: Copy>(
    root: T,
    steps: &[Step],
    alternatives: impl Fn(T) -> Vec<T>,
    children: impl Fn(T, &Step) -> Option<T>,
) -> bool {
    let mut unvisited = VecDeque::from([(root, steps)]);
    for _ in 0..MAX_VISITS {
        let Some((node, steps)) = unvisited.pop_front() else {
            break;
        };
        let Some((step, rest)) = steps.split_first() else {
            return true;
        };
        unvisited.extend(children(node, step).map(|child| (child, rest)));
        unvisited.extend(alternatives(node).into_iter().map(|other| (other, steps)));
    }
    false
}

fn avro_declares(schema: &AvroSchema, steps: &[Step]) -> bool {
    let alternatives = |id: usize| match &schema.types[id] {
        Type::Reference(target) => vec![*target],
        Type::Union(branches) => branches.clone(),
        _ => Vec::new(),
    };
    let children = |id: usize, step: &Step| match (&schema.types[id], step) {
        (Type::Record(fields), Step::Field(name)) => {
            let field = fields.iter().find(|(field, _)| field.as_str() == name);
            field.map(|(_, id)| *id)
        }
        (Type::Array(item), Step::Index(_) | Step::Each) | (Type::Map(item), Step::Each) => {
            Some(*item)
        }
        _ => None,
    };
    can_follow(schema.root, steps, alternatives, children)
}

fn protobuf_declares(schema: &ProtobufSchema, root: MessageId, steps: &[Step]) -> bool {
    const MAP_VALUE: u32 = 2;
    let children = |(field_type, is_repeated): (FieldType, bool), step: &Step| {
        let message = match field_type {
            FieldType::Message(id) | FieldType::Group(id) => Some(&schema.messages[id]),
            _ => None,
        };
        let field = match (message, step) {
            (Some(entry), Step::Each) if entry.is_map_entry => entry.field(MAP_VALUE)?,
            (_, Step::Index(_) | Step::Each) if is_repeated => return Some((field_type, false)),
            (Some(message), Step::Field(name)) if !is_repeated && message.well_known.is_none() => {
                let mut fields = message.fields.iter();
                fields.find(|field| field.name.as_str() == name)?
            }
            _ => return None,
        };
        Some((field.field_type, field.is_repeated))
    };
    let root = (FieldType::Message(root), false);
    can_follow(root, steps, |_| Vec::new(), children)
}

/// A subschema, and the file in which its references are resolved.
#[derive(Clone, Copy)]
struct Subschema<'a> {
    file: &'a Json,
    node: &'a Json,
}

fn json_declares<'a>(schema: &'a JsonSchema, steps: &[Step]) -> bool {
    let alternatives = |Subschema { file, node }: Subschema<'a>| {
        let lists = ["allOf", "anyOf", "oneOf"].map(|keyword| node[keyword].as_array());
        let branches = lists.into_iter().flatten().flatten();
        let referenced = node["$ref"].as_str().and_then(|reference| {
            let (name, pointer) = reference.split_once('#').unwrap_or((reference, ""));
            let file = if name.is_empty() {
                file
            } else {
                schema.file(name)?
            };
            let node = file.pointer(pointer)?;
            Some(Subschema { file, node })
        });
        Vec::from_iter(
            branches
                .map(|node| Subschema { file, node })
                .chain(referenced),
        )
    };
    let children = |Subschema { file, node }: Subschema<'a>, step: &Step| {
        let node = match step {
            Step::Field(name) => node["properties"].get(name),
            Step::Index(_) => node.get("items"),
            Step::Each => node.get("items").or(node.get("additionalProperties")),
        };
        node.map(|node| Subschema { file, node })
    };
    schema.file("").is_some_and(|file| {
        can_follow(
            Subschema { file, node: file },
            steps,
            alternatives,
            children,
        )
    })
}

#[cfg(test)]
mod tests {
    use crate::decode::tests::{ID, TOPIC, compile, prefixed, with_registry};
    use crate::filter::Coverage;
    use crate::{Filter, IdType, SchemaKind};

    #[test]
    fn declared_path_is_known_although_no_record_has_it() {
        let avro = r#"{"type": "record", "name": "Order", "fields": [{"name": "payments", "type": [
            "null",
            {"type": "array", "items": {"type": "record", "name": "Payment", "fields": [
                {"name": "iban", "type": "string"}]}}]}]}"#;
        let protobuf = r#"syntax = "proto3";
            message Order { repeated Payment payments = 1; }
            message Payment { optional string iban = 1; }"#;
        let json = r##"{"anyOf": [{"$ref": "#"}, {"properties": {
            "payments": {"items": {"$ref": "#/definitions/payment"}}}}],
            "definitions": {"payment": {"properties": {"iban": {}}}}}"##;
        let rows: [(_, _, &[u8]); 3] = [
            (SchemaKind::Avro, avro, &[0]),
            (SchemaKind::Protobuf, protobuf, &[0]),
            (SchemaKind::Json, json, b"{}"),
        ];
        for (kind, text, body) in rows {
            let decoder = with_registry(IdType::Confluent, ID, compile(kind, text));
            let value = prefixed(body);
            let message = decoder.message(TOPIC, None, Some(&value), []);
            let paths = [".payments[].iban", ".payments[].ibna", ".iban"];
            let mut coverage = Coverage::new(&paths.map(|path| Filter::parse(path).unwrap()));
            coverage.observe(&message);
            assert_eq!(coverage.missing().len(), 3, "{kind:?}");

            coverage.observe_schema(&message);
            let missing = coverage.missing().iter().map(|it| it.path.to_string());
            assert_eq!(Vec::from_iter(missing), paths[1..], "{kind:?}");
        }
    }
}
