//! Broker connections by address and traffic class. They are opened on first use and reopened after
//! a failure.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

use super::broker::{BrokerConnection, connect_timed_out};
use super::{Call, ConnectionError, Deadline};
use crate::settings::Settings;
use crate::throttle;
use crate::transport::Address;

#[derive(Debug)]
pub struct Pool {
    settings: Settings,
    slots: Mutex<ConnectionSlots>,
}

type ConnectionSlots = BTreeMap<(Address, TrafficClass), Arc<ConnectionSlot>>;

/// Selects one of several connections to the same broker, so that slow or throttled requests do not
/// block others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TrafficClass(u8);

impl TrafficClass {
    /// Requests that complete quickly.
    pub const GENERAL: Self = Self(0);
    /// Requests that may stall and are then repeated on the other connection.
    pub const HEDGED: [Self; 2] = [Self(1), Self(2)];
    /// Produce requests and topic mutations have their own quotas, whose throttle times must not
    /// delay other requests.
    const PRODUCE: Self = Self(3);
    pub const MUTATION: Self = Self(4);
    /// Log searches are slow, and a broker handles one request per connection at a time.
    const LOG_SEARCH: Self = Self(5);

    pub fn for_call<C: Call>(call: &C) -> Self {
        if C::USES_PRODUCE_CONNECTION {
            Self::PRODUCE
        } else if throttle::is_mutation(C::API) {
            Self::MUTATION
        } else if call.searches_log() {
            Self::LOG_SEARCH
        } else {
            Self::GENERAL
        }
    }
}

#[derive(Debug, Default)]
struct ConnectionSlot {
    /// Held while connecting, so that concurrent callers share one connection.
    opening: tokio::sync::Mutex<()>,
    state: Mutex<SlotState>,
}

#[derive(Debug, Default)]
struct SlotState {
    broker: Option<Arc<BrokerConnection>>,
    /// The most recent failure. A successful connect clears it.
    failure: Option<(Instant, ConnectionError)>,
}

impl Pool {
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            slots: Mutex::default(),
        }
    }

    /// Returns the connection, opening it if necessary. Callers that wait for the same connect
    /// attempt share its failure.
    pub async fn broker(
        &self,
        address: &Address,
        class: TrafficClass,
        deadline: Deadline,
    ) -> Result<Arc<BrokerConnection>, ConnectionError> {
        let slot = self.slot(address, class);
        if let Some(broker) = slot.open_broker() {
            return Ok(broker);
        }
        let requested_at = Instant::now();
        let _opening = timeout_at(deadline.into(), slot.opening.lock())
            .await
            .map_err(|_| connect_timed_out(address))?;
        if let Some(broker) = slot.open_broker() {
            return Ok(broker);
        }
        if let Some(failure) = slot.failure_since(requested_at) {
            return Err(failure);
        }
        // Boxed because this future is large and rarely needed. Inline, it would enlarge every
        // request's future.
        match Box::pin(BrokerConnection::open(address, &self.settings, deadline)).await {
            Ok(broker) => Ok(slot.set_broker(broker)),
            Err(error) => {
                slot.state.lock().failure = Some((Instant::now(), error.clone()));
                Err(error)
            }
        }
    }

    /// Retires a connection after a failure. Requests in flight on it may still succeed.
    pub fn discard(
        &self,
        address: &Address,
        class: TrafficClass,
        broker: &Arc<BrokerConnection>,
        error: &ConnectionError,
    ) {
        let slot = self.slot(address, class);
        let mut state = slot.state.lock();
        state.failure = Some((Instant::now(), error.clone()));
        if state
            .broker
            .as_ref()
            .is_some_and(|current| Arc::ptr_eq(current, broker))
        {
            state.broker = None;
        }
    }

    pub fn close_throttled(&self, longer_than: Duration) {
        for slot in self.slots.lock().values() {
            slot.state
                .lock()
                .broker
                .take_if(|broker| broker.throttle_time() > longer_than);
        }
    }

    pub fn is_reusable(&self) -> bool {
        let slots = self.slots.lock();
        !slots.is_empty() && slots.values().all(|slot| slot.is_reusable())
    }

    /// Picks the address to try first, preferring one without a failure, then one with an open
    /// connection.
    pub fn best_address(&self, addresses: impl Iterator<Item = Address>) -> Option<Address> {
        let ranked = addresses.map(|address| {
            let slot = self.slot(&address, TrafficClass::GENERAL);
            let failed = slot.state.lock().failure.as_ref().map(|(at, _)| *at);
            ((failed, slot.open_broker().is_none()), address)
        });
        // min_by_key returns the first of equals, so bootstrap servers are tried in their
        // configured order.
        ranked
            .min_by_key(|(rank, _)| *rank)
            .map(|(_, address)| address)
    }

    /// The most recent failure at an address, unless a connect has succeeded since.
    pub fn failure(&self, address: &Address) -> Option<ConnectionError> {
        let slot = self.slot(address, TrafficClass::GENERAL);
        let failure = slot.state.lock().failure.clone();
        failure.map(|(_, error)| error)
    }

    /// Whether the last attempt at an address failed less than `time` ago.
    pub fn has_failed_within(&self, address: &Address, time: Duration) -> bool {
        let slot = self.slot(address, TrafficClass::GENERAL);
        slot.state
            .lock()
            .failure
            .as_ref()
            .is_some_and(|(at, _)| at.elapsed() < time)
    }

    /// The two hedged classes, starting with the one that has fewer requests in flight.
    pub fn hedged_classes(&self, address: &Address) -> [TrafficClass; 2] {
        let mut classes = TrafficClass::HEDGED;
        classes.sort_by_key(|class| {
            self.slot(address, *class)
                .open_broker()
                .map_or(0, |broker| broker.in_flight_count())
        });
        classes
    }

    fn slot(&self, address: &Address, class: TrafficClass) -> Arc<ConnectionSlot> {
        let mut slots = self.slots.lock();
        Arc::clone(slots.entry((address.clone(), class)).or_default())
    }
}

impl ConnectionSlot {
    fn open_broker(&self) -> Option<Arc<BrokerConnection>> {
        self.state
            .lock()
            .broker
            .clone()
            .filter(|broker| broker.is_open())
    }

    fn is_reusable(&self) -> bool {
        let state = self.state.lock();
        let is_idle = |broker: &BrokerConnection| {
            broker.in_flight_count() == 0 && broker.throttle_time().is_zero()
        };
        state.failure.is_none() && state.broker.as_deref().is_none_or(is_idle)
    }

    fn failure_since(&self, requested_at: Instant) -> Option<ConnectionError> {
        let state = self.state.lock();
        state
            .failure
            .as_ref()
            .filter(|(at, _)| *at >= requested_at)
            .map(|(_, error)| error.clone())
    }

    fn set_broker(&self, broker: BrokerConnection) -> Arc<BrokerConnection> {
        let broker = Arc::new(broker);
        *self.state.lock() = SlotState {
            broker: Some(Arc::clone(&broker)),
            failure: None,
        };
        broker
    }
}
