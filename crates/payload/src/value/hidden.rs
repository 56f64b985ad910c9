//! A value that a mask has removed. It keeps its type and what may be shown, and nothing else of
//! its content.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use super::{Object, Text, Type, Value};
use crate::HIDDEN;

/// A masked value, which is never null. Two hidden values that look the same may differ, so each
/// equals only its own clones.
#[derive(Clone)]
pub struct Hidden(Arc<Parts>);

#[derive(Clone)]
struct Parts {
    type_: Type,
    shown: Shown,
    mask: Option<usize>,
}

#[derive(Clone)]
pub(crate) enum Shown {
    Text(Text),
    /// The value is a string that holds this JSON.
    Json(Value),
    /// The value is an object with hidden names.
    Object(Object),
}

impl Hidden {
    /// `mask` is the index of the mask that finds the value by itself, unlike a copy or a value
    /// that cannot be checked.
    pub(crate) fn value(type_: Type, shown: Shown, mask: Option<usize>) -> Value {
        Value::Hidden(Self(Arc::new(Parts { type_, shown, mask })))
    }

    /// Stands for a result that depends on hidden values.
    pub(crate) fn unknown(type_: Type) -> Value {
        Self::value(type_, Shown::Text(HIDDEN.into()), None)
    }

    pub(crate) fn type_(&self) -> Type {
        self.0.type_
    }

    pub(crate) fn mask(&self) -> Option<usize> {
        self.0.mask
    }

    pub(crate) fn json(&self) -> Option<&Value> {
        if let Shown::Json(value) = &self.0.shown {
            Some(value)
        } else {
            None
        }
    }

    pub(crate) fn json_mut(&mut self) -> Option<&mut Value> {
        if let Shown::Json(value) = &mut Arc::make_mut(&mut self.0).shown {
            Some(value)
        } else {
            None
        }
    }

    /// Returns the string or the object that is displayed in its place.
    pub(crate) fn shown(&self) -> Value {
        match &self.0.shown {
            Shown::Text(text) => Value::String(text.clone()),
            Shown::Json(value) => value.to_json().into(),
            Shown::Object(object) => Value::Object(object.clone()),
        }
    }
}

impl PartialEq for Hidden {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Hidden {}

impl Hash for Hidden {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        Arc::as_ptr(&self.0).hash(hasher);
    }
}

impl Value {
    pub fn is_hidden(&self) -> bool {
        matches!(self, Self::Hidden(_))
    }

    /// Whether it is an array or an object whose members are unknown.
    pub(crate) fn hides_members(&self) -> bool {
        self.is_hidden() && matches!(self.type_(), Type::Array | Type::Object)
    }

    pub(crate) fn has_hidden_part(&self) -> bool {
        match self {
            Self::Array(items) => items.iter().any(Self::has_hidden_part),
            Self::Object(object) => object.iter().any(|(_, value)| value.has_hidden_part()),
            _ => self.is_hidden(),
        }
    }

    /// Replaces each hidden part with what is displayed for it. The result must not be evaluated or
    /// sent.
    pub fn displayed(&self) -> Self {
        match self {
            Self::Hidden(hidden) => hidden.shown().displayed(),
            Self::Array(items) => Self::Array(items.iter().map(Self::displayed).collect()),
            Self::Object(object) => Self::Object(
                object
                    .iter()
                    .map(|(name, value)| (name, value.displayed()))
                    .collect(),
            ),
            _ => self.clone(),
        }
    }
}
