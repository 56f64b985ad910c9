//! Caches for connections and the data read over them.
//!
//! The caches keep the simulation repeatable: moka starts no thread, and reads only the standard
//! library's clock and hash keys.

use std::hash::Hash;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, OwnedMutexGuard};

/// With default settings, an entry that is still needed is used more often than this.
const IDLE_TIMEOUT: Duration = Duration::from_mins(15);
/// How long a fetched value is reused. The time is far below that within which a change must be
/// noticed.
const TTL: Duration = Duration::from_secs(1);

/// A cache whose entries expire when they are idle. Clones share the entries.
#[derive(Clone)]
pub struct IdleCache<K, V>(moka::sync::Cache<K, V>);

impl<K: Eq + Hash + Send + Sync + 'static, V: Clone + Send + Sync + 'static> Default
    for IdleCache<K, V>
{
    fn default() -> Self {
        Self::for_interval(Duration::ZERO)
    }
}

impl<K: Eq + Hash + Send + Sync + 'static, V: Clone + Send + Sync + 'static> IdleCache<K, V> {
    /// Creates a cache for entries that are used only once per `interval`.
    pub fn for_interval(interval: Duration) -> Self {
        Self(
            moka::sync::Cache::builder()
                .time_to_idle(IDLE_TIMEOUT.max(2 * interval))
                .build(),
        )
    }

    pub fn get(&self, key: &K) -> Option<V> {
        self.0.get(key)
    }

    pub fn insert(&self, key: K, value: V) {
        self.0.insert(key, value);
    }

    /// Frees the value at once, which the cache would otherwise put off until later calls.
    pub fn remove(&self, key: &K) {
        if self.0.remove(key).is_some() {
            self.0.run_pending_tasks();
        }
    }

    pub fn get_or_insert_with(&self, key: K, new: impl FnOnce() -> V) -> V {
        self.0.get_with(key, new)
    }
}

/// One value that callers share until it expires. Clones share it too.
///
/// Callers queue on a lock, because moka's own asynchronous cache panics a caller after 200 others
/// were canceled ahead of it.
#[derive(Clone)]
pub struct Slot<V>(Arc<Mutex<Option<Expiring<V>>>>);

struct Expiring<V> {
    value: V,
    expires_at: Instant,
}

pub enum Lookup<V> {
    Fresh(V),
    Stale(Refresh<V>),
}

/// One caller's turn to fetch a slot's value. The others wait until it stores one or gives up.
pub struct Refresh<V>(OwnedMutexGuard<Option<Expiring<V>>>);

impl<V> Default for Slot<V> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<V: Clone> Slot<V> {
    pub async fn look_up(&self) -> Lookup<V> {
        let guard = self.0.clone().lock_owned().await;
        match &*guard {
            Some(entry) if Instant::now() < entry.expires_at => Lookup::Fresh(entry.value.clone()),
            _ => Lookup::Stale(Refresh(guard)),
        }
    }

    /// Changes the value, if there is one, and leaves its expiry alone.
    pub async fn update(&self, change: impl FnOnce(&mut V)) {
        if let Some(entry) = &mut *self.0.lock().await {
            change(&mut entry.value);
        }
    }
}

impl<V: Clone> Refresh<V> {
    /// Returns the value that has expired.
    pub fn previous(&self) -> Option<&V> {
        self.0.as_ref().map(|entry| &entry.value)
    }

    pub fn store(mut self, value: V, ttl: Duration) -> V {
        *self.0 = Some(Expiring {
            value: value.clone(),
            expires_at: Instant::now() + ttl,
        });
        value
    }
}

/// A short-lived cache that merges concurrent requests. Objects are reconciled together, and many
/// of them name the same Secret.
///
/// Clones share the entries.
#[derive(Clone)]
pub struct Cache<K, V> {
    slots: IdleCache<K, Slot<V>>,
}

impl<K: Eq + Hash + Send + Sync + 'static, V: Clone + Send + 'static> Default for Cache<K, V> {
    fn default() -> Self {
        Self {
            slots: IdleCache::default(),
        }
    }
}

impl<K: Eq + Hash + Send + Sync + 'static, V: Clone + Send + 'static> Cache<K, V> {
    pub fn slot(&self, key: K) -> Slot<V> {
        self.slots.get_or_insert_with(key, Slot::default)
    }

    /// Returns the value of the last second, or else the result of `fetch`. Concurrent callers wait
    /// for that result, and share it even if it is an error.
    pub async fn get_or_fetch(&self, key: K, fetch: impl Future<Output = V>) -> V {
        match self.slot(key).look_up().await {
            Lookup::Fresh(value) => value,
            Lookup::Stale(refresh) => refresh.store(fetch.await, TTL),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU32, Ordering};

    #[test]
    fn removed_value_is_freed_at_once() {
        let (cache, value) = (IdleCache::default(), Arc::new(()));
        cache.insert("a", value.clone());
        cache.remove(&"a");
        assert_eq!(Arc::strong_count(&value), 1);
    }

    #[test]
    fn entries_stay_until_they_are_idle() {
        let cache = IdleCache::default();
        assert_eq!(
            (
                cache.get_or_insert_with("a", || 1),
                cache.get_or_insert_with("a", || 2)
            ),
            (1, 1)
        );
        cache.insert("b", 3);
        assert_eq!((cache.get(&"a"), cache.get(&"b")), (Some(1), Some(3)));
        assert_eq!(cache.0.policy().time_to_idle(), Some(IDLE_TIMEOUT));
        let rarely_used = IdleCache::<u8, u8>::for_interval(IDLE_TIMEOUT);
        assert_eq!(
            rarely_used.0.policy().time_to_idle(),
            Some(2 * IDLE_TIMEOUT)
        );
    }

    #[tokio::test]
    async fn concurrent_requests_share_one_fetch() {
        let cache = Cache::default();
        let fetches = AtomicU32::new(0);
        let fetch = || async {
            tokio::time::sleep(Duration::from_millis(10)).await;
            fetches.fetch_add(1, Ordering::Relaxed)
        };
        let values =
            futures::future::join_all((0..1000).map(|_| cache.get_or_fetch("a", fetch()))).await;
        assert!(values.iter().all(|value| *value == 0));
        assert_eq!(cache.get_or_fetch("b", fetch()).await, 1);
        tokio::time::sleep(TTL).await;
        assert_eq!(cache.get_or_fetch("a", fetch()).await, 2);
    }
}
