//! Finds the earlier dead letters that a replay closes by sending or dismissing a script's copy.
//!
//! Only the copy's dead letter shows that they belong together, and retention may delete it first.
//! The selection need not match the earlier ones, and they may be in another queue of the group.

use super::classifier::Classifier;
use crate::error::ScanError;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::Order;
use crate::kafka::{Span, TopicId};
use crate::ledger::DeadLetterActions;
use crate::ledger::dead_letter::{DeadLetter, DeadLetterId};
use crate::ledger::{Copied, Evidence, Ledger, LedgerEntry, Position, Replacement};
use crate::message::redeliveries::{Copies, CopyId, Redeliveries};
use crate::message::resolve::fingerprint;
use crate::message::{DuplicateOf, Message, State};
use crate::past::closed::offsets_of;
use crate::past::closed_by;
use crate::past::{Past, Recorded};
use crate::queue::Queue;
use crate::queue::group_topics::GroupTopic;
use crate::queue::scope::Scope;
use crate::queue::stream::{DeadLetterStream, Parsed};
use crate::queue::topics::full_spans;
use crate::time::now;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Default)]
pub struct Replaced {
    group: String,
    /// The earlier dead letters of each selected one.
    by_selected: BTreeMap<DeadLetterId, Vec<Replacement>>,
    /// All of those, the ones that a copy may correct, and equal copies without a queue, by topic.
    doubted: BTreeMap<TopicId, Copied>,
}

impl Replaced {
    /// `selection` holds the replay's dead letters, and `selected` is what [`Copies::selected`]
    /// returns for it.
    pub async fn find(
        queue: &Queue,
        ledger: &Ledger,
        own: GroupTopic,
        copies: &Arc<Copies>,
        selection: &PartitionSets,
        selected: &BTreeMap<CopyId, DeadLetterId>,
    ) -> Result<Self, ScanError> {
        let mut replaced = Self {
            group: queue.group.clone(),
            ..Self::default()
        };
        if copies.undeclared().next().is_some() {
            let past = read_past(queue, ledger, &own, copies).await?;
            replaced.doubt_undeclared(queue, &past, selection).await?;
        }
        if !selected.is_empty() {
            for topic in GroupTopic::others(queue).await?.into_iter().chain([own]) {
                let past = read_past(queue, ledger, &topic, copies).await?;
                replaced.search(queue, &topic, &past, selected).await?;
            }
        }
        Ok(replaced)
    }

    /// Returns the entries to write before the first send, because an uncertain message can reach the
    /// group too.
    pub fn entries_before_sending(&self) -> Vec<(TopicId, LedgerEntry)> {
        let entry = |(topic, copied)| (topic, Evidence::of_copies(&self.group, copied, now()));
        self.doubted.clone().into_iter().map(entry).collect()
    }

    /// Returns the earlier dead letters that are closed by sending or dismissing these.
    pub fn by(&self, handled: impl Iterator<Item = DeadLetterId>) -> Vec<Replacement> {
        let replaced = handled.filter_map(|id| self.by_selected.get(&id));
        replaced.flatten().copied().collect()
    }

    /// A topic can get a queue later, which would send an equal copy of a selected message again.
    /// Closing the copy instead could lose the message, because this send may fail.
    async fn doubt_undeclared(
        &mut self,
        queue: &Queue,
        past: &Past,
        selection: &PartitionSets,
    ) -> Result<(), ScanError> {
        let copies = &past.redeliveries.copies;
        let mut equal = BTreeSet::new();
        for_each_candidate(&Scope::new(queue), past, selection.spans(), |message| {
            if let Some(copy) = copies.undeclared_copy_of(&message)
                && message.embedded == Some(copy.content)
            {
                equal.insert(&copy.source);
            }
        })
        .await?;

        for copy in copies
            .undeclared()
            .filter(|copy| equal.contains(&copy.source))
        {
            let doubted = &mut self.doubted.entry(copy.id.dlq_id).or_default().doubted;
            copy.id.dead_letter.add_to(doubted);
        }
        Ok(())
    }

    async fn search(
        &mut self,
        queue: &Queue,
        topic: &GroupTopic,
        past: &Past,
        selected: &BTreeMap<CopyId, DeadLetterId>,
    ) -> Result<(), ScanError> {
        for_each_candidate(
            &topic.scope(queue),
            past,
            full_spans(&topic.log),
            |message| {
                let id = message.dead_letter.id();
                if let State::Duplicate(DuplicateOf::Copy(copy)) = &message.state
                    && let Some(selected) = selected.get(copy)
                {
                    self.by_selected
                        .entry(*selected)
                        .or_default()
                        .push(Replacement {
                            letter: *selected,
                            earlier: id,
                            topic: topic.id,
                        });
                } else if !message.state.may_be_corrected() {
                    return;
                }
                id.add_to(&mut self.doubted.entry(topic.id).or_default().doubted);
            },
        )
        .await
    }
}

async fn read_past(
    queue: &Queue,
    ledger: &Ledger,
    topic: &GroupTopic,
    copies: &Arc<Copies>,
) -> Result<Past, ScanError> {
    let entries = queue.read_ledger(Some(ledger)).await?;
    let recorded = Recorded::read(&topic.scope(queue), topic.id, entries).await?;
    let mut redeliveries = Redeliveries::default();
    redeliveries.copies = copies.clone();

    Ok(Past::new(recorded, redeliveries.into()))
}

/// Visits the messages within `spans` that a copy may stand for.
async fn for_each_candidate(
    scope: &Scope<'_>,
    past: &Past,
    spans: Vec<Span>,
    mut visit: impl FnMut(Message),
) -> Result<(), ScanError> {
    let actions = past.index.load(&offsets_of(&spans)).await?;
    let mut classifier = Classifier::new(scope, past);
    let mut stream = DeadLetterStream::new(scope, spans, Order::ByPartition);
    let candidate = |record, parsed: Parsed| {
        let dead_letter = parsed
            .ok()
            .filter(|dead_letter| dead_letter.group == scope.group)?;
        may_be_replaced(&dead_letter, past, actions).then(|| (dead_letter, fingerprint(&record)))
    };

    while let Some(batch) = stream.next_batch(candidate).await? {
        for message in classifier.classify_only(batch).await? {
            visit(message);
        }
    }
    Ok(())
}

/// The copy of a replayed record's message may name only the origin.
fn may_be_replaced(dead_letter: &DeadLetter, past: &Past, actions: DeadLetterActions<'_>) -> bool {
    let source = dead_letter.source.record();
    (past
        .redeliveries
        .copies
        .may_replace(Position::new(source, TopicId::nil()))
        || past.lineage.may_have_written(source))
        && closed_by(actions, dead_letter.partition, dead_letter.offset).is_none()
        && !dead_letter.id().is_in(&past.history.copied.closed)
}
