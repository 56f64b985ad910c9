//! What a user is told to do about a replay that is paused or has ended. Pure.
//!
//! Whoever does exactly that must neither send a message twice nor give one up. So `includeReplayed` is named only with the
//! offsets that it is for, and never for messages that a consumer may still take.

use crate::api::outcome::Reason;
use crate::api::{AS_CLI, Action, DLQReplay, DLQReplayStatus, Progress, Watch, clip, conditions};
use crate::runtime::plural::agreeing;
use kube::ResourceExt;

const STALLED: &str = "See that the group's consumers run. Restart one that runs and takes nothing; share.isolation.level: read_committed in groupConfig keeps it from stalling again. A group that has this may be stuck at aborted records: see docs/reference/replay-states.md";
const GROUP_WAS_EMPTY: &str = "GroupWasEmpty: the group's start offset passed some messages while it had no member, so they may have been skipped: see whether somebody altered its offsets";

/// The message of the summary: what happened, then what to do. If it is too long, the advice stays whole.
pub fn add_to(happened: &str, reason: Reason, status: &DLQReplayStatus, object: &DLQReplay) -> String {
    let sentences = match reason {
        Reason::Suspended => vec![resume(object)],
        _ if reason.is_final() && object.spec.action == Action::Replay => after_end(reason, status, object),
        _ => Vec::new(),
    };
    let advice: String = sentences.iter().flat_map(|sentence| [". ", sentence]).collect();
    clip(happened, conditions::LONGEST_MESSAGE.saturating_sub(advice.chars().count())) + &advice
}

pub fn resume(object: &DLQReplay) -> String {
    let name = named(object);
    format!(
        "Go on: kubectl redrive resume {name}, or kubectl patch dlqreplay {name} {AS_CLI} --type merge -p \"spec: {{suspend: false}}\""
    )
}

fn after_end(reason: Reason, status: &DLQReplayStatus, object: &DLQReplay) -> Vec<String> {
    let (progress, watch) = (status.progress.clone().unwrap_or_default(), status.watch.clone().unwrap_or_default());
    let sentences = [
        watch.group_was_empty.then(|| GROUP_WAS_EMPTY.into()),
        unsettled(&progress, &watch),
        (reason == Reason::NoneSettled && watch.active).then(|| STALLED.into()),
        (progress.returned > 0 && reason != Reason::MessagesReturned).then(|| returned(&progress)),
        (progress.expired > 0).then(|| format!("Raise the target's retention. {}", send_again("expired"))),
        (progress.uncertain > 0).then(|| uncertain(&watch)),
        rest(reason, &progress, object),
    ];
    sentences.into_iter().flatten().collect()
}

fn unsettled(progress: &Progress, watch: &Watch) -> Option<String> {
    let count = progress.unsettled.filter(|count| *count > 0)?;
    let told = match (watch.active, &watch.doubt) {
        (true, None) => format!(
            "{count} sent <message is|messages are> still with the consumers (status.unsettled). Do not send <it|them> again: <it is|they are> watched, and this status follows"
        ),
        (true, Some(_)) => format!(
            "Of {count} sent message<|s> it can't be told whether <it is|they are> done (status.watch says why). Do not send <it|them> again yet: the group may still take <it|them>"
        ),
        (false, _) => format!(
            "Of {count} sent message<|s> it can't be told whether <it was|they were> done (status.watch says why). {}",
            send_again("unsettled")
        ),
    };
    Some(agreeing(count.unsigned_abs(), &told))
}

fn returned(progress: &Progress) -> String {
    let letters = agreeing(progress.returned.unsigned_abs(), "<a dead letter|dead letters>");
    format!("{} came back as {letters} (status.returned)", progress.returned)
}

fn uncertain(watch: &Watch) -> String {
    let then = if watch.active { "Wait until the group has passed them".into() } else { send_again("uncertain") };
    format!("Readers with read_uncommitted may get the uncertain messages, others never do. {then}")
}

fn send_again(list: &str) -> String {
    format!(
        "Once the group has caught up, check in your application which of status.{list} were not done, and replay only those: selection.offsets with selection.includeReplayed"
    )
}

fn rest(reason: Reason, progress: &Progress, object: &DLQReplay) -> Option<String> {
    // What fails on another topic may be a dead letter of another group, which no replay of this queue takes.
    let is_elsewhere = object.spec.target.as_ref().is_some_and(|target| target.topic.is_some());
    let back = if is_elsewhere { 0 } else { progress.returned };
    let lead = match reason {
        // Their messages have a way out of their own.
        Reason::LedgerLost | Reason::TargetChanged | Reason::Failed | Reason::Blocked => return None,
        _ if progress.sent + progress.uncertain == 0 && reason != Reason::Interrupted => return None,
        Reason::DLQGone => "With the ShareGroupDLQ in place again, replay the rest",
        _ if back > 0 => "Mend the consumer, then replay what came back and the rest",
        _ if progress.returned > 0 => "Mend the consumer, then replay what was not sent",
        Reason::NoneSettled | Reason::Unsettled => "Once the cause is gone, replay what was not sent",
        _ => "To replay what was not sent",
    };
    (progress.remaining + back > 0).then(|| {
        let name = named(object);
        let has_limit = object.spec.selection.as_ref().is_some_and(|selection| selection.limit.is_some());
        let limit =
            if has_limit { format!(". Lower its limit to {}", progress.remaining + back) } else { String::new() };
        format!("{lead}: kubectl redrive rest {name}, or {}{limit}", by_hand(object))
    })
}

/// A copy of a DLQReplay that includes what was replayed would include what this one has sent.
fn by_hand(object: &DLQReplay) -> &'static str {
    let is_quoted =
        object.status.as_ref().and_then(|status| status.preview.as_ref()).is_some_and(|of| of.quotes.is_some());
    match is_quoted || object.spec.selection.as_ref().is_some_and(|selection| selection.include_replayed) {
        true => {
            "make a new DLQReplay with the preview's selection and target, and status.sent and status.uncertain in selection.excludeOffsets"
        }
        false => "make a new DLQReplay with the same selection and target, which leaves out what was sent",
    }
}

fn named(object: &DLQReplay) -> String {
    format!("{} -n {}", object.name_any(), object.namespace().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn told(happened: &str, progress: Progress, active: bool, include_replayed: bool) -> String {
        let spec =
            json!({"dlqRef": {"name": "q"}, "action": "Replay", "selection": {"includeReplayed": include_replayed}});
        let object = DLQReplay::new("try", serde_json::from_value(spec).expect("a spec"));
        let (progress, watch) = (Some(Progress { sent: 25, ..progress }), Some(Watch { active, ..Watch::default() }));
        add_to(happened, Reason::Unsettled, &DLQReplayStatus { progress, watch, ..DLQReplayStatus::default() }, &object)
    }

    #[test]
    fn sending_again_is_advised_only_by_offsets_and_once_the_group_has_passed_them() {
        let open = Progress { unsettled: Some(15), uncertain: 2, ..Progress::default() };
        let watched = told("stopped", open.clone(), true, false);
        assert!(!watched.contains("includeReplayed") && !watched.contains("new DLQReplay"), "{watched}");
        assert!(told("stopped", open, false, false).contains("selection.offsets with selection.includeReplayed"));
    }

    #[test]
    fn the_rest_of_a_replay_of_replayed_messages_excludes_what_it_sent_however_long_the_message() {
        let message = told(&"ä".repeat(4096), Progress { remaining: 5, ..Progress::default() }, false, true);
        assert!(message.ends_with("in selection.excludeOffsets"), "{message}");
        assert_eq!(message.chars().count(), conditions::LONGEST_MESSAGE);
    }
}
