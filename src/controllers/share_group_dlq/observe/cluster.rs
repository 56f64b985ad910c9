//! What all objects of one Kafka cluster need to know about it, read once for all of them.

use super::dlq_routes::{self, Route};
use crate::kafka::TopicId;
use crate::kafka::admin::{Admin, AdminError, TopicLookup};
use crate::kafka::settings::Settings;
use crate::kafka::share_groups::GroupKind;
use crate::ledger::LedgerSpec;
use crate::queue::internal_topics::{Obstacle, replay_obstacles};
use crate::queue::loss::{BrokerSettings, BrokerUsers, broker_settings};
use crate::runtime::InUse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Objects that are reconciled within this time share one answer; shorter than the shortest resync.
const FRESH: Duration = Duration::from_millis(500);

/// All share groups, or all ACLs, are a lot to read, and only warnings rest on them.
const SURROUNDINGS_FRESH: Duration = Duration::from_secs(10);

/// How long the look for obstacles may keep all objects waiting: it may need the controller, which the other looks do not.
const OBSTACLES: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, PartialEq)]
pub struct ClusterFacts {
    pub id: String,
    /// The finalized level of the feature `share.version`.
    pub share_version: i16,
    pub brokers: BTreeMap<i32, BrokerSettings>,
    /// Every group that exists, of whatever kind.
    pub groups: HashMap<String, GroupKind>,
    /// The ledger topic's id; absent before the first replay on this cluster.
    pub ledger: Option<TopicId>,
    /// The ledger topic's name where it may not be seen: then one can't tell whether it is there.
    pub hidden_ledger: Option<String>,
    /// The warning, where credentials go there in clear text.
    pub exposure: Option<String>,
    pub surroundings: Surroundings,
}

/// What else there is on the cluster; some seconds old at most.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Surroundings {
    /// Where dead letters go, of every share group.
    pub routes: Arc<Vec<Route>>,
    /// The share groups that have no dead-letter topic.
    pub without_dlq: Arc<BTreeSet<String>>,
    pub obstacles: Vec<Obstacle>,
    pub broker_users: Arc<BrokerUsers>,
}

type Answer = Result<Arc<ClusterFacts>, Arc<AdminError>>;
type Slot = Arc<tokio::sync::Mutex<Known>>;

/// What is known of one cluster.
#[derive(Default)]
struct Known {
    /// They are shared until that time.
    facts: Option<(Instant, Answer)>,
    /// As they were at that time.
    surroundings: Option<(Instant, Surroundings)>,
}

/// The facts of every cluster in use; clones share them.
#[derive(Clone, Default)]
pub struct Facts {
    slots: InUse<Settings, Slot>,
    /// The clusters' ids, which are told also while a cluster is looked at, or away.
    ids: InUse<Settings, String>,
}

impl Facts {
    /// Failures are shared like answers: a cluster that is away is waited for once, not once per object.
    pub async fn of(&self, settings: &Settings, admin: &Admin, ledger: &LedgerSpec) -> Answer {
        let slot = self.slot(settings);
        let mut slot = slot.lock().await;
        if let Some((until, answer)) = &slot.facts
            && Instant::now() < *until
        {
            return answer.clone();
        }
        let began = Instant::now();
        let answer =
            Box::pin(read(settings, admin, ledger, &mut slot.surroundings)).await.map(Arc::new).map_err(Arc::new);
        if let Ok(facts) = &answer {
            self.ids.put(settings.clone(), facts.id.clone());
        }
        slot.facts = Some((Instant::now() + lasts(&answer, began.elapsed()), answer.clone()));
        answer
    }

    /// Takes in that there is a ledger now, which was not there when the cluster was looked at.
    pub async fn learn_ledger(&self, settings: &Settings, ledger: TopicId) {
        let slot = self.slot(settings);
        let mut slot = slot.lock().await;
        if let Some((_, Ok(facts))) = &mut slot.facts
            && facts.ledger.is_none()
        {
            Arc::make_mut(facts).ledger = Some(ledger);
        }
    }

    /// The id of the cluster behind these settings, if it was ever reached.
    pub fn cluster_id(&self, settings: &Settings) -> Option<String> {
        self.ids.get(settings)
    }

    fn slot(&self, settings: &Settings) -> Slot {
        self.slots.get_or_put(settings.clone(), Slot::default)
    }
}

/// How long an answer is shared. A failure for as long as it took: else each batch of objects in turn would wait for it.
fn lasts(answer: &Answer, took: Duration) -> Duration {
    if answer.is_err() { took.max(FRESH) } else { FRESH }
}

async fn read(
    settings: &Settings,
    admin: &Admin,
    ledger: &LedgerSpec,
    surroundings: &mut Option<(Instant, Surroundings)>,
) -> Result<ClusterFacts, AdminError> {
    let cluster = admin.cluster().await?;
    let brokers = broker_settings(admin).await?;
    let groups = admin.groups().await?.into_iter().map(|group| (group.id, group.kind)).collect();
    let surroundings = match surroundings {
        Some((at, known)) if at.elapsed() < SURROUNDINGS_FRESH => known.clone(),
        _ => {
            let before = surroundings.as_ref().map(|(_, known)| known);
            let seen = look_around(admin, ledger, &groups, before).await?;
            surroundings.insert((Instant::now(), seen)).1.clone()
        }
    };
    let looked_up = admin.topic(&ledger.topic).await?;
    let hidden_ledger = (looked_up == TopicLookup::NotAuthorized).then(|| ledger.topic.clone());
    let ledger = looked_up.found().map(|topic| topic.id);
    let (id, share_version, exposure) = (cluster.id, cluster.share_version, settings.exposure());
    Ok(ClusterFacts { id, share_version, brokers, groups, ledger, hidden_ledger, exposure, surroundings })
}

async fn look_around(
    admin: &Admin,
    ledger: &LedgerSpec,
    groups: &HashMap<String, GroupKind>,
    before: Option<&Surroundings>,
) -> Result<Surroundings, AdminError> {
    let (routes, without_dlq) = dlq_routes::read(admin, groups).await?;
    let as_before = || before.map(|before| before.broker_users.clone()).unwrap_or_default();
    let broker_users = BrokerUsers::read(admin).await.map_or_else(as_before, Arc::new);
    let obstacles = replay_obstacles(&admin.with_timeout(OBSTACLES), ledger).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "can't tell whether Kafka would make the topics that replays need");
        before.map(|before| before.obstacles.clone()).unwrap_or_default()
    });
    Ok(Surroundings { routes: Arc::new(routes), without_dlq: Arc::new(without_dlq), obstacles, broker_users })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::share_group_dlq::plan::fixtures::seen;

    #[test]
    fn a_failure_is_shared_for_as_long_as_it_took() {
        let away = Err(Arc::new(AdminError::Unreachable { address: "kafka:9092".into(), reason: "silence".into() }));
        let (long, short) = (Duration::from_secs(10), Duration::from_millis(1));
        assert_eq!((lasts(&away, long), lasts(&away, short)), (long, FRESH));
        assert_eq!(lasts(&Ok(seen().cluster), long), FRESH);
    }

    #[tokio::test]
    async fn a_clusters_id_is_told_while_it_is_looked_at() {
        let (facts, settings) = (Facts::default(), Settings::plaintext("kafka:9092"));
        facts.ids.put(settings.clone(), "c1".into());
        let slot = facts.slot(&settings);
        let _look = slot.lock().await;
        assert_eq!(facts.cluster_id(&settings).as_deref(), Some("c1"));
    }
}
