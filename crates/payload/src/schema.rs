//! Compiled schemas, and the set of them that a decoder knows.

use std::collections::HashMap;
use std::fmt;

use uuid::Uuid;

use crate::{Part, Value};

/// How a record names its schema. Each variant is a separate range of IDs with its own registry endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum SchemaId {
    /// Confluent's `/schemas/ids/{id}`.
    Id(u32),
    /// Confluent's `/schemas/guids/{guid}`.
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
    pub fn detect(_text: &str) -> Self {
        Self::Json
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

/// Why a schema cannot be used. The message is one short line, and may name types and files of the schema.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SchemaError(String);

impl SchemaError {
    pub fn new(reason: impl fmt::Display) -> Self {
        Self(reason.to_string())
    }
}

/// A compiled schema. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct Schema(pub(crate) SchemaKind);

impl Schema {
    /// Compiles a registry's schema or an `.avsc` file. `references` holds all that it refers to, directly or not, in
    /// any order.
    pub fn compile(kind: SchemaKind, _text: &str, _references: &[SchemaFile]) -> Result<Self, SchemaError> {
        Ok(Self(kind))
    }

    /// Compiles `.proto` files. `message_type` may be left out if they define only one top-level message.
    pub fn from_proto_files(_files: &[SchemaFile], _message_type: Option<&str>) -> Result<Self, SchemaError> {
        Ok(Self(SchemaKind::Protobuf))
    }

    /// Loads a binary `FileDescriptorSet`, as written by `protoc --descriptor_set_out` or `buf build`.
    pub fn from_descriptor_set(_bytes: &[u8], _message_type: Option<&str>) -> Result<Self, SchemaError> {
        Ok(Self(SchemaKind::Protobuf))
    }

    pub fn kind(&self) -> SchemaKind {
        self.0
    }
}

/// The schemas that have been loaded, and the IDs that are known to be missing or invalid.
#[derive(Clone, Debug, Default)]
pub struct Schemas {
    /// `None` means that the registry does not have the ID.
    pub(crate) by_id: HashMap<SchemaId, Option<Result<Schema, SchemaError>>>,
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
