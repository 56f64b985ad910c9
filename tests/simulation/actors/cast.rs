//! The other actors. Each records in [`Facts`](super::oracle::Facts) what it did, and what Redrive
//! could know of it.

use super::consumer::Consumer;
use super::{Actors, Kind, NOTICE_TIME, RESYNC};
use crate::applications::framework::Framework;
use crate::faults::outages::OffsetReset;
use crate::kafka::log::{Log, record};
use crate::kafka::share_group::DeadLetter;
use crate::kafka::{GROUP, LEDGER, SOURCE};
use crate::rng::Rng;
use crate::system::{Millis, now, trace};
use crate::world::World;
use kafka_protocol::records::Record;
use redrive::kafka::config::{DLQ_ENABLED, TOPIC_NAME};

/// The name that Spring's `exceptionBasedDltRouting` would choose.
pub const ROUTED_TOPIC: &str = "orders-timeout-dlt";
const SECOND_SHARE_TOPIC: &str = "dlq.billing-v2";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Actor {
    Migration,
    Script,
    Rewind,
    Restart,
    Skip,
    SecondTopic,
    Hang,
    Lag,
    Update,
    Restore,
    LedgerLoss,
    Reroute,
    Dismiss,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    BeforeQueue,
    BeforeReplay,
    /// Just after the first record was written, before the ledger has its outcome.
    DuringReplay,
    AfterReplay,
}

use Actor::*;
use Moment::*;

impl Actor {
    const ALL: [Self; 13] = [
        Migration,
        Script,
        Rewind,
        Restart,
        Skip,
        SecondTopic,
        Hang,
        Lag,
        Update,
        Restore,
        LedgerLoss,
        Reroute,
        Dismiss,
    ];

    fn moments(self) -> &'static [Moment] {
        match self {
            Migration => &[BeforeQueue],
            Script => &[
                BeforeQueue,
                BeforeQueue,
                BeforeReplay,
                DuringReplay,
                AfterReplay,
            ],
            Rewind => &[
                BeforeReplay,
                BeforeReplay,
                BeforeReplay,
                DuringReplay,
                AfterReplay,
            ],
            Skip | Hang => &[DuringReplay],
            Lag | Restart => &[BeforeReplay],
            SecondTopic | Update | Reroute => &[BeforeReplay, DuringReplay],
            Restore => &[BeforeReplay, DuringReplay, DuringReplay, AfterReplay],
            Dismiss => &[BeforeReplay, DuringReplay, AfterReplay],
            LedgerLoss => &[DuringReplay, AfterReplay, AfterReplay],
        }
    }

    /// Whether the actor applies to the consumer, and its dead letters hold enough to tell what the
    /// actor did.
    fn is_detectable(self, consumer: &Consumer) -> bool {
        match self {
            Migration => {
                consumer.copies_exactly() || consumer.framework().is_some_and(Framework::is_spring)
            }
            Restart => consumer.framework() == Some(Framework::Spring),
            Rewind => consumer.has_coordinates(),
            // Such a copy keeps the first failure's position, and skips the retries.
            Script if consumer.framework() == Some(Framework::SpringRetryTopics) => false,
            // The copy would be an identical record, which `histories::originals` covers.
            Script => consumer.framework() != Some(Framework::SearchedCopy),
            _ => true,
        }
    }
}

pub fn choose(consumer: &Consumer, has_replay_topic: bool, rng: &mut Rng) -> Vec<(Actor, Moment)> {
    let mut actors: Vec<_> = Actor::ALL
        .into_iter()
        .filter(|actor| actor.is_detectable(consumer))
        .collect();
    actors.retain(|actor| *actor != Reroute || has_replay_topic);
    let mut cast = Vec::new();
    for _ in 0..rng.pick(&[0, 1, 1, 1, 1, 1, 2, 2, 2, 3]) {
        let actor = actors.remove(rng.index(actors.len()));
        cast.push((actor, rng.pick(actor.moments())));
    }
    cast
}

impl<K: Kind> World<Actors<K>> {
    pub(super) fn act(&mut self, moment: Moment) {
        for (actor, _) in self
            .workload
            .cast
            .clone()
            .into_iter()
            .filter(|(_, at)| *at == moment)
        {
            trace(format!("ACTOR {actor:?} ({moment:?})"));
            match actor {
                Migration => self.migrate(),
                Script => self.run_script(),
                Rewind => self.rewind(),
                Restart => self.restart_below_failure(),
                Skip => self.skip_to_end(),
                SecondTopic => self.route_to_second_topic(),
                Hang => self.hang(),
                Lag => self.lag(),
                Update => self.update_key(),
                Restore => self.restore(),
                LedgerLoss => self.lose_ledger(),
                Reroute => self.reroute(),
                Dismiss => self.dismiss(),
            }
            if moment == BeforeQueue {
                self.consume_without_operator();
            }
        }
    }

    pub(super) fn dead_letters(&self) -> Vec<DeadLetter> {
        self.workload.consumer.dead_letters(&self.kafka).to_vec()
    }

    /// Copies the source without its first records, so that each dead letter names a neighbor or
    /// lies past the end.
    fn migrate(&mut self) {
        let shift = self.rng.pick(&[1, 1, 2]);
        let old = &self.kafka.topics[SOURCE];
        let configs = old.configs.clone();
        let copies: Vec<Vec<_>> = old
            .partitions
            .iter()
            .map(|log| log.records().skip(shift).cloned().collect())
            .collect();
        self.set_stopped(true);
        self.kafka.create_topic(SOURCE, copies.len()).configs = configs;
        for (partition, records) in copies.into_iter().enumerate() {
            for record in records {
                self.append(SOURCE, partition, record);
            }
        }
        self.reset_to_end();
        self.set_stopped(false);
    }

    fn run_script(&mut self) {
        let dead_letters = self.dead_letters();
        for dead_letter in &dead_letters[self.rng.index(dead_letters.len())..] {
            let is_corrected = self.rng.one_in(4);
            self.resend(dead_letter, is_corrected);
        }
    }

    /// Sends a failed message back with the headers of its dead letter. A corrected value fails
    /// too.
    pub(super) fn resend(&mut self, dead_letter: &DeadLetter, is_corrected: bool) {
        self.workload.facts.has_script_run = true;
        let (partition, offset) = dead_letter.location;
        let mut copy = record(dead_letter.value.clone(), now());
        copy.key = self.kafka.record_at(dead_letter.source).key.clone();
        copy.headers = self
            .kafka
            .record_at((dead_letter.topic, partition as usize, offset))
            .headers
            .clone();
        if is_corrected {
            let corrected = self.new_value();
            self.poison().insert(corrected.clone());
            copy.value = Some(corrected);
        }
        let topic = self.kafka.topic_by_id(dead_letter.source.0).name.clone();
        let position = self.append(&topic, dead_letter.source.1, copy);
        if self.workload.consumer.keeps_headers() {
            self.workload
                .facts
                .copies
                .insert(position, dead_letter.source);
        }
    }

    /// Moves the group back over a failed record. A quick rewind can fall between two of Redrive's
    /// samples.
    fn rewind(&mut self) {
        let dead_letters = self.dead_letters();
        let (topic, partition, failed) = dead_letters[self.rng.index(dead_letters.len())].source;
        let offset = if topic == self.kafka.topics[SOURCE].id {
            self.rng.within(0..failed + 1)
        } else {
            0
        };
        let is_quick = self.rng.one_in(5);
        // A share group's start offset trails, so only a lag of zero shows how far the group had
        // come.
        let is_progress_known = self.workload.consumer.framework().is_some()
            || self.workload.consumer.is_idle(&self.kafka);
        let stopped_at = now();
        self.set_stopped(true);
        self.run_for(if is_quick { 0 } else { RESYNC + NOTICE_TIME });
        self.alter_offset(SOURCE, partition, offset);
        self.workload.facts.rewound_at = Some(now());
        self.workload.facts.was_rewind_quick = is_quick;
        self.run_for(if is_quick { 0 } else { NOTICE_TIME });
        // Redrive needs its clock to tell which failures came before the rewind.
        let was_watched =
            self.outages.is_undisturbed_since(stopped_at) && !self.outages.has_clock_jumped;
        let facts = &mut self.workload.facts;
        if !is_quick && is_progress_known && was_watched {
            facts
                .seen_rewinds
                .push(((self.kafka.topics[SOURCE].id, partition, offset), now()));
        }
        self.set_stopped(false);
        if !self.rng.one_in(4) {
            self.wait_until("the consumer catches up", |world| {
                world.workload.consumer.is_idle(&world.kafka)
            });
        }
    }

    /// A message fails without a commit, so the application receives it again when it is fixed and
    /// restarted.
    fn restart_below_failure(&mut self) {
        self.wait_until("the consumer catches up", |world| {
            world.workload.consumer.is_idle(&world.kafka)
        });
        self.workload.consumer.application().withholds_commits = true;
        let position = self.produce_message(None, true);
        self.run_for(2 * NOTICE_TIME);
        self.set_stopped(true);
        self.run_for(3000);
        self.fix_consumer();
        let application = self.workload.consumer.application();
        application.withholds_commits = false;
        application.rewind(&self.kafka);
        self.workload.facts.restart = Some((position, now()));
        self.set_stopped(false);
        self.run_for(1000);
    }

    /// Resets the group to the end while replayed records wait for it. Sometimes the objects that
    /// watch them go first.
    fn skip_to_end(&mut self) {
        self.stop_for_reset();
        self.run_for(1500);
        if self.rng.one_in(2) {
            self.restore_objects();
            self.run_for(NOTICE_TIME);
        }
        self.reset_and_restart();
    }

    pub(super) fn stop_for_reset(&mut self) {
        self.set_stopped(true);
        self.workload.facts.stopped_for_reset = now()..Millis::MAX;
    }

    pub(super) fn reset_and_restart(&mut self) {
        self.reset_to_end();
        self.workload.facts.reset = Some(OffsetReset::now(self.api.replays.objects.values()));
        let oracle = self.oracle();
        let positions = oracle.sends.iter().map(|send| send.position);
        self.workload.facts.skipped = positions
            .filter(|position| !oracle.has_result(*position, now()))
            .collect();
        self.run_for(NOTICE_TIME);
        self.set_stopped(false);
        self.workload.facts.stopped_for_reset.end = now();
    }

    /// The failed messages now fail into another topic. The operator soon reverts a share group's
    /// config.
    fn route_to_second_topic(&mut self) {
        let failed = self
            .dead_letters()
            .into_iter()
            .filter_map(|dead_letter| dead_letter.value);
        self.poison().extend(failed);
        let Consumer::Application(application) = &mut self.workload.consumer else {
            self.kafka.create_topic(SECOND_SHARE_TOPIC, 1);
            self.kafka
                .configure_topic(SECOND_SHARE_TOPIC, DLQ_ENABLED, true);
            self.kafka
                .configure_group(GROUP, TOPIC_NAME, SECOND_SHARE_TOPIC);
            self.workload.facts.was_watch_disturbed = true;
            return;
        };
        self.kafka.create_topic(ROUTED_TOPIC, 1);
        application.dead_letter_topic = ROUTED_TOPIC;
        if self.rng.one_in(2) {
            self.create_queue("timeouts", ROUTED_TOPIC);
        }
    }

    /// The consumer stays a member, for longer than a step's timeout and the pause before the next
    /// run.
    fn hang(&mut self) {
        self.hang_consumer(i64::MAX);
        let duration = self.rng.pick(&[NOTICE_TIME, 18_000]);
        self.run_for(duration);
        self.check_nothing_is_hidden();
        trace("the consumer continues");
        self.hang_consumer(0);
    }

    /// The consumer makes progress, but is behind by more than a step's timeout.
    fn lag(&mut self) {
        self.set_pace(700);
        for _ in 0..10 {
            self.produce_message(Some("traffic"), false);
        }
    }

    /// Gives a failed key of the compacted source a new value or a tombstone.
    fn update_key(&mut self) {
        let dead_letters = self.dead_letters();
        let source = dead_letters[self.rng.index(dead_letters.len())].source;
        let key = self.kafka.record_at(source).key.clone();
        let value = (!self.rng.one_in(3)).then(|| self.new_value());
        let position = self.append(
            SOURCE,
            source.1,
            Record {
                key,
                ..record(value, now())
            },
        );
        self.workload.facts.update = Some((position, now()));
        if self.rng.one_in(2) {
            trace(format!("{SOURCE} is compacted"));
            self.kafka.logs(SOURCE).iter_mut().for_each(Log::compact);
        }
    }

    /// For a while the queue has no replay topic, which must not send anything to the other group.
    fn reroute(&mut self) {
        self.set_replay_topic(false);
        let duration = self.rng.pick(&[300, NOTICE_TIME, 2 * NOTICE_TIME]);
        self.run_for(duration);
        self.set_replay_topic(true);
    }

    fn restore(&mut self) {
        let delay = self.rng.pick(&[0, 300, 1000]);
        self.run_for(delay);
        self.restore_objects();
    }

    /// The user accepts the loss when a status asks for that, or recreates the queue.
    fn lose_ledger(&mut self) {
        if !self.kafka.topics.contains_key(LEDGER) {
            return;
        }
        self.kafka.delete_topic(LEDGER);
        self.workload.facts.ledger_lost_at = Some(now());
        if self.rng.one_in(3) {
            self.restore_objects();
        }
        self.run_for(2 * NOTICE_TIME);
    }
}
