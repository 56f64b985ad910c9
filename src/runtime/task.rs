//! Work in a task of its own. The runner of a controller polls all it has in hand whenever one thing of it moves: that has to cost
//! next to nothing. And a breakdown is to be one object's failure, not the others'.

use futures::FutureExt;
use std::pin::pin;
use std::time::Duration;
use tokio::task::{AbortHandle, unconstrained};
use tracing::Instrument;

/// What `work` brings, or None where it broke down. It ends with whoever waits for it.
pub fn in_own_task<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = Option<T>> {
    // In the runner's span, by which log lines name the object.
    let task = tokio::spawn(work.in_current_span());
    let ends_it = AbortOnDrop(task.abort_handle());
    // Outside the budget of the runner's task, which many that are not ready would use up before one that is.
    unconstrained(task).map(move |end| {
        drop(ends_it);
        end.ok()
    })
}

/// While `is_crowded`, polls kube's `runner` by the clock instead of at each wake: it polls all reconciles in hand each time.
pub async fn throttled(runner: impl Future<Output = ()>, is_crowded: impl Fn() -> bool) {
    const INTERVAL: Duration = Duration::from_millis(50);
    let mut runner = pin!(unconstrained(runner));
    while futures::poll!(&mut runner).is_pending() {
        if is_crowded() { tokio::time::sleep(INTERVAL).await } else { futures::pending!() }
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
    async fn only_a_crowded_runner_waits_after_a_wake() {
        for is_crowded in [false, true] {
            let (wake, woken) = oneshot::channel::<()>();
            let mut runner = pin!(throttled(woken.map(drop), || is_crowded));
            assert!(futures::poll!(&mut runner).is_pending());
            drop(wake);
            assert_eq!(futures::poll!(&mut runner).is_pending(), is_crowded);
            if is_crowded {
                runner.await;
            }
        }
    }

    #[tokio::test]
    async fn a_breakdown_is_told_and_what_nobody_waits_for_ends() {
        assert_eq!(in_own_task(async { 7 }).await, Some(7));
        assert_eq!(in_own_task::<()>(async { panic!("as the test wants it") }).await, None);
        let (held, ended) = oneshot::channel::<()>();
        drop(in_own_task(async move {
            std::future::pending::<()>().await;
            drop(held);
        }));
        assert!(ended.await.is_err());
    }
}
