//! Combines concurrent single requests into bulk calls.
//!
//! Many objects are reconciled independently at about the same time, so their Kafka requests can
//! share a call. Each request gets its own result, so that one rejection does not affect the
//! others.

use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// How long the first request waits for others to join its batch.
const LINGER: Duration = Duration::from_millis(3);
/// The pause after a batch of several requests. When many objects change in succession, the number
/// of calls dominates the cost.
const PAUSE: Duration = Duration::from_millis(100);
/// The extra pause per request after a mutating call, because each such call makes every broker
/// rebuild its metadata image.
const PAUSE_PER_CHANGE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(700);
/// How long the next batch waits for a running call, so that a hanging call does not block all
/// others.
const MAX_CALL_WAIT: Duration = Duration::from_millis(500);
/// Bounds the size of a call and its response.
const MAX_BATCH_SIZE: usize = 1000;

/// Batches one kind of request to one cluster. Clones share the queue.
pub(super) struct Batcher<Q, A, const MUTATES: bool = false>(Arc<Mutex<Pending<Q, A>>>);

/// A batcher for calls that change cluster metadata.
pub(super) type MutationBatcher<Q, A> = Batcher<Q, A, true>;

struct Pending<Q, A> {
    requests: Vec<(Q, oneshot::Sender<A>)>,
    /// Whether a task is draining the queue.
    has_worker: bool,
}

/// The results of a call, in the order of its requests.
pub(super) type BatchResults<A> = BoxFuture<'static, Vec<A>>;

impl<Q: Send + 'static, A: Send + 'static, const MUTATES: bool> Batcher<Q, A, MUTATES> {
    /// Adds the request to the next batch. Returns `None` if the call panics or omits the result.
    pub(super) async fn submit(
        &self,
        request: Q,
        call: impl Fn(Vec<Q>) -> BatchResults<A> + Send + Sync + 'static,
    ) -> Option<A> {
        let (sender, receiver) = oneshot::channel();
        let needs_worker = {
            let mut pending = self.0.lock();
            pending.requests.push((request, sender));
            !std::mem::replace(&mut pending.has_worker, true)
        };
        if needs_worker {
            // Use a separate task, because the first caller may be dropped while others are still
            // waiting.
            tokio::spawn(self.clone().drain_queue(Arc::new(call)));
        }
        receiver.await.ok()
    }

    async fn drain_queue(
        self,
        call: Arc<impl Fn(Vec<Q>) -> BatchResults<A> + Send + Sync + 'static>,
    ) {
        tokio::time::sleep(LINGER).await;
        while let Some(batch) = self.take_batch() {
            let pause = Self::pause_after(batch.len());
            // Use a separate task, so that a panic fails only this batch.
            let running = tokio::spawn(run_batch(batch, call.clone()));
            // Requests that arrive meanwhile join the next batch, which does not wait long for a
            // slow call.
            let _ = timeout(MAX_CALL_WAIT, running).await;
            if let Some(pause) = pause {
                tokio::time::sleep(pause).await;
            }
        }
    }

    /// Returns `None` after a single request or a full batch, where waiting gains nothing.
    fn pause_after(requests: usize) -> Option<Duration> {
        let extra = if MUTATES {
            PAUSE_PER_CHANGE * requests as u32
        } else {
            Duration::ZERO
        };
        (2..MAX_BATCH_SIZE)
            .contains(&requests)
            .then(|| MAX_PAUSE.min(PAUSE + extra))
    }

    /// Takes the next batch. If the queue is empty, records that the worker has stopped and returns
    /// `None`.
    fn take_batch(&self) -> Option<Vec<(Q, oneshot::Sender<A>)>> {
        let mut pending = self.0.lock();
        pending.has_worker = !pending.requests.is_empty();
        if !pending.has_worker {
            return None;
        }
        let count = pending.requests.len().min(MAX_BATCH_SIZE);
        Some(pending.requests.drain(..count).collect())
    }
}

/// Skips or cancels the call if its callers were dropped. That happens when the lease is lost,
/// after which nothing may be sent.
async fn run_batch<Q, A>(
    batch: Vec<(Q, oneshot::Sender<A>)>,
    call: Arc<impl Fn(Vec<Q>) -> BatchResults<A>>,
) {
    let live = batch.into_iter().filter(|(_, caller)| !caller.is_closed());
    let (requests, mut callers): (Vec<_>, Vec<_>) = live.unzip();
    if requests.is_empty() {
        return;
    }
    let results = tokio::select! {
        results = call(requests) => results,
        _ = join_all(callers.iter_mut().map(oneshot::Sender::closed)) => return,
    };
    for (caller, result) in callers.into_iter().zip(results) {
        // Sending fails only if the caller was dropped.
        let _ = caller.send(result);
    }
}

impl<Q, A, const MUTATES: bool> Default for Batcher<Q, A, MUTATES> {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Pending {
            requests: Vec::new(),
            has_worker: false,
        })))
    }
}

impl<Q, A, const MUTATES: bool> Clone for Batcher<Q, A, MUTATES> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    type Calls = Arc<Mutex<Vec<usize>>>;

    fn doubling(
        calls: &Calls,
    ) -> impl Fn(Vec<usize>) -> BatchResults<usize> + Send + Sync + 'static {
        let calls = calls.clone();
        move |requests| {
            calls.lock().push(requests.len());
            async move { requests.into_iter().map(|request| 2 * request).collect() }.boxed()
        }
    }

    #[tokio::test]
    async fn batches_concurrent_requests() {
        let (batcher, calls) = (Batcher::<_, _>::default(), Calls::default());
        let results =
            join_all((0..2500).map(|request| batcher.submit(request, doubling(&calls)))).await;
        assert_eq!(
            results,
            (0..2500)
                .map(|request| Some(2 * request))
                .collect::<Vec<_>>()
        );
        assert_eq!(*calls.lock(), [MAX_BATCH_SIZE, MAX_BATCH_SIZE, 500]);
        assert_eq!(
            batcher.submit(7, doubling(&calls)).await,
            Some(14),
            "a later request also works"
        );
    }

    #[tokio::test]
    async fn failed_call_releases_callers() {
        let batcher = Batcher::<u8, u8>::default();
        assert_eq!(
            batcher
                .submit(1, |_| async { panic!("deliberate panic") }.boxed())
                .await,
            None
        );
        assert_eq!(
            batcher.submit(2, |_| async { vec![3] }.boxed()).await,
            Some(3)
        );
        assert_eq!(batcher.submit(2, |_| async { vec![] }.boxed()).await, None);
    }

    #[tokio::test]
    async fn dropped_caller_does_not_cancel_others() {
        let (batcher, calls) = (Batcher::<_, _>::default(), Calls::default());
        let mut first = Box::pin(batcher.submit(1, doubling(&calls)));
        let second = batcher.submit(2, doubling(&calls));
        assert!(futures::poll!(&mut first).is_pending());
        drop(first);
        assert_eq!(second.await, Some(4));
    }

    #[tokio::test]
    async fn hanging_call_does_not_block_next() {
        let called = Arc::new(tokio::sync::Notify::new());
        let notify = called.clone();
        let hanging = move |requests: Vec<u8>| {
            notify.notify_one();
            match requests[..] {
                [1] => futures::future::pending().boxed(),
                _ => async { requests }.boxed(),
            }
        };
        let batcher = Batcher::<_, _>::default();
        let mut hangs = Box::pin(batcher.submit(1, hanging.clone()));
        assert!(futures::poll!(&mut hangs).is_pending());
        called.notified().await;
        assert_eq!(batcher.submit(2, hanging).await, Some(2));
        assert!(futures::poll!(&mut hangs).is_pending());
    }
}
