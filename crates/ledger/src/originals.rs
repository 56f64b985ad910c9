//! The originals that a preview found for dead letters without a position.

use crate::dead_letter::DeadLetterId;
use redrive_kafka::{Coordinates, TopicPartition};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The originals that a replay found by value, by dead letter. Clones share them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<StoredOriginals>", into = "Vec<StoredOriginals>")]
pub struct FoundOriginals(Arc<BTreeMap<DeadLetterId, FoundOriginal>>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundOriginal {
    pub at: Coordinates,
    /// How often the message has returned from a replay.
    pub returns: u32,
}

/// The stored form, which names each partition once.
#[derive(Serialize, Deserialize)]
struct StoredOriginals {
    source: TopicPartition,
    returns: u32,
    /// The dead letter's partition and offset, and the original's offset.
    letters: Vec<(i32, i64, i64)>,
}

impl FoundOriginals {
    pub fn insert(&mut self, dead_letter: DeadLetterId, original: FoundOriginal) {
        Arc::make_mut(&mut self.0).insert(dead_letter, original);
    }

    pub fn get(&self, dead_letter: DeadLetterId) -> Option<&FoundOriginal> {
        self.0.get(&dead_letter)
    }

    pub fn iter(&self) -> impl Iterator<Item = (DeadLetterId, &FoundOriginal)> {
        self.0
            .iter()
            .map(|(dead_letter, original)| (*dead_letter, original))
    }

    pub fn count(&self) -> u64 {
        self.0.len() as u64
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl From<Vec<StoredOriginals>> for FoundOriginals {
    fn from(groups: Vec<StoredOriginals>) -> Self {
        let mut originals = Self::default();
        for StoredOriginals {
            source,
            returns,
            letters,
        } in groups
        {
            for (partition, offset, original) in letters {
                let at = Coordinates::new(&source.topic, source.partition, original);
                originals.insert(
                    DeadLetterId { partition, offset },
                    FoundOriginal { at, returns },
                );
            }
        }
        originals
    }
}

impl From<FoundOriginals> for Vec<StoredOriginals> {
    fn from(originals: FoundOriginals) -> Self {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (id, FoundOriginal { at, returns }) in originals.iter() {
            groups
                .entry((at.topic_partition(), *returns))
                .or_default()
                .push((id.partition, id.offset, at.offset));
        }
        groups
            .into_iter()
            .map(|((source, returns), letters)| StoredOriginals {
                source,
                returns,
                letters,
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{LedgerEntry, Start, codec};

    #[test]
    fn stored_form_is_stable() {
        let json = r#"[{"source":{"topic":"orders","partition":2},"returns":1,"letters":[[0,3,81],[1,0,7]]}]"#;
        let originals: FoundOriginals = serde_json::from_str(json).unwrap();
        let expected = FoundOriginal {
            at: Coordinates::new("orders", 2, 7),
            returns: 1,
        };
        assert_eq!(
            originals.get(DeadLetterId {
                partition: 1,
                offset: 0
            }),
            Some(&expected)
        );

        let entry = String::from_utf8(codec::encode(&LedgerEntry::Start(Start {
            originals,
            ..Start::default()
        })))
        .unwrap();
        assert!(entry.contains(json), "{entry}");
    }
}
