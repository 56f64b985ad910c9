//! A few dozen finished replays, and what must be known about them while they are evicted.

use super::hash;
use crate::replay_history::{ReplayHistory, StartedReplay};
use redrive_kafka::offset_set::OffsetSet;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::OnceLock;

/// A block is full at this much JSON. Larger blocks would compress little better, and take longer
/// to decode for one lookup.
const BLOCK_BYTES: usize = 64 << 10;
const COMPRESSION_LEVEL: i32 = 1;
/// Roughly what stays in memory of an evicted block: its summary, and its keys and bounds in the
/// indexes.
const INDEX_BYTES: usize = 2 << 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Block {
    /// The replays. The cell is empty while the block is evicted.
    body: OnceLock<Body>,
    /// The bytes of JSON that were added.
    size: usize,
    /// A hash of the additions and removals, which tells whether the block has changed.
    checksum: u64,
    /// The positions of the replays' entries in the ledger.
    pub entries: OffsetSet,
    /// The number of replays of each group.
    replays_by_group: Vec<(String, usize)>,
    /// The times of the earliest and the latest start.
    pub first_start: i64,
    pub last_start: i64,
    /// For each dead-letter partition, an offset above all that the replays have seen. It is
    /// cleared when the block expires.
    pub dead_letter_ends: BTreeMap<i32, i64>,
    /// Whether Kafka has deleted those dead letters.
    pub is_expired: bool,
}

/// A sequence of JSON values.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Body {
    Plain(Vec<u8>),
    Compressed { bytes: Box<[u8]>, size: usize },
}

impl Default for Block {
    fn default() -> Self {
        Self {
            body: Body::Plain(Vec::new()).into(),
            size: 0,
            checksum: 0,
            entries: OffsetSet::new(),
            replays_by_group: Vec::new(),
            first_start: i64::MAX,
            last_start: i64::MIN,
            dead_letter_ends: BTreeMap::new(),
            is_expired: false,
        }
    }
}

impl Block {
    pub fn add(&mut self, replay: &StartedReplay) {
        self.append(to_json(replay));
        self.summarize(replay);
    }

    /// Appends to the body, which stays plain text until the block is full.
    fn append(&mut self, added: Vec<u8>) {
        self.size += added.len();
        self.checksum = hash((self.checksum, &added));

        let mut json = match self.body.take() {
            Some(Body::Plain(json)) => json,
            body => body
                .expect("only full blocks are evicted")
                .json()
                .into_owned(),
        };
        json.extend(added);

        let body = if self.is_full() {
            Body::compressed(&json)
        } else {
            Body::Plain(json)
        };
        self.body = body.into();
    }

    /// Updates what stays known about the block while it is evicted.
    fn summarize(&mut self, replay: &StartedReplay) {
        let start = replay.start();
        self.entries.union_with(&replay.entries);
        match self
            .replays_by_group
            .iter_mut()
            .find(|(group, _)| *group == start.group)
        {
            Some((_, count)) => *count += 1,
            None => self.replays_by_group.push((start.group.clone(), 1)),
        }
        self.first_start = self.first_start.min(start.at);
        self.last_start = self.last_start.max(start.at);

        let handled = start
            .selected
            .spans()
            .into_iter()
            .chain(start.redundant.spans());
        let handled_ends = handled.map(|span| (span.partition, span.until));
        for (partition, end) in handled_ends.chain(start.dead_letter_ends.clone()) {
            let highest = self.dead_letter_ends.entry(partition).or_default();
            *highest = end.max(*highest);
        }
    }

    pub fn remove(&mut self, uid: &str) -> Option<ReplayHistory> {
        let mut replays = self.read();
        let index = replays
            .iter()
            .position(|replay| replay.start.as_ref().is_some_and(|start| start.uid == uid))?;
        let replay = replays.remove(index);

        self.body = Body::of(&replays).into();
        self.checksum = hash((self.checksum, uid));
        self.entries.subtract(&replay.entries);
        for (group, count) in &mut self.replays_by_group {
            *count -= usize::from(replay.is_for_group(group));
        }
        Some(replay)
    }

    /// Decodes the replays.
    ///
    /// # Panics
    ///
    /// If the block is evicted. Answering without it could send a message twice.
    pub fn read(&self) -> Vec<ReplayHistory> {
        let json = self
            .body
            .get()
            .expect("an evicted block is loaded before a lookup needs it")
            .json();
        let replays = serde_json::Deserializer::from_slice(&json).into_iter();
        replays
            .map(|replay| replay.expect("a block holds what was serialized into it"))
            .collect()
    }

    pub fn compress(&mut self) {
        if let Some(Body::Plain(json)) = self.body.get() {
            self.body = Body::compressed(json).into();
        }
    }

    pub fn evict(&mut self) {
        self.body.take();
    }

    /// Fills an evicted block with the replays that were read from its entries.
    pub fn restore(&self, replays: &[ReplayHistory]) {
        self.body.get_or_init(|| Body::of(replays));
    }

    pub fn is_loaded(&self) -> bool {
        self.body.get().is_some()
    }

    /// Estimates the memory that the block takes, with its part of the archive's indexes.
    pub fn memory_bytes(&self) -> usize {
        let body = match self.body.get() {
            Some(Body::Plain(json)) => json.capacity(),
            Some(Body::Compressed { bytes, .. }) => bytes.len(),
            None => 0,
        };
        body + INDEX_BYTES
    }

    pub fn is_full(&self) -> bool {
        self.size >= BLOCK_BYTES
    }

    pub fn checksum(&self) -> u64 {
        self.checksum
    }

    pub fn replays_of(&self, group: &str) -> usize {
        self.replays_by_group
            .iter()
            .find(|(name, _)| name == group)
            .map_or(0, |(_, count)| *count)
    }
}

impl Body {
    fn of(replays: &[ReplayHistory]) -> Self {
        Self::compressed(&replays.iter().flat_map(to_json).collect::<Vec<_>>())
    }

    fn compressed(json: &[u8]) -> Self {
        let bytes = zstd::bulk::compress(json, COMPRESSION_LEVEL)
            .expect("compressing into memory cannot fail");
        // The copy frees a buffer that has room for the worst case.
        Self::Compressed {
            bytes: bytes.as_slice().into(),
            size: json.len(),
        }
    }

    fn json(&self) -> Cow<'_, [u8]> {
        match self {
            Self::Plain(json) => json.into(),
            Self::Compressed { bytes, size } => zstd::bulk::decompress(bytes, *size)
                .expect("a block holds what was compressed into it")
                .into(),
        }
    }
}

fn to_json(replay: &ReplayHistory) -> Vec<u8> {
    serde_json::to_vec(replay).expect("every entry can be serialized as JSON")
}
