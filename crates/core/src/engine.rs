//! Runs one replay: acquires the dead-letter topic, freezes the selection, sends it in steps, and
//! records the outcome.
//!
//! - `ownership` fences earlier owners and decides whether the replay starts, resumes or ends.
//! - `steps` asks the `canary` what to do next.
//! - `send` writes batches of messages, and `settle` judges whether the consumers processed them.
//!
//! The task keeps no state that cannot be rebuilt. The process may crash at any point, and the next
//! owner learns from the ledger what was sent. Controls come in as `Requests` and status goes out
//! as `Snapshot`s, both through watch channels, so a slow or disconnected status writer never
//! delays the replay.
//!
//! Say that a replay has 70 messages. Its *steps* send 10, 20 and 40 of them, and each waits until
//! the group has finished the one before. A message *settles* if the group passes it without a new
//! dead letter, and *returns* if it gets one. A step is sent in *batches*, each with its own ledger entries.
//! docs/design/one-message.md follows a message through all this.

pub mod accounting;
pub mod canary;
mod clock;
mod counts;
mod dismiss;
mod error;
mod evidence;
mod job;
mod outcome;
pub mod ownership;
mod progress;
pub mod requests;
mod send;
pub mod settle;
mod state;
mod steps;

use self::accounting::Account;
use self::canary::ReplayVerdict;
pub use self::counts::{Outstanding, StepCounts};
use self::error::{ErrorAction, RunError};
pub use self::job::Job;
use self::ownership::claim::{Owner, OwnershipError};
use self::progress::StatusReporter;
pub use self::requests::{DlqState, Requests};
use self::send::route::LimitsByTopic;
pub use self::send::route::{DEFAULT_MAX_MESSAGE_BYTES, Route, TargetPartitions};
use self::settle::returns::SentIndex;
use self::settle::sampler::WatchError;
use self::settle::unconfirmed::UnconfirmedMessages;
use self::state::{Ending, Phase};
use self::steps::ActiveSteps;
use crate::api::StepVerdict;
use crate::api::outcome::Reason;
use crate::kafka::TopicId;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::sender::IdempotentProducer;
use crate::ledger::{End, LedgerEntry, Release};
use crate::scan::replaced::Replaced;
use crate::time::now;
use futures::FutureExt;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch::{Receiver, Sender};

/// How long to wait before retrying after a Kafka error.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

pub const RECOVERING_MESSAGE: &str = "checking what the previous operator process sent";

/// The current or final status of a replay.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub reason: Reason,
    pub message: String,
    /// While a step runs normally, the part of the message that does not repeat the counts. It is
    /// usually empty.
    pub note: Option<String>,
    pub account: Account,
    /// `None` if this run has no steps, for example because another owner ran them.
    pub step_counts: Option<StepCounts>,
    /// Whether a group's offsets are checked for settlement.
    pub is_checked: bool,
    /// Set once the replay has finished, if this run watched everything that was sent.
    pub outstanding: Option<Outstanding>,
    /// A cancel is being reported before the ledger has it. Another owner may have sent more than
    /// this run knows of.
    pub is_unconfirmed: bool,
}

/// Runs a replay until it finishes, is handed over, or the lease is lost.
pub async fn run(job: Job, requests: Receiver<Requests>, snapshots: Sender<Option<Snapshot>>) {
    tracing::info!(
        group = job.group,
        selected = job.start.selected.count(),
        dismisses = job.start.dismisses,
        reopens = job.start.reopens,
        resumed = job.is_started,
        "the replay is starting"
    );
    let progress = StatusReporter::new(snapshots, job.is_cancelled);
    let queue = job.queue.clone();
    let targets = job.targets();
    let mut run = Run::new(job, requests.clone(), progress.clone());
    tokio::select! {
        () = run.drive() => {}
        never = progress::acknowledge_cancel(requests.clone(), &progress) => match never {},
        never = progress::report_stalls(requests, &progress, queue, &targets) => match never {},
    }
}

struct Run {
    job: Job,
    requests: Receiver<Requests>,
    progress: Arc<StatusReporter>,
    account: Account,
    /// The target offset of every sent message.
    index: SentIndex,
    /// The targets' size limits, as of the last claim or rejected record.
    limits: LimitsByTopic,
    /// `None` until ownership is acquired, and again after an error that may have left an intent
    /// open. So between two batches, an owner has nothing in flight.
    owner: Option<Owner>,
    /// Writes to the targets. It is replaced with each new owner, and after a failed attempt.
    producer: Option<IdempotentProducer>,
    phase: Phase,
    /// Whether the ledger had a claim with a higher lease term. That owner may be active and must
    /// not be fenced again.
    has_stale_term: bool,
    /// Whether the replay was paused when this run took it over. The status shows the pause before
    /// the claim completes, so a user may resume it by then.
    began_paused: bool,
    /// How often the claim that this run replaced came from another installation.
    foreign_claims: u32,
    /// The target topic whose deletion or recreation ended the replay.
    lost_target: Option<String>,
    /// The earlier dead letters of the selected copies. `None` until the first batch is due.
    replaced: Option<Arc<Replaced>>,
}

impl Run {
    fn new(mut job: Job, requests: Receiver<Requests>, progress: Arc<StatusReporter>) -> Self {
        let (account, index) = std::mem::take(&mut job.prior_progress);
        let began_paused = requests.borrow().suspend;
        Self {
            job,
            requests,
            progress,
            account,
            index,
            limits: LimitsByTopic::default(),
            owner: None,
            producer: None,
            phase: Phase::Starting,
            has_stale_term: false,
            began_paused,
            foreign_claims: 0,
            lost_target: None,
            replaced: None,
        }
    }

    /// Calls `advance` until the task can stop, and handles its errors.
    async fn drive(&mut self) {
        if self.job.is_started {
            self.publish(Reason::Recovering, RECOVERING_MESSAGE.into());
        } else {
            let (reason, message) = self.job.first_status();
            self.publish(reason, message.into());
        }
        loop {
            let error = match self.advance().await {
                Ok(()) => return,
                Err(error) => error,
            };
            let has_started = self.job.is_started || self.phase.has_started();
            if !has_started && let Some(message) = error.not_fenceable_message() {
                self.phase
                    .end_without_ledger_entry(Reason::Blocked, message);
                continue;
            }
            let action = match error.action() {
                // While this process holds the lease, no other can have taken over. A user has to
                // investigate.
                ErrorAction::LostLease if self.job.leadership.is_held() => {
                    self.has_stale_term = true;
                    ErrorAction::RetryLater
                }
                // The outcome is already decided, so the only thing left is to keep trying to
                // record it.
                ErrorAction::End(reason)
                    if reason != Reason::LedgerLost && self.phase.ending().is_some() =>
                {
                    ErrorAction::RetryLater
                }
                action => action,
            };
            match action {
                ErrorAction::LostLease => {
                    tracing::info!(
                        "the replay has stopped here, because this process is no longer the leader"
                    );
                    return;
                }
                ErrorAction::End(reason) => self.end_with_error(reason, &error),
                ErrorAction::RetryLater if self.requests.borrow().release => {
                    return self.try_hand_over().await;
                }
                ErrorAction::RetryLater => {
                    if let Some(steps) = self.phase.steps_mut() {
                        steps.builder.release_memory();
                    }
                    self.wait_for_kafka(&error).await
                }
                ErrorAction::RetryNow => {}
            }
        }
    }

    /// Acquires ownership if necessary, then works until the replay finishes, is handed over, or
    /// hits an error.
    async fn advance(&mut self) -> Result<(), RunError> {
        let needs_owner = self
            .phase
            .ending()
            .is_none_or(|ending| ending.needs_ledger_entry);
        if self.owner.is_none() && needs_owner {
            self.become_owner().await?;
        }
        loop {
            match self.phase {
                Phase::Ending { .. } => break,
                _ if self.requests.borrow().release => return self.hand_over().await,
                Phase::Dismissing(_) => self.dismiss_next().await?,
                Phase::Starting | Phase::Sending(_) => self.tick().await?,
            }
        }
        self.record_end().await
    }

    /// On cancel, finishes even if Kafka cannot be polled, because the ledger has what was sent.
    /// Returns `None` in that case.
    fn unless_cancelled<T>(
        &mut self,
        polled: Result<T, RunError>,
        cancel: bool,
    ) -> Result<Option<T>, RunError> {
        match polled {
            Err(error) if cancel && error.action() == ErrorAction::RetryLater => {
                tracing::info!(%error, "cancelled without a final poll");
                self.finish(&ReplayVerdict::Cancelled);
                Ok(None)
            }
            polled => polled.map(Some),
        }
    }

    /// Commits ledger entries. After an error, ownership has to be acquired again.
    async fn record(&mut self, entries: Vec<LedgerEntry>) -> Result<(), RunError> {
        let topic = self.job.queue.dead_letter_topic_id;
        self.record_for_topics(entries.into_iter().map(|entry| (topic, entry)).collect())
            .await
    }

    async fn record_for_topics(
        &mut self,
        entries: Vec<(TopicId, LedgerEntry)>,
    ) -> Result<(), RunError> {
        let _operation = self.progress.begin_operation("writing to the ledger");
        let Some(owner) = self.owner.take() else {
            return Err(OwnershipError::NotOwner.into());
        };
        self.owner = Some(owner.record(entries).await?.0);
        Ok(())
    }

    async fn fetch_limits(&mut self) -> Result<(), WatchError> {
        self.limits = LimitsByTopic::fetch(&self.job.queue.admin, &self.job.targets()).await?;
        Ok(())
    }

    /// Loading the evidence may wait for memory, so the run must hold no share of the budget.
    async fn load_evidence(&mut self) -> Result<(), RunError> {
        let replaced = evidence::load(&self.job).boxed().await?;
        let entries = replaced.entries_before_sending();
        if !entries.is_empty() && !self.job.start.dismisses {
            self.record_for_topics(entries).await?;
        }
        self.replaced = Some(replaced.into());
        Ok(())
    }

    /// Commits `entries` together with any change to the unconfirmed messages. Does nothing if
    /// there is neither.
    async fn record_with_unconfirmed(
        &mut self,
        mut entries: Vec<LedgerEntry>,
    ) -> Result<(), RunError> {
        let revised = self.account.revised_unconfirmed(&self.find_unconfirmed());
        if let Some(revised) = &revised {
            entries.insert(
                0,
                LedgerEntry::Unconfirmed(revised.to_entry(&self.job.start.uid)),
            );
        }
        if !entries.is_empty() {
            self.record(entries).await?;
        }
        if let Some(revised) = revised {
            self.account.unconfirmed = revised;
        }
        Ok(())
    }

    fn find_unconfirmed(&self) -> UnconfirmedMessages {
        match (self.phase.steps(), &self.lost_target) {
            (Some(steps), lost_target) => {
                let mut found = steps.unconfirmed(&self.index, self.phase.ending().is_some());
                if let Some(topic) = lost_target {
                    found.add(&UnconfirmedMessages::skipped(
                        steps.unsettled_on(topic, &self.index),
                    ));
                }
                found
            }
            // The target was lost while no owner was watching, so only the ledger shows what had
            // settled.
            (None, Some(_)) => UnconfirmedMessages::skipped(self.account.unresolved()),
            (None, None) => UnconfirmedMessages::default(),
        }
    }

    /// Writes the outcome to the ledger, then publishes it.
    async fn record_end(&mut self) -> Result<(), RunError> {
        let Some(ending) = self.phase.ending_mut() else {
            return Ok(());
        };
        if self.progress.has_reported_cancel() {
            ending.reason = Reason::Cancelled;
        }
        let reason = ending.reason;
        let message = ending.message.clone();
        if ending.needs_ledger_entry {
            let unsettled = self.unsettled();
            let group = self.phase.steps().map(|steps| &steps.last_sample.group);
            let report = self
                .phase
                .steps()
                .and_then(|steps| steps.returns.report(&self.job));
            let is_certain = self
                .outstanding()
                .is_some_and(|outstanding| outstanding.is_certain());
            let end = End {
                uid: self.job.start.uid.clone(),
                reason: reason.to_string(),
                message: message.clone(),
                counts: self.final_counts(),
                returned: self.account.returned_offsets().clone(),
                active_epoch: group
                    .filter(|group| !group.empty && !unsettled.is_empty())
                    .map(|group| group.epoch),
                unsettled,
                saw_all_failures: report.is_some_and(|report| report.sees_all_failures())
                    && is_certain,
                canceled_by: match reason {
                    Reason::Cancelled => self.job.canceled_by.get().cloned(),
                    _ => None,
                },
                at: now(),
            };
            self.record_with_unconfirmed(vec![LedgerEntry::End(end)])
                .await?;
            self.job
                .ownerships
                .forget_replay(self.job.queue.dead_letter_topic_id, &self.job.start.uid);
        }
        self.log_result(reason);
        self.publish(reason, message);
        Ok(())
    }

    /// Leaves out the message, because a broker's error in it may quote a record.
    fn log_result(&self, reason: Reason) {
        let account = &self.account;
        tracing::info!(
            %reason,
            selected = account.selected.count(),
            sent = account.sent.count(),
            settled = self.phase.steps().map(ActiveSteps::settled),
            returned = account.returned(),
            uncertain = account.uncertain.count(),
            skipped = account.skipped.count(),
            dismissed = account.dismissed.count(),
            reopened = account.reopened.count(),
            "the replay has finished"
        );
    }

    /// The counts of the ledger's `End` entry.
    fn final_counts(&self) -> BTreeMap<String, u64> {
        let account = &self.account;
        let mut counts = vec![
            ("selected", account.selected.count()),
            ("sent", account.sent.count()),
            ("uncertain", account.uncertain.count()),
            ("skipped", account.skipped.count()),
            ("dismissed", account.dismissed.count()),
            ("returned", account.returned()),
        ];
        // Only a run that has steps knows about settlement.
        if let Some(steps) = self.phase.steps().map(|steps| steps.counts(&self.job)) {
            counts.extend([
                (settle::post_run::SETTLED, steps.settled),
                ("expired", steps.expired),
            ]);
        }
        if let Some(outstanding) = self.outstanding()
            && outstanding.doubt.is_some()
        {
            counts.push((settle::post_run::DOUBTED, outstanding.unsettled.count()));
        }
        counts
            .into_iter()
            .map(|(name, count)| (name.to_string(), count))
            .collect()
    }

    /// Hands over after a Kafka error. If only a read failed, the release can still be recorded for
    /// the next owner.
    async fn try_hand_over(&mut self) {
        if let Err(error) = self.hand_over().await {
            tracing::warn!(%error, "failed to record the handover in the ledger");
        }
    }

    async fn hand_over(&mut self) -> Result<(), RunError> {
        let release = Release {
            uid: self.job.start.uid.clone(),
            at: now(),
        };
        self.record(vec![LedgerEntry::Release(release)]).await?;
        tracing::info!(
            sent = self.account.sent.count(),
            "the replay was handed over"
        );
        Ok(())
    }

    fn end_with_error(&mut self, reason: Reason, error: &RunError) {
        if reason == Reason::LedgerLost {
            // The outcome of the batch in flight can no longer be recorded.
            let in_doubt = std::mem::take(&mut self.account.in_doubt);
            self.account.uncertain.add(&in_doubt);
        }
        if let Some(topic) = error.lost_topic()
            && self.job.settling_group.is_some()
            && self.job.targets().contains(topic)
        {
            self.lost_target = Some(topic.to_owned());
        }
        let message =
            outcome::error_message(reason, error, &self.account, &self.job.dead_letter_topic);
        self.end_with(reason, message);
    }

    /// Stops the current step and ends the replay. If an outcome was already decided, that one
    /// stays.
    fn end_with(&mut self, reason: Reason, message: String) {
        if let Some(steps) = self.phase.steps_mut() {
            steps.abort_step(StepVerdict::Stopped);
        }
        if reason == Reason::LedgerLost {
            self.phase.end_without_ledger_entry(reason, message);
        } else {
            self.phase.end(Ending {
                reason,
                message,
                needs_ledger_entry: true,
            });
        }
    }

    /// Reports a retriable error and waits for the retry interval.
    async fn wait_for_kafka(&mut self, error: &RunError) {
        tracing::warn!(replay = %self.job.route.provenance.replay, %error, "the replay is waiting for Kafka");
        if let Some(steps) = self.phase.steps_mut() {
            steps.note_missed_poll();
        }
        let unwritable =
            progress::find_unwritable(&self.job.queue.admin, self.written_topics()).await;
        let (reason, cause) = if let Some(topics) = unwritable {
            (
                Reason::DLQNotReady,
                format!("no longer authorized to write to {topics}: grant Write again"),
            )
        } else if error.is_about_queue() || error.action() == ErrorAction::LostLease {
            (Reason::DLQNotReady, error.to_string())
        } else {
            (Reason::KafkaUnreachable, error.to_string())
        };
        let suspend = self.requests.borrow_and_update().suspend;
        if suspend {
            self.publish(
                Reason::Suspended,
                format!(
                    "{}. There is also a Kafka error: {cause}",
                    progress::SUSPENDED_MESSAGE
                ),
            );
        } else {
            let seconds = RETRY_INTERVAL.as_secs();
            self.publish(
                reason,
                format!(
                    "{cause}. Nothing more is sent until this is resolved; retrying every \
                     {seconds} s"
                ),
            );
        }
        self.progress.note_error_reported();
        self.sleep(RETRY_INTERVAL).await;
        self.job.queue.connector.reread().await;
        // If the credentials changed, the producers have to be recreated along with the other
        // connections.
        if self.job.queue.refresh_connection() {
            self.owner = None;
        }
    }

    /// The ledger topic and the target topics.
    fn written_topics(&self) -> BTreeSet<String> {
        let targets = if self.job.start.dismisses {
            BTreeSet::new()
        } else {
            self.job.targets()
        };
        targets
            .into_iter()
            .chain([self.job.queue.ledger.topic.clone()])
            .collect()
    }

    /// Sleeps for `duration`, or until the requests change.
    async fn sleep(&mut self, duration: Duration) {
        // The caller reads the requests again in both cases.
        let _ = tokio::time::timeout(duration, self.requests.changed()).await;
    }

    fn publish(&self, reason: Reason, message: String) {
        self.publish_snapshot(self.snapshot(reason, message));
    }

    /// A suspend can be acknowledged while the run waits for Kafka. The run then still acts on the
    /// requests that it read earlier, but sends no new batch, so it must not report that it does.
    fn publish_snapshot(&self, mut snapshot: Snapshot) {
        if matches!(snapshot.reason, Reason::Sending | Reason::Settling)
            && self.requests.borrow().suspend
            && self.progress.reported_reason() == Some(Reason::Suspended)
        {
            snapshot.reason = Reason::Suspended;
            snapshot.message = progress::SUSPENDED_MESSAGE.into();
            snapshot.note = None;
        }
        self.progress.publish(snapshot);
    }

    fn snapshot(&self, reason: Reason, message: String) -> Snapshot {
        Snapshot {
            reason,
            message,
            note: None,
            account: self.account.clone(),
            step_counts: self.phase.steps().map(|steps| steps.counts(&self.job)),
            is_checked: self.job.settling_group.is_some(),
            outstanding: if reason.is_final() {
                self.outstanding()
            } else {
                None
            },
            is_unconfirmed: false,
        }
    }

    /// The sent messages that still need a verdict.
    fn unsettled(&self) -> PartitionSets {
        if !self.job.start.tracks_settlement {
            return PartitionSets::new();
        }
        self.outstanding().map_or_else(
            || self.account.unresolved(),
            |outstanding| outstanding.unsettled,
        )
    }

    fn outstanding(&self) -> Option<Outstanding> {
        self.phase.steps()?.outstanding(&self.account, &self.index)
    }
}
