//! Keeps watching the sent messages after a replay has ended, until they can no longer settle or return.
//!
//! The watch only reads and has no producer, so the next replay of the same dead-letter topic can run alongside it.

use super::checkpoint::{find_unobserved_loss, restore_return_watcher};
use super::loss_detection::LossDetector;
use super::offsets::{Cause, Offsets, Sample, WatchedMessages};
use super::returns::{ReturnWatcher, SentIndex};
use super::sampler::WatchError;
use super::targets::{self, check_sample};
use crate::api::Kafka;
use crate::api::outcome::Reason;
use crate::engine::accounting::Account;
use crate::engine::counts::Outstanding;
use crate::engine::job::Job;
use crate::engine::outcome;
use crate::engine::requests::DlqState;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::offset_set::by_partition::{self, count};
use crate::ledger::{ReplayHistory, ReplayIndex};
use crate::runtime::Millis;

/// The key, in the counts of the ledger's `End` entry, for messages whose settlement the group's offsets could not prove.
pub const DOUBTED: &str = "doubted";
const SETTLEMENT_UNKNOWN: &str = "retention has deleted sent messages, and it is unknown which of them had settled";

/// The state from which the watch continues, taken from the replay's status.
pub struct Checkpoint {
    pub outstanding: Outstanding,
    /// False if the status lists are truncated or missing, in which case every sent message is judged again.
    pub is_complete: bool,
    pub settled: u64,
    pub ended_at: Millis,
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
}

pub struct PostRunWatch {
    job: Job,
    account: Account,
    index: SentIndex,
    watched: WatchedMessages,
    /// The target offsets of uncertain messages, which never settle but can return.
    uncertain: Offsets,
    returns: ReturnWatcher,
    loss_detector: LossDetector,
    last_sample: Sample,
    checkpoint: Checkpoint,
}

impl PostRunWatch {
    pub async fn begin(mut job: Job, history: &ReplayHistory, mut checkpoint: Checkpoint) -> Result<Self, WatchError> {
        let (account, index) = std::mem::take(&mut job.prior_progress);
        // Only sending needs this index, and a watch may last for days.
        job.replayed = ReplayIndex::default();
        let outstanding = &mut checkpoint.outstanding;
        if !checkpoint.is_complete {
            outstanding.unsettled = account.sent.clone();
            outstanding.expired = PartitionSets::new();
            checkpoint.ended_at = job.start.at;
            outstanding.doubt = outstanding.doubt.take().or_else(|| recorded_doubt(history));
        }
        let unsettled = index.offsets_of(&outstanding.unsettled);
        let uncertain = index.offsets_of(&account.uncertain);
        let baseline = sample(&job, [&unsettled, &uncertain]).await?;
        if !checkpoint.is_complete && checkpoint.settled > 0 && is_partly_deleted(&unsettled, &baseline) {
            outstanding.doubt.get_or_insert_with(|| SETTLEMENT_UNKNOWN.into());
        }
        let mut watched = WatchedMessages::new(unsettled, baseline.clone());
        if let Some(doubt) = outstanding.doubt.take() {
            watched.invalidate(Cause::Recorded(doubt));
        }
        let returns = restore_return_watcher(&job, history);
        let loss_detector = LossDetector::new();
        Ok(Self { job, account, index, watched, uncertain, returns, loss_detector, last_sample: baseline, checkpoint })
    }

    /// Switches to the ShareGroupDLQ's current connection settings and credentials, provided they reach the same cluster.
    pub fn reconnect(&mut self, connection: Option<(&str, &Kafka)>) {
        if let Some((_, kafka)) = connection.filter(|(cluster, _)| *cluster == self.job.cluster_id) {
            self.job.queue.connector.spec.set(kafka);
        }
        self.job.queue.refresh_connection();
    }

    /// Reads the group's offsets first and the dead-letter topics second, because a failed record leaves the lag only after its
    /// dead letter is written.
    pub async fn poll(&mut self, reason: Reason, dlq: DlqState) -> Result<PollResult<'_>, WatchError> {
        let dropped = self.loss_detector.check(&self.job, dlq, &self.last_sample).await?;
        if let Some(cause) = dropped
            .or_else(|| find_unobserved_loss(&self.job, &self.returns, &self.last_sample, self.checkpoint.ended_at))
        {
            self.watched.invalidate(cause);
        }
        let current = sample(&self.job, [self.watched.unsettled(), &self.uncertain]).await?;
        self.read_returns(&current).await?;
        let outstanding = self.judge(&current);
        let can_settle = outstanding.doubt.is_none() && !self.watched.is_empty();
        let can_return = [self.watched.unsettled(), &self.uncertain]
            .iter()
            .any(|offsets| has_pending(offsets, &self.last_sample, &current));
        self.last_sample = current;
        Ok(PollResult {
            account: &self.account,
            settled: self.settled(&outstanding),
            revised: outcome::revise(reason, &self.job.start.settling_group, &self.account, &outstanding),
            can_change: can_settle || can_return,
            outstanding,
        })
    }

    async fn read_returns(&mut self, current: &Sample) -> Result<(), WatchError> {
        let queue = &self.job.queue;
        self.returns.follow(&queue.admin, &current.group.dead_letter_topic).await?;
        let returned =
            self.returns.read(&queue.admin, &queue.settings, &self.index, self.job.group_and_topic_id()).await?;
        returned.iter().for_each(|message| self.watched.forget(&message.dead_letter.source));
        self.account.add_returned(returned);
        Ok(())
    }

    fn judge(&mut self, current: &Sample) -> Outstanding {
        let settlement = self.watched.judge(&self.last_sample, current);
        let mut expired = self.index.dead_letters_at(self.watched.expired());
        by_partition::add(&mut expired, &self.checkpoint.outstanding.expired);
        Outstanding {
            unsettled: self.index.dead_letters_at(self.watched.unsettled()),
            expired,
            doubt: settlement.cause.invalidates_offsets().then(|| settlement.cause.to_string()),
            group_was_empty: settlement.group_was_empty || self.checkpoint.outstanding.group_was_empty,
        }
    }

    fn settled(&self, outstanding: &Outstanding) -> u64 {
        let mut settled = self.account.not_returned();
        by_partition::subtract(&mut settled, &outstanding.unsettled);
        by_partition::subtract(&mut settled, &outstanding.expired);
        count(&settled)
    }
}

async fn sample(job: &Job, offsets: [&Offsets; 2]) -> Result<Sample, WatchError> {
    let non_empty = offsets.into_iter().flatten().filter(|(_, offsets)| !offsets.is_empty());
    let mut sample = targets::sample(job, &non_empty.map(|(partition, _)| partition.clone()).collect()).await?;
    check_sample(job, &sample)?;
    // The isolation level no longer matters, because everything that can settle is committed. Users may change it to unblock
    // a stalled consumer.
    sample.group.isolation.clear();
    Ok(sample)
}

fn recorded_doubt(history: &ReplayHistory) -> Option<String> {
    let invalidation = history.intent.as_ref().and_then(|intent| intent.invalidation.as_ref());
    let end = history.end.as_ref().filter(|end| end.counts.contains_key(DOUBTED));
    invalidation.map(|invalidation| &invalidation.cause).or(end.map(|end| &end.message)).cloned()
}

/// Whether the group has yet to pass some of these offsets, regardless of whether passing them would prove settlement.
fn has_pending(offsets: &Offsets, before: &Sample, current: &Sample) -> bool {
    WatchedMessages::new(offsets.clone(), before.clone()).judge(before, current).pending > 0
}

fn is_partly_deleted(offsets: &Offsets, current: &Sample) -> bool {
    let first = |partition| offsets.get(partition)?.first();
    current
        .partitions
        .iter()
        .any(|(partition, sampled)| first(partition).is_some_and(|first| first < sampled.log_start))
}
