//! Groups: share groups with their members, offsets and lag (KIP-932, KIP-1226), and who else reads a topic.

mod committed;
pub(crate) mod group;
mod listing;
mod members;
mod offsets;
mod readers;

pub use group::{Member, ShareGroup};
pub use listing::{GroupKind, Listed};
pub use offsets::{ShareOffset, ShareOffsets};
pub use readers::Reader;

use kafka_protocol::messages::share_group_describe_response as described;
use kafka_protocol::messages::{GroupId, ShareGroupDescribeRequest, ShareGroupDescribeResponse};
use std::collections::{BTreeMap, BTreeSet};

use super::TopicPartition;
use super::admin::{Admin, AdminError, Refusal};
use super::connection::{Call, Deadline, group_id};

impl Admin {
    /// None: there is no share group of that name, though there may be a group of another kind.
    pub async fn share_groups(
        &self,
        ids: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, Option<ShareGroup>>, AdminError> {
        let described = self.share_groups_each(ids).await?;
        described.into_iter().map(|(id, group)| Ok((id, group?))).collect()
    }

    /// The same, where one that is refused leaves the others their answers.
    pub(super) async fn share_groups_each(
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
    ) -> Result<BTreeMap<String, Result<described::DescribedGroup, Refusal>>, AdminError> {
        let request = |ids: &[String]| {
            ShareGroupDescribeRequest::default().with_group_ids(ids.iter().map(|id| group_id(id)).collect())
        };
        let split = |answer: ShareGroupDescribeResponse| {
            by_group(answer.groups, |of| (&of.group_id, of.error_code, of.error_message.as_deref()))
        };
        self.ask_groups(ids, deadline, request, split).await
    }

    /// As the connection's call, and every group is in the answer.
    async fn ask_groups<C: Call, A>(
        &self,
        ids: &BTreeSet<String>,
        deadline: Deadline,
        request: impl Fn(&[String]) -> C,
        split: impl Fn(C::Answer) -> Vec<(String, Result<A, Refusal>)>,
    ) -> Result<BTreeMap<String, Result<A, Refusal>>, AdminError> {
        let answers = self.connection.ask_coordinators(ids, deadline, request, split).await?;
        match ids.iter().find(|id| !answers.contains_key(*id)) {
            None => Ok(answers),
            Some(missing) => Err(AdminError::LeftOut { action: C::name(), what: format!("group {missing}") }),
        }
    }
}

/// The described groups of an answer, each by its id or with what stands in the way. `head`: id, error code and message of one.
fn by_group<G>(
    groups: Vec<G>,
    head: impl Fn(&G) -> (&GroupId, i16, Option<&str>),
) -> Vec<(String, Result<G, Refusal>)> {
    let part = |group: G| {
        let (id, code, message) = head(&group);
        let (id, refusal) = (id.to_string(), Refusal::from_code(code, message));
        (id, refusal.map_or(Ok(group), Err))
    };
    groups.into_iter().map(part).collect()
}

/// None for a group that does not exist.
fn unless_unknown<A>(group: &str, answer: Result<A, Refusal>) -> Result<Option<A>, AdminError> {
    match answer {
        Ok(answer) => Ok(Some(answer)),
        Err(refusal) if refusal.is_unknown() => Ok(None),
        Err(refusal) => Err(AdminError::refused(format!("describe group {group}"), right_to_see(group), refusal)),
    }
}

/// Without Describe on a topic that a member reads a group is refused as a whole.
fn right_to_see(group: &str) -> String {
    format!("Describe on group {group} and on every topic that its members read")
}

fn read_group(group: described::DescribedGroup) -> ShareGroup {
    ShareGroup { epoch: group.group_epoch, members: group.members.iter().map(read_member).collect() }
}

fn read_member(member: &described::Member) -> Member {
    let assigned = member.assignment.topic_partitions.iter();
    let partitions =
        assigned.flat_map(|topic| topic.partitions.iter().map(|p| TopicPartition::new(topic.topic_name.as_str(), *p)));
    Member { client_id: member.client_id.to_string(), partitions: partitions.collect() }
}
