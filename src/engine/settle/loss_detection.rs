//! Whether the brokers drop the settling group's dead letters: then a message that failed looks done.
//!
//! The rule is in `kafka::loss`. Here is when a replay asks it.

use super::offsets::{Cause, Sample};
use super::sampler::WatchError;
use crate::engine::job::Job;
use crate::engine::requests::DlqState;
use crate::queue::loss::{Brokers, Loss, broker_facts, losses_under};
use futures::FutureExt;
use std::time::Duration;
use tokio::time::Instant;

/// For so long, and some seconds more, brokers try again to write a dead letter to a partition without a leader.
const RETRIED: Duration = Duration::from_secs(20);
/// Asking every broker is dear: while the group does not move, the answers serve for so long.
const KEPT: Duration = Duration::from_secs(2);
const TOLD_BY_DLQ: &str = "the ShareGroupDLQ tells that dead letters are lost";

pub struct DropCheck {
    /// As of the last look.
    loss: Option<Loss>,
    /// When the last look began that found all in order.
    in_order: Instant,
    asked: Option<Asked>,
}

struct Asked {
    brokers: Brokers,
    at: Instant,
    /// How far the group was before that.
    after: Sample,
}

impl DropCheck {
    pub fn begin() -> Self {
        Self { loss: None, in_order: Instant::now(), asked: None }
    }

    pub fn loss(&self) -> Option<&Loss> {
        self.loss.as_ref()
    }

    /// Gives a cause if a failure may be lost by now. To be called after a sample is taken, and before it settles anything.
    pub async fn look(&mut self, job: &Job, dlq: DlqState, sample: &Sample) -> Result<Option<Cause>, WatchError> {
        let began = Instant::now();
        let Some(settler) = job.settler.as_ref().filter(|_| job.counts_on_dead_letters()) else { return Ok(None) };
        self.loss = self.find_loss(job, &settler.group, sample).boxed().await?;
        if self.loss.is_none() {
            self.in_order = began;
        }
        let lost = self.loss.as_ref().filter(|loss| !loss.is_retried() || began - self.in_order > RETRIED);
        // It looks at other moments, and may have seen what was over by this one.
        let is_told = settler.group == job.group && dlq == DlqState::Losing;
        let why = lost.map(|loss| loss.why.as_str()).or(is_told.then_some(TOLD_BY_DLQ));
        Ok(why.map(|why| Cause::Dropped { why: why.into() }))
    }

    async fn find_loss(&mut self, job: &Job, group: &str, sample: &Sample) -> Result<Option<Loss>, WatchError> {
        let admin = &job.place.admin;
        let asked = match self.asked.take().filter(|asked| asked.after == *sample && asked.at.elapsed() < KEPT) {
            Some(asked) => asked,
            None => Asked { brokers: broker_facts(admin).await?, at: Instant::now(), after: sample.clone() },
        };
        Ok(losses_under(admin, &self.asked.insert(asked).brokers, group).await?.into_iter().next())
    }
}
