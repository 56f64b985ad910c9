//! Conditions that follow the Kubernetes API conventions: one per type, with a transition time that
//! changes only with the status.

use super::{Condition, Time, clip};
use std::fmt;

// Queues only.
pub const SUPPORTED: &str = "Supported";
pub const TOPIC_READY: &str = "TopicReady";
pub const GROUP_CONFIGURED: &str = "GroupConfigured";
pub const SCHEMAS_READY: &str = "SchemasReady";
pub const REPLAYABLE: &str = "Replayable";
pub const VERIFIED: &str = "Verified";
pub const READY: &str = "Ready";
pub const DEGRADED: &str = "Degraded";

// DLQReplay only.
pub const PREVIEWED: &str = "Previewed";
pub const SUCCEEDED: &str = "Succeeded";
pub const COMPLETE: &str = "Complete";
pub const FAILED: &str = "Failed";
pub const FINISHED: &str = "Finished";
pub const INTERRUPTED: &str = "Interrupted";

// Queues and DLQReplay.
pub const SUSPENDED: &str = "Suspended";
pub const RECONCILING: &str = "Reconciling";
pub const STALLED: &str = "Stalled";

/// Maximum characters in a condition message. A status holds eleven conditions and must stay below 64
/// KiB.
pub const MAX_MESSAGE_CHARS: usize = 2048;

/// The three values of a condition's status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::IntoStaticStr)]
pub enum ConditionStatus {
    True,
    False,
    Unknown,
}

impl ConditionStatus {
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

impl From<bool> for ConditionStatus {
    fn from(value: bool) -> Self {
        if value { Self::True } else { Self::False }
    }
}

/// Sets the condition of the given type in place. `lastTransitionTime` becomes `now` only if the
/// status changes or the condition is new. A long message is truncated.
pub fn set(
    conditions: &mut Vec<Condition>,
    type_: &str,
    status: ConditionStatus,
    reason: impl fmt::Display,
    message: &str,
    generation: Option<i64>,
    now: &Time,
) {
    let existing = conditions
        .iter_mut()
        .find(|condition| condition.type_ == type_);
    let unchanged = existing
        .as_ref()
        .filter(|condition| condition.status == status.as_str());
    let condition = Condition {
        last_transition_time: unchanged
            .map_or(now, |condition| &condition.last_transition_time)
            .clone(),
        message: clip(message, MAX_MESSAGE_CHARS),
        observed_generation: generation,
        reason: reason.to_string(),
        status: status.as_str().to_owned(),
        type_: type_.to_owned(),
    };
    match existing {
        Some(existing) => *existing = condition,
        None => conditions.push(condition),
    }
}

/// Removes the condition of the given type.
pub fn remove(conditions: &mut Vec<Condition>, type_: &str) {
    conditions.retain(|condition| condition.type_ != type_);
}

/// Returns the condition of the given type.
pub fn find<'a>(conditions: &'a [Condition], type_: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.type_ == type_)
}

/// Whether the condition of the given type exists and is True.
pub fn is_true(conditions: &[Condition], type_: &str) -> bool {
    find(conditions, type_).is_some_and(|condition| condition.status == "True")
}

/// Whether a queue is Ready and can read its topic. An application's topic can be missing or
/// unreadable without making its queue unready, so that the application's releases go on.
pub fn is_usable(conditions: &[Condition]) -> bool {
    is_true(conditions, READY)
        && find(conditions, TOPIC_READY).is_none_or(|topic| topic.status != "False")
}

#[cfg(test)]
mod tests {
    use super::{ConditionStatus::*, *};
    use jiff::Timestamp;

    fn at(second: i64) -> Time {
        Time(Timestamp::UNIX_EPOCH + jiff::SignedDuration::from_secs(second))
    }

    #[test]
    fn transition_time_changes_only_with_status() {
        let mut conditions = Vec::new();
        let rows = [
            (1, False, "TopicMissing", 1),
            (2, False, "CreationNotAllowed", 1),
            (3, True, "Exists", 3),
            (4, True, "Created", 3),
            (5, Unknown, "KafkaUnreachable", 5),
        ];
        for (second, status, reason, expected) in rows {
            set(
                &mut conditions,
                READY,
                status,
                reason,
                "",
                Some(second),
                &at(second),
            );
            let [condition] = conditions.as_slice() else {
                panic!("one condition per type: {conditions:?}")
            };
            assert_eq!(
                condition.last_transition_time,
                at(expected),
                "after {reason}"
            );
            assert_eq!(
                (condition.status.as_str(), condition.reason.as_str()),
                (status.as_str(), reason)
            );
            assert_eq!(condition.observed_generation, Some(second));
        }
    }

    #[test]
    fn conditions_keep_their_order() {
        let mut conditions = Vec::new();
        for type_ in [READY, STALLED, READY] {
            set(&mut conditions, type_, True, "Exists", "", None, &at(1));
        }
        assert_eq!(
            conditions
                .iter()
                .map(|c| c.type_.as_str())
                .collect::<Vec<_>>(),
            [READY, STALLED]
        );
        assert!(is_true(&conditions, STALLED) && !is_true(&conditions, SUSPENDED));
        remove(&mut conditions, STALLED);
        assert_eq!(find(&conditions, STALLED), None);
    }

    #[test]
    fn long_message_is_truncated() {
        let mut conditions = Vec::new();
        set(
            &mut conditions,
            READY,
            True,
            "Exists",
            &"x".repeat(100_000),
            None,
            &at(1),
        );
        assert_eq!(conditions[0].message.chars().count(), MAX_MESSAGE_CHARS);
    }
}
