//! Fault injection. Any request that an operator sends to Kafka can trigger a fault, and writes do
//! so most often.

pub mod outages;

use super::kafka::wire::{Quota, api_key, idempotent_records, is_probe};
use super::network::NetworkFault::{
    self, DelayedRequest, DelayedResponse, DuplicateResponse, HalfOpen, LostRequest, LostResponse,
    OrphanedRequest,
};
use super::network::{InFlightRequest, Network};
use super::operators::Operator;
use super::system::{Millis, now, trace};
use super::world::{Workload, World};
use kafka_protocol::ResponseError::{
    self, MessageTooLarge, NotEnoughReplicasAfterAppend, NotLeaderOrFollower, RequestTimedOut,
    TopicAuthorizationFailed,
};
use kafka_protocol::messages::ApiKey::{Fetch, Metadata, Produce};
use kafka_protocol::records::Record;

/// The name of a fault in the trace, and the function that injects it for a given duration.
pub type Fault<W> = (&'static str, fn(&mut World<W>, Millis));

/// The longest that the client waits for a response that never comes.
const REQUEST_TIMEOUT: Millis = 12_000;

const NETWORK_FAULTS: [(&str, NetworkFault); 7] = [
    ("a request is lost", LostRequest),
    ("a request is delayed", DelayedRequest),
    (
        "a request arrives after its connection closed",
        OrphanedRequest,
    ),
    ("a response is lost", LostResponse),
    ("a response is delayed", DelayedResponse),
    ("a response is duplicated", DuplicateResponse),
    ("a connection goes half-open", HalfOpen),
];

/// A fault that waits for the next request with replayed records. Few requests have any, so random
/// faults rarely strike there.
#[derive(Clone, Copy, Debug)]
pub struct BatchFault {
    pub network: NetworkFault,
    pub delay: Millis,
    /// Whether the leader crashes once it has written the request.
    pub crashes: bool,
}

#[derive(Default)]
pub struct FaultPlan {
    pub next_batch: Option<BatchFault>,
    /// The records of the last request that a [`BatchFault`] struck.
    pub struck_records: Vec<Record>,
    remaining: i64,
    /// One in this many writes triggers a fault.
    odds: u64,
    /// Faults start only after this many writes. Otherwise most would be used up before any message
    /// is sent.
    warmup_writes: i64,
    /// When all faults injected so far have ended.
    pub all_ended_at: Millis,
}

impl FaultPlan {
    pub fn new(max_faults: i64, odds: u64, warmup_writes: i64) -> Self {
        Self {
            remaining: max_faults,
            odds,
            warmup_writes,
            ..Self::default()
        }
    }

    pub fn any_injected(&self) -> bool {
        self.all_ended_at > 0
    }
}

impl<W: Workload> World<W> {
    const FAULTS: &'static [Fault<W>] = &[
        ("the leader crashes", |world, _| {
            world.operators.crash_leader()
        }),
        ("the leader gets SIGTERM", |world, _| {
            world.with_leader(Operator::terminate)
        }),
        ("the leader freezes", World::freeze),
        ("the leader loses its lease", |world, _| {
            world.with_leader(|leader| leader.lose_lease())
        }),
        (
            "the lease is taken over without the leader noticing",
            |world, _| world.operators.lease_expires_at = now(),
        ),
        ("the leader's clock jumps", World::jump_clock),
        ("a broker crashes", World::crash_broker),
        ("partition leaders and the coordinator move", |world, _| {
            world.outages.add_delay(0);
            world.kafka.move_leaders()
        }),
        ("a quota is exceeded", World::throttle),
        ("the API server rejects writes", |world, duration| {
            world.outages.add_delay(duration.min(4000));
            world.api.rejects_writes_until = now() + duration.min(4000)
        }),
        (
            "the API server loses a response and closes its watches",
            |world, _| {
                world.api.loses_next_response = true;
                world.api.close_watches();
            },
        ),
        ("the API server restarts", World::restart_api_server),
        ("watch events are lost", World::lose_events),
        ("writes to the API server conflict", |world, _| {
            world.api.replays.conflicts = 3;
            world.api.queues.conflicts = 3;
            world.api.consumer_queues.conflicts = 3;
        }),
    ];

    /// The faults that affect only replayed records.
    const BATCH_FAULTS: &'static [Fault<W>] = &[
        ("leaders fail after they append", World::fail_after_append),
        ("the permission to write is revoked", |world, duration| {
            world.reject_batches(TopicAuthorizationFailed, duration)
        }),
        ("a size limit rejects every batch", |world, duration| {
            world.reject_batches(MessageTooLarge, duration)
        }),
        ("the next batch gets no response", |world, delay| {
            let network = world
                .rng
                .pick(&[LostRequest, OrphanedRequest, LostResponse]);
            world.faults.next_batch = Some(BatchFault {
                network,
                delay,
                crashes: false,
            });
        }),
        ("the next batch outlives its leader", |world, _| {
            world.crash_at_next_batch()
        }),
    ];

    fn all_faults() -> Vec<Fault<W>> {
        let batch_faults = if W::REPLAYS { Self::BATCH_FAULTS } else { &[] };
        [Self::FAULTS, batch_faults, W::FAULTS].concat()
    }

    pub fn fault_names() -> impl Iterator<Item = &'static str> {
        Self::all_faults()
            .into_iter()
            .map(|(name, _)| name)
            .chain(NETWORK_FAULTS.map(|(name, _)| name))
    }

    pub fn maybe_inject_faults(&mut self, request: &mut InFlightRequest) {
        let api = api_key(&request.frame);
        let is_write = W::WRITE_APIS.contains(&api) && !is_probe(&request.frame);
        self.faults.warmup_writes -= i64::from(is_write);
        let mut odds = self.faults.odds * if is_write { 1 } else { 15 };
        while self.faults.warmup_writes <= 0 && self.faults.remaining > 0 && self.rng.one_in(odds) {
            // Most faults are short. The longest exceed the request timeout and the transaction
            // timeout.
            let max_duration = self.rng.pick(&[300, 300, 1500, 1500, 5000, 30_000]);
            let duration = self.rng.within(1..max_duration);
            self.faults.remaining -= 1;
            self.faults.all_ended_at = self.faults.all_ended_at.max(now() + duration);
            self.inject_fault(request, duration);
            // Raise the probability, so that faults often coincide.
            odds = 3;
        }
        self.strike_batch(request);
    }

    /// The longer delays end after the next leader's recovery.
    pub fn crash_at_next_batch(&mut self) {
        self.faults.next_batch = Some(BatchFault {
            network: OrphanedRequest,
            delay: self.rng.pick(&[1, 1, 3500, 6000, 9000]),
            crashes: true,
        });
    }

    fn strike_batch(&mut self, request: &mut InFlightRequest) {
        let Some(fault) = self.faults.next_batch else {
            return;
        };
        let records = idempotent_records(&request.frame);
        if records.is_empty() {
            return;
        }

        trace(format!("the batch meets its {fault:?}"));
        self.faults.next_batch = None;
        self.faults.struck_records = records;
        self.faults.all_ended_at = self.faults.all_ended_at.max(now() + fault.delay);
        self.outages.add_delay(0);
        request.fault = Some((fault.network, fault.delay));
        if fault.crashes {
            self.operators.crash_leader();
        }
    }

    fn inject_fault(&mut self, request: &mut InFlightRequest, duration: Millis) {
        let api = api_key(&request.frame);
        let announce = |name| trace(format!("FAULT {name} (on {api:?}; duration {duration} ms)"));
        if request.fault.is_none() && self.rng.one_in(4) {
            let (name, fault) = self.rng.pick(&NETWORK_FAULTS);
            announce(name);
            request.fault = Some((fault, duration));
            self.outages.add_delay(match fault {
                DelayedRequest | DelayedResponse => duration,
                HalfOpen => REQUEST_TIMEOUT,
                LostRequest | OrphanedRequest | LostResponse | DuplicateResponse => 0,
            });
        } else {
            let (name, inject) = self.rng.pick(&Self::all_faults());
            announce(name);
            inject(self, duration);
        }
    }

    /// Injects the common fault of this name, for a scripted test.
    pub fn inject(&mut self, name: &str, duration: Millis) {
        let found = Self::FAULTS.iter().find(|fault| fault.0 == name);
        let (_, inject) = found.expect("a common fault");
        trace(format!("FAULT {name} (duration {duration} ms)"));
        self.faults.all_ended_at = self.faults.all_ended_at.max(now() + duration);
        inject(self, duration);
    }

    fn with_leader(&mut self, action: impl FnOnce(&mut Operator)) {
        if let Some(leader) = self.operators.leader() {
            action(leader);
        }
    }

    fn freeze(&mut self, duration: Millis) {
        self.outages.add_delay(duration);
        self.with_leader(|leader| leader.frozen_until = now() + duration);
        self.schedule(duration, |_| trace("the frozen process resumes"));
    }

    fn jump_clock(&mut self, _: Millis) {
        let jump = self.rng.pick(&[-3_600_000, -5000, 5000, 3_600_000]);
        trace(format!("the clock jumps by {jump} ms"));
        self.outages.has_clock_jumped = true;
        self.with_leader(|leader| leader.skew += jump);
    }

    pub fn crash_broker(&mut self, duration: Millis) {
        self.outages.add_delay(duration);
        let broker = self.rng.index(self.kafka.brokers.len());
        trace(format!("broker {broker} is down"));
        self.kafka.brokers[broker] = false;
        Network::disconnect_all(self.kafka.address.1 + broker as u16);
        self.schedule(duration.min(1000), |world| world.kafka.move_leaders());
        self.schedule(duration, move |world| {
            trace(format!("broker {broker} is back"));
            world.kafka.brokers[broker] = true;
        });
    }

    fn fail_after_append(&mut self, duration: Millis) {
        let errors = [
            NotLeaderOrFollower,
            NotEnoughReplicasAfterAppend,
            RequestTimedOut,
        ];
        self.outages.add_delay(duration);
        self.kafka.error_after_append = Some(self.rng.pick(&errors));
        self.schedule(duration, |world| world.kafka.error_after_append = None);
    }

    pub fn reject_batches(&mut self, error: ResponseError, duration: Millis) {
        self.outages.forbid_retries(duration);
        self.kafka.rejection = Some(error);
        self.schedule(duration, |world| world.kafka.rejection = None);
    }

    fn throttle(&mut self, duration: Millis) {
        let quota = Quota {
            api: self.rng.pick(&[Produce, Fetch, Metadata]),
            millis: self.rng.pick(&[200, 2500]),
        };
        trace(format!(
            "each {:?} is throttled for {} ms",
            quota.api, quota.millis
        ));
        self.outages
            .add_delay(duration + Millis::from(quota.millis));
        self.kafka.quota = Some(quota);
        self.schedule(duration, |world| world.kafka.quota = None);
    }

    fn restart_api_server(&mut self, duration: Millis) {
        self.outages.add_delay(duration);
        self.api.stop_for(duration);
        self.schedule(duration, |world| {
            trace("the API server is back");
            world.api.close_watches();
        });
    }

    fn lose_events(&mut self, duration: Millis) {
        self.api.stall_watches();
        self.schedule(duration, |world| {
            trace("the watches close; any that missed an event gets 410 Gone");
            world.api.close_watches();
        });
    }
}
