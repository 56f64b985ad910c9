//! Publishes Events for changes to `status.autoReplay`.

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
    let object = object.object_reference();
    let events = &context.events;
    if let Some(run) = &after.last_run
        && before.last_run.as_ref().is_none_or(|last| last.name != run.name)
    {
        events.normal(&object, "AutoReplayStarted", ACTION, format!("created DLQReplay {}", run.name));
    }
    if after.state != before.state {
        match after.state {
            State::Blocked | State::NoConsumer | State::ReplayPaused => {
                events.warning(&object, "AutoReplayBlocked", ACTION, &after.message);
            }
            State::BackingOff => events.normal(&object, "AutoReplayBackingOff", ACTION, &after.message),
            _ => {}
        }
    }
    if after.held > before.held {
        let count = after.held;
        let problems = after.holds.iter().map(|hold| hold.problem.as_str()).collect::<Vec<_>>().join(", ");
        let note =
            format!("{count} <message is|messages are> held by {problems}. Check, then replay or dismiss <it|them>");
        events.warning(&object, "MessagesParked", ACTION, pluralize(count, &note));
    }
    let count = after.parked - after.held;
    if count > before.parked - before.held {
        let note = format!(
            "{count} <message has|messages have> reached spec.autoReplay.maxAttempts and <is|are> parked. Fix the cause and \
             replay <it|them>, or dismiss <it|them>"
        );
        events.warning(&object, "MessagesParked", ACTION, pluralize(count, &note));
    }
}
