//! Applies the content filters to the records of a scan, and loads the schemas that they turn out
//! to need.
//!
//! Records are matched as they stream past and are not kept, so their schemas are not known in
//! advance. A record whose schema is not loaded is only noted, and its batch is matched again after
//! loading. That happens once for each new schema.

use super::{Content, Scanner};
use crate::api::{FilterReport, MAX_FILTER_REPORT_CHARS, MissingPath, Unmatched, clip};
use crate::error::ScanError;
use crate::kafka::record::Record;
use crate::kafka::task::Turn;
use crate::ledger::dead_letter::DeadLetter;
use crate::message::Message;
use crate::message::resolve::PayloadSource;
use crate::past::Loaded;
use crate::payload::schemas::NeededSchemas;
use crate::payload::schemas::{PayloadError, Payloads};
use crate::queue::scope::Scope;
use crate::scan::classifier::{Fetch, Originals};
use crate::scan::record_summary::{RecordSummary, SummaryOptions};
use crate::scan::select::misses::Misses;
use crate::scan::select::{ContentMatcher, ContentVerdict, Filter, Matcher};
use crate::signed;
use parking_lot::Mutex;
use redrive_payload::filter::{Comparisons, Coverage, Root};
use redrive_payload::{DecodedMessage, Decoder, EvalError, Format, Masks, Part};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

/// Binary keys can look like any schema ID, so the IDs of earlier batches are forgotten once there
/// are this many.
const MAX_KEPT_SCHEMAS: usize = 256;
/// The limit of the CRD.
const MAX_CAUTIONS: usize = 8;
const NEGATED_ITEMS: &str = "not applies to each item of [] on its own, so a message matches if \
                             any one item fails the condition. To select the messages without \
                             such an item, write any(.items[]; CONDITION) | not";
const MALFORMED_BINARY: &str = "$malformed includes binary values that may be valid with the \
                                right schema. If the topic holds Avro or Protobuf, set or check \
                                spec.payload in the queue first";

/// Who may read a [`FilterReport`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// Anyone who can read a status, so field names that may be payload data are left out.
    Public,
    /// Only the recipient of a sealed answer, who may read the messages anyway.
    Sealed,
}

pub struct ContentScan {
    matcher: ContentMatcher,
    masks: Masks,
    searches_hidden_errors: bool,
    has_payload_filters: bool,
    negates_items: bool,
    reads_malformed: bool,
    /// Set if the scan only looks for paths, also in the records' schemas, and matches nothing.
    only_seeks_paths: bool,
    /// The parts that the filters may decode.
    parts: Vec<Part>,
    decoder: Decoder,
    /// The source topics and registry schemas that `decoder` was loaded for.
    topics: BTreeSet<String>,
    schemas: NeededSchemas,
    findings: Mutex<FilterFindings>,
    /// Once an expression has run out of time, the rest of the batch is not matched.
    too_slow: OnceLock<EvalError>,
}

#[derive(Default)]
struct FilterFindings {
    unloaded_schemas: NeededSchemas,
    coverage: Coverage,
    comparisons: Comparisons,
    /// The first reason for each kind of failure.
    reasons: BTreeMap<Filter, String>,
    similar_header: Option<String>,
    /// Whether `$malformed` has matched a value that is not JSON, and so depends on the configured
    /// schemas.
    has_malformed_binary: bool,
}

impl ContentScan {
    pub fn new(
        matcher: &Matcher,
        Scope { masks, format, .. }: &Scope<'_>,
    ) -> Result<Self, ScanError> {
        let content = matcher.content();
        if let Some(masked) = content.masked_value(masks) {
            return Err(ScanError::MaskedFilter(masked));
        }
        // The masked values of each part are removed from the others, so any filter needs all of
        // them decoded.
        let is_masked = !masks.is_empty() && !content.is_empty();
        let mut paths = matcher
            .filters()
            .iter()
            .flat_map(redrive_payload::Filter::paths);
        Ok(Self {
            matcher: content.clone(),
            masks: masks.for_matching(),
            searches_hidden_errors: matcher
                .error_text()
                .is_some_and(|text| format.may_hide_error(text)),
            has_payload_filters: is_masked
                || !matcher.filters().is_empty()
                || !matcher.searches().is_empty(),
            negates_items: matcher
                .filters()
                .iter()
                .any(redrive_payload::Filter::negates_items),
            reads_malformed: paths.any(|path| path.root == Root::Malformed),
            only_seeks_paths: false,
            parts: [Part::Key, Part::Value]
                .into_iter()
                .filter(|part| is_masked || content.decodes(*part))
                .collect(),
            decoder: Decoder::default(),
            topics: BTreeSet::new(),
            schemas: NeededSchemas::default(),
            too_slow: OnceLock::new(),
            findings: FilterFindings {
                coverage: Coverage::new(matcher.filters()),
                comparisons: Comparisons::new(matcher.filters()),
                ..FilterFindings::default()
            }
            .into(),
        })
    }

    pub fn decodes(&self) -> bool {
        !self.parts.is_empty()
    }

    /// Must be called with the source topics of each batch before its records are matched.
    pub async fn prepare(
        &mut self,
        payloads: &Payloads,
        topics: &BTreeSet<&str>,
    ) -> Result<(), PayloadError> {
        if self.schemas.count() <= MAX_KEPT_SCHEMAS
            && topics.iter().all(|topic| self.topics.contains(*topic))
        {
            return Ok(());
        }
        let topics = self
            .topics
            .iter()
            .cloned()
            .chain(topics.iter().map(|topic| topic.to_string()))
            .collect();
        self.load(payloads, topics, NeededSchemas::default()).await
    }

    /// Loads the schemas that the records matched so far were lacking. If it returns true, they
    /// must be matched again.
    pub async fn load_missing(&mut self, payloads: &Payloads) -> Result<bool, PayloadError> {
        let mut schemas = std::mem::take(&mut self.findings.get_mut().unloaded_schemas);
        if schemas.count() == 0 {
            return Ok(false);
        }
        schemas.add(&self.schemas);
        self.load(payloads, self.topics.clone(), schemas)
            .await
            .map(|()| true)
    }

    async fn load(
        &mut self,
        payloads: &Payloads,
        topics: BTreeSet<String>,
        schemas: NeededSchemas,
    ) -> Result<(), PayloadError> {
        self.decoder = payloads
            .decoder_with(&topics, &self.parts, schemas.clone())
            .await?;
        self.topics = topics;
        self.schemas = schemas;
        Ok(())
    }

    /// The first filter that rejects an original record.
    pub fn miss(&self, topic: &str, original: &Record) -> Option<Filter> {
        if self.matcher.is_empty() {
            return None;
        }
        let miss = self.verdict(topic, original, false).miss();
        if miss == Some(Filter::HeaderNames) {
            let similar = &mut self.findings.lock().similar_header;
            *similar = similar
                .take()
                .or_else(|| self.matcher.similar_header(original));
        }
        miss
    }

    /// Must be called after each batch. An answer without the messages that took too long would be
    /// wrong, and slow to get.
    pub fn check_speed(&self) -> Result<(), ScanError> {
        match self.too_slow.get() {
            Some(error) => Err(ScanError::SlowFilter(*error)),
            None => Ok(()),
        }
    }

    pub fn verdict(&self, topic: &str, record: &Record, lacks_headers: bool) -> ContentVerdict {
        if let Some(error) = self.too_slow.get() {
            return ContentVerdict::TooSlow(*error);
        }
        let headers = record
            .headers
            .iter()
            .map(|header| (header.key, header.value));
        let message = self.decoder.message(
            topic,
            record.key.as_deref(),
            record.value.as_deref(),
            headers,
        );
        if !self.has_schemas(topic, &message) {
            return ContentVerdict::Unknown;
        }
        if self.only_seeks_paths {
            let coverage = &mut self.findings.lock().coverage;
            coverage.observe_schema(&message);
            self.masks.read(&message, |shown| coverage.observe(shown));
            return ContentVerdict::Miss(Filter::Where);
        }
        self.masks
            .read(&message, |shown| self.judge(shown, lacks_headers))
    }

    fn judge(&self, message: &DecodedMessage<'_>, lacks_headers: bool) -> ContentVerdict {
        if let Some(filter) = self.matcher.exact_miss(message, lacks_headers) {
            return ContentVerdict::Miss(filter);
        }
        let verdict = self.matcher.verdict(message, lacks_headers);
        if let ContentVerdict::TooSlow(error) = verdict {
            return ContentVerdict::TooSlow(*self.too_slow.get_or_init(|| error));
        }
        let mut findings = self.findings.lock();
        if verdict != ContentVerdict::Unknown {
            findings.coverage.observe(message);
            findings.comparisons.observe(message);
        }
        if self.reads_malformed && verdict == ContentVerdict::Match {
            findings.has_malformed_binary |=
                message.is_malformed() && message.value().format != Format::Json;
        }
        if let ContentVerdict::Failed(filter, reason) = &verdict {
            // A summary separates its parts with semicolons.
            findings
                .reasons
                .entry(*filter)
                .or_insert_with(|| reason.replace("; ", ", "));
        }
        verdict
    }

    fn has_schemas(&self, topic: &str, message: &DecodedMessage<'_>) -> bool {
        let needed = self.parts.iter().filter_map(|&part| {
            let bytes = if part == Part::Key {
                message.raw_key()
            } else {
                message.raw_value()
            };
            Some((
                part,
                self.decoder
                    .needed_schema(topic, part, bytes?, message.raw_headers())?,
            ))
        });
        let unloaded: Vec<_> = needed
            .filter(|(_, id)| !self.schemas.contains(topic, *id))
            .collect();
        for (part, id) in &unloaded {
            self.findings
                .lock()
                .unloaded_schemas
                .insert(topic, *part, *id);
        }
        unloaded.is_empty()
    }

    /// Takes over the search for the paths that an `earlier` scan has not seen.
    pub fn continue_search(&mut self, earlier: &Self) {
        self.findings.get_mut().coverage = earlier.findings.lock().coverage.clone();
        self.only_seeks_paths = true;
    }

    /// The paths that were looked for and not seen, fit for a status.
    pub fn missing_paths(&self) -> Vec<MissingPath> {
        let report = self.report(&Misses::default(), Audience::Public);
        let mut paths = report.unwrap_or_default().missing_paths;
        paths.retain(|missing| !missing.unchecked);
        paths
    }

    /// A header name that closely resembles one that the selection asks for, to suggest if nothing
    /// matches.
    pub fn similar_header(&self) -> Option<String> {
        self.findings.lock().similar_header.clone()
    }

    /// Describes the comparisons whose results do not depend on the values as they seem to.
    pub fn wrong_comparisons(&self) -> Vec<String> {
        self.findings.lock().comparisons.cautions()
    }

    /// Returns `None` if the selection has neither `where` nor `contains`, nor any filter that
    /// masks affect.
    pub fn report(&self, misses: &Misses, audience: Audience) -> Option<FilterReport> {
        if !self.has_payload_filters && !self.searches_hidden_errors {
            return None;
        }
        let findings = self.findings.lock();
        let short = |text: String| clip(&text, MAX_FILTER_REPORT_CHARS);
        let unmatched = |filter| {
            let messages = Some(signed(misses.count(filter))).filter(|count| *count > 0)?;
            Some(Unmatched {
                messages,
                reason: short(findings.reasons.get(&filter)?.clone()),
            })
        };
        let describe = |missing: &redrive_payload::filter::MissingPath| {
            let (path, nearest) = match audience {
                Audience::Sealed => (
                    missing.path.to_string(),
                    missing.nearest().map(|path| path.to_string()),
                ),
                Audience::Public => (
                    missing.path.redacted(),
                    missing.public_nearest().map(|path| path.redacted()),
                ),
            };
            MissingPath {
                path: short(path),
                nearest: nearest.map(short),
                unchecked: !missing.was_checked(),
            }
        };
        let hidden_errors = if self.searches_hidden_errors {
            misses.count(Filter::ErrorContains)
        } else {
            0
        };
        let cautions = [
            (self.negates_items, NEGATED_ITEMS),
            (findings.has_malformed_binary, MALFORMED_BINARY),
        ];
        let cautions = cautions
            .into_iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, text)| text.into());
        Some(FilterReport {
            cautions: cautions
                .chain(findings.comparisons.cautions().into_iter().map(short))
                .take(MAX_CAUTIONS)
                .collect(),
            failed: unmatched(Filter::WhereFailed),
            undecodable: unmatched(Filter::Undecodable),
            hidden: Some(signed(misses.count(Filter::Hidden) + hidden_errors))
                .filter(|count| *count > 0),
            missing_paths: findings.coverage.missing().iter().map(describe).collect(),
        })
    }
}

impl<'a> Scanner<'a> {
    /// Fetches the original records, and keeps of each a summary with the first filter that rejects
    /// it.
    pub(super) async fn match_originals(
        &mut self,
        loaded: Loaded<'a>,
        dead_letters: &[DeadLetter],
        fetch: Fetch,
        options: SummaryOptions,
    ) -> Result<Originals, ScanError> {
        if !self.content.decodes() {
            return self
                .fetch_summaries(loaded, "", dead_letters, fetch, options)
                .await;
        }
        let main_topics: Vec<_> = dead_letters
            .iter()
            .map(|dead_letter| loaded.links.main_topic(dead_letter.source.stored_at()))
            .collect();
        let topics: BTreeSet<&str> = main_topics.iter().map(AsRef::as_ref).collect();
        self.content
            .prepare(self.classifier.scope.payloads, &topics)
            .await?;
        // A record does not name its topic, on which its schema may depend, so each topic is
        // fetched on its own.
        let mut by_topic = Vec::new();
        for topic in &topics {
            if topics.len() == 1 {
                return self
                    .match_topic(loaded, topic, dead_letters, fetch, options)
                    .await;
            }
            let from_topic = dead_letters
                .iter()
                .zip(&main_topics)
                .filter(|(_, main_topic)| *main_topic == topic);
            let from_topic: Vec<_> = from_topic
                .map(|(dead_letter, _)| dead_letter.clone())
                .collect();
            by_topic.push(
                self.match_topic(loaded, topic, &from_topic, fetch, options)
                    .await?,
            );
        }
        let copied = |(at, summary): (_, &RecordSummary)| (at, *summary);
        Ok(Originals {
            committed: by_topic
                .iter()
                .flat_map(|originals| originals.committed.iter())
                .map(copied)
                .collect(),
            uncommitted: by_topic
                .iter()
                .flat_map(|originals| originals.uncommitted.iter())
                .map(copied)
                .collect(),
        })
    }

    async fn match_topic(
        &mut self,
        loaded: Loaded<'a>,
        topic: &str,
        dead_letters: &[DeadLetter],
        fetch: Fetch,
        options: SummaryOptions,
    ) -> Result<Originals, ScanError> {
        loop {
            let originals = self
                .fetch_summaries(loaded, topic, dead_letters, fetch, options)
                .await?;
            if !self
                .content
                .load_missing(self.classifier.scope.payloads)
                .await?
            {
                return Ok(originals);
            }
        }
    }

    async fn fetch_summaries(
        &self,
        loaded: Loaded<'a>,
        topic: &str,
        dead_letters: &[DeadLetter],
        fetch: Fetch,
        options: SummaryOptions,
    ) -> Result<Originals, ScanError> {
        self.classifier
            .fetch_originals(loaded, dead_letters, fetch, |record| {
                self.summarize(topic, record, options)
            })
            .await
    }

    pub(super) fn summarize(
        &self,
        topic: &str,
        original: &Record,
        options: SummaryOptions,
    ) -> RecordSummary {
        let mut summary = RecordSummary::new(original, self.content.miss(topic, original), options);
        if summary.miss.is_none()
            && let Some(edit) = &self.edit
        {
            summary.kept = edit.keep(original);
        }
        summary
    }

    /// Matches the embedded payloads of the messages whose original record is gone.
    pub(super) async fn match_embedded(
        &mut self,
        messages: &[Message],
        contents: &mut [Content],
    ) -> Result<(), ScanError> {
        if !self.matcher.needs_content() {
            return Ok(());
        }
        let mut turn = Turn::start();
        loop {
            for (message, content) in messages.iter().zip(&mut *contents) {
                if message.resolution.payload == PayloadSource::Embedded {
                    self.judge_embedded(message, content);
                    turn.yield_if_over().await;
                }
            }
            if !self
                .content
                .load_missing(self.classifier.scope.payloads)
                .await?
            {
                return Ok(());
            }
        }
    }

    pub(super) fn judge_embedded(&self, message: &Message, content: &mut Content) {
        let topic = message.main_topic();
        let lacks_headers = !self.classifier.scope.format.keeps_headers();
        content.verdict = content
            .embedded
            .as_ref()
            .map(|embedded| self.content.verdict(topic, embedded, lacks_headers));
    }
}
