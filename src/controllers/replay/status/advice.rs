//! Writes a replay's outcome to its status, followed by the [`Advice`] in words for a user who has
//! only kubectl.
//!
//! It names selection fields in prose, because YAML that is mistyped in flow style drops a filter
//! silently.

use super::report;
use crate::api::outcome::Reason;
use crate::api::text::pluralize;
use crate::api::{
    Action, Advice, DLQReplay, DLQReplayStatus, FIELD_MANAGER_FLAG, Leftovers, NextStep,
    NextStepType, QueueKind, clip, conditions, replay_status,
};
use jiff::Timestamp;
use kube::ResourceExt;

/// Leaves room for the start of the message, which gives the cause.
const MAX_ADVICE_CHARS: usize = conditions::MAX_MESSAGE_CHARS - 256;

/// Sets the conditions, `cause` and `nextSteps`, and returns the message. If it is too long, the
/// cause is truncated and the advice is not.
pub fn set_outcome(
    status: &mut DLQReplayStatus,
    object: &DLQReplay,
    (reason, cause): (Reason, &str),
    generation: Option<i64>,
    now: Timestamp,
) -> String {
    report::set_outcome(status, reason, cause, generation, now);
    let replay = DLQReplay {
        metadata: object.metadata.clone(),
        spec: object.spec.clone(),
        status: Some(status.clone()),
    };
    let mut left = Leftovers::at_end(&replay);
    if status.continued_by.is_some() {
        left = Leftovers {
            unsent: 0,
            returned: 0,
            ..left
        };
    }
    let advice = Advice::new(&replay, &queue_argument(&replay), left);
    // A sentence is kept whole or left out, because a command that is cut short would select more
    // messages.
    let mut text = String::new();
    for sentence in sentences(&replay, &advice) {
        if text.chars().count() + sentence.chars().count() + 2 <= MAX_ADVICE_CHARS {
            text += ". ";
            text += &sentence;
        }
    }
    let mut result = cause.to_owned();
    for problem in &status.problems {
        result += &format!(". {}: {}", problem.name(), problem.message);
    }
    let message = clip(
        &result,
        conditions::MAX_MESSAGE_CHARS - text.chars().count(),
    ) + &text;
    report::set_outcome(status, reason, &message, generation, now);
    status.cause = (message != cause).then(|| clip(cause, conditions::MAX_MESSAGE_CHARS));
    status.next_steps = advice.steps;
    message
}

fn sentences(replay: &DLQReplay, advice: &Advice) -> Vec<String> {
    let progress = replay_status::progress(replay);
    let pause = replay.holding_pause();
    let mut sentences = Vec::from_iter(pause.map(|pause| format!("The queue is {pause}")));
    let is_about_returns = matches!(
        replay_status::reason(replay),
        Some(Reason::MessagesReturned | Reason::WithinTolerance)
    );
    if replay_status::is_finished(replay) && progress.returned > 0 && !is_about_returns {
        let count = progress.returned;
        sentences.push(pluralize(
            count,
            &format!("{count} <message was|messages were> dead-lettered again (status.returned)"),
        ));
    }
    sentences.extend(advice.notes.iter().cloned());
    if replay.status.as_ref().is_some_and(|status| {
        status
            .watch
            .as_ref()
            .is_some_and(|watch| watch.doubt.is_some())
    }) {
        sentences.push("status.watch says what is unknown".into());
    }
    for step in advice.suggested() {
        let mark = if step.recommended && advice.steps.len() > 1 {
            " (recommended)"
        } else {
            ""
        };
        let alternative = without_plugin(replay, step).unwrap_or_default();
        sentences.push(format!(
            "{}{mark}: {}{alternative}",
            step.description,
            command(replay, &step.command)
        ));
    }
    if replay_status::is_finished(replay) && progress.dismissed.is_some() {
        let reopen = format!("reopen {} {}", queue_argument(replay), replay.name_any());
        sentences.push(format!("To undo: {}", command(replay, &reopen)));
    }
    if let Some(later) = replay
        .status
        .as_ref()
        .and_then(|status| status.continued_by.as_ref())
    {
        sentences.push(format!(
            "DLQReplay {later} has since taken over the messages that this one left"
        ));
    }
    if let Some(count @ 1..) = progress.other_open {
        let open = pluralize(
            count,
            &format!("{count} other <message was|messages were> open when this replay finished"),
        );
        let show = command(replay, &format!("show {}", queue_argument(replay)));
        sentences.push(if advice.steps.is_empty() {
            format!("{open}: {show}")
        } else {
            open
        });
    }
    sentences
}

fn without_plugin(replay: &DLQReplay, step: &NextStep) -> Option<String> {
    let name = replay.name_any();
    let namespace = replay.namespace().unwrap_or_default();
    let same = if replay.spec.edit.is_some() {
        "target and edit"
    } else {
        "target"
    };
    let progress = replay_status::progress(replay);
    let is_in_ledger = progress.sent + progress.uncertain + progress.dismissed.unwrap_or(0) > 0;
    Some(match step.type_ {
        NextStepType::Resume => {
            let (name, change) = match replay.holding_pause() {
                Some(pause) => (&pause.name, "cancel: true"),
                None if replay.spec.action == Action::Pause => (&name, "cancel: true"),
                None => (&name, "suspend: false"),
            };
            format!(
                ", or kubectl patch dlqreplay {name} -n {namespace} {FIELD_MANAGER_FLAG} --type \
                 merge -p \"spec: {{{change}}}\""
            )
        }
        NextStepType::SendRest if replay.spec.reopen => return None,
        NextStepType::SendRest if is_in_ledger => {
            let timeout = replay_status::longer_step_timeout(replay)
                .map(|seconds| format!(", and canary.stepTimeoutSeconds set to {seconds}"))
                .unwrap_or_default();
            format!(
                ", or create a DLQReplay with the same {same} and selection.remainderOf set to \
                 {name}{timeout}"
            )
        }
        NextStepType::SendRest => {
            ", or create a new DLQReplay, because the spec of this one can no longer change".into()
        }
        NextStepType::SendOthers
            if replay_status::returned_filter(replay)
                != Some(replay_status::ReturnedFilter::Returned) =>
        {
            return None;
        }
        NextStepType::SendOthers => " (in a DLQReplay: selection.remainderOf with \
                                     selection.returned false, and canary.maxReturned)"
            .into(),
        NextStepType::ListUnconfirmed => {
            " (in a DLQReplay: selection.unconfirmed with selection.remainderOf)".into()
        }
        NextStepType::ListSent => {
            " (in a DLQReplay: selection.offsets with selection.includeReplayed)".into()
        }
        NextStepType::SendUnconfirmed => {
            format!(
                " (in a DLQReplay: the same {same}, and selection.unconfirmed with \
                 selection.remainderOf)"
            )
        }
        _ => return None,
    })
}

fn command(replay: &DLQReplay, arguments: &str) -> String {
    let namespace = replay.namespace().unwrap_or_default();
    format!("kubectl redrive {arguments} -n {namespace}")
}

/// Names the queue in a plugin command. A bare name is ambiguous if both kinds have it.
fn queue_argument(replay: &DLQReplay) -> String {
    let queue = &replay.spec.dlq_ref;
    match queue.kind {
        QueueKind::ShareGroupDLQ => queue.name.clone(),
        QueueKind::ConsumerGroupDLQ => format!("cgdlq/{}", queue.name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Progress;
    use serde_json::json;

    fn finish(reason: Reason, cause: &str, progress: Progress) -> (String, DLQReplayStatus) {
        let spec = json!({"dlqRef": {"name": "q"}, "action": "Replay"});
        let mut object = DLQReplay::new("try", serde_json::from_value(spec).expect("a spec"));
        object.metadata.namespace = Some("shop".into());
        let mut status = DLQReplayStatus {
            progress: Some(Progress {
                sent: 120,
                ..progress
            }),
            ..Default::default()
        };
        (
            set_outcome(
                &mut status,
                &object,
                (reason, cause),
                None,
                Timestamp::UNIX_EPOCH,
            ),
            status,
        )
    }

    #[test]
    fn message_has_the_cause_the_steps_and_what_else_is_open() {
        let progress = Progress {
            settled: 119,
            returned: 1,
            remaining: 30,
            other_open: Some(291),
            ..Progress::default()
        };
        let (message, status) = finish(Reason::MessagesReturned, "stopped", progress);
        for part in [
            "stopped. Send the others",
            "(recommended): kubectl redrive rest try --skip-returned --tolerate 5% -n shop",
            "After the fix: kubectl redrive rest try -n shop",
            "291 other",
        ] {
            assert!(message.contains(part), "{part} in {message}");
        }
        assert_eq!(
            (status.cause.as_deref(), status.next_steps[0].type_),
            (Some("stopped"), NextStepType::SendOthers)
        );
    }

    #[test]
    fn clean_result_has_no_advice() {
        let (message, status) = finish(
            Reason::AllSettled,
            "done",
            Progress {
                settled: 120,
                ..Progress::default()
            },
        );
        assert_eq!(
            (message.as_str(), status.cause, status.next_steps),
            ("done", None, Vec::new())
        );
    }

    #[test]
    fn advice_survives_truncation() {
        let (message, _) = finish(
            Reason::Unsettled,
            &"ä".repeat(4096),
            Progress {
                remaining: 5,
                ..Progress::default()
            },
        );
        assert!(
            message.ends_with("selection.remainderOf set to try"),
            "{message}"
        );
        assert_eq!(message.chars().count(), conditions::MAX_MESSAGE_CHARS);
    }
}
