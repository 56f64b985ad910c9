//! The ShareGroupDLQ controller: observe, plan, apply, report; in this order and no other.
//!
//! `observe` does all the reading and judges nothing. `plan` holds every rule and does no I/O. `apply` carries a plan out,
//! each action safe to repeat. `report` writes the status, if it says anything new.

mod apply;
mod apply_error;
mod backlog;
mod brokers;
pub mod controller;
mod finalizer;
mod group_topics;
mod kafka_topic;
mod kafka_topics;
mod ledgers;
mod memory;
mod naming;
mod observe;
mod observed;
mod open_times;
mod peers;
mod plan;
mod register;
mod report;
mod routes;

/// The controller's name in metrics.
const CONTROLLER: &str = "sharegroupdlq";
