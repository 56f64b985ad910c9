//! Is this the record that failed? The position in a dead letter is only a claim, so it is checked
//! against the rest. Pure.

use super::Answer;
use crate::ledger::dead_letter::DeadLetter;
use crate::message::resolve::{Fingerprint, RecordInfo, VALUE_PART};
use crate::time::Millis;

/// What a dead letter says about the record at its source position.
#[derive(Clone, Copy, Debug, Default)]
pub struct PositionClaim {
    /// The original's timestamp, if the dead letter records it.
    pub timestamp: Option<Millis>,
    /// See [`DeadLetter::text_key`].
    pub text_key: Option<u64>,
    /// The fingerprint of the embedded payload, if there is one.
    pub embedded: Option<Fingerprint>,
    /// Whether the embedded payload is the original's byte for byte.
    pub is_exact: bool,
    pub has_exact_value: bool,
}

impl PositionClaim {
    pub fn new(dead_letter: &DeadLetter, embedded: Option<Fingerprint>) -> Self {
        Self {
            timestamp: dead_letter.original_timestamp,
            text_key: dead_letter.text_key,
            embedded,
            is_exact: dead_letter.is_exact,
            // The search has compared the values, and the copy of a returned message can be an
            // edited one.
            has_exact_value: dead_letter.has_exact_value && !dead_letter.source.is_found(),
        }
    }

    /// Previews, queries, the open count and replays all decide with this function.
    ///
    /// Only equal bytes prove the claim, because neighbors can share a key and a timestamp.
    /// Different bytes contradict it only if the copy is exact, because serializing it again can
    /// change the value, and any key that is not plain text.
    pub fn check(&self, record: &RecordInfo) -> Answer {
        let has_other_key = self
            .text_key
            .zip(record.text_key)
            .is_some_and(|(claimed, found)| claimed != found);
        if has_other_key
            || self
                .timestamp
                .is_some_and(|timestamp| timestamp != record.timestamp)
        {
            return Answer::No;
        }
        match (self.embedded, record.fingerprint) {
            (Some(embedded), Some(found)) if embedded == found => Answer::Yes,
            (Some(_), Some(_)) if self.is_exact => Answer::No,
            (Some(embedded), Some(found)) if self.has_exact_value => {
                if embedded[..VALUE_PART] == found[..VALUE_PART] {
                    Answer::Yes
                } else {
                    Answer::No
                }
            }
            _ => Answer::Unknown,
        }
    }
}
