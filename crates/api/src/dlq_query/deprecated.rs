//! Former names of public items, kept so that code written for an earlier release still compiles.

use super::{Content, DLQQuery};

// A type alias would break `use AskError::*`.
#[deprecated(note = "renamed to `PagerError`")]
pub use super::PagerError as AskError;

#[deprecated(note = "renamed to `QueryPager`")]
pub type Asking<Q> = super::QueryPager<Q>;

#[deprecated(note = "renamed to `RecordLocation`")]
pub type Place = super::RecordLocation;

#[deprecated(note = "renamed to `MAX_ANSWER_BYTES`")]
pub const LARGEST_ANSWER: usize = super::MAX_ANSWER_BYTES;

#[deprecated(note = "renamed to `MAX_LIMIT`")]
pub const LARGEST_LIMIT: i32 = super::MAX_LIMIT;

impl Content {
    #[deprecated(note = "renamed to `is_truncated`")]
    pub fn is_cut(&self) -> bool {
        self.is_truncated()
    }
}

impl DLQQuery {
    #[deprecated(note = "renamed to `is_finished`")]
    pub fn is_over(&self) -> bool {
        self.is_finished()
    }
}
