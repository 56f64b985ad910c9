//! Carries the messages that a page of `groups` has counted over to the next page.
//!
//! Say that a message failed as `0@3`, was replayed, and failed again as `0@900`. If the first page
//! ends between the two, the second must know that `0@3` is an earlier attempt and not another
//! message. After a restart it does not, and counts the message again.

use crate::api::Selection;
use crate::message::identity::MessageSet;
use parking_lot::Mutex;
use std::collections::VecDeque;

/// A client may never ask for the next page, so only a queue's latest counts are kept.
const MAX_COUNTS: usize = 16;

#[derive(Default)]
pub struct PartialCounts(Mutex<VecDeque<PartialCount>>);

struct PartialCount {
    selection: Selection,
    /// The cursor of the next page.
    cursor: String,
    counted: MessageSet,
}

impl PartialCounts {
    /// Returns the messages of the pages before this cursor. They stay, because the client may
    /// retry the page.
    pub fn before(&self, selection: &Selection, cursor: &str) -> MessageSet {
        let counts = self.0.lock();
        let found = counts
            .iter()
            .rfind(|count| count.cursor == cursor && count.selection == *selection);
        found.map(|count| count.counted.clone()).unwrap_or_default()
    }

    pub fn save(&self, selection: Selection, cursor: String, counted: MessageSet) {
        let mut counts = self.0.lock();
        if counts.len() == MAX_COUNTS {
            counts.pop_front();
        }
        counts.push_back(PartialCount {
            selection,
            cursor,
            counted,
        });
    }
}
