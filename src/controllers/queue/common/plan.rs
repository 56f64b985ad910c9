//! The rules for the parts of the status that both kinds of queue have. They do no I/O.

pub mod backlog;
pub mod checks;
pub mod durability;
pub mod expiry;
pub mod identity;
pub mod masks;
pub mod recording;
pub mod replayable;
pub mod schemas;
pub mod source_ids;
pub mod stuck_fields;
pub mod uncounted;

use self::checks::{Check, Warning};
use crate::api::{DlqReason as Reason, Time};

/// An update to an optional status field.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum StatusUpdate<T> {
    #[default]
    Keep,
    Clear,
    Set(T),
}

impl<T: Clone> StatusUpdate<T> {
    pub fn apply(&self, before: Option<T>) -> Option<T> {
        match self {
            Self::Keep => before,
            Self::Clear => None,
            Self::Set(value) => Some(value.clone()),
        }
    }
}

/// Truncates to whole seconds, as Kubernetes does. A finer time would never equal the stored one.
pub fn to_time(milliseconds: i64) -> Option<Time> {
    jiff::Timestamp::from_second(milliseconds.div_euclid(1000))
        .ok()
        .map(Time)
}
