//! What a preview keeps of a record, however large that is. Pure.

use super::resolve::RecordFacts;
use super::select::Filter;
use super::topics::TopicFacts;
use crate::kafka::config;
use crate::kafka::partitioner::KeyHash;
use crate::kafka::record::{Compressed, Record};

#[derive(Clone, Copy)]
pub struct Glimpse {
    pub facts: RecordFacts,
    /// The part of the selection that its content does not match.
    pub miss: Option<Filter>,
    /// Of its key, in the order of [`KeyHash::ALL`], where that may matter.
    pub hashes: Option<[u32; 3]>,
    /// Its size once compressed, where it may not fit otherwise.
    compressed: Option<usize>,
}

/// What is worth working out.
#[derive(Clone, Copy)]
pub struct Wanted {
    /// Whether there are copies to compare records with.
    pub fingerprint: bool,
    pub hashes: bool,
    /// Bytes of a record that every target takes as it is.
    pub room: usize,
}

impl Glimpse {
    pub fn of(record: &Record, miss: Option<Filter>, wanted: Wanted) -> Self {
        let facts = RecordFacts::of(record, wanted.fingerprint);
        let hashes = record.key.as_ref().filter(|_| wanted.hashes).map(|key| KeyHash::ALL.map(|hash| hash.of(key)));
        let compressed = (facts.size > wanted.room && miss.is_none()).then(|| compressed_size(record, wanted.room));
        Self { facts, miss, hashes, compressed: compressed.flatten() }
    }

    /// Whether the target takes it with so many bytes more.
    pub fn fits(&self, target: &TopicFacts, added: usize) -> bool {
        let compressed = self.compressed.filter(|_| target.value(config::COMPRESSION) != Some("uncompressed"));
        let size = compressed.unwrap_or(usize::MAX).min(self.facts.size);
        target.most_bytes().is_none_or(|most| (size + added) as u64 <= most)
    }
}

fn compressed_size(record: &Record, room: usize) -> Option<usize> {
    Compressed::of(record.key.as_deref(), record.value.as_deref(), &record.headers, record.codec, room)
        .inspect_err(|error| tracing::warn!(%error, "a record can't be compressed, and counts with its whole size"))
        .ok()
        .map(|compressed| compressed.bytes.len())
}
