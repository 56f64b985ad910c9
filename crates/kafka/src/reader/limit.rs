//! What a batch may unpack to. It guards the memory of the process, so there is one limit for all clusters and readers.

use std::sync::atomic::{AtomicU16, Ordering};

/// Brokers take batches of 1 MiB by default, and few real ones pack thirty-fold.
pub const DEFAULT_UNPACKED_MIB: u16 = 32;

static UNPACKED_MIB: AtomicU16 = AtomicU16::new(DEFAULT_UNPACKED_MIB);

pub fn limit_unpacked(mebibytes: u16) {
    UNPACKED_MIB.store(mebibytes, Ordering::Relaxed);
}

/// Bytes of the records of a compressed batch.
pub(super) fn unpacked() -> usize {
    usize::from(UNPACKED_MIB.load(Ordering::Relaxed)) << 20
}

/// Bytes of the structures that stand for a batch's records and headers.
pub(super) fn structures() -> usize {
    2 * unpacked()
}
