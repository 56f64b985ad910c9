//! Finds the timestamp of a topic's oldest open dead letter. That requires fetching records, so the result is cached.

use crate::kafka::admin::Topic;
use crate::kafka::reader::{Fetcher, ReadError};
use crate::kafka::settings::Settings;
use crate::kafka::{Coordinates, TopicId};
use crate::runtime::IdleCache;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The limit on topics being read at once. Each reader opens its own connections.
const MAX_READERS: usize = 4;

/// The offset of the first open dead letter in each partition.
pub type FirstOpen = BTreeMap<i32, i64>;

/// Clones share the cache.
#[derive(Clone)]
pub struct OldestOpenCache {
    cache: IdleCache<TopicId, (FirstOpen, Option<i64>)>,
    readers: Arc<Semaphore>,
}

impl Default for OldestOpenCache {
    fn default() -> Self {
        Self { cache: IdleCache::default(), readers: Arc::new(Semaphore::new(MAX_READERS)) }
    }
}

impl OldestOpenCache {
    /// Returns the earliest timestamp of the records at `first`, in milliseconds since the epoch.
    pub async fn oldest(
        &self,
        settings: &Settings,
        topic: &Topic,
        first: &FirstOpen,
    ) -> Result<Option<i64>, ReadError> {
        if let Some((_, time)) = self.cache.get(&topic.id).filter(|(offsets, _)| offsets == first) {
            return Ok(time);
        }
        let _permit = self.readers.acquire().await;
        let coordinates: Vec<_> =
            first.iter().map(|(partition, offset)| Coordinates::new(&topic.name, *partition, *offset)).collect();
        let times = Fetcher::new(settings).fetch_as(&coordinates, |record, _| record.timestamp).await?;
        let time = times.iter().map(|(_, time)| *time).filter(|time| *time >= 0).min();
        self.cache.insert(topic.id, (first.clone(), time));
        Ok(time)
    }
}
