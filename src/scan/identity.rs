//! Which messages a pass has seen, by where their records are. Pure.
//!
//! A topic that was made anew counts its offsets from 0 again, so two messages can have been at the same place. The one that is
//! there is one; of those that are not, the copy tells which one it is.

use super::resolve::{Fingerprint, Payload};
use super::result::Sources;
use crate::kafka::{Coordinates, TopicPartition};
use std::collections::{HashMap, HashSet};

/// The low bits of an offset, which share a word with the copy's fingerprint. That leaves it 52: two copies that are taken for one
/// are a message that is never sent.
const LOW_BITS: u32 = 12;

#[derive(Clone, Debug, Default)]
pub struct Messages {
    places: HashMap<Payload, Sources>,
    /// By partition and the high bits of the offset.
    copies: HashMap<(TopicPartition, i64), HashSet<u64>>,
}

impl Messages {
    /// Whether the message was not seen before.
    pub fn add(&mut self, source: &Coordinates, payload: Payload, copy: Option<&Fingerprint>) -> bool {
        if let Some(copy) = copy {
            return self.copies.entry(block(source)).or_default().insert(word(source, copy));
        }
        self.places.entry(payload).or_default().entry(source.topic_partition()).or_default().insert(source.offset)
    }

    pub fn has(&self, source: &Coordinates, payload: Payload, copy: Option<&Fingerprint>) -> bool {
        let offsets = || self.places.get(&payload)?.get(&source.topic_partition());
        match copy {
            Some(copy) => self.copies.get(&block(source)).is_some_and(|words| words.contains(&word(source, copy))),
            None => offsets().is_some_and(|offsets| offsets.contains(source.offset)),
        }
    }
}

fn block(source: &Coordinates) -> (TopicPartition, i64) {
    (source.topic_partition(), source.offset >> LOW_BITS)
}

fn word(source: &Coordinates, copy: &Fingerprint) -> u64 {
    let content = u64::from_le_bytes(std::array::from_fn(|at| copy[at]));
    (content << LOW_BITS) | (source.offset.cast_unsigned() % (1 << LOW_BITS))
}

#[cfg(test)]
mod tests {
    use super::*;
    use sha2::{Digest, Sha256};

    #[test]
    fn each_copy_at_each_offset_is_a_message_of_its_own() {
        let mut seen = Messages::default();
        for offset in [0, 1, 4095, 4096, 1 << 51, i64::MAX] {
            let source = Coordinates::new("orders", 0, offset);
            for content in 0..1000_u32 {
                let copy: Fingerprint = Sha256::digest(content.to_be_bytes()).into();
                assert!(!seen.has(&source, Payload::Copy, Some(&copy)), "{content} at {offset}");
                assert!(seen.add(&source, Payload::Copy, Some(&copy)));
                assert!(
                    seen.has(&source, Payload::Copy, Some(&copy)) && !seen.add(&source, Payload::Copy, Some(&copy))
                );
            }
        }
    }
}
