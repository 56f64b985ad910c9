//! A queue bound to its ledger and topic ID, with a Kafka connection that follows changes to the
//! spec and credentials.

use super::directory::Directory;
use super::internal_topics::{UncreatableTopic, name_ledger_manager};
use super::observations::Observations;
use super::pool::{AdminPool, LedgerPool};
use super::positions::PositionChecks;
use crate::api::Kafka;
use crate::kafka::TopicId;
use crate::kafka::admin::Admin;
use crate::kafka::settings::Settings;
use crate::ledger::{History, Ledger, LedgerEntry, LedgerError, LedgerSnapshot, LedgerSpec};
use crate::ledger::{ReplayHistory, Unconfirmed};
use crate::memory::MemoryBudget;
use crate::payload::schemas::{Payloads, SchemaStore};
use crate::queue::related::TopicFinder;
use crate::resolver::Resolver;
use crate::time::now;
use parking_lot::Mutex;
use std::sync::Arc;

/// The operator-wide pools and caches through which a queue is reached.
#[derive(Clone)]
pub struct Services {
    pub resolver: Arc<dyn Resolver>,
    pub ledger: LedgerSpec,
    pub clusters: AdminPool,
    pub ledgers: LedgerPool,
    pub memory: MemoryBudget,
    pub directory: Arc<dyn Directory>,
    pub observations: Observations,
    pub positions: PositionChecks,
    pub schemas: SchemaStore,
    pub topics: TopicFinder,
}

/// A connection to one dead-letter topic, identified by its ID, and to its ledger.
#[derive(Clone)]
pub struct QueueHandle {
    pub admin: Admin,
    pub settings: Settings,
    pub connector: Connector,
    pub payloads: Payloads,
    pub ledger: Ledger,
    pub dead_letter_topic_id: TopicId,
}

impl QueueHandle {
    /// Reads the ledger to its current end.
    pub async fn read_ledger(&self) -> Result<LedgerSnapshot, LedgerError> {
        self.connector
            .services
            .ledgers
            .follower(&self.settings, &self.admin)
            .read(&self.ledger)
            .await
    }

    pub async fn history(&self) -> Result<Arc<History>, LedgerError> {
        self.read_ledger()
            .await?
            .history(self.dead_letter_topic_id)
            .await
    }

    /// Returns the replay with this UID, however old it is.
    pub async fn replay(&self, uid: &str) -> Result<Option<Arc<ReplayHistory>>, LedgerError> {
        self.history().await?.replay(uid).await
    }

    /// Writes an entry outside any transaction, which does not fence a running replay.
    pub async fn append(&self, entry: LedgerEntry) -> Result<(), LedgerError> {
        self.ledger
            .append(&self.admin, self.dead_letter_topic_id, &entry, now())
            .await
    }

    /// See [`Follower::revise_unconfirmed`](crate::ledger::Follower::revise_unconfirmed).
    pub async fn revise_unconfirmed(
        &self,
        uid: &str,
        revise: impl FnOnce(Unconfirmed) -> Option<Unconfirmed>,
    ) -> Result<(), LedgerError> {
        let ledgers = &self.connector.services.ledgers;
        ledgers
            .follower(&self.settings, &self.admin)
            .revise_unconfirmed(&self.ledger, self.dead_letter_topic_id, uid, now(), revise)
            .await
    }

    /// Switches to the latest connection settings. Returns whether they changed.
    pub fn refresh_connection(&mut self) -> bool {
        let Some((settings, admin)) = self.connector.current() else {
            return false;
        };
        if settings == self.settings {
            return false;
        }
        self.settings = settings;
        self.admin = admin;
        true
    }
}

/// Provides the current connection of a queue, whose credentials may change while a replay runs.
#[derive(Clone)]
pub struct Connector {
    pub services: Arc<Services>,
    pub namespace: String,
    pub spec: SharedKafkaSpec,
}

impl Connector {
    /// Reads the Secrets again, in case credentials were rotated. See
    /// [`QueueHandle::refresh_connection`].
    pub async fn reread(&self) {
        self.services
            .resolver
            .reread(&self.namespace, &self.spec.get())
            .await;
    }

    pub async fn name_ledger_manager(&self, topics: &mut [UncreatableTopic]) {
        let Services {
            resolver, ledger, ..
        } = &*self.services;
        name_ledger_manager(
            topics,
            &**resolver,
            (&self.namespace, &self.spec.get()),
            &ledger.topic,
        )
        .await;
    }

    /// The connection as of the queue's last reconcile, or `None` before the first one.
    fn current(&self) -> Option<(Settings, Admin)> {
        let settings = self
            .services
            .resolver
            .last_resolved(&self.namespace, &self.spec.get())?;
        let admin = self.services.clusters.admin(&settings);
        Some((settings, admin))
    }
}

/// The queue's `spec.kafka`, which may also change while a replay runs. Clones share it.
#[derive(Clone, Default)]
pub struct SharedKafkaSpec(Arc<Mutex<Kafka>>);

impl SharedKafkaSpec {
    pub fn new(kafka: Kafka) -> Self {
        Self(Arc::new(Mutex::new(kafka)))
    }

    /// Replaces the spec. The new one must point at the same cluster.
    pub fn set(&self, kafka: &Kafka) {
        let mut current = self.0.lock();
        if *current != *kafka {
            *current = kafka.clone();
        }
    }

    fn get(&self) -> Kafka {
        self.0.lock().clone()
    }
}
