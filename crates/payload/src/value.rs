//! The tree that every format decodes to.

mod decimal;
mod hidden;
mod number;
mod render;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fmt;

pub(crate) use decimal::Decimal;
pub use hidden::Hidden;
pub(crate) use hidden::Shown;
pub use number::Number;
pub use render::{quote, visible};

use crate::decode::{self, DecodeError};

/// An immutable string that dereferences to `str`. Short ones need no allocation, and cloning never
/// copies.
pub type Text = smol_str::SmolStr;

/// A decoded key or value. Equality is structural: numbers compare by value, and the order of
/// fields matters.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub enum Value {
    #[default]
    Null,
    Bool(bool),
    Number(Number),
    String(Text),
    Array(Vec<Value>),
    Object(Object),
    /// Only a masked record has these.
    Hidden(Hidden),
}

/// The types of values, in jq's order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Type {
    Null,
    Bool,
    Number,
    String,
    Array,
    Object,
}

impl Value {
    /// Parses strict JSON, keeping the text of numbers, the order of fields and duplicate keys.
    pub fn parse_json(json: &str) -> Result<Self, DecodeError> {
        decode::parse_json(json)
    }

    /// Renders JSON without whitespace. Invisible characters are escaped.
    pub fn to_json(&self) -> String {
        let mut out = String::new();
        self.write_json(&mut out);
        out
    }

    /// Appends what [`Self::to_json`] returns, so that a scan can reuse one buffer.
    pub fn write_json(&self, out: &mut String) {
        render::write_value(self, None, out);
    }

    /// Renders JSON indented by two spaces.
    pub fn to_pretty_json(&self) -> String {
        let mut out = String::new();
        render::write_value(self, Some(0), &mut out);
        out
    }

    pub(crate) fn type_(&self) -> Type {
        match self {
            Self::Null => Type::Null,
            Self::Bool(_) => Type::Bool,
            Self::Number(_) => Type::Number,
            Self::String(_) => Type::String,
            Self::Array(_) => Type::Array,
            Self::Object(_) => Type::Object,
            Self::Hidden(hidden) => hidden.type_(),
        }
    }

    /// The name that jq's `type` returns.
    pub fn type_name(&self) -> &'static str {
        match self.type_() {
            Type::Null => "null",
            Type::Bool => "boolean",
            Type::Number => "number",
            Type::String => "string",
            Type::Array => "array",
            Type::Object => "object",
        }
    }

    /// The type as an error message names it.
    pub(crate) fn type_with_article(&self) -> &'static str {
        match self.type_() {
            Type::Null => "null",
            Type::Bool => "a boolean",
            Type::Number => "a number",
            Type::String => "a string",
            Type::Array => "an array",
            Type::Object => "an object",
        }
    }

    /// Returns a field, or `None` if it is missing or this is not an object.
    pub fn get(&self, name: &str) -> Option<&Self> {
        match self {
            Self::Object(object) => object.get(name),
            _ => None,
        }
    }

    pub fn as_str(&self) -> Option<&str> {
        match self {
            Self::String(text) => Some(text),
            _ => None,
        }
    }
}

/// Prints only the type, except in this crate's tests, so that payload data cannot reach a log by
/// accident.
impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if cfg!(test) {
            f.write_str(&self.to_json())
        } else {
            write!(f, "<{}>", self.type_name())
        }
    }
}

impl From<bool> for Value {
    fn from(value: bool) -> Self {
        Self::Bool(value)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::String(text.into())
    }
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Self::String(text.into())
    }
}

impl<N: Into<Number>> From<N> for Value {
    fn from(number: N) -> Self {
        Self::Number(number.into())
    }
}

/// Fields in their original order. A duplicate key is kept, because it may be what broke the
/// consumer.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Object(Vec<(Text, Value)>);

impl Object {
    /// Returns the last field with this name, as jq and most JSON parsers do.
    pub fn get(&self, name: &str) -> Option<&Value> {
        self.0
            .iter()
            .rev()
            .find(|(key, _)| key == name)
            .map(|(_, value)| value)
    }

    /// Iterates over all fields, including duplicates.
    pub fn iter(
        &self,
    ) -> impl DoubleEndedIterator<Item = (&str, &Value)> + ExactSizeIterator + Clone {
        self.0.iter().map(|(key, value)| (key.as_str(), value))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut (Text, Value)> {
        self.0.iter_mut()
    }

    /// Returns the fields as jq sees them: a duplicate key has its first position and its last
    /// value.
    pub fn distinct(&self) -> Vec<(&str, &Value)> {
        let mut positions = HashMap::with_capacity(self.len());
        let mut fields = Vec::with_capacity(self.len());
        for (key, value) in self.iter() {
            match positions.entry(key) {
                Entry::Occupied(position) => fields[*position.get()] = (key, value),
                Entry::Vacant(position) => {
                    position.insert(fields.len());
                    fields.push((key, value));
                }
            }
        }
        fields
    }

    /// Counts all fields, including duplicates.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl From<Vec<(Text, Value)>> for Object {
    fn from(fields: Vec<(Text, Value)>) -> Self {
        Self(fields)
    }
}

impl IntoIterator for Object {
    type Item = (Text, Value);
    type IntoIter = std::vec::IntoIter<Self::Item>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<K: Into<Text>> FromIterator<(K, Value)> for Object {
    fn from_iter<I: IntoIterator<Item = (K, Value)>>(fields: I) -> Self {
        Self(
            fields
                .into_iter()
                .map(|(key, value)| (key.into(), value))
                .collect(),
        )
    }
}
