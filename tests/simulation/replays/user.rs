//! The simulated user, who creates replays, approves their previews, and pauses, cancels or deletes
//! them.

use super::Replays;
use super::invariants::reason;
use crate::kafka::{ARCHIVE, GROUP, OTHER_GROUP};
use crate::rng::Rng;
use crate::system::{Millis, now, trace};
use crate::world::World;
use kube::ResourceExt;
use redrive::api::outcome::Reason;
use redrive::api::{Action, DLQReplay, conditions};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub struct User {
    /// The replays that are still running, or that were canceled and have not yet listed what they
    /// sent.
    pub unfinished: BTreeSet<String>,
    /// The replays in which the user asked for unconfirmed messages.
    pub selecting_unconfirmed: BTreeSet<String>,
    pub pauses: u32,
    /// When each replay last reported `Recovering`.
    pub last_recoveries: BTreeMap<String, Millis>,
    started: BTreeSet<String>,
    has_seen_unconfirmed: bool,
    created: u32,
    max_replays: u32,
    targets_archive: bool,
}

impl User {
    pub fn new(rng: &mut Rng) -> Self {
        let max_replays = rng.pick(&[1, 2, 2]);
        let targets_archive = rng.one_in(6);
        Self {
            unfinished: BTreeSet::new(),
            selecting_unconfirmed: BTreeSet::new(),
            pauses: 0,
            last_recoveries: BTreeMap::new(),
            started: BTreeSet::new(),
            has_seen_unconfirmed: false,
            created: 0,
            max_replays,
            targets_archive,
        }
    }

    pub fn stop_replaying(&mut self) {
        self.max_replays = 0;
    }
}

impl World<Replays> {
    pub fn begin_replays(&mut self) {
        self.create_replay();
        if self.rng.one_in(5) {
            let delay = self.rng.within(0..2000);
            self.schedule(delay, Self::create_replay);
        }
    }

    fn create_replay(&mut self) {
        let user = &self.workload.user;
        if user.created >= user.max_replays {
            return;
        }
        let remainder_of =
            (user.created > 0 && self.rng.one_in(3)).then(|| format!("replay-{}", user.created));
        let limit = self.rng.one_in(6).then_some(2);
        self.create(json!({"remainderOf": remainder_of, "limit": limit}), 15);
    }

    /// Sends or dismisses unconfirmed messages, as the status of `replay` advises.
    fn handle_unconfirmed(&mut self, replay: &str) {
        if self.workload.user.max_replays > 0 {
            let remainder_of = self.rng.one_in(2).then_some(replay);
            let name = self.create(json!({"unconfirmed": true, "remainderOf": remainder_of}), 4);
            self.workload.user.selecting_unconfirmed.insert(name);
        }
    }

    /// Returns the name of the new replay.
    fn create(&mut self, mut selection: Value, dismissal_odds: u64) -> String {
        let edit = self.choose_edit(&mut selection);
        let user = &mut self.workload.user;
        let rng = &mut self.rng;
        user.created += 1;
        let max_returned = [
            json!(0),
            json!(0),
            json!(1),
            json!(3),
            json!("2%"),
            json!("50%"),
        ];
        let spec = json!({
            "dlqRef": {"name": GROUP},
            "action": if rng.one_in(dismissal_odds) { "Dismiss" } else { rng.pick(&["Preview", "Replay", "Replay"]) },
            "strategy": if user.targets_archive || rng.one_in(3) { "AllAtOnce" } else { "Canary" },
            "target": {
                "topic": user.targets_archive.then_some(ARCHIVE),
                "timestamp": rng.one_in(3).then_some("Original"),
            },
            "selection": selection,
            "edit": edit,
            "allow": ["AbortedOriginal", "EditUnfinished", "HeadersLost", "LedgerWasLost"],
            "allowOtherReaders": [OTHER_GROUP],
            "canary": {
                "initialStepSize": rng.within(1..4),
                "stepTimeoutSeconds": rng.within(1..4),
                "maxReturned": max_returned[rng.index(max_returned.len())],
            },
            "messagesPerSecond": rng.pick(&[2, 4, 100, 1_000_000]),
            "onInterruption": rng.pick(&["Stop", "Resume", "Resume"]),
            "onUnsendable": rng.pick(&["Fail", "Skip"]),
        });
        let name = format!("replay-{}", user.created);
        trace(format!("the user creates {name}: {spec}"));
        self.api.replays.create(
            DLQReplay::new(&name, serde_json::from_value(spec).expect("a spec")),
            &name,
        );
        user.unfinished.insert(name.clone());
        name
    }

    pub fn read_status(&mut self, replay: &DLQReplay) {
        let name = replay.name_any();
        let status = replay.status.as_ref().expect("the status was just written");
        let summary = conditions::find(&status.conditions, conditions::SUCCEEDED)
            .expect("every status has Succeeded");
        trace(format!(
            "{name} reports {}: {}",
            summary.reason, summary.message
        ));
        let has_complete_lists = status.in_doubt.is_empty()
            && (status.owner.is_none() || status.sent_truncated.is_some());
        let has_unconfirmed = status
            .progress
            .as_ref()
            .is_some_and(|progress| progress.unconfirmed.is_some());
        if has_unconfirmed && reason(status).is_final() && !self.workload.user.has_seen_unconfirmed
        {
            self.workload.user.has_seen_unconfirmed = true;
            let delay = self.rng.within(0..2000);
            let name = name.clone();
            self.schedule(delay, move |world| world.handle_unconfirmed(&name));
        }
        if reason(status) == Reason::Recovering {
            self.workload
                .user
                .last_recoveries
                .insert(name.clone(), now());
        }
        match reason(status) {
            Reason::AwaitingReplay if self.workload.user.started.insert(name.clone()) => {
                let token = status.preview.as_ref().map(|preview| preview.token.clone());
                let delay = self.rng.within(0..2000);
                self.schedule(delay, move |world| world.start(&name, token));
            }
            reason if reason.is_final() && (has_complete_lists || reason != Reason::Cancelled) => {
                self.mark_finished(&name)
            }
            _ => {
                self.workload.user.unfinished.insert(name);
            }
        }
    }

    fn start(&mut self, name: &str, token: Option<String>) {
        if self
            .api
            .replays
            .objects
            .get(name)
            .is_some_and(|replay| !replay.spec.cancel)
        {
            if self.rng.one_in(6) {
                trace("retention deletes records after the preview");
                self.delete_records();
            }
            trace(format!("the user starts {name} with its token"));
            self.api.replays.edit(name, |spec| {
                spec.action = Action::Replay;
                spec.preview_token = token;
            });
        }
    }

    fn mark_finished(&mut self, name: &str) {
        if self.workload.user.unfinished.remove(name) {
            let delay = self.rng.within(0..500);
            self.schedule(delay, Self::create_replay);
        }
    }

    pub fn pause(&mut self, duration: Millis) {
        // Most pauses are long, because only a long pause shows whether the operator honors it.
        let duration = self.rng.pick(&[duration.min(4000), 4000, 4000]);
        let is_running = |name: &&String| !self.api.replays.objects[*name].spec.suspend;
        let Some(name) = self
            .workload
            .user
            .unfinished
            .iter()
            .find(is_running)
            .cloned()
        else {
            return;
        };
        trace(format!("the user pauses {name}"));
        self.workload.user.pauses += 1;
        self.outages.forbid_retries(duration);
        self.api.replays.edit(&name, |spec| spec.suspend = true);
        self.workload.invariants.expect_stop(&name, duration);
        self.schedule(duration, move |world| {
            trace(format!("the user resumes {name}"));
            world.api.replays.edit(&name, |spec| spec.suspend = false);
        });
    }

    pub fn cancel(&mut self) {
        for name in &self.workload.user.unfinished {
            trace(format!("the user cancels {name}"));
            self.api.replays.edit(name, |spec| spec.cancel = true);
            self.outages.forbid_retries(0);
            self.workload.invariants.expect_stop(name, Millis::MAX);
        }
    }

    pub fn cancel_and_stop_replaying(&mut self) {
        self.workload.user.stop_replaying();
        self.cancel();
    }

    pub fn delete(&mut self) {
        let Some(name) = self.workload.user.unfinished.first().cloned() else {
            return;
        };
        trace(format!("the user deletes {name}"));
        self.api.replays.delete(&name);
        self.outages.forbid_retries(0);
        self.workload.invariants.expect_stop(&name, Millis::MAX);
        self.mark_finished(&name);
    }
}
