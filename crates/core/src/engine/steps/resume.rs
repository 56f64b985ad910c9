//! Rebuilds the steps of a replay that another owner started, from the ledger and the group's
//! offsets.

use super::{ActiveSteps, MAX_LISTED_STEPS};
use crate::api::StepVerdict;
use crate::engine::accounting::{Account, dead_letters, next_batch_number, target_offsets};
use crate::engine::canary::{Canary, Step};
use crate::engine::clock::Clock;
use crate::engine::settle::checkpoint::{
    find_unobserved_loss, recorded_settlement, restore_return_watcher,
};
use crate::engine::settle::offsets::{SettlementSample, UnsettledCause, WatchedMessages};
use crate::engine::settle::targets::sample;
use crate::engine::{Job, RunError};
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::{Invalidation, Outcome, ReplayHistory, Settled};
use std::collections::BTreeMap;

impl ActiveSteps {
    pub async fn resume(
        job: &Job,
        account: &Account,
        history: &ReplayHistory,
    ) -> Result<Self, RunError> {
        let mut returns = restore_return_watcher(job, history);
        // The ledger does not say what the earlier owner found when its batches settled.
        returns.may_be_compacted =
            job.start.has_compacted_target && recorded_settlement(history).is_some();
        let clock = Clock::start();
        let current = sample(
            job,
            &history
                .sent_moves()
                .map(|sent_move| sent_move.target.clone())
                .collect(),
        )
        .await?;
        let RestoredMessages {
            last_step: mut watched,
            mut earlier,
        } = restore_watched(history, &current);
        let skipped = job.start.skipped.count();
        let selected = account.selected.count() - skipped;
        let prior = account.prior_progress(history, skipped);
        let mut canary = Canary::resume(
            job.policy,
            selected,
            job.settling_group.is_some(),
            prior,
            clock.now(),
        );
        restore_invalidation(history, &mut watched, &mut earlier);
        // The check for losses must follow the sample, so that any correction made before the
        // sample has been registered.
        if let Some(cause) = find_unobserved_loss(job, &returns, &current, job.start.at) {
            watched.invalidate(cause.clone());
            earlier.invalidate(cause);
        }
        let steps = earlier_steps(history, &current);
        if let Some(last) = steps.last() {
            canary.restore_last_step(last);
        }
        let mut active = Self::new(job, canary, current, returns, account.remaining());
        active.next_batch = next_batch_number(history);
        active.settled = recorded_settlement(history).cloned();
        active.settlement = watched.settlement();
        active.earlier_settlement = earlier.settlement();
        active.before_step = before_last_step(history);
        active.watched = watched;
        active.earlier = earlier;
        active.finished_steps = steps;
        active.clock = clock;
        Ok(active)
    }
}

/// The dead letters that the steps before the last one sent or may have sent.
fn before_last_step(history: &ReplayHistory) -> PartitionSets {
    let last = history.intent.as_ref().map(|intent| intent.step);
    let sent = history
        .outcomes
        .iter()
        .map(|entry| (entry.step, &entry.moves));
    let aborted = history
        .uncertain
        .iter()
        .map(|entry| (entry.step, &entry.moves));
    let earlier = sent.chain(aborted).filter(|(step, _)| Some(*step) != last);
    dead_letters(earlier.flat_map(|(_, moves)| moves))
}

/// An invalidation that an earlier owner recorded still applies to the messages that were unsettled
/// then.
fn restore_invalidation(
    history: &ReplayHistory,
    last: &mut WatchedMessages,
    earlier: &mut WatchedMessages,
) {
    let Some(intent) = &history.intent else {
        return;
    };
    let Some(Invalidation { step, cause }) = &intent.invalidation else {
        return;
    };
    earlier.invalidate(UnsettledCause::Recorded(cause.clone()));
    if *step == intent.step {
        last.invalidate(UnsettledCause::Recorded(cause.clone()));
    }
}

/// The messages that the ledger lists as sent.
struct RestoredMessages {
    last_step: WatchedMessages,
    earlier: WatchedMessages,
}

fn restore_watched(history: &ReplayHistory, current: &SettlementSample) -> RestoredMessages {
    let last = history.intent.as_ref().map(|intent| intent.step);
    let mut baseline = current.clone();
    // The group may have processed some messages already, so this lag cannot serve as proof that it
    // processed none.
    baseline
        .partitions
        .values_mut()
        .for_each(|partition| partition.lag = None);
    let mut last_step = WatchedMessages::default();
    let mut earlier = WatchedMessages::default();
    earlier.set_baseline(baseline.clone());
    last_step.set_baseline(baseline);
    for outcome in &history.outcomes {
        let watched = if Some(outcome.step) == last {
            &mut last_step
        } else {
            &mut earlier
        };
        watch_sent(watched, outcome, recorded_settlement(history));
    }

    RestoredMessages { last_step, earlier }
}

/// A settled batch stays settled. Retention may have deleted its records since, and its offsets
/// would then look expired.
fn watch_sent(watched: &mut WatchedMessages, outcome: &Outcome, settled: Option<&Settled>) {
    match settled {
        Some(settled) if outcome.batch < settled.batches => {
            let mut messages = dead_letters(&outcome.moves);
            messages.subtract(&settled.returned);
            watched.add_settled(messages.count());
        }
        _ => target_offsets(&outcome.moves)
            .for_each(|(partition, offsets)| watched.add(partition, offsets)),
    }
}

/// Reconstructs the steps before the last one from the ledger and the group's offsets.
fn earlier_steps(history: &ReplayHistory, current: &SettlementSample) -> Vec<Step> {
    let last = history.intent.as_ref().map(|intent| intent.step);
    let mut steps: BTreeMap<u32, (Step, WatchedMessages)> = BTreeMap::new();
    for outcome in history
        .outcomes
        .iter()
        .filter(|outcome| Some(outcome.step) != last)
    {
        let begin = || {
            (
                Step::begin(outcome.step, 0, outcome.at),
                WatchedMessages::default(),
            )
        };
        let (step, watched) = steps.entry(outcome.step).or_insert_with(begin);
        step.sent += outcome
            .moves
            .iter()
            .map(|sent_move| sent_move.dlq_offsets.len())
            .sum::<u64>();
        step.left_out += outcome.skipped.count();
        step.size = step.sent + step.left_out;
        watch_sent(watched, outcome, recorded_settlement(history));
    }
    let ended = |(step, mut watched): (Step, WatchedMessages)| {
        watched.set_baseline(current.clone());
        let settlement = watched.judge(current, current);
        let settled = settlement.settled.min(step.sent);
        let returned = step
            .sent
            .saturating_sub(settled + settlement.pending + settlement.expired);
        // A step is followed by another only if it settled at least partly.
        let end = if settled + returned == step.sent {
            StepVerdict::Settled
        } else {
            StepVerdict::PartlySettled
        };
        Step {
            settled,
            returned,
            end: Some(end),
            ..step
        }
    };
    let surplus = steps.len().saturating_sub(MAX_LISTED_STEPS);
    steps.into_values().skip(surplus).map(ended).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::settle::offsets::{PartitionSample, Settlement};
    use crate::kafka::offset_set::OffsetSet;
    use crate::kafka::{TopicId, TopicPartition};
    use crate::ledger::{Intent, Move};

    fn outcome(step: u32, batch: u32, from: i64) -> Outcome {
        let partition = TopicPartition::new("orders", 0);
        let set = OffsetSet::from_iter(from..from + 10);
        let sent_move = Move {
            dlq_order: Vec::new(),
            origins: None,
            dlq_partition: 0,
            dlq_offsets: set.clone(),
            source: partition.clone(),
            source_id: TopicId::nil(),
            source_offsets: set.clone(),
            target: partition,
            target_id: TopicId::nil(),
            target_offsets: set,
            attempt: 1,
        };
        Outcome {
            step,
            batch,
            moves: vec![sent_move],
            ..Outcome::default()
        }
    }

    /// Judges three batches after retention has deleted everything below offset 130.
    fn judged(settled_batches: u32) -> (Settlement, Settlement) {
        let settled = Some(Settled {
            batches: settled_batches,
            watch_starts: vec![],
            returned: Default::default(),
        });
        let mut history = ReplayHistory::default();
        history.intent = Some(Intent {
            step: 2,
            settled,
            ..Intent::default()
        });
        history.outcomes = vec![outcome(1, 0, 100), outcome(2, 1, 110), outcome(2, 2, 120)];
        let partition = PartitionSample {
            topic_id: TopicId::nil(),
            log_start: 130,
            high_watermark: 130,
            last_stable: 130,
            start: Some(130),
            lag: Some(0),
        };
        let partitions = BTreeMap::from([(TopicPartition::new("orders", 0), partition)]);
        let now = SettlementSample {
            partitions,
            ..SettlementSample::default()
        };
        let RestoredMessages {
            last_step: mut last,
            mut earlier,
        } = restore_watched(&history, &now);
        (last.judge(&now, &now), earlier.judge(&now, &now))
    }

    #[test]
    fn recorded_invalidation_spares_later_steps() {
        for (step, last_is_invalidated) in [(2, true), (1, false)] {
            let invalidation = Some(Invalidation {
                step,
                cause: "dropped".into(),
            });
            let mut history = ReplayHistory::default();
            history.intent = Some(Intent {
                step: 2,
                invalidation,
                ..Intent::default()
            });
            history.outcomes = vec![outcome(1, 0, 100), outcome(2, 1, 110)];
            let RestoredMessages {
                last_step: mut last,
                mut earlier,
            } = restore_watched(&history, &SettlementSample::default());
            restore_invalidation(&history, &mut last, &mut earlier);
            assert_eq!(
                (
                    last.invalidation().is_some(),
                    earlier.invalidation().is_some()
                ),
                (last_is_invalidated, true),
                "{step}"
            );
        }
    }

    #[test]
    fn recorded_returns_do_not_count_as_settled() {
        let returned = PartitionSets::from_pairs([(0, 101), (0, 110), (0, 111)]);
        let settled = Some(Settled {
            batches: 2,
            watch_starts: vec![],
            returned,
        });
        let mut history = ReplayHistory::default();
        history.intent = Some(Intent {
            step: 2,
            settled,
            ..Intent::default()
        });
        history.outcomes = vec![outcome(1, 0, 100), outcome(2, 1, 110)];
        let RestoredMessages {
            last_step: last,
            earlier,
        } = restore_watched(&history, &SettlementSample::default());
        assert_eq!(
            (last.settlement().settled, earlier.settlement().settled),
            (8, 9)
        );
        assert_eq!(before_last_step(&history).count(), 10);
        let steps = earlier_steps(&history, &SettlementSample::default());
        assert_eq!(
            (steps[0].settled, steps[0].returned, steps[0].end),
            (9, 1, Some(StepVerdict::Settled))
        );
    }

    #[test]
    fn recorded_settlement_survives_retention() {
        let counts = |(last, earlier): (Settlement, Settlement)| {
            [
                (last.settled, last.expired),
                (earlier.settled, earlier.expired),
            ]
        };
        assert_eq!(
            counts(judged(0)),
            [(0, 20), (0, 10)],
            "no batch is recorded as settled"
        );
        assert_eq!(counts(judged(2)), [(10, 10), (10, 0)]);
        assert_eq!(counts(judged(3)), [(20, 0), (10, 0)]);
    }
}
