//! The simulated user, who replays an application's dead letters.

use super::Applications;
use crate::kafka::{GROUP, SOURCE};
use crate::support::apply::merge_patch;
use crate::system::trace;
use crate::world::World;
use redrive::api::DLQReplay;
use redrive::api::outcome::{self, Reason};
use serde_json::{Value, json};

impl World<Applications> {
    pub fn replay_with_random_spec(&mut self) {
        let rng = &mut self.rng;
        let spec = json!({
            "strategy": rng.pick(&["Canary", "Canary", "AllAtOnce"]),
            "canary": {
                "initialStepSize": rng.pick(&[1, 1, 3]),
                "stepTimeoutSeconds": rng.pick(&[4, 12]),
                "maxReturned": rng.pick(&["0%", "0%", "50%", "100%"]),
            },
            // The dead letter of such a record can be older than its replay.
            "target": {"timestamp": rng.one_in(3).then_some("Original")},
            "messagesPerSecond": rng.pick(&[2, 100]),
            "onInterruption": rng.pick(&["Stop", "Resume", "Resume"]),
        });
        self.replay(spec);
    }

    /// Runs a replay and returns the reason that it first ends with.
    pub fn replay(&mut self, settings: Value) -> Reason {
        let mut spec = json!({
            "dlqRef": {"kind": "ConsumerGroupDLQ", "name": GROUP}, "action": "Replay", "allowInexactCopies": true,
        });
        if !self.workload.application.framework.has_coordinates() {
            spec["target"] = json!({"topic": SOURCE});
        }
        let spec = merge_patch(&spec, settings);
        let name = format!("replay-{}", self.api.replays.objects.len() + 1);
        trace(format!("the user creates {name}: {spec}"));
        self.api.replays.create(
            DLQReplay::new(&name, serde_json::from_value(spec).expect("a spec")),
            &name,
        );
        let reason = |world: &Self| {
            outcome::reason_of(&world.api.replays.objects[&name].status.as_ref()?.conditions)
        };
        self.wait_until(&format!("{name} finishes"), |world| {
            reason(world).is_some_and(|reason| reason.is_final())
        });
        let reason = reason(self).expect("a final reason");
        trace(format!("END {reason} ({name})"));
        reason
    }
}
