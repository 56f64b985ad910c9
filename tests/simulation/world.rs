//! One history: a cluster with dead letters, a user who replays them, and what goes wrong meanwhile.

use super::api_server::{ApiServer, way_to};
use super::dice::Dice;
use super::faults::Faults;
use super::invariants::Invariants;
use super::kafka::share_group::Temper::{Accepts, Dawdles, Fickle, Hangs, Rejects, Releases};
use super::kafka::{ARCHIVE, DEAD_LETTERS, Kafka, LEDGER, SOURCE};
use super::network::Network;
use super::operators::Operators;
use super::system::{self, Millis, now, tell};
use super::user::User;

/// The longest step of time, and so the most by which a timer is late.
const TICK: Millis = 100;
/// A history goes on for so long after all has ended: nothing may be sent then.
const AFTERMATH: Millis = 2000;
/// After the last fault.
const ENDS_WITHIN: Millis = 180_000;

type Deed = Box<dyn FnOnce(&mut World)>;

pub struct World {
    pub kafka: Kafka,
    pub network: Network,
    pub api: ApiServer,
    pub operators: Operators,
    pub user: User,
    pub faults: Faults,
    pub invariants: Invariants,
    pub dice: Dice,
    agenda: Vec<(Millis, Deed)>,
}

impl World {
    pub fn new(seed: u64) -> Self {
        let mut dice = Dice::new(seed);
        let (kafka, mut api) = (cluster(&mut dice), ApiServer::default());
        api.describe(&kafka);
        Self {
            network: Network::new(dice.pick(&[2, 10, 30, 60]), dice.fork()),
            operators: Operators::new(serde_json::from_value(way_to(&kafka)).expect("spec.kafka")),
            user: User::new(&mut dice),
            faults: Faults::new(&mut dice),
            invariants: Invariants::default(),
            agenda: Vec::new(),
            kafka,
            api,
            dice,
        }
    }

    pub fn run(mut self) {
        self.begin_replays();
        let mut last_work = now();
        while now() < last_work + AFTERMATH {
            self.step();
            let is_delayed = self.network.due().any(|due| due > now() + AFTERMATH / 2);
            if is_delayed || !self.agenda.is_empty() || !self.user.waits_for.is_empty() {
                last_work = now();
            }
            assert!(now() < self.faults.over_at + ENDS_WITHIN, "every replay ends: {:?} does not", self.user.waits_for);
        }
        self.invariants.check_end(&self.kafka, self.api.replays.values());
        tell(format!("all held; {} requests with checksum {:08x}", self.network.requests, self.network.checksum));
    }

    pub fn later(&mut self, after: Millis, deed: impl FnOnce(&mut World) + 'static) {
        self.agenda.push((now() + after, Box::new(deed)));
    }

    fn step(&mut self) {
        let next = self.network.due().chain(self.api.is_busy().then(|| now() + self.network.latency)).min();
        system::advance(next.map_or(TICK, |next| (next - now()).clamp(1, TICK)));
        while let Some(due) = self.agenda.iter().position(|(at, _)| *at <= now()) {
            self.agenda.remove(due).1(self);
        }
        self.kafka.advance(now());
        self.network.advance(&mut self.kafka);
        self.kafka.news.drain(..).for_each(tell);
        for replay in self.api.advance() {
            self.read_status(&replay);
            self.invariants.check_status(&self.kafka, &replay);
        }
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

/// With a few dead letters, and a consumer that may have been mended since.
fn cluster(dice: &mut Dice) -> Kafka {
    let mut kafka = Kafka::new(dice.pick(&[1, 1, 2, 2, 3]), dice.fork());
    for topic in [SOURCE, DEAD_LETTERS, ARCHIVE, LEDGER] {
        kafka.create_topic(topic, dice.pick(&[1, 1, 2]));
    }
    let group = &mut kafka.group;
    (group.reads_committed, group.copies, group.doubles_letters) = (dice.one_in(2), dice.one_in(2), dice.one_in(5));
    (0..dice.within(1..7)).for_each(|_| kafka.produce());
    for _ in 0..3 {
        system::advance(3000);
        kafka.advance(now());
        kafka.news.drain(..).for_each(tell);
    }
    let group = &mut kafka.group;
    group.temper =
        if dice.one_in(2) { Accepts } else { dice.pick(&[Dawdles, Fickle, Fickle, Rejects, Releases, Hangs]) };
    tell(format!(
        "brokers: {}; the consumer from now on: {:?}; read_committed: {}; dead letters hold copies: {}",
        kafka.brokers.len(),
        group.temper,
        group.reads_committed,
        group.copies
    ));
    kafka
}
