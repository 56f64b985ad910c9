//! A compact set of messages, used to detect several dead letters of the same message. Pure.
//!
//! A recreated topic restarts its offsets at 0, so two messages can have had the same coordinates. A message that is still
//! in the topic is identified by its coordinates. The others are distinguished by the fingerprint of their embedded payload.

use super::resolve::{Fingerprint, PayloadSource};
use super::result::SourceOffsets;
use crate::kafka::{Coordinates, TopicPartition};
use std::collections::{HashMap, HashSet};

/// The low bits of an offset share a 64-bit word with the fingerprint. That leaves 52 bits for the fingerprint, which must
/// be enough: a collision means that a message is never sent.
const LOW_BITS: u32 = 12;

#[derive(Clone, Debug, Default)]
pub struct MessageSet {
    offsets: HashMap<PayloadSource, SourceOffsets>,
    /// Keyed by partition and the high bits of the offset.
    fingerprints: HashMap<(TopicPartition, i64), HashSet<u64>>,
}

impl MessageSet {
    /// Adds a message and returns whether it is new.
    pub fn insert(&mut self, source: &Coordinates, payload: PayloadSource, fingerprint: Option<&Fingerprint>) -> bool {
        if let Some(fingerprint) = fingerprint {
            return self.fingerprints.entry(block(source)).or_default().insert(pack(source, fingerprint));
        }
        self.offsets.entry(payload).or_default().entry(source.topic_partition()).or_default().insert(source.offset)
    }

    pub fn contains(&self, source: &Coordinates, payload: PayloadSource, fingerprint: Option<&Fingerprint>) -> bool {
        let offsets = || self.offsets.get(&payload)?.get(&source.topic_partition());
        match fingerprint {
            Some(fingerprint) => {
                self.fingerprints.get(&block(source)).is_some_and(|words| words.contains(&pack(source, fingerprint)))
            }
            None => offsets().is_some_and(|offsets| offsets.contains(source.offset)),
        }
    }
}

fn block(source: &Coordinates) -> (TopicPartition, i64) {
    (source.topic_partition(), source.offset >> LOW_BITS)
}

fn pack(source: &Coordinates, fingerprint: &Fingerprint) -> u64 {
    let content = u64::from_le_bytes(std::array::from_fn(|index| fingerprint[index]));
    (content << LOW_BITS) | (source.offset.cast_unsigned() % (1 << LOW_BITS))
}

#[cfg(test)]
mod tests {
    use super::*;
    use sha2::{Digest, Sha256};

    #[test]
    fn distinguishes_fingerprints_at_the_same_offset() {
        let mut seen = MessageSet::default();
        for offset in [0, 1, 4095, 4096, 1 << 51, i64::MAX] {
            let source = Coordinates::new("orders", 0, offset);
            for content in 0..1000_u32 {
                let fingerprint: Fingerprint = Sha256::digest(content.to_be_bytes()).into();
                assert!(!seen.contains(&source, PayloadSource::Embedded, Some(&fingerprint)), "{content} at {offset}");
                assert!(seen.insert(&source, PayloadSource::Embedded, Some(&fingerprint)));
                assert!(
                    seen.contains(&source, PayloadSource::Embedded, Some(&fingerprint))
                        && !seen.insert(&source, PayloadSource::Embedded, Some(&fingerprint))
                );
            }
        }
    }
}
