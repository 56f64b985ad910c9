//! Polls for a condition, so that tests never sleep for a fixed time.

use std::fmt::Debug;
use std::time::{Duration, Instant};

/// The default timeout. It only ends a test that hangs, so it allows for several replays in a row on
/// an overloaded machine, where each can take a minute.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(300);
/// The timeout for a job that can outlast [`WAIT_TIMEOUT`] while other tests share the cores.
pub const LONG_JOB_TIMEOUT: Duration = Duration::from_secs(600);
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Calls `poll` until its result satisfies `predicate`, and returns that result. Panics with
/// `description` on timeout.
pub async fn until<T: Debug, F: Future<Output = T>>(
    description: &str,
    poll: impl Fn() -> F,
    predicate: impl Fn(&T) -> bool,
) -> T {
    until_within(WAIT_TIMEOUT, description, poll, predicate).await
}

/// Works like [`until`], with a custom timeout.
pub async fn until_within<T: Debug, F: Future<Output = T>>(
    timeout: Duration,
    description: &str,
    poll: impl Fn() -> F,
    predicate: impl Fn(&T) -> bool,
) -> T {
    let start = Instant::now();
    loop {
        let value = poll().await;
        if predicate(&value) {
            return value;
        }
        assert!(
            start.elapsed() < timeout,
            "timed out after {timeout:?} waiting for {description}; last value: {value:?}"
        );
        // Back off as the wait grows, because polling is a large part of the load during a test
        // run.
        tokio::time::sleep((start.elapsed() / 8).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)).await;
    }
}
