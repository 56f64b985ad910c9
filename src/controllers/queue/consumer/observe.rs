//! Reads the current state from Kafka. All decisions are left to `plan`.

use super::KIND;
use super::plan::duplicates::is_duplicate;
use crate::api::ConsumerGroupDLQ;
use crate::connect::ConnectError;
use crate::controllers::context::Context;
use crate::controllers::queue::common::observe::snapshot::{
    BacklogStats, Denials, OpenCount, QueueState,
};
use crate::controllers::queue::common::observe::sources::describe_sources;
use crate::controllers::queue::common::observe::{CountService, backlog, schema_health};
use crate::controllers::queue::common::plan::replayable::hidden_readers;
use crate::controllers::queue_cache::{QueueKey, Target};
use crate::kafka::admin::{Admin, AdminError, ConfigNames, Configs, TopicLookup};
use crate::kafka::settings::Settings;
use crate::kafka::share_groups::GroupKind;
use crate::kafka::{TopicId, config};
use redrive_core::cache::Cache;
use redrive_core::payload::schemas::SchemaHealth;
use redrive_core::queue::related::TopicFinder;
use redrive_core::queue::replayable::Prerequisites;
use redrive_core::queue::topics::TIMESTAMP_TYPE;
use redrive_core::queue::{Queue, sources};
use redrive_core::time::{Millis, now};
use redrive_core::verify::{
    Counted, Evidence, Lookups, Statement, Subject, Verifier, names_ledger,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const TOPIC_CONFIGS: [&str; 6] = [
    config::UNCLEAN_ELECTION,
    config::CLEANUP,
    config::RETENTION,
    config::RETENTION_BYTES,
    config::MAX_MESSAGE,
    TIMESTAMP_TYPE,
];

/// The caches that all objects share.
pub struct Caches {
    pub counts: CountService,
    clusters: Cache<Settings, Result<Arc<ClusterInfo>, AdminError>>,
    verifier: Verifier,
}

impl Caches {
    pub fn new(counts: CountService) -> Self {
        Self {
            counts,
            clusters: Cache::default(),
            verifier: Verifier::default(),
        }
    }
}

/// Everything a plan is made from, besides the object itself.
pub struct ConsumerQueueObservation {
    pub kafka: Result<Box<KafkaState>, ObserveError>,
    pub schemas: SchemaHealth,
    /// `<namespace>/<name>` of another queue for the same dead letters.
    pub duplicate: Option<String>,
    /// When the last observation of Kafka began that found no source topic recreated.
    pub last_observed_at: Option<Millis>,
    pub now: Millis,
}

pub enum ObserveError {
    NotConnected(ConnectError),
    Failed(AdminError),
    /// The spec names the ledger, so nothing was read.
    NamesLedger(Statement),
}

#[derive(Clone, Default)]
pub struct ClusterInfo {
    pub id: String,
    pub groups: Arc<BTreeMap<String, GroupKind>>,
    /// The ledger topic's ID, if the topic exists.
    pub ledger: Option<TopicId>,
    /// The ledger topic's name, if ACLs hide whether it exists.
    pub hidden_ledger: Option<String>,
    /// The warning to show if credentials are sent in clear text.
    pub cleartext_warning: Option<String>,
}

impl ClusterInfo {
    /// A group that Kafka does not list keeps the type that it last had.
    pub fn is_share_group(&self, object: &ConsumerGroupDLQ) -> bool {
        match self.groups.get(&object.spec.group_id) {
            Some(kind) => *kind == GroupKind::Share,
            None => object
                .status
                .as_ref()
                .is_some_and(|status| status.share_group),
        }
    }
}

/// The state of the topic, the group and their cluster.
pub struct KafkaState {
    pub cluster: Arc<ClusterInfo>,
    pub topic_name: String,
    pub topic: TopicLookup,
    /// `None` if they cannot be read.
    pub topic_configs: Option<Configs>,
    pub backlog: Option<BacklogStats>,
    /// The authorization error, if ACLs hide the group's offsets.
    pub group_error: Option<AdminError>,
    /// The topics on which the group has offsets.
    pub committed: BTreeSet<String>,
    pub evidence: Evidence,
    /// The declared source topics, or else those on which the group has offsets.
    pub sources: BTreeSet<String>,
    pub source_configs: BTreeMap<String, Configs>,
    pub source_ids: BTreeMap<String, TopicId>,
    pub source_denials: Denials,
    /// `None` if they could not be checked.
    pub prerequisites: Option<Arc<Prerequisites>>,
}

impl KafkaState {
    pub fn subject<'a>(&'a self, object: &'a ConsumerGroupDLQ) -> Subject<'a> {
        Subject {
            object,
            groups: &self.cluster.groups,
            are_all_groups_known: hidden_readers(&self.state()).is_none(),
            topic: &self.topic,
            spans: self.backlog.as_ref().map(|stats| &stats.spans[..]),
            committed: self.group_error.is_none().then_some(&self.committed),
        }
    }

    pub fn state(&self) -> QueueState<'_> {
        QueueState {
            cluster_id: &self.cluster.id,
            ledger: self.cluster.ledger,
            hidden_ledger: self.cluster.hidden_ledger.as_deref(),
            topic_name: &self.topic_name,
            topic: &self.topic,
            topic_configs: self.topic_configs.as_ref(),
            sources: &self.sources,
            source_configs: &self.source_configs,
            source_ids: &self.source_ids,
            source_denials: &self.source_denials,
            prerequisites: self.prerequisites.as_deref(),
            backlog: self.backlog.as_ref(),
        }
    }
}

pub async fn observe(
    context: &Context,
    caches: &Caches,
    object: &ConsumerGroupDLQ,
) -> ConsumerQueueObservation {
    let last_observed_at = context.observations.last_unchanged_at(object);
    let started_at = now();
    let (kafka, schemas) = tokio::join!(
        observe_kafka(context, caches, object),
        schema_health(context, object)
    );
    let mut duplicate = None;
    if let Ok(kafka) = &kafka {
        context
            .observations
            .record(object, &kafka.source_ids, started_at);
        duplicate = find_duplicate(context, object, &kafka.cluster.id);
    }
    ConsumerQueueObservation {
        kafka,
        schemas,
        duplicate,
        last_observed_at,
        now: now(),
    }
}

fn find_duplicate(
    context: &Context,
    object: &ConsumerGroupDLQ,
    cluster_id: &str,
) -> Option<String> {
    let group = Target::Group(object.spec.group_id.clone());
    let of_group = context.queues.naming(&[group]);
    let mut others = of_group.sorted().into_iter();
    let other = others.find(|&other| is_duplicate(other, object, cluster_id))?;
    Some(format!(
        "{}/{}",
        other.queue_namespace(),
        other.queue_name()
    ))
}

async fn observe_kafka(
    context: &Context,
    caches: &Caches,
    object: &ConsumerGroupDLQ,
) -> Result<Box<KafkaState>, ObserveError> {
    let spec = &object.spec;
    let ledger = &context.config.ledger_topic;
    if let Some(statement) = names_ledger(spec, ledger) {
        return Err(ObserveError::NamesLedger(statement));
    }
    let settings = context
        .connections
        .resolve_queue(&context.client, object)
        .await;
    let settings = settings.map_err(ObserveError::NotConnected)?;
    let admin = context.clusters.admin(&settings);
    // A change is noticed by the next resync, even if that comes a little early.
    let max_age = context.config.resync() * 3 / 4;
    let read = read_cluster(&settings, &admin, ledger, &context.topics, max_age);
    let cluster = caches.clusters.get_or_fetch(settings.clone(), read).await;
    let cluster = cluster.map_err(ObserveError::Failed)?;
    let mut kafka = Box::new(
        read_kafka_state(context, &admin, cluster, object)
            .await
            .map_err(ObserveError::Failed)?,
    );
    kafka.prerequisites = caches
        .counts
        .access
        .get(context, object, &settings, &kafka.topic)
        .await;

    let queue = Queue::resolve(
        object,
        kafka.topic_name.clone(),
        settings.clone(),
        context.services(),
    );
    let queue = queue
        .filter(|queue| queue.cluster_id == kafka.cluster.id)
        .map(Box::new);
    let lookups = Lookups {
        settings: &settings,
        queue: queue.as_deref(),
        backlogs: &context.backlogs,
        max_age,
    };
    let mut backlog = kafka.backlog.clone();
    let count = count(
        context,
        caches,
        object,
        settings.clone(),
        &kafka,
        &mut backlog,
    );
    let subject = kafka.subject(object);
    let evidence = Box::pin(caches.verifier.gather(&subject, &lookups, count)).await;
    (kafka.evidence, kafka.backlog) = (evidence, backlog);
    if !kafka.evidence.may_count() {
        caches.counts.forget(&QueueKey::of(object));
    }
    Ok(kafka)
}

/// Adds the open messages to `backlog`.
async fn count(
    context: &Context,
    caches: &Caches,
    object: &ConsumerGroupDLQ,
    settings: Settings,
    kafka: &KafkaState,
    backlog: &mut Option<BacklogStats>,
) -> Option<Counted> {
    let counts = &caches.counts;
    let view = counts
        .ledger_view(context, object, &settings, &kafka.state())
        .await?;
    *backlog = counts
        .count(context, object, settings, &kafka.state(), &view)
        .await;
    let OpenCount::Counted { summary, .. } = &backlog.as_ref()?.open else {
        return None;
    };
    Some(Counted {
        unowned: summary.other_owners.clone(),
        open: summary.ranges.clone(),
    })
}

async fn read_cluster(
    settings: &Settings,
    admin: &Admin,
    ledger: &str,
    finder: &TopicFinder,
    max_age: Duration,
) -> Result<Arc<ClusterInfo>, AdminError> {
    let (id, groups, lookup) = tokio::try_join!(
        finder.cluster_id(settings, admin, max_age),
        admin.groups(),
        admin.topic(ledger)
    )?;
    Ok(Arc::new(ClusterInfo {
        id,
        groups: Arc::new(
            groups
                .into_iter()
                .map(|group| (group.id, group.kind))
                .collect(),
        ),
        ledger: lookup.found().map(|topic| topic.id),
        hidden_ledger: (lookup == TopicLookup::NotAuthorized).then(|| ledger.to_owned()),
        cleartext_warning: settings.cleartext_warning(),
    }))
}

async fn read_kafka_state(
    context: &Context,
    admin: &Admin,
    cluster: Arc<ClusterInfo>,
    object: &ConsumerGroupDLQ,
) -> Result<KafkaState, AdminError> {
    let spec = &object.spec;
    let topic_name = spec.topic.name.clone();
    let (topic, read) = tokio::join!(
        admin.topic(&topic_name),
        sources::committed(admin, &spec.group_id, cluster.is_share_group(object))
    );
    let topic = topic?;
    let (committed, group_error) = match read {
        Err(error) if error.is_not_authorized() => (BTreeSet::new(), Some(error)),
        read => (read?, None),
    };

    let sources = sources::of_application(spec, &committed);
    let described = describe_sources(admin, &sources).await?;
    let (topic, topic_configs, backlog) = match topic {
        TopicLookup::Found(topic) => {
            let configs = admin.topic_config(&topic.name, ConfigNames::only(TOPIC_CONFIGS));
            let (configs, backlog) = tokio::try_join!(
                configs,
                backlog::read(admin, &context.metrics, KIND, &topic)
            )?;
            match configs {
                // The topic was deleted after the lookup.
                Err(error) if error.is_unknown() => (TopicLookup::Missing, None, None),
                configs => (TopicLookup::Found(topic), configs.ok(), backlog),
            }
        }
        other => (other, None, None),
    };
    Ok(KafkaState {
        cluster,
        topic_name,
        topic,
        topic_configs,
        backlog,
        group_error,
        committed,
        evidence: Evidence::default(),
        sources,
        source_configs: described.configs,
        source_ids: described.ids,
        source_denials: described.denials,
        prerequisites: None,
    })
}
