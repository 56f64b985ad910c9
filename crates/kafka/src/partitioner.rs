//! The default partitioners of common clients, so that a replayed record lands in the partition its
//! original producer would choose.

use serde::{Deserialize, Serialize};

/// The murmur2 seed and constants from `org.apache.kafka.common.utils.Utils`.
const SEED: u32 = 0x9747_b28c;
const MIX: u32 = 0x5bd1_e995;
const SHIFT: u32 = 24;

/// The default key hash of a family of clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyHash {
    /// Used by the Java client.
    #[default]
    Murmur2,
    /// Used by librdkafka.
    Crc32,
    /// Used by Sarama.
    Fnv1a,
}

impl KeyHash {
    pub const ALL: [Self; 3] = [Self::Murmur2, Self::Crc32, Self::Fnv1a];

    /// Hashes a key. The partition is the hash modulo the partition count.
    pub fn hash_key(self, key: &[u8]) -> u32 {
        match self {
            Self::Murmur2 => murmur2(key) & 0x7fff_ffff,
            Self::Crc32 => crc32(key),
            Self::Fnv1a => fnv1a(key).cast_signed().unsigned_abs(),
        }
    }

    /// Returns the partition for a key. An empty key is hashed like any other; the caller places
    /// records with a null key.
    pub fn partition(self, key: &[u8], partitions: i32) -> i32 {
        (self.hash_key(key) % partitions.max(1).cast_unsigned()).cast_signed()
    }
}

fn crc32(data: &[u8]) -> u32 {
    let mut crc = flate2::Crc::new();
    crc.update(data);
    crc.sum()
}

fn fnv1a(data: &[u8]) -> u32 {
    data.iter().fold(0x811c_9dc5, |hash, byte| {
        (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193)
    })
}

fn murmur2(data: &[u8]) -> u32 {
    let (words, rest) = data.as_chunks::<4>();
    let length = data.len() as u32;
    let mut hash = words.iter().fold(SEED ^ length, |hash, word| {
        let word = u32::from_le_bytes(*word).wrapping_mul(MIX);
        hash.wrapping_mul(MIX) ^ (word ^ (word >> SHIFT)).wrapping_mul(MIX)
    });
    if !rest.is_empty() {
        let tail = rest.iter().enumerate().fold(0, |tail, (index, byte)| {
            tail | u32::from(*byte) << (8 * index)
        });
        hash = (hash ^ tail).wrapping_mul(MIX);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(MIX);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The vectors come from Kafka's own murmur2 test.
    #[test]
    fn murmur2_matches_java_client() {
        let table: [(&[u8], i32); 6] = [
            (b"21", -973_932_308),
            (b"foobar", -790_332_482),
            (b"a-little-bit-long-string", -985_981_536),
            (b"a-little-bit-longer-string", -1_486_304_829),
            (
                b"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8",
                -58_897_971,
            ),
            (b"abc", 479_470_107),
        ];
        for (key, hash) in table {
            assert_eq!(
                murmur2(key).cast_signed(),
                hash,
                "{}",
                String::from_utf8_lossy(key)
            );
        }
    }

    #[test]
    fn every_key_has_a_partition() {
        for key in [
            b"".as_slice(),
            b"a",
            b"ab",
            b"abc",
            b"abcd",
            b"\xff\xff\xff\xff\xff",
        ] {
            for partitions in [1, 2, 3, 7, 1000] {
                assert!(
                    KeyHash::ALL
                        .iter()
                        .all(|hash| (0..partitions).contains(&hash.partition(key, partitions)))
                );
            }
        }
    }
}
