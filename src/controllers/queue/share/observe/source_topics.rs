//! Caches the topics for which each share group has offsets. The request is expensive for the group
//! coordinator, so it is made for one group at a time and only when the result may have changed.

use crate::kafka::admin::{Admin, AdminError};
use crate::kafka::share_groups::ShareGroup;
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Manual offset changes do not bump the group epoch, so entries also expire after this time. With
/// many groups the TTL grows, so that expiry causes at most one request per
/// [`MIN_REQUEST_INTERVAL`].
const CACHE_TTL: Duration = Duration::from_mins(5);
const MIN_REQUEST_INTERVAL: Duration = Duration::from_secs(3);

struct CacheEntry {
    /// The group epoch at the time of the request. It rises whenever a member joins, leaves or
    /// changes its subscription.
    epoch: i32,
    fetched_at: Instant,
    topics: BTreeSet<String>,
}

#[derive(PartialEq, Eq, Hash)]
struct SourceCacheKey {
    cluster_id: String,
    group_id: String,
}

/// The source topics of each group. Clones share the cache.
#[derive(Clone, Default)]
pub struct SourceTopicCache(Arc<Mutex<HashMap<SourceCacheKey, CacheEntry>>>);

impl SourceTopicCache {
    /// Returns the topics for which the group has offsets. `force_refresh` bypasses the cache.
    pub async fn get(
        &self,
        admin: &Admin,
        cluster: &str,
        id: &str,
        group: &ShareGroup,
        force_refresh: bool,
    ) -> Result<BTreeSet<String>, AdminError> {
        let key = SourceCacheKey {
            cluster_id: cluster.to_owned(),
            group_id: id.to_owned(),
        };
        let ttl = CACHE_TTL
            .max(MIN_REQUEST_INTERVAL * u32::try_from(self.0.lock().len()).unwrap_or(u32::MAX));
        let is_fresh =
            |entry: &CacheEntry| entry.epoch == group.epoch && entry.fetched_at.elapsed() < ttl;
        if !force_refresh
            && let Some(entry) = self.0.lock().get(&key)
            && is_fresh(entry)
        {
            return Ok(entry.topics.clone());
        }
        let topics = Box::pin(admin.share_group_offset_topics(id)).await?;
        let mut entries = self.0.lock();
        entries.retain(|_, entry| entry.fetched_at.elapsed() < 2 * ttl);
        entries.insert(
            key,
            CacheEntry {
                epoch: group.epoch,
                fetched_at: Instant::now(),
                topics: topics.clone(),
            },
        );
        Ok(topics)
    }
}
