//! Publishes Events for changes to the Ready and Degraded conditions.

use crate::api::{Condition, QueueResource, ShareGroupDLQStatus, conditions};
use crate::controllers::context::Context;

/// Publishes an Event when Ready changes, and on every retry while Kafka is unreachable. The retries form one Event series.
pub fn publish_ready(
    context: &Context,
    object: &dyn QueueResource,
    current: Option<&ShareGroupDLQStatus>,
    ready: &Condition,
    is_retry: bool,
) {
    let is_healthy = ready.status == "True";
    if !is_retry && !has_changed(current, ready, is_healthy) {
        return;
    }
    let object = object.object_reference();
    let reason = &ready.reason;
    let message = ready.message.as_str();
    if is_healthy {
        context.events.normal(&object, reason, "Reconcile", message);
    } else if is_retry {
        context.events.recurring_warning(&object, reason, "Reconcile", message);
    } else {
        context.events.warning(&object, reason, "Reconcile", message);
    }
}

/// Degraded needs its own Event because most warnings do not change Ready.
pub fn publish_degraded(
    context: &Context,
    object: &dyn QueueResource,
    current: Option<&ShareGroupDLQStatus>,
    degraded: &Condition,
) {
    if degraded.status == "True" && has_changed(current, degraded, false) {
        context.events.warning(&object.object_reference(), &degraded.reason, "Warn", degraded.message.as_str());
    }
}

/// A first condition that is healthy does not count as a change, because the actions already published their own Events.
fn has_changed(current: Option<&ShareGroupDLQStatus>, condition: &Condition, is_healthy: bool) -> bool {
    let before = current.and_then(|status| conditions::find(&status.conditions, &condition.type_));
    before.map_or(!is_healthy, |before| content(before) != content(condition))
}

fn content(condition: &Condition) -> [&str; 3] {
    [&condition.status, &condition.reason, &condition.message]
}
