//! Turns checks into conditions, Events and error metrics.

mod events;

use super::auto_replay;
use super::plan::checks::{Checks, is_pending};
use super::reporter::Report;
use crate::api::conditions::{self, ConditionStatus};
use crate::api::{DlqReason as Reason, QueueResource, ShareGroupDLQStatus, Time};
use crate::controllers::context::Context;
use crate::controllers::supervisor::INTERNAL_ERROR;
use crate::runtime::apply_status;
use kube::core::NamespaceResourceScope;
use kube::{Resource, ResourceExt};
use serde::de::DeserializeOwned;
use std::fmt::Debug;

/// `now` alone never changes the status, because a condition's transition time moves only with its
/// status.
pub fn set_conditions(
    status: &mut ShareGroupDLQStatus,
    checks: &Checks,
    generation: Option<i64>,
    now: &Time,
) {
    status.observed_generation = generation;
    let degraded = conditions::find(&status.conditions, conditions::DEGRADED);
    let has_known_degraded = degraded.is_some_and(|before| before.status != "Unknown");
    for planned in checks.conditions() {
        // Keep the last known warnings until Kafka is reachable again.
        if has_known_degraded
            && planned.type_ == conditions::DEGRADED
            && planned.status == ConditionStatus::Unknown
        {
            continue;
        }
        conditions::set(
            &mut status.conditions,
            planned.type_,
            planned.status,
            planned.reason,
            &planned.message,
            generation,
            now,
        );
    }
    if checks.schemas.is_none() {
        status
            .conditions
            .retain(|condition| condition.type_ != conditions::SCHEMAS_READY);
    }
}

/// Publishes the changes from the current status to the new one.
pub fn publish_events(context: &Context, object: &dyn QueueResource, report: Report<'_>) {
    let Report {
        current,
        status,
        checks,
        is_retry,
    } = report;
    let condition = |type_| conditions::find(&status.conditions, type_);
    // A severe warning also appears in Ready, but its Event is published for Degraded.
    let reason = checks.ready().reason;
    let is_warning = checks.ready().is_true() && checks.is_severe(reason);
    let has_event = !is_pending(reason) && !checks.ready().is_tolerated() && !is_warning;
    if has_event && let Some(ready) = condition(conditions::READY) {
        events::publish_ready(context, object, current, ready, is_retry);
    }
    if let Some(degraded) = condition(conditions::DEGRADED) {
        events::publish_degraded(context, object, current, degraded);
    }
    if let Some(replayable) = condition(conditions::REPLAYABLE) {
        events::publish_replayable(context, object, current, replayable);
    }
    if let Some(note) = context.protections.update(object) {
        tracing::warn!(
            namespace = object.queue_namespace(),
            queue = object.queue_name(),
            "{note}"
        );
        context.events.warning(
            &object.object_reference(),
            "ProtectionRemoved",
            "Reconcile",
            note,
        );
    }
    if let Some(current) = current {
        events::publish_deleted_messages(context, object, current, status);
        events::publish_gaps(context, object, current, status);
        events::publish_failure_rate(context, object, current, status);
    }
    if current != Some(status)
        && let Some(after) = &status.auto_replay
    {
        auto_replay::events::publish(
            context,
            object,
            current.and_then(|status| status.auto_replay.as_deref()),
            after,
        );
    }
}

pub fn count_failure(context: &Context, checks: &Checks) {
    let ready = checks.ready();
    if !ready.is_true() && !ready.is_tolerated() && !is_pending(ready.reason) {
        context
            .metrics
            .failed(checks.kind.singular(), &ready.reason.to_string());
    }
}

/// Sets Ready to Unknown, until a reconcile succeeds again.
pub async fn write_internal_error<K>(
    context: &Context,
    object: &impl ResourceExt,
) -> kube::Result<()>
where
    K: QueueResource
        + Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + Debug
        + DeserializeOwned,
{
    let queue = context
        .namespaced::<K>(&object.namespace().unwrap_or_default())
        .get(&object.name_any())
        .await?;
    let mut status = queue.queue_status().cloned().unwrap_or_default();
    conditions::set(
        &mut status.conditions,
        conditions::READY,
        ConditionStatus::Unknown,
        Reason::InternalError,
        INTERNAL_ERROR,
        queue.meta().generation,
        &Time(jiff::Timestamp::now()),
    );
    apply_status(&context.client, &queue, queue.resource_version(), &status)
        .await
        .map(drop)
}
