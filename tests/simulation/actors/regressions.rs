//! Sequences in which random seeds found a fault. They are scripted, because a seed's events change
//! with the code.

mod batches;

use super::cast::ROUTED_TOPIC;
use super::consumer::Consumer;
use super::oracle::Facts;
use super::{Actors, ConsumerGroups, Kind, NOTICE_TIME, ShareGroups};
use crate::applications::framework::Framework;
use crate::kafka::log::Log;
use crate::kafka::{DEAD_LETTERS, GROUP, Kafka, SOURCE};
use crate::rng::Rng;
use crate::world::World;
use crate::{run_scripted, system};
use redrive::api::outcome::Reason;
use redrive::api::{QueueKind, replay_status};
use redrive::kafka::config::CLEANUP;

const KEY: &str = "key";
/// The value of the message that fails, and that of the next record with its key.
const FAILED: &str = "failed";
const NEWER: &str = "newer";

#[test]
fn copy_that_fails_into_another_queue_is_replayed_once() {
    run_scripted(|rng| {
        let mut world = incident::<ConsumerGroups>(rng, Facts::default());
        world.add_second_queue();
        world.resend_and_fail(0, false);
        world.expect_processed(&[FAILED])
    });
}

#[test]
fn copy_that_fails_into_another_queue_is_replayed_automatically_once() {
    run_scripted(|rng| {
        let mut world = incident::<ConsumerGroups>(
            rng,
            Facts {
                is_automatic: true,
                ..Facts::default()
            },
        );
        world.add_second_queue();
        world.resend_and_fail(0, false);
        world.expect_processed(&[FAILED])
    });
}

#[test]
fn correction_that_fails_into_another_queue_replaces_the_original() {
    run_scripted(|rng| {
        let mut world = incident::<ConsumerGroups>(rng, Facts::default());
        world.add_second_queue();
        world.resend_and_fail(0, true);
        world.expect_processed(&[NEWER])
    });
}

#[test]
fn copy_in_a_topic_without_a_queue_leaves_the_original_open() {
    run_scripted(|rng| {
        let mut world = incident::<ConsumerGroups>(rng, Facts::default());
        world.add_second_topic();
        world.resend_and_fail(0, false);
        world.expect_processed(&[FAILED])
    });
}

#[test]
fn later_queue_does_not_send_the_copy_of_a_replayed_message() {
    run_scripted(|rng| {
        let mut world = incident::<ConsumerGroups>(rng, Facts::default());
        world.add_second_topic();
        world.resend_and_fail(0, false);
        let mut world = world.expect_processed(&[FAILED]);

        world.create_queue("timeouts", ROUTED_TOPIC);
        world.run_for(NOTICE_TIME);
        world.expect_processed(&[FAILED])
    });
}

#[test]
fn correction_in_a_topic_without_a_queue_holds_the_original() {
    run_scripted(|rng| {
        let mut world = incident::<ConsumerGroups>(rng, Facts::default());
        world.add_second_topic();
        world.resend_and_fail(0, true);
        world.expect_processed(&[])
    });
}

#[test]
fn old_value_that_is_resent_after_a_correction_replaces_that() {
    run_scripted(|rng| {
        let mut world = incident::<ConsumerGroups>(rng, Facts::default());
        world.resend_and_fail(0, true);
        world.resend_and_fail(0, false);
        world.expect_processed(&[FAILED])
    });
}

#[test]
fn reset_right_after_a_handover_confirms_nothing() {
    run_scripted(|rng| {
        let mut world = incident::<ConsumerGroups>(rng, Facts::default());
        world.start_replaying();
        world.wait_until("the message is written", |world| {
            !world.kafka.messages().is_empty()
        });
        world.stop_for_reset();
        let running = world.api.replays.objects.clone();
        world.wait_until("the replay ends", |world| {
            world
                .api
                .replays
                .objects
                .values()
                .all(replay_status::is_finished)
        });

        // The next leader has to rebuild the result from the ledger.
        world.operators.crash_leader();
        for (name, replay) in &mut world.api.replays.objects {
            replay.status.clone_from(&running[name].status);
        }
        world.reset_and_restart();
        world.run_for(NOTICE_TIME);

        let reasons: Vec<_> = world
            .api
            .replays
            .objects
            .values()
            .map(replay_status::reason)
            .collect();
        assert_eq!(reasons, [Some(Reason::Unconfirmed)]);
        world
    });
}

#[test]
fn return_without_a_position_is_open_although_the_clock_was_ahead() {
    run_scripted(|mut rng| {
        let mut kafka = Kafka::new(1, rng.fork());
        kafka.create_topic(SOURCE, 1);
        let consumer =
            Consumer::deploy_application(Framework::SearchedCopy, &mut kafka, rng.fork());
        let mut world = fail_one(
            Actors::<ConsumerGroups>::new(consumer, Facts::default()).into_world(kafka, rng),
        );

        world.operators.leader().expect("a leader").skew += 5000;
        world.start_replaying();
        world.wait_for_dead_letters(2);
        world.expect_processed(&[FAILED])
    });
}

#[test]
fn copies_in_both_queues_are_one_message() {
    run_scripted(|rng| {
        let mut world = incident::<ConsumerGroups>(rng, Facts::default());
        world.resend_and_fail(0, false);
        world.add_second_queue();
        world.resend_and_fail(0, false);
        world.expect_processed(&[FAILED])
    });
}

#[test]
fn copy_of_a_returned_message_in_another_queue_is_replayed_once() {
    run_scripted(|rng| {
        let mut world = incident::<ConsumerGroups>(rng, Facts::default());
        world.start_replaying();
        world.wait_for_dead_letters(2);
        world.add_second_queue();
        world.resend_and_fail(1, false);
        world.expect_processed(&[FAILED])
    });
}

#[test]
fn share_group_rewind_covers_a_compacted_original() {
    run_scripted(succeed_after_rewind_and_compact::<ShareGroups>);
}

#[test]
fn consumer_group_rewind_covers_a_compacted_original() {
    run_scripted(succeed_after_rewind_and_compact::<ConsumerGroups>);
}

#[test]
fn compacted_original_that_failed_again_after_a_rewind_is_replayed_once() {
    run_scripted(|rng| {
        let mut world = incident::<ShareGroups>(
            rng,
            Facts {
                is_compacted: true,
                ..Facts::default()
            },
        );
        world.rewind_to_start();
        world.wait_for_dead_letters(2);
        world.compact_original();
        world.expect_processed(&[NEWER, FAILED])
    });
}

#[test]
fn copy_that_lands_on_its_position_in_a_migrated_topic_is_not_replayed_automatically() {
    run_scripted(|rng| {
        let mut world = deploy::<ShareGroups>(
            rng,
            Facts {
                is_automatic: true,
                is_compacted: true,
                ..Facts::default()
            },
        );
        world.produce_message(Some(KEY), true);
        world.consume_without_operator();
        world.set_stopped(true);
        world.kafka.create_topic(SOURCE, 1);
        world.kafka.configure_topic(SOURCE, CLEANUP, "compact");
        world.alter_offset(SOURCE, 0, 0);
        world.set_stopped(false);

        system::advance(600_000);
        world.fix_consumer();
        world.resend(&world.dead_letters()[0], false);
        world.create_queue(GROUP, DEAD_LETTERS);
        world.wait_for_dead_letters(1);
        world.expect_processed(&[FAILED])
    });
}

fn succeed_after_rewind_and_compact<K: Kind>(rng: Rng) -> World<Actors<K>> {
    let mut world = incident(
        rng,
        Facts {
            is_compacted: true,
            ..Facts::default()
        },
    );
    world.fix_consumer();
    world.rewind_to_start();
    world.compact_original();
    world.expect_processed(&[FAILED, NEWER])
}

pub(super) fn deploy<K: Kind>(mut rng: Rng, facts: Facts) -> World<Actors<K>> {
    let mut kafka = Kafka::new(1, rng.fork());
    kafka.create_topic(SOURCE, 1);
    let consumer = match K::KIND {
        QueueKind::ShareGroupDLQ => Consumer::deploy_share(&mut kafka, true, true),
        QueueKind::ConsumerGroupDLQ => {
            Consumer::deploy_application(Framework::Spring, &mut kafka, rng.fork())
        }
    };
    Actors::new(consumer, facts).into_world(kafka, rng)
}

/// One message fails before the queue exists, so only its original shows which topic ID it had.
fn incident<K: Kind>(rng: Rng, facts: Facts) -> World<Actors<K>> {
    fail_one(deploy(rng, facts))
}

fn fail_one<K: Kind>(mut world: World<Actors<K>>) -> World<Actors<K>> {
    world.produce_message(Some(KEY), true);
    world.consume_without_operator();
    system::advance(600_000);
    world.create_queue(GROUP, DEAD_LETTERS);
    world.wait_for_dead_letters(1);
    world
}

impl<K: Kind> World<Actors<K>> {
    pub(super) fn wait_for_dead_letters(&mut self, count: usize) {
        self.wait_until("the failures are counted", |world| {
            world.dead_letters().len() == count && world.is_quiet() && world.is_counted()
        });
    }

    fn add_second_topic(&mut self) {
        self.kafka.create_topic(ROUTED_TOPIC, 1);
        self.workload.consumer.application().dead_letter_topic = ROUTED_TOPIC;
    }

    pub(super) fn add_second_queue(&mut self) {
        self.add_second_topic();
        self.create_queue("timeouts", ROUTED_TOPIC);
        self.run_for(NOTICE_TIME);
    }

    fn resend_and_fail(&mut self, index: usize, is_corrected: bool) {
        let dead_letters = self.dead_letters();
        self.resend(&dead_letters[index], is_corrected);
        self.wait_for_dead_letters(dead_letters.len() + 1);
    }

    fn rewind_to_start(&mut self) {
        self.set_stopped(true);
        self.run_for(2 * NOTICE_TIME);
        self.alter_offset(SOURCE, 0, 0);
        self.run_for(NOTICE_TIME);
        self.set_stopped(false);
        self.wait_until("the consumer catches up", Self::is_quiet);
    }

    fn compact_original(&mut self) {
        self.produce_message(Some(KEY), false);
        self.kafka.logs(SOURCE).iter_mut().for_each(Log::compact);
        self.run_for(NOTICE_TIME);
    }

    /// Replays every queue to a fixed consumer, and checks all that it has processed. No allowance
    /// of the oracle applies.
    fn expect_processed(mut self, expected: &[&str]) -> Self {
        self.fix_consumer();
        self.start_replaying();
        self.run_for(2 * NOTICE_TIME);
        self.drain();

        let failed = self.dead_letters().remove(0).value;
        let values = self
            .kafka
            .processed
            .iter()
            .map(|(position, _)| &self.kafka.record_at(*position).value);
        let processed: Vec<_> = values
            .map(|value| if *value == failed { FAILED } else { NEWER })
            .collect();
        assert_eq!(processed, expected);
        self
    }
}
