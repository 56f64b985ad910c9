//! Decides whether a running replay without recent updates is a reason to worry. No I/O.

use super::Exit;
use crate::api::{Cluster, Liveness, OPERATOR_TIMEOUT, status};
use jiff::{SignedDuration, Timestamp};
use redrive_api::DLQReplay;
use redrive_api::outcome::Reason;
use std::time::Duration;

/// How long a replay may go without an update before the operator is checked. The time must be
/// longer than the default step timeout.
const QUIET_AFTER: Duration = Duration::from_secs(90);
/// By default, a step waits this many step timeouts for a consumer to join.
const CONSUMER_WAIT_FACTOR: i32 = 5;

/// Returns whether the replay has gone without an update for long enough to check on the operator.
pub fn is_quiet(replay: &DLQReplay, idle: Duration) -> bool {
    match status::reason(replay) {
        _ if Exit::for_replay(replay) != Exit::StillRunning => false,
        _ if !status::is_observed(replay) => idle > OPERATOR_TIMEOUT,
        // The status does not change while a replay waits for one of these.
        Some(
            Reason::WaitingForReplay
            | Reason::WaitingForDLQ
            | Reason::DLQNotReady
            | Reason::KafkaUnreachable,
        ) => false,
        _ => idle > QUIET_AFTER,
    }
}

/// Returns the warning for a quiet replay, unless it is only waiting for its consumers.
pub fn warning(cluster: &Cluster, replay: &DLQReplay, liveness: Liveness) -> Option<String> {
    is_alarming(replay, liveness, Timestamp::now()).then(|| {
        format!(
            "No recent updates. Check that the operator is running:   {}",
            cluster.command("check")
        )
    })
}

fn is_alarming(replay: &DLQReplay, liveness: Liveness, now: Timestamp) -> bool {
    match liveness {
        Liveness::Responding => false,
        Liveness::Silent => true,
        Liveness::Unknown => !status::is_observed(replay) || !is_within_step(replay, now),
    }
}

fn is_within_step(replay: &DLQReplay, now: Timestamp) -> bool {
    let canary = &replay.spec.canary;
    let consumer_wait = canary
        .consumer_wait_seconds
        .unwrap_or(canary.step_timeout_seconds * CONSUMER_WAIT_FACTOR);
    let deadline = replay
        .status
        .as_ref()
        .and_then(|status| status.step.as_ref()?.deadline.as_ref());
    deadline.is_some_and(|deadline| {
        now.duration_since(deadline.0) < SignedDuration::from_secs(consumer_wait.into())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures::replay;
    use serde_json::json;

    #[test]
    fn long_step_alarms_only_without_an_operator() {
        let mut waiting = replay("a", json!({}), "Settling", json!({}));
        let step = json!({"number": 1, "size": 9, "sent": 9, "settled": 0, "returned": 0, "deadline": "2026-12-24T13:00:00Z"});
        waiting.status.as_mut().expect("a status").step =
            serde_json::from_value(step).expect("a step");
        assert!(is_quiet(&waiting, Duration::from_mins(10)));
        for (liveness, time, expected) in [
            (Liveness::Responding, "12:10", false),
            (Liveness::Silent, "12:10", true),
            (Liveness::Unknown, "12:10", false),
            (Liveness::Unknown, "13:04", false),
            (Liveness::Unknown, "13:06", true),
        ] {
            let now = format!("2026-12-24T{time}Z").parse().expect("a time");
            assert_eq!(
                is_alarming(&waiting, liveness, now),
                expected,
                "{liveness:?} at {time}"
            );
        }
    }
}
