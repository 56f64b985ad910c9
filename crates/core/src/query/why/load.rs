//! Reads and decodes the chosen messages and their neighbors, within limits on memory and time.

use super::neighbors::{Side, SourceLogs};
use super::payload::{FetchBudget, MAX_FETCHED_BYTES, Payload};
use crate::api::Cause;
use crate::error::ScanError;
use crate::kafka::Coordinates;
use crate::kafka::reader::Fetcher;
use crate::kafka::record::Record;
use crate::kafka::task::Turn;
use crate::ledger::dead_letter::DeadLetterId;
use crate::message::Message;
use crate::pace::locks::DeliveryTimes;
use crate::payload::schemas::RecordRef;
use crate::query::snapshot::Snapshot;
use crate::scan::scanner::incremental::IncrementalScanner;
use crate::scan::select::{Matcher, cause};
use crate::time::{Millis, now};
use redrive_payload::Decoder;
use redrive_payload::explain::{LastReturn, Position, neighbors_per_side};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::{Duration, Instant};

/// Limits the decoded messages. The failed ones may take half of it.
const MAX_DECODED_BYTES: usize = 32 << 20;
/// The first round is small, because it shows how large the records are.
const FIRST_ROUND: usize = 16;
const MAX_ROUND: usize = 336;
/// No round starts after this time, once a full round's worth of messages is loaded.
const LOAD_TIMEOUT: Duration = Duration::from_millis(900);
/// Some offsets hold transaction markers or aborted records, so a few more are fetched than are
/// needed.
const SPARE_OFFSETS: usize = 2;
const MAX_HEALTHY_PARTITIONS: usize = 64;
/// With filters on the payload, only some of the neighbors qualify.
const FILTERED_OFFSETS_FACTOR: usize = 4;
/// A timestamp further ahead than this is wrong, and not merely from another clock.
pub const MAX_CLOCK_SKEW: Millis = 300_000;

#[derive(Default)]
pub struct Loaded {
    pub failed: Vec<FailedMessage>,
    pub others: BTreeMap<Position, Payload>,
    /// See [`redrive_payload::explain::Sample::passed`].
    pub passed: BTreeSet<Position>,
    /// The highest offset in each partition at which a processed record was found.
    last_processed: BTreeMap<usize, i64>,
    /// The chosen messages whose payload is gone or may not be read.
    pub unreadable: Vec<LoadedFailure>,
    /// See [`redrive_payload::explain::Sample::healthy_partitions`].
    pub healthy_partitions: usize,
    pub delivery_times: DeliveryTimes,
}

impl Loaded {
    /// How many records fit one fetch, judging by the failed ones.
    pub fn records_per_fetch(&self) -> usize {
        let bytes: usize = self
            .failed
            .iter()
            .map(|failed| failed.payload.record.size())
            .sum();
        (MAX_FETCHED_BYTES / (1 + bytes / self.failed.len().max(1))).max(1)
    }

    /// A failure in the future would keep its cause from ever looking fixed. It takes the time of the
    /// nearest dead letter that has a possible one.
    fn replace_impossible_times(&mut self, now: Millis) {
        let is_possible = |time: Millis| (1..now + MAX_CLOCK_SKEW).contains(&time);
        let failures = self
            .failed
            .iter()
            .map(|failed| (failed.failure.dead_letter, failed.failure.time));
        let possible: BTreeMap<_, _> = failures.filter(|(_, time)| is_possible(*time)).collect();
        for FailedMessage { failure, .. } in &mut self.failed {
            let before = possible.range(..=failure.dead_letter).next_back();
            let Some((_, &nearest)) = before.or(possible.first_key_value()) else {
                return;
            };
            let last_return = failure.returned.as_mut().map(|returned| &mut returned.time);
            for time in last_return
                .into_iter()
                .chain([&mut failure.first_failed_at, &mut failure.has_error_since])
            {
                if !is_possible(*time) {
                    *time = nearest;
                }
            }
        }
    }

    pub fn has_success_after(&self, partition: usize, offset: i64) -> bool {
        self.last_processed
            .get(&partition)
            .is_some_and(|last| *last > offset)
    }
}

#[derive(Clone, Copy)]
pub struct LoadedFailure {
    pub dead_letter: DeadLetterId,
    /// The time of that dead letter, which may be of a later attempt.
    pub time: i64,
    pub first_failed_at: i64,
    /// See [`Message::has_error_since`].
    pub has_error_since: i64,
    pub returned: Option<LastReturn>,
    pub cause: Cause,
}

impl LoadedFailure {
    fn new(message: &Message, traced: &Message, logs: &SourceLogs) -> Self {
        let last_return = || LastReturn {
            time: message.last_failed_at(),
            position: logs.position_of_return(message),
        };
        Self {
            dead_letter: message.dead_letter.id(),
            time: message.dead_letter.timestamp,
            first_failed_at: traced.first_failed_at(),
            has_error_since: traced.has_error_since(),
            returned: (message.returns() > 0).then(last_return),
            cause: cause(message.dead_letter.cause),
        }
    }
}

pub struct FailedMessage {
    pub payload: Payload,
    pub failure: LoadedFailure,
    pub position: Position,
    pub has_neighbors: bool,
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
        let runs: BTreeSet<_> = messages
            .iter()
            .map(|message| self.logs.sides(self.logs.position(message)))
            .collect();
        let per_side = neighbors_per_side(runs.len());
        let deadline = Instant::now() + LOAD_TIMEOUT;
        let mut done = 0;
        while done < messages.len()
            && self.has_room()
            && (done < MAX_ROUND || Instant::now() < deadline)
        {
            let size = if done == 0 {
                FIRST_ROUND
            } else {
                self.loaded.records_per_fetch().div_ceil(8).min(MAX_ROUND)
            };
            let round = &messages[done..messages.len().min(done + size)];
            let first_new = self.loaded.failed.len();
            self.load_failed(scanner, round).await?;
            self.load_neighbors(first_new, per_side).await?;
            done += round.len();
        }
        self.loaded.replace_impossible_times(now());
        self.loaded.healthy_partitions = self.count_healthy_partitions().await?;
        Ok(self.loaded)
    }

    /// An idle partition has no failures either, so only one with a record as recent as the failed
    /// ones counts.
    async fn count_healthy_partitions(&self) -> Result<usize, ScanError> {
        let Some(since) = self
            .loaded
            .failed
            .iter()
            .map(|failed| failed.payload.record.timestamp)
            .min()
        else {
            return Ok(0);
        };
        let newest = self
            .logs
            .without_failures
            .iter()
            .take(MAX_HEALTHY_PARTITIONS)
            .flat_map(|(at, processed)| {
                processed
                    .clone()
                    .rev()
                    .take(1 + SPARE_OFFSETS)
                    .map(|offset| Coordinates::new(&at.topic, at.partition, offset))
            });
        let newest = Vec::from_iter(newest);
        let mut times = self
            .fetcher
            .fetch_as(&newest, |record, _| record.timestamp)
            .await?;
        let recent = newest
            .iter()
            .filter(|at| times.take(at).is_some_and(|time| time >= since));
        Ok(BTreeSet::from_iter(recent.map(Coordinates::topic_partition)).len())
    }

    fn has_room(&self) -> bool {
        self.failed_bytes.max(self.others_bytes) < MAX_DECODED_BYTES / 2
    }

    async fn load_failed(
        &mut self,
        scanner: &mut IncrementalScanner<'_>,
        messages: &[Message],
    ) -> Result<(), ScanError> {
        let dead_letter =
            |message: &Message| (message.dead_letter.partition, message.dead_letter.offset);
        let offsets = messages
            .iter()
            .map(dead_letter)
            .map(|(at, offset)| self.snapshot.coordinates(at, offset));
        let budget = FetchBudget::default();
        let resolved = scanner
            .resolve(&Vec::from_iter(offsets), |record| budget.copy(record))
            .await?;
        // What a copy has lost, such as its key, would set it apart from the source's records.
        let logs = self.logs;
        let located: Vec<_> = messages
            .iter()
            .filter_map(|message| logs.located(message))
            .collect();
        let budget = FetchBudget::default();
        let mut originals = self
            .fetcher
            .fetch_as(located, |record, _| budget.copy(&record))
            .await?;
        let mut records = Vec::new();
        for (message, resolved) in messages.iter().zip(resolved) {
            let traced = resolved
                .as_ref()
                .map_or(message, |resolved| &resolved.message);
            let failure = LoadedFailure::new(message, traced, logs);
            let original = logs.located(message).and_then(|at| originals.take(at));
            match original.or(resolved.and_then(|resolved| resolved.record)) {
                Some(copy) => records.extend(copy.map(|record| (message, failure, record))),
                None => self.loaded.unreadable.push(failure),
            }
        }
        let references = records
            .iter()
            .map(|(message, _, record)| RecordRef::new(message.main_topic(), record));
        let decoder = self.snapshot.scope.payloads.decoder(references).await?;
        for (message, failure, record) in records {
            if self.failed_bytes >= MAX_DECODED_BYTES / 2 {
                break;
            }
            self.loaded
                .delivery_times
                .add(&message.dead_letter, record.timestamp);
            let payload = Payload::decode(
                &decoder,
                self.snapshot.scope.masks,
                message.main_topic(),
                record,
            );
            self.failed_bytes += payload.memory();
            self.loaded.failed.push(FailedMessage {
                payload,
                failure,
                position: self.logs.position(message),
                has_neighbors: false,
            });
        }
        Ok(())
    }

    /// Loads the neighbors of the failed messages from index `first` on.
    async fn load_neighbors(&mut self, first: usize, per_side: usize) -> Result<(), ScanError> {
        let logs = self.logs;
        let sides_by_message: Vec<_> = self.loaded.failed[first..]
            .iter()
            .map(|failed| logs.sides(failed.position))
            .collect();
        let sides: BTreeSet<_> = sides_by_message
            .iter()
            .flatten()
            .filter(|side| !self.sides.contains_key(side))
            .collect();
        let factor = if self.matcher.needs_content() {
            FILTERED_OFFSETS_FACTOR
        } else {
            1
        };
        let reach = (per_side * factor + SPARE_OFFSETS)
            .min(self.loaded.records_per_fetch().div_ceil(sides.len().max(1)));
        let walks: Vec<Vec<_>> = sides
            .iter()
            .map(|side| logs.walk(**side).take(reach).collect())
            .collect();
        let mut records = self
            .fetch(walks.iter().flatten().copied().collect())
            .await?;
        let topics: Vec<_> = records
            .keys()
            .map(|position| logs.coordinates(*position).topic)
            .collect();
        let references = topics
            .iter()
            .zip(records.values())
            .map(|(topic, record)| RecordRef::new(topic, record));
        let decoder = self.snapshot.scope.payloads.decoder(references).await?;

        // All sides get their nearest neighbor before any gets its second, in case memory runs out.
        let mut counts = vec![0; walks.len()];
        let mut turn = Turn::start();
        for distance in 0..reach {
            for (walk, count) in walks
                .iter()
                .zip(&mut counts)
                .filter(|(_, count)| **count < per_side)
            {
                let position = walk[distance];
                if let Some(record) = records.remove(&position) {
                    self.add_neighbor(&decoder, position, record);
                    turn.yield_if_over().await;
                }
                *count += usize::from(self.loaded.others.contains_key(&position));
            }
        }
        self.sides.extend(
            sides
                .into_iter()
                .copied()
                .zip(counts.into_iter().map(|count| count > 0)),
        );
        for (failed, sides) in self.loaded.failed[first..]
            .iter_mut()
            .zip(&sides_by_message)
        {
            failed.has_neighbors = sides.iter().any(|side| self.sides[side]);
        }
        Ok(())
    }

    /// Returns the records that the group has processed at these positions, and notes which
    /// positions interrupt a run.
    async fn fetch(
        &mut self,
        positions: BTreeSet<Position>,
    ) -> Result<BTreeMap<Position, Record>, ScanError> {
        let (processed, unknown): (Vec<_>, Vec<_>) = positions
            .into_iter()
            .partition(|at| self.logs.is_comparable(*at));
        self.loaded.passed.extend(unknown);
        let coordinates: Vec<_> = processed
            .iter()
            .map(|position| self.logs.coordinates(*position))
            .collect();
        let budget = FetchBudget::default();
        let mut fetched = self
            .fetcher
            .fetch_as(&coordinates, |record, _| budget.copy(&record))
            .await?;
        let mut records = BTreeMap::new();
        for (position, coordinates) in processed.into_iter().zip(&coordinates) {
            if let Some(copy) = fetched.take(coordinates) {
                self.loaded.passed.insert(position);
                let last = self
                    .loaded
                    .last_processed
                    .entry(position.partition)
                    .or_default();
                *last = position.offset.max(*last);
                records.extend(copy.map(|record| (position, record)));
            }
        }
        Ok(records)
    }

    fn add_neighbor(&mut self, decoder: &Decoder, position: Position, record: Record) {
        if self.others_bytes >= MAX_DECODED_BYTES / 2 || self.loaded.others.contains_key(&position)
        {
            return;
        }
        let topic = self.logs.coordinates(position).topic;
        let payload = Payload::decode(decoder, self.snapshot.scope.masks, &topic, record);
        if payload.matches(self.matcher) {
            self.others_bytes += payload.memory();
            self.loaded.others.insert(position, payload);
        }
    }
}
