//! The simulated world that all workloads share: Kafka, the API server, the operators, the network
//! and the event loop.

use super::api_server::ApiServer;
use super::faults::outages::Outages;
use super::faults::{Fault, FaultPlan};
use super::kafka::Kafka;
use super::network::Network;
use super::operators::Operators;
use super::rng::Rng;
use super::system::{self, Millis, now, trace};
use kafka_protocol::messages::ApiKey;
use std::ops::Range;

/// The longest time step while the network or API server is busy, and so the most that a timer
/// fires late.
pub const TICK: Millis = 100;

/// A workload: the user actions, faults and invariants of one kind of run, with their state.
pub trait Workload: Sized + 'static {
    /// The full name of the test that runs this workload. Child processes re-execute the test by
    /// this name.
    const TEST_NAME: &str;
    /// The seeds that run when `REDRIVE_SEEDS` is not set.
    const DEFAULT_SEEDS: Range<u64>;
    /// The outcomes that the default seeds must reach, to prove that they cover enough.
    const EXPECTED_OUTCOMES: &[&str];
    /// The faults that this workload adds to the common ones.
    const FAULTS: &[Fault<Self>];
    /// Whether the default seeds must inject every common fault.
    const COVERS_ALL_FAULTS: bool = true;
    /// Whether the workload replays messages, so that faults can strike a batch.
    const REPLAYS: bool = true;
    /// The requests that trigger most faults.
    const WRITE_APIS: &[ApiKey];
    /// The time step once nothing has been in flight for this long.
    const IDLE_TICK: Millis;
    /// A run that takes longer is taken for a busy loop. Unoptimized, a history takes up to a minute.
    const MAX_CPU_SECONDS: u64 = 300;

    /// Runs the workload and returns the final state of the world.
    fn run(rng: Rng) -> World<Self>;

    /// Checks the writes that Kafka and the API server accepted in this step.
    fn check_step(world: &mut World<Self>);
}

type Task<W> = Box<dyn FnOnce(&mut World<W>)>;

pub struct World<W> {
    pub workload: W,
    pub kafka: Kafka,
    pub network: Network,
    pub api: ApiServer,
    pub operators: Operators,
    pub faults: FaultPlan,
    pub outages: Outages,
    pub rng: Rng,
    scheduled: Vec<(Millis, Task<W>)>,
    last_busy: Millis,
    /// An operator's timers fire only when the clock ticks, so even the shortest can take a whole
    /// tick. A test of speed lowers this.
    pub max_tick: Millis,
}

impl<W: Workload> World<W> {
    pub fn new(workload: W, kafka: Kafka, operators: Operators, mut rng: Rng) -> Self {
        let network = Network::new(rng.pick(&[2, 10, 30, 60]), rng.fork());
        let mut api = ApiServer::default();
        if rng.one_in(2) {
            trace("lists return one object per page");
            api.replays.page_size = 1;
            api.queues.page_size = 1;
        }
        Self {
            workload,
            kafka,
            network,
            api,
            operators,
            faults: FaultPlan::default(),
            outages: Outages::default(),
            rng,
            scheduled: Vec::new(),
            last_busy: 0,
            max_tick: Millis::MAX,
        }
    }

    pub fn has_scheduled_tasks(&self) -> bool {
        !self.scheduled.is_empty()
    }

    pub fn schedule(&mut self, delay: Millis, task: impl FnOnce(&mut Self) + 'static) {
        self.scheduled.push((now() + delay, Box::new(task)));
    }

    fn advance_clock(&mut self) {
        let mut next_delivery = self.network.due().min();
        if self.api.is_busy() {
            let response = now() + self.network.latency;
            next_delivery = Some(next_delivery.map_or(response, |due| due.min(response)));
        }
        if next_delivery.is_some() {
            self.last_busy = now();
        }
        let tick = if now() < self.last_busy + W::IDLE_TICK {
            TICK
        } else {
            W::IDLE_TICK
        };
        let tick = tick.min(self.max_tick);
        let next = self
            .scheduled
            .iter()
            .map(|(at, _)| *at)
            .chain(next_delivery)
            .min();
        system::advance(next.map_or(tick, |next| (next - now()).clamp(1, tick)));
    }

    pub fn step(&mut self) {
        self.advance_clock();
        self.kafka.advance(now());
        while let Some(index) = self.scheduled.iter().position(|(at, _)| *at <= now()) {
            let (_, task) = self.scheduled.remove(index);
            task(self);
        }
        self.network.advance(&mut self.kafka);
        self.kafka.events.drain(..).for_each(trace);
        self.api.advance();
        W::check_step(self);
        self.operators.advance(&self.api);
        self.outages.set_leader(self.operators.acting_term());
        self.run_operators();
    }

    pub fn run_for(&mut self, duration: Millis) {
        let end = now() + duration;
        while now() < end {
            self.step();
        }
    }

    fn run_operators(&mut self) {
        let mut requests = Vec::new();
        for operator in self
            .operators
            .all
            .iter()
            .filter(|operator| operator.is_running())
        {
            operator.run();
            requests.extend(Network::take_written(operator.term()));
        }
        for mut request in requests {
            self.maybe_inject_faults(&mut request);
            self.network.send(request);
        }
    }
}
