//! The counts and the steps on a replay's page. No I/O.

use super::charts::Bar;
use super::view::Tone;
use crate::api::status;
use crate::views::text::number;
use redrive_api::{Action, DLQReplay, Step, StepVerdict};

const MAX_PAST_STEPS: usize = 7;
const MAX_PLANNED_STEPS: usize = 5;

pub struct StepRow {
    pub number: i32,
    pub size: String,
    pub bar: Bar,
    pub is_current: bool,
    pub results: Vec<(Tone, String)>,
}

/// Returns the labeled counts, which add up to the number of selected messages.
pub fn counts(replay: &DLQReplay) -> Vec<(Tone, &'static str, String)> {
    if replay.spec.action != Action::Replay {
        return Vec::new();
    }
    let progress = status::progress(replay);
    let is_finished = status::is_finished(replay);
    let unconfirmed = status::unconfirmed(replay);
    // Uncertain messages are unconfirmed too, but were never counted as sent.
    let unconfirmed_sends = unconfirmed - progress.uncertain;
    let unsettled = (progress.sent - progress.settled - progress.returned - unconfirmed_sends).max(0);
    // During a replay, every send briefly puts messages in doubt, so they are shown as in progress.
    let (in_progress, in_doubt) = if is_finished { (0, progress.in_doubt) } else { (progress.in_doubt, 0) };
    // Each count is followed by whether it is shown at zero.
    let counts = [
        (Tone::Good, "Settled", progress.settled, true),
        (
            Tone::Running,
            if is_finished { "Sent, not settled" } else { "In progress" },
            unsettled + in_progress,
            !is_finished,
        ),
        (Tone::Attention, "Returned", progress.returned, true),
        (Tone::Pending, "Not sent", progress.remaining, true),
        (Tone::Plain, "Skipped", progress.skipped, false),
        (Tone::Plain, "Unconfirmed", unconfirmed, false),
        (Tone::Plain, "Possibly sent", in_doubt, false),
    ];
    let shown = counts.into_iter().filter(|(.., count, is_shown_at_zero)| *count > 0 || *is_shown_at_zero);
    shown.map(|(tone, label, count, _)| (tone, label, number(count))).collect()
}

/// Returns rows for the latest and the upcoming steps, and the number of steps after those.
pub fn steps(replay: &DLQReplay) -> (Vec<StepRow>, usize) {
    let progress = status::progress(replay);
    let past = with_late_results(replay);
    let past = &past[past.len().saturating_sub(MAX_PAST_STEPS)..];
    let last = past.last().map_or(0, |step| step.number);
    let has_remaining = replay.spec.action == Action::Replay && progress.remaining > 0;
    let messages = if has_remaining { progress.selected - progress.skipped } else { 0 };
    let mut planned = status::planned_steps(&replay.spec, messages).skip(last as usize);
    let upcoming: Vec<_> = planned.by_ref().take(MAX_PLANNED_STEPS).collect();
    let scale = past.iter().map(|step| step.size).chain(upcoming.iter().copied()).max().unwrap_or(1);
    let past_rows = past.iter().map(|step| StepRow {
        number: step.number,
        size: number(step.size),
        bar: Bar::new(step.size, step.sent, step.settled, step.returned, scale),
        is_current: step.verdict.is_none(),
        results: results(step),
    });
    let upcoming = upcoming.into_iter().zip(last + 1..).map(|(size, next)| StepRow {
        number: next,
        size: number(size),
        bar: Bar::new(size, 0, 0, 0, scale),
        is_current: false,
        results: if status::is_finished(replay) { vec![(Tone::Plain, "Not sent".into())] } else { Vec::new() },
    });
    (past_rows.chain(upcoming).collect(), planned.count())
}

/// A step's counts stop when the replay ends, but the totals keep changing. Later results belong to the last step.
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
        last.returned = last.returned.max(progress.returned - returned_earlier).min(last.sent);
        last.settled = last.settled.max(last.sent - last.returned - without_result);
    }
    steps
}

fn results(step: &Step) -> Vec<(Tone, String)> {
    let tone = match step.verdict {
        Some(StepVerdict::Settled) if step.returned == 0 => return vec![(Tone::Plain, "Settled".into())],
        Some(StepVerdict::Unchecked) if step.returned == 0 => return vec![(Tone::Plain, "Not checked".into())],
        Some(_) => Tone::Plain,
        None => Tone::Running,
    };
    let mut results = vec![(tone, format!("{} settled", number(step.settled)))];
    if step.returned > 0 {
        results.push((Tone::Attention, format!("{} returned", number(step.returned))));
    }
    if step.verdict.is_some() && step.sent < step.size {
        results.push((Tone::Plain, format!("{} not sent", number(step.size - step.sent))));
    }
    results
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
        stopped.status.as_mut().expect("a status").steps = serde_json::from_value(steps).expect("steps");
        let results: Vec<_> = with_late_results(&stopped).iter().map(|step| (step.settled, step.returned)).collect();
        assert_eq!(results, [(10, 0), (18, 2)]);
    }

    #[test]
    fn unconfirmed_messages_are_counted_once() {
        let progress = json!({"selected": 20, "sent": 10, "settled": 4, "expired": 2, "uncertain": 3, "unconfirmed": 8, "remaining": 7});
        let counts = counts(&replay("a", json!({}), "Unconfirmed", progress));
        let counts: Vec<_> = counts.iter().map(|(_, label, count)| format!("{label} {count}")).collect();
        assert_eq!(counts, ["Settled 4", "Sent, not settled 1", "Returned 0", "Not sent 7", "Unconfirmed 8"]);
    }
}
