//! One admin connection and one ledger follower per Kafka cluster and credentials, shared by all
//! objects that name them.

use crate::cache::IdleCache;
use crate::kafka::admin::Admin;
use crate::kafka::settings::Settings;
use crate::ledger::Follower;
use std::sync::Arc;

/// Clones share the pool. Idle connections are closed.
#[derive(Clone, Default)]
pub struct AdminPool(IdleCache<Settings, Admin>);

impl AdminPool {
    /// Returns the shared connection for these settings. It connects lazily, so this never waits or
    /// fails.
    pub fn admin(&self, settings: &Settings) -> Admin {
        self.0
            .get_or_insert_with(settings.clone(), || Admin::connect(settings))
    }
}

/// One ledger follower for each connection. Clones share the pool.
#[derive(Clone, Default)]
pub struct LedgerPool(IdleCache<Settings, Arc<Follower>>);

impl LedgerPool {
    pub fn follower(&self, settings: &Settings, admin: &Admin) -> Arc<Follower> {
        self.0.get_or_insert_with(settings.clone(), || {
            Arc::new(Follower::new(settings, admin))
        })
    }
}
