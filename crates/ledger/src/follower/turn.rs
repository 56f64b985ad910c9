//! Lets one user at a time fetch a ledger's new entries, while the others wait for them.
//!
//! The turn only avoids duplicate work. If its holder stalls, another user takes it and fetches the
//! same entries, and the first batch to arrive counts.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// A holder that has added nothing for this long may be throttled, or unable to log in.
///
/// The timeout doubles with each takeover, until the turn is free again. On a slow broker or a busy
/// machine every user looks stalled, and their duplicate fetches would make that worse.
const FIRST_STALL_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_STALL_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Default)]
pub struct FetchTurns {
    holder: watch::Sender<Option<TurnHolder>>,
    next_id: AtomicU64,
}

#[derive(Clone, Copy)]
struct TurnHolder {
    id: u64,
    timeout: Duration,
    stalls_at: Instant,
}

/// Dropping a turn passes it on.
pub struct FetchTurn<'a> {
    turns: &'a FetchTurns,
    id: u64,
}

impl FetchTurns {
    /// Takes the turn if it is free or its holder has stalled. Otherwise, waits until the holder
    /// adds a batch, stops or stalls, and returns `None`.
    pub async fn take_or_wait(&self) -> Option<FetchTurn<'_>> {
        let mut changes = self.holder.subscribe();
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);

        let mut busy_until = None;
        self.holder.send_if_modified(|holder| {
            match holder {
                Some(other) if Instant::now() < other.stalls_at => {
                    busy_until = Some(other.stalls_at)
                }
                Some(stalled) => {
                    let timeout = MAX_STALL_TIMEOUT.min(2 * stalled.timeout);
                    tracing::debug!(
                        ?timeout,
                        "another user's read of the ledger has stalled, so this user reads too"
                    );
                    *holder = Some(TurnHolder::new(id, timeout));
                }
                None => *holder = Some(TurnHolder::new(id, FIRST_STALL_TIMEOUT)),
            }
            // Waiters have nothing new to look at.
            false
        });
        let Some(stalls_at) = busy_until else {
            return Some(FetchTurn { turns: self, id });
        };

        // The caller checks again after a change and after a timeout alike.
        _ = timeout_at(stalls_at, changes.changed()).await;
        None
    }
}

impl TurnHolder {
    fn new(id: u64, timeout: Duration) -> Self {
        Self {
            id,
            timeout,
            stalls_at: Instant::now() + timeout,
        }
    }
}

impl FetchTurn<'_> {
    /// Notes that this user has added a batch, which also wins the turn back after a stall.
    pub fn renew(&self) {
        self.turns.holder.send_modify(|holder| {
            let timeout = holder.map_or(FIRST_STALL_TIMEOUT, |holder| holder.timeout);
            *holder = Some(TurnHolder::new(self.id, timeout));
        });
    }
}

impl Drop for FetchTurn<'_> {
    fn drop(&mut self) {
        self.turns.holder.send_modify(|holder| {
            holder.take_if(|holder| holder.id == self.id);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn turn_passes_on_when_it_is_dropped_or_stalls() {
        let turns = FetchTurns::default();
        let first = turns.take_or_wait().await.expect("the turn is free");
        let (waited, ()) = tokio::join!(turns.take_or_wait(), async { drop(first) });
        assert!(waited.is_none());

        let stalled = turns.take_or_wait().await.expect("the turn was dropped");
        assert!(turns.take_or_wait().await.is_none());
        let second = turns.take_or_wait().await.expect("the holder has stalled");
        stalled.renew();
        second.renew();
        let timeout = turns.holder.borrow().map(|holder| holder.timeout);
        assert_eq!(timeout, Some(2 * FIRST_STALL_TIMEOUT));
        drop(stalled);
        assert_eq!(
            turns.holder.borrow().map(|holder| holder.id),
            Some(second.id)
        );
    }
}
