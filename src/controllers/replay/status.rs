//! Builds, interprets and writes the status of a DLQReplay.

pub mod advice;
pub mod next;
pub mod report;
pub mod watch;
pub mod writer;
