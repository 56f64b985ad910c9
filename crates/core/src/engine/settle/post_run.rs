//! Keeps watching the sent messages after a replay has ended, until they can no longer settle or
//! return.
//!
//! The watch has no transactional producer, so the next replay of the same dead-letter topic can
//! run alongside it. All that it writes is the replay's `unconfirmed` entry, which holds its
//! verdicts, and corrections of its `end`.

mod late_returns;

use super::checkpoint::{find_unobserved_loss, restore_return_watcher};
use super::hold::GracePeriod;
use super::loss_detection::LossDetector;
use super::offsets::{Offsets, SettlementSample, SettlingKind, UnsettledCause, WatchedMessages};
use super::returns::{ReturnPoll, ReturnWatcher, SentIndex};
use super::sampler::WatchError;
use super::targets::{self, check_sample};
use super::unconfirmed::{
    UnconfirmedMessages, deleted, finished, has_no_consumer, idle_epoch, may_have_skipped,
    skipped_since,
};
use crate::api::outcome::Reason;
use crate::api::{Kafka, SettlementReport};
use crate::engine::accounting::Account;
use crate::engine::clock::Clock;
use crate::engine::counts::Outstanding;
use crate::engine::job::Job;
use crate::engine::outcome::{self, Criteria};
use crate::engine::requests::DlqState;
use crate::kafka::admin::AdminError;
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::{LedgerError, ReplayHistory};
use crate::time::{Millis, now};

/// The key, in the counts of the ledger's `End` entry, for messages whose settlement the group's
/// offsets could not prove.
pub const DOUBTED: &str = "doubted";
/// The key, in the same counts, for the messages that had settled by the end.
pub const SETTLED: &str = "settled";
/// A consumer group has no epoch to show that its members stayed. Stopping them, resetting the
/// offsets and starting them again takes longer than this.
const MAX_TRUSTED_GAP: Millis = 10_000;
const UNOBSERVED: &str = "the group's offsets passed them while nothing was watching";
const SETTLEMENT_UNKNOWN: &str =
    "retention has deleted sent messages, and it is unknown which of them had settled";

#[derive(Debug, thiserror::Error)]
pub enum PostRunError {
    #[error(transparent)]
    Watch(#[from] WatchError),
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    #[error("cannot record the verdicts in the ledger: {0}")]
    AppendFailed(AdminError),
    #[error("the lease was lost")]
    LeaseLost,
}

/// The state from which the watch continues, taken from the replay's status.
pub struct Checkpoint {
    pub outstanding: Outstanding,
    /// False if the status lists are truncated or missing, in which case every sent message is
    /// judged again.
    pub is_complete: bool,
    pub settled: u64,
    /// The size of the last step if none of its messages had settled when the replay ended, and
    /// otherwise 0.
    pub unsettled_step: u64,
    pub ended_at: Millis,
    pub gap: Gap,
    pub report: Option<SettlementReport>,
}

/// What interrupted the watch since its checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gap {
    /// At most a change of operator.
    None,
    ReplayDeleted,
    /// Without its queue, a share group may also have dropped dead letters.
    QueueRecreated,
}

impl Checkpoint {
    /// For a replay whose status is gone.
    pub fn from_ledger(history: &ReplayHistory, gap: Gap) -> Self {
        let started_at = history.start.as_ref().map_or(0, |start| start.at);
        Self {
            outstanding: Outstanding {
                unsettled: history.unsettled(),
                doubt: recorded_doubt(history),
                ..Outstanding::default()
            },
            is_complete: true,
            settled: 0,
            unsettled_step: 0,
            ended_at: history.end.as_ref().map_or(started_at, |end| end.at),
            gap,
            report: None,
        }
    }
}

/// The result of one poll.
pub struct PollResult<'a> {
    pub account: &'a Account,
    pub outstanding: Outstanding,
    pub settled: u64,
    /// The new reason and message, if late settlements or returns change the replay's outcome.
    pub revised: Option<(Reason, String)>,
    /// Whether a later poll could give a different result.
    pub can_change: bool,
    pub report: Option<SettlementReport>,
}

pub struct PostRunWatch {
    job: Job,
    account: Account,
    index: SentIndex,
    watched: WatchedMessages,
    /// The target offsets of uncertain messages, which never settle but can return.
    uncertain: Offsets,
    returns: ReturnWatcher,
    grace_period: GracePeriod,
    clock: Clock,
    has_read_returns: bool,
    loss_detector: LossDetector,
    /// `None` until the first poll has taken a baseline.
    last_sample: Option<SettlementSample>,
    /// Every message found to be unconfirmed, whether or not the ledger has it yet.
    unconfirmed: UnconfirmedMessages,
    /// How many messages had settled when the replay ended.
    settled_at_end: u64,
    /// The group's epoch then, if it had members.
    active_epoch: Option<i32>,
    /// How many returned messages the ledger's end entry lists.
    returns_in_end: u64,
    /// The messages that have no final verdict in the ledger, and those that had one before this
    /// watch began.
    awaited: PartitionSets,
    resolved_earlier: PartitionSets,
    checkpoint: Checkpoint,
}

impl PostRunWatch {
    pub fn new(mut job: Job, history: &ReplayHistory, mut checkpoint: Checkpoint) -> Self {
        let (account, index) = std::mem::take(&mut job.prior_progress);
        // Only sending needs the lineage, and a watch may last for days.
        job.lineage = Default::default();
        job.earlier = Default::default();
        let outstanding = &mut checkpoint.outstanding;
        if !checkpoint.is_complete {
            outstanding.unsettled = account.unresolved();
            outstanding.expired = PartitionSets::new();
            outstanding.idle_epoch = None;
            checkpoint.ended_at = job.start.at;
            outstanding.doubt = outstanding.doubt.take().or_else(|| recorded_doubt(history));
        }
        // The ledger is written before the status, so it may be ahead.
        outstanding.unsettled.subtract(&account.unconfirmed.all());
        outstanding
            .unsettled
            .subtract(&account.unconfirmed.resolved);
        outstanding
            .unsettled
            .subtract(&account.unconfirmed.taken_back);
        let mut awaited = history.unsettled();
        if job.start.tracks_settlement {
            awaited.add(&account.unconfirmed.all());
        }
        Self {
            watched: WatchedMessages::new(
                index.offsets_of(&outstanding.unsettled),
                SettlementSample::default(),
            ),
            uncertain: index.offsets_of(&account.uncertain),
            returns: restore_return_watcher(&job, history),
            grace_period: job.grace_period(),
            clock: Clock::start(),
            has_read_returns: false,
            loss_detector: LossDetector::new(),
            last_sample: None,
            unconfirmed: UnconfirmedMessages {
                expired: outstanding.expired.clone(),
                ..UnconfirmedMessages::default()
            },
            settled_at_end: history
                .end
                .as_ref()
                .and_then(|end| end.counts.get(SETTLED))
                .copied()
                .unwrap_or(0),
            returns_in_end: history.end.as_ref().map_or(0, |end| end.returned.count()),
            active_epoch: history.end.as_ref().and_then(|end| end.active_epoch),
            awaited,
            resolved_earlier: account.unconfirmed.resolved.clone(),
            job,
            account,
            index,
            checkpoint,
        }
    }

    /// Takes the first sample, and accounts for what happened since the checkpoint.
    async fn take_baseline(&mut self) -> Result<SettlementSample, WatchError> {
        let baseline = sample(&self.job, [self.watched.unsettled(), &self.uncertain]).await?;
        let Checkpoint {
            outstanding,
            is_complete,
            settled,
            ..
        } = &mut self.checkpoint;
        let unsettled = self.watched.unsettled().clone();
        if !*is_complete
            && *settled > self.account.checkpointed.count()
            && !deleted(&unsettled, &baseline).is_empty()
        {
            outstanding
                .doubt
                .get_or_insert_with(|| SETTLEMENT_UNKNOWN.into());
        }
        self.watched = WatchedMessages::new(unsettled, baseline.clone());
        if let Some(doubt) = &outstanding.doubt {
            self.watched
                .invalidate(UnsettledCause::Recorded(doubt.clone()));
        }

        // A status that a new leader has rebuilt has no idle epoch. The ledger shows that the group
        // was empty, which is all that a consumer group's epoch would say.
        let stayed_empty = outstanding.idle_epoch.is_none()
            && self.active_epoch.is_none()
            && has_no_consumer(&baseline);
        let skipped =
            if stayed_empty && !*is_complete && baseline.group.kind == SettlingKind::Application {
                let awaited = WatchedMessages::new(
                    self.index
                        .offsets_of(&self.awaited.intersection(&outstanding.unsettled)),
                    baseline.clone(),
                );
                Some(skipped_since(baseline.group.epoch, &awaited, &baseline))
            } else {
                outstanding
                    .idle_epoch
                    .map(|epoch| skipped_since(epoch, &self.watched, &baseline))
            };
        match skipped.filter(|skipped| !skipped.is_empty()) {
            Some(skipped) => self.unconfirmed.add(&UnconfirmedMessages::skipped(
                self.index.dead_letters_at(&skipped),
            )),
            None => {
                outstanding.group_was_empty |=
                    may_have_skipped(outstanding.idle_epoch, &self.watched, &baseline)
                        || (stayed_empty && !self.watched.passed(&baseline).is_empty())
            }
        }

        if !self.can_trust_gap(&baseline) {
            let skipped = self.watched.skip(&finished(&self.watched, &baseline));
            if skipped.values().any(|offsets| !offsets.is_empty()) {
                self.checkpoint
                    .outstanding
                    .doubt
                    .get_or_insert_with(|| UNOBSERVED.into());
            }
        }
        self.last_sample = Some(baseline.clone());
        Ok(baseline)
    }

    /// Whether consumers, rather than an offset reset, moved the group since the checkpoint.
    fn can_trust_gap(&self, sample: &SettlementSample) -> bool {
        let group = &sample.group;
        match self.checkpoint.gap {
            Gap::None => true,
            Gap::QueueRecreated => false,
            Gap::ReplayDeleted => {
                let is_brief = now() - self.checkpoint.ended_at < MAX_TRUSTED_GAP;
                !group.empty
                    && self.active_epoch == Some(group.epoch)
                    && (group.kind == SettlingKind::Share || is_brief)
            }
        }
    }

    /// Switches to the queue's current connection settings and credentials, provided they reach the
    /// same cluster.
    pub fn reconnect(&mut self, connection: Option<(&str, &Kafka)>) {
        if let Some((_, kafka)) = connection.filter(|(cluster, _)| *cluster == self.job.cluster_id)
        {
            self.job.queue.connector.spec.set(kafka);
        }
        self.job.queue.refresh_connection();
    }

    /// Judges the messages again. If a topic or its dead letters are lost, they become unconfirmed
    /// and the watch ends.
    pub async fn poll(
        &mut self,
        reason: Reason,
        dlq: DlqState,
    ) -> Result<PollResult<'_>, PostRunError> {
        match self.observe(dlq).await {
            Ok(can_return) => {
                self.record_unconfirmed().await?;
                Ok(self.result(reason, can_return))
            }
            Err(error @ (WatchError::TopicLost { .. } | WatchError::DeadLettersMissed { .. })) => {
                self.give_up(reason, error.to_string()).await
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Reads the group's offsets first and the dead-letter topics second, because a failed record
    /// leaves the lag only after its dead letter is written. Returns whether an uncertain message
    /// can still return.
    async fn observe(&mut self, dlq: DlqState) -> Result<bool, WatchError> {
        let before = match &self.last_sample {
            Some(sample) => sample.clone(),
            None => self.take_baseline().await?,
        };
        let dropped = self.loss_detector.check(&self.job, dlq, &before).await?;
        if let Some(cause) = dropped.or_else(|| {
            find_unobserved_loss(&self.job, &self.returns, &before, self.checkpoint.ended_at)
        }) {
            self.watched.invalidate(cause);
        }
        let current = sample(&self.job, [self.watched.unsettled(), &self.uncertain]).await?;
        self.grace_period
            .update(&current, &[&self.watched], self.clock.now());
        self.read_returns(&before, &current).await?;
        self.judge(&before, &current);
        let can_return = has_pending(&self.uncertain, &before, &current);
        self.last_sample = Some(current);
        Ok(can_return)
    }

    /// Ends the watch for a permanent `cause`. Nothing can confirm the unsettled messages any more.
    async fn give_up(
        &mut self,
        reason: Reason,
        cause: String,
    ) -> Result<PollResult<'_>, PostRunError> {
        self.checkpoint.outstanding.doubt = Some(cause);
        self.mark_unsettled_as_unconfirmed();
        self.record_unconfirmed().await?;
        let result = self.result(reason, false);
        // A watch that never read the dead-letter topic would count late returns as settled.
        let max_settled = if self.has_read_returns {
            u64::MAX
        } else {
            self.checkpoint.settled
        };
        Ok(PollResult {
            settled: result.settled.min(max_settled),
            ..result
        })
    }

    async fn read_returns(
        &mut self,
        before: &SettlementSample,
        current: &SettlementSample,
    ) -> Result<(), WatchError> {
        let poll = ReturnPoll {
            job: &self.job,
            index: &self.index,
            account: &mut self.account,
            watched: vec![&mut self.watched],
            grace_period: &self.grace_period,
            before,
            current,
        };
        let mut taken_back = self.returns.poll(poll).await?;
        // An earlier watch left these to another queue, which may have replayed them and been
        // deleted since.
        taken_back.subtract(&self.resolved_earlier);
        self.unconfirmed.taken_back.add(&taken_back);
        self.unconfirmed.ambiguous.add(self.returns.ambiguous());
        self.has_read_returns = true;
        Ok(())
    }

    fn judge(&mut self, before: &SettlementSample, current: &SettlementSample) {
        let settlement = self.watched.judge_with(
            before,
            current,
            &self.grace_period.hold(self.returns.retrying()),
        );
        let is_in_doubt = settlement.cause.invalidates_offsets();
        self.unconfirmed.add(&UnconfirmedMessages::find(
            &self.watched,
            is_in_doubt,
            current,
            &self.index,
        ));
        // The offsets decide nothing while the group has no start offset, but a deleted message can
        // never be received.
        let expired = self
            .index
            .dead_letters_at(&deleted(self.watched.unsettled(), current));
        self.unconfirmed.add(&UnconfirmedMessages {
            expired,
            ..UnconfirmedMessages::default()
        });
        if is_in_doubt && !has_pending(self.watched.unsettled(), before, current) {
            self.mark_unsettled_as_unconfirmed();
        }
        let outstanding = &mut self.checkpoint.outstanding;
        outstanding.group_was_empty |= settlement.group_was_empty;
        outstanding.idle_epoch = idle_epoch(&self.watched, current);
        if is_in_doubt {
            outstanding.doubt = Some(settlement.cause.to_string());
        } else if self.unconfirmed.skipped.is_empty() && self.account.unconfirmed.skipped.is_empty()
        {
            outstanding.doubt = None;
        }
    }

    fn mark_unsettled_as_unconfirmed(&mut self) {
        for offsets in [self.watched.unsettled(), self.watched.skipped()] {
            self.unconfirmed.add(&UnconfirmedMessages::skipped(
                self.index.dead_letters_at(offsets),
            ));
        }
    }

    /// The awaited messages that have settled or returned.
    fn resolved(&self) -> PartitionSets {
        let mut without_result = self.index.dead_letters_at(self.watched.unsettled());
        without_result.add(&self.unconfirmed.all());
        without_result.add(&self.account.unconfirmed.all());
        without_result.subtract(self.account.returned_offsets());
        let mut resolved = self.awaited.clone();
        resolved.subtract(&without_result);
        resolved
    }

    /// Keeps what only the run or an earlier watch could observe.
    fn report(&self) -> Option<SettlementReport> {
        let current = self.returns.report(&self.job)?;
        let Some(earlier) = self.checkpoint.report.clone() else {
            return Some(current);
        };
        let ambiguous_topic = earlier
            .ambiguous_topic
            .clone()
            .or(current.ambiguous_topic.clone());
        let (lag, read_committed) = (earlier.lag, earlier.read_committed);
        let weaker = if current.blind_spot.is_none() && earlier.blind_spot.is_some() {
            earlier
        } else {
            current
        };
        Some(SettlementReport {
            ambiguous_topic,
            lag,
            read_committed,
            ..weaker
        })
    }

    /// Appends the entry outside any transaction, because taking the transactional ID would fence a
    /// running replay. After an error, the next poll tries again.
    async fn record_unconfirmed(&mut self) -> Result<(), PostRunError> {
        let resolved = self.resolved();
        self.unconfirmed.returned = resolved.intersection(self.account.returned_offsets());
        self.unconfirmed.resolved = resolved;
        let is_certain = self.has_read_returns && self.checkpoint.outstanding.is_certain();
        if is_certain
            && self
                .report()
                .is_some_and(|report| report.sees_all_failures())
        {
            // The revised entry leaves out those that returned.
            self.unconfirmed.processed = self.unconfirmed.resolved.clone();
        }
        if self
            .account
            .revised_unconfirmed(&self.unconfirmed)
            .is_none()
        {
            return Ok(());
        }
        // The verifier or a former leader may have added to the entry since this watch began.
        let (uid, leadership) = (&self.job.start.uid, &self.job.leadership);
        let revise = |latest| {
            self.unconfirmed
                .add(&UnconfirmedMessages::from_entry(latest));
            let revised = self.account.revised_unconfirmed(&self.unconfirmed)?;
            leadership.is_held().then(|| revised.to_entry(uid))
        };
        self.job.queue.revise_unconfirmed(uid, revise).await?;
        if !leadership.is_held() {
            return Err(PostRunError::LeaseLost);
        }
        if let Some(revised) = self.account.revised_unconfirmed(&self.unconfirmed) {
            self.account.unconfirmed = revised;
        }
        Ok(())
    }

    /// `can_return` is whether an uncertain message can still return.
    fn result(&self, reason: Reason, can_return: bool) -> PollResult<'_> {
        let account = &self.account;
        let unconfirmed = account.unconfirmed.all();
        let mut unsettled = self.index.dead_letters_at(self.watched.unsettled());
        unsettled.subtract(&unconfirmed);
        let mut settled = account.not_returned();
        settled.subtract(&unsettled);
        settled.subtract(&unconfirmed);
        let settled = settled.count();
        let has_unsettled = unsettled.count() > 0;
        let have_all_returned =
            !has_unsettled && unconfirmed.is_empty() && settled <= self.settled_at_end;
        let failed_step = if have_all_returned {
            self.checkpoint.unsettled_step
        } else {
            0
        };
        let Outstanding {
            doubt,
            group_was_empty,
            idle_epoch,
            ..
        } = &self.checkpoint.outstanding;
        let outstanding = Outstanding {
            unsettled,
            expired: account.unconfirmed.expired.clone(),
            doubt: doubt.clone(),
            group_was_empty: *group_was_empty,
            idle_epoch: *idle_epoch,
        };
        let report = self.report();
        PollResult {
            account,
            settled,
            revised: outcome::revise(
                reason,
                Criteria::of(&self.job, report.as_ref()),
                account,
                &outstanding,
                failed_step,
            ),
            can_change: has_unsettled || can_return,
            report,
            outstanding,
        }
    }
}

async fn sample(job: &Job, offsets: [&Offsets; 2]) -> Result<SettlementSample, WatchError> {
    let non_empty = offsets
        .into_iter()
        .flatten()
        .filter(|(_, offsets)| !offsets.is_empty());
    let mut sample = targets::sample(
        job,
        &non_empty.map(|(partition, _)| partition.clone()).collect(),
    )
    .await?;
    check_sample(job, &sample)?;
    // The isolation level no longer matters, because everything that can settle is committed. Users
    // may change it to unblock a stalled consumer.
    sample.group.isolation.clear();
    Ok(sample)
}

fn recorded_doubt(history: &ReplayHistory) -> Option<String> {
    let invalidation = history
        .intent
        .as_ref()
        .and_then(|intent| intent.invalidation.as_ref());
    let end = history
        .end
        .as_ref()
        .filter(|end| end.counts.contains_key(DOUBTED));
    invalidation
        .map(|invalidation| &invalidation.cause)
        .or(end.map(|end| &end.message))
        .cloned()
}

/// Whether the group has yet to pass some of these offsets, regardless of whether passing them
/// would prove settlement.
fn has_pending(offsets: &Offsets, before: &SettlementSample, current: &SettlementSample) -> bool {
    WatchedMessages::new(offsets.clone(), before.clone())
        .judge(before, current)
        .pending
        > 0
}
