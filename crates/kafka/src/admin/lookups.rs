//! Bulk topic lookups: IDs, partition leaders and authorized operations.

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::{
    MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use std::collections::{BTreeMap, BTreeSet};

use super::{Admin, AdminError, BrokerError};
use crate::TopicId;
use crate::connection::{ConnectionError, Deadline, Route, is_final_code, topic_name};

const LEADER_NOT_AVAILABLE: i16 = 5;
const INVALID_TOPIC: i16 = 17;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicLookup {
    Found(Topic),
    Missing,
    /// The principal may not describe the topic, which may or may not exist.
    NotAuthorized,
    /// The name is not a valid topic name.
    Invalid,
}

impl TopicLookup {
    pub fn found(&self) -> Option<&Topic> {
        match self {
            Self::Found(topic) => Some(topic),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub name: String,
    pub id: TopicId,
    /// Sorted by partition number.
    pub partitions: Vec<Partition>,
    pub operations: Operations,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    pub id: i32,
    /// `None` while the partition has no leader.
    pub leader: Option<i32>,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
}

impl Topic {
    /// Returns the lowest replica count, because a partition has extra replicas while it is being
    /// reassigned.
    pub fn replicas(&self) -> Option<usize> {
        let partitions = self.partitions.iter();
        partitions.map(|partition| partition.replicas.len()).min()
    }

    /// Formats the numbers of the matching partitions for a message. Returns `None` if none match.
    pub fn format_partitions(&self, predicate: impl Fn(&Partition) -> bool) -> Option<String> {
        let matching = self
            .partitions
            .iter()
            .filter(|partition| predicate(partition));
        let numbers: Vec<_> = matching.map(|partition| partition.id.to_string()).collect();
        (!numbers.is_empty()).then(|| numbers.join(", "))
    }
}

impl Partition {
    /// Whether the partition rejects `acks=all` writes, which include dead letters. Kafka caps
    /// `min.insync.replicas` at the number of replicas.
    pub fn is_under_min_isr(&self, min_in_sync: usize) -> bool {
        self.isr.len() < min_in_sync.min(self.replicas.len())
    }
}

/// The operations that the principal may perform on a topic (KIP-430). Without an authorizer, all
/// are allowed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Operations {
    pub read: bool,
    pub write: bool,
}

impl Operations {
    /// Decodes Kafka's bit field, which has one bit per AclOperation code.
    fn from_bits(bits: i32) -> Self {
        // The lowest value means that the service does not report them. A request then shows what
        // is denied.
        let has = |operation: u32| bits == i32::MIN || bits & (1 << operation) != 0;
        Self {
            read: has(3),
            write: has(4),
        }
    }
}

impl Admin {
    /// Looks up all topics in one request, with a result for every name. A topic that was just
    /// created may be reported as missing until its metadata reaches the broker.
    pub async fn topics(
        &self,
        names: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, TopicLookup>, AdminError> {
        self.topics_within(names, self.deadline()).await
    }

    /// Lists all topics that the principal may describe, except Kafka's internal ones. The response
    /// also has the cluster's ID.
    pub async fn cluster_id_and_topic_names(
        &self,
    ) -> Result<(String, BTreeSet<String>), AdminError> {
        let request = MetadataRequest::default()
            .with_topics(None)
            .with_allow_auto_topic_creation(false);
        let metadata = self
            .connection
            .request(Route::Any, &request, self.deadline())
            .await?;
        let id = metadata.cluster_id.map(|id| id.to_string());
        let names = metadata
            .topics
            .into_iter()
            .filter(|topic| !topic.is_internal)
            .filter_map(|topic| Some(topic.name?.to_string()));
        Ok((id.unwrap_or_default(), names.collect()))
    }

    /// Returns the IDs of the topics that exist and that the principal may describe.
    pub async fn topic_ids(
        &self,
        names: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, TopicId>, AdminError> {
        let topics = self.topics(names).await?;
        Ok(topics
            .into_iter()
            .filter_map(|(name, lookup)| Some((name, lookup.found()?.id)))
            .collect())
    }

    pub(super) async fn topics_within(
        &self,
        names: &BTreeSet<String>,
        deadline: Deadline,
    ) -> Result<BTreeMap<String, TopicLookup>, AdminError> {
        let lookups = self.lookups(names, deadline).await?;
        lookups
            .into_iter()
            .map(|(name, lookup)| lookup.map(|lookup| (name, lookup)))
            .collect()
    }

    /// Returns a result per topic, so that one failed lookup does not fail the others.
    pub(super) async fn topic_results(
        &self,
        names: &BTreeSet<String>,
    ) -> Result<Lookups, AdminError> {
        self.lookups(names, self.deadline()).await
    }

    async fn lookups(
        &self,
        names: &BTreeSet<String>,
        deadline: Deadline,
    ) -> Result<Lookups, AdminError> {
        if names.is_empty() {
            return Ok(BTreeMap::new());
        }
        let response = self.metadata_of(names, deadline).await?;
        let named = response
            .topics
            .into_iter()
            .filter_map(|topic| Some((topic.name.as_ref()?.to_string(), topic)));
        let mut topics: BTreeMap<_, _> = named.collect();
        let take = |name: &String| match topics.remove(name) {
            Some(topic) => (name.clone(), to_lookup(name, topic)),
            None => (name.clone(), Err(omitted(name))),
        };
        Ok(names.iter().map(take).collect())
    }

    pub(super) async fn metadata_of(
        &self,
        names: &BTreeSet<String>,
        deadline: Deadline,
    ) -> Result<MetadataResponse, ConnectionError> {
        let requested = names
            .iter()
            .map(|name| MetadataRequestTopic::default().with_name(Some(topic_name(name))));
        let request = MetadataRequest::default()
            .with_topics(Some(requested.collect()))
            .with_allow_auto_topic_creation(false)
            .with_include_topic_authorized_operations(true);
        let is_final = |response: &MetadataResponse| {
            // Do not retry for a leaderless topic, because it may stay leaderless.
            response
                .topics
                .iter()
                .all(|topic| has_leader_error(topic) || is_final_code(topic.error_code))
        };
        let response = self
            .connection
            .request_until(Route::Any, &request, deadline, is_final)
            .await?;
        self.connection.cache_brokers(&response);
        self.connection.cache_leaders(&response);
        Ok(response)
    }
}

/// Lookup results by topic name.
type Lookups = BTreeMap<String, Result<TopicLookup, AdminError>>;

fn omitted(topic: &str) -> AdminError {
    AdminError::IncompleteResponse {
        action: "look up topics".into(),
        what: format!("topic {topic}"),
    }
}

fn to_lookup(name: &str, topic: MetadataResponseTopic) -> Result<TopicLookup, AdminError> {
    match BrokerError::from_code(topic.error_code, None) {
        // The ledger, fencing and the detection of recreated topics all rest on IDs.
        None if topic.topic_id.is_nil() => Err(AdminError::IncompleteResponse {
            action: format!(
                "look up topic {name}. With ZooKeeper, set inter.broker.protocol.version to 2.8 \
                 or later"
            ),
            what: "the topic ID".into(),
        }),
        None => Ok(TopicLookup::Found(read_topic(name, topic))),
        Some(_) if has_leader_error(&topic) => Ok(TopicLookup::Found(read_topic(name, topic))),
        Some(broker_error) if broker_error.is_unknown() => Ok(TopicLookup::Missing),
        Some(broker_error) if broker_error.is_not_authorized() => Ok(TopicLookup::NotAuthorized),
        Some(broker_error) if broker_error.code == INVALID_TOPIC => Ok(TopicLookup::Invalid),
        Some(broker_error) => Err(AdminError::rejected(
            format!("look up topic {name}"),
            "Describe on it",
            broker_error,
        )),
    }
}

/// Whether the topic exists but has a partition without a leader.
fn has_leader_error(topic: &MetadataResponseTopic) -> bool {
    topic.error_code == LEADER_NOT_AVAILABLE && !topic.partitions.is_empty()
}

fn read_topic(name: &str, topic: MetadataResponseTopic) -> Topic {
    let mut partitions: Vec<Partition> = topic.partitions.iter().map(read_partition).collect();
    partitions.sort_by_key(|partition| partition.id);
    let operations = Operations::from_bits(topic.topic_authorized_operations);
    Topic {
        name: name.into(),
        id: topic.topic_id,
        partitions,
        operations,
    }
}

fn read_partition(partition: &MetadataResponsePartition) -> Partition {
    Partition {
        id: partition.partition_index,
        leader: Some(partition.leader_id.0).filter(|id| *id >= 0),
        replicas: partition.replica_nodes.iter().map(|id| id.0).collect(),
        isr: partition.isr_nodes.iter().map(|id| id.0).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_decode_from_acl_bits() {
        assert_eq!(
            Operations::from_bits(0b1101_1111_1000),
            Operations {
                read: true,
                write: true
            }
        );
        assert_eq!(
            Operations::from_bits(1 << 3 | 1 << 8),
            Operations {
                read: true,
                write: false
            }
        );
    }

    #[test]
    fn distinguishes_missing_from_unauthorized() {
        assert!(
            to_lookup("t", MetadataResponseTopic::default())
                .unwrap_err()
                .to_string()
                .contains("the topic ID")
        );
        let topic = MetadataResponseTopic::default().with_topic_id(TopicId::max());
        let lookup = |code| to_lookup("t", topic.clone().with_error_code(code));
        assert_eq!(lookup(3).unwrap(), TopicLookup::Missing);
        assert_eq!(lookup(29).unwrap(), TopicLookup::NotAuthorized);
        assert_eq!(lookup(17).unwrap(), TopicLookup::Invalid);
        assert!(lookup(0).unwrap().found().is_some());
        assert_eq!(
            lookup(-1).unwrap_err().to_string(),
            "Kafka refused to look up topic t: UNKNOWN_SERVER_ERROR"
        );
    }
}
