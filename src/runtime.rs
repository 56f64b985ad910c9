//! What every operator needs: leader election, probes, metrics, events, configuration and shutdown.

pub mod backoff;
pub mod cache;
pub mod config;
pub mod events;
pub mod health;
pub mod idle_cache;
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
pub use idle_cache::InUse;
pub use leadership::{Leadership, boot_time};
pub use metrics::{Metrics, Outcome};
pub use object::{apply_status, set_finalizers};
pub use shutdown::{Shutdown, Trigger};
pub use task::{in_own_task, throttled};

use kube::runtime::watcher;

/// The field manager of everything the operator writes.
pub const FIELD_MANAGER: &str = "redrive";

/// A watch that is begun anew each minute: one whose connection has died without a word is noticed by then.
pub fn watch_config() -> watcher::Config {
    watcher::Config::default().timeout(60)
}

/// For the objects of a `kube::runtime::Controller`. When it lists anew, it looks at each page as it comes, but stores them only
/// with the last: an object of an earlier page that is new would not be found, and never be looked at.
pub fn unpaged_watch_config() -> watcher::Config {
    watcher::Config { page_size: None, ..watch_config() }
}

/// Since the epoch.
pub type Millis = i64;

/// For records.
pub fn now() -> Millis {
    jiff::Timestamp::now().as_millisecond()
}

/// Counts of messages are far below what an i64 holds.
pub fn signed(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
