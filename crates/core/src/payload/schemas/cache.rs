//! A cache of compiled schemas with a memory limit, shared by all queues.

use moka::Expiry;
use moka::policy::EvictionPolicy;
use redrive_payload::{Schema, SchemaError, SchemaId};
use std::time::{Duration, Instant};

const MAX_BYTES: u64 = 32 << 20;
/// An ID never changes its meaning, unless the whole registry is recreated.
const FOUND_TTL: Duration = Duration::from_mins(10);
/// A missing schema may be imported or restored at any time.
const NOT_FOUND_TTL: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SchemaKey {
    /// A client stands for a URL and its credentials, so a queue never sees a schema that its own
    /// login cannot read. The subject, whose digest this holds, selects the context of the ID.
    Registered {
        client: u64,
        id: SchemaId,
        subject: [u8; 32],
    },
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
            Ok(Ok(schema)) => Self::Found {
                schema,
                source_bytes,
            },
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

pub struct SchemaCache(moka::sync::Cache<SchemaKey, Lookup>);

impl Default for SchemaCache {
    fn default() -> Self {
        let builder = moka::sync::Cache::builder()
            .max_capacity(MAX_BYTES)
            .weigher(|_: &SchemaKey, lookup: &Lookup| {
                u32::try_from(lookup.size()).unwrap_or(u32::MAX)
            })
            // The default policy may refuse a new schema, which a scan would then fetch again for
            // each batch.
            .eviction_policy(EvictionPolicy::lru())
            .expire_after(TimeToLive);
        Self(builder.build())
    }
}

impl SchemaCache {
    pub fn get(&self, key: SchemaKey) -> Option<Lookup> {
        self.0.get(&key)
    }

    pub fn insert(&self, key: SchemaKey, lookup: Lookup) {
        self.0.insert(key, lookup);
        // Eviction is lazy otherwise, and a few large schemas could far exceed the limit.
        self.0.run_pending_tasks();
    }
}

struct TimeToLive;

impl Expiry<SchemaKey, Lookup> for TimeToLive {
    fn expire_after_create(&self, _: &SchemaKey, lookup: &Lookup, _: Instant) -> Option<Duration> {
        Some(if matches!(lookup, Lookup::Found { .. }) {
            FOUND_TTL
        } else {
            NOT_FOUND_TTL
        })
    }

    fn expire_after_update(
        &self,
        key: &SchemaKey,
        lookup: &Lookup,
        now: Instant,
        _: Option<Duration>,
    ) -> Option<Duration> {
        self.expire_after_create(key, lookup, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use redrive_payload::SchemaKind;

    fn key(id: u32) -> SchemaKey {
        SchemaKey::Registered {
            client: 0,
            id: SchemaId::Id(id),
            subject: [0; 32],
        }
    }

    fn found(source_bytes: usize) -> Lookup {
        Lookup::Found {
            schema: Schema::compile(SchemaKind::Avro, r#""int""#, &[]).unwrap(),
            source_bytes,
        }
    }

    #[test]
    fn missing_ids_expire_sooner() {
        let now = Instant::now();
        for (lookup, ttl) in [(found(10), FOUND_TTL), (Lookup::Missing, NOT_FOUND_TTL)] {
            assert_eq!(
                TimeToLive.expire_after_create(&key(1), &lookup, now),
                Some(ttl)
            );
            assert_eq!(
                TimeToLive.expire_after_update(&key(1), &lookup, now, Some(Duration::ZERO)),
                Some(ttl)
            );
        }
    }

    #[test]
    fn size_is_bounded_and_used_entries_stay() {
        let cache = SchemaCache::default();
        for id in 0..500 {
            cache.insert(key(id), found(id as usize * 1000));
            assert!(cache.get(key(0)).is_some(), "evicted by {id}");
            assert!(
                cache
                    .0
                    .iter()
                    .map(|(_, lookup)| lookup.size() as u64)
                    .sum::<u64>()
                    <= MAX_BYTES
            );
        }
        assert!(cache.get(key(1)).is_none());
    }
}
