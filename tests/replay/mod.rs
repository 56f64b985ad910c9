//! End-to-end tests of DLQReplay.

pub mod aborts;
pub mod canary;
pub mod cases;
pub mod chaos;
pub mod consumers;
pub mod control;
pub mod dismiss;
pub mod failover;
pub mod fencing;
pub mod helpers;
pub mod losses;
pub mod order;
pub mod ordinary;
pub mod preview;
pub mod records;
pub mod selection;
pub mod sources;
pub mod takeover;
pub mod targets;
pub mod token;
pub mod topics;
pub mod unsendable;
pub mod watching;
