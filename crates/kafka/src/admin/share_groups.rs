//! Admin requests for groups: share group members, offsets and lag (KIP-932, KIP-1226), and the
//! other groups that read a topic.

mod committed;
mod group;
mod listing;
mod members;
mod offsets;
mod readers;
mod streams;

pub use group::{Member, ShareGroup};
pub use listing::{GroupKind, GroupListing};
pub use offsets::{ShareOffset, ShareOffsets};
pub use readers::Reader;

use kafka_protocol::messages::share_group_describe_response as described;
use kafka_protocol::messages::{GroupId, ShareGroupDescribeRequest, ShareGroupDescribeResponse};
use std::collections::{BTreeMap, BTreeSet};

use super::{Admin, AdminError, BrokerError};
use crate::TopicPartition;
use crate::connection::{Call, Deadline, group_id};

impl Admin {
    /// Describes share groups. `None` means that no share group has that ID, though a group of
    /// another kind may.
    pub async fn share_groups(
        &self,
        ids: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, Option<ShareGroup>>, AdminError> {
        let described = self.share_group_results(ids).await?;
        described
            .into_iter()
            .map(|(id, group)| Ok((id, group?)))
            .collect()
    }

    /// Returns a result per group, so that one rejected group does not fail the others.
    pub(super) async fn share_group_results(
        &self,
        ids: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, Result<Option<ShareGroup>, AdminError>>, AdminError> {
        let described = self.describe_share_groups(ids, self.deadline()).await?;
        let read = |(id, group): (String, _)| {
            let group = unless_unknown(&id, group).map(|group| group.map(read_group));
            (id, group)
        };
        Ok(described.into_iter().map(read).collect())
    }

    async fn describe_share_groups(
        &self,
        ids: &BTreeSet<String>,
        deadline: Deadline,
    ) -> Result<BTreeMap<String, Result<described::DescribedGroup, BrokerError>>, AdminError> {
        let request = |ids: &[String]| {
            ShareGroupDescribeRequest::default()
                .with_group_ids(ids.iter().map(|id| group_id(id)).collect())
        };
        let split = |response: ShareGroupDescribeResponse| {
            by_group(response.groups, |group| {
                (
                    &group.group_id,
                    group.error_code,
                    group.error_message.as_deref(),
                )
            })
        };
        self.request_groups(ids, deadline, request, split).await
    }

    /// Sends a request to the groups' coordinators, and fails if a group is missing from the
    /// responses.
    async fn request_groups<C: Call, A>(
        &self,
        ids: &BTreeSet<String>,
        deadline: Deadline,
        request: impl Fn(&[String]) -> C,
        split: impl Fn(C::Response) -> Vec<(String, Result<A, BrokerError>)>,
    ) -> Result<BTreeMap<String, Result<A, BrokerError>>, AdminError> {
        let responses = self
            .connection
            .request_coordinators(ids, deadline, request, split)
            .await?;
        match ids.iter().find(|id| !responses.contains_key(*id)) {
            None => Ok(responses),
            Some(missing) => Err(AdminError::IncompleteResponse {
                action: C::name(),
                what: format!("group {missing}"),
            }),
        }
    }
}

/// Splits a response into results by group ID. `id_and_error` extracts a group's ID, error code and
/// error message.
fn by_group<G>(
    groups: Vec<G>,
    id_and_error: impl Fn(&G) -> (&GroupId, i16, Option<&str>),
) -> Vec<(String, Result<G, BrokerError>)> {
    let to_result = |group: G| {
        let (id, code, message) = id_and_error(&group);
        let broker_error = BrokerError::from_code(code, message);
        let id = id.to_string();
        (id, broker_error.map_or(Ok(group), Err))
    };
    groups.into_iter().map(to_result).collect()
}

/// Returns `None` for a group that does not exist.
fn unless_unknown<A>(
    group: &str,
    response: Result<A, BrokerError>,
) -> Result<Option<A>, AdminError> {
    match response {
        Ok(response) => Ok(Some(response)),
        Err(broker_error) if broker_error.is_unknown() => Ok(None),
        Err(broker_error) => Err(AdminError::rejected(
            format!("describe group {group}"),
            describe_acl(group),
            broker_error,
        )),
    }
}

/// Kafka denies the whole group if the principal lacks Describe on any topic that a member reads.
fn describe_acl(group: &str) -> String {
    format!("Describe on group {group} and on every topic that its members read")
}

fn read_group(group: described::DescribedGroup) -> ShareGroup {
    ShareGroup {
        epoch: group.group_epoch,
        members: group.members.iter().map(read_member).collect(),
    }
}

fn read_member(member: &described::Member) -> Member {
    let assigned = member.assignment.topic_partitions.iter();
    let partitions = assigned.flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|p| TopicPartition::new(topic.topic_name.as_str(), *p))
    });
    Member {
        id: member.member_id.to_string(),
        client_id: member.client_id.to_string(),
        partitions: partitions.collect(),
    }
}
