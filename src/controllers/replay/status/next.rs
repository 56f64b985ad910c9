//! Where a DLQReplay stands, and what a user is told to do next. Pure.

use crate::api::outcome::{self, Reason};
use crate::api::{
    AS_CLI, Action as Ask, DLQReplay, DLQReplayStatus, DlqReason, Preview, ProblemType, ShareGroupDLQ, clip, conditions,
};
use kube::ResourceExt;

pub fn reason_of(object: &DLQReplay) -> Option<Reason> {
    object.status.as_ref().and_then(|status| outcome::reason_of(&status.conditions))
}

/// Whether the status is in a newer format: then it is left to an operator that knows it.
pub fn is_newer(object: &DLQReplay) -> bool {
    object.status.as_ref().is_some_and(|status| outcome::is_newer(&status.conditions))
}

/// Whether it was told as cancelled before Kafka had answered what became of its last messages.
pub fn is_in_doubt(object: &DLQReplay) -> bool {
    let has_doubt = |status: &DLQReplayStatus| !status.in_doubt.is_empty() || status.sent_truncated.is_none();
    let is_cancelled = was_begun(object) && reason_of(object) == Some(Reason::Cancelled);
    is_cancelled && object.status.as_ref().is_some_and(has_doubt)
}

/// Whether an operator process has taken the replay on. Whether it sent anything is in the ledger alone.
pub fn was_begun(object: &DLQReplay) -> bool {
    object.status.as_ref().is_some_and(|status| status.owner.is_some())
}

pub fn readiness(dlq: &ShareGroupDLQ) -> String {
    match conditions::find(dlq.conditions(), conditions::READY) {
        Some(ready) => format!("{}: {}", ready.reason, ready.message),
        None => "it was not looked at yet".into(),
    }
}

/// Why a replay that has not begun is not to begin yet.
pub fn find_wait(object: &DLQReplay, dlq: &ShareGroupDLQ) -> Option<(Reason, String)> {
    if object.spec.suspend {
        let message = format!("suspended before anything was sent. {}", super::advice::resume(object));
        return Some((Reason::Suspended, message));
    }
    if dlq.metadata.deletion_timestamp.is_some() {
        let message = format!("ShareGroupDLQ {} is being deleted: nothing new begins", dlq.name_any());
        return Some((Reason::WaitingForDLQ, message));
    }
    if conditions::is_true(dlq.conditions(), conditions::READY) {
        return None;
    }
    // Whoever lost the group to an older ShareGroupDLQ is not to dismiss its dead letters either.
    let ready = conditions::find(dlq.conditions(), conditions::READY);
    let is_rival = ready.is_some_and(|ready| ready.reason == DlqReason::ResourceConflict.to_string());
    let message = || format!("ShareGroupDLQ {} is not Ready: {}", dlq.name_any(), readiness(dlq));
    (object.spec.action != Ask::Dismiss || is_rival).then(|| (Reason::WaitingForDLQ, message()))
}

/// Whether the status speaks about an older spec.
pub fn is_spec_new(object: &DLQReplay) -> bool {
    let observed = object.status.as_ref().and_then(|status| status.observed_generation);
    object.metadata.generation.is_some() && observed != object.metadata.generation
}

/// Whether the preview was taken of this very spec.
pub fn is_previewed(object: &DLQReplay) -> bool {
    let conditions = object.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
    let previewed = conditions::find(conditions, conditions::PREVIEWED);
    previewed.is_some_and(|told| told.status == "True" && told.observed_generation == object.metadata.generation)
}

/// What comes after a preview.
pub fn next(object: &DLQReplay, preview: &Preview) -> (Reason, String) {
    let is_blocked = preview.problems.iter().any(|problem| problem.blocking);
    match (preview.messages, object.spec.action) {
        // What there is may not be looked at. Once it may, it is another selection.
        (0, _) if is_blocked => (Reason::Blocked, preview.summary.clone()),
        (0, _) => (Reason::NothingSelected, preview.summary.clone()),
        (_, Ask::Preview) => (Reason::AwaitingReplay, how_to_start(object, preview)),
        _ => (Reason::Previewing, preview.summary.clone()),
    }
}

pub fn how_to_start(object: &DLQReplay, preview: &Preview) -> String {
    let (namespace, name, token) = (object.namespace().unwrap_or_default(), object.name_any(), &preview.token);
    // YAML needs no inner quotes, which the shells of Windows would take away.
    let patch = format!("spec: {{action: Replay, previewToken: {token}}}");
    let command = format!("kubectl -n {namespace} patch dlqreplay {name} {AS_CLI} --type merge -p \"{patch}\"");
    let short = format!("With the plugin: `kubectl redrive start {name} -n {namespace} --token {token}`");
    let blocking = preview.problems.iter().filter(|problem| problem.blocking);
    let types: Vec<String> = blocking.map(|problem| problem.type_.to_string()).collect();
    if types.is_empty() {
        return with_summary(preview, &format!("{short}. Replay exactly this: {command}"));
    }
    let blocked = format!("As it stands a replay would be blocked ({})", types.join(", "));
    let way = match types.contains(&ProblemType::TargetIsDeadLetterTopic.to_string()) {
        true => "Make a new DLQReplay with another target".to_owned(),
        false => {
            format!("Mend that first; another target or selection takes a new DLQReplay. {short}. Without: {command}")
        }
    };
    with_summary(preview, &format!("{blocked}. {way}"))
}

/// The command at the end is to be whole, and the summary may be longer than a condition's message.
fn with_summary(preview: &Preview, way: &str) -> String {
    let room = conditions::LONGEST_MESSAGE.saturating_sub(way.chars().count() + 2);
    format!("{}. {way}", clip(&preview.summary, room))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{DLQReplaySpec, Problem};
    use serde_json::json;

    fn preview(problems: Vec<Problem>) -> Preview {
        let time = "2026-01-01T00:00:00Z";
        let json = json!({
            "token": "pv1-0000000000000000", "takenAt": time, "evaluationTime": time, "summary": "5 messages", "messages": 5, "entries": 5,
        });
        Preview { problems, ..serde_json::from_value(json).expect("a preview") }
    }

    #[test]
    fn before_the_command_stands_what_is_to_be_mended_first() {
        let object = DLQReplay::new("first", DLQReplaySpec::preview_of("orders"));
        let start = ": kubectl -n  patch dlqreplay first --field-manager=redrive-cli --type merge -p";
        let (lost, warning) = (ProblemType::PayloadUnavailable, ProblemType::HeadersLost);
        let mended = "(PayloadUnavailable). Mend that first";
        let rows = [(warning, "5 messages. With the plugin: `kubectl redrive start first"), (lost, mended)];
        for (type_, before) in rows {
            let (reason, told) = next(&object, &preview(vec![Problem::new(type_, 2, "gone")]));
            assert!(reason == Reason::AwaitingReplay && told.contains(before) && told.contains(start), "{told}");
        }
        // Its target is fixed: no command mends that.
        let told =
            how_to_start(&object, &preview(vec![Problem::new(ProblemType::TargetIsDeadLetterTopic, 5, "round")]));
        assert!(told.ends_with("Make a new DLQReplay with another target"), "{told}");
    }

    #[test]
    fn nothing_selected_for_want_of_a_right_is_no_good_end() {
        let object = DLQReplay::new("first", DLQReplaySpec::preview_of("orders"));
        let hidden = Problem::new(ProblemType::NotAuthorized, 4, "no right");
        for (problems, expected) in [(vec![], Reason::NothingSelected), (vec![hidden], Reason::Blocked)] {
            assert_eq!(next(&object, &Preview { messages: 0, ..preview(problems) }).0, expected);
        }
    }

    #[test]
    fn the_command_is_whole_however_long_the_summary() {
        let object = DLQReplay::new("first", DLQReplaySpec::preview_of("orders"));
        for problems in [vec![], vec![Problem::new(ProblemType::TargetMissing, 2, "gone")]] {
            let told = how_to_start(&object, &Preview { summary: "ä".repeat(4096), ..preview(problems) });
            assert_eq!(told.chars().count(), conditions::LONGEST_MESSAGE);
            assert!(told.contains("…. ") && told.ends_with("previewToken: pv1-0000000000000000}\""), "{told}");
        }
    }

    #[test]
    fn a_preview_is_of_the_spec_that_it_was_taken_of() {
        let is_of = |previewed: bool, generation| {
            let mut object = DLQReplay::new("first", DLQReplaySpec::preview_of("orders"));
            object.metadata.generation = Some(2);
            let status = object.status.get_or_insert_default();
            // Whatever else was told of the spec since.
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
        assert_eq!([is_of(true, 2), is_of(true, 1), is_of(false, 2)], [true, false, false]);
    }
}
