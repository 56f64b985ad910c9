//! Compiles an Avro schema into a table of types.
//!
//! Only what affects the binary encoding is checked. Registries hold schemas with invalid defaults
//! and names, and records written with them must still be readable.

use std::collections::HashMap;

use jiff::SignedDuration;

use super::{SchemaError, SchemaFile};
use crate::{DecodeError, Text, Value};

/// Bounds the memory of full names, each of which repeats its namespace.
const MAX_NAME_BYTES: usize = 1000;

/// The field that names the type of a record in a union of several.
pub const TYPE_FIELD: &str = "@type";

/// An index into [`AvroSchema::types`].
pub type TypeId = usize;

#[derive(Debug)]
pub struct AvroSchema {
    pub types: Vec<Type>,
    pub root: TypeId,
    /// The full name of each record type.
    names: HashMap<TypeId, Text>,
}

#[derive(Debug)]
pub enum Type {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    String,
    /// A string that should hold a UUID, which only an edit checks.
    UuidString,
    /// `bytes`, or `fixed` if it has a size.
    Bytes {
        size: Option<u64>,
        meaning: BytesMeaning,
    },
    Enum(Vec<Text>),
    Array(TypeId),
    Map(TypeId),
    Union(Vec<TypeId>),
    Record(Vec<(Text, TypeId)>),
    /// A use of a record, enum or fixed type by its name.
    Reference(TypeId),
    Date,
    TimeOfDay(TimeUnit),
    Timestamp {
        unit: TimeUnit,
        is_utc: bool,
    },
}

#[derive(Clone, Copy, Debug)]
pub enum BytesMeaning {
    Raw,
    Decimal {
        scale: i64,
        precision: Option<i64>,
    },
    /// A decimal that carries its own scale.
    BigDecimal,
    Uuid,
    Duration,
}

#[derive(Clone, Copy, Debug)]
pub enum TimeUnit {
    Millis,
    Micros,
    Nanos,
}

impl TimeUnit {
    pub fn times(self, count: i64) -> SignedDuration {
        match self {
            Self::Millis => SignedDuration::from_millis(count),
            Self::Micros => SignedDuration::from_micros(count),
            Self::Nanos => SignedDuration::from_nanos(count),
        }
    }
}

impl AvroSchema {
    pub fn compile(text: &str, references: &[SchemaFile]) -> Result<Self, SchemaError> {
        let mut compiler = Compiler::default();
        let root = compiler.add_text(text)?;
        for reference in references {
            compiler
                .add_text(&reference.text)
                .map_err(|error| SchemaError::new(format!("{}: {error}", reference.name)))?;
        }
        compiler.finish(root)
    }

    pub fn record_name(&self, id: TypeId) -> Option<&Text> {
        self.names
            .get(if let Type::Reference(target) = &self.types[id] {
                target
            } else {
                &id
            })
    }

    /// Returns the name of a union's branch if it is one of several records, whose fields may not
    /// tell them apart.
    pub fn branch_name(&self, branches: &[TypeId], branch: TypeId) -> Option<&Text> {
        let name = self.record_name(branch)?;
        branches
            .iter()
            .any(|other| *other != branch && self.record_name(*other).is_some())
            .then_some(name)
    }

    /// Whether the whole schema is `bytes`. Registry serializers write such a payload as it is,
    /// without a length.
    pub fn is_raw_bytes(&self) -> bool {
        matches!(
            self.types[self.root],
            Type::Bytes {
                size: None,
                meaning: BytesMeaning::Raw
            }
        )
    }
}

/// Parses a schema's JSON. Like Avro's Java library, it allows comments.
pub fn parse_json(text: &str) -> Result<Value, DecodeError> {
    let text = text.trim_start_matches('\u{feff}');
    Value::parse_json(text).or_else(|_| Value::parse_json(&blank_comments(text)))
}

fn syntax_error(text: &str, error: DecodeError) -> SchemaError {
    let DecodeError::Malformed {
        defect, position, ..
    } = error
    else {
        return SchemaError::new(error);
    };
    let (line, column) =
        crate::decode::line_and_column(text.trim_start_matches('\u{feff}'), position);
    SchemaError::new(format!("JSON {defect}, at line {line}, column {column}"))
}

/// Replaces comments with spaces, so that positions in errors stay the same.
fn blank_comments(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    let mut is_in_string = false;
    let mut is_escaped = false;
    while let Some(c) = rest.chars().next() {
        let comment_length = match rest.as_bytes() {
            [b'/', b'/', ..] if !is_in_string => Some(rest.find('\n').unwrap_or(rest.len())),
            [b'/', b'*', ..] if !is_in_string => {
                Some(rest[2..].find("*/").map_or(rest.len(), |end| end + 4))
            }
            _ => None,
        };
        if let Some(length) = comment_length {
            out.extend(std::iter::repeat_n(' ', length));
            rest = &rest[length..];
            continue;
        }
        is_in_string ^= c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        out.push(c);
        rest = &rest[c.len_utf8()..];
    }
    out
}

#[derive(Default)]
struct Compiler {
    types: Vec<Type>,
    names: HashMap<String, TypeId>,
    record_names: HashMap<TypeId, Text>,
    /// References are resolved last, so that files can come in any order.
    unresolved: Vec<Unresolved>,
}

struct Unresolved {
    id: TypeId,
    name: Text,
    namespace: Text,
}

impl Compiler {
    fn add_text(&mut self, text: &str) -> Result<TypeId, SchemaError> {
        self.add(
            &parse_json(text).map_err(|error| syntax_error(text, error))?,
            &Text::default(),
        )
    }

    fn finish(mut self, root: TypeId) -> Result<AvroSchema, SchemaError> {
        for Unresolved {
            id,
            name,
            namespace,
        } in self.unresolved
        {
            // Like Avro's Java library, fall back to a type that has no namespace.
            let target = self
                .names
                .get(&full_name(&name, &namespace))
                .or_else(|| self.names.get(name.as_str()));
            let target =
                target.ok_or_else(|| SchemaError::new(format!("type {name} is not defined")))?;
            self.types[id] = Type::Reference(*target);
        }
        Ok(AvroSchema {
            types: self.types,
            root,
            names: self.record_names,
        })
    }

    fn push(&mut self, avro_type: Type) -> TypeId {
        self.types.push(avro_type);
        self.types.len() - 1
    }

    fn add(&mut self, json: &Value, namespace: &Text) -> Result<TypeId, SchemaError> {
        let type_name = match json {
            Value::String(name) => name,
            Value::Array(branches) => return self.add_union(branches, namespace),
            _ => match required(json, "type")? {
                Value::String(name) => name,
                nested => return self.add(nested, namespace),
            },
        };
        let is_definition = matches!(json, Value::Object(_));
        let avro_type = match type_name.as_str() {
            "record" | "error" | "enum" | "fixed" if is_definition => {
                return self.add_named(type_name, json, namespace);
            }
            "array" if is_definition => Type::Array(self.add(required(json, "items")?, namespace)?),
            "map" if is_definition => Type::Map(self.add(required(json, "values")?, namespace)?),
            name => match primitive(name, json) {
                Some(primitive) => primitive,
                None => {
                    let id = self.push(Type::Null);
                    self.unresolved.push(Unresolved {
                        id,
                        name: type_name.clone(),
                        namespace: namespace.clone(),
                    });
                    return Ok(id);
                }
            },
        };
        Ok(self.push(avro_type))
    }

    fn add_union(&mut self, branches: &[Value], namespace: &Text) -> Result<TypeId, SchemaError> {
        let branches = branches
            .iter()
            .map(|branch| self.add(branch, namespace))
            .collect::<Result<Vec<_>, _>>()?;
        // The reader does not count a union as a level of nesting, so it relies on this rule to
        // bound its stack.
        if branches
            .iter()
            .any(|branch| matches!(self.types[*branch], Type::Union(_)))
        {
            return Err(SchemaError::new("a union contains another union"));
        }
        Ok(self.push(Type::Union(branches)))
    }

    fn add_named(
        &mut self,
        kind: &str,
        json: &Value,
        enclosing_namespace: &str,
    ) -> Result<TypeId, SchemaError> {
        let namespace = json
            .get("namespace")
            .and_then(Value::as_str)
            .unwrap_or(enclosing_namespace);
        let name = full_name(to_text(required(json, "name")?)?, namespace);
        if name.len() > MAX_NAME_BYTES {
            return Err(SchemaError::new(format!(
                "a type's name is longer than {MAX_NAME_BYTES} bytes"
            )));
        }
        let namespace = Text::from(name.rsplit_once('.').map_or("", |(namespace, _)| namespace));
        let id = self.push(Type::Null);
        if matches!(kind, "record" | "error") {
            self.record_names.insert(id, name.as_str().into());
        }
        // A schema may repeat a definition that one of its references has too.
        self.names.entry(name).or_insert(id);
        self.types[id] = match kind {
            "enum" => {
                let symbols = required_list(json, "symbols")?
                    .iter()
                    .map(|symbol| to_text(symbol).cloned());
                Type::Enum(symbols.collect::<Result<_, _>>()?)
            }
            "fixed" => {
                let size =
                    to_integer(required(json, "size")?).and_then(|size| u64::try_from(size).ok());
                bytes_type(
                    json,
                    Some(size.ok_or_else(|| SchemaError::new("a fixed type has an invalid size"))?),
                )
            }
            _ => {
                let mut fields = Vec::new();
                for field in required_list(json, "fields")? {
                    let name = to_text(required(field, "name")?)?.clone();
                    fields.push((name, self.add(required(field, "type")?, &namespace)?));
                }
                Type::Record(fields)
            }
        };
        Ok(id)
    }
}

/// An unknown or misplaced logical type is ignored, as the specification requires.
fn primitive(name: &str, json: &Value) -> Option<Type> {
    let timestamp = |unit, is_utc| Type::Timestamp { unit, is_utc };
    Some(match (name, logical_type(json)) {
        ("null", _) => Type::Null,
        ("boolean", _) => Type::Boolean,
        ("int", "date") => Type::Date,
        ("int", "time-millis") => Type::TimeOfDay(TimeUnit::Millis),
        ("int", _) => Type::Int,
        ("long", "time-micros") => Type::TimeOfDay(TimeUnit::Micros),
        ("long", "timestamp-millis") => timestamp(TimeUnit::Millis, true),
        ("long", "timestamp-micros") => timestamp(TimeUnit::Micros, true),
        ("long", "timestamp-nanos") => timestamp(TimeUnit::Nanos, true),
        ("long", "local-timestamp-millis") => timestamp(TimeUnit::Millis, false),
        ("long", "local-timestamp-micros") => timestamp(TimeUnit::Micros, false),
        ("long", "local-timestamp-nanos") => timestamp(TimeUnit::Nanos, false),
        ("long", _) => Type::Long,
        ("float", _) => Type::Float,
        ("double", _) => Type::Double,
        ("string", "uuid") => Type::UuidString,
        ("string", _) => Type::String,
        ("bytes", _) => bytes_type(json, None),
        _ => return None,
    })
}

fn bytes_type(json: &Value, size: Option<u64>) -> Type {
    let meaning = match (logical_type(json), size) {
        ("decimal", _) => match json.get("scale").map_or(Some(0), to_integer) {
            Some(scale) => BytesMeaning::Decimal {
                scale,
                precision: json.get("precision").and_then(to_integer),
            },
            None => BytesMeaning::Raw,
        },
        ("big-decimal", None) => BytesMeaning::BigDecimal,
        ("uuid", Some(16)) => BytesMeaning::Uuid,
        ("duration", Some(12)) => BytesMeaning::Duration,
        _ => BytesMeaning::Raw,
    };
    Type::Bytes { size, meaning }
}

fn logical_type(json: &Value) -> &str {
    json.get("logicalType")
        .and_then(Value::as_str)
        .unwrap_or_default()
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        return name.trim_start_matches('.').into();
    }
    format!("{namespace}.{name}")
}

fn required<'a>(json: &'a Value, attribute: &str) -> Result<&'a Value, SchemaError> {
    json.get(attribute)
        .ok_or_else(|| SchemaError::new(format!("a type or field has no \"{attribute}\"")))
}

fn required_list<'a>(json: &'a Value, attribute: &str) -> Result<&'a [Value], SchemaError> {
    match required(json, attribute)? {
        Value::Array(items) => Ok(items),
        _ => Err(SchemaError::new(format!("\"{attribute}\" is not an array"))),
    }
}

fn to_text(json: &Value) -> Result<&Text, SchemaError> {
    match json {
        Value::String(text) => Ok(text),
        _ => Err(SchemaError::new("a name or symbol is not a string")),
    }
}

/// Some generators write sizes and scales as strings.
fn to_integer(json: &Value) -> Option<i64> {
    match json {
        Value::Number(number) => number.to_i64(),
        _ => json.as_str()?.parse().ok(),
    }
}
