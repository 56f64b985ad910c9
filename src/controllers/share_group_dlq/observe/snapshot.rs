//! The observed state from which a plan is made. This module does no I/O.

use super::cluster::ClusterInfo;
use super::related_objects::Relation;
use crate::backlog::{Attempts, Deadline, OpenMessages};
use crate::connect::ConnectError;
use crate::controllers::share_group_dlq::plan::Restores;
use crate::controllers::share_group_dlq::strimzi::client::{KafkaTopicError, KafkaTopicLookup};
use crate::controllers::share_group_dlq::strimzi::kafka_topic::KafkaTopic;
use crate::kafka::admin::{AdminError, BrokerError, Configs, TopicLookup};
use crate::kafka::{Span, TopicId};
use crate::payload::SchemaHealth;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Everything a plan is made from, besides the object itself.
#[derive(Clone, Debug)]
pub struct Observed {
    pub kafka: KafkaObservation,
    /// Other objects on the same cluster that use the same group or topic.
    pub relations: Vec<Relation>,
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
    /// The topic whose creation Kafka did not confirm. If a topic with this name appears, Redrive created it.
    pub unconfirmed_creation: Option<String>,
    /// When the previous observation of Kafka began, in milliseconds since the epoch.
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
    /// The KafkaTopic that manages the topic. Looked up only when Redrive is about to alter the topic directly.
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
    /// The size limit, cleanup policy and retention of each source topic that can be described. The entry of a deleted topic is empty.
    pub source_configs: BTreeMap<String, Configs>,
    /// The ID of each source topic that can be described.
    pub source_ids: BTreeMap<String, TopicId>,
    /// `None` if the offsets of any partition are unavailable.
    pub backlog: Option<BacklogStats>,
}

impl KafkaState {
    pub fn readable_topic_configs(&self) -> Option<&Configs> {
        self.topic.found()?;
        self.topic_configs.as_ref()?.as_ref().ok()
    }

    /// Returns whether the KafkaTopic, and therefore the topic, was created for this object.
    pub fn has_own_kafka_topic(&self) -> bool {
        matches!(&self.kafka_topic, Some(Ok(KafkaTopicLookup::Found { topic, .. })) if topic.is_owned)
    }
}

/// The ownership of a dead-letter topic according to the ledger.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ownership {
    /// The ledger is unreadable or a write to it failed recently, so only the status shows ownership.
    #[default]
    Unknown,
    NotRecorded,
    Created,
    Adopted,
}

/// The groups that are configured to use the dead-letter topic, including those that no consumer has joined.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicUsers {
    pub groups: BTreeSet<String>,
    /// The reason that the list may be incomplete.
    pub hidden: Option<String>,
}

/// The size and age of the dead-letter topic's backlog.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BacklogStats {
    pub messages: i64,
    /// The offset range of each partition, from log start to log end.
    pub spans: Vec<Span>,
    pub open: OpenCount,
    /// This and the next timestamp are in milliseconds since the epoch.
    pub oldest: Option<i64>,
    pub newest: Option<i64>,
    /// The number of dead letters written in the last hour.
    pub last_hour: Option<i64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum OpenCount {
    /// The ledger is unreadable, or the topic is not a dead-letter topic.
    #[default]
    Unknown,
    /// This process has not finished a count yet.
    Counting,
    Counted {
        summary: OpenSummary,
        is_provisional: bool,
    },
}

/// [`OpenMessages`] without its sets of messages, which are too large to keep for every queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenSummary {
    pub count: u64,
    pub pending: u64,
    pub unconfirmed: u64,
    pub lost: u64,
    pub oldest_failure: Option<i64>,
    pub newest_failure: Option<i64>,
    pub attempts: Attempts,
    pub deadline: Option<Deadline>,
    pub size_limited_topic: Option<String>,
    pub needed_sources: BTreeSet<String>,
}

impl OpenSummary {
    pub fn new(open: &OpenMessages) -> Self {
        Self {
            count: open.count,
            pending: open.pending,
            unconfirmed: open.unconfirmed,
            lost: open.lost,
            oldest_failure: open.oldest_failure,
            newest_failure: open.newest_failure,
            attempts: open.attempts.clone(),
            deadline: open.deadline.clone(),
            size_limited_topic: open.size_limited_topic.clone(),
            needed_sources: open.needed_sources.clone(),
        }
    }
}
