//! The order of events for a slip and for a correct manifest.

use super::evidence::{SlipEvidence, evidence};
use super::generator::Slip;
use super::incident::{Incident, RESYNC};
use super::manifest::DELAY_SECONDS;
use super::setups::Quirk;
use crate::system::{Millis, now, trace};
use crate::world::World;

/// The time in which automatic replay sends whatever it is willing to send.
const TWO_RUNS: Millis = 2 * DELAY_SECONDS * 1000 + 2000;
/// The time in which a correct queue must drain.
const DRAIN_TIMEOUT: Millis = 3 * RESYNC;

impl World<Incident> {
    /// The manifest is wrong during the incident, and is then corrected. If the field is mutable,
    /// it then becomes wrong and right once more, which must deliver nothing again.
    pub fn run_with_slip(&mut self, slip: &Slip) {
        let correct = self.workload.setup.manifest.clone();
        let evidence = evidence(&self.workload.setup, slip);
        self.apply(&slip.manifest);
        self.workload.findings.is_correct = matches!(evidence, SlipEvidence::StillCorrect(_));
        self.run_incident();
        self.await_report(&evidence);
        self.workload.findings.is_correct = false;

        self.apply(&correct);
        self.run_until(DRAIN_TIMEOUT, Self::is_healed);
        self.check_drained();
        self.check_healthy();
        let repeats = self.check_deliveries();

        if correct.can_become(&slip.manifest) {
            for manifest in [&slip.manifest, &correct] {
                self.apply(manifest);
                self.run_for(TWO_RUNS);
            }
            self.check_no_new_repeats(repeats);
        }
    }

    fn await_report(&mut self, evidence: &SlipEvidence) {
        let deadline = now() + 2 * RESYNC;
        self.run_for(TWO_RUNS);
        match evidence {
            SlipEvidence::Contradiction(expected) => {
                self.run_until(deadline - now(), |world| world.reports(expected));
                self.check_report(expected);
            }
            SlipEvidence::StillCorrect(reason) | SlipEvidence::Inconclusive(reason) => {
                trace(format!("the slip need not be named, because {reason}"));
                self.run_for(RESYNC - TWO_RUNS);
            }
        }
    }

    pub fn run_with_correct_manifest(&mut self) {
        let setup = self.workload.setup.clone();
        self.workload.findings.is_correct = true;
        if setup.quirk == Some(Quirk::LateQueue) {
            self.run_incident();
            self.run_for(TWO_RUNS);
            self.apply(&setup.manifest);
        } else {
            self.apply(&setup.manifest);
            self.run_incident();
        }
        match setup.quirk {
            Some(Quirk::ExpiredOriginals) => self.expire_originals(),
            Some(Quirk::IdleGroup) => self.set_idle(true),
            _ => {}
        }
        self.run_for(2 * RESYNC);
        if setup.quirk == Some(Quirk::IdleGroup) {
            self.set_idle(false);
        }
        if setup.needs_person {
            // One message fails again in the first replay.
            for _ in 0..2 {
                self.replay_by_hand();
                self.run_for(TWO_RUNS);
            }
        }
        self.run_until(DRAIN_TIMEOUT, Self::is_healed);
        self.check_drained();
        self.check_deliveries();
        self.check_verified();
    }
}
