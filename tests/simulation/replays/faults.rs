//! What goes wrong for replays alone.

use super::Replays;
use crate::simulation::faults::Fault;
use crate::simulation::kafka::{ARCHIVE, DEAD_LETTERS, LEDGER, SOURCE};
use crate::simulation::system::{Millis, now, tell};
use crate::simulation::world::World;
use redrive::kafka::config::CONSENT;

pub const ALL: &[Fault<Replays>] = &[
    ("the next commit arrives within a later transaction", |world, _| world.network.hold_next_commit()),
    ("the leader outlives its lease", |world, time| world.operators.depose_unaware(time.max(4000))),
    ("markers are late", |world, time| world.kafka.transactions.stalled_until = now() + time.min(3000)),
    ("retention deletes records", |world, _| world.delete_records()),
    ("retention overtakes the consumer", World::overtake_consumer),
    ("the ledger is compacted", |world, _| world.kafka.logs(LEDGER).iter_mut().for_each(|log| log.compact())),
    ("a topic is made anew", World::make_anew),
    ("the dead-letter topic withdraws its consent", World::drop_letters),
    ("the consumer leaves", World::empty_group),
    ("new messages arrive", |world, _| (0..2).for_each(|_| world.kafka.produce())),
    ("a pause", World::pause),
    ("a cancel", |world, _| world.cancel()),
    ("a deletion", |world, _| world.delete()),
];

impl World<Replays> {
    pub fn delete_records(&mut self) {
        let topic = self.dice.pick(&[SOURCE, SOURCE, DEAD_LETTERS, ARCHIVE]);
        for (partition, log) in self.kafka.logs(topic).iter_mut().enumerate() {
            log.start = self.dice.within(log.start..log.end + 3).min(log.end);
            tell(format!("{topic}-{partition} starts at {}", log.start));
        }
    }

    /// By chance alone, retention hardly ever takes what is sent and not yet consumed.
    fn overtake_consumer(&mut self, _: Millis) {
        self.empty_group(2500);
        self.later(2000, |world| {
            tell(format!("all records of {SOURCE} are deleted"));
            world.kafka.logs(SOURCE).iter_mut().for_each(|log| log.start = log.end);
        });
    }

    fn make_anew(&mut self, _: Millis) {
        let topic = self.dice.pick(&[SOURCE, DEAD_LETTERS, ARCHIVE, LEDGER]);
        tell(format!("{topic} is empty and has another id"));
        let old = &self.kafka.topics[topic];
        let (partitions, configs) = (old.partitions.len(), old.configs.clone());
        self.kafka.create_topic(topic, partitions).configs = configs;
        self.describe_queue();
    }

    /// For good: a change that is undone between two looks can't be seen. A replay waits for it to be mended.
    fn drop_letters(&mut self, _: Millis) {
        self.kafka.configure_topic(DEAD_LETTERS, CONSENT, false);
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
