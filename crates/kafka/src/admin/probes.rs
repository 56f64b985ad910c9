//! Finds out what the principal may do, with requests that change nothing. A broker checks
//! authorization before anything else, so any broker can answer them.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, ApiVersionsResponse, DescribeGroupsRequest, EndTxnRequest,
    FindCoordinatorRequest, InitProducerIdRequest, ProducerId,
};

use super::share_groups::GroupListing;
use super::{Admin, AdminError};
use crate::connection::{Call, Route, api_versions, group_id, text, topic_name};

/// Only an ACL on all groups covers this name. It does not start with `redrive`, which a prefixed
/// ACL may well cover.
const MADE_UP_GROUP: &str = "~redrive-visibility-probe";
const MAX_GROUPS_PER_REQUEST: usize = 1000;

/// Whether the principal can write to a topic in a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TransactionAccess {
    #[default]
    Allowed,
    NotOffered,
    IdDenied,
    TopicDenied,
}

/// The groups that the principal may not describe.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupVisibility {
    /// Whether a made-up group is denied. Kafka may then omit other groups from its list.
    pub denies_unknown: bool,
    /// Otherwise, the listed groups that a rule of their own denies.
    pub denied: Vec<String>,
}

impl Admin {
    /// Never fences the ID's producer: the request names a partition that cannot exist, so it fails
    /// before it reaches the transaction coordinator. The topic need not exist.
    pub async fn transaction_access(
        &self,
        transactional_id: &str,
        topic: &str,
    ) -> Result<TransactionAccess, AdminError> {
        let deadline = self.deadline();
        let versions = self
            .connection
            .request(Route::Any, &api_versions(), deadline)
            .await?;
        if !offers_transactions(&versions) {
            return Ok(TransactionAccess::NotOffered);
        }
        let topic = AddPartitionsToTxnTopic::default()
            .with_name(topic_name(topic))
            .with_partitions(vec![-1]);
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(text(transactional_id).into())
            .with_v3_and_below_producer_id(ProducerId(-1))
            .with_v3_and_below_producer_epoch(-1)
            .with_v3_and_below_topics(vec![topic]);
        let response = self
            .connection
            .request(Route::Any, &request, deadline)
            .await?;
        let result = response
            .results_by_topic_v3_and_below
            .first()
            .and_then(|topic| topic.results_by_partition.first());
        let Some(result) = result else {
            return Err(AdminError::IncompleteResponse {
                action: "check transactions".into(),
                what: "the partition".into(),
            });
        };
        Ok(
            match ResponseError::try_from_code(result.partition_error_code) {
                Some(ResponseError::TransactionalIdAuthorizationFailed) => {
                    TransactionAccess::IdDenied
                }
                Some(ResponseError::TopicAuthorizationFailed) => TransactionAccess::TopicDenied,
                Some(ResponseError::UnsupportedVersion) => TransactionAccess::NotOffered,
                _ => TransactionAccess::Allowed,
            },
        )
    }

    /// `listed` is the result of [`Self::groups`].
    pub async fn group_visibility(
        &self,
        listed: &[GroupListing],
    ) -> Result<GroupVisibility, AdminError> {
        let deadline = self.deadline();
        let denial = ResponseError::GroupAuthorizationFailed.code();
        // FindCoordinator would make a cluster without groups create `__consumer_offsets`.
        let request = DescribeGroupsRequest::default().with_groups(vec![group_id(MADE_UP_GROUP)]);
        let response = self
            .connection
            .request(Route::Any, &request, deadline)
            .await?;
        if response
            .groups
            .iter()
            .any(|group| group.error_code == denial)
        {
            return Ok(GroupVisibility {
                denies_unknown: true,
                denied: Vec::new(),
            });
        }
        let mut denied = Vec::new();
        for groups in listed.chunks(MAX_GROUPS_PER_REQUEST) {
            let keys = groups.iter().map(|group| text(&group.id)).collect();
            let request = FindCoordinatorRequest::default().with_coordinator_keys(keys);
            let coordinators = self
                .connection
                .request(Route::Any, &request, deadline)
                .await?
                .coordinators;
            denied.extend(
                coordinators
                    .iter()
                    .filter(|found| found.error_code == denial)
                    .map(|found| found.key.to_string()),
            );
        }
        Ok(GroupVisibility {
            denies_unknown: false,
            denied,
        })
    }
}

fn offers_transactions(versions: &ApiVersionsResponse) -> bool {
    offers::<InitProducerIdRequest>(versions)
        && offers::<AddPartitionsToTxnRequest>(versions)
        && offers::<EndTxnRequest>(versions)
}

fn offers<C: Call>(versions: &ApiVersionsResponse) -> bool {
    let (first, last) = C::VERSIONS;
    versions.api_keys.iter().any(|api| {
        api.api_key == C::API as i16 && api.min_version <= last && api.max_version >= first
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages::ApiKey::{AddPartitionsToTxn, EndTxn, InitProducerId};
    use kafka_protocol::messages::api_versions_response::ApiVersion;

    #[test]
    fn transactions_need_each_request_in_a_known_version() {
        let all = [InitProducerId, AddPartitionsToTxn, EndTxn];
        for (apis, version, expected) in [
            (&all[..], 3, true),
            (&all[..], 2, false),
            (&all[..2], 3, false),
        ] {
            let keys = apis.iter().map(|api| {
                ApiVersion::default()
                    .with_api_key(*api as i16)
                    .with_max_version(version)
            });
            assert_eq!(
                offers_transactions(&ApiVersionsResponse::default().with_api_keys(keys.collect())),
                expected
            );
        }
    }
}
