//! After the end of a replay: what was sent is watched until it can neither settle nor come back.
//!
//! This only reads. It owns no producer, so the next replay of the same dead letters can run beside it.

use super::loss_detection::DropCheck;
use super::offsets::{Cause, Offsets, Sample, Watched};
use super::returns::{SentIndex, Tails};
use super::sampler::WatchError;
use crate::api::Kafka;
use crate::api::outcome::Reason;
use crate::engine::accounting::Account;
use crate::engine::counts::Outstanding;
use crate::engine::job::Job;
use crate::engine::outcome;
use crate::engine::requests::DlqState;
use crate::engine::steps::{self, check_sample, find_dropped, tails_of};
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::offset_set::by_partition::{self, count};
use crate::ledger::{ReplayHistory, Replayed};
use crate::runtime::Millis;

/// Among the counts of the ledger's end: messages of which the group's offsets could tell nothing.
pub const DOUBTED: &str = "doubted";
const FORGOTTEN: &str = "retention has deleted sent messages, and it is not known which of them had settled";

/// Where the watch goes on, as the status has it.
pub struct Checkpoint {
    pub outstanding: Outstanding,
    /// False where the lists are cut or missing: then all that was sent is judged anew.
    pub is_whole: bool,
    pub settled: u64,
    pub ended: Millis,
}

/// What one look has found.
pub struct Finding<'a> {
    pub account: &'a Account,
    pub outstanding: Outstanding,
    pub settled: u64,
    /// Another reason and message, where what became of the messages changes the end.
    pub revised: Option<(Reason, String)>,
    /// Whether a later look can find anything else.
    pub can_change: bool,
}

pub struct AfterEnd {
    job: Job,
    account: Account,
    index: SentIndex,
    watched: Watched,
    /// These are never settled, but can come back.
    uncertain: Offsets,
    tails: Tails,
    dropping: DropCheck,
    before: Sample,
    from: Checkpoint,
}

impl AfterEnd {
    pub async fn begin(mut job: Job, history: &ReplayHistory, mut from: Checkpoint) -> Result<Self, WatchError> {
        let (account, index) = std::mem::take(&mut job.known);
        // Only sending needs it, and a watch may last for days.
        job.index = Replayed::default();
        let known = &mut from.outstanding;
        if !from.is_whole {
            (known.unsettled, known.expired, from.ended) = (account.sent.clone(), PartitionSets::new(), job.start.at);
            known.doubt = known.doubt.take().or_else(|| recorded_doubt(history));
        }
        let (open, uncertain) = (index.offsets_of(&known.unsettled), index.offsets_of(&account.uncertain));
        let before = sample(&job, [&open, &uncertain]).await?;
        if !from.is_whole && from.settled > 0 && is_partly_deleted(&open, &before) {
            known.doubt.get_or_insert_with(|| FORGOTTEN.into());
        }
        let mut watched = Watched::of(open, before.clone());
        if let Some(doubt) = known.doubt.take() {
            watched.disturb(Cause::Recorded(doubt));
        }
        let (tails, dropping) = (tails_of(&job, history), DropCheck::begin());
        Ok(Self { job, account, index, watched, uncertain, tails, dropping, before, from })
    }

    /// Takes up the way to the cluster that the ShareGroupDLQ names now, and its credentials.
    pub fn reconnect(&mut self, way: Option<(&str, &Kafka)>) {
        if let Some((_, kafka)) = way.filter(|(cluster, _)| *cluster == self.job.cluster) {
            self.job.place.source.way.turn(kafka);
        }
        self.job.place.renew();
    }

    /// First the offsets, then the dead-letter topics: a record leaves the lag only once its dead letter is written.
    pub async fn look(&mut self, reason: Reason, dlq: DlqState) -> Result<Finding<'_>, WatchError> {
        let dropped = self.dropping.look(&self.job, dlq, &self.before).await?;
        if let Some(cause) = dropped.or_else(|| find_dropped(&self.job, &self.tails, &self.before, self.from.ended)) {
            self.watched.disturb(cause);
        }
        let now = sample(&self.job, [self.watched.open(), &self.uncertain]).await?;
        self.read_returns(&now).await?;
        let outstanding = self.judge(&now);
        let can_settle = outstanding.doubt.is_none() && !self.watched.is_empty();
        let can_return = [self.watched.open(), &self.uncertain].iter().any(|of| is_ahead(of, &self.before, &now));
        self.before = now;
        Ok(Finding {
            account: &self.account,
            settled: self.settled(&outstanding),
            revised: outcome::revise(reason, &self.job.start.settling_group, &self.account, &outstanding),
            can_change: can_settle || can_return,
            outstanding,
        })
    }

    async fn read_returns(&mut self, now: &Sample) -> Result<(), WatchError> {
        let place = &self.job.place;
        self.tails.follow(&place.admin, &now.group.dead_letter_topic).await?;
        let returned = self.tails.read(&place.admin, &place.settings, &self.index, self.job.queue()).await?;
        returned.iter().for_each(|one| self.watched.forget(&one.now.source));
        self.account.add_returned(returned);
        Ok(())
    }

    fn judge(&mut self, now: &Sample) -> Outstanding {
        let standing = self.watched.judge(&self.before, now);
        let mut expired = self.index.letters_at(self.watched.expired());
        by_partition::add(&mut expired, &self.from.outstanding.expired);
        Outstanding {
            unsettled: self.index.letters_at(self.watched.open()),
            expired,
            doubt: standing.cause.is_doubt().then(|| standing.cause.to_string()),
            group_was_empty: standing.group_was_empty || self.from.outstanding.group_was_empty,
        }
    }

    fn settled(&self, outstanding: &Outstanding) -> u64 {
        let mut settled = self.account.not_returned();
        by_partition::subtract(&mut settled, &outstanding.unsettled);
        by_partition::subtract(&mut settled, &outstanding.expired);
        count(&settled)
    }
}

async fn sample(job: &Job, of: [&Offsets; 2]) -> Result<Sample, WatchError> {
    let open = of.into_iter().flatten().filter(|(_, offsets)| !offsets.is_empty());
    let mut sample = steps::sample(job, &open.map(|(partition, _)| partition.clone()).collect()).await?;
    check_sample(job, &sample)?;
    // All that can settle is committed by now, and is read at either level. Changing it is the cure for a stalled consumer.
    sample.group.isolation.clear();
    Ok(sample)
}

fn recorded_doubt(history: &ReplayHistory) -> Option<String> {
    let disturbed = history.intent.as_ref().and_then(|intent| intent.disturbed.as_ref());
    let end = history.end.as_ref().filter(|end| end.counts.contains_key(DOUBTED));
    disturbed.map(|disturbed| &disturbed.cause).or(end.map(|end| &end.message)).cloned()
}

/// Whether the group has yet to pass some of these offsets, whatever that proves.
fn is_ahead(offsets: &Offsets, before: &Sample, now: &Sample) -> bool {
    Watched::of(offsets.clone(), before.clone()).judge(before, now).pending > 0
}

fn is_partly_deleted(offsets: &Offsets, now: &Sample) -> bool {
    let first = |partition| offsets.get(partition)?.first();
    now.partitions.iter().any(|(partition, seen)| first(partition).is_some_and(|first| first < seen.log_start))
}
