//! Compiled schemas, and the set of them that a decoder knows.

pub(crate) mod avro;
mod encryption;
mod json;
mod paths;
pub(crate) mod protobuf;
mod tags;

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use uuid::Uuid;

use crate::{Part, Value};
use avro::AvroSchema;
use encryption::EncryptedFields;
pub use encryption::Encryption;
use json::JsonSchema;
use protobuf::ProtobufSchema;

/// The most that a schema and everything it refers to may have.
const MAX_SCHEMA_BYTES: usize = 4 << 20;
const MAX_SCHEMA_FILES: usize = 500;
const MAX_ERROR_CHARS: usize = 300;

/// How a record names its schema. Each variant is a separate range of IDs with its own registry
/// endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum SchemaId {
    /// Confluent's `/schemas/ids/{id}`.
    Id(u32),
    /// Confluent's `/schemas/guids/{guid}`, or a version in AWS Glue.
    Guid(Uuid),
    /// Apicurio's `/ids/globalIds/{id}`.
    GlobalId(u64),
    /// Apicurio's `/ids/contentIds/{id}`.
    ContentId(u64),
}

impl SchemaId {
    /// The ID as filters see it: a number, or a string for a GUID.
    pub fn to_value(self) -> Value {
        match self {
            Self::Id(id) => id.into(),
            Self::Guid(guid) => guid.to_string().into(),
            Self::GlobalId(id) | Self::ContentId(id) => id.into(),
        }
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Guid(guid) => guid.fmt(f),
            Self::GlobalId(id) | Self::ContentId(id) => id.fmt(f),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaKind {
    Avro,
    Protobuf,
    Json,
}

impl SchemaKind {
    /// Infers the kind from a schema's text, for Apicurio's API, which returns only the text.
    pub fn detect(text: &str) -> Self {
        let Ok(json) = avro::parse_json(text) else {
            let is_broken_json = text.trim_start().starts_with(['{', '[', '"']);
            return if is_broken_json {
                Self::Avro
            } else {
                Self::Protobuf
            };
        };
        let has = |keyword| json.get(keyword).is_some();
        let is_avro = match (&json, json.get("type").and_then(Value::as_str)) {
            (Value::String(_) | Value::Array(_), _) => true,
            _ if has("$schema") || has("$id") => false,
            (_, None | Some("object" | "integer" | "number")) => false,
            // Both languages have arrays, but only Avro names the item type with a string.
            (_, Some("array")) => {
                json.get("items").and_then(Value::as_str).is_some()
                    || AvroSchema::compile(text, &[]).is_ok()
            }
            _ => true,
        };
        if is_avro { Self::Avro } else { Self::Json }
    }
}

/// A schema that another one refers to, or a `.proto` file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaFile {
    /// The name of the reference. For Protobuf, this is the path in `import` statements.
    pub name: String,
    /// For Protobuf, either `.proto` text or a `FileDescriptorProto` in base64.
    pub text: String,
}

/// Why a schema cannot be used. The message is one short line, and may name types and files of the
/// schema.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SchemaError(String);

impl SchemaError {
    pub fn new(reason: impl fmt::Display) -> Self {
        let reason = reason.to_string();
        Self(
            reason
                .chars()
                .map(|c| if c.is_control() { ' ' } else { c })
                .take(MAX_ERROR_CHARS)
                .collect(),
        )
    }
}

/// A compiled schema. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct Schema(pub(crate) Compiled, pub(crate) ContractRules);

/// What the registry's rules for a schema mean for an edit.
#[derive(Clone, Debug, Default)]
pub(crate) struct ContractRules {
    pub encrypted: EncryptedFields,
    /// The descriptions of the rules that Redrive cannot run.
    pub unchecked: Arc<[String]>,
}

#[derive(Clone, Debug)]
pub(crate) enum Compiled {
    Avro(Arc<AvroSchema>),
    Protobuf(Arc<ProtobufSchema>),
    /// JSON can be read without its schema, so only an edit uses it.
    Json(Arc<JsonSchema>),
}

impl Schema {
    /// Compiles a registry's schema or an `.avsc` file. `references` holds all that it refers to,
    /// directly or not, in any order.
    pub fn compile(
        kind: SchemaKind,
        text: &str,
        references: &[SchemaFile],
    ) -> Result<Self, SchemaError> {
        check_size(text.len(), references)?;
        match kind {
            SchemaKind::Avro => AvroSchema::compile(text, references).map(Self::avro),
            SchemaKind::Protobuf => ProtobufSchema::compile(text, references).map(Self::protobuf),
            SchemaKind::Json => Ok(Self(
                Compiled::Json(JsonSchema::new(text, references).into()),
                ContractRules::default(),
            )),
        }
    }

    /// Compiles `.proto` files. `message_type` may be left out if they define only one top-level
    /// message.
    pub fn from_proto_files(
        files: &[SchemaFile],
        message_type: Option<&str>,
    ) -> Result<Self, SchemaError> {
        check_size(0, files)?;
        ProtobufSchema::from_files(files, message_type).map(Self::protobuf)
    }

    /// Loads a binary `FileDescriptorSet`, as written by `protoc --descriptor_set_out` or
    /// `buf build`.
    pub fn from_descriptor_set(
        bytes: &[u8],
        message_type: Option<&str>,
    ) -> Result<Self, SchemaError> {
        check_size(bytes.len(), &[])?;
        ProtobufSchema::from_descriptor_set(bytes, message_type).map(Self::protobuf)
    }

    /// Keeps edits away from the fields that the registry's rules encrypt. `texts` holds the schema
    /// and its references.
    pub fn with_encryption<'a>(
        self,
        encryption: &Encryption,
        texts: impl Iterator<Item = &'a str>,
    ) -> Self {
        Self(
            self.0,
            ContractRules {
                encrypted: encryption.fields(texts),
                ..self.1
            },
        )
    }

    /// Makes each edit warn that it was not checked against these rules of the registry.
    pub fn with_unchecked_rules(self, descriptions: &[String]) -> Self {
        Self(
            self.0,
            ContractRules {
                unchecked: descriptions.into(),
                ..self.1
            },
        )
    }

    pub fn kind(&self) -> SchemaKind {
        match self.0 {
            Compiled::Avro(_) => SchemaKind::Avro,
            Compiled::Protobuf(_) => SchemaKind::Protobuf,
            Compiled::Json(_) => SchemaKind::Json,
        }
    }

    fn avro(schema: AvroSchema) -> Self {
        Self(Compiled::Avro(schema.into()), ContractRules::default())
    }

    fn protobuf(schema: ProtobufSchema) -> Self {
        Self(Compiled::Protobuf(schema.into()), ContractRules::default())
    }
}

fn check_size(bytes: usize, files: &[SchemaFile]) -> Result<(), SchemaError> {
    if bytes + files.iter().map(|file| file.text.len()).sum::<usize>() > MAX_SCHEMA_BYTES {
        return Err(SchemaError::new(format!(
            "the schema is larger than {} MiB",
            MAX_SCHEMA_BYTES >> 20
        )));
    }
    check_file_count(files.len())
}

fn check_file_count(count: usize) -> Result<(), SchemaError> {
    if count > MAX_SCHEMA_FILES {
        return Err(SchemaError::new(format!(
            "the schema has more than {MAX_SCHEMA_FILES} files"
        )));
    }
    Ok(())
}

/// The schemas that have been loaded, and the IDs that are known to be missing or invalid.
#[derive(Clone, Debug, Default)]
pub struct Schemas {
    /// `None` means that the registry does not have the ID.
    by_id: HashMap<SchemaId, Option<Result<Schema, SchemaError>>>,
    /// Schemas for a single topic, which take precedence over `by_id`. In a Confluent registry, one
    /// ID can mean another schema for each topic.
    by_topic: HashMap<String, Schemas>,
    local: HashMap<String, [Option<Schema>; 2]>,
}

impl Schemas {
    /// Records the result of compiling a registry's schema.
    pub fn insert(&mut self, id: SchemaId, schema: Result<Schema, SchemaError>) {
        self.by_id.insert(id, Some(schema));
    }

    /// Records that the registry does not have this ID.
    pub fn insert_missing(&mut self, id: SchemaId) {
        self.by_id.insert(id, None);
    }

    /// Returns the registry schemas that apply only to this topic.
    pub fn of_topic(&mut self, topic: &str) -> &mut Self {
        self.by_topic.entry(topic.into()).or_default()
    }

    pub(crate) fn registered(
        &self,
        topic: &str,
        id: SchemaId,
    ) -> Option<&Option<Result<Schema, SchemaError>>> {
        self.by_topic
            .get(topic)
            .and_then(|own| own.by_id.get(&id))
            .or_else(|| self.by_id.get(&id))
    }

    /// Sets the schema for a topic's keys or values that don't name one.
    pub fn insert_local(&mut self, topic: &str, part: Part, schema: Schema) {
        self.local.entry(topic.into()).or_default()[part as usize] = Some(schema);
    }

    /// Whether the ID has been looked up, whatever the result.
    pub fn contains(&self, id: SchemaId) -> bool {
        self.by_id.contains_key(&id)
    }

    pub(crate) fn local(&self, topic: &str, part: Part) -> Option<&Schema> {
        self.local.get(topic)?[part as usize].as_ref()
    }
}
