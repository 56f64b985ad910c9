//! The operator is killed in the middle of a replay and another one takes over.
//!
//! An independent consumer checks the target. With `read_committed` it must find exactly the
//! messages listed as sent, and with `read_uncommitted` exactly those listed as sent or uncertain,
//! without duplicates.

mod changes;
mod interrupted;
mod resumed;
