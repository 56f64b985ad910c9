//! Applies a replay's edit to the records of a batch.

use super::unsendable::UnsendableReason;
use crate::engine::Job;
use crate::error::ScanError;
use crate::kafka::record::Record;
use crate::ledger::{Lineage, Links, Position};
use crate::message::selected::SelectedDeadLetter;
use crate::payload::edit::{Applied, EditFailure, Editable, Editor};
use crate::payload::schemas::{PayloadError, Payloads};
use futures::stream::BoxStream;
use std::sync::Arc;

/// The changed record, or `None` if it is sent as it is.
pub type Edited = Result<Option<Record>, UnsendableReason>;

pub struct BatchEditor {
    editor: Arc<Editor>,
    payloads: Payloads,
    lineage: Arc<Lineage>,
}

impl BatchEditor {
    /// Returns `None` if the replay has no edit.
    pub fn for_job(job: &Job) -> Option<Self> {
        Some(Self {
            editor: job.editor.clone()?,
            payloads: job.queue.payloads.clone(),
            lineage: job.lineage.clone(),
        })
    }

    pub fn digest(&self) -> &str {
        &self.editor.digest
    }

    pub async fn load(&self, dead_letters: &[&SelectedDeadLetter]) -> Result<Links<'_>, ScanError> {
        Ok(self
            .lineage
            .load(&Vec::from_iter(dead_letters.iter().copied().map(source)))
            .await?)
    }

    pub fn editable(
        dead_letter: &SelectedDeadLetter,
        record: &Record,
        links: Links<'_>,
    ) -> Editable {
        let link = links.of(source(dead_letter));
        Editable {
            dead_letter: (dead_letter.partition, dead_letter.offset),
            topic: dead_letter.main_topic().to_owned(),
            record: record.clone(),
            replay: link.map(|link| link.replay),
        }
    }

    /// Yields one result for each record, in order.
    pub async fn apply(
        &self,
        editables: Vec<Editable>,
    ) -> Result<BoxStream<'static, Edited>, PayloadError> {
        self.editor
            .apply_all(&self.payloads, editables, None, |_, applied| {
                to_send(applied)
            })
            .await
    }
}

fn source(dead_letter: &SelectedDeadLetter) -> Position<'_> {
    Position::new(dead_letter.source.record(), dead_letter.source_id)
}

fn to_send(applied: Result<Applied, EditFailure>) -> Edited {
    match applied {
        Ok(Applied::Changed(record)) => Ok(Some(record)),
        Ok(Applied::Unchanged | Applied::AlreadyEdited) => Ok(None),
        Err(failure) => Err(UnsendableReason::EditFailed(failure.to_string())),
    }
}
