//! Tries an edit on every selected message, for a preview. Only the offsets of each outcome are kept.

use super::{Applied, EditFailure, Editable, Editor};
use crate::evidence::original::PositionClaim;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::{Fetched, Fetcher, Order, Reader};
use crate::kafka::record::{Header, Record};
use crate::kafka::{Coordinates, Isolation};
use crate::ledger::dead_letter::DeadLetter;
use crate::ledger::{Lineage, Position};
use crate::scan::prepare::{self, EDITED, TargetLimits};
use crate::scan::record_summary::{RecordSummary, SummaryOptions};
use crate::scan::resolve::{PayloadSource, fingerprint};
use crate::scan::result::ScanResult;
use crate::scan::scope::{ScanError, Scope};
use crate::scan::topics::TopicInfo;
use futures::StreamExt;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A fetch of original records that exceeds this is abandoned and retried with half as many.
const MAX_FETCH_BYTES: usize = 16 << 20;
/// Further causes are not counted separately. They can differ by a byte position.
const MAX_CAUSES: usize = 100;

/// The dead letters by what the edit does to their messages.
#[derive(Clone, Debug, Default)]
pub struct EditResult {
    pub digest: String,
    pub changed: PartitionSets,
    /// The part of `changed` that its target would not accept.
    pub too_large: PartitionSets,
    /// The part of `changed` that returned from a replay with another edit.
    pub changed_again: PartitionSets,
    pub unchanged: PartitionSets,
    pub already_edited: PartitionSets,
    pub failed: PartitionSets,
    /// The number of failed messages by cause.
    pub causes: BTreeMap<String, u64>,
}

enum Verdict {
    Changed { fits: bool, again: bool },
    Unchanged,
    AlreadyEdited,
    Failed(EditFailure),
}

/// The record of a selected dead letter, and what it parses to.
type Selected = (Record, DeadLetter);

pub struct EditPass<'a> {
    pub editor: Arc<Editor>,
    pub scope: &'a Scope<'a>,
    pub scan: &'a ScanResult,
    pub topics: &'a BTreeMap<String, TopicInfo>,
    pub lineage: &'a Lineage,
}

impl EditPass<'_> {
    pub async fn run(&self) -> Result<EditResult, ScanError> {
        let Scope { settings, dead_letter_topic, payloads, .. } = *self.scope;
        let spans = self.scan.selected.spans();
        let mut reader =
            Reader::open(settings, dead_letter_topic, spans, Isolation::ReadUncommitted, Order::ByPartition);
        let fetcher = Fetcher::new(settings);
        let size_check = Arc::new(self.size_check());
        let judge = move |editable: Editable, applied| (editable.dead_letter, size_check.judge(&editable, applied));
        let mut result = EditResult { digest: self.editor.digest.clone(), ..EditResult::default() };
        let mut max_count = usize::MAX;
        while let Some(records) = reader.next_batch().await {
            let mut selected: Vec<_> = records?.into_iter().filter_map(|record| self.select(record)).collect();
            while !selected.is_empty() {
                let count = selected.len().min(max_count);
                let Some(originals) = self.fetch_originals(&fetcher, &selected[..count]).await? else {
                    max_count = count / 2;
                    continue;
                };
                let editables = selected.drain(..count).filter_map(|next| self.resolve(next, &originals)).collect();
                let verdicts = self.editor.apply_all(payloads, editables, judge.clone()).await;
                let mut verdicts = verdicts.map_err(ScanError::LoadEditSchemas)?;
                while let Some((dead_letter, verdict)) = verdicts.next().await {
                    result.add(dead_letter, verdict);
                }
                // One large message must not slow down all that follow it.
                max_count = max_count.saturating_add(max_count / 8 + 1);
            }
        }
        Ok(result)
    }

    fn select(&self, record: Record) -> Option<Selected> {
        if !self.scan.selected.contains(record.partition, record.offset) {
            return None;
        }
        let dead_letter = self.scope.format.parse(&record).ok()?;
        Some((record, dead_letter))
    }

    async fn fetch_originals(
        &self,
        fetcher: &Fetcher,
        selected: &[Selected],
    ) -> Result<Option<Fetched<Record>>, ScanError> {
        let can_be_read = |source: &&Coordinates| {
            self.topics.get(&source.topic).is_some_and(|topic| topic.is_readable() && topic.contains(source))
        };
        let sources: Vec<_> =
            selected.iter().map(|(_, dead_letter)| dead_letter.source.record()).filter(can_be_read).collect();
        let max_bytes = if selected.len() > 1 { MAX_FETCH_BYTES } else { usize::MAX };
        Ok(fetcher.fetch_within(sources, max_bytes).await?)
    }

    /// Chooses the record that the engine would send. The scan has already reported the messages that have none.
    fn resolve(&self, (record, dead_letter): Selected, originals: &Fetched<Record>) -> Option<Editable> {
        let DeadLetter { partition, offset, .. } = dead_letter;
        let source = dead_letter.source.record();
        let is_replaced = self.scan.from_other_topics.contains(partition, offset);
        let claim = PositionClaim::new(&dead_letter, dead_letter.has_payload.then(|| fingerprint(&record)));
        let original = originals.get(source);
        let record = match claim.resolve_again(original, is_replaced).payload {
            PayloadSource::Original => original?.clone(),
            PayloadSource::Embedded => self.scope.format.embedded(&record)?,
            PayloadSource::Unavailable => return None,
        };
        let topic = if is_replaced { None } else { self.topics.get(&source.topic).and_then(TopicInfo::found) };
        let link = topic.and_then(|topic| self.lineage.link(Position::new(source, topic.id)));
        let topic = if link.is_some() { self.lineage.main_topic(source).into() } else { source.topic.clone() };
        Some(Editable { dead_letter: (partition, offset), topic, record, replay: link.map(|link| link.replay) })
    }

    fn size_check(&self) -> SizeCheck {
        let limits_of = |source: &String| {
            let target = self.topics.get(&*self.scope.routing().target_of(source))?;
            Some((source.clone(), target.target_limits()?))
        };
        let longest_topic = self.topics.keys().map(String::len).max().unwrap_or(0);
        let replay = self.scope.send.map_or(0, |send| send.replay.len());
        let Scope { dead_letter_topic, group, .. } = *self.scope;
        let provenance =
            prepare::max_overhead([dead_letter_topic.len(), longest_topic, longest_topic, replay, group.len()]);
        SizeCheck {
            limits: self.topics.keys().filter_map(limits_of).collect(),
            overhead: provenance + Header::new(EDITED, Some(self.editor.digest.as_bytes())).framed_size(),
        }
    }
}

/// An edit can make a record too large for its target, or small enough.
struct SizeCheck {
    /// The limits of the target, by source topic.
    limits: BTreeMap<String, TargetLimits>,
    overhead: usize,
}

impl SizeCheck {
    fn judge(&self, editable: &Editable, applied: Result<Applied, EditFailure>) -> Verdict {
        match applied {
            Ok(Applied::Changed(record)) => {
                Verdict::Changed { fits: self.fits(&editable.topic, &record), again: editable.is_from_edit() }
            }
            Ok(Applied::Unchanged) => Verdict::Unchanged,
            Ok(Applied::AlreadyEdited) => Verdict::AlreadyEdited,
            Err(failure) => Verdict::Failed(failure),
        }
    }

    fn fits(&self, source: &str, record: &Record) -> bool {
        self.limits.get(source).is_none_or(|limits| {
            let max_bytes = limits.max_batch_bytes.saturating_sub(self.overhead);
            let options = SummaryOptions { fingerprint: false, hashes: false, max_bytes };
            RecordSummary::new(record, None, options).fits(limits, self.overhead)
        })
    }
}

impl EditResult {
    fn add(&mut self, (partition, offset): (i32, i64), verdict: Verdict) {
        let insert = |offsets: &mut PartitionSets| _ = offsets.insert(partition, offset);
        match verdict {
            Verdict::Changed { fits, again } => {
                insert(&mut self.changed);
                if again {
                    insert(&mut self.changed_again);
                }
                if !fits {
                    insert(&mut self.too_large);
                }
            }
            Verdict::Unchanged => insert(&mut self.unchanged),
            Verdict::AlreadyEdited => insert(&mut self.already_edited),
            Verdict::Failed(failure) => {
                insert(&mut self.failed);
                let cause = failure.to_string();
                if self.causes.len() < MAX_CAUSES || self.causes.contains_key(&cause) {
                    *self.causes.entry(cause).or_default() += 1;
                }
            }
        }
    }

    /// The most frequent first.
    pub fn causes_by_count(&self) -> Vec<(&str, u64)> {
        let mut causes: Vec<_> = self.causes.iter().map(|(cause, count)| (cause.as_str(), *count)).collect();
        causes.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        causes
    }
}

impl ScanResult {
    /// Adds the result of an edit. The size of a changed message's original no longer matters.
    pub fn add_edit(&mut self, edit: EditResult) {
        self.records.too_large.subtract(&edit.changed);
        self.records.too_large.add(&edit.too_large);
        self.edit = Some(edit);
    }
}
