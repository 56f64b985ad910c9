//! Logs the changes to `status.autoReplay`, and publishes Events for them.

use crate::api::text::pluralize;
use crate::api::{AutoReplayState as State, AutoReplayStatus, QueueResource};
use crate::controllers::context::Context;

const ACTION: &str = "AutoReplay";

pub fn publish(
    context: &Context,
    object: &dyn QueueResource,
    before: Option<&AutoReplayStatus>,
    after: &AutoReplayStatus,
) {
    let before = before.cloned().unwrap_or_default();
    let (namespace, queue) = (object.queue_namespace(), object.queue_name());
    let object = object.object_reference();
    let events = &context.events;
    let warn = |reason: &str, note: &str| {
        tracing::warn!(namespace, queue, reason, "{note}");
        events.warning(&object, reason, ACTION, note);
    };

    if let Some(run) = &after.last_run
        && before
            .last_run
            .as_ref()
            .is_none_or(|last| last.name != run.name)
    {
        events.normal(
            &object,
            "AutoReplayStarted",
            ACTION,
            format!("created DLQReplay {}", run.name),
        );
    }

    if after.state != before.state {
        match after.state {
            State::Blocked | State::NoConsumer | State::ReplayPaused => {
                warn("AutoReplayBlocked", &after.message)
            }
            State::BackingOff | State::StillFailing => {
                tracing::info!(
                    namespace,
                    queue,
                    after.waiting,
                    "backing off: {}",
                    after.message
                );
                events.normal(&object, "AutoReplayBackingOff", ACTION, &after.message);
            }
            State::WaitingForConsumer
            | State::WaitingForReplay
            | State::QueueNotReady
            | State::Paused
            | State::Suspended => {
                tracing::info!(
                    namespace,
                    queue,
                    after.waiting,
                    "postponing automatic replay: {}",
                    after.message
                );
            }
            _ => {}
        }
    }

    if after.held > before.held {
        let count = after.held;
        let problems = after
            .holds
            .iter()
            .map(|hold| hold.problem.as_str())
            .collect::<Vec<_>>()
            .join(", ");
        let note = format!(
            "{count} <message is|messages are> held by {problems}. Check, then replay or dismiss \
             <it|them>"
        );
        warn("MessagesParked", &pluralize(count, &note));
    }

    let count = after.parked - after.held;
    if count > before.parked - before.held {
        let note = format!(
            "{count} <message has|messages have> reached spec.autoReplay.maxAttempts and <is|are> \
             parked. Fix the cause and replay <it|them>, or dismiss <it|them>"
        );
        warn("MessagesParked", &pluralize(count, &note));
    }
}
