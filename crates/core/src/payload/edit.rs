//! Applies `spec.edit` to records. Previews, diffs and the engine all use [`Editor::apply`], so
//! they agree on every byte.

mod header_check;
#[cfg(test)]
mod tests;

use self::header_check::HeaderCheck;
pub use self::header_check::HeaderDoubt;
use super::prepare::EDITED;
use crate::api::dlq_query::{AnswerKey, NewValue};
use crate::api::{self, HeaderEditError, NewHeader};
use crate::kafka::TopicId;
use crate::kafka::record::{Header, Headers, Record};
use crate::kafka::task::{self, Turn};
use crate::ledger::ReplayRef;
use crate::payload::schemas::{PayloadError, Payloads, RecordRef};
use futures::stream::{self, BoxStream, StreamExt};
use redrive_payload::HIDDEN;
use redrive_payload::edit::{self, Outcome};
use redrive_payload::{DecodedMessage, Decoder, Masks};
use serde_json::json;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use uuid::Uuid;

/// Records are edited in parallel tasks of this many. With the number of tasks, it bounds the
/// results held in memory.
const RECORDS_PER_TASK: usize = 32;
const MAX_TASKS: usize = 4;

const MAX_PATHS: usize = 32;
const MAX_WARNINGS: usize = 3;

/// The key that new values are encrypted to. It exists only in the memory of one leader, for one
/// term.
#[derive(Clone)]
pub struct EditKey(Arc<AnswerKey>, Arc<OnceLock<Uuid>>);

impl Default for EditKey {
    fn default() -> Self {
        Self(Arc::new(AnswerKey::generate()), Arc::default())
    }
}

impl EditKey {
    pub fn public(&self) -> String {
        self.0.public()
    }

    /// Returns what a new value must name in place of the [`queue_name`] if the queue has masks. It
    /// cannot be guessed, and only an unmasked query returns it, so it shows that the value's
    /// author had the verb `unmask`.
    pub fn unmasked_name(&self, queue: &str) -> String {
        let secret = self.1.get_or_init(Uuid::new_v4);
        hex::encode(Sha256::digest(json!([queue, secret]).to_string()))
    }
}

/// The name that binds a new value to a queue.
pub fn queue_name(namespace: &str, dead_letter_topic: TopicId, group: &str) -> String {
    format!("{namespace}/{dead_letter_topic}/{group}")
}

/// Why an edit cannot be applied to any message.
#[derive(Clone, Debug, thiserror::Error)]
pub enum InvalidEdit {
    #[error("spec.edit.rules[{}] is not valid: {}", .0.rule, .0.error)]
    Rule(edit::EditError),
    #[error(transparent)]
    Header(#[from] HeaderEditError),
    #[error(
        "the new value cannot be decrypted, because the operator's leader has changed since it \
         was submitted; nothing is sent. Edit the message again"
    )]
    KeyLost,
    #[error(
        "the new value was written for another queue, or the dead-letter topic was recreated; \
         nothing is sent. Edit the message again"
    )]
    OtherQueue,
    #[error(
        "the edit names {0}, which the queue masks; nothing is sent. Change only other fields, or \
         replace a whole value: the command edit takes --unmask and --reason"
    )]
    Masked(String),
    #[error(
        "the edit contains {HIDDEN}, which the consumer would get in place of a masked value; \
         nothing is sent. Leave masked values out of the edit"
    )]
    Placeholder,
    #[error(
        "the queue has masks, so replacing a whole value needs the verb unmask; nothing is sent. \
         Use a rule, or unmask the message with --unmask and --reason"
    )]
    NeedsUnmask,
}

/// Why one message cannot be edited. It never quotes the payload.
#[derive(Clone, Debug, thiserror::Error)]
pub enum EditFailure {
    #[error(transparent)]
    Value(edit::Failure),
    #[error(
        "it has {HIDDEN} where the original does not, which would replace a masked value. Start \
         from the unmasked message"
    )]
    Placeholder,
    #[error("the new value was written for another message")]
    OtherMessage,
    #[error(
        "the edit is no longer available, because the operator's leader or the CRD has changed"
    )]
    Unavailable,
}

impl EditFailure {
    /// The cause, if the rules ran out of time.
    pub fn too_slow(&self) -> Option<redrive_payload::EvalError> {
        match self {
            Self::Value(edit::Failure {
                cause: edit::Cause::Expression(error),
                ..
            }) if error.is_too_slow() => Some(*error),
            _ => None,
        }
    }
}

/// A record that a replay would send.
pub struct Editable {
    /// The partition and offset of its dead letter.
    pub dead_letter: (i32, i64),
    /// The source topic, on which its schema may depend.
    pub topic: String,
    pub record: Record,
    /// The replay that wrote the record, according to the ledger.
    pub replay: Option<Arc<ReplayRef>>,
}

impl Editable {
    /// Whether the record is the result of an edit, or at least of a replay that had one.
    pub fn is_from_edit(&self) -> bool {
        self.replay.as_ref().is_some_and(|replay| {
            replay.edit_digest.is_some() || self.record.header(EDITED).is_some()
        })
    }

    /// Whether the edit with this digest has written the record. The header survives later replays,
    /// and the ledger covers an embedded payload, which has no headers. Anyone can write the header,
    /// so it counts only on a replayed record.
    pub fn is_result_of(&self, digest: &str) -> bool {
        self.replay.as_ref().is_some_and(|replay| {
            replay.edit_digest.as_deref() == Some(digest)
                || self.record.header(EDITED) == Some(digest.as_bytes())
        })
    }

    pub fn decode<'a>(&'a self, decoder: &'a Decoder) -> DecodedMessage<'a> {
        let Record {
            key,
            value,
            headers,
            ..
        } = &self.record;
        let headers = headers.iter().map(|header| (header.key, header.value));
        decoder.message(&self.topic, key.as_deref(), value.as_deref(), headers)
    }
}

pub enum Applied {
    Unchanged,
    /// The record returned from a replay with the same edit. Applying a rule twice could corrupt
    /// it.
    AlreadyEdited,
    Changed(Record),
}

/// What a preview learns about an edit besides the result for each message.
#[derive(Default)]
pub struct Findings {
    /// `None` unless the edit has rules.
    pub typos: Option<edit::TypoCheck>,
    /// Where the edit changes messages, without names that look like data.
    pub paths: BTreeSet<String>,
    /// What the checks against schemas doubt, or could not cover.
    pub warnings: BTreeSet<String>,
    pub headers: HeaderCheck,
}

pub type SharedFindings = Arc<parking_lot::Mutex<Findings>>;

enum ValueChange {
    Keep,
    Rules(edit::Edit),
    Replace(NewValue),
    Unavailable,
}

pub struct Editor {
    pub digest: String,
    value: ValueChange,
    masks: Masks,
    /// The [`queue_name`].
    queue: String,
    set_headers: Vec<NewHeader>,
    remove_headers: Vec<String>,
}

impl Editor {
    /// Checks everything that does not depend on the leader or the queue.
    pub fn validate(spec: &api::Edit) -> Result<edit::Edit, InvalidEdit> {
        spec.check_headers()?;
        edit::Edit::parse(&spec.rules).map_err(|error| InvalidEdit::Rule(error.redacted()))
    }

    /// `queue` is the [`queue_name`].
    pub fn new(
        spec: &api::Edit,
        key: &EditKey,
        queue: &str,
        masks: &Masks,
    ) -> Result<Self, InvalidEdit> {
        let rules = Self::validate(spec)?;
        if let Some(path) = rules.masked_path(masks) {
            return Err(InvalidEdit::Masked(path.redacted()));
        }
        let mut headers = spec
            .set_headers
            .iter()
            .map(|header| &header.name)
            .chain(&spec.remove_headers);
        if let Some(name) = headers.find(|name| masks.covers_header(name)) {
            return Err(InvalidEdit::Masked(format!("the header {name}")));
        }
        // A user may have pasted a value as it is displayed.
        let mut typed = spec
            .rules
            .iter()
            .chain(spec.set_headers.iter().map(|header| &header.value));
        if !masks.is_empty() && typed.any(|text| text.contains(HIDDEN)) {
            return Err(InvalidEdit::Placeholder);
        }

        let open = |sealed: &String| NewValue::open(sealed, &key.0).ok_or(InvalidEdit::KeyLost);
        let new_value = spec.sealed_value.as_ref().map(open).transpose()?;
        let salted = new_value.as_ref().map(|new| [&new.salt, &new.document]);
        let normalized = edit::normalize(&spec.rules);
        let digest = Sha256::digest(
            json!([salted, normalized, spec.set_headers, spec.remove_headers]).to_string(),
        );
        let value = match new_value {
            Some(new) if new.queue == queue && !masks.is_empty() => {
                return Err(InvalidEdit::NeedsUnmask);
            }
            Some(new) if new.queue == queue || new.queue == key.unmasked_name(queue) => {
                ValueChange::Replace(new)
            }
            Some(_) => return Err(InvalidEdit::OtherQueue),
            None if spec.rules.is_empty() => ValueChange::Keep,
            None => ValueChange::Rules(rules),
        };
        Ok(Self {
            digest: hex::encode(digest),
            value,
            masks: masks.clone(),
            queue: queue.into(),
            set_headers: spec.set_headers.clone(),
            remove_headers: spec.remove_headers.clone(),
        })
    }

    /// Stands in for the edit of a started replay that this process cannot reproduce. It fails
    /// every message.
    pub fn unavailable(digest: &str) -> Self {
        Self {
            digest: digest.into(),
            value: ValueChange::Unavailable,
            masks: Masks::default(),
            queue: String::new(),
            set_headers: vec![],
            remove_headers: vec![],
        }
    }

    pub fn apply(&self, decoder: &Decoder, editable: &Editable) -> Result<Applied, EditFailure> {
        self.apply_and_check(decoder, editable, None)
    }

    pub fn rules(&self) -> Option<&edit::Edit> {
        if let ValueChange::Rules(rules) = &self.value {
            Some(rules)
        } else {
            None
        }
    }

    /// Returns `None` if nothing changes.
    pub fn edit_headers(&self, headers: &Headers, dead_letter: (i32, i64)) -> Option<Headers> {
        if !self.set_headers.iter().any(NewHeader::has_new_id) {
            return edit_headers(headers, &self.set_headers, &self.remove_headers);
        }
        // The ID depends only on the dead letter, so a consumer recognizes a repeated send.
        let digest = Sha256::digest(json!([self.queue, dead_letter]).to_string());
        let id = uuid::Builder::from_random_bytes(std::array::from_fn(|index| digest[index]));
        let id = id.into_uuid().to_string();
        let set = self.set_headers.iter().map(|header| NewHeader {
            name: header.name.clone(),
            value: header.value.replace(NewHeader::UUID, &id),
        });
        edit_headers(headers, &Vec::from_iter(set), &self.remove_headers)
    }

    pub fn findings(&self) -> SharedFindings {
        let headers = self
            .set_headers
            .iter()
            .map(|header| &header.name)
            .chain(&self.remove_headers);
        let paths = headers
            .map(|name| format!("$headers[{}]", redrive_payload::quote(name)))
            .collect();
        Arc::new(
            Findings {
                typos: self.rules().map(edit::TypoCheck::new),
                paths,
                headers: HeaderCheck::new(&self.remove_headers),
                ..Findings::default()
            }
            .into(),
        )
    }

    fn apply_rules(
        &self,
        rules: &edit::Edit,
        real: &DecodedMessage<'_>,
        findings: Option<&SharedFindings>,
    ) -> Outcome {
        self.masks.read(real, |shown| {
            let outcome = if shown.is_masked() {
                rules.apply_masked(shown, real)
            } else {
                rules.apply(real)
            };
            if let Some(findings) = findings
                && let Some(typos) = &mut findings.lock().typos
            {
                typos.observe(shown, &outcome);
            }
            outcome
        })
    }

    fn apply_and_check(
        &self,
        decoder: &Decoder,
        editable: &Editable,
        findings: Option<&SharedFindings>,
    ) -> Result<Applied, EditFailure> {
        // A message that has returned needs another ID, because the consumer knows its last one.
        let has_edited = editable.is_result_of(&self.digest);
        if has_edited && !self.set_headers.iter().any(NewHeader::has_new_id) {
            return Ok(Applied::AlreadyEdited);
        }
        let outcome = match &self.value {
            _ if has_edited => Outcome::Unchanged,
            ValueChange::Keep => Outcome::Unchanged,
            ValueChange::Rules(rules) => {
                self.apply_rules(rules, &editable.decode(decoder), findings)
            }
            ValueChange::Replace(new) if (new.partition, new.offset) == editable.dead_letter => {
                let real = editable.decode(decoder);
                let count = |bytes: &[u8]| {
                    bytes
                        .windows(HIDDEN.len())
                        .filter(|part| *part == HIDDEN.as_bytes())
                        .count()
                };
                if !self.masks.is_empty()
                    && count(new.document.as_bytes()) > count(real.raw_value().unwrap_or_default())
                {
                    return Err(EditFailure::Placeholder);
                }
                edit::replace(&real, &new.document)
            }
            ValueChange::Replace(_) => return Err(EditFailure::OtherMessage),
            ValueChange::Unavailable => return Err(EditFailure::Unavailable),
        };
        if let (Some(findings), Outcome::Changed(edited)) = (findings, &outcome) {
            let Findings {
                paths, warnings, ..
            } = &mut *findings.lock();
            warnings.extend(
                edited
                    .warnings
                    .iter()
                    .take(MAX_WARNINGS.saturating_sub(warnings.len()))
                    .cloned(),
            );
            paths.extend(
                edited
                    .paths
                    .iter()
                    .take(MAX_PATHS.saturating_sub(paths.len()))
                    .map(|path| path.redacted()),
            );
        }
        if let Some(findings) = findings {
            let check = &mut findings.lock().headers;
            // With masks, no result may depend on a header's value.
            if self.masks.is_empty() {
                check.observe_set(&self.set_headers, &editable.record);
            }
            check.observe_removed(&editable.record);
        }
        let headers = self.edit_headers(&editable.record.headers, editable.dead_letter);
        // A header may hold a copy of a masked value, so the result must not show whether the new
        // value is the same.
        let may_be_unchanged = self.masks.is_empty() || self.set_headers.is_empty();
        let value = match outcome {
            Outcome::Failed(failure) => return Err(EditFailure::Value(failure)),
            Outcome::Unchanged if headers.is_none() && may_be_unchanged => {
                return Ok(Applied::Unchanged);
            }
            Outcome::Unchanged => editable.record.value.clone(),
            Outcome::Changed(edited) => Some(edited.bytes.into()),
        };
        let headers = headers.unwrap_or_else(|| editable.record.headers.clone());
        Ok(Applied::Changed(Record {
            key: editable.record.key.clone(),
            value,
            headers,
            ..editable.record
        }))
    }

    /// Loads the schemas that the records need, and edits them. Yields what `extract` keeps of each
    /// result, in order. A trial, which has `findings`, must stop at a record for which the edit is
    /// too slow, because later ones are left out.
    pub async fn apply_all<T: Send + 'static>(
        self: &Arc<Self>,
        payloads: &Payloads,
        editables: Vec<Editable>,
        findings: Option<SharedFindings>,
        extract: impl Fn(Editable, Result<Applied, EditFailure>) -> T + Clone + Send + Sync + 'static,
    ) -> Result<BoxStream<'static, T>, PayloadError> {
        let decoder = self.decoder(payloads, &editables).await?;
        let editor = self.clone();
        let spawn = move |editables: Vec<Editable>| {
            let (editor, decoder, findings, extract) = (
                editor.clone(),
                decoder.clone(),
                findings.clone(),
                extract.clone(),
            );
            task::spawn(task::without_delaying_others(async move {
                let mut results = Vec::with_capacity(editables.len());
                let mut turn = Turn::start();
                for editable in editables {
                    turn.yield_if_over().await;
                    let applied = editor.apply_and_check(&decoder, &editable, findings.as_ref());
                    let is_too_slow = applied
                        .as_ref()
                        .is_err_and(|failure| failure.too_slow().is_some());
                    results.push(extract(editable, applied));
                    if is_too_slow && findings.is_some() {
                        break;
                    }
                }
                results
            }))
        };
        let tasks = stream::iter(editables)
            .chunks(RECORDS_PER_TASK)
            .map(spawn)
            .buffered(MAX_TASKS);
        Ok(tasks.flat_map(stream::iter).boxed())
    }

    /// An edit of headers alone needs no schemas, and so works during a registry outage.
    async fn decoder(
        &self,
        payloads: &Payloads,
        editables: &[Editable],
    ) -> Result<Decoder, PayloadError> {
        if matches!(self.value, ValueChange::Keep | ValueChange::Unavailable) {
            return Ok(Decoder::default());
        }

        let mut values = Vec::with_capacity(editables.len());
        for editable in editables {
            let mut record = RecordRef::new(&editable.topic, &editable.record);
            if self.masks.is_empty() {
                record.key = None;
            }
            values.push(record);
        }

        payloads.decoder(values).await
    }
}

/// Returns `None` if nothing changes. A header that is set takes the position of the first one with
/// its name, or goes last.
fn edit_headers(headers: &Headers, set: &[NewHeader], remove: &[String]) -> Option<Headers> {
    if set.is_empty() && remove.is_empty() {
        return None;
    }
    let is_kept = |header: &Header<'_>| !remove.iter().any(|name| name.as_bytes() == header.key);
    let mut edited: Vec<_> = headers.iter().filter(is_kept).collect();
    for new in set {
        let new = Header::new(&new.name, Some(new.value.as_bytes()));
        let first = edited.iter().position(|header| header.key == new.key);
        edited.retain(|header| header.key != new.key);
        edited.insert(first.unwrap_or(edited.len()), new);
    }
    (!headers.iter().eq(edited.iter().copied())).then(|| edited.into_iter().collect())
}
