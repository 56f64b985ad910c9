//! Reads a message for editing, encrypts its new value, and asks the operator what an edit changes.

use super::{Cluster, Permission, sanitize, status};
use crate::args::{OffsetRange, by_partition};
use crate::failure::Failure;
use redrive_api::dlq_query::{
    Content, Draft, HistoryEntry, Message, MessageAnswer, MessageQuestion, MessageState,
    MessagesQuestion, NewValue, Order,
};
use redrive_api::{
    DLQReplay, DLQReplaySpec, DlqRef, Edit, MAX_SEALED_VALUE_BYTES, PartitionRanges, Selection,
    SourceRanges,
};

/// The largest text that can replace a value.
pub const MAX_DOCUMENT_BYTES: usize = 4 << 20;

pub struct MessageToEdit {
    queue: DlqRef,
    pub answer: MessageAnswer,
    pub draft: Draft,
}

/// The operator's verdict on a new value.
pub enum Checked {
    /// The spec of a preview that sends it.
    Valid(Box<DLQReplaySpec>),
    /// The cause and the remedy, which is to change the text.
    Invalid(String),
}

impl MessageToEdit {
    /// The value as text, or why it has no such form.
    pub fn document(&self) -> Result<&str, &str> {
        self.draft
            .document
            .as_ref()
            .and_then(Content::text)
            .ok_or(self.draft.error.as_deref().unwrap_or_default())
    }

    pub fn is_unconfirmed(&self) -> bool {
        self.answer.message.unconfirmed.is_some()
    }

    /// Whether the text is the document, apart from what editors add unasked.
    pub fn is_unchanged(&self, text: &str) -> bool {
        self.document()
            .is_ok_and(|original| is_same_text(original, text))
    }

    /// The partition and offset of the dead letter.
    pub fn position(&self) -> (i32, i64) {
        (self.answer.message.partition, self.answer.message.offset)
    }

    /// Selects the message by its origin if that is known, which also finds it after a retry.
    pub(super) fn any_dead_letter(&self) -> Selection {
        let message = &self.answer.message;
        let mut selection = Selection {
            unconfirmed: self.is_unconfirmed(),
            ..Selection::default()
        };
        if message.origin_ambiguous {
            selection.offsets = self.offsets();
        } else {
            let origin = message.first_source.as_ref().unwrap_or(&message.source);
            selection.source_offsets.push(SourceRanges {
                topic: origin.topic.clone(),
                partition: origin.partition,
                ranges: origin.offset.to_string(),
            });
        }
        selection
    }

    /// Returns the message's newest dead letter, if only automatic retries have led there. A
    /// person's replay may have changed the value.
    fn after_retries(&self) -> Option<(i32, i64)> {
        if self.answer.message.state != MessageState::Replayed {
            return None;
        }
        let mut newest = None;
        for entry in self.answer.history.iter().rev() {
            match entry {
                HistoryEntry::Failed(failed)
                    if (failed.partition, failed.offset) == self.position() =>
                {
                    return newest;
                }
                HistoryEntry::Failed(failed) => {
                    newest = newest.or(Some((failed.partition, failed.offset)))
                }
                HistoryEntry::Sent(sent) if sent.request.automatic => {}
                _ => return None,
            }
        }
        None
    }

    fn offsets(&self) -> Vec<PartitionRanges> {
        let Message {
            partition, offset, ..
        } = self.answer.message;
        vec![
            OffsetRange {
                partition,
                first: offset,
                last: offset,
            }
            .ranges(),
        ]
    }

    fn seal(&self, document: String) -> Result<String, Failure> {
        let Message {
            partition, offset, ..
        } = self.answer.message;
        let salt = uuid::Uuid::new_v4().to_string();
        let value = NewValue {
            salt,
            queue: self.draft.queue.clone(),
            partition,
            offset,
            document,
        };
        value
            .seal(&self.draft.key)
            .map_err(|error| Failure::new(format!("Could not encrypt the new value: {error}")))
    }
}

fn too_large() -> Checked {
    let limits = "The limits are 4 MiB of text, and 768 KiB once it is compressed";
    Checked::Invalid(format!(
        "The new value is too large. {limits}. Shorten it, or use a rule."
    ))
}

/// Browsers and some editors end every line with CRLF.
fn with_line_endings_of(original: &str, edited: &str) -> String {
    if original.contains('\r') {
        edited.to_owned()
    } else {
        edited.replace("\r\n", "\n")
    }
}

fn is_same_text(original: &str, edited: &str) -> bool {
    edited
        .trim_start_matches('\u{feff}')
        .lines()
        .eq(original.lines())
}

impl Cluster {
    /// Returns a denial message unless the user may send an edited message back to its source.
    pub async fn missing_edit_permission(&self, queue: &DlqRef) -> Result<Option<String>, Failure> {
        match self.missing_permission(Permission::Edit, queue).await? {
            None => self.missing_permission(Permission::Replay, queue).await,
            denial => Ok(denial),
        }
    }

    /// Reads the message, following it through the automatic retries in which it failed again.
    pub async fn message_to_edit(
        &self,
        queue: &DlqRef,
        position: (i32, i64),
    ) -> Result<MessageToEdit, Failure> {
        let message = self.dead_letter_to_edit(queue, position).await?;
        match message.after_retries() {
            Some(newest) => self.dead_letter_to_edit(queue, newest).await,
            None => Ok(message),
        }
    }

    async fn dead_letter_to_edit(
        &self,
        queue: &DlqRef,
        (partition, offset): (i32, i64),
    ) -> Result<MessageToEdit, Failure> {
        let question = MessageQuestion {
            partition,
            offset,
            draft: true,
            ..MessageQuestion::default()
        };
        let mut answer = self.query(queue, question).await?;
        let draft = answer.draft.take().ok_or_else(Failure::outdated)?;
        Ok(MessageToEdit {
            queue: queue.clone(),
            answer,
            draft,
        })
    }

    /// Encrypts `document` and has the operator try it. `headers` holds any changes to the headers.
    pub async fn check_new_value(
        &self,
        message: &MessageToEdit,
        document: &str,
        headers: &Edit,
    ) -> Result<Checked, Failure> {
        let document = with_line_endings_of(message.document().unwrap_or_default(), document);
        if document.len() > MAX_DOCUMENT_BYTES {
            return Ok(too_large());
        }
        let sealed = message.seal(document)?;
        if sealed.len() > MAX_SEALED_VALUE_BYTES {
            return Ok(too_large());
        }

        let edit = Edit {
            sealed_value: Some(sealed),
            ..headers.clone()
        };
        let rows = self.diffs(&message.queue, message.offsets(), &edit).await?;
        let diff = rows
            .into_iter()
            .find_map(|row| row.edit)
            .ok_or_else(Failure::outdated)?;

        if let Some(error) = diff.error {
            let lead = if diff.read_only {
                "The value cannot be replaced"
            } else {
                "The new value is not valid"
            };
            return Ok(Checked::Invalid(sanitize(&format!("{lead}: {error}."))));
        }
        if diff.changes.is_empty() {
            return Ok(Checked::Invalid(
                "The new value is the same as the old one. Change it, or replay the message."
                    .into(),
            ));
        }

        let selection = Selection {
            offsets: message.offsets(),
            unconfirmed: message.is_unconfirmed(),
            ..Selection::default()
        };
        let spec = DLQReplaySpec {
            selection: Some(selection),
            edit: Some(edit),
            ..self.preview_spec(&message.queue).await?
        };
        Ok(Checked::Valid(spec.into()))
    }

    /// Returns the preview's samples of changed messages and of those that cannot be edited, each
    /// with its `edit`.
    pub async fn edit_samples(&self, replay: &DLQReplay) -> Result<Vec<Message>, Failure> {
        let previewed = status::preview(replay).and_then(|preview| preview.edit.as_ref());
        let Some((edit, previewed)) = replay.spec.edit.as_ref().zip(previewed) else {
            return Ok(Vec::new());
        };
        let offsets = by_partition(
            previewed
                .changed_sample
                .iter()
                .chain(&previewed.failed_sample)
                .cloned(),
        );
        // A selection without offsets would select every message.
        if offsets.is_empty() {
            return Ok(Vec::new());
        }
        self.diffs(&replay.spec.dlq_ref, offsets, edit).await
    }

    async fn diffs(
        &self,
        queue: &DlqRef,
        offsets: Vec<PartitionRanges>,
        edit: &Edit,
    ) -> Result<Vec<Message>, Failure> {
        let question = MessagesQuestion {
            selection: Some(Selection {
                offsets,
                include_replayed: true,
                ..Selection::default()
            }),
            order: Order::Oldest,
            max_value_bytes: Some(0),
            edit: Some(edit.clone()),
            ..MessagesQuestion::default()
        };
        Ok(self.query(queue, question).await?.messages)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_endings_stay_as_in_the_original() {
        assert_eq!(with_line_endings_of("a\nb", "a\r\nc"), "a\nc");
        assert_eq!(with_line_endings_of("a\r\nb", "a\r\nc"), "a\r\nc");
    }

    #[test]
    fn saving_alone_is_no_change() {
        assert!(is_same_text("a\nb", "\u{feff}a\r\nb\r\n"));
        assert!(!is_same_text("a\nb", "a\nb "));
    }
}
