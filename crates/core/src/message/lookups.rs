//! What the search for originals has found for dead letters that name no position.

use super::Return;
use crate::kafka::Coordinates;
use crate::ledger::dead_letter::{DeadLetter, DeadLetterId};
use std::collections::BTreeMap;

/// Why a dead letter's original is not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Miss {
    /// No earlier record has its value.
    NoMatch,
    /// No record shortly before the failure has its value, and the search went no further.
    NotNearby,
    /// Records with its value differ in topic, key, headers or bytes.
    Ambiguous,
    /// A source may have deleted records from the time before the failure.
    Deleted,
    ReadDenied,
    PastLimit,
}

#[derive(Clone, Debug)]
pub struct Original {
    pub at: Coordinates,
    /// False if a producer wrote the same record more than once.
    pub is_unique: bool,
}

#[derive(Clone, Debug)]
pub struct Lookup {
    pub original: Result<Original, Miss>,
    /// Set if the dead letter has the value of a record that one of the queue's replays had sent.
    pub returned: Option<Return>,
}

/// The results for one queue.
#[derive(Clone, Debug, Default)]
pub struct Lookups(pub(crate) BTreeMap<DeadLetterId, Lookup>);

impl Lookups {
    pub fn original(&self, dead_letter: DeadLetterId) -> Result<&Original, Miss> {
        self.0
            .get(&dead_letter)
            .ok_or(Miss::PastLimit)?
            .original
            .as_ref()
            .map_err(|miss| *miss)
    }

    pub fn originals(&self) -> impl Iterator<Item = &Coordinates> {
        self.0
            .values()
            .flat_map(|lookup| &lookup.original)
            .map(|original| &original.at)
    }

    /// Returns the dead letters that have an original.
    pub fn found(&self) -> impl Iterator<Item = (DeadLetterId, &Original)> {
        self.0
            .iter()
            .filter_map(|(id, lookup)| Some((*id, lookup.original.as_ref().ok()?)))
    }

    pub fn returned(&self, dead_letter: DeadLetterId) -> Option<&Return> {
        self.0.get(&dead_letter)?.returned.as_ref()
    }

    /// Gives the dead letter the position of its original, if that was found.
    pub fn apply(&self, mut dead_letter: DeadLetter) -> DeadLetter {
        if let Ok(original) = self.original(dead_letter.id()) {
            dead_letter.source.set_original(original.at.clone());
        }
        dead_letter
    }
}
