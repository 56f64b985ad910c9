//! Dead letters without a position that have the same original.
//!
//! Only a search shows that they belong together, and counts never search. A replay therefore
//! records the siblings of what it selects, and whatever it does with a message applies to them.
//!
//! Say that a consumer crashed, and wrote `0@12` and `0@13` for one record. They are *siblings*, so
//! sending `0@12` closes `0@13` too.

use crate::dead_letter::DeadLetterId;
use redrive_kafka::offset_set::PartitionSets;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A dead letter that a replay did not select, with the original of one that it did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredSibling", into = "StoredSibling")]
pub struct Sibling {
    pub id: DeadLetterId,
    pub selected: DeadLetterId,
    /// False if the source has identical records, so that the two may be different messages.
    pub is_duplicate: bool,
}

/// The fields of a [`Sibling`] without their names, because an entry can hold many.
#[derive(Serialize, Deserialize)]
struct StoredSibling((i32, i64), (i32, i64), bool);

/// The siblings that one replay has recorded. Clones share them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Sibling>", into = "Vec<Sibling>")]
pub struct Siblings(Arc<[Sibling]>);

impl Siblings {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn all(&self) -> PartitionSets {
        self.matching(|_| true)
    }

    /// Returns the siblings of these selected dead letters.
    pub fn of(&self, selected: &PartitionSets) -> PartitionSets {
        self.matching(|sibling| sibling.selected.is_in(selected))
    }

    /// Returns those of their siblings that are certainly the same messages.
    pub fn duplicates_of(&self, selected: &PartitionSets) -> PartitionSets {
        self.matching(|sibling| sibling.is_duplicate && sibling.selected.is_in(selected))
    }

    /// Returns these selected dead letters and their duplicates.
    pub fn with_duplicates(&self, mut selected: PartitionSets) -> PartitionSets {
        selected.add(&self.duplicates_of(&selected));
        selected
    }

    pub fn iter(&self) -> impl Iterator<Item = &Sibling> {
        self.0.iter()
    }

    fn matching(&self, matches: impl Fn(&&Sibling) -> bool) -> PartitionSets {
        let siblings = self.0.iter().filter(matches);
        PartitionSets::from_pairs(siblings.map(|sibling| (sibling.id.partition, sibling.id.offset)))
    }
}

impl From<Vec<Sibling>> for Siblings {
    fn from(siblings: Vec<Sibling>) -> Self {
        Self(siblings.into())
    }
}

impl From<Siblings> for Vec<Sibling> {
    fn from(siblings: Siblings) -> Self {
        siblings.0.to_vec()
    }
}

impl From<StoredSibling> for Sibling {
    fn from(StoredSibling(id, selected, is_duplicate): StoredSibling) -> Self {
        let [id, selected] =
            [id, selected].map(|(partition, offset)| DeadLetterId { partition, offset });
        Self {
            id,
            selected,
            is_duplicate,
        }
    }
}

impl From<Sibling> for StoredSibling {
    fn from(sibling: Sibling) -> Self {
        let [id, selected] = [sibling.id, sibling.selected].map(|id| (id.partition, id.offset));
        Self(id, selected, sibling.is_duplicate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{LedgerEntry, Start, codec};

    #[test]
    fn stored_form_is_stable() {
        let json = "[[[1,7],[0,3],true],[[1,8],[0,3],false]]";
        let siblings: Siblings = serde_json::from_str(json).unwrap();
        let selected = PartitionSets::from_pairs([(0, 3)]);
        assert_eq!(siblings.of(&selected).count(), 2);
        assert_eq!(
            siblings.duplicates_of(&selected),
            PartitionSets::from_pairs([(1, 7)])
        );

        let start = LedgerEntry::Start(Start {
            siblings,
            ..Start::default()
        });
        let entry = String::from_utf8(codec::encode(&start)).unwrap();
        assert!(entry.contains(json), "{entry}");
    }
}
