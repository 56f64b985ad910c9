//! The observed state from which a plan is made. This module does no I/O.

use super::cluster::ClusterInfo;
use super::related_objects::Relation;
use crate::api::ShareGroupDLQ;
use crate::connect::ConnectError;
use crate::connect::strimzi::client::{KafkaTopicError, KafkaTopicLookup};
use crate::connect::strimzi::kafka_topic::KafkaTopic;
use crate::controllers::queue::common::observe::snapshot::{
    BacklogStats, Denials, Ownership, QueueState,
};
use crate::controllers::queue::share::plan::Restores;
use crate::kafka::TopicId;
use crate::kafka::admin::{AdminError, BrokerError, Configs, TopicLookup};
use redrive_core::payload::schemas::SchemaHealth;
use redrive_core::queue::loss::LossInputs;
use redrive_core::queue::replayable::Prerequisites;
use redrive_core::verify::setup::Setup;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Everything a plan is made from, besides the object itself.
#[derive(Clone, Debug)]
pub struct ShareQueueObservation {
    pub kafka: KafkaObservation,
    /// Other objects on the same cluster that use the same group or topic.
    pub relations: Vec<Relation>,
    /// The cluster's share groups that have neither a dead-letter topic nor a ShareGroupDLQ,
    /// sorted.
    pub uncovered_groups: Vec<String>,
    pub schemas: SchemaHealth,
    pub recent: RecentActivity,
    pub required_prefix: String,
    /// In milliseconds since the epoch.
    pub now: i64,
}

/// What earlier reconciles of the object did and saw.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecentActivity {
    /// Whether Redrive changed the topic so recently that brokers may still describe the old state.
    pub topic_changed: bool,
    /// Whether Redrive changed the group so recently that brokers may still describe the old state.
    pub group_changed: bool,
    /// The topic whose creation Kafka did not confirm. If a topic with this name appears, Redrive
    /// created it.
    pub unconfirmed_creation: Option<String>,
    /// When the last observation of Kafka began that found no source topic recreated, in
    /// milliseconds since the epoch.
    pub last_observed_at: Option<i64>,
    /// Whether the topic and group matched the current spec when they were last observed.
    pub in_sync: InSync,
    pub restores: Restores,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InSync {
    pub topic: bool,
    pub group: bool,
}

#[derive(Clone, Debug)]
pub enum KafkaObservation {
    /// The connection settings could not be resolved.
    NotConnected(ConnectError),
    Failed(Arc<AdminError>),
    /// The brokers predate share groups, so they would reject the requests for the rest of the
    /// state.
    NoShareGroups,
    Reached(Box<KafkaState>),
}

/// The state of the topic, the group and their cluster.
#[derive(Clone, Debug)]
pub struct KafkaState {
    pub cluster: Arc<ClusterInfo>,
    pub topic_name: String,
    pub topic: TopicLookup,
    /// Looked up only if `spec.topic.provisioner` is `KafkaTopic`.
    pub kafka_topic: Option<Result<KafkaTopicLookup, KafkaTopicError>>,
    /// Set if a namespace could not be searched, so that `kafka_topic` may have missed one.
    pub kafka_topic_search_error: Option<KafkaTopicError>,
    /// The KafkaTopic that manages the topic. Looked up only when Redrive is about to alter the
    /// topic directly.
    pub managed_by: Option<Box<KafkaTopic>>,
    pub topic_configs: Option<Result<Configs, BrokerError>>,
    pub ownership: Ownership,
    /// Looked up only if the topic may have to be deleted.
    pub topic_users: Option<TopicUsers>,
    pub group_configs: Result<Configs, BrokerError>,
    /// The error from a dry run of `spec.groupConfig`.
    pub group_config_error: Option<BrokerError>,
    /// The topics for which the group has offsets or assigned members.
    pub sources: BTreeSet<String>,
    /// The authorization error, if ACLs hide the source topics.
    pub hidden_sources: Option<String>,
    /// If the group does not exist, the groups that read a topic of its name.
    pub namesake_readers: Vec<String>,
    /// The size limit, cleanup policy and retention of each source topic that can be described. The
    /// entry of a deleted topic is empty.
    pub source_configs: BTreeMap<String, Configs>,
    /// The ID of each source topic that can be described.
    pub source_ids: BTreeMap<String, TopicId>,
    pub source_denials: Denials,
    /// `None` if they could not be checked.
    pub prerequisites: Option<Arc<Prerequisites>>,
    /// `None` if the offsets of any partition are unavailable.
    pub backlog: Option<BacklogStats>,
}

impl KafkaState {
    pub fn state(&self) -> QueueState<'_> {
        QueueState {
            cluster_id: &self.cluster.id,
            ledger: self.cluster.ledger,
            hidden_ledger: self.cluster.hidden_ledger.as_deref(),
            topic_name: &self.topic_name,
            topic: &self.topic,
            topic_configs: self.readable_topic_configs(),
            sources: &self.sources,
            source_configs: &self.source_configs,
            source_ids: &self.source_ids,
            source_denials: &self.source_denials,
            prerequisites: self.prerequisites.as_deref(),
            backlog: self.backlog.as_ref(),
        }
    }

    pub fn setup<'a>(&'a self, object: &'a ShareGroupDLQ) -> Setup<'a> {
        let kafka = LossInputs {
            share_version: self.cluster.share_version,
            brokers: &self.cluster.brokers,
            acls: &self.cluster.inventory.broker_acls,
            group: &object.spec.group_id,
            sources: &self.sources,
            topic_name: &self.topic_name,
            topic: &self.topic,
            configs: self.readable_topic_configs(),
        };
        Setup { object, kafka }
    }

    pub fn readable_topic_configs(&self) -> Option<&Configs> {
        self.topic.found()?;
        self.topic_configs.as_ref()?.as_ref().ok()
    }

    /// Returns whether the KafkaTopic, and therefore the topic, was created for this object.
    pub fn has_own_kafka_topic(&self) -> bool {
        matches!(&self.kafka_topic, Some(Ok(KafkaTopicLookup::Found { topic, .. })) if topic.is_owned)
    }
}

/// The groups that are configured to use the dead-letter topic, including those that no consumer
/// has joined.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicUsers {
    pub groups: BTreeSet<String>,
    /// The reason that the list may be incomplete.
    pub hidden: Option<String>,
}
