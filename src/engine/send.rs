//! Sending a step: the intent, then slice after slice, each with the ledger's account of it in the same transaction.
//!
//! Where the pace allows it the next slice is made, and its intent recorded, together with the one before.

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
use crate::queue::location::Place;
use crate::runtime::Millis;
use crate::runtime::now;
use crate::runtime::plural::counted;
use crate::scan::selected::Letter;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The intent of a large step is recorded in parts: of this many messages, so that none need be held in memory at once, and of what
/// is sent in some seconds, as all of a part may be uncertain if the replay is cut off and the target's log can't tell.
const INTENDED: u64 = 10_000;
const SECONDS: u64 = 2;
/// From this pace on, in messages per second, the next slice is made while one is on its way.
const FAST: u64 = 10_000;

impl Run {
    pub(super) async fn send(&mut self, at_most: u64, requests: Requests) -> Result<(), RunError> {
        let Some(active) = &mut self.active else { return Ok(()) };
        let throttled = self.job.place.settings.heard.throttles.writing.remaining();
        if !throttled.is_zero() && active.intended > 0 {
            self.rest(throttled.min(LOOK)).await;
            return Ok(());
        }
        if active.intended == 0 {
            active.skip_what_is_gone(&self.job).await?;
            let seconds = active.pause().as_secs().max(SECONDS);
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
        let most = if active.careful > 0 { 1 } else { active.pacer.size(requests.per_second) };
        let size = rate::off_full_fetches(most.min(at_most).min(active.intended)) as usize;
        let busy = self.progress.busy("reading the original messages");
        let routing = self.job.routing(&self.limits);
        let slice = active.builder.next(routing, size).await?;
        // What was read before this is of the topics that were previewed.
        sampler::check_topics(&self.job.place.admin, &self.job.topics()).await?;
        drop(busy);
        let left = at_most.saturating_sub(slice.len() as u64);
        let intent = self.intend_ahead(slice.len(), left, requests).await?;
        let Some(active) = &mut self.active else { return Ok(()) };
        // All that may have taken its time, and a cancel be told by now.
        if self.requests.has_changed().unwrap_or(true) {
            active.builder.put_back(slice);
            active.told = Recorded::default();
            return Ok(());
        }
        if !self.job.skip
            && let Some(found) = active.find_culprits(&slice, &self.account)
        {
            return Err(RunError::MeetUnsendable { found });
        }
        self.send_slice(slice, left, intent, requests).await
    }

    /// What the letters after the first `skip` are, and where the logs of their targets end at least, to be recorded before
    /// any of them is sent.
    async fn compose_intent(&mut self, skip: usize, at_most: u64) -> Result<(Intent, u64), RunError> {
        let _busy = self.progress.busy("reading the dead letters and looking at the target");
        let Some(active) = &mut self.active else { return Ok((Intent::default(), 0)) };
        let count = at_most.min(INTENDED) as usize;
        while active.builder.read_towards(skip + count).await? {
            self.progress.heard();
        }
        let due = active.builder.peek(skip, count).await?;
        let found = due.iter().filter_map(|due| due.found.as_ref().ok());
        // One that has no target is found not to be sendable when its turn comes.
        let candidates: BTreeSet<_> =
            found.filter_map(|found| self.job.route.candidates(&found.letter).ok()).flatten().collect();
        let partitions: BTreeSet<TopicPartition> = candidates.into_iter().map(|at| TopicPartition::clone(at)).collect();
        // What was known a slice ago is still a lower bound; otherwise the ends are looked at anew.
        let is_known = |at: &&TopicPartition| skip > 0 && active.watched.knows(at) && active.ends.contains_key(*at);
        let unknown: BTreeSet<_> = partitions.iter().filter(|at| !is_known(at)).cloned().collect();
        if !unknown.is_empty() {
            let sample = sample(&self.job, &unknown).await?;
            check_sample(&self.job, &sample)?;
            active.ends.extend(sample.partitions.iter().map(|(at, seen)| (at.clone(), seen.high_watermark)));
            if active.before.group != sample.group {
                // Failures may get lost now: that is looked at before anything is sent.
                active.before.group = sample.group.clone();
                active.look_anew();
            }
            active.watched.begin(sample);
        }
        let target = |at: TopicPartition| IntentTarget {
            id: self.job.route.ids.get(&at.topic).copied().unwrap_or_default(),
            end_offset: active.ends.get(&at).copied().unwrap_or(0),
            topic: at.topic,
            partition: at.partition,
        };
        let (step, size) = active.canary.step().map_or((0, 0), |step| (step.number, step.size));
        let uid = self.job.start.uid.clone();
        let letters = by_partition::of(due.iter().map(|due| (due.partition, due.offset)));
        let targets = partitions.into_iter().map(target).collect();
        let (settled, disturbed) = active.for_next_owner();
        Ok((Intent { uid, step, size, letters, targets, settled, disturbed, at: now() }, due.len() as u64))
    }

    /// The intent of what comes after the slice, to be recorded with it where that uses up the one before: at a high pace there
    /// is no time to write it by itself.
    async fn intend_ahead(
        &mut self,
        dealt_with: usize,
        left: u64,
        requests: Requests,
    ) -> Result<Option<(Intent, u64)>, RunError> {
        let runs_out = self.active.as_ref().is_some_and(|active| active.intended <= dealt_with as u64);
        if left == 0 || !runs_out || requests.per_second < FAST {
            return Ok(None);
        }
        self.compose_intent(dealt_with, left).await.map(Some)
    }

    /// `left`: how many messages of the step come after it. `intent`: for these, where there is one already.
    async fn send_slice(
        &mut self,
        slice: Slice,
        left: u64,
        intent: Option<(Intent, u64)>,
        requests: Requests,
    ) -> Result<(), RunError> {
        let dealt_with = slice.len();
        self.account.in_doubt = slice.offsets();
        self.tell(&Action::Send { at_most: slice.letters.len() as u64 });
        let (Some(active), Some(owner)) = (&mut self.active, self.owner.take()) else { return Ok(()) };
        let (began, number, skipped) = (active.clock.now(), active.slices, slice.skipped());
        active.pacer.begin(dealt_with as u64);
        let Slice { letters, records, .. } = slice;
        let (uid, step) = (self.job.start.uid.clone(), active.canary.step().map_or(0, |step| step.number));
        let (route, sent, left_out) = (self.job.route.clone(), letters.clone(), skipped.clone());
        let (intent, intended) = intent.unzip();
        let made = Arc::new(OnceLock::new());
        let shared = made.clone();
        let entries = move |acknowledged: &[Acknowledged]| {
            let moves = shared.get_or_init(|| batch::moves(&route, &sent, acknowledged)).clone();
            let outcome = Outcome { uid, step, slice: number, moves, skipped: left_out, at: now() };
            // What is left of a slice that was cut short still needs the intent before.
            let intent = intent.filter(|_| acknowledged.len() == sent.len());
            [Entry::Outcome(outcome)].into_iter().chain(intent.map(Entry::Intent)).collect()
        };
        let _busy = self.progress.busy(format!("sending {}", counted(letters.len() as u64, "message")));
        let routing = self.job.routing(&self.limits);
        let ahead = rate::off_full_fetches(active.pacer.size(requests.per_second).min(left)) as usize;
        let prepare = async {
            if requests.per_second >= FAST && active.careful == 0 && ahead > 0 {
                active.builder.prepare(routing, dealt_with, ahead).await?;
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
        let moves = made.get_or_init(|| batch::moves(&self.job.route, &letters, &acknowledged));
        let unsent = batch::unsent(&letters, &acknowledged);
        active.builder.done(dealt_with, &unsent);
        self.note_sent(moves, &skipped, dealt_with as u64 - by_partition::count(&unsent), began);
        match &mut self.active {
            Some(active) if !unsent.is_empty() => active.note_cut(acknowledged.len() as u64),
            Some(active) => active.intended = intended.unwrap_or(active.intended),
            None => {}
        }
        self.check_commit(moves).await?;
        prepared
    }

    fn note_sent(&mut self, moves: &[Move], skipped: &PartitionSets, dealt_with: u64, began: Millis) {
        for one in moves {
            self.account.add_sent(one);
            self.index.add(one);
        }
        self.account.add_skipped(skipped);
        let Some(active) = &mut self.active else { return };
        let sent = moves.iter().map(|one| one.letters.len()).sum();
        active.intended -= dealt_with.min(active.intended);
        active.careful -= dealt_with.min(active.careful);
        active.slices += 1;
        active.pacer.record(sent, began);
        for (partition, offsets) in targets(moves) {
            active.note_end(&partition, offsets.last());
            active.watched.add(partition, offsets);
        }
        active.canary.record_slice(sent, dealt_with - sent.min(dealt_with), active.clock.now());
    }

    /// A broker that refuses a record refuses it for good. Which one, it may not say: then they are sent one by one, or
    /// nothing more is sent at all.
    fn take_refusal(&mut self, error: OwnError, letters: &[Arc<Letter>]) -> RunError {
        let OwnError::Send(SendError::Refuse { index, target, refusal: said }) = &error else { return error.into() };
        let is_ours = target.topic != self.job.place.ledger.topic;
        let (Some(Refused::Record), Some(letter), true) = (refusal(&error), letters.get(*index), is_ours) else {
            return error.into();
        };
        let (target, reason) = (target.clone(), said.to_string());
        let Some(active) = &mut self.active else { return RunError::LeaveOut };
        match (letters.len(), self.job.skip) {
            (1, true) => active.builder.refuse(letter, Why::BeRefused { target, reason }),
            (1, false) => active.suspects = suspects(letters, Why::BeRefused { target, reason }),
            (many, true) => active.careful = many as u64,
            (of, false) => active.suspects = suspects(letters, Why::BeRefusedAmong { target, of, reason }),
        }
        RunError::LeaveOut
    }

    /// The commit said yes; what it says of topics that were made anew meanwhile is nothing. So: the same topics, and
    /// ends beyond what was acknowledged.
    async fn check_commit(&mut self, moves: &[Move]) -> Result<(), RunError> {
        let (admin, ledger) = (&self.job.place.admin, &self.job.place.ledger);
        let (partitions, names) = (targets(moves).map(|(at, _)| at).collect(), BTreeSet::from([ledger.topic.clone()]));
        let topics = self.job.topics();
        let found = async { admin.topics(&names).await.map_err(WatchError::from) };
        let ((), found) = tokio::try_join!(sampler::check_topics(admin, &topics), found)?;
        // Only then, as it is heard there who leads them now: an old leader that was cut off would tell of an earlier end.
        let ends = sampler::ends(admin, &partitions).await?;
        for one in moves {
            let end = ends.get(&one.target).copied().unwrap_or(0);
            if one.target_offsets.last().is_some_and(|last| last >= end) {
                return Err(RunError::LoseRecords { topic: one.target.topic.clone() });
            }
        }
        match found.get(&ledger.topic) {
            Some(TopicLookup::Found(topic)) if topic.id == ledger.id => Ok(()),
            Some(TopicLookup::NotAuthorized) => Err(WatchError::SeeTopic { topic: ledger.topic.clone() }.into()),
            _ => Err(RunError::LoseLedger { topic: ledger.topic.clone() }),
        }
    }
}

impl Place {
    /// What to tell while Kafka holds the replay back. Only the quota on requests throttles all kinds of calls.
    pub fn throttled(&self) -> Option<&'static str> {
        let throttles = &self.settings.heard.throttles;
        let is_asking = throttles.asking.is_recent() || self.admin.is_throttled();
        let quotas = [
            (is_asking, "throttled by a quota of Kafka on requests (request_percentage)"),
            (throttles.writing.is_recent(), "throttled by a quota of Kafka on writing (producer_byte_rate)"),
            (throttles.reading.is_recent(), "throttled by a quota of Kafka on reading (consumer_byte_rate)"),
        ];
        quotas.into_iter().find_map(|(holds, words)| holds.then_some(words))
    }
}

fn suspects(letters: &[Arc<Letter>], why: Why) -> Vec<Unsendable> {
    let suspect = |letter: &Arc<Letter>| {
        let (partition, offset) = (letter.partition, letter.offset);
        Unsendable { partition, offset, why: why.clone() }
    };
    letters.iter().map(suspect).collect()
}

impl ActiveSteps {
    /// What of a slice can't be sent, or else what a broker has refused before and is still to be sent.
    fn find_culprits(&mut self, slice: &Slice, account: &Account) -> Option<Vec<Unsendable>> {
        let mut found = slice.unsendable.clone();
        if found.is_empty() {
            let left = account.remaining();
            found = std::mem::take(&mut self.suspects);
            found.retain(|one| by_partition::contains(&left, one.partition, one.offset));
        }
        (!found.is_empty()).then_some(found)
    }

    /// A slice was cut short after so many messages. An intent that was to go with it is not recorded.
    fn note_cut(&mut self, sent: u64) {
        self.pacer.fit(sent);
        self.told = Recorded::default();
    }

    /// The log of a target goes on beyond what was acknowledged.
    fn note_end(&mut self, partition: &TopicPartition, last: Option<i64>) {
        if let (Some(end), Some(last)) = (self.ends.get_mut(partition), last) {
            *end = (*end).max(last + 1);
        }
    }
}

fn refusal(error: &OwnError) -> Option<Refused> {
    match error {
        OwnError::Send(error) => error.refusal(),
        _ => None,
    }
}
