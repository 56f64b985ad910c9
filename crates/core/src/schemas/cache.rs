//! A cache of compiled schemas with a memory limit, shared by all queues.

use redrive_payload::{Schema, SchemaError, SchemaId};
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// The cache holds two generations, so it takes at most about twice this much.
const GENERATION_BYTES: usize = 16 << 20;
/// An ID never changes its meaning, unless the whole registry is recreated.
const FOUND_TTL: Duration = Duration::from_secs(10 * 60);
/// A missing schema may be imported or restored at any time.
const NOT_FOUND_TTL: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Key {
    /// A client stands for a URL and its credentials, so a queue never sees a schema that its own login cannot read.
    Registered { client: u64, id: SchemaId },
    /// The digest of a ConfigMap's files and the type that was chosen from them.
    Local([u8; 32]),
}

/// The result of looking up a schema.
#[derive(Clone, Debug)]
pub enum Lookup {
    Found { schema: Schema, source_bytes: usize },
    Invalid(SchemaError),
    Missing,
}

impl Lookup {
    /// Compiles on a blocking thread, because a large schema would stall other tasks.
    pub async fn compile(
        source_bytes: usize,
        compile: impl FnOnce() -> Result<Schema, SchemaError> + Send + 'static,
    ) -> Self {
        match tokio::task::spawn_blocking(compile).await {
            Ok(Ok(schema)) => Self::Found { schema, source_bytes },
            Ok(Err(error)) => Self::Invalid(error),
            Err(_) => Self::Invalid(SchemaError::new("the schema compiler crashed")),
        }
    }

    /// Estimates the memory in bytes.
    pub fn size(&self) -> usize {
        match self {
            Self::Found { source_bytes, .. } => (16 << 10) + 4 * source_bytes,
            Self::Invalid(_) | Self::Missing => 512,
        }
    }
}

/// When the current generation is full, it replaces the previous one. An entry that is used moves to the current generation,
/// so this approximates least-recently-used eviction in constant time.
#[derive(Default)]
pub struct SchemaCache {
    current: HashMap<Key, Entry>,
    previous: HashMap<Key, Entry>,
    current_bytes: usize,
}

struct Entry {
    lookup: Lookup,
    expires_at: Instant,
}

impl SchemaCache {
    pub fn get(&mut self, key: Key, now: Instant) -> Option<Lookup> {
        if let Some(entry) = self.previous.remove(&key) {
            self.store(key, entry);
        }
        self.current.get(&key).filter(|entry| now < entry.expires_at).map(|entry| entry.lookup.clone())
    }

    pub fn insert(&mut self, key: Key, lookup: Lookup, now: Instant) {
        let ttl = if matches!(lookup, Lookup::Found { .. }) { FOUND_TTL } else { NOT_FOUND_TTL };
        self.previous.remove(&key);
        self.store(key, Entry { lookup, expires_at: now + ttl });
    }

    fn store(&mut self, key: Key, entry: Entry) {
        self.current_bytes -= self.current.remove(&key).map_or(0, |replaced| replaced.lookup.size());
        if self.current_bytes + entry.lookup.size() > GENERATION_BYTES {
            self.previous = std::mem::take(&mut self.current);
            self.current_bytes = 0;
        }
        self.current_bytes += entry.lookup.size();
        self.current.insert(key, entry);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use redrive_payload::SchemaKind;

    fn key(id: u32) -> Key {
        Key::Registered { client: 0, id: SchemaId::Id(id) }
    }

    fn found(source_bytes: usize) -> Lookup {
        Lookup::Found { schema: Schema::compile(SchemaKind::Avro, r#""int""#, &[]).unwrap(), source_bytes }
    }

    #[test]
    fn missing_ids_expire_sooner() {
        let mut cache = SchemaCache::default();
        let now = Instant::now();
        cache.insert(key(1), found(10), now);
        cache.insert(key(2), Lookup::Missing, now);
        let mut cached = |at| [1, 2].map(|id| cache.get(key(id), at).is_some());
        assert_eq!(cached(now), [true, true]);
        assert_eq!(cached(now + NOT_FOUND_TTL), [true, false]);
        assert_eq!(cached(now + FOUND_TTL), [false, false]);
    }

    #[test]
    fn size_is_bounded_and_used_entries_stay() {
        let mut cache = SchemaCache::default();
        let now = Instant::now();
        for id in 0..500 {
            cache.insert(key(id), found(id as usize * 1000), now);
            assert!(cache.get(key(0), now).is_some(), "evicted by {id}");
            let entries = cache.current.values().chain(cache.previous.values());
            assert!(entries.map(|entry| entry.lookup.size()).sum::<usize>() <= 2 * GENERATION_BYTES);
        }
        assert!(cache.get(key(1), now).is_none());
    }
}
