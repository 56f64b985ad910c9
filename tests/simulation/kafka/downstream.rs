//! A service that consumers call, and that can be overloaded.

use crate::system::Millis;

/// A caller gives up after this time, but its request is still served.
const TIMEOUT: Millis = 2000;

/// Serves requests from one queue.
pub struct Downstream {
    per_second: f64,
    free_at: f64,
    /// Requests fail at once until this time.
    pub down_until: Millis,
}

#[derive(Clone, Copy)]
pub struct Call {
    pub ends_at: Millis,
    pub succeeds: bool,
}

impl Downstream {
    pub fn new(per_second: u32) -> Self {
        Self {
            per_second: per_second.into(),
            free_at: 0.0,
            down_until: 0,
        }
    }

    pub fn call(&mut self, now: Millis) -> Call {
        if now < self.down_until {
            return Call {
                ends_at: now,
                succeeds: false,
            };
        }
        self.free_at = self.free_at.max(now as f64) + 1000.0 / self.per_second;
        let served_at = self.free_at as Millis;
        Call {
            ends_at: served_at.min(now + TIMEOUT),
            succeeds: served_at <= now + TIMEOUT,
        }
    }
}
