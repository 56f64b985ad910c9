//! Reads and decodes the chosen messages and their neighbors, within limits on memory and time.

use super::neighbors::{Side, SourceLogs};
use crate::error::ScanError;
use crate::kafka::Coordinates;
use crate::kafka::reader::Fetcher;
use crate::kafka::record::Record;
use crate::message::Message;
use crate::payload::schemas::RecordRef;
use crate::query::snapshot::Snapshot;
use crate::scan::scanner::incremental::IncrementalScanner;
use crate::scan::select::{Matcher, Verdict};
use bytes::BytesMut;
use redrive_payload::explain::{Position, neighbors_per_side};
use redrive_payload::{Decoded, DecodedMessage, Decoder, MaskedRecord, Masks, Part, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::time::{Duration, Instant};

/// Limits the decoded messages. The failed ones may take half of it.
const MAX_DECODED_BYTES: usize = 32 << 20;
/// Limits the records of one fetch.
const MAX_FETCHED_BYTES: usize = 16 << 20;
/// The first round is small, because it shows how large the records are.
const FIRST_ROUND: usize = 16;
const MAX_ROUND: usize = 336;
/// No round starts after this time, once a full round's worth of messages is loaded.
const LOAD_TIMEOUT: Duration = Duration::from_millis(900);
/// Some offsets hold transaction markers or aborted records, so a few more are fetched than are needed.
const SPARE_OFFSETS: usize = 2;
const MAX_HEALTHY_PARTITIONS: usize = 64;
/// With filters on the payload, only some of the neighbors qualify.
const FILTERED_OFFSETS_FACTOR: usize = 4;

#[derive(Default)]
pub struct Loaded {
    pub failed: Vec<FailedMessage>,
    pub others: BTreeMap<Position, Payload>,
    /// See [`redrive_payload::explain::Sample::passed`].
    pub passed: BTreeSet<Position>,
    /// The highest offset in each partition at which a processed record was found.
    last_processed: BTreeMap<usize, i64>,
    /// The number of chosen messages whose payload is gone or may not be read.
    pub unreadable: u64,
    /// See [`redrive_payload::explain::Sample::healthy_partitions`].
    pub healthy_partitions: usize,
}

impl Loaded {
    pub fn has_success_after(&self, partition: usize, offset: i64) -> bool {
        self.last_processed.get(&partition).is_some_and(|last| *last > offset)
    }
}

pub struct FailedMessage {
    pub payload: Payload,
    /// The partition and offset of its dead letter.
    pub dead_letter: (i32, i64),
    pub time: i64,
    pub position: Position,
    pub has_neighbors: bool,
}

/// A record with its decoded key and value.
pub struct Payload {
    record: Record,
    key: Decoded,
    value: Decoded,
    /// If the queue has masks, only this is read.
    masked: Option<MaskedRecord>,
}

impl Payload {
    fn decode(decoder: &Decoder, masks: &Masks, topic: &str, record: Record) -> Self {
        let headers: Vec<_> = record.headers.iter().map(|header| (header.key, header.value)).collect();
        let decode = |part, bytes: Option<&[u8]>| {
            bytes.map_or_else(Decoded::null, |bytes| decoder.decode(topic, part, bytes, &headers))
        };
        let key = decode(Part::Key, record.key.as_deref());
        let value = decode(Part::Value, record.value.as_deref());
        let mut payload = Self { record, key, value, masked: None };
        if !masks.is_empty() {
            let masked = masks.apply(&payload.message());
            payload.masked = masked;
        }
        payload
    }

    pub fn message(&self) -> DecodedMessage<'_> {
        if let Some(masked) = &self.masked {
            return masked.message();
        }
        let headers = self.record.headers.iter().map(|header| (header.key, header.value));
        DecodedMessage::new(self.record.key.as_deref(), self.record.value.as_deref(), headers)
            .with_decoded(Part::Key, self.key.clone())
            .with_decoded(Part::Value, self.value.clone())
    }

    /// An estimate. A few bytes of Avro can decode to a large tree.
    fn memory(&self) -> usize {
        let trees = [&self.key, &self.value].into_iter().filter_map(|decoded| decoded.value.as_ref().ok());
        self.record.size() + trees.map(tree_memory).sum::<usize>()
    }
}

fn tree_memory(value: &Value) -> usize {
    let contents = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(tree_memory).sum(),
        Value::Object(object) => object.iter().map(|(name, value)| name.len() + tree_memory(value)).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    };
    // Fields have a name as well, and `Payload::message` copies the tree.
    contents + 3 * size_of::<Value>()
}

/// Copies the records of one fetch until they exceed [`MAX_FETCHED_BYTES`].
#[derive(Default)]
struct FetchBudget(AtomicUsize);

impl FetchBudget {
    fn copy(&self, record: &Record) -> Option<Record> {
        let size = record.size();
        let has_room = self.0.fetch_add(size, Ordering::Relaxed) < MAX_FETCHED_BYTES;
        has_room.then(|| record.clone().detached(&mut BytesMut::with_capacity(size)))
    }
}

pub struct Loader<'a> {
    snapshot: &'a Snapshot<'a>,
    matcher: &'a Matcher,
    logs: &'a SourceLogs,
    fetcher: Fetcher,
    loaded: Loaded,
    /// For each side that has been read, whether it yielded a neighbor.
    sides: BTreeMap<Side, bool>,
    failed_bytes: usize,
    others_bytes: usize,
}

impl<'a> Loader<'a> {
    pub fn new(snapshot: &'a Snapshot<'a>, matcher: &'a Matcher, logs: &'a SourceLogs) -> Self {
        Self {
            snapshot,
            matcher,
            logs,
            fetcher: Fetcher::read_committed(snapshot.scope.settings),
            loaded: Loaded::default(),
            sides: BTreeMap::new(),
            failed_bytes: 0,
            others_bytes: 0,
        }
    }

    /// Loads as many of the messages as the limits allow, from the start.
    pub async fn load(
        mut self,
        scanner: &mut IncrementalScanner<'_>,
        messages: &[Message],
    ) -> Result<Loaded, ScanError> {
        let runs: BTreeSet<_> = messages.iter().map(|message| self.logs.sides(self.logs.position(message))).collect();
        let per_side = neighbors_per_side(runs.len());
        let deadline = Instant::now() + LOAD_TIMEOUT;
        let mut done = 0;
        while done < messages.len() && self.has_room() && (done < MAX_ROUND || Instant::now() < deadline) {
            let size = if done == 0 { FIRST_ROUND } else { self.records_per_fetch().div_ceil(8).min(MAX_ROUND) };
            let round = &messages[done..messages.len().min(done + size)];
            let first_new = self.loaded.failed.len();
            self.load_failed(scanner, round).await?;
            self.load_neighbors(first_new, per_side).await?;
            done += round.len();
        }
        self.loaded.healthy_partitions = self.count_healthy_partitions().await?;
        Ok(self.loaded)
    }

    /// An idle partition has no failures either, so only one with a record as recent as the failed ones counts.
    async fn count_healthy_partitions(&self) -> Result<usize, ScanError> {
        let Some(since) = self.loaded.failed.iter().map(|failed| failed.payload.record.timestamp).min() else {
            return Ok(0);
        };
        let newest = self.logs.without_failures.iter().take(MAX_HEALTHY_PARTITIONS).flat_map(|(at, processed)| {
            processed
                .clone()
                .rev()
                .take(1 + SPARE_OFFSETS)
                .map(|offset| Coordinates::new(&at.topic, at.partition, offset))
        });
        let newest = Vec::from_iter(newest);
        let mut times = self.fetcher.fetch_as(&newest, |record, _| record.timestamp).await?;
        let recent = newest.iter().filter(|at| times.take(at).is_some_and(|time| time >= since));
        Ok(BTreeSet::from_iter(recent.map(Coordinates::topic_partition)).len())
    }

    fn has_room(&self) -> bool {
        self.failed_bytes.max(self.others_bytes) < MAX_DECODED_BYTES / 2
    }

    /// How many records fit one fetch, judging by the failed ones.
    fn records_per_fetch(&self) -> usize {
        let bytes: usize = self.loaded.failed.iter().map(|failed| failed.payload.record.size()).sum();
        (MAX_FETCHED_BYTES / (1 + bytes / self.loaded.failed.len().max(1))).max(1)
    }

    async fn load_failed(
        &mut self,
        scanner: &mut IncrementalScanner<'_>,
        messages: &[Message],
    ) -> Result<(), ScanError> {
        let dead_letter = |message: &Message| (message.dead_letter.partition, message.dead_letter.offset);
        let offsets = messages.iter().map(dead_letter).map(|(at, offset)| self.snapshot.coordinates(at, offset));
        let budget = FetchBudget::default();
        let resolved = scanner.resolve(&Vec::from_iter(offsets), |record| budget.copy(record)).await?;
        // What a copy has lost, such as its key, would set it apart from the source's records.
        let logs = self.logs;
        let located: Vec<_> = messages.iter().filter_map(|message| logs.located(message)).collect();
        let budget = FetchBudget::default();
        let mut originals = self.fetcher.fetch_as(located, |record, _| budget.copy(&record)).await?;
        let mut records = Vec::new();
        for (message, resolved) in messages.iter().zip(resolved) {
            let original = logs.located(message).and_then(|at| originals.take(at));
            match original.or(resolved.and_then(|resolved| resolved.record)) {
                Some(copy) => records.extend(copy.map(|record| (message, record))),
                None => self.loaded.unreadable += 1,
            }
        }
        let references = records.iter().map(|(message, record)| RecordRef::new(message.main_topic(), record));
        let decoder = self.snapshot.scope.payloads.decoder(references).await?;
        for (message, record) in records {
            if self.failed_bytes >= MAX_DECODED_BYTES / 2 {
                break;
            }
            let payload = Payload::decode(&decoder, self.snapshot.scope.masks, message.main_topic(), record);
            self.failed_bytes += payload.memory();
            self.loaded.failed.push(FailedMessage {
                payload,
                dead_letter: dead_letter(message),
                time: message.dead_letter.timestamp,
                position: self.logs.position(message),
                has_neighbors: false,
            });
        }
        Ok(())
    }

    /// Loads the neighbors of the failed messages from index `first` on.
    async fn load_neighbors(&mut self, first: usize, per_side: usize) -> Result<(), ScanError> {
        let logs = self.logs;
        let sides_by_message: Vec<_> =
            self.loaded.failed[first..].iter().map(|failed| logs.sides(failed.position)).collect();
        let sides: BTreeSet<_> =
            sides_by_message.iter().flatten().filter(|side| !self.sides.contains_key(side)).collect();
        let factor = if self.matcher.needs_content() { FILTERED_OFFSETS_FACTOR } else { 1 };
        let reach = (per_side * factor + SPARE_OFFSETS).min(self.records_per_fetch().div_ceil(sides.len().max(1)));
        let walks: Vec<Vec<_>> = sides.iter().map(|side| logs.walk(**side).take(reach).collect()).collect();
        let mut records = self.fetch(walks.iter().flatten().copied().collect()).await?;
        let topics: Vec<_> = records.keys().map(|position| logs.coordinates(*position).topic).collect();
        let references = topics.iter().zip(records.values()).map(|(topic, record)| RecordRef::new(topic, record));
        let decoder = self.snapshot.scope.payloads.decoder(references).await?;

        // All sides get their nearest neighbor before any gets its second, in case memory runs out.
        let mut counts = vec![0; walks.len()];
        for distance in 0..reach {
            for (walk, count) in walks.iter().zip(&mut counts).filter(|(_, count)| **count < per_side) {
                let position = walk[distance];
                if let Some(record) = records.remove(&position) {
                    self.add_neighbor(&decoder, position, record);
                }
                *count += usize::from(self.loaded.others.contains_key(&position));
            }
        }
        self.sides.extend(sides.into_iter().copied().zip(counts.into_iter().map(|count| count > 0)));
        for (failed, sides) in self.loaded.failed[first..].iter_mut().zip(&sides_by_message) {
            failed.has_neighbors = sides.iter().any(|side| self.sides[side]);
        }
        Ok(())
    }

    /// Returns the records that the group has processed at these positions, and notes which positions interrupt a run.
    async fn fetch(&mut self, positions: BTreeSet<Position>) -> Result<BTreeMap<Position, Record>, ScanError> {
        let (processed, unknown): (Vec<_>, Vec<_>) = positions.into_iter().partition(|at| self.logs.is_processed(*at));
        self.loaded.passed.extend(unknown);
        let coordinates: Vec<_> = processed.iter().map(|position| self.logs.coordinates(*position)).collect();
        let budget = FetchBudget::default();
        let mut fetched = self.fetcher.fetch_as(&coordinates, |record, _| budget.copy(&record)).await?;
        let mut records = BTreeMap::new();
        for (position, coordinates) in processed.into_iter().zip(&coordinates) {
            if let Some(copy) = fetched.take(coordinates) {
                self.loaded.passed.insert(position);
                let last = self.loaded.last_processed.entry(position.partition).or_default();
                *last = position.offset.max(*last);
                records.extend(copy.map(|record| (position, record)));
            }
        }
        Ok(records)
    }

    /// Neighbors must pass the filters on the payload too, or the filters themselves would be the finding.
    fn matches_filters(&self, payload: &Payload) -> bool {
        let content = self.matcher.content();
        if content.is_empty() {
            return true;
        }
        let message = payload.message();
        content.exact_miss(&message, false).is_none() && content.verdict(&message, false) == Verdict::Match
    }

    fn add_neighbor(&mut self, decoder: &Decoder, position: Position, record: Record) {
        if self.others_bytes >= MAX_DECODED_BYTES / 2 || self.loaded.others.contains_key(&position) {
            return;
        }
        let topic = self.logs.coordinates(position).topic;
        let payload = Payload::decode(decoder, self.snapshot.scope.masks, &topic, record);
        if self.matches_filters(&payload) {
            self.others_bytes += payload.memory();
            self.loaded.others.insert(position, payload);
        }
    }
}
