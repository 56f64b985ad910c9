//! Where a dead-letter topic and its ledger are, and what leads there.

use crate::api::Kafka;
use crate::controllers::context::Context;
use crate::kafka::TopicId;
use crate::kafka::admin::Admin;
use crate::kafka::settings::Settings;
use crate::ledger::{History, Ledger, LedgerError};
use parking_lot::Mutex;
use std::sync::Arc;

/// Where a dead-letter topic and its ledger are.
#[derive(Clone)]
pub struct Place {
    pub admin: Admin,
    pub settings: Settings,
    pub source: Source,
    pub ledger: Ledger,
    pub dead_letter_topic: TopicId,
}

impl Place {
    /// What the ledger says now.
    pub async fn history(&self) -> Result<Arc<History>, LedgerError> {
        self.source.context.histories.read(&self.ledger, &self.admin, &self.settings, self.dead_letter_topic).await
    }

    /// Takes up what the connection is now. Whether it is another one.
    pub fn renew(&mut self) -> bool {
        let Some((settings, admin)) = self.source.now().filter(|(now, _)| *now != self.settings) else { return false };
        (self.settings, self.admin) = (settings, admin);
        true
    }
}

/// Where the connection comes from: the credentials may change while a replay runs.
#[derive(Clone)]
pub struct Source {
    pub context: Arc<Context>,
    pub namespace: String,
    pub way: Way,
}

impl Source {
    /// As the ShareGroupDLQ was last looked at; None before it was.
    pub fn now(&self) -> Option<(Settings, Admin)> {
        let settings = self.context.connections.known(&self.namespace, &self.way.now())?;
        let admin = self.context.clusters.admin(&settings);
        Some((settings, admin))
    }
}

/// `spec.kafka` of the ShareGroupDLQ, which may change too; clones share it.
#[derive(Clone, Default)]
pub struct Way(Arc<Mutex<Kafka>>);

impl Way {
    pub fn new(kafka: Kafka) -> Self {
        Self(Arc::new(Mutex::new(kafka)))
    }

    /// From now on it is this one, to the same cluster.
    pub fn turn(&self, kafka: &Kafka) {
        let mut known = self.0.lock();
        if *known != *kafka {
            *known = kafka.clone();
        }
    }

    fn now(&self) -> Kafka {
        self.0.lock().clone()
    }
}
