//! Tries an edit on every selected message, for a preview. Only the offsets of each outcome are
//! kept.

use crate::error::ScanError;
use crate::kafka::Coordinates;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::Fetcher;
use crate::kafka::record::{Header, Record};
use crate::ledger::ReplayRef;
use crate::message::Message;
use crate::message::resolve::PayloadSource;
use crate::payload::edit::{Applied, EditFailure, Editable, Editor, HeaderDoubt, SharedFindings};
use crate::payload::prepare::{self, EDITED, TargetLimits};
use crate::queue::scope::Scope;
use crate::queue::topics::TopicInfo;
use crate::scan::record_summary::{RecordSummary, SummaryOptions};
use crate::scan::result::ScanResult;
use bytes::BytesMut;
use futures::StreamExt;
use parking_lot::Mutex;
use redrive_payload::edit::{Typo, TypoCheck};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Limits the originals that are kept of a batch. A fetch of the others that exceeds it is
/// abandoned and retried with half as many.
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
    pub header_doubts: Vec<HeaderDoubt>,
    pub unchanged: PartitionSets,
    pub already_edited: PartitionSets,
    pub failed: PartitionSets,
    /// The number of failed messages by cause.
    pub causes: BTreeMap<String, u64>,
    pub typos: Vec<Typo>,
    pub schema_warnings: Vec<String>,
    /// Where the edit changes messages, without names that look like data.
    pub paths: Vec<String>,
}

enum EditVerdict {
    Changed { fits: bool, again: bool },
    Unchanged,
    AlreadyEdited,
    Failed(EditFailure),
}

/// The originals that the trial has kept of the current batch.
#[derive(Default)]
struct BatchOriginals {
    records: Vec<Record>,
    bytes: usize,
}

/// The index of an original record that the trial has kept.
#[derive(Clone, Copy)]
pub struct KeptOriginal(u32);

/// A selected message that the edit has not been tried on yet.
struct Selected {
    dead_letter: (i32, i64),
    topic: String,
    replay: Option<Arc<ReplayRef>>,
    /// The coordinates of the original, if that was too large to keep.
    record: Result<Record, Coordinates>,
}

/// Follows a scan batch by batch, and uses the records that it has fetched.
pub struct EditTrial {
    editor: Arc<Editor>,
    fetcher: Fetcher,
    originals: Mutex<BatchOriginals>,
    selected: Vec<Selected>,
    findings: SharedFindings,
    pub result: EditResult,
}

impl EditTrial {
    pub fn new(editor: Arc<Editor>, scope: &Scope<'_>) -> Self {
        let result = EditResult {
            digest: editor.digest.clone(),
            ..EditResult::default()
        };
        let fetcher = scope.format.fetcher(Fetcher::new(scope.settings));
        Self {
            findings: editor.findings(),
            editor,
            fetcher,
            originals: Mutex::default(),
            selected: Vec::new(),
            result,
        }
    }

    pub fn start_over(&mut self) {
        self.findings = self.editor.findings();
        self.result = EditResult {
            digest: self.editor.digest.clone(),
            ..EditResult::default()
        };
    }

    /// Keeps a copy of an original until [`Self::forget_originals`], if there is room.
    pub fn keep(&self, original: &Record) -> Option<KeptOriginal> {
        let BatchOriginals { records, bytes } = &mut *self.originals.lock();
        let size = original.size();
        if *bytes + size > MAX_FETCH_BYTES {
            return None;
        }
        *bytes += size;
        records.push(
            original
                .clone()
                .detached(&mut BytesMut::with_capacity(size)),
        );
        Some(KeptOriginal(records.len() as u32 - 1))
    }

    pub fn forget_originals(&mut self) {
        *self.originals.get_mut() = BatchOriginals::default();
    }

    /// Chooses the record that the engine would send. The scan reports the messages that have none.
    pub fn add(
        &mut self,
        message: &Message,
        original: Option<KeptOriginal>,
        embedded: Option<Record>,
    ) {
        let record = match (message.resolution.payload, original, embedded) {
            (PayloadSource::Original, Some(KeptOriginal(index)), _) => {
                Ok(self.originals.get_mut().records[index as usize].clone())
            }
            (PayloadSource::Original, None, _) => {
                Err(message.dead_letter.source.stored_at().clone())
            }
            (PayloadSource::Embedded, _, Some(embedded)) => Ok(embedded),
            _ => return,
        };

        let replay = match &message.replayed {
            Some(replayed) if message.is_source_current => Some(replayed.replay.clone()),
            _ => None,
        };
        self.selected.push(Selected {
            dead_letter: (message.dead_letter.partition, message.dead_letter.offset),
            topic: message.main_topic().to_owned(),
            replay,
            record,
        });
    }

    /// Tries the edit on the messages that were added since the last call.
    pub async fn apply(
        &mut self,
        scope: &Scope<'_>,
        topics: &BTreeMap<String, TopicInfo>,
    ) -> Result<(), ScanError> {
        let size_check = Arc::new(SizeCheck::new(scope, topics, &self.editor.digest));
        let judge = move |editable: Editable, applied| {
            (editable.dead_letter, size_check.judge(&editable, applied))
        };
        let mut max_count = usize::MAX;
        while !self.selected.is_empty() {
            let count = self.selected.len().min(max_count);
            let missing: Vec<_> = self.selected[..count]
                .iter()
                .filter_map(|next| next.record.as_ref().err())
                .collect();
            let max_bytes = if count > 1 {
                MAX_FETCH_BYTES
            } else {
                usize::MAX
            };
            let Some(mut originals) = self.fetcher.fetch_within(missing, max_bytes).await? else {
                max_count = count / 2;
                continue;
            };
            let mut editables = Vec::with_capacity(count);
            for Selected {
                dead_letter,
                topic,
                replay,
                record,
            } in self.selected.drain(..count)
            {
                let record = record.map_or_else(|source| originals.take(&source), Some);
                editables.extend(record.map(|record| Editable {
                    dead_letter,
                    topic,
                    record,
                    replay,
                }));
            }
            let verdicts = self
                .editor
                .apply_all(
                    scope.payloads,
                    editables,
                    Some(self.findings.clone()),
                    judge.clone(),
                )
                .await;
            let mut verdicts = verdicts.map_err(ScanError::LoadEditSchemas)?;
            while let Some((dead_letter, verdict)) = verdicts.next().await {
                if let EditVerdict::Failed(failure) = &verdict
                    && let Some(error) = failure.too_slow()
                {
                    let (partition, offset) = dead_letter;
                    return Err(ScanError::SlowEdit {
                        partition,
                        offset,
                        error,
                    });
                }
                self.result.add(dead_letter, verdict);
            }
            // One large message must not slow down all that follow it.
            max_count = max_count.saturating_add(max_count / 8 + 1);
        }
        let findings = self.findings.lock();
        self.result.typos = findings
            .typos
            .as_ref()
            .map(TypoCheck::typos)
            .unwrap_or_default();
        self.result.schema_warnings = findings.warnings.iter().cloned().collect();
        self.result.header_doubts = findings.headers.doubts();
        self.result.paths = findings.paths.iter().cloned().collect();
        Ok(())
    }
}

/// An edit can make a record too large for its target, or small enough.
struct SizeCheck {
    /// The limits of the target, by source topic.
    limits: BTreeMap<String, TargetLimits>,
    overhead: usize,
    digest: String,
}

impl SizeCheck {
    fn new(scope: &Scope<'_>, topics: &BTreeMap<String, TopicInfo>, digest: &str) -> Self {
        let limits_of = |source: &String| {
            let target = topics.get(&*scope.routing().target_of(source))?;
            Some((source.clone(), target.target_limits()?))
        };
        let longest_topic = topics.keys().map(String::len).max().unwrap_or(0);
        let replay = scope.send.map_or(0, |send| send.replay.len());
        let provenance = prepare::max_overhead([
            scope.dead_letter_topic.len(),
            longest_topic,
            longest_topic,
            replay,
            scope.group.len(),
        ]);
        Self {
            limits: topics.keys().filter_map(limits_of).collect(),
            overhead: provenance + Header::new(EDITED, Some(digest.as_bytes())).framed_size(),
            digest: digest.into(),
        }
    }

    fn judge(&self, editable: &Editable, applied: Result<Applied, EditFailure>) -> EditVerdict {
        match applied {
            Ok(Applied::Changed(record)) => EditVerdict::Changed {
                fits: self.fits(&editable.topic, &record),
                again: editable.is_from_edit() && !editable.is_result_of(&self.digest),
            },
            Ok(Applied::Unchanged) => EditVerdict::Unchanged,
            Ok(Applied::AlreadyEdited) => EditVerdict::AlreadyEdited,
            Err(failure) => EditVerdict::Failed(failure),
        }
    }

    fn fits(&self, source: &str, record: &Record) -> bool {
        self.limits.get(source).is_none_or(|limits| {
            let max_bytes = limits.max_batch_bytes.saturating_sub(self.overhead);
            let options = SummaryOptions {
                fingerprint: false,
                hashes: false,
                max_bytes,
            };
            RecordSummary::new(record, None, options).fits(limits, self.overhead)
        })
    }
}

impl EditResult {
    fn add(&mut self, (partition, offset): (i32, i64), verdict: EditVerdict) {
        let insert = |offsets: &mut PartitionSets| _ = offsets.insert(partition, offset);
        match verdict {
            EditVerdict::Changed { fits, again } => {
                insert(&mut self.changed);
                if again {
                    insert(&mut self.changed_again);
                }
                if !fits {
                    insert(&mut self.too_large);
                }
            }
            EditVerdict::Unchanged => insert(&mut self.unchanged),
            EditVerdict::AlreadyEdited => insert(&mut self.already_edited),
            EditVerdict::Failed(failure) => {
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
        let mut causes: Vec<_> = self
            .causes
            .iter()
            .map(|(cause, count)| (cause.as_str(), *count))
            .collect();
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
