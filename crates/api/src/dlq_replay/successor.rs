//! Finds the later replay that took over what a finished replay left.

use super::replay_status::{is_finished, progress, target_topic};
use super::{Action, DLQReplay, Preview, Selection};
use jiff::Timestamp;

#[derive(Clone, Copy, Debug)]
pub struct Successor<'r> {
    /// The replay or dismissal that took the last of the messages, or else the latest that took
    /// any.
    pub replay: &'r DLQReplay,
    /// How many messages no later replay has taken, because of their filters.
    pub left: i64,
}

/// Returns `None` if `earlier` left nothing, or if no object in `all` has taken any of it.
pub fn successor<'r>(
    earlier: &DLQReplay,
    all: impl IntoIterator<Item = &'r DLQReplay>,
) -> Option<Successor<'r>> {
    let left = left_over(earlier);
    if left == 0 || !is_finished(earlier) {
        return None;
    }
    let later: Vec<_> = all
        .into_iter()
        .filter(|other| takes_from(other, earlier))
        .collect();
    // Once one replay has taken everything, those after it are about other messages.
    if let Some(replay) = later
        .iter()
        .copied()
        .filter(|other| is_unfiltered(other))
        .min_by_key(|other| start_time(other))
    {
        // If it selected fewer, others with filters had taken the rest before it, and it may have
        // taken none.
        if progress(replay).selected >= left || replay.spec.selection.is_some() {
            return Some(Successor { replay, left: 0 });
        }
    }
    let later: Vec<_> = later
        .into_iter()
        .filter(|other| other.spec.selection.is_some())
        .collect();
    let replay = later
        .iter()
        .copied()
        .max_by_key(|other| start_time(other))?;
    // Selections can overlap, so only the messages that were handled add up.
    let handled: i64 = later.iter().map(|other| handled(other)).sum();
    let largest = later
        .iter()
        .map(|other| progress(other).selected)
        .max()
        .unwrap_or(0);
    Some(Successor {
        replay,
        left: (left - handled.max(largest)).max(0),
    })
}

fn takes_from(other: &DLQReplay, earlier: &DLQReplay) -> bool {
    let has_effect = !is_finished(other) || handled(other) > 0;
    // A replay to another topic leaves the messages open.
    let has_same_goal =
        other.spec.action == Action::Dismiss || target_topic(other) == target_topic(earlier);
    let has_same_direction = other.spec.reopen == earlier.spec.reopen;
    has_started_after(other, earlier)
        && has_same_direction
        && has_effect
        && has_same_goal
        && selects_remainder(other, earlier)
}

fn selects_remainder(other: &DLQReplay, earlier: &DLQReplay) -> bool {
    let Some(selection) = &other.spec.selection else {
        // Without filters, a preview takes everything that is open at that time, unless its token
        // comes from elsewhere.
        let ended = earlier
            .status
            .as_ref()
            .and_then(|status| status.completion_time.as_ref());
        let is_fresh = |preview: &Preview| ended.is_some_and(|ended| preview.taken_at >= *ended);
        return other
            .status
            .as_ref()
            .and_then(|status| status.preview.as_ref())
            .is_some_and(|preview| preview.quotes.is_none() && is_fresh(preview));
    };
    // The unconfirmed messages of a replay are not among those that it left, unless it selected
    // only such messages.
    let is_same_kind = !selection.unconfirmed
        || earlier
            .spec
            .selection
            .as_ref()
            .is_some_and(|own| own.unconfirmed);
    is_same_kind
        && selection.remainder_of.is_some()
        && [&earlier.metadata.uid, &earlier.metadata.name].contains(&&selection.remainder_of)
}

fn is_unfiltered(replay: &DLQReplay) -> bool {
    let selection = replay.spec.selection.clone().unwrap_or_default();
    Selection {
        remainder_of: None,
        ..selection
    } == Selection::default()
}

/// Returns how many messages the replay has sent, dismissed or reopened.
pub fn handled(replay: &DLQReplay) -> i64 {
    let progress = progress(replay);
    progress.sent + progress.dismissed.or(progress.reopened).unwrap_or(0)
}

/// Returns how many messages the replay left unsent or got back. Later replays may have handled
/// them since.
pub fn left_over(replay: &DLQReplay) -> i64 {
    let progress = progress(replay);
    progress.remaining + progress.returned + progress.skipped
}

/// Returns the start time, or the creation time if the replay has not started.
pub fn start_time(replay: &DLQReplay) -> Option<Timestamp> {
    let started = replay
        .status
        .as_ref()
        .and_then(|status| status.start_time.as_ref());
    started
        .or(replay.metadata.creation_timestamp.as_ref())
        .map(|time| time.0)
}

/// Returns whether `other` is another replay or dismissal of the same queue that did not start
/// before `replay`.
pub fn has_started_after(other: &DLQReplay, replay: &DLQReplay) -> bool {
    other.metadata.uid != replay.metadata.uid
        && other.metadata.namespace == replay.metadata.namespace
        && other.spec.dlq_ref == replay.spec.dlq_ref
        && other.spec.action.handles_messages()
        && start_time(other) >= start_time(replay)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Progress;
    use serde_json::{Value, json};

    fn replay(name: &str, mut spec: Value, counts: Value) -> DLQReplay {
        spec["dlqRef"] = json!({"name": "orders"});
        spec["action"] = spec.get("action").cloned().unwrap_or("Replay".into());
        let mut progress = json!(Progress::default());
        progress
            .as_object_mut()
            .expect("an object")
            .extend(counts.as_object().expect("an object").clone());
        let finished = |type_, status| json!({"type": type_, "status": status, "reason": "Cancelled", "message": "", "lastTransitionTime": "2026-12-24T12:00:00Z"});
        let status = json!({"conditions": [finished("Succeeded", "False"), finished("Finished", "True")], "progress": progress});
        let object = json!({"metadata": {"name": name, "uid": format!("uid-{name}")}, "spec": spec, "status": status});
        serde_json::from_value(object).expect("a DLQReplay")
    }

    fn left_after(later: &[DLQReplay]) -> Option<i64> {
        let stopped = replay(
            "a",
            json!({}),
            json!({"sent": 10, "returned": 5, "remaining": 100}),
        );
        successor(&stopped, later).map(|successor| successor.left)
    }

    fn rest(selection: Value, sent: i64) -> DLQReplay {
        replay(
            "b",
            json!({"selection": selection}),
            json!({"selected": sent, "sent": sent}),
        )
    }

    #[test]
    fn rest_takes_over_by_uid_or_name() {
        assert_eq!(
            left_after(&[rest(json!({"remainderOf": "uid-a"}), 105)]),
            Some(0)
        );
        assert_eq!(
            left_after(&[rest(json!({"remainderOf": "a"}), 90)]),
            Some(0)
        );
    }

    #[test]
    fn filtered_rest_leaves_the_others() {
        let unsent = rest(json!({"remainderOf": "a", "returned": false}), 100);
        let spec =
            json!({"action": "Dismiss", "selection": {"remainderOf": "a", "returned": true}});
        let dismissal = replay("c", spec, json!({"selected": 5, "dismissed": 5}));
        assert_eq!(left_after(std::slice::from_ref(&unsent)), Some(5));
        assert_eq!(left_after(&[unsent, dismissal]), Some(0));
    }

    #[test]
    fn unrelated_and_ineffective_replays_do_not_count() {
        let selection = json!({"remainderOf": "a"});
        let others = [
            rest(json!({"remainderOf": "z"}), 105),
            rest(json!({"limit": 5}), 5),
            rest(json!({"remainderOf": "a", "unconfirmed": true}), 5),
            replay(
                "b",
                json!({"selection": selection}),
                json!({"selected": 105}),
            ),
            replay(
                "b",
                json!({"selection": selection, "action": "Preview"}),
                json!({}),
            ),
            replay(
                "b",
                json!({"selection": selection, "target": {"topic": "x"}}),
                json!({"sent": 105}),
            ),
        ];
        assert_eq!(left_after(&others), None);
    }
}
