//! Becoming the owner of a dead-letter topic: what the ledger says of the replay decides whether it begins, goes on, or ends here.

use super::claim::{OwnError, Owner};
use super::registry::Ownerships;
use crate::api::StepVerdict;
use crate::api::outcome::Reason;
use crate::engine::dismiss::Dismissing;
use crate::engine::send::dead_letters::Letters;
use crate::engine::send::route::Limits;
use crate::engine::settle::sampler;
use crate::engine::steps::{ActiveSteps, LOOK, StepContext};
use crate::engine::{Ending, Job, Requests, Run, RunError, outcome};
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::offset_set::by_partition::{self, count};
use crate::ledger::{Claim, End, Entry, History, ReplayHistory, Start};

impl Run {
    /// Owns the topic, and finds out from the ledger what there is to do.
    pub(crate) async fn become_owner(&mut self) -> Result<(), RunError> {
        let _busy = self.progress.busy("finding out what was sent already");
        let (place, leadership) = (&self.job.place, &self.job.leadership);
        if self.outranked {
            Owner::check_rank(place, leadership).await?;
        }
        self.limits = Limits::ask(&place.admin, &self.job.targets()).await.map_err(sampler::WatchError::from)?;
        let (owner, history, predecessor) = Owner::take(place, leadership, self.limits.smallest()).await?;
        self.owner = Some(owner);
        let uid = self.job.start.uid.clone();
        let replay = history.replays.get(&uid).filter(|replay| replay.start.is_some());
        if let Err(stranger) = self.count_strangers(predecessor.as_ref())
            && replay.is_none_or(|replay| replay.end.is_none())
        {
            // The end tells of all that was sent, also of what the other has sent.
            replay.map(|replay| self.account.learn(replay, &mut self.index));
            return Err(stranger.into());
        }
        let ready = match replay {
            Some(replay) => self.go_on_from(replay, &history).await,
            None => self.freeze(&history).await,
        };
        if ready.is_err() {
            // Whoever owns the topic goes on with the steps, and there may be none yet.
            self.owner = None;
        }
        ready
    }

    /// Two installations with one ledger fence each other for ever; the one that notices stops.
    fn count_strangers(&mut self, predecessor: Option<&Claim>) -> Result<(), OwnError> {
        let Some(claim) = predecessor else { return Ok(()) };
        if self.is_stranger(claim) {
            self.strangers += 1;
        }
        if self.strangers < 2 { Ok(()) } else { Err(OwnError::MeetOther { other: claim.installation.clone() }) }
    }

    /// The replay is in the ledger: by this task, whose producer failed it, or by an owner before it.
    async fn go_on_from(&mut self, replay: &ReplayHistory, history: &History) -> Result<(), RunError> {
        let before = self.left_out();
        let new = self.account.learn(replay, &mut self.index);
        if let Some(start) = &replay.start {
            self.job.start = start.clone();
        }
        if let Some(end) = &replay.end {
            self.end_as_recorded(end);
            return Ok(());
        }
        if self.ending.is_some() {
            return Ok(());
        }
        if self.job.start.dismisses {
            let number = replay.dismissed.iter().map(|entry| entry.number + 1).max().unwrap_or(0);
            self.dismissing = Some(Dismissing { letters: Letters::of(&self.job, self.account.remaining()), number });
            return Ok(());
        }
        if let Some(other) = find_overtaker(&self.job, replay, &self.account.remaining(), history) {
            self.end_with(Reason::SelectionChanged, outcome::overtaken(other, &self.account));
            return Ok(());
        }
        let left_out = self.left_out() - before;
        // A process that lost its lease and has it again, with nobody in between, has interrupted nothing.
        let is_same = self.ownerships().has_in_hand(self.job.place.dead_letter_topic, &self.job.start.uid);
        if let Some(active) = self.active.as_mut().filter(|_| is_same) {
            active.rejoin(&self.job, &self.account, replay, &new, left_out);
            return Ok(());
        }
        let Requests { suspend, cancel, .. } = *self.requests.borrow();
        let resumed = self.resume(replay).await;
        let Some(active) = self.unless_cancelled(resumed, cancel)? else { return Ok(()) };
        let predecessor = self.ownerships().before(self.job.place.dead_letter_topic);
        let goes_on = self.active.is_some() && predecessor.as_ref().is_some_and(|claim| self.is_stranger(claim));
        if replay.released || self.job.resume || suspend || cancel || goes_on || is_same {
            self.take_up(active);
            return Ok(());
        }
        self.interrupt(active, predecessor.as_ref()).await;
        Ok(())
    }

    /// Another owner may have sent since: what this task knows of its steps and slices holds no more.
    async fn resume(&self, replay: &ReplayHistory) -> Result<ActiveSteps, RunError> {
        sampler::check_topics(&self.job.place.admin, &self.job.topics()).await?;
        ActiveSteps::resume(&self.job, &self.account, replay).await
    }

    fn take_up(&mut self, active: ActiveSteps) {
        self.ownerships().take_up(self.job.place.dead_letter_topic, &self.job.start.uid);
        self.active = Some(active);
    }

    fn ownerships(&self) -> &Ownerships {
        &self.job.place.source.context.ownerships
    }

    fn is_stranger(&self, claim: &Claim) -> bool {
        claim.installation != self.job.leadership.installation()
    }

    /// Uncertain or not sendable.
    fn left_out(&self) -> u64 {
        count(&self.account.uncertain) + count(&self.account.skipped)
    }

    /// Nothing more is sent; what is so of what was sent is told as far as two looks can see.
    async fn interrupt(&mut self, mut active: ActiveSteps, predecessor: Option<&Claim>) {
        let message = outcome::interrupted(predecessor, &self.account);
        self.end_with(Reason::Interrupted, message);
        for _ in 0..2 {
            let requests = *self.requests.borrow();
            let (job, account, index) = (&self.job, &mut self.account, &self.index);
            if let Err(error) = active.look(StepContext { job, account, index, requests }).await {
                tracing::info!(%error, "what was settled before the interruption can't be seen");
                break;
            }
            self.rest(LOOK).await;
        }
        active.end_open_step(StepVerdict::Interrupted);
        self.active = Some(active);
    }

    fn end_as_recorded(&mut self, end: &End) {
        let reason = end.reason.parse().unwrap_or(Reason::Failed);
        self.account.at_end = end.counts.clone();
        self.ending.get_or_insert(Ending { reason, message: end.message.clone(), recorded: true }).recorded = true;
    }

    /// Records the selection: from here on it is decided what this replay may send.
    async fn freeze(&mut self, history: &History) -> Result<(), RunError> {
        if self.ending.is_some() {
            return Ok(());
        }
        let cancelled = || (Reason::Cancelled, "cancelled before anything was sent".to_owned());
        let obstacle = find_obstacle(&self.job, history);
        if let Some((reason, message)) = obstacle.or_else(|| self.requests.borrow().cancel.then(cancelled)) {
            self.ending = Some(Ending { reason, message, recorded: true });
            return Ok(());
        }
        sampler::check_topics(&self.job.place.admin, &self.job.topics()).await?;
        if self.job.start.dismisses {
            self.dismissing = Some(Dismissing { letters: Letters::of(&self.job, self.account.remaining()), number: 0 });
            return self.record(vec![Entry::Start(self.job.start.clone())]).await;
        }
        let active = ActiveSteps::begin(&self.job).await?;
        let tails = active.tails.starts();
        let own = tails.iter().find(|tail| tail.topic == self.job.dead_letter_topic);
        self.job.start.dead_letter_ends = own.map(|tail| tail.ends.clone()).unwrap_or_default();
        self.job.start.tails = tails;
        // Before the entry: should the answer to its commit get lost, it is still this task that has begun.
        self.take_up(active);
        self.record(vec![Entry::Start(self.job.start.clone())]).await
    }
}

/// What in the ledger forbids to begin.
fn find_obstacle(job: &Job, history: &History) -> Option<(Reason, String)> {
    let others = history.replays.values().filter_map(|replay| Some((replay, replay.start.as_ref()?)));
    for (replay, start) in others {
        let same = (&start.namespace, &start.name, &start.spec_digest)
            == (&job.start.namespace, &job.start.name, &job.start.spec_digest);
        // Whoever names the token of another preview wants that one, and not the manifest applied again.
        if same && (!job.quotes_token || start.token == job.start.token) {
            return Some(run_before(replay, start));
        }
        if !job.include_replayed && has_dealt_with(replay, job, &job.start.selected) {
            let message = format!(
                "messages of the preview were replayed or dismissed by {}/{} in the meantime; nothing is sent. Make a new DLQReplay for the rest",
                start.namespace, start.name
            );
            return Some((Reason::SelectionChanged, message));
        }
    }
    None
}

/// What the first one left is not told as done.
fn run_before(replay: &ReplayHistory, start: &Start) -> (Reason, String) {
    let mut left = start.selected.clone();
    let dealt_with = [replay.sent(), replay.uncertain_letters(), replay.dismissed()];
    dealt_with.iter().for_each(|done| by_partition::subtract(&mut left, done));
    let is_nothing = count(&left) == count(&start.selected);
    by_partition::subtract(&mut left, &replay.skipped());
    let (reason, rest) = match count(&left) {
        0 if is_nothing => (Reason::SelectionChanged, ", and could send none of its messages".to_owned()),
        0 => (Reason::AlreadyReplayed, String::new()),
        left => (Reason::SelectionChanged, format!(", and left {left} of {} messages", count(&start.selected))),
    };
    let message = format!(
        "a DLQReplay of this name and spec was run before{rest}; the object was made anew since, and nothing is sent. To replay what is there now, make one of another name, without selection.includeReplayed"
    );
    (reason, message)
}

/// Another replay that has sent or dismissed, since this one began, what is still left to this one.
fn find_overtaker<'h>(job: &Job, own: &ReplayHistory, left: &PartitionSets, history: &'h History) -> Option<&'h Start> {
    let since = history.replays.values().filter(|other| other.has_acted_since(own));
    let others = since.filter_map(|other| Some((other, other.start.as_ref()?)));
    let mut others = others.filter(|(_, start)| start.uid != job.start.uid);
    others.find(|(other, _)| has_dealt_with(other, job, left)).map(|(_, start)| start)
}

/// Whether the other replay has sent to the same target, or dismissed, any of the letters.
fn has_dealt_with(other: &ReplayHistory, job: &Job, letters: &PartitionSets) -> bool {
    let done = [other.taken_to(job.start.destination.topic.as_deref()), other.dismissed()];
    done.iter().any(|done| overlaps(letters, done))
}

fn overlaps(a: &PartitionSets, b: &PartitionSets) -> bool {
    a.iter().any(|(partition, set)| b.get(partition).is_some_and(|other| !set.is_disjoint(other)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::Dismissed;

    #[test]
    fn what_a_replay_of_the_same_name_left_is_not_told_as_done() {
        let ten = || PartitionSets::from([(0, (0..10).collect())]);
        let told = |skipped: PartitionSets, dismissed: PartitionSets| {
            let start = Start { selected: ten(), skipped, ..Start::default() };
            let mut replay = ReplayHistory::default();
            replay.dismissed = vec![Dismissed { uid: "a".into(), number: 0, letters: vec![], gone: dismissed, at: 0 }];
            replay.start = Some(start.clone());
            run_before(&replay, &start)
        };
        let (none, some) = (PartitionSets::new, || PartitionSets::from([(0, (0..4).collect())]));
        assert_eq!(told(none(), ten()).0, Reason::AlreadyReplayed);
        assert_eq!(told(some(), PartitionSets::from([(0, (4..10).collect())])).0, Reason::AlreadyReplayed);
        let (reason, message) = told(none(), some());
        assert!(reason == Reason::SelectionChanged && message.contains("left 6 of 10 messages"), "{message}");
        let (reason, message) = told(ten(), none());
        assert!(reason == Reason::SelectionChanged && message.contains("could send none"), "{message}");
    }
}
