//! Bounds the time and memory that expressions take for one message.

use super::error::EvalError;
use super::eval::Flow;
use crate::{MAX_DEPTH, MAX_TEXT_BYTES, Value};
use std::cell::Cell;

/// Only an expression that compares every item with every other one can take more steps than a
/// message's size allows.
const BASE_STEPS: usize = 100_000;
const STEPS_PER_BYTE: usize = 64;
const MAX_STEPS: usize = 20_000_000;
/// Scanning this many bytes of text, or this many field names, counts as one step.
pub const UNITS_PER_STEP: usize = 16;
/// Rules such as `.items[].copy = .` multiply a message, so what they write in total is limited by
/// its size.
const BASE_WRITTEN_BYTES: usize = 4 << 20;
const WRITTEN_BYTES_PER_BYTE: usize = 32;
/// What a field or item counts as, besides its text.
pub const MEMBER_BYTES: usize = 32;
/// The work of all regular expressions, as the bytes that a simple one reads in the same time.
const MAX_SEARCHED_BYTES: usize = 1 << 30;

/// What is left.
pub struct Budget {
    steps: Cell<usize>,
    written_bytes: Cell<usize>,
    searched_bytes: Cell<usize>,
}

impl Budget {
    /// `size` is the message's, in bytes.
    pub fn new(size: usize) -> Self {
        Self {
            steps: MAX_STEPS.min(BASE_STEPS + STEPS_PER_BYTE * size).into(),
            written_bytes: MAX_TEXT_BYTES
                .min(BASE_WRITTEN_BYTES + WRITTEN_BYTES_PER_BYTE * size)
                .into(),
            searched_bytes: MAX_SEARCHED_BYTES.into(),
        }
    }

    /// Spends one step, and more for scanning `units` bytes or names.
    pub fn spend(&self, units: usize) -> Flow {
        take(
            &self.steps,
            1 + units / UNITS_PER_STEP,
            EvalError::TooManySteps,
        )
    }

    pub fn write(&self, bytes: usize) -> Flow {
        take(&self.written_bytes, bytes, EvalError::TooLarge)
    }

    pub fn can_search(&self, bytes: usize) -> bool {
        bytes <= self.searched_bytes.get()
    }

    pub fn search(&self, bytes: usize) -> Flow {
        take(&self.searched_bytes, bytes, EvalError::SlowPattern)
    }

    /// Charges for a value that is stored inside `depth` containers.
    pub fn store(&self, value: &Value, depth: usize) -> Flow {
        self.write(MEMBER_BYTES)?;
        match value {
            Value::Null | Value::Bool(_) => Ok(()),
            Value::Hidden(hidden) => self.store(&hidden.shown(), depth),
            Value::Number(number) => self.write(number.as_str().len()),
            Value::String(text) => self.write(text.len()),
            _ if depth >= MAX_DEPTH => Err(EvalError::TooLarge.into()),
            Value::Array(items) => items
                .iter()
                .try_for_each(|item| self.store(item, depth + 1)),
            Value::Object(object) => object.iter().try_for_each(|(name, value)| {
                self.write(name.len())?;
                self.store(value, depth + 1)
            }),
        }
    }

    pub fn copy(&self, value: &Value, depth: usize) -> Flow<Value> {
        self.store(value, depth).map(|()| value.clone())
    }

    /// Charges for a computed value. One that is neither text nor a container is paid for by its
    /// step.
    pub fn built(&self, value: Value) -> Flow<Value> {
        match &value {
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
            Value::String(text) => self.write(text.len())?,
            Value::Array(_) | Value::Object(_) | Value::Hidden(_) => self.store(&value, 0)?,
        }
        Ok(value)
    }
}

fn take(left: &Cell<usize>, amount: usize, error: EvalError) -> Flow {
    let rest = left.get().checked_sub(amount);
    left.set(rest.unwrap_or(0));
    rest.map(drop).ok_or(error.into())
}
