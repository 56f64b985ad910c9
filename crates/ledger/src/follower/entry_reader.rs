//! Decodes the ledger's records. A long read stays one batch ahead of its caller, so that a restart
//! can use a second core.

use crate::LedgerEntry;
use crate::codec::{self, DecodeError};
use redrive_kafka::reader::{ReadError, Reader};
use redrive_kafka::record::Record;
use redrive_kafka::task::{Task, spawn_blocking};
use std::collections::VecDeque;

/// A smaller batch is not worth another thread.
const MIN_BYTES_FOR_THREAD: usize = 256 << 10;

pub type Decoded = Result<LedgerEntry, DecodeError>;
pub type DecodedBatch = VecDeque<(Record, Decoded)>;

pub struct EntryReader {
    reader: Reader,
    ahead: Option<Task<DecodedBatch>>,
}

impl EntryReader {
    pub fn new(reader: Reader) -> Self {
        Self {
            reader,
            ahead: None,
        }
    }

    /// Returns the batches in the reader's order. This is not cancel safe.
    pub async fn next_batch(&mut self) -> Result<Option<DecodedBatch>, ReadError> {
        while let Some(records) = self.reader.next_batch().await.transpose()? {
            if self.ahead.is_none() && !needs_thread(&records) {
                return Ok(Some(decode(records)));
            }
            if let Some(earlier) = self.ahead.replace(spawn_blocking(|| decode(records))) {
                return Ok(Some(earlier.await));
            }
        }

        let Some(last) = self.ahead.take() else {
            return Ok(None);
        };
        Ok(Some(last.await))
    }
}

fn needs_thread(records: &[Record]) -> bool {
    records.iter().map(Record::size).sum::<usize>() >= MIN_BYTES_FOR_THREAD
}

fn decode(records: Vec<Record>) -> DecodedBatch {
    let mut batch = VecDeque::with_capacity(records.len());
    for record in records {
        let entry = codec::decode_record(&record);
        batch.push_back((record, entry));
    }
    batch
}
