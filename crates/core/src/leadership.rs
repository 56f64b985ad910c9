//! One replica's leadership during one term of the lease.
//!
//! A lost term is never regained: a replica that becomes leader again gets a new `Leadership` with
//! a higher term. Work that was delayed in the meantime therefore can't mistake the new term for
//! its own.
//!
//! Say that pod A leads in *term* 4, hangs, and later leads again in term 6. A task that it started
//! in term 4 is still not allowed to act.

use crate::time::boot_time;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Timers stop while the machine is suspended but the deadline does not, so a waiter rechecks at
/// least this often.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// One term of leadership. Clones refer to the same term.
#[derive(Clone, Debug)]
pub struct Leadership {
    term: u64,
    /// When the term began, in [`boot_time`].
    since: Duration,
    identity: Arc<str>,
    installation: Arc<str>,
    /// The deadline in [`boot_time`], or zero once the term was ended.
    deadline: Arc<watch::Sender<Duration>>,
}

impl Leadership {
    /// A term held until `deadline` (by [`boot_time`]) unless it is extended.
    pub fn new(identity: &str, installation: &str, term: u64, deadline: Duration) -> Self {
        let deadline = Arc::new(watch::Sender::new(deadline));
        Self {
            term,
            since: boot_time(),
            identity: identity.into(),
            installation: installation.into(),
            deadline,
        }
    }

    /// Returns whether this replica may act. This turns false before another replica can take the
    /// lease.
    pub fn is_held(&self) -> bool {
        boot_time() < *self.deadline.borrow()
    }

    /// Returns the lease's `leaseTransitions`, which is higher than that of every earlier holder.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Returns how long ago the term began.
    pub fn age(&self) -> Duration {
        boot_time().saturating_sub(self.since)
    }

    /// Returns this replica's name in leader election.
    pub fn identity(&self) -> &str {
        &self.identity
    }

    /// Identifies the installation as `<namespace>/<name>/<uid>` of the lease. Terms of two
    /// installations can't be compared, and neither can terms from before and after the lease was
    /// recreated.
    pub fn installation(&self) -> &str {
        &self.installation
    }

    /// Returns once the term is over.
    pub async fn lost(&self) {
        let mut changes = self.deadline.subscribe();
        while self.is_held() {
            let remaining = changes.borrow_and_update().saturating_sub(boot_time());
            // The loop condition handles both a timeout and a change.
            let _ = tokio::time::timeout(remaining.min(POLL_INTERVAL), changes.changed()).await;
        }
    }

    /// Moves the deadline after a renewal, unless the term is already over.
    pub fn extend(&self, deadline: Duration) {
        self.deadline.send_if_modified(|current| {
            let held = boot_time() < *current;
            if held {
                *current = deadline;
            }
            held
        });
    }

    /// Ends the term now.
    pub fn end(&self) {
        self.deadline.send_replace(Duration::ZERO);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn term_lasting(remaining: Duration) -> Leadership {
        Leadership::new("a", "ns/redrive/uid", 3, boot_time() + remaining)
    }

    #[tokio::test]
    async fn term_ends_at_its_deadline() {
        let term = term_lasting(Duration::from_millis(50));
        assert!(term.is_held());
        term.lost().await;
        assert!(!term.is_held());
    }

    #[tokio::test]
    async fn extend_moves_the_deadline() {
        let term = term_lasting(Duration::from_millis(50));
        term.extend(boot_time() + Duration::from_secs(60));
        let waited = tokio::time::timeout(Duration::from_millis(150), term.lost()).await;
        assert!(waited.is_err() && term.is_held());
    }

    #[test]
    fn lost_term_cannot_be_extended() {
        let term = term_lasting(Duration::from_secs(60));
        term.end();
        term.extend(boot_time() + Duration::from_secs(60));
        assert!(!term.is_held());
    }

    #[tokio::test]
    async fn end_wakes_waiters() {
        let term = term_lasting(Duration::from_secs(60));
        let waiter = tokio::spawn({
            let term = term.clone();
            async move { term.lost().await }
        });
        term.end();
        assert!(
            tokio::time::timeout(Duration::from_secs(5), waiter)
                .await
                .is_ok()
        );
    }
}
