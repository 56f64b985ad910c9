//! Folds a queue's consecutive automatic runs into one row, so that they do not bury what people
//! did.

use super::activity::ActivityRow;
use super::text::{counted, exact_time, number};
use super::{Tone, settlement};
use crate::api::status;
use redrive_api::DLQReplay;
use redrive_api::dlq_query::Activity;
use std::collections::HashMap;

/// The results of one or more finished automatic runs.
#[derive(Clone, Copy)]
pub struct RunTotals {
    pub runs: i64,
    sent: i64,
    processed: i64,
    /// Settled messages whose failure could have gone unnoticed.
    unproven: i64,
    returned: i64,
}

impl RunTotals {
    pub fn of_replay(replay: &DLQReplay) -> Option<Self> {
        replay.auto_replay_run()?;
        let progress = status::progress(replay);
        let unproven = if settlement::is_unproven(replay) {
            progress.settled
        } else {
            0
        };
        (status::is_finished(replay) && replay.canceled_by().is_none()).then_some(Self {
            runs: 1,
            sent: progress.sent,
            processed: progress.settled - unproven,
            unproven,
            returned: progress.returned,
        })
    }

    pub fn of_entry(entry: &Activity) -> Option<Self> {
        // A run that a person has canceled keeps its own row, which names them.
        let counts = &entry.end.as_ref().filter(|end| end.by.is_none())?.counts;
        let count = |name: &str| counts.get(name).map_or(0, |count| count.cast_signed());
        let processed = entry.processed.cast_signed();
        entry.automatic.then(|| Self {
            runs: 1,
            sent: entry.sent.cast_signed(),
            processed,
            unproven: (count("settled") - processed).max(0),
            returned: count("returned"),
        })
    }

    fn add(&mut self, other: Self) {
        self.runs += other.runs;
        self.sent += other.sent;
        self.processed += other.processed;
        self.unproven += other.unproven;
        self.returned += other.returned;
    }

    fn results(self) -> String {
        let mut text = format!("{} sent", number(self.sent));
        for (count, result) in [
            (self.processed, "processed"),
            (self.unproven, settlement::UNPROVEN),
            (self.returned, "failed again"),
        ] {
            if count > 0 {
                text += &format!(", {} {result}", number(count));
            }
        }
        text
    }
}

/// Folds each stretch of runs into its newest. The items must be sorted newest first.
pub fn fold<T>(items: Vec<T>, row: fn(&mut T) -> &mut ActivityRow) -> Vec<T> {
    let mut folded = Vec::new();
    let mut last_of_queue = HashMap::<_, usize>::new();
    for mut item in items {
        let older = row(&mut item);
        let queue = (older.namespace.clone(), older.queue.clone());
        let is_absorbed = last_of_queue
            .get(&queue)
            .is_some_and(|&index| absorb(row(&mut folded[index]), older));
        if !is_absorbed {
            last_of_queue.insert(queue, folded.len());
            folded.push(item);
        }
    }
    folded
}

/// Returns false unless both rows are finished automatic runs.
fn absorb(newer: &mut ActivityRow, older: &ActivityRow) -> bool {
    let (Some(totals), Some(more)) = (&mut newer.totals, older.totals) else {
        return false;
    };
    totals.add(more);
    newer.name = counted(totals.runs, "run");
    newer.description = counted(totals.runs, "automatic run");
    newer.outcome = totals.results();
    newer.reason = older
        .started
        .map(|time| format!("Since {}", exact_time(time)));
    newer.tone = Tone::Plain;
    true
}
