//! Reads dead letters: identifies their messages, decides the state of each, and selects among them.

pub mod added_partitions;
pub mod classifier;
pub mod closed;
pub mod edit;
pub mod identity;
pub mod message;
pub mod newer_records;
pub mod originals;
pub mod past;
pub mod prepare;
pub mod record_summary;
pub mod redeliveries;
pub mod republished;
pub mod resolve;
pub mod result;
#[cfg(test)]
pub mod samples;
pub mod scanner;
pub mod scope;
pub mod select;
pub mod selected;
mod shifts;
pub mod stream;
pub mod timeline;
pub mod topics;
