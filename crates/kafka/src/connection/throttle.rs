//! Quotas (KIP-219): a broker answers at once, names a throttle time, and reads nothing from that connection until it is over.

use super::call::read_answer;
use super::{Fields, Guarded};
use crate::admin::Admin;
use bytes::Bytes;
use kafka_protocol::messages::{ApiKey, ApiVersionsRequest, ProduceRequest};
use parking_lot::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// What a broker has for its answer once a throttle time is over.
pub(super) const GRACE: Duration = Duration::from_secs(5);
/// No throttle time is waited for any longer: the quota may have been raised by then.
const LONGEST: Duration = Duration::from_secs(300);

/// Until when brokers hold us back.
#[derive(Debug, Default)]
pub struct Throttle(Mutex<Option<Instant>>);

impl Throttle {
    pub(super) fn note(&self, time: Duration) {
        if !time.is_zero() {
            let mut until = self.until();
            *until = (*until).max(Some(Instant::now() + time));
        }
    }

    pub fn remaining(&self) -> Duration {
        self.until().map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()))
    }

    /// Whether it lasts, or has only just ended.
    pub fn is_recent(&self) -> bool {
        self.until().is_some_and(|until| Instant::now() < until + GRACE)
    }

    /// The deadline of an answer that has to wait for the throttle time.
    pub(super) fn extend(&self, deadline: Instant) -> Instant {
        self.until().map_or(deadline, |until| deadline.max(until + GRACE))
    }

    fn until(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock()
    }
}

/// The throttle times of all connections of the same settings, by what was asked. A broker does not say which quota it is.
#[derive(Debug, Default)]
pub struct Throttles {
    pub writing: Throttle,
    pub reading: Throttle,
    pub asking: Throttle,
}

impl Throttles {
    pub(super) fn note(&self, api: ApiKey, time: Duration) {
        match api {
            ApiKey::Produce => self.writing.note(time),
            ApiKey::Fetch => self.reading.note(time),
            // It holds up nothing but the next of its kind, which tells so itself.
            _ if is_mutation(api) => {}
            _ => self.asking.note(time),
        }
    }
}

impl Admin {
    /// Whether a quota slows its calls down at present.
    pub fn is_throttled(&self) -> bool {
        self.connection.0.heard.throttles.asking.is_recent()
    }
}

/// Whether `controller_mutation_rate` counts it (KIP-599).
pub(super) fn is_mutation(api: ApiKey) -> bool {
    matches!(api, ApiKey::CreateTopics | ApiKey::CreatePartitions | ApiKey::DeleteTopics)
}

/// The throttle time in an answer. It is the first field of all but two. What can't be read is its caller's to tell.
pub(super) fn time_in(answer: &Bytes, api: ApiKey, version: i16) -> Duration {
    let answer = answer.clone();
    let millis = match api {
        ApiKey::Produce => read_answer::<ProduceRequest>(answer, version).ok().map(|of| of.throttle_time_ms),
        ApiKey::ApiVersions => read_answer::<ApiVersionsRequest>(answer, version).ok().map(|of| of.throttle_time_ms),
        _ => first_field(&mut Fields(&mut Guarded::new(answer))),
    };
    Duration::from_millis(millis.and_then(|millis| millis.try_into().ok()).unwrap_or(0)).min(LONGEST)
}

fn first_field(fields: &mut Fields) -> Option<i32> {
    fields.tags().ok()?;
    fields.i32().ok()
}
