//! Writes one batch to the targets. This is the only place where messages are replayed.

use super::batch::{self, ReplayBatch};
use super::intent::IntendedBatch;
use super::unsendable::UnsendableReason;
use super::{PIPELINE_RATE, routing};
use crate::api::text::counted;
use crate::engine::accounting;
use crate::engine::canary::CanaryAction;
use crate::engine::ownership::claim::OwnershipError;
use crate::engine::ownership::registry::LastBatch;
use crate::engine::settle::sampler::{self, WatchError};
use crate::engine::{Requests, Run, RunError};
use crate::kafka::connection::Deadline;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::sender::{
    Delivered, Delivery, IdempotentProducer, OutgoingRecord, Permit, Rejection, RequestError,
    SendError,
};
use crate::kafka::task;
use crate::ledger::{Intent, Move};
use crate::memory::Share;
use crate::message::selected::SelectedDeadLetter;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// After this long, the rest of a batch is left to the next one, so that the group is polled.
const MAX_BATCH_TIME: Duration = Duration::from_secs(4);
/// The time for brokers to acknowledge a batch before the failure is reported.
const ACK_TIMEOUT: Duration = Duration::from_secs(12);
/// The timeout doubles up to this, because a retry cannot be smaller than the attempt before it.
const MAX_ACK_TIMEOUT: Duration = Duration::from_secs(96);
/// The time for a last retry after a pause, a cancel or SIGTERM.
const LAST_RETRY_TIMEOUT: Duration = Duration::from_secs(4);

/// A batch of which nothing more is sent.
pub(super) struct SentBatch {
    pub intent: Intent,
    pub moves: Vec<Move>,
    pub skipped: PartitionSets,
    /// The messages that only a recovery can resolve.
    pub unclear: PartitionSets,
    /// Why the run cannot go straight on. It is set if any message is unclear.
    pub error: Option<RunError>,
}

impl SentBatch {
    pub fn is_complete(&self) -> bool {
        let sent = accounting::dead_letters(&self.moves);
        self.error.is_none() && sent.count() == self.intent.dlq_offsets.count()
    }
}

impl Run {
    pub(super) async fn start_producer(&mut self) -> Result<(), OwnershipError> {
        if self.producer.is_none() {
            let queue = &self.job.queue;
            let ids = self.job.route.ids.clone();
            let producer =
                IdempotentProducer::start(&queue.settings, ids, self.limits.smallest()).await?;
            let topic = queue.dead_letter_topic_id;
            self.job.ownerships.register_producer(topic, producer.id());
            self.producer = Some(producer);
        }
        Ok(())
    }

    /// Sends a batch whose intent is committed. `remaining` counts the step's messages after it.
    pub(super) async fn deliver(
        &mut self,
        IntendedBatch {
            messages,
            intent,
            started,
        }: IntendedBatch,
        remaining: u64,
        requests: Requests,
    ) -> Result<SentBatch, RunError> {
        let (size, skipped) = (messages.len(), messages.skipped());
        let ReplayBatch {
            dead_letters,
            records,
            ..
        } = messages;
        let delivery = self.begin_delivery(&intent, records)?;

        let (progress, activity) = (self.progress.clone(), sending(&intent));
        let operation = progress.begin_operation(&activity);
        let first_run = self.spawn_first_run(delivery);
        let prepared = self.prepare_next(size, remaining, requests).await;
        let (mut delivery, mut result) = first_run.await;
        drop(operation);
        if let Err(error) = result {
            result = self.retry_unclear(&mut delivery, error, &activity).await;
        }

        let last = self.end_delivery(delivery.finish(), &intent, &dead_letters);
        let mut unsent = intent.dlq_offsets.clone();
        unsent.subtract(&accounting::dead_letters(&last.acknowledged));
        unsent.remove_empty_partitions();
        if let Some(steps) = self.phase.steps_mut() {
            let sent = dead_letters.len() as u64 - unsent.count();
            steps.rate_limiter.record(sent, started, steps.pacer.rate);
            if !unsent.is_empty() {
                // A slow broker gets what it managed. After an error, smaller batches isolate the cause.
                let limit = if result.is_ok() {
                    sent
                } else {
                    size as u64 / 2
                };
                steps.rate_limiter.limit_to(limit);
            }
            steps.builder.consume(size, &unsent);
        }

        let error = match result {
            Ok(()) => prepared.err(),
            Err(error) => Some(self.judge_error(error, &dead_letters).await),
        };
        Ok(SentBatch {
            intent,
            moves: last.acknowledged,
            skipped,
            unclear: last.unclear,
            error,
        })
    }

    /// Notes that the records may be written from now on, for the status and for a recovery.
    fn begin_delivery(
        &mut self,
        intent: &Intent,
        records: Vec<OutgoingRecord>,
    ) -> Result<Delivery, OwnershipError> {
        let topic = self.job.queue.dead_letter_topic_id;
        let producer = self.producer.take().filter(|producer| {
            let batch = LastBatch {
                producer_id: producer.id(),
                acknowledged: Vec::new(),
                unclear: intent.dlq_offsets.clone(),
            };
            self.job.ownerships.note_batch(topic, batch)
        });
        let Some(producer) = producer else {
            self.owner = None;
            return Err(OwnershipError::NotOwner);
        };

        self.account.in_doubt = intent.dlq_offsets.clone();
        let at_most = records.len() as u64;
        self.publish_action(&CanaryAction::Send { at_most });
        Ok(producer.deliver(records))
    }

    /// Notes which records were or may have been written.
    fn end_delivery(
        &mut self,
        delivered: Delivered,
        intent: &Intent,
        dead_letters: &[Arc<SelectedDeadLetter>],
    ) -> LastBatch {
        let unclear = delivered.unclear.iter().map(|index| &dead_letters[*index]);
        let last = LastBatch {
            producer_id: intent.producer_id.unwrap_or_default(),
            acknowledged: batch::moves(&self.job.route, dead_letters, &delivered.acknowledged),
            unclear: PartitionSets::from_pairs(unclear.map(|it| (it.partition, it.offset))),
        };

        let topic = self.job.queue.dead_letter_topic_id;
        if self.job.ownerships.note_batch(topic, last.clone()) {
            self.producer = delivered.producer;
        }
        self.account.in_doubt = accounting::dead_letters(&last.acknowledged);
        self.account.in_doubt.add(&last.unclear);
        last
    }

    /// A task of its own encodes the records on another core, while the next batch is prepared.
    fn spawn_first_run(
        &self,
        mut delivery: Delivery,
    ) -> task::Task<(Delivery, Result<(), SendError>)> {
        let (deadline, permit) = (Deadline::within(ACK_TIMEOUT), self.permit());
        task::spawn(async move {
            let result = delivery.run(deadline, permit).await;
            (delivery, result)
        })
    }

    /// Returns the check that precedes each attempt.
    fn permit(&self) -> impl FnMut() -> Permit + use<> {
        let leadership = self.job.leadership.clone();
        let requests = self.requests.clone();
        let throttles = self.job.queue.settings.cluster_state.throttles.clone();
        let mut first_attempt = None;
        move || {
            let is_delayed = first_attempt.is_some_and(|at: Instant| {
                at.elapsed() > MAX_BATCH_TIME || !throttles.produce.remaining().is_zero()
            });
            first_attempt.get_or_insert_with(Instant::now);
            if !leadership.is_held() {
                Permit::Nothing
            } else if is_delayed || requests.borrow().stops_sending() {
                Permit::Retries
            } else {
                Permit::All
            }
        }
    }

    /// At a high rate, builds the batch that follows the `current` dead letters.
    async fn prepare_next(
        &mut self,
        current: usize,
        remaining: u64,
        requests: Requests,
    ) -> Result<(), RunError> {
        let Some(steps) = self.phase.steps_mut() else {
            return Ok(());
        };
        let size = steps.batch_size(remaining, requests);
        let must_yield = steps
            .builder
            .share
            .as_ref()
            .is_some_and(Share::is_turn_over);
        if requests.per_second >= PIPELINE_RATE && size > 0 && !must_yield {
            let routing = routing(&self.job, &self.limits);
            steps.builder.prepare(routing, current, size).await?;
        }
        Ok(())
    }

    /// Retries the unclear records for as long as that is safe, so that an election or a broker's
    /// restart leaves none of them uncertain.
    async fn retry_unclear(
        &mut self,
        delivery: &mut Delivery,
        mut error: SendError,
        activity: &str,
    ) -> Result<(), SendError> {
        let mut timeout = ACK_TIMEOUT;
        let mut requests = self.requests.clone();
        while delivery.can_retry() && self.job.leadership.is_held() {
            if requests.borrow().stops_sending() {
                let _operation = self.progress.begin_operation(activity);
                let deadline = Deadline::within(LAST_RETRY_TIMEOUT);
                return delivery.run(deadline, self.permit()).await;
            }
            self.wait_for_kafka(&OwnershipError::from(error.clone()).into())
                .await;
            delivery.reconnect(&self.job.queue.settings);

            let _operation = self.progress.begin_operation(activity);
            timeout = MAX_ACK_TIMEOUT.min(2 * timeout);
            let retry = delivery.run(Deadline::within(timeout), self.permit());
            tokio::select! {
                biased;
                result = retry => match result {
                    Ok(()) => return Ok(()),
                    Err(latest) => error = latest,
                },
                true = async { requests.wait_for(Requests::stops_sending).await.is_ok() } => {}
                () = self.until_topic_is_lost() => break,
            }
        }
        Err(error)
    }

    /// A leader's response for a deleted topic looks like that of an election.
    fn until_topic_is_lost(&self) -> impl Future<Output = ()> + use<> {
        let (admin, ids) = (self.job.queue.admin.clone(), self.job.route.ids.clone());
        async move {
            // The retries report any other error.
            while !matches!(
                sampler::check_topics(&admin, &ids).await,
                Err(WatchError::TopicLost { .. })
            ) {
                tokio::time::sleep(MAX_BATCH_TIME).await;
            }
        }
    }

    /// A record that a broker rejects is unsendable. If the broker does not say which one it is, the
    /// batches shrink until it is alone, and the others are sent.
    async fn judge_error(
        &mut self,
        error: SendError,
        dead_letters: &[Arc<SelectedDeadLetter>],
    ) -> RunError {
        let rejection = error.rejection();
        let (records, target, reason) = match error {
            SendError::Rejected {
                target,
                broker_error,
                ..
            } if broker_error.is_unknown() => {
                // The broker may only have stale metadata.
                let checked =
                    sampler::check_topics(&self.job.queue.admin, &self.job.route.ids).await;
                let cause = RequestError::Broker(broker_error);
                let error = OwnershipError::from(SendError::NotAcknowledged { target, cause });
                return checked.err().map_or(error.into(), RunError::from);
            }
            SendError::Rejected {
                records,
                target,
                broker_error,
            } if rejection == Some(Rejection::Record) => {
                (records, target, broker_error.to_string())
            }
            error => return OwnershipError::from(error).into(),
        };

        tracing::warn!(%target, identified = records.len(), "a broker has rejected a record batch");
        let reason = UnsendableReason::Rejected { target, reason };
        for dead_letter in records.iter().map(|index| &dead_letters[*index]) {
            if self.job.skip_unsendable {
                dead_letter.id().add_to(&mut self.account.rejected);
            }
            if let Some(steps) = self.phase.steps_mut() {
                steps.builder.mark_rejected(dead_letter, reason.clone());
            }
        }
        RunError::RecordRejected
    }
}

fn sending(intent: &Intent) -> String {
    format!("sending {}", counted(intent.dlq_offsets.count(), "message"))
}
