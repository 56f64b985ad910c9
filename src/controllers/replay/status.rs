//! What the status of a DLQReplay says, where it stands by that, and how it is written.

pub mod advice;
pub mod next;
pub mod report;
pub mod watch;
pub mod writer;
