//! The ShareGroupDLQ controller. Each reconcile runs four stages in order:
//!
//! 1. `observe` reads Kubernetes and Kafka and makes no decisions.
//! 2. `plan` holds all the rules and does no I/O.
//! 3. `apply` executes the plan's idempotent actions.
//! 4. `status` writes the status if it changed.
//!
//! For a queue with `spec.autoReplay`, `auto_replay` runs before the last stage.

mod apply;
pub mod controller;
mod observe;
mod plan;
mod status;

/// The controller's name in metrics.
const CONTROLLER: &str = "sharegroupdlq";
