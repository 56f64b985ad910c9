//! Filters out aborted transactions for read_committed. Brokers return their record batches anyway,
//! along with a list of the aborted transactions (KIP-98).

use super::batch::Batch;
use super::batch_error::BatchError;
use std::collections::BTreeSet;

/// Where an aborted transaction begins. The order is that of the log.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AbortedTransaction {
    pub first_offset: i64,
    pub producer_id: i64,
}

/// Tracks the aborted transactions of one fetch response while its batches are visited in order.
pub(super) struct AbortedTransactions {
    /// The transactions not reached yet, in descending order.
    upcoming: Vec<AbortedTransaction>,
    /// The producers with an aborted transaction open at the current position.
    open: BTreeSet<i64>,
}

impl AbortedTransactions {
    pub(super) fn new(mut transactions: Vec<AbortedTransaction>) -> Self {
        transactions.sort_unstable_by(|a, b| b.cmp(a));
        Self {
            upcoming: transactions,
            open: BTreeSet::new(),
        }
    }

    /// Whether the batch belongs to an aborted transaction. Must be called for every batch, in
    /// order.
    pub(super) fn is_aborted(&mut self, batch: &Batch) -> Result<bool, BatchError> {
        while let Some(transaction) = self
            .upcoming
            .pop_if(|transaction| transaction.first_offset <= batch.last_offset)
        {
            self.open.insert(transaction.producer_id);
        }
        if batch.is_control() {
            if self.open.contains(&batch.producer_id) && is_abort(batch)? {
                self.open.remove(&batch.producer_id);
            }
            return Ok(false);
        }
        Ok(batch.is_transactional() && self.open.contains(&batch.producer_id))
    }
}

/// A transaction marker's key is a version and a type. Type 0 is an abort.
fn is_abort(batch: &Batch) -> Result<bool, BatchError> {
    let mut has_abort_key = false;
    let check = |record: crate::record::Record| {
        has_abort_key = record.key.is_some_and(|key| key.ends_with(&[0, 0]))
    };
    batch.read(0, |_| true, check)?;
    Ok(has_abort_key)
}

#[cfg(test)]
mod tests {
    use super::super::batch::tests::{log, written};
    use super::*;
    use bytes::Bytes;
    use kafka_protocol::records::Compression;

    fn batch(offset: i64, producer: i64, transactional: bool) -> Batch {
        let written = written(offset, producer, transactional);
        Batch::split_first(&mut log(&[written], Compression::None))
            .expect("a batch")
            .expect("all of it")
    }

    /// Builds a transaction marker: type 0 aborts and type 1 commits.
    fn marker(offset: i64, producer: i64, marker_type: u8) -> Batch {
        let mut written = written(offset, producer, true);
        written.control = true;
        written.key = Some(Bytes::copy_from_slice(&[0, 0, 0, marker_type]));
        Batch::split_first(&mut log(&[written], Compression::None))
            .expect("a batch")
            .expect("all of it")
    }

    #[test]
    fn batches_are_aborted_until_marker() {
        // One transaction began before the fetched range, and the other two share a producer.
        let begun = |first_offset, producer_id| AbortedTransaction {
            first_offset,
            producer_id,
        };
        let mut aborted = AbortedTransactions::new(vec![begun(5, 1), begun(2, 7), begun(12, 1)]);
        let mut is_aborted = |batch: Batch| aborted.is_aborted(&batch).expect("no garbage");
        assert!(
            !is_aborted(batch(4, 1, true)),
            "belongs to an earlier transaction"
        );
        assert!(is_aborted(batch(5, 1, true)));
        assert!(is_aborted(batch(6, 7, true)));
        assert!(!is_aborted(batch(7, 2, true)) && !is_aborted(batch(8, 1, false)));
        assert!(!is_aborted(marker(9, 1, 0)));
        assert!(!is_aborted(batch(10, 1, true)), "committed in between");
        assert!(!is_aborted(marker(11, 1, 1)));
        assert!(is_aborted(batch(12, 1, true)) && is_aborted(batch(13, 7, true)));
    }
}
