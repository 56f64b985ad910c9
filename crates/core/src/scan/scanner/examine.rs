//! Inspects the record that a replay would send for a selected message. Pure.

use super::{Content, CopiesOf, Scanner};
use crate::api::text::MAX_TOPIC_NAME_BYTES;
use crate::format::broker::MAX_CONTEXT_BYTES;
use crate::kafka::record::{Header, Record};
use crate::ledger::dead_letter::DeadLetter;
use crate::message::Answer;
use crate::message::resolve::{
    MAX_CLOCK_SKEW, PayloadSource, is_implausible, is_newer, is_too_early,
};
use crate::message::timeline::Age;
use crate::message::{Message, State};
use crate::payload::prepare::{self, TargetLimits};
use crate::queue::topics::TopicInfo;
use crate::scan::added_partitions::HashedKey;
use crate::scan::classifier::Originals;
use crate::scan::record_summary::{RecordSummary, SummaryOptions};
use crate::scan::result::Findings;

/// What the messages of one source topic are checked against. Parsing topic configs for each
/// message would be slow.
pub(super) struct SourceLimits {
    /// The topic of the records that failed.
    topic: String,
    /// The topic of their main source.
    main_topic: String,
    partitions: u32,
    /// `None` if the scan is not for a replay, or if the target's configs are unknown.
    target: Option<TargetLimits>,
}

impl SourceLimits {
    pub fn are_for(&self, topic: &str, main_topic: &str) -> bool {
        self.topic == topic && self.main_topic == main_topic
    }

    /// `None` if the source has one partition, which every hash fits.
    fn hashed_key(&self, hashes: [u32; 3]) -> Option<HashedKey> {
        (self.partitions > 1).then_some(HashedKey {
            hashes,
            partitions: self.partitions,
        })
    }
}

impl Scanner<'_> {
    pub(super) fn source_limits(&self, topic: &str, main_topic: &str) -> SourceLimits {
        let topics = &self.classifier.topics;
        let source = topics.get(topic);
        let target = self
            .classifier
            .scope
            .send
            .and_then(|send| topics.get(&*send.routing.target_of(main_topic)));
        SourceLimits {
            topic: topic.to_owned(),
            main_topic: main_topic.to_owned(),
            partitions: source.map_or(0, |source| source.log_ranges.len() as u32),
            target: target.and_then(TopicInfo::target_limits),
        }
    }

    /// Collects the findings about the `record` that would be sent, or about its absence.
    pub(super) fn examine(
        &self,
        message: &Message,
        content: &Content,
        record: Option<RecordSummary>,
        originals: &Originals,
        limits: &SourceLimits,
    ) -> Findings {
        let Message {
            dead_letter,
            resolution,
            ..
        } = message;
        if resolution.is_disputed() {
            return Findings::default();
        }
        let source = dead_letter.source.stored_at();
        let sources = self.classifier.sources();
        let is_source_known = dead_letter.source.is_known();
        let mut findings = Findings {
            context_too_large: content.context_bytes > MAX_CONTEXT_BYTES,
            not_committed: self.is_uncommitted(message),
            inexact: message.has_only_inexact_copy() || (!is_source_known && !dead_letter.is_exact),
            misplaced: message.facts.is_misplaced && message.age != Age::Earlier,
            ..Findings::default()
        };
        findings.null_copy = findings.inexact
            && content
                .embedded
                .as_ref()
                .is_some_and(|copy| copy.value.is_none());
        findings.predates_queue = message.replayed.is_none()
            && !is_implausible(dead_letter.timestamp, sources.now)
            && !is_too_early(dead_letter.timestamp)
            && Some(dead_letter.timestamp) < self.classifier.scope.declared_at;
        findings.may_be_resent = findings.predates_queue
            && message.state == State::Pending
            && !message.facts.is_reopened;
        findings.predates_source = findings.may_be_resent && !self.is_covered_by_source(message);
        let Some(record) = record else {
            let source_record = originals.get(source);
            findings.compacted_away = source_record.is_none()
                && sources.can_be_read(source)
                && sources.is_compacted(source);
            if resolution.replaced
                && resolution.is_original != Answer::No
                && message.age == Age::Unknown
            {
                findings.newer_timestamp = source_record.map(|record| record.info.timestamp);
            }
            return findings;
        };
        if resolution.payload == PayloadSource::Original {
            let timestamp = record.info.timestamp;
            findings.original_timestamp = Some(timestamp);
            findings.rewritten = message.age != Age::Current
                && dead_letter.original_timestamp.is_none()
                && is_newer(
                    timestamp,
                    dead_letter.timestamp.saturating_add(MAX_CLOCK_SKEW),
                    sources.now,
                );
            // A replay's own aborted record stands for an original that was committed.
            findings.aborted = message.replayed.is_none()
                && originals.uncommitted.get(source).is_some()
                && sources.is_stable(source);
        }
        findings.schemas = record.schemas;
        if !resolution.replaced {
            findings.key = record.info.key;
        }
        // Neither a dead-letter topic nor a replay topic shows how the source's producers
        // partition.
        if is_source_known && !message.is_from_replay_topic() {
            findings.hashed_key = record.hashes.and_then(|hashes| limits.hashed_key(hashes));
        }
        if let Some(target) = limits.target {
            let context = if findings.context_too_large {
                0
            } else {
                content.context_bytes
            };
            let overhead = self.overhead(
                dead_letter.source.record().topic.len(),
                message.origin().topic.len(),
            );
            findings.too_large = !record.fits(&target, overhead + context);
            findings.keyless = target.requires_key && record.info.key.is_none();
        }
        findings
    }

    /// Whether the source still has what was written to it since the message failed.
    fn is_covered_by_source(&self, message: &Message) -> bool {
        let dead_letter = &message.dead_letter;
        if dead_letter.source.position().is_some() {
            return message.resolution.payload == PayloadSource::Original;
        }
        let name = (dead_letter.source.topic()).or(self.classifier.scope.routing().fixed_target());
        let topic = name.and_then(|name| self.classifier.topics.get(name));
        let age = self.classifier.sources().now - dead_letter.timestamp;
        topic.is_some_and(|topic| topic.retention().is_none_or(|retention| age < retention))
    }

    /// Whether the group may still receive the record by itself. One that retention has deleted is
    /// out of its reach.
    fn is_uncommitted(&self, message: &Message) -> bool {
        let scope = self.classifier.scope;
        let Some(committed) = scope.committed else {
            return false;
        };
        let record = match (
            message.state.redelivery(),
            message.dead_letter.source.position(),
        ) {
            (Some(redelivery), _) => &redelivery.record,
            _ if Some(message.dead_letter.timestamp) < scope.passed_before => return false,
            (None, Some(_))
                if message.is_source_current && scope.settlement.commits().is_some() =>
            {
                message.failed_record()
            }
            _ => return false,
        };
        let position = committed
            .get(&record.topic_partition())
            .and_then(|offset| offset.start);
        position.is_none_or(|position| position <= record.offset)
            && self.classifier.sources().can_be_read(record)
    }

    pub(super) fn forwarded_context_bytes(&self, record: &Record) -> usize {
        if !self
            .classifier
            .scope
            .send
            .is_some_and(|send| send.forwards_error_headers)
        {
            return 0;
        }
        prepare::context_headers(record)
            .map(Header::framed_size)
            .sum()
    }

    pub(super) fn summary_options(
        &self,
        dead_letters: &[DeadLetter],
        contents: &[Content],
    ) -> SummaryOptions {
        let is_searched = |dead_letter: &DeadLetter| match self.copies_of {
            CopiesOf::None => false,
            CopiesOf::BeforeQueue => {
                Some(dead_letter.timestamp) < self.classifier.scope.declared_at
            }
            CopiesOf::All => true,
        };
        let fingerprint = dead_letters.iter().any(is_searched)
            || contents.iter().any(|content| content.embedded.is_some());
        if self.classifier.scope.send.is_none() {
            return SummaryOptions {
                fingerprint,
                hashes: false,
                max_bytes: usize::MAX,
            };
        }
        let context = contents
            .iter()
            .map(|content| content.context_bytes.min(MAX_CONTEXT_BYTES))
            .max()
            .unwrap_or(0);
        let overhead = self.overhead(MAX_TOPIC_NAME_BYTES, MAX_TOPIC_NAME_BYTES) + context;
        let smallest_limit = self
            .classifier
            .topics
            .values()
            .filter_map(TopicInfo::max_message_bytes)
            .min();
        let max_bytes = smallest_limit.map_or(usize::MAX, |limit| {
            (limit as usize).saturating_sub(overhead)
        });
        SummaryOptions {
            fingerprint,
            hashes: true,
            max_bytes,
        }
    }

    /// An upper bound on the bytes that a replay adds to a record, given the lengths of two topic
    /// names.
    fn overhead(&self, source_len: usize, origin_len: usize) -> usize {
        let scope = self.classifier.scope;
        let replay_len = scope.send.map_or(0, |send| send.replay.len());
        prepare::max_overhead([
            scope.dead_letter_topic.len(),
            source_len,
            origin_len,
            replay_len,
            scope.group.len(),
        ])
    }
}
