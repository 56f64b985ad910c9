//! A cache that evicts idle entries, for connections and the data read over them.

use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// With default settings, an entry that is still needed is used more often than this.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// Clones share the entries.
pub struct IdleCache<K, V> {
    entries: Arc<Mutex<HashMap<K, (V, Instant)>>>,
    last_eviction: Arc<Mutex<Instant>>,
    idle_timeout: Duration,
}

impl<K, V> Clone for IdleCache<K, V> {
    fn clone(&self) -> Self {
        Self {
            entries: self.entries.clone(),
            last_eviction: self.last_eviction.clone(),
            idle_timeout: self.idle_timeout,
        }
    }
}

impl<K, V> Default for IdleCache<K, V> {
    fn default() -> Self {
        Self {
            entries: Arc::default(),
            last_eviction: Arc::new(Mutex::new(Instant::now())),
            idle_timeout: IDLE_TIMEOUT,
        }
    }
}

impl<K: Eq + Hash, V: Clone> IdleCache<K, V> {
    /// Creates a cache for entries that are used only once per `interval`.
    pub fn for_interval(interval: Duration) -> Self {
        Self { idle_timeout: IDLE_TIMEOUT.max(2 * interval), ..Self::default() }
    }

    pub fn get(&self, key: &K) -> Option<V> {
        let mut entries = self.entries.lock();
        let (value, last_used) = entries.get_mut(key)?;
        *last_used = Instant::now();
        Some(value.clone())
    }

    pub fn insert(&self, key: K, value: V) {
        self.lock_and_evict().insert(key, (value, Instant::now()));
    }

    pub fn get_or_insert_with(&self, key: K, new: impl FnOnce() -> V) -> V {
        if let Some(value) = self.get(&key) {
            return value;
        }
        // Another thread may have inserted the key in the meantime.
        self.lock_and_evict().entry(key).or_insert_with(|| (new(), Instant::now())).0.clone()
    }

    fn lock_and_evict(&self) -> MutexGuard<'_, HashMap<K, (V, Instant)>> {
        let mut entries = self.entries.lock();
        let mut last_eviction = self.last_eviction.lock();
        // Evicting on every insert would take quadratic time with one entry for each of thousands of queues.
        if last_eviction.elapsed() >= self.idle_timeout / 10 {
            *last_eviction = Instant::now();
            entries.retain(|_, (_, last_used)| last_used.elapsed() < self.idle_timeout);
        }
        entries
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn insert_evicts_idle_entries() {
        let cache = IdleCache::default();
        assert_eq!((cache.get_or_insert_with("a", || 1), cache.get_or_insert_with("a", || 2)), (1, 1));
        cache.insert("b", 3);
        assert_eq!((cache.get(&"a"), cache.get(&"b")), (Some(1), Some(3)));
        let cache = IdleCache { idle_timeout: Duration::ZERO, ..cache };
        cache.insert("c", 4);
        assert_eq!((cache.get(&"a"), cache.get(&"c")), (None, Some(4)));
    }
}
