//! Interleaves partitions in the order in which their fetch responses arrive.

use super::partition::{Chunk, PartitionReader};
use super::{Output, ReadError, prefetch};
use crate::record::Record;
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc};

/// The number of prefetched chunks, in addition to those in flight.
const PREFETCH_CHUNKS: usize = 2;

pub(super) struct ByPartition {
    chunks: mpsc::Receiver<Result<Chunk, ReadError>>,
    chunk: Option<Chunk>,
}

impl ByPartition {
    pub(super) fn start(
        readers: impl Iterator<Item = PartitionReader>,
        max_fetches: usize,
    ) -> Self {
        let fetches = Arc::new(Semaphore::new(max_fetches));
        let (sender, chunks) = mpsc::channel(PREFETCH_CHUNKS);
        for reader in readers {
            tokio::spawn(prefetch(reader, sender.clone(), fetches.clone()));
        }
        Self {
            chunks,
            chunk: None,
        }
    }

    pub(super) async fn next_batch(&mut self) -> Option<Result<Vec<Record>, ReadError>> {
        loop {
            if let Some(records) = self.drain_chunk().transpose() {
                return Some(records);
            }
            match self.chunks.recv().await? {
                Ok(chunk) => self.chunk = Some(chunk),
                Err(error) => return Some(Err(error)),
            }
        }
    }

    /// Returns `None` when the current chunk is exhausted.
    fn drain_chunk(&mut self) -> Result<Option<Vec<Record>>, ReadError> {
        let mut batch = Output::default();
        while !batch.is_full()
            && let Some(chunk) = &mut self.chunk
        {
            match chunk.read_next(|record| batch.add(record)) {
                Some(read) => read?,
                None => self.chunk = None,
            }
        }
        Ok(if batch.records.is_empty() {
            None
        } else {
            Some(batch.records)
        })
    }
}
