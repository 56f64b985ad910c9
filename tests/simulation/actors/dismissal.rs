//! A user who dismisses a message in any state, and reopens it later.

use super::{Actors, Kind, NOTICE_TIME};
use crate::kafka::GROUP;
use crate::kafka::share_group::RecordPosition;
use crate::support::apply::merge_patch;
use crate::support::reason;
use crate::system::{Millis, now, trace};
use crate::world::World;
use redrive::api::{DLQReplay, DLQReplayStatus, replay_status};
use serde_json::{Value, json};

pub struct Dismissal {
    /// The record whose dead letter the user chose.
    pub failed: RecordPosition,
    pub started_at: Millis,
    /// Set once Redrive has reported the message as dismissed.
    pub ended_at: Option<Millis>,
    /// When the user first asked to reopen it.
    pub reopened_at: Option<Millis>,
}

impl<K: Kind> World<Actors<K>> {
    /// The message may be open, unconfirmed or already sent. In half of the runs, it stays
    /// dismissed while others act.
    pub(super) fn dismiss(&mut self) {
        let topic = self.kafka.topics[self.workload.facts.queues[GROUP]].id;
        let mut dead_letters = self.workload.consumer.dead_letters(&self.kafka).to_vec();
        dead_letters.retain(|dead_letter| dead_letter.topic == topic);
        let chosen = &dead_letters[self.rng.index(dead_letters.len())];
        let (partition, offset) = chosen.location;
        let offsets = json!([{"partition": partition, "ranges": offset.to_string()}]);
        let selection = json!({"offsets": offsets, "includeReplayed": self.rng.one_in(2)});
        let started_at = now();
        let status = self.run_dismissal(json!({"selection": selection}));
        let is_dismissed = reason(&status) == "Dismissed";
        let ended_at = is_dismissed.then(now);
        self.workload.facts.dismissal = Some(Dismissal {
            failed: chosen.source,
            started_at,
            ended_at,
            reopened_at: None,
        });
        if self.rng.one_in(2) {
            let delay = self.rng.pick(&[0, NOTICE_TIME]);
            self.run_for(delay);
            self.reopen();
        }
    }

    pub(super) fn reopen(&mut self) {
        let Some(dismissal) = &mut self.workload.facts.dismissal else {
            return;
        };
        dismissal.reopened_at.get_or_insert(now());
        // After a ledger loss, a restored dismissal runs again, and would close the message.
        self.wait_until("the dismissals end", |world| {
            let mut replays = world.api.replays.objects.iter();
            replays.all(|(name, replay)| {
                !name.starts_with("dismissal") || replay_status::is_finished(replay)
            })
        });

        // The first attempt may only report a lost ledger, which the user then accepts.
        for _ in 0..3 {
            let status =
                self.run_dismissal(json!({"reopen": true, "selection": {"state": "Dismissed"}}));
            match reason(&status).as_str() {
                "Reopened" => trace("END a message was reopened"),
                "NothingSelected" => return,
                _ => self.run_for(NOTICE_TIME),
            }
        }
    }

    pub(super) fn run_dismissal(&mut self, fields: Value) -> DLQReplayStatus {
        let spec = merge_patch(
            &json!({"dlqRef": {"kind": K::KIND, "name": GROUP}, "action": "Dismiss"}),
            fields,
        );
        let name = format!("dismissal-{}", self.next_serial());
        self.api.replays.create(
            DLQReplay::new(&name, serde_json::from_value(spec).expect("a spec")),
            &name,
        );
        self.wait_until("the dismissal ends", |world| {
            super::user::is_finished(&world.api.replays.objects[&name])
        });
        self.api.replays.objects[&name]
            .status
            .clone()
            .expect("a status")
    }
}
