//! Retries for bulk requests: each round repeats only the items that have no final result yet.

use std::collections::{BTreeMap, BTreeSet};

use super::backoff::Backoff;
use super::{ConnectionError, Deadline};

/// The result of one round for one item.
#[derive(Debug)]
pub enum RetryStep<A> {
    Done(A),
    /// A retriable broker error, which becomes the item's result if it persists until the deadline.
    Retry(A),
    /// No response arrived.
    Failed(ConnectionError),
}

/// Marks every item of a request that got no response as failed.
pub fn all_failed<K, A>(
    items: impl IntoIterator<Item = K>,
    error: &ConnectionError,
) -> Vec<(K, RetryStep<A>)> {
    items
        .into_iter()
        .map(|item| (item, RetryStep::Failed(error.clone())))
        .collect()
}

/// Calls `round` with the pending items until none remain. An item that no response mentions by the
/// deadline is missing from the result.
pub async fn retry_pending<K, A, F>(
    items: BTreeSet<K>,
    deadline: Deadline,
    mut round: impl FnMut(BTreeSet<K>) -> F,
) -> Result<BTreeMap<K, A>, ConnectionError>
where
    K: Ord + Clone,
    F: Future<Output = Vec<(K, RetryStep<A>)>>,
{
    let mut backoff = Backoff::default();
    let mut pending = items;
    let mut done = BTreeMap::new();
    while !pending.is_empty() {
        let mut retriable = Vec::new();
        let mut failure = None;
        for (item, attempt) in round(pending.clone()).await {
            match attempt {
                RetryStep::Done(result) if pending.remove(&item) => drop(done.insert(item, result)),
                RetryStep::Retry(result) => retriable.push((item, result)),
                RetryStep::Failed(error) if !error.is_retriable() => return Err(error),
                RetryStep::Failed(error) => failure = Some(error),
                RetryStep::Done(_) => {}
            }
        }
        if !pending.is_empty() && !backoff.wait(deadline).await {
            done.extend(retriable);
            return failure.map_or(Ok(done), Err);
        }
    }
    Ok(done)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn items() -> BTreeSet<u8> {
        [1, 2].into()
    }

    #[tokio::test]
    async fn retries_only_pending_items() {
        let mut rounds = Vec::new();
        let results = retry_pending(
            items(),
            Deadline::within(Duration::from_secs(10)),
            |pending| {
                let attempts = pending.iter().map(|&item| {
                    if item == 1 || rounds.len() == 2 {
                        (item, RetryStep::Done("done"))
                    } else {
                        (item, RetryStep::Retry("again"))
                    }
                });
                let attempts: Vec<_> = attempts.collect();
                rounds.push(pending);
                async { attempts }
            },
        );
        assert_eq!(results.await, Ok([(1, "done"), (2, "done")].into()));
        assert_eq!(rounds, [items(), [2].into(), [2].into()]);
    }

    #[tokio::test]
    async fn returns_last_result_at_deadline() {
        let results = retry_pending(
            items(),
            Deadline::within(Duration::from_millis(1200)),
            |pending| async {
                pending
                    .into_iter()
                    .map(|item| (item, RetryStep::Retry(item)))
                    .collect()
            },
        );
        assert_eq!(results.await, Ok([(1, 1), (2, 2)].into()));
    }

    #[tokio::test]
    async fn unreachable_broker_fails_at_deadline() {
        let unreachable = || ConnectionError::Unreachable {
            address: "a:1".into(),
            reason: "refused".into(),
        };
        let results = retry_pending(
            items(),
            Deadline::within(Duration::from_millis(1200)),
            |pending| {
                let attempts = pending.into_iter().map(|item| match item {
                    1 => (item, RetryStep::Done(())),
                    _ => (item, RetryStep::Failed(unreachable())),
                });
                std::future::ready(attempts.collect())
            },
        );
        assert_eq!(results.await, Err(unreachable()));
    }
}
