//! Reads cluster-wide Kafka state once and shares it among all ShareGroupDLQs on that cluster.

use super::dlq_routes::{self, Route};
use crate::kafka::TopicId;
use crate::kafka::admin::{Admin, AdminError, TopicLookup};
use crate::kafka::settings::Settings;
use crate::kafka::share_groups::GroupKind;
use crate::ledger::LedgerSpec;
use redrive_core::cache::{Cache, IdleCache, Lookup, Slot};
use redrive_core::queue::loss::{BrokerAcls, BrokerSettings, broker_settings};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Reconciles within this time share one result. It is shorter than the minimum resync interval.
const CACHE_TTL: Duration = Duration::from_millis(500);

/// Listing all share groups and ACLs is expensive, and only warnings depend on them.
const INVENTORY_TTL: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, PartialEq)]
pub struct ClusterInfo {
    pub id: String,
    /// The finalized level of the feature `share.version`.
    pub share_version: i16,
    pub max_share_version: i16,
    pub brokers: BTreeMap<i32, BrokerSettings>,
    /// All groups of any type.
    pub groups: HashMap<String, GroupKind>,
    /// The ledger topic's ID, if the topic exists.
    pub ledger: Option<TopicId>,
    /// The ledger topic's name, if ACLs hide whether it exists.
    pub hidden_ledger: Option<String>,
    /// The warning to show if credentials are sent in clear text.
    pub cleartext_warning: Option<String>,
    pub inventory: ClusterInventory,
}

/// The cluster's other groups and ACLs. It is at most a few seconds old.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterInventory {
    /// The dead-letter route of every share group.
    pub routes: Arc<Vec<Route>>,
    /// The share groups that have no dead-letter topic.
    pub without_dlq: Arc<BTreeSet<String>>,
    pub broker_acls: Arc<BrokerAcls>,
}

type ReadResult = Result<Arc<ClusterInfo>, Arc<AdminError>>;

/// Caches [`ClusterInfo`] for every cluster in use. Clones share the cache.
#[derive(Clone, Default)]
pub struct ClusterCache {
    infos: Cache<Settings, ReadResult>,
    inventories: Cache<Settings, ClusterInventory>,
    /// Cluster IDs are kept apart so that they stay available during a refresh or an outage.
    ids: IdleCache<Settings, String>,
}

impl ClusterCache {
    /// Failures are cached too, so an unreachable cluster costs one timeout rather than one per
    /// object.
    pub async fn get(&self, settings: &Settings, admin: &Admin, ledger: &LedgerSpec) -> ReadResult {
        let refresh = match self.infos.slot(settings.clone()).look_up().await {
            Lookup::Fresh(result) => return result,
            Lookup::Stale(refresh) => refresh,
        };
        let started_at = Instant::now();
        let inventory = self.inventories.slot(settings.clone());
        let result = Box::pin(read(settings, admin, ledger, &inventory))
            .await
            .map(Arc::new)
            .map_err(Arc::new);
        if let Ok(info) = &result {
            self.ids.insert(settings.clone(), info.id.clone());
        }
        let ttl = ttl(&result, started_at.elapsed());
        refresh.store(result, ttl)
    }

    /// Adds a ledger that was created after the cached result was read.
    pub async fn set_ledger(&self, settings: &Settings, ledger: TopicId) {
        let add_ledger = |result: &mut ReadResult| {
            if let Ok(info) = result
                && info.ledger.is_none()
            {
                Arc::make_mut(info).ledger = Some(ledger);
            }
        };
        self.infos.slot(settings.clone()).update(add_ledger).await;
    }

    /// Returns the ID of the cluster behind these settings, if it was ever reached.
    pub fn cluster_id(&self, settings: &Settings) -> Option<String> {
        self.ids.get(settings)
    }
}

/// A failure is cached for as long as the attempt took. Otherwise each wave of reconciles would
/// wait for its own timeout.
fn ttl(result: &ReadResult, duration: Duration) -> Duration {
    if result.is_err() {
        duration.max(CACHE_TTL)
    } else {
        CACHE_TTL
    }
}

async fn read(
    settings: &Settings,
    admin: &Admin,
    ledger: &LedgerSpec,
    inventory: &Slot<ClusterInventory>,
) -> Result<ClusterInfo, AdminError> {
    let cluster = admin.cluster().await?;
    let brokers = broker_settings(admin).await?;
    let groups = admin
        .groups()
        .await?
        .into_iter()
        .map(|group| (group.id, group.kind))
        .collect();
    let inventory = match inventory.look_up().await {
        Lookup::Fresh(inventory) => inventory,
        Lookup::Stale(refresh) => {
            let fresh = read_inventory(admin, &groups, refresh.previous()).await?;
            refresh.store(fresh, INVENTORY_TTL)
        }
    };
    let lookup = admin.topic(&ledger.topic).await?;
    let hidden_ledger = (lookup == TopicLookup::NotAuthorized).then(|| ledger.topic.clone());
    let ledger = lookup.found().map(|topic| topic.id);
    Ok(ClusterInfo {
        id: cluster.id,
        share_version: cluster.share_version,
        max_share_version: cluster.max_share_version,
        brokers,
        groups,
        ledger,
        hidden_ledger,
        cleartext_warning: settings.cleartext_warning(),
        inventory,
    })
}

async fn read_inventory(
    admin: &Admin,
    groups: &HashMap<String, GroupKind>,
    previous: Option<&ClusterInventory>,
) -> Result<ClusterInventory, AdminError> {
    let dlq_routes::DlqRoutes {
        routes,
        without_dlq,
    } = dlq_routes::read(admin, groups).await?;
    let previous_acls = || {
        previous
            .map(|previous| previous.broker_acls.clone())
            .unwrap_or_default()
    };
    let broker_acls = BrokerAcls::read(admin)
        .await
        .map_or_else(previous_acls, Arc::new);
    Ok(ClusterInventory {
        routes: Arc::new(routes),
        without_dlq: Arc::new(without_dlq),
        broker_acls,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::queue::share::plan::fixtures::kafka;

    #[test]
    fn failure_is_cached_for_as_long_as_it_took() {
        let unreachable = Err(Arc::new(AdminError::Unreachable {
            address: "kafka:9092".into(),
            reason: "silence".into(),
        }));
        let long = Duration::from_secs(10);
        let short = Duration::from_millis(1);
        assert_eq!(
            (ttl(&unreachable, long), ttl(&unreachable, short)),
            (long, CACHE_TTL)
        );
        assert_eq!(ttl(&Ok(kafka().cluster), long), CACHE_TTL);
    }

    #[tokio::test]
    async fn cluster_id_is_available_during_refresh() {
        let cache = ClusterCache::default();
        let settings = Settings::plaintext("kafka:9092");
        cache.ids.insert(settings.clone(), "c1".into());
        let _refresh = cache.infos.slot(settings.clone()).look_up().await;
        assert_eq!(cache.cluster_id(&settings).as_deref(), Some("c1"));
    }
}
