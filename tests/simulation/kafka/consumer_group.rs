//! Consumer groups as their coordinator sees them: members and committed offsets.

use super::Kafka;
use super::wire::{code, text};
use bytes::{BufMut, Bytes};
use kafka_protocol::ResponseError::GroupIdNotFound;
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Encodable, StrBytes};
use std::collections::BTreeMap;

/// The group types of the classic protocol and of KIP-848.
pub const CLASSIC: &str = "classic";
pub const CONSUMER: &str = "consumer";

/// A group with at most one member.
pub struct ConsumerGroup {
    pub protocol: &'static str,
    pub is_empty: bool,
    /// Each restart gives the member a new ID.
    pub restarts: u32,
    /// The commits in each topic that the group is subscribed to, by partition.
    pub committed: BTreeMap<String, BTreeMap<usize, i64>>,
}

impl ConsumerGroup {
    pub fn new(protocol: &'static str, topic: &str) -> Self {
        Self {
            protocol,
            is_empty: false,
            restarts: 0,
            committed: BTreeMap::from([(topic.into(), BTreeMap::new())]),
        }
    }

    pub fn commit(&mut self, topic: &str, partition: usize, offset: i64) {
        self.committed
            .get_mut(topic)
            .expect("a subscribed topic")
            .insert(partition, offset);
    }

    pub fn set_empty(&mut self, is_empty: bool) {
        self.restarts += u32::from(self.is_empty && !is_empty);
        self.is_empty = is_empty;
    }

    fn member_id(&self) -> StrBytes {
        text(&format!("member-{}", self.restarts))
    }

    pub(super) fn state(&self) -> &'static str {
        if self.is_empty { "Empty" } else { "Stable" }
    }

    fn subscription(&self) -> Bytes {
        encode_with_version(
            &ConsumerProtocolSubscription::default()
                .with_topics(self.committed.keys().map(|topic| text(topic)).collect()),
        )
    }

    fn assignment(&self, kafka: &Kafka) -> Bytes {
        let assigned = self.committed.keys().map(|topic| {
            consumer_protocol_assignment::TopicPartition::default()
                .with_topic(text(topic).into())
                .with_partitions(kafka.partition_ids(topic))
        });
        encode_with_version(
            &ConsumerProtocolAssignment::default().with_assigned_partitions(assigned.collect()),
        )
    }
}

fn encode_with_version(message: &impl Encodable) -> Bytes {
    let version = 0;
    let mut out = Vec::new();
    out.put_i16(version);
    message
        .encode(&mut out, version)
        .expect("the message encodes");
    out.into()
}

impl Kafka {
    pub fn alter_consumer_offset(&mut self, id: &str, topic: &str, partition: usize, offset: i64) {
        let group = self.consumer_groups.get_mut(id).expect("the group");
        assert!(
            group.is_empty,
            "Kafka alters only the offsets of an empty group"
        );
        group.commit(topic, partition, offset);
    }

    pub(super) fn committed_offsets(
        &self,
        broker: i32,
        request: &OffsetFetchRequest,
    ) -> OffsetFetchResponse {
        let groups = request.groups.iter().map(|requested| {
            let mut response = OffsetFetchResponseGroup::default()
                .with_group_id(requested.group_id.clone())
                .with_error_code(code(&self.check_coordinator(broker)));
            let Some(group) = self.consumer_groups.get(requested.group_id.as_str()) else {
                return response;
            };
            assert!(
                requested.topics.is_none(),
                "the model returns only the offsets of all topics"
            );
            for (topic, committed) in &group.committed {
                if response.error_code != 0 || committed.is_empty() {
                    continue;
                }
                let partitions = committed.iter().map(|(partition, offset)| {
                    OffsetFetchResponsePartitions::default()
                        .with_partition_index(*partition as i32)
                        .with_committed_offset(*offset)
                });
                let topic = OffsetFetchResponseTopics::default().with_name(text(topic).into());
                response
                    .topics
                    .push(topic.with_partitions(partitions.collect()));
            }
            response
        });
        OffsetFetchResponse::default().with_groups(groups.collect())
    }

    /// Up to version 5, a group that is unknown or has another type is described as `Dead`, without
    /// an error.
    pub(super) fn describe_classic_groups(
        &self,
        broker: i32,
        request: &DescribeGroupsRequest,
    ) -> DescribeGroupsResponse {
        let groups = request.groups.iter().map(|id| {
            let mut response = describe_groups_response::DescribedGroup::default()
                .with_group_id(id.clone())
                .with_error_code(code(&self.check_coordinator(broker)));
            let Some(group) = self.group_of_protocol(id, CLASSIC) else {
                return response.with_group_state(text("Dead"));
            };
            if !group.is_empty {
                let member = describe_groups_response::DescribedGroupMember::default()
                    .with_member_id(group.member_id());
                response.members.push(
                    member
                        .with_member_metadata(group.subscription())
                        .with_member_assignment(group.assignment(self)),
                );
            }
            response
                .with_protocol_type(text("consumer"))
                .with_group_state(text(group.state()))
        });
        DescribeGroupsResponse::default().with_groups(groups.collect())
    }

    pub(super) fn describe_consumer_groups(
        &self,
        broker: i32,
        request: &ConsumerGroupDescribeRequest,
    ) -> ConsumerGroupDescribeResponse {
        let groups = request.group_ids.iter().map(|id| {
            let group = self
                .check_coordinator(broker)
                .and_then(|()| self.group_of_protocol(id, CONSUMER).ok_or(GroupIdNotFound));
            let mut response = consumer_group_describe_response::DescribedGroup::default()
                .with_group_id(id.clone())
                .with_error_code(code(&group));
            let Ok(group) = group else { return response };
            if !group.is_empty {
                let member = consumer_group_describe_response::Member::default()
                    .with_member_id(group.member_id());
                let assigned = group.committed.keys().map(|topic| {
                    consumer_group_describe_response::TopicPartitions::default()
                        .with_topic_id(self.topics[topic].id)
                        .with_topic_name(text(topic).into())
                        .with_partitions(self.partition_ids(topic))
                });
                let assignment = consumer_group_describe_response::Assignment::default()
                    .with_topic_partitions(assigned.collect());
                let member = member.with_assignment(assignment);
                let topics = group.committed.keys().map(|topic| text(topic).into());
                response
                    .members
                    .push(member.with_subscribed_topic_names(topics.collect()));
            }
            response.with_group_state(text(group.state()))
        });
        ConsumerGroupDescribeResponse::default().with_groups(groups.collect())
    }

    fn group_of_protocol(&self, id: &str, protocol: &str) -> Option<&ConsumerGroup> {
        self.consumer_groups
            .get(id)
            .filter(|group| group.protocol == protocol)
    }
}
