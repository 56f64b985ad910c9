//! Finds the messages that `skipSuperseded` leaves out, in a scan of its own.

use super::Scanner;
use crate::kafka::Span;
use crate::kafka::offset_set::PartitionSets;
use crate::scan::identity::MessageSet;
use crate::scan::newer_records::{Search, Superseded};
use crate::scan::scope::ScanError;

impl Scanner<'_> {
    /// Ignores the limit, because every skipped message makes room for another one that has to be checked too.
    pub async fn find_superseded(&mut self, spans: &[Span]) -> Result<Superseded, ScanError> {
        self.matcher = self.matcher.without_limit();
        self.scan(spans.to_vec()).await?;
        let classifier = &self.classifier;
        let lineage = &classifier.past.lineage;
        self.result.keys.superseded(classifier.scope.settings, &classifier.topics, lineage, Search::Full).await
    }

    /// Returns the messages that these dead letters stand for.
    pub async fn into_messages_of(mut self, dead_letters: &PartitionSets) -> Result<MessageSet, ScanError> {
        self.excluded = MessageSet::default();
        self.exclude(dead_letters).await?;
        Ok(self.excluded)
    }
}
