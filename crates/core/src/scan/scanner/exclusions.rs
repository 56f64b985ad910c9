//! Finds the messages that a selection excludes, by their address or with `skipSuperseded`.
//! Excluding one dead letter excludes its message, which may have others.

use super::limit::Survey;
use super::{CopiesOf, Scanner};
use crate::error::ScanError;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::Order;
use crate::kafka::{Coordinates, Span};
use crate::ledger::dead_letter::DeadLetter;
use crate::message::identity::MessageSet;
use crate::queue::stream::DeadLetterStream;
use crate::queue::topics::look_up;
use crate::scan::classifier::Fetch;
use crate::scan::newer_records::{NewerRecordSearch, Superseded};
use crate::scan::republished::Republished;

impl Scanner<'_> {
    /// Excludes the messages of these dead letters from the scan that follows.
    pub async fn exclude(&mut self, offsets: &PartitionSets) -> Result<(), ScanError> {
        let is_excluded = |_: &Self, dead_letter: &DeadLetter| {
            offsets.contains(dead_letter.partition, dead_letter.offset)
        };
        self.exclude_where(offsets.spans(), is_excluded).await?;
        Ok(())
    }

    /// Excludes the messages that an `earlier` scan of the same selection found to be superseded.
    /// If it saw no duplicates, nothing has to be read for that, or for planning the limit.
    pub async fn exclude_superseded(
        &mut self,
        earlier: Scanner<'_>,
        superseded: &Superseded,
    ) -> Result<(), ScanError> {
        let has_siblings = !self.classifier.past.same_originals.shared.is_empty();
        if earlier.result.dead_letters > earlier.result.messages
            || has_siblings
            || self.excluded.count() > 0
        {
            return self.exclude(&superseded.dead_letters).await;
        }
        self.excluded_dead_letters = superseded.dead_letters.clone();
        self.named = earlier.named;
        self.survey = earlier.survey.filter(Survey::is_complete);
        Ok(())
    }

    /// Returns all of the group's dead letters in `spans`.
    async fn exclude_where(
        &mut self,
        spans: Vec<Span>,
        is_excluded: impl Fn(&Self, &DeadLetter) -> bool,
    ) -> Result<PartitionSets, ScanError> {
        let mut seen = PartitionSets::new();
        let mut stream = DeadLetterStream::new(self.classifier.scope, spans, Order::ByPartition);
        while let Some(candidates) = stream
            .next_batch(|record, parsed| {
                let dead_letter = self.classifier.past.lookups.apply(parsed.ok()?);
                if dead_letter.group == self.classifier.scope.group {
                    dead_letter.id().add_to(&mut seen);
                }
                is_excluded(self, &dead_letter).then(|| (dead_letter, self.content(&record)))
            })
            .await?
        {
            for message in self.classify(candidates, Fetch::All).await?.messages {
                self.excluded.insert(&message);
                if let Some(original) = self.shared_original(&message) {
                    self.shared_originals.excluded.insert(original.at.clone());
                }
            }
        }
        Ok(seen)
    }

    /// Must run before the scan, because an excluded message may have earlier dead letters. Returns
    /// the dead letters that it has read, which include all that `excludeOffsets` names.
    pub(super) async fn scan_excluded(
        &mut self,
        spans: &[Span],
    ) -> Result<PartitionSets, ScanError> {
        // An excluded origin shows on every dead letter of its message, but an excluded replayed
        // record only on its own.
        let needs_search = self
            .matcher
            .excludes_replayed_record(&self.classifier.past.lineage);
        let spans = if needs_search {
            spans.to_vec()
        } else {
            self.matcher.excluded(spans)
        };
        self.exclude_where(spans, Self::is_excluded).await
    }

    pub(super) fn is_excluded(&self, dead_letter: &DeadLetter) -> bool {
        dead_letter.group == self.classifier.scope.group
            && self.matcher.is_excluded(dead_letter)
            && self.may_match_source(dead_letter.source.stored_at())
    }

    /// The filters may match the origin of a replayed record instead.
    fn may_match_source(&self, source: &Coordinates) -> bool {
        self.matcher.matches_source(source) || self.classifier.past.lineage.may_have_written(source)
    }

    /// Ignores the limit, because every skipped message makes room for another one that has to be
    /// checked too.
    pub async fn find_superseded(&mut self, spans: &[Span]) -> Result<Superseded, ScanError> {
        self.is_surveying = self.matcher.limit().is_some();
        self.survey = self.is_surveying.then(Survey::default);
        self.matcher = self.matcher.without_limit();
        self.scan(spans.to_vec()).await?;
        let classifier = &self.classifier;
        let lineage = &classifier.past.lineage;
        self.result
            .keys
            .messages
            .superseded(
                classifier.scope,
                &classifier.topics,
                lineage,
                NewerRecordSearch::Full,
            )
            .await
    }

    /// Ignores the limit too.
    pub async fn find_republished(mut self, spans: &[Span]) -> Result<Republished, ScanError> {
        let scope = self.classifier.scope;
        self.classifier.topics.extend(
            look_up(
                scope.admin,
                &scope
                    .routing()
                    .fixed_target()
                    .into_iter()
                    .map(str::to_owned)
                    .collect(),
            )
            .await?,
        );
        self.matcher = self.matcher.without_limit();
        self.copies_of = CopiesOf::All;
        self.scan(spans.to_vec()).await?;
        self.copies.run(&self.classifier, usize::MAX).await
    }

    /// Returns the messages that these dead letters stand for.
    pub async fn into_messages_of(
        mut self,
        dead_letters: &PartitionSets,
    ) -> Result<MessageSet, ScanError> {
        self.excluded = MessageSet::default();
        self.exclude(dead_letters).await?;
        Ok(self.excluded)
    }
}
