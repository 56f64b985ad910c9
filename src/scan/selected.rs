//! A selected dead letter, reduced to what a replay needs to find, order and send its message.

use crate::kafka::Coordinates;
use crate::kafka::record::Headers;
use crate::ledger::dead_letter::{Cause, DeadLetter};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelectedDeadLetter {
    /// The partition and offset in the dead-letter topic.
    pub partition: i32,
    pub offset: i64,
    /// When it was dead-lettered, in milliseconds since the epoch.
    pub timestamp: i64,
    /// The coordinates of the record that failed.
    pub source: Coordinates,
    pub cause: Cause,
    pub deliveries: Option<i32>,
    /// The attempt number that a replay would have: 1, unless the message was replayed before and returned.
    pub attempt: u32,
    pub has_embedded_payload: bool,
    /// The dead letter's context headers, if the replay forwards them.
    pub error_headers: Headers,
}

impl SelectedDeadLetter {
    pub fn new(dead_letter: DeadLetter, attempt: u32) -> Self {
        let DeadLetter { partition, offset, timestamp, source, cause, deliveries, has_payload, .. } = dead_letter;
        Self {
            partition,
            offset,
            timestamp,
            source,
            cause,
            deliveries,
            attempt,
            has_embedded_payload: has_payload,
            error_headers: Headers::default(),
        }
    }
}
