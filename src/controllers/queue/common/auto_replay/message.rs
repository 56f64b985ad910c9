//! Words `status.autoReplay.message`. It has no counts or times, which have their own fields.

use crate::api::{AutoReplayState as State, AutoReplayStatus, MAX_QUOTED_CHARS, ProblemKind, clip};

pub fn describe(status: &AutoReplayStatus) -> String {
    let replay = status.replay.as_deref().unwrap_or_default();
    match status.state {
        State::Idle if status.held > 0 => "the messages in holds are not safe to send unattended. \
                                           Check them, then replay or dismiss them"
            .into(),
        State::Idle if status.parked > 0 => "the parked messages get no further attempts. Fix the \
                                             cause and replay them, or dismiss them"
            .into(),
        State::Idle if status.outside_selection > 0 => {
            "spec.autoReplay.selection matches none of the open messages".into()
        }
        State::Idle | State::Unknown => "no message is waiting for an automatic attempt".into(),
        State::Scheduled if status.next_attempt.is_none() => {
            "last attempts wait until the group's traffic has been measured".into()
        }
        State::Scheduled => "the next replay takes every message whose backoff has passed".into(),
        State::StillFailing => {
            "the group fails most of its traffic, so only probes are sent until it recovers".into()
        }
        State::BackingOff => {
            "the last replay's messages returned, so only probes are sent until one succeeds".into()
        }
        State::Running => match &status.pace {
            Some(pace) if pace.other_queue.is_some() => {
                format!("DLQReplay {replay} is {}", pace.describe())
            }
            _ => format!("DLQReplay {replay} is running"),
        },
        State::WaitingForReplay => {
            format!("DLQReplay {replay} belongs to a user, and goes first")
        }
        State::WaitingForConsumer => "replayed messages have not settled, and nothing more is \
                                      sent until they do. If this lasts, check whether the \
                                      consumer is stuck"
            .into(),
        State::Counting => "the open messages are being counted".into(),
        State::Blocked => blocked(replay, status.blocked_by.as_deref().unwrap_or_default()),
        State::NoConsumer => "the group has no consumer. Start one, and the replay follows".into(),
        State::ReplayPaused => {
            format!("DLQReplay {replay} is paused, and no other can start. Resume or cancel it")
        }
        State::QueueNotReady => "the queue is not Ready, or its group or ledger cannot be read. \
                                 See the Ready and Degraded conditions"
            .into(),
        State::Paused => "the queue is paused, so nothing is replayed. See status.pause".into(),
        State::Suspended => "spec.suspend is set, so nothing is replayed".into(),
    }
}

fn blocked(replay: &str, cause: &str) -> String {
    let remedy = if cause == ProblemKind::OtherReaders.name() {
        "Set spec.replayTopic to reach only this group. If the groups that its status names may \
         receive the messages again, add them to spec.autoReplay.allowOtherReaders"
    } else {
        "Fix what its status reports, or replay or dismiss the affected messages yourself"
    };
    format!("DLQReplay {replay} was blocked by {cause}. {remedy}. It is retried automatically")
}

pub fn creation_failed(error: &str) -> String {
    format!(
        "cannot create a DLQReplay: {}. Check the namespace's quotas and admission policies, and \
         that the operator has the RBAC permissions of its version. It is retried automatically",
        clip(error, 2 * MAX_QUOTED_CHARS)
    )
}
