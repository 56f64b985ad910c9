//! Ends the reconcile of either kind of queue: writes the status, publishes Events, and schedules
//! the next resync.

use super::auto_replay;
use super::plan::checks::Checks;
use super::stages::Stages;
use super::status::{count_failure, publish_events};
use crate::api::{QueueResource, ShareGroupDLQStatus};
use crate::controllers::context::Context;
use crate::controllers::error::ReconcileError;
use crate::runtime::object::is_missing;
use futures::future::BoxFuture;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio::time::timeout;

const MAX_STATUS_WRITES: usize = 32;
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

/// What a reconcile has found.
pub struct Report<'a> {
    /// The status that the API server has.
    pub current: Option<&'a ShareGroupDLQStatus>,
    pub status: &'a ShareGroupDLQStatus,
    pub checks: &'a Checks,
    /// Whether Kafka could not be observed.
    pub is_retry: bool,
}

pub enum Reported<K> {
    Written(K),
    Unchanged,
    /// The object was deleted, recreated or changed, so nothing was reported.
    Outdated,
}

pub struct Reporter {
    context: Arc<Context>,
    write_permits: Semaphore,
    /// The start time, to which all resyncs are aligned.
    started_at: Instant,
}

impl Reporter {
    pub fn new(context: Arc<Context>) -> Self {
        Self {
            context,
            write_permits: Semaphore::new(MAX_STATUS_WRITES),
            started_at: Instant::now(),
        }
    }

    /// Runs `write` only if the status has changed.
    pub async fn report<K>(
        &self,
        object: &dyn QueueResource,
        report: Report<'_>,
        write: BoxFuture<'_, kube::Result<K>>,
    ) -> Result<Reported<K>, ReconcileError> {
        let context = &self.context;
        let _events_guard = context.events.delay_for_status_write();
        let _permit = self.write_permits.acquire().await;
        // A process that lost the lease must not overwrite the new leader's status.
        if !context.leadership.is_held() {
            return Err(ReconcileError::LeaseLost);
        }

        count_failure(context, report.checks);
        let reported = if report.current == Some(report.status) {
            Reported::Unchanged
        } else {
            match timeout(STATUS_TIMEOUT, write).await {
                Ok(Ok(written)) => Reported::Written(written),
                Ok(Err(kube::Error::Api(response)))
                    if is_missing(&response) || response.is_conflict() =>
                {
                    return Ok(Reported::Outdated);
                }
                Ok(Err(error)) => return Err(ReconcileError::StatusWriteFailed(Box::new(error))),
                Err(_) => return Err(ReconcileError::ApiTimeout),
            }
        };
        publish_events(context, object, report);
        Ok(reported)
    }

    /// Returns the time until the next resync, or until automatic replay is due.
    pub fn resync_delay(&self, object: &dyn QueueResource, stages: &Stages) -> Duration {
        let interval = auto_replay::resync_interval(object, self.context.config.resync());
        until_next_resync(interval, self.started_at.elapsed())
            .min(stages.next_run.unwrap_or(interval))
    }
}

/// Aligns resyncs to multiples of the interval, so that the Kafka requests of all objects can be
/// batched.
fn until_next_resync(resync: Duration, elapsed: Duration) -> Duration {
    let offset = elapsed.as_millis() % resync.as_millis().max(1);
    resync.saturating_sub(Duration::from_millis(u64::try_from(offset).unwrap_or(0)))
}
