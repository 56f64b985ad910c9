//! Lets every controller read the cached DLQReplays, so that they need no second watch.

use super::index::{Index, Indexed};
use super::queue_cache::QueueKey;
use crate::api::{Action, DLQReplay, Pause};
use kube::ResourceExt;
use kube::core::DeserializeGuard;
use parking_lot::Mutex;
use std::sync::Arc;

type Guarded = DeserializeGuard<DLQReplay>;

#[derive(Clone, PartialEq, Eq, Hash)]
pub enum ReplayKey {
    Uid(String),
    /// The queue's DLQReplays other than its pauses.
    Queue(QueueKey),
    /// The queue's pauses that are in effect.
    Pause(QueueKey),
    /// A preview that the object has taken itself.
    Preview {
        namespace: String,
        token: String,
    },
}

impl Indexed for Guarded {
    type Key = ReplayKey;

    fn keys(&self) -> Vec<ReplayKey> {
        let mut keys = Vec::from_iter(self.uid().map(ReplayKey::Uid));
        let Ok(replay) = &self.0 else { return keys };
        if replay.spec.action == Action::Pause {
            keys.extend(
                replay
                    .as_pause()
                    .map(|_| ReplayKey::Pause(queue_of(replay))),
            );
            return keys;
        }
        keys.push(ReplayKey::Queue(queue_of(replay)));
        if let Some(preview) = replay.status.as_ref().and_then(|it| it.preview.as_ref())
            && preview.quotes.is_none()
        {
            keys.push(ReplayKey::Preview {
                namespace: replay.namespace().unwrap_or_default(),
                token: preview.token.clone(),
            });
        }
        keys
    }
}

pub fn queue_of(replay: &DLQReplay) -> QueueKey {
    let (namespace, queue) = (replay.namespace().unwrap_or_default(), &replay.spec.dlq_ref);
    QueueKey::new(queue.kind, &namespace, &queue.name)
}

/// Clones share the index. The cache can be stale, and it is empty until the first list arrives.
#[derive(Clone, Default)]
pub struct ReplayCache(Arc<Mutex<Arc<Index<Guarded>>>>);

impl ReplayCache {
    pub(super) fn set(&self, index: Index<Guarded>) {
        *self.0.lock() = index.into();
    }

    pub(super) fn index(&self) -> Arc<Index<Guarded>> {
        self.0.lock().clone()
    }

    pub fn with_uid(&self, uid: &str) -> Option<Arc<Guarded>> {
        let mut found = self.index().find(&[ReplayKey::Uid(uid.into())]);
        // The store may already hold a recreated object.
        found.pop().filter(|it| it.uid().as_deref() == Some(uid))
    }

    /// Applies `read` to each valid DLQReplay with this key, in the order of their names.
    pub fn read<T>(&self, key: ReplayKey, read: impl Fn(&DLQReplay) -> Option<T>) -> Vec<T> {
        let replays = self.index().find(&[key]);
        let valid = replays.iter().flat_map(|replay| &replay.0);
        valid.filter_map(read).collect()
    }

    pub fn of_queue(&self, queue: QueueKey) -> Vec<Arc<Guarded>> {
        self.index().find(&[ReplayKey::Queue(queue)])
    }

    /// Returns the queue's newest pause.
    pub fn pause(&self, queue: QueueKey) -> Option<Pause> {
        newest(self.read(ReplayKey::Pause(queue), DLQReplay::as_pause))
    }

    /// Returns the newest pause that keeps the replay from sending.
    pub fn pause_holding(&self, replay: &DLQReplay) -> Option<Pause> {
        let if_holding = |pause: &DLQReplay| {
            if replay.is_held_by(pause) {
                pause.as_pause()
            } else {
                None
            }
        };
        newest(self.read(ReplayKey::Pause(queue_of(replay)), if_holding))
    }

    pub fn pause_uids(&self, queue: QueueKey) -> Vec<String> {
        self.read(ReplayKey::Pause(queue), DLQReplay::uid)
    }

    /// Whether any DLQReplay of the queue satisfies `predicate`.
    pub fn any_of_queue(&self, queue: QueueKey, predicate: impl Fn(&DLQReplay) -> bool) -> bool {
        let replays = self.of_queue(queue);
        replays.iter().flat_map(|replay| &replay.0).any(predicate)
    }
}

fn newest(pauses: Vec<Pause>) -> Option<Pause> {
    pauses.into_iter().max_by_key(|pause| pause.since.clone())
}
