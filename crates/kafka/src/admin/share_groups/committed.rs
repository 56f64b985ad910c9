//! Reads the committed offsets of consumer groups.

use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::offset_fetch_response::OffsetFetchResponseGroup;
use kafka_protocol::messages::{OffsetFetchRequest, OffsetFetchResponse};
use std::collections::{BTreeMap, BTreeSet};

use super::describe_acl;
use crate::TopicPartition;
use crate::admin::{Admin, AdminError, BrokerError};
use crate::connection::{Deadline, group_id};

/// The member epoch of a request that does not come from a group member.
const NO_EPOCH: i32 = -1;

pub(super) type Committed = BTreeMap<TopicPartition, i64>;

impl Admin {
    /// Returns the offsets of a consumer, classic or streams group. A group that does not exist has
    /// none.
    pub async fn consumer_group_offsets(
        &self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
        let mut committed = self
            .committed_within(&BTreeSet::from([group.into()]), self.deadline())
            .await?;
        committed
            .remove(group)
            .unwrap_or_else(|| Ok(Committed::new()))
    }

    /// The bulk form of [`Self::consumer_group_offsets`].
    pub async fn consumer_groups_offsets(
        &self,
        groups: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, Result<Committed, AdminError>>, AdminError> {
        self.committed_within(groups, self.deadline()).await
    }

    /// Omits groups that do not exist.
    pub(super) async fn committed_within(
        &self,
        groups: &BTreeSet<String>,
        deadline: Deadline,
    ) -> Result<BTreeMap<String, Result<Committed, AdminError>>, AdminError> {
        let split =
            |response: OffsetFetchResponse| response.groups.into_iter().map(read_group).collect();
        let responses = self
            .request_groups(groups, deadline, request, split)
            .await?;
        let existing = responses
            .into_iter()
            .filter(|(_, response)| !response.as_ref().is_err_and(BrokerError::is_unknown));
        let results = existing.map(|(group, response)| {
            let action = || format!("read the offsets of group {group}");
            let committed = response.map_err(|broker_error| {
                AdminError::rejected(action(), describe_acl(&group), broker_error)
            });
            (group, committed)
        });
        Ok(results.collect())
    }
}

fn request(groups: &[String]) -> OffsetFetchRequest {
    let group = |id: &String| {
        let all = OffsetFetchRequestGroup::default().with_topics(None);
        all.with_group_id(group_id(id))
            .with_member_id(None)
            .with_member_epoch(NO_EPOCH)
    };
    OffsetFetchRequest::default().with_groups(groups.iter().map(group).collect())
}

fn read_group(group: OffsetFetchResponseGroup) -> (String, Result<Committed, BrokerError>) {
    let id = group.group_id.to_string();
    if let Some(broker_error) = BrokerError::from_code(group.error_code, None) {
        return (id, Err(broker_error));
    }
    let mut committed = Committed::new();
    for topic in &group.topics {
        for partition in topic
            .partitions
            .iter()
            .filter(|partition| partition.error_code == 0)
        {
            if partition.committed_offset >= 0 {
                let tp = TopicPartition::new(topic.name.as_str(), partition.partition_index);
                committed.insert(tp, partition.committed_offset);
            }
        }
    }
    (id, Ok(committed))
}
