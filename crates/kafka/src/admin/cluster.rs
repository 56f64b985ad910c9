//! Cluster-wide information: brokers, feature levels and broker configs.

use futures::future::try_join_all;
use kafka_protocol::messages::ApiKey;
use kafka_protocol::messages::{
    ApiVersionsResponse, DescribeConfigsResponse, MetadataRequest, MetadataResponse,
};
use std::collections::BTreeMap;

use super::configs::{
    ConfigNames, Configs, ConfigsResult, Resource, all_final, describe_request, read_result,
};
use super::{Admin, AdminError};
use crate::connection::{ConnectionError, Deadline, Route, api_versions};

const SHARE_VERSION: &str = "share.version";

/// A snapshot of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    pub id: String,
    /// The IDs of the live brokers, in ascending order. Fenced brokers are excluded.
    pub brokers: Vec<i32>,
    /// The finalized level of the `share.version` feature, or 0 if the cluster lacks it (KIP-584,
    /// KIP-932).
    pub share_version: i16,
    /// The highest level of that feature that every broker supports.
    pub max_share_version: i16,
}

impl Admin {
    /// Queries every live broker. The error names the first broker that does not respond.
    pub async fn cluster(&self) -> Result<Cluster, AdminError> {
        let deadline = self.deadline();
        let metadata = self.brokers(deadline).await?;
        let brokers = read_brokers(&metadata);
        let requests = brokers
            .iter()
            .map(|broker| self.features(*broker, deadline));
        let responses: BTreeMap<_, _> = try_join_all(requests)
            .await?
            .into_iter()
            .flatten()
            .collect();
        let share_version = finalized_level(responses.values(), SHARE_VERSION);
        Ok(Cluster {
            id: metadata
                .cluster_id
                .map(|id| id.to_string())
                .unwrap_or_default(),
            share_version,
            max_share_version: supported_level(responses.values(), SHARE_VERSION)
                .max(share_version),
            brokers: responses.into_keys().collect(),
        })
    }

    pub async fn cluster_id(&self) -> Result<String, AdminError> {
        let metadata = self.brokers(self.deadline()).await?;
        Ok(metadata
            .cluster_id
            .map(|id| id.to_string())
            .unwrap_or_default())
    }

    /// Reads the named configs, or all if `names` is empty, from every broker, because their values
    /// may differ. Hosted services refuse this or omit configs, so a missing config is unknown, not
    /// off.
    pub async fn broker_configs(
        &self,
        names: &[&str],
    ) -> Result<BTreeMap<i32, ConfigsResult>, AdminError> {
        let deadline = self.deadline();
        let brokers = read_brokers(&self.brokers(deadline).await?);
        let requests = brokers
            .iter()
            .map(|broker| self.configs_of_broker(*broker, names, deadline));
        Ok(try_join_all(requests)
            .await?
            .into_iter()
            .flatten()
            .collect())
    }

    /// Whether the broker can check that a transactional write belongs to a live transaction
    /// (KIP-890, Kafka 3.6). The version of the request with which brokers do that shows it.
    pub async fn can_verify_transactions(&self, broker: i32) -> Result<bool, AdminError> {
        let Some((_, versions)) = self.features(broker, self.deadline()).await? else {
            return Ok(true);
        };
        Ok(versions
            .api_keys
            .iter()
            .any(|api| api.api_key == ApiKey::AddPartitionsToTxn as i16 && api.max_version >= 4))
    }

    pub(super) async fn brokers(
        &self,
        deadline: Deadline,
    ) -> Result<MetadataResponse, ConnectionError> {
        let request = MetadataRequest::default()
            .with_topics(Some(Vec::new()))
            .with_allow_auto_topic_creation(false);
        let has_brokers = |response: &MetadataResponse| !response.brokers.is_empty();
        let response = self
            .connection
            .request_until(Route::Any, &request, deadline, has_brokers)
            .await?;
        self.connection.cache_brokers(&response);
        Ok(response)
    }

    async fn features(
        &self,
        broker: i32,
        deadline: Deadline,
    ) -> Result<Option<(i32, ApiVersionsResponse)>, AdminError> {
        let response = unless_broker_left(
            self.connection
                .request(Route::Broker(broker), &api_versions(), deadline)
                .await,
        );
        Ok(response
            .map_err(|error| with_broker_id(broker, error))?
            .map(|response| (broker, response)))
    }

    async fn configs_of_broker(
        &self,
        broker: i32,
        names: &[&str],
        deadline: Deadline,
    ) -> Result<Option<(i32, ConfigsResult)>, AdminError> {
        let requests =
            BTreeMap::from([(broker.to_string(), ConfigNames::only(names.iter().copied()))]);
        let request = describe_request(Resource::Broker, &requests);
        let response = self
            .connection
            .request_until(Route::Broker(broker), &request, deadline, all_final)
            .await;
        let response =
            unless_broker_left(response).map_err(|error| with_broker_id(broker, error))?;
        let Some(DescribeConfigsResponse { results, .. }) = response else {
            return Ok(None);
        };
        let configs = results
            .into_iter()
            .next()
            .map(|result| read_result(Resource::Broker, result).1);
        match configs.unwrap_or_else(|| Ok(Configs::default())) {
            Err(broker_error) if broker_error.is_retriable() => Err(AdminError::Rejected {
                action: format!("read the configs of broker {broker}"),
                broker_error,
            }),
            configs => Ok(Some((broker, configs))),
        }
    }
}

/// Returns `None` for a broker that has just left the cluster, so that callers continue with the
/// remaining brokers.
pub(super) fn unless_broker_left<A>(
    response: Result<A, ConnectionError>,
) -> Result<Option<A>, ConnectionError> {
    match response {
        Err(ConnectionError::UnknownBroker { .. }) => Ok(None),
        response => response.map(Some),
    }
}

fn read_brokers(metadata: &MetadataResponse) -> Vec<i32> {
    let mut brokers: Vec<i32> = metadata
        .brokers
        .iter()
        .map(|broker| broker.node_id.0)
        .collect();
    brokers.sort_unstable();
    brokers
}

fn supported_level<'a>(
    responses: impl Iterator<Item = &'a ApiVersionsResponse>,
    feature: &str,
) -> i16 {
    let level = |response: &ApiVersionsResponse| {
        let supported = response
            .supported_features
            .iter()
            .find(|supported| supported.name.as_str() == feature);
        supported.map_or(0, |supported| supported.max_version)
    };
    responses.map(level).min().unwrap_or(0)
}

/// Takes the level from the broker with the newest feature epoch, because changes reach brokers at
/// different times.
fn finalized_level<'a>(
    responses: impl IntoIterator<Item = &'a ApiVersionsResponse>,
    feature: &str,
) -> i16 {
    let newest = responses
        .into_iter()
        .max_by_key(|response| response.finalized_features_epoch);
    let finalized = newest.and_then(|response| {
        response
            .finalized_features
            .iter()
            .find(|finalized| finalized.name.as_str() == feature)
    });
    finalized.map_or(0, |finalized| finalized.max_version_level)
}

/// Adds the broker ID to the error, because the address alone says little when brokers share a
/// host.
fn with_broker_id(broker: i32, error: ConnectionError) -> AdminError {
    match AdminError::from(error) {
        AdminError::Unreachable { address, reason } if address != broker.to_string() => {
            AdminError::Unreachable {
                address: format!("{broker} at {address}"),
                reason,
            }
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages::api_versions_response::FinalizedFeatureKey;
    use kafka_protocol::protocol::StrBytes;

    fn response(epoch: i64, level: i16) -> ApiVersionsResponse {
        let feature = FinalizedFeatureKey::default()
            .with_name(StrBytes::from_static_str(SHARE_VERSION))
            .with_max_version_level(level)
            .with_min_version_level(level);
        ApiVersionsResponse::default()
            .with_finalized_features_epoch(epoch)
            .with_finalized_features(vec![feature])
    }

    #[test]
    fn newest_epoch_determines_level() {
        assert_eq!(
            finalized_level(
                &[response(9, 1), response(4, 2), response(4, 2)],
                SHARE_VERSION
            ),
            1
        );
        assert_eq!(finalized_level(&[response(9, 1)], "kraft.version"), 0);
        assert_eq!(finalized_level(&[], SHARE_VERSION), 0);
    }

    #[test]
    fn error_names_broker_id_and_address() {
        let error = ConnectionError::Unreachable {
            address: "a:1".into(),
            reason: "refused".into(),
        };
        assert_eq!(
            with_broker_id(2, error).to_string(),
            "Kafka is unreachable: broker 2 at a:1: refused"
        );
        let gone = with_broker_id(2, ConnectionError::UnknownBroker { id: 2 });
        let expected = "Kafka is unreachable: broker 2: it is not among the cluster's live brokers";
        assert_eq!(gone.to_string(), expected);
    }
}
