//! Reads and parses dead letters in a separate task, so that a scan can use a second core.

use crate::kafka::reader::{ReadError, Reader};
use crate::kafka::record::Record;
use crate::ledger::dead_letter::DeadLetter;
use crate::queue::format::{Format, ParseDeadLetterError};
use crate::task::{self, Task};
use tokio::sync::mpsc;

pub type Parsed = Result<DeadLetter, ParseDeadLetterError>;
type ParsedBatch = Result<(Vec<Record>, Vec<Parsed>), ReadError>;

/// Stays at most one batch ahead of its caller.
pub struct ParsedReader {
    batches: mpsc::Receiver<ParsedBatch>,
    task: Task<()>,
}

impl ParsedReader {
    pub fn start(mut reader: Reader, format: Format) -> Self {
        let (sender, batches) = mpsc::channel(1);
        let task = task::spawn(async move {
            while let Ok(slot) = sender.reserve().await
                && let Some(records) = reader.next_batch().await
            {
                slot.send(records.map(|records| {
                    let parsed = records.iter().map(|record| format.parse(record)).collect();
                    (records, parsed)
                }));
            }
        });
        Self { batches, task }
    }

    /// Returns the records and what they parse to, in the same order. Don't call it again after `None`.
    pub async fn next_batch(&mut self) -> Option<ParsedBatch> {
        let batch = self.batches.recv().await;
        // A task that died must not pass for the end of the topic.
        if batch.is_none() {
            (&mut self.task).await;
        }
        batch
    }
}
