//! Reads source topics around the times of some failures, and collects the records that have
//! certain values.
//!
//! No record is read twice. A consumer may lag, so the window grows for the failures that have no
//! candidate yet.

use crate::error::ScanError;
use crate::format::REDRIVE_PREFIX;
use crate::format::content::ContentHash;
use crate::kafka::admin::Admin;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::kafka::reader::{Order, Reader};
use crate::kafka::record::Record;
use crate::kafka::settings::Settings;
use crate::kafka::{Coordinates, Isolation, TopicPartition};
use crate::message::resolve::KeyDigest;
use crate::past::closed::runs;
use crate::payload::prepare::REPLAY;
use crate::queue::timestamps;
use crate::queue::topics::TopicInfo;
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use tokio::time::{Duration, timeout};

pub const MAX_RECORDS: u64 = 10_000_000;
const MAX_BYTES: u64 = 16 << 30;
/// A producer's clock may be this far ahead of the consumer's.
const CLOCK_TOLERANCE: Millis = 2000;
/// Each period of failures costs requests for its offsets. Beyond these numbers, neighbors are
/// merged, and the records between them are read too.
const MAX_PERIODS: usize = 4096;
const MAX_QUICK_PERIODS: usize = 32;
/// The margins on one side of all periods, so that many sparse failures stay within the limit.
const MAX_MARGINS: i64 = MAX_RECORDS as i64 / 5;
/// Every value may have this many candidates. Further ones share [`SPARE_CANDIDATES`], up to
/// [`MAX_CANDIDATES`] each.
const FREE_CANDIDATES: usize = 4;
const SPARE_CANDIDATES: usize = 100_000;
const MAX_CANDIDATES: usize = 1000;
const MINUTE: Millis = 60_000;

/// What is read for a failure.
#[derive(Clone, Copy)]
pub struct Window {
    /// How long before the failure the window starts.
    pub time: Millis,
    /// How many more offsets are read on each side, for all partitions together. A producer can set
    /// any timestamp, so times alone could miss the original.
    margin: i64,
}

/// A short window that often holds the original. It is too short to show that no other record has
/// its value.
const GLANCE: Window = Window {
    time: 10_000,
    margin: 2000,
};
/// The windows that a lookup tries in turn.
pub const WINDOWS: [Window; 5] = [
    Window {
        time: 15 * MINUTE,
        margin: 100_000,
    },
    Window {
        time: 60 * MINUTE,
        margin: 400_000,
    },
    Window {
        time: 240 * MINUTE,
        margin: 1_600_000,
    },
    Window {
        time: 1440 * MINUTE,
        margin: 1_600_000,
    },
    Window {
        time: Millis::MAX,
        margin: MAX_MARGINS,
    },
];

/// A source record that has a wanted value.
#[derive(Clone, Debug)]
pub struct Candidate {
    pub at: Coordinates,
    pub timestamp: Millis,
    pub key: Option<KeyDigest>,
    /// A hash of the topic, key, headers and bytes.
    pub digest: u64,
    /// Whether the record's headers say that a replay wrote it.
    pub seems_replayed: bool,
}

impl Candidate {
    pub fn new(topic: &str, record: &Record) -> Self {
        let mut hasher = DefaultHasher::new();
        (topic, &record.key, &record.value).hash(&mut hasher);
        for header in record
            .headers
            .iter()
            .filter(|header| !header.key.starts_with(REDRIVE_PREFIX))
        {
            (header.key, header.value).hash(&mut hasher);
        }
        Self {
            at: Coordinates::new(topic, record.partition, record.offset),
            timestamp: record.timestamp,
            key: KeyDigest::from_record(record),
            digest: hasher.finish(),
            seems_replayed: record.header(REPLAY).is_some(),
        }
    }

    pub fn precedes(&self, failure: Millis) -> bool {
        self.timestamp <= failure.saturating_add(CLOCK_TOLERANCE)
    }
}

/// The records that have one wanted value.
#[derive(Default)]
pub struct Candidates {
    pub list: Vec<Candidate>,
    /// Whether more records have the value than there was room for.
    pub has_overflowed: bool,
}

impl Candidates {
    pub fn add(&mut self, candidate: Candidate) {
        if self.list.iter().all(|other| other.at != candidate.at) {
            // Nearly every value has exactly one.
            self.list.reserve_exact(1);
            self.list.push(candidate);
        }
    }
}

pub struct OriginalSearch<'a> {
    admin: &'a Admin,
    settings: &'a Settings,
    sources: BTreeMap<&'a str, &'a TopicInfo>,
    /// The group's offsets. However far it lags, its latest failures are just before them.
    committed: &'a BTreeMap<TopicPartition, i64>,
    /// The offsets that were read, by topic.
    read: BTreeMap<&'a str, PartitionSets>,
    bytes: u64,
    max_periods: usize,
    spare_candidates: usize,
    pub by_content: HashMap<ContentHash, Candidates>,
    /// For each compacted topic, the time of the latest record that follows a missing one.
    pub compacted_until: BTreeMap<&'a str, Millis>,
}

impl<'a> OriginalSearch<'a> {
    /// Prepares a search for `contents` in those of the sources that can be read.
    pub fn new(
        admin: &'a Admin,
        settings: &'a Settings,
        sources: impl IntoIterator<Item = (&'a String, &'a TopicInfo)>,
        committed: &'a BTreeMap<TopicPartition, i64>,
        contents: impl IntoIterator<Item = ContentHash>,
    ) -> Self {
        let readable = sources.into_iter().filter(|(_, topic)| topic.is_readable());
        Self {
            admin,
            settings,
            sources: readable
                .map(|(name, topic)| (name.as_str(), topic))
                .collect(),
            committed,
            read: BTreeMap::new(),
            bytes: 0,
            max_periods: MAX_PERIODS,
            spare_candidates: SPARE_CANDIDATES,
            by_content: contents
                .into_iter()
                .map(|content| (content, Candidates::default()))
                .collect(),
            compacted_until: BTreeMap::new(),
        }
    }

    pub fn candidates(&self, content: ContentHash) -> &[Candidate] {
        self.by_content
            .get(&content)
            .map_or(&[], |candidates| &candidates.list)
    }

    pub fn records_read(&self) -> u64 {
        self.read.values().map(PartitionSets::count).sum()
    }

    /// Reads until each failure has a candidate with one of its values, or the time is up. The
    /// candidates are only likely originals, because other records may have the same value.
    pub async fn find_likely(
        &mut self,
        failures: &[(Millis, Vec<ContentHash>)],
        limit: Duration,
    ) -> Result<(), ScanError> {
        self.max_periods = MAX_QUICK_PERIODS;
        let search = async {
            for window in [GLANCE].into_iter().chain(WINDOWS) {
                let mut times = BTreeSet::new();
                for (time, contents) in failures {
                    let mut found = contents
                        .iter()
                        .flat_map(|content| self.candidates(*content));
                    if found.all(|record| record.seems_replayed) {
                        times.insert(*time);
                    }
                }
                self.read_around(&times, window).await?;
            }
            Ok(())
        };
        timeout(limit, search).await.unwrap_or(Ok(()))
    }

    /// Reads the window of each failure, oldest first. Returns the failures whose window was past
    /// the limit.
    pub async fn read_around(
        &mut self,
        failures: &BTreeSet<Millis>,
        window: Window,
    ) -> Result<BTreeSet<Millis>, ScanError> {
        let periods = periods(failures, window.time, self.max_periods);
        let window = Window {
            margin: window.margin.min(MAX_MARGINS / periods.len().max(1) as i64),
            ..window
        };

        let mut unread = BTreeSet::new();
        for period in periods {
            let offsets = self.unread_offsets(period, window).await?;
            let count: u64 = offsets.values().map(PartitionSets::count).sum();
            let fits = self.records_read() + count <= MAX_RECORDS;
            if fits {
                for (topic, offsets) in offsets {
                    self.read_topic(topic, &offsets).await?;
                }
            }
            if !fits || self.bytes > MAX_BYTES {
                unread.extend(failures.range(period.first..=period.last));
            }
        }
        Ok(unread)
    }

    /// Returns the offsets in the windows of a period that have not been read yet, by topic.
    async fn unread_offsets(
        &self,
        period: Period,
        window: Window,
    ) -> Result<BTreeMap<&'a str, PartitionSets>, ScanError> {
        let (starts, ends) = tokio::try_join!(
            self.offsets_at(period.first.saturating_sub(window.time)),
            self.offsets_at(period.last.saturating_add(CLOCK_TOLERANCE + 1))
        )?;
        let margin = window.margin / starts.len().max(1) as i64;

        let mut unread = BTreeMap::<&str, PartitionSets>::new();
        for (&name, topic) in &self.sources {
            let of_topic = unread.entry(name).or_default();
            for (&partition, log) in &topic.log_ranges {
                let at = TopicPartition::new(name, partition);
                let start = starts[&at];
                let end = ends[&at].max(start);

                let mut offsets = OffsetSet::new();
                offsets.insert_range((start - margin).max(0)..=end + margin);
                if let Some(&committed) = self.committed.get(&at)
                    && (0..start).contains(&committed)
                {
                    offsets.insert_range((committed - margin).max(0)..=committed + margin);
                }
                *of_topic.partition_mut(partition) = offsets.within(log.start, log.end);
            }
            if let Some(read) = self.read.get(name) {
                of_topic.subtract(read);
            }
        }
        Ok(unread)
    }

    /// Returns the first offset of each partition from this time on, or else its end.
    async fn offsets_at(&self, time: Millis) -> Result<BTreeMap<TopicPartition, i64>, ScanError> {
        let mut ends = BTreeMap::new();
        for (&name, topic) in &self.sources {
            for (&partition, log) in &topic.log_ranges {
                ends.insert(TopicPartition::new(name, partition), log.end);
            }
        }
        timestamps::offsets_at(self.admin, self.settings, ends, time).await
    }

    /// Collects the candidates at these offsets. Uncommitted records count too, because a consumer
    /// may have failed on one.
    async fn read_topic(
        &mut self,
        topic: &'a str,
        offsets: &PartitionSets,
    ) -> Result<(), ScanError> {
        let spans = Vec::from_iter(
            offsets
                .iter()
                .flat_map(|(partition, offsets)| runs(*partition, offsets)),
        );
        let mut reader = Reader::open(
            self.settings,
            topic,
            spans,
            Isolation::ReadUncommitted,
            Order::ByPartition,
        );

        let is_compacted = self.sources[topic].is_compacted();
        let mut last_offsets = BTreeMap::new();
        while self.bytes <= MAX_BYTES
            && let Some(batch) = reader.next_batch().await
        {
            for record in batch? {
                if is_compacted {
                    let previous = last_offsets.insert(record.partition, record.offset);
                    let gap = previous.map_or(0, |previous| previous + 1)..record.offset;
                    // Transaction markers take offsets too.
                    let follows_gap = !gap.is_empty()
                        && offsets[&record.partition].len_within(gap.start, gap.end)
                            > reader.count_markers(record.partition, gap);
                    if follows_gap {
                        let until = self.compacted_until.entry(topic).or_default();
                        *until = record.timestamp.max(*until);
                    }
                }
                self.visit(topic, &record);
            }
            tokio::task::yield_now().await;
        }
        self.read.entry(topic).or_default().add(offsets);
        Ok(())
    }

    fn visit(&mut self, topic: &str, record: &Record) {
        self.bytes += record.size() as u64;
        for content in ContentHash::of_copies(record) {
            let Some(candidates) = self.by_content.get_mut(&content) else {
                continue;
            };
            let needs_spare = candidates.list.len() >= FREE_CANDIDATES;
            if needs_spare
                && (self.spare_candidates == 0 || candidates.list.len() >= MAX_CANDIDATES)
            {
                candidates.has_overflowed = true;
                continue;
            }
            self.spare_candidates -= usize::from(needs_spare);
            candidates.add(Candidate::new(topic, record));
        }
    }
}

/// The times of the first and the last of some failures that are read together.
#[derive(Clone, Copy)]
struct Period {
    first: Millis,
    last: Millis,
}

/// Groups the times into periods. A period is longer than `length` only if
/// there would be too many.
fn periods(times: &BTreeSet<Millis>, length: Millis, max_count: usize) -> Vec<Period> {
    let mut periods: Vec<Period> = Vec::new();
    for &time in times {
        match periods.last_mut() {
            Some(period) if time.saturating_sub(period.first) <= length => period.last = time,
            _ => periods.push(Period {
                first: time,
                last: time,
            }),
        }
    }
    if periods.len() > max_count {
        self::periods(times, length.saturating_mul(2), max_count)
    } else {
        periods
    }
}
