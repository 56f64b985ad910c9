//! The wire client: everything that is asked of a Kafka cluster, over tokio with kafka-protocol's messages.
//!
//! A call goes to any broker, to the controller, to a given broker or to the coordinators of groups. Broken connections,
//! elections and moved coordinators are met by asking again until the call's deadline.

mod call;
mod deadline;
mod error;
mod fields;
mod frame;
mod groups;
mod guarded;
mod leaders;
mod link;
mod open_error;
mod pool;
mod refusal;
mod rounds;
mod sasl;
mod scram;
mod text;
mod throttle;
mod tls;
mod transport;

#[cfg(test)]
mod tests;

pub use deadline::Deadline;
pub use error::ConnectionError;
pub use refusal::Refusal;
pub use throttle::{Throttle, Throttles};
pub use tls::{TlsError, check_ca, check_identity, check_system_roots};
#[cfg(feature = "simulation")]
pub use transport::{NETWORK, Transport};

pub(super) use call::Call;
pub(super) use deadline::Pauses;
pub(super) use fields::{FieldError, Fields};
pub(super) use guarded::Guarded;
pub(super) use link::api_versions;
pub(super) use open_error::OpenError;
pub(super) use refusal::settled;
pub(super) use rounds::{Step, all_failed, in_rounds, in_rounds_after};
pub(super) use text::{group_id, text, topic_name};
pub(super) use transport::{Address, open};

use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use parking_lot::{Mutex, MutexGuard};
use pool::{Lane, Pool};
use std::collections::{BTreeMap, HashMap};
use std::mem::discriminant;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

use super::settings::{Heard, Settings};
use super::{TopicId, TopicPartition};

/// How long a call that may stall is left alone on its first connection.
const PATIENCE: Duration = Duration::from_millis(500);
/// How long the cluster's other brokers are asked in place of a bootstrap server that has failed.
const TRY_AGAIN: Duration = Duration::from_secs(30);

/// Which broker a request is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Whichever answers: for what every broker knows.
    Any,
    /// The one that takes changes.
    Controller,
    Broker(i32),
}

/// A cheap handle on the connections to one cluster.
#[derive(Clone, Debug)]
pub struct Connection(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    bootstrap: Result<Vec<Address>, ConnectionError>,
    heard: Heard,
    pool: Pool,
    known: Mutex<Known>,
}

/// What was last heard about the cluster. Forgotten, and asked anew, as soon as it proves wrong.
#[derive(Debug, Default)]
struct Known {
    brokers: BTreeMap<i32, Address>,
    controller: Option<i32>,
    /// The coordinators of groups.
    coordinators: HashMap<String, i32>,
    /// With the id that the topic had then.
    leaders: HashMap<TopicPartition, (i32, TopicId)>,
}

impl Connection {
    /// Connects nowhere yet. Bootstrap servers that cannot be read are told by the first call.
    pub fn new(settings: &Settings) -> Self {
        let bootstrap = Address::parse_list(&settings.bootstrap_servers);
        let (heard, pool) = (settings.heard.clone(), Pool::new(settings.clone()));
        Self(Arc::new(Shared { bootstrap, heard, pool, known: Mutex::default() }))
    }

    /// Asks until an answer is there or the deadline passes.
    pub async fn ask<C: Call>(&self, route: Route, call: &C, deadline: Deadline) -> Result<C::Answer, ConnectionError> {
        self.ask_until(route, call, deadline, |_| true).await
    }

    /// As [`Self::ask`], and asks again while `is_final` says that the answer tells of a state that passes. The last
    /// answer is given when the deadline passes.
    pub async fn ask_until<C: Call>(
        &self,
        route: Route,
        call: &C,
        deadline: Deadline,
        is_final: impl Fn(&C::Answer) -> bool,
    ) -> Result<C::Answer, ConnectionError> {
        let mut pauses = Pauses::default();
        loop {
            let outcome = self.attempt(route, call, deadline).await;
            let ends = match &outcome {
                Ok(answer) => is_final(answer),
                // The list of brokers was just read: one that is not in it is gone.
                Err(ConnectionError::FindBroker { .. }) => true,
                Err(error) => !error.is_passing(),
            };
            if ends || !pauses.pause(deadline).await {
                return outcome.map_err(|error| if route == Route::Any { self.first_alike(error) } else { error });
            }
            self.forget_brokers();
        }
    }

    /// Of bootstrap servers that fail alike the first one is told, whichever was asked last: so what is told of a cluster that is
    /// away stays the same from look to look.
    fn first_alike(&self, error: ConnectionError) -> ConnectionError {
        let mut failures = self.0.bootstrap.iter().flatten().filter_map(|server| self.0.pool.failure(server));
        failures.find(|failure| discriminant(failure) == discriminant(&error)).unwrap_or(error)
    }

    /// Asks once. Where another attempt could go elsewhere, a broker that hangs is given half of the time only.
    pub async fn attempt<C: Call>(
        &self,
        route: Route,
        call: &C,
        deadline: Deadline,
    ) -> Result<C::Answer, ConnectionError> {
        let address = self.find(route, deadline).await?;
        let patience = if route == Route::Controller { deadline } else { deadline.half() };
        match C::STALLS {
            true => self.attempt_twice(&address, call, patience).await,
            false => self.attempt_at(&address, Lane::of(call), call, patience).await,
        }
    }

    /// On another connection too, if there is no answer soon: what comes first counts.
    async fn attempt_twice<C: Call>(
        &self,
        address: &Address,
        call: &C,
        deadline: Deadline,
    ) -> Result<C::Answer, ConnectionError> {
        let [first, second] =
            self.0.pool.side_lanes(address).map(|lane| self.attempt_at(address, lane, call, deadline));
        tokio::pin!(first);
        if let Ok(outcome) = timeout(PATIENCE, &mut first).await {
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
        lane: Lane,
        call: &C,
        deadline: Deadline,
    ) -> Result<C::Answer, ConnectionError> {
        let pool = &self.0.pool;
        // A call of several requests may have spent its time on the throttle times of those before.
        let is_throttled = self.0.heard.throttles.asking.is_recent();
        let deadline = if is_throttled { deadline.later(throttle::GRACE) } else { deadline };
        let link = pool.link(address, lane, deadline).await?;
        // This one may last minutes, in which whoever asks has more to do than wait.
        if lane == Lane::MUTATING && link.muted() > deadline.remaining() {
            return Err(ConnectionError::AwaitQuota { api: C::name() });
        }
        let outcome = link.ask(call, deadline).await;
        if let Err(error) = &outcome
            && !matches!(error, ConnectionError::AgreeVersion { .. } | ConnectionError::WriteRequest { .. })
        {
            pool.discard(address, lane, &link, error);
        }
        outcome
    }

    async fn find(&self, route: Route, deadline: Deadline) -> Result<Address, ConnectionError> {
        if route == Route::Any {
            return self.any_address();
        }
        if self.known().brokers.is_empty() {
            self.refresh(deadline).await?;
        }
        let known = self.known();
        let id = if let Route::Broker(id) = route { Some(id) } else { known.controller };
        let address = id.and_then(|id| known.brokers.get(&id)).cloned();
        match (address, route) {
            (Some(address), _) => Ok(address),
            (None, Route::Broker(id)) => Err(ConnectionError::FindBroker { id }),
            (None, _) => {
                drop(known);
                self.any_address()
            }
        }
    }

    fn any_address(&self) -> Result<Address, ConnectionError> {
        let bootstrap = self.0.bootstrap.as_ref().map_err(Clone::clone)?;
        let (known, heard) = (self.known(), self.0.heard.addresses());
        let all = known.brokers.values().chain(bootstrap);
        // Only then: behind the same names another cluster may be by now.
        let are_down = bootstrap.iter().all(|server| self.0.pool.has_failed_within(server, TRY_AGAIN));
        let last_resort = heard.iter().filter(|_| are_down);
        self.0.pool.most_promising(all.chain(last_resort).cloned()).ok_or(ConnectionError::FindBootstrap)
    }

    async fn refresh(&self, deadline: Deadline) -> Result<(), ConnectionError> {
        let request = MetadataRequest::default().with_topics(Some(Vec::new())).with_allow_auto_topic_creation(false);
        let address = self.any_address()?;
        let answer = self.attempt_at(&address, Lane::USUAL, &request, deadline.half()).await?;
        self.learn(&answer);
        Ok(())
    }

    /// Takes the cluster's brokers from an answer to Metadata.
    pub fn learn(&self, answer: &MetadataResponse) {
        let brokers = answer.brokers.iter().filter_map(|broker| {
            let port = u16::try_from(broker.port).ok()?;
            Some((broker.node_id.0, Address::new(broker.host.as_str(), port)))
        });
        let mut known = self.known();
        known.brokers = brokers.collect();
        // None is live for a moment where all come back at once.
        if !known.brokers.is_empty() {
            *self.0.heard.addresses() = known.brokers.values().cloned().collect();
        }
        known.controller = Some(answer.controller_id.0).filter(|id| *id >= 0);
    }

    /// Closes the connections that brokers have muted for longer than that.
    pub fn close_muted(&self, longer_than: Duration) {
        self.0.pool.close_muted(longer_than);
    }

    pub fn forget_brokers(&self) {
        let mut known = self.known();
        known.brokers.clear();
        known.leaders.clear();
        known.controller = None;
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.known.lock()
    }
}
