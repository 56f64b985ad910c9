//! What every operator needs: leader election, probes, metrics, events and configuration.

pub mod backoff;
pub mod config;
pub mod events;
pub mod health;
pub mod lease;
pub mod memory_limit;
pub mod metrics;
pub mod object;
pub mod telemetry;

pub use backoff::{Backoff, backoff};
pub use config::{Config, LogFormat};
pub use events::Events;
pub use metrics::{Metrics, ReconcileOutcome};
pub use object::{NamespacedName, apply_status, set_finalizers};

use kube::runtime::watcher;

/// The field manager of everything the operator writes.
pub const FIELD_MANAGER: &str = "redrive";

/// Restarts the watch every minute, so that a connection that died silently is noticed.
pub fn watch_config() -> watcher::Config {
    watcher::Config::default().timeout(60)
}
