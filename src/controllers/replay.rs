//! The DLQReplay controller, in five rooms. Each knows those below it only:
//!
//! - `controller`: what happens to an object, from its first preview to its deletion
//! - `start`: from a preview to the job of a run
//! - `preview`: what a replay would do; `status`: what an object's status says
//! - `run`: one replay under way
//! - `messages`: which dead letters are meant, and what is sent for one

pub mod controller;
pub(crate) mod preview;
mod start;
mod status;

use crate::api::DLQReplay;
use kube::core::DeserializeGuard;

/// The controller's name in metrics.
const CONTROLLER: &str = "dlqreplay";

/// An object as the API server has it, which may be one that this version can't read.
type Guarded = DeserializeGuard<DLQReplay>;
