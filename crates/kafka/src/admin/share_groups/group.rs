//! A share group as Kafka describes it.

use crate::TopicPartition;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareGroup {
    /// Increases whenever a member joins or leaves.
    pub epoch: i32,
    pub members: Vec<Member>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub client_id: String,
    pub partitions: Vec<TopicPartition>,
}
