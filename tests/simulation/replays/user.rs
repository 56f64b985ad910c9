//! The user: previews, starts what was previewed, replays the rest, and has second thoughts.

use super::Replays;
use super::invariants::reason;
use crate::simulation::rng::Dice;
use crate::simulation::kafka::{ARCHIVE, GROUP};
use crate::simulation::system::{Millis, tell};
use crate::simulation::world::World;
use kube::ResourceExt;
use redrive::api::outcome::Reason;
use redrive::api::{Action, DLQReplay, conditions};
use serde_json::json;
use std::collections::BTreeSet;

pub struct User {
    /// The replays that have not ended, or do not know yet what they sent.
    pub waits_for: BTreeSet<String>,
    started: BTreeSet<String>,
    made: u32,
    /// How many replays are made at most.
    most: u32,
    archives: bool,
}

impl User {
    pub fn new(dice: &mut Dice) -> Self {
        let (most, archives) = (dice.pick(&[1, 2, 2]), dice.one_in(6));
        Self { waits_for: BTreeSet::new(), started: BTreeSet::new(), made: 0, most, archives }
    }
}

impl World<Replays> {
    pub fn begin_replays(&mut self) {
        self.make_replay();
        if self.dice.one_in(5) {
            let after = self.dice.within(0..2000);
            self.later(after, Self::make_replay);
        }
    }

    fn make_replay(&mut self) {
        let (user, dice) = (&mut self.plot.user, &mut self.dice);
        if user.made >= user.most {
            return;
        }
        user.made += 1;
        let spec = json!({
            "dlqRef": {"name": GROUP},
            "action": if dice.one_in(15) { "Dismiss" } else { dice.pick(&["Preview", "Replay", "Replay"]) },
            "strategy": if user.archives || dice.one_in(3) { "AllAtOnce" } else { "Canary" },
            "target": user.archives.then(|| json!({"topic": ARCHIVE})),
            "selection": dice.one_in(6).then(|| json!({"limit": 2})),
            "canary": {"initialStepSize": dice.within(1..4), "stepTimeoutSeconds": dice.within(1..4)},
            "messagesPerSecond": dice.pick(&[2, 4, 100, 1_000_000]),
            "onInterruption": dice.pick(&["Stop", "Resume", "Resume"]),
            "onUnsendable": dice.pick(&["Fail", "Skip"]),
        });
        let name = format!("replay-{}", user.made);
        tell(format!("the user makes {name}: {spec}"));
        self.api.replays.create(DLQReplay::new(&name, serde_json::from_value(spec).expect("a spec")), &name);
        user.waits_for.insert(name);
    }

    pub fn read_status(&mut self, replay: &DLQReplay) {
        let (name, status) = (replay.name_any(), replay.status.as_ref().expect("it was just written"));
        let summary = conditions::find(&status.conditions, conditions::SUCCEEDED).expect("a summary");
        tell(format!("{name} says {}: {}", summary.reason, summary.message));
        let is_known = status.in_doubt.is_empty() && (status.owner.is_none() || status.sent_truncated.is_some());
        match reason(status) {
            Reason::AwaitingReplay if self.plot.user.started.insert(name.clone()) => {
                let token = status.preview.as_ref().map(|preview| preview.token.clone());
                let after = self.dice.within(0..2000);
                self.later(after, move |world| world.start(&name, token));
            }
            reason if reason.is_final() && (is_known || reason != Reason::Cancelled) => self.be_done_with(&name),
            _ => drop(self.plot.user.waits_for.insert(name)),
        }
    }

    fn start(&mut self, name: &str, token: Option<String>) {
        if self.api.replays.objects.get(name).is_some_and(|replay| !replay.spec.cancel) {
            if self.dice.one_in(6) {
                tell("retention has been at work since the preview");
                self.delete_records();
            }
            tell(format!("the user starts {name} with its token"));
            self.api.replays.edit(name, |spec| (spec.action, spec.preview_token) = (Action::Replay, token));
        }
    }

    fn be_done_with(&mut self, name: &str) {
        if self.plot.user.waits_for.remove(name) {
            let after = self.dice.within(0..500);
            self.later(after, Self::make_replay);
        }
    }

    pub fn pause(&mut self, time: Millis) {
        // Only a long one shows whether it is heeded.
        let time = self.dice.pick(&[time.min(4000), 4000, 4000]);
        let is_running = |name: &&String| !self.api.replays.objects[*name].spec.suspend;
        let Some(name) = self.plot.user.waits_for.iter().find(is_running).cloned() else { return };
        tell(format!("the user pauses {name}"));
        self.api.replays.edit(&name, |spec| spec.suspend = true);
        self.plot.invariants.expect_silence(&name, time);
        self.later(time, move |world| {
            tell(format!("the user resumes {name}"));
            world.api.replays.edit(&name, |spec| spec.suspend = false);
        });
    }

    pub fn cancel(&mut self) {
        for name in &self.plot.user.waits_for {
            tell(format!("the user cancels {name}"));
            self.api.replays.edit(name, |spec| spec.cancel = true);
            self.plot.invariants.expect_silence(name, Millis::MAX);
        }
    }

    pub fn give_up(&mut self) {
        self.plot.user.most = 0;
        self.cancel();
    }

    pub fn delete(&mut self) {
        let Some(name) = self.plot.user.waits_for.first().cloned() else { return };
        tell(format!("the user deletes {name}"));
        self.api.replays.delete(&name);
        self.plot.invariants.expect_silence(&name, Millis::MAX);
        self.be_done_with(&name);
    }
}
