//! What all histories have: Kafka, the API server, operators, the network between them, and time that passes.

use super::api_server::ApiServer;
use super::rng::Dice;
use super::faults::{Fault, Faults};
use super::kafka::Kafka;
use super::network::Network;
use super::operators::Operators;
use super::system::{self, Millis, now, tell};
use kafka_protocol::messages::ApiKey;
use std::ops::Range;

/// The longest step of time while something goes on, and so the most by which a timer is late then.
pub const TICK: Millis = 100;

/// A kind of history, and what one of them has to remember.
pub trait Plot: Sized + 'static {
    /// The test that runs them.
    const TEST: &str;
    /// Those that run unless others are named.
    const SEEDS: Range<u64>;
    /// The ends that these seeds have to reach, or they show too little.
    const ENDS: &[&str];
    /// Beside those of all histories.
    const FAULTS: &[Fault<Self>];
    /// The requests that meet most of the faults.
    const WRITES: &[ApiKey];
    /// The step of time once nothing was on its way for so long.
    const IDLE_TICK: Millis;

    /// One history. The world as it is in the end.
    fn live(dice: Dice) -> World<Self>;

    /// Looks at what Kafka and the API server have just taken.
    fn check_step(world: &mut World<Self>);
}

type Deed<P> = Box<dyn FnOnce(&mut World<P>)>;

pub struct World<P> {
    pub plot: P,
    pub kafka: Kafka,
    pub network: Network,
    pub api: ApiServer,
    pub operators: Operators,
    pub faults: Faults,
    pub dice: Dice,
    agenda: Vec<(Millis, Deed<P>)>,
    last_busy: Millis,
}

impl<P: Plot> World<P> {
    pub fn new(plot: P, kafka: Kafka, operators: Operators, mut dice: Dice) -> Self {
        let (network, mut api) = (Network::new(dice.pick(&[2, 10, 30, 60]), dice.fork()), ApiServer::default());
        if dice.one_in(2) {
            tell("lists come in pages of one object");
            (api.replays.page_size, api.queues.page_size) = (1, 1);
        }
        Self { plot, kafka, network, api, operators, faults: Faults::default(), dice, agenda: Vec::new(), last_busy: 0 }
    }

    pub fn has_plans(&self) -> bool {
        !self.agenda.is_empty()
    }

    pub fn later(&mut self, after: Millis, deed: impl FnOnce(&mut Self) + 'static) {
        self.agenda.push((now() + after, Box::new(deed)));
    }

    fn pass_time(&mut self) {
        let next = self.network.due().chain(self.api.is_busy().then(|| now() + self.network.latency)).min();
        if next.is_some() {
            self.last_busy = now();
        }
        let tick = if now() < self.last_busy + P::IDLE_TICK { TICK } else { P::IDLE_TICK };
        let next = self.agenda.iter().map(|(at, _)| *at).chain(next).min();
        system::advance(next.map_or(tick, |next| (next - now()).clamp(1, tick)));
    }

    pub fn step(&mut self) {
        self.pass_time();
        self.kafka.advance(now());
        while let Some(due) = self.agenda.iter().position(|(at, _)| *at <= now()) {
            self.agenda.remove(due).1(self);
        }
        self.network.advance(&mut self.kafka);
        self.kafka.news.drain(..).for_each(tell);
        self.api.advance();
        P::check_step(self);
        self.operators.advance(&self.api);
        self.run_operators();
    }

    fn run_operators(&mut self) {
        let mut requests = Vec::new();
        for operator in self.operators.all.iter().filter(|operator| operator.is_awake()) {
            operator.run();
            requests.extend(Network::take_written(operator.term()));
        }
        for mut request in requests {
            self.tempt_fate(&mut request);
            self.network.send(request);
        }
    }
}
