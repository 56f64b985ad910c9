//! Connects `spec.edit` to a replay: records it in the ledger, and gives it to the engine.

use super::Environment;
use super::object::annotation;
use crate::api::{self, DLQReplay, DLQReplaySpec, Preview};
use crate::kafka::TopicId;
use crate::ledger::{self, Start};
use crate::payload::edit::{Editor, InvalidEdit, queue_name};
use crate::preview::observe::PreviewObservation;
use crate::queue::Queue;
use std::sync::Arc;

fn editor(
    env: &Environment,
    queue: &Queue,
    topic: TopicId,
    edit: &api::Edit,
) -> Result<Editor, InvalidEdit> {
    Editor::new(
        edit,
        &env.edit_key,
        &queue_name(&queue.connector.namespace, topic, &queue.group),
        &queue.masks,
    )
}

/// Explains why the edit no longer does what the preview showed, which a changed schema can cause.
pub fn explain_change(before: &Preview, after: &Preview) -> Option<String> {
    let (before, after) = before.edit.as_ref().zip(after.edit.as_ref())?;
    (after.changed > before.changed || after.unchanged > before.unchanged).then(|| {
        format!(
            "the edit now changes {} of the messages and leaves {} unchanged, but the preview \
             showed {} and {}: a schema may have changed. Nothing is sent",
            after.changed, after.unchanged, before.changed, before.unchanged
        )
    })
}

pub fn ledger_entry(object: &DLQReplay, observed: &PreviewObservation) -> Option<ledger::Edit> {
    let result = observed.scan.edit.as_ref()?;
    Some(ledger::Edit {
        paths: result.paths.clone(),
        ..entry(object, &result.digest, result.changed.count())?
    })
}

/// Describes the edit without its paths, which only a scan finds.
pub fn entry(object: &DLQReplay, digest: &str, changed: u64) -> Option<ledger::Edit> {
    let edit = object.spec.edit.as_ref()?;
    let is_reviewed = object
        .status
        .as_ref()
        .is_some_and(|status| status.approval.is_some());
    Some(ledger::Edit {
        by: annotation(object, api::EDITED_BY)
            .or_else(|| annotation(object, api::REPLAY_REQUESTED_BY)),
        digest: digest.into(),
        description: edit.describe(),
        changed,
        paths: Vec::new(),
        rules: if is_reviewed {
            redacted(edit)
        } else {
            Vec::new()
        },
    })
}

fn redacted(edit: &api::Edit) -> Vec<String> {
    let rules = edit
        .rules
        .iter()
        .map(|rule| redrive_payload::edit::redact(rule));
    let set = edit
        .set_headers
        .iter()
        .map(|header| format!("set the header {}=…", header.name));
    let removed = edit
        .remove_headers
        .iter()
        .map(|name| format!("remove the header {name}"));
    rules.chain(set).chain(removed).collect()
}

/// The ledger decides whether a replay edits. If the spec no longer yields that edit, no further
/// message can be sent.
pub fn for_job(
    env: &Environment,
    queue: &Queue,
    topic: TopicId,
    spec: &DLQReplaySpec,
    start: &Start,
) -> Option<Arc<Editor>> {
    let digest = &start.edit.as_ref()?.digest;
    let stated = spec
        .edit
        .as_ref()
        .and_then(|edit| editor(env, queue, topic, edit).ok());
    Some(
        stated
            .filter(|editor| editor.digest == *digest)
            .unwrap_or_else(|| Editor::unavailable(digest))
            .into(),
    )
}
