//! Builds a batch, the records of one transaction, before the transaction begins, and builds its ledger entries afterward.

use super::dead_letters::{DeadLetterReader, ParsedDeadLetter, PendingDeadLetter, ReadDeadLettersError};
use super::moves::MovesBuilder;
use super::route::{LimitsByTopic, Route};
use super::unsendable::{Unsendable, UnsendableReason, offsets_of};
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::kafka::reader::{Fetched, Fetcher, ReadError};
use crate::kafka::record::Record;
use crate::kafka::sender::{Acknowledgment, OutgoingRecord};
use crate::kafka::settings::Settings;
use crate::kafka::{Coordinates, TopicPartition};
use crate::ledger::Move;
use crate::scan::prepare::{RecordBuilder, original_timestamp};
use crate::scan::resolve::{PayloadSource, SourceRecord, choose_payload, fingerprint};
use crate::scan::selected::SelectedDeadLetter;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The approximate limit on the bytes of keys, values and headers in a batch.
const MAX_BATCH_BYTES: usize = 32 << 20;
/// A fetch that exceeds this is abandoned and retried with fewer messages.
const MAX_FETCH_BYTES: usize = 2 * MAX_BATCH_BYTES;
/// The assumed message size before any has been read.
const INITIAL_MESSAGE_BYTES: usize = 64 << 10;

#[derive(Debug, thiserror::Error)]
pub enum BuildBatchError {
    #[error("cannot read the original records: {0}")]
    FetchOriginals(#[from] ReadError),
    #[error(transparent)]
    ReadDeadLetters(#[from] ReadDeadLettersError),
}

/// The routing rules and limits for building a batch.
#[derive(Clone, Copy)]
pub struct Routing<'r> {
    pub route: &'r Route,
    pub limits: &'r LimitsByTopic,
    /// The maximum number of records per target partition in one batch, if there is a limit.
    pub max_per_partition: Option<usize>,
}

/// Records ready to send, their dead letters in the same order, and the dead letters that cannot be sent.
#[derive(Default)]
pub struct Batch {
    pub dead_letters: Vec<Arc<SelectedDeadLetter>>,
    pub records: Vec<OutgoingRecord>,
    pub unsendable: Vec<Unsendable>,
    bytes: usize,
}

impl Batch {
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
        by_partition::from_pairs(
            self.dead_letters.iter().map(|dead_letter| (dead_letter.partition, dead_letter.offset)),
        )
    }

    /// How many more records fit, whichever partition they go to. Returns `None` once a partition is nearly full, because
    /// every few further records would cost a fetch.
    fn room(&self, max_per_partition: usize) -> Option<usize> {
        let mut counts: BTreeMap<&TopicPartition, usize> = BTreeMap::new();
        self.records.iter().for_each(|record| *counts.entry(&record.to).or_default() += 1);
        let room = max_per_partition - counts.into_values().max().unwrap_or(0);
        (room > max_per_partition / 4).then_some(room)
    }
}

/// Builds batches from the remaining dead letters.
pub struct BatchBuilder {
    reader: DeadLetterReader,
    fetcher: Fetcher,
    /// The next batch, built while the previous one was in flight.
    ahead: Option<Batch>,
    /// The estimated size of a message, which errs on the high side.
    message_bytes: usize,
    /// The dead letters whose records a broker has rejected, and why.
    rejected: BTreeMap<(i32, i64), UnsendableReason>,
}

impl BatchBuilder {
    pub fn new(settings: &Settings, reader: DeadLetterReader) -> Self {
        Self {
            reader,
            fetcher: Fetcher::new(settings),
            ahead: None,
            message_bytes: INITIAL_MESSAGE_BYTES,
            rejected: BTreeMap::new(),
        }
    }

    /// Starts over with the remaining dead letters.
    pub fn restart(&mut self, settings: &Settings, reader: DeadLetterReader) {
        self.reader = reader;
        self.ahead = None;
        self.fetcher.reopen(settings);
    }

    pub async fn peek(&mut self, skip: usize, count: usize) -> Result<Vec<PendingDeadLetter>, ReadDeadLettersError> {
        self.reader.peek(skip, count).await
    }

    /// Reads ahead by at most one fetch. Returns false once `count` dead letters are buffered or none are left.
    pub async fn read_step(&mut self, count: usize) -> Result<bool, ReadDeadLettersError> {
        self.reader.read_step(count).await
    }

    /// Marks the dead letter as unsendable from now on.
    pub fn mark_rejected(&mut self, dead_letter: &SelectedDeadLetter, reason: UnsendableReason) {
        self.rejected.insert((dead_letter.partition, dead_letter.offset), reason);
    }

    /// Returns the next batch, of at most `size` dead letters.
    pub async fn next(&mut self, routing: Routing<'_>, size: usize) -> Result<Batch, BuildBatchError> {
        match self.ahead.take().filter(|batch| batch.len() <= size && !batch.is_empty()) {
            Some(batch) => Ok(batch),
            None => self.build(routing, 0, size).await,
        }
    }

    /// Builds the batch that follows the `current` dead letters in flight, and reads ahead for the batch after that.
    pub async fn prepare(&mut self, routing: Routing<'_>, current: usize, size: usize) -> Result<(), BuildBatchError> {
        self.ahead = Some(self.build(routing, current, size).await?);
        self.reader.read_ahead(current + 2 * size).await?;
        Ok(())
    }

    pub fn put_back(&mut self, batch: Batch) {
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

    /// Builds a batch in several fetches, because message sizes are only known once they have been read.
    async fn build(&mut self, routing: Routing<'_>, skip: usize, size: usize) -> Result<Batch, BuildBatchError> {
        let mut batch = Batch::default();
        while batch.len() < size && batch.bytes < MAX_BATCH_BYTES {
            let fitting = (MAX_BATCH_BYTES - batch.bytes).div_ceil(self.message_bytes);
            let Some(room) = routing.max_per_partition.map_or(Some(size), |max| batch.room(max)) else { break };
            let count = fitting.min(room).clamp(1, size - batch.len());
            let pending = self.reader.peek(skip + batch.len(), count).await?;
            if pending.is_empty() {
                break;
            }
            let bytes_before = batch.bytes;
            let count = pending.len();
            let Some(payloads) = self.fetch(routing.route, &pending).await? else {
                self.message_bytes = MAX_FETCH_BYTES / count;
                continue;
            };
            self.add(routing, pending, payloads, &mut batch);
            // The estimate falls slowly, because a few small messages say little about the next ones.
            self.message_bytes = ((batch.bytes - bytes_before) / count).max(self.message_bytes / 8).max(64);
        }
        Ok(batch)
    }

    fn add(
        &self,
        routing: Routing<'_>,
        pending: Vec<PendingDeadLetter>,
        mut payloads: FetchedPayloads<'_>,
        batch: &mut Batch,
    ) {
        let mut builder = RecordBuilder::new(&routing.route.provenance);
        for PendingDeadLetter { partition, offset, parsed, .. } in pending {
            let parsed = match self.rejected.get(&(partition, offset)) {
                Some(reason) => Err(reason.clone()),
                None => parsed,
            };
            let built = parsed.and_then(|parsed| {
                let record = build_record(routing, &mut builder, &parsed.dead_letter, payloads.take(&parsed)?)?;
                Ok((parsed.dead_letter, record))
            });
            match built {
                Ok((dead_letter, record)) => {
                    batch.bytes += record.size();
                    batch.dead_letters.push(dead_letter);
                    batch.records.push(record);
                }
                Err(reason) => batch.unsendable.push(Unsendable { partition, offset, reason }),
            }
        }
    }

    /// Fetches the original records, then the embedded payloads of those that are gone or replaced. Returns `None` if several
    /// messages together are far larger than estimated.
    async fn fetch<'r>(
        &self,
        route: &'r Route,
        pending: &[PendingDeadLetter],
    ) -> Result<Option<FetchedPayloads<'r>>, BuildBatchError> {
        let max_bytes = if pending.len() > 1 { MAX_FETCH_BYTES } else { usize::MAX };
        let parsed = || pending.iter().filter_map(|pending| pending.parsed.as_ref().ok());
        let sources = parsed().map(|parsed| &parsed.dead_letter.source).filter(|source| route.knows_source(source));
        let Some(originals) = self.fetcher.fetch_within(sources, max_bytes).await? else { return Ok(None) };
        let mut payloads = FetchedPayloads::new(originals, route);
        parsed().for_each(|dead_letter| payloads.resolve(dead_letter));
        let Some(embedded) = self.fetcher.fetch_within(&payloads.needs_embedded, max_bytes).await? else {
            return Ok(None);
        };
        payloads.embedded = embedded;
        Ok(Some(payloads))
    }
}

/// The record that a message is rebuilt from.
#[derive(Debug)]
enum Content {
    Original(Record),
    Embedded(Record),
}

/// The records fetched for a part of a batch.
struct FetchedPayloads<'r> {
    originals: Fetched<Record>,
    embedded: Fetched<Record>,
    /// The dead letters whose embedded payload is to be sent.
    needs_embedded: BTreeSet<Coordinates>,
    /// The dead letters without a usable payload, by partition and offset.
    unavailable: BTreeMap<(i32, i64), UnsendableReason>,
    route: &'r Route,
}

impl<'r> FetchedPayloads<'r> {
    fn new(originals: Fetched<Record>, route: &'r Route) -> Self {
        Self {
            originals,
            embedded: Fetched::default(),
            needs_embedded: BTreeSet::new(),
            unavailable: BTreeMap::new(),
            route,
        }
    }

    fn coordinates(&self, dead_letter: &SelectedDeadLetter) -> Coordinates {
        Coordinates::new(&self.route.provenance.dead_letter_topic, dead_letter.partition, dead_letter.offset)
    }

    /// Decides where the message comes from, by the same rule as the preview.
    fn resolve(&mut self, parsed: &ParsedDeadLetter) {
        let dead_letter = &parsed.dead_letter;
        // The original is the only candidate, and `take` reports it if it is missing. This saves a lookup for most records.
        if parsed.embedded.is_none() && !self.route.is_replaced(dead_letter) {
            return;
        }
        let source = match self.originals.get(&dead_letter.source) {
            Some(record) => SourceRecord::Present(parsed.embedded.is_some().then(|| fingerprint(record))),
            None => SourceRecord::Missing,
        };
        match choose_payload(parsed.embedded, source, self.route.is_replaced(dead_letter)).payload {
            PayloadSource::Original => {}
            PayloadSource::Embedded => {
                self.needs_embedded.insert(self.coordinates(dead_letter));
            }
            PayloadSource::Unavailable => {
                let original = dead_letter.source.clone();
                let reason = match source {
                    SourceRecord::Missing => UnsendableReason::OriginalMissing { original },
                    SourceRecord::Present(_) => UnsendableReason::OriginalReplaced { original },
                };
                self.unavailable.insert((dead_letter.partition, dead_letter.offset), reason);
            }
        }
    }

    fn take(&mut self, parsed: &ParsedDeadLetter) -> Result<Content, UnsendableReason> {
        let dead_letter = &parsed.dead_letter;
        if let Some(reason) = self.unavailable.remove(&(dead_letter.partition, dead_letter.offset)) {
            return Err(reason);
        }
        if let Some(expected) = parsed.embedded {
            let position = self.coordinates(dead_letter);
            if self.needs_embedded.contains(&position) {
                // The record must be the same dead letter that was read from this offset before.
                let embedded = self.embedded.take(&position).filter(|record| fingerprint(record) == expected);
                return embedded.map(Content::Embedded).ok_or(UnsendableReason::DeadLetterDeleted);
            }
        }
        let original = self.originals.take(&dead_letter.source);
        original
            .map(Content::Original)
            .ok_or_else(|| UnsendableReason::OriginalMissing { original: dead_letter.source.clone() })
    }
}

fn build_record(
    routing: Routing<'_>,
    builder: &mut RecordBuilder<'_>,
    dead_letter: &SelectedDeadLetter,
    content: Content,
) -> Result<OutgoingRecord, UnsendableReason> {
    let (Content::Original(record) | Content::Embedded(record)) = &content;
    let to = routing.route.choose(dead_letter, record.key.as_deref())?;
    let codec = record.codec;
    let timestamp = if routing.route.keep_timestamp { original_timestamp(dead_letter, record) } else { None };
    let record = match content {
        Content::Original(original) => {
            OutgoingRecord { timestamp, ..builder.build_from_original(dead_letter, original, to) }
        }
        Content::Embedded(embedded) => builder.build_from_embedded(dead_letter, embedded, to),
    };
    Ok(routing.limits.fit(record, codec)?)
}

/// The unacknowledged dead letters of a truncated batch.
pub fn unsent(dead_letters: &[Arc<SelectedDeadLetter>], acknowledged: &[Acknowledgment]) -> PartitionSets {
    let mut sent = acknowledged.iter().map(|ack| ack.index).peekable();
    let unsent = dead_letters.iter().enumerate().filter(|(index, _)| sent.next_if_eq(index).is_none());
    by_partition::from_pairs(unsent.map(|(_, dead_letter)| (dead_letter.partition, dead_letter.offset)))
}

/// Builds the ledger entries of a batch: which dead letters were acknowledged, and at which target offsets.
pub fn moves(route: &Route, dead_letters: &[Arc<SelectedDeadLetter>], acknowledged: &[Acknowledgment]) -> Vec<Move> {
    let mut moves = MovesBuilder::new(route.topic_ids());
    for acknowledged in acknowledged {
        moves.add(&dead_letters[acknowledged.index], &acknowledged.to, acknowledged.offset);
    }
    moves.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::send::route::samples;

    fn source() -> Coordinates {
        Coordinates::new("orders", 0, 7)
    }

    fn record(value: &str) -> Record {
        let value = Some(value.as_bytes().to_vec().into());
        Record { partition: 0, offset: 7, timestamp: -1, key: None, value, headers: Default::default(), codec: None }
    }

    fn parsed(embedded: Option<&str>) -> ParsedDeadLetter {
        let dead_letter = SelectedDeadLetter::new(1, 9, source(), Default::default());
        ParsedDeadLetter {
            dead_letter: Arc::new(dead_letter),
            embedded: embedded.map(|value| fingerprint(&record(value))),
        }
    }

    /// Returns which payload is sent, or why none is. `reread` is the value found when the dead letter is fetched again.
    fn payload_choice(
        original: Option<&str>,
        embedded: Option<&str>,
        reread: Option<&str>,
        is_replaced: bool,
    ) -> String {
        let mut route = samples::route();
        if is_replaced {
            route.replaced.insert(1, [9].into_iter().collect());
        }
        let parsed = parsed(embedded);
        let originals = original.map(|value| (source(), record(value))).into_iter().collect();
        let mut payloads = FetchedPayloads::new(originals, &route);
        payloads.resolve(&parsed);
        let fetched = payloads.needs_embedded.iter().filter_map(|at| Some((at.clone(), record(reread?))));
        payloads.embedded = fetched.collect();
        match payloads.take(&parsed) {
            Ok(Content::Original(_)) => "original".into(),
            Ok(Content::Embedded(_)) => "embedded".into(),
            Err(UnsendableReason::OriginalMissing { .. }) => "missing".into(),
            Err(UnsendableReason::OriginalReplaced { .. }) => "replaced".into(),
            Err(UnsendableReason::DeadLetterDeleted) => "deleted".into(),
            Err(other) => other.to_string(),
        }
    }

    #[test]
    fn sends_original_or_verified_embedded_payload() {
        let table = [
            (Some("a"), None, None, false, "original"),
            (Some("a"), None, None, true, "replaced"),
            (None, None, None, false, "missing"),
            (None, Some("a"), Some("a"), false, "embedded"),
            (Some("a"), Some("a"), Some("a"), false, "original"),
            (Some("a"), Some("a"), Some("a"), true, "embedded"),
            (Some("b"), Some("a"), Some("a"), false, "embedded"),
            (Some("b"), Some("a"), None, false, "deleted"),
            (Some("b"), Some("a"), Some("other"), false, "deleted"),
        ];
        for (original, embedded, reread, is_replaced, expected) in table {
            assert_eq!(
                payload_choice(original, embedded, reread, is_replaced),
                expected,
                "{original:?} {embedded:?} {is_replaced}"
            );
        }
    }
}
