//! Reads the current state from Kubernetes and Kafka. All decisions are left to `plan`.

pub mod cluster;
pub mod dlq_routes;
mod kafka_topics;
pub mod related_objects;
pub mod snapshot;
mod source_topics;

use self::cluster::{ClusterCache, ClusterInfo};
use self::snapshot::{
    KafkaObservation, KafkaState, RecentActivity, ShareQueueObservation, TopicUsers,
};
use self::source_topics::SourceTopicCache;
use super::plan::{self, topic_name};
use crate::api::{
    Condition, DeletionPolicy, DlqReason, QueueKind, QueueResource, ShareGroupDLQ, conditions,
};
use crate::connect::ConnectError;
use crate::connect::strimzi::search::KafkaTopicFinder;
use crate::controllers::context::Context;
use crate::controllers::queue::common::observe::snapshot::Ownership;
use crate::controllers::queue::common::observe::sources::describe_sources;
use crate::controllers::queue::common::observe::{CountService, backlog, schema_health};
use crate::controllers::queue_cache::{QueueIndex, Target};
use crate::kafka::admin::{Admin, AdminError, BrokerError, ConfigNames, Configs, TopicLookup};
use crate::kafka::settings::Settings;
use crate::kafka::share_groups::GroupKind;
use crate::kafka::{TopicId, config, topic_id_text};
use kube::ResourceExt;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The timeout for reading the backlog of an object that is being deleted.
const DELETION_BACKLOG_TIMEOUT: Duration = Duration::from_secs(3);

/// The caches that all objects share.
#[derive(Clone)]
pub struct Caches {
    pub clusters: ClusterCache,
    pub counts: CountService,
    pub source_topics: SourceTopicCache,
    pub kafka_topics: KafkaTopicFinder,
}

impl Caches {
    pub fn new(counts: CountService) -> Self {
        Self {
            clusters: ClusterCache::default(),
            counts,
            source_topics: SourceTopicCache::default(),
            kafka_topics: KafkaTopicFinder::default(),
        }
    }
}

/// Reads everything that is needed to plan for one object.
pub async fn observe(
    context: &Context,
    caches: &Caches,
    object: &ShareGroupDLQ,
    index: &QueueIndex<ShareGroupDLQ>,
    recent: RecentActivity,
) -> ShareQueueObservation {
    let required_prefix = context.config.required_prefix.clone();
    let (kafka, schemas) = tokio::join!(
        observe_kafka(context, caches, object),
        schema_health(context, object)
    );
    let relations = match &kafka {
        KafkaObservation::Reached(kafka) => {
            let topic_id = kafka.topic_id();
            let mut targets = vec![
                Target::Group(object.spec.group_id.clone()),
                Target::TopicName(kafka.topic_name.clone()),
            ];
            targets.extend(topic_id.map(topic_id_text).map(Target::TopicId));
            let candidates = index.find(&targets);
            let others: Vec<_> = candidates
                .iter()
                .filter_map(|other| other.0.as_ref().ok())
                .collect();
            let topic = (kafka.topic_name.as_str(), topic_id);
            related_objects::find(
                (&caches.clusters, &context.connections),
                object,
                &kafka.cluster.id,
                topic,
                &others,
            )
        }
        _ => vec![],
    };
    let uncovered_groups = match &kafka {
        KafkaObservation::Reached(kafka) => uncovered_groups(context, object, &kafka.cluster),
        _ => vec![],
    };
    let now = jiff::Timestamp::now().as_millisecond();
    let mut observed = ShareQueueObservation {
        kafka,
        relations,
        uncovered_groups,
        schemas,
        recent,
        required_prefix,
        now,
    };
    kafka_topics::observe(context, &caches.kafka_topics, object, &mut observed).await;
    observed
}

/// An object that has no status yet counts too. Otherwise queues that are created together would
/// report each other's groups until the next resync.
fn uncovered_groups(
    context: &Context,
    object: &ShareGroupDLQ,
    cluster: &ClusterInfo,
) -> Vec<String> {
    let covers = |other: &dyn QueueResource| {
        let status = other.queue_status();
        let broker = status.and_then(|status| status.broker.as_ref());
        let is_here = broker.is_some_and(|broker| broker.cluster_id.as_ref() == Some(&cluster.id));
        match other.queue_kind() {
            QueueKind::ShareGroupDLQ => is_here || other.conditions().is_empty(),
            QueueKind::ConsumerGroupDLQ => {
                // Only a dead letter shows that the consumers write any.
                is_here
                    && status.is_some_and(|status| {
                        let backlog = status.backlog.as_ref();
                        status.share_group
                            && (backlog.is_some_and(|backlog| backlog.messages > 0)
                                || conditions::is_true(&status.conditions, conditions::VERIFIED))
                    })
            }
        }
    };
    let has_object = |group: &str| {
        let others = context.queues.naming(&[Target::Group(group.into())]);
        group == object.spec.group_id || others.sorted().into_iter().any(covers)
    };
    cluster
        .inventory
        .without_dlq
        .iter()
        .filter(|group| !has_object(group))
        .cloned()
        .collect()
}

async fn observe_kafka(
    context: &Context,
    caches: &Caches,
    object: &ShareGroupDLQ,
) -> KafkaObservation {
    let settings = match settings(context, object).await {
        Ok(settings) => settings,
        Err(error) => return KafkaObservation::NotConnected(error),
    };
    let admin = context.clusters.admin(&settings);
    let cluster = match caches
        .clusters
        .get(&settings, &admin, &context.config.ledger())
        .await
    {
        Ok(cluster) => cluster,
        Err(error) => return KafkaObservation::Failed(error),
    };
    if cluster.max_share_version == 0 {
        return KafkaObservation::NoShareGroups;
    }
    let mut kafka =
        match read_kafka_state(context, &admin, cluster, &caches.source_topics, object).await {
            Ok(kafka) => Box::new(kafka),
            Err(error) => return KafkaObservation::Failed(Arc::new(error)),
        };
    kafka.prerequisites = caches
        .counts
        .access
        .get(context, object, &settings, &kafka.topic)
        .await;
    if let Some(view) = caches
        .counts
        .ledger_view(context, object, &settings, &kafka.state())
        .await
    {
        // If the ledger was deleted after the cluster was read, ownership is unknown. That keeps it
        // from being silently recreated.
        let is_gone = view.ledger_id.is_none() && kafka.cluster.ledger.is_some();
        kafka.ownership = if is_gone {
            Ownership::Unknown
        } else {
            view.ownership
        };
        if may_count(object, &kafka) {
            kafka.backlog = caches
                .counts
                .count(context, object, settings, &kafka.state(), &view)
                .await;
        }
    }
    KafkaObservation::Reached(kafka)
}

/// A mistyped name may lead to a large topic of ordinary records, which must not be scanned.
fn may_count(object: &ShareGroupDLQ, kafka: &KafkaState) -> bool {
    let is_empty = kafka
        .backlog
        .as_ref()
        .is_some_and(|stats| stats.messages == 0);
    let is_enabled = kafka
        .readable_topic_configs()
        .and_then(|configs| configs.value(config::DLQ_ENABLED))
        == Some("true");
    is_empty
        || is_enabled
        || object
            .status
            .as_ref()
            .is_some_and(|status| status.backlog.is_some())
}

/// Resolves the connection settings. The Secrets of a deleted object may be gone already, so it
/// falls back to the cached ones.
async fn settings(context: &Context, object: &ShareGroupDLQ) -> Result<Settings, ConnectError> {
    let namespace = object.namespace().unwrap_or_default();
    let kafka = &object.spec.kafka;
    match context
        .connections
        .resolve_queue(&context.client, object)
        .await
    {
        Err(error) if object.metadata.deletion_timestamp.is_some() => context
            .connections
            .last_resolved(&namespace, kafka)
            .ok_or(error),
        resolved => resolved,
    }
}

impl KafkaState {
    fn topic_id(&self) -> Option<TopicId> {
        self.topic.found().map(|topic| topic.id)
    }
}

async fn read_kafka_state(
    context: &Context,
    admin: &Admin,
    cluster: Arc<ClusterInfo>,
    source_topics: &SourceTopicCache,
    object: &ShareGroupDLQ,
) -> Result<KafkaState, AdminError> {
    let topic_name =
        topic_name::topic_name(object, &cluster.brokers, &context.config.required_prefix);
    let group = &object.spec.group_id;
    let metrics = &context.metrics;
    let (topic, group_configs, sources) = tokio::try_join!(
        admin.topic(&topic_name),
        admin.group_config(group, ConfigNames::only(plan::group_keys(object))),
        sources(admin, &cluster, source_topics, object)
    )?;
    let (topic, topic_configs, backlog) = match topic {
        TopicLookup::Found(topic) => {
            let configs = admin.topic_config(&topic_name, plan::topic_keys(object, &topic));
            let backlog = async {
                let stats = backlog::read(admin, metrics, QueueKind::ShareGroupDLQ, &topic);
                match object.metadata.deletion_timestamp {
                    None => stats.await,
                    // The backlog only adds detail to the deletion Event, so it must not delay the
                    // deletion.
                    Some(_) => Ok(timeout(DELETION_BACKLOG_TIMEOUT, stats)
                        .await
                        .ok()
                        .and_then(Result::ok)
                        .flatten()),
                }
            };
            let (configs, backlog) = tokio::try_join!(configs, backlog)?;
            match configs {
                // The topic was deleted after the lookup.
                Err(error) if error.is_unknown() => (TopicLookup::Missing, None, None),
                configs => (TopicLookup::Found(topic), Some(configs), backlog),
            }
        }
        other => (other, None, None),
    };
    let (group_config_error, described, topic_users) = tokio::try_join!(
        group_config_error(admin, object, &group_configs),
        describe_sources(admin, &sources.topics),
        Box::pin(topic_users(admin, object, &topic_name))
    )?;
    let namesake_readers = Box::pin(namesake_readers(admin, &cluster, group)).await?;
    Ok(KafkaState {
        namesake_readers,
        cluster,
        topic_name,
        topic,
        kafka_topic: None,
        kafka_topic_search_error: None,
        managed_by: None,
        topic_configs,
        ownership: Ownership::Unknown,
        topic_users,
        group_configs,
        group_config_error,
        sources: sources.topics,
        hidden_sources: sources.hidden,
        source_configs: described.configs,
        source_ids: described.ids,
        source_denials: described.denials,
        prerequisites: None,
        backlog,
    })
}

/// People take a topic's name for that of the group which reads it.
async fn namesake_readers(
    admin: &Admin,
    cluster: &ClusterInfo,
    group: &str,
) -> Result<Vec<String>, AdminError> {
    if cluster.groups.contains_key(group) || cluster.inventory.without_dlq.is_empty() {
        return Ok(Vec::new());
    }
    let readers = match admin.readers(&BTreeSet::from([group.to_owned()])).await {
        Err(error) if error.is_not_authorized() => Vec::new(),
        readers => readers?,
    };
    Ok(readers.into_iter().map(|reader| reader.group).collect())
}

async fn group_config_error(
    admin: &Admin,
    object: &ShareGroupDLQ,
    configs: &Result<Configs, BrokerError>,
) -> Result<Option<BrokerError>, AdminError> {
    let Ok(configs) = configs else {
        return Ok(None);
    };
    admin
        .validate_group_config(
            &object.spec.group_id,
            &plan::changes_to_validate(object, configs),
        )
        .await
}

/// Finds the groups that use the topic. It lists group configs, because ListGroups omits groups
/// that no consumer has joined.
async fn topic_users(
    admin: &Admin,
    object: &ShareGroupDLQ,
    topic: &str,
) -> Result<Option<TopicUsers>, AdminError> {
    if object.metadata.deletion_timestamp.is_none()
        || object.spec.deletion_policy != DeletionPolicy::Delete
    {
        return Ok(None);
    }
    let mut users = TopicUsers::default();
    let targets = match admin.dead_letter_topics().await {
        Err(error) if error.is_not_authorized() => {
            users.hidden = Some(error.to_string());
            return Ok(Some(users));
        }
        targets => targets?,
    };
    for (group, target) in &*targets {
        match target {
            Ok(target) if target.as_deref() == Some(topic) => {
                users.groups.insert(group.clone());
            }
            Ok(_) => {}
            Err(broker_error) => {
                users.hidden = Some(format!(
                    "cannot read the configs of group {group}: {broker_error}"
                ))
            }
        }
    }
    Ok(Some(users))
}

struct GroupSources {
    /// The topics that the group reads. The set is empty if ACLs hide them.
    topics: BTreeSet<String>,
    /// Why the topics are hidden, if they are.
    hidden: Option<String>,
}

async fn sources(
    admin: &Admin,
    cluster: &ClusterInfo,
    source_topics: &SourceTopicCache,
    object: &ShareGroupDLQ,
) -> Result<GroupSources, AdminError> {
    match read_sources(admin, cluster, source_topics, object).await {
        Err(error) if error.is_not_authorized() => Ok(GroupSources {
            topics: BTreeSet::new(),
            hidden: Some(error.to_string()),
        }),
        topics => Ok(GroupSources {
            topics: topics?,
            hidden: None,
        }),
    }
}

async fn read_sources(
    admin: &Admin,
    cluster: &ClusterInfo,
    source_topics: &SourceTopicCache,
    object: &ShareGroupDLQ,
) -> Result<BTreeSet<String>, AdminError> {
    let id = &object.spec.group_id;
    if cluster.groups.get(id) != Some(&GroupKind::Share) {
        return Ok(BTreeSet::new());
    }
    let Some(group) = admin.share_group(id).await? else {
        return Ok(BTreeSet::new());
    };
    // Bypass the cache while the object is not Ready, because a user may be fixing the offsets. A
    // broker outage is exempt.
    let is_healthy = |ready: &Condition| {
        ready.status == "True" || ready.reason == DlqReason::UnderReplicated.to_string()
    };
    let force_refresh =
        !conditions::find(object.conditions(), conditions::READY).is_some_and(is_healthy);
    let with_offsets = source_topics
        .get(admin, &cluster.id, id, &group, force_refresh)
        .await?;
    let assigned = group
        .members
        .into_iter()
        .flat_map(|member| member.partitions);
    Ok(assigned
        .map(|partition| partition.topic)
        .chain(with_offsets)
        .collect())
}
