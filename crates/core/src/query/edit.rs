//! The parts of answers that concern edits: the text to edit, and what an edit would change. Pure.

use super::view::Decoding;
use crate::api::clip;
use crate::api::dlq_query::{Change, Content, Draft, EditDiff};
use crate::kafka::record::Record;
use crate::scan::edit::{Applied, EditFailure, Editable, Editor};
use crate::scan::scanner::incremental::ResolvedMessage;
use crate::schemas::PayloadError;
use redrive_payload::edit::{self, MAX_DIFF_CHARS};
use redrive_payload::{Decoder, quote};
use std::collections::BTreeSet;

/// Limits the changed fields that are listed for one message.
const MAX_CHANGES: usize = 20;
const NO_PAYLOAD: &str = "its original record cannot be read, and its dead letter has no embedded payload";

fn editable(resolved: &ResolvedMessage<Record>) -> Option<Editable> {
    let dead_letter = &resolved.message.dead_letter;
    Some(Editable {
        dead_letter: (dead_letter.partition, dead_letter.offset),
        topic: resolved.message.main_topic().to_owned(),
        record: resolved.record.clone()?,
        replay: resolved.message.replayed.as_ref().map(|replayed| replayed.replay.clone()),
    })
}

pub fn draft(resolved: &ResolvedMessage<Record>, decoding: &Decoding, key: String, queue: String) -> Draft {
    let document = match editable(resolved) {
        Some(editable) => {
            edit::document(&editable.decode(&decoding.decoder)).map_err(|failure| explain(&failure, decoding))
        }
        None => Err(NO_PAYLOAD.into()),
    };
    let error = document.as_ref().err().cloned();
    Draft { key, queue, document: document.ok().map(|text| Content::excerpt(text.as_bytes(), usize::MAX)), error }
}

pub fn diff(editor: &Editor, resolved: &ResolvedMessage<Record>, decoding: &Decoding) -> EditDiff {
    let failed = |error| EditDiff { error: Some(error), ..EditDiff::default() };
    let Some(editable) = editable(resolved) else { return failed(NO_PAYLOAD.into()) };
    match editor.apply(&decoding.decoder, &editable) {
        Ok(Applied::Unchanged | Applied::AlreadyEdited) => EditDiff::default(),
        Ok(Applied::Changed(record)) => {
            let edited = Editable { record, topic: editable.topic.clone(), replay: None, ..editable };
            let mut diff = value_diff(&editable, &edited, &decoding.decoder);
            diff.changes.extend(header_changes(&editable.record, &edited.record));
            diff
        }
        Err(EditFailure::Value(failure)) => failed(explain(&failure, decoding)),
        Err(other) => failed(other.to_string()),
    }
}

/// Without its schema, a sound record looks undecodable.
fn explain(failure: &edit::Failure, decoding: &Decoding) -> String {
    let outage = decoding.failure.as_ref().filter(|_| matches!(failure.cause, edit::Cause::Undecodable(_)));
    outage.map_or_else(|| failure.detail(), PayloadError::cause)
}

/// Compares the fields if it can. Otherwise, or if only the layout or encoding has changed, it compares the bytes as text.
fn value_diff(old: &Editable, new: &Editable, decoder: &Decoder) -> EditDiff {
    if old.record.value == new.record.value {
        return EditDiff::default();
    }
    let fields = match (&old.decode(decoder).value().value, &new.decode(decoder).value().value) {
        (Ok(before), Ok(after)) => Some(edit::diff(before, after, MAX_CHANGES)),
        _ => None,
    };
    let edit::Diff { changes, omitted } = fields.filter(|diff| !diff.changes.is_empty()).unwrap_or_else(|| {
        let [before, after] = [old, new].map(|editable| visible(editable.record.value.as_deref().unwrap_or_default()));
        edit::diff_text(".", &before, &after, MAX_CHANGES)
    });
    let change = |edit::Change { path, before, after }| Change { path, before, after };
    EditDiff { changes: changes.into_iter().map(change).collect(), omitted, error: None }
}

fn visible(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).replace('\u{feff}', "\\ufeff").replace('\n', "\\n")
}

fn header_changes(old: &Record, new: &Record) -> Vec<Change> {
    let before: BTreeSet<_> = old.headers.iter().map(|header| (header.key, header.value)).collect();
    let after: BTreeSet<_> = new.headers.iter().map(|header| (header.key, header.value)).collect();
    let names: BTreeSet<_> = before.symmetric_difference(&after).map(|(name, _)| *name).collect();
    let last_value = |record: &Record, name: &[u8]| {
        let header = record.headers.iter().filter(|header| header.key == name).last()?;
        Some(header.value.map_or("null".into(), |value| quote(&clip(&visible(value), MAX_DIFF_CHARS))))
    };
    let change = |name: &[u8]| Change {
        path: format!("$headers[{}]", quote(&String::from_utf8_lossy(name))),
        before: last_value(old, name),
        after: last_value(new, name),
    };
    names.into_iter().map(change).collect()
}
