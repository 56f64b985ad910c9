//! The cache of partition leaders.

use super::Connection;
use crate::{TopicId, TopicPartition};
use kafka_protocol::messages::MetadataResponse;

impl Connection {
    pub fn leader_of(&self, partition: &TopicPartition) -> Option<i32> {
        self.cache()
            .leaders
            .get(partition)
            .map(|(leader, _)| *leader)
    }

    /// The topic's ID when the partition's leader was cached.
    pub fn topic_id_of(&self, partition: &TopicPartition) -> Option<TopicId> {
        self.cache().leaders.get(partition).map(|(_, id)| *id)
    }

    /// Caches the partition leaders from a Metadata response.
    pub fn cache_leaders(&self, response: &MetadataResponse) {
        let mut cache = self.cache();
        for topic in &response.topics {
            let Some(name) = &topic.name else { continue };
            for partition in &topic.partitions {
                let tp = TopicPartition::new(name.as_str(), partition.partition_index);
                let leader = partition.leader_id.0;
                if leader >= 0 {
                    cache.leaders.insert(tp, (leader, topic.topic_id));
                } else {
                    cache.leaders.remove(&tp);
                }
            }
        }
    }

    pub fn invalidate_leader(&self, partition: &TopicPartition) {
        self.cache().leaders.remove(partition);
    }
}
