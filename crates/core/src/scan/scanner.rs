//! Scans a dead-letter topic: selects messages, and inspects the record that would be sent for
//! each.
//!
//! Memory is bounded by a few fetches, because only a summary of each original record is kept.

mod batch;
mod content;
mod examine;
mod exclusions;
pub mod incremental;
mod limit;
mod matching;
mod paths;
mod siblings;
mod skipping;
#[cfg(test)]
mod tests;

use self::batch::ClassifiedBatch;
pub use self::content::Audience;
use self::content::ContentScan;
use self::limit::{Limit, LimitPlanner, Survey};
use self::matching::{Remainder, find_dismissal};
use super::classifier::{Classifier, Fetch, MAX_SOURCE_PARTITIONS, MAX_SOURCE_TOPICS, Originals};
use super::record_summary::{RecordSummary, SummaryOptions};
use super::republished::CopySearch;
use super::result::ScanResult;
use super::select::{ContentVerdict, Matcher};
use super::shifts::Shifts;
use crate::error::ScanError;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::{Fetcher, Order};
use crate::kafka::record::Record;
use crate::kafka::{Coordinates, Span};
use crate::ledger::DeadLetterActions;
use crate::ledger::PositionSet;
use crate::ledger::dead_letter::DeadLetter;
use crate::message::Answer;
use crate::message::identity::MessageSet;
use crate::message::resolve::PayloadSource;
use crate::message::timeline::Age;
use crate::message::{Message, State};
use crate::past::Past;
use crate::past::closed;
use crate::past::closed::offsets_of;
use crate::past::closed_by;
use crate::payload::edit::Editor;
use crate::queue::scope::Scope;
use crate::queue::stream::{DeadLetterStream, Kept, length};
use crate::scan::edit_trial::EditTrial;
use std::sync::Arc;

/// Limits the whole dead letters that the search for wrong positions holds in memory.
const NEARBY_PER_FETCH: usize = 25;

pub struct Scanner<'a> {
    pub classifier: Classifier<'a>,
    matcher: Matcher,
    content: ContentScan,
    remainder: Option<Remainder>,
    /// The UID of the dismissal in `selection.dismissedBy`.
    dismissal: Option<String>,
    limit: Option<Limit>,
    /// The messages that the selection excludes through any of their dead letters.
    excluded: MessageSet,
    /// Excluded dead letters whose messages are known to have no other.
    excluded_dead_letters: PartitionSets,
    /// The matches of a scan without the limit, from which that can be planned without reading them
    /// again.
    survey: Option<Survey>,
    /// Set while the scan makes that survey.
    is_surveying: bool,
    edit: Option<EditTrial>,
    /// Messages that a replay may have sent without the ledger knowing their origin. Their
    /// duplicates must wait too.
    held: MessageSet,
    /// Dead letters that are selected only if their message has no better one, by [`priority`].
    deferred: [PartitionSets; 2],
    /// The source records that the selection names and that have a dead letter.
    named: PositionSet,
    shared_originals: siblings::SharedOriginals,
    shifts: Shifts,
    pub copies_of: CopiesOf,
    /// The selected messages that `copies_of` names.
    pub copies: CopySearch,
    pub result: ScanResult,
}

/// Which of the selected messages a scan collects, so that the source can be searched for copies.
#[derive(Clone, Copy)]
pub enum CopiesOf {
    None,
    /// See [`Findings::may_be_resent`](super::result::Findings::may_be_resent).
    BeforeQueue,
    All,
}

/// What a scan needs of a dead letter's record besides the parsed headers.
#[derive(Default)]
struct Content {
    /// The embedded payload, with the message's own headers if the format keeps them.
    embedded: Option<Box<Record>>,
    /// What the content filters say about the embedded payload, if there are any and it is what
    /// would be sent.
    verdict: Option<ContentVerdict>,
    /// The size of the context headers that a replay would forward.
    context_bytes: usize,
    /// Set if the selection takes only dismissed messages.
    state_after_reopening: Option<State>,
}

impl Kept for Content {
    fn holds_response(&self) -> bool {
        self.embedded.is_some()
    }
}

/// A dead letter that passes every filter that needs only its context headers.
type ScanCandidate = (DeadLetter, Content);

impl<'a> Scanner<'a> {
    pub async fn new(
        scope: &'a Scope<'a>,
        matcher: Matcher,
        past: &'a Past,
    ) -> Result<Self, ScanError> {
        let remainder = match matcher.remainder_of() {
            Some(name) => Some(Remainder::find(&past.history, scope.group, name).await?),
            None => None,
        };
        let dismissal = match matcher.dismissed_by() {
            Some(name) => Some(find_dismissal(&past.history, scope.group, name).await?),
            None => None,
        };
        Ok(Self {
            classifier: Classifier::new(scope, past),
            remainder,
            dismissal,
            content: ContentScan::new(&matcher, scope)?,
            matcher,
            limit: None,
            excluded: MessageSet::default(),
            excluded_dead_letters: PartitionSets::new(),
            survey: None,
            is_surveying: false,
            edit: None,
            held: MessageSet::default(),
            deferred: Default::default(),
            named: PositionSet::default(),
            shared_originals: Default::default(),
            shifts: Shifts::default(),
            copies_of: CopiesOf::None,
            copies: CopySearch::default(),
            result: ScanResult::default(),
        })
    }

    /// Makes the scan try an edit on every message that it selects.
    pub fn try_edit(&mut self, editor: Arc<Editor>) {
        self.edit = Some(EditTrial::new(editor, self.classifier.scope));
    }

    pub async fn scan(&mut self, spans: Vec<Span>) -> Result<(), ScanError> {
        let excluded = self.scan_excluded(&spans).await?;
        if self.matcher.reads_only_addressed() {
            self.select(&self.matcher.addressed(&spans), &PartitionSets::new())
                .await?;
        } else {
            let skipped = self.skippable(&spans);
            self.select(&spans, &skipped).await?;
            if !self.count_skipped(&skipped).await? {
                self.start_over();
                self.select(&spans, &PartitionSets::new()).await?;
            }
        }
        self.result.matching.unmatched_exclusions = self.matcher.unmatched_exclusions(&excluded);
        self.result.matching.misses.similar_header = self.content.similar_header();
        self.result.matching.filters = self
            .content
            .report(&self.result.matching.misses, Audience::Public);
        if let Some(edit) = self.edit.take() {
            self.result.add_edit(edit.result);
        }
        // The search for shifts comes last, so that the unselected records that it reads stay out
        // of the filter report.
        self.find_shifts(&spans).await
    }

    /// Selects among the dead letters in `spans`, without reading the `skipped` ones.
    async fn select(&mut self, spans: &[Span], skipped: &PartitionSets) -> Result<(), ScanError> {
        let unclosed = closed::without(spans, skipped);
        if let Some(limit) = self.matcher.limit() {
            let mut planner = match self.survey.take() {
                Some(survey) => survey.plan(limit, &self.excluded_dead_letters),
                None => self.plan_limit(unclosed.clone(), limit).await?,
            };
            // A skipped dead letter can hold back the rest of its partition in the merge by time.
            if planner.depends_on_order() && !skipped.is_empty() {
                planner = self.plan_limit(spans.to_vec(), limit).await?;
            }
            self.limit = planner.finish();
        }
        let order = if self.limit.is_some() || self.is_surveying {
            Order::ByTime
        } else {
            Order::Sequential
        };
        self.select_from(unclosed, order, None, 0).await?;
        for priority in 1..=self.deferred.len() {
            let offsets = std::mem::take(&mut self.deferred[priority - 1]);
            // Time order makes the choice among several dead letters of a message repeatable.
            self.select_from(offsets.spans(), Order::ByTime, Some(&offsets), priority)
                .await?;
        }
        self.result.matching.unmatched_addresses = self.matcher.unmatched_addresses(&self.named);
        Ok(())
    }

    /// Selects among the dead letters in `spans`, or `only` some of them.
    async fn select_from(
        &mut self,
        spans: Vec<Span>,
        order: Order,
        only: Option<&PartitionSets>,
        max_priority: usize,
    ) -> Result<(), ScanError> {
        // A small scan goes on past its limit, so that what it reports as skipped does not depend
        // on where a fetch ends.
        let is_small = max_priority == 0 && length(&spans) as u64 <= skipping::MAX_READ_TO_COUNT;
        let actions = self.classifier.past.index.load(&offsets_of(&spans)).await?;
        let mut stream = DeadLetterStream::new(self.classifier.scope, spans, order);
        let is_wanted = |record: &Record| {
            only.is_none_or(|only| only.contains(record.partition, record.offset))
        };
        let mut prefetch = None;
        while (is_small || !self.is_full())
            && let Some(candidates) = stream
                .next_batch(|record, parsed| {
                    if is_wanted(&record) {
                        self.prefilter_parsed(actions, &record, parsed)
                    } else {
                        None
                    }
                })
                .await?
        {
            let batch = if self.can_prefetch() {
                self.classify_previous(&mut prefetch, Some(candidates))
                    .await?
            } else {
                Some(self.classify(candidates, Fetch::All).await?)
            };
            if let Some(batch) = batch {
                self.add_batch(actions, batch, max_priority)?;
            }
            if let Some(edit) = &mut self.edit {
                Box::pin(edit.apply(self.classifier.scope, &self.classifier.topics)).await?;
            }
        }

        if let Some(batch) = self.classify_previous(&mut prefetch, None).await? {
            self.add_batch(actions, batch, max_priority)?;
        }
        Ok(())
    }

    fn start_over(&mut self) {
        self.result = ScanResult::default();
        self.limit = None;
        self.held = MessageSet::default();
        self.shared_originals.selected.clear();
        self.shifts = Shifts::default();
        self.survey = self.is_surveying.then(Survey::default);
        self.copies = CopySearch::default();
        if let Some(edit) = &mut self.edit {
            edit.start_over();
        }
    }

    /// Classifying the dead letters near the unproven ones notes those with a wrong position.
    async fn find_shifts(&mut self, spans: &[Span]) -> Result<(), ScanError> {
        let Scope {
            settings,
            dead_letter_topic,
            group,
            format,
            ..
        } = *self.classifier.scope;
        let nearby = self.shifts.nearby(spans, &self.result.selected);
        let mut offsets = Vec::new();
        for (&partition, set) in &nearby {
            offsets.extend(
                set.iter()
                    .map(|offset| Coordinates::new(dead_letter_topic, partition, offset)),
            );
        }
        let fetcher = format.fetcher(Fetcher::read_committed(settings));
        for offsets in offsets.chunks(NEARBY_PER_FETCH) {
            let records = fetcher
                .fetch_as(offsets, |record, buffer| record.detached(buffer))
                .await?;
            let mut candidates = Vec::new();
            for (_, record) in records.iter() {
                if let Ok(dead_letter) = format.parse(record)
                    && dead_letter.group == group
                    && self
                        .shifts
                        .has_unproven(&dead_letter.source.record().topic_partition())
                {
                    candidates.push((dead_letter, self.content(record)));
                }
            }
            self.classify(candidates, Fetch::All).await?;
        }
        self.result.positions.suspected_shifts = self.shifts.suspects();
        Ok(())
    }

    /// Notes a selected message of an application whose position neither the record, the ledger nor
    /// the user vouches for.
    fn note_if_unproven(&mut self, message: &Message) {
        let Message {
            dead_letter,
            resolution,
            ..
        } = message;
        let scope = self.classifier.scope;
        let is_unproven = resolution.payload == PayloadSource::Original
            && resolution.is_original == Answer::Unknown
            && message.replayed.is_none()
            && !scope
                .trusted_sources
                .contains(&dead_letter.source.record().topic);
        if is_unproven && scope.send.is_some() && scope.format.name().is_some() {
            let may_be_migrated = message.age != Age::Current;
            self.shifts.note_unproven(dead_letter, may_be_migrated);
        }
    }

    fn is_full(&self) -> bool {
        self.limit.as_ref().is_some_and(Limit::is_reached)
    }

    /// Reads the whole topic, because the message with the lowest origin may have the newest dead
    /// letter.
    async fn plan_limit(
        &mut self,
        spans: Vec<Span>,
        limit: u64,
    ) -> Result<LimitPlanner, ScanError> {
        let fetch = if self.matcher.needs_content() {
            Fetch::All
        } else {
            Fetch::Needed
        };
        let mut planner = LimitPlanner::new(limit);
        let actions = self.classifier.past.index.load(&offsets_of(&spans)).await?;
        let mut stream = DeadLetterStream::new(self.classifier.scope, spans, Order::ByTime);
        while let Some(candidates) = stream
            .next_batch(|record, parsed| self.prefilter_parsed(actions, &record, parsed))
            .await?
        {
            let batch = self.classify(candidates, fetch).await?;
            self.add_to_plan(batch, &mut planner);
            check_partitions(planner.partitions())?;
        }
        self.result = ScanResult::default();
        Ok(planner)
    }

    fn add_to_plan(
        &mut self,
        ClassifiedBatch {
            messages,
            contents,
            originals,
            options,
        }: ClassifiedBatch,
        planner: &mut LimitPlanner,
    ) {
        for (message, content) in messages.iter().zip(contents) {
            let record = self.record_to_send(message, &content, &originals, options);
            if self.matches(message, &content, record) {
                planner.add(message);
            }
        }
    }

    fn content(&self, record: &Record) -> Content {
        Content {
            embedded: self.classifier.scope.format.embedded(record).map(Box::new),
            verdict: None,
            state_after_reopening: None,
            context_bytes: self.forwarded_context_bytes(record),
        }
    }

    fn record_to_send(
        &self,
        message: &Message,
        content: &Content,
        originals: &Originals,
        options: SummaryOptions,
    ) -> Option<RecordSummary> {
        if message.resolution.payload == PayloadSource::Original {
            return originals
                .get(message.dead_letter.source.stored_at())
                .copied();
        }
        let embedded = content.embedded.as_ref()?;
        Some(RecordSummary::new(
            embedded,
            content.verdict.as_ref().and_then(ContentVerdict::miss),
            options,
        ))
    }

    /// Selects the matching messages whose dead letter has at least this priority, and defers the
    /// others.
    fn add_batch(
        &mut self,
        actions: DeadLetterActions<'_>,
        ClassifiedBatch {
            messages,
            contents,
            originals,
            options,
        }: ClassifiedBatch,
        max_priority: usize,
    ) -> Result<(), ScanError> {
        let mut limits = self.source_limits("", "");
        let mut selected = Vec::with_capacity(messages.len());
        for (message, content) in messages.iter().zip(contents) {
            let record = self.record_to_send(message, &content, &originals, options);
            if !self.matches(message, &content, record) {
                continue;
            }
            let DeadLetter {
                partition, offset, ..
            } = message.dead_letter;
            if max_priority == 0
                && let Some(survey) = &mut self.survey
            {
                survey.add(message);
            }
            let priority = if self.shared_original(message).is_some() {
                // Siblings can be in any partition.
                1
            } else if self.was_dismissed_directly(actions, message) {
                0
            } else {
                priority(message)
            };
            if priority > max_priority {
                self.deferred[priority - 1].insert(partition, offset);
            } else if self.result.seen.contains(message) {
                self.result.add_duplicate(message);
            } else if !self.skip_sibling(message)
                && self.limit.as_mut().is_none_or(|limit| limit.take(message))
            {
                if let Some(original) = self.shared_original(message) {
                    self.shared_originals.selected.insert(original.at.clone());
                }
                self.note_if_unproven(message);
                let topic = message.dead_letter.source.stored_at().topic.as_str();
                let main_topic = message.main_topic();
                if !limits.are_for(topic, main_topic) {
                    limits = self.source_limits(topic, main_topic);
                }
                let findings = self.examine(message, &content, record, &originals, &limits);
                let target = self.classifier.scope.routing().fixed_target();
                // A message that names no topic cannot be sent, so it needs no search.
                let has_topic = message.dead_letter.source.topic().or(target).is_some();
                let is_searched = match self.copies_of {
                    CopiesOf::None => false,
                    CopiesOf::BeforeQueue => findings.may_be_resent && has_topic,
                    CopiesOf::All => true,
                };
                if is_searched && let Some(record) = &record {
                    self.copies.insert(message, &record.info, target);
                }
                self.result.add(message, findings);
                selected.push(&message.dead_letter);
                if let Some(edit) = &mut self.edit {
                    edit.add(
                        message,
                        record.and_then(|record| record.kept),
                        content.embedded.map(|record| *record),
                    );
                }
                if let Some(state) = content.state_after_reopening {
                    self.result.add_reopening(state);
                }
            }
        }
        self.result.add_offsets(selected);
        check_partitions(self.result.selected_by_source.len())
    }

    /// A reopening must name the dead letter that the dismissal named, or that one would stay
    /// closed.
    fn was_dismissed_directly(&self, actions: DeadLetterActions<'_>, message: &Message) -> bool {
        self.matcher.selects_dismissed()
            && closed_by(
                actions,
                message.dead_letter.partition,
                message.dead_letter.offset,
            )
            .is_some()
    }
}

/// Of several dead letters of one message, the first with the lowest number is selected. The token
/// covers that choice, so a scan must read in a repeatable order.
fn priority(message: &Message) -> usize {
    let is_in_origin_partition = message.replayed.is_none()
        || message.source().partition() == message.identity().partition();
    if message.resolution.payload == PayloadSource::Unavailable {
        2
    } else if message.state == State::Pending && is_in_origin_partition {
        0
    } else {
        1
    }
}

fn check_partitions(count: usize) -> Result<(), ScanError> {
    if count > MAX_SOURCE_PARTITIONS {
        return Err(ScanError::TooManySources {
            topics: MAX_SOURCE_TOPICS,
            partitions: MAX_SOURCE_PARTITIONS,
        });
    }
    Ok(())
}
