//! Decides which users share what was read from a ledger.

use super::Follower;
use super::followed::{FollowedLedger, LedgerUsage};
use crate::Ledger;
use parking_lot::Mutex;
use redrive_kafka::TopicId;
use redrive_kafka::admin::Admin;
use redrive_kafka::settings::{Settings, Tls};
use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Weak};

/// The ledgers that a process follows. A ledger is freed with its last [`Follower`]. Clones share
/// the ledgers.
#[derive(Clone, Default)]
pub struct FollowedLedgers(Arc<Mutex<HashMap<LedgerKey, Weak<FollowedLedger>>>>);

/// Identifies a ledger. Its ID alone does not, because a tenant's own broker can claim any ID.
#[derive(PartialEq, Eq, Hash)]
struct LedgerKey {
    bootstrap_servers: String,
    /// The certificates that the user trusts, without its own.
    trust: Option<Tls>,
    topic: String,
    id: TopicId,
}

impl LedgerKey {
    fn new(settings: &Settings, ledger: &Ledger) -> Self {
        Self {
            bootstrap_servers: settings.bootstrap_servers.clone(),
            trust: settings.tls.clone().map(|tls| Tls {
                identity: None,
                ..tls
            }),
            topic: ledger.topic.clone(),
            id: ledger.id,
        }
    }
}

impl fmt::Debug for FollowedLedgers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FollowedLedgers").finish_non_exhaustive()
    }
}

impl FollowedLedgers {
    /// Returns a follower for the user of these settings.
    pub fn follower(&self, settings: &Settings, admin: &Admin) -> Follower {
        Follower {
            admin: admin.clone(),
            settings: settings.clone(),
            ledgers: self.clone(),
            session: Mutex::default(),
            served: Arc::default(),
            revisions: Mutex::default(),
        }
    }

    /// Returns what each ledger costs. A ledger that is reached through several addresses is listed
    /// for each.
    pub fn usage(&self) -> Vec<(TopicId, LedgerUsage)> {
        let ledgers = self.0.lock();
        ledgers
            .iter()
            .filter_map(|(key, ledger)| Some((key.id, ledger.upgrade()?.usage())))
            .collect()
    }

    /// Estimates the memory that all ledgers take.
    pub fn memory_bytes(&self) -> usize {
        self.usage()
            .iter()
            .map(|(_, usage)| usage.memory_bytes)
            .sum()
    }

    pub(super) fn followed(&self, settings: &Settings, ledger: &Ledger) -> Arc<FollowedLedger> {
        let mut ledgers = self.0.lock();
        ledgers.retain(|_, ledger| ledger.strong_count() > 0);

        let slot = ledgers.entry(LedgerKey::new(settings, ledger)).or_default();
        let followed = slot.upgrade().unwrap_or_default();
        *slot = Arc::downgrade(&followed);
        followed
    }
}
