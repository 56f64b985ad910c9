//! What every operator needs: leader election, probes, metrics, events, configuration and shutdown.

pub mod backoff;
pub mod cache;
pub mod config;
pub mod events;
pub mod health;
pub mod idle_cache;
mod installed;
pub mod leadership;
pub mod lease;
pub mod metrics;
pub mod object;
pub mod plural;
pub mod shutdown;
pub mod task;
pub mod telemetry;

pub use backoff::backoff;
pub use config::{Config, LogFormat};
pub use events::Events;
pub use idle_cache::IdleCache;
pub use installed::{wait_until_installed, watch_when_installed};
pub use leadership::{Leadership, boot_time};
pub use metrics::{Metrics, Outcome};
pub use object::{apply_status, set_finalizers};
pub use shutdown::{Shutdown, Trigger};
pub use task::{spawn_reconcile, throttled};

use kube::runtime::watcher;

/// The field manager of everything the operator writes.
pub const FIELD_MANAGER: &str = "redrive";

/// Restarts the watch every minute, so that a connection that died silently is noticed.
pub fn watch_config() -> watcher::Config {
    watcher::Config::default().timeout(60)
}

/// Lists without paging, for a `kube::runtime::Controller`. On a relist, the controller schedules each page as it arrives but fills its
/// store only after the last one, so a new object on an earlier page would never be reconciled.
pub fn unpaged_watch_config() -> watcher::Config {
    watcher::Config { page_size: None, ..watch_config() }
}

/// Milliseconds, as a duration or as a time since the Unix epoch.
pub type Millis = i64;

/// Returns the wall-clock time, for record timestamps.
pub fn now() -> Millis {
    jiff::Timestamp::now().as_millisecond()
}

/// Converts a message count, which is always far below `i64::MAX`.
pub fn signed(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
