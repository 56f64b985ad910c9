//! The four questions that decide whether a replay is safe. Each is a pure function that previews, the engine, automatic replay and
//! the queue's status share.
//!
//! Evidence of harm holds a message or blocks a replay until a user overrides it. An unknown answer is never reported as a good one.

pub mod need;
pub mod original;
pub mod readers;
pub mod returns;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    Yes,
    No,
    Unknown,
}
