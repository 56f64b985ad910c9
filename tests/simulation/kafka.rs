//! The model of a Kafka cluster: plain state, changed by one request at a time and by the passing of time.

pub mod configs;
mod describe;
pub mod log;
mod fetch;
pub mod share_group;
mod topics;
pub mod transactions;
pub mod wire;
mod produce;

use self::configs::Configs;
use self::log::{Log, record};
use self::share_group::ShareGroup;
use self::transactions::Coordinator;
use super::rng::Dice;
use super::system::Millis;
use kafka_protocol::ResponseError;
use std::collections::BTreeMap;
use uuid::Uuid;

pub const ADDRESS: (&str, u16) = ("kafka.invalid", 9092);
pub const CLUSTER: &str = "model";
pub const GROUP: &str = "billing";
pub const SOURCE: &str = "orders";
pub const DEAD_LETTERS: &str = "dlq.billing";
/// A target that no group reads.
pub const ARCHIVE: &str = "archive";
pub const LEDGER: &str = "redrive.ledger";

pub struct Topic {
    pub name: String,
    pub id: Uuid,
    pub created: Millis,
    pub partitions: Vec<Log>,
    pub configs: Configs,
}

/// What a request has done to a topic, or to the configs of a group.
pub enum Change {
    Created(Uuid),
    Altered(Uuid),
    Deleted(Uuid),
    Group(String),
}

pub struct Kafka {
    pub now: Millis,
    /// Of broker 0; the ports of the others follow.
    pub address: (&'static str, u16),
    /// Whether each is up.
    pub brokers: Vec<bool>,
    /// The broker that coordinates the transactions and the group.
    pub coordinator: i32,
    pub topics: BTreeMap<String, Topic>,
    /// Kept for the invariants: what was sent there was sent.
    pub deleted: Vec<Topic>,
    pub transactions: Coordinator,
    pub group: ShareGroup,
    pub group_configs: BTreeMap<String, Configs>,
    pub broker_configs: Configs,
    pub changes: Vec<Change>,
    pub quota: Option<wire::Quota>,
    /// What has happened, for the story.
    pub news: Vec<String>,
    produced: u32,
    dice: Dice,
}

impl Kafka {
    pub fn new(brokers: usize, dice: Dice) -> Self {
        Self {
            now: 0,
            address: ADDRESS,
            brokers: vec![true; brokers],
            coordinator: 0,
            topics: BTreeMap::new(),
            deleted: Vec::new(),
            transactions: Coordinator::default(),
            group: ShareGroup::default(),
            group_configs: BTreeMap::new(),
            broker_configs: Configs::new(),
            changes: Vec::new(),
            quota: None,
            news: Vec::new(),
            produced: 0,
            dice,
        }
    }

    pub fn advance(&mut self, now: Millis) {
        self.now = now;
        if self.is_up(self.coordinator) {
            self.tend_transactions();
            self.consume();
        }
    }

    /// In place of the one that has the name.
    pub fn create_topic(&mut self, name: &str, partitions: usize) -> &mut Topic {
        let id = Uuid::from_u64_pair(self.dice.bits(), self.dice.bits());
        let partitions = (0..partitions).map(|_| Log::led_by(self.elect())).collect();
        let topic = Topic { name: name.into(), id, created: self.now, partitions, configs: Configs::new() };
        self.delete_topic(name);
        self.topics.entry(name.into()).or_insert(topic)
    }

    pub fn delete_topic(&mut self, name: &str) {
        self.deleted.extend(self.topics.remove(name));
    }

    /// Also one that is deleted.
    pub fn topic_by_id(&self, id: Uuid) -> &Topic {
        self.topics.values().chain(&self.deleted).find(|topic| topic.id == id).expect("a topic that there was")
    }

    pub fn was_made_anew(&self, name: &str) -> bool {
        self.deleted.iter().any(|topic| topic.name == name)
    }

    /// Writes a record to the source topic as an application does. No two have the same value.
    pub fn produce(&mut self) {
        self.produced += 1;
        let record = record(Some(format!("m{}", self.produced).into()), self.now);
        let partition = self.dice.index(self.topics[SOURCE].partitions.len());
        self.logs(SOURCE)[partition].append_plain(record);
    }

    pub fn logs(&mut self, topic: &str) -> &mut [Log] {
        self.topics.get_mut(topic).map_or(&mut [], |topic| &mut topic.partitions)
    }

    pub fn is_up(&self, broker: i32) -> bool {
        self.brokers[broker as usize]
    }

    /// Elects all leaders and the coordinator anew. Elections are clean: no record is lost.
    pub fn move_leaders(&mut self) {
        let mut topics = std::mem::take(&mut self.topics);
        topics.values_mut().flat_map(|topic| &mut topic.partitions).for_each(|log| log.leader = self.elect());
        (self.topics, self.coordinator) = (topics, self.elect());
    }

    fn elect(&mut self) -> i32 {
        let live = self.live_brokers();
        if live.is_empty() { 0 } else { self.dice.pick(&live) }
    }

    fn live_brokers(&self) -> Vec<i32> {
        (0..self.brokers.len() as i32).filter(|broker| self.is_up(*broker)).collect()
    }

    fn log_at(&self, broker: i32, topic: &str, partition: i32) -> Result<&Log, ResponseError> {
        let log = self.topics.get(topic).and_then(|topic| topic.partitions.get(partition as usize));
        let log = log.ok_or(ResponseError::UnknownTopicOrPartition)?;
        if log.leader == broker { Ok(log) } else { Err(ResponseError::NotLeaderOrFollower) }
    }

    fn coordinates(&self, broker: i32) -> Result<(), ResponseError> {
        if self.coordinator == broker { Ok(()) } else { Err(ResponseError::NotCoordinator) }
    }
}
