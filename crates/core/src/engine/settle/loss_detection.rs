//! Detects when the brokers drop the settling group's dead letters, which makes a failed message
//! look processed.
//!
//! The rules are in `queue::loss`. This module decides when a replay evaluates them.

use super::offsets::{SettlementSample, UnsettledCause};
use super::sampler::WatchError;
use crate::engine::job::Job;
use crate::engine::requests::DlqState;
use crate::queue::loss::{BrokerState, Loss, losses_with_broker_state, read_broker_state};
use futures::FutureExt;
use std::time::Duration;
use tokio::time::Instant;

/// Brokers retry writing a dead letter to a leaderless partition for a few seconds longer than
/// this.
const BROKER_RETRY_WINDOW: Duration = Duration::from_secs(20);
/// Querying every broker is expensive, so the responses are cached this long while the group makes
/// no progress.
const CACHE_TTL: Duration = Duration::from_secs(2);
const REPORTED_BY_DLQ: &str = "the queue reports that dead letters are being lost";

pub struct LossDetector {
    /// The result of the last check.
    loss: Option<Loss>,
    /// The start time of the last check that found no loss.
    last_healthy: Instant,
    cached: Option<CachedBrokers>,
}

struct CachedBrokers {
    brokers: BrokerState,
    fetched_at: Instant,
    /// The group's offsets just before the brokers were queried.
    sample: SettlementSample,
}

impl LossDetector {
    pub fn new() -> Self {
        Self {
            loss: None,
            last_healthy: Instant::now(),
            cached: None,
        }
    }

    pub fn loss(&self) -> Option<&Loss> {
        self.loss.as_ref()
    }

    /// Returns a cause if a failed message may have been lost. Call this after taking a sample and
    /// before settling anything by it.
    pub async fn check(
        &mut self,
        job: &Job,
        dlq: DlqState,
        sample: &SettlementSample,
    ) -> Result<Option<UnsettledCause>, WatchError> {
        let started = Instant::now();
        let Some(settling_group) = &job.settling_group else {
            return Ok(None);
        };
        if !job.relies_on_dead_letters() {
            return Ok(None);
        }
        self.loss = self
            .find_loss(job, &settling_group.group, sample)
            .boxed()
            .await?;
        if self.loss.is_none() {
            self.last_healthy = started;
        }
        let confirmed_loss = self
            .loss
            .as_ref()
            .filter(|loss| !loss.is_retried() || started - self.last_healthy > BROKER_RETRY_WINDOW);
        // The queue's controller checks at other times and may have seen a loss that this check
        // missed.
        let is_reported = settling_group.group == job.group && dlq == DlqState::LosingDeadLetters;
        let description = confirmed_loss
            .map(|loss| loss.description.as_str())
            .or(is_reported.then_some(REPORTED_BY_DLQ));
        Ok(description.map(|description| UnsettledCause::Dropped {
            description: description.into(),
        }))
    }

    async fn find_loss(
        &mut self,
        job: &Job,
        group: &str,
        sample: &SettlementSample,
    ) -> Result<Option<Loss>, WatchError> {
        let admin = &job.queue.admin;
        let cached = match self.cached.take() {
            Some(cached) if cached.sample == *sample && cached.fetched_at.elapsed() < CACHE_TTL => {
                cached
            }
            _ => CachedBrokers {
                brokers: read_broker_state(admin).await?,
                fetched_at: Instant::now(),
                sample: sample.clone(),
            },
        };
        Ok(
            losses_with_broker_state(admin, &self.cached.insert(cached).brokers, group)
                .await?
                .into_iter()
                .next(),
        )
    }
}
