//! Proposes a tolerance where some live traffic always fails, because some replayed messages will
//! too.

use crate::api::{QueueView, status};
use redrive_api::{DLQReplay, Tolerance};

/// Below this rate, a failure during a replay is news.
const MIN_USUAL_PERCENT: f64 = 0.1;

#[derive(Clone, Copy)]
pub struct ProposedTolerance {
    usual_percent: f64,
}

impl ProposedTolerance {
    pub fn of(queue: &QueueView) -> Option<Self> {
        let usual_percent = queue.failure_rate()?.usual_percent?;
        (usual_percent >= MIN_USUAL_PERCENT).then_some(Self { usual_percent })
    }

    /// Chance exceeds this in fewer than one of a hundred replays.
    pub fn tolerance(self) -> Tolerance {
        Tolerance::BasisPoints((2.0 * self.usual_percent + 2.0).ceil() as u32 * 100)
    }

    /// A small replay could hardly exceed a tolerance, which would only hide its failures.
    pub fn is_needless_for(preview: &DLQReplay) -> bool {
        let messages = status::preview(preview).map_or(0, |preview| preview.messages);
        let allowed = preview.spec.canary.max_returned.allowed(0).cast_signed();
        (1..=2 * allowed).contains(&messages)
            || status::planned_steps(&preview.spec, messages)
                .take(2)
                .count()
                == 1
    }

    pub fn reason(self) -> String {
        format!(
            "About {:.1}% of live traffic usually fails. To stop at the first failure, add --tolerate 0.",
            self.usual_percent
        )
    }
}
