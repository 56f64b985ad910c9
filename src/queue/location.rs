//! A queue bound to its ledger and topic ID, with a Kafka connection that follows changes to the spec and credentials.

use crate::api::Kafka;
use crate::connect::{Clusters, Connections};
use crate::kafka::TopicId;
use crate::kafka::admin::Admin;
use crate::kafka::settings::Settings;
use crate::ledger::{Histories, History, Ledger, LedgerError};
use parking_lot::Mutex;
use std::sync::Arc;

/// The operator-wide pools and caches through which a queue is reached.
pub struct Services {
    pub connections: Connections,
    pub clusters: Clusters,
    pub histories: Histories,
}

/// A connection to one dead-letter topic, identified by its ID, and to its ledger.
#[derive(Clone)]
pub struct Place {
    pub admin: Admin,
    pub settings: Settings,
    pub source: Connector,
    pub ledger: Ledger,
    pub dead_letter_topic: TopicId,
}

impl Place {
    /// Reads the topic's current history from the ledger.
    pub async fn history(&self) -> Result<Arc<History>, LedgerError> {
        self.source.context.histories.read(&self.ledger, &self.admin, &self.settings, self.dead_letter_topic).await
    }

    /// Switches to the latest connection settings. Returns whether they changed.
    pub fn renew(&mut self) -> bool {
        let Some((settings, admin)) = self.source.current() else { return false };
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
    pub context: Arc<Services>,
    pub namespace: String,
    pub way: Way,
}

impl Connector {
    /// The connection as of the queue's last reconcile, or `None` before the first one.
    fn current(&self) -> Option<(Settings, Admin)> {
        let settings = self.context.connections.known(&self.namespace, &self.way.get())?;
        let admin = self.context.clusters.admin(&settings);
        Some((settings, admin))
    }
}

/// The queue's `spec.kafka`, which may also change while a replay runs. Clones share it.
#[derive(Clone, Default)]
pub struct Way(Arc<Mutex<Kafka>>);

impl Way {
    pub fn new(kafka: Kafka) -> Self {
        Self(Arc::new(Mutex::new(kafka)))
    }

    /// Replaces the spec. The new one must point at the same cluster.
    pub fn turn(&self, kafka: &Kafka) {
        let mut current = self.0.lock();
        if *current != *kafka {
            *current = kafka.clone();
        }
    }

    fn get(&self) -> Kafka {
        self.0.lock().clone()
    }
}
