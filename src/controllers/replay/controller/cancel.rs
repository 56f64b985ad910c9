//! A cancel, or a deletion, of a DLQReplay that no task runs: answered in time also where Kafka is silent or the
//! ShareGroupDLQ in trouble. Of one that runs the run itself hears.

use super::{Controller, Guarded, ReconcileError, SOON};
use crate::api::DLQReplay;
use crate::api::outcome::Reason;
use crate::controllers::replay::start;
use crate::controllers::replay::status::watch;
use futures::future::BoxFuture;
use kube::runtime::controller::Action;
use kube::runtime::reflector::ObjectRef;
use kube::{Resource, ResourceExt};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// From when a cancel is seen: time for the ledger to be asked what was sent.
const PATIENCE: Duration = Duration::from_secs(3);
const LOOK: Duration = Duration::from_millis(200);

const UNHEARD: &str = "cancelled, and nothing more is sent. What the operator before had sent last can't be found out yet: status.sent is as it was told then, and told anew once that is known. Nothing of it is sent again before";

/// When each cancel was seen first, by uid.
#[derive(Default)]
pub struct Cancels(Mutex<HashMap<String, Instant>>);

impl Cancels {
    fn seen(&self, object: &DLQReplay) -> Instant {
        let mut seen = self.0.lock();
        *seen.entry(object.uid().unwrap_or_default()).or_insert_with(Instant::now)
    }

    pub fn forget(&self, object: &DLQReplay) {
        self.0.lock().remove(&object.uid().unwrap_or_default());
    }
}

impl Controller {
    /// Does the work, but no longer than a user who cancels can wait.
    pub(super) async fn unless_cancelled(
        &self,
        object: &DLQReplay,
        work: BoxFuture<'_, Result<Action, ReconcileError>>,
    ) -> Result<Action, ReconcileError> {
        if !object.spec.cancel {
            return tokio::select! {
                done = work => done,
                // Looked at anew, it is known as cancelled from the beginning.
                () = self.until_cancelled(object) => Ok(Action::requeue(Duration::ZERO)),
            };
        }
        let deadline = self.cancels.seen(object) + PATIENCE;
        match timeout_at(deadline, work).await {
            // Not taken up yet: tried again as long as there is time.
            Ok(Ok(_)) if !self.runs.is_running(object) && Instant::now() < deadline => Ok(Action::requeue(SOON)),
            Ok(done) if done.is_err() || self.runs.is_running(object) => done,
            // Of one that has ended in the meantime the API server does not take this.
            _ => {
                let mut object = object.clone();
                // For the next owner, which finds out.
                object.status.iter_mut().for_each(|status| status.sent_truncated = None);
                self.finish(&object, Reason::Cancelled, UNHEARD).await
            }
        }
    }

    async fn until_cancelled(&self, object: &DLQReplay) {
        let (uid, name) = (object.uid().unwrap_or_default(), start::name_of(object));
        let is_cancelled = |now: Arc<Guarded>| now.0.as_ref().is_ok_and(|now| now.spec.cancel);
        let mut limits = tokio::time::interval(LOOK);
        while !self.find(&uid, &name).is_none_or(is_cancelled) {
            limits.tick().await;
        }
    }

    /// Running replays hear what users want whatever else is waited for. Deleting one is a cancel: neither the watch nor the
    /// status need tell of it, as of one that is paused nothing is written.
    pub(super) async fn follow_users(&self) -> Infallible {
        let mut limits = tokio::time::interval(LOOK);
        loop {
            limits.tick().await;
            self.runs.apply_spec(|uid, name| self.find(uid, name));
            let is_watched = |now: Arc<Guarded>| now.0.as_ref().is_ok_and(watch::is_active);
            self.watches.retain(|uid, name| self.find(uid, name).is_some_and(is_watched));
        }
    }

    /// The object, unless it is deleted. `name`: with its namespace.
    fn find(&self, uid: &str, name: &str) -> Option<Arc<Guarded>> {
        let (namespace, name) = name.split_once('/')?;
        let reference = ObjectRef::<Guarded>::new(name).within(namespace);
        let is_there =
            |now: &Arc<Guarded>| now.uid().as_deref() == Some(uid) && now.meta().deletion_timestamp.is_none();
        self.stores.iter().filter_map(|store| store.get(&reference)).find(is_there)
    }
}
