//! One admin connection and one ledger follower per Kafka cluster and credentials, shared by all
//! objects that name them.

use crate::cache::IdleCache;
use crate::kafka::admin::Admin;
use crate::kafka::settings::Settings;
use crate::ledger::{FollowedLedgers, Follower};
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

/// One follower for each connection. Those of one ledger share what was read. Clones share the
/// pool.
#[derive(Clone, Default)]
pub struct LedgerPool {
    /// An idle follower stays for a while and keeps its ledger, so that a rotated Secret starts no
    /// new read.
    followers: IdleCache<Settings, Arc<Follower>>,
    pub followed: FollowedLedgers,
}

impl LedgerPool {
    pub fn follower(&self, settings: &Settings, admin: &Admin) -> Arc<Follower> {
        self.followers.get_or_insert_with(settings.clone(), || {
            Arc::new(self.followed.follower(settings, admin))
        })
    }
}
