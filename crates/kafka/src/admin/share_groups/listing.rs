//! Lists the cluster's groups of every kind.

use futures::future::try_join_all;
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::{ListGroupsRequest, ListGroupsResponse};
use std::collections::BTreeMap;

use crate::admin::cluster::unless_broker_left;
use crate::admin::{Admin, AdminError, BrokerError};
use crate::connection::{Deadline, Route, is_final_code};

/// A group's type (KIP-848, KIP-932, KIP-1071).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupKind {
    Share,
    Consumer,
    Classic,
    Streams,
    Other,
}

/// An entry in a ListGroups response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupListing {
    pub id: String,
    pub kind: GroupKind,
}

impl GroupKind {
    fn from_name(name: &str) -> Self {
        let kinds = [
            ("share", Self::Share),
            ("consumer", Self::Consumer),
            ("classic", Self::Classic),
            // Brokers before 3.8 have no other type, and report none.
            ("", Self::Classic),
            ("streams", Self::Streams),
        ];
        let matching = kinds
            .into_iter()
            .find(|(kind_name, _)| kind_name.eq_ignore_ascii_case(name));
        matching.map_or(Self::Other, |(_, kind)| kind)
    }
}

impl Admin {
    /// Lists all groups that the principal may describe, sorted by ID. Queries every live broker,
    /// because each lists only the groups that it coordinates.
    pub async fn groups(&self) -> Result<Vec<GroupListing>, AdminError> {
        self.groups_within(self.deadline()).await
    }

    pub(super) async fn groups_within(
        &self,
        deadline: Deadline,
    ) -> Result<Vec<GroupListing>, AdminError> {
        let metadata = self.brokers(deadline).await?;
        let requests = metadata
            .brokers
            .iter()
            .map(|broker| self.groups_of_broker(broker.node_id.0, deadline));
        let listed = try_join_all(requests).await?.into_iter().flatten();
        // A group whose coordinator moves during the listing appears in two responses.
        let unique: BTreeMap<String, GroupListing> =
            listed.map(|group| (group.id.clone(), group)).collect();
        Ok(unique.into_values().collect())
    }

    async fn groups_of_broker(
        &self,
        broker: i32,
        deadline: Deadline,
    ) -> Result<Vec<GroupListing>, AdminError> {
        let is_final = |response: &ListGroupsResponse| is_final_code(response.error_code);
        let request = ListGroupsRequest::default();
        let response = self
            .connection
            .request_until(Route::Broker(broker), &request, deadline, is_final)
            .await;
        let Some(response) = unless_broker_left(response)? else {
            return Ok(Vec::new());
        };
        match BrokerError::from_code(response.error_code, None) {
            None => Ok(response.groups.iter().map(read_listed).collect()),
            Some(broker_error) => Err(AdminError::rejected(
                format!("list the groups of broker {broker}"),
                "Describe on the cluster",
                broker_error,
            )),
        }
    }
}

fn read_listed(group: &ListedGroup) -> GroupListing {
    GroupListing {
        id: group.group_id.to_string(),
        kind: GroupKind::from_name(&group.group_type),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kind_is_case_insensitive() {
        assert_eq!(GroupKind::from_name("Share"), GroupKind::Share);
        assert_eq!(GroupKind::from_name("classic"), GroupKind::Classic);
        assert_eq!(GroupKind::from_name(""), GroupKind::Classic);
        assert_eq!(GroupKind::from_name("future"), GroupKind::Other);
    }
}
