//! The entry that records where a group went back to, so that it receives records again that had failed.

use crate::Position;
use redrive_kafka::TopicId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Beyond this, the oldest two are merged into one that covers both.
const MAX_REWINDS: usize = 16;

/// All rewinds of one group. The entry replaces the group's previous one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rewinds {
    pub group: String,
    /// Oldest first.
    pub rewinds: Vec<Rewind>,
    pub at: i64,
}

/// The group's offsets moved back, or a consumer restarted below a record that had failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rewind {
    /// The end offsets of the dead-letter topic before the rewind. A record that fails again appears after them.
    pub dead_letter_ends: BTreeMap<i32, i64>,
    /// The first offset that the group may receive again, by topic ID and partition.
    pub offsets: BTreeMap<TopicId, BTreeMap<i32, i64>>,
}

impl Rewinds {
    /// Adding a rewind for a second time changes nothing.
    pub fn add(&mut self, rewind: &Rewind) {
        if self.rewinds.iter().any(|known| known.includes(rewind)) {
            return;
        }
        // A consumer that crashes in a loop restarts at the same offset each time.
        self.rewinds.retain(|known| !rewind.includes(known));
        self.rewinds.push(rewind.clone());
        if self.rewinds.len() > MAX_REWINDS {
            let oldest = self.rewinds.remove(0);
            oldest.positions().for_each(|(id, partition, offset)| self.rewinds[0].insert(id, partition, offset));
        }
    }
}

impl Rewind {
    pub fn insert(&mut self, id: TopicId, partition: i32, offset: i64) {
        let lowest = self.offsets.entry(id).or_default().entry(partition).or_insert(offset);
        *lowest = offset.min(*lowest);
    }

    /// Whether the group receives this record again, or may if it is unknown which topic held it.
    pub fn covers(&self, record: Position<'_>) -> bool {
        if record.id.is_nil() {
            return self.offsets.keys().any(|id| self.reaches(*id, record.partition, record.offset));
        }
        self.reaches(record.id, record.partition, record.offset)
    }

    /// Whether this dead letter was written before the rewind.
    pub fn follows(&self, partition: i32, offset: i64) -> bool {
        offset < self.dead_letter_ends.get(&partition).copied().unwrap_or(0)
    }

    fn reaches(&self, id: TopicId, partition: i32, offset: i64) -> bool {
        self.offsets.get(&id).and_then(|offsets| offsets.get(&partition)).is_some_and(|first| *first <= offset)
    }

    fn includes(&self, other: &Self) -> bool {
        other.dead_letter_ends.iter().all(|(partition, end)| self.follows(*partition, end - 1))
            && other.positions().all(|(id, partition, offset)| self.reaches(id, partition, offset))
    }

    fn positions(&self) -> impl Iterator<Item = (TopicId, i32, i64)> {
        self.offsets
            .iter()
            .flat_map(|(id, offsets)| offsets.iter().map(|(partition, offset)| (*id, *partition, *offset)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{LedgerEntry, codec};

    const ID: TopicId = TopicId::from_u128(1);

    fn rewinds(ends_and_offsets: impl Iterator<Item = (i64, i64)>) -> Rewinds {
        let mut all = Rewinds { group: "shop/billing".into(), ..Rewinds::default() };
        for (end, offset) in ends_and_offsets {
            all.add(&Rewind { dead_letter_ends: [(0, end)].into(), offsets: [(ID, [(0, offset)].into())].into() });
        }
        all
    }

    #[test]
    fn crash_loop_leaves_one_rewind() {
        let last = Rewind { dead_letter_ends: [(0, 99)].into(), offsets: [(ID, [(0, 7)].into())].into() };
        assert_eq!(rewinds((1..100).map(|end| (end, 7))).rewinds, [last]);
    }

    #[test]
    fn entry_is_bounded_and_forgets_no_record() {
        let all = rewinds((1..100).map(|end| (end, end)));
        assert_eq!(all.rewinds.len(), MAX_REWINDS);
        assert!(all.rewinds[0].reaches(ID, 0, 1) && all.rewinds[0].follows(0, 0));

        let entry = LedgerEntry::Rewinds(all);
        let value = codec::encode(&entry);
        assert!(value.starts_with(br#"{"v":3,"#));
        assert_eq!(codec::decode(entry.key(ID).as_bytes(), Some(&value)).unwrap(), entry);
    }
}
