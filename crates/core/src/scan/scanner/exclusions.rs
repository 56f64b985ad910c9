//! Finds the messages that a selection excludes, by their address or with `skipSuperseded`. Excluding one dead letter excludes
//! its message, which may have others.

use super::{Candidate, Scanner};
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::Order;
use crate::kafka::record::Record;
use crate::kafka::{Coordinates, Span};
use crate::scan::classifier::Fetch;
use crate::scan::identity::MessageSet;
use crate::scan::newer_records::{Search, Superseded};
use crate::scan::republished::Republished;
use crate::scan::scope::ScanError;
use crate::scan::topics::look_up;

impl Scanner<'_> {
    /// Excludes the messages of these dead letters from the scan that follows.
    pub async fn exclude(&mut self, offsets: &PartitionSets) -> Result<(), ScanError> {
        let mut reader = self.open(offsets.spans(), Order::ByPartition);
        while let Some(records) = reader.next_batch().await {
            let mut records = records?;
            records.retain(|record| offsets.contains(record.partition, record.offset));
            let excluded = records
                .iter()
                .filter_map(|record| Some((self.classifier.scope.format.parse(record).ok()?, self.content(record))));
            self.add_excluded(excluded.collect()).await?;
        }
        Ok(())
    }

    async fn add_excluded(&mut self, candidates: Vec<Candidate>) -> Result<(), ScanError> {
        for (message, _) in self.classify(candidates, Fetch::All).await?.messages {
            self.excluded.insert(&message);
        }
        Ok(())
    }

    /// Must run before the scan, because an excluded message may have earlier dead letters.
    pub(super) async fn scan_excluded(&mut self, spans: &[Span]) -> Result<(), ScanError> {
        // An excluded origin shows on every dead letter of its message, but an excluded replayed record only on its own.
        let needs_search = self.matcher.excludes_replayed_record(&self.classifier.past.lineage);
        let spans = if needs_search { spans.to_vec() } else { self.matcher.excluded(spans) };
        let mut reader = self.open(spans, Order::ByPartition);
        while let Some(records) = reader.next_batch().await {
            let excluded = records?.iter().filter_map(|record| self.read_excluded(record)).collect();
            self.add_excluded(excluded).await?;
        }
        Ok(())
    }

    pub(super) fn read_excluded(&self, record: &Record) -> Option<Candidate> {
        let dead_letter = self.classifier.scope.format.parse(record).ok()?;
        let is_excluded = dead_letter.group == self.classifier.scope.group
            && self.matcher.is_excluded(&dead_letter)
            && self.may_match_source(dead_letter.source.record());
        is_excluded.then(|| (dead_letter, self.content(record)))
    }

    /// The filters may match the origin of a replayed record instead.
    fn may_match_source(&self, source: &Coordinates) -> bool {
        self.matcher.matches_source(source) || self.classifier.past.lineage.links_of_any_id(source).next().is_some()
    }

    /// Ignores the limit, because every skipped message makes room for another one that has to be checked too.
    pub async fn find_superseded(&mut self, spans: &[Span]) -> Result<Superseded, ScanError> {
        self.matcher = self.matcher.without_limit();
        self.scan(spans.to_vec()).await?;
        let classifier = &self.classifier;
        let lineage = &classifier.past.lineage;
        self.result.keys.messages.superseded(classifier.scope, &classifier.topics, lineage, Search::Full).await
    }

    /// Ignores the limit too.
    pub async fn find_republished(mut self, spans: &[Span]) -> Result<Republished, ScanError> {
        let scope = self.classifier.scope;
        self.classifier.topics.extend(
            look_up(scope.admin, &scope.routing().fixed_target().into_iter().map(str::to_owned).collect()).await?,
        );
        self.matcher = self.matcher.without_limit();
        self.copies = Some(Default::default());
        self.scan(spans.to_vec()).await?;
        self.copies.unwrap_or_default().run(&self.classifier).await
    }

    /// Returns the messages that these dead letters stand for.
    pub async fn into_messages_of(mut self, dead_letters: &PartitionSets) -> Result<MessageSet, ScanError> {
        self.excluded = MessageSet::default();
        self.exclude(dead_letters).await?;
        Ok(self.excluded)
    }
}
