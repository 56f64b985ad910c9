//! Which brokers lead partitions, as far as was heard: asked again where that proves wrong.

use super::Connection;
use crate::{TopicId, TopicPartition};
use kafka_protocol::messages::MetadataResponse;

impl Connection {
    pub fn leader_of(&self, partition: &TopicPartition) -> Option<i32> {
        self.known().leaders.get(partition).map(|(leader, _)| *leader)
    }

    /// The id that its topic had when its leader was heard of.
    pub fn topic_id_of(&self, partition: &TopicPartition) -> Option<TopicId> {
        self.known().leaders.get(partition).map(|(_, id)| *id)
    }

    /// Takes the leaders of the topics' partitions from an answer to Metadata.
    pub fn learn_leaders(&self, answer: &MetadataResponse) {
        let mut known = self.known();
        for topic in &answer.topics {
            let Some(name) = &topic.name else { continue };
            for partition in &topic.partitions {
                let (at, leader) =
                    (TopicPartition::new(name.as_str(), partition.partition_index), partition.leader_id.0);
                match leader {
                    0.. => drop(known.leaders.insert(at, (leader, topic.topic_id))),
                    _ => drop(known.leaders.remove(&at)),
                }
            }
        }
    }

    pub fn forget_leader(&self, of: &TopicPartition) {
        self.known().leaders.remove(of);
    }
}
