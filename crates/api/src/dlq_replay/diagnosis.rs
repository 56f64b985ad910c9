//! The tolerance to suggest after a stop, and a guess at who is at fault, which only released
//! clients use.

use super::replay_status::was_stopped_by_returns;
use super::{DLQReplay, DLQReplaySpec, DLQReplayStatus, Progress, Tolerance};

/// Fewer results than this prove nothing about the consumer.
const MIN_EVIDENCE: i64 = 5;
const NEARLY_ALL_PERCENT: i64 = 80;
const SUGGESTED_PERCENTAGES: [u32; 4] = [5, 10, 20, 50];

/// The likely cause of a replay's returns. Counts alone often get it wrong, so Redrive's advice
/// does not rest on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Diagnosis {
    /// Nearly all messages returned, overall or in the last step.
    Consumer,
    /// Nearly all messages settled. `tolerance` would let a replay of similar messages finish.
    Messages {
        tolerance: Tolerance,
    },
    Unclear,
}

impl Diagnosis {
    /// The tolerance to suggest while the consumer may be at fault. It is low at first, so that a
    /// broken consumer still stops the replay early. Once a tolerance has proved too low, the
    /// suggestion follows the share that returned.
    pub fn cautious_tolerance(spec: &DLQReplaySpec, progress: &Progress) -> Tolerance {
        let [smallest, ..] = SUGGESTED_PERCENTAGES;
        if spec.canary.max_returned.is_zero() {
            return Tolerance::BasisPoints(smallest * 100);
        }
        suggest_tolerance(progress.returned, progress.sent)
    }

    /// Returns `None` unless returned messages stopped the replay. Tolerated returns do not explain
    /// a stop for another reason.
    pub fn of_stopped(replay: &DLQReplay) -> Option<Self> {
        if !was_stopped_by_returns(replay) {
            return None;
        }

        let status = replay.status.as_ref()?;
        Some(Self::of(&replay.spec, status))
    }

    /// Diagnoses a replay from which messages have returned.
    pub fn of(spec: &DLQReplaySpec, status: &DLQReplayStatus) -> Self {
        let progress = status.progress.clone().unwrap_or_default();
        let Progress {
            sent,
            settled,
            returned,
            ..
        } = progress;
        // Pending messages may yet return, as they would if the consumer has just broken.
        let pending = sent - settled - returned;
        if is_nearly_all(returned, sent) || has_last_step_failed(status, returned) {
            // Malformed messages fail again with a healthy consumer too.
            let only_returned = spec
                .selection
                .as_ref()
                .is_some_and(|selection| selection.returned == Some(true));
            if only_returned {
                Self::Unclear
            } else {
                Self::Consumer
            }
        } else if is_nearly_all(settled, sent) && pending < MIN_EVIDENCE {
            Self::Messages {
                tolerance: suggest_tolerance(returned, sent),
            }
        } else {
            Self::Unclear
        }
    }
}

/// A consumer that broke during the replay fails the last step, however much had settled before.
fn has_last_step_failed(status: &DLQReplayStatus, total_returned: i64) -> bool {
    let Some(last) = status
        .steps
        .iter()
        .chain(&status.step)
        .max_by_key(|step| step.number)
    else {
        return false;
    };
    // A step's counts end when the replay stops, so the returns that arrive later are only in the
    // total.
    let earlier: i64 = status
        .steps
        .iter()
        .filter(|step| step.number < last.number)
        .map(|step| step.returned)
        .sum();
    let returned = if last.settled == 0 {
        last.returned.max(total_returned - earlier)
    } else {
        last.returned
    };
    is_nearly_all(returned, last.sent)
}

fn is_nearly_all(count: i64, total: i64) -> bool {
    count >= MIN_EVIDENCE && count * 100 >= total * NEARLY_ALL_PERCENT
}

/// Allows twice the observed share, because bad messages are rarely spread evenly.
fn suggest_tolerance(returned: i64, sent: i64) -> Tolerance {
    let [.., largest] = SUGGESTED_PERCENTAGES;
    let is_enough = |percent: &u32| i64::from(*percent) * sent >= 2 * 100 * returned;
    Tolerance::BasisPoints(
        SUGGESTED_PERCENTAGES
            .into_iter()
            .find(is_enough)
            .unwrap_or(largest)
            * 100,
    )
}

#[cfg(test)]
mod tests {
    use super::Diagnosis::{Consumer, Unclear};
    use super::*;
    use serde_json::{Value, json};

    /// The counts are the settled, returned and pending messages, overall and then for each step.
    fn diagnose(
        selection: Value,
        [settled, returned, pending]: [i64; 3],
        steps: &[[i64; 3]],
    ) -> Diagnosis {
        let step = |(&[settled, returned, pending], number): (&[i64; 3], i32)| {
            let sent = settled + returned + pending;
            let step = json!({"number": number, "size": sent, "sent": sent, "settled": settled, "returned": returned});
            serde_json::from_value(step).expect("a step")
        };
        let status = DLQReplayStatus {
            progress: Some(Progress {
                sent: settled + returned + pending,
                settled,
                returned,
                ..Progress::default()
            }),
            steps: steps.iter().zip(1..).map(step).collect(),
            ..DLQReplayStatus::default()
        };
        let spec = serde_json::from_value(json!({"dlqRef": {"name": "q"}, "selection": selection}))
            .expect("a spec");
        Diagnosis::of(&spec, &status)
    }

    fn messages(percent: u32) -> Diagnosis {
        Diagnosis::Messages {
            tolerance: Tolerance::BasisPoints(percent * 100),
        }
    }

    #[test]
    fn ratio_decides_who_is_at_fault() {
        for (counts, expected) in [
            ([119, 1, 0], messages(5)),
            ([9, 1, 0], messages(20)),
            ([80, 20, 0], messages(50)),
            ([0, 10, 0], Consumer),
            ([1, 9, 0], Consumer),
            ([5, 5, 0], Unclear),
            ([0, 1, 0], Unclear),
            ([0, 2, 0], Unclear),
            ([2, 1, 0], Unclear),
            ([0, 1, 9], Unclear),
            ([5000, 1, 99], Unclear),
        ] {
            assert_eq!(diagnose(Value::Null, counts, &[]), expected, "{counts:?}");
        }
    }

    #[test]
    fn consumer_that_breaks_late_is_at_fault() {
        for last_step in [[0, 100, 0], [0, 1, 99]] {
            assert_eq!(
                diagnose(Value::Null, [5000, 100, 0], &[[5000, 0, 0], last_step]),
                Consumer,
                "{last_step:?}"
            );
        }
    }

    #[test]
    fn step_that_settles_after_the_stop_has_not_failed() {
        assert_eq!(diagnose(Value::Null, [8, 2, 0], &[[0, 1, 9]]), messages(50));
        assert_eq!(
            diagnose(Value::Null, [4999, 101, 0], &[[4900, 100, 0], [0, 1, 99]]),
            messages(5)
        );
    }

    #[test]
    fn exceeded_tolerance_is_not_suggested_again() {
        let progress = Progress {
            sent: 120,
            returned: 7,
            ..Progress::default()
        };
        for (used, suggested) in [(json!(0), 500), (json!("5%"), 2000), (json!(6), 2000)] {
            let spec = json!({"dlqRef": {"name": "q"}, "canary": {"maxReturned": used}});
            let spec = serde_json::from_value(spec).expect("a spec");
            assert_eq!(
                Diagnosis::cautious_tolerance(&spec, &progress),
                Tolerance::BasisPoints(suggested),
                "{used}"
            );
        }
    }

    #[test]
    fn repeated_returns_do_not_blame_the_consumer() {
        assert_eq!(
            diagnose(json!({"returned": true}), [0, 10, 0], &[]),
            Unclear
        );
    }
}
