//! Decides whether a message is sent from its original record or from the payload embedded in its dead letter. Pure.
//!
//! A recreated topic restarts its offsets at 0, so the source coordinates of a dead letter may hold a different record. Three
//! things detect that: the embedded payload, the topic IDs that the ledger and the queue recorded earlier, and, failing
//! those, timestamps: a message is older than its dead letter unless a clock is wrong.

use super::timeline::Age;
use crate::kafka::record::Record;
use crate::time::Millis;
use sha2::{Digest, Sha256};
use std::hash::{DefaultHasher, Hash, Hasher};

/// The tolerated difference between the clocks of producers, brokers and the operator, in milliseconds.
pub const MAX_CLOCK_SKEW: Millis = 10_000;

/// A hash that identifies a key and value without holding them in memory.
pub type Fingerprint = [u8; 32];

/// Hashes the key and value. Null and empty hash differently.
pub fn fingerprint(record: &Record) -> Fingerprint {
    let mut hash = Sha256::new();
    for part in [&record.key, &record.value] {
        let length = part.as_ref().map_or(-1, |bytes| bytes.len() as i64);
        hash.update(length.to_be_bytes());
        hash.update(part.as_deref().unwrap_or_default());
    }
    hash.finalize().into()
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
}

/// A hash of a record key, because keeping the keys would take too much memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyDigest(u64);

impl KeyDigest {
    pub fn from_record(record: &Record) -> Option<Self> {
        let hash = |key| {
            let mut hasher = DefaultHasher::new();
            Hash::hash(key, &mut hasher);
            Self(hasher.finish())
        };
        record.key.as_ref().map(hash)
    }
}

impl RecordInfo {
    pub fn new(record: &Record, with_fingerprint: bool) -> Self {
        Self {
            timestamp: record.timestamp,
            size: record.framed_size(),
            fingerprint: with_fingerprint.then(|| fingerprint(record)),
            key: KeyDigest::from_record(record),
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

/// The evidence in and about a dead letter that identifies its original record.
#[derive(Clone, Copy, Debug)]
pub struct Evidence {
    /// When it was dead-lettered, in milliseconds since the epoch.
    pub timestamp: Millis,
    /// The fingerprint of the embedded payload, if there is one.
    pub embedded: Option<Fingerprint>,
    /// If the embedded payload is not exact, it says nothing about the record at the source coordinates.
    pub is_exact: bool,
    pub age: Age,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resolution {
    pub payload: PayloadSource,
    /// The source coordinates no longer refer to this message.
    pub replaced: bool,
}

/// What is at a dead letter's source coordinates.
#[derive(Clone, Copy, Debug)]
pub enum SourceRecord {
    Missing,
    /// It has a fingerprint only if there is an exact embedded payload to compare it with.
    Present(Option<Fingerprint>),
}

/// Chooses between the original record and the embedded payload. A scan and a running replay both decide with this function.
///
/// `known_replaced` is set if evidence other than the content shows that the coordinates refer to a different message.
pub fn choose_payload(embedded: Option<Fingerprint>, source: SourceRecord, known_replaced: bool) -> Resolution {
    let differs =
        matches!(source, SourceRecord::Present(content @ Some(_)) if embedded.is_some() && content != embedded);
    let replaced = known_replaced || differs;
    let payload = if matches!(source, SourceRecord::Present(_)) && !replaced {
        PayloadSource::Original
    } else if embedded.is_some() {
        PayloadSource::Embedded
    } else {
        PayloadSource::Unavailable
    };
    Resolution { payload, replaced }
}

/// Resolves a dead letter during a scan, given the record at its source coordinates. Timestamps count as evidence only if
/// neither an embedded payload nor topic IDs settle the question.
pub fn resolve(dead_letter: Evidence, record: Option<&RecordInfo>, now: Millis) -> Resolution {
    // Right around a known recreation, a newer record is far more likely to be another message than a sign of clock skew.
    let skew = if dead_letter.age == Age::DuringRecreation { 0 } else { MAX_CLOCK_SKEW };
    let can_compare = dead_letter.embedded.is_some() && dead_letter.is_exact;
    let needs_timestamps = !can_compare && dead_letter.age != Age::Current;
    let is_newer = |record: &RecordInfo| is_newer(record.timestamp, dead_letter.timestamp.saturating_add(skew), now);
    let is_too_new = needs_timestamps && record.is_some_and(is_newer);
    let present = |record: &RecordInfo| SourceRecord::Present(record.fingerprint.filter(|_| can_compare));
    let source = record.map_or(SourceRecord::Missing, present);
    choose_payload(dead_letter.embedded, source, dead_letter.age == Age::Earlier || is_too_new)
}

/// Whether a record is newer than the dead letter that names it. An impossible timestamp only shows that a clock is wrong.
fn is_newer(record: Millis, dead_letter: Millis, now: Millis) -> bool {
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
        };
        RecordInfo::new(&record, true)
    }

    fn dead_letter(embedded: Option<&str>) -> Evidence {
        Evidence {
            is_exact: true,
            timestamp: START + 500_000,
            embedded: embedded.and_then(|value| record(0, value).fingerprint),
            age: Age::Unknown,
        }
    }

    #[test]
    fn prefers_original_unless_replaced() {
        use PayloadSource::{Embedded, Original, Unavailable};
        let rows = [
            (dead_letter(None), Some(record(499_000, "a")), Original, false),
            (dead_letter(None), Some(record(505_000, "a")), Original, false),
            (dead_letter(None), Some(record(511_000, "a")), Unavailable, true),
            (dead_letter(None), Some(record(2_000_000, "a")), Original, false),
            (Evidence { timestamp: 5, ..dead_letter(None) }, Some(record(499_000, "a")), Original, false),
            (dead_letter(None), None, Unavailable, false),
            (Evidence { age: Age::DuringRecreation, ..dead_letter(None) }, Some(record(499_000, "a")), Original, false),
            (
                Evidence { age: Age::DuringRecreation, ..dead_letter(None) },
                Some(record(505_000, "a")),
                Unavailable,
                true,
            ),
            (dead_letter(Some("a")), Some(record(499_000, "a")), Original, false),
            (dead_letter(Some("a")), Some(record(499_000, "b")), Embedded, true),
            (dead_letter(Some("a")), Some(record(511_000, "a")), Original, false),
            (dead_letter(Some("a")), None, Embedded, false),
            (Evidence { age: Age::Current, ..dead_letter(None) }, Some(record(511_000, "a")), Original, false),
            (Evidence { age: Age::Current, ..dead_letter(Some("a")) }, Some(record(511_000, "b")), Embedded, true),
            // A copy that was serialized again differs from its original, so only timestamps count.
            (Evidence { is_exact: false, ..dead_letter(Some("a")) }, Some(record(499_000, "b")), Original, false),
            (Evidence { is_exact: false, ..dead_letter(Some("a")) }, Some(record(511_000, "b")), Embedded, true),
            (Evidence { age: Age::Earlier, ..dead_letter(None) }, Some(record(499_000, "a")), Unavailable, true),
            (Evidence { age: Age::Earlier, ..dead_letter(Some("a")) }, None, Embedded, true),
        ];
        for (dead_letter, source, payload, replaced) in rows {
            assert_eq!(
                resolve(dead_letter, source.as_ref(), NOW),
                Resolution { payload, replaced },
                "{dead_letter:?} {source:?}"
            );
        }
    }

    #[test]
    fn known_replacement_overrides_matching_content() {
        let content = record(0, "a").fingerprint;
        let choose = |embedded, replaced| choose_payload(embedded, SourceRecord::Present(content), replaced).payload;
        assert_eq!([choose(content, false), choose(None, false)], [PayloadSource::Original; 2]);
        assert_eq!([choose(content, true), choose(None, true)], [PayloadSource::Embedded, PayloadSource::Unavailable]);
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
