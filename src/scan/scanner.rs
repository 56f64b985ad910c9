//! Scans a dead-letter topic: selects dead letters and inspects the record that each one refers to.
//!
//! Memory is bounded by one fetch, because only a summary of each original record is kept.

pub mod incremental;
#[cfg(test)]
mod tests;

use super::classify::PastReplays;
use super::fingerprints::HandledFingerprints;
use super::format::{self, MAX_TOPIC_NAME_BYTES};
use super::prepare;
use super::record_summary::{RecordSummary, SummaryOptions};
use super::resolve::{self, Evidence, Fingerprint, PayloadSource, Resolution};
use super::result::{EarlierReplay, Findings, ScanResult};
use super::scope::{ScanError, Scope};
use super::select::{Filter, Matcher};
use super::selected::SelectedDeadLetter;
use super::topics::{TopicInfo, look_up};
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::kafka::reader::{Fetched, Fetcher, Order, Reader};
use crate::kafka::record::{Header, Headers, Record};
use crate::kafka::{Coordinates, Isolation, Span};
use crate::ledger::dead_letter::{Cause, DeadLetter};
use crate::runtime::Millis;
use crate::runtime::now;
use bytes::BytesMut;
use std::collections::BTreeMap;
use std::sync::OnceLock;

/// Anyone who can write a dead letter can name any source, and each source costs memory and a metadata lookup.
const MAX_SOURCE_TOPICS: usize = 1000;
const MAX_SOURCE_PARTITIONS: usize = 50_000;

pub struct Scanner<'a> {
    scope: &'a Scope<'a>,
    matcher: Matcher,
    past_replays: &'a PastReplays,
    committed: Fetcher,
    uncommitted: Fetcher,
    handled_fingerprints: HandledFingerprints,
    now: i64,
    /// Dead letters skipped because their message was already sent through an earlier dead letter.
    sent_through_origin: PartitionSets,
    /// A header name that closely resembles one that the selection asks for, to suggest if nothing matches.
    similar_header: OnceLock<String>,
    pub result: ScanResult,
    pub topics: BTreeMap<String, TopicInfo>,
}

/// A dead letter that passes every filter that needs only its context headers.
struct Candidate {
    dead_letter: DeadLetter,
    /// The embedded payload, which has no headers.
    embedded: Option<Record>,
    earlier: Option<EarlierReplay>,
    /// The size of the context headers that a replay would forward.
    context_bytes: usize,
}

/// Summaries of the records at the candidates' source coordinates.
struct Originals {
    committed: Fetched<RecordSummary>,
    /// Records of open or aborted transactions.
    uncommitted: Fetched<RecordSummary>,
    /// Embedded payloads are summarized with the same options.
    options: SummaryOptions,
}

impl Originals {
    fn get(&self, source: &Coordinates) -> Option<&RecordSummary> {
        self.committed.get(source).or_else(|| self.uncommitted.get(source))
    }
}

impl<'a> Scanner<'a> {
    pub fn new(scope: &'a Scope<'a>, matcher: Matcher, past_replays: &'a PastReplays) -> Self {
        Self {
            scope,
            matcher,
            past_replays,
            committed: Fetcher::read_committed(scope.settings),
            uncommitted: Fetcher::new(scope.settings),
            handled_fingerprints: HandledFingerprints::default(),
            now: now(),
            sent_through_origin: PartitionSets::new(),
            similar_header: OnceLock::new(),
            result: ScanResult::default(),
            topics: BTreeMap::new(),
        }
    }

    pub async fn scan(&mut self, spans: Vec<Span>) -> Result<(), ScanError> {
        self.scan_excluded(self.matcher.excluded(&spans)).await?;
        // A limit selects the oldest messages. Time order also puts an origin before the dead letter that returned from it.
        let by_time = self.matcher.limit().is_some() || self.past_replays.has_origins();
        let order = if by_time { Order::ByTime } else { Order::ByPartition };
        let mut reader =
            Reader::open(self.scope.settings, self.scope.dead_letter_topic, spans, Isolation::ReadUncommitted, order);
        while let Some(batch) = reader.next_batch().await {
            let candidates = self.candidates(batch?);
            self.look_up_sources(&candidates).await?;
            let originals = self.fetch_evidence(&candidates).await?;
            for candidate in candidates {
                if self.matcher.limit().is_some_and(|limit| self.result.messages >= limit) {
                    return Ok(());
                }
                self.add(candidate, &originals);
            }
            self.check_source_limits()?;
        }
        self.result.misses.similar_header = self.similar_header.take();
        Ok(())
    }

    fn check_source_limits(&self) -> Result<(), ScanError> {
        if self.topics.len() > MAX_SOURCE_TOPICS || self.result.selected_by_source.len() > MAX_SOURCE_PARTITIONS {
            return Err(ScanError::TooManySources { topics: MAX_SOURCE_TOPICS, partitions: MAX_SOURCE_PARTITIONS });
        }
        Ok(())
    }

    /// Reads the excluded dead letters first. Excluding one excludes its message, which may have earlier dead letters too.
    async fn scan_excluded(&mut self, spans: Vec<Span>) -> Result<(), ScanError> {
        let topic = self.scope.dead_letter_topic;
        let mut reader =
            Reader::open(self.scope.settings, topic, spans, Isolation::ReadUncommitted, Order::ByPartition);
        while let Some(batch) = reader.next_batch().await {
            let excluded: Vec<_> = batch?.iter().filter_map(|record| self.read_excluded(record)).collect();
            self.look_up_sources(&excluded).await?;
            let originals = self.fetch_originals(&excluded).await?;
            excluded.iter().for_each(|candidate| self.exclude(candidate, &originals));
        }
        Ok(())
    }

    fn read_excluded(&self, record: &Record) -> Option<Candidate> {
        let dead_letter = format::parse(record).ok().filter(|dead_letter| dead_letter.group == self.scope.group)?;
        self.matcher.matches_source(&dead_letter.source).then(|| self.candidate(dead_letter, record, None))
    }

    fn exclude(&mut self, candidate: &Candidate, originals: &Originals) {
        let Candidate { dead_letter, embedded, .. } = candidate;
        let fingerprint = embedded.as_ref().map(resolve::fingerprint);
        let resolution = self.resolve(dead_letter, fingerprint, originals.get(&dead_letter.source));
        let fingerprint = if resolution.payload == PayloadSource::Embedded { fingerprint } else { None };
        let origin = self.origin(dead_letter, resolution);
        self.result.exclude(dead_letter, resolution.payload, fingerprint.as_ref(), origin);
    }

    fn candidates(&mut self, batch: Vec<Record>) -> Vec<Candidate> {
        batch.into_iter().filter_map(|record| self.prefilter(&record)).collect()
    }

    /// Applies the filters that need only the context headers and the ledger, and counts what they reject.
    fn prefilter(&mut self, record: &Record) -> Option<Candidate> {
        let dead_letter = match format::parse(record) {
            Ok(dead_letter) if dead_letter.group == self.scope.group => dead_letter,
            Ok(_) => {
                self.result.from_other_groups += 1;
                return None;
            }
            Err(error) => {
                self.result.skip_unreadable(error);
                return None;
            }
        };
        if let Some(filter) = self.matcher.miss(&dead_letter) {
            self.result.misses.add(filter, &dead_letter);
            return None;
        }
        let is_in_doubt = self.past_replays.is_in_doubt(&dead_letter);
        if is_in_doubt
            || by_partition::contains(&self.scope.skipped.in_doubt, dead_letter.partition, dead_letter.offset)
        {
            self.result.needs_recovery |= is_in_doubt;
            self.result.skip_in_doubt(&dead_letter);
            return None;
        }
        let earlier = self.past_replays.handled_by(&dead_letter);
        if !self.matcher.includes_replayed()
            && let Some(earlier) = &earlier
        {
            self.result.skip_replayed(earlier);
            return None;
        }
        Some(self.candidate(dead_letter, record, earlier))
    }

    fn candidate(&self, dead_letter: DeadLetter, record: &Record, earlier: Option<EarlierReplay>) -> Candidate {
        let content =
            || Record { key: record.key.clone(), value: record.value.clone(), headers: Headers::default(), ..*record };
        let embedded = dead_letter.has_payload.then(content);
        Candidate { embedded, earlier, dead_letter, context_bytes: self.forwarded_context_bytes(record) }
    }

    fn forwarded_context_bytes(&self, record: &Record) -> usize {
        if !self.scope.send.is_some_and(|send| send.forwards_error_headers) {
            return 0;
        }
        prepare::context_headers(record).map(Header::framed_size).sum()
    }

    async fn look_up_sources(&mut self, candidates: &[Candidate]) -> Result<(), ScanError> {
        let names = candidates.iter().map(|candidate| &candidate.dead_letter.source.topic);
        let new_topics = names.filter(|name| !self.topics.contains_key(*name)).cloned().collect();
        self.topics.extend(look_up(self.scope.admin, &new_topics).await?);
        Ok(())
    }

    /// Fetches everything that is needed to evaluate the candidates, and returns their original records.
    async fn fetch_evidence(&mut self, candidates: &[Candidate]) -> Result<Originals, ScanError> {
        let originals = self.fetch_originals(candidates).await?;
        for Candidate { dead_letter, embedded, earlier, .. } in candidates {
            let (Some(embedded), None) = (embedded, earlier) else { continue };
            let is_ambiguous = self.past_replays.handled_before_recreation(dead_letter).next().is_some();
            if is_ambiguous
                && self
                    .resolve(dead_letter, Some(resolve::fingerprint(embedded)), originals.get(&dead_letter.source))
                    .replaced
            {
                self.read_handled_fingerprints(dead_letter).await?;
            }
        }
        Ok(originals)
    }

    async fn read_handled_fingerprints(&mut self, dead_letter: &DeadLetter) -> Result<(), ScanError> {
        for candidate in self.past_replays.handled_before_recreation(dead_letter).collect::<Vec<_>>() {
            self.handled_fingerprints.read(self.scope, candidate).await?;
        }
        Ok(())
    }

    /// Fetches the records at the candidates' source coordinates. An offset within the log may still hold no record:
    /// compaction removes records, and a lock that times out on a transaction marker produces a dead letter for the marker.
    async fn fetch_originals(&self, candidates: &[Candidate]) -> Result<Originals, ScanError> {
        let sources = || {
            candidates.iter().map(|candidate| &candidate.dead_letter.source).filter(|source| self.can_be_read(source))
        };
        let options = self.summary_options(candidates);
        let summarize = |record: Record, _: &mut BytesMut| self.summarize(&record, options);
        let committed = self.committed.fetch_as(sources().filter(|source| self.is_stable(source)), summarize).await?;
        let uncommitted =
            self.uncommitted.fetch_as(sources().filter(|source| committed.get(source).is_none()), summarize).await?;
        Ok(Originals { committed, uncommitted, options })
    }

    fn summary_options(&self, candidates: &[Candidate]) -> SummaryOptions {
        let fingerprint = candidates.iter().any(|candidate| candidate.embedded.is_some());
        let Some(send) = self.scope.send else {
            return SummaryOptions { fingerprint, hashes: false, max_bytes: usize::MAX };
        };
        let context = candidates
            .iter()
            .map(|candidate| candidate.context_bytes.min(format::MAX_CONTEXT_BYTES))
            .max()
            .unwrap_or(0);
        let overhead = self.overhead(MAX_TOPIC_NAME_BYTES) + context;
        let smallest_limit = self.topics.values().filter_map(TopicInfo::max_message_bytes).min();
        let max_bytes = smallest_limit.map_or(usize::MAX, |limit| (limit as usize).saturating_sub(overhead));
        SummaryOptions { fingerprint, hashes: send.may_partition_by_key, max_bytes }
    }

    /// An upper bound on the bytes that a replay adds to a record, given the length of its source topic's name.
    fn overhead(&self, source_name_len: usize) -> usize {
        let replay_name_len = self.scope.send.map_or(0, |send| send.replay.len());
        prepare::max_overhead([self.scope.dead_letter_topic.len(), source_name_len, replay_name_len])
    }

    fn summarize(&self, original: &Record, options: SummaryOptions) -> RecordSummary {
        let miss = self.matcher.content_miss(original);
        if miss == Some(Filter::HeaderNames)
            && self.similar_header.get().is_none()
            && let Some(name) = self.matcher.similar_header(original)
        {
            self.similar_header.get_or_init(|| name);
        }
        RecordSummary::new(original, miss, options)
    }

    fn can_be_read(&self, source: &Coordinates) -> bool {
        self.topics.get(&source.topic).is_some_and(|topic| topic.is_readable() && topic.contains(source))
    }

    fn is_stable(&self, source: &Coordinates) -> bool {
        let range = self.topics.get(&source.topic).and_then(|topic| topic.log_ranges.get(&source.partition));
        range.is_some_and(|range| source.offset < range.stable)
    }

    /// Applies the remaining filters and counts the candidate. Returns whether it is selected.
    fn add(&mut self, candidate: Candidate, originals: &Originals) -> bool {
        let dead_letter = &candidate.dead_letter;
        let source_record = originals.get(&dead_letter.source);
        if source_record.is_none() && self.skip_if_phantom(dead_letter) {
            return false;
        }
        let fingerprint = candidate.embedded.as_ref().map(resolve::fingerprint);
        let resolution = self.resolve(dead_letter, fingerprint, source_record);
        // In a recreated topic, the same coordinates may hold the replayed record of a different message.
        let attempts = if resolution.replaced { 0 } else { self.past_replays.attempts(dead_letter) };
        if !self.matcher.matches_attempts(attempts) {
            self.result.misses.add(Filter::MaxAttempts, dead_letter);
            return false;
        }
        let record = if resolution.payload == PayloadSource::Original {
            source_record.copied()
        } else {
            let summarize =
                |embedded| RecordSummary::new(embedded, self.matcher.embedded_miss(embedded), originals.options);
            candidate.embedded.as_ref().map(summarize)
        };
        if !self.matches_content(&candidate, resolution.payload, record) {
            return false;
        }
        let mut earlier =
            candidate.earlier.clone().or_else(|| self.message_handled_by(dead_letter, resolution, fingerprint));
        let origin = self.origin(dead_letter, resolution);
        if !self.matcher.includes_replayed() {
            if let Some(earlier) = &earlier {
                self.result.mark_redundant(dead_letter);
                self.result.skip_replayed(earlier);
                return false;
            }
            if origin.is_some_and(|origin| self.skip_if_sent_through_origin(dead_letter, origin)) {
                return false;
            }
        }
        if earlier.is_none() && !resolution.replaced {
            earlier = self.past_replays.returned_from(dead_letter);
        }
        let message = dead_letter.message.clone();
        let findings =
            Findings { message: &message, earlier, origin, ..self.examine(&candidate, resolution, record, originals) };
        self.result.add(SelectedDeadLetter::new(candidate.dead_letter, attempts + 1), findings)
    }

    /// Counts a dead letter without a source record as a phantom, if it is one or the preview found it to be one.
    fn skip_if_phantom(&mut self, dead_letter: &DeadLetter) -> bool {
        if self.is_phantom(dead_letter) {
            self.result.mark_redundant(dead_letter);
        } else if !by_partition::contains(&self.scope.skipped.phantoms, dead_letter.partition, dead_letter.offset) {
            return false;
        }
        self.result.skip_phantom(dead_letter);
        true
    }

    /// Origins are looked up by source coordinates, so a replaced message has none.
    fn origin(&self, dead_letter: &DeadLetter, resolution: Resolution) -> Option<(i32, i64)> {
        if resolution.replaced { None } else { self.past_replays.origin(dead_letter) }
    }

    /// The replay that sent or dismissed the message through another of its dead letters.
    fn message_handled_by(
        &self,
        dead_letter: &DeadLetter,
        resolution: Resolution,
        fingerprint: Option<Fingerprint>,
    ) -> Option<EarlierReplay> {
        if !resolution.replaced {
            return self.past_replays.message_handled_by(dead_letter);
        }
        self.past_replays.replaced_message_handled_by(dead_letter, |candidate| {
            self.handled_fingerprints.contains(candidate, &dead_letter.source, &fingerprint?)
        })
    }

    /// Collects the findings about the `record` that would be sent, or about its absence.
    fn examine(
        &self,
        candidate: &Candidate,
        resolution: Resolution,
        record: Option<RecordSummary>,
        originals: &Originals,
    ) -> Findings<'static> {
        let dead_letter = &candidate.dead_letter;
        let source = &dead_letter.source;
        let source_record = originals.get(source);
        let mut findings = Findings::new(resolution);
        findings.context_too_large = candidate.context_bytes > format::MAX_CONTEXT_BYTES;
        findings.implausible =
            resolve::is_implausible(dead_letter.timestamp, self.now) || resolve::is_too_early(dead_letter.timestamp);
        findings.compacted_away = source_record.is_none() && self.is_gap(dead_letter) && self.is_compacted(source);
        let Some(record) = record else {
            if resolution.replaced && !self.past_replays.is_source_recreated(dead_letter) {
                findings.newer_timestamp = source_record.map(|record| record.info.timestamp);
            }
            return findings;
        };
        if resolution.payload == PayloadSource::Original {
            let timestamp = record.info.timestamp;
            findings.original_timestamp = Some(timestamp);
            findings.aborted = originals.committed.get(source).is_none() && self.is_stable(source);
            findings.implausible |= resolve::is_implausible(timestamp, self.now);
            findings.expires_soon = self.expires_soon(dead_letter, timestamp);
        } else {
            findings.embedded = record.info.fingerprint;
        }
        if !resolution.replaced {
            findings.key = record.info.key;
        }
        findings.hash_matches = record.hashes.and_then(|hashes| self.match_hashes(source, hashes));
        if let Some(target) = self.target_limits(dead_letter) {
            let context = if findings.context_too_large { 0 } else { candidate.context_bytes };
            findings.too_large = !record.fits(&target, self.overhead(source.topic.len()) + context);
            findings.keyless = target.requires_key && record.info.key.is_none();
        }
        findings
    }

    /// For each hash, whether it maps the key to the message's source partition.
    fn match_hashes(&self, source: &Coordinates, hashes: [u32; 3]) -> Option<[bool; 3]> {
        let partitions = self.topics.get(&source.topic)?.log_ranges.len() as u32;
        (partitions > 1).then(|| hashes.map(|hash| (hash % partitions).cast_signed() == source.partition))
    }

    /// Applies the key, header and payload filters. A message that they cannot be applied to does not match.
    fn matches_content(
        &mut self,
        candidate: &Candidate,
        payload: PayloadSource,
        record: Option<RecordSummary>,
    ) -> bool {
        if let Some(filter) = record.and_then(|record| record.miss) {
            self.result.misses.add(filter, &candidate.dead_letter);
            return false;
        }
        if !self.matcher.needs_content() || payload == PayloadSource::Original {
            return true;
        }
        if candidate.embedded.as_ref().is_some_and(|embedded| self.matcher.matches_embedded(embedded).is_some()) {
            return true;
        }
        let source = &candidate.dead_letter.source;
        let may_exist = |topic: &TopicInfo| topic.is_describe_denied() || topic.contains(source);
        let is_denied = self.topics.get(&source.topic).is_some_and(|topic| topic.is_read_denied() && may_exist(topic));
        self.result.skip_unsearchable(source, is_denied);
        false
    }

    /// Skips the dead letter if its message was already sent to the target through its origin.
    fn skip_if_sent_through_origin(&mut self, dead_letter: &DeadLetter, origin: (i32, i64)) -> bool {
        let earlier = self.past_replays.origin_sent_by(origin);
        let was_sent = earlier.is_some() || by_partition::contains(&self.sent_through_origin, origin.0, origin.1);
        if let Some(earlier) = &earlier {
            self.result.skip_replayed(earlier);
        }
        if was_sent {
            self.sent_through_origin.entry(dead_letter.partition).or_default().insert(dead_letter.offset);
        }
        was_sent
    }

    fn resolve(
        &self,
        dead_letter: &DeadLetter,
        fingerprint: Option<Fingerprint>,
        source_record: Option<&RecordSummary>,
    ) -> Resolution {
        let is_past_end =
            self.topics.get(&dead_letter.source.topic).is_some_and(|topic| topic.ends_before(&dead_letter.source));
        let evidence = Evidence {
            timestamp: dead_letter.timestamp,
            embedded: fingerprint,
            source_recreated: is_past_end || self.past_replays.is_source_recreated(dead_letter),
            source_unchanged: self.past_replays.is_source_unchanged(dead_letter),
        };
        resolve::resolve(evidence, source_record.map(|record| &record.info), self.now)
    }

    /// `None` if the scan is not for a replay, or if the target's configs are unknown.
    fn target_limits(&self, dead_letter: &DeadLetter) -> Option<prepare::TargetLimits> {
        let target = self.scope.send?.target.unwrap_or(&dead_letter.source.topic);
        self.topics.get(target)?.target_limits()
    }

    /// Whether a missing source record means that the offset holds none. An embedded payload proves that there was a message.
    fn is_gap(&self, dead_letter: &DeadLetter) -> bool {
        self.can_be_read(&dead_letter.source) && !dead_letter.has_payload
    }

    /// A phantom is a dead letter without a message, produced when a lock times out on a transaction marker.
    fn is_phantom(&self, dead_letter: &DeadLetter) -> bool {
        self.is_gap(dead_letter) && dead_letter.cause == Cause::DeliveryLimit && !self.is_compacted(&dead_letter.source)
    }

    fn is_compacted(&self, source: &Coordinates) -> bool {
        self.topics.get(&source.topic).is_some_and(TopicInfo::is_compacted)
    }

    /// Whether the original record is in the last tenth of its retention time.
    fn expires_soon(&self, dead_letter: &DeadLetter, timestamp: Millis) -> bool {
        let retention = self.topics.get(&dead_letter.source.topic).and_then(TopicInfo::retention);
        retention.is_some_and(|retention| timestamp >= 0 && self.now - timestamp >= retention - retention / 10)
    }
}
