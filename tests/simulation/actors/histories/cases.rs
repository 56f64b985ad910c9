//! Fixed histories that pass a limit, or whose timing the generator does not produce.

use super::{ExpectedState, History, NextDelivery};
use crate::actors::cast::ROUTED_TOPIC;
use crate::actors::oracle::Facts;
use crate::actors::{Actors, ConsumerGroups, Kind, NOTICE_TIME, ShareGroups};
use crate::kafka::consumer_group::CONSUMER;
use crate::kafka::log::{Log, record};
use crate::kafka::{DEAD_LETTERS, GROUP, LEDGER, SOURCE};
use crate::rng::Rng;
use crate::run_scripted;
use crate::support::reason;
use crate::system::now;
use crate::world::World;
use kafka_protocol::records::Record;
use kube::ResourceExt;
use redrive::api::{ACCEPT_LEDGER, DLQReplayStatus};
use redrive::controllers::context::Context;
use redrive::controllers::{queue, replay};
use redrive::kafka::topic_id_text;
use redrive_core::backlog::Backlogs;
use serde_json::json;

type Spring = History<ConsumerGroups>;

#[test]
fn many_rewinds_cover_exactly_their_own_failures() {
    run_scripted(|rng| {
        let mut history = Spring::start(rng, Facts::default());
        for round in 0..17 {
            let fresh = history.fail(0);
            history.world.run_for(2 * NOTICE_TIME);
            history.rewind_over(fresh, NextDelivery::Succeeds);
            if round == 0 {
                (0..20).for_each(|_| _ = history.fail(0));
            }
        }
        history.check();
        history.restart_operator();
        history.finish()
    });
}

#[test]
fn rewind_right_after_the_first_count_is_seen() {
    run_scripted(|rng| {
        let mut history = History::<ShareGroups>::start(rng, Facts::default());
        let first = history.fail(0);
        history.rewind_over(first, NextDelivery::Succeeds);
        history.finish()
    });
}

#[test]
fn member_that_rejoins_with_its_id_may_have_processed_the_message() {
    run_scripted(|rng| {
        let mut history = Spring::start(rng, Facts::default());
        let world = &mut history.world;
        world
            .kafka
            .consumer_groups
            .get_mut(GROUP)
            .expect("the group")
            .protocol = CONSUMER;
        world.workload.consumer.application().withholds_commits = true;
        world.produce_message(None, true);
        world.run_for(NOTICE_TIME);

        world.set_stopped(true);
        world.run_for(20_000);
        world.fix_consumer();
        world.workload.consumer.application().withholds_commits = false;
        world.workload.consumer.application().rewind(&world.kafka);
        world
            .kafka
            .consumer_groups
            .get_mut(GROUP)
            .expect("the group")
            .is_empty = false;
        history.wait_for_consumer();

        assert_eq!(
            reason(&history.run(json!({"action": "Replay"}))),
            "NothingSelected"
        );
        history.world
    });
}

#[test]
fn resumed_replay_respects_a_recorded_rewind() {
    run_scripted(|rng| {
        let mut history = Spring::start(rng, Facts::default());
        let [.., last] = [history.fail(0), history.fail(0), history.fail(0)];
        history.world.fix_consumer();
        history.world.hang_consumer(i64::MAX);
        let canary = json!({"initialStepSize": 1});
        let name = history
            .create(json!({"action": "Replay", "canary": canary, "onInterruption": "Resume"}));
        history
            .world
            .wait_until("the first send", |world| !world.kafka.messages().is_empty());
        history
            .world
            .api
            .replays
            .edit(&name, |spec| spec.suspend = true);
        history.world.run_for(NOTICE_TIME);
        history.world.hang_consumer(0);
        history.world.run_for(NOTICE_TIME);
        history.rewind_over(last, NextDelivery::Succeeds);

        // The replay must not depend on a count, which takes long on a large queue. Here the counts
        // never reach it.
        history.world.operators.controller = |context, shutdown| {
            let counting = Context {
                backlogs: Backlogs::new(LEDGER),
                ..Context::clone(&context)
            };
            Box::pin(async move {
                tokio::join!(
                    queue::run(counting.into(), shutdown.clone()),
                    replay::controller::run(context, shutdown)
                );
            })
        };
        history.restart_operator();
        history
            .world
            .api
            .replays
            .edit(&name, |spec| spec.suspend = false);
        assert_eq!(reason(&history.wait_for_end(&name)), "SelectionChanged");
        assert_eq!(
            history
                .processed()
                .iter()
                .filter(|value| **value == history.messages[last].value)
                .count(),
            1
        );
        history.world
    });
}

/// Acts on a message whose copy failed into partition 1, and deletes that dead letter just as the
/// operator crashes.
fn outlive_copy(rng: Rng, act: fn(&mut Spring, usize)) -> World<Actors<ConsumerGroups>> {
    let mut history = Spring::start(rng, Facts::default());
    let id = history.fail(0);
    history.copy(id, 1);
    act(&mut history, id);
    history.delete_dead_letters(1);
    history.restart_operator();
    history.check();
    history.finish()
}

#[test]
fn sent_message_stays_closed_without_its_copy() {
    run_scripted(|rng| outlive_copy(rng, |history, id| history.send(id, NextDelivery::Succeeds)));
}

#[test]
fn dismissed_message_stays_closed_without_its_copy() {
    run_scripted(|rng| outlive_copy(rng, Spring::dismiss));
}

#[test]
fn open_message_stays_open_without_its_copy() {
    run_scripted(|rng| outlive_copy(rng, |history, _| history.check()));
}

#[test]
fn corrected_message_stays_unconfirmed_without_its_correction() {
    run_scripted(|rng| {
        let mut history = Spring::start(rng, Facts::default());
        let id = history.fail(0);
        history.correct(id, 1);
        history.check();
        history.delete_dead_letters(1);
        history.restart_operator();
        history.finish()
    });
}

#[test]
fn message_stays_closed_without_the_queue_that_sent_its_copy() {
    run_scripted(|rng| {
        let mut history = Spring::start(rng, Facts::default());
        let id = history.fail(0);
        history.world.add_second_queue();
        history.copy(id, 0);
        history.world.fix_consumer();
        let status = history.run(json!({"action": "Replay", "dlqRef": {"name": "timeouts"}}));
        assert_eq!(reason(&status), "AllSettled");
        history.messages[id].state = ExpectedState::Sent;

        history.world.api.consumer_queues.delete("timeouts");
        history
            .world
            .kafka
            .logs(ROUTED_TOPIC)
            .iter_mut()
            .for_each(|log| log.start = log.end);
        history.restart_operator();
        history.finish()
    });
}

#[test]
fn more_copies_than_a_dead_letter_names_are_one_message() {
    run_scripted(|rng| {
        let mut history = Spring::start(rng, Facts::default());
        let id = history.fail(1);
        (0..11).for_each(|_| history.copy(id, 1));
        history.copy(id, 0);
        history.restart_operator();
        history.check();
        history.send(id, NextDelivery::Succeeds);
        history.delete_dead_letters(0);
        history.finish()
    });
}

#[test]
fn more_returns_than_are_traced_are_one_message() {
    run_scripted(|rng| {
        let mut history = History::<ShareGroups>::start(rng, Facts::default());
        let id = history.fail(0);
        (0..34).for_each(|_| history.send(id, NextDelivery::Fails));
        history.check();
        history.finish()
    });
}

#[test]
fn evidence_survives_a_rebuild_of_the_index() {
    run_scripted(|rng| {
        let mut history = Spring::start(rng, Facts::default());
        for delivery in [NextDelivery::Succeeds, NextDelivery::Fails] {
            let fresh = history.fail(0);
            history.rewind_over(fresh, delivery);
        }
        let [sent, open] = [history.fail(0), history.fail(0)];
        history.copy(sent, 1);
        history.copy(open, 0);
        history.send(sent, NextDelivery::Succeeds);

        history.world.kafka.logs(DEAD_LETTERS)[1].end += 1_000_000;
        history.delete_dead_letters(1);
        history.check();
        history.finish()
    });
}

#[test]
fn more_failure_topics_than_are_watched_weaken_the_claim() {
    run_scripted(|rng| {
        let mut history = Spring::start(rng, Facts::default());
        (0..101).for_each(|index| {
            _ = history
                .world
                .kafka
                .create_topic(&format!("{SOURCE}-{index}-dlt"), 1)
        });
        history.fail(0);
        history.world.fix_consumer();
        assert!(
            !history
                .run(json!({"action": "Replay"}))
                .settlement
                .expect("a report")
                .sees_all_failures()
        );
        history.world
    });
}

#[test]
fn rewind_is_seen_in_a_source_that_the_status_has_no_room_for() {
    run_scripted(|rng| {
        let mut history = Spring::start(rng, Facts::default());
        let world = &mut history.world;
        for topic in (0..100).map(|index| format!("accounts-{index}")) {
            world.kafka.create_topic(&topic, 1);
            world
                .workload
                .consumer
                .application()
                .subscribe(&mut world.kafka, &topic);
            world
                .kafka
                .consumer_groups
                .get_mut(GROUP)
                .expect("the group")
                .commit(&topic, 0, 0);
        }
        world.restore_objects();
        assert!(
            world
                .statuses()
                .flatten()
                .flat_map(|status| &status.sources)
                .all(|source| source.topic != SOURCE)
        );

        let fresh = history.fail(0);
        history.rewind_over(fresh, NextDelivery::Succeeds);
        history.check();
        history.world
    });
}

fn lose_entries(rng: Rng, lose: fn(&mut Log)) -> World<Actors<ConsumerGroups>> {
    let mut history = Spring::start(rng, Facts::default());
    let first = history.fail(0);
    history.send(first, NextDelivery::Succeeds);
    let accepted = [(
        ACCEPT_LEDGER.to_owned(),
        topic_id_text(history.world.kafka.topics[LEDGER].id),
    )];
    history
        .world
        .api
        .consumer_queues
        .change(GROUP, |queue| queue.annotations_mut().extend(accepted));
    history.world.run_for(NOTICE_TIME);
    let second = history.fail(0);
    history.send(second, NextDelivery::Succeeds);
    history.check();

    lose(&mut history.world.kafka.logs(LEDGER)[0]);
    assert_eq!(
        reason(&history.run(json!({"action": "Replay"}))),
        "LedgerLost"
    );

    // The user runs the command in that status. Automatic replay then holds the messages from
    // before the loss.
    history.restart_operator();
    let later = history.fail(0);
    history.world.fix_consumer();
    history.world.workload.facts.is_automatic = true;
    history.world.start_replaying();
    history.world.run_for(4 * NOTICE_TIME);
    assert_eq!(history.processed().len(), 1 + [first, second, later].len());
    assert!(history.processed().contains(&history.messages[later].value));
    history.world
}

#[test]
fn deleted_ledger_records_are_a_new_loss_despite_an_old_annotation() {
    run_scripted(|rng| lose_entries(rng, |log| log.start = log.end));
}

#[test]
fn lost_ledger_tail_is_a_new_loss_despite_an_old_annotation() {
    run_scripted(|rng| {
        lose_entries(rng, |log| {
            let accepted_loss = log
                .batches
                .iter()
                .rposition(|batch| !batch.records[0].transactional)
                .expect("an entry");
            log.truncated = log.batches.split_off(accepted_loss + 1);
            log.end = log.batches[accepted_loss].offsets.end;
        })
    });
}

#[test]
fn queue_reports_ledger_records_that_were_deleted_during_a_restart() {
    run_scripted(|rng| {
        let mut history = Spring::start(rng, Facts::default());
        let id = history.fail(0);
        history.send(id, NextDelivery::Succeeds);
        history
            .world
            .kafka
            .logs(LEDGER)
            .iter_mut()
            .for_each(|log| log.start = log.end);
        history.restart_operator();
        assert!(
            history.world.workload.facts.ledger_accepted_at.is_some(),
            "no status asked the user to accept the loss"
        );
        history.world
    });
}

/// Compacts the source before the consumer reads the replayed record.
fn replay_and_compact<K: Kind>(history: &mut History<K>, is_updated: bool) -> DLQReplayStatus {
    let id = history.fail(0);
    history.world.fix_consumer();
    history.world.hang_consumer(i64::MAX);
    let name = history.create(json!({"action": "Replay"}));
    history.world.run_for(NOTICE_TIME);

    if is_updated {
        let key = Some(history.messages[id].value.clone());
        history.world.append(
            SOURCE,
            0,
            Record {
                key,
                ..record(Some("newer".into()), now())
            },
        );
    }
    history
        .world
        .kafka
        .logs(SOURCE)
        .iter_mut()
        .for_each(Log::compact);
    history.world.hang_consumer(0);
    let status = history.wait_for_end(&name);
    assert_eq!(
        history.processed().contains(&history.messages[id].value),
        !is_updated
    );
    status
}

#[test]
fn only_a_record_that_survives_compaction_is_confirmed() {
    run_scripted(|rng| {
        let mut history = Spring::start(
            rng,
            Facts {
                is_compacted: true,
                ..Facts::default()
            },
        );
        for is_updated in [false, true] {
            let report = replay_and_compact(&mut history, is_updated)
                .settlement
                .expect("a report");
            assert_eq!(report.sees_all_failures(), !is_updated, "{report:?}");
        }
        history.world
    });
}
