//! The model of a Kafka cluster: plain state that changes with each request and as time advances.

pub mod configs;
pub mod consumer_group;
mod describe;
pub mod downstream;
mod fetch;
pub mod headers;
pub mod log;
mod produce;
pub mod share_group;
mod topics;
pub mod transactions;
pub mod wire;

use self::configs::Configs;
use self::consumer_group::ConsumerGroup;
use self::log::{Log, record};
use self::share_group::{RecordPosition, ShareGroup};
use self::transactions::Coordinator;
use super::rng::Rng;
use super::system::{EPOCH, Millis};
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::records::Record;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// What the two kinds of edit append to a value.
pub const RULE_MARK: char = '!';
pub const NEW_VALUE_MARK: char = '?';
pub const ADDRESS: (&str, u16) = ("kafka.invalid", 9092);
pub const CLUSTER: &str = "model";
pub const GROUP: &str = "billing";
/// A group that reads the same topic and writes to the same dead-letter topic. Only some runs have
/// it.
pub const OTHER_GROUP: &str = "shipping";
pub const SOURCE: &str = "orders";
/// A topic that only [`GROUP`] reads. Only some runs have it.
pub const REPLAY_TOPIC: &str = "orders.billing.replay";
pub const DEAD_LETTERS: &str = "dlq.billing";
/// A replay target that no group consumes.
pub const ARCHIVE: &str = "archive";
pub const LEDGER: &str = "redrive.ledger";

pub struct ModelTopic {
    pub name: String,
    pub id: Uuid,
    pub created: Millis,
    pub partitions: Vec<Log>,
    pub configs: Configs,
}

/// What is wrong with one topic.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum TopicFault {
    /// The batches fail their checksums.
    Damaged,
    Leaderless,
    /// The offsets can be listed, but no fetch returns a record.
    Stalled,
}

/// A change that a request made to a topic or to the configs of a group.
pub enum AdminChange {
    Created(Uuid),
    Altered(Uuid),
    Deleted(Uuid),
    Group(String),
}

pub struct Kafka {
    pub now: Millis,
    /// The address of broker 0. The other brokers use the following ports.
    pub address: (&'static str, u16),
    /// Whether each broker is up.
    pub brokers: Vec<bool>,
    /// The broker that coordinates the transactions and the groups.
    pub coordinator: i32,
    pub topics: BTreeMap<String, ModelTopic>,
    /// Deleted topics, which the invariants need because the records written to them still count as
    /// sent.
    pub deleted: Vec<ModelTopic>,
    pub transactions: Coordinator,
    pub group: ShareGroup,
    pub other_group: Option<ShareGroup>,
    /// By default, a cluster with consumer groups has no share groups, like Kafka 3.9.
    pub consumer_groups: BTreeMap<String, ConsumerGroup>,
    /// The share groups of a cluster that supports both types of group. Only some runs set it.
    pub share_group_ids: Option<&'static [&'static str]>,
    /// Each time that the consumer of [`GROUP`] processed a record successfully. This is for the
    /// oracle.
    pub processed: Vec<(RecordPosition, Millis)>,
    /// Consumers receive a record only this long after its timestamp.
    pub lag: Option<Millis>,
    /// What the consumer of [`GROUP`] calls for each record. Only some runs have it.
    pub downstream: Option<downstream::Downstream>,
    pub group_configs: BTreeMap<String, Configs>,
    pub broker_configs: Configs,
    pub changes: Vec<AdminChange>,
    pub quota: Option<wire::Quota>,
    pub topic_faults: BTreeMap<String, TopicFault>,
    /// Leaders reject every plain idempotent batch with this error, even a duplicate.
    pub rejection: Option<ResponseError>,
    /// The values that were rejected as too large in a batch of their own. This is for the oracle.
    pub oversized: BTreeSet<Option<Bytes>>,
    /// Leaders append every plain idempotent batch, and then respond with this error.
    pub error_after_append: Option<ResponseError>,
    /// How old the timestamps of the application's new records are.
    pub record_age: Millis,
    /// Events that have not been written to the trace yet.
    pub events: Vec<String>,
    produced: u32,
    rng: Rng,
}

impl Kafka {
    pub fn new(brokers: usize, rng: Rng) -> Self {
        Self {
            now: 0,
            address: ADDRESS,
            brokers: vec![true; brokers],
            coordinator: 0,
            topics: BTreeMap::new(),
            deleted: Vec::new(),
            transactions: Coordinator::default(),
            group: ShareGroup::default(),
            other_group: None,
            consumer_groups: BTreeMap::new(),
            share_group_ids: None,
            processed: Vec::new(),
            lag: None,
            downstream: None,
            group_configs: BTreeMap::new(),
            broker_configs: Configs::new(),
            changes: Vec::new(),
            quota: None,
            topic_faults: BTreeMap::new(),
            rejection: None,
            oversized: BTreeSet::new(),
            error_after_append: None,
            record_age: 0,
            events: Vec::new(),
            produced: 0,
            rng,
        }
    }

    pub fn advance(&mut self, now: Millis) {
        self.now = now;
        if self.is_up(self.coordinator) {
            self.advance_transactions();
            self.group_ids()
                .iter()
                .for_each(|group| self.consume(group));
        }
    }

    /// Creates a topic, replacing any existing topic of that name.
    pub fn create_topic(&mut self, name: &str, partitions: usize) -> &mut ModelTopic {
        let id = Uuid::from_u64_pair(self.rng.next_u64(), self.rng.next_u64());
        let partitions = (0..partitions).map(|_| Log::led_by(self.elect())).collect();
        let topic = ModelTopic {
            name: name.into(),
            id,
            created: self.now,
            partitions,
            configs: Configs::new(),
        };
        self.delete_topic(name);
        self.topics.entry(name.into()).or_insert(topic)
    }

    pub fn delete_topic(&mut self, name: &str) {
        self.deleted.extend(self.topics.remove(name));
    }

    /// Finds a topic, even if it was deleted.
    pub fn topic_by_id(&self, id: Uuid) -> &ModelTopic {
        self.topics
            .values()
            .chain(&self.deleted)
            .find(|topic| topic.id == id)
            .expect("the topic existed")
    }

    /// Finds a record, even if it was deleted.
    pub fn record_at(&self, (topic, partition, offset): RecordPosition) -> &Record {
        let mut records = self.topic_by_id(topic).partitions[partition].records_from(offset);
        records
            .find(|record| record.offset == offset)
            .expect("the record existed")
    }

    pub fn is_behind_lag(&self, record: &Record) -> bool {
        self.lag
            .is_some_and(|lag| record.timestamp + lag > EPOCH + self.now)
    }

    pub fn was_recreated(&self, name: &str) -> bool {
        self.deleted.iter().any(|topic| topic.name == name)
    }

    /// Writes a record with a unique value to the source topic, as an application would.
    pub fn produce(&mut self) {
        self.produce_with_headers(&[]);
    }

    pub fn produce_with_headers(&mut self, names: &[&str]) {
        self.produced += 1;
        let mut record = record(
            Some(format!("m{}", self.produced).into()),
            self.now - self.record_age,
        );
        record.headers.extend(
            names
                .iter()
                .map(|name| (wire::text(name), Some("text".into()))),
        );
        let partition = self.rng.index(self.topics[SOURCE].partitions.len());
        self.logs(SOURCE)[partition].append_plain(record);
    }

    pub fn logs(&mut self, topic: &str) -> &mut [Log] {
        self.topics
            .get_mut(topic)
            .map_or(&mut [], |topic| &mut topic.partitions)
    }

    pub fn is_up(&self, broker: i32) -> bool {
        self.brokers[broker as usize]
    }

    /// Re-elects all partition leaders and the coordinator. Elections are clean, so no record is
    /// lost.
    pub fn move_leaders(&mut self) {
        let mut topics = std::mem::take(&mut self.topics);
        topics
            .values_mut()
            .flat_map(|topic| &mut topic.partitions)
            .for_each(|log| log.leader = self.elect());
        self.topics = topics;
        self.coordinator = self.elect();
    }

    fn elect(&mut self) -> i32 {
        let live = self.live_brokers();
        if live.is_empty() {
            0
        } else {
            self.rng.pick(&live)
        }
    }

    fn live_brokers(&self) -> Vec<i32> {
        (0..self.brokers.len() as i32)
            .filter(|broker| self.is_up(*broker))
            .collect()
    }

    fn log_at(&self, broker: i32, topic: &str, partition: i32) -> Result<&Log, ResponseError> {
        let log = self
            .topics
            .get(topic)
            .and_then(|topic| topic.partitions.get(partition as usize));
        let log = log.ok_or(ResponseError::UnknownTopicOrPartition)?;
        if log.leader == broker && !self.has_fault(topic, TopicFault::Leaderless) {
            Ok(log)
        } else {
            Err(ResponseError::NotLeaderOrFollower)
        }
    }

    fn has_fault(&self, topic: &str, fault: TopicFault) -> bool {
        self.topic_faults.get(topic) == Some(&fault)
    }

    fn check_coordinator(&self, broker: i32) -> Result<(), ResponseError> {
        if self.coordinator == broker {
            Ok(())
        } else {
            Err(ResponseError::NotCoordinator)
        }
    }
}

/// Returns the value that the application wrote, which identifies the message.
pub fn unedited(value: &Option<Bytes>) -> Option<Bytes> {
    let value = value.as_ref()?;
    let first_mark = value
        .iter()
        .position(|byte| [RULE_MARK, NEW_VALUE_MARK].contains(&char::from(*byte)));
    Some(value.slice(..first_mark.unwrap_or(value.len())))
}
