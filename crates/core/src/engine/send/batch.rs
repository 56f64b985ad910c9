//! Builds a batch, the records of one intent, before it is sent, and its moves afterward.

use super::dead_letters::{DeadLetterReader, PendingDeadLetter, ReadDeadLettersError};
use super::editing::BatchEditor;
use super::key_guard::KeyGuard;
use super::moves::MovesBuilder;
use super::payloads::{Content, FetchedPayloads};
use super::route::{LimitsByTopic, Route};
use super::unsendable::{Unsendable, UnsendableReason, offsets_of};
use crate::error::ScanError;
use crate::kafka::TopicPartition;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::{Fetcher, ReadError};
use crate::kafka::sender::{Acknowledgment, OutgoingRecord};
use crate::kafka::settings::Settings;
use crate::ledger::Move;
use crate::memory::Share;
use crate::message::selected::SelectedDeadLetter;
use crate::payload::prepare::{RecordBuilder, original_timestamp};
use crate::payload::schemas::PayloadError;
use foldhash::fast::FixedState;
use futures::StreamExt;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

/// The approximate limit on the bytes of keys, values and headers in a batch.
const MAX_BATCH_BYTES: usize = 32 << 20;
/// A fetch that exceeds this is abandoned and retried with fewer messages.
const MAX_FETCH_BYTES: usize = 2 * MAX_BATCH_BYTES;
/// The assumed message size before any has been read.
const INITIAL_MESSAGE_BYTES: usize = 64 << 10;
/// What is kept about a message in a batch besides its record.
const MESSAGE_OVERHEAD_BYTES: usize = 600;

#[derive(Debug, thiserror::Error)]
pub enum BuildBatchError {
    #[error("cannot read the original records: {0}")]
    FetchOriginals(#[from] ReadError),
    #[error(transparent)]
    ReadDeadLetters(#[from] ReadDeadLettersError),
    #[error("cannot load the schemas that the edit needs: {0}")]
    LoadSchemas(#[from] PayloadError),
    #[error("cannot check the target for newer records: {0}")]
    NewerRecords(#[from] Box<ScanError>),
}

/// The routing rules and limits for building a batch.
#[derive(Clone, Copy)]
pub struct Routing<'r> {
    pub route: &'r Route,
    pub limits: &'r LimitsByTopic,
}

/// Records ready to send, their dead letters in the same order, and the dead letters that cannot be
/// sent.
#[derive(Default)]
pub struct ReplayBatch {
    pub dead_letters: Vec<Arc<SelectedDeadLetter>>,
    pub records: Vec<OutgoingRecord>,
    pub unsendable: Vec<Unsendable>,
    bytes: usize,
}

impl ReplayBatch {
    /// The number of dead letters, including unsendable ones.
    pub fn len(&self) -> usize {
        self.dead_letters.len() + self.unsendable.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn skipped(&self) -> PartitionSets {
        offsets_of(&self.unsendable)
    }

    /// The offsets of the dead letters that are about to be sent.
    pub fn offsets(&self) -> PartitionSets {
        PartitionSets::from_pairs(
            self.dead_letters
                .iter()
                .map(|dead_letter| (dead_letter.partition, dead_letter.offset)),
        )
    }

    pub fn targets(&self) -> BTreeSet<&TopicPartition> {
        // Records share their partition, and comparing its name for each would be slow.
        let mut seen = HashSet::with_hasher(FixedState::default());
        let targets = self.records.iter().map(|record| &record.to);
        targets
            .filter(|to| seen.insert(Arc::as_ptr(to)))
            .map(Arc::as_ref)
            .collect()
    }

    /// The moves that sending the whole batch would make, without their target offsets.
    pub fn planned_moves(&self, route: &Route) -> Vec<Move> {
        let mut moves = MovesBuilder::new(route.topic_ids());
        for (dead_letter, record) in self.dead_letters.iter().zip(&self.records) {
            moves.plan(dead_letter, &record.to);
        }
        moves.finish()
    }

    /// Makes the messages for which `reason` returns one unsendable.
    pub fn leave_out(
        &mut self,
        reason: impl Fn(&SelectedDeadLetter, &OutgoingRecord) -> Option<UnsendableReason>,
    ) {
        self.bytes = 0;
        let records = std::mem::take(&mut self.records);
        for (dead_letter, record) in std::mem::take(&mut self.dead_letters)
            .into_iter()
            .zip(records)
        {
            let record = reason(&dead_letter, &record).map_or(Ok(record), Err);
            self.add(dead_letter, record);
        }
    }

    fn add_all(&mut self, routing: Routing<'_>, messages: impl Iterator<Item = Resolved>) {
        let mut builder = RecordBuilder::new(&routing.route.provenance);
        for message in messages {
            match message {
                Ok((dead_letter, content)) => {
                    let record = build_record(routing, &mut builder, &dead_letter, content, None);
                    self.add(dead_letter, record);
                }
                Err(unsendable) => self.unsendable.push(unsendable),
            }
        }
    }

    /// Stops early if the batch is full, because an edit can make records far larger than they were
    /// fetched.
    async fn add_edited(
        &mut self,
        routing: Routing<'_>,
        editor: &BatchEditor,
        messages: Vec<Resolved>,
    ) -> Result<(), BuildBatchError> {
        let dead_letters: Vec<_> = messages
            .iter()
            .flatten()
            .map(|(dead_letter, _)| &**dead_letter)
            .collect();
        let links = editor
            .load(&dead_letters)
            .await
            .map_err(|error| ReadDeadLettersError::Trace(error.into()))?;
        let mut editables = Vec::with_capacity(messages.len());
        for (dead_letter, Content::Original(record) | Content::Embedded(record)) in
            messages.iter().flatten()
        {
            editables.push(BatchEditor::editable(dead_letter, record, links));
        }
        let mut results = editor.apply(editables).await?;
        let mut builder = RecordBuilder::new(&routing.route.provenance);
        for message in messages {
            let (dead_letter, mut content) = match message {
                Ok(message) => message,
                Err(unsendable) => {
                    self.unsendable.push(unsendable);
                    continue;
                }
            };
            let Some(edited) = results.next().await else {
                break;
            };
            let record = edited.and_then(|edited| {
                let digest = edited.is_some().then(|| editor.digest());
                if let (Some(edited), Content::Original(record) | Content::Embedded(record)) =
                    (edited, &mut content)
                {
                    *record = edited;
                }
                build_record(routing, &mut builder, &dead_letter, content, digest)
            });
            self.add(dead_letter, record);
            if self.bytes >= MAX_BATCH_BYTES {
                break;
            }
        }
        Ok(())
    }

    fn add(
        &mut self,
        dead_letter: Arc<SelectedDeadLetter>,
        record: Result<OutgoingRecord, UnsendableReason>,
    ) {
        match record {
            Ok(record) => {
                self.bytes += record.size();
                self.dead_letters.push(dead_letter);
                self.records.push(record);
            }
            Err(reason) => {
                let SelectedDeadLetter {
                    partition, offset, ..
                } = *dead_letter;
                self.unsendable.push(Unsendable {
                    partition,
                    offset,
                    reason,
                });
            }
        }
    }
}

/// Builds batches from the remaining dead letters.
pub struct BatchBuilder {
    pub key_guard: KeyGuard,
    /// Set while batches are built and sent, or wait for memory.
    pub share: Option<Share>,
    reader: DeadLetterReader,
    fetcher: Fetcher,
    editor: Option<BatchEditor>,
    /// The next batch, built while the previous one was in flight.
    ahead: Option<ReplayBatch>,
    /// The estimated size of a message, which errs on the high side.
    message_bytes: usize,
    /// The dead letters whose records a broker has rejected, and why.
    rejected: BTreeMap<(i32, i64), UnsendableReason>,
}

impl BatchBuilder {
    pub fn new(fetcher: Fetcher, reader: DeadLetterReader, editor: Option<BatchEditor>) -> Self {
        Self {
            reader,
            editor,
            fetcher,
            ahead: None,
            share: None,
            key_guard: KeyGuard::default(),
            message_bytes: INITIAL_MESSAGE_BYTES,
            rejected: BTreeMap::new(),
        }
    }

    /// Starts over with the remaining dead letters.
    pub fn restart(&mut self, settings: &Settings, reader: DeadLetterReader) {
        self.reader = reader;
        self.release_memory();
        self.fetcher.reopen(settings);
    }

    /// Reads ahead by at most one fetch. Returns false once `count` dead letters are buffered or
    /// none are left.
    pub async fn read_step(&mut self, count: usize) -> Result<bool, ReadDeadLettersError> {
        self.reader.read_step(count).await
    }

    /// Marks the dead letter as unsendable from now on.
    pub fn mark_rejected(&mut self, dead_letter: &SelectedDeadLetter, reason: UnsendableReason) {
        self.rejected
            .insert((dead_letter.partition, dead_letter.offset), reason);
    }

    /// Returns the next batch, of at most `size` dead letters.
    pub async fn next(
        &mut self,
        routing: Routing<'_>,
        size: usize,
    ) -> Result<ReplayBatch, BuildBatchError> {
        match self.take_prepared(size) {
            Some(batch) => Ok(batch),
            None => self.build(routing, 0, size).await,
        }
    }

    /// Returns the batch that was built ahead, unless it has more than `size` dead letters.
    pub fn take_prepared(&mut self, size: usize) -> Option<ReplayBatch> {
        self.ahead
            .take()
            .filter(|batch| batch.len() <= size && !batch.is_empty())
    }

    /// Builds the batch that follows the `current` dead letters in flight, and reads ahead for the
    /// batch after that.
    pub async fn prepare(
        &mut self,
        routing: Routing<'_>,
        current: usize,
        size: usize,
    ) -> Result<(), BuildBatchError> {
        self.ahead = Some(self.build(routing, current, size).await?);
        self.reader.read_ahead(current + 2 * size).await?;
        Ok(())
    }

    /// Estimates the memory for sending batches of `size` messages: one is encoded and in flight
    /// while the next is fetched and built.
    pub fn memory_for(&self, size: usize) -> usize {
        4 * size
            .saturating_mul(self.message_bytes + MESSAGE_OVERHEAD_BYTES)
            .min(MAX_BATCH_BYTES)
    }

    /// Returns the share of the memory budget, and drops the batch that it covers.
    pub fn release_memory(&mut self) {
        self.ahead = None;
        self.share = None;
    }

    /// Keeps the share only for a batch that has been prepared.
    pub fn release_unused_memory(&mut self, size: usize) {
        match &self.share {
            Some(share) if self.ahead.is_some() => share.shrink_to(self.memory_for(size)),
            _ => self.share = None,
        }
    }

    pub fn put_back(&mut self, batch: ReplayBatch) {
        self.ahead = Some(batch);
    }

    /// Removes the first `count` dead letters from the buffer, except for the `unsent` ones.
    pub fn consume(&mut self, count: usize, unsent: &PartitionSets) {
        self.reader.take_except(count, unsent);
        if !unsent.is_empty() {
            // The prepared batch would overtake the unsent messages.
            self.ahead = None;
        }
    }

    /// Builds a batch in several fetches, because message sizes are only known once they have been
    /// read.
    async fn build(
        &mut self,
        routing: Routing<'_>,
        skip: usize,
        size: usize,
    ) -> Result<ReplayBatch, BuildBatchError> {
        let mut batch = ReplayBatch::default();
        while batch.len() < size && batch.bytes < MAX_BATCH_BYTES {
            let fitting = (MAX_BATCH_BYTES - batch.bytes).div_ceil(self.message_bytes);
            let start = skip + batch.len();
            let count = fitting.clamp(1, size - batch.len());
            let pending = self.reader.peek(start, count).await?;
            if pending.is_empty() {
                break;
            }
            batch.records.reserve(pending.len());
            let bytes_before = batch.bytes;
            let count = pending.len();
            let Some(mut payloads) = self.fetch(routing.route, &pending).await? else {
                self.message_bytes = MAX_FETCH_BYTES / count;
                continue;
            };
            let resolved = pending
                .into_iter()
                .map(|pending| self.resolve(pending, &mut payloads));
            match &self.editor {
                Some(editor) => {
                    batch
                        .add_edited(routing, editor, resolved.collect())
                        .await?
                }
                None => batch.add_all(routing, resolved),
            }
            // The estimate falls slowly, because a few small messages say little about the next
            // ones.
            self.message_bytes = ((batch.bytes - bytes_before) / count)
                .max(self.message_bytes / 8)
                .max(64);
        }
        Ok(batch)
    }

    fn resolve(&self, pending: PendingDeadLetter, payloads: &mut FetchedPayloads<'_>) -> Resolved {
        let PendingDeadLetter {
            partition,
            offset,
            parsed,
            ..
        } = pending;
        let parsed = match self.rejected.get(&(partition, offset)) {
            Some(reason) => Err(reason.clone()),
            None => parsed,
        };
        let resolved = parsed.and_then(|parsed| {
            payloads
                .take(&parsed)
                .map(|content| (parsed.dead_letter, content))
        });
        resolved.map_err(|reason| Unsendable {
            partition,
            offset,
            reason,
        })
    }

    /// Fetches the original records, then the embedded payloads of those that are gone or replaced.
    /// Returns `None` if several messages together are far larger than estimated.
    async fn fetch<'r>(
        &self,
        route: &'r Route,
        pending: &[PendingDeadLetter],
    ) -> Result<Option<FetchedPayloads<'r>>, BuildBatchError> {
        let max_bytes = if pending.len() > 1 {
            MAX_FETCH_BYTES
        } else {
            usize::MAX
        };
        let parsed = || {
            pending
                .iter()
                .filter_map(|pending| pending.parsed.as_ref().ok())
        };
        let sources = parsed()
            .map(|parsed| parsed.dead_letter.source.stored_at())
            .filter(|source| route.knows_source(source));
        let Some(originals) = self.fetcher.fetch_within(sources, max_bytes).await? else {
            return Ok(None);
        };
        let mut payloads = FetchedPayloads::new(originals, route);
        parsed().for_each(|dead_letter| payloads.resolve(dead_letter));
        let Some(embedded) = self
            .fetcher
            .fetch_within(&payloads.needs_embedded, max_bytes)
            .await?
        else {
            return Ok(None);
        };
        payloads.embedded = embedded;
        Ok(Some(payloads))
    }
}

/// A message with the record that it is rebuilt from, or why it has none.
type Resolved = Result<(Arc<SelectedDeadLetter>, Content), Unsendable>;

/// `edit_digest` is set if an edit has changed the content.
fn build_record(
    routing: Routing<'_>,
    builder: &mut RecordBuilder<'_>,
    dead_letter: &SelectedDeadLetter,
    content: Content,
    edit_digest: Option<&str>,
) -> Result<OutgoingRecord, UnsendableReason> {
    let (Content::Original(record) | Content::Embedded(record)) = &content;
    let to = routing.route.choose(dead_letter, record.key.as_deref())?;
    let codec = record.codec;
    let timestamp = if routing.route.keep_timestamp {
        original_timestamp(dead_letter, record)
    } else {
        None
    };
    let mut record = match content {
        Content::Original(original) => OutgoingRecord {
            timestamp,
            ..builder.build_from_original(dead_letter, original, to)
        },
        Content::Embedded(embedded) => builder.build_from_embedded(dead_letter, embedded, to),
    };
    if let Some(digest) = edit_digest {
        builder.mark_edited(&mut record, digest);
    }
    Ok(routing.limits.fit(record, codec)?)
}

/// Builds the ledger entries of a batch: which dead letters were acknowledged, and at which target
/// offsets.
pub fn moves(
    route: &Route,
    dead_letters: &[Arc<SelectedDeadLetter>],
    acknowledged: &[Acknowledgment],
) -> Vec<Move> {
    let mut moves = MovesBuilder::new(route.topic_ids());
    for acknowledged in acknowledged {
        moves.add(
            &dead_letters[acknowledged.index],
            &acknowledged.to,
            acknowledged.offset,
        );
    }
    moves.finish()
}
