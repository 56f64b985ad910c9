//! Quota throttling (KIP-219). A broker responds immediately with a throttle time, then ignores the connection for that long.

use super::call::read_response;
use super::{CheckedBuf, FieldReader};
use crate::admin::Admin;
use bytes::Bytes;
use kafka_protocol::messages::{ApiKey, ApiVersionsRequest, ProduceRequest};
use parking_lot::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// How long a broker gets to respond after a throttle time ends.
pub(super) const GRACE_PERIOD: Duration = Duration::from_secs(5);
/// Caps the wait for a throttle time, because the quota may have been raised in the meantime.
const MAX_THROTTLE: Duration = Duration::from_secs(300);

/// Tracks when the current throttle time ends.
#[derive(Debug, Default)]
pub struct Throttle(Mutex<Option<Instant>>);

impl Throttle {
    pub(super) fn record(&self, time: Duration) {
        if !time.is_zero() {
            let mut until = self.until();
            *until = (*until).max(Some(Instant::now() + time));
        }
    }

    pub fn remaining(&self) -> Duration {
        self.until().map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()))
    }

    /// Whether the throttle is active or ended within the grace period.
    pub fn is_recent(&self) -> bool {
        self.until().is_some_and(|until| Instant::now() < until + GRACE_PERIOD)
    }

    /// Extends a response deadline past the throttle time.
    pub(super) fn extend(&self, deadline: Instant) -> Instant {
        self.until().map_or(deadline, |until| deadline.max(until + GRACE_PERIOD))
    }

    fn until(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock()
    }
}

/// The throttles of all connections that share settings, by request type. Brokers do not report which quota was exceeded.
#[derive(Debug, Default)]
pub struct Throttles {
    pub writing: Throttle,
    pub reading: Throttle,
    pub asking: Throttle,
}

impl Throttles {
    pub(super) fn record(&self, api: ApiKey, time: Duration) {
        match api {
            ApiKey::Produce => self.writing.record(time),
            ApiKey::Fetch => self.reading.record(time),
            // A mutation quota delays only the next mutation, which reports the throttle itself.
            _ if is_mutation(api) => {}
            _ => self.asking.record(time),
        }
    }
}

impl Admin {
    /// Whether a quota is currently throttling admin requests.
    pub fn is_throttled(&self) -> bool {
        self.connection.0.heard.throttles.asking.is_recent()
    }
}

/// Whether `controller_mutation_rate` counts it (KIP-599).
pub(super) fn is_mutation(api: ApiKey) -> bool {
    matches!(api, ApiKey::CreateTopics | ApiKey::CreatePartitions | ApiKey::DeleteTopics)
}

/// Reads a response's throttle time, which is the first field in all but two APIs. The request's caller reports decoding errors.
pub(super) fn throttle_time_of(response: &Bytes, api: ApiKey, version: i16) -> Duration {
    let response = response.clone();
    let millis = match api {
        ApiKey::Produce => {
            read_response::<ProduceRequest>(response, version).ok().map(|decoded| decoded.throttle_time_ms)
        }
        ApiKey::ApiVersions => {
            read_response::<ApiVersionsRequest>(response, version).ok().map(|decoded| decoded.throttle_time_ms)
        }
        _ => first_field(&mut FieldReader(&mut CheckedBuf::new(response))),
    };
    Duration::from_millis(millis.and_then(|millis| millis.try_into().ok()).unwrap_or(0)).min(MAX_THROTTLE)
}

fn first_field(fields: &mut FieldReader) -> Option<i32> {
    fields.tags().ok()?;
    fields.i32().ok()
}
