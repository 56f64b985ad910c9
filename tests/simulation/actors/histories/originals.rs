//! Histories of dead letters without a position. The model has an entry for each dead letter,
//! because a queue counts them apart until a replay has recorded what its search found.

use super::{ExpectedMessage, ExpectedState, History, NextDelivery, PARTITIONS};
use crate::actors::oracle::Facts;
use crate::actors::user::is_finished;
use crate::actors::{Actors, ConsumerGroups};
use crate::applications::framework::Framework;
use crate::kafka::log::record;
use crate::kafka::transactions::Producer;
use crate::kafka::{GROUP, SOURCE};
use crate::rng::Rng;
use crate::run_generated;
use crate::support::reason;
use crate::system::{now, trace};
use crate::world::World;
use redrive::api::{CommitOrder, CopyFidelity};
use serde_json::json;

const EVENTS: usize = 24;
const PRODUCER: Producer = Producer {
    id: 2_000_000,
    epoch: 0,
};

#[test]
fn generated_histories_of_dead_letters_without_a_position() {
    run_generated(0..6, generate);
}

fn generate(mut rng: Rng) -> World<Actors<ConsumerGroups>> {
    let facts = Facts {
        is_compacted: rng.one_in(2),
        ..Facts::default()
    };
    let mut history = History::without_positions(rng, facts);
    history
        .world
        .workload
        .consumer
        .application()
        .duplicates_dead_letters = true;

    for _ in 0..EVENTS {
        match (
            history.world.rng.index(12),
            history.pick(ExpectedState::Pending),
        ) {
            (0..2, Some(id)) => history.send_original(id, NextDelivery::Succeeds),
            (2, Some(id)) => history.send_original(id, NextDelivery::Fails),
            (3, Some(id)) => history.return_late(id),
            (4, Some(id)) => history.dismiss_original(id),
            (5, _) => history.delete_dead_letters(1),
            (6, _) => history.restart_operator(),
            (7, _) if !history.world.workload.facts.is_compacted => history.fail_records(2),
            _ => history.fail_records(1),
        }
        history.check();
    }
    history.replay_all();
    history.check();
    history.world
}

impl History<ConsumerGroups> {
    /// The queue does not trust the copies, so it sends only originals.
    pub(super) fn without_positions(rng: Rng, facts: Facts) -> Self {
        let mut history = Self::start_with(Framework::SearchedCopy, rng, facts);
        history.world.api.consumer_queues.edit(GROUP, |spec| {
            let mapping = spec.custom.as_mut().expect("a mapping");
            (mapping.commit, mapping.copy) = (CommitOrder::Unordered, CopyFidelity::Reserialized);
            spec.grace_period_seconds = Some(1);
        });
        history
    }

    /// A transactional producer writes this many identical records, and each fails.
    pub(super) fn fail_records(&mut self, count: usize) {
        let value = self.world.new_value();
        trace(format!("EVENT {count} records with {value:?} fail"));
        self.world.poison().insert(value.clone());
        let partition = self.world.rng.index(PARTITIONS);
        let log = &mut self.world.kafka.logs(SOURCE)[partition];
        for _ in 0..count {
            log.append_uncommitted(record(Some(value.clone()), now()), PRODUCER);
            log.append_marker(PRODUCER, true, now());
        }
        self.add_new_dead_letters();
    }

    fn send_original(&mut self, id: usize, delivery: NextDelivery) {
        trace(format!(
            "EVENT {} is sent, and {delivery:?}",
            self.latest(id)
        ));
        self.prepare_consumer(id, delivery);
        let status = self.run(json!({"action": "Replay", "selection": self.selection_of(id)}));
        assert_eq!(
            reason(&status),
            if delivery == NextDelivery::Succeeds {
                "AllSettled"
            } else {
                "MessagesReturned"
            }
        );
        self.close(id, ExpectedState::Sent);
        self.add_new_dead_letters();
    }

    fn return_late(&mut self, id: usize) {
        trace(format!(
            "EVENT {} is sent, and fails after the replay",
            self.latest(id)
        ));
        self.world.workload.consumer.application().gives_up_after = Some(20_000);
        let name = self.create(json!({"action": "Replay", "selection": self.selection_of(id)}));
        for expected in ["AllSettled", "MessagesReturned"] {
            self.world.wait_until(expected, |world| {
                let replay = &world.api.replays.objects[&name];
                is_finished(replay)
                    && replay
                        .status
                        .as_ref()
                        .is_some_and(|status| reason(status) == expected)
            });
            if self.world.rng.one_in(4) {
                self.restart_operator();
            }
        }

        let progress = self.wait_for_end(&name).progress.expect("counts");
        assert_eq!((progress.settled, progress.returned), (0, 1));
        self.world.workload.consumer.application().gives_up_after = None;
        self.close(id, ExpectedState::Sent);
        self.add_new_dead_letters();
    }

    fn dismiss_original(&mut self, id: usize) {
        self.dismiss(id);
        self.close(id, ExpectedState::Dismissed);
    }

    /// The consumer must receive each pending value once.
    pub(super) fn replay_all(&mut self) {
        let mut expected = self.processed();
        while let Some(id) = self.pick(ExpectedState::Pending) {
            expected.push(self.messages[id].value.clone());
            self.close(id, ExpectedState::Sent);
        }
        expected.sort();

        self.world.fix_consumer();
        self.run(json!({"action": "Replay"}));
        assert_eq!(self.processed(), expected, "the last replay");
    }

    /// The other dead letters with the value close too, unless a producer wrote it twice.
    fn close(&mut self, id: usize, state: ExpectedState) {
        let value = self.messages[id].value.clone();
        let records = self.world.kafka.topics[SOURCE]
            .partitions
            .iter()
            .flat_map(|log| log.records());
        let produced = records.filter(|record| {
            record.producer_id == PRODUCER.id && record.value.as_ref() == Some(&value)
        });
        let of_others = if produced.count() == 1 {
            state
        } else {
            ExpectedState::Unconfirmed
        };

        for other in &mut self.messages {
            if other.value == value && other.state == ExpectedState::Pending {
                other.state = of_others;
            }
        }
        self.messages[id].state = state;
    }

    pub(super) fn add_new_dead_letters(&mut self) {
        self.wait_for_consumer();
        for dead_letter in self.world.dead_letters().split_off(self.messages.len()) {
            self.messages.push(ExpectedMessage {
                value: dead_letter.value.clone().expect("a value"),
                state: ExpectedState::Pending,
                dead_letters: vec![dead_letter],
                reopened: None,
            });
        }
    }
}
