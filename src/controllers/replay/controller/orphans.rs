//! Watches the unsettled messages that no DLQReplay watches, because it was deleted, or restored
//! with a new UID.
//!
//! A queue's status says whether it has unsettled messages, so other queues cost no request.

use super::ReplayController;
use super::post_run::poll_interval;
use crate::api::outcome::Reason;
use crate::api::text::counted;
use crate::api::{DLQReplay, QueueResource, replay_status};
use crate::controllers::queue_cache::QueueKey;
use crate::controllers::replay::status::{state, watch};
use crate::controllers::replay_cache::queue_of;
use crate::controllers::supervisor::INTERNAL_ERROR;
use crate::ledger::{Ledger, Start};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use redrive_core::engine::requests;
use redrive_core::engine::settle::post_run::{Checkpoint, Gap, PostRunWatch};
use redrive_core::start::{self, StartError};
use redrive_core::time::{Millis, now};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

/// The delay until a queue has its connection, which its first reconcile resolves.
const CONNECTION_DELAY: Duration = Duration::from_millis(500);
/// How often the ledger is searched although no watch is known to have ended.
const SEARCH_INTERVAL: Duration = Duration::from_secs(15);
/// Another installation's DLQReplays cannot be seen, so they get this long to settle what they send.
pub(super) const FOREIGN_DELAY: Millis = 120_000;

/// The queues that have unsettled messages, each with the signal that has it checked again. What
/// the group passes before a watch resumes may become unconfirmed.
#[derive(Default)]
pub struct OrphanWatches(Mutex<HashMap<QueueKey, Arc<Notify>>>);

impl OrphanWatches {
    pub fn wake(&self, queue: &QueueKey) {
        if let Some(signal) = self.0.lock().get(queue) {
            signal.notify_one();
        }
    }

    pub fn wake_all(&self) {
        for signal in self.0.lock().values() {
            signal.notify_one();
        }
    }
}

/// The state of one queue between two checks.
#[derive(Default)]
struct Orphans {
    queue_uid: Option<String>,
    /// By the UID of the replay.
    watches: BTreeMap<String, Orphan>,
    /// The replays with unsettled messages that had a watch of their own at the last search.
    attended: BTreeSet<String>,
    last_search: Option<OrphanSearch>,
}

impl Orphans {
    fn next_check(&self) -> Instant {
        let search = match self.last_search {
            Some(search) if search.at.elapsed() < SEARCH_INTERVAL => search.at + SEARCH_INTERVAL,
            _ => Instant::now() + CONNECTION_DELAY,
        };
        let polls = self.watches.values().map(|orphan| orphan.next_poll);
        polls.fold(search, Instant::min)
    }
}

#[derive(Clone, Copy)]
struct OrphanSearch {
    at: Instant,
    /// The queue's number of unsettled messages at that time.
    unsettled: i64,
}

struct Orphan {
    name: String,
    watch: PostRunWatch,
    ended_at: i64,
    next_poll: Instant,
}

impl ReplayController {
    /// Takes note of a queue that has changed. Returns the work to run if it has begun to have
    /// unsettled messages. Each queue has its own, so that an unreachable cluster delays no other.
    pub(super) fn orphan_watch_for(&self, queue: QueueKey) -> Option<BoxFuture<'_, ()>> {
        let watches = &self.orphan_watches;
        let Some(count) = self.context.queues.read(&queue, unsettled) else {
            // The queue's replays no longer watch their messages, which a renamed queue may have.
            watches.wake_all();
            return None;
        };
        watches.wake(&queue);
        if count == 0 || watches.0.lock().contains_key(&queue) {
            return None;
        }
        let signal = Arc::<Notify>::default();
        watches.0.lock().insert(queue.clone(), signal.clone());
        Some(self.watch_orphans(queue, signal).boxed())
    }

    async fn watch_orphans(&self, queue: QueueKey, signal: Arc<Notify>) {
        // Before the first list, every replay would look deleted.
        self.objects.until_listed().await;
        let mut orphans = Orphans::default();
        while let Some(dlq) = self.context.queues.get(&queue)
            && unsettled(&*dlq) > 0
        {
            if orphans.queue_uid != dlq.object_meta().uid {
                orphans = Orphans {
                    queue_uid: dlq.object_meta().uid.clone(),
                    ..Orphans::default()
                };
            }
            orphans = self.check_orphans(&*dlq, orphans).await;
            tokio::select! {
                biased;
                () = signal.notified() => {}
                () = sleep_until(orphans.next_check()) => {}
            }
        }
        self.orphan_watches.0.lock().remove(&queue);
    }

    async fn check_orphans(&self, dlq: &dyn QueueResource, mut orphans: Orphans) -> Orphans {
        let check = async {
            if let Err(error) = self.adopt(dlq, &mut orphans).boxed().await {
                self.report_orphan_error(dlq, &error.to_string());
            }
            for (uid, mut orphan) in std::mem::take(&mut orphans.watches) {
                if Instant::now() < orphan.next_poll
                    || self.poll_orphan(dlq, &mut orphan).boxed().await
                {
                    orphans.watches.insert(uid, orphan);
                }
            }
        };
        if AssertUnwindSafe(check).catch_unwind().await.is_err() {
            self.report_orphan_error(dlq, INTERNAL_ERROR);
        }
        orphans
    }

    /// Starts a watch for each replay that has unsettled messages in the ledger and no watch.
    async fn adopt(
        &self,
        dlq: &dyn QueueResource,
        orphans: &mut Orphans,
    ) -> Result<(), StartError> {
        let is_current = orphans.last_search.is_some_and(|search| {
            search.at.elapsed() < SEARCH_INTERVAL && search.unsettled == unsettled(dlq)
        });
        if is_current && orphans.attended.iter().all(|uid| self.is_attended(uid)) {
            return Ok(());
        }
        let Some(queue) = self.queue(dlq) else {
            return Ok(());
        };
        orphans.last_search = Some(OrphanSearch {
            at: Instant::now(),
            unsettled: unsettled(dlq),
        });
        orphans.attended.clear();
        let ledger = Ledger::find(&queue.admin, &self.context.config.ledger_topic).await?;
        let topic = queue.admin.topic(&queue.dead_letter_topic).await?;
        let Some((ledger, topic)) = ledger.zip(topic.found()) else {
            return Ok(());
        };
        let handle = queue.bind(ledger, topic.id);
        let uids: Vec<_> = handle
            .history()
            .await?
            .unsettled_replays(&queue.group)
            .map(|replay| replay.start().uid.clone())
            .collect();
        orphans.watches.retain(|uid, _| uids.contains(uid));
        for uid in uids {
            if self.is_attended(&uid) {
                orphans.attended.insert(uid);
                continue;
            }
            if orphans.watches.contains_key(&uid) {
                continue;
            }
            // The replay may have written its last verdicts and finished since the first read.
            let history = handle.history().await?;
            let Some(replay) = history
                .started(&uid)
                .await?
                .filter(|replay| !replay.unsettled().is_empty())
            else {
                continue;
            };
            let start = replay.start();
            let installation = self.context.leadership.installation();
            let claim = history.claim.as_ref();
            if was_recreated(dlq, start)
                && claim.is_some_and(|claim| claim.installation != installation)
                && replay.last_action_time() > Some(now() - FOREIGN_DELAY)
            {
                tracing::info!(
                    queue = dlq.queue_name(),
                    replay = start.name,
                    "another installation may still watch these unsettled messages"
                );
                continue;
            }
            let job = start::watch_job(
                &self.context.environment(),
                &queue,
                handle.clone(),
                dlq.dlq_ref(),
                start.clone(),
                &history,
            )
            .await?;
            let gap = if was_recreated(dlq, start) {
                Gap::QueueRecreated
            } else {
                Gap::ReplayDeleted
            };
            let checkpoint = Checkpoint::from_ledger(&replay, gap);
            let messages = counted(
                checkpoint.outstanding.unsettled.count(),
                "unsettled message",
            );
            let note = format!(
                "watching {messages} of {}, whose DLQReplay no longer does",
                start.name
            );
            tracing::info!(queue = dlq.queue_name(), "{note}");
            self.context
                .events
                .normal(&dlq.object_reference(), "WatchResumed", "Replay", note);
            let ended_at = checkpoint.ended_at;
            let watch = PostRunWatch::new(job, &replay, checkpoint);
            orphans.watches.insert(
                uid,
                Orphan {
                    name: start.name.clone(),
                    watch,
                    ended_at,
                    next_poll: Instant::now(),
                },
            );
        }
        Ok(())
    }

    /// Returns whether the watch goes on.
    async fn poll_orphan(&self, dlq: &dyn QueueResource, orphan: &mut Orphan) -> bool {
        let started = Instant::now();
        orphan.watch.reconnect(requests::verified_connection(dlq));
        match orphan
            .watch
            .poll(Reason::Cancelled, requests::dlq_state(Some(dlq)))
            .await
        {
            Ok(result) if result.outstanding.unsettled.is_empty() => {
                let unconfirmed = result.account.unconfirmed_count();
                let note = format!(
                    "{} has no unsettled messages left: {} returned, {unconfirmed} unconfirmed",
                    orphan.name,
                    result.account.returned()
                );
                tracing::info!(queue = dlq.queue_name(), "{note}");
                if unconfirmed > 0 {
                    self.context.events.warning(
                        &dlq.object_reference(),
                        "Unconfirmed",
                        "Replay",
                        note,
                    );
                } else {
                    self.context.events.normal(
                        &dlq.object_reference(),
                        "WatchEnded",
                        "Replay",
                        note,
                    );
                }
                return false;
            }
            Ok(_) => {}
            Err(error) => self.report_orphan_error(dlq, &error.to_string()),
        }
        orphan.next_poll = Instant::now() + poll_interval(orphan.ended_at, started.elapsed());
        true
    }

    pub(super) fn is_attended(&self, uid: &str) -> bool {
        // A queue may be recreated under another name, which its old replays do not refer to.
        let is_watching = |replay: &DLQReplay| {
            watches_itself(replay) && self.context.queues.contains(&queue_of(replay))
        };
        let cached = self.context.replays.with_uid(uid);
        self.runs.holds_slot(uid) || cached.is_some_and(|it| it.0.as_ref().is_ok_and(is_watching))
    }

    fn report_orphan_error(&self, dlq: &dyn QueueResource, error: &str) {
        tracing::warn!(
            queue = dlq.queue_name(),
            error,
            "cannot watch the unsettled messages, retrying"
        );
        self.context
            .metrics
            .failed(dlq.queue_kind().singular(), "WatchUnsettled");
    }
}

fn watches_itself(replay: &DLQReplay) -> bool {
    replay.metadata.deletion_timestamp.is_none()
        && (!replay_status::is_finished(replay)
            || watch::is_active(replay)
            || state::is_in_doubt(replay))
}

fn unsettled(queue: &dyn QueueResource) -> i64 {
    queue
        .queue_status()
        .and_then(|status| status.backlog.as_ref()?.unsettled)
        .unwrap_or(0)
}

/// Whether the queue is another object than the one on which the replay started.
pub(super) fn was_recreated(queue: &dyn QueueResource, start: &Start) -> bool {
    start.queue_uid.is_some() && start.queue_uid != queue.object_meta().uid
}
