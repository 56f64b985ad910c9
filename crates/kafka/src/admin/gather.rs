//! Single questions put together into bulk calls.
//!
//! Objects are looked at independently of each other, and at about the same time: what one asks of Kafka goes along with
//! what the others ask. Each gets its own answer, so that one that is refused is no other's trouble.

use futures::future::{BoxFuture, join_all};
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// How long the first question waits for others.
const WINDOW: Duration = Duration::from_millis(3);
/// The same for those that follow on a call for several: where many objects change one after the other, it is calls that cost.
const PAUSE: Duration = Duration::from_millis(100);
/// And so much longer for each question of a call that changes the cluster: for each such call, every broker makes a new image of
/// its metadata.
const PAUSE_PER_CHANGE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(700);
/// How long a call keeps the next one waiting, so that one that hangs is not everybody's trouble.
const PATIENCE: Duration = Duration::from_millis(500);
/// As many go in one call, so that neither it nor its answer grows without bound.
const MOST: usize = 1000;

/// The questions of one kind to one cluster; clones share them.
pub(super) struct Gather<Q, A, const CHANGES: bool = false>(Arc<Mutex<Waiting<Q, A>>>);

/// The same for calls that change the cluster's metadata.
pub(super) type GatherChanges<Q, A> = Gather<Q, A, true>;

struct Waiting<Q, A> {
    questions: Vec<(Q, oneshot::Sender<A>)>,
    /// Whether somebody sees to them already.
    attended: bool,
}

/// The answers, in the order of the questions.
pub(super) type Answers<A> = BoxFuture<'static, Vec<A>>;

impl<Q: Send + 'static, A: Send + 'static, const CHANGES: bool> Gather<Q, A, CHANGES> {
    /// Asks with the next call. None where the call broke down, or left the answer out.
    pub(super) async fn ask(
        &self,
        question: Q,
        call: impl Fn(Vec<Q>) -> Answers<A> + Send + Sync + 'static,
    ) -> Option<A> {
        let (answer, answered) = oneshot::channel();
        let begins = {
            let mut waiting = self.waiting();
            waiting.questions.push((question, answer));
            !std::mem::replace(&mut waiting.attended, true)
        };
        if begins {
            // A task of its own: whoever asked first may lose interest, and the others have not.
            tokio::spawn(self.clone().attend(Arc::new(call)));
        }
        answered.await.ok()
    }

    async fn attend(self, call: Arc<impl Fn(Vec<Q>) -> Answers<A> + Send + Sync + 'static>) {
        tokio::time::sleep(WINDOW).await;
        while let Some(next) = self.take() {
            let pause = Self::pause_after(next.len());
            // On its own too: where it breaks down those who asked are told, and the others still attended to.
            let answering = tokio::spawn(answer(next, call.clone()));
            // What comes meanwhile goes in the next call; one that takes long is not waited for.
            let _ = timeout(PATIENCE, answering).await;
            if let Some(pause) = pause {
                tokio::time::sleep(pause).await;
            }
        }
    }

    /// None after a single question, or a full call: neither gains by waiting.
    fn pause_after(questions: usize) -> Option<Duration> {
        let longer = if CHANGES { PAUSE_PER_CHANGE * questions as u32 } else { Duration::ZERO };
        (2..MOST).contains(&questions).then(|| LONGEST_PAUSE.min(PAUSE + longer))
    }

    /// The next questions; None, and nobody attends, where there are none.
    fn take(&self) -> Option<Vec<(Q, oneshot::Sender<A>)>> {
        let mut waiting = self.waiting();
        waiting.attended = !waiting.questions.is_empty();
        let most = waiting.questions.len().min(MOST);
        waiting.attended.then(|| waiting.questions.drain(..most).collect())
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting<Q, A>> {
        self.0.lock()
    }
}

/// Whoever has no right to ask any more, as another operator has the lease, has left: then nothing is asked, or tried again.
async fn answer<Q, A>(asked: Vec<(Q, oneshot::Sender<A>)>, call: Arc<impl Fn(Vec<Q>) -> Answers<A>>) {
    let still = asked.into_iter().filter(|(_, asker)| !asker.is_closed());
    let (questions, mut askers): (Vec<_>, Vec<_>) = still.unzip();
    if questions.is_empty() {
        return;
    }
    let answers = tokio::select! {
        answers = call(questions) => answers,
        _ = join_all(askers.iter_mut().map(oneshot::Sender::closed)) => return,
    };
    for (asker, answer) in askers.into_iter().zip(answers) {
        // Whoever does not wait any more needs no answer.
        let _ = asker.send(answer);
    }
}

impl<Q, A, const CHANGES: bool> Default for Gather<Q, A, CHANGES> {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Waiting { questions: Vec::new(), attended: false })))
    }
}

impl<Q, A, const CHANGES: bool> Clone for Gather<Q, A, CHANGES> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    type Calls = Arc<Mutex<Vec<usize>>>;

    fn doubling(calls: &Calls) -> impl Fn(Vec<usize>) -> Answers<usize> + Send + Sync + 'static {
        let calls = calls.clone();
        move |questions| {
            calls.lock().push(questions.len());
            async move { questions.into_iter().map(|question| 2 * question).collect() }.boxed()
        }
    }

    #[tokio::test]
    async fn what_is_asked_together_goes_in_few_calls_and_each_gets_its_own_answer() {
        let (gather, calls) = (Gather::<_, _>::default(), Calls::default());
        let answers = join_all((0..2500).map(|question| gather.ask(question, doubling(&calls)))).await;
        assert_eq!(answers, (0..2500).map(|question| Some(2 * question)).collect::<Vec<_>>());
        assert_eq!(*calls.lock(), [MOST, MOST, 500]);
        assert_eq!(gather.ask(7, doubling(&calls)).await, Some(14), "and again later");
    }

    #[tokio::test]
    async fn a_call_that_breaks_down_leaves_nobody_waiting() {
        let gather = Gather::<u8, u8>::default();
        assert_eq!(gather.ask(1, |_| async { panic!("as the test wants it") }.boxed()).await, None);
        assert_eq!(gather.ask(2, |_| async { vec![3] }.boxed()).await, Some(3));
        assert_eq!(gather.ask(2, |_| async { vec![] }.boxed()).await, None);
    }

    #[tokio::test]
    async fn who_loses_interest_does_not_stop_the_others() {
        let (gather, calls) = (Gather::<_, _>::default(), Calls::default());
        let mut first = Box::pin(gather.ask(1, doubling(&calls)));
        let second = gather.ask(2, doubling(&calls));
        assert!(futures::poll!(&mut first).is_pending());
        drop(first);
        assert_eq!(second.await, Some(4));
    }

    #[tokio::test]
    async fn a_call_that_hangs_does_not_hold_up_the_next() {
        let hanging = |questions: Vec<u8>| match questions[..] {
            [1] => futures::future::pending().boxed(),
            _ => async { questions }.boxed(),
        };
        let gather = Gather::<_, _>::default();
        let mut hangs = Box::pin(gather.ask(1, hanging));
        assert!(timeout(10 * WINDOW, &mut hangs).await.is_err());
        assert_eq!(gather.ask(2, hanging).await, Some(2));
        assert!(futures::poll!(&mut hangs).is_pending());
    }
}
