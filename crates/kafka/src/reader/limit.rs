//! The limit on a record batch's decompressed size. It protects the process's memory, so all
//! clusters and readers share it.

use std::sync::atomic::{AtomicU16, Ordering};

/// Brokers accept 1 MiB batches by default, and real data rarely compresses thirtyfold.
pub const DEFAULT_MAX_DECOMPRESSED_MIB: u16 = 32;

static MAX_DECOMPRESSED_MIB: AtomicU16 = AtomicU16::new(DEFAULT_MAX_DECOMPRESSED_MIB);

pub fn set_max_decompressed_mib(mebibytes: u16) {
    MAX_DECOMPRESSED_MIB.store(mebibytes, Ordering::Relaxed);
}

/// The limit on a batch's decompressed records.
pub(super) fn max_decompressed_bytes() -> usize {
    usize::from(MAX_DECOMPRESSED_MIB.load(Ordering::Relaxed)) << 20
}

/// The limit on the in-memory structures for a batch's records and headers.
pub(super) fn max_decoded_bytes() -> usize {
    2 * max_decompressed_bytes()
}
