//! Reads what Kafka would let a queue's replays do. The queues of a connection share the checks.

use crate::api::QueueResource;
use crate::controllers::context::Context;
use crate::kafka::TopicId;
use crate::kafka::admin::share_groups::Reader;
use crate::kafka::admin::{Admin, AdminError, TopicLookup, TransactionAccess};
use crate::kafka::settings::Settings;
use redrive_core::cache::{Cache, Lookup, Slot};
use redrive_core::queue::internal_topics::name_ledger_manager;
use redrive_core::queue::replayable::Prerequisites;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Covers the reconciles of one resync.
const SHARED_TTL: Duration = Duration::from_secs(10);
/// The check of one queue's transactional ID cannot be shared, so it is rare.
const QUEUE_TTL: Duration = Duration::from_mins(10);
/// Limits the retries of a check, which blocks all queues. Unlike their other reads, it may need
/// the Kafka controller.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Clones share the results.
#[derive(Clone, Default)]
pub struct AccessCache {
    connections: Cache<Settings, Option<Arc<Prerequisites>>>,
    queues: Cache<(Settings, TopicId), Option<TransactionAccess>>,
    readers: Cache<ReadersKey, Vec<Reader>>,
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
        let slot = self.readers.slot(ReadersKey {
            settings: settings.clone(),
            topics: topics.clone(),
        });
        Ok(match slot.look_up().await {
            Lookup::Fresh(readers) => readers,
            Lookup::Stale(refresh) => refresh.store(admin.readers(&topics).await?, SHARED_TTL),
        })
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
        let slot = self.connections.slot(settings.clone());
        let read = async {
            Box::pin(Prerequisites::read(
                &admin.with_retry_time(TIMEOUT),
                &ledger,
            ))
            .await
            .map(Arc::new)
        };
        let mut prerequisites = check(&slot, SHARED_TTL, read).await?;
        // An ACL may name the queue's own transactional ID instead of the prefix.
        if prerequisites.transactions == TransactionAccess::IdDenied
            && prerequisites.ledger_denials.is_empty()
            && let Some(topic) = topic.found()
        {
            let slot = self.queues.slot((settings.clone(), topic.id));
            let id = ledger.transactional_id(topic.id);
            if let Some(access) = check(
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

/// A check that fails keeps the last result.
async fn check<T: Clone>(
    slot: &Slot<Option<T>>,
    ttl: Duration,
    read: impl Future<Output = Result<T, AdminError>>,
) -> Option<T> {
    let refresh = match slot.look_up().await {
        Lookup::Fresh(value) => return value,
        Lookup::Stale(refresh) => refresh,
    };
    let value = match read.await {
        Ok(value) => Some(value),
        Err(error) => {
            tracing::warn!(%error, "cannot check whether Kafka permits replays");
            refresh.previous().cloned().flatten()
        }
    };
    refresh.store(value, ttl)
}
