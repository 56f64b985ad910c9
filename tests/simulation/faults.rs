//! What goes wrong, and when: as any request leaves an operator, and most often one that writes.

use super::kafka::wire::{Quota, api_of};
use super::network::Mishap::{
    self, DoubledAnswer, HalfOpen, LateAnswer, LateRequest, LostAnswer, LostRequest, StrayRequest,
};
use super::network::{Network, Request};
use super::operators::Operator;
use super::system::{Millis, now, tell};
use super::world::{Plot, World};
use kafka_protocol::messages::ApiKey::{Fetch, Metadata, Produce};

/// Its words in the story, and what it does for so long.
pub type Fault<P> = (&'static str, fn(&mut World<P>, Millis));

const MISHAPS: [(&str, Mishap); 7] = [
    ("a request is lost", LostRequest),
    ("a request is late", LateRequest),
    ("a request outlives its connection", StrayRequest),
    ("an answer is lost", LostAnswer),
    ("an answer is late", LateAnswer),
    ("an answer comes twice", DoubledAnswer),
    ("a connection goes half-open", HalfOpen),
];

#[derive(Default)]
pub struct Faults {
    left: i64,
    /// One in so many requests that write meets a fault.
    rarity: u64,
    /// So many of them pass first, or most faults would be spent before a message is sent.
    spared: i64,
    /// When the last one so far has passed.
    pub over_at: Millis,
}

impl Faults {
    pub fn new(most: i64, rarity: u64, spared: i64) -> Self {
        Self { left: most, rarity, spared, over_at: 0 }
    }

    pub fn have_struck(&self) -> bool {
        self.over_at > 0
    }
}

impl<P: Plot> World<P> {
    const FAULTS: &'static [Fault<P>] = &[
        ("the leader crashes", |world, _| world.operators.crash_leader()),
        ("the leader gets SIGTERM", |world, _| world.with_leader(Operator::terminate)),
        ("the leader freezes", World::freeze),
        ("the leader loses its lease", |world, _| world.with_leader(|leader| leader.lose_lease())),
        ("the lease changes hands behind the leader's back", |world, _| world.operators.free_at = now()),
        ("the leader's clock jumps", World::jump_clock),
        ("a broker crashes", World::crash_broker),
        ("leaders and coordinator move", |world, _| world.kafka.move_leaders()),
        ("a quota is used up", World::throttle),
        ("the API server takes no write", |world, time| world.api.refuses_until = now() + time.min(4000)),
        ("the API server loses an answer and its watches", |world, _| {
            world.api.loses_answer = true;
            world.api.end_watches();
        }),
        ("the API server restarts", World::restart_api_server),
        ("watch events are lost", World::lose_events),
        ("others write the objects first", |world, _| {
            (world.api.replays.conflicts, world.api.queues.conflicts) = (3, 3)
        }),
    ];

    pub fn fault_names() -> impl Iterator<Item = &'static str> {
        Self::FAULTS.iter().chain(P::FAULTS).map(|fault| fault.0).chain(MISHAPS.map(|mishap| mishap.0))
    }

    pub fn tempt_fate(&mut self, request: &mut Request) {
        let api = api_of(&request.frame);
        let is_writing = P::WRITES.contains(&api);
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
            let (words, fault) = self.dice.pick(&[Self::FAULTS, P::FAULTS].concat());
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

    fn restart_api_server(&mut self, time: Millis) {
        self.api.stop_for(time);
        self.later(time, |world| {
            tell("the API server is back");
            world.api.end_watches();
        });
    }

    fn lose_events(&mut self, time: Millis) {
        self.api.stall_watches();
        self.later(time, |world| {
            tell("the watches end; one that has missed a change gets 410 Gone");
            world.api.end_watches();
        });
    }
}
