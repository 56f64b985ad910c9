//! Whether the brokers drop the settling group's dead letters: then a message that failed looks done.

use super::job::Job;
use super::requests::DlqState;
use super::settled::{Cause, GroupSample};
use super::watch::{self, Dropping, WatchError};
use std::time::Duration;
use tokio::time::Instant;

/// For so long, and some seconds more, brokers try again to write a dead letter to a partition without a leader.
const RETRIED: Duration = Duration::from_secs(20);

pub struct DropCheck {
    /// At the last look.
    found: Option<Dropping>,
    /// When the last look began that found all in order.
    in_order: Instant,
}

impl DropCheck {
    pub fn begin() -> Self {
        Self { found: None, in_order: Instant::now() }
    }

    /// Why a failure would get lost, as of the last look.
    pub fn why(&self) -> Option<&str> {
        self.found.as_ref().map(|found| found.why.as_str())
    }

    /// Gives a cause if a failure may be lost by now.
    pub async fn look(&mut self, job: &Job, dlq: DlqState, group: &GroupSample) -> Result<Option<Cause>, WatchError> {
        let began = Instant::now();
        self.found = find_dropping(job, dlq, group).await?;
        if self.found.is_none() {
            self.in_order = began;
        }
        let lost = self.found.as_ref().filter(|found| !found.is_retried || began - self.in_order > RETRIED);
        Ok(lost.map(|found| Cause::Dropped { why: found.why.clone() }))
    }
}

/// Why a failure would get lost now. Looked for before the offsets are: what these call done was done before the look ahead
/// of this one.
async fn find_dropping(job: &Job, dlq: DlqState, group: &GroupSample) -> Result<Option<Dropping>, WatchError> {
    if dlq == DlqState::Losing {
        return Ok(Some(Dropping::at_once("the dead-letter topic or the group's settings for it were not in order")));
    }
    let is_own = job.settler.as_ref().is_some_and(|settler| settler.group == job.group);
    if dlq == DlqState::Barred && is_own {
        return Ok(Some(Dropping::at_once("the brokers might not write to the dead-letter topic")));
    }
    match job.counts_on_dead_letters() {
        true => watch::find_dropping(&job.place.admin, group).await,
        false => Ok(None),
    }
}
