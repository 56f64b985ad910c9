//! Bulk requests to group coordinators.

use futures::future::join_all;
use kafka_protocol::messages::FindCoordinatorRequest;
use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::protocol::StrBytes;
use std::collections::{BTreeMap, BTreeSet};

use super::{
    BrokerError, Call, Connection, ConnectionError, Deadline, RetryStep, Route, all_failed,
    retry_pending,
};

/// The FindCoordinator key type for groups.
const GROUP_KEY_TYPE: i8 = 0;
/// Bounds the size of a request and its response.
const MAX_GROUPS_PER_REQUEST: usize = 500;

type GroupResult<A> = Result<A, BrokerError>;

impl Connection {
    /// Sends bulk requests to the coordinators of `groups`. `split` breaks a response into
    /// per-group results.
    pub async fn request_coordinators<C: Call, A>(
        &self,
        groups: &BTreeSet<String>,
        deadline: Deadline,
        request: impl Fn(&[String]) -> C,
        split: impl Fn(C::Response) -> Vec<(String, GroupResult<A>)>,
    ) -> Result<BTreeMap<String, GroupResult<A>>, ConnectionError> {
        let (request, split) = (&request, &split);
        let round = |pending: BTreeSet<String>| async move {
            let (by_broker, mut attempts) = self.coordinators(pending, deadline).await;
            let requests = by_broker.iter().flat_map(|(broker, groups)| {
                groups.chunks(MAX_GROUPS_PER_REQUEST).map(|groups| {
                    self.request_coordinator(*broker, groups, deadline, request, split)
                })
            });
            attempts.extend(join_all(requests).await.into_iter().flatten());
            attempts
        };
        retry_pending(groups.clone(), deadline, round).await
    }

    async fn request_coordinator<C: Call, A>(
        &self,
        broker: i32,
        groups: &[String],
        deadline: Deadline,
        request: impl Fn(&[String]) -> C,
        split: impl Fn(C::Response) -> Vec<(String, GroupResult<A>)>,
    ) -> Vec<(String, RetryStep<GroupResult<A>>)> {
        match self
            .attempt(Route::Broker(broker), &request(groups), deadline)
            .await
        {
            Ok(response) => split(response)
                .into_iter()
                .map(|(group, outcome)| self.classify(group, outcome))
                .collect(),
            Err(error) => {
                self.invalidate_brokers();
                self.invalidate_coordinators(groups);
                all_failed(groups.iter().cloned(), &error)
            }
        }
    }

    fn classify<A>(
        &self,
        group: String,
        outcome: GroupResult<A>,
    ) -> (String, RetryStep<GroupResult<A>>) {
        match outcome {
            Err(broker_error) if broker_error.is_retriable() => {
                self.invalidate_coordinators(std::slice::from_ref(&group));
                (group, RetryStep::Retry(Err(broker_error)))
            }
            outcome => (group, RetryStep::Done(outcome)),
        }
    }

    /// Returns the groups by coordinator, and the errors of the groups whose coordinator was not
    /// found.
    async fn coordinators<A>(
        &self,
        groups: BTreeSet<String>,
        deadline: Deadline,
    ) -> (
        BTreeMap<i32, Vec<String>>,
        Vec<(String, RetryStep<GroupResult<A>>)>,
    ) {
        let unknown: Vec<String> = {
            let cache = self.cache();
            groups
                .iter()
                .filter(|group| !cache.coordinators.contains_key(*group))
                .cloned()
                .collect()
        };
        let mut attempts = Vec::new();
        for chunk in unknown.chunks(MAX_GROUPS_PER_REQUEST) {
            attempts.extend(self.find_coordinators(chunk, deadline).await);
        }
        let mut by_broker = BTreeMap::<i32, Vec<String>>::new();
        let cache = self.cache();
        for group in groups {
            if let Some(broker) = cache.coordinators.get(&group) {
                by_broker.entry(*broker).or_default().push(group);
            }
        }
        (by_broker, attempts)
    }

    async fn find_coordinators<A>(
        &self,
        groups: &[String],
        deadline: Deadline,
    ) -> Vec<(String, RetryStep<GroupResult<A>>)> {
        let keys = groups
            .iter()
            .map(|group| StrBytes::from_string(group.clone()))
            .collect();
        let request = FindCoordinatorRequest::default()
            .with_key_type(GROUP_KEY_TYPE)
            .with_coordinator_keys(keys);
        match self.attempt(Route::Any, &request, deadline).await {
            Ok(response) => response
                .coordinators
                .iter()
                .filter_map(|coordinator| self.cache_coordinator(coordinator))
                .collect(),
            Err(error) => all_failed(groups.iter().cloned(), &error),
        }
    }

    /// Caches the coordinator, or returns the error that the broker reported for it.
    fn cache_coordinator<A>(
        &self,
        coordinator: &Coordinator,
    ) -> Option<(String, RetryStep<GroupResult<A>>)> {
        let group = coordinator.key.to_string();
        match BrokerError::from_code(coordinator.error_code, coordinator.error_message.as_deref()) {
            None => {
                self.cache()
                    .coordinators
                    .insert(group, coordinator.node_id.0);
                None
            }
            Some(broker_error) => Some(self.classify(group, Err(broker_error))),
        }
    }

    fn invalidate_coordinators(&self, groups: &[String]) {
        let mut cache = self.cache();
        for group in groups {
            cache.coordinators.remove(group);
        }
    }
}
