//! Automatic replay: creates a DLQReplay when a queue's messages are due, as a CronJob creates
//! Jobs.
//!
//! This file observes and applies; `decision` is pure.

mod counts;
mod decision;
pub mod events;
pub mod ledger_loss;
mod manifest;
mod message;
mod pace;
mod reservations;
mod runs;
mod schedule;
#[cfg(test)]
mod tests;

use self::decision::{Decision, Inputs};
use self::runs::ReplaySummary;
use super::observe::snapshot::OpenCount;
use super::plan::StatusUpdate;
use crate::api::{AutoReplayState, AutoReplayStatus, DLQReplay, QueueKind, QueueResource};
use crate::controllers::context::Context;
use crate::controllers::queue_cache::QueueKey;
use crate::controllers::replay_cache::ReplayKey;
use crate::kafka::admin::{Admin, AdminError};
use crate::runtime::FIELD_MANAGER;
use crate::runtime::object::{if_exists, is_missing};
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use redrive_core::time::now;
use serde_json::json;
use std::time::Duration;

/// The shortest interval at which a queue polls for failures.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How often a queue's counts are updated while its automatic replay runs. The end of the run
/// triggers a reconcile.
const RUNNING_INTERVAL: Duration = Duration::from_secs(15);

/// Whether the queue has automatic replay, or had it until now. Other queues skip this stage.
pub fn applies_to(object: &dyn QueueResource) -> bool {
    object.auto_replay().is_some() || previous_status(object).is_some()
}

/// Whether a run is under way or planned, according to the stored status.
pub fn is_busy(object: &dyn QueueResource) -> bool {
    previous_status(object).is_some_and(|status| {
        status.state == AutoReplayState::Running || status.next_run_time.is_some()
    })
}

/// Returns how often to check for new dead letters. A delay below the resync interval would
/// otherwise have no effect.
pub fn resync_interval(object: &dyn QueueResource, resync: Duration) -> Duration {
    let Some(policy) = &object.auto_replay() else {
        return resync;
    };
    Duration::from_millis(policy.delay.as_millis().unsigned_abs())
        .max(POLL_INTERVAL)
        .min(resync)
}

/// Starts, cancels and deletes automatic replays. Returns the new `status.autoReplay`, and when to
/// reconcile again.
pub async fn reconcile(
    context: &Context,
    object: &dyn QueueResource,
    count: Option<&OpenCount>,
    is_ready: bool,
    is_paused: bool,
) -> (StatusUpdate<Box<AutoReplayStatus>>, Option<Duration>) {
    let api = context.namespaced::<DLQReplay>(object.queue_namespace());
    let kind = object.queue_kind();
    let has_work = decision::has_work(object, count);
    let replays = if has_work {
        read_replays(context, &api, object).await
    } else {
        Ok(Vec::new())
    };
    let replays = match replays {
        Ok(replays) => replays,
        Err(error) => {
            log_error(context, kind, "read the last automatic replay", &error);
            return (StatusUpdate::Keep, Some(POLL_INTERVAL));
        }
    };
    let has_consumer = if has_work && is_ready && !is_paused {
        has_consumer(context, object).await
    } else {
        None
    };

    let decision = decision::decide(&Inputs {
        object,
        count,
        replays: &replays,
        is_ready,
        is_paused,
        has_consumer,
        now: now(),
    });
    if !context.leadership.is_held() {
        return (StatusUpdate::Keep, None);
    }

    let Some(status) = apply(context, kind, &api, decision).await else {
        return (StatusUpdate::Clear, None);
    };
    let requeue = requeue_delay(&status, &replays);
    (StatusUpdate::Set(Box::new(status)), requeue)
}

fn previous_status(object: &dyn QueueResource) -> Option<&AutoReplayStatus> {
    object.queue_status()?.auto_replay.as_deref()
}

/// Returns the queue's replays and dismissals. Only the API server can tell a deleted run from one
/// that is not cached yet.
async fn read_replays(
    context: &Context,
    api: &Api<DLQReplay>,
    object: &dyn QueueResource,
) -> kube::Result<Vec<ReplaySummary>> {
    let queue = object.dlq_ref();
    let summarize =
        |replay: &DLQReplay| ReplaySummary::new(replay, object.approval(), jiff::Timestamp::now());
    let mut replays = context
        .replays
        .read(ReplayKey::Queue(QueueKey::of(object)), summarize);
    if let Some(run) = previous_status(object).and_then(runs::unfinished)
        && replays.iter().all(|replay| replay.name != run.name)
        && let Some(replay) = if_exists(api.get(&run.name)).await?
        && replay.spec.dlq_ref == queue
    {
        replays.extend(summarize(&replay));
    }
    replays.sort_by(|a, b| (a.run, &a.name).cmp(&(b.run, &b.name)));
    Ok(replays)
}

/// Returns whether the group has members, or `None` if it cannot be described.
async fn has_consumer(context: &Context, object: &dyn QueueResource) -> Option<bool> {
    let settings = context
        .connections
        .last_resolved(object.queue_namespace(), object.kafka())?;
    let admin = context.clusters.admin(&settings);
    let kind = object.queue_kind();
    let has_members = has_members(&admin, kind, object.group_id()).await;
    has_members
        .inspect_err(|error| log_error(context, kind, "describe the group", error))
        .ok()
}

async fn has_members(admin: &Admin, kind: QueueKind, id: &str) -> Result<bool, AdminError> {
    if kind == QueueKind::ShareGroupDLQ {
        return Ok(admin
            .share_group(id)
            .await?
            .is_some_and(|group| !group.members.is_empty()));
    }
    let Some(group_kind) = admin.group_kind(id).await? else {
        return Ok(false);
    };
    // ACLs can hide the members of a streams group. Without any, the first step stops the replay.
    Ok(admin.group_size(id, group_kind).await? != Some(0))
}

/// Changes, deletes and creates replays as decided, and returns the status to report. The next
/// reconcile retries whatever fails.
async fn apply(
    context: &Context,
    kind: QueueKind,
    api: &Api<DLQReplay>,
    decision: Decision,
) -> Option<AutoReplayStatus> {
    let cancel = Patch::Merge(json!({"spec": {"cancel": true}}));
    let params = PatchParams {
        field_manager: Some(FIELD_MANAGER.into()),
        ..PatchParams::default()
    };
    for name in &decision.cancel {
        if let Err(error) = api.patch(name, &params, &cancel).await {
            log_unless_gone(context, kind, "cancel an automatic replay", &error);
        }
    }
    if let Some((name, limit)) = &decision.new_rate_limit {
        let patch = Patch::Merge(json!({"spec": {"messagesPerSecond": limit}}));
        if let Err(error) = api.patch(name, &params, &patch).await {
            log_unless_gone(
                context,
                kind,
                "change the rate of an automatic replay",
                &error,
            );
        }
    }
    for name in &decision.delete {
        if let Err(error) = api.delete(name, &DeleteParams::default()).await {
            log_unless_gone(context, kind, "delete an old automatic replay", &error);
        }
    }

    let status = decision.status?;
    let Some(replay) = decision.create else {
        return Some(status);
    };
    let params = PostParams {
        field_manager: Some(FIELD_MANAGER.into()),
        ..PostParams::default()
    };
    match api.create(&params, &replay).await {
        Ok(_) => Some(decision::after_creation(status, &replay, now())),
        // An earlier reconcile created this run. The numbered name keeps a stale cache from
        // starting two runs.
        Err(kube::Error::Api(response)) if response.code == 409 => {
            Some(decision::after_creation(status, &replay, now()))
        }
        Err(error) => {
            log_error(context, kind, "create an automatic replay", &error);
            Some(decision::after_failed_creation(status, &error.to_string()))
        }
    }
}

fn requeue_delay(status: &AutoReplayStatus, replays: &[ReplaySummary]) -> Option<Duration> {
    if status.state == AutoReplayState::Running {
        return Some(RUNNING_INTERVAL);
    }
    let next_run = status
        .next_run_time
        .iter()
        .map(|time| time.0.as_millisecond());
    let millis_left = next_run.chain(reservations::next_end(replays)).min()? - now();
    Some(Duration::from_millis(
        u64::try_from(millis_left).unwrap_or(0) + 1,
    ))
}

fn log_unless_gone(context: &Context, kind: QueueKind, action: &str, error: &kube::Error) {
    if !matches!(error, kube::Error::Api(response) if is_missing(response)) {
        log_error(context, kind, action, error);
    }
}

fn log_error(context: &Context, kind: QueueKind, action: &str, error: &impl std::fmt::Display) {
    tracing::warn!(%error, "cannot {action}");
    context.metrics.failed(kind.singular(), "AutoReplay");
}
