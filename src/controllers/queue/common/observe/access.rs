//! Reads what Kafka would let a queue's replays do. The queues of a connection share the checks.

use crate::api::QueueResource;
use crate::controllers::context::Context;
use crate::kafka::TopicId;
use crate::kafka::admin::share_groups::Reader;
use crate::kafka::admin::{Admin, AdminError, TopicLookup, TransactionAccess};
use crate::kafka::settings::Settings;
use redrive_core::cache::IdleCache;
use redrive_core::queue::internal_topics::name_ledger_manager;
use redrive_core::queue::replayable::Prerequisites;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::time::{Duration, Instant};

/// Covers the reconciles of one resync.
const SHARED_TTL: Duration = Duration::from_secs(10);
/// The check of one queue's transactional ID cannot be shared, so it is rare.
const QUEUE_TTL: Duration = Duration::from_mins(10);
/// Limits the retries of a check, which blocks all queues. Unlike their other reads, it may need
/// the Kafka controller.
const TIMEOUT: Duration = Duration::from_secs(3);

struct CachedAccess<T> {
    /// When the check last ran.
    checked_at: Option<Instant>,
    /// The last successful result.
    value: Option<T>,
}

impl<T> Default for CachedAccess<T> {
    fn default() -> Self {
        Self {
            checked_at: None,
            value: None,
        }
    }
}

type AccessSlot<T> = Arc<Mutex<CachedAccess<T>>>;

/// Clones share the results.
#[derive(Clone, Default)]
pub struct AccessCache {
    connections: IdleCache<Settings, AccessSlot<Arc<Prerequisites>>>,
    queues: IdleCache<(Settings, TopicId), AccessSlot<TransactionAccess>>,
    readers: IdleCache<ReadersKey, AccessSlot<Vec<Reader>>>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct ReadersKey {
    settings: Settings,
    topics: BTreeSet<String>,
}

impl AccessCache {
    /// Finding the readers of a topic takes a request for every group, and a busy queue is
    /// reconciled often.
    pub async fn readers(
        &self,
        admin: &Admin,
        settings: &Settings,
        topics: BTreeSet<String>,
    ) -> Result<Vec<Reader>, AdminError> {
        let slot = self.readers.get_or_insert_with(
            ReadersKey {
                settings: settings.clone(),
                topics: topics.clone(),
            },
            AccessSlot::default,
        );
        let CachedAccess {
            checked_at,
            value: readers,
        } = &mut *slot.lock().await;
        if checked_at.is_none_or(|at| at.elapsed() >= SHARED_TTL) {
            *readers = Some(admin.readers(&topics).await?);
            *checked_at = Some(Instant::now());
        }
        Ok(readers.clone().unwrap_or_default())
    }

    /// Returns `None` until the checks have succeeded once. `topic` is the dead-letter topic.
    pub async fn get(
        &self,
        context: &Context,
        object: &dyn QueueResource,
        settings: &Settings,
        topic: &TopicLookup,
    ) -> Option<Arc<Prerequisites>> {
        let admin = context.clusters.admin(settings);
        let ledger = context.config.ledger();
        let slot = self
            .connections
            .get_or_insert_with(settings.clone(), AccessSlot::default);
        let read = async {
            Box::pin(Prerequisites::read(
                &admin.with_retry_time(TIMEOUT),
                &ledger,
            ))
            .await
            .map(Arc::new)
        };
        let mut prerequisites = refresh(&slot, SHARED_TTL, read).await?;
        // An ACL may name the queue's own transactional ID instead of the prefix.
        if prerequisites.transactions == TransactionAccess::IdDenied
            && prerequisites.ledger_denials.is_empty()
            && let Some(topic) = topic.found()
        {
            let slot = self
                .queues
                .get_or_insert_with((settings.clone(), topic.id), AccessSlot::default);
            let id = ledger.transactional_id(topic.id);
            if let Some(access) = refresh(
                &slot,
                QUEUE_TTL,
                Box::pin(admin.transaction_access(&id, &ledger.topic)),
            )
            .await
            {
                Arc::make_mut(&mut prerequisites).transactions = access;
            }
        }
        if !prerequisites.uncreatable_topics.is_empty() {
            let topics = &mut Arc::make_mut(&mut prerequisites).uncreatable_topics;
            let queue = (object.queue_namespace(), object.kafka());
            Box::pin(name_ledger_manager(
                topics,
                &*context.services().resolver,
                queue,
                &ledger.topic,
            ))
            .await;
        }
        Some(prerequisites)
    }
}

async fn refresh<T: Clone>(
    slot: &AccessSlot<T>,
    ttl: Duration,
    read: impl Future<Output = Result<T, AdminError>>,
) -> Option<T> {
    let CachedAccess { checked_at, value } = &mut *slot.lock().await;
    if checked_at.is_none_or(|at| at.elapsed() >= ttl) {
        match read.await {
            Ok(fresh) => *value = Some(fresh),
            Err(error) => tracing::warn!(%error, "cannot check whether Kafka permits replays"),
        }
        *checked_at = Some(Instant::now());
    }
    value.clone()
}
