//! What is kept for as long as somebody asks for it: connections, and what was read over them.

use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Longer than anything that is in use is left alone by default.
const IDLE: Duration = Duration::from_secs(15 * 60);

/// Clones share what is kept.
pub struct InUse<K, V> {
    entries: Arc<Mutex<HashMap<K, (V, Instant)>>>,
    idle: Duration,
}

impl<K, V> Clone for InUse<K, V> {
    fn clone(&self) -> Self {
        Self { entries: self.entries.clone(), idle: self.idle }
    }
}

impl<K, V> Default for InUse<K, V> {
    fn default() -> Self {
        Self { entries: Arc::default(), idle: IDLE }
    }
}

impl<K: Eq + Hash, V: Clone> InUse<K, V> {
    /// Of things that may not be asked for during `pause`.
    pub fn with_pauses_of(pause: Duration) -> Self {
        Self { idle: IDLE.max(2 * pause), ..Self::default() }
    }

    pub fn get(&self, key: &K) -> Option<V> {
        let mut entries = self.entries();
        let (value, used) = entries.get_mut(key)?;
        *used = Instant::now();
        Some(value.clone())
    }

    pub fn put(&self, key: K, value: V) {
        self.entries_in_use().insert(key, (value, Instant::now()));
    }

    pub fn get_or_put(&self, key: K, new: impl FnOnce() -> V) -> V {
        if let Some(value) = self.get(&key) {
            return value;
        }
        // Somebody else may have been first.
        self.entries_in_use().entry(key).or_insert_with(|| (new(), Instant::now())).0.clone()
    }

    /// What nobody has asked for lately is dropped.
    fn entries_in_use(&self) -> MutexGuard<'_, HashMap<K, (V, Instant)>> {
        let mut entries = self.entries();
        entries.retain(|_, (_, used)| used.elapsed() < self.idle);
        entries
    }

    fn entries(&self) -> MutexGuard<'_, HashMap<K, (V, Instant)>> {
        self.entries.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_nobody_asks_for_goes_with_the_next_that_comes() {
        let kept = InUse::default();
        assert_eq!((kept.get_or_put("a", || 1), kept.get_or_put("a", || 2)), (1, 1));
        kept.put("b", 3);
        assert_eq!((kept.get(&"a"), kept.get(&"b")), (Some(1), Some(3)));
        let kept = InUse { idle: Duration::ZERO, ..kept };
        kept.put("c", 4);
        assert_eq!((kept.get(&"a"), kept.get(&"c")), (None, Some(4)));
    }
}
