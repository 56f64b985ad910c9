//! Tracks the replays running in this process, and allows only one at a time per dead-letter topic
//! and per group.

use crate::api::{DLQReplay, Kafka};
use crate::controllers::context::Context;
use crate::controllers::replay::Guarded;
use crate::controllers::replay::status::writer::{StatusWriter, WriterExit, emit_transition};
use crate::controllers::supervisor::supervise;
use futures::FutureExt;
use kube::ResourceExt;
use kube::core::DeserializeGuard;
use parking_lot::Mutex;
use redrive_core::engine::requests;
use redrive_core::engine::{self, DlqState, Job, Requests};
use redrive_core::queue::Queue;
use redrive_core::queue::handle::SharedKafkaSpec;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant};
use tracing::Instrument;

/// How long a replay whose task panicked waits. Each restart reads the topic again, and may leave a
/// batch uncertain.
const RESTART_DELAY: Duration = Duration::from_secs(60);

/// An automatic run that has had its slot for this long gives way to another queue.
const TURN: Duration = Duration::from_secs(60);

/// A resource that only one replay can use at a time.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Claim {
    DeadLetterTopic { cluster: String, topic: String },
    Group { cluster: String, group: String },
}

struct SlotHolder {
    /// The replay's `namespace/name`.
    name: String,
    /// The `namespace/name` of the replay's queue.
    queue: String,
    /// When an automatic run has had its turn.
    turn_ends: Option<Instant>,
    claims: [Claim; 2],
    /// `None` while the controller is still deciding whether the replay can start.
    running: Option<RunHandle>,
}

/// The controller's channel to a running replay.
struct RunHandle {
    requests: watch::Sender<Requests>,
    generation: Arc<AtomicI64>,
    kafka: SharedKafkaSpec,
    canceled_by: Arc<OnceLock<String>>,
    /// The object as the run began with it. The cache may not have its allowed pauses yet.
    started: DLQReplay,
}

impl RunHandle {
    fn update_requests(&self, change: impl FnOnce(Requests) -> Requests) {
        self.requests.send_if_modified(|current| {
            let requests = change(*current);
            std::mem::replace(current, requests) != requests
        });
    }

    fn apply_spec(&self, object: &DLQReplay, is_held: bool) {
        if let Some(user) = object.canceled_by() {
            self.canceled_by.get_or_init(|| user.into());
        }
        self.generation.store(
            object.metadata.generation.unwrap_or_default(),
            Ordering::Relaxed,
        );
        // A spec change cannot undo a cancel or a handover.
        self.update_requests(|current| Requests {
            cancel: current.cancel || object.spec.cancel,
            release: current.release,
            give_way: current.give_way,
            ..requests::from_spec(&object.spec, current.dlq, is_held)
        });
    }
}

/// The replays that hold a slot, by UID.
type SlotHolders = Arc<Mutex<HashMap<String, SlotHolder>>>;

/// Exclusive use of a dead-letter topic and a group, released on drop.
pub struct RunSlot {
    uid: String,
    entries: SlotHolders,
    releases: Arc<Notify>,
}

impl RunSlot {
    fn cancel(&self) {
        let entries = self.entries.lock();
        if let Some(running) = entries
            .get(&self.uid)
            .and_then(|entry| entry.running.as_ref())
        {
            running
                .requests
                .send_modify(|requests| requests.cancel = true);
        }
    }
}

impl Drop for RunSlot {
    fn drop(&mut self) {
        self.entries.lock().remove(&self.uid);
        self.releases.notify_one();
    }
}

#[derive(Default)]
pub struct Runs {
    entries: SlotHolders,
    releases: Arc<Notify>,
    /// Dropping the controller aborts these tasks, because a process that lost the lease must stop
    /// sending.
    tasks: Mutex<JoinSet<()>>,
    /// When each replay whose task panicked may start again, by UID.
    restarts: Arc<Mutex<HashMap<String, Instant>>>,
    /// Set during shutdown, so that no replay starts and none is resumed after its handover.
    stopping: AtomicBool,
}

impl Runs {
    /// Passes the state of the queue to the replay. Returns false if the replay is not running in
    /// this process.
    pub fn set_dlq_state(&self, object: &DLQReplay, dlq: DlqState) -> bool {
        let entries = self.entries.lock();
        let entry = object.uid().and_then(|uid| entries.get(&uid));
        let Some(running) = entry.and_then(|entry| entry.running.as_ref()) else {
            return false;
        };
        running.update_requests(|current| Requests { dlq, ..current });
        true
    }

    /// Switches a running replay to new connection settings, provided that they lead to the same
    /// cluster.
    pub fn update_connection(&self, object: &DLQReplay, cluster: &str, kafka: &Kafka) {
        let entries = self.entries.lock();
        let Some(entry) = object.uid().and_then(|uid| entries.get(&uid)) else {
            return;
        };
        let is_same_cluster = entry.claims.iter().any(
            |claim| matches!(claim, Claim::Group { cluster: claimed, .. } if claimed == cluster),
        );
        if is_same_cluster && let Some(running) = &entry.running {
            running.kafka.set(kafka);
        }
    }

    /// Passes the latest spec to the replay if it is running. If `find` has none, that cancels it.
    pub fn apply_spec(
        &self,
        uid: &str,
        find: impl FnOnce() -> Option<Arc<Guarded>>,
        is_held: impl FnOnce(&DLQReplay) -> bool,
    ) {
        // The lookup is made under the lock, so that an older spec cannot overtake a newer one.
        let entries = self.entries.lock();
        let Some(running) = entries.get(uid).and_then(|entry| entry.running.as_ref()) else {
            return;
        };
        match find().as_ref().map(|guarded| &guarded.0) {
            Some(Ok(object)) => running.apply_spec(object, is_held(&running.started)),
            // If the object no longer deserializes, the last valid spec stays in effect.
            Some(Err(_)) => {}
            None => running.update_requests(|current| Requests {
                cancel: true,
                ..current
            }),
        }
    }

    pub fn uids(&self) -> Vec<String> {
        self.entries.lock().keys().cloned().collect()
    }

    pub async fn slot_released(&self) {
        self.releases.notified().await;
    }

    pub fn is_running(&self, object: &DLQReplay) -> bool {
        object.uid().is_some_and(|uid| {
            self.entries
                .lock()
                .get(&uid)
                .is_some_and(|entry| entry.running.is_some())
        })
    }

    /// Whether a replay holds its slot, which it does for a moment after its object is deleted.
    pub fn holds_slot(&self, uid: &str) -> bool {
        self.entries.lock().contains_key(uid)
    }

    /// Returns the name of the replay that is sending or dismissing the topic's dead letters.
    pub fn running_on(&self, cluster: &str, topic: &str) -> Option<String> {
        let claim = Claim::DeadLetterTopic {
            cluster: cluster.into(),
            topic: topic.into(),
        };
        let entries = self.entries.lock();
        let entry = entries
            .values()
            .find(|entry| entry.running.is_some() && entry.claims.contains(&claim))?;
        Some(entry.name.clone())
    }

    /// Claims the topic and the group, or returns the name of the replay that holds either.
    pub fn claim(
        &self,
        object: &DLQReplay,
        cluster: &str,
        topic: &str,
        group: &str,
    ) -> Result<RunSlot, String> {
        let uid = object.uid().unwrap_or_default();
        let name = format!(
            "{}/{}",
            object.namespace().unwrap_or_default(),
            object.name_any()
        );
        let claims = [
            Claim::DeadLetterTopic {
                cluster: cluster.into(),
                topic: topic.into(),
            },
            Claim::Group {
                cluster: cluster.into(),
                group: group.into(),
            },
        ];
        let mut entries = self.entries.lock();
        if let Some(holder) = entries
            .values()
            .find(|entry| entry.claims.iter().any(|claim| claims.contains(claim)))
        {
            return Err(holder.name.clone());
        }
        entries.insert(
            uid.clone(),
            SlotHolder {
                name,
                queue: queue_of(object),
                turn_ends: object.auto_replay_run().map(|_| Instant::now() + TURN),
                claims,
                running: None,
            },
        );
        Ok(RunSlot {
            uid,
            entries: self.entries.clone(),
            releases: self.releases.clone(),
        })
    }

    /// Asks the replay `holder` to give way to `object` if its turn is over. Returns the holder's
    /// queue if that is another one.
    pub fn request_turn(&self, object: &DLQReplay, holder: &str) -> Option<String> {
        let entries = self.entries.lock();
        let holder = entries.values().find(|entry| entry.name == holder)?;
        if holder.turn_ends.is_some_and(|end| end <= Instant::now())
            && let Some(running) = &holder.running
        {
            running.update_requests(|current| Requests {
                give_way: true,
                ..current
            });
        }
        (holder.queue != queue_of(object)).then(|| holder.queue.clone())
    }

    /// Spawns a task that runs the job.
    pub fn start(
        &self,
        context: Arc<Context>,
        object: DLQReplay,
        queue: Queue,
        slot: RunSlot,
        job: Job,
        requests: Requests,
    ) {
        let (requests_tx, requests_rx) = watch::channel(requests);
        let generation = Arc::new(AtomicI64::new(
            object.metadata.generation.unwrap_or_default(),
        ));
        let kafka = job.queue.connector.spec.clone();
        self.register(
            &slot,
            RunHandle {
                requests: requests_tx,
                generation: generation.clone(),
                kafka,
                canceled_by: job.canceled_by.clone(),
                started: object.clone(),
            },
        );
        let span = tracing::info_span!(parent: None, "replay", namespace = job.start.namespace, name = job.start.name);
        let guarded = DeserializeGuard(Ok(object.clone()));
        let writer = StatusWriter {
            context: context.clone(),
            object,
            generation,
            queue,
            handle: job.queue.clone(),
        };
        let restarts = self.restarts.clone();
        let run = async move {
            if supervise(
                &context,
                &guarded,
                run_and_report(&slot, writer, job, requests_rx),
            )
            .await
            .is_none()
            {
                restarts
                    .lock()
                    .insert(slot.uid.clone(), Instant::now() + RESTART_DELAY);
            }
        };
        let mut tasks = self.tasks.lock();
        // A finished task keeps its memory until it is joined.
        while tasks.try_join_next().is_some() {}
        tasks.spawn(run.instrument(span));
    }

    /// Returns how much longer a replay must wait because its task panicked.
    pub fn restart_delay(&self, object: &DLQReplay) -> Option<Duration> {
        let now = Instant::now();
        let mut restarts = self.restarts.lock();
        restarts.retain(|_, restart_at| *restart_at > now);
        Some(*restarts.get(&object.uid()?)? - now)
    }

    /// Checks `stopping` under the lock, so that a concurrent [`Self::release`] cannot miss this
    /// replay.
    fn register(&self, slot: &RunSlot, running: RunHandle) {
        let mut entries = self.entries.lock();
        if self.is_stopping() {
            running
                .requests
                .send_modify(|requests| requests.release = true);
        }
        if let Some(entry) = entries.get_mut(&slot.uid) {
            entry.running = Some(running);
        }
    }

    pub fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::SeqCst)
    }

    /// Requests that all replays hand over to the next leader.
    pub fn release(&self) {
        let entries = self.entries.lock();
        self.stopping.store(true, Ordering::SeqCst);
        for entry in entries.values() {
            if let Some(running) = &entry.running {
                running
                    .requests
                    .send_modify(|requests| requests.release = true);
            }
        }
    }

    /// Waits until all replays have finished or handed over.
    pub async fn join_all(&self) {
        let mut tasks = std::mem::take(&mut *self.tasks.lock());
        while tasks.join_next().await.is_some() {}
    }
}

fn queue_of(object: &DLQReplay) -> String {
    format!(
        "{}/{}",
        object.namespace().unwrap_or_default(),
        object.spec.dlq_ref.name
    )
}

async fn run_and_report(
    slot: &RunSlot,
    writer: StatusWriter,
    job: Job,
    requests: watch::Receiver<Requests>,
) {
    let (snapshots_tx, snapshots_rx) = watch::channel(None);
    let context = writer.context.clone();
    let object = writer.object.clone();
    let last_snapshot = snapshots_rx.clone();
    // Without boxing, the nested futures overflow the thread's stack in a debug build.
    let run = engine::run(job, requests, snapshots_tx).boxed();
    let report = async {
        let writer_exit = writer.run(snapshots_rx).await;
        // A user could no longer stop a replay whose object is deleted.
        if writer_exit == WriterExit::ObjectDeleted {
            slot.cancel();
        }
        writer_exit
    };
    let (_, writer_exit) = tokio::join!(run, report);
    // Without a status, an Event is the only way to report the outcome.
    if writer_exit == WriterExit::ObjectDeleted
        && let Some(snapshot) = last_snapshot.borrow().as_ref()
    {
        emit_transition(&context, &object, snapshot.reason, &snapshot.message);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::DLQReplaySpec;

    fn object(name: &str) -> DLQReplay {
        let mut object = DLQReplay::new(name, DLQReplaySpec::preview_of("orders"));
        object.metadata.uid = Some(format!("uid of {name}"));
        object
    }

    /// Returns the object with a modified spec.
    fn updated(change: fn(&mut DLQReplaySpec)) -> Option<Arc<Guarded>> {
        let mut object = object("a");
        change(&mut object.spec);
        Some(Arc::new(DeserializeGuard(Ok(object))))
    }

    fn running() -> (RunHandle, watch::Receiver<Requests>) {
        let (requests, received) = watch::channel(Requests::default());
        (
            RunHandle {
                requests,
                generation: Arc::default(),
                kafka: SharedKafkaSpec::default(),
                canceled_by: Arc::default(),
                started: object("a"),
            },
            received,
        )
    }

    #[test]
    fn replay_started_during_shutdown_hands_over() {
        for release_first in [true, false] {
            let runs = Runs::default();
            let slot = runs
                .claim(&object("a"), "c", "dlq", "g")
                .expect("a free slot");
            let (running, received) = running();
            if release_first {
                runs.release();
            }
            assert_eq!(runs.running_on("c", "dlq"), None, "not before it runs");
            runs.register(&slot, running);
            assert_eq!(runs.running_on("c", "dlq"), Some("/a".into()));
            if !release_first {
                runs.release();
            }
            assert!(received.borrow().release, "released first: {release_first}");
            runs.apply_spec(
                "uid of a",
                || updated(|spec| spec.suspend = true),
                |_| false,
            );
            assert!(
                received.borrow().release && received.borrow().suspend,
                "further requests don't undo it"
            );
        }
    }

    #[test]
    fn spec_change_keeps_dlq_state_and_cancel() {
        let runs = Runs::default();
        let slot = runs
            .claim(&object("a"), "c", "dlq", "g")
            .expect("a free slot");
        assert!(
            !runs.set_dlq_state(&object("a"), DlqState::LosingDeadLetters),
            "it does not run yet"
        );
        let (running, received) = running();
        runs.register(&slot, running);
        assert!(runs.set_dlq_state(&object("a"), DlqState::LosingDeadLetters));
        runs.apply_spec(
            "uid of a",
            || updated(|spec| spec.messages_per_second = 7),
            |_| false,
        );
        let requests = Requests {
            per_second: 7,
            dlq: DlqState::LosingDeadLetters,
            ..Requests::default()
        };
        assert_eq!(*received.borrow(), requests);
        runs.apply_spec("uid of a", || None, |_| false);
        runs.apply_spec("uid of a", || updated(|_| {}), |_| false);
        assert!(received.borrow().cancel, "a cancel is final");
    }

    #[test]
    fn topic_and_group_claims_are_exclusive() {
        let runs = Runs::default();
        let slot = runs
            .claim(&object("a"), "c", "dlq", "g")
            .expect("a free slot");
        for (topic, group) in [("dlq", "other"), ("other", "g")] {
            assert_eq!(
                runs.claim(&object("b"), "c", topic, group).err(),
                Some("/a".into())
            );
        }
        assert!(runs.claim(&object("b"), "elsewhere", "dlq", "g").is_ok());
        drop(slot);
        assert!(runs.claim(&object("b"), "c", "dlq", "g").is_ok());
    }
}
