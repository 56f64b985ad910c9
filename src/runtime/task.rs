//! Runs reconciles in their own tasks. kube's runner polls every running reconcile whenever one of them wakes, so each poll must be
//! cheap. A separate task also confines a panic to one object.

use futures::FutureExt;
use std::pin::pin;
use std::time::Duration;
use tokio::task::{AbortHandle, unconstrained};
use tracing::Instrument;

/// Returns the output of `work`, or `None` if it panicked. Dropping the returned future aborts the task.
pub fn spawn_reconcile<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = Option<T>> {
    // The runner's span adds the object's name to log lines.
    let task = tokio::spawn(work.in_current_span());
    let abort_guard = AbortOnDrop(task.abort_handle());
    // Without `unconstrained`, pending reconciles would use up the runner's cooperative budget before it reaches a ready one.
    unconstrained(task).map(move |result| {
        drop(abort_guard);
        result.ok()
    })
}

/// While `is_busy`, polls kube's `runner` on a timer instead of on every wake, because each poll visits all running reconciles.
pub async fn throttled(runner: impl Future<Output = ()>, is_busy: impl Fn() -> bool) {
    const INTERVAL: Duration = Duration::from_millis(50);
    let mut runner = pin!(unconstrained(runner));
    while futures::poll!(&mut runner).is_pending() {
        if is_busy() { tokio::time::sleep(INTERVAL).await } else { futures::pending!() }
    }
}

/// A `JoinSet` would do this too, but takes a lock at each poll.
struct AbortOnDrop(AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn only_a_busy_runner_is_throttled() {
        for is_busy in [false, true] {
            let (wake, woken) = oneshot::channel::<()>();
            let mut runner = pin!(throttled(woken.map(drop), || is_busy));
            assert!(futures::poll!(&mut runner).is_pending());
            drop(wake);
            assert_eq!(futures::poll!(&mut runner).is_pending(), is_busy);
            if is_busy {
                runner.await;
            }
        }
    }

    #[tokio::test]
    async fn panic_yields_none_and_drop_aborts() {
        assert_eq!(spawn_reconcile(async { 7 }).await, Some(7));
        assert_eq!(spawn_reconcile::<()>(async { panic!("expected by the test") }).await, None);
        let (held, ended) = oneshot::channel::<()>();
        drop(spawn_reconcile(async move {
            std::future::pending::<()>().await;
            drop(held);
        }));
        assert!(ended.await.is_err());
    }
}
