//! Automatic replay: creates a DLQReplay when a queue's messages are due, as a CronJob creates Jobs.
//!
//! This is the last stage of a reconcile before the status is written. This file observes and applies; the modules are pure.

mod decision;
pub mod events;
mod manifest;
mod message;
mod runs;
mod schedule;
#[cfg(test)]
mod tests;

use self::decision::{Decision, Inputs};
use self::runs::ReplaySummary;
use super::CONTROLLER;
use super::plan::{Plan, StatusUpdate};
use crate::api::{AutoReplayState, AutoReplayStatus, DLQReplay, ShareGroupDLQ};
use crate::controllers::context::Context;
use crate::runtime::{FIELD_MANAGER, now};
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::json;
use std::time::Duration;

/// How often a queue is reconciled while its automatic replay runs, and the shortest interval at which it polls for failures.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Whether the queue has automatic replay, or had it until now. Other queues skip this stage.
pub fn applies_to(object: &ShareGroupDLQ) -> bool {
    object.spec.auto_replay.is_some() || previous_status(object).is_some()
}

/// Returns how often to check for new dead letters. A delay below the resync interval would otherwise have no effect.
pub fn resync_interval(object: &ShareGroupDLQ, resync: Duration) -> Duration {
    let Some(policy) = &object.spec.auto_replay else { return resync };
    Duration::from_millis(policy.delay.as_millis().unsigned_abs()).max(POLL_INTERVAL).min(resync)
}

/// Starts, cancels and deletes automatic replays, and puts the new status into `plan`. Returns when to reconcile again.
pub async fn reconcile(context: &Context, object: &ShareGroupDLQ, plan: &mut Plan) -> Option<Duration> {
    let api = context.namespaced::<DLQReplay>(&object.namespace().unwrap_or_default());
    let has_work = decision::has_work(object, plan.count.as_deref());
    let replays = match if has_work { read_replays(context, &api, object).await } else { Ok(Vec::new()) } {
        Ok(replays) => replays,
        Err(error) => {
            log_error(context, "read the last automatic replay", &error);
            return Some(POLL_INTERVAL);
        }
    };
    let is_ready = plan.checks.ready().is_true();
    let has_consumer = if has_work && is_ready { has_consumer(context, object).await } else { None };
    let inputs = Inputs { object, count: plan.count.as_deref(), replays: &replays, is_ready, has_consumer, now: now() };
    let decision = decision::decide(&inputs);
    if !context.leadership.is_held() {
        return None;
    }
    let status = apply(context, &api, decision).await;
    let requeue = status.as_ref().and_then(requeue_delay);
    plan.auto_replay = status.map_or(StatusUpdate::Clear, |status| StatusUpdate::Set(Box::new(status)));
    requeue
}

fn previous_status(object: &ShareGroupDLQ) -> Option<&AutoReplayStatus> {
    object.status.as_ref()?.auto_replay.as_deref()
}

/// Returns the queue's replays and dismissals. Only the API server can tell a deleted run from one that is not cached yet.
async fn read_replays(
    context: &Context,
    api: &Api<DLQReplay>,
    object: &ShareGroupDLQ,
) -> kube::Result<Vec<ReplaySummary>> {
    let queue = object.name_any();
    let mut replays = context.replays.of_queue(&object.namespace().unwrap_or_default(), &queue, ReplaySummary::new);
    if let Some(run) = previous_status(object).and_then(runs::unfinished)
        && replays.iter().all(|replay| replay.name != run.name)
        && let Some(replay) = api.get_opt(&run.name).await?
        && replay.spec.dlq_ref.name == queue
    {
        replays.extend(ReplaySummary::new(&replay));
    }
    replays.sort_by(|a, b| (a.run, &a.name).cmp(&(b.run, &b.name)));
    Ok(replays)
}

/// Returns `None` if the group cannot be described.
async fn has_consumer(context: &Context, object: &ShareGroupDLQ) -> Option<bool> {
    let settings = context.connections.last_resolved(&object.namespace().unwrap_or_default(), &object.spec.kafka)?;
    let group = context.clusters.admin(&settings).share_group(&object.spec.group_id).await;
    let group = group.inspect_err(|error| log_error(context, "describe the group", error)).ok()?;
    Some(group.is_some_and(|group| !group.members.is_empty()))
}

/// Returns the status to report. The next reconcile retries whatever fails.
async fn apply(context: &Context, api: &Api<DLQReplay>, decision: Decision) -> Option<AutoReplayStatus> {
    let cancel = Patch::Merge(json!({"spec": {"cancel": true}}));
    let params = PatchParams { field_manager: Some(FIELD_MANAGER.into()), ..PatchParams::default() };
    for name in &decision.cancel {
        if let Err(error) = api.patch(name, &params, &cancel).await {
            log_unless_gone(context, "cancel an automatic replay", &error);
        }
    }
    for name in &decision.delete {
        if let Err(error) = api.delete(name, &DeleteParams::default()).await {
            log_unless_gone(context, "delete an old automatic replay", &error);
        }
    }
    let status = decision.status?;
    let Some(replay) = decision.create else { return Some(status) };
    let params = PostParams { field_manager: Some(FIELD_MANAGER.into()), ..PostParams::default() };
    match api.create(&params, &replay).await {
        Ok(_) => Some(decision::after_creation(status, &replay)),
        // An earlier reconcile created it. The numbered name keeps a stale cache from starting two runs.
        Err(kube::Error::Api(response)) if response.code == 409 => Some(decision::after_creation(status, &replay)),
        Err(error) => {
            log_error(context, "create an automatic replay", &error);
            Some(decision::after_failed_creation(status, &error.to_string()))
        }
    }
}

fn requeue_delay(status: &AutoReplayStatus) -> Option<Duration> {
    if status.state == AutoReplayState::Running {
        return Some(POLL_INTERVAL);
    }
    let millis_left = status.next_run_time.as_ref()?.0.as_millisecond() - now();
    Some(Duration::from_millis(u64::try_from(millis_left).unwrap_or(0) + 1))
}

fn log_unless_gone(context: &Context, action: &str, error: &kube::Error) {
    if !matches!(error, kube::Error::Api(response) if response.is_not_found()) {
        log_error(context, action, error);
    }
}

fn log_error(context: &Context, action: &str, error: &impl std::fmt::Display) {
    tracing::warn!(%error, "cannot {action}");
    context.metrics.failed(CONTROLLER, "AutoReplay");
}
