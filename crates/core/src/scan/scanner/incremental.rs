//! Runs a scan step by step for a DLQQuery, which chooses its own order and may stop anywhere, but
//! must select exactly as a preview does.

use super::{Audience, ClassifiedBatch, ScanCandidate, Scanner};
use crate::api::FilterReport;
use crate::api::dlq_query::Content;
use crate::error::ScanError;
use crate::format::Format;
use crate::kafka::Isolation;
use crate::kafka::admin::TopicLookup;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::Fetcher;
use crate::kafka::record::Record;
use crate::kafka::{Coordinates, Span};
use crate::ledger::PositionSet;
use crate::ledger::dead_letter::{DeadLetter, DeadLetterId};
use crate::message::Message;
use crate::message::identity::MessageSet;
use crate::message::resolve::{PayloadSource, fingerprint};
use crate::past::Past;
use crate::queue::scope::Scope;
use crate::queue::topics::TopicInfo;
use crate::scan::classifier::{Fetch, Originals, Sources};
use crate::scan::record_summary::{RecordSummary, SummaryOptions};
use crate::scan::select::Matcher;
use bytes::BytesMut;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use tokio::sync::Notify;

pub const MAX_ERROR_MESSAGE_BYTES: usize = 1000;

pub struct IncrementalScanner<'a> {
    scanner: Scanner<'a>,
    fetcher: Fetcher,
    dead_letter_fetcher: Fetcher,
    keeps_traces: bool,
    /// The only topics whose records may be shown or searched.
    sources: &'a BTreeSet<String>,
    /// The records of the closed dead letters that were returned. A list shows each attempt of a
    /// message, but none twice.
    closed: PositionSet,
    /// The selected dead letters whose message was already returned for another one.
    pub repeats: PartitionSets,
}

/// One offset of the dead-letter topic. It holds a candidate if it passes the filters that need
/// only context headers.
#[derive(Default)]
pub struct OffsetSlot {
    /// `None` if the offset holds no record.
    pub time: Option<i64>,
    candidate: Option<Box<ScanCandidate>>,
}

/// Classified candidates, ready for evaluation.
pub struct CandidateBatch {
    batch: ClassifiedBatch,
    evaluated: usize,
}

/// A message together with an extract of the record that a replay would send for it.
pub struct ResolvedMessage<T> {
    pub message: Message,
    pub record: Option<T>,
    /// Whether reading the source topic is denied.
    pub is_read_denied: bool,
    pub error: ErrorDetails,
}

/// The parts of an application's exception that may hold payload data.
pub struct ErrorDetails {
    pub message: Option<Content>,
    pub trace: Option<Content>,
}

impl ErrorDetails {
    fn new(format: &Format, dead_letter: &Record, keeps_trace: bool) -> Self {
        let trace = if keeps_trace {
            format.trace(dead_letter)
        } else {
            None
        };
        Self {
            message: format
                .error_message(dead_letter)
                .map(|text| Content::excerpt(text, MAX_ERROR_MESSAGE_BYTES)),
            trace: trace.map(|trace| Content::excerpt(&trace, usize::MAX)),
        }
    }
}

impl OffsetSlot {
    /// The size of the embedded payload held in memory.
    pub fn size(&self) -> usize {
        self.candidate
            .as_ref()
            .and_then(|candidate| candidate.1.embedded.as_deref())
            .map_or(0, Record::size)
    }

    pub fn has_candidate(&self) -> bool {
        self.candidate.is_some()
    }
}

impl<'a> IncrementalScanner<'a> {
    pub async fn new(
        scope: &'a Scope<'a>,
        matcher: Matcher,
        past: &'a Past,
        sources: &'a BTreeSet<String>,
    ) -> Result<Self, ScanError> {
        let scanner = Scanner::new(scope, matcher, past).await?;
        let fetcher = scope.format.fetcher(Fetcher::new(scope.settings));
        let dead_letter_fetcher = scope.format.fetcher(match scope.format.isolation() {
            Isolation::ReadCommitted => Fetcher::read_committed(scope.settings),
            Isolation::ReadUncommitted => Fetcher::new(scope.settings),
        });
        Ok(Self {
            scanner,
            fetcher,
            dead_letter_fetcher,
            keeps_traces: false,
            sources,
            closed: PositionSet::default(),
            repeats: PartitionSets::new(),
        })
    }

    pub fn sources(&self) -> Sources<'_> {
        self.scanner.classifier.sources()
    }

    /// Returns the ranges of a span in which nothing can be selected.
    pub fn gaps(&self, span: Span) -> Vec<Range<i64>> {
        self.scanner
            .closed()
            .map(|closed| closed.gaps(span))
            .unwrap_or_default()
    }

    /// Determines which messages are excluded. Call it before anything else.
    pub async fn load_exclusions(&mut self, spans: &[Span]) -> Result<(), ScanError> {
        self.scanner.scan_excluded(spans).await?;
        Ok(())
    }

    /// From now on, looks up when each returned message first failed.
    pub fn trace_first_failures(&mut self) {
        self.scanner.classifier.traces_first_failure = true;
    }

    /// From now on, resolved messages include their stack traces.
    pub fn keep_traces(&mut self) {
        self.keeps_traces = true;
    }

    pub fn exclude(&mut self, messages: &MessageSet) {
        self.scanner.excluded.add(messages);
    }

    /// Returns one slot for each offset, or `None` if the embedded payloads exceed `max_bytes`.
    pub async fn read(
        &mut self,
        offsets: &[Coordinates],
        max_bytes: usize,
    ) -> Result<Option<Vec<OffsetSlot>>, ScanError> {
        let id = |at: &Coordinates| DeadLetterId {
            partition: at.partition,
            offset: at.offset,
        };
        let ids: Vec<_> = offsets.iter().map(id).collect();
        let actions = self.scanner.classifier.past.index.load_ids(ids).await?;

        let shared = Mutex::new((&mut self.scanner, 0));
        let over_budget = Notify::new();
        let to_slot = |record: Record, buffer: &mut BytesMut| {
            let (scanner, bytes) = &mut *shared.lock();
            let candidate =
                scanner
                    .prefilter(actions, &record)
                    .map(|(dead_letter, mut content)| {
                        content.embedded = content
                            .embedded
                            .map(|embedded| embedded.detached(buffer).into());
                        Box::new((dead_letter, content))
                    });
            let slot = OffsetSlot {
                time: Some(record.timestamp),
                candidate,
            };
            *bytes += slot.size();
            if *bytes > max_bytes {
                over_budget.notify_one();
            }
            slot
        };
        let mut slots = tokio::select! {
            biased;
            () = over_budget.notified() => return Ok(None),
            slots = self.dead_letter_fetcher.fetch_as(offsets, to_slot) => slots?,
        };
        Ok(Some(
            offsets
                .iter()
                .map(|at| slots.take(at).unwrap_or_default())
                .collect(),
        ))
    }

    /// Classifies the candidates among `slots`.
    pub async fn classify(&mut self, slots: Vec<OffsetSlot>) -> Result<CandidateBatch, ScanError> {
        let mut candidates = Vec::with_capacity(slots.len());
        candidates.extend(slots.into_iter().filter_map(|slot| Some(*slot.candidate?)));
        for (dead_letter, _) in candidates.iter() {
            self.deny_unless_source(dead_letter);
        }
        let fetch = if self.scanner.matcher.needs_content() {
            Fetch::All
        } else {
            Fetch::Needed
        };
        Ok(CandidateBatch {
            batch: self.scanner.classify(candidates, fetch).await?,
            evaluated: 0,
        })
    }

    /// The number of messages so far that the content filters could not be applied to.
    pub fn unsearchable(&self) -> u64 {
        self.scanner.result.skipped.unsearchable
            + self
                .scanner
                .result
                .skipped
                .read_denied
                .values()
                .sum::<u64>()
    }

    pub fn filter_report(&self, audience: Audience) -> Option<FilterReport> {
        self.scanner
            .content
            .report(&self.scanner.result.matching.misses, audience)
    }

    /// Evaluates the next candidate and returns it if it is selected.
    pub fn evaluate_next(
        &mut self,
        CandidateBatch { batch, evaluated }: &mut CandidateBatch,
    ) -> Option<Message> {
        let (message, content) = (batch.messages.get(*evaluated)?, &batch.contents[*evaluated]);
        *evaluated += 1;
        let record = self
            .scanner
            .record_to_send(message, content, &batch.originals, batch.options);
        if !self.scanner.matches(message, content, record) {
            return None;
        }
        let is_closed_attempt = !message.state.is_open() && !message.source_id.is_nil();
        let is_new = if is_closed_attempt {
            self.closed.insert(message.source())
        } else {
            self.scanner.result.seen.insert(message)
        };
        if !is_new {
            message.dead_letter.id().add_to(&mut self.repeats);
        }
        is_new.then(|| message.clone())
    }

    /// Resolves the message at each offset, ignoring the selection. An offset without a dead letter
    /// of the group gives `None`.
    pub async fn resolve<T: Clone + Send>(
        &mut self,
        offsets: &[Coordinates],
        extract: impl Fn(&Record) -> T + Sync,
    ) -> Result<Vec<Option<ResolvedMessage<T>>>, ScanError> {
        let Scope { group, format, .. } = *self.scanner.classifier.scope;
        let (keeps_traces, lookups) = (self.keeps_traces, &self.scanner.classifier.past.lookups);
        let read = |record: Record, _: &mut BytesMut| {
            let dead_letter = format
                .parse(&record)
                .ok()
                .filter(|dead_letter| dead_letter.group == group)?;
            let embedded = dead_letter.has_payload.then(|| fingerprint(&record));
            let error = ErrorDetails::new(format, &record, keeps_traces);
            Some((
                lookups.apply(dead_letter),
                (
                    embedded,
                    format.embedded(&record).as_ref().map(&extract),
                    error,
                ),
            ))
        };
        let mut fetched = self.dead_letter_fetcher.fetch_as(offsets, read).await?;
        let present: Vec<_> = offsets
            .iter()
            .map(|at| fetched.get(at).is_some_and(Option::is_some))
            .collect();
        let (dead_letters, embedded): (Vec<_>, Vec<_>) =
            offsets.iter().filter_map(|at| fetched.take(at)?).unzip();
        for dead_letter in dead_letters.iter() {
            self.deny_unless_source(dead_letter);
        }
        let loaded = self.scanner.classifier.load(&dead_letters).await?;

        let sources: Vec<_> = dead_letters
            .iter()
            .map(|dead_letter| dead_letter.source.stored_at())
            .filter(|source| self.sources().can_be_read(source))
            .collect();
        let options = SummaryOptions {
            fingerprint: true,
            hashes: false,
            max_bytes: usize::MAX,
        };
        let read = |record: Record, _: &mut BytesMut| {
            (RecordSummary::new(&record, None, options), extract(&record))
        };
        let records = self.fetcher.fetch_as(sources, read).await?;
        let uncommitted = records
            .iter()
            .map(|(at, (summary, _))| (at, *summary))
            .collect();
        let originals = Originals {
            uncommitted,
            ..Originals::default()
        };
        self.trace_first_failures();
        let classifier = &mut self.scanner.classifier;
        let messages = classifier
            .classify(
                loaded,
                dead_letters,
                |index| embedded[index].0,
                &originals,
                Fetch::All,
            )
            .await?;

        let mut resolved =
            messages
                .into_iter()
                .zip(embedded)
                .map(|(message, (_, embedded, error))| {
                    let source = message.dead_letter.source.stored_at();
                    let record = match message.resolution.payload {
                        PayloadSource::Original => {
                            records.get(source).map(|(_, original)| original.clone())
                        }
                        PayloadSource::Embedded => embedded,
                        PayloadSource::Unavailable => None,
                    };
                    let is_read_denied = classifier
                        .topics
                        .get(&source.topic)
                        .is_some_and(TopicInfo::is_read_denied);
                    ResolvedMessage {
                        message,
                        record,
                        is_read_denied,
                        error,
                    }
                });
        Ok(present
            .into_iter()
            .map(|is_present| if is_present { resolved.next() } else { None })
            .collect())
    }

    /// A forged dead letter can name any topic that the operator may read, so topics the group does
    /// not read count as denied.
    fn deny_unless_source(&mut self, dead_letter: &DeadLetter) {
        if let Some(topic) = dead_letter.source.topic()
            && !self.sources.contains(topic)
        {
            let denied = TopicInfo {
                lookup: TopicLookup::NotAuthorized,
                configs: None,
                log_ranges: BTreeMap::new(),
            };
            self.scanner.classifier.topics.insert(topic.into(), denied);
        }
    }
}
