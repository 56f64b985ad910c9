//! The steps of a scan that match records against the content filters.

use super::{Content, Scanner};
use crate::kafka::record::Record;
use crate::ledger::dead_letter::DeadLetter;
use crate::scan::classifier::{Fetch, Originals};
use crate::scan::message::Message;
use crate::scan::record_summary::{RecordSummary, SummaryOptions};
use crate::scan::resolve::PayloadSource;
use crate::scan::scope::ScanError;
use std::collections::BTreeSet;

impl Scanner<'_> {
    /// Fetches the original records, and keeps of each a summary with the first filter that rejects it.
    pub(super) async fn match_originals(
        &mut self,
        dead_letters: &[DeadLetter],
        fetch: Fetch,
        options: SummaryOptions,
    ) -> Result<Originals, ScanError> {
        if !self.content.decodes() {
            return self.fetch_summaries("", dead_letters, fetch, options).await;
        }
        let topics: BTreeSet<_> = dead_letters.iter().map(|dead_letter| dead_letter.source.topic.as_str()).collect();
        self.content.prepare(self.classifier.scope.payloads, &topics).await?;
        // A record does not name its topic, on which its schema may depend, so each topic is fetched on its own.
        let mut by_topic = Vec::new();
        for topic in &topics {
            if topics.len() == 1 {
                return self.match_topic(topic, dead_letters, fetch, options).await;
            }
            let from_topic = dead_letters.iter().filter(|dead_letter| dead_letter.source.topic == *topic);
            by_topic.push(self.match_topic(topic, &from_topic.cloned().collect::<Vec<_>>(), fetch, options).await?);
        }
        let copied = |(at, summary): (_, &RecordSummary)| (at, *summary);
        Ok(Originals {
            committed: by_topic.iter().flat_map(|originals| originals.committed.iter()).map(copied).collect(),
            uncommitted: by_topic.iter().flat_map(|originals| originals.uncommitted.iter()).map(copied).collect(),
        })
    }

    async fn match_topic(
        &mut self,
        topic: &str,
        dead_letters: &[DeadLetter],
        fetch: Fetch,
        options: SummaryOptions,
    ) -> Result<Originals, ScanError> {
        loop {
            let originals = self.fetch_summaries(topic, dead_letters, fetch, options).await?;
            if !self.content.load_missing(self.classifier.scope.payloads).await? {
                return Ok(originals);
            }
        }
    }

    async fn fetch_summaries(
        &self,
        topic: &str,
        dead_letters: &[DeadLetter],
        fetch: Fetch,
        options: SummaryOptions,
    ) -> Result<Originals, ScanError> {
        self.classifier.fetch_originals(dead_letters, fetch, |record| self.summarize(topic, record, options)).await
    }

    pub(super) fn summarize(&self, topic: &str, original: &Record, options: SummaryOptions) -> RecordSummary {
        RecordSummary::new(original, self.content.miss(topic, original), options)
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
        loop {
            for (message, content) in messages.iter().zip(&mut *contents) {
                if message.resolution.payload == PayloadSource::Embedded {
                    self.judge_embedded(message, content);
                    tokio::task::coop::consume_budget().await;
                }
            }
            if !self.content.load_missing(self.classifier.scope.payloads).await? {
                return Ok(());
            }
        }
    }

    pub(super) fn judge_embedded(&self, message: &Message, content: &mut Content) {
        let topic = &message.dead_letter.source.topic;
        let lacks_headers = !self.classifier.scope.format.keeps_headers();
        content.verdict =
            content.embedded.as_ref().map(|embedded| self.content.verdict(topic, embedded, lacks_headers));
    }
}
