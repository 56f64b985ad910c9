//! Reads the current state from Kubernetes and Kafka. All decisions are left to `plan`.

mod backlog;
pub mod cluster;
pub mod dlq_routes;
mod kafka_topics;
mod ledger_cache;
pub mod object_index;
mod oldest_open;
pub mod related_objects;
pub mod snapshot;
mod source_topics;

use self::cluster::{ClusterCache, ClusterInfo};
use self::ledger_cache::{LedgerCache, LedgerView};
use self::object_index::ObjectIndex;
use self::oldest_open::OldestOpenCache;
use self::snapshot::{KafkaObservation, KafkaState, Observed, Ownership, RecentActivity, TopicUsers};
use self::source_topics::SourceTopicCache;
use super::CONTROLLER;
use super::plan::{self, topic_name};
use super::strimzi::search::KafkaTopicFinder;
use crate::api::{Condition, DeletionPolicy, DlqReason, ShareGroupDLQ, conditions};
use crate::connect::ConnectError;
use crate::controllers::context::Context;
use crate::kafka::admin::{Admin, AdminError, BrokerError, ConfigNames, Configs, TopicLookup};
use crate::kafka::config;
use crate::kafka::settings::Settings;
use crate::kafka::share_groups::GroupKind;
use crate::kafka::{Span, TopicId, topic_id_text};
use crate::ledger::LedgerError;
use futures::future::try_join_all;
use kube::ResourceExt;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The timeout for reading the backlog of an object that is being deleted.
const DELETION_BACKLOG_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for reading the oldest open dead letter. Corrections wait for this read.
const OLDEST_OPEN_TIMEOUT: Duration = Duration::from_secs(5);

/// The caches that all objects share.
#[derive(Clone, Default)]
pub struct Caches {
    pub clusters: ClusterCache,
    pub ledgers: LedgerCache,
    pub oldest_open: OldestOpenCache,
    pub source_topics: SourceTopicCache,
    pub kafka_topics: KafkaTopicFinder,
}

/// Reads everything that is needed to plan for one object.
pub async fn observe(
    context: &Context,
    caches: &Caches,
    object: &ShareGroupDLQ,
    index: &ObjectIndex,
    recent: RecentActivity,
) -> Observed {
    let required_prefix = context.config.required_prefix.clone();
    let kafka = observe_kafka(context, caches, object).await;
    let relations = match &kafka {
        KafkaObservation::Reached(kafka) => {
            let topic_id = kafka.topic_id();
            let candidates = index.candidates(&object.spec.group_id, &kafka.topic_name, topic_id.map(topic_id_text));
            let others: Vec<_> = candidates.iter().filter_map(|other| other.0.as_ref().ok()).collect();
            let topic = (kafka.topic_name.as_str(), topic_id);
            related_objects::find((&caches.clusters, &context.connections), object, &kafka.cluster.id, topic, &others)
        }
        _ => vec![],
    };
    let now = jiff::Timestamp::now().as_millisecond();
    let mut observed = Observed { kafka, relations, recent, required_prefix, now };
    kafka_topics::observe(context, &caches.kafka_topics, object, &mut observed).await;
    observed
}

async fn observe_kafka(context: &Context, caches: &Caches, object: &ShareGroupDLQ) -> KafkaObservation {
    let settings = match settings(context, object).await {
        Ok(settings) => settings,
        Err(error) => return KafkaObservation::NotConnected(error),
    };
    let admin = context.clusters.admin(&settings);
    let cluster = match caches.clusters.get(&settings, &admin, &context.config.ledger()).await {
        Ok(cluster) => cluster,
        Err(error) => return KafkaObservation::Failed(error),
    };
    let mut kafka = match read_kafka_state(context, &admin, cluster, &caches.source_topics, object).await {
        Ok(kafka) => Box::new(kafka),
        Err(error) => return KafkaObservation::Failed(Arc::new(error)),
    };
    if let TopicLookup::Found(topic) = &kafka.topic {
        let ledger = &context.config.ledger_topic;
        let read_ledger = async |spans: &[Span]| {
            let view = caches.ledgers.view(&settings, &admin, ledger, topic.id, spans).await;
            view.inspect_err(|error| log_ledger_error(context, &topic.name, error)).ok()
        };
        let (all, expiring) =
            kafka.backlog.as_ref().map_or((&[][..], &[][..]), |stats| (&stats.spans, &stats.expiring));
        let view = read_ledger(all).await;
        let expiring_view = if expiring.is_empty() || view.is_none() { None } else { read_ledger(expiring).await };
        let oldest_open = oldest_open(context, caches, &settings, &kafka, view.as_ref()).await;
        kafka.add_ledger_view(view.as_ref(), expiring_view, oldest_open);
    }
    KafkaObservation::Reached(kafka)
}

async fn oldest_open(
    context: &Context,
    caches: &Caches,
    settings: &Settings,
    kafka: &KafkaState,
    view: Option<&LedgerView>,
) -> Option<i64> {
    let topic = kafka.topic.found()?;
    let stats = kafka.backlog.as_ref()?;
    let view = view.filter(|view| view.not_replayed > 0)?;
    if view.not_replayed == stats.messages {
        return stats.oldest;
    }
    let lookup = Box::pin(caches.oldest_open.oldest(settings, topic, &view.first_open));
    let error = match timeout(OLDEST_OPEN_TIMEOUT, lookup).await {
        Ok(Ok(time)) => return time,
        Ok(Err(error)) => error.to_string(),
        Err(elapsed) => elapsed.to_string(),
    };
    tracing::warn!(topic = topic.name, error, "cannot read the timestamp of the oldest open dead letter");
    context.metrics.failed(CONTROLLER, "ReadDeadLetter");
    None
}

/// Resolves the connection settings. The Secrets of a deleted object may be gone already, so it falls back to the cached ones.
async fn settings(context: &Context, object: &ShareGroupDLQ) -> Result<Settings, ConnectError> {
    let namespace = object.namespace().unwrap_or_default();
    let kafka = &object.spec.kafka;
    match context.connections.resolve(&context.client, &namespace, kafka).await {
        Err(error) if object.metadata.deletion_timestamp.is_some() => {
            context.connections.last_resolved(&namespace, kafka).ok_or(error)
        }
        resolved => resolved,
    }
}

/// An unreadable ledger does not affect dead-lettering. The status only omits the open count.
fn log_ledger_error(context: &Context, topic: &str, error: &LedgerError) {
    tracing::warn!(topic, %error, "cannot count the open dead letters");
    context.metrics.failed(CONTROLLER, "ReadLedger");
}

impl KafkaState {
    fn topic_id(&self) -> Option<TopicId> {
        self.topic.found().map(|topic| topic.id)
    }

    /// Adds the ledger's data. The arguments are `None` if the ledger could not be read.
    fn add_ledger_view(
        &mut self,
        view: Option<&LedgerView>,
        expiring_view: Option<LedgerView>,
        oldest_open: Option<i64>,
    ) {
        // If the ledger was deleted after the cluster was read, ownership is unknown. That keeps it from being silently recreated.
        let is_gone = |view: &LedgerView| !view.exists && self.cluster.ledger.is_some();
        self.ownership = view.filter(|view| !is_gone(view)).map_or(Ownership::Unknown, |view| view.ownership);
        if let Some(stats) = &mut self.backlog {
            stats.not_replayed = view.map(|view| view.not_replayed);
            stats.oldest_open = oldest_open;
            stats.open_expiring = expiring_view.map(|view| view.not_replayed);
        }
    }
}

async fn read_kafka_state(
    context: &Context,
    admin: &Admin,
    cluster: Arc<ClusterInfo>,
    source_topics: &SourceTopicCache,
    object: &ShareGroupDLQ,
) -> Result<KafkaState, AdminError> {
    let topic_name = topic_name::topic_name(object, &cluster.brokers, &context.config.required_prefix);
    let group = &object.spec.group_id;
    let metrics = &context.metrics;
    let (topic, group_configs, (sources, hidden_sources)) = tokio::try_join!(
        admin.topic(&topic_name),
        admin.group_config(group, ConfigNames::only(plan::group_keys(object))),
        sources(admin, &cluster, source_topics, object)
    )?;
    let (topic_configs, backlog) = match &topic {
        TopicLookup::Found(topic) => {
            let configs = admin.topic_config(&topic_name, plan::topic_keys(object, topic));
            let backlog = async {
                let stats = backlog::read(admin, metrics, topic);
                match object.metadata.deletion_timestamp {
                    None => stats.await,
                    // The backlog only adds detail to the deletion Event, so it must not delay the deletion.
                    Some(_) => Ok(timeout(DELETION_BACKLOG_TIMEOUT, stats).await.ok().and_then(Result::ok).flatten()),
                }
            };
            let (configs, mut backlog) = tokio::try_join!(configs, backlog)?;
            if let (Ok(configs), Some(stats), None) = (&configs, &mut backlog, &object.metadata.deletion_timestamp) {
                stats.expiring = backlog::expiring(admin, metrics, topic, configs, stats).await;
            }
            (Some(configs), backlog)
        }
        _ => (None, None),
    };
    let (group_config_error, source_configs, source_ids, topic_users) = tokio::try_join!(
        group_config_error(admin, object, &group_configs),
        source_configs(admin, &sources),
        source_ids(admin, &sources),
        Box::pin(topic_users(admin, object, &topic_name))
    )?;
    Ok(KafkaState {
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
        sources,
        hidden_sources,
        source_configs,
        source_ids,
        backlog,
    })
}

async fn group_config_error(
    admin: &Admin,
    object: &ShareGroupDLQ,
    configs: &Result<Configs, BrokerError>,
) -> Result<Option<BrokerError>, AdminError> {
    let Ok(configs) = configs else { return Ok(None) };
    admin.validate_group_config(&object.spec.group_id, &plan::changes_to_validate(object, configs)).await
}

/// Finds the groups that use the topic. It lists group configs, because ListGroups omits groups that no consumer has joined.
async fn topic_users(admin: &Admin, object: &ShareGroupDLQ, topic: &str) -> Result<Option<TopicUsers>, AdminError> {
    if object.metadata.deletion_timestamp.is_none() || object.spec.deletion_policy != DeletionPolicy::Delete {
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
                users.hidden = Some(format!("cannot read the configs of group {group}: {broker_error}"))
            }
        }
    }
    Ok(Some(users))
}

async fn source_configs(admin: &Admin, sources: &BTreeSet<String>) -> Result<BTreeMap<String, Configs>, AdminError> {
    let names = ConfigNames::only([config::MAX_MESSAGE, config::RETENTION]);
    let configs = try_join_all(sources.iter().map(|topic| admin.topic_config(topic, names.clone()))).await?;
    Ok(sources
        .iter()
        .zip(configs)
        .filter_map(|(topic, configs)| Some((topic.clone(), readable_configs(configs)?)))
        .collect())
}

/// Treats a deleted topic as having no configs to compare, rather than as unreadable.
fn readable_configs(configs: Result<Configs, BrokerError>) -> Option<Configs> {
    match configs {
        Err(broker_error) if broker_error.is_unknown() => Some(Configs::default()),
        configs => configs.ok(),
    }
}

async fn source_ids(admin: &Admin, sources: &BTreeSet<String>) -> Result<BTreeMap<String, TopicId>, AdminError> {
    let lookups = try_join_all(sources.iter().map(|topic| admin.topic(topic))).await?;
    Ok(sources.iter().zip(lookups).filter_map(|(name, lookup)| Some((name.clone(), lookup.found()?.id))).collect())
}

/// Returns the topics that the group reads, or an empty set and the reason if ACLs hide them.
async fn sources(
    admin: &Admin,
    cluster: &ClusterInfo,
    source_topics: &SourceTopicCache,
    object: &ShareGroupDLQ,
) -> Result<(BTreeSet<String>, Option<String>), AdminError> {
    match read_sources(admin, cluster, source_topics, object).await {
        Err(error) if error.is_not_authorized() => Ok((BTreeSet::new(), Some(error.to_string()))),
        sources => Ok((sources?, None)),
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
    let Some(group) = admin.share_group(id).await? else { return Ok(BTreeSet::new()) };
    // Bypass the cache while the object is not Ready, because a user may be fixing the offsets. A broker outage is exempt.
    let is_healthy =
        |ready: &Condition| ready.status == "True" || ready.reason == DlqReason::UnderReplicated.to_string();
    let force_refresh = !conditions::find(object.conditions(), conditions::READY).is_some_and(is_healthy);
    let with_offsets = source_topics.get(admin, &cluster.id, id, &group, force_refresh).await?;
    let assigned = group.members.into_iter().flat_map(|member| member.partitions);
    Ok(assigned.map(|partition| partition.topic).chain(with_offsets).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleted_source_is_not_reported_as_unreadable() {
        let read = |code| readable_configs(Err(BrokerError { code, message: String::new() }));
        assert_eq!((read(3), read(29)), (Some(Configs::default()), None));
    }
}
