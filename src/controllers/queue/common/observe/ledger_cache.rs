//! Lets the reconciles of a connection share one poll of its ledger, which shows which queues need
//! a new count and which topics Redrive owns.

use super::snapshot::Ownership;
use crate::api::SourceStatus;
use crate::controllers::context::Context;
use crate::kafka::TopicId;
use crate::kafka::admin::Admin;
use crate::kafka::settings::Settings;
use crate::ledger::{
    Ledger, LedgerEntry, LedgerError, LedgerSnapshot, LedgerSpec, LedgerSummary, Owned,
    UnreadableEntry,
};
use redrive_core::cache::IdleCache;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::time::{Duration, Instant};

/// Reconciles within this time share one read of the ledger.
const CACHE_TTL: Duration = Duration::from_millis(500);
/// The delay before retrying a write that Kafka rejected, so that idle objects do not retry on
/// every reconcile.
const REJECTED_RETRY_DELAY: Duration = Duration::from_mins(10);
/// The delay before retrying a write that got no response. It is short because unrecorded ownership
/// is lost with the object.
const UNREACHABLE_RETRY_DELAY: Duration = Duration::from_secs(15);

/// The ledger's data on one dead-letter topic.
#[derive(Clone, Debug)]
pub struct LedgerView {
    /// `None` if there is no ledger.
    pub ledger_id: Option<TopicId>,
    /// Rises whenever an entry may have closed or reopened a message.
    pub revision: i64,
    pub ownership: Ownership,
    pub unreadable: Option<UnreadableEntry>,
    pub has_unrecorded_loss: bool,
    pub required_acceptance: Option<String>,
    pub needs_packer: bool,
    /// The UIDs of the replays that have an open intent.
    pub replays_in_flight: Vec<String>,
    pub pack_bytes_per_day: Option<u64>,
}

#[derive(Default)]
struct CacheEntry {
    ledger: Option<Ledger>,
    /// Ownership that this process has recorded, and that the follower has not read yet.
    recorded: HashMap<TopicId, Owned>,
    last_refresh: Option<Refresh>,
    /// No write is attempted before this time.
    retry_after: Option<Instant>,
}

struct Refresh {
    ended: Instant,
    duration: Duration,
    failure: Option<Arc<LedgerError>>,
}

impl Refresh {
    /// A failure is cached for as long as the attempt took. Otherwise each object would wait for
    /// its own timeout.
    fn is_fresh(&self) -> bool {
        let ttl = if self.failure.is_some() {
            self.duration.max(CACHE_TTL)
        } else {
            CACHE_TTL
        };
        self.ended.elapsed() < ttl
    }
}

type LedgerSlot = Arc<tokio::sync::Mutex<CacheEntry>>;

/// The cached ledgers of all clusters. Clones share the cache.
#[derive(Clone, Default)]
pub struct LedgerCache {
    slots: IdleCache<Settings, LedgerSlot>,
}

impl LedgerCache {
    /// Returns the ledger's data on topic `dlq`. The ledger is read incrementally, once for all
    /// objects.
    pub async fn view(
        &self,
        context: &Context,
        settings: &Settings,
        dlq: TopicId,
        sources: &[SourceStatus],
    ) -> Result<LedgerView, Arc<LedgerError>> {
        context.follower(settings).serve(dlq);
        let slot = self.slot(settings);
        let mut entry = slot.lock().await;
        let snapshot = Box::pin(entry.refresh(context, settings)).await?;
        let ledger_id = entry.ledger.as_ref().map(|ledger| ledger.id);
        Ok(LedgerView {
            ledger_id,
            revision: snapshot
                .summary()
                .revision_with(dlq, sources.iter().map(|source| &source.topic)),
            ownership: entry.ownership(snapshot.summary(), dlq),
            unreadable: snapshot.unreadable(dlq).cloned(),
            has_unrecorded_loss: snapshot.has_unrecorded_loss(dlq),
            required_acceptance: snapshot.required_acceptance(dlq),
            needs_packer: snapshot.needs_packer(dlq),
            replays_in_flight: snapshot.replays_in_flight(dlq),
            pack_bytes_per_day: snapshot.pack_bytes_per_day(dlq),
        })
    }

    pub async fn snapshot(
        &self,
        context: &Context,
        settings: &Settings,
    ) -> Result<LedgerSnapshot, Arc<LedgerError>> {
        let slot = self.slot(settings);
        let mut entry = slot.lock().await;
        Box::pin(entry.refresh(context, settings)).await
    }

    /// Records that Redrive owns the topic, creating the ledger if needed. Returns the ledger's ID.
    pub async fn record_ownership(
        &self,
        settings: &Settings,
        admin: &Admin,
        spec: &LedgerSpec,
        dlq: TopicId,
        owned: Owned,
    ) -> Result<TopicId, LedgerError> {
        let slot = self.slot(settings);
        let written = write(&slot, admin, spec, dlq, owned.clone()).await;
        let mut entry = slot.lock().await;
        match &written {
            Ok(_) => _ = entry.recorded.insert(dlq, owned),
            Err(error) => {
                entry.retry_after = Some(
                    Instant::now()
                        + if error.is_unreachable() {
                            UNREACHABLE_RETRY_DELAY
                        } else {
                            REJECTED_RETRY_DELAY
                        },
                );
            }
        }
        written
    }

    fn slot(&self, settings: &Settings) -> LedgerSlot {
        self.slots
            .get_or_insert_with(settings.clone(), LedgerSlot::default)
    }
}

/// Holds the lock only until the ledger exists, so that concurrent entries can share one produce
/// request.
async fn write(
    slot: &LedgerSlot,
    admin: &Admin,
    spec: &LedgerSpec,
    dlq: TopicId,
    owned: Owned,
) -> Result<TopicId, LedgerError> {
    let ledger = slot.lock().await.ensure(admin, spec).await?;
    let now = owned.at;
    ledger
        .append(admin, dlq, &LedgerEntry::Owned(owned), now)
        .await?;
    Ok(ledger.id)
}

impl CacheEntry {
    async fn ensure(&mut self, admin: &Admin, spec: &LedgerSpec) -> Result<Ledger, LedgerError> {
        if let Some(ledger) = &self.ledger {
            return Ok(ledger.clone());
        }
        let ledger = Box::pin(Ledger::ensure(admin, spec)).await?;
        *self = Self {
            ledger: Some(ledger.clone()),
            ..Self::default()
        };
        Ok(ledger)
    }

    /// Reads new ledger entries, unless the last refresh is recent enough.
    async fn refresh(
        &mut self,
        context: &Context,
        settings: &Settings,
    ) -> Result<LedgerSnapshot, Arc<LedgerError>> {
        if !self.last_refresh.as_ref().is_some_and(Refresh::is_fresh) {
            let started_at = Instant::now();
            let failure = self.catch_up(context, settings).await.err().map(Arc::new);
            self.last_refresh = Some(Refresh {
                ended: Instant::now(),
                duration: started_at.elapsed(),
                failure,
            });
        }
        if let Some(failure) = self
            .last_refresh
            .as_ref()
            .and_then(|refresh| refresh.failure.clone())
        {
            return Err(failure);
        }
        let Some(ledger) = &self.ledger else {
            return Ok(LedgerSnapshot::default());
        };
        Ok(context.follower(settings).latest(ledger).await?)
    }

    async fn catch_up(
        &mut self,
        context: &Context,
        settings: &Settings,
    ) -> Result<(), LedgerError> {
        let current = Ledger::find(
            &context.clusters.admin(settings),
            &context.config.ledger_topic,
        )
        .await?;
        let id = |ledger: &Option<Ledger>| ledger.as_ref().map(|ledger| ledger.id);
        if id(&self.ledger) != id(&current) {
            *self = Self {
                retry_after: self.retry_after,
                ..Self::default()
            };
        }
        self.ledger = current;
        if let Some(ledger) = &self.ledger {
            let follower = context.follower(settings);
            follower.poll(ledger).await?;
            let snapshot = follower.latest(ledger).await?;
            self.recorded
                .retain(|dlq, owned| snapshot.summary().owned(*dlq) != Some(owned));
        }
        Ok(())
    }

    fn ownership(&self, summary: &LedgerSummary, dlq: TopicId) -> Ownership {
        match self.recorded.get(&dlq).or(summary.owned(dlq)) {
            Some(owned) if owned.adopted => Ownership::Adopted,
            Some(_) => Ownership::Created,
            None if self.retry_after.is_some_and(|until| Instant::now() < until) => {
                Ownership::Unknown
            }
            None => Ownership::NotRecorded,
        }
    }
}
