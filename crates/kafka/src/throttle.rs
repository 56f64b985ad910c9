//! Quota throttling (KIP-219). A broker responds immediately with a throttle time, then ignores the
//! connection for that long.

use kafka_protocol::messages::ApiKey;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// How long a broker gets to respond after a throttle time ends.
pub(crate) const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// Tracks when the current throttle time ends.
#[derive(Debug, Default)]
pub struct Throttle(Mutex<Option<Instant>>);

impl Throttle {
    pub(crate) fn record(&self, time: Duration) {
        if !time.is_zero() {
            let mut until = self.0.lock();
            *until = (*until).max(Some(Instant::now() + time));
        }
    }

    pub fn remaining(&self) -> Duration {
        self.0.lock().map_or(Duration::ZERO, |until| {
            until.saturating_duration_since(Instant::now())
        })
    }

    /// Whether the throttle is active or ended within the grace period.
    pub fn is_recent(&self) -> bool {
        self.0
            .lock()
            .is_some_and(|until| Instant::now() < until + GRACE_PERIOD)
    }

    /// Extends a response deadline past the throttle time.
    pub(crate) fn extend(&self, deadline: Instant) -> Instant {
        self.0
            .lock()
            .map_or(deadline, |until| deadline.max(until + GRACE_PERIOD))
    }
}

/// The throttles of all connections that share settings, by request type. Brokers do not report
/// which quota was exceeded.
#[derive(Debug, Default)]
pub struct Throttles {
    pub produce: Throttle,
    pub fetch: Throttle,
    pub admin: Throttle,
}

impl Throttles {
    pub(crate) fn record(&self, api: ApiKey, time: Duration) {
        match api {
            ApiKey::Produce => self.produce.record(time),
            ApiKey::Fetch => self.fetch.record(time),
            // A mutation quota delays only the next mutation, which reports the throttle itself.
            _ if is_mutation(api) => {}
            _ => self.admin.record(time),
        }
    }
}

/// Whether `controller_mutation_rate` applies to this API (KIP-599).
pub(crate) fn is_mutation(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::CreateTopics | ApiKey::CreatePartitions | ApiKey::DeleteTopics
    )
}
