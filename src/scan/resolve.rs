//! Whether the record at a dead letter's source coordinates is the message it stands for, and what is sent if not. Pure.
//!
//! A topic that is deleted and made anew under its name counts its offsets from 0 again: then other records are where the
//! messages were. What tells them apart is the copy in the dead letter, the topic's id, which ledger and ShareGroupDLQ know of
//! earlier times, and where these say nothing the time: a message is older than its dead letter, unless a clock is wrong.

use crate::kafka::record::Record;
use crate::runtime::Millis;
use sha2::{Digest, Sha256};
use std::hash::{DefaultHasher, Hash, Hasher};

/// By this much the clocks of producers, brokers and this operator may differ, in milliseconds.
pub const CLOCKS: Millis = 10_000;

/// Tells keys and values apart without holding them.
pub type Fingerprint = [u8; 32];

/// Of key and value; null and empty are told apart.
pub fn fingerprint(record: &Record) -> Fingerprint {
    let mut hash = Sha256::new();
    for part in [&record.key, &record.value] {
        let length = part.as_ref().map_or(-1, |bytes| bytes.len() as i64);
        hash.update(length.to_be_bytes());
        hash.update(part.as_deref().unwrap_or_default());
    }
    hash.finalize().into()
}

/// What of a record in the source topic is of interest before it is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordFacts {
    /// Milliseconds since the epoch; -1 where the record has none.
    pub timestamp: Millis,
    /// Bytes it takes in a batch.
    pub size: usize,
    /// Absent where there is nothing to compare it with.
    pub content: Option<Fingerprint>,
    pub key: Option<Key>,
}

/// Stands for a key, where keeping it would take too much memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(u64);

impl Key {
    pub fn of(record: &Record) -> Option<Self> {
        let hash = |key| {
            let mut hasher = DefaultHasher::new();
            Hash::hash(key, &mut hasher);
            Self(hasher.finish())
        };
        record.key.as_ref().map(hash)
    }
}

impl RecordFacts {
    /// `compare`: whether there are copies to compare it with.
    pub fn of(record: &Record, compare: bool) -> Self {
        Self {
            timestamp: record.timestamp,
            size: record.framed_size(),
            content: compare.then(|| fingerprint(record)),
            key: Key::of(record),
        }
    }
}

/// Where the record of a message is to be had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Payload {
    /// In the source topic, as it was.
    Original,
    /// Only in the dead letter: key and value, no headers.
    Copy,
    Unavailable,
}

/// A dead letter, as far as it tells which record is its message.
#[derive(Clone, Copy, Debug)]
pub struct LetterFacts {
    /// When it was dead-lettered, in milliseconds since the epoch.
    pub at: Millis,
    /// The copy of key and value, if it holds one.
    pub copy: Option<Fingerprint>,
    /// Whether it is known that the source topic was made anew since, or never had this offset.
    pub source_is_other: bool,
    /// Whether it is known not to be.
    pub source_is_same: bool,
}

/// Where the message is, and whether another record is in its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Found {
    pub payload: Payload,
    pub replaced: bool,
}

pub fn find(claim: LetterFacts, there: Option<&RecordFacts>, now: Millis) -> Found {
    let is_other = |record: &RecordFacts| match claim.copy {
        Some(copy) => Some(copy) != record.content,
        None => !claim.source_is_same && is_newer(record.timestamp, claim.at, now),
    };
    let replaced = claim.source_is_other || there.is_some_and(is_other);
    let payload = match (there.filter(|_| !replaced), claim.copy) {
        (Some(_), _) => Payload::Original,
        (None, Some(_)) => Payload::Copy,
        (None, None) => Payload::Unavailable,
    };
    Found { payload, replaced }
}

/// Whether a record is newer than the dead letter that names it. A time that cannot be tells nothing but a wrong clock.
fn is_newer(record: Millis, dead_letter: Millis, now: Millis) -> bool {
    record > dead_letter.saturating_add(CLOCKS) && !is_implausible(record, now) && !is_too_early(dead_letter)
}

/// Whether a dead letter's time is before 2020, when no broker wrote any.
pub fn is_too_early(dead_letter: Millis) -> bool {
    dead_letter < 1_577_836_800_000
}

/// Whether a time is later than it can be.
pub fn is_implausible(time: Millis, now: Millis) -> bool {
    time > now + CLOCKS
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    const START: Millis = 1_790_000_000_000;
    const NOW: Millis = START + 1_000_000;

    fn record(timestamp: Millis, value: &str) -> RecordFacts {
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
        RecordFacts::of(&record, true)
    }

    fn claim(copy: Option<&str>) -> LetterFacts {
        LetterFacts {
            at: START + 500_000,
            copy: copy.and_then(|value| record(0, value).content),
            source_is_other: false,
            source_is_same: false,
        }
    }

    #[test]
    fn the_original_is_sent_unless_another_record_is_in_its_place() {
        use Payload::{Copy, Original, Unavailable};
        let rows = [
            (claim(None), Some(record(499_000, "a")), Original, false),
            (claim(None), Some(record(505_000, "a")), Original, false),
            (claim(None), Some(record(511_000, "a")), Unavailable, true),
            (claim(None), Some(record(2_000_000, "a")), Original, false),
            (LetterFacts { at: 5, ..claim(None) }, Some(record(499_000, "a")), Original, false),
            (claim(None), None, Unavailable, false),
            (claim(Some("a")), Some(record(499_000, "a")), Original, false),
            (claim(Some("a")), Some(record(499_000, "b")), Copy, true),
            (claim(Some("a")), Some(record(511_000, "a")), Original, false),
            (claim(Some("a")), None, Copy, false),
            (LetterFacts { source_is_same: true, ..claim(None) }, Some(record(511_000, "a")), Original, false),
            (LetterFacts { source_is_same: true, ..claim(Some("a")) }, Some(record(511_000, "b")), Copy, true),
            (LetterFacts { source_is_other: true, ..claim(None) }, Some(record(499_000, "a")), Unavailable, true),
            (LetterFacts { source_is_other: true, ..claim(Some("a")) }, None, Copy, true),
        ];
        for (claim, there, payload, replaced) in rows {
            assert_eq!(find(claim, there.as_ref(), NOW), Found { payload, replaced }, "{claim:?} {there:?}");
        }
    }

    #[test]
    fn null_and_empty_are_not_the_same_content() {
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
