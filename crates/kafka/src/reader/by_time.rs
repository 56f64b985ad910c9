//! Merges partitions by the timestamp of each one's next record, oldest first.

use super::partition::{Chunk, PartitionReader};
use super::{Output, ReadError, prefetch};
use crate::record::Record;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::{Semaphore, mpsc};

pub(super) struct ByTime {
    inputs: Vec<Input>,
    /// The next record of each input. Ties go by partition order, so that a repeated read gives the
    /// same order.
    heads: BinaryHeap<Reverse<NextRecord>>,
    /// The inputs whose next record is not in `heads` yet.
    pending: Vec<usize>,
    /// An error to return after the records that were read before it.
    error: Option<ReadError>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct NextRecord {
    timestamp: i64,
    /// The index of the input that holds the record.
    index: usize,
}

/// One partition's input to the merge.
struct Input {
    chunks: mpsc::Receiver<Result<Chunk, ReadError>>,
    chunk: Option<Chunk>,
    records: VecDeque<Record>,
}

/// The state of an input's next record.
enum Head {
    At(i64),
    /// The record has not arrived, and the caller chose not to wait.
    Pending,
    Finished,
}

impl ByTime {
    pub(super) fn start(readers: impl Iterator<Item = PartitionReader>) -> Self {
        let inputs: Vec<Input> = readers.map(Input::start).collect();
        let pending = (0..inputs.len()).collect();
        Self {
            inputs,
            heads: BinaryHeap::new(),
            pending,
            error: None,
        }
    }

    pub(super) async fn next_batch(&mut self) -> Option<Result<Vec<Record>, ReadError>> {
        if let Some(error) = self.error.take() {
            return Some(Err(error));
        }
        let mut batch = Output::default();
        while !batch.is_full() && self.fill_heads(batch.records.is_empty()).await {
            let Some(Reverse(NextRecord { index, .. })) = self.heads.pop() else {
                break;
            };
            if let Some(record) = self.inputs[index].records.pop_front() {
                batch.add(record);
            }
            self.pending.push(index);
        }
        if batch.records.is_empty() {
            self.error.take().map(Err)
        } else {
            Some(Ok(batch.records))
        }
    }

    /// Returns whether every input's next record is known. Without `may_wait` it never blocks, so
    /// merged records are not held back.
    async fn fill_heads(&mut self, may_wait: bool) -> bool {
        while let Some(index) = self.pending.last().copied() {
            match self.inputs[index].head(may_wait).await {
                Ok(Head::Pending) => return false,
                Ok(Head::Finished) => {}
                Ok(Head::At(timestamp)) => {
                    self.heads.push(Reverse(NextRecord { timestamp, index }))
                }
                Err(error) => {
                    self.error = Some(error);
                    return false;
                }
            }
            self.pending.pop();
        }
        true
    }
}

impl Input {
    fn start(reader: PartitionReader) -> Self {
        let (sender, chunks) = mpsc::channel(1);
        tokio::spawn(prefetch(reader, sender, Semaphore::new(1).into()));
        Self {
            chunks,
            chunk: None,
            records: VecDeque::new(),
        }
    }

    async fn head(&mut self, may_wait: bool) -> Result<Head, ReadError> {
        while self.records.is_empty() {
            match self.chunk.as_mut().and_then(Chunk::next_records) {
                Some(records) => self.records = records?.into(),
                None => match self.next_chunk(may_wait).await {
                    Ok(chunk) => self.chunk = Some(chunk?),
                    Err(TryRecvError::Empty) => return Ok(Head::Pending),
                    Err(TryRecvError::Disconnected) => return Ok(Head::Finished),
                },
            }
        }
        Ok(self
            .records
            .front()
            .map_or(Head::Finished, |record| Head::At(record.timestamp)))
    }

    async fn next_chunk(
        &mut self,
        may_wait: bool,
    ) -> Result<Result<Chunk, ReadError>, TryRecvError> {
        if may_wait {
            self.chunks.recv().await.ok_or(TryRecvError::Disconnected)
        } else {
            self.chunks.try_recv()
        }
    }
}
