//! Recognizes the records that a user or a script has copied back from the dead-letter topic. Pure.
//!
//! A copy that succeeded is no proof that the other messages would. Whoever resent it may have
//! repaired something by hand, and for that message only.

use super::load::Loaded;
use crate::format::Format;
use crate::kafka::record::Record;
use crate::message::Message;
use crate::message::resolve::{Fingerprint, fingerprint};
use crate::scan::republished::copied_contents;
use std::collections::BTreeMap;

/// How many of the failed messages have each key and value.
pub struct FailedContents(BTreeMap<Fingerprint, usize>);

impl FailedContents {
    pub fn new(loaded: &Loaded, messages: &[Message]) -> Self {
        let mut counts = BTreeMap::new();
        for failed in &loaded.failed {
            let content = fingerprint(&failed.payload.record);
            *counts.entry(content).or_default() += 1;
        }
        // An application's dead letter may differ from the original.
        for copy in messages.iter().filter_map(|message| message.embedded) {
            counts.entry(copy).or_insert(1);
        }
        Self(counts)
    }

    /// Whether the record is a copy. Each message accounts for one at most, so that a topic whose
    /// records repeat can still show a fix.
    pub fn take_copy(&mut self, record: &Record, format: &Format) -> bool {
        let mut candidates = self.0.range_mut(copied_contents(record));
        if let Some((_, count)) = candidates.find(|(_, count)| **count > 0) {
            *count -= 1;
            return true;
        }
        !format.named_failures(record).is_empty()
    }
}
