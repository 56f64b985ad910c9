//! Infers from a replay's counts whether the consumer or the messages caused the returns.

use crate::api::{Progress, Step};

/// A step smaller than this says too little about the consumer.
const MIN_STEP_SIZE: i64 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blame {
    Consumer,
    Messages,
    /// The results are mixed, or not all in yet.
    Unclear,
}

pub fn blame(progress: &Progress, last_step: Option<&Step>) -> Blame {
    // A consumer that broke during the replay fails the last step, however much had settled before.
    let has_step_failed = last_step.is_some_and(|step| {
        step.sent >= MIN_STEP_SIZE && step.settled == 0 && is_nearly_all(progress.returned, step.sent)
    });
    if has_step_failed || is_nearly_all(progress.returned, progress.sent) {
        Blame::Consumer
    } else if is_nearly_all(progress.settled, progress.sent) && progress.unsettled.unwrap_or(0) == 0 {
        Blame::Messages
    } else {
        Blame::Unclear
    }
}

fn is_nearly_all(part: i64, total: i64) -> bool {
    part * 5 >= total * 4
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blame_follows_the_ratio() {
        // The settled, returned and unsettled counts, then the last step's sent and settled counts.
        let rows = [
            ((119, 1, 0), (50, 49), Blame::Messages),
            ((8, 2, 0), (10, 0), Blame::Messages),
            ((0, 10, 0), (10, 0), Blame::Consumer),
            ((0, 2, 0), (2, 0), Blame::Consumer),
            ((1000, 100, 0), (100, 0), Blame::Consumer),
            ((1000, 1, 99), (100, 0), Blame::Unclear),
            ((0, 1, 9), (10, 0), Blame::Unclear),
            ((5, 5, 0), (10, 5), Blame::Unclear),
        ];
        for ((settled, returned, unsettled), (step_sent, step_settled), expected) in rows {
            let sent = settled + returned + unsettled;
            let progress = Progress { sent, settled, returned, unsettled: Some(unsettled), ..Progress::default() };
            let step = serde_json::json!({
                "number": 1, "size": step_sent, "sent": step_sent, "settled": step_settled, "returned": 0,
            });
            let step = serde_json::from_value(step).expect("a step");
            assert_eq!(blame(&progress, Some(&step)), expected, "{progress:?}");
        }
    }
}
