//! Counts a group's members and finds the topics they read, for each group type that brokers can
//! describe.

use crate::TopicPartition;
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::consumer_group_describe_response::DescribedGroup as Consumer;
use kafka_protocol::messages::describe_groups_response::{
    DescribedGroup as Classic, DescribedGroupMember,
};
use kafka_protocol::messages::share_group_describe_response::DescribedGroup as Share;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribeGroupsRequest,
    DescribeGroupsResponse,
};
use std::collections::{BTreeMap, BTreeSet};

use super::{GroupKind, by_group, unless_unknown};
use crate::admin::{Admin, AdminError, BrokerError};
use crate::connection::{Deadline, FieldError, FieldReader, group_id};

/// The protocol type of classic consumer groups. Other types, such as Kafka Connect's, do not
/// assign partitions.
const CONSUMER_PROTOCOL: &str = "consumer";
/// Before version 6, DescribeGroups reports this state instead of an error for a missing group, or
/// one of another type.
const DEAD: &str = "Dead";

/// A summary of a group's members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Members {
    pub count: usize,
    /// The topics that members subscribe to or are assigned.
    pub topics: BTreeSet<String>,
    /// The ID of the member that each partition is assigned to. Empty for a share group.
    pub owners: BTreeMap<TopicPartition, String>,
}

/// Omits groups that no longer exist. Kafka also denies a group if the principal may not describe a
/// topic that a member reads.
pub(super) type ByGroup = BTreeMap<String, Result<Members, AdminError>>;

impl Admin {
    /// Counts a group's members, which is 0 if it does not exist. Returns `None` for unsupported
    /// types, and for a streams group whose members Kafka does not show. A consumer group is found
    /// even if it has changed its protocol since `kind` was read.
    pub async fn group_size(
        &self,
        group: &str,
        kind: GroupKind,
    ) -> Result<Option<usize>, AdminError> {
        let members = match kind {
            GroupKind::Share => self
                .share_members(&[group.to_owned()].into(), self.deadline())
                .await?
                .remove(group),
            GroupKind::Consumer | GroupKind::Classic | GroupKind::Streams => {
                match self.consumer_group(group).await? {
                    // Kafka asks for Describe on all of its internal topics, which a replay does
                    // not need otherwise.
                    Some((GroupKind::Streams, Err(error))) if error.is_not_authorized() => {
                        return Ok(None);
                    }
                    None if kind == GroupKind::Streams => return Ok(None),
                    found => found.map(|(_, members)| members),
                }
            }
            GroupKind::Other => return Ok(None),
        };
        Ok(Some(
            members.transpose()?.map_or(0, |members| members.count),
        ))
    }

    /// Returns the ID of the member that reads each partition. Kafka reports none during a
    /// rebalance, or if a member also reads a topic that ACLs hide.
    pub async fn partition_owners(
        &self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, String>, AdminError> {
        Ok(self.kind_and_owners(group).await?.1)
    }

    /// Like [`Self::partition_owners`], with the group's type. That is `Other` unless it is a
    /// classic, consumer or streams group.
    pub async fn kind_and_owners(
        &self,
        group: &str,
    ) -> Result<(GroupKind, BTreeMap<TopicPartition, String>), AdminError> {
        match self.consumer_group(group).await? {
            None => Ok((GroupKind::Other, BTreeMap::new())),
            Some((kind, Err(error))) if error.is_not_authorized() => Ok((kind, BTreeMap::new())),
            Some((kind @ GroupKind::Streams, members)) => Ok((
                kind,
                self.without_missing_partitions(members?.owners).await?,
            )),
            Some((kind, members)) => Ok((kind, members?.owners)),
        }
    }

    /// Returns `None` if the group does not exist. It lists all groups only if this is no classic,
    /// consumer or streams group.
    pub async fn group_kind(&self, group: &str) -> Result<Option<GroupKind>, AdminError> {
        if let Some((kind, Ok(_))) = self.consumer_group(group).await? {
            return Ok(Some(kind));
        }
        Ok(self
            .groups()
            .await?
            .into_iter()
            .find(|listed| listed.id == group)
            .map(|listed| listed.kind))
    }

    /// Describes a classic, consumer or streams group, trying its last known type first. Each
    /// request finds only groups of its own type, so an outdated type costs a request and never
    /// changes the result.
    async fn consumer_group(
        &self,
        group: &str,
    ) -> Result<Option<(GroupKind, Result<Members, AdminError>)>, AdminError> {
        let mut kinds = [GroupKind::Classic, GroupKind::Consumer, GroupKind::Streams];
        let last_known = self.group_kinds.lock().get(group).copied();
        kinds.sort_by_key(|kind| Some(*kind) != last_known);

        let groups = BTreeSet::from([group.to_owned()]);
        let deadline = self.deadline();
        for kind in kinds {
            let described = match kind {
                GroupKind::Consumer => self.consumer_members(&groups, deadline).await,
                GroupKind::Streams => self.streams_members(&groups, deadline).await,
                _ => self.classic_members(&groups, deadline).await,
            };
            match described.map(|mut described| described.remove(group)) {
                Err(error) | Ok(Some(Err(error)))
                    if kind == GroupKind::Consumer && lacks_protocol(&error) => {}
                Err(error) => return Err(error),
                Ok(None) => {}
                Ok(Some(members)) => {
                    self.group_kinds.lock().insert(group.to_owned(), kind);
                    return Ok(Some((kind, members)));
                }
            }
        }
        self.group_kinds.lock().remove(group);
        Ok(None)
    }

    pub(super) async fn share_members(
        &self,
        groups: &BTreeSet<String>,
        deadline: Deadline,
    ) -> Result<ByGroup, AdminError> {
        Ok(existing_groups(
            self.describe_share_groups(groups, deadline).await?,
            read_share,
        ))
    }

    pub(super) async fn consumer_members(
        &self,
        groups: &BTreeSet<String>,
        deadline: Deadline,
    ) -> Result<ByGroup, AdminError> {
        let request = |ids: &[String]| {
            ConsumerGroupDescribeRequest::default()
                .with_group_ids(ids.iter().map(|id| group_id(id)).collect())
        };
        let split = |response: ConsumerGroupDescribeResponse| {
            by_group(response.groups, |group| {
                (
                    &group.group_id,
                    group.error_code,
                    group.error_message.as_deref(),
                )
            })
        };
        let read = |group: Consumer| {
            let subscribed = group
                .members
                .iter()
                .flat_map(|member| member.subscribed_topic_names.iter());
            let assigned = group
                .members
                .iter()
                .flat_map(|member| &member.assignment.topic_partitions);
            let topics = subscribed.chain(assigned.map(|topic| &topic.topic_name));
            Members {
                count: group.members.len(),
                topics: topics.map(|name| name.to_string()).collect(),
                owners: consumer_owners(&group),
            }
        };
        Ok(existing_groups(
            self.request_groups(groups, deadline, request, split)
                .await?,
            read,
        ))
    }

    pub(super) async fn classic_members(
        &self,
        groups: &BTreeSet<String>,
        deadline: Deadline,
    ) -> Result<ByGroup, AdminError> {
        let request = |ids: &[String]| {
            DescribeGroupsRequest::default()
                .with_groups(ids.iter().map(|id| group_id(id)).collect())
        };
        let split = |response: DescribeGroupsResponse| {
            by_group(response.groups, |group| {
                (
                    &group.group_id,
                    group.error_code,
                    group.error_message.as_deref(),
                )
            })
        };
        let mut described = self
            .request_groups(groups, deadline, request, split)
            .await?;
        described.retain(|_, group| {
            !group
                .as_ref()
                .is_ok_and(|group| group.group_state.as_str() == DEAD)
        });
        Ok(existing_groups(described, read_classic))
    }
}

/// Whether the brokers predate the consumer or streams protocol, or have it turned off.
pub(super) fn lacks_protocol(error: &AdminError) -> bool {
    error.is_unsupported()
        || error
            .broker_error()
            .is_some_and(|error| error.code == ResponseError::UnsupportedVersion.code())
}

pub(super) fn existing_groups<G>(
    described: BTreeMap<String, Result<G, BrokerError>>,
    read: impl Fn(G) -> Members,
) -> ByGroup {
    let members = |(id, group): (String, _)| {
        let group = unless_unknown(&id, group).transpose()?;
        Some((id, group.map(&read)))
    };
    described.into_iter().filter_map(members).collect()
}

pub(super) fn read_share(group: Share) -> Members {
    let subscribed = group
        .members
        .iter()
        .flat_map(|member| member.subscribed_topic_names.iter());
    let assigned = group
        .members
        .iter()
        .flat_map(|member| &member.assignment.topic_partitions);
    let topics = subscribed.chain(assigned.map(|topic| &topic.topic_name));
    Members {
        count: group.members.len(),
        topics: topics.map(|name| name.to_string()).collect(),
        owners: BTreeMap::new(),
    }
}

fn consumer_owners(group: &Consumer) -> BTreeMap<TopicPartition, String> {
    let mut owners = BTreeMap::new();
    for member in &group.members {
        for topic in &member.assignment.topic_partitions {
            for partition in &topic.partitions {
                owners.insert(
                    TopicPartition::new(topic.topic_name.as_str(), *partition),
                    member.member_id.to_string(),
                );
            }
        }
    }
    owners
}

fn read_classic(group: Classic) -> Members {
    let mut members = Members {
        count: group.members.len(),
        ..Members::default()
    };
    if group.protocol_type.as_str() != CONSUMER_PROTOCOL {
        return members;
    }
    for member in &group.members {
        members.topics.extend(read_metadata(
            member,
            &member.member_metadata,
            read_subscription,
        ));
        for (topic, partitions) in read_metadata(member, &member.member_assignment, read_assignment)
        {
            for partition in partitions {
                members.owners.insert(
                    TopicPartition::new(&topic, partition),
                    member.member_id.to_string(),
                );
            }
            members.topics.insert(topic);
        }
    }
    members
}

/// Clients encode a classic member's metadata themselves, so malformed metadata is ignored.
fn read_metadata<T>(
    member: &DescribedGroupMember,
    bytes: &Bytes,
    read: fn(&mut FieldReader) -> Result<Vec<T>, FieldError>,
) -> Vec<T> {
    if bytes.is_empty() {
        return Vec::new();
    }
    read(&mut FieldReader(&mut bytes.clone())).unwrap_or_else(|error| {
        tracing::debug!(member = %member.member_id, %error, "cannot read the metadata of a group member");
        Vec::new()
    })
}

/// Decodes the start of a ConsumerProtocolSubscription: its version and topics.
fn read_subscription(fields: &mut FieldReader) -> Result<Vec<String>, FieldError> {
    let _version = fields.i16()?;
    fields.legacy_array(FieldReader::legacy_string)
}

/// A topic and the partitions of it that a member is assigned.
type AssignedTopic = (String, Vec<i32>);

/// Decodes the start of a ConsumerProtocolAssignment: its version and partitions by topic.
fn read_assignment(fields: &mut FieldReader) -> Result<Vec<AssignedTopic>, FieldError> {
    let _version = fields.i16()?;
    fields.legacy_array(|fields| {
        let topic = fields.legacy_string()?;
        Ok((topic, fields.legacy_array(FieldReader::i32)?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::protocol::StrBytes;

    const SUBSCRIPTION: &[u8] = b"\0\x01\0\0\0\x02\0\x01a\0\x01b\xff\xff\xff\xff\0\0\0\0";
    const ASSIGNMENT: &[u8] =
        b"\0\x01\0\0\0\x01\0\x01c\0\0\0\x02\0\0\0\0\0\0\0\x01\xff\xff\xff\xff";

    fn classic(
        protocol: &'static str,
        metadata: &'static [u8],
        assignment: &'static [u8],
    ) -> Members {
        let member = DescribedGroupMember::default()
            .with_member_metadata(Bytes::from_static(metadata))
            .with_member_assignment(Bytes::from_static(assignment));
        let group = Classic::default()
            .with_protocol_type(StrBytes::from_static_str(protocol))
            .with_members(vec![member]);
        read_classic(group)
    }

    #[test]
    fn classic_topics_include_subscription_and_assignment() {
        let members = classic("consumer", SUBSCRIPTION, ASSIGNMENT);
        assert_eq!(
            (members.count, members.topics),
            (1, ["a", "b", "c"].map(String::from).into())
        );
    }

    #[test]
    fn other_protocols_and_garbage_are_ignored() {
        assert!(
            classic("connect", SUBSCRIPTION, ASSIGNMENT)
                .topics
                .is_empty()
        );
        assert!(
            classic("consumer", b"", b"\0\x01\x7f\xff\xff\xff")
                .topics
                .is_empty()
        );
        assert_eq!(classic("consumer", b"\xff", ASSIGNMENT).topics.len(), 1);
    }
}
