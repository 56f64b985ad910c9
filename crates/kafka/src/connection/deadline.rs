//! Request deadlines.

use std::time::Duration;
use tokio::time::Instant;

/// An attempt with less time than this would probably fail only because of its short timeout.
pub(super) const MIN_ATTEMPT_TIME: Duration = Duration::from_secs(1);

/// When a call gives up.
#[derive(Clone, Copy, Debug)]
pub struct Deadline(Instant);

impl Deadline {
    pub fn within(time: Duration) -> Self {
        Self(Instant::now() + time)
    }

    pub fn remaining(self) -> Duration {
        self.0.saturating_duration_since(Instant::now())
    }

    /// The remaining time, for a request's `timeout_ms` field.
    pub fn milliseconds(self) -> i32 {
        i32::try_from(self.remaining().max(MIN_ATTEMPT_TIME).as_millis()).unwrap_or(i32::MAX)
    }

    /// This deadline, or `time` from now if that is earlier.
    pub fn at_most(self, time: Duration) -> Self {
        Self(self.0.min(Instant::now() + time))
    }

    /// This deadline, or `time` from now if that is later.
    pub fn at_least(self, time: Duration) -> Self {
        Self(self.0.max(Instant::now() + time))
    }

    /// Halves the remaining time, which leaves room to retry on another broker.
    pub fn half(self) -> Self {
        self.at_most((self.remaining() / 2).max(MIN_ATTEMPT_TIME))
    }
}

impl From<Deadline> for Instant {
    fn from(deadline: Deadline) -> Self {
        deadline.0
    }
}
