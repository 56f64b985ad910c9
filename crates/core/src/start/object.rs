//! What a DLQReplay says about itself. Pure.

use crate::api::outcome::{self, Reason};
use crate::api::{Action, DLQReplay, DLQReplaySpec, Preview, Selection, Target};

/// A preview together with the selection and target that it was taken for.
pub struct ReferencedPreview {
    /// The name of the other DLQReplay, or `None` if the preview is the object's own.
    pub name: Option<String>,
    pub preview: Preview,
    pub selection: Option<Selection>,
    pub target: Option<Target>,
}

/// The spec with the selection and target of the quoted preview.
pub fn effective_spec(
    spec: &DLQReplaySpec,
    referenced: Option<&ReferencedPreview>,
) -> DLQReplaySpec {
    match referenced {
        Some(referenced) => DLQReplaySpec {
            selection: referenced.selection.clone(),
            target: referenced.target.clone(),
            ..spec.clone()
        },
        None => spec.clone(),
    }
}

pub fn reason_of(object: &DLQReplay) -> Option<Reason> {
    object
        .status
        .as_ref()
        .and_then(|status| outcome::reason_of(&status.conditions))
}

/// Whether an operator process has claimed the replay. Only the ledger shows whether it sent
/// anything.
pub fn has_started(object: &DLQReplay) -> bool {
    object
        .status
        .as_ref()
        .is_some_and(|status| status.owner.is_some())
}

/// Whether the status reports sent or dismissed messages.
pub fn has_sent_or_dismissed(object: &DLQReplay) -> bool {
    let progress = object
        .status
        .as_ref()
        .and_then(|status| status.progress.as_ref());
    progress.is_some_and(|progress| {
        progress.sent > 0 || progress.dismissed.is_some_and(|count| count > 0)
    })
}

/// Whether the status proves that the ledger once had an entry for the replay. A step begins only
/// after the start is committed, and may send before the status counts anything.
pub(super) fn was_recorded(object: &DLQReplay) -> bool {
    let status = object.status.as_ref();
    has_sent_or_dismissed(object) || status.is_some_and(|status| status.step.is_some())
}

/// Whether the object would act on later failures if it were recreated. A token selects nothing
/// new.
pub fn could_run_again(object: &DLQReplay) -> bool {
    object.spec.action != Action::Preview
        && object.spec.preview_token.is_none()
        && object.auto_replay_run().is_none()
}

/// `<namespace>/<name>`.
pub fn qualified_name(object: &DLQReplay) -> String {
    format!(
        "{}/{}",
        object.metadata.namespace.clone().unwrap_or_default(),
        name(object)
    )
}

pub(super) fn approved_by(object: &DLQReplay) -> Option<&str> {
    object
        .status
        .as_ref()?
        .approval
        .as_ref()?
        .approved_by
        .as_deref()
}

pub(super) fn name(object: &DLQReplay) -> String {
    object.metadata.name.clone().unwrap_or_default()
}

pub(super) fn annotation(object: &DLQReplay, key: &str) -> Option<String> {
    object.metadata.annotations.as_ref()?.get(key).cloned()
}
