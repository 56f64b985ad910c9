//! What a plan is made from. No I/O.

use super::cluster::ClusterFacts;
use super::related_objects::Peer;
use crate::connect::ConnectError;
use crate::controllers::share_group_dlq::strimzi::client::{KafkaTopicError, Resource};
use crate::kafka::admin::{AdminError, Configs, Refusal, TopicLookup};
use crate::kafka::{Span, TopicId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Everything a plan is made from, besides the object itself.
#[derive(Clone, Debug)]
pub struct Observed {
    pub kafka: KafkaSeen,
    /// Other objects that want the same group of the same cluster, or use the same topic.
    pub peers: Vec<Peer>,
    pub recent: Recent,
    pub required_prefix: String,
    /// In milliseconds since the epoch.
    pub now: i64,
}

/// What is remembered. Of what Redrive itself changed a moment ago brokers may still answer what was before.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recent {
    pub topic: bool,
    pub group: bool,
    /// The topic that Kafka was asked to create without an answer: one of the name that is there then is that.
    pub creation: Option<String>,
    /// When the last look at Kafka before this one began, in milliseconds since the epoch: what it saw was so then.
    pub look: Option<i64>,
    /// Whether topic and group were as this spec declares when they could last be looked at.
    pub in_order: InOrder,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InOrder {
    pub topic: bool,
    pub group: bool,
}

#[derive(Clone, Debug)]
pub enum KafkaSeen {
    /// There is nothing to connect with.
    NotAsked(ConnectError),
    Trouble(Arc<AdminError>),
    Seen(Box<Seen>),
}

/// What Kafka answered.
#[derive(Clone, Debug)]
pub struct Seen {
    pub cluster: Arc<ClusterFacts>,
    pub topic_name: String,
    pub topic: TopicLookup,
    /// Looked for only where `spec.topic.provisioner` asks for one.
    pub kafka_topic: Option<Result<Resource, KafkaTopicError>>,
    /// The KafkaTopic by which a topic operator has a topic that Redrive is to change by itself. Looked for only before that.
    pub managed_by: Option<String>,
    pub topic_configs: Option<Result<Configs, Refusal>>,
    /// Whose the topic is, by the ledger.
    pub mark: Mark,
    /// Looked for only where the topic may have to be deleted.
    pub users: Option<Users>,
    pub group_configs: Result<Configs, Refusal>,
    /// Why Kafka would not take what the spec asks of the group beyond its dead letters.
    pub group_refusal: Option<Refusal>,
    /// The topics the group has offsets for or members reading.
    pub sources: BTreeSet<String>,
    /// Why these may not be known.
    pub hidden_sources: Option<String>,
    /// Of those that may be looked at: size and retention. Nothing of one that is deleted.
    pub source_configs: BTreeMap<String, Configs>,
    /// Of those that may be looked at.
    pub source_ids: BTreeMap<String, TopicId>,
    /// `None` while a partition can't tell.
    pub backlog: Option<Letters>,
}

impl Seen {
    /// Whether the KafkaTopic was made for the object: then so was the topic.
    pub fn has_own_kafka_topic(&self) -> bool {
        matches!(&self.kafka_topic, Some(Ok(Resource::Found { topic, .. })) if topic.is_ours)
    }
}

/// Whose a dead-letter topic is, by the ledger.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mark {
    /// It can't be read, or took no entry a while ago: then only the status knows.
    #[default]
    Unknown,
    /// It does not say that the topic is Redrive's.
    Absent,
    Created,
    Adopted,
}

/// The groups that are set to send their dead letters to the topic, whether anybody has joined them yet or not.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Users {
    pub groups: BTreeSet<String>,
    /// Why there may be more of them than that.
    pub hidden: Option<String>,
}

/// The records between log start and end of the topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Letters {
    pub messages: i64,
    /// From log start to end, of every partition.
    pub spans: Vec<Span>,
    /// Of these, neither sent nor dismissed by any replay. `None` where the ledger can't tell.
    pub not_replayed: Option<i64>,
    /// The part of them that Kafka deletes before long.
    pub going: Vec<Span>,
    /// Of that part, neither sent nor dismissed. `None` where the ledger can't tell, or there is none.
    pub not_replayed_going: Option<i64>,
    /// In milliseconds since the epoch.
    pub oldest: Option<i64>,
    pub oldest_open: Option<i64>,
    pub newest: Option<i64>,
    /// How many came in the last hour.
    pub last_hour: Option<i64>,
}
