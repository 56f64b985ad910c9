//! Samples a topic of home-made dead letters, and looks for their originals without relying on a
//! mapping.

use crate::error::ScanError;
use crate::format::infer::{self, Located, Original, SampledRecord};
use crate::format::likeness::CopyComparison;
use crate::kafka::admin::Admin;
use crate::kafka::reader::{Fetcher, Order, Reader};
use crate::kafka::record::Record;
use crate::kafka::settings::Settings;
use crate::kafka::{Coordinates, Isolation, Span, TopicPartition};
use crate::message::resolve::KeyDigest;
use crate::originals::search::OriginalSearch;
use crate::queue::sampler::{self, PER_END};
use crate::queue::topics::TopicInfo;
use bytes::BytesMut;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::{Duration, Instant, timeout_at};

const MAX_SAMPLES: usize = 24;
/// Limits each search of a topic.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);

pub struct Inspector<'a> {
    pub admin: &'a Admin,
    pub settings: &'a Settings,
    pub group: &'a str,
    pub all_groups: &'a BTreeSet<String>,
    pub all_topics: &'a BTreeSet<String>,
    pub sources: &'a BTreeSet<String>,
    pub committed: &'a BTreeMap<TopicPartition, i64>,
}

type Topics = BTreeMap<String, TopicInfo>;

impl Inspector<'_> {
    /// Returns the newest records, and those of the oldest that look different.
    pub async fn sample(
        &self,
        topic: &str,
        spans: &[Span],
    ) -> Result<Vec<SampledRecord>, ScanError> {
        let fetcher = Fetcher::read_committed(self.settings);
        let chosen = sampler::choose(spans, PER_END, PER_END);
        let records = sampler::read(fetcher, topic, &chosen, Record::detached).await?;
        let newest = sampler::choose(spans, 0, PER_END);
        let (mut samples, oldest): (Vec<_>, Vec<_>) = records
            .into_iter()
            .map(SampledRecord::new)
            .partition(|it| newest.contains(it.record.partition, it.record.offset));
        for older in oldest {
            if infer::has_other_shape(&older, &samples) {
                samples.push(older);
            }
        }
        Ok(samples)
    }

    /// Prefers a position with the same content, then the same content anywhere, then a position
    /// with the same key or ID.
    pub async fn locate(
        &self,
        samples: Vec<SampledRecord>,
        topics: &Topics,
    ) -> Result<Vec<Located>, ScanError> {
        let fetcher = Fetcher::read_committed(self.settings);
        let mut located = Vec::new();
        let mut similar = Vec::new();
        let is_in_log = |at: &Coordinates| {
            topics[&at.topic]
                .log_ranges
                .get(&at.partition)
                .is_some_and(|log| (log.start..log.stable).contains(&at.offset))
        };
        for sample in samples {
            let claims = sample.claims(&sample.likely_sources(topics.keys()));
            let wanted = BTreeSet::from_iter(
                claims
                    .iter()
                    .flat_map(infer::neighbors)
                    .chain(claims.iter().cloned()),
            );
            let fetched = fetcher
                .fetch(&Vec::from_iter(wanted.into_iter().filter(is_in_log)))
                .await?;
            let records: BTreeMap<_, _> = fetched.iter().collect();
            let record_at = |at: &Coordinates| records.get(at).copied();
            let with_same_id = || with_shared_value(&sample, &claims, record_at);
            similar.push(sample.confirmed(&claims, record_at).or_else(with_same_id));
            let original = claims.iter().find_map(|at| {
                let record = records
                    .get(at)
                    .filter(|record| sample.carriers(record).next().is_some())?;
                Some(Original {
                    topic: at.topic.clone(),
                    record: (*record).clone(),
                })
            });
            located.push((sample, original));
        }
        self.find_by_content(&mut located, topics).await?;
        let with_similar =
            |((sample, original), similar): (Located, _)| (sample, original.or(similar));
        Ok(located.into_iter().zip(similar).map(with_similar).collect())
    }

    async fn find_by_content(
        &self,
        located: &mut [Located],
        topics: &Topics,
    ) -> Result<(), ScanError> {
        let missing = Vec::from_iter(
            located
                .iter()
                .filter(|(_, original)| original.is_none())
                .map(|(sample, _)| sample),
        );
        let search = self.find_copies(&missing, topics).await?;

        let fetcher = Fetcher::new(self.settings);
        for (sample, original) in located {
            let (sources, key) = (
                sample.likely_sources(topics.keys()),
                KeyDigest::from_record(&sample.record),
            );
            // Many records can have one value, so one that also has the key is the better match.
            let best = (sample.hashes().flat_map(|hash| search.candidates(hash)))
                .filter(|record| sources.contains(&&record.at.topic))
                .min_by_key(|record| {
                    (
                        record.key != key,
                        record.seems_replayed,
                        record.timestamp.abs_diff(sample.record.timestamp),
                    )
                });
            if let (None, Some(best)) = (&original, best) {
                let record = fetcher.fetch([&best.at]).await?.take(&best.at);
                *original = record.map(|record| Original {
                    topic: best.at.topic.clone(),
                    record,
                });
            }
        }
        Ok(())
    }

    /// Searches the topics for anything that could be the value of one of the samples.
    pub async fn find_copies<'s>(
        &'s self,
        samples: &[&SampledRecord],
        topics: &'s Topics,
    ) -> Result<OriginalSearch<'s>, ScanError> {
        let failures = Vec::from_iter(
            samples
                .iter()
                .map(|sample| (sample.record.timestamp, sample.hashes().collect())),
        );
        let contents = Vec::from_iter(samples.iter().flat_map(|sample| sample.hashes()));
        let mut search =
            OriginalSearch::new(self.admin, self.settings, topics, self.committed, contents);
        search.find_likely(&failures, SEARCH_TIMEOUT).await?;
        Ok(search)
    }
}

/// Returns the claimed record whose distinctive fields the sample has, although it has changed
/// others.
fn with_shared_value<'r>(
    sample: &SampledRecord,
    claims: &[Coordinates],
    record_at: impl Fn(&Coordinates) -> Option<&'r Record>,
) -> Option<Original> {
    claims.iter().find_map(|at| {
        let record = record_at(at)?;
        let beside = infer::neighbors(at);
        let neighbors: Vec<_> = beside.iter().filter_map(&record_at).cloned().collect();
        let is_shared = !neighbors.is_empty()
            && CopyComparison::new(&sample.record, record, &neighbors).shares_value();
        is_shared.then(|| Original {
            topic: at.topic.clone(),
            record: record.clone(),
        })
    })
}

/// Reads a whole topic until a few records are wanted. Also returns whether it got that far in
/// time.
pub async fn search(
    settings: &Settings,
    topic: &str,
    spans: &[Span],
    is_wanted: impl Fn(&Record) -> bool,
) -> Result<(Vec<Record>, bool), ScanError> {
    let deadline = Instant::now() + SEARCH_TIMEOUT;
    let mut reader = Reader::open(
        settings,
        topic,
        spans.to_vec(),
        Isolation::ReadCommitted,
        Order::ByPartition,
    );
    let mut found = Vec::new();
    while found.len() < MAX_SAMPLES {
        let Ok(batch) = timeout_at(deadline, reader.next_batch()).await else {
            return Ok((found, false));
        };
        let Some(batch) = batch else { break };
        let wanted = batch?
            .into_iter()
            .filter(&is_wanted)
            .take(MAX_SAMPLES - found.len());
        found.extend(wanted.map(|record| record.detached(&mut BytesMut::new())));
        if Instant::now() >= deadline {
            return Ok((found, false));
        }
    }
    Ok((found, true))
}
