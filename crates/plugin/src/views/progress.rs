//! How far a replay has come: its counts and its steps.

use super::text::number;
use super::{Tone, Words, settlement};
use crate::api::status;
use redrive_api::{Action, DLQReplay, Step, StepVerdict};

const MAX_PAST_STEPS: usize = 8;
const MAX_PLANNED_STEPS: usize = 5;

pub struct ReplaySteps {
    /// The latest steps that have begun.
    pub begun: Vec<StepProgress>,
    /// The number and size of each of the next steps.
    pub planned: Vec<(i32, i64)>,
    /// How many steps follow those.
    pub later: usize,
}

pub struct StepProgress {
    pub step: Step,
    pub results: Vec<(Tone, String)>,
}

pub struct LabeledCount {
    pub tone: Tone,
    pub label: &'static str,
    pub count: String,
}

/// Returns the labeled counts, which add up to the number of selected messages.
pub fn counts(replay: &DLQReplay) -> Vec<LabeledCount> {
    if replay.spec.action != Action::Replay {
        return Vec::new();
    }
    let progress = status::progress(replay);
    let is_finished = status::is_finished(replay);
    let unconfirmed = status::unconfirmed(replay);
    // Uncertain messages are unconfirmed too, but were never counted as sent.
    let unconfirmed_sends = unconfirmed - progress.uncertain;
    let unsettled =
        (progress.sent - progress.settled - progress.returned - unconfirmed_sends).max(0);
    // During a replay, every send briefly puts messages in doubt, so they are shown as in progress.
    let (in_progress, in_doubt) = if is_finished {
        (0, progress.in_doubt)
    } else {
        (progress.in_doubt, 0)
    };

    let settled_label = if settlement::is_unproven(replay) {
        "No failure seen"
    } else {
        "Processed"
    };
    let pending_label = if is_finished {
        "Sent, no result"
    } else {
        "In progress"
    };
    let pending = unsettled + in_progress;

    let mut counts = Vec::new();
    let mut add = |tone, label, count| {
        counts.push(LabeledCount {
            tone,
            label,
            count: number(count),
        })
    };
    add(Tone::Good, settled_label, progress.settled);
    if pending > 0 || !is_finished {
        add(Tone::Running, pending_label, pending);
    }
    add(Tone::Attention, "Failed again", progress.returned);
    add(Tone::Pending, "Not sent", progress.remaining);
    for (label, count) in [
        ("Skipped", progress.skipped),
        ("Unconfirmed", unconfirmed),
        ("Possibly sent", in_doubt),
    ] {
        if count > 0 {
            add(Tone::Plain, label, count);
        }
    }
    counts
}

impl ReplaySteps {
    pub fn new(replay: &DLQReplay) -> Self {
        let progress = status::progress(replay);
        let mut all = with_late_results(replay);
        let begun = all.split_off(all.len().saturating_sub(MAX_PAST_STEPS));
        let last = begun.last().map_or(0, |step| step.number);
        let mut sizes = if replay.spec.action == Action::Replay {
            status::later_steps(replay)
        } else {
            Box::new(std::iter::empty())
        };
        // A step does not count the messages of an interrupted batch.
        let has_open_batch = progress.in_doubt > 0 && status::is_finished(replay);
        let unsent = if progress.uncertain > 0 || has_open_batch {
            "not sent or possibly sent"
        } else {
            "not sent"
        };
        Self {
            begun: begun
                .into_iter()
                .map(|step| StepProgress {
                    results: results(&step, settlement::state(replay, Words::Screen), unsent),
                    step,
                })
                .collect(),
            planned: (last + 1..)
                .zip(sizes.by_ref().take(MAX_PLANNED_STEPS))
                .collect(),
            later: sizes.count(),
        }
    }
}

/// A step's counts stop when the replay ends, but the totals keep changing. Later results belong to
/// the last step.
fn with_late_results(replay: &DLQReplay) -> Vec<Step> {
    let progress = status::progress(replay);
    let mut steps: Vec<Step> = status::steps(replay).into_iter().cloned().collect();
    let is_complete = steps.first().is_some_and(|first| first.number == 1);
    if status::is_finished(replay)
        && (is_complete || replay.spec.canary.max_returned.is_zero())
        && let Some((last, earlier)) = steps.split_last_mut()
    {
        let returned_earlier: i64 = earlier.iter().map(|step| step.returned).sum();
        let without_result = progress.sent - progress.settled - progress.returned;
        last.returned = last
            .returned
            .max(progress.returned - returned_earlier)
            .min(last.sent);
        last.settled = last.settled.max(last.sent - last.returned - without_result);
    }
    // A message can return after its step has counted it as settled.
    let mut late = status::late_returns(replay);
    let mut unlisted = progress.returned - steps.iter().map(|step| step.returned).sum::<i64>();
    for step in steps.iter_mut().rev() {
        let counted_twice = (step.settled + step.returned - step.sent).max(0);
        let moved = (late - counted_twice)
            .min(unlisted)
            .min(step.settled - counted_twice)
            .max(0);
        step.settled -= counted_twice + moved;
        step.returned += moved;
        late -= counted_twice + moved;
        unlisted -= moved;
    }
    steps
}

fn results(step: &Step, settled: &str, unsent: &str) -> Vec<(Tone, String)> {
    let (tone, pending) = match step.verdict {
        Some(StepVerdict::Settled) if step.returned == 0 => {
            return vec![(Tone::Plain, settled.into())];
        }
        Some(StepVerdict::Unchecked) if step.returned == 0 => {
            return vec![(Tone::Plain, "sent, not checked".into())];
        }
        Some(_) => (Tone::Plain, "sent, no result"),
        None => (Tone::Running, "sent"),
    };
    let parts = [
        (tone, step.settled, settled),
        (Tone::Attention, step.returned, "failed again"),
        (
            Tone::Plain,
            step.sent - step.settled - step.returned,
            pending,
        ),
        (Tone::Plain, step.size - step.sent, unsent),
    ];
    let shown = parts.into_iter().filter(|(_, count, _)| *count > 0);
    shown
        .map(|(tone, count, label)| (tone, format!("{} {label}", number(count))))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures::replay;
    use serde_json::json;

    #[test]
    fn last_step_includes_late_results() {
        let progress = json!({"selected": 30, "sent": 30, "settled": 28, "returned": 2});
        let mut stopped = replay("a", json!({}), "MessagesReturned", progress);
        let steps = json!([
            {"number": 1, "size": 10, "sent": 10, "settled": 10, "returned": 0},
            {"number": 2, "size": 20, "sent": 20, "settled": 0, "returned": 1},
        ]);
        stopped.status.as_mut().expect("a status").steps =
            serde_json::from_value(steps).expect("steps");
        let results: Vec<_> = with_late_results(&stopped)
            .iter()
            .map(|step| (step.settled, step.returned))
            .collect();
        assert_eq!(results, [(10, 0), (18, 2)]);
    }

    #[test]
    fn unconfirmed_messages_are_counted_once() {
        let progress = json!({"selected": 20, "sent": 10, "settled": 4, "expired": 2, "uncertain": 3, "unconfirmed": 8, "remaining": 7});
        let counts = counts(&replay("a", json!({}), "Unconfirmed", progress));
        let counts: Vec<_> = counts
            .iter()
            .map(|LabeledCount { label, count, .. }| format!("{label} {count}"))
            .collect();
        assert_eq!(
            counts,
            [
                "Processed 4",
                "Sent, no result 1",
                "Failed again 0",
                "Not sent 7",
                "Unconfirmed 8"
            ]
        );
    }
}
