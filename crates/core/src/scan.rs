//! Reads dead letters: identifies their messages, decides the state of each, and selects among
//! them.

pub mod added_partitions;
pub mod classifier;
pub mod edit_trial;
pub mod newer_records;
mod ranges;
pub mod record_summary;
pub mod replaced;
pub mod republished;
pub mod result;
pub mod scanner;
pub mod select;
mod shifts;
