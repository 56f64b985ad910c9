//! Builds, interprets and writes the status of a DLQReplay.

pub mod advice;
pub mod state;
pub mod report;
pub mod watch;
pub mod writer;
