//! Extracts the throttle time from a response before its caller decodes it.

use super::FieldReader;
use super::call::read_response;
use bytes::Bytes;
use kafka_protocol::messages::{ApiKey, ApiVersionsRequest, ProduceRequest};
use std::time::Duration;

/// Caps the wait for a throttle time, because the quota may have been raised in the meantime.
const MAX_THROTTLE: Duration = Duration::from_mins(5);

/// Reads a response's throttle time, which is the first field in all but two APIs. The request's
/// caller reports decoding errors.
pub(super) fn throttle_time_of(response: &Bytes, api: ApiKey, version: i16) -> Duration {
    let mut response = response.clone();
    let millis = match api {
        ApiKey::Produce => read_response::<ProduceRequest>(response, version)
            .ok()
            .map(|decoded| decoded.throttle_time_ms),
        ApiKey::ApiVersions => read_response::<ApiVersionsRequest>(response, version)
            .ok()
            .map(|decoded| decoded.throttle_time_ms),
        _ => first_field(&mut FieldReader(&mut response)),
    };
    Duration::from_millis(
        millis
            .and_then(|millis| millis.try_into().ok())
            .unwrap_or(0),
    )
    .min(MAX_THROTTLE)
}

fn first_field(fields: &mut FieldReader) -> Option<i32> {
    fields.tags().ok()?;
    fields.i32().ok()
}
