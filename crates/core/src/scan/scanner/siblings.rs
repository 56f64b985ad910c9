//! Selects only one of several dead letters for which a search has found the same original. Pure.

use super::Scanner;
use crate::kafka::Coordinates;
use crate::message::Message;
use crate::message::lookups::Original;
use std::collections::BTreeSet;

/// The shared originals whose messages a scan has selected or excluded.
#[derive(Default)]
pub(super) struct SharedOriginals {
    pub selected: BTreeSet<Coordinates>,
    pub excluded: BTreeSet<Coordinates>,
}

impl<'a> Scanner<'a> {
    /// Returns the message's original if another dead letter has it too.
    pub(super) fn shared_original(&self, message: &Message) -> Option<&'a Original> {
        let (past, id) = (self.classifier.past, message.dead_letter.id());
        if !id.is_in(&past.same_originals.shared) {
            return None;
        }
        past.lookups.original(id).ok()
    }

    pub(super) fn is_original_excluded(&self, message: &Message) -> bool {
        self.shared_original(message)
            .is_some_and(|original| self.shared_originals.excluded.contains(&original.at))
    }

    /// Returns true, and counts a duplicate, if its original is already selected. With identical
    /// records it may be another message, which only a user who accepts duplicates can send too.
    pub(super) fn skip_sibling(&mut self, message: &Message) -> bool {
        let Some(original) = self.shared_original(message) else {
            return false;
        };
        if !self.shared_originals.selected.contains(&original.at) {
            return false;
        }

        if original.is_unique {
            self.result.dead_letters += 1;
        }
        original.is_unique || !self.matcher.may_resend()
    }
}
