//! Shows that the invariants can fail. A correct operator never violates them, so each case lies to
//! the oracle, or asks it what it would allow.

use super::oracle::Facts;
use super::regressions::deploy;
use super::{Actors, ConsumerGroups, Kind, NOTICE_TIME, ShareGroups};
use crate::kafka::{DEAD_LETTERS, GROUP};
use crate::rng::Rng;
use crate::run_scripted;
use crate::world::World;
use serde_json::json;
use std::collections::BTreeSet;

#[test]
fn one_open_message_does_not_stand_in_for_another() {
    run_scripted(|rng| {
        let mut world = incident::<ShareGroups>(rng, 2);
        let dead_letters = world.dead_letters();
        // The script's copy succeeds, so the first message is processed but stays open.
        world.resend(&dead_letters[0], false);
        world.wait_until("the copy is processed", |world| world.is_quiet());
        assert_eq!(world.find_hidden(), Ok(BTreeSet::new()));

        // The oracle is not told of this dismissal.
        let (partition, offset) = dead_letters[1].location;
        let offsets = json!([{"partition": partition, "ranges": offset.to_string()}]);
        world.run_dismissal(json!({"selection": {"offsets": offsets}}));
        world.run_for(NOTICE_TIME);

        assert_eq!(world.shown(), world.oracle().must_be_shown().len());
        let hidden = world.oracle().describe(dead_letters[1].source);
        assert_eq!(world.find_hidden(), Ok(BTreeSet::from([hidden])));
        world
    });
}

#[test]
fn clock_jump_does_not_excuse_a_reset() {
    run_scripted(|rng| {
        let mut world = send_to_stopped_group::<ShareGroups>(rng);
        world.inject("the leader's clock jumps", 1);
        world.skip_and_expect_excuse(false)
    });
}

#[test]
fn earlier_crash_does_not_excuse_a_reset() {
    run_scripted(|rng| {
        let mut world = send_to_stopped_group::<ConsumerGroups>(rng);
        world.inject("the leader crashes", 1);
        world.run_for(2 * NOTICE_TIME);
        world.skip_and_expect_excuse(false)
    });
}

#[test]
fn broker_outage_does_not_excuse_the_reset_of_a_share_group() {
    run_scripted(|rng| {
        let mut world = send_to_stopped_group::<ShareGroups>(rng);
        world.inject("a broker crashes", 2 * NOTICE_TIME);
        world.skip_and_expect_excuse(false)
    });
}

#[test]
fn crash_excuses_a_reset_before_the_takeover() {
    run_scripted(|rng| {
        let mut world = send_to_stopped_group::<ShareGroups>(rng);
        world.inject("the leader crashes", 1);
        world.step();
        world.skip_and_expect_excuse(true)
    });
}

/// Messages fail, and then the consumer is fixed.
fn incident<K: Kind>(rng: Rng, failures: usize) -> World<Actors<K>> {
    let mut world = deploy(rng, Facts::default());
    world.create_queue(GROUP, DEAD_LETTERS);
    world.run_for(2000);
    for _ in 0..failures {
        world.produce_message(None, true);
    }
    world.wait_for_dead_letters(failures);
    world.fix_consumer();
    world
}

/// Replays one message, and stops the consumer before it receives the record.
fn send_to_stopped_group<K: Kind>(rng: Rng) -> World<Actors<K>> {
    let mut world = incident(rng, 1);
    world.hang_consumer(i64::MAX);
    world.start_replaying();
    world.wait_until("the send", |world| !world.kafka.recorded_sends().is_empty());
    world.run_for(500);
    world.stop_for_reset();
    world.hang_consumer(0);
    world
}

impl<K: Kind> World<Actors<K>> {
    fn skip_and_expect_excuse(mut self, is_excused: bool) -> Self {
        self.reset_and_restart();
        self.wait_until("the replay ends", Self::is_quiet);
        self.run_for(2 * NOTICE_TIME);
        self.check_nothing_is_hidden();

        assert!(self.workload.facts.had_faults);
        let oracle = self.oracle();
        let send = &oracle.sends[0];
        assert!(oracle.facts.skipped.contains(&send.position));
        assert_eq!(oracle.fault_may_hide_reset(send), is_excused);
        self
    }
}
