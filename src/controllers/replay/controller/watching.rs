//! Looks again and again at a replay that has ended while some of its messages could still settle or come back.

use super::cleanup::time_left;
use super::{Controller, ReconcileError};
use crate::api::outcome::Reason;
use crate::api::{DLQReplay, DLQReplayStatus, ShareGroupDLQ};
use crate::controllers::replay::preview::quote;
use crate::controllers::replay::start::{self, StartError};
use crate::controllers::replay::status::{advice, watch, writer};
use crate::engine::requests;
use crate::engine::settle::post_run::AfterEnd;
use crate::engine::settle::sampler::WatchError;
use futures::FutureExt;
use kube::ResourceExt;
use kube::runtime::controller::Action;
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;

/// Between two looks, in the first minutes after the end and later.
const OFTEN: Duration = Duration::from_secs(1);
const SELDOM: Duration = Duration::from_secs(5);
const FIRST_MINUTES: i64 = 10 * 60_000;
/// A look at many partitions is dear to the brokers: the pause after it is so many times as long, up to a limit.
const REST: u32 = 4;
const LONGEST_REST: Duration = Duration::from_secs(15);

#[derive(Debug, thiserror::Error)]
enum LookError {
    #[error("the ShareGroupDLQ is missing or has no connection to Kafka")]
    Connect,
    #[error("no group was asked what becomes of them")]
    FindGroup,
    #[error("{0}")]
    FindPreview(String),
    #[error("the ledger has no entry of this DLQReplay any more")]
    FindEntry,
    #[error(transparent)]
    Start(#[from] StartError),
    #[error(transparent)]
    Watch(#[from] WatchError),
}

impl LookError {
    fn is_for_good(&self) -> bool {
        matches!(
            self,
            Self::FindEntry
                | Self::FindGroup
                | Self::Watch(WatchError::LoseTopic { .. } | WatchError::MissDeadLetters { .. })
        )
    }
}

/// What is kept from one look to the next, by uid. After a restart it is made anew from status and ledger.
#[derive(Default)]
pub struct Watches(Mutex<HashMap<String, Kept>>);

struct Kept {
    name: String,
    next_look: Instant,
    watcher: Option<AfterEnd>,
}

impl Watches {
    /// `is_watched`: whether the object of that uid and name is still watched.
    pub fn retain(&self, is_watched: impl Fn(&str, &str) -> bool) {
        self.lock().retain(|uid, kept| is_watched(uid, &kept.name));
    }

    fn time_to_look(&self, uid: &str) -> Option<Duration> {
        self.lock().get(uid)?.next_look.checked_duration_since(Instant::now())
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Kept>> {
        self.0.lock()
    }
}

impl Controller {
    pub(super) async fn watch_on(
        &self,
        object: &DLQReplay,
        dlq: Option<&ShareGroupDLQ>,
    ) -> Result<Action, ReconcileError> {
        let (uid, began) = (object.uid().unwrap_or_default(), Instant::now());
        // Each status that is written brings the object here again.
        if let Some(early) = self.watches.time_to_look(&uid) {
            return Ok(Action::requeue(early));
        }
        let mut watcher = self.watches.lock().remove(&uid).and_then(|kept| kept.watcher);
        let mut status = object.status.clone().unwrap_or_default();
        let looked = self.look_after_end(object, dlq, &mut watcher, &mut status).boxed().await;
        let pause = pause(&status, began.elapsed());
        let kept = Kept { name: start::name_of(object), next_look: Instant::now() + pause, watcher };
        self.watches.lock().insert(uid, kept);
        let (reason, happened) = looked.unwrap_or_else(|error| match error.is_for_good() {
            true => watch::give_up(&mut status, &error.to_string()),
            false => watch::held_up(&status, &error.to_string()),
        });
        self.tell_watched(object, status, reason, &happened).await?;
        Ok(Action::requeue(time_left(object).map_or(pause, |left| left.min(pause))))
    }

    async fn look_after_end(
        &self,
        object: &DLQReplay,
        dlq: Option<&ShareGroupDLQ>,
        watcher: &mut Option<AfterEnd>,
        status: &mut DLQReplayStatus,
    ) -> Result<(Reason, String), LookError> {
        let dlq = dlq.ok_or(LookError::Connect)?;
        let watcher = match watcher {
            Some(watcher) => watcher,
            None => watcher.insert(self.begin_watch(object, dlq, status).boxed().await?),
        };
        watcher.reconnect(requests::way(dlq));
        let stopped = watch::stopped(status);
        let finding = watcher.look(stopped.0, requests::state(Some(dlq))).await?;
        watch::follow(status, &finding);
        Ok(finding.revised.unwrap_or(stopped))
    }

    async fn begin_watch(
        &self,
        object: &DLQReplay,
        dlq: &ShareGroupDLQ,
        status: &DLQReplayStatus,
    ) -> Result<AfterEnd, LookError> {
        let _turn = self.limits.at(dlq).await;
        let queue = self.queue_without_topic(dlq).ok_or(LookError::Connect)?;
        let quoted = quote::quoted(&self.stores, object, true).map_err(LookError::FindPreview)?;
        let job = start::unfinished(&self.context, &queue, object, &quoted).await?.ok_or(LookError::FindEntry)?;
        job.settler.as_ref().ok_or(LookError::FindGroup)?;
        let history = job.place.history().await.map_err(StartError::from)?;
        let replay = history.replays.get(&job.start.uid).ok_or(LookError::FindEntry)?;
        Ok(AfterEnd::begin(job, replay, watch::checkpoint(status)).await?)
    }

    async fn tell_watched(
        &self,
        object: &DLQReplay,
        status: DLQReplayStatus,
        reason: Reason,
        happened: &str,
    ) -> Result<(), ReconcileError> {
        let message = advice::add_to(happened, reason, &status, object);
        let written = self.write(object, status, reason, &message).await?;
        if let (Some(before), Some(now)) = (&object.status, &written.status) {
            writer::count(&self.context, before, now);
        }
        if !watch::is_active(&written) {
            self.context.events.normal(&kube::Resource::object_ref(object, &()), "WatchEnded", "Replay", &message);
        }
        Ok(())
    }
}

fn pause(status: &DLQReplayStatus, look: Duration) -> Duration {
    let is_recent = crate::runtime::now() - watch::ended(status) < FIRST_MINUTES;
    (look * REST).clamp(if is_recent { OFTEN } else { SELDOM }, LONGEST_REST)
}
