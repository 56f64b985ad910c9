//! Reads the source backward from where the group is, until it is clear which causes are fixed or a
//! limit is reached.

use super::copies::FailedContents;
use super::load::MAX_CLOCK_SKEW;
use super::neighbors::SourceLogs;
use super::payload::{FetchBudget, Payload};
use crate::error::ScanError;
use crate::kafka::reader::Fetcher;
use crate::kafka::task::Turn;
use crate::payload::schemas::RecordRef;
use crate::query::snapshot::Snapshot;
use crate::queue::timestamps;
use crate::scan::select::Matcher;
use crate::time::{Millis, now};
use redrive_payload::explain::{Finished, Position, RecoveryCheck};
use std::collections::BTreeMap;
use std::ops::Range;
use tokio::time::{Duration, Instant, timeout};

const MAX_PARTITIONS: usize = 64;
const MAX_RECORDS: usize = 20_000;
const ROUND: usize = 1000;
/// A smaller lag may be only transaction markers.
const MIN_LAG: i64 = 10;
/// No round starts after this time, and all end at the timeout.
const LAST_ROUND: Duration = Duration::from_millis(400);
const TIMEOUT: Duration = Duration::from_secs(3);

pub struct RecentTraffic<'a> {
    pub snapshot: &'a Snapshot<'a>,
    pub matcher: &'a Matcher,
    pub logs: &'a SourceLogs,
    pub failed: FailedContents,
    pub records_per_fetch: usize,
    /// The records from this time on may have failed without having a dead letter yet.
    pub unsettled_since: Option<Millis>,
}

impl RecentTraffic<'_> {
    /// The causes are useful without this, so an error only leaves the check with less evidence.
    pub async fn add_to(&mut self, check: &mut RecoveryCheck) {
        let group = self.snapshot.scope.group;
        match timeout(TIMEOUT, self.read(check)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::warn!(%error, group, "cannot read the newest source records")
            }
            Err(_) => tracing::warn!(group, "timed out reading the newest source records"),
        }
    }

    async fn read(&mut self, check: &mut RecoveryCheck) -> Result<(), ScanError> {
        let fetcher = Fetcher::read_committed(self.snapshot.scope.settings);
        let mut unread = self.settled().await?;
        for partition in unread
            .keys()
            .take(MAX_PARTITIONS)
            .filter(|partition| self.logs.lag(**partition) >= MIN_LAG)
        {
            check.add_lag(*partition);
        }
        let deadline = Instant::now() + LAST_ROUND;
        for _ in 0..MAX_RECORDS / ROUND {
            let needed = check.first_needed();
            unread.retain(|partition, offsets| {
                offsets.start = offsets
                    .start
                    .max(needed.get(partition).copied().unwrap_or(offsets.end));
                !offsets.is_empty()
            });
            let each = ROUND
                .min(self.records_per_fetch.div_ceil(2))
                .div_ceil(unread.len().clamp(1, MAX_PARTITIONS));
            let mut positions = Vec::new();
            for (&partition, offsets) in unread.iter_mut().take(MAX_PARTITIONS) {
                positions.extend(
                    offsets
                        .rev()
                        .take(each)
                        .map(|offset| Position { partition, offset }),
                );
            }
            if positions.is_empty()
                || !self.add_round(&fetcher, positions, check).await?
                || Instant::now() > deadline
            {
                break;
            }
        }
        Ok(())
    }

    /// Returns the offsets of each partition whose failures are all known.
    async fn settled(&self) -> Result<BTreeMap<usize, Range<i64>>, ScanError> {
        let processed = || self.logs.processed();
        let mut ends: BTreeMap<_, _> = processed()
            .map(|(_, at, offsets)| (at.clone(), offsets.end))
            .collect();
        if let Some(time) = self.unsettled_since {
            let scope = &self.snapshot.scope;
            ends = timestamps::offsets_at(scope.admin, scope.settings, ends, time).await?;
        }
        let settled = processed().map(|(index, at, offsets)| (index, offsets.start..ends[at]));
        Ok(settled.collect())
    }

    /// Adds nothing and returns false if the records are too large, because one that is left out
    /// could be a failure.
    async fn add_round(
        &mut self,
        fetcher: &Fetcher,
        positions: Vec<Position>,
        check: &mut RecoveryCheck,
    ) -> Result<bool, ScanError> {
        let scope = &self.snapshot.scope;
        let coordinates = Vec::from_iter(
            positions
                .iter()
                .map(|position| self.logs.coordinates(*position)),
        );
        let budget = FetchBudget::default();
        let mut fetched = fetcher
            .fetch_as(&coordinates, |record, _| budget.copy(&record))
            .await?;
        let mut records = Vec::new();
        for (position, at) in positions.into_iter().zip(&coordinates) {
            match fetched.take(at) {
                Some(Some(record)) => records.push((position, &at.topic, record)),
                Some(None) => return Ok(false),
                None => {}
            }
        }

        let decoder = scope
            .payloads
            .decoder(
                records
                    .iter()
                    .map(|(_, topic, record)| RecordRef::new(topic, record)),
            )
            .await?;
        let mut turn = Turn::start();
        for (position, topic, record) in records {
            turn.yield_if_over().await;
            let has_failed = self.logs.has_failed(position, &record);
            let may_be_copy = !has_failed && !self.logs.is_replayed(position);
            if may_be_copy && self.failed.take_copy(&record, scope.format) {
                continue;
            }
            let is_in_future = record.timestamp > now() + MAX_CLOCK_SKEW;
            let produced = if is_in_future { 0 } else { record.timestamp };
            let payload = Payload::decode(&decoder, scope.masks, topic, record);
            if payload.matches(self.matcher) {
                check.add(&Finished {
                    message: payload.message(),
                    position,
                    produced,
                    has_failed,
                });
            }
        }
        Ok(true)
    }
}
