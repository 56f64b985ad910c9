//! One admin connection per Kafka cluster and credentials, shared by all objects that name them.

use crate::cache::IdleCache;
use crate::kafka::admin::Admin;
use crate::kafka::settings::Settings;

/// Clones share the pool. Idle connections are closed.
#[derive(Clone, Default)]
pub struct AdminPool(IdleCache<Settings, Admin>);

impl AdminPool {
    /// Returns the shared connection for these settings. It connects lazily, so this never waits or fails.
    pub fn admin(&self, settings: &Settings) -> Admin {
        self.0.get_or_insert_with(settings.clone(), || Admin::connect(settings))
    }
}
