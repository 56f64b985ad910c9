//! The replays under way in this process: one at a time for each dead-letter topic and each group.

use crate::api::{DLQReplay, Kafka};
use crate::controllers::context::Context;
use crate::controllers::replay::Guarded;
use crate::controllers::replay::status::writer::{Followed, StatusWriter, tell_turn};
use crate::engine::requests;
use crate::engine::{self, DlqState, Job, Requests, Snapshot};
use crate::queue::location::Way;
use futures::FutureExt;
use kube::ResourceExt;
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// What only one replay at a time may have.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Exclusive {
    DeadLetterTopic(String, String),
    Group(String, String),
}

struct Claimed {
    name: String,
    claims: [Exclusive; 2],
    /// None while it is still being decided whether it may begin.
    running: Option<Running>,
}

struct Running {
    requests: watch::Sender<Requests>,
    generation: Arc<AtomicI64>,
    way: Way,
}

impl Running {
    fn request(&self, change: impl FnOnce(Requests) -> Requests) {
        self.requests.send_if_modified(|now| {
            let requests = change(*now);
            std::mem::replace(now, requests) != requests
        });
    }

    /// Passes on what the user wants.
    fn apply_spec(&self, object: &DLQReplay) {
        self.generation.store(object.metadata.generation.unwrap_or_default(), Ordering::Relaxed);
        // Once it is cancelled, or the operator stops, that stays so.
        self.request(|now| Requests {
            cancel: now.cancel || object.spec.cancel,
            release: now.release,
            ..requests::of(&object.spec, now.dlq)
        });
    }
}

type Held = Arc<Mutex<HashMap<String, Claimed>>>;

/// The right to run; given back when dropped.
pub struct Slot {
    uid: String,
    held: Held,
}

impl Slot {
    fn cancel(&self) {
        let held = lock(&self.held);
        if let Some(running) = held.get(&self.uid).and_then(|one| one.running.as_ref()) {
            running.requests.send_modify(|requests| requests.cancel = true);
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        lock(&self.held).remove(&self.uid);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

#[derive(Default)]
pub struct Runs {
    held: Held,
    /// Ended with the controller: a process that may not act any more must not go on sending.
    tasks: Mutex<JoinSet<()>>,
    /// Whether the operator ends: then nothing is begun any more, and what is handed over is not taken up again.
    stopping: AtomicBool,
}

impl Runs {
    /// Passes on how the ShareGroupDLQ stands. False if the replay is not running here.
    pub fn tell_dlq(&self, object: &DLQReplay, dlq: DlqState) -> bool {
        let held = lock(&self.held);
        let running = object.uid().and_then(|uid| held.get(&uid)).and_then(|one| one.running.as_ref());
        running.inspect(|running| running.request(|now| Requests { dlq, ..now })).is_some()
    }

    /// Where the ShareGroupDLQ names another way to the same cluster, a running replay takes that from now on.
    pub fn redirect(&self, object: &DLQReplay, cluster: &str, kafka: &Kafka) {
        let held = lock(&self.held);
        let Some(under) = object.uid().and_then(|uid| held.get(&uid)) else { return };
        let is_there = under.claims.iter().any(|place| matches!(place, Exclusive::Group(of, _) if of == cluster));
        if let Some(running) = under.running.as_ref().filter(|_| is_there) {
            running.way.turn(kafka);
        }
    }

    /// Passes on what users want. `find`: the object of that uid and name as it is now; None cancels its replay.
    pub fn apply_spec(&self, find: impl Fn(&str, &str) -> Option<Arc<Guarded>>) {
        for (uid, under) in lock(&self.held).iter() {
            let Some(running) = &under.running else { continue };
            match find(uid, &under.name).as_ref().map(|now| &now.0) {
                Some(Ok(object)) => running.apply_spec(object),
                // What can't be read asks for nothing new.
                Some(Err(_)) => {}
                None => running.request(|now| Requests { cancel: true, ..now }),
            }
        }
    }

    pub fn is_running(&self, object: &DLQReplay) -> bool {
        object.uid().is_some_and(|uid| lock(&self.held).get(&uid).is_some_and(|one| one.running.is_some()))
    }

    /// The replay that sends, or marks, dead letters of that topic now.
    pub fn under_way(&self, cluster: &str, topic: &str) -> Option<String> {
        let place = Exclusive::DeadLetterTopic(cluster.into(), topic.into());
        let held = lock(&self.held);
        held.values().find(|one| one.running.is_some() && one.claims.contains(&place)).map(|one| one.name.clone())
    }

    /// Takes the slot, or names the replay that has it.
    pub fn claim(&self, object: &DLQReplay, cluster: &str, topic: &str, group: &str) -> Result<Slot, String> {
        let uid = object.uid().unwrap_or_default();
        let name = format!("{}/{}", object.namespace().unwrap_or_default(), object.name_any());
        let claims =
            [Exclusive::DeadLetterTopic(cluster.into(), topic.into()), Exclusive::Group(cluster.into(), group.into())];
        let mut held = lock(&self.held);
        if let Some(other) = held.values().find(|other| other.claims.iter().any(|place| claims.contains(place))) {
            return Err(other.name.clone());
        }
        held.insert(uid.clone(), Claimed { name, claims, running: None });
        Ok(Slot { uid, held: self.held.clone() })
    }

    /// Runs the job in a task of its own.
    pub fn start(&self, context: Arc<Context>, object: DLQReplay, slot: Slot, job: Job, requests: Requests) {
        let (requests, heard) = watch::channel(requests);
        let (told, snapshots) = watch::channel(None);
        let generation = Arc::new(AtomicI64::new(object.metadata.generation.unwrap_or_default()));
        let way = job.place.source.way.clone();
        self.note(&slot, Running { requests, generation: generation.clone(), way });
        let writer = StatusWriter { context, object, generation };
        let mut tasks = lock(&self.tasks);
        // Each has its memory until then.
        while tasks.try_join_next().is_some() {}
        tasks.spawn(carry_out(slot, writer, job, heard, told, snapshots));
    }

    /// Whoever asks all to hand over either finds this one, or has asked before.
    fn note(&self, slot: &Slot, running: Running) {
        let mut held = lock(&self.held);
        if self.is_stopping() {
            running.requests.send_modify(|requests| requests.release = true);
        }
        if let Some(under) = held.get_mut(&slot.uid) {
            under.running = Some(running);
        }
    }

    pub fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::SeqCst)
    }

    /// Asks all replays to hand over.
    pub fn release(&self) {
        let held = lock(&self.held);
        self.stopping.store(true, Ordering::SeqCst);
        for under in held.values() {
            if let Some(running) = &under.running {
                running.requests.send_modify(|requests| requests.release = true);
            }
        }
    }

    /// Returns when all replays have ended or handed over.
    pub async fn ended(&self) {
        let mut tasks = std::mem::take(&mut *lock(&self.tasks));
        while tasks.join_next().await.is_some() {}
    }
}

async fn carry_out(
    slot: Slot,
    writer: StatusWriter,
    job: Job,
    requests: watch::Receiver<Requests>,
    told: watch::Sender<Option<Snapshot>>,
    snapshots: watch::Receiver<Option<Snapshot>>,
) {
    let name = format!("{}/{}", job.start.namespace, job.start.name);
    let (context, object, last) = (writer.context.clone(), writer.object.clone(), snapshots.clone());
    // Large futures in each other would take more stack than a thread has in a build that is not optimised.
    let run = engine::run(job, requests, told).boxed();
    let tell = async {
        let followed = writer.follow(snapshots).await;
        // Nobody could stop a replay whose object is gone.
        if followed == Followed::UntilGone {
            slot.cancel();
        }
        followed
    };
    let (stop, followed) = tokio::join!(run, tell);
    // There is no status that could say how it ended.
    if let Some(end) = last.borrow().as_ref().filter(|_| followed == Followed::UntilGone) {
        tell_turn(&context, &object, end.reason, &end.message);
    }
    tracing::info!(replay = name, ?stop, "the replay's task ends");
    drop(slot);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::DLQReplaySpec;
    use kube::core::DeserializeGuard;

    fn object(name: &str) -> DLQReplay {
        let mut object = DLQReplay::new(name, DLQReplaySpec::preview_of("orders"));
        object.metadata.uid = Some(format!("uid of {name}"));
        object
    }

    /// The object as it was changed since.
    fn now(change: fn(&mut DLQReplaySpec)) -> Option<Arc<Guarded>> {
        let mut object = object("a");
        change(&mut object.spec);
        Some(Arc::new(DeserializeGuard(Ok(object))))
    }

    fn running() -> (Running, watch::Receiver<Requests>) {
        let (requests, heard) = watch::channel(Requests::default());
        (Running { requests, generation: Arc::default(), way: Way::default() }, heard)
    }

    #[test]
    fn a_replay_that_starts_as_the_operator_stops_hands_over() {
        for release_first in [true, false] {
            let runs = Runs::default();
            let slot = runs.claim(&object("a"), "c", "dlq", "g").expect("a free slot");
            let (running, heard) = running();
            if release_first {
                runs.release();
            }
            assert_eq!(runs.under_way("c", "dlq"), None, "not before it runs");
            runs.note(&slot, running);
            assert_eq!(runs.under_way("c", "dlq"), Some("/a".into()));
            if !release_first {
                runs.release();
            }
            assert!(heard.borrow().release, "asked first: {release_first}");
            runs.apply_spec(|_, _| now(|spec| spec.suspend = true));
            assert!(heard.borrow().release && heard.borrow().suspend, "further requests don't undo it");
        }
    }

    #[test]
    fn what_a_user_wants_is_passed_on_beside_how_the_share_group_dlq_stood_last() {
        let runs = Runs::default();
        let slot = runs.claim(&object("a"), "c", "dlq", "g").expect("a free slot");
        assert!(!runs.tell_dlq(&object("a"), DlqState::Losing), "it does not run yet");
        let (running, heard) = running();
        runs.note(&slot, running);
        assert!(runs.tell_dlq(&object("a"), DlqState::Losing));
        runs.apply_spec(|_, _| now(|spec| spec.messages_per_second = 7));
        let requests = Requests { per_second: 7, dlq: DlqState::Losing, ..Requests::default() };
        assert_eq!(*heard.borrow(), requests);
        runs.apply_spec(|uid, name| {
            assert_eq!((uid, name), ("uid of a", "/a"));
            None
        });
        runs.apply_spec(|_, _| now(|_| {}));
        assert!(heard.borrow().cancel, "a cancel is final");
    }

    #[test]
    fn a_topic_or_group_is_one_replays_at_a_time() {
        let runs = Runs::default();
        let slot = runs.claim(&object("a"), "c", "dlq", "g").expect("a free slot");
        for (topic, group) in [("dlq", "other"), ("other", "g")] {
            assert_eq!(runs.claim(&object("b"), "c", topic, group).err(), Some("/a".into()));
        }
        assert!(runs.claim(&object("b"), "elsewhere", "dlq", "g").is_ok());
        drop(slot);
        assert!(runs.claim(&object("b"), "c", "dlq", "g").is_ok());
    }
}
