//! The faults that only the consumer group workload injects.

use super::Applications;
use super::consumer::Stall;
use crate::faults::Fault;
use crate::kafka::{GROUP, SOURCE};
use crate::system::{Millis, now, trace};
use crate::world::World;

pub const ALL: &[Fault<Applications>] = &[
    ("a consumer gets stuck", World::block_consumer),
    ("the application stops", World::stop_application),
    ("new messages arrive", |world, _| {
        (0..2).for_each(|_| world.produce())
    }),
    ("retention deletes the originals", |world, _| {
        world.delete_originals()
    }),
    (
        "retention overtakes the consumer",
        World::overtake_application,
    ),
    ("the leader crashes during a step", |world, duration| {
        world.schedule(duration.min(4000), |world| world.operators.crash_leader())
    }),
];

impl World<Applications> {
    /// Most blocks outlast the step timeout.
    pub fn block_consumer(&mut self, duration: Millis) {
        let application = &mut self.workload.application;
        let stage = self.rng.index(application.stages.len());
        let duration = self.rng.pick(&[duration, 20_000, 20_000]);
        trace(format!(
            "{} is stuck for {duration} ms",
            application.stages[stage].group
        ));
        application.stall = Stall {
            stage,
            until: now() + duration,
        };
    }

    fn stop_application(&mut self, duration: Millis) {
        self.kafka
            .consumer_groups
            .values_mut()
            .for_each(|group| group.set_empty(true));
        // Without coordinates, a second dead letter of the same record would be a message of its
        // own.
        if self.workload.application.framework.has_coordinates() {
            self.workload.application.rewind(&self.kafka);
        }
        let duration = self.rng.pick(&[duration, 20_000]);
        self.schedule(duration, |world| {
            trace("the application is back");
            world
                .kafka
                .consumer_groups
                .values_mut()
                .for_each(|group| group.set_empty(false));
        });
    }

    /// Deletes the committed records that precede the first replayed one.
    pub fn delete_originals(&mut self) {
        let committed = self.kafka.consumer_groups[GROUP].committed[SOURCE].clone();
        for (partition, end) in committed {
            let log = &mut self.kafka.logs(SOURCE)[partition];
            let replayed = log.batches.iter().find(|batch| batch.origin.is_some());
            log.start = log
                .start
                .max(replayed.map_or(end, |batch| batch.offsets.start.min(end)));
            trace(format!("{SOURCE}-{partition} starts at {}", log.start));
        }
    }

    fn overtake_application(&mut self, _: Millis) {
        self.workload.application.stall = Stall {
            stage: 0,
            until: now() + 2500,
        };
        self.schedule(2000, |world| {
            trace(format!("all records of {SOURCE} are deleted"));
            world
                .kafka
                .logs(SOURCE)
                .iter_mut()
                .for_each(|log| log.start = log.end);
            // The consumer's next commit then passes the records that it never received.
            world.produce();
        });
    }
}
