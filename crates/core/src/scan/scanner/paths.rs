//! Tells a mistyped path of a filter from one that the scanned messages merely lack.
//!
//! Say that five orders failed because they have no `iban`. Both `.iban == null` and
//! `.ibna == null` match them all, but only the first path is in the other orders of the source.

use super::Scanner;
use crate::error::ScanError;
use crate::kafka::reader::Fetcher;
use crate::kafka::{Coordinates, Span};
use crate::queue::topics::{TopicInfo, look_up};
use std::collections::BTreeSet;

const MAX_TOPICS: usize = 10;
const MAX_PARTITIONS: usize = 16;
/// The sample takes both ends of a partition, because a producer may have added the field lately,
/// or stopped writing it.
const OFFSETS_PER_END: usize = 100;

impl Scanner<'_> {
    /// Notes the mistakes in `where`. A path that the finished scan has not seen is first looked
    /// for in the source, in all dead letters of `spans`, and in the schemas of both.
    pub async fn check_filters(&mut self, spans: Vec<Span>) -> Result<(), ScanError> {
        self.result.matching.wrong_comparisons = self.content.wrong_comparisons();
        if self.result.messages == 0 || self.content.missing_paths().is_empty() {
            return Ok(());
        }
        let scope = self.classifier.scope;
        let mut wider = Self::new(scope, self.matcher.only_where()?, self.classifier.past).await?;
        wider.content.continue_search(&self.content);
        for (name, topic) in look_up(scope.admin, &self.source_names()).await? {
            if topic.is_readable() {
                wider.read_sample(&name, &topic).await?;
            }
        }
        if !wider.content.missing_paths().is_empty() {
            wider.scan(spans).await?;
        }
        self.result.matching.unknown_paths = wider.content.missing_paths();
        Ok(())
    }

    /// A message that names no topic may come from any that the group reads.
    fn source_names(&self) -> BTreeSet<String> {
        let mut names = self.result.main_topics();
        if !self.result.without_topic().is_empty()
            && let Some(committed) = self.classifier.scope.committed
        {
            names.extend(committed.keys().map(|partition| partition.topic.clone()));
        }
        names.into_iter().take(MAX_TOPICS).collect()
    }

    async fn read_sample(&mut self, name: &str, topic: &TopicInfo) -> Result<(), ScanError> {
        let logs = topic.log_ranges.iter();
        let filled = logs.filter(|(_, log)| log.start < log.stable);
        let mut sample = Vec::new();
        for (&partition, log) in filled.take(MAX_PARTITIONS) {
            let mut offsets = log.start..log.stable;
            let at = |offset| Coordinates::new(name, partition, offset);
            sample.extend(offsets.by_ref().take(OFFSETS_PER_END).map(at));
            sample.extend(offsets.rev().take(OFFSETS_PER_END).map(at));
        }

        let scope = self.classifier.scope;
        let fetcher = Fetcher::read_committed(scope.settings);
        self.content.prepare(scope.payloads, &[name].into()).await?;
        loop {
            let content = &self.content;
            fetcher
                .fetch_as(&sample, |record, _| content.miss(name, &record))
                .await?;
            if !self.content.load_missing(scope.payloads).await? {
                return Ok(());
            }
        }
    }
}
