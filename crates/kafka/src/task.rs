//! Spawns tasks so that a panic is never lost.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::{block_in_place, yield_now};
use tokio::time::{Duration, Instant};
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument;

/// A part of the caller's work that runs in parallel to it. Awaiting the task resumes its panic in
/// the caller, so the panic reaches the reconcile or replay that the work belongs to, which reports
/// it. Dropping the task aborts it.
///
/// ```
/// # #[tokio::main] async fn main() {
/// let task = redrive_kafka::task::spawn(async { 6 * 7 });
/// assert_eq!(task.await, 42);
/// # }
/// ```
#[must_use = "dropping a task aborts it"]
pub struct Task<T>(AbortOnDropHandle<T>);

/// Runs `work` in the caller's span.
pub fn spawn<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> Task<T> {
    Task(AbortOnDropHandle::new(tokio::spawn(work.in_current_span())))
}

/// Runs `work` on a thread of its own, where it can't delay other tasks.
pub fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Task<T> {
    if is_single_threaded() {
        return spawn(async { work() });
    }
    Task(AbortOnDropHandle::new(tokio::task::spawn_blocking(work)))
}

/// Runs `work` that computes for long between its requests. Other tasks move to another thread
/// meanwhile, so that it can't delay the renewal of the lease.
pub async fn without_delaying_others<T>(work: impl Future<Output = T>) -> T {
    if is_single_threaded() {
        return work.await;
    }
    let mut work = pin!(work);
    poll_fn(|context| block_in_place(|| work.as_mut().poll(context))).await
}

/// The time for which a loop has computed without a break. Work can be canceled or time out only
/// while it yields, and Tokio's own budget counts items, which a user's expression can make slow.
pub struct Turn(Instant);

impl Turn {
    const LENGTH: Duration = Duration::from_millis(20);

    pub fn start() -> Self {
        Self(Instant::now())
    }

    pub async fn yield_if_over(&mut self) {
        if self.0.elapsed() >= Self::LENGTH {
            yield_now().await;
            *self = Self::start();
        }
    }
}

/// Such a runtime gets no other thread, because the simulation's clock would not wait for it.
fn is_single_threaded() -> bool {
    Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread
}

impl<T> Task<T> {
    /// Lets the task run to its end without a caller. Only the process's panic hook then reports a
    /// panic.
    pub fn detach(self) {
        drop(self.0.detach());
    }

    pub fn is_finished(&self) -> bool {
        self.0.is_finished()
    }
}

impl<T> Future for Task<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        match ready!(Pin::new(&mut self.0).poll(context))
            .map_err(tokio::task::JoinError::try_into_panic)
        {
            Ok(output) => Poll::Ready(output),
            Err(Ok(panic)) => std::panic::resume_unwind(panic),
            // Only a runtime that is shutting down cancels the task, and it is about to drop the
            // caller too.
            Err(Err(_)) => Poll::Pending,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn single_threaded_runtime_starts_no_thread() {
        let thread = spawn_blocking(|| std::thread::current().id()).await;
        assert_eq!(thread, std::thread::current().id());
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_while_the_only_worker_computes() {
        let (done, finished) = std::sync::mpsc::channel();
        let computing = spawn(without_delaying_others(async move {
            let _other = spawn(async move { done.send(()) });
            finished.recv_timeout(std::time::Duration::from_secs(60))
        }));
        assert_eq!(computing.await, Ok(()));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn endless_computation_can_time_out() {
        let computing = without_delaying_others(async {
            let mut turn = Turn::start();
            loop {
                turn.yield_if_over().await;
            }
        });
        assert!(tokio::time::timeout(Turn::LENGTH, computing).await.is_err());
    }

    #[tokio::test(flavor = "multi_thread")]
    #[should_panic(expected = "in the inner task")]
    async fn panic_reaches_the_outermost_caller() {
        spawn(async { spawn_blocking(|| panic!("in the inner task")).await }).await
    }

    #[tokio::test]
    async fn drop_aborts_unless_detached() {
        for is_detached in [false, true] {
            let (done, finished) = oneshot::channel();
            let task = spawn(async move { done.send(()) });
            if is_detached {
                task.detach()
            } else {
                drop(task)
            }
            assert_eq!(finished.await.is_ok(), is_detached);
        }
    }
}
