//! Pure functions that advise the user on a paused or finished replay.
//!
//! Following the advice must never duplicate or lose a message. It therefore suggests `includeReplayed` only together with
//! specific offsets, and never for messages that a consumer may still receive.

use crate::api::outcome::Reason;
use crate::api::{Action, DLQReplay, DLQReplayStatus, FIELD_MANAGER_FLAG, Progress, Watch, clip, conditions};
use crate::runtime::plural::pluralize;
use kube::ResourceExt;

const STALLED: &str = "Check that the group's consumers are running. If one is running but receives nothing, restart it, and set share.isolation.level: read_committed in groupConfig so that it does not stall again. A group that already has this setting may be stuck on aborted records: see docs/reference/replay-states.md";
const GROUP_WAS_EMPTY: &str = "GroupWasEmpty: the group's start offset moved past some messages while it had no members, so they may have been skipped; check whether its offsets were reset";

/// Appends advice to the message of `Succeeded`. If the result is too long, `message` is truncated and the advice is not.
pub fn append_to(message: &str, reason: Reason, status: &DLQReplayStatus, object: &DLQReplay) -> String {
    let sentences = match reason {
        Reason::Suspended => vec![resume(object)],
        _ if reason.is_final() && object.spec.action == Action::Replay => after_finish(reason, status, object),
        _ => Vec::new(),
    };
    let advice: String = sentences.iter().flat_map(|sentence| [". ", sentence]).collect();
    clip(message, conditions::MAX_MESSAGE_CHARS.saturating_sub(advice.chars().count())) + &advice
}

pub fn resume(object: &DLQReplay) -> String {
    let name = kubectl_args(object);
    format!(
        "To resume: kubectl redrive resume {name}, or kubectl patch dlqreplay {name} {FIELD_MANAGER_FLAG} --type merge -p \"spec: {{suspend: false}}\""
    )
}

fn after_finish(reason: Reason, status: &DLQReplayStatus, object: &DLQReplay) -> Vec<String> {
    let progress = status.progress.clone().unwrap_or_default();
    let watch = status.watch.clone().unwrap_or_default();
    let mut sentences = Vec::new();
    if watch.group_was_empty {
        sentences.push(GROUP_WAS_EMPTY.into());
    }
    sentences.extend(unsettled(&progress, &watch));
    if reason == Reason::NoneSettled && watch.active {
        sentences.push(STALLED.into());
    }
    if progress.returned > 0 && reason != Reason::MessagesReturned {
        sentences.push(returned(&progress));
    }
    if progress.expired > 0 {
        sentences.push(format!("Increase the target topic's retention. {}", resend_unprocessed("expired")));
    }
    if progress.uncertain > 0 {
        sentences.push(uncertain(&watch));
    }
    sentences.extend(replay_remaining(reason, &progress, object));
    sentences
}

fn unsettled(progress: &Progress, watch: &Watch) -> Option<String> {
    let count = progress.unsettled.filter(|count| *count > 0)?;
    let advice = match (watch.active, &watch.doubt) {
        (true, None) => format!(
            "{count} sent <message has|messages have> not settled yet (status.unsettled). Do not send <it|them> again: Redrive keeps watching <it|them> and updates this status"
        ),
        (true, Some(_)) => format!(
            "It is unknown whether {count} sent <message was|messages were> processed (status.watch says why). Do not send <it|them> again yet: the group may still receive <it|them>"
        ),
        (false, _) => format!(
            "It is unknown whether {count} sent <message was|messages were> processed (status.watch says why). {}",
            resend_unprocessed("unsettled")
        ),
    };
    Some(pluralize(count.unsigned_abs(), &advice))
}

fn returned(progress: &Progress) -> String {
    let count = progress.returned;
    pluralize(
        count.unsigned_abs(),
        &format!("{count} <message was|messages were> dead-lettered again (status.returned)"),
    )
}

fn uncertain(watch: &Watch) -> String {
    let remedy =
        if watch.active { "Wait until the group has moved past them".into() } else { resend_unprocessed("uncertain") };
    format!("Only consumers with read_uncommitted may receive the uncertain messages. {remedy}")
}

fn resend_unprocessed(status_field: &str) -> String {
    format!(
        "Once the group has caught up, check in your application which messages in status.{status_field} were not processed, and replay only those, using selection.offsets with selection.includeReplayed"
    )
}

fn replay_remaining(reason: Reason, progress: &Progress, object: &DLQReplay) -> Option<String> {
    // A message that fails on another topic may become another group's dead letter, which this queue cannot replay.
    let has_target_topic = object.spec.target.as_ref().is_some_and(|target| target.topic.is_some());
    let returned_here = if has_target_topic { 0 } else { progress.returned };
    let intro = match reason {
        // The messages for these reasons already include a remedy.
        Reason::LedgerLost | Reason::TargetChanged | Reason::Failed | Reason::Blocked => return None,
        _ if progress.sent + progress.uncertain == 0 && reason != Reason::Interrupted => return None,
        Reason::DLQGone => "Recreate the ShareGroupDLQ, then replay the remaining messages",
        _ if returned_here > 0 => "Fix the consumer, then replay the returned and remaining messages",
        _ if progress.returned > 0 => "Fix the consumer, then replay the remaining messages",
        Reason::NoneSettled | Reason::Unsettled => "Fix the cause, then replay the remaining messages",
        _ => "To replay the remaining messages",
    };
    let replayable = progress.remaining + returned_here;
    if replayable <= 0 {
        return None;
    }
    let name = kubectl_args(object);
    let mut advice = format!("{intro}: kubectl redrive rest {name}, or {}", without_plugin(object));
    if object.spec.selection.as_ref().is_some_and(|selection| selection.limit.is_some()) {
        advice += &format!(". Lower its limit to {replayable}");
    }
    Some(advice)
}

/// Explains how to replay the remainder with a manifest. If the selection may have `includeReplayed`, reusing it unchanged
/// would resend what this replay sent.
fn without_plugin(object: &DLQReplay) -> &'static str {
    let preview = object.status.as_ref().and_then(|status| status.preview.as_ref());
    let uses_other_preview = preview.is_some_and(|preview| preview.quotes.is_some());
    if uses_other_preview || object.spec.selection.as_ref().is_some_and(|selection| selection.include_replayed) {
        "create a new DLQReplay with the preview's selection and target, and list status.sent and status.uncertain in selection.excludeOffsets"
    } else {
        "create a new DLQReplay with the same selection and target, which skips the messages already sent"
    }
}

fn kubectl_args(object: &DLQReplay) -> String {
    format!("{} -n {}", object.name_any(), object.namespace().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn advise(message: &str, progress: Progress, active: bool, include_replayed: bool) -> String {
        let spec =
            json!({"dlqRef": {"name": "q"}, "action": "Replay", "selection": {"includeReplayed": include_replayed}});
        let object = DLQReplay::new("try", serde_json::from_value(spec).expect("a spec"));
        let progress = Some(Progress { sent: 25, ..progress });
        let watch = Some(Watch { active, ..Watch::default() });
        append_to(
            message,
            Reason::Unsettled,
            &DLQReplayStatus { progress, watch, ..DLQReplayStatus::default() },
            &object,
        )
    }

    #[test]
    fn resending_is_advised_only_by_offset_after_watch_ends() {
        let open = Progress { unsettled: Some(15), uncertain: 2, ..Progress::default() };
        let watched = advise("stopped", open.clone(), true, false);
        assert!(!watched.contains("includeReplayed") && !watched.contains("new DLQReplay"), "{watched}");
        assert!(advise("stopped", open, false, false).contains("selection.offsets with selection.includeReplayed"));
    }

    #[test]
    fn exclusion_advice_survives_truncation() {
        let message = advise(&"ä".repeat(4096), Progress { remaining: 5, ..Progress::default() }, false, true);
        assert!(message.ends_with("in selection.excludeOffsets"), "{message}");
        assert_eq!(message.chars().count(), conditions::MAX_MESSAGE_CHARS);
    }
}
