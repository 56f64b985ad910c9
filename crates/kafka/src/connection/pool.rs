//! The open links by address and lane: made when first needed, made anew when broken.

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

use super::link::{Link, too_slow};
use super::transport::Address;
use super::{Call, ConnectionError, Deadline, throttle};
use crate::settings::Settings;

#[derive(Debug)]
pub struct Pool {
    settings: Settings,
    slots: Mutex<BTreeMap<(Address, Lane), Arc<Slot>>>,
}

/// One of several connections to the same broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lane(u8);

impl Lane {
    /// For all that is answered soon.
    pub const USUAL: Self = Self(0);
    /// For calls that may stall.
    pub const SIDE: [Self; 2] = [Self(1), Self(2)];
    /// For calls with quotas of their own, whose throttle times are not to hold up all others.
    const WRITING: Self = Self(3);
    pub const MUTATING: Self = Self(4);
    /// A broker works on one request of a connection at a time, and these take long.
    const SEARCHING: Self = Self(5);

    pub fn of<C: Call>(call: &C) -> Self {
        match (C::WRITES_BESIDE, throttle::is_mutation(C::API)) {
            (true, _) => Self::WRITING,
            (_, true) => Self::MUTATING,
            _ if call.searches_log() => Self::SEARCHING,
            _ => Self::USUAL,
        }
    }
}

#[derive(Debug, Default)]
struct Slot {
    /// Held while connecting, so that a broker gets one connection however many callers want it.
    opening: tokio::sync::Mutex<()>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    link: Option<Arc<Link>>,
    /// The last attempt's failure, as long as none has succeeded since.
    failure: Option<(Instant, ConnectionError)>,
}

impl Pool {
    pub fn new(settings: Settings) -> Self {
        Self { settings, slots: Mutex::default() }
    }

    /// The link to a broker. Callers who wait for the same attempt to connect share its failure.
    pub async fn link(&self, address: &Address, lane: Lane, deadline: Deadline) -> Result<Arc<Link>, ConnectionError> {
        let slot = self.slot(address, lane);
        if let Some(link) = slot.open_link() {
            return Ok(link);
        }
        let asked = Instant::now();
        let _opening = timeout_at(deadline.into(), slot.opening.lock()).await.map_err(|_| too_slow(address))?;
        if let Some(link) = slot.open_link() {
            return Ok(link);
        }
        if let Some(failure) = slot.failure_since(asked) {
            return Err(failure);
        }
        // On the heap, as it is rare and large: every call to Kafka would be as large otherwise.
        match Box::pin(Link::open(address, &self.settings, deadline)).await {
            Ok(link) => Ok(slot.put(link)),
            Err(error) => {
                slot.state().failure = Some((Instant::now(), error.clone()));
                Err(error)
            }
        }
    }

    /// Takes a link out of use after a failure on it. Calls under way on it may still end well.
    pub fn discard(&self, address: &Address, lane: Lane, link: &Arc<Link>, error: &ConnectionError) {
        let slot = self.slot(address, lane);
        let mut state = slot.state();
        state.failure = Some((Instant::now(), error.clone()));
        if state.link.as_ref().is_some_and(|held| Arc::ptr_eq(held, link)) {
            state.link = None;
        }
    }

    pub fn close_muted(&self, longer_than: Duration) {
        for slot in self.slots.lock().values() {
            slot.state().link.take_if(|link| link.muted() > longer_than);
        }
    }

    /// The address to try first: one without a failure before those with one, an open link before one yet to be made.
    pub fn most_promising(&self, addresses: impl Iterator<Item = Address>) -> Option<Address> {
        let ranked = addresses.map(|address| {
            let slot = self.slot(&address, Lane::USUAL);
            let failed = slot.state().failure.as_ref().map(|(at, _)| *at);
            ((failed, slot.open_link().is_none()), address)
        });
        // The first of equals, which min_by_key gives: bootstrap servers are tried in the order they were written.
        ranked.min_by_key(|(rank, _)| *rank).map(|(_, address)| address)
    }

    /// Why the last attempt at an address failed, if none has succeeded since.
    pub fn failure(&self, address: &Address) -> Option<ConnectionError> {
        let slot = self.slot(address, Lane::USUAL);
        let failure = slot.state().failure.clone();
        failure.map(|(_, error)| error)
    }

    /// Whether the last attempt at an address failed, and not longer ago than that.
    pub fn has_failed_within(&self, address: &Address, time: Duration) -> bool {
        let slot = self.slot(address, Lane::USUAL);
        slot.state().failure.as_ref().is_some_and(|(at, _)| at.elapsed() < time)
    }

    /// The side lanes, the one with fewer requests unanswered first.
    pub fn side_lanes(&self, address: &Address) -> [Lane; 2] {
        let mut lanes = Lane::SIDE;
        lanes.sort_by_key(|lane| self.slot(address, *lane).open_link().map_or(0, |link| link.unanswered()));
        lanes
    }

    fn slot(&self, address: &Address, lane: Lane) -> Arc<Slot> {
        let mut slots = self.slots.lock();
        Arc::clone(slots.entry((address.clone(), lane)).or_default())
    }
}

impl Slot {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn open_link(&self) -> Option<Arc<Link>> {
        self.state().link.clone().filter(|link| link.is_open())
    }

    fn failure_since(&self, asked: Instant) -> Option<ConnectionError> {
        let state = self.state();
        state.failure.as_ref().filter(|(at, _)| *at >= asked).map(|(_, error)| error.clone())
    }

    fn put(&self, link: Link) -> Arc<Link> {
        let link = Arc::new(link);
        *self.state() = State { link: Some(Arc::clone(&link)), failure: None };
        link
    }
}
