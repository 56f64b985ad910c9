//! How a run tells what is so, also while it waits for Kafka: silence is told within seconds, a pause and a cancel at once.

use super::accounting::Account;
use super::{Requests, Snapshot};
use crate::api::outcome::Reason;
use crate::kafka::admin::{Admin, TopicLookup};
use crate::kafka::offset_set::by_partition::count;
use crate::queue::location::Place;
use jiff::Timestamp;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch::{Receiver, Sender};
use tokio::time::Instant;

/// A user who cancels is answered within this time, whatever Kafka does.
const PATIENCE: Duration = Duration::from_secs(2);
/// Kafka may take this long for one thing before it is told as silent.
const SILENT_AFTER: Duration = Duration::from_secs(3);
/// And this long for each of two in a row, so that one thing after the other that comes just in time is no way to say nothing.
const SLOW_AFTER: Duration = Duration::from_secs(2);
/// While it answers other questions, it is only slow for this long: a cluster's first transaction makes a topic of 50 partitions.
const SLOW_UNTIL: Duration = Duration::from_secs(8);
/// A pause is heard by the run itself within this time, if it does not wait for Kafka.
const HEARD_WITHIN: Duration = Duration::from_millis(600);
const LOOK: Duration = Duration::from_millis(200);
/// How long the look for the cause may take.
const EXPLAIN_WITHIN: Duration = Duration::from_secs(2);

/// What a cancel is answered with while Kafka is silent.
fn cancelled(account: &Account) -> String {
    match count(&account.in_doubt) {
        0 => "cancelled: nothing more is sent. Kafka has not answered since, so that status.settled is as it was seen last",
        _ => {
            "cancelled; Kafka has not answered yet what became of the messages in status.inDoubt. They are not sent again before it has"
        }
    }
    .into()
}

pub struct Progress {
    snapshots: Sender<Option<Snapshot>>,
    /// Whether the user was told `Cancelled` before Kafka answered: then that is the end, whatever is found out later.
    cancel_told: AtomicBool,
    /// What the run waits for.
    waiting: Mutex<Option<Waiting>>,
    /// Whether the last thing it waited for took long.
    was_slow: AtomicBool,
    /// Whether it is told what is wrong with Kafka: that it says nothing either is no news then.
    is_explained: AtomicBool,
}

#[derive(Clone, Debug)]
struct Waiting {
    what: String,
    since: Instant,
    /// When Kafka has answered some of it.
    heard: Instant,
    /// The same for the user.
    time: Timestamp,
    /// After which Kafka counts as silent.
    patience: Duration,
}

/// Ends the waiting when dropped.
pub struct Busy(Arc<Progress>);

impl Drop for Busy {
    fn drop(&mut self) {
        let waited = self.0.lock().take().is_some_and(|waiting| waiting.heard.elapsed() >= SLOW_AFTER);
        self.0.was_slow.store(waited, Ordering::Relaxed);
    }
}

impl Progress {
    /// `cancel_told`: by an earlier owner.
    pub fn new(snapshots: Sender<Option<Snapshot>>, cancel_told: bool) -> Arc<Self> {
        Arc::new(Self {
            snapshots,
            cancel_told: AtomicBool::new(cancel_told),
            waiting: Mutex::default(),
            was_slow: AtomicBool::new(false),
            is_explained: AtomicBool::new(false),
        })
    }

    pub fn has_told_cancel(&self) -> bool {
        self.cancel_told.load(Ordering::Relaxed)
    }

    /// From now on, and until what is given is dropped, the run waits for Kafka. `what` follows "while".
    pub fn busy(self: &Arc<Self>, what: impl Into<String>) -> Busy {
        let patience = if self.was_slow.load(Ordering::Relaxed) { SLOW_AFTER } else { SILENT_AFTER };
        let (since, time) = (Instant::now(), Timestamp::now());
        *self.lock() = Some(Waiting { what: what.into(), since, heard: since, time, patience });
        Busy(self.clone())
    }

    /// Kafka has answered a part of what takes its time.
    pub fn heard(&self) {
        if let Some(waiting) = self.lock().as_mut() {
            (waiting.heard, waiting.time) = (Instant::now(), Timestamp::now());
        }
    }

    pub fn publish(&self, mut snapshot: Snapshot) {
        if self.has_told_cancel() && !snapshot.reason.is_final() {
            (snapshot.reason, snapshot.message) = (Reason::Cancelled, cancelled(&snapshot.account));
            snapshot.is_unconfirmed = true;
        }
        self.is_explained.store(false, Ordering::Relaxed);
        self.snapshots.send_replace(Some(snapshot));
    }

    /// What is wrong with Kafka was published. It is tried again and again, and told once.
    pub fn has_explained(&self) {
        self.is_explained.store(true, Ordering::Relaxed);
    }

    fn lock(&self) -> MutexGuard<'_, Option<Waiting>> {
        self.waiting.lock()
    }

    /// Says something else of what is so; the figures stay. An end stays too.
    fn say(&self, reason: Reason, message: String) {
        let same = |told: &Snapshot| told.reason.is_final() || (told.reason, &told.message) == (reason, &message);
        self.snapshots.send_if_modified(|told| match told.as_mut().filter(|told| !same(told)) {
            Some(told) => {
                (told.reason, told.message, told.is_unconfirmed) = (reason, message.clone(), reason.is_final());
                true
            }
            None => false,
        });
    }

    fn told(&self) -> Option<Reason> {
        self.snapshots.borrow().as_ref().map(|told| told.reason)
    }

    /// Whether the run has waited so long, for whatever it is.
    fn waits(&self, at_least: Duration) -> bool {
        self.lock().as_ref().is_some_and(|waiting| waiting.since.elapsed() >= at_least)
    }

    /// What Kafka takes too long for, where that is not told yet.
    fn unanswered(&self) -> Option<Waiting> {
        if self.is_explained.load(Ordering::Relaxed) {
            return None;
        }
        self.lock().clone().filter(|waiting| waiting.heard.elapsed() >= waiting.patience)
    }
}

/// Beside the run, which may be waiting for Kafka: a user who cancels is answered all the same.
pub async fn answer_cancel(mut requests: Receiver<Requests>, progress: &Progress) -> Infallible {
    if requests.wait_for(|requests| requests.cancel).await.is_ok() {
        tokio::time::sleep(PATIENCE).await;
        progress.cancel_told.store(true, Ordering::Relaxed);
        let message = progress.snapshots.borrow().as_ref().map(|told| cancelled(&told.account));
        message.into_iter().for_each(|message| progress.say(Reason::Cancelled, message));
    }
    std::future::pending().await
}

/// Beside the run: tells when Kafka is silent, and a pause also then.
pub async fn tell_silence(
    requests: Receiver<Requests>,
    progress: &Progress,
    mut place: Place,
    topics: &BTreeSet<String>,
) -> Infallible {
    let mut ticks = tokio::time::interval(LOOK);
    loop {
        ticks.tick().await;
        let suspend = requests.borrow().suspend;
        if let Some(waiting) = progress.unanswered() {
            place.renew();
            let cause = if place.throttled().is_some() { None } else { explain(&place.admin, topics).await };
            // It may have answered in the meantime.
            if progress.unanswered().is_some() {
                let suspend = requests.borrow().suspend;
                let (reason, message) = match place.throttled() {
                    Some(why) => {
                        progress.heard();
                        held_up(&waiting, suspend, progress.told(), why)
                    }
                    None if cause.is_none()
                        && waiting.heard.elapsed() < SLOW_UNTIL
                        && progress.told() != Some(Reason::KafkaUnreachable) =>
                    {
                        held_up(&waiting, suspend, progress.told(), "Kafka is slow")
                    }
                    None => silence(&waiting, suspend, cause),
                };
                progress.say(reason, message);
            }
        } else if suspend && progress.told() != Some(Reason::Suspended) && progress.waits(HEARD_WITHIN) {
            progress.say(Reason::Suspended, SUSPENDED.into());
        }
    }
}

/// A broker that is slow, or holds back its answers for a quota, is not unreachable.
fn held_up(waiting: &Waiting, suspend: bool, told: Option<Reason>, why: &str) -> (Reason, String) {
    let at_work = told.filter(|told| !matches!(told, Reason::KafkaUnreachable | Reason::Suspended));
    match suspend {
        true => (Reason::Suspended, format!("{SUSPENDED}; {why}")),
        false => (at_work.unwrap_or(Reason::Sending), format!("{}: {why}", waiting.what)),
    }
}

fn silence(waiting: &Waiting, suspend: bool, cause: Option<String>) -> (Reason, String) {
    let since = Timestamp::from_second(waiting.time.as_second()).unwrap_or(waiting.time);
    let cause = cause.map(|cause| format!(": {cause}")).unwrap_or_default();
    let silent = format!("Kafka has not answered since {since} while {}{cause}", waiting.what);
    match suspend {
        true => (Reason::Suspended, format!("{SUSPENDED}. {silent}")),
        false => (
            Reason::KafkaUnreachable,
            format!("{silent}. Nothing more is sent before it does; it is tried again by itself"),
        ),
    }
}

pub const SUSPENDED: &str = "suspended: nothing is sent, what was sent is watched";

/// Those of the topics that may not be written to, where Kafka answers: what a transaction fails with does not say so.
pub async fn find_unwritable(admin: &Admin, topics: BTreeSet<String>) -> Option<String> {
    let found = admin.with_timeout(HEARD_WITHIN).topics(&topics).await.ok()?;
    let unwritable =
        found.into_iter().filter(|(_, lookup)| lookup.found().is_some_and(|topic| !topic.operations.write));
    let names: Vec<String> = unwritable.map(|(name, _)| name).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

/// Which partitions have no leader, or why nothing can be asked.
async fn explain(admin: &Admin, topics: &BTreeSet<String>) -> Option<String> {
    let found = match admin.with_timeout(EXPLAIN_WITHIN).topics(topics).await {
        Ok(found) => found,
        Err(error) => return Some(error.to_string()),
    };
    let found = found.into_values().filter_map(|lookup| match lookup {
        TopicLookup::Found(topic) => Some(topic),
        _ => None,
    });
    let leaderless: Vec<String> = found
        .flat_map(|topic| {
            let without = topic.partitions.into_iter().filter(|partition| partition.leader.is_none());
            without.map(move |partition| format!("{}-{}", topic.name, partition.id))
        })
        .take(10)
        .collect();
    (!leaderless.is_empty()).then(|| format!("there is no leader for {}", leaderless.join(", ")))
}
