//! Runs a scan step by step for a DLQQuery, which chooses its own order and may stop anywhere, but must select exactly as
//! a preview does.

use super::{
    Candidate, Matcher, Originals, PastReplays, RecordSummary, ScanError, Scanner, Scope, SummaryOptions, TopicInfo,
};
use crate::kafka::admin::TopicLookup;
use crate::kafka::reader::Fetcher;
use crate::kafka::record::Record;
use crate::kafka::{Coordinates, Span};
use crate::ledger::dead_letter::DeadLetter;
use crate::scan::format;
use crate::scan::resolve::{Fingerprint, PayloadSource, Resolution, fingerprint};
use crate::scan::result::EarlierReplay;
use bytes::BytesMut;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::Notify;

pub struct IncrementalScanner<'a> {
    scanner: Scanner<'a>,
    fetcher: Fetcher,
    /// The only topics whose records may be shown or searched.
    sources: &'a BTreeSet<String>,
}

/// One offset of the dead-letter topic. It holds a candidate if it passes the filters that need only context headers.
#[derive(Default)]
pub struct Slot {
    /// `None` if the offset holds no record.
    pub time: Option<i64>,
    candidate: Option<Box<Candidate>>,
}

/// Candidates whose original records have been fetched, ready for evaluation.
pub struct CandidateBatch {
    candidates: std::vec::IntoIter<Candidate>,
    originals: Originals,
}

/// A dead letter together with an extract of the record that a replay would send for it.
pub struct ResolvedMessage<T> {
    pub dead_letter: DeadLetter,
    pub resolution: Resolution,
    pub record: Option<T>,
    /// The fingerprint of the embedded payload.
    pub embedded: Option<Fingerprint>,
    /// The replay that sent or dismissed the message, through this dead letter or another.
    pub earlier: Option<EarlierReplay>,
    /// Whether reading the source topic is denied.
    pub is_read_denied: bool,
}

impl Slot {
    /// The size of the embedded payload held in memory.
    pub fn size(&self) -> usize {
        self.candidate.as_ref().and_then(|candidate| candidate.embedded.as_ref()).map_or(0, Record::size)
    }

    pub fn has_candidate(&self) -> bool {
        self.candidate.is_some()
    }
}

impl<'a> IncrementalScanner<'a> {
    pub fn new(
        scope: &'a Scope<'a>,
        matcher: Matcher,
        past_replays: &'a PastReplays,
        sources: &'a BTreeSet<String>,
    ) -> Self {
        Self { scanner: Scanner::new(scope, matcher, past_replays), fetcher: Fetcher::new(scope.settings), sources }
    }

    /// Determines which messages are excluded. Call it before anything else.
    pub async fn load_exclusions(&mut self, spans: &[Span]) -> Result<(), ScanError> {
        self.scanner.scan_excluded(self.scanner.matcher.excluded(spans)).await
    }

    /// Returns one slot for each offset, or `None` if the embedded payloads exceed `max_bytes`.
    pub async fn read(&mut self, offsets: &[Coordinates], max_bytes: usize) -> Result<Option<Vec<Slot>>, ScanError> {
        let shared = Mutex::new((&mut self.scanner, 0));
        let over_budget = Notify::new();
        let to_slot = |record: Record, buffer: &mut BytesMut| {
            let (scanner, bytes) = &mut *shared.lock();
            let candidate = scanner.prefilter(&record).map(|mut candidate| {
                candidate.embedded = candidate.embedded.map(|embedded| embedded.detached(buffer));
                Box::new(candidate)
            });
            let slot = Slot { time: Some(record.timestamp), candidate };
            *bytes += slot.size();
            if *bytes > max_bytes {
                over_budget.notify_one();
            }
            slot
        };
        let mut slots = tokio::select! {
            biased;
            () = over_budget.notified() => return Ok(None),
            slots = self.fetcher.fetch_as(offsets, to_slot) => slots?,
        };
        Ok(Some(offsets.iter().map(|at| slots.take(at).unwrap_or_default()).collect()))
    }

    /// Fetches the original records of the candidates among `slots`.
    pub async fn fetch_originals(&mut self, slots: Vec<Slot>) -> Result<CandidateBatch, ScanError> {
        let candidates: Vec<_> = slots.into_iter().filter_map(|slot| Some(*slot.candidate?)).collect();
        self.look_up_sources(&candidates).await?;
        Ok(CandidateBatch {
            originals: self.scanner.fetch_evidence(&candidates).await?,
            candidates: candidates.into_iter(),
        })
    }

    /// The number of messages so far that the content filters could not be applied to.
    pub fn unsearchable(&self) -> u64 {
        self.scanner.result.unsearchable + self.scanner.result.read_denied.values().sum::<u64>()
    }

    /// Evaluates the next candidate and returns it if it is selected.
    pub fn evaluate_next(&mut self, batch: &mut CandidateBatch) -> Option<DeadLetter> {
        let candidate = batch.candidates.next()?;
        let dead_letter = candidate.dead_letter.clone();
        self.scanner.add(candidate, &batch.originals).then_some(dead_letter)
    }

    /// Resolves the message at each offset, ignoring the selection. An offset without a dead letter of the group gives `None`.
    pub async fn resolve<T: Clone + Send>(
        &mut self,
        offsets: &[Coordinates],
        extract: impl Fn(&Record) -> T + Sync,
    ) -> Result<Vec<Option<ResolvedMessage<T>>>, ScanError> {
        let read = |record: Record, _: &mut BytesMut| {
            let dead_letter =
                format::parse(&record).ok().filter(|dead_letter| dead_letter.group == self.scanner.scope.group)?;
            let embedded = dead_letter.has_payload.then(|| fingerprint(&record));
            Some((
                Candidate { dead_letter, embedded: None, earlier: None, context_bytes: 0 },
                (embedded, extract(&record)),
            ))
        };
        let mut fetched = self.fetcher.fetch_as(offsets, read).await?;
        let present: Vec<_> = offsets.iter().map(|at| fetched.get(at).is_some_and(Option::is_some)).collect();
        let (candidates, extracts): (Vec<_>, Vec<_>) = offsets.iter().filter_map(|at| fetched.take(at)?).unzip();
        self.look_up_sources(&candidates).await?;
        let sources = candidates.iter().map(|candidate| &candidate.dead_letter.source);
        let sources: Vec<_> = sources.filter(|source| self.scanner.can_be_read(source)).collect();
        let options = SummaryOptions { fingerprint: true, hashes: false, max_bytes: usize::MAX };
        let read = |record: Record, _: &mut BytesMut| (RecordSummary::new(&record, None, options), extract(&record));
        let originals = self.scanner.uncommitted.fetch_as(sources, read).await?;
        let mut resolved = Vec::new();
        for (Candidate { dead_letter, .. }, (embedded, extracted)) in candidates.into_iter().zip(extracts) {
            let source_record = originals.get(&dead_letter.source);
            let resolution = self.scanner.resolve(&dead_letter, embedded, source_record.map(|(summary, _)| summary));
            let record = match resolution.payload {
                PayloadSource::Original => source_record.map(|(_, original)| original.clone()),
                PayloadSource::Embedded => Some(extracted),
                PayloadSource::Unavailable => None,
            };
            let is_read_denied =
                self.scanner.topics.get(&dead_letter.source.topic).is_some_and(TopicInfo::is_read_denied);
            let earlier = self.handled_by(&dead_letter, resolution, embedded).await?;
            resolved.push(ResolvedMessage { dead_letter, resolution, record, embedded, earlier, is_read_denied });
        }
        let mut resolved = resolved.into_iter();
        Ok(present.into_iter().map(|is_present| if is_present { resolved.next() } else { None }).collect())
    }

    async fn handled_by(
        &mut self,
        dead_letter: &DeadLetter,
        resolution: Resolution,
        embedded: Option<Fingerprint>,
    ) -> Result<Option<EarlierReplay>, ScanError> {
        let direct = self.scanner.past_replays.handled_by(dead_letter);
        if direct.is_none() && resolution.replaced && embedded.is_some() {
            self.scanner.read_handled_fingerprints(dead_letter).await?;
        }
        Ok(direct.or_else(|| self.scanner.message_handled_by(dead_letter, resolution, embedded)))
    }

    /// A forged dead letter can name any topic that the operator may read, so topics the group does not read count as denied.
    async fn look_up_sources(&mut self, candidates: &[Candidate]) -> Result<(), ScanError> {
        for Candidate { dead_letter, .. } in candidates {
            if !self.sources.contains(&dead_letter.source.topic) {
                let denied =
                    TopicInfo { lookup: TopicLookup::NotAuthorized, configs: None, log_ranges: BTreeMap::new() };
                self.scanner.topics.insert(dead_letter.source.topic.clone(), denied);
            }
        }
        self.scanner.look_up_sources(candidates).await
    }
}
