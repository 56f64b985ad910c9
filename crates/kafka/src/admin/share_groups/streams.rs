//! Describes groups with `group.protocol=streams` (KIP-1071). Their members are assigned tasks, and
//! task 3 of a subtopology reads partition 3 of each of its source topics.

use super::by_group;
use super::members::{ByGroup, Members, existing_groups, lacks_protocol};
use crate::TopicPartition;
use crate::admin::{Admin, AdminError};
use crate::connection::{Deadline, group_id};
use kafka_protocol::messages::streams_group_describe_response::{DescribedGroup, Subtopology};
use kafka_protocol::messages::{StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};
use std::collections::{BTreeMap, BTreeSet};

impl Admin {
    /// Omits all groups if the brokers cannot describe this type.
    pub(super) async fn streams_members(
        &self,
        groups: &BTreeSet<String>,
        deadline: Deadline,
    ) -> Result<ByGroup, AdminError> {
        let request = |ids: &[String]| {
            StreamsGroupDescribeRequest::default()
                .with_group_ids(ids.iter().map(|id| group_id(id)).collect())
        };
        let split = |response: StreamsGroupDescribeResponse| {
            by_group(response.groups, |group| {
                (
                    &group.group_id,
                    group.error_code,
                    group.error_message.as_deref(),
                )
            })
        };
        let mut described = match self.request_groups(groups, deadline, request, split).await {
            Err(error) if lacks_protocol(&error) => return Ok(ByGroup::new()),
            described => existing_groups(described?, read_streams),
        };
        described.retain(|_, members| !members.as_ref().is_err_and(lacks_protocol));
        Ok(described)
    }

    /// A subtopology has as many tasks as its largest topic has partitions, so some tasks read
    /// nothing of a smaller one.
    pub(super) async fn without_missing_partitions(
        &self,
        mut owners: BTreeMap<TopicPartition, String>,
    ) -> Result<BTreeMap<TopicPartition, String>, AdminError> {
        let names = BTreeSet::from_iter(owners.keys().map(|at| at.topic.clone()));
        if names.len() > 1 {
            let topics = self.topics(&names).await?;
            owners.retain(|at, _| {
                let topic = topics.get(&at.topic).and_then(|lookup| lookup.found());
                topic.is_some_and(|topic| topic.partitions.iter().any(|it| it.id == at.partition))
            });
        }
        Ok(owners)
    }
}

fn read_streams(group: DescribedGroup) -> Members {
    let topology = group.topology.and_then(|topology| topology.subtopologies);
    let subtopologies = topology.unwrap_or_default();
    let mut members = Members {
        count: group.members.len(),
        ..Members::default()
    };
    // The topology outlives the members.
    if members.count > 0 {
        members
            .topics
            .extend(subtopologies.iter().flat_map(sources).map(str::to_owned));
    }
    for member in &group.members {
        for tasks in &member.assignment.active_tasks {
            let subtopology = subtopologies
                .iter()
                .find(|subtopology| subtopology.subtopology_id == tasks.subtopology_id);
            for topic in subtopology.into_iter().flat_map(sources) {
                for partition in &tasks.partitions {
                    let at = TopicPartition::new(topic, *partition);
                    members.owners.insert(at, member.member_id.to_string());
                }
            }
        }
    }
    members
}

fn sources(subtopology: &Subtopology) -> impl Iterator<Item = &str> {
    let repartitioned = subtopology
        .repartition_source_topics
        .iter()
        .map(|topic| &topic.name);
    subtopology
        .source_topics
        .iter()
        .chain(repartitioned)
        .map(|name| name.as_str())
}
