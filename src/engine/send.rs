//! Sends the messages of a step. An intent is recorded first (`intent`). Then each batch is committed in one transaction
//! together with its ledger entry (`transaction`).
//!
//! At high rates, the next batch is prepared and its intent recorded while the current batch is in flight.

pub mod batch;
pub mod dead_letters;
pub mod moves;
pub mod rate;
pub mod route;
pub mod unsendable;

use self::batch::Slice;
use self::unsendable::{Unsendable, Why};
use super::accounting::{Account, targets};
use super::canary::Action;
use super::ownership::claim::OwnError;
use super::settle::sampler::{self, WatchError};
use super::steps::{ActiveSteps, LOOK, Recorded, check_sample, sample};
use super::{Requests, Run, RunError};
use crate::kafka::TopicPartition;
use crate::kafka::admin::TopicLookup;
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::kafka::sender::{Acknowledged, Refused, SendError};
use crate::ledger::{Entry, Intent, IntentTarget, Move, Outcome};
use crate::runtime::Millis;
use crate::runtime::now;
use crate::runtime::plural::counted;
use crate::scan::selected::Letter;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// A large step is recorded as several intents of at most this many messages, so that it never has to fit in memory.
const MAX_INTENT_SIZE: u64 = 10_000;
/// An intent covers about this many seconds of sending. If the replay is interrupted and the target's log cannot show what was
/// sent, the whole intent becomes uncertain.
const INTENT_SECONDS: u64 = 2;
/// At this many messages per second or more, the next batch is prepared while the current one is in flight.
const PIPELINE_RATE: u64 = 10_000;

impl Run {
    /// Does one of three things: waits for a quota or the rate limit, records the next intent, or sends one batch.
    pub(super) async fn send(&mut self, at_most: u64, requests: Requests) -> Result<(), RunError> {
        let Some(active) = &mut self.active else { return Ok(()) };
        let throttled = self.job.place.settings.heard.throttles.writing.remaining();
        if !throttled.is_zero() && active.intended > 0 {
            self.rest(throttled.min(LOOK)).await;
            return Ok(());
        }
        if active.intended == 0 {
            active.skip_what_is_gone(&self.job).await?;
            let seconds = active.pause().as_secs().max(INTENT_SECONDS);
            let (intent, letters) = self.compose_intent(0, at_most.min(requests.per_second * seconds)).await?;
            self.record(vec![Entry::Intent(intent)]).await?;
            if let Some(active) = &mut self.active {
                active.intended = letters;
            }
            return Ok(());
        }
        let wait = active.pacer.next_at(requests.per_second) - active.clock.now();
        if wait > 0 {
            let wait = Duration::from_millis(wait.unsigned_abs()).min(LOOK);
            self.rest(wait).await;
            return Ok(());
        }
        let max_size = if active.careful > 0 { 1 } else { active.pacer.size(requests.per_second) };
        let size = rate::off_full_fetches(max_size.min(at_most).min(active.intended)) as usize;
        let busy = self.progress.busy("reading the original messages");
        let routing = self.job.routing(&self.limits);
        let batch = active.builder.next(routing, size).await?;
        // Unchanged topic IDs prove that the records just read came from the previewed topics.
        sampler::check_topics(&self.job.place.admin, &self.job.topics()).await?;
        drop(busy);
        let remaining = at_most.saturating_sub(batch.len() as u64);
        let intent = self.intend_ahead(batch.len(), remaining, requests).await?;
        let Some(active) = &mut self.active else { return Ok(()) };
        // The reads above can be slow, and the user may already have been told that the replay is cancelled.
        if self.requests.has_changed().unwrap_or(true) {
            active.builder.put_back(batch);
            active.told = Recorded::default();
            return Ok(());
        }
        if !self.job.skip
            && let Some(found) = active.find_culprits(&batch, &self.account)
        {
            return Err(RunError::MeetUnsendable { found });
        }
        self.send_slice(batch, remaining, intent, requests).await
    }

    /// Builds the intent for up to `at_most` dead letters after the first `skip`, and returns it with their count. The intent
    /// holds a lower bound on each target's end offset and must be recorded before any of its messages is sent.
    async fn compose_intent(&mut self, skip: usize, at_most: u64) -> Result<(Intent, u64), RunError> {
        let _busy = self.progress.busy("reading the dead letters and the target's offsets");
        let Some(active) = &mut self.active else { return Ok((Intent::default(), 0)) };
        let count = at_most.min(MAX_INTENT_SIZE) as usize;
        while active.builder.read_towards(skip + count).await? {
            self.progress.heard();
        }
        let pending = active.builder.peek(skip, count).await?;
        let readable = pending.iter().filter_map(|pending| pending.found.as_ref().ok());
        // A message without a target is reported as unsendable later, when its batch is built.
        let candidates: BTreeSet<_> =
            readable.filter_map(|read| self.job.route.candidates(&read.letter).ok()).flatten().collect();
        let partitions: BTreeSet<TopicPartition> = candidates.into_iter().map(|at| TopicPartition::clone(at)).collect();
        // When pipelining, an end offset from the previous batch is still a lower bound. Otherwise it is fetched again.
        let is_cached = |partition: &&TopicPartition| {
            skip > 0 && active.watched.knows(partition) && active.ends.contains_key(*partition)
        };
        let uncached: BTreeSet<_> = partitions.iter().filter(|partition| !is_cached(partition)).cloned().collect();
        if !uncached.is_empty() {
            let sample = sample(&self.job, &uncached).await?;
            check_sample(&self.job, &sample)?;
            for (partition, sampled) in &sample.partitions {
                active.ends.insert(partition.clone(), sampled.high_watermark);
            }
            if active.before.group != sample.group {
                // The changed group may lose dead letters, so it must be polled again before anything is sent.
                active.before.group = sample.group.clone();
                active.look_anew();
            }
            active.watched.begin(sample);
        }
        let target = |partition: TopicPartition| IntentTarget {
            id: self.job.route.ids.get(&partition.topic).copied().unwrap_or_default(),
            end_offset: active.ends.get(&partition).copied().unwrap_or(0),
            topic: partition.topic,
            partition: partition.partition,
        };
        let (step, size) = active.canary.step().map_or((0, 0), |step| (step.number, step.size));
        let uid = self.job.start.uid.clone();
        let letters = by_partition::of(pending.iter().map(|pending| (pending.partition, pending.offset)));
        let targets = partitions.into_iter().map(target).collect();
        let (settled, disturbed) = active.for_next_owner();
        Ok((Intent { uid, step, size, letters, targets, settled, disturbed, at: now() }, pending.len() as u64))
    }

    /// If the current batch uses up the recorded intent, builds the next one to commit with it. At high rates there is no time
    /// for a separate transaction.
    async fn intend_ahead(
        &mut self,
        handled: usize,
        remaining: u64,
        requests: Requests,
    ) -> Result<Option<(Intent, u64)>, RunError> {
        let runs_out = self.active.as_ref().is_some_and(|active| active.intended <= handled as u64);
        if remaining == 0 || !runs_out || requests.per_second < PIPELINE_RATE {
            return Ok(None);
        }
        self.compose_intent(handled, remaining).await.map(Some)
    }

    /// Commits `batch` and its ledger entry in one transaction. `remaining` counts the step's messages after this batch, and
    /// `intent` is the next intent for them, if one was built.
    async fn send_slice(
        &mut self,
        batch: Slice,
        remaining: u64,
        intent: Option<(Intent, u64)>,
        requests: Requests,
    ) -> Result<(), RunError> {
        let handled = batch.len();
        self.account.in_doubt = batch.offsets();
        self.tell(&Action::Send { at_most: batch.letters.len() as u64 });
        let (Some(active), Some(owner)) = (&mut self.active, self.owner.take()) else { return Ok(()) };
        let started = active.clock.now();
        let number = active.slices;
        let skipped = batch.skipped();
        active.pacer.begin(handled as u64);
        let Slice { letters, records, .. } = batch;
        let uid = self.job.start.uid.clone();
        let step = active.canary.step().map_or(0, |step| step.number);
        let route = self.job.route.clone();
        let sent = letters.clone();
        let left_out = skipped.clone();
        let (intent, intended) = intent.unzip();
        let committed_moves = Arc::new(OnceLock::new());
        let shared = committed_moves.clone();
        let entries = move |acknowledged: &[Acknowledged]| {
            let moves = shared.get_or_init(|| batch::moves(&route, &sent, acknowledged)).clone();
            let outcome = Outcome { uid, step, slice: number, moves, skipped: left_out, at: now() };
            let mut entries = vec![Entry::Outcome(outcome)];
            // The unsent part of a truncated batch still needs the previous intent, so that intent must not be replaced.
            if acknowledged.len() == sent.len() {
                entries.extend(intent.map(Entry::Intent));
            }
            entries
        };
        let _busy = self.progress.busy(format!("sending {}", counted(letters.len() as u64, "message")));
        let routing = self.job.routing(&self.limits);
        let next_size = rate::off_full_fetches(active.pacer.size(requests.per_second).min(remaining)) as usize;
        let prepare = async {
            if requests.per_second >= PIPELINE_RATE && active.careful == 0 && next_size > 0 {
                active.builder.prepare(routing, handled, next_size).await?;
            }
            Ok(())
        };
        let (sent, prepared): (_, Result<(), RunError>) = tokio::join!(owner.send(records, entries), prepare);
        let (owner, acknowledged) = match sent {
            Ok(sent) => sent,
            Err(error) => return Err(self.take_refusal(error, &letters)),
        };
        self.owner = Some(owner);
        self.account.in_doubt.clear();
        let moves = committed_moves.get_or_init(|| batch::moves(&self.job.route, &letters, &acknowledged));
        let unsent = batch::unsent(&letters, &acknowledged);
        active.builder.done(handled, &unsent);
        self.note_sent(moves, &skipped, handled as u64 - by_partition::count(&unsent), started);
        match &mut self.active {
            Some(active) if !unsent.is_empty() => active.note_cut(acknowledged.len() as u64),
            Some(active) => active.intended = intended.unwrap_or(active.intended),
            None => {}
        }
        self.check_commit(moves).await?;
        prepared
    }

    fn note_sent(&mut self, moves: &[Move], skipped: &PartitionSets, handled: u64, started: Millis) {
        for moved in moves {
            self.account.add_sent(moved);
            self.index.add(moved);
        }
        self.account.add_skipped(skipped);
        let Some(active) = &mut self.active else { return };
        let sent = moves.iter().map(|moved| moved.letters.len()).sum();
        active.intended -= handled.min(active.intended);
        active.careful -= handled.min(active.careful);
        active.slices += 1;
        active.pacer.record(sent, started);
        for (partition, offsets) in targets(moves) {
            active.note_end(&partition, offsets.last());
            active.watched.add(partition, offsets);
        }
        active.canary.record_slice(sent, handled - sent.min(handled), active.clock.now());
    }

    /// Handles a failed send. A broker's rejection of a record is permanent, but may not identify the record. In that case the
    /// messages are retried one per batch if unsendable messages may be skipped; otherwise sending stops.
    fn take_refusal(&mut self, error: OwnError, letters: &[Arc<Letter>]) -> RunError {
        let OwnError::Send(send_error @ SendError::Refuse { index, target, refusal }) = &error else {
            return error.into();
        };
        if send_error.refusal() != Some(Refused::Record) || target.topic == self.job.place.ledger.topic {
            return error.into();
        }
        let Some(letter) = letters.get(*index) else { return error.into() };
        let target = target.clone();
        let reason = refusal.to_string();
        let Some(active) = &mut self.active else { return RunError::LeaveOut };
        match (letters.len(), self.job.skip) {
            (1, true) => active.builder.refuse(letter, Why::BeRefused { target, reason }),
            (1, false) => active.suspects = suspects(letters, Why::BeRefused { target, reason }),
            (size, true) => active.careful = size as u64,
            (size, false) => active.suspects = suspects(letters, Why::BeRefusedAmong { target, of: size, reason }),
        }
        RunError::LeaveOut
    }

    /// A commit succeeds even if a topic was recreated during the transaction. This verifies that the topic IDs are unchanged
    /// and that each target's end offset is past the acknowledged offsets.
    async fn check_commit(&mut self, moves: &[Move]) -> Result<(), RunError> {
        let admin = &self.job.place.admin;
        let ledger = &self.job.place.ledger;
        let partitions = targets(moves).map(|(partition, _)| partition).collect();
        let ledger_names = BTreeSet::from([ledger.topic.clone()]);
        let topics = self.job.topics();
        let lookup = async { admin.topics(&ledger_names).await.map_err(WatchError::from) };
        let ((), ledger_lookup) = tokio::try_join!(sampler::check_topics(admin, &topics), lookup)?;
        // The lookups above refresh the partition leaders and must come first: an isolated former leader reports a stale end.
        let ends = sampler::ends(admin, &partitions).await?;
        for moved in moves {
            let end = ends.get(&moved.target).copied().unwrap_or(0);
            if moved.target_offsets.last().is_some_and(|last| last >= end) {
                return Err(RunError::LoseRecords { topic: moved.target.topic.clone() });
            }
        }
        match ledger_lookup.get(&ledger.topic) {
            Some(TopicLookup::Found(topic)) if topic.id == ledger.id => Ok(()),
            Some(TopicLookup::NotAuthorized) => Err(WatchError::SeeTopic { topic: ledger.topic.clone() }.into()),
            _ => Err(RunError::LoseLedger { topic: ledger.topic.clone() }),
        }
    }
}

fn suspects(letters: &[Arc<Letter>], why: Why) -> Vec<Unsendable> {
    let suspect =
        |letter: &Arc<Letter>| Unsendable { partition: letter.partition, offset: letter.offset, why: why.clone() };
    letters.iter().map(suspect).collect()
}

impl ActiveSteps {
    /// The unsendable messages of `batch` or, if it has none, the unsent messages that a broker rejected earlier.
    fn find_culprits(&mut self, batch: &Slice, account: &Account) -> Option<Vec<Unsendable>> {
        let mut unsendable = batch.unsendable.clone();
        if unsendable.is_empty() {
            let remaining = account.remaining();
            unsendable = std::mem::take(&mut self.suspects);
            unsendable.retain(|message| by_partition::contains(&remaining, message.partition, message.offset));
        }
        (!unsendable.is_empty()).then_some(unsendable)
    }

    /// Notes that a batch was truncated to `sent` messages, in which case the intent built for the next batch was not recorded.
    fn note_cut(&mut self, sent: u64) {
        self.pacer.fit(sent);
        self.told = Recorded::default();
    }

    /// Advances a target's known end offset past the last acknowledged record.
    fn note_end(&mut self, partition: &TopicPartition, last: Option<i64>) {
        if let (Some(end), Some(last)) = (self.ends.get_mut(partition), last) {
            *end = (*end).max(last + 1);
        }
    }
}
