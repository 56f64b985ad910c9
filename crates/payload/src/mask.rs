//! Hides the parts of a message that a queue's masks name.
//!
//! [`Masks::apply`] builds a [`MaskedRecord`], which holds nothing of what is hidden, not even its length. Filters, searches and
//! rules read that record in place of the real one, so none of them can reveal more than it shows.
//!
//! ```
//! # use redrive_payload::{DecodedMessage, Mask, Masks};
//! let masks = Masks::new(vec![Mask::field("pan", 4)]);
//! let message = DecodedMessage::new(Some(b"card-4111111111111111"), Some(br#"{"pan": "4111111111111111"}"#), []);
//! masks.read(&message, |shown| {
//!     assert_eq!(shown.raw_key(), Some(&b"card-****1111"[..]));
//!     assert_eq!(shown.raw_value(), Some(&br#"{"pan":"****1111"}"#[..]));
//! });
//! ```

mod parse;
mod record;
mod secrets;
#[cfg(test)]
mod tests;

use std::sync::Arc;

pub use record::MaskedRecord;

use crate::filter::{Path, Root, Step};
use crate::{DecodedMessage, Value};

/// Stands in for whatever is hidden.
pub const HIDDEN: &str = "****";
/// A hidden value that is not text names its type, so that a wrong type stays visible.
const TYPE_SUFFIXES: [(&str, &str); 4] =
    [("number", " (number)"), ("boolean", " (boolean)"), ("array", " (array)"), ("object", " (object)")];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mask {
    target: Target,
    keep_last: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Target {
    Path(Path),
    /// A name at any depth, in lowercase.
    Field(String),
}

/// It is cheap to clone. The default hides nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Masks(Arc<[Mask]>);

impl Mask {
    /// Returns `None` unless the path is one such as `.items[].pan`, `$key` or `$headers["x-token"]`.
    pub fn path(path: &str, keep_last: usize) -> Option<Self> {
        Some(Self { target: Target::Path(parse::path(path)?), keep_last })
    }

    pub fn field(name: &str, keep_last: usize) -> Self {
        Self { target: Target::Field(name.to_lowercase()), keep_last }
    }

    fn covers(&self, path: &Path) -> bool {
        let names = |path: &Path| {
            let names = path.steps.iter().map(|step| if let Step::Field(name) = step { Some(name) } else { None });
            Vec::from_iter(names.map(|name| name.map(|name| name.to_lowercase())))
        };
        match &self.target {
            Target::Field(name) => names(path).iter().flatten().any(|other| other == name),
            Target::Path(masked) if masked.root == path.root => is_below(&names(path), &names(masked)),
            Target::Path(_) => false,
        }
    }
}

/// `None` stands for an item. A mask needs no `[]` to reach into an array, and its `[]` also stands for any name.
fn is_below(path: &[Option<String>], mask: &[Option<String>]) -> bool {
    match (path, mask) {
        (_, []) => true,
        ([], _) => false,
        ([None, rest @ ..], [Some(_), ..]) => is_below(rest, mask),
        ([step, rest @ ..], [wanted, later @ ..]) => (wanted.is_none() || step == wanted) && is_below(rest, later),
    }
}

impl Masks {
    pub fn new(masks: Vec<Mask>) -> Self {
        Self(masks.into())
    }

    /// Hides the value, the key and every header.
    pub fn all() -> Self {
        let mask = |path| Mask { target: Target::Path(path), keep_last: 0 };
        let headers = Path { root: Root::Headers, steps: vec![Step::Each] };
        Self::new(vec![mask(Root::Value.into()), mask(Root::Key.into()), mask(headers)])
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the path names a masked value, or a part of one.
    pub fn covers(&self, path: &Path) -> bool {
        self.0.iter().any(|mask| mask.covers(path))
    }

    pub fn covers_header(&self, name: &str) -> bool {
        self.covers(&Path { root: Root::Headers, steps: vec![Step::Field(name.into())] })
    }

    /// Returns `None` if there are no masks. Otherwise it decodes the whole message.
    pub fn apply(&self, message: &DecodedMessage<'_>) -> Option<MaskedRecord> {
        (!self.is_empty()).then(|| MaskedRecord::new(self, message))
    }

    /// Calls `read` with what a user may see of the message.
    pub fn read<T>(&self, message: &DecodedMessage<'_>, read: impl FnOnce(&DecodedMessage<'_>) -> T) -> T {
        match self.apply(message) {
            Some(masked) => read(&masked.message()),
            None => read(message),
        }
    }
}

/// Returns the type of the value that a masked one stands for.
pub(crate) fn type_name(shown: &Value) -> &'static str {
    let hidden = shown.as_str().filter(|text| text.starts_with(HIDDEN));
    let named = hidden.and_then(|text| TYPE_SUFFIXES.iter().find(|(_, suffix)| text.ends_with(suffix)));
    named.map_or(shown.type_name(), |(name, _)| name)
}

/// Whether some part of a value from a masked record is hidden.
pub(crate) fn has_hidden_part(shown: &Value) -> bool {
    match shown {
        Value::String(text) => text.contains(HIDDEN),
        Value::Array(items) => items.iter().any(has_hidden_part),
        Value::Object(object) => object.iter().any(|(name, value)| name.contains(HIDDEN) || has_hidden_part(value)),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Returns the text that replaces a value, without its type. At most half of a value is shown.
fn placeholder(text: &str, keep_last: usize) -> String {
    let starts = || text.char_indices().rev().map(|(start, _)| start);
    let kept = keep_last.checked_sub(1).filter(|_| starts().nth(2 * keep_last - 1).is_some());
    [HIDDEN, kept.and_then(|index| starts().nth(index)).map_or("", |start| &text[start..])].concat()
}

fn with_type(mut placeholder: String, original: &Value) -> Value {
    placeholder.extend(TYPE_SUFFIXES.iter().find(|(name, _)| *name == original.type_name()).map(|(_, suffix)| *suffix));
    placeholder.into()
}
