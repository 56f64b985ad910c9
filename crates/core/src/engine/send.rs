//! Sends the messages of a step, one batch at a time:
//!
//! 1. The batch is built and checked.
//! 2. Its `intent` is committed to the ledger.
//! 3. Its records are written to the targets, outside any transaction (`delivery`).
//! 4. Its `outcome` is committed, which closes the intent.
//!
//! At high rates, the next batch is built while one is in flight, and its intent commits together
//! with that one's outcome.

pub mod batch;
pub mod dead_letters;
mod delivery;
pub mod editing;
pub mod intent;
mod key_guard;
pub mod moves;
mod outcome;
mod parse;
mod payloads;
pub mod rate;
mod reorder;
pub mod route;
pub mod unsendable;

use self::batch::{ReplayBatch, Routing};
use self::intent::IntendedBatch;
use self::route::LimitsByTopic;
use super::settle::sampler;
use super::steps::{ActiveSteps, POLL_INTERVAL};
use super::{Job, Requests, Run, RunError, evidence};
use crate::api::outcome::Reason;
use crate::ledger::LedgerEntry;
use crate::scan::replaced::Replaced;
use futures::FutureExt;
use std::time::Duration;

/// At this many messages per second or more, the next batch is prepared while the current one is in
/// flight.
const PIPELINE_RATE: u64 = 10_000;

const REDELIVERED: &str = "the group may have received some of the remaining messages again since \
                           the preview, through a rewind or another sender. Those are unconfirmed \
                           now, and nothing more is sent";
const KEY_RETURNED: &str =
    "a message returned, and the next ones have its key. They wait for its next attempt";

impl Run {
    /// Makes the next move toward sending `at_most` messages. Each move is short, so that the caller
    /// polls the group and reads the user's requests in between.
    pub(super) async fn send(&mut self, at_most: u64, requests: Requests) -> Result<(), RunError> {
        let Some(replaced) = self.replaced.clone() else {
            return self.load_evidence().await;
        };
        let Some(steps) = self.phase.steps_mut() else {
            return Ok(());
        };
        if let Some(wait) = steps.wait_before_batch(&self.job) {
            self.sleep(wait.min(POLL_INTERVAL)).await;
            return Ok(());
        }

        let size = steps.batch_size(at_most, requests);
        let Some(batch) = self.next_batch(size, &replaced).boxed().await? else {
            return Ok(());
        };
        self.send_batches(batch, at_most, &replaced, requests)
            .boxed()
            .await?;
        if let Some(steps) = self.phase.steps_mut() {
            steps.builder.release_unused_memory(size);
        }
        Ok(())
    }

    /// Sends `first`, and then each batch that is ready in time. No intent is open afterward, unless
    /// the ownership is lost.
    async fn send_batches(
        &mut self,
        first: IntendedBatch,
        mut remaining: u64,
        replaced: &Replaced,
        requests: Requests,
    ) -> Result<(), RunError> {
        self.record(vec![LedgerEntry::Intent(first.intent.clone())])
            .await?;
        let mut current = Some(first);
        while let Some(batch) = current {
            remaining = remaining.saturating_sub(batch.messages.len() as u64);
            let sent = self.deliver(batch, remaining, requests).await?;
            current = if sent.is_complete() {
                self.following_batch(remaining, replaced, requests)
            } else {
                None
            };
            let next_intent = current.as_ref().map(|batch| batch.intent.clone());
            if let Err(error) = self.record_outcome(sent, next_intent).await {
                if let Some(unsent) = current
                    && self.owner.is_some()
                {
                    self.record(vec![LedgerEntry::Intent(unsent.intent.withdrawn())])
                        .await?;
                }
                return Err(error);
            }
        }
        Ok(())
    }

    /// Builds and checks the next batch. Returns `None` if something has changed meanwhile.
    async fn next_batch(
        &mut self,
        size: usize,
        replaced: &Replaced,
    ) -> Result<Option<IntendedBatch>, RunError> {
        let Some(mut batch) = self.read_batch(size).await? else {
            return Ok(None);
        };
        let operation = self
            .progress
            .begin_operation("checking the target before a batch");
        self.start_producer().await?;
        let Some(steps) = self.phase.steps_mut() else {
            return Ok(None);
        };
        steps.skip_deleted_dead_letters(&self.job).await?;
        let has_group_changed = steps.sample_targets(&self.job, &batch).await?;
        steps
            .builder
            .key_guard
            .refresh(&self.job, &self.account, &self.progress)
            .boxed()
            .await?;
        // Unchanged topic IDs prove that the records just read came from the previewed topics.
        sampler::check_topics(&self.job.queue.admin, &self.job.topic_ids()).await?;
        let is_redelivered = evidence::is_redelivered(&self.job, &batch.dead_letters)
            .boxed()
            .await?;
        drop(operation);

        // The reads above can be slow, and the user may already have been told that the replay is
        // cancelled.
        if has_group_changed || self.requests.has_changed().unwrap_or(true) {
            steps.builder.put_back(batch);
            return Ok(None);
        }
        if is_redelivered {
            self.end_with(Reason::SelectionChanged, REDELIVERED.into());
            return Ok(None);
        }
        if !self.screen(&mut batch)? {
            return Ok(None);
        }
        Ok(self.intend(batch, replaced))
    }

    /// Returns `None` while the batch waits for memory.
    async fn read_batch(&mut self, size: usize) -> Result<Option<ReplayBatch>, RunError> {
        let Some(steps) = self.phase.steps_mut() else {
            return Ok(None);
        };
        let operation = self.progress.begin_operation("reading the dead letters");
        while steps.builder.read_step(size).await? {
            self.progress.note_response();
        }
        drop(operation);

        let bytes = steps.builder.memory_for(size);
        let share = steps
            .builder
            .share
            .get_or_insert_with(|| self.job.memory.request(bytes));
        // The replay keeps its place in line while it polls the group and reads its requests again.
        if tokio::time::timeout(POLL_INTERVAL, share.granted())
            .await
            .is_err()
        {
            return Ok(None);
        }

        let _operation = self
            .progress
            .begin_operation("reading the original messages");
        let routing = routing(&self.job, &self.limits);
        Ok(Some(steps.builder.next(routing, size).await?))
    }

    /// Returns the prepared batch if it can follow at once. One that needs a wait, a poll or a
    /// decision is left to [`Self::next_batch`]. The topic IDs are checked after the last outcome.
    fn following_batch(
        &mut self,
        remaining: u64,
        replaced: &Replaced,
        requests: Requests,
    ) -> Option<IntendedBatch> {
        let steps = self.phase.steps_mut()?;
        let has_turn = steps.wait_before_batch(&self.job).is_none()
            && steps.recent_observation(&self.job).is_some()
            && !self.requests.has_changed().unwrap_or(true);
        let checks_keys = self.job.start.automatic || steps.builder.key_guard.follows_targets();
        if !has_turn || checks_keys || self.producer.is_none() {
            return None;
        }

        let size = steps.batch_size(remaining, requests);
        let mut batch = steps.builder.take_prepared(size)?;
        let is_ready = batch.unsendable.is_empty()
            && steps.unsampled_targets(&self.job, &batch).is_empty()
            && !evidence::may_be_redelivered(&self.job, &batch.dead_letters);
        if !is_ready {
            steps.builder.put_back(batch);
            return None;
        }
        steps.builder.key_guard.apply(&mut batch);
        self.intend(batch, replaced)
    }

    /// Leaves out what must not be sent. Returns false if the replay has ended instead.
    fn screen(&mut self, batch: &mut ReplayBatch) -> Result<bool, RunError> {
        let Some(steps) = self.phase.steps_mut() else {
            return Ok(false);
        };
        if !self.job.skip_unsendable && !batch.unsendable.is_empty() {
            let messages = batch.unsendable.clone();
            return Err(RunError::Unsendable { messages });
        }
        // Without live traffic, a step that settles nothing does not grow, so skipping a busy key
        // could take one step for each of its messages.
        if self.job.policy.recent_successes == 0
            && steps.canary.step().is_some_and(|step| step.sent == 0)
            && steps.builder.key_guard.postpones_all(batch)
        {
            self.end_with(Reason::MessagesReturned, KEY_RETURNED.into());
            return Ok(false);
        }
        steps.builder.key_guard.apply(batch);
        Ok(true)
    }
}

impl ActiveSteps {
    fn batch_size(&self, at_most: u64, requests: Requests) -> usize {
        self.rate_limiter
            .batch_size(requests.per_second)
            .min(at_most) as usize
    }

    /// Returns how long a broker's quota, or else the rate limit, holds back the next batch.
    fn wait_before_batch(&mut self, job: &Job) -> Option<Duration> {
        let throttles = &job.queue.settings.cluster_state.throttles;
        let throttled = throttles.produce.remaining();
        if !throttled.is_zero() {
            return Some(throttled);
        }
        let wait = self.rate_limiter.next_batch_at(self.pacer.rate) - self.clock.now();
        (wait > 0).then(|| Duration::from_millis(wait.unsigned_abs()))
    }
}

fn routing<'r>(job: &'r Job, limits: &'r LimitsByTopic) -> Routing<'r> {
    Routing {
        route: &job.route,
        limits,
    }
}
