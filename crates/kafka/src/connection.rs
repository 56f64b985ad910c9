//! Sends requests to a Kafka cluster, using tokio and the messages of kafka-protocol.
//!
//! A request goes to any broker, the controller, a given broker or a group coordinator. Broken
//! connections, elections and coordinator moves are retried until the request's deadline.

mod backoff;
mod bootstrap;
mod broker;
mod broker_error;
mod call;
mod coordinators;
mod deadline;
mod error;
mod field_reader;
mod frame;
mod leaders;
mod pool;
mod retry;
mod sasl;
pub(crate) mod scram;
mod text;
mod throttle_time;

#[cfg(test)]
mod tests;

pub use crate::throttle::{Throttle, Throttles};
pub use crate::transport::tls::{TlsError, check_ca, check_identity, check_system_roots};
#[cfg(feature = "simulation")]
pub use crate::transport::{NETWORK, Transport};
pub use broker_error::BrokerError;
pub use deadline::Deadline;
pub use error::{ConnectionError, LoginFailure};

pub(super) use backoff::Backoff;
pub(super) use broker::api_versions;
pub(super) use broker_error::is_final_code;
pub(super) use call::Call;
pub(super) use field_reader::{FieldError, FieldReader};
pub(super) use retry::{RetryStep, all_failed, retry_pending};
pub(super) use text::{group_id, text, topic_name};

use kafka_protocol::messages::{ApiKey, MetadataRequest, MetadataResponse};
use parking_lot::{Mutex, MutexGuard};
use pool::{Pool, TrafficClass};
use std::collections::{BTreeMap, HashMap};
use std::mem::discriminant;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

use crate::settings::{ClusterState, Settings};
use crate::transport::Address;
use crate::{TopicId, TopicPartition, throttle};

/// How long a request that may stall waits before it is also sent on a second connection.
const HEDGE_DELAY: Duration = Duration::from_millis(500);
/// How long previously seen brokers stand in for a bootstrap server that has failed.
const BOOTSTRAP_RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Which broker a request is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Any broker that responds, for information that all brokers have.
    Any,
    /// The broker that accepts metadata changes.
    Controller,
    Broker(i32),
}

/// A cheaply cloned handle to the connections to one cluster.
#[derive(Clone, Debug)]
pub struct Connection(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    bootstrap: Result<Vec<Address>, ConnectionError>,
    cluster_state: ClusterState,
    pool: Pool,
    cache: Mutex<MetadataCache>,
}

/// Cached cluster metadata. An entry is invalidated and fetched again as soon as it proves stale.
#[derive(Debug, Default)]
struct MetadataCache {
    brokers: BTreeMap<i32, Address>,
    controller: Option<i32>,
    /// The coordinator of each group.
    coordinators: HashMap<String, i32>,
    /// The leader of each partition, with the topic's ID at the time of the lookup.
    leaders: HashMap<TopicPartition, (i32, TopicId)>,
}

impl Connection {
    /// Connects lazily. The first request reports invalid bootstrap servers.
    pub fn new(settings: &Settings) -> Self {
        let bootstrap = bootstrap::parse_servers(&settings.bootstrap_servers);
        let pool = Pool::new(settings.clone());
        Self(Arc::new(Shared {
            bootstrap,
            cluster_state: settings.cluster_state.clone(),
            pool,
            cache: Mutex::default(),
        }))
    }

    /// Retries until a response arrives or the deadline passes.
    pub async fn request<C: Call>(
        &self,
        route: Route,
        call: &C,
        deadline: Deadline,
    ) -> Result<C::Response, ConnectionError> {
        self.request_until(route, call, deadline, |_| true).await
    }

    /// Like [`Self::request`], but also retries while `is_final` rejects the response. Returns the
    /// last response at the deadline.
    pub async fn request_until<C: Call>(
        &self,
        route: Route,
        call: &C,
        deadline: Deadline,
        is_final: impl Fn(&C::Response) -> bool,
    ) -> Result<C::Response, ConnectionError> {
        let mut backoff = Backoff::default();
        loop {
            let outcome = self.attempt(route, call, deadline).await;
            let is_done = match &outcome {
                Ok(response) => is_final(response),
                // The broker list was just refreshed, so a broker that is missing from it is gone.
                Err(ConnectionError::UnknownBroker { .. }) => true,
                Err(error) => !error.is_retriable(),
            };
            if is_done || !backoff.wait(deadline).await {
                return outcome.map_err(|error| {
                    if route == Route::Any {
                        self.stable_error(error)
                    } else {
                        error
                    }
                });
            }
            self.invalidate_brokers();
        }
    }

    /// If several bootstrap servers fail the same way, reports the first one, regardless of which
    /// was tried last. This keeps the status message for an unreachable cluster stable between
    /// reconciles.
    fn stable_error(&self, error: ConnectionError) -> ConnectionError {
        let mut failures = self
            .0
            .bootstrap
            .iter()
            .flatten()
            .filter_map(|server| self.0.pool.failure(server));
        failures
            .find(|failure| discriminant(failure) == discriminant(&error))
            .unwrap_or(error)
    }

    /// Sends the request once. If a retry could go to another broker, a hanging broker gets only
    /// half of the remaining time.
    pub async fn attempt<C: Call>(
        &self,
        route: Route,
        call: &C,
        deadline: Deadline,
    ) -> Result<C::Response, ConnectionError> {
        let address = self.resolve(route, deadline).await?;
        let attempt_deadline = if route == Route::Controller {
            deadline
        } else {
            deadline.half()
        };
        if C::MAY_STALL {
            self.attempt_hedged(&address, call, attempt_deadline).await
        } else {
            self.attempt_at(
                &address,
                TrafficClass::for_call(call),
                call,
                attempt_deadline,
            )
            .await
        }
    }

    /// Repeats a slow request on a second connection and returns the first outcome.
    async fn attempt_hedged<C: Call>(
        &self,
        address: &Address,
        call: &C,
        deadline: Deadline,
    ) -> Result<C::Response, ConnectionError> {
        let [first, second] = self
            .0
            .pool
            .hedged_classes(address)
            .map(|class| self.attempt_at(address, class, call, deadline));
        tokio::pin!(first);
        if let Ok(outcome) = timeout(HEDGE_DELAY, &mut first).await {
            return outcome;
        }
        tokio::select! {
            outcome = first => outcome,
            outcome = second => outcome,
        }
    }

    async fn attempt_at<C: Call>(
        &self,
        address: &Address,
        class: TrafficClass,
        call: &C,
        deadline: Deadline,
    ) -> Result<C::Response, ConnectionError> {
        let pool = &self.0.pool;
        // In an operation with several requests, the throttle times of earlier ones may have used
        // up the deadline.
        let deadline = if self.is_throttled() {
            deadline.at_least(throttle::GRACE_PERIOD)
        } else {
            deadline
        };
        let broker = pool
            .broker(address, class, deadline.for_response(Instant::now()))
            .await?;
        // A mutation quota can throttle for minutes, so fail instead of blocking the caller.
        if class == TrafficClass::MUTATION && broker.throttle_time() > deadline.remaining() {
            return Err(ConnectionError::Throttled { api: C::name() });
        }
        let sent_at = Instant::now();
        let outcome = broker.request(call, deadline).await;
        if outcome.is_ok() && class == TrafficClass::GENERAL && C::API != ApiKey::Fetch {
            self.0.cluster_state.record_response(sent_at.elapsed());
        }
        if let Err(error) = &outcome
            && !matches!(
                error,
                ConnectionError::UnsupportedVersion { .. } | ConnectionError::EncodeFailed { .. }
            )
        {
            pool.discard(address, class, &broker, error);
        }
        outcome
    }

    async fn resolve(&self, route: Route, deadline: Deadline) -> Result<Address, ConnectionError> {
        if route == Route::Any {
            return self.any_address();
        }
        if self.cache().brokers.is_empty() {
            self.refresh(deadline).await?;
        }
        let cache = self.cache();
        let id = if let Route::Broker(id) = route {
            Some(id)
        } else {
            cache.controller
        };
        let address = id.and_then(|id| cache.brokers.get(&id)).cloned();
        match (address, route) {
            (Some(address), _) => Ok(address),
            (None, Route::Broker(id)) => Err(ConnectionError::UnknownBroker { id }),
            (None, _) => {
                drop(cache);
                self.any_address()
            }
        }
    }

    fn any_address(&self) -> Result<Address, ConnectionError> {
        let bootstrap = self.0.bootstrap.as_ref().map_err(Clone::clone)?;
        let cache = self.cache();
        let last_seen = self.0.cluster_state.addresses.lock();
        let candidates = cache.brokers.values().chain(bootstrap);
        // Previously seen addresses are a last resort, because they may belong to another cluster
        // by now.
        let bootstrap_is_down = bootstrap.iter().all(|server| {
            self.0
                .pool
                .has_failed_within(server, BOOTSTRAP_RETRY_INTERVAL)
        });
        let fallback = if bootstrap_is_down {
            &last_seen[..]
        } else {
            &[]
        };
        self.0
            .pool
            .best_address(candidates.chain(fallback).cloned())
            .ok_or(ConnectionError::NoBootstrapServers)
    }

    async fn refresh(&self, deadline: Deadline) -> Result<(), ConnectionError> {
        let request = MetadataRequest::default()
            .with_topics(Some(Vec::new()))
            .with_allow_auto_topic_creation(false);
        let address = self.any_address()?;
        let response = self
            .attempt_at(&address, TrafficClass::GENERAL, &request, deadline.half())
            .await?;
        self.cache_brokers(&response);
        Ok(())
    }

    /// Caches the brokers from a Metadata response.
    pub fn cache_brokers(&self, response: &MetadataResponse) {
        let brokers = response.brokers.iter().filter_map(|broker| {
            let port = u16::try_from(broker.port).ok()?;
            Some((broker.node_id.0, Address::new(broker.host.as_str(), port)))
        });
        let mut cache = self.cache();
        cache.brokers = brokers.collect();
        // The list is briefly empty when all brokers restart at once.
        if !cache.brokers.is_empty() {
            *self.0.cluster_state.addresses.lock() = cache.brokers.values().cloned().collect();
        }
        cache.controller = Some(response.controller_id.0).filter(|id| *id >= 0);
    }

    /// Whether a quota is throttling requests other than Produce and Fetch.
    pub fn is_throttled(&self) -> bool {
        self.0.cluster_state.throttles.admin.is_recent()
    }

    /// Closes the connections that will stay throttled for more than `longer_than`.
    pub fn close_throttled(&self, longer_than: Duration) {
        self.0.pool.close_throttled(longer_than);
    }

    /// Whether a new user would find no connection failed, throttled or awaiting a response.
    pub(crate) fn is_reusable(&self) -> bool {
        self.0.pool.is_reusable()
    }

    pub fn invalidate_brokers(&self) {
        let mut cache = self.cache();
        cache.brokers.clear();
        cache.leaders.clear();
        cache.controller = None;
    }

    fn cache(&self) -> MutexGuard<'_, MetadataCache> {
        self.0.cache.lock()
    }
}
