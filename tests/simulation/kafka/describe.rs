//! Handles the requests that describe brokers, topics and the share groups.

use super::log::Log;
use super::share_group::ShareGroup;
use super::wire::{code, text};
use super::{CLUSTER, Kafka, TopicFault};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
};
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::share_group_describe_response::{
    Assignment, DescribedGroup, Member, TopicPartitions,
};
use kafka_protocol::messages::*;

impl Kafka {
    pub(super) fn metadata(&self, request: &MetadataRequest) -> MetadataResponse {
        let (host, port) = self.address;
        let broker = |id: i32| {
            MetadataResponseBroker::default()
                .with_node_id(id.into())
                .with_host(text(host))
                .with_port(i32::from(port) + id)
        };
        let names: Vec<TopicName> = match &request.topics {
            Some(topics) => topics
                .iter()
                .filter_map(|topic| topic.name.clone())
                .collect(),
            None => self.topics.keys().map(|name| text(name).into()).collect(),
        };
        MetadataResponse::default()
            .with_cluster_id(Some(text(CLUSTER)))
            .with_controller_id(self.live_brokers()[0].into())
            .with_brokers(self.live_brokers().into_iter().map(broker).collect())
            .with_topics(
                names
                    .iter()
                    .map(|name| self.describe_topic(name).with_name(Some(name.clone())))
                    .collect(),
            )
    }

    fn describe_topic(&self, name: &str) -> MetadataResponseTopic {
        let Some(topic) = self.topics.get(name) else {
            return MetadataResponseTopic::default()
                .with_error_code(ResponseError::UnknownTopicOrPartition.code());
        };
        let partition = |(log, index): (&Log, i32)| {
            MetadataResponsePartition::default()
                .with_partition_index(index)
                .with_leader_id(BrokerId(
                    if self.is_up(log.leader) && !self.has_fault(name, TopicFault::Leaderless) {
                        log.leader
                    } else {
                        -1
                    },
                ))
                .with_replica_nodes(vec![log.leader.into()])
                .with_isr_nodes(vec![log.leader.into()])
        };
        MetadataResponseTopic::default()
            .with_topic_id(topic.id)
            .with_topic_authorized_operations(i32::MAX)
            .with_partitions(topic.partitions.iter().zip(0..).map(partition).collect())
    }

    pub(super) fn find_coordinator(
        &self,
        request: &FindCoordinatorRequest,
    ) -> FindCoordinatorResponse {
        let error = if self.is_up(self.coordinator) {
            0
        } else {
            ResponseError::CoordinatorNotAvailable.code()
        };
        let coordinator = find_coordinator_response::Coordinator::default()
            .with_node_id(self.coordinator.into())
            .with_error_code(error);
        let coordinators = request
            .coordinator_keys
            .iter()
            .map(|key| coordinator.clone().with_key(key.clone()));
        FindCoordinatorResponse::default().with_coordinators(coordinators.collect())
    }

    pub(super) fn list_groups(&self, broker: i32) -> ListGroupsResponse {
        if broker != self.coordinator {
            return ListGroupsResponse::default();
        }
        let listed = |id: &str, kind: &str| {
            list_groups_response::ListedGroup::default()
                .with_group_id(text(id).into())
                .with_group_type(text(kind))
        };
        let share = self.group_ids().iter().map(|id| listed(id, "share"));
        let consumer = self.consumer_groups.iter().map(|(id, group)| {
            listed(id, group.protocol)
                .with_protocol_type(text("consumer"))
                .with_group_state(text(group.state()))
        });
        ListGroupsResponse::default().with_groups(share.chain(consumer).collect())
    }

    pub(super) fn describe_group(
        &self,
        broker: i32,
        request: &ShareGroupDescribeRequest,
    ) -> ShareGroupDescribeResponse {
        self.group.times_described.update(|count| count + 1);
        let described = |id: &GroupId| {
            if !self.group_ids().contains(&id.as_str()) {
                let error = self
                    .check_coordinator(broker)
                    .err()
                    .unwrap_or(ResponseError::GroupIdNotFound);
                return DescribedGroup::default()
                    .with_group_id(id.clone())
                    .with_error_code(error.code());
            }
            let group = self.share_group(id);
            DescribedGroup::default()
                .with_group_id(id.clone())
                .with_error_code(code(&self.check_coordinator(broker)))
                .with_group_epoch(group.epoch)
                .with_members(if group.is_empty {
                    vec![]
                } else {
                    let count = group.workers.as_ref().map_or(1, |workers| workers.count());
                    (0..count).map(|index| self.member(group, index)).collect()
                })
        };
        ShareGroupDescribeResponse::default()
            .with_groups(request.group_ids.iter().map(described).collect())
    }

    /// A consumer that comes back is a new process, so it has a new member ID.
    fn member(&self, group: &ShareGroup, index: usize) -> Member {
        let assigned = |topic: &&str| {
            TopicPartitions::default()
                .with_topic_name(text(topic).into())
                .with_partitions(self.partition_ids(topic))
        };
        Member::default()
            .with_member_id(text(&format!("member-{}-{index}", group.epoch)))
            .with_assignment(
                Assignment::default()
                    .with_topic_partitions(group.topics().iter().map(assigned).collect()),
            )
    }

    pub(super) fn partition_ids(&self, topic: &str) -> Vec<i32> {
        (0..self.topics[topic].partitions.len() as i32).collect()
    }

    pub(super) fn share_offsets(
        &self,
        broker: i32,
        request: &DescribeShareGroupOffsetsRequest,
    ) -> DescribeShareGroupOffsetsResponse {
        let mut groups = Vec::new();
        for group in &request.groups {
            let topics = match &group.topics {
                _ if !self.group_ids().contains(&group.group_id.as_str()) => Vec::new(),
                Some(topics) => topics
                    .iter()
                    .map(|topic| (topic.topic_name.as_str(), topic.partitions.clone()))
                    .collect(),
                None => {
                    let topics = self.share_group(&group.group_id).topics().iter();
                    topics
                        .map(|topic| (*topic, self.partition_ids(topic)))
                        .collect()
                }
            };
            let topics = topics.iter().map(|(name, partitions)| {
                self.topic_share_offsets(&group.group_id, name, partitions)
            });
            groups.push(
                DescribeShareGroupOffsetsResponseGroup::default()
                    .with_group_id(group.group_id.clone())
                    .with_topics(topics.collect())
                    .with_error_code(code(&self.check_coordinator(broker))),
            );
        }
        DescribeShareGroupOffsetsResponse::default().with_groups(groups)
    }

    fn topic_share_offsets(
        &self,
        group: &str,
        name: &str,
        partitions: &[i32],
    ) -> DescribeShareGroupOffsetsResponseTopic {
        let group = self.share_group(group);
        let topic = &self.topics[name];
        let offsets = |&partition: &i32| {
            let index = partition as usize;
            let (start, lag) = group.offsets(topic.id, index, &topic.partitions[index]);
            DescribeShareGroupOffsetsResponsePartition::default()
                .with_partition_index(partition)
                .with_start_offset(start)
                .with_lag(lag)
        };
        DescribeShareGroupOffsetsResponseTopic::default()
            .with_topic_name(text(name).into())
            .with_topic_id(topic.id)
            .with_partitions(partitions.iter().map(offsets).collect())
    }
}
