//! The faults that only the replay workload injects.

use super::Replays;
use crate::faults::Fault;
use crate::faults::outages::OffsetReset;
use crate::kafka::share_group::RecordPosition;
use crate::kafka::{ARCHIVE, DEAD_LETTERS, LEDGER, SOURCE};
use crate::system::{Millis, now, trace};
use crate::world::World;
use redrive::kafka::config::DLQ_ENABLED;
use std::collections::BTreeSet;

/// What must stay the same for a watch to be certainly unbroken.
#[derive(PartialEq, Eq)]
struct Observer {
    term: u64,
    pauses: u32,
    api_down_until: Millis,
}

pub const ALL: &[Fault<Replays>] = &[
    (
        "the next commit arrives during a later transaction",
        |world, _| world.network.hold_next_commit(),
    ),
    ("the leader outlives its lease", |world, duration| {
        world.operators.depose_silently(duration.max(4000))
    }),
    ("transaction markers are delayed", |world, duration| {
        world.outages.add_delay(duration.min(3000));
        world.kafka.transactions.stalled_until = now() + duration.min(3000)
    }),
    ("retention deletes records", |world, _| {
        world.delete_records()
    }),
    ("retention overtakes the consumer", World::overtake_consumer),
    ("the ledger is compacted", |world, _| {
        world
            .kafka
            .logs(LEDGER)
            .iter_mut()
            .for_each(|log| log.compact())
    }),
    ("a topic is recreated", World::recreate_topic),
    (
        "the dead-letter topic is no longer DLQ-enabled",
        World::disable_dead_letter_topic,
    ),
    ("the consumer leaves", World::empty_group),
    ("the group's offsets are reset", World::reset_offsets),
    ("new messages arrive", |world, _| {
        (0..2).for_each(|_| world.kafka.produce())
    }),
    ("a replay is paused", World::pause),
    ("the replays are canceled", |world, _| world.cancel()),
    ("a replay is deleted", |world, _| world.delete()),
];

impl World<Replays> {
    pub fn delete_records(&mut self) {
        let topic = self.rng.pick(&[SOURCE, SOURCE, DEAD_LETTERS, ARCHIVE]);
        for (partition, log) in self.kafka.logs(topic).iter_mut().enumerate() {
            log.start = self.rng.within(log.start..log.end + 3).min(log.end);
            trace(format!("{topic}-{partition} starts at {}", log.start));
        }
    }

    /// Deletes records that were sent but not yet consumed, which random retention almost never
    /// does.
    fn overtake_consumer(&mut self, _: Millis) {
        self.empty_group(2500);
        self.schedule(2000, |world| {
            trace(format!("all records of {SOURCE} are deleted"));
            world
                .kafka
                .logs(SOURCE)
                .iter_mut()
                .for_each(|log| log.start = log.end);
        });
    }

    /// A reset can be noticed only by an operator that watches the group before and after it.
    fn reset_offsets(&mut self, _: Millis) {
        self.kafka.group.set_empty(true);
        let before = self.observer();
        let emptied_at = now();
        self.schedule(3000, move |world| {
            if !world.kafka.group.is_empty {
                return;
            }
            trace("the group's offsets are reset to the end");
            let skipped = world.kafka.reset_offsets();
            let reset = OffsetReset::now(world.api.replays.objects.values());
            for position in &skipped {
                world.workload.resets.insert(*position, reset.clone());
            }
            world
                .kafka
                .group
                .skipped
                .extend(skipped.iter().map(|position| (*position, None)));
            let times_described = world.kafka.group.times_described.get();
            world.schedule(3000, move |world| {
                // Network faults can keep a running watch from completing a sample, which takes two
                // descriptions.
                let was_sampled = world.kafka.group.times_described.get() >= times_described + 2;
                let is_observed = before.is_some() && world.observer() == before && was_sampled;
                trace(format!(
                    "the consumer is back; one operator watched throughout: {is_observed}"
                ));
                let observed_since = is_observed.then_some(emptied_at);
                world.kafka.group.skipped.extend(
                    skipped
                        .into_iter()
                        .map(|position| (position, observed_since)),
                );
                world.kafka.group.set_empty(false);
            });
        });
    }

    /// Returns the replayed records that a reset skipped while a fault kept Redrive from seeing it.
    /// A share group's new member gives away a reset between two samples, so only a handover can.
    pub fn unseen_skips(&self) -> BTreeSet<RecordPosition> {
        let mut unseen = BTreeSet::new();
        for (position, reset) in &self.workload.resets {
            let sends = self.kafka.messages();
            if let Some(send) = sends.iter().find(|send| send.position == *position)
                && self.outages.handover_may_hide(reset, send)
            {
                unseen.insert(*position);
            }
        }
        unseen
    }

    /// Returns `None` if a replay may not be watched right now.
    fn observer(&mut self) -> Option<Observer> {
        let is_paused = self
            .api
            .replays
            .objects
            .values()
            .any(|replay| replay.spec.suspend);
        let leader = self
            .operators
            .leader()
            .filter(|leader| leader.is_running() && !is_paused && self.api.is_up())?;
        Some(Observer {
            term: leader.term(),
            pauses: self.workload.user.pauses,
            api_down_until: self.api.down_until,
        })
    }

    fn recreate_topic(&mut self, _: Millis) {
        let topic = self.rng.pick(&[SOURCE, DEAD_LETTERS, ARCHIVE, LEDGER]);
        trace(format!("{topic} is recreated with a new ID"));
        let old = &self.kafka.topics[topic];
        let partitions = old.partitions.len();
        let configs = old.configs.clone();
        self.kafka.create_topic(topic, partitions).configs = configs;
        self.outages.forbid_retries(0);
        self.publish_queue();
    }

    /// The fault is permanent, because the operator cannot detect a change that is reverted between
    /// two polls. A replay would wait forever for the fix, so the user cancels it.
    fn disable_dead_letter_topic(&mut self, _: Millis) {
        self.kafka.configure_topic(DEAD_LETTERS, DLQ_ENABLED, false);
        self.schedule(4000, Self::cancel_and_stop_replaying);
    }

    fn empty_group(&mut self, duration: Millis) {
        self.kafka.group.set_empty(true);
        self.schedule(duration.min(4000), |world| {
            trace("the consumer is back");
            world.kafka.group.set_empty(false);
        });
    }
}
