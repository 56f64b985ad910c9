//! Decides whether the consumer or the messages are at fault when messages return from a replay. No I/O.

use super::status;
use redrive_api::{DLQReplay, Progress, Tolerance};

/// Fewer results than this prove nothing about the consumer.
const MIN_EVIDENCE: i64 = 5;
const NEARLY_ALL_PERCENT: i64 = 80;
const SUGGESTED_PERCENTAGES: [u32; 4] = [5, 10, 20, 50];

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

/// Returns `None` unless the replay has stopped and messages have returned from it.
pub fn diagnose(replay: &DLQReplay) -> Option<Diagnosis> {
    if !status::has_stopped_with_returns(replay) {
        return None;
    }
    let progress = status::progress(replay);
    let last_step_failed = status::steps(replay).last().is_some_and(|step| is_nearly_all(step.returned, step.sent));
    let only_returned = replay.spec.selection.as_ref().is_some_and(|selection| selection.returned == Some(true));
    Some(match by_ratio(&progress, last_step_failed) {
        // Malformed messages fail again with a healthy consumer too.
        Diagnosis::Consumer if only_returned => Diagnosis::Unclear,
        diagnosis => diagnosis,
    })
}

fn by_ratio(progress: &Progress, last_step_failed: bool) -> Diagnosis {
    let Progress { sent, settled, returned, .. } = *progress;
    // Pending messages may yet return, as they would if the consumer has just broken.
    let pending = sent - settled - returned;
    if last_step_failed || is_nearly_all(returned, sent) {
        Diagnosis::Consumer
    } else if is_nearly_all(settled, sent) && pending < MIN_EVIDENCE {
        Diagnosis::Messages { tolerance: suggest_tolerance(returned, sent) }
    } else {
        Diagnosis::Unclear
    }
}

fn is_nearly_all(count: i64, total: i64) -> bool {
    count >= MIN_EVIDENCE && count * 100 >= total * NEARLY_ALL_PERCENT
}

/// Allows twice the observed share, because bad messages are rarely spread evenly.
fn suggest_tolerance(returned: i64, sent: i64) -> Tolerance {
    let [.., largest] = SUGGESTED_PERCENTAGES;
    let is_enough = |percent: &u32| i64::from(*percent) * sent >= 2 * 100 * returned;
    Tolerance::BasisPoints(SUGGESTED_PERCENTAGES.into_iter().find(is_enough).unwrap_or(largest) * 100)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures::replay;
    use serde_json::json;

    fn progress(settled: i64, returned: i64, pending: i64) -> Progress {
        Progress { sent: settled + returned + pending, settled, returned, ..Progress::default() }
    }

    fn messages(percent: u32) -> Diagnosis {
        Diagnosis::Messages { tolerance: Tolerance::BasisPoints(percent * 100) }
    }

    #[test]
    fn ratio_decides_who_is_at_fault() {
        for (settled, returned, expected) in [
            (119, 1, messages(5)),
            (9, 1, messages(20)),
            (80, 20, messages(50)),
            (0, 10, Diagnosis::Consumer),
            (1, 9, Diagnosis::Consumer),
            (5, 5, Diagnosis::Unclear),
            (0, 1, Diagnosis::Unclear),
            (2, 1, Diagnosis::Unclear),
        ] {
            assert_eq!(
                by_ratio(&progress(settled, returned, 0), false),
                expected,
                "{settled} settled, {returned} returned"
            );
        }
    }

    #[test]
    fn consumer_that_breaks_late_is_at_fault() {
        assert_eq!(by_ratio(&progress(5000, 100, 0), true), Diagnosis::Consumer);
        assert_eq!(by_ratio(&progress(5000, 1, 99), false), Diagnosis::Unclear);
    }

    #[test]
    fn repeated_returns_do_not_blame_the_consumer() {
        let spec = json!({"selection": {"returned": true}});
        let retry = replay("a", spec, "MessagesReturned", json!({"sent": 10, "returned": 10}));
        assert_eq!(diagnose(&retry), Some(Diagnosis::Unclear));
    }

    #[test]
    fn tolerated_returns_need_no_diagnosis() {
        for reason in ["WithinTolerance", "Settling"] {
            assert_eq!(diagnose(&replay("a", json!({}), reason, json!({"settled": 99, "returned": 1}))), None);
        }
    }
}
