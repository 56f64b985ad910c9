//! Builds, interprets and writes the status of a DLQReplay.

pub mod advice;
mod other_open;
pub mod report;
pub mod state;
pub mod watch;
pub mod writer;
