//! Time for pace and deadlines: a clock that is put right on the way is no time that has passed.

use crate::runtime::Millis;
use crate::runtime::boot_time;
use crate::runtime::now;
use std::time::Duration;

/// Begins with the time of day, and goes on by the time since boot.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    began: Millis,
    booted: Duration,
}

impl Clock {
    pub fn start() -> Self {
        Self { began: now(), booted: boot_time() }
    }

    /// Milliseconds since the epoch.
    pub fn now(&self) -> Millis {
        let passed = boot_time().saturating_sub(self.booted).as_millis();
        self.began.saturating_add(Millis::try_from(passed).unwrap_or(Millis::MAX))
    }
}
