//! Going on with a replay that another owner has begun: what it left, as the ledger and the group's offsets tell it.

use super::{ActiveSteps, Cause, STEPS, sample};
use crate::api::StepVerdict;
use crate::engine::accounting::{Account, targets};
use crate::engine::canary::{Canary, Step};
use crate::engine::clock::Clock;
use crate::engine::settle::offsets::{Sample, Watched};
use crate::engine::settle::returns::Tails;
use crate::engine::{Job, RunError};
use crate::kafka::offset_set::by_partition::count;
use crate::ledger::{Disturbed, Outcome, ReplayHistory, Settled, Start, TailStart};
use crate::runtime::Millis;
use std::collections::BTreeMap;

impl ActiveSteps {
    /// Goes on where another owner left off.
    pub async fn resume(job: &Job, account: &Account, history: &ReplayHistory) -> Result<Self, RunError> {
        let tails = tails_of(job, history);
        let clock = Clock::start();
        let seen = sample(job, &history.sent_moves().map(|(one, ..)| one.target.clone()).collect()).await?;
        let (mut watched, mut earlier) = sent_before(history, &seen);
        let skipped = count(&job.start.skipped);
        let selected = count(&account.selected) - skipped;
        let already = account.already(history, skipped);
        let mut canary = Canary::resume(job.policy, selected, job.settler.is_some(), already, clock.now());
        recall_disturbance(history, &mut watched, &mut earlier);
        // After the look at what is so: a setting that was put back before it is noted by now.
        if let Some(cause) = find_dropped(job, &tails, &seen, job.start.at) {
            watched.disturb(cause.clone());
            earlier.disturb(cause);
        }
        let steps = earlier_steps(history, &seen);
        steps.last().inspect(|last| canary.recall(last));
        let mut active = Self::with(job, canary, seen, tails, account.remaining())?;
        active.slices = next_slice(history);
        active.settled = settled_before(history).cloned();
        (active.standing, active.earlier_standing) = (watched.standing(), earlier.standing());
        (active.watched, active.earlier) = (watched, earlier);
        (active.steps, active.clock) = (steps, clock);
        Ok(active)
    }
}

/// The dead-letter topics, from where a message of the replay may have come back.
pub fn tails_of(job: &Job, history: &ReplayHistory) -> Tails {
    let tails = history.start.as_ref().map(|start| tail_starts(job, start)).unwrap_or_default();
    let group = job.settler.as_ref().map_or(&job.group, |settler| &settler.group);
    let mut tails = Tails::from(group, tails);
    tails.go_on_at(settled_before(history).map(|settled| settled.tails.as_slice()).unwrap_or_default());
    tails
}

/// What an earlier owner has seen holds for the messages that were open then.
fn recall_disturbance(history: &ReplayHistory, last: &mut Watched, earlier: &mut Watched) {
    let Some(intent) = &history.intent else { return };
    let Some(Disturbed { step, cause }) = &intent.disturbed else { return };
    earlier.disturb(Cause::Recorded(cause.clone()));
    if *step == intent.step {
        last.disturb(Cause::Recorded(cause.clone()));
    }
}

/// Why failures may have got lost while no owner looked.
pub fn find_dropped(job: &Job, tails: &Tails, now: &Sample, since: Millis) -> Option<Cause> {
    let topic = &now.group.dead_letter_topic;
    let read = tails.starts();
    // None is read yet where the brokers create the topic with its first dead letter.
    let is_known = read.iter().any(|tail| &tail.topic == topic) || (read.is_empty() && !topic.is_empty());
    let is_other = job.counts_on_dead_letters() && !is_known;
    let unset = (is_other && topic.is_empty()).then(|| "the group had no dead-letter topic".to_owned());
    let dropped = job.find_corrected(since).or(unset).map(|why| Cause::Dropped { why });
    dropped.or_else(|| is_other.then_some(Cause::Changed { what: "group's dead-letter topic" }))
}

fn settled_before(history: &ReplayHistory) -> Option<&Settled> {
    history.intent.as_ref().and_then(|intent| intent.settled.as_ref())
}

/// What was sent, as the ledger tells it: in the last step, and before that.
fn sent_before(history: &ReplayHistory, seen: &Sample) -> (Watched, Watched) {
    let last = history.intent.as_ref().map(|intent| intent.step);
    let mut base = seen.clone();
    // Some may have been done by now: it can't tell any more that none was.
    base.partitions.values_mut().for_each(|one| one.lag = None);
    let (mut of_last, mut earlier) = (Watched::default(), Watched::default());
    earlier.begin(base.clone());
    of_last.begin(base);
    for outcome in &history.outcomes {
        let watched = if Some(outcome.step) == last { &mut of_last } else { &mut earlier };
        watch_sent(watched, outcome, settled_before(history));
    }
    (of_last, earlier)
}

/// What was settled once stays so: retention may have taken it since, and then its offsets tell nothing any more.
fn watch_sent(watched: &mut Watched, outcome: &Outcome, settled: Option<&Settled>) {
    if settled.is_some_and(|settled| outcome.slice < settled.slices) {
        watched.add_settled(outcome.moves.iter().map(|one| one.letters.len()).sum());
    } else {
        targets(&outcome.moves).for_each(|(partition, offsets)| watched.add(partition, offsets));
    }
}

/// An outcome of a number that is taken would replace the other one, and its messages be sent again.
pub(in crate::engine) fn next_slice(history: &ReplayHistory) -> u32 {
    history.outcomes.iter().map(|outcome| outcome.slice + 1).max().unwrap_or(0)
}

/// The steps before the last one, as the ledger and the group's offsets tell them: another owner had them.
fn earlier_steps(history: &ReplayHistory, seen: &Sample) -> Vec<Step> {
    let last = history.intent.as_ref().map(|intent| intent.step);
    let mut steps: BTreeMap<u32, (Step, Watched)> = BTreeMap::new();
    for outcome in history.outcomes.iter().filter(|outcome| Some(outcome.step) != last) {
        let begin = || (Step::begin(outcome.step, 0, outcome.at), Watched::default());
        let (step, watched) = steps.entry(outcome.step).or_insert_with(begin);
        step.sent += outcome.moves.iter().map(|one| one.letters.len()).sum::<u64>();
        step.left_out += count(&outcome.skipped);
        step.size = step.sent + step.left_out;
        watch_sent(watched, outcome, settled_before(history));
    }
    let ended = |(step, mut watched): (Step, Watched)| {
        watched.begin(seen.clone());
        let settled = watched.judge(seen, seen).settled.min(step.sent);
        // Only such a step is followed by another.
        let end = if settled == step.sent { StepVerdict::Settled } else { StepVerdict::PartlySettled };
        Step { settled, end: Some(end), ..step }
    };
    let surplus = steps.len().saturating_sub(STEPS);
    steps.into_values().skip(surplus).map(ended).collect()
}

/// Where what comes back is looked for, also by entries that only knew one topic.
fn tail_starts(job: &Job, start: &Start) -> Vec<TailStart> {
    if start.tails.is_empty() && !start.dead_letter_ends.is_empty() {
        let (topic, id) = (job.dead_letter_topic.clone(), job.place.dead_letter_topic);
        return vec![TailStart { topic, id, ends: start.dead_letter_ends.clone() }];
    }
    start.tails.clone()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::settle::offsets::{PartitionSample, Standing};
    use crate::kafka::offset_set::OffsetSet;
    use crate::kafka::{TopicId, TopicPartition};
    use crate::ledger::{Intent, Move};

    fn outcome(step: u32, slice: u32, from: i64) -> Outcome {
        let (at, set) = (TopicPartition::new("orders", 0), OffsetSet::from_iter(from..from + 10));
        let one = Move {
            letter_partition: 0,
            letters: set.clone(),
            source: at.clone(),
            source_id: TopicId::nil(),
            source_offsets: set.clone(),
            target: at,
            target_id: TopicId::nil(),
            target_offsets: set,
            attempt: 1,
        };
        Outcome { step, slice, moves: vec![one], ..Outcome::default() }
    }

    /// Retention has taken everything below 130 by the time another owner looks.
    fn judged(settled_slices: u32) -> (Standing, Standing) {
        let settled = Some(Settled { slices: settled_slices, tails: vec![] });
        let mut history = ReplayHistory::default();
        history.intent = Some(Intent { step: 2, settled, ..Intent::default() });
        history.outcomes = vec![outcome(1, 0, 100), outcome(2, 1, 110), outcome(2, 2, 120)];
        let at = PartitionSample {
            topic_id: TopicId::nil(),
            log_start: 130,
            high_watermark: 130,
            stable: 130,
            start: Some(130),
            lag: Some(0),
        };
        let partitions = BTreeMap::from([(TopicPartition::new("orders", 0), at)]);
        let now = Sample { partitions, ..Sample::default() };
        let (mut last, mut earlier) = sent_before(&history, &now);
        (last.judge(&now, &now), earlier.judge(&now, &now))
    }

    #[test]
    fn what_an_earlier_owner_saw_disturbed_stays_so_and_disturbs_no_later_step() {
        for (step, of_last) in [(2, true), (1, false)] {
            let disturbed = Some(Disturbed { step, cause: "dropped".into() });
            let mut history = ReplayHistory::default();
            history.intent = Some(Intent { step: 2, disturbed, ..Intent::default() });
            history.outcomes = vec![outcome(1, 0, 100), outcome(2, 1, 110)];
            let (mut last, mut earlier) = sent_before(&history, &Sample::default());
            recall_disturbance(&history, &mut last, &mut earlier);
            assert_eq!((last.disturbance().is_some(), earlier.disturbance().is_some()), (of_last, true), "{step}");
        }
    }

    #[test]
    fn what_the_ledger_has_as_settled_is_not_expired_for_the_next_owner() {
        let counts =
            |(last, earlier): (Standing, Standing)| [(last.settled, last.expired), (earlier.settled, earlier.expired)];
        assert_eq!(counts(judged(0)), [(0, 20), (0, 10)], "nothing is known");
        assert_eq!(counts(judged(2)), [(10, 10), (10, 0)]);
        assert_eq!(counts(judged(3)), [(20, 0), (10, 0)]);
    }
}
