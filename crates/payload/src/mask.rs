//! Hides the parts of a message that a queue's masks name.
//!
//! [`Masks::apply`] builds a [`MaskedRecord`], which holds nothing of what is hidden, not even its
//! length. Filters, searches and rules read that record in place of the real one, so none of them
//! can reveal more than it shows. To them a [`Hidden`] value is unknown, so whatever they do
//! conclude is also true of the real record.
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

mod named;
mod parse;
mod pattern;
mod placeholder;
mod record;
mod scrub;
mod secrets;
#[cfg(test)]
mod tests;

use std::sync::Arc;

pub use pattern::Pattern;
use placeholder::Placeholder;
pub use record::MaskedRecord;

use crate::filter::{Path, Root, Step};
use crate::{DecodedMessage, Hidden};

/// Stands in for whatever is hidden.
pub const HIDDEN: &str = "****";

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
    Pattern(Pattern),
}

/// The masks to apply to a record. A clone is cheap, and the default hides nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Masks {
    list: Arc<[Mask]>,
    placeholder: Placeholder,
}

impl Mask {
    /// Returns `None` unless the path is one such as `.items[].pan`, `$key` or
    /// `$headers["x-token"]`.
    pub fn path(path: &str, keep_last: usize) -> Option<Self> {
        Some(Self {
            target: Target::Path(parse::path(path)?),
            keep_last,
        })
    }

    pub fn field(name: &str, keep_last: usize) -> Self {
        Self {
            target: Target::Field(name.to_lowercase()),
            keep_last,
        }
    }

    pub fn pattern(pattern: Pattern, keep_last: usize) -> Self {
        Self {
            target: Target::Pattern(pattern),
            keep_last,
        }
    }

    fn is_pattern(&self) -> bool {
        matches!(self.target, Target::Pattern(_))
    }

    fn covers(&self, path: &Path) -> bool {
        let names = |path: &Path| {
            let names = path.steps.iter().map(|step| {
                if let Step::Field(name) = step {
                    Some(name)
                } else {
                    None
                }
            });
            Vec::from_iter(names.map(|name| name.map(|name| name.to_lowercase())))
        };
        match &self.target {
            Target::Field(name) => names(path).iter().flatten().any(|other| other == name),
            Target::Path(masked) if masked.root == path.root => {
                is_below(&names(path), &names(masked))
            }
            Target::Path(_) | Target::Pattern(_) => false,
        }
    }
}

/// `None` stands for an item. A mask needs no `[]` to reach into an array, and its `[]` also stands
/// for any name.
fn is_below(path: &[Option<String>], mask: &[Option<String>]) -> bool {
    match (path, mask) {
        (_, []) => true,
        ([], _) => false,
        ([None, rest @ ..], [Some(_), ..]) => is_below(rest, mask),
        ([step, rest @ ..], [wanted, later @ ..]) => {
            (wanted.is_none() || step == wanted) && is_below(rest, later)
        }
    }
}

impl Masks {
    pub fn new(masks: Vec<Mask>) -> Self {
        Self {
            list: masks.into(),
            placeholder: Placeholder::Asterisks,
        }
    }

    /// Returns masks whose placeholders no search can find. Their records are not fit for display.
    pub fn for_matching(&self) -> Self {
        Self {
            list: self.list.clone(),
            placeholder: Placeholder::Gap,
        }
    }

    /// Hides the value, the key and every header.
    pub fn all() -> Self {
        let mask = |path| Mask {
            target: Target::Path(path),
            keep_last: 0,
        };
        let headers = Path {
            root: Root::Headers,
            steps: vec![Step::Each],
        };
        Self::new(vec![
            mask(Root::Value.into()),
            mask(Root::Key.into()),
            mask(headers),
        ])
    }

    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Whether the path names a masked value, or a part of one.
    pub fn covers(&self, path: &Path) -> bool {
        self.list.iter().any(|mask| mask.covers(path))
    }

    /// Whether the mask that has found a value would also find it at this path.
    pub(crate) fn would_hide(&self, hidden: &Hidden, path: &Path) -> bool {
        hidden
            .mask()
            .map(|index| &self.list[index])
            .is_some_and(|mask| mask.is_pattern() || mask.covers(path))
    }

    pub fn covers_header(&self, name: &str) -> bool {
        self.covers(&Path {
            root: Root::Headers,
            steps: vec![Step::Field(name.into())],
        })
    }

    /// Returns `None` if there are no masks. Otherwise it decodes the whole message.
    pub fn apply(&self, message: &DecodedMessage<'_>) -> Option<MaskedRecord> {
        (!self.is_empty()).then(|| MaskedRecord::new(self, message))
    }

    /// Calls `read` with what a user may see of the message.
    pub fn read<T>(
        &self,
        message: &DecodedMessage<'_>,
        read: impl FnOnce(&DecodedMessage<'_>) -> T,
    ) -> T {
        match self.apply(message) {
            Some(masked) => read(&masked.message()),
            None => read(message),
        }
    }
}
