//! End-to-end tests of DLQReplay.

pub mod aborts;
pub mod blockers;
pub mod canary;
pub mod chaos;
pub mod consumers;
pub mod control;
pub mod dead_letters;
pub mod dismiss;
pub mod failover;
pub mod fencing;
pub mod helpers;
pub mod order;
pub mod ordinary;
pub mod outages;
pub mod preview;
pub mod records;
pub mod recreated;
pub mod selection;
pub mod sources;
pub mod status;
pub mod takeover;
pub mod targets;
pub mod token;
pub mod topics;
pub mod unsendable;
pub mod watching;
