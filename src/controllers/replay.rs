//! The DLQReplay controller. Each module depends only on those listed after it:
//!
//! - `controller` reconciles an object, from its first preview to its deletion.
//! - `reference` finds the preview that a token names, and `status` builds the object's status.

mod approval;
pub mod controller;
mod reference;
mod status;

pub use self::controller::recovery::RecoveryRequests;
use crate::api::DLQReplay;
use kube::core::DeserializeGuard;

/// The controller's name in metrics.
const CONTROLLER: &str = "dlqreplay";

/// A DLQReplay as stored by the API server, which this version may be unable to parse.
type Guarded = DeserializeGuard<DLQReplay>;
