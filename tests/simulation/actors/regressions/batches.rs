//! Faults that strike between a batch's intent and its outcome.

use super::{FAILED, deploy, incident};
use crate::actors::oracle::Facts;
use crate::actors::{Actors, ConsumerGroups, Kind, NOTICE_TIME, ShareGroups};
use crate::faults::BatchFault;
use crate::kafka::log::{PRODUCER_EXPIRY, record};
use crate::kafka::{ARCHIVE, DEAD_LETTERS, GROUP, LEDGER, SOURCE, TopicFault};
use crate::network::NetworkFault::{
    self, DelayedResponse, LostRequest, LostResponse, OrphanedRequest,
};
use crate::rng::Rng;
use crate::run_scripted;
use crate::support::apply::merge_patch;
use crate::system::{Millis, now};
use crate::world::World;
use kafka_protocol::ResponseError::{
    self, MessageTooLarge, RequestTimedOut, TopicAuthorizationFailed,
};
use kafka_protocol::records::Record;
use redrive::api::outcome::Reason;
use redrive::api::{DLQReplay, Progress, replay_status};
use redrive::ledger::{Evidence, Intent, Outcome};
use serde_json::{Value, json};

type ShareWorld = World<Actors<ShareGroups>>;

const REPLAY: &str = "replay";
/// The request arrives at once, but its sender has crashed.
const CRASH_AFTER_WRITE: BatchFault = crash_with(LostResponse, 0);

const fn crash_with(network: NetworkFault, delay: Millis) -> BatchFault {
    BatchFault {
        network,
        delay,
        crashes: true,
    }
}

const fn only(network: NetworkFault) -> BatchFault {
    BatchFault {
        network,
        delay: 0,
        crashes: false,
    }
}

#[test]
fn size_limit_on_the_retry_of_an_appended_batch_leaves_it_sent() {
    run_scripted(|rng| reject_retry(rng, MessageTooLarge));
}

#[test]
fn denial_on_the_retry_of_an_appended_batch_leaves_it_sent() {
    run_scripted(|rng| reject_retry(rng, TopicAuthorizationFailed));
}

fn reject_retry(rng: Rng, error: ResponseError) -> ShareWorld {
    let mut world = failures(rng, &["a"], 0);
    world.replay_until(only(LostResponse), json!({"onUnsendable": "Skip"}));
    world.wait_for_records(1);
    world.reject_batches(error, 10_000);
    world.expect_end([1, 0, 0], &["a0"])
}

#[test]
fn broker_that_restarts_during_a_batch_leaves_nothing_uncertain() {
    run_scripted(|rng| {
        let mut world = failures(rng, &["a"], 0);
        world.replay_until(only(LostRequest), json!({}));
        world.inject("a broker crashes", 40_000);
        world.expect_end([1, 0, 0], &["a0"])
    });
}

#[test]
fn appended_batch_with_old_timestamps_is_found_and_not_retried() {
    run_scripted(|rng| {
        let mut world = failures(rng, &["a"], 2 * PRODUCER_EXPIRY);
        world.replay_until(
            only(LostResponse),
            json!({"target": {"timestamp": "Original"}}),
        );
        world.expect_end([1, 0, 0], &["a0"])
    });
}

#[test]
fn lost_batch_with_old_timestamps_is_uncertain() {
    run_scripted(|rng| {
        let mut world = failures(rng, &["a"], 2 * PRODUCER_EXPIRY);
        world.replay_until(
            only(LostRequest),
            json!({"target": {"timestamp": "Original"}}),
        );
        world.expect_end([0, 1, 0], &[])
    });
}

#[test]
fn request_that_arrives_after_the_recovery_is_not_overtaken_by_its_key() {
    run_scripted(|rng| {
        let mut world = failures(rng, &["a", "a", "b"], 0);
        world.replay_until(crash_with(OrphanedRequest, 30_000), json!({}));
        world.wait_for_records(2);
        world.expect_end([1, 1, 1], &["b2", "a0"])
    });
}

#[test]
fn acknowledged_batch_stays_sent_although_its_outcome_fails_and_its_records_expire() {
    run_scripted(|rng| {
        let mut world = failures(rng, &["a"], 0);
        let slow_response = BatchFault {
            delay: 1000,
            ..only(DelayedResponse)
        };
        world.replay_until(slow_response, json!({}));
        let faults = &mut world.kafka.topic_faults;
        faults.insert(LEDGER.into(), TopicFault::Leaderless);
        world.run_for(60_000);
        assert!(world.kafka.entries::<Outcome>("outcome").is_empty());

        // Now only the process that sent the record knows of it.
        let source = &mut world.kafka.logs(SOURCE)[0];
        source.start = source.end;
        world.kafka.topic_faults.clear();
        world.expect_end([1, 0, 0], &["a0"])
    });
}

#[test]
fn copy_of_the_headers_is_not_taken_for_the_batch() {
    run_scripted(|rng| {
        let mut world = failures(rng, &["a"], 0);
        world.replay_until(crash_with(LostRequest, 0), json!({}));
        let copy = Record {
            headers: world.faults.struck_records[0].headers.clone(),
            ..record(Some("copy".into()), now())
        };
        world.append(SOURCE, 0, copy);
        world.expect_end([0, 1, 0], &["copy"])
    });
}

#[test]
fn recovered_batch_is_not_covered_by_the_settled_checkpoint() {
    run_scripted(|rng| {
        let mut world = failures(rng, &["a", "b", "c"], 0);
        world.create_replay(json!({"canary": {"maxStepSize": 1}}));
        world.wait_for_records(1);

        // The second batch becomes uncertain, so it uses up a number without an outcome.
        world.strike(only(LostRequest));
        world.reject_batches(TopicAuthorizationFailed, 1000);
        world.wait_until("the recovery", |world| {
            !world.kafka.uncertain_dead_letters().is_empty()
        });
        world.strike(CRASH_AFTER_WRITE);
        world.poison().insert("c2".into());

        let world = world.expect_end([2, 1, 0], &["a0"]);
        let intents = world.kafka.entries::<Intent>("intent");
        let intent = intents.iter().rfind(|it| it.term == 1).expect("an intent");
        let checkpoint = intent.value.settled.as_ref().expect("a checkpoint").batches;
        assert_eq!((checkpoint, world.recovered_outcome().batch), (2, 2));
        assert_eq!(
            (world.progress().settled, world.progress().returned),
            (1, 1)
        );
        world
    });
}

#[test]
fn recovered_batch_keeps_the_id_of_a_source_that_was_recreated() {
    run_scripted(|rng| {
        let mut world = failures(rng, &["a"], 0);
        world.kafka.create_topic(ARCHIVE, 1);
        let source = world.kafka.topics[SOURCE].id;
        let spec = json!({"strategy": "AllAtOnce", "target": {"topic": ARCHIVE}});
        world.replay_until(CRASH_AFTER_WRITE, spec);
        world.kafka.create_topic(SOURCE, 1);

        let world = world.expect_end([1, 0, 0], &[]);
        assert_eq!(world.recovered_outcome().moves[0].source_id, source);
        world
    });
}

#[test]
fn recovered_batch_closes_the_message_that_a_script_copied() {
    run_scripted(|rng| {
        let mut world = incident::<ConsumerGroups>(rng, Facts::default());
        world.add_second_queue();
        world.resend_and_fail(0, false);
        world.faults.next_batch = Some(CRASH_AFTER_WRITE);

        let mut world = world.expect_processed(&[FAILED]);
        assert_eq!(world.recovered_outcome().moves.len(), 1);
        // Only this entry keeps the original closed once the copy's dead letter is deleted.
        let evidence = world.kafka.entries::<Evidence>("evidence");
        let recovered_at = world.kafka.entries::<Outcome>("outcome")[0].at;
        let original_queue = world.kafka.topics[DEAD_LETTERS].id;
        assert!(
            evidence
                .iter()
                .any(|it| (it.dlq, it.at) == (original_queue, recovered_at))
        );
        world.wait_until("no queue shows a message", |world| world.shown() == 0);
        world
    });
}

#[test]
fn claim_after_a_stale_read_does_not_close_the_intent() {
    run_scripted(|rng| {
        let mut world = failures(rng, &["a"], 0);
        world.replay_until(CRASH_AFTER_WRITE, json!({}));
        let ledger = &mut world.kafka.logs(LEDGER)[0];
        let intent = ledger.batches.iter().rfind(|batch| batch.origin.is_some());
        ledger.stale_end = intent.map(|batch| batch.offsets.start);
        world.wait_until("the next leader's claim", |world| {
            world
                .kafka
                .entries::<Value>("claim")
                .iter()
                .any(|claim| claim.term > 1)
        });
        world.run_for(NOTICE_TIME);

        world.kafka.logs(LEDGER)[0].stale_end = None;
        world.expect_end([1, 0, 0], &["a0"])
    });
}

#[test]
fn retry_does_not_reach_a_recreated_target() {
    run_scripted(|rng| {
        let mut world = failures(rng, &["a"], 0);
        world.kafka.error_after_append = Some(RequestTimedOut);
        world.create_replay(json!({}));
        world.wait_for_records(1);
        // This retry is on its way while the topic is recreated.
        world.strike(BatchFault {
            network: OrphanedRequest,
            delay: 1000,
            crashes: false,
        });
        world.kafka.create_topic(SOURCE, 1);
        world.kafka.error_after_append = None;
        world.outages.forbid_retries(0);

        let world = world.expect_end([0, 1, 0], &["a0"]);
        assert_eq!(world.kafka.topics[SOURCE].partitions[0].end, 0);
        let reason = replay_status::reason(&world.api.replays.objects[REPLAY]);
        assert_eq!(reason, Some(Reason::TargetChanged));
        world
    });
}

#[test]
fn next_leader_recovers_the_batch_of_a_deleted_replay() {
    run_scripted(|rng| {
        let mut world = failures(rng, &["a"], 0);
        world.replay_until(CRASH_AFTER_WRITE, json!({}));
        world.api.replays.purge();
        world.run_for(NOTICE_TIME);
        assert_eq!(world.recovered_outcome().moves.len(), 1);

        world.expect_processed(&[FAILED])
    });
}

#[test]
fn automatic_replay_waits_five_minutes_for_the_batch_of_another_queue() {
    run_scripted(|rng| {
        let mut world = incident::<ConsumerGroups>(rng, Facts::default());
        world.add_second_queue();
        world.produce_message(None, true);
        world.wait_for_dead_letters(2);
        world.fix_consumer();
        world.replay_until(CRASH_AFTER_WRITE, json!({}));

        // Without its queue, nothing recovers the batch.
        world.api.replays.purge();
        world.api.consumer_queues.objects.remove(GROUP);
        world.workload.facts.queues.remove(GROUP);
        world.workload.facts.is_automatic = true;
        world.start_replaying();
        world.run_for(290_000);
        assert_eq!(world.kafka.messages().len(), 1);
        world.wait_for_records(2);
        world
    });
}

/// A message fails for each key, and the consumer is fixed. Its value is its key and its index.
fn failures(rng: Rng, keys: &[&'static str], age: Millis) -> ShareWorld {
    let mut world = deploy(rng, Facts::default());
    world.create_queue(GROUP, DEAD_LETTERS);
    world.run_for(2000);
    for (index, key) in keys.iter().enumerate() {
        let value = format!("{key}{index}");
        world.poison().insert(value.clone().into());
        let message = Record {
            key: Some((*key).into()),
            ..record(Some(value.into()), now() - age)
        };
        world.append(SOURCE, 0, message);
    }
    world.wait_for_dead_letters(keys.len());
    world.fix_consumer();
    world
}

impl<K: Kind> World<Actors<K>> {
    fn create_replay(&mut self, patch: Value) {
        let spec = json!({
            "dlqRef": {"kind": K::KIND, "name": GROUP},
            "action": "Replay",
            "canary": self.canary(),
            "allowInexactCopies": true,
            "onInterruption": "Resume",
        });
        let spec = serde_json::from_value(merge_patch(&spec, patch)).expect("a spec");
        self.api
            .replays
            .create(DLQReplay::new(REPLAY, spec), REPLAY);
    }

    /// Starts a replay, and returns when the fault has struck its first batch.
    fn replay_until(&mut self, fault: BatchFault, patch: Value) {
        self.create_replay(patch);
        self.strike(fault);
    }

    fn strike(&mut self, fault: BatchFault) {
        self.faults.next_batch = Some(fault);
        self.wait_until("the next batch", |world| world.faults.next_batch.is_none());
    }

    fn wait_for_records(&mut self, count: usize) {
        self.wait_until("the records are written", |world| {
            world.kafka.messages().len() == count
        });
    }

    fn progress(&self) -> Progress {
        let status = self.api.replays.objects[REPLAY].status.clone();
        status.and_then(|status| status.progress).expect("progress")
    }

    /// Returns the first outcome that the second leader wrote.
    fn recovered_outcome(&self) -> Outcome {
        let mut outcomes = self.kafka.entries("outcome").into_iter();
        outcomes
            .find(|entry| entry.term == 2)
            .expect("an outcome")
            .value
    }

    /// Checks how many messages end up sent, uncertain and skipped, and all that the consumer has
    /// processed.
    fn expect_end(mut self, counts: [i64; 3], values: &[&str]) -> Self {
        self.wait_until("the replay ends", Self::is_quiet);
        self.run_for(NOTICE_TIME);

        let Progress {
            sent,
            uncertain,
            skipped,
            ..
        } = self.progress();
        assert_eq!([sent, uncertain, skipped], counts);
        let processed = self.kafka.processed.iter();
        let processed: Vec<_> = processed
            .filter_map(|(position, _)| self.kafka.record_at(*position).value.as_deref())
            .map(String::from_utf8_lossy)
            .collect();
        assert_eq!(processed, values);
        self
    }
}
