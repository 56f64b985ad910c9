//! The wall clock, for timestamps, and the boot clock, for deadlines.

use jiff::Timestamp;
use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

#[cfg(target_os = "linux")]
const BOOT_CLOCK: ClockId = ClockId::Boottime;
/// macOS has no CLOCK_BOOTTIME, but its monotonic clock keeps running during sleep.
#[cfg(not(target_os = "linux"))]
const BOOT_CLOCK: ClockId = ClockId::Monotonic;

/// Milliseconds, as a duration or as a time since the Unix epoch.
pub type Millis = i64;

/// Returns the wall-clock time, for record timestamps.
pub fn now() -> Millis {
    Timestamp::now().as_millisecond()
}

/// Time since boot, including time the machine was suspended.
pub fn boot_time() -> Duration {
    let now = clock_gettime(BOOT_CLOCK);
    Duration::new(
        now.tv_sec.unsigned_abs(),
        u32::try_from(now.tv_nsec).unwrap_or(0),
    )
}

/// Truncates to whole seconds, the precision of a status.
pub fn to_second(millis: Millis) -> Timestamp {
    Timestamp::from_second(millis.div_euclid(1000)).unwrap_or_default()
}
