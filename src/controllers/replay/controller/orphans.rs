//! Watches the unsettled messages that no DLQReplay watches, because it was deleted, or restored
//! with a new UID.
//!
//! A queue's status says whether it has unsettled messages, so other queues cost no request.

use super::ReplayController;
use super::post_run::poll_interval;
use crate::api::outcome::Reason;
use crate::api::text::counted;
use crate::api::{DLQReplay, QueueResource, replay_status};
use crate::controllers::replay::status::{state, watch};
use crate::controllers::supervisor::INTERNAL_ERROR;
use crate::ledger::{Ledger, Start};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use kube::ResourceExt;
use redrive_core::engine::requests;
use redrive_core::engine::settle::post_run::{Checkpoint, Gap, PostRunWatch};
use redrive_core::start::{self, StartError};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::time::Duration;
use tokio::time::Instant;

/// How often the caches are checked. What the group passes before a watch resumes may become
/// unconfirmed.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How often the ledger is searched although no watch is known to have ended.
const SEARCH_INTERVAL: Duration = Duration::from_secs(15);

/// The state of one queue between two checks.
#[derive(Default)]
struct Orphans {
    /// By the UID of the replay.
    watches: BTreeMap<String, Orphan>,
    /// The replays with unsettled messages that had a watch of their own at the last search.
    attended: BTreeSet<String>,
    last_search: Option<OrphanSearch>,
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
    /// Queues are checked independently, so that an unreachable cluster does not delay the others.
    pub(super) async fn watch_orphans(&self) -> Infallible {
        for store in &self.objects.stores {
            // Before the first list, every replay would look deleted. An error means that the
            // controller has shut down.
            if store.wait_until_ready().await.is_err() {
                return std::future::pending().await;
            }
        }
        // By the UID of the queue. The state is absent while a check has it.
        let mut states: BTreeMap<String, Option<Orphans>> = BTreeMap::new();
        let mut checks = FuturesUnordered::new();
        let mut ticks = tokio::time::interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                Some((uid, orphans)) = checks.next() => {
                    states.insert(uid, Some(orphans));
                    continue;
                }
                _ = ticks.tick() => {}
            }
            let queues = self.context.queues.filter(|queue| unsettled(queue) > 0);
            let queues: BTreeMap<_, _> = queues
                .cloned()
                .into_iter()
                .filter_map(|queue| Some((queue.object_meta().uid.clone()?, queue)))
                .collect();
            states.retain(|uid, state| state.is_none() || queues.contains_key(uid));
            for (uid, queue) in queues {
                if let Some(orphans) = states
                    .entry(uid.clone())
                    .or_insert_with(|| Some(Orphans::default()))
                    .take()
                {
                    checks.push(
                        self.check_orphans(queue, orphans)
                            .map(|orphans| (uid, orphans))
                            .boxed(),
                    );
                }
            }
        }
    }

    async fn check_orphans(&self, dlq: Box<dyn QueueResource>, mut orphans: Orphans) -> Orphans {
        let dlq = dlq.as_ref();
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
                .filter(|replay| !replay.unsettled().is_empty())
            else {
                continue;
            };
            let start = replay.start();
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

    fn is_attended(&self, uid: &str) -> bool {
        self.runs.holds_slot(uid)
            || self.objects.stores.iter().any(|store| {
                store
                    .find(|guarded| {
                        guarded.0.as_ref().is_ok_and(|replay| {
                            replay.uid().as_deref() == Some(uid)
                                && watches_itself(replay)
                                && self.has_queue(replay)
                        })
                    })
                    .is_some()
            })
    }

    /// A queue may be recreated under another name, which its old replays do not refer to.
    fn has_queue(&self, replay: &DLQReplay) -> bool {
        let (namespace, reference) = (replay.namespace().unwrap_or_default(), &replay.spec.dlq_ref);
        self.context
            .queues
            .contains(reference.kind, &namespace, &reference.name)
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
