//! Finds the later replay that took over what a finished replay left. No I/O.

use super::status;
use redrive_api::{Action, DLQReplay, Selection};

#[derive(Clone, Copy, Debug)]
pub struct Successor<'r> {
    /// The latest replay or dismissal that took any of the messages.
    pub replay: &'r DLQReplay,
    /// How many messages no later replay has taken, because of their filters.
    pub left: i64,
}

/// Returns `None` if `earlier` left nothing, or if no object in `all` has taken any of it.
pub fn successor<'r>(earlier: &DLQReplay, all: &'r [DLQReplay]) -> Option<Successor<'r>> {
    let left = status::left_over(earlier);
    if left == 0 || !status::is_finished(earlier) {
        return None;
    }
    let later: Vec<_> = all.iter().filter(|other| takes_from(other, earlier)).collect();
    let replay = later.iter().copied().max_by_key(|other| status::start_time(other))?;
    if later.iter().any(|other| is_unfiltered(other)) {
        return Some(Successor { replay, left: 0 });
    }
    // Selections can overlap, so only the messages that were handled add up.
    let handled: i64 = later.iter().map(|other| handled(other)).sum();
    let largest = later.iter().map(|other| status::progress(other).selected).max().unwrap_or(0);
    Some(Successor { replay, left: (left - handled.max(largest)).max(0) })
}

fn takes_from(other: &DLQReplay, earlier: &DLQReplay) -> bool {
    let has_effect = status::is_running(other) || handled(other) > 0;
    // A replay to another topic leaves the messages open.
    let has_same_goal = other.spec.action == Action::Dismiss || target_topic(other) == target_topic(earlier);
    status::has_started_after(other, earlier) && has_effect && has_same_goal && selects_remainder(other, earlier)
}

fn selects_remainder(other: &DLQReplay, earlier: &DLQReplay) -> bool {
    let Some(selection) = &other.spec.selection else {
        // Without filters, a preview takes everything that is open at that time, unless its token comes from elsewhere.
        let ended = earlier.status.as_ref().and_then(|status| status.completion_time.as_ref());
        let is_fresh = |preview: &redrive_api::Preview| ended.is_some_and(|ended| preview.taken_at >= *ended);
        return status::preview(other).is_some_and(|preview| preview.quotes.is_none() && is_fresh(preview));
    };
    // The unconfirmed messages of a replay are not among those that it left, unless it selected only such messages.
    let is_same_kind = !selection.unconfirmed || earlier.spec.selection.as_ref().is_some_and(|own| own.unconfirmed);
    is_same_kind
        && selection.remainder_of.is_some()
        && [&earlier.metadata.uid, &earlier.metadata.name].contains(&&selection.remainder_of)
}

fn is_unfiltered(replay: &DLQReplay) -> bool {
    let selection = replay.spec.selection.clone().unwrap_or_default();
    Selection { remainder_of: None, ..selection } == Selection::default()
}

fn handled(replay: &DLQReplay) -> i64 {
    let progress = status::progress(replay);
    progress.sent + progress.dismissed.unwrap_or(0)
}

fn target_topic(replay: &DLQReplay) -> Option<&str> {
    replay.spec.target.as_ref()?.topic.as_deref()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures::replay;
    use serde_json::{Value, json};

    fn left_after(later: &[DLQReplay]) -> Option<i64> {
        let stopped = replay("a", json!({}), "MessagesReturned", json!({"sent": 10, "returned": 5, "remaining": 100}));
        successor(&stopped, later).map(|successor| successor.left)
    }

    fn rest(selection: Value, sent: i64) -> DLQReplay {
        replay("b", json!({"selection": selection}), "AllSettled", json!({"selected": sent, "sent": sent}))
    }

    #[test]
    fn rest_takes_over_by_uid_or_name() {
        assert_eq!(left_after(&[rest(json!({"remainderOf": "uid-a"}), 105)]), Some(0));
        assert_eq!(left_after(&[rest(json!({"remainderOf": "a"}), 90)]), Some(0));
    }

    #[test]
    fn filtered_rest_leaves_the_others() {
        let unsent = rest(json!({"remainderOf": "a", "returned": false}), 100);
        let spec = json!({"action": "Dismiss", "selection": {"remainderOf": "a", "returned": true}});
        let dismissal = replay("c", spec, "Dismissed", json!({"selected": 5, "dismissed": 5}));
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
            replay("b", json!({"selection": selection}), "Blocked", json!({"selected": 105})),
            replay("b", json!({"selection": selection, "action": "Preview"}), "AwaitingReplay", json!({})),
            replay("b", json!({"selection": selection, "target": {"topic": "x"}}), "AllSettled", json!({"sent": 105})),
        ];
        assert_eq!(left_after(&others), None);
    }
}
