//! Limits queries. Few run at once, to protect memory and the brokers. The size of results is rate
//! limited too, because etcd keeps every revision until it is compacted.

use crate::api::dlq_query::ANSWER_BYTES_PER_MINUTE;
use parking_lot::Mutex;
use redrive_core::cache::IdleCache;
use std::sync::Arc;
use tokio::sync::{AcquireError, Semaphore, SemaphorePermit};
use tokio::time::{Duration, Instant, sleep};

const GLOBAL_LIMIT: QueryQuota = QueryQuota {
    concurrent_queries: 8,
    bytes_per_minute: 32 << 20,
};
/// A single queue can never use up either part of the global limit.
const PER_QUEUE_LIMIT: QueryQuota = QueryQuota {
    concurrent_queries: 3,
    bytes_per_minute: ANSWER_BYTES_PER_MINUTE,
};
const MINUTE: Duration = Duration::from_secs(60);

struct QueryQuota {
    concurrent_queries: usize,
    /// The total size of the results.
    bytes_per_minute: usize,
}

pub struct Limits {
    global: Arc<Limit>,
    /// Keyed by the queue's UID.
    queues: IdleCache<String, Arc<Limit>>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            global: Limit::new(GLOBAL_LIMIT),
            queues: IdleCache::default(),
        }
    }
}

impl Limits {
    pub fn for_queue(&self, uid: String) -> QueueLimits {
        QueueLimits([
            self.queues
                .get_or_insert_with(uid, || Limit::new(PER_QUEUE_LIMIT)),
            self.global.clone(),
        ])
    }
}

/// A queue's own limit, followed by the global one.
pub struct QueueLimits([Arc<Limit>; 2]);

impl QueueLimits {
    /// Waits in FIFO order. The query counts as running until the permits are dropped.
    pub async fn acquire(&self) -> Result<[SemaphorePermit<'_>; 2], AcquireError> {
        Ok([self.0[0].acquire().await?, self.0[1].acquire().await?])
    }

    pub fn is_throttled(&self) -> bool {
        self.0
            .iter()
            .any(|limit| !limit.delay(Instant::now()).is_zero())
    }

    pub fn consume(&self, bytes: usize) {
        self.0
            .iter()
            .for_each(|limit| limit.consume(bytes, Instant::now()));
    }
}

struct Limit {
    permits: Semaphore,
    bytes_per_minute: usize,
    /// When the budget will be fully replenished. Queries wait while this is more than a minute
    /// ahead.
    replenished_at: Mutex<Instant>,
}

impl Limit {
    fn new(quota: QueryQuota) -> Arc<Self> {
        Arc::new(Self {
            permits: Semaphore::new(quota.concurrent_queries),
            bytes_per_minute: quota.bytes_per_minute,
            replenished_at: Mutex::new(Instant::now()),
        })
    }

    async fn acquire(&self) -> Result<SemaphorePermit<'_>, AcquireError> {
        let permit = self.permits.acquire().await?;
        sleep(self.delay(Instant::now())).await;
        Ok(permit)
    }

    fn delay(&self, now: Instant) -> Duration {
        self.replenished_at
            .lock()
            .saturating_duration_since(now + MINUTE)
    }

    fn consume(&self, bytes: usize, now: Instant) {
        let mut replenished_at = self.replenished_at.lock();
        *replenished_at =
            now.max(*replenished_at) + MINUTE.mul_f64(bytes as f64 / self.bytes_per_minute as f64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn burst_is_limited_to_one_minute_of_budget() {
        let limit = Limit::new(QueryQuota {
            concurrent_queries: 1,
            bytes_per_minute: 100,
        });
        let now = Instant::now() + 10 * MINUTE;
        limit.consume(100, now);
        assert_eq!(limit.delay(now), Duration::ZERO);
        limit.consume(50, now);
        assert_eq!(
            (limit.delay(now), limit.delay(now + MINUTE / 2)),
            (MINUTE / 2, Duration::ZERO)
        );
    }

    #[test]
    fn one_queue_does_not_throttle_others() {
        let limits = Limits::default();
        limits
            .for_queue("a".into())
            .consume(GLOBAL_LIMIT.bytes_per_minute);
        assert!(
            limits.for_queue("a".into()).is_throttled()
                && !limits.for_queue("b".into()).is_throttled()
        );
    }
}
