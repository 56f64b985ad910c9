//! What is so, in Kubernetes and in Kafka. All the reading, no judgement.

mod backlog;
pub mod cluster;
pub mod dlq_routes;
mod ledger_cache;
pub mod object_index;
mod oldest_open;
pub mod related_objects;
pub mod snapshot;
mod source_topics;

use self::cluster::{ClusterFacts, Facts};
use self::ledger_cache::{LedgerView, Ledgers};
use self::oldest_open::OpenTimes;
use self::snapshot::{KafkaSeen, Mark, Observed, Recent, Seen, Users};
use self::source_topics::GroupTopics;
use super::strimzi::client::{KafkaTopicError, KafkaTopics, Resource};
use super::strimzi::kafka_topic::{is_of, name_for};

use self::object_index::Register;
use super::CONTROLLER;
use super::plan;
use super::plan::topic_name;
use crate::api::{Condition, DeletionPolicy, DlqReason, Provisioner, ShareGroupDLQ, conditions};
use crate::connect::ConnectError;
use crate::controllers::context::Context;
use crate::kafka::admin::{Admin, AdminError, ConfigNames, Configs, Refusal, TopicLookup};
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

/// How long the backlog of an object that is deleted may take.
const LAST_LOOK: Duration = Duration::from_secs(3);
/// How long the oldest open dead letter may take to be read: what is to be mended waits meanwhile.
const OPEN_TIME: Duration = Duration::from_secs(5);

/// What is known for all objects together.
#[derive(Clone, Default)]
pub struct Shared {
    pub facts: Facts,
    pub ledgers: Ledgers,
    pub open_times: OpenTimes,
    pub group_topics: GroupTopics,
    pub kafka_topics: KafkaTopics,
}

/// Reads all that concerns one object.
pub async fn observe(
    context: &Context,
    shared: &Shared,
    object: &ShareGroupDLQ,
    register: &Register,
    recent: Recent,
) -> Observed {
    let required_prefix = context.config.required_prefix.clone();
    let kafka = ask_kafka(context, shared, object).await;
    let peers = match &kafka {
        KafkaSeen::Seen(seen) => {
            let topic = (seen.topic_name.as_str(), seen.topic_id());
            let near = register.near(&object.spec.group_id, topic.0, topic.1.map(topic_id_text));
            let others: Vec<_> = near.iter().filter_map(|other| other.0.as_ref().ok()).collect();
            related_objects::find((&shared.facts, &context.connections), object, &seen.cluster.id, topic, &others)
        }
        _ => vec![],
    };
    let now = jiff::Timestamp::now().as_millisecond();
    let mut observed = Observed { kafka, peers, recent, required_prefix, now };
    // An idle object is not to cost the API server a question.
    let is_due = object.spec.kafka.strimzi_cluster.is_some() && plan::alters_topic(object, &observed);
    if let KafkaSeen::Seen(seen) = &mut observed.kafka
        && is_due
    {
        seen.managed_by = managed_by(context, &shared.kafka_topics, object, &seen.topic_name).await;
    }
    observed
}

async fn ask_kafka(context: &Context, shared: &Shared, object: &ShareGroupDLQ) -> KafkaSeen {
    let settings = match settings(context, object).await {
        Ok(settings) => settings,
        Err(error) => return KafkaSeen::NotAsked(error),
    };
    let admin = context.clusters.admin(&settings);
    let cluster = match shared.facts.of(&settings, &admin, &context.config.ledger()).await {
        Ok(cluster) => cluster,
        Err(error) => return KafkaSeen::Trouble(error),
    };
    let mut seen = match read(context, &admin, cluster, &shared.group_topics, object).await {
        Ok(seen) => Box::new(seen),
        Err(error) => return KafkaSeen::Trouble(Arc::new(error)),
    };
    if let TopicLookup::Found(topic) = &seen.topic {
        let ledger = &context.config.ledger_topic;
        let ask = async |spans: &[Span]| {
            let told = shared.ledgers.ask(&settings, &admin, ledger, topic.id, spans).await;
            told.inspect_err(|error| untold(context, &topic.name, error)).ok()
        };
        let (all, going) = seen.backlog.as_ref().map_or((&[][..], &[][..]), |letters| (&letters.spans, &letters.going));
        let told = ask(all).await;
        let of_going = if going.is_empty() || told.is_none() { None } else { ask(going).await };
        let oldest_open = oldest_open(context, shared, &settings, &seen, told.as_ref()).await;
        seen.track(told.as_ref(), of_going, oldest_open);
    }
    if object.spec.topic.provisioner == Provisioner::KafkaTopic {
        seen.kafka_topic = Some(kafka_topic(context, &shared.kafka_topics, object, &seen.topic_name).await);
    }
    KafkaSeen::Seen(seen)
}

async fn oldest_open(
    context: &Context,
    shared: &Shared,
    settings: &Settings,
    seen: &Seen,
    told: Option<&LedgerView>,
) -> Option<i64> {
    let (topic, letters) = (seen.topic.found()?, seen.backlog.as_ref()?);
    let told = told.filter(|told| told.not_replayed > 0)?;
    if told.not_replayed == letters.messages {
        return letters.oldest;
    }
    let error = match timeout(OPEN_TIME, Box::pin(shared.open_times.oldest(settings, topic, &told.first_open))).await {
        Ok(Ok(time)) => return time,
        Ok(Err(error)) => error.to_string(),
        Err(late) => late.to_string(),
    };
    tracing::warn!(topic = topic.name, error, "can't tell when the oldest open dead letter came");
    context.metrics.failed(CONTROLLER, "ReadDeadLetter");
    None
}

/// Of an object that is deleted the Secrets may be gone already: then with what they held last.
async fn settings(context: &Context, object: &ShareGroupDLQ) -> Result<Settings, ConnectError> {
    let (namespace, kafka) = (object.namespace().unwrap_or_default(), &object.spec.kafka);
    let resolved = context.connections.resolve(&context.client, &namespace, kafka).await;
    let known =
        || context.connections.known(&namespace, kafka).filter(|_| object.metadata.deletion_timestamp.is_some());
    resolved.or_else(|error| known().ok_or(error))
}

async fn kafka_topic(
    context: &Context,
    kafka_topics: &KafkaTopics,
    object: &ShareGroupDLQ,
    topic: &str,
) -> Result<Resource, KafkaTopicError> {
    let (namespace, owner) = (object.namespace().unwrap_or_default(), object.uid().unwrap_or_default());
    Box::pin(kafka_topics.look(&context.client, &namespace, &name_for(topic), &owner)).await
}

/// The KafkaTopic by which a topic operator has the topic. One that can't be read keeps nothing from being changed.
async fn managed_by(
    context: &Context,
    kafka_topics: &KafkaTopics,
    object: &ShareGroupDLQ,
    topic: &str,
) -> Option<String> {
    let cluster = object.spec.kafka.strimzi_cluster.as_ref()?;
    match kafka_topic(context, kafka_topics, object, topic).await {
        Ok(Resource::Found { topic: of, .. }) if of.is_managed && of.topic == topic && is_of(&of, cluster) => {
            Some(of.name)
        }
        _ => None,
    }
}

/// The dead letters are kept all the same: only that figure is left out of the status.
fn untold(context: &Context, topic: &str, error: &LedgerError) {
    tracing::warn!(topic, %error, "can't tell how many dead letters are not replayed yet");
    context.metrics.failed(CONTROLLER, "ReadLedger");
}

impl Seen {
    fn topic_id(&self) -> Option<TopicId> {
        self.topic.found().map(|topic| topic.id)
    }

    /// Takes in what the ledger says, if it could be asked.
    fn track(&mut self, told: Option<&LedgerView>, of_going: Option<LedgerView>, oldest_open: Option<i64>) {
        // One that is gone since the cluster was looked at knows nothing, and is not to be made anew unheard.
        let is_gone = |told: &LedgerView| !told.exists && self.cluster.ledger.is_some();
        self.mark = told.filter(|told| !is_gone(told)).map_or(Mark::Unknown, |told| told.mark);
        if let Some(letters) = &mut self.backlog {
            letters.not_replayed = told.map(|told| told.not_replayed);
            letters.oldest_open = oldest_open;
            letters.not_replayed_going = of_going.map(|told| told.not_replayed);
        }
    }
}

async fn read(
    context: &Context,
    admin: &Admin,
    cluster: Arc<ClusterFacts>,
    group_topics: &GroupTopics,
    object: &ShareGroupDLQ,
) -> Result<Seen, AdminError> {
    let topic_name = topic_name::topic_name(object, &cluster.brokers, &context.config.required_prefix);
    let (group, metrics) = (&object.spec.group_id, &context.metrics);
    let (topic, group_configs, (sources, hidden_sources)) = tokio::try_join!(
        admin.topic(&topic_name),
        admin.group_config(group, ConfigNames::only(plan::group_keys(object))),
        sources(admin, &cluster, group_topics, object)
    )?;
    let (topic_configs, backlog) = match &topic {
        TopicLookup::Found(topic) => {
            let configs = admin.topic_config(&topic_name, plan::topic_keys(object, topic));
            let backlog = async {
                let letters = backlog::read(admin, metrics, topic);
                match object.metadata.deletion_timestamp {
                    None => letters.await,
                    // It is told what went with it, but is not to wait for that.
                    Some(_) => Ok(timeout(LAST_LOOK, letters).await.ok().and_then(Result::ok).flatten()),
                }
            };
            let (configs, mut backlog) = tokio::try_join!(configs, backlog)?;
            if let (Ok(configs), Some(letters), None) = (&configs, &mut backlog, &object.metadata.deletion_timestamp) {
                letters.going = backlog::going(admin, metrics, topic, configs, letters).await;
            }
            (Some(configs), backlog)
        }
        _ => (None, None),
    };
    let (group_refusal, source_configs, source_ids, users) = tokio::try_join!(
        group_refusal(admin, object, &group_configs),
        source_configs(admin, &sources),
        source_ids(admin, &sources),
        Box::pin(users(admin, object, &topic_name))
    )?;
    Ok(Seen {
        cluster,
        topic_name,
        topic,
        kafka_topic: None,
        managed_by: None,
        topic_configs,
        mark: Mark::Unknown,
        users,
        group_configs,
        group_refusal,
        sources,
        hidden_sources,
        source_configs,
        source_ids,
        backlog,
    })
}

async fn group_refusal(
    admin: &Admin,
    object: &ShareGroupDLQ,
    configs: &Result<Configs, Refusal>,
) -> Result<Option<Refusal>, AdminError> {
    let Ok(configs) = configs else { return Ok(None) };
    admin.try_group_config(&object.spec.group_id, &plan::to_try(object, configs)).await
}

/// By the groups' configs, of which Kafka keeps a list of its own: the list of groups has none that nobody has joined yet.
async fn users(admin: &Admin, object: &ShareGroupDLQ, topic: &str) -> Result<Option<Users>, AdminError> {
    if object.metadata.deletion_timestamp.is_none() || object.spec.deletion_policy != DeletionPolicy::Delete {
        return Ok(None);
    }
    let mut users = Users::default();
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
            Err(refusal) => users.hidden = Some(format!("the configs of group {group} can't be read: {refusal}")),
        }
    }
    Ok(Some(users))
}

async fn source_configs(admin: &Admin, sources: &BTreeSet<String>) -> Result<BTreeMap<String, Configs>, AdminError> {
    let names = ConfigNames::only([config::MAX_MESSAGE, config::RETENTION]);
    let configs = try_join_all(sources.iter().map(|topic| admin.topic_config(topic, names.clone()))).await?;
    Ok(sources.iter().zip(configs).filter_map(|(topic, configs)| Some((topic.clone(), comparable(configs)?))).collect())
}

/// With a topic that is deleted there is nothing to compare.
fn comparable(configs: Result<Configs, Refusal>) -> Option<Configs> {
    match configs {
        Err(refusal) if refusal.is_unknown() => Some(Configs::default()),
        configs => configs.ok(),
    }
}

async fn source_ids(admin: &Admin, sources: &BTreeSet<String>) -> Result<BTreeMap<String, TopicId>, AdminError> {
    let found = try_join_all(sources.iter().map(|topic| admin.topic(topic))).await?;
    Ok(sources.iter().zip(found).filter_map(|(name, lookup)| Some((name.clone(), lookup.found()?.id))).collect())
}

/// What the group reads, and why that may not be known.
async fn sources(
    admin: &Admin,
    cluster: &ClusterFacts,
    group_topics: &GroupTopics,
    object: &ShareGroupDLQ,
) -> Result<(BTreeSet<String>, Option<String>), AdminError> {
    match read_sources(admin, cluster, group_topics, object).await {
        Err(error) if error.is_not_authorized() => Ok((BTreeSet::new(), Some(error.to_string()))),
        sources => Ok((sources?, None)),
    }
}

async fn read_sources(
    admin: &Admin,
    cluster: &ClusterFacts,
    group_topics: &GroupTopics,
    object: &ShareGroupDLQ,
) -> Result<BTreeSet<String>, AdminError> {
    let id = &object.spec.group_id;
    if cluster.groups.get(id) != Some(&GroupKind::Share) {
        return Ok(BTreeSet::new());
    }
    let Some(group) = admin.share_group(id).await? else { return Ok(BTreeSet::new()) };
    // Somebody may be about to mend what is wrong with them, unless only brokers are away.
    let is_well = |ready: &Condition| ready.status == "True" || ready.reason == DlqReason::UnderReplicated.to_string();
    let anew = !conditions::find(object.conditions(), conditions::READY).is_some_and(is_well);
    let placed = group_topics.of(admin, (&cluster.id, id), &group, anew).await?;
    let assigned = group.members.into_iter().flat_map(|member| member.partitions);
    Ok(assigned.map(|partition| partition.topic).chain(placed).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_that_is_deleted_is_not_told_as_one_that_may_not_be_looked_at() {
        let read = |code| comparable(Err(Refusal { code, message: String::new() }));
        assert_eq!((read(3), read(29)), (Some(Configs::default()), None));
    }
}
