//! A short-lived cache that merges concurrent requests. Objects are reconciled together, and many of them name the same Secret.

use crate::idle_cache::IdleCache;
use std::hash::Hash;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// This is far below the time within which a change must be noticed.
const TTL: Duration = Duration::from_secs(1);

type Slot<V> = Arc<tokio::sync::Mutex<Option<(Instant, V)>>>;

/// Clones share the entries. Errors are cached like any other value.
pub struct Cache<K, V> {
    slots: IdleCache<K, Slot<V>>,
}

impl<K, V> Clone for Cache<K, V> {
    fn clone(&self) -> Self {
        Self { slots: self.slots.clone() }
    }
}

impl<K, V> Default for Cache<K, V> {
    fn default() -> Self {
        Self { slots: IdleCache::default() }
    }
}

impl<K: Eq + Hash, V: Clone> Cache<K, V> {
    /// Returns the cached value if it is fresh, or else the result of `fetch`. Concurrent callers wait for that result.
    pub async fn get_or_fetch(&self, key: K, fetch: impl Future<Output = V>) -> V {
        let slot = self.slots.get_or_insert_with(key, Slot::default);
        let mut slot = slot.lock().await;
        if let Some((fetched_at, value)) = &*slot
            && fetched_at.elapsed() < TTL
        {
            return value.clone();
        }
        let value = fetch.await;
        *slot = Some((Instant::now(), value.clone()));
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU32, Ordering};

    #[tokio::test]
    async fn concurrent_requests_share_one_fetch() {
        let cache = Cache::default();
        let fetches = AtomicU32::new(0);
        let fetch = || async {
            tokio::time::sleep(Duration::from_millis(10)).await;
            fetches.fetch_add(1, Ordering::Relaxed)
        };
        let values = futures::future::join_all((0..1000).map(|_| cache.get_or_fetch("a", fetch()))).await;
        assert!(values.iter().all(|value| *value == 0));
        assert_eq!(cache.get_or_fetch("b", fetch()).await, 1);
        tokio::time::sleep(TTL).await;
        assert_eq!(cache.get_or_fetch("a", fetch()).await, 2);
    }
}
