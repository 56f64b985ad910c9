//! The clock for rate limits and deadlines. Adjustments of the system clock do not count as elapsed
//! time.

use crate::time::Millis;
use crate::time::boot_time;
use crate::time::now;
use std::time::Duration;

/// Starts at the wall-clock time and advances with the time since boot.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    started_at: Millis,
    boot_time_at_start: Duration,
}

impl Clock {
    pub fn start() -> Self {
        Self {
            started_at: now(),
            boot_time_at_start: boot_time(),
        }
    }

    /// Milliseconds since the epoch.
    pub fn now(&self) -> Millis {
        let elapsed = boot_time()
            .saturating_sub(self.boot_time_at_start)
            .as_millis();
        self.started_at
            .saturating_add(Millis::try_from(elapsed).unwrap_or(Millis::MAX))
    }
}
