//! Finds the earlier dead letters that a replay closes by sending or dismissing a script's copy.
//!
//! Only the copy's dead letter shows that they belong together, and retention may delete it first.
//! The selection need not match the earlier ones, and they may be in another queue of the group.

use super::classifier::Classifier;
use crate::error::ScanError;
use crate::kafka::TopicId;
use crate::kafka::reader::Order;
use crate::ledger::dead_letter::{DeadLetter, DeadLetterId};
use crate::ledger::{Copied, Evidence, Ledger, LedgerEntry, Position};
use crate::message::redeliveries::{Copies, CopyId, Redeliveries};
use crate::message::resolve::fingerprint;
use crate::message::{DuplicateOf, State};
use crate::past::{Past, Recorded};
use crate::queue::Queue;
use crate::queue::group_topics::GroupTopic;
use crate::queue::stream::{DeadLetterStream, Parsed};
use crate::queue::topics::full_spans;
use crate::time::now;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Default)]
pub struct Replaced {
    group: String,
    /// The earlier dead letters of each selected one, with their topics.
    by_selected: BTreeMap<DeadLetterId, Vec<(TopicId, DeadLetterId)>>,
    /// All of those, and the ones that a copy may correct, by topic.
    doubted: BTreeMap<TopicId, Copied>,
}

impl Replaced {
    /// `selected` is the result of [`Copies::selected`].
    pub async fn find(
        queue: &Queue,
        ledger: &Ledger,
        own: GroupTopic,
        copies: &Arc<Copies>,
        selected: &BTreeMap<CopyId, DeadLetterId>,
    ) -> Result<Self, ScanError> {
        let mut redeliveries = Redeliveries::default();
        redeliveries.copies = copies.clone();
        let redeliveries = Arc::new(redeliveries);

        let mut replaced = Self {
            group: queue.group.clone(),
            ..Self::default()
        };
        for topic in GroupTopic::others(queue).await?.into_iter().chain([own]) {
            let recorded = Recorded::read(
                &topic.scope(queue),
                topic.id,
                queue.read_ledger(Some(ledger)).await?,
            )
            .await?;
            replaced
                .search(
                    queue,
                    &topic,
                    &Past::new(recorded, redeliveries.clone()),
                    selected,
                )
                .await?;
        }
        Ok(replaced)
    }

    /// Returns the entries to write before the first send, because an aborted batch can reach the
    /// group too.
    pub fn entries_before_sending(&self) -> Vec<(TopicId, LedgerEntry)> {
        self.entries(self.doubted.clone())
    }

    /// Returns the entries to commit together with the send or dismissal of these dead letters.
    pub fn entries_for(
        &self,
        handled: impl Iterator<Item = DeadLetterId>,
    ) -> Vec<(TopicId, LedgerEntry)> {
        let mut by_topic = BTreeMap::<TopicId, Copied>::new();
        for (topic, earlier) in handled.filter_map(|id| self.by_selected.get(&id)).flatten() {
            earlier.add_to(&mut by_topic.entry(*topic).or_default().closed);
        }
        self.entries(by_topic)
    }

    fn entries(&self, by_topic: BTreeMap<TopicId, Copied>) -> Vec<(TopicId, LedgerEntry)> {
        by_topic
            .into_iter()
            .map(|(topic, copied)| (topic, Evidence::of_copies(&self.group, copied, now())))
            .collect()
    }

    async fn search(
        &mut self,
        queue: &Queue,
        topic: &GroupTopic,
        past: &Past,
        selected: &BTreeMap<CopyId, DeadLetterId>,
    ) -> Result<(), ScanError> {
        let scope = topic.scope(queue);
        past.history.load_retained().await?;
        let mut classifier = Classifier::new(&scope, past);
        let mut stream = DeadLetterStream::new(&scope, full_spans(&topic.log), Order::ByPartition);
        let candidate = |record, parsed: Parsed| {
            let dead_letter = parsed
                .ok()
                .filter(|dead_letter| dead_letter.group == queue.group)?;
            may_be_replaced(&dead_letter, past).then(|| (dead_letter, fingerprint(&record)))
        };

        while let Some(batch) = stream.next_batch(candidate).await? {
            for message in classifier.classify_only(batch).await? {
                let id = message.dead_letter.id();
                if let State::Duplicate(DuplicateOf::Copy(copy)) = &message.state
                    && let Some(selected) = selected.get(copy)
                {
                    self.by_selected
                        .entry(*selected)
                        .or_default()
                        .push((topic.id, id));
                } else if !message.state.may_be_corrected() {
                    continue;
                }
                id.add_to(&mut self.doubted.entry(topic.id).or_default().doubted);
            }
        }
        Ok(())
    }
}

/// The copy of a replayed record's message may name only the origin.
fn may_be_replaced(dead_letter: &DeadLetter, past: &Past) -> bool {
    let source = dead_letter.source.record();
    (past
        .redeliveries
        .copies
        .may_replace(Position::new(source, TopicId::nil()))
        || past.lineage.may_have_written(source))
        && past
            .closed_by(dead_letter.partition, dead_letter.offset)
            .is_none()
        && !dead_letter.id().is_in(&past.history.copied.closed)
}
