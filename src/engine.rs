//! One replay under way: own the dead-letter topic, freeze the selection, send step by step, watch, and end.
//!
//! The task holds nothing that could not be found again: the process may die between any two lines, and the next owner
//! learns from the ledger what was sent. What the user wants now comes in through `Requests`, what is so goes out as
//! `Snapshot`s; who writes them down may be slow or cut off without holding up the replay.

pub mod accounting;
pub mod canary;
mod clock;
mod counts;
mod dismiss;
mod error;
mod job;
mod outcome;
pub mod ownership;
mod progress;
pub mod requests;
mod send;
pub mod settle;
mod steps;

use self::accounting::Account;
use self::canary::Verdict;
pub use self::counts::{Figures, Outstanding};
use self::dismiss::Dismissing;
use self::error::{Meaning, RunError};
pub use self::job::Job;
use self::ownership::claim::{OwnError, Owner};
use self::progress::Progress;
pub use self::requests::{DlqState, Requests};
use self::send::route::Limits;
pub use self::send::route::{BATCH_BYTES, Route, TargetPartitions};
use self::settle::returns::SentIndex;
use self::steps::ActiveSteps;
use crate::api::StepVerdict;
use crate::api::outcome::Reason;
use crate::kafka::offset_set::by_partition::{self, count};
use crate::ledger::{End, Entry, Release};
use crate::runtime::now;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch::{Receiver, Sender};

/// How long Kafka is left alone after it failed to answer.
const RETRY: Duration = Duration::from_secs(2);

/// What a replay is doing or how it ended, with its figures.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub reason: Reason,
    pub message: String,
    pub account: Account,
    /// Absent where the steps are not known: another owner had them.
    pub figures: Option<Figures>,
    /// Whether a group is asked what becomes of the messages.
    pub is_checked: bool,
    /// At the end, where it is known.
    pub outstanding: Option<Outstanding>,
    /// A cancel that is told before the ledger has it. Another owner may have sent more than this run knows.
    pub is_unconfirmed: bool,
}

/// Why the task ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// Finished, and the ledger says so.
    Ended,
    /// Handed over to the next owner.
    Released,
    /// This process may not act any more.
    LostLease,
}

/// Runs a replay until it ends, is handed over or may not be gone on with.
pub async fn run(job: Job, requests: Receiver<Requests>, snapshots: Sender<Option<Snapshot>>) -> Stop {
    let progress = Progress::new(snapshots, job.is_cancelled);
    let (place, targets) = (job.place.clone(), job.targets());
    let mut run = Run::new(job, requests.clone(), progress.clone());
    tokio::select! {
        stop = run.drive() => stop,
        never = progress::answer_cancel(requests.clone(), &progress) => match never {},
        never = progress::tell_silence(requests, &progress, place, &targets) => match never {},
    }
}

pub const BEGINNING: &str = "getting ready to send";
pub const DISMISSING: &str = "about to mark the messages as handled; nothing is sent";
pub const RECOVERING: &str = "finding out what an earlier owner has sent";

struct Run {
    job: Job,
    requests: Receiver<Requests>,
    progress: Arc<Progress>,
    account: Account,
    /// Where everything went that was sent.
    index: SentIndex,
    /// What the targets take, as it was when the topic was owned last.
    limits: Limits,
    /// None before the topic is owned, and after anything went wrong with the producer.
    owner: Option<Owner>,
    /// The steps, once the selection is frozen in the ledger by this task or an earlier owner.
    active: Option<ActiveSteps>,
    /// In their place where the messages are marked as handled.
    dismissing: Option<Dismissing>,
    ending: Option<Ending>,
    /// Whether the ledger has an owner of a higher term of the lease: one that may be at work is not to be cut off again.
    outranked: bool,
    /// How often another installation was found to have claimed the topic in the meantime.
    strangers: u32,
}

/// How the replay ends, and whether the ledger has yet to be told.
struct Ending {
    reason: Reason,
    message: String,
    recorded: bool,
}

impl Run {
    fn new(mut job: Job, requests: Receiver<Requests>, progress: Arc<Progress>) -> Self {
        let ((account, index), limits) = (std::mem::take(&mut job.known), Limits::default());
        let (owner, active, dismissing, ending, outranked, strangers) = (None, None, None, None, false, 0);
        Self {
            job,
            requests,
            progress,
            account,
            index,
            limits,
            owner,
            active,
            dismissing,
            ending,
            outranked,
            strangers,
        }
    }

    async fn drive(&mut self) -> Stop {
        match (self.job.begun, self.job.start.dismisses) {
            (true, _) => self.publish(Reason::Recovering, RECOVERING.into()),
            (false, true) => self.publish(Reason::Dismissing, DISMISSING.into()),
            (false, false) => self.publish(Reason::Sending, BEGINNING.into()),
        }
        loop {
            let error = match self.go_on().await {
                Ok(stop) => return stop,
                Err(error) => error,
            };
            let begun = self.job.begun || self.active.is_some() || self.dismissing.is_some();
            if let Some(message) = error.lacks_right().filter(|_| !begun) {
                self.ending.get_or_insert(Ending { reason: Reason::Blocked, message, recorded: true });
                continue;
            }
            // With the lease in hand nobody else can have taken over: it takes somebody to look into that.
            let is_outranked = error.meaning() == Meaning::LostLease && self.job.leadership.is_held();
            self.outranked |= is_outranked;
            // An end that can't be recorded is all that is left to do.
            let is_stuck =
                self.ending.is_some() && matches!(error.meaning(), Meaning::End(of) if of != Reason::LedgerLost);
            match if is_outranked || is_stuck { Meaning::Wait } else { error.meaning() } {
                Meaning::LostLease => return Stop::LostLease,
                Meaning::End(reason) => self.end_for(reason, &error),
                Meaning::Wait if self.requests.borrow().release => return self.release().await,
                Meaning::Wait => self.wait_for_kafka(&error).await,
                Meaning::Again => {}
            }
        }
    }

    async fn go_on(&mut self) -> Result<Stop, RunError> {
        if self.owner.is_none() && !self.ending.as_ref().is_some_and(|ending| ending.recorded) {
            self.become_owner().await?;
        }
        while self.ending.is_none() {
            if self.requests.borrow().release {
                return self.hand_over().await;
            }
            match self.dismissing {
                Some(_) => self.dismiss_some().await?,
                None => self.turn().await?,
            }
        }
        self.record_end().await?;
        Ok(Stop::Ended)
    }

    /// Who cancels does not wait for what can't be looked at: the ledger has what was sent. None: the replay ends so.
    fn unless_cancelled<T>(&mut self, seen: Result<T, RunError>, cancel: bool) -> Result<Option<T>, RunError> {
        match seen {
            Err(error) if cancel && error.meaning() == Meaning::Wait => {
                tracing::info!(%error, "cancelled without a last look");
                self.finish(&Verdict::Cancelled);
                Ok(None)
            }
            seen => seen.map(Some),
        }
    }

    async fn record(&mut self, entries: Vec<Entry>) -> Result<(), RunError> {
        let _busy = self.progress.busy("writing to the ledger");
        let Some(owner) = self.owner.take() else { return Err(OwnError::LoseLease.into()) };
        self.owner = Some(owner.record(entries).await?);
        Ok(())
    }

    async fn record_end(&mut self) -> Result<(), RunError> {
        if let Some(ending) = self.ending.as_mut().filter(|_| self.progress.has_told_cancel()) {
            ending.reason = Reason::Cancelled;
        }
        let Some(ending) = &self.ending else { return Ok(()) };
        if !ending.recorded {
            let end = End {
                uid: self.job.start.uid.clone(),
                reason: ending.reason.to_string(),
                message: ending.message.clone(),
                counts: self.counts(),
                at: now(),
            };
            self.record(vec![Entry::End(end)]).await?;
        }
        let Some(Ending { reason, message, .. }) = self.ending.take() else { return Ok(()) };
        self.publish(reason, message);
        Ok(())
    }

    fn counts(&self) -> BTreeMap<String, u64> {
        let account = &self.account;
        let counts = [
            ("selected", count(&account.selected)),
            ("sent", count(&account.sent)),
            ("uncertain", count(&account.uncertain)),
            ("skipped", count(&account.skipped)),
            ("dismissed", count(&account.dismissed)),
            ("returned", account.returned()),
        ];
        // Not known where nobody watches any more.
        let figures = self.active.as_ref().map(ActiveSteps::figures);
        let watched = figures.map(|figures| [("settled", figures.settled), ("expired", figures.expired)]);
        let doubted = self.outstanding().filter(|open| open.doubt.is_some());
        let doubted = doubted.map(|open| (settle::post_run::DOUBTED, count(&open.unsettled)));
        let all = counts.into_iter().chain(watched.into_iter().flatten()).chain(doubted);
        all.map(|(name, count)| (name.to_string(), count)).collect()
    }

    /// With Kafka in trouble. Perhaps nothing but a look has failed: then the next owner is to know that it was handed over.
    async fn release(&mut self) -> Stop {
        self.hand_over().await.unwrap_or_else(|error| {
            tracing::warn!(%error, "the ledger does not have that this replay was handed over");
            Stop::Released
        })
    }

    async fn hand_over(&mut self) -> Result<Stop, RunError> {
        let release = Release { uid: self.job.start.uid.clone(), at: now() };
        self.record(vec![Entry::Release(release)]).await?;
        Ok(Stop::Released)
    }

    fn end_for(&mut self, reason: Reason, error: &RunError) {
        if reason == Reason::LedgerLost {
            // Nobody can find out any more, and without the ledger's entry nothing is committed.
            let in_doubt = std::mem::take(&mut self.account.in_doubt);
            by_partition::add(&mut self.account.uncertain, &in_doubt);
        }
        let message = outcome::of_error(reason, error, &self.account, &self.job.dead_letter_topic);
        self.end_with(reason, message);
    }

    /// The first end that is decided on stays. Without the ledger there is nowhere to record it.
    fn end_with(&mut self, reason: Reason, message: String) {
        if let Some(active) = &mut self.active {
            active.end_open_step(StepVerdict::Stopped);
        }
        let ending = self.ending.get_or_insert(Ending { reason, message, recorded: false });
        ending.recorded |= reason == Reason::LedgerLost;
    }

    async fn wait_for_kafka(&mut self, error: &RunError) {
        tracing::warn!(replay = %self.job.route.provenance.replay, %error, "the replay waits for Kafka");
        if let Some(active) = &mut self.active {
            active.look_away();
        }
        let every = RETRY.as_secs();
        let unwritable = progress::find_unwritable(&self.job.place.admin, self.written_topics()).await;
        let (reason, trouble) = match unwritable {
            Some(topics) => (Reason::DLQNotReady, format!("no right to write to {topics} any more: grant it again")),
            None if error.is_denied() || error.meaning() == Meaning::LostLease => {
                (Reason::DLQNotReady, error.to_string())
            }
            None => (Reason::KafkaUnreachable, error.to_string()),
        };
        let again = format!("Nothing more is sent before this works; it is tried again every {every} s");
        let suspend = self.requests.borrow_and_update().suspend;
        match suspend {
            true => {
                self.publish(Reason::Suspended, format!("{}. Kafka is in trouble too: {trouble}", progress::SUSPENDED))
            }
            false => self.publish(reason, format!("{trouble}. {again}")),
        }
        self.progress.has_explained();
        self.rest(RETRY).await;
        // With other credentials everything is opened anew, the producer too.
        if self.job.place.renew() {
            self.owner = None;
        }
    }

    /// The ledger, and where messages go.
    fn written_topics(&self) -> BTreeSet<String> {
        let targets = if self.job.start.dismisses { BTreeSet::new() } else { self.job.targets() };
        targets.into_iter().chain([self.job.place.ledger.topic.clone()]).collect()
    }

    /// Waits, but not longer than until the user wants something else.
    async fn rest(&mut self, at_most: Duration) {
        // Either way the caller looks again.
        let _ = tokio::time::timeout(at_most, self.requests.changed()).await;
    }

    fn publish(&self, reason: Reason, message: String) {
        let figures = self.active.as_ref().map(ActiveSteps::figures);
        let (account, is_checked) = (self.account.clone(), self.job.settler.is_some());
        let outstanding = if reason.is_final() { self.outstanding() } else { None };
        self.progress.publish(Snapshot {
            reason,
            message,
            account,
            figures,
            is_checked,
            outstanding,
            is_unconfirmed: false,
        });
    }

    fn outstanding(&self) -> Option<Outstanding> {
        self.active.as_ref()?.outstanding(&self.account, &self.index)
    }
}
