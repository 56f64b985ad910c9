//! Each event acts on the world, and says what that means for the model.

use super::{ExpectedMessage, ExpectedState, History, NextDelivery};
use crate::actors::user::is_finished;
use crate::actors::{Kind, NOTICE_TIME};
use crate::kafka::log::record;
use crate::kafka::share_group::DeadLetter;
use crate::kafka::{DEAD_LETTERS, GROUP, SOURCE};
use crate::support::apply::merge_patch;
use crate::support::reason;
use crate::system::{now, trace};
use crate::world::World;
use kafka_protocol::records::Record;
use redrive::api::{DLQReplay, DLQReplayStatus};
use serde_json::{Value, json};

impl<K: Kind> History<K> {
    /// Returns the ID of a new message, which the queue may not show yet.
    pub(super) fn fail(&mut self, partition: usize) -> usize {
        let value = self.world.new_value();
        self.add_message(partition, record(Some(value), now()))
    }

    /// A script resends the message's latest dead letter, and the copy fails too.
    pub(super) fn copy(&mut self, id: usize, partition: usize) {
        trace(format!(
            "EVENT a script copies {:?}",
            self.messages[id].value
        ));
        self.world.append(SOURCE, partition, self.copy_of(id));
        self.note_failure(id);
    }

    pub(super) fn correct(&mut self, id: usize, partition: usize) {
        trace(format!(
            "EVENT a script corrects {:?}",
            self.messages[id].value
        ));
        let correction = Record {
            value: Some(self.world.new_value()),
            ..self.copy_of(id)
        };
        self.add_message(partition, correction);
        self.messages[id].state = ExpectedState::Unconfirmed;
    }

    /// Rewinds as soon as the queue shows the message, whose record must be the last of its
    /// partition.
    pub(super) fn rewind_over(&mut self, id: usize, delivery: NextDelivery) {
        self.world
            .wait_until("the queue shows the failure", World::is_counted);
        trace(format!(
            "EVENT the group is rewound over {:?}, which {delivery:?}",
            self.messages[id].value
        ));
        let (_, partition, offset) = self.latest(id).source;
        self.prepare_consumer(id, delivery);
        self.world.set_stopped(true);
        self.world.alter_offset(SOURCE, partition, offset);
        self.world.run_for(NOTICE_TIME);
        self.world.set_stopped(false);

        match delivery {
            NextDelivery::Succeeds => self.messages[id].state = ExpectedState::Unconfirmed,
            NextDelivery::Fails => self.note_failure(id),
        }
        self.wait_for_consumer();
    }

    pub(super) fn send(&mut self, id: usize, delivery: NextDelivery) {
        trace(format!(
            "EVENT {:?} is sent, and {delivery:?}",
            self.messages[id].value
        ));
        self.prepare_consumer(id, delivery);
        let status = self.run(json!({"action": "Replay", "selection": self.selection_of(id)}));
        self.messages[id].dead_letters.clear();

        if delivery == NextDelivery::Succeeds {
            assert_eq!(reason(&status), "AllSettled");
            self.messages[id].state = ExpectedState::Sent;
        } else {
            assert_eq!(reason(&status), "MessagesReturned");
            self.note_failure(id);
        }
    }

    pub(super) fn dismiss(&mut self, id: usize) {
        trace(format!("EVENT {:?} is dismissed", self.messages[id].value));
        let status = self.run(json!({"action": "Dismiss", "selection": self.selection_of(id)}));
        assert_eq!(reason(&status), "Dismissed");
        self.messages[id].dead_letters = vec![self.latest(id).clone()];
        self.messages[id].state = ExpectedState::Dismissed;
    }

    pub(super) fn reopen(&mut self, id: usize) {
        trace(format!("EVENT {:?} is reopened", self.messages[id].value));
        let selection = merge_patch(&self.selection_of(id), json!({"state": "Dismissed"}));
        let status = self.run(json!({"action": "Dismiss", "reopen": true, "selection": selection}));
        assert_eq!(reason(&status), "Reopened");
        self.messages[id].state = ExpectedState::Pending;
        self.messages[id].reopened = Some(self.latest(id).location);
    }

    pub(super) fn delete_dead_letters(&mut self, partition: usize) {
        trace(format!(
            "EVENT retention empties {DEAD_LETTERS}-{partition}"
        ));
        let log = &mut self.world.kafka.logs(DEAD_LETTERS)[partition];
        log.start = log.end;
        for message in &mut self.messages {
            message
                .dead_letters
                .retain(|dead_letter| dead_letter.location.0 as usize != partition);
        }
    }

    pub(super) fn restart_operator(&mut self) {
        trace("EVENT the operator restarts");
        self.world.operators.crash_leader();
        self.world.run_for(NOTICE_TIME);
    }

    /// Creates a DLQReplay, and returns its name.
    pub(super) fn create(&mut self, fields: Value) -> String {
        let spec = merge_patch(&json!({"dlqRef": {"kind": K::KIND, "name": GROUP}}), fields);
        let name = format!("replay-{}", self.world.next_serial());
        self.world.api.replays.create(
            DLQReplay::new(&name, serde_json::from_value(spec).expect("a spec")),
            &name,
        );
        name
    }

    pub(super) fn run(&mut self, fields: Value) -> DLQReplayStatus {
        let name = self.create(fields);
        self.wait_for_end(&name)
    }

    pub(super) fn wait_for_end(&mut self, name: &str) -> DLQReplayStatus {
        self.world.wait_until("the replay ends", |world| {
            is_finished(&world.api.replays.objects[name])
        });
        self.world
            .api
            .replays
            .delete(name)
            .status
            .expect("a status")
    }

    pub(super) fn wait_for_consumer(&mut self) {
        self.world.wait_until("the consumer catches up", |world| {
            world.workload.consumer.is_idle(&world.kafka)
        });
    }

    fn add_message(&mut self, partition: usize, record: Record) -> usize {
        let value = record.value.clone().expect("a value");
        self.world.poison().insert(value.clone());
        self.world.append(SOURCE, partition, record);

        let id = self.messages.len();
        self.messages.push(ExpectedMessage {
            value,
            state: ExpectedState::Pending,
            dead_letters: Vec::new(),
            reopened: None,
        });
        self.note_failure(id);
        id
    }

    fn note_failure(&mut self, id: usize) {
        self.wait_for_consumer();
        let dead_letter = self.world.dead_letters().pop().expect("a dead letter");
        assert_eq!(dead_letter.value.as_ref(), Some(&self.messages[id].value));
        self.messages[id].dead_letters.push(dead_letter);
    }

    pub(super) fn prepare_consumer(&mut self, id: usize, delivery: NextDelivery) {
        if delivery == NextDelivery::Succeeds {
            self.world.poison().remove(&self.messages[id].value);
        }
    }

    pub(super) fn latest(&self, id: usize) -> &DeadLetter {
        self.messages[id]
            .dead_letters
            .last()
            .expect("the message has a dead letter")
    }

    pub(super) fn selection_of(&self, id: usize) -> Value {
        let (partition, offset) = self.latest(id).location;
        json!({"offsets": [{"partition": partition, "ranges": offset.to_string()}]})
    }

    fn copy_of(&self, id: usize) -> Record {
        let DeadLetter {
            topic,
            location: (partition, offset),
            ..
        } = *self.latest(id);
        let Record {
            key,
            value,
            headers,
            ..
        } = self
            .world
            .kafka
            .record_at((topic, partition as usize, offset))
            .clone();
        Record {
            key,
            headers,
            ..record(value, now())
        }
    }
}
