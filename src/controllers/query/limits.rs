//! Whose turn it is. Few questions are read at a time, for the sake of memory and the brokers. And answers keep to a budget,
//! as etcd holds every revision until it is compacted.

use crate::runtime::InUse;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use tokio::sync::{AcquireError, Semaphore, SemaphorePermit};
use tokio::time::{Duration, Instant, sleep};

/// Questions at a time, and bytes of answers a minute. One queue never has all of either.
const OF_ALL: (usize, usize) = (8, 32 << 20);
const OF_A_QUEUE: (usize, usize) = (3, 16 << 20);
const MINUTE: Duration = Duration::from_secs(60);

pub struct Limits {
    all: Arc<Limit>,
    /// By the ShareGroupDLQ's uid.
    queues: InUse<String, Arc<Limit>>,
}

impl Default for Limits {
    fn default() -> Self {
        Self { all: Limit::new(OF_ALL), queues: InUse::default() }
    }
}

impl Limits {
    pub fn of(&self, uid: String) -> QueueLimits {
        QueueLimits([self.queues.get_or_put(uid, || Limit::new(OF_A_QUEUE)), self.all.clone()])
    }
}

/// Its own and that of all.
pub struct QueueLimits([Arc<Limit>; 2]);

impl QueueLimits {
    /// First come, first served. It lasts until it is dropped.
    pub async fn turn(&self) -> Result<[SemaphorePermit<'_>; 2], AcquireError> {
        Ok([self.0[0].turn().await?, self.0[1].turn().await?])
    }

    pub fn is_overdrawn(&self) -> bool {
        self.0.iter().any(|limit| !limit.pause(Instant::now()).is_zero())
    }

    pub fn spend(&self, bytes: usize) {
        self.0.iter().for_each(|limit| limit.spend(bytes, Instant::now()));
    }
}

struct Limit {
    turns: Semaphore,
    bytes_a_minute: usize,
    /// When all that was spent is earned back. It may be up to a minute ahead.
    even_at: Mutex<Instant>,
}

impl Limit {
    fn new((turns, bytes_a_minute): (usize, usize)) -> Arc<Self> {
        Arc::new(Self { turns: Semaphore::new(turns), bytes_a_minute, even_at: Mutex::new(Instant::now()) })
    }

    async fn turn(&self) -> Result<SemaphorePermit<'_>, AcquireError> {
        let turn = self.turns.acquire().await?;
        sleep(self.pause(Instant::now())).await;
        Ok(turn)
    }

    fn pause(&self, now: Instant) -> Duration {
        self.even_at().saturating_duration_since(now + MINUTE)
    }

    fn spend(&self, bytes: usize, now: Instant) {
        let mut even_at = self.even_at();
        *even_at = now.max(*even_at) + MINUTE.mul_f64(bytes as f64 / self.bytes_a_minute as f64);
    }

    fn even_at(&self) -> MutexGuard<'_, Instant> {
        self.even_at.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_minutes_budget_goes_at_once_and_idle_time_saves_no_more() {
        let (limit, now) = (Limit::new((1, 100)), Instant::now() + 10 * MINUTE);
        limit.spend(100, now);
        assert_eq!(limit.pause(now), Duration::ZERO);
        limit.spend(50, now);
        assert_eq!((limit.pause(now), limit.pause(now + MINUTE / 2)), (MINUTE / 2, Duration::ZERO));
    }

    #[test]
    fn one_queue_does_not_use_up_the_budget_of_the_others() {
        let limits = Limits::default();
        limits.of("a".into()).spend(OF_ALL.1);
        assert!(limits.of("a".into()).is_overdrawn() && !limits.of("b".into()).is_overdrawn());
    }
}
