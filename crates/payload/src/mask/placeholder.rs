//! What takes the place of hidden content.

use super::HIDDEN;
use crate::value::{Shown, Type};
use crate::{Hidden, Value};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Placeholder {
    #[default]
    Asterisks,
    /// A Unicode noncharacter, so that a search neither finds it nor joins the text on both sides.
    Gap,
}

impl Placeholder {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Asterisks => HIDDEN,
            Self::Gap => "\u{ffff}",
        }
    }

    /// Appends the end of the text, unless that is more than half of it.
    pub fn keeping(self, keep_last: usize, text: &str) -> String {
        let starts = || text.char_indices().rev().map(|(start, _)| start);
        if keep_last == 0 || starts().nth(2 * keep_last - 1).is_none() {
            return self.as_str().to_owned();
        }

        let kept = starts()
            .nth(keep_last - 1)
            .map_or("", |start| &text[start..]);
        [self.as_str(), kept].concat()
    }

    /// A value that is not text also shows its type, so that a wrong type stays visible.
    pub fn hide(self, value: &mut Value, mut shown: String, mask: Option<usize>) {
        if self == Self::Asterisks && value.type_() != Type::String {
            shown.extend([" (", value.type_name(), ")"]);
        }
        *value = Hidden::value(value.type_(), Shown::Text(shown.into()), mask);
    }

    /// Returns a value that cannot be checked, and so shows nothing.
    pub fn blank(self, type_: Type) -> Value {
        if type_ == Type::Null {
            Value::Null
        } else {
            Hidden::value(type_, Shown::Text(self.as_str().into()), None)
        }
    }
}
