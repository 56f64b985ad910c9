//! Bounds the time and memory that one key or value can take, whatever it claims about itself.

use super::{DecodeError, Limit};
use crate::Value;

pub const MAX_BYTES: usize = 16 << 20;
pub const MAX_DEPTH: usize = 128;
pub const MAX_ITEMS: usize = 500_000;
/// Bounds the rendered size of Avro and Protobuf, where a single byte can stand for a long name
/// from the schema.
pub const MAX_TEXT_BYTES: usize = 32 << 20;

/// What one key or value has used so far.
#[derive(Default)]
pub(crate) struct Budget {
    depth: usize,
    items: usize,
    text_bytes: usize,
}

impl Budget {
    pub fn enter(&mut self) -> Result<(), DecodeError> {
        charge(&mut self.depth, 1, MAX_DEPTH, Limit::Depth)
    }

    pub fn leave(&mut self) {
        self.depth -= 1;
    }

    pub fn add_items(&mut self, count: usize) -> Result<(), DecodeError> {
        charge(&mut self.items, count, MAX_ITEMS, Limit::Items)
    }

    /// Fails if `count` more items would exceed the limit, without using them up.
    pub fn check_items(&self, count: usize) -> Result<(), DecodeError> {
        if count > MAX_ITEMS.saturating_sub(self.items) {
            Err(DecodeError::Limit(Limit::Items))
        } else {
            Ok(())
        }
    }

    pub fn add_scalar(&mut self, value: &Value) -> Result<(), DecodeError> {
        match value {
            Value::String(text) => self.add_text(text.len()),
            Value::Number(number) => self.add_text(number.as_str().len()),
            _ => Ok(()),
        }
    }

    pub fn add_text(&mut self, bytes: usize) -> Result<(), DecodeError> {
        charge(&mut self.text_bytes, bytes, MAX_TEXT_BYTES, Limit::Text)
    }
}

fn charge(used: &mut usize, amount: usize, max: usize, limit: Limit) -> Result<(), DecodeError> {
    *used = used.saturating_add(amount);
    if *used > max {
        Err(DecodeError::Limit(limit))
    } else {
        Ok(())
    }
}
