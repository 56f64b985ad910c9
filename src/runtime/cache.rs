//! Answers shared by all who ask at about the same time: objects are looked at together, and many of them name the same things.

use super::InUse;
use std::hash::Hash;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Far below the time within which a change has to be noticed.
const FRESH: Duration = Duration::from_secs(1);

type Slot<A> = Arc<tokio::sync::Mutex<Option<(Instant, A)>>>;

/// By question; clones share them. Failures are shared like answers.
pub struct Cache<Q, A> {
    slots: InUse<Q, Slot<A>>,
}

impl<Q, A> Clone for Cache<Q, A> {
    fn clone(&self) -> Self {
        Self { slots: self.slots.clone() }
    }
}

impl<Q, A> Default for Cache<Q, A> {
    fn default() -> Self {
        Self { slots: InUse::default() }
    }
}

impl<Q: Eq + Hash, A: Clone> Cache<Q, A> {
    /// The answer that somebody else just got, or that `ask` brings. Whoever asks meanwhile waits for it.
    pub async fn answer(&self, question: Q, ask: impl Future<Output = A>) -> A {
        let slot = self.slots.get_or_put(question, Slot::default);
        let mut slot = slot.lock().await;
        if let Some((at, answer)) = &*slot
            && at.elapsed() < FRESH
        {
            return answer.clone();
        }
        let answer = ask.await;
        *slot = Some((Instant::now(), answer.clone()));
        answer
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU32, Ordering};

    #[tokio::test]
    async fn those_who_ask_together_share_an_answer_and_later_ones_get_another() {
        let (recent, asked) = (Cache::default(), AtomicU32::new(0));
        let ask = || async {
            tokio::time::sleep(Duration::from_millis(10)).await;
            asked.fetch_add(1, Ordering::Relaxed)
        };
        let together = futures::future::join_all((0..1000).map(|_| recent.answer("a", ask()))).await;
        assert!(together.iter().all(|answer| *answer == 0));
        assert_eq!(recent.answer("b", ask()).await, 1);
        tokio::time::sleep(FRESH).await;
        assert_eq!(recent.answer("a", ask()).await, 2);
    }
}
