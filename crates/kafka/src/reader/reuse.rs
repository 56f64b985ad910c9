//! What readers pass on to later ones while a topic is read again and again: their connections,
//! and the newest record batches of that topic.

use super::tail::Tail;
use crate::admin::Admin;
use crate::settings::Settings;
use crate::{Coordinates, TopicId};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};
use tokio::sync::Semaphore;
use tokio::time::{Duration, Instant, sleep};

/// How long one call of [`expect_rereads`] lasts, and how long an unused connection stays open.
const IDLE_TIME: Duration = Duration::from_mins(2);
const SWEEP_INTERVAL: Duration = Duration::from_secs(15);
const MAX_IDLE_CLIENTS: usize = 4;
const MAX_TOPIC_BYTES: usize = 4 << 20;

/// Announces that the newest records of `topic` will be read several times in the next two minutes.
/// Until then, readers with clones of these settings cache those records, and reuse each other's
/// connections for any topic. This must be called within a tokio runtime.
///
/// A reader may then return a record that compaction removed up to five minutes ago.
pub fn expect_rereads(settings: &Settings, topic: &str) {
    let shared = &settings.cluster_state.reuse.0;
    let mut kept = shared.lock();
    if kept.topics.is_empty() {
        tokio::spawn(sweep(Arc::downgrade(shared)));
    }

    let announced_at = Instant::now();
    kept.topics
        .entry(topic.into())
        .and_modify(|cached| cached.announced_at = announced_at)
        .or_insert_with(|| CachedTopic {
            announced_at,
            room: Arc::new(Semaphore::new(MAX_TOPIC_BYTES)),
            tails: BTreeMap::new(),
        });
}

/// Clones share what is kept.
#[derive(Clone, Default)]
pub(crate) struct Reuse(Arc<Mutex<Reusable>>);

/// An idle client refers back to this through its settings. So clients are kept only while there
/// are topics, which is when [`sweep`] runs.
#[derive(Default)]
struct Reusable {
    topics: BTreeMap<String, CachedTopic>,
    clients: Vec<IdleClient>,
}

struct CachedTopic {
    announced_at: Instant,
    /// One permit for each byte that the topic may still cache.
    room: Arc<Semaphore>,
    tails: BTreeMap<(TopicId, i32), Arc<Mutex<Tail>>>,
}

struct IdleClient {
    settings: Settings,
    admin: Admin,
    since: Instant,
}

impl Reuse {
    /// Returns a client for one reader alone, because a fetch that waits blocks its connection.
    pub(super) fn take_client(&self, settings: &Settings) -> Admin {
        let clients = &mut self.0.lock().clients;
        match clients.iter().rposition(|idle| idle.settings == *settings) {
            Some(index) => clients.remove(index).admin,
            None => Admin::connect(settings),
        }
    }

    pub(super) fn return_client(&self, settings: &Settings, admin: &Admin) {
        let mut kept = self.0.lock();
        if kept.topics.is_empty()
            || kept.clients.len() >= MAX_IDLE_CLIENTS
            || !admin.connection.is_reusable()
        {
            return;
        }

        admin.connection.invalidate_brokers();
        kept.clients.push(IdleClient {
            settings: settings.clone(),
            admin: admin.clone(),
            since: Instant::now(),
        });
    }

    /// Returns the partition's cache, or `None` if its topic was not announced.
    pub(super) fn tail(&self, id: TopicId, at: &Coordinates) -> Option<Arc<Mutex<Tail>>> {
        let mut kept = self.0.lock();
        let CachedTopic { room, tails, .. } = kept.topics.get_mut(&at.topic)?;
        let tail = tails
            .entry((id, at.partition))
            .or_insert_with(|| Arc::new(Mutex::new(Tail::new(room.clone()))));
        Some(tail.clone())
    }
}

impl fmt::Debug for Reuse {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Reuse").finish_non_exhaustive()
    }
}

/// Frees what has expired, until no topic is left.
async fn sweep(shared: Weak<Mutex<Reusable>>) {
    loop {
        sleep(SWEEP_INTERVAL).await;
        let Some(shared) = shared.upgrade() else {
            return;
        };

        let mut kept = shared.lock();
        kept.topics
            .retain(|_, topic| topic.announced_at.elapsed() < IDLE_TIME);
        if kept.topics.is_empty() {
            kept.clients.clear();
            return;
        }

        kept.clients.retain(|idle| idle.since.elapsed() < IDLE_TIME);
        for tail in kept.topics.values().flat_map(|topic| topic.tails.values()) {
            tail.lock().remove_expired();
        }
    }
}
