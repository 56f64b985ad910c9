//! Compares a record with the keys and values that a replay sent. They are read back from the
//! target, and only when a record has nothing else to identify it, so they survive a restart
//! without being stored anywhere.

use crate::api::CopyFidelity;
use crate::engine::settle::offsets::Offsets;
use crate::format::content::ContentHash;
use crate::kafka::Coordinates;
use crate::kafka::reader::{Fetcher, ReadError};
use crate::kafka::record::Record;
use crate::kafka::settings::Settings;
use crate::message::Answer;
use crate::message::resolve::KeyDigest;
use std::collections::{BTreeMap, HashMap};

/// Beyond this many messages in flight, a record may be a copy of any, because an equal one may lie
/// past the limit.
const MAX_RECORDS: usize = 50_000;

#[derive(Clone, Debug)]
struct Digest {
    key: Option<KeyDigest>,
    /// See [`ContentHash::of_copies`].
    values: Vec<ContentHash>,
}

impl Digest {
    fn new(record: &Record) -> Self {
        Self {
            key: KeyDigest::from_record(record),
            values: ContentHash::of_copies(record).collect(),
        }
    }
}

#[derive(Debug)]
struct KeyedRecord {
    at: Coordinates,
    key: Option<KeyDigest>,
}

#[derive(Debug, Default)]
pub struct SentContents {
    /// The positions that were asked for. Some may be beyond the limit, or deleted.
    loaded: Offsets,
    /// The records, by the hash of their value.
    by_value: HashMap<ContentHash, Vec<KeyedRecord>>,
    is_complete: bool,
}

/// A replay's records, in the two sets that a new dead letter is compared with in turn.
#[derive(Debug, Default)]
pub struct ReplayContents {
    pub unsettled: SentContents,
    /// A dead letter can follow the grace period.
    pub settled: SentContents,
}

/// The sent records that a record may be a copy of.
#[derive(Debug, PartialEq, Eq)]
pub enum Copies {
    Of(Vec<Coordinates>),
    OfAny,
}

impl Copies {
    /// The records that are known to have the same content.
    pub fn equal(&self) -> &[Coordinates] {
        match self {
            Self::Of(records) => records,
            Self::OfAny => &[],
        }
    }

    /// Whether the record copies exactly one sent record.
    pub fn answer(&self) -> Answer {
        match self {
            Self::Of(records) if records.is_empty() => Answer::No,
            Self::Of(records) if records.len() == 1 => Answer::Yes,
            _ => Answer::Unknown,
        }
    }
}

impl SentContents {
    /// Keeps the digests of exactly these records, and reads those that it lacks.
    pub async fn load(&mut self, settings: &Settings, wanted: Offsets) -> Result<(), ReadError> {
        if self.loaded == wanted {
            return Ok(());
        }
        let mut positions = Vec::new();
        for (at, offsets) in &wanted {
            let first = offsets.iter().take(MAX_RECORDS - positions.len());
            positions.extend(first.map(|offset| Coordinates::new(&at.topic, at.partition, offset)));
        }
        let mut known = BTreeMap::new();
        for (value, records) in &self.by_value {
            for KeyedRecord { at, key } in records {
                known
                    .entry(at)
                    .or_insert(Digest {
                        key: *key,
                        values: Vec::new(),
                    })
                    .values
                    .push(*value);
            }
        }
        let missing: Vec<_> = positions
            .iter()
            .filter(|at| !known.contains_key(at))
            .collect();
        let fetched = Fetcher::new(settings)
            .fetch_as(missing, |record, _| Digest::new(&record))
            .await?;
        let digests = positions
            .iter()
            .filter_map(|at| Some((at.clone(), known.get(at).or(fetched.get(at))?.clone())))
            .collect();
        *self = Self::new(wanted, digests);
        Ok(())
    }

    fn new(loaded: Offsets, digests: Vec<(Coordinates, Digest)>) -> Self {
        let is_complete =
            loaded.values().map(|offsets| offsets.len()).sum::<u64>() == digests.len() as u64;
        let mut by_value: HashMap<_, Vec<_>> = HashMap::new();
        for (at, digest) in digests {
            for value in digest.values {
                by_value.entry(value).or_default().push(KeyedRecord {
                    at: at.clone(),
                    key: digest.key,
                });
            }
        }
        Self {
            loaded,
            by_value,
            is_complete,
        }
    }

    /// Like [`Self::load`], for as many of each partition's last records as fit the limit.
    pub async fn load_latest(
        &mut self,
        settings: &Settings,
        mut wanted: Offsets,
    ) -> Result<(), ReadError> {
        let each = (MAX_RECORDS / wanted.len().max(1)) as u64;
        for offsets in wanted.values_mut() {
            let first = offsets.nth(offsets.len().saturating_sub(each));
            *offsets = offsets.within(first.unwrap_or(i64::MAX), i64::MAX);
        }
        self.load(settings, wanted).await
    }

    /// `copy` is what the record's queue declares. Without one, only an equal value is a sign of
    /// anything.
    pub fn find(&self, record: &Record, copy: Option<CopyFidelity>) -> Copies {
        if copy.is_some()
            && self
                .loaded
                .values()
                .map(|offsets| offsets.len())
                .sum::<u64>()
                > MAX_RECORDS as u64
        {
            return Copies::OfAny;
        }
        let own_key = KeyDigest::from_record(record);
        let same_value = self
            .by_value
            .get(&ContentHash::of(record))
            .map(Vec::as_slice)
            .unwrap_or_default();
        let may_lack_key = copy == Some(CopyFidelity::ExactValue)
            || (record.key.is_none() && !copy.is_some_and(CopyFidelity::is_trusted));
        let equal: Vec<_> = same_value
            .iter()
            .filter(|sent| may_lack_key || sent.key == own_key)
            .map(|sent| sent.at.clone())
            .collect();
        let may_differ =
            copy.is_some_and(|copy| copy == CopyFidelity::Reserialized || !self.is_complete);
        if equal.is_empty() && may_differ {
            Copies::OfAny
        } else {
            Copies::Of(equal)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::TopicPartition;
    use CopyFidelity::{Exact, PayloadOnly, Reserialized};

    fn record(key: Option<&'static str>, value: &'static str) -> Record {
        Record {
            partition: 0,
            offset: 0,
            timestamp: 0,
            key: key.map(Into::into),
            value: Some(value.into()),
            headers: Default::default(),
            codec: None,
            producer_id: -1,
        }
    }

    fn contents(sent: i64) -> SentContents {
        let records = (0..).zip([("a", "x"), ("b", "x"), ("c", "y")]);
        let digests = records.map(|(offset, (key, value))| {
            (
                Coordinates::new("orders", 0, offset),
                Digest::new(&record(Some(key), value)),
            )
        });
        SentContents::new(
            [(TopicPartition::new("orders", 0), (0..sent).collect())].into(),
            digests.collect(),
        )
    }

    #[test]
    fn only_one_equal_record_is_a_match() {
        for (key, value, copy, expected) in [
            (Some("a"), "x", Some(Reserialized), Answer::Yes),
            (None, "y", Some(PayloadOnly), Answer::Yes),
            (None, "x", Some(PayloadOnly), Answer::Unknown),
            (Some("a"), "z", Some(Reserialized), Answer::Unknown),
            (Some("d"), "x", Some(Exact), Answer::No),
            (Some("a"), "z", None, Answer::No),
        ] {
            assert_eq!(
                contents(3).find(&record(key, value), copy).answer(),
                expected,
                "{key:?} {value} {copy:?}"
            );
        }
    }

    #[test]
    fn record_that_could_not_be_read_matches_anything() {
        assert_eq!(
            contents(4).find(&record(None, "z"), Some(Exact)),
            Copies::OfAny
        );
    }

    #[test]
    fn match_proves_nothing_past_the_limit() {
        assert_eq!(
            contents(MAX_RECORDS as i64 + 1).find(&record(Some("a"), "x"), Some(Exact)),
            Copies::OfAny
        );
    }
}
