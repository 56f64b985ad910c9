//! Reads dead letters: parses them, selects among them and resolves each to the record that a replay would send.

pub mod classify;
pub mod fingerprints;
pub mod format;
pub mod identity;
pub mod newer_records;
pub mod prepare;
pub mod record_summary;
pub mod resolve;
pub mod result;
#[cfg(test)]
pub mod samples;
pub mod scanner;
pub mod scope;
pub mod select;
pub mod selected;
pub mod topics;
