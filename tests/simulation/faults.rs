//! What goes wrong, and when: as any request leaves an operator, and most often within a transaction.

use super::dice::Dice;
use super::kafka::wire::{Quota, api_of};
use super::kafka::{ARCHIVE, DEAD_LETTERS, LEDGER, SOURCE};
use super::network::Mishap::{
    self, DoubledAnswer, HalfOpen, LateAnswer, LateRequest, LostAnswer, LostRequest, StrayRequest,
};
use super::network::{Network, Request};
use super::operators::Operator;
use super::system::{Millis, now, tell};
use super::world::World;
use kafka_protocol::messages::ApiKey::{AddPartitionsToTxn, EndTxn, Fetch, InitProducerId, Metadata, Produce};

/// Its words in the story, and what it does for so long.
type Fault = (&'static str, fn(&mut World, Millis));

const MISHAPS: [(&str, Mishap); 7] = [
    ("a request is lost", LostRequest),
    ("a request is late", LateRequest),
    ("a request outlives its connection", StrayRequest),
    ("an answer is lost", LostAnswer),
    ("an answer is late", LateAnswer),
    ("an answer comes twice", DoubledAnswer),
    ("a connection goes half-open", HalfOpen),
];

const OF_OPERATORS: &[Fault] = &[
    ("the leader crashes", |world, _| world.operators.crash_leader()),
    ("the leader gets SIGTERM", |world, _| world.with_leader(Operator::terminate)),
    ("the leader freezes", World::freeze),
    ("the leader loses its lease", |world, _| world.with_leader(|leader| leader.lose_lease())),
    ("the lease changes hands behind the leader's back", |world, _| world.operators.free_at = now()),
    ("the leader's clock jumps", World::jump_clock),
];

const OF_KAFKA: &[Fault] = &[
    ("a broker crashes", World::crash_broker),
    ("leaders and coordinator move", |world, _| world.kafka.move_leaders()),
    ("markers are late", |world, time| world.kafka.transactions.stalled_until = now() + time.min(3000)),
    ("a quota is used up", World::throttle),
    ("retention deletes records", |world, _| world.delete_records()),
    ("the ledger is compacted", |world, _| world.kafka.logs(LEDGER).iter_mut().for_each(|log| log.compact())),
    ("a topic is made anew", World::make_anew),
    ("the dead-letter topic withdraws its consent", World::drop_letters),
    ("the consumer leaves", World::empty_group),
    ("new messages arrive", |world, _| (0..2).for_each(|_| world.kafka.produce())),
];

const OF_KUBERNETES: &[Fault] = &[
    ("a pause", |world, time| world.pause(time.min(4000))),
    ("a cancel", |world, _| world.cancel()),
    ("a deletion", |world, _| world.delete()),
    ("the API server takes no status", |world, time| world.api.refuses_until = now() + time.min(4000)),
    ("the API server loses an answer and its watches", |world, _| {
        world.api.loses_answer = true;
        world.api.end_watches();
    }),
];

const FAMILIES: [&[Fault]; 3] = [OF_OPERATORS, OF_KAFKA, OF_KUBERNETES];

pub fn names() -> impl Iterator<Item = &'static str> {
    FAMILIES.into_iter().flatten().map(|fault| fault.0).chain(MISHAPS.map(|mishap| mishap.0))
}

pub struct Faults {
    left: i64,
    /// One in so many requests of a transaction meets a fault.
    rarity: u64,
    /// So many of them pass first, or most faults would be spent before a message is sent.
    spared: i64,
    /// When the last one so far has passed.
    pub over_at: Millis,
}

impl Faults {
    pub fn new(dice: &mut Dice) -> Self {
        Self { left: dice.within(2..8), rarity: dice.pick(&[4, 8, 16]), spared: dice.pick(&[0, 6, 12, 12]), over_at: 0 }
    }
}

impl World {
    pub fn tempt_fate(&mut self, request: &mut Request) {
        let api = api_of(&request.frame);
        let is_writing = matches!(api, InitProducerId | AddPartitionsToTxn | Produce | EndTxn);
        self.faults.spared -= i64::from(is_writing);
        let mut rarity = self.faults.rarity * if is_writing { 1 } else { 15 };
        while self.faults.spared <= 0 && self.faults.left > 0 && self.dice.one_in(rarity) {
            // Mostly short. The longest outlast the time-outs of a call and of a transaction.
            let longest = self.dice.pick(&[300, 300, 1500, 1500, 5000, 30_000]);
            let time = self.dice.within(1..longest);
            self.faults.left -= 1;
            self.faults.over_at = self.faults.over_at.max(now() + time);
            self.strike(request, time);
            // Faults come together.
            rarity = 3;
        }
    }

    fn strike(&mut self, request: &mut Request, time: Millis) {
        let api = api_of(&request.frame);
        let announce = |words| tell(format!("FAULT {words} (as {api:?} is sent; if it lasts, {time} ms)"));
        if request.mishap.is_none() && self.dice.one_in(4) {
            let (words, mishap) = self.dice.pick(&MISHAPS);
            announce(words);
            request.mishap = Some((mishap, time));
        } else {
            let (words, fault) = self.dice.pick(&FAMILIES.concat());
            announce(words);
            fault(self, time);
        }
    }

    fn with_leader(&mut self, deed: impl FnMut(&mut Operator)) {
        self.operators.leader().into_iter().for_each(deed);
    }

    fn freeze(&mut self, time: Millis) {
        self.with_leader(|leader| leader.frozen_until = now() + time);
        self.later(time, |_| tell("the frozen process goes on"));
    }

    fn jump_clock(&mut self, _: Millis) {
        let by = self.dice.pick(&[-3_600_000, -5000, 5000, 3_600_000]);
        tell(format!("by {by} ms"));
        self.with_leader(|leader| leader.skew += by);
    }

    fn crash_broker(&mut self, time: Millis) {
        let broker = self.dice.index(self.kafka.brokers.len());
        tell(format!("broker {broker} is down"));
        self.kafka.brokers[broker] = false;
        Network::cut_all(self.kafka.address.1 + broker as u16);
        self.later(time.min(1000), |world| world.kafka.move_leaders());
        self.later(time, move |world| {
            tell(format!("broker {broker} is back"));
            world.kafka.brokers[broker] = true;
        });
    }

    fn throttle(&mut self, time: Millis) {
        let quota = Quota { api: self.dice.pick(&[Produce, Fetch, Metadata]), millis: self.dice.pick(&[200, 2500]) };
        tell(format!("each {:?} is throttled for {} ms", quota.api, quota.millis));
        self.kafka.quota = Some(quota);
        self.later(time, |world| world.kafka.quota = None);
    }

    pub fn delete_records(&mut self) {
        let topic = self.dice.pick(&[SOURCE, SOURCE, DEAD_LETTERS, ARCHIVE]);
        for (partition, log) in self.kafka.logs(topic).iter_mut().enumerate() {
            log.start = self.dice.within(log.start..log.end + 3).min(log.end);
            tell(format!("{topic}-{partition} starts at {}", log.start));
        }
    }

    fn make_anew(&mut self, _: Millis) {
        let topic = self.dice.pick(&[SOURCE, DEAD_LETTERS, ARCHIVE, LEDGER]);
        tell(format!("{topic} is empty and has another id"));
        self.kafka.create_topic(topic, self.kafka.topics[topic].partitions.len());
        self.api.describe(&self.kafka);
    }

    /// For good: a change that is undone between two looks can't be seen. A replay waits for it to be mended.
    fn drop_letters(&mut self, _: Millis) {
        self.kafka.group.drops_letters = true;
        self.later(4000, Self::give_up);
    }

    fn empty_group(&mut self, time: Millis) {
        self.kafka.group.set_empty(true);
        self.later(time.min(4000), |world| {
            tell("the consumer is back");
            world.kafka.group.set_empty(false);
        });
    }
}
