//! Checks that JSON text parses to an expected value, without allocating a tree for it.

use super::{Parser, plain_length};
use crate::Value;

/// Compares JSON text with expected values while parsing it. Each method reads one value and
/// returns whether it is the expected one. After a mismatch, the position is undefined.
pub struct Comparison<'a>(Parser<'a>);

impl<'a> Comparison<'a> {
    pub fn new(text: &'a str) -> Self {
        Self(Parser::new(text))
    }

    pub fn is_at_end(&mut self) -> bool {
        self.0.next_token().is_none()
    }

    /// Numbers must be spelled the same.
    pub fn value(&mut self, expected: &Value) -> bool {
        match expected {
            Value::Hidden(_) => false,
            Value::Null => self.token("null"),
            Value::Bool(true) => self.token("true"),
            Value::Bool(false) => self.token("false"),
            Value::Number(number) => self.token(number.as_str()),
            Value::String(text) => self.string(text),
            Value::Array(items) => self.array(items.iter(), Self::value),
            Value::Object(object) => self.object(object.iter(), Self::value),
        }
    }

    pub fn array<T>(
        &mut self,
        items: impl Iterator<Item = T>,
        compare: impl Fn(&mut Self, T) -> bool,
    ) -> bool {
        self.0.accept(b'[') && self.members(items, compare) && self.0.accept(b']')
    }

    pub fn object<'n, T>(
        &mut self,
        fields: impl Iterator<Item = (&'n str, T)>,
        compare: impl Fn(&mut Self, T) -> bool,
    ) -> bool {
        let field = |this: &mut Self, (name, value)| {
            this.string(name) && this.0.accept(b':') && compare(this, value)
        };
        self.0.accept(b'{') && self.members(fields, field) && self.0.accept(b'}')
    }

    fn members<T>(
        &mut self,
        members: impl Iterator<Item = T>,
        compare: impl Fn(&mut Self, T) -> bool,
    ) -> bool {
        let is_same = self.0.budget.enter().is_ok()
            && members.enumerate().all(|(index, member)| {
                (index == 0 || self.0.accept(b','))
                    && self.0.budget.add_items(1).is_ok()
                    && compare(self, member)
            });
        self.0.budget.leave();
        is_same
    }

    /// A longer token, such as `12` for `1`, fails at the separator that the caller expects next.
    fn token(&mut self, expected: &str) -> bool {
        self.0.next_token();
        let is_same = self.0.text[self.0.position..].starts_with(expected);
        if is_same {
            self.0.position += expected.len();
        }
        is_same
    }

    fn string(&mut self, expected: &str) -> bool {
        if self.0.next_token() != Some(b'"') {
            return false;
        }
        let rest = &self.0.text.as_bytes()[self.0.position + 1..];
        let length = plain_length(rest);
        if rest.get(length) != Some(&b'"') {
            return self.0.string().is_ok_and(|unescaped| unescaped == expected);
        }
        self.0.position += length + 2;
        &rest[..length] == expected.as_bytes()
    }
}
