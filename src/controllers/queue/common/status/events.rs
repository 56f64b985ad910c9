//! Publishes Events for changes to a queue's conditions and failure rate, and for open messages
//! that were deleted or lost.

use crate::api::text::counted;
use crate::api::{Condition, QueueResource, ShareGroupDLQStatus, conditions};
use crate::controllers::context::Context;

/// Publishes an Event when Ready changes, and on every retry while Kafka is unreachable. The
/// retries form one Event series.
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
        context
            .events
            .recurring_warning(&object, reason, "Reconcile", message);
    } else {
        context
            .events
            .warning(&object, reason, "Reconcile", message);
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
        context.events.warning(
            &object.object_reference(),
            &degraded.reason,
            "Warn",
            degraded.message.as_str(),
        );
    }
}

pub fn publish_replayable(
    context: &Context,
    object: &dyn QueueResource,
    current: Option<&ShareGroupDLQStatus>,
    replayable: &Condition,
) {
    if replayable.status == "False" && has_changed(current, replayable, false) {
        context.events.warning(
            &object.object_reference(),
            "NotReplayable",
            "Warn",
            replayable.message.as_str(),
        );
    }
}

pub fn publish_failure_rate(
    context: &Context,
    object: &dyn QueueResource,
    before: &ShareGroupDLQStatus,
    after: &ShareGroupDLQStatus,
) {
    let [before, after] =
        [before, after].map(|status| status.backlog.as_ref()?.failure_rate.as_deref());
    let [was_raised, is_raised] =
        [before, after].map(|rate| rate.is_some_and(|rate| rate.raised_since.is_some()));
    let Some(percent) = after.and_then(|rate| rate.percent) else {
        return;
    };
    if was_raised == is_raised {
        return;
    }

    let note = format!("{percent}% of the group's live traffic fails");
    tracing::info!(
        namespace = object.queue_namespace(),
        queue = object.queue_name(),
        is_raised,
        "{note}"
    );
    let object = object.object_reference();
    if is_raised {
        context
            .events
            .warning(&object, "FailureRateHigh", "Count", note);
    } else {
        context
            .events
            .normal(&object, "FailureRateNormal", "Count", note);
    }
}

pub fn publish_deleted_messages(
    context: &Context,
    object: &dyn QueueResource,
    before: &ShareGroupDLQStatus,
    after: &ShareGroupDLQStatus,
) {
    let (Some(topic), Some(backlog)) = (&before.topic, &before.backlog) else {
        return;
    };
    let expired = after
        .backlog
        .as_ref()
        .and_then(|backlog| backlog.expired)
        .unwrap_or(0)
        - backlog.expired.unwrap_or(0);
    if expired > 0 {
        let note = format!(
            "{} expired unhandled in {}",
            counted(expired, "open message"),
            topic.name
        );
        tracing::warn!(
            namespace = object.queue_namespace(),
            queue = object.queue_name(),
            "{note}"
        );
        context.events.warning(
            &object.object_reference(),
            "DeadLettersExpired",
            "Count",
            note,
        );
    }
}

pub fn publish_gaps(
    context: &Context,
    object: &dyn QueueResource,
    before: &ShareGroupDLQStatus,
    after: &ShareGroupDLQStatus,
) {
    let [before, after] = [before, after].map(|status| {
        let recording = status.recording.as_ref();
        recording.map_or(&[][..], |recording| &recording.gaps)
    });
    for gap in after {
        let is_known = before.iter().any(|known| {
            (known.cause, &known.from, known.messages) == (gap.cause, &gap.from, gap.messages)
        });
        if !is_known {
            let note = gap.to_string();
            tracing::warn!(
                namespace = object.queue_namespace(),
                queue = object.queue_name(),
                "{note}"
            );
            context
                .events
                .warning(&object.object_reference(), "DeadLettersLost", "Count", note);
        }
    }
}

/// A first condition that is healthy does not count as a change, because the actions already
/// published their own Events.
fn has_changed(
    current: Option<&ShareGroupDLQStatus>,
    condition: &Condition,
    is_healthy: bool,
) -> bool {
    let before = current.and_then(|status| conditions::find(&status.conditions, &condition.type_));
    before.map_or(!is_healthy, |before| content(before) != content(condition))
}

fn content(condition: &Condition) -> [&str; 3] {
    [&condition.status, &condition.reason, &condition.message]
}
