//! Pure functions that advise the user on a paused or finished replay.
//!
//! Following the advice must never duplicate or lose a message, so it never suggests resending a message that a consumer may
//! still receive. It names selection fields in prose, because YAML that is mistyped in flow style drops a filter silently.

use crate::api::outcome::Reason;
use crate::api::text::pluralize;
use crate::api::{
    Action, DLQReplay, DLQReplayStatus, Diagnosis, FIELD_MANAGER_FLAG, Progress, QueueKind, Tolerance, Watch, clip,
    conditions,
};
use kube::ResourceExt;

/// Leaves room for the start of the message, which gives the cause.
const MAX_ADVICE_CHARS: usize = conditions::MAX_MESSAGE_CHARS - 256;
const STALLED: &str = "Check that the group's consumers are running. If one is running but receives nothing, restart it, and set share.isolation.level: read_committed in groupConfig so that it does not stall again. A group that already has this setting may be stuck on aborted records: see docs/reference/replay-states.md";
const NOT_COMMITTING: &str = "Check the application's log. It may be stuck on a replayed message, which blocks the live traffic of that partition. It may also commit less often than commitIntervalSeconds says, or only once more records arrive";
const GROUP_WAS_EMPTY: &str = "GroupWasEmpty: the group's start offset moved past some messages while it may have had no members, so they may have been skipped; check whether its offsets were reset";

/// Appends advice to the message of `Succeeded`. If the result is too long, `message` is truncated and the advice is not.
pub fn append_to(message: &str, reason: Reason, status: &DLQReplayStatus, object: &DLQReplay) -> String {
    let sentences = match reason {
        Reason::Suspended => vec![resume(object)],
        _ if reason.is_final() && object.spec.action == Action::Replay => after_finish(reason, status, object),
        Reason::Dismissed => status.progress.iter().filter_map(|progress| other_open(progress, object)).collect(),
        _ => Vec::new(),
    };
    // A sentence is kept whole or left out, because a command that is cut short would select more messages.
    let mut advice = String::new();
    for sentence in sentences {
        if advice.chars().count() + sentence.chars().count() <= MAX_ADVICE_CHARS {
            advice += ". ";
            advice += &sentence;
        }
    }
    let room = conditions::MAX_MESSAGE_CHARS.saturating_sub(advice.chars().count());
    clip(message, room) + &advice
}

/// Replaces the advice at the end of the object's `message` with that for a new status.
pub fn revise(message: &str, reason: Reason, status: &DLQReplayStatus, object: &DLQReplay) -> String {
    let before = append_to("", reason, &object.status.clone().unwrap_or_default(), object);
    let after = append_to("", reason, status, object);
    // An outdated CRD drops the new status field, so the message may have been revised already.
    let cause = message.strip_suffix(&after).or_else(|| message.strip_suffix(&before)).unwrap_or(message);
    append_to(cause, reason, status, object)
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
    if watch.group_was_empty && reason != Reason::Unconfirmed {
        sentences.push(GROUP_WAS_EMPTY.into());
    }
    sentences.extend(unsettled(&progress, &watch));
    if reason == Reason::NoneSettled && watch.active {
        sentences.push(if is_share_group(object) { STALLED } else { NOT_COMMITTING }.into());
    }
    if progress.returned > 0 && !matches!(reason, Reason::MessagesReturned | Reason::WithinTolerance) {
        sentences.push(returned(&progress));
    }
    if progress.expired > 0 {
        sentences.push("Increase the target topic's retention".into());
    }
    sentences.extend(unconfirmed(reason, &progress, &watch, object));
    sentences.extend(next_steps(reason, status, object));
    sentences.extend(other_open(&progress, object));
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
        // The watch ends with unsettled messages only if the ledger cannot list them as unconfirmed.
        (false, _) => format!(
            "It is unknown whether {count} sent <message was|messages were> processed (status.watch says why). Once the group has caught up, check in your application which messages in status.unsettled were not processed, and replay only those, using selection.offsets with selection.includeReplayed"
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

fn unconfirmed(reason: Reason, progress: &Progress, watch: &Watch, object: &DLQReplay) -> Option<String> {
    let count = progress.unconfirmed.filter(|count| *count > 0)?;
    let mut sentences = Vec::new();
    if progress.uncertain > 0 {
        let reach = if is_share_group(object) {
            "Only consumers with read_uncommitted may receive the uncertain messages"
        } else {
            "The uncertain messages have probably arrived, because most applications read uncommitted records"
        };
        sentences.push(reach.to_owned());
        if watch.active {
            sentences.push("Wait until the group has moved past them".into());
            return Some(sentences.join(". "));
        }
    }
    // Sending to another topic does not close a message, and a lost ledger no longer knows which ones were sent.
    if has_target_topic(object) || reason == Reason::LedgerLost {
        sentences.push(format!(
            "Check in your application whether the {count} unconfirmed <message was|messages were> processed"
        ));
    } else {
        let name = queue_argument(object);
        let namespace = object.namespace().unwrap_or_default();
        let send = format!("kubectl redrive replay {name} -n {namespace} --unconfirmed");
        let dismiss = format!("kubectl redrive dismiss {name} -n {namespace} --unconfirmed");
        let replay = object.name_any();
        sentences.push(format!(
            "{count} <message is|messages are> unconfirmed and <stays|stay> open. Check in your application whether <it was|they were> processed. To send <it|them> again: {send} --remainder-of {replay}; to close <it|them>: {dismiss} --remainder-of {replay} (in a DLQReplay: selection.unconfirmed with selection.remainderOf)"
        ));
    }
    Some(pluralize(count.unsigned_abs(), &sentences.join(". ")))
}

/// What to do about the returned and the remaining messages.
fn next_steps(reason: Reason, status: &DLQReplayStatus, object: &DLQReplay) -> Vec<String> {
    if let Some(later) = &status.continued_by {
        return vec![format!("DLQReplay {later} has since taken over the messages that this one left")];
    }
    let progress = status.progress.clone().unwrap_or_default();
    if object.auto_replay_run().is_some() {
        return automatic_retry(&progress, object).into_iter().collect();
    }
    let intro = match reason {
        // The messages for these reasons already include a remedy.
        Reason::LedgerLost | Reason::TargetChanged | Reason::Failed | Reason::Blocked => return Vec::new(),
        _ if progress.sent + progress.uncertain == 0 && reason != Reason::Interrupted => return Vec::new(),
        Reason::DLQGone => "Recreate the queue, then replay the remaining messages",
        Reason::WithinTolerance => return handle_returned(object).into_iter().collect(),
        _ if progress.returned > 0 => return after_returns(Diagnosis::of(&object.spec, status), &progress, object),
        Reason::NoneSettled | Reason::Unsettled | Reason::Unconfirmed => {
            "Fix the cause, then replay the remaining messages"
        }
        _ => "To replay the remaining messages",
    };
    replay_remainder(intro, &progress, object).into_iter().collect()
}

/// A user who dismissed what an automatic replay left would discard messages that have attempts left.
fn automatic_retry(progress: &Progress, object: &DLQReplay) -> Option<String> {
    let name = queue_argument(object);
    let namespace = object.namespace().unwrap_or_default();
    (progress.returned + progress.remaining > 0).then(|| {
        format!(
            "While spec.autoReplay is set, the messages that are left are retried until they are parked: kubectl redrive show {name} -n {namespace}"
        )
    })
}

fn after_returns(diagnosis: Diagnosis, progress: &Progress, object: &DLQReplay) -> Vec<String> {
    let returned_and = if has_target_topic(object) { "" } else { "returned and " };
    let fix_consumer = |prefix: &str| {
        replay_remainder(
            &format!("{prefix} the consumer, then replay the {returned_and}remaining messages"),
            progress,
            object,
        )
    };
    let mut sentences = Vec::new();
    match diagnosis {
        Diagnosis::Consumer => sentences.extend(fix_consumer("Fix")),
        Diagnosis::Messages { tolerance } => {
            sentences.push("Nearly all messages settled, so the returned ones are probably at fault".into());
            sentences.extend(handle_returned(object));
            sentences.extend(edit_returned(object));
            sentences.extend(tolerate(tolerance, progress, object));
        }
        Diagnosis::Unclear => {
            sentences.push("Check whether the consumer or the returned messages are at fault".into());
            sentences.extend(handle_returned(object));
            sentences.extend(tolerate(Diagnosis::cautious_tolerance(&object.spec, progress), progress, object));
            sentences.extend(fix_consumer("Or fix"));
        }
    }
    sentences
}

fn handle_returned(object: &DLQReplay) -> Option<String> {
    if has_target_topic(object) {
        return None;
    }
    let name = queue_argument(object);
    let namespace = object.namespace().unwrap_or_default();
    let inspect = format!("kubectl redrive messages {name} -n {namespace} --returned");
    let dismiss = format!("kubectl redrive dismiss {name} -n {namespace} --returned");
    let replay = object.name_any();
    Some(format!(
        "The returned messages stay open (status.returned). To inspect them: {inspect} --remainder-of {replay}; to close them: {dismiss} --remainder-of {replay} (in a DLQReplay: selection.returned with selection.remainderOf)"
    ))
}

fn edit_returned(object: &DLQReplay) -> Option<String> {
    let advice = "To repair them, replay them with spec.edit, or with the plugin's edit command";
    (!has_target_topic(object)).then(|| advice.into())
}

fn tolerate(tolerance: Tolerance, progress: &Progress, object: &DLQReplay) -> Option<String> {
    if progress.remaining <= 0 {
        return None;
    }
    let name = kubectl_args(object);
    let command = format!("kubectl redrive rest {name} --skip-returned --tolerate");
    Some(format!(
        "To send the others despite further returns: {command} {tolerance} (in a DLQReplay: canary.maxReturned)"
    ))
}

fn replay_remainder(intro: &str, progress: &Progress, object: &DLQReplay) -> Option<String> {
    // A message that fails on another topic may become another group's dead letter, which this queue cannot replay.
    let returned_here = if has_target_topic(object) { 0 } else { progress.returned };
    if progress.remaining + returned_here <= 0 {
        return None;
    }
    let name = kubectl_args(object);
    let replay = object.name_any();
    let same = if object.spec.edit.is_some() { "target and edit," } else { "target" };
    Some(format!(
        "{intro}: kubectl redrive rest {name}, or create a DLQReplay with the same {same} and selection.remainderOf set to {replay}"
    ))
}

fn other_open(progress: &Progress, object: &DLQReplay) -> Option<String> {
    let count = progress.other_open.filter(|count| *count > 0)?;
    let name = queue_argument(object);
    let namespace = object.namespace().unwrap_or_default();
    let advice = format!(
        "{count} other <message was|messages were> open when this replay finished: kubectl redrive show {name} -n {namespace}"
    );
    Some(pluralize(count.unsigned_abs(), &advice))
}

/// Names the queue in a plugin command. A bare name is ambiguous if both kinds have it.
fn queue_argument(object: &DLQReplay) -> String {
    let queue = &object.spec.dlq_ref;
    match queue.kind {
        QueueKind::ShareGroupDLQ => queue.name.clone(),
        QueueKind::ConsumerGroupDLQ => format!("cgdlq/{}", queue.name),
    }
}

fn is_share_group(object: &DLQReplay) -> bool {
    object.spec.dlq_ref.kind == QueueKind::ShareGroupDLQ
}

fn has_target_topic(object: &DLQReplay) -> bool {
    object.spec.target.as_ref().is_some_and(|target| target.topic.is_some())
}

fn kubectl_args(object: &DLQReplay) -> String {
    format!("{} -n {}", object.name_any(), object.namespace().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn advise(reason: Reason, message: &str, progress: Progress, active: bool) -> String {
        let spec = json!({"dlqRef": {"name": "q"}, "action": "Replay"});
        let mut object = DLQReplay::new("try", serde_json::from_value(spec).expect("a spec"));
        object.metadata.namespace = Some("shop".into());
        let progress = Some(Progress { sent: 120, ..progress });
        let watch = Some(Watch { active, ..Watch::default() });
        append_to(message, reason, &DLQReplayStatus { progress, watch, ..DLQReplayStatus::default() }, &object)
    }

    #[test]
    fn resending_is_not_advised_while_a_consumer_may_receive_the_messages() {
        let open = Progress { unsettled: Some(15), uncertain: 2, unconfirmed: Some(2), ..Progress::default() };
        let watched = advise(Reason::Unsettled, "stopped", open.clone(), true);
        assert!(!watched.contains("includeReplayed") && !watched.contains("--unconfirmed"), "{watched}");
        let ended = advise(Reason::Unsettled, "stopped", Progress { unsettled: Some(0), ..open }, false);
        assert!(ended.contains("replay q -n shop --unconfirmed") && ended.contains("selection.unconfirmed"), "{ended}");
    }

    #[test]
    fn advice_after_returns_follows_the_ratio() {
        let stopped = |settled, remaining| {
            let progress = Progress { settled, returned: 120 - settled, remaining, ..Progress::default() };
            advise(Reason::MessagesReturned, "stopped", progress, false)
        };
        let poison = stopped(119, 30);
        assert!(poison.contains("rest try -n shop --skip-returned --tolerate 5%"), "{poison}");
        assert!(poison.contains("dismiss q -n shop --returned --remainder-of try"), "{poison}");
        assert!(!poison.contains("consumer"), "{poison}");
        assert!(!stopped(119, 0).contains("redrive rest"), "only the bad message is left to send");
        let broken = stopped(0, 30);
        assert!(broken.contains("Fix the consumer") && !broken.contains("dismiss"), "{broken}");
    }

    #[test]
    fn automatic_replay_asks_for_no_action() {
        let spec = json!({"dlqRef": {"name": "q"}, "action": "Replay"});
        let mut object = DLQReplay::new("q-auto-1", serde_json::from_value(spec).expect("a spec"));
        object.labels_mut().insert(crate::api::AUTO_REPLAY_RUN.into(), "1".into());
        let progress = Some(Progress { sent: 10, returned: 10, remaining: 5, ..Progress::default() });
        let status = DLQReplayStatus { progress, ..DLQReplayStatus::default() };
        for reason in [Reason::MessagesReturned, Reason::WithinTolerance] {
            let message = append_to("ended", reason, &status, &object);
            assert!(
                message.contains("retried") && !message.contains("dismiss") && !message.contains("rest"),
                "{message}"
            );
        }
    }

    #[test]
    fn success_names_what_is_still_open() {
        let progress = Progress { settled: 118, returned: 2, other_open: Some(291), ..Progress::default() };
        let message = advise(Reason::WithinTolerance, "done", progress, false);
        assert!(message.contains("messages q -n shop --returned") && message.contains("291 other"), "{message}");
        assert!(!message.contains("redrive rest"), "{message}");
    }

    #[test]
    fn advice_survives_truncation() {
        let progress = Progress { remaining: 5, ..Progress::default() };
        let message = advise(Reason::Unsettled, &"ä".repeat(4096), progress, false);
        assert!(message.ends_with("selection.remainderOf set to try"), "{message}");
        assert_eq!(message.chars().count(), conditions::MAX_MESSAGE_CHARS);
    }
}
