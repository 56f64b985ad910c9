//! Reads partitions in chunks, either as their fetch responses arrive or one after another.

use super::partition::{Chunk, PartitionReader};
use super::{Output, ReadError, prefetch};
use crate::record::Record;
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc};

/// The number of prefetched chunks, in addition to those in flight.
const PREFETCH_CHUNKS: usize = 2;

/// The number of partitions that a sequential read fetches from, including the current one.
pub(super) const PREFETCH_PARTITIONS: usize = 3;

pub(super) struct ByPartition {
    /// Each channel is read to its end before the next.
    channels: VecDeque<mpsc::Receiver<Result<Chunk, ReadError>>>,
    /// The partitions of a sequential read that have not started yet.
    waiting: VecDeque<PartitionReader>,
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
            channels: [chunks].into(),
            waiting: VecDeque::new(),
            chunk: None,
        }
    }

    pub(super) fn start_sequential(
        readers: impl Iterator<Item = PartitionReader>,
        max_fetches: usize,
    ) -> Self {
        let mut read = Self {
            channels: VecDeque::new(),
            waiting: readers.collect(),
            chunk: None,
        };
        for _ in 0..max_fetches.clamp(1, PREFETCH_PARTITIONS) {
            read.start_next_partition();
        }
        read
    }

    fn start_next_partition(&mut self) {
        if let Some(reader) = self.waiting.pop_front() {
            let (sender, chunks) = mpsc::channel(1);
            tokio::spawn(prefetch(reader, sender, Semaphore::new(1).into()));
            self.channels.push_back(chunks);
        }
    }

    pub(super) async fn next_batch(&mut self) -> Option<Result<Vec<Record>, ReadError>> {
        loop {
            if let Some(records) = self.drain_chunk().transpose() {
                return Some(records);
            }
            match self.channels.front_mut()?.recv().await {
                Some(Ok(chunk)) => self.chunk = Some(chunk),
                Some(Err(error)) => return Some(Err(error)),
                None => {
                    self.channels.pop_front();
                    self.start_next_partition();
                }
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
