//! The ShareGroupDLQ controller: observe, plan, apply, report; in this order and no other.
//!
//! `observe` does all the reading and judges nothing. `plan` holds every rule and does no I/O. `apply` carries a plan out,
//! each action safe to repeat. `report` writes the status, if it says anything new.

mod apply;
pub mod controller;
mod observe;
mod plan;
mod status;
mod strimzi;

/// The controller's name in metrics.
const CONTROLLER: &str = "sharegroupdlq";
