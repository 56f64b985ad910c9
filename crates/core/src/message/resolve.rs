//! Decides whether a message is sent from its original record or from the payload embedded in its
//! dead letter. Pure.
//!
//! The position in a dead letter is only a claim. It holds another record if the topic was
//! recreated, or copied to another cluster with shifted offsets. [`PositionClaim::check`] compares
//! the record with the rest of the dead letter. A scan also uses the topic IDs that the ledger and
//! the queue recorded earlier and, failing all that, the order of timestamps: a message is older
//! than its dead letter unless a clock is wrong.

use super::belonging::PositionDoubt;
use super::timeline::Age;
use crate::kafka::record::Record;
use crate::ledger::dead_letter::Marks;
use crate::message::Answer;
use crate::message::original::PositionClaim;
use crate::time::Millis;
use highway::{HighwayHash, HighwayHasher, Key};
use std::hash::{BuildHasher, DefaultHasher, Hash, Hasher, RandomState};
use std::sync::LazyLock;

/// The tolerated difference between the clocks of producers, brokers and the operator, in
/// milliseconds.
pub const MAX_CLOCK_SKEW: Millis = 10_000;

/// A hash that identifies a key and value without holding them in memory. Each process computes
/// different ones, so they must not be stored.
pub type Fingerprint = [u8; 32];

/// The part of a fingerprint that depends on the value. The rest depends on the key.
pub const VALUE_PART: usize = 24;

/// With a secret key, a producer cannot craft two values that have one fingerprint.
static FINGERPRINT_KEY: LazyLock<Key> = LazyLock::new(|| {
    let random = RandomState::new();
    Key(std::array::from_fn(|word| random.hash_one(word)))
});

/// Hashes the key and value. Null and empty hash differently.
pub fn fingerprint(record: &Record) -> Fingerprint {
    let mut fingerprint = Fingerprint::default();
    if let Some(value) = &record.value {
        let words = HighwayHasher::new(*FINGERPRINT_KEY).hash256(value);
        fingerprint.copy_from_slice(words.map(u64::to_le_bytes).as_flattened());
    }

    let key = KeyDigest::from_record(record).map_or(0, |key| key.0);
    fingerprint[VALUE_PART..].copy_from_slice(&key.to_le_bytes());
    fingerprint
}

/// What a scan needs to know about a record before it is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordInfo {
    /// Milliseconds since the epoch, or -1 if the record has no timestamp.
    pub timestamp: Millis,
    /// The record's size in a record batch.
    pub size: usize,
    /// `None` if there is no embedded payload to compare it with.
    pub fingerprint: Option<Fingerprint>,
    pub key: Option<KeyDigest>,
    pub text_key: Option<u64>,
    /// Set only for a source record that a scan has fetched.
    pub marks: Marks,
}

/// A hash of a record key, because keeping the keys would take too much memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyDigest(u64);

impl KeyDigest {
    pub fn new(key: &[u8]) -> Self {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        Self(hasher.finish())
    }

    pub fn from_record(record: &Record) -> Option<Self> {
        record.key.as_deref().map(Self::new)
    }
}

impl RecordInfo {
    pub fn new(record: &Record, with_fingerprint: bool) -> Self {
        Self {
            timestamp: record.timestamp,
            size: record.framed_size(),
            fingerprint: with_fingerprint.then(|| fingerprint(record)),
            key: KeyDigest::from_record(record),
            text_key: text_key(record),
            marks: Marks::default(),
        }
    }
}

/// Where the content of a message can be read from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PayloadSource {
    /// The source topic still has the original record.
    Original,
    /// Only the key and value embedded in the dead letter are left, without headers.
    Embedded,
    Unavailable,
}

impl PositionClaim {
    /// Resolves a message again when it is edited or sent, because the record may have changed
    /// since the scan. `is_replaced` is the scan's result.
    pub fn resolve_again(&self, record: Option<&Record>, is_replaced: bool) -> Resolution {
        // Only a contradiction matters now, so the record is hashed only if that can show one.
        let info = record
            .map(|record| RecordInfo::new(record, self.has_exact_value && self.embedded.is_some()));
        self.choose_payload(info.as_ref(), is_replaced)
    }

    /// `is_replaced` is set if other evidence shows that the position no longer refers to the
    /// message.
    fn choose_payload(&self, record: Option<&RecordInfo>, is_replaced: bool) -> Resolution {
        let is_original = record.map_or(Answer::Unknown, |record| self.check(record));
        let replaced = is_replaced || is_original == Answer::No;
        let payload = if record.is_some() && !replaced {
            PayloadSource::Original
        } else if self.embedded.is_some() {
            PayloadSource::Embedded
        } else {
            PayloadSource::Unavailable
        };
        Resolution {
            payload,
            replaced,
            is_original,
            doubt: PositionDoubt::None,
        }
    }
}

/// The evidence in and about a dead letter that identifies its original record.
#[derive(Clone, Copy, Debug)]
pub struct OriginalEvidence {
    /// When it was dead-lettered, in milliseconds since the epoch.
    pub timestamp: Millis,
    pub claim: PositionClaim,
    pub age: Age,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resolution {
    pub payload: PayloadSource,
    /// The source coordinates no longer refer to this message.
    pub replaced: bool,
    /// What the record at those coordinates shows. It is unknown if there is none, or if it was not
    /// read.
    pub is_original: Answer,
    pub doubt: PositionDoubt,
}

/// Resolves a dead letter during a scan, given the record at its source coordinates. The order of
/// timestamps counts as evidence only if neither the dead letter nor topic IDs say more.
pub fn resolve(
    OriginalEvidence {
        timestamp,
        claim,
        age,
    }: OriginalEvidence,
    record: Option<&RecordInfo>,
    now: Millis,
) -> Resolution {
    let is_out_of_order = |record: Millis| match age {
        Age::Current | Age::Earlier => false,
        Age::Unknown => is_newer(record, timestamp.saturating_add(MAX_CLOCK_SKEW), now),
        // The dead letter is the new topic's only if that record was written before it. A timestamp
        // from the time of the old topic, as after a restore, does not say when that was.
        Age::DuringRecreation { old_id_seen_at } => {
            record < old_id_seen_at || is_newer(record, timestamp, now)
        }
    };
    let is_another_record = claim.timestamp.is_none()
        && record.is_some_and(|record| {
            claim.check(record) == Answer::Unknown && is_out_of_order(record.timestamp)
        });
    claim.choose_payload(record, age == Age::Earlier || is_another_record)
}

/// Whether a record is newer than the dead letter that names it. An impossible timestamp only shows
/// that a clock is wrong.
pub fn is_newer(record: Millis, dead_letter: Millis, now: Millis) -> bool {
    record > dead_letter && !is_implausible(record, now) && !is_too_early(dead_letter)
}

/// Whether a dead letter's timestamp is before 2020, when no broker wrote dead letters.
pub fn is_too_early(dead_letter: Millis) -> bool {
    dead_letter < 1_577_836_800_000
}

/// Whether a timestamp is in the future by more than the tolerated clock skew.
pub fn is_implausible(time: Millis, now: Millis) -> bool {
    time > now + MAX_CLOCK_SKEW
}

/// Hashes a key that is plain text, such as `order-17`. A serializer may write JSON or a binary key
/// differently, but not that.
pub fn text_key(record: &Record) -> Option<u64> {
    let key = record.key.as_deref()?;
    if key.is_empty()
        || !key
            .iter()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_.:/@".contains(byte))
    {
        return None;
    }
    // A UUID or a hex number may be written in another case.
    let mut hasher = DefaultHasher::new();
    for byte in key.iter() {
        hasher.write_u8(byte.to_ascii_lowercase());
    }
    Some(hasher.finish())
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    const START: Millis = 1_790_000_000_000;
    const NOW: Millis = START + 1_000_000;

    fn record(timestamp: Millis, value: &str) -> RecordInfo {
        let value = Some(value.as_bytes().to_vec().into());
        let record = Record {
            partition: 0,
            offset: 0,
            timestamp: START + timestamp,
            key: None,
            value,
            headers: Default::default(),
            codec: None,
            producer_id: -1,
        };
        RecordInfo::new(&record, true)
    }

    fn exact(embedded: Option<&str>) -> PositionClaim {
        PositionClaim {
            text_key: None,
            timestamp: None,
            embedded: embedded.and_then(|value| record(0, value).fingerprint),
            is_exact: true,
            has_exact_value: true,
        }
    }

    fn reserialized(embedded: &str) -> PositionClaim {
        PositionClaim {
            is_exact: false,
            has_exact_value: false,
            ..exact(Some(embedded))
        }
    }

    fn at(timestamp: Millis, claim: PositionClaim) -> PositionClaim {
        PositionClaim {
            timestamp: Some(START + timestamp),
            ..claim
        }
    }

    fn dead_letter(embedded: Option<&str>) -> OriginalEvidence {
        OriginalEvidence {
            timestamp: START + 500_000,
            claim: exact(embedded),
            age: Age::Unknown,
        }
    }

    #[test]
    fn only_another_timestamp_or_other_exact_bytes_contradict_a_position() {
        use Answer::{No, Unknown, Yes};
        let rows = [
            (exact(None), Unknown),
            (exact(Some("a")), Yes),
            (exact(Some("b")), No),
            (reserialized("a"), Yes),
            (reserialized("b"), Unknown),
            (at(7, exact(None)), Unknown),
            (at(8, exact(None)), No),
            (at(7, exact(Some("b"))), No),
            (at(7, reserialized("a")), Yes),
            (at(7, reserialized("b")), Unknown),
            (at(8, reserialized("a")), No),
            (at(6, reserialized("b")), No),
        ];
        for (claim, expected) in rows {
            assert_eq!(claim.check(&record(7, "a")), expected, "{claim:?}");
        }
    }

    #[test]
    fn prefers_original_unless_replaced() {
        use PayloadSource::{Embedded, Original, Unavailable};
        let during_recreation = Age::DuringRecreation {
            old_id_seen_at: START + 490_000,
        };
        let rows = [
            (
                dead_letter(None),
                Some(record(499_000, "a")),
                Original,
                false,
            ),
            (
                dead_letter(None),
                Some(record(505_000, "a")),
                Original,
                false,
            ),
            (
                dead_letter(None),
                Some(record(511_000, "a")),
                Unavailable,
                true,
            ),
            (
                dead_letter(None),
                Some(record(2_000_000, "a")),
                Original,
                false,
            ),
            (
                OriginalEvidence {
                    timestamp: 5,
                    ..dead_letter(None)
                },
                Some(record(499_000, "a")),
                Original,
                false,
            ),
            (dead_letter(None), None, Unavailable, false),
            (
                OriginalEvidence {
                    age: during_recreation,
                    ..dead_letter(None)
                },
                Some(record(499_000, "a")),
                Original,
                false,
            ),
            (
                OriginalEvidence {
                    age: during_recreation,
                    ..dead_letter(None)
                },
                Some(record(505_000, "a")),
                Unavailable,
                true,
            ),
            (
                OriginalEvidence {
                    age: during_recreation,
                    ..dead_letter(None)
                },
                Some(record(489_000, "a")),
                Unavailable,
                true,
            ),
            (
                OriginalEvidence {
                    age: during_recreation,
                    ..dead_letter(Some("a"))
                },
                Some(record(489_000, "a")),
                Original,
                false,
            ),
            (
                dead_letter(Some("a")),
                Some(record(499_000, "a")),
                Original,
                false,
            ),
            (
                dead_letter(Some("a")),
                Some(record(499_000, "b")),
                Embedded,
                true,
            ),
            (
                dead_letter(Some("a")),
                Some(record(511_000, "a")),
                Original,
                false,
            ),
            (dead_letter(Some("a")), None, Embedded, false),
            (
                OriginalEvidence {
                    age: Age::Current,
                    ..dead_letter(None)
                },
                Some(record(511_000, "a")),
                Original,
                false,
            ),
            (
                OriginalEvidence {
                    age: Age::Current,
                    ..dead_letter(Some("a"))
                },
                Some(record(511_000, "b")),
                Embedded,
                true,
            ),
            // A copy that was serialized again differs from its original, so only timestamps count.
            (
                OriginalEvidence {
                    claim: reserialized("a"),
                    ..dead_letter(None)
                },
                Some(record(499_000, "b")),
                Original,
                false,
            ),
            (
                OriginalEvidence {
                    claim: reserialized("a"),
                    ..dead_letter(None)
                },
                Some(record(511_000, "b")),
                Embedded,
                true,
            ),
            // The recorded timestamp decides, whatever the producer's clock or the topic's ID
            // suggests.
            (
                OriginalEvidence {
                    claim: at(511_000, reserialized("a")),
                    ..dead_letter(None)
                },
                Some(record(511_000, "b")),
                Original,
                false,
            ),
            (
                OriginalEvidence {
                    claim: at(5, reserialized("a")),
                    age: Age::Current,
                    ..dead_letter(None)
                },
                Some(record(6, "b")),
                Embedded,
                true,
            ),
            (
                OriginalEvidence {
                    claim: at(5, exact(None)),
                    ..dead_letter(None)
                },
                Some(record(6, "b")),
                Unavailable,
                true,
            ),
            (
                OriginalEvidence {
                    age: Age::Earlier,
                    ..dead_letter(None)
                },
                Some(record(499_000, "a")),
                Unavailable,
                true,
            ),
            (
                OriginalEvidence {
                    age: Age::Earlier,
                    ..dead_letter(Some("a"))
                },
                None,
                Embedded,
                true,
            ),
        ];
        for (dead_letter, source, payload, replaced) in rows {
            let resolution = resolve(dead_letter, source.as_ref(), NOW);
            assert_eq!(
                (resolution.payload, resolution.replaced),
                (payload, replaced),
                "{dead_letter:?} {source:?}"
            );
        }
    }

    #[test]
    fn known_replacement_overrides_matching_content() {
        let content = Some("a");
        let choose = |embedded, replaced| {
            exact(embedded)
                .choose_payload(Some(&record(0, "a")), replaced)
                .payload
        };
        assert_eq!(
            [choose(content, false), choose(None, false)],
            [PayloadSource::Original; 2]
        );
        assert_eq!(
            [choose(content, true), choose(None, true)],
            [PayloadSource::Embedded, PayloadSource::Unavailable]
        );
    }

    #[test]
    fn null_and_empty_have_different_fingerprints() {
        let record = |key: Option<&[u8]>, value: Option<&[u8]>| Record {
            partition: 0,
            offset: 0,
            timestamp: 0,
            key: key.map(Bytes::copy_from_slice),
            value: value.map(Bytes::copy_from_slice),
            headers: Default::default(),
            codec: None,
            producer_id: -1,
        };
        let contents = [
            record(None, None),
            record(Some(b""), None),
            record(None, Some(b"")),
            record(Some(b"a"), Some(b"")),
            record(Some(b""), Some(b"a")),
        ];
        let distinct: std::collections::BTreeSet<_> = contents.iter().map(fingerprint).collect();
        assert_eq!(distinct.len(), contents.len());
    }
}
