//! Compares a new scan with the preview that a user has seen. Pure.

use super::{ReferencedPreview, edit};
use crate::api::outcome::Reason;
use crate::api::text::counted;
use crate::api::{Action, DLQReplaySpec, Preview, Problem};
use crate::preview::observe::PreviewObservation;
use crate::preview::plan::{self, PreviewPlan};

/// The reason not to start, if any. The checks are ordered by what a user should learn first.
pub(super) fn reason_not_to_start(
    spec: &DLQReplaySpec,
    referenced: &ReferencedPreview,
    observed: &PreviewObservation,
    planned: &PreviewPlan,
) -> Option<(Reason, String)> {
    if planned.preview.token != referenced.preview.token {
        let prefix = referenced
            .name
            .as_ref()
            .map(|name| format!("spec.previewToken belongs to DLQReplay {name}; "));
        let dismisses_other_set =
            spec.action == Action::Dismiss && plan::target_topic(spec).is_some();
        let message = if dismisses_other_set {
            "the preview selected messages for another topic, and they are not exactly the open \
             ones that a dismissal selects. Nothing is dismissed; take a new preview without a \
             target"
                .into()
        } else {
            explain_change(&referenced.preview, &planned.preview, observed)
        };
        return Some((
            Reason::SelectionChanged,
            prefix.unwrap_or_default() + &message,
        ));
    }
    if planned.preview.messages == 0 {
        return Some((Reason::NothingSelected, planned.preview.summary.clone()));
    }
    // The API server cannot check the selection of a quoted preview.
    if spec.reopen && !spec.selects_dismissed() {
        let message = "the quoted preview selects open messages, so nothing is reopened. Take a \
                       preview with selection.state: Dismissed";
        return Some((Reason::SelectionChanged, message.into()));
    }
    // A dismissal sends nothing, so only a problem with its selection can block it.
    if spec.action == Action::Dismiss {
        let message = "nothing is dismissed or reopened, because the selection looks mistyped";
        let is_blocked = planned.preview.blocks(spec.operation());
        return is_blocked.then(|| (Reason::Blocked, message.into()));
    }
    if planned
        .preview
        .problems
        .iter()
        .any(|problem| problem.blocking)
    {
        return Some((
            Reason::Blocked,
            explain_blocked(&referenced.preview.problems, &planned.preview.problems),
        ));
    }
    if planned.skipped == observed.scan.selected {
        return Some((Reason::NothingSelected, planned.preview.summary.clone()));
    }
    // Without a token the user has not reviewed a preview, and accepts whatever is there.
    spec.preview_token.as_ref()?;
    let (before, after) = (&referenced.preview, &planned.preview);
    let change = lost_headers(before, after).or_else(|| edit::explain_change(before, after));
    change.map(|message| (Reason::SelectionChanged, message))
}

/// Reports messages that have lost their original record since the preview, so that only the
/// embedded payload is left.
fn lost_headers(before: &Preview, after: &Preview) -> Option<String> {
    let embedded = |preview: &Preview| preview.payload.as_ref().map(|payload| payload.copy_only);
    let caveat = if after.format.is_none() {
        ", without their headers"
    } else {
        ""
    };
    let newly_embedded = embedded(after)? - embedded(before)?;
    (newly_embedded > 0).then(|| {
        format!(
            "since the preview {newly_embedded} more messages were deleted from their source \
             topic, and would be sent from the payload embedded in the dead letter{caveat}. \
             Nothing is sent"
        )
    })
}

/// Explains, as far as that can be determined, why a scan no longer matches its preview.
pub fn explain_change(before: &Preview, after: &Preview, observed: &PreviewObservation) -> String {
    if before.replay_topic != after.replay_topic {
        return "spec.replayTopic of the queue has changed since the preview, so the messages \
                would go elsewhere. Nothing is sent"
            .into();
    }
    if before.mapping_digest != after.mapping_digest {
        return "spec.format or spec.custom of the queue has changed since the preview, so the dead \
                letters may stand for other records. Nothing is sent"
            .into();
    }
    let taken_at = before.taken_at.0.as_millisecond();
    // `takenAt` is truncated to seconds, so a replay within that second may have come before the
    // preview.
    let later_replay = observed
        .scan
        .earlier
        .last
        .as_ref()
        .filter(|last| last.at >= taken_at + 1000);
    let cause = if after.messages > before.messages {
        // Nothing else can add messages within the same bounds.
        "some could not be selected then, because another replay was about to send them or reading \
         their records was denied, or the queue's schemas or masks changed what a filter sees"
            .to_string()
    } else if let Some(last) = later_replay {
        format!("{} has replayed or dismissed some since", last.replay.name)
    } else {
        "some were replayed, dismissed or deleted by retention since, a source or target topic was \
         recreated or became readable, or the queue's schemas or masks changed what a filter sees"
            .to_string()
    };
    let count = if after.messages == before.messages {
        "as many, but not the same ones".to_owned()
    } else {
        after.messages.to_string()
    };
    format!(
        "the preview showed {}, but the same scan now finds {count}: {cause}. Nothing is sent",
        counted(before.messages.unsigned_abs(), "message")
    )
}

/// Names the blocking problems that the preview did not show. The status lists all of them after
/// this cause.
fn explain_blocked(before: &[Problem], after: &[Problem]) -> String {
    let new: Vec<_> = plan::new_blocking(before, after)
        .into_iter()
        .map(Problem::name)
        .collect();
    if new.is_empty() {
        return "nothing is sent, because the replay is blocked".into();
    }
    format!(
        "nothing is sent, because the replay is blocked (new since the preview: {})",
        new.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn newly_lost_headers_invalidate_preview() {
        let preview = |embedded: i64| -> Preview {
            let time = "2026-01-01T00:00:00Z";
            let payload = json!({"original": 9, "copyOnly": embedded, "unavailable": 0});
            let json = json!({
                "token": "pv1-0", "takenAt": time, "evaluationTime": time, "summary": "", "messages": 9, "entries": 9, "payload": payload,
            });
            serde_json::from_value(json).expect("a preview")
        };
        assert!(
            lost_headers(&preview(2), &preview(5))
                .is_some_and(|text| text.starts_with("since the preview 3 more"))
        );
        assert_eq!(
            [0, 2].map(|after| lost_headers(&preview(2), &preview(after))),
            [None, None]
        );
    }
}
