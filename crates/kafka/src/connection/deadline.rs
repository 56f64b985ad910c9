//! Request deadlines.

use std::time::Duration;
use tokio::time::Instant;

/// An attempt with less time than this would probably fail only because of its short timeout.
pub(super) const MIN_ATTEMPT_TIME: Duration = Duration::from_secs(1);

/// How long a patient call lets a broker stay silent.
pub(super) const RESPONSE_TIME: Duration = Duration::from_secs(5);

/// When a call gives up.
#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    at: Instant,
    is_patient: bool,
}

impl Deadline {
    pub fn within(time: Duration) -> Self {
        Self {
            at: Instant::now() + time,
            is_patient: false,
        }
    }

    /// A deadline that only ends the retries. Each request gets the full response time, so that a
    /// slow broker delays a call instead of failing it.
    pub fn patient(time: Duration) -> Self {
        Self {
            is_patient: true,
            ..Self::within(time)
        }
    }

    pub(super) fn is_patient(self) -> bool {
        self.is_patient
    }

    /// The deadline of a response for which the broker could start working at `start`.
    pub(super) fn for_response(self, start: Instant) -> Self {
        if self.is_patient {
            Self {
                at: self.at.max(start + RESPONSE_TIME),
                ..self
            }
        } else {
            self
        }
    }

    pub fn remaining(self) -> Duration {
        self.at.saturating_duration_since(Instant::now())
    }

    /// The remaining time, for a request's `timeout_ms` field.
    pub fn milliseconds(self) -> i32 {
        i32::try_from(self.remaining().max(MIN_ATTEMPT_TIME).as_millis()).unwrap_or(i32::MAX)
    }

    /// This deadline, or `time` from now if that is earlier.
    pub fn at_most(self, time: Duration) -> Self {
        Self {
            at: self.at.min(Instant::now() + time),
            ..self
        }
    }

    /// This deadline, or `time` from now if that is later.
    pub fn at_least(self, time: Duration) -> Self {
        Self {
            at: self.at.max(Instant::now() + time),
            ..self
        }
    }

    /// Halves the remaining time, which leaves room to retry on another broker.
    pub fn half(self) -> Self {
        self.at_most((self.remaining() / 2).max(MIN_ATTEMPT_TIME))
    }
}

impl From<Deadline> for Instant {
    fn from(deadline: Deadline) -> Self {
        deadline.at
    }
}
