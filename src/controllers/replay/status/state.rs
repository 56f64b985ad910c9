//! Pure functions that derive a DLQReplay's state from its status, and the next step for the user.

use crate::api::outcome::{self, Reason};
use crate::api::{
    Action, DLQReplay, DLQReplayStatus, DlqReason, FIELD_MANAGER_FLAG, Preview, Problem,
    QueueResource, RESERVE, clip, conditions,
};
use kube::ResourceExt;
pub use redrive_core::start::{has_started, reason_of};

/// Whether a newer operator wrote the status. This operator leaves such an object alone.
pub fn is_from_newer_operator(object: &DLQReplay) -> bool {
    object
        .status
        .as_ref()
        .is_some_and(|status| outcome::is_newer(&status.conditions))
}

/// Whether the replay was reported as cancelled before the outcome of its last batch was
/// known.
pub fn is_in_doubt(object: &DLQReplay) -> bool {
    let has_doubt =
        |status: &DLQReplayStatus| !status.in_doubt.is_empty() || status.sent_truncated.is_none();
    let is_cancelled = has_started(object) && reason_of(object) == Some(Reason::Cancelled);
    is_cancelled && object.status.as_ref().is_some_and(has_doubt)
}

pub fn describe_readiness(dlq: &dyn QueueResource) -> String {
    match conditions::find(dlq.conditions(), conditions::READY) {
        Some(ready) => format!("{}: {}", ready.reason, ready.message),
        None => "it has not been reconciled yet".into(),
    }
}

/// Returns the reason and message if a replay that has not started must wait.
pub fn wait_reason(object: &DLQReplay, dlq: &dyn QueueResource) -> Option<(Reason, String)> {
    if object.spec.suspend {
        return Some((
            Reason::Suspended,
            "suspended before anything was sent".into(),
        ));
    }
    if dlq.object_meta().deletion_timestamp.is_some() {
        let message = format!(
            "{} {} is being deleted, so no new replay can start",
            dlq.queue_kind(),
            dlq.queue_name()
        );
        return Some((Reason::WaitingForDLQ, message));
    }
    if conditions::is_usable(dlq.conditions()) {
        return None;
    }
    // Dismissing does not need a Ready queue, unless an older one owns the group and therefore its
    // dead letters.
    let ready = conditions::find(dlq.conditions(), conditions::READY);
    let has_conflict =
        ready.is_some_and(|ready| ready.reason == DlqReason::ResourceConflict.to_string());
    if object.spec.action == Action::Dismiss && !has_conflict {
        return None;
    }
    Some((
        Reason::WaitingForDLQ,
        format!(
            "{} {} is not Ready: {}",
            dlq.queue_kind(),
            dlq.queue_name(),
            describe_readiness(dlq)
        ),
    ))
}

/// Whether the spec has changed since the status was written.
pub fn has_unobserved_spec(object: &DLQReplay) -> bool {
    let observed = object
        .status
        .as_ref()
        .and_then(|status| status.observed_generation);
    object.metadata.generation.is_some() && observed != object.metadata.generation
}

/// Whether automatic replay has to react: one of its runs has ended or is paused, or a user has
/// asked for a replay or a reservation.
pub fn concerns_auto_replay(object: &DLQReplay) -> bool {
    if object.auto_replay_run().is_some() {
        return object.spec.suspend || reason_of(object).is_some_and(Reason::is_final);
    }
    // An approval and a decline leave the spec as it is.
    let is_in_review = object
        .status
        .as_ref()
        .is_some_and(|status| status.approval.is_some())
        && !has_started(object);
    is_in_review
        || object.annotations().contains_key(RESERVE)
        || (object.spec.action != Action::Preview && has_unobserved_spec(object))
}

/// Whether the preview is for the current generation of the spec.
pub fn is_previewed(object: &DLQReplay) -> bool {
    let conditions = object
        .status
        .as_ref()
        .map(|status| status.conditions.as_slice())
        .unwrap_or_default();
    let previewed = conditions::find(conditions, conditions::PREVIEWED);
    previewed.is_some_and(|condition| {
        condition.status == "True" && condition.observed_generation == object.metadata.generation
    })
}

/// Returns the reason and message that follow a preview.
pub fn after_preview(object: &DLQReplay, preview: &Preview) -> (Reason, String) {
    let is_blocked = preview.problems.iter().any(|problem| problem.blocking);
    match (preview.messages, object.spec.action) {
        // A missing ACL may be hiding matches. Granting it changes the selection, so this replay
        // cannot continue.
        (0, _) if is_blocked => (Reason::Blocked, preview.summary.clone()),
        (0, _) => (Reason::NothingSelected, preview.summary.clone()),
        (_, Action::Preview) => (Reason::AwaitingReplay, start_instructions(object, preview)),
        _ => (Reason::Previewing, preview.summary.clone()),
    }
}

pub fn start_instructions(object: &DLQReplay, preview: &Preview) -> String {
    let namespace = object.namespace().unwrap_or_default();
    let name = object.name_any();
    let token = &preview.token;
    let action = if object.spec.reopen {
        "Dismiss"
    } else {
        "Replay"
    };
    let patch = start_patch(token, action);
    let command = format!(
        "kubectl -n {namespace} patch dlqreplay {name} {FIELD_MANAGER_FLAG} --type json -p \
         \"{patch}\""
    );
    let plugin_command = format!(
        "kubectl redrive start {name} -n {namespace}{}",
        preview.token_flag()
    );
    let ways = format!(
        "run `{plugin_command}`, commit `action: {action}` and `previewToken: {token}` to its \
         spec in Git or, without the plugin: {command}"
    );

    if object.spec.reopen
        && let Some(reopening) = preview.reopening
    {
        let notes = reopening.notes().join(". ");
        let scope = preview.scope.as_deref().unwrap_or_default();
        return format!("{scope}. {notes}. To reopen exactly these messages, {ways}");
    }

    let start = format!("To replay exactly these messages, {ways}");
    let blocking = preview.problems.iter().filter(|problem| problem.blocking);
    let types: Vec<_> = blocking.map(Problem::name).collect();
    if types.is_empty() {
        return with_summary(preview, &start);
    }
    let remedy = if preview.problems.iter().any(Problem::needs_new_preview) {
        "Create a new DLQReplay that fixes that".to_owned()
    } else {
        format!(
            "Fix that first; changing the target or selection requires a new DLQReplay. {start}"
        )
    };
    with_summary(
        preview,
        &format!("A replay would be blocked ({}). {remedy}", types.join(", ")),
    )
}

/// A JSON Patch that starts the replay only if its own preview has `token`. With a merge patch, a
/// wrong token would end the replay. The patch is written as YAML because JSON needs inner quotes,
/// which Windows shells strip.
fn start_patch(token: &str, action: &str) -> String {
    let operations = [
        "{op: copy, from: /status/preview/token, path: /spec/previewToken}".to_owned(),
        format!("{{op: test, path: /spec/previewToken, value: {token}}}"),
        format!("{{op: replace, path: /spec/action, value: {action}}}"),
    ];
    format!("[{}]", operations.join(", "))
}

/// Prepends the summary, truncating it if necessary so that the command at the end fits in a
/// condition message.
fn with_summary(preview: &Preview, instructions: &str) -> String {
    let max_summary_chars =
        conditions::MAX_MESSAGE_CHARS.saturating_sub(instructions.chars().count() + 2);
    format!(
        "{}. {instructions}",
        clip(&preview.summary, max_summary_chars)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{DLQReplaySpec, Problem};
    use crate::api::{ProblemKind, Remedy, SpecField};
    use serde_json::json;

    fn preview(problems: Vec<Problem>) -> Preview {
        let time = "2026-01-01T00:00:00Z";
        let json = json!({
            "token": "pv1-0000000000000000", "takenAt": time, "evaluationTime": time, "summary": "5 messages", "messages": 5, "entries": 5,
        });
        Preview {
            problems,
            ..serde_json::from_value(json).expect("a preview")
        }
    }

    #[test]
    fn blocking_problems_precede_start_command() {
        let object = DLQReplay::new("first", DLQReplaySpec::preview_of("orders"));
        let start =
            ": kubectl -n  patch dlqreplay first --field-manager=redrive-cli --type json -p";
        let blocked = "(PayloadUnavailable). Fix that first";
        let rows = [
            (
                ProblemKind::AlreadyReplayed,
                "5 messages. To replay exactly these messages, run `kubectl redrive start first",
            ),
            (ProblemKind::PayloadUnavailable, blocked),
        ];
        for (kind, before) in rows {
            let (reason, message) =
                after_preview(&object, &preview(vec![Problem::of(kind, 2, "gone")]));
            assert!(
                reason == Reason::AwaitingReplay
                    && message.contains(before)
                    && message.contains(start),
                "{message}"
            );
        }
        // The target is immutable, so no command can fix this problem.
        let remedy = Remedy::set(
            "choose another target",
            [SpecField::TargetTopic.to_choose()],
        );
        let problem =
            Problem::of(ProblemKind::TargetIsDeadLetterTopic, 5, "round").with_remedy(remedy);
        let message = start_instructions(&object, &preview(vec![problem]));
        assert!(
            message.ends_with("Create a new DLQReplay that fixes that"),
            "{message}"
        );
    }

    #[test]
    fn empty_selection_due_to_missing_acl_is_blocked() {
        let object = DLQReplay::new("first", DLQReplaySpec::preview_of("orders"));
        let hidden = Problem::of(ProblemKind::NotAuthorized, 4, "not authorized");
        for (problems, expected) in [
            (vec![], Reason::NothingSelected),
            (vec![hidden], Reason::Blocked),
        ] {
            assert_eq!(
                after_preview(
                    &object,
                    &Preview {
                        messages: 0,
                        ..preview(problems)
                    }
                )
                .0,
                expected
            );
        }
    }

    #[test]
    fn start_command_survives_truncation() {
        let object = DLQReplay::new("first", DLQReplaySpec::preview_of("orders"));
        for problems in [
            vec![],
            vec![Problem::of(ProblemKind::TargetMissing, 2, "gone")],
        ] {
            let message = start_instructions(
                &object,
                &Preview {
                    summary: "ä".repeat(4096),
                    ..preview(problems)
                },
            );
            assert_eq!(message.chars().count(), conditions::MAX_MESSAGE_CHARS);
            assert!(
                message.contains("…. ") && message.ends_with("value: Replay}]\""),
                "{message}"
            );
        }
    }

    #[test]
    fn previewed_requires_current_generation() {
        let check = |previewed: bool, generation| {
            let mut object = DLQReplay::new("first", DLQReplaySpec::preview_of("orders"));
            object.metadata.generation = Some(2);
            let status = object.status.get_or_insert_default();
            // Only the generation of the Previewed condition counts, not this one.
            status.observed_generation = Some(2);
            let now = crate::api::Time(Default::default());
            let previewed = previewed.into();
            conditions::set(
                &mut status.conditions,
                conditions::PREVIEWED,
                previewed,
                "Why",
                "",
                Some(generation),
                &now,
            );
            is_previewed(&object)
        };
        assert_eq!(
            [check(true, 2), check(true, 1), check(false, 2)],
            [true, false, false]
        );
    }
}
