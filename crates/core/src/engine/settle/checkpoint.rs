//! Restores the settlement state that earlier owners recorded in the ledger, for a resumed replay
//! or a post-run watch.

use super::offsets::{SettlementSample, UnsettledCause};
use super::returns::ReturnWatcher;
use crate::engine::accounting::dead_letters;
use crate::engine::job::Job;
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::{ReplayHistory, Settled, Start, WatchStart};
use crate::time::Millis;

/// The batches that an earlier owner recorded as settled.
pub fn recorded_settlement(history: &ReplayHistory) -> Option<&Settled> {
    history
        .intent
        .as_ref()
        .and_then(|intent| intent.settled.as_ref())
}

/// The dead letters of the batches that are recorded as settled. The history of an ended replay no
/// longer has its batches, so this is empty then.
pub fn checkpointed_messages(history: &ReplayHistory) -> PartitionSets {
    match (recorded_settlement(history), &history.end) {
        (Some(settled), None) => {
            let outcomes = history
                .outcomes
                .iter()
                .filter(|outcome| outcome.batch < settled.batches);
            dead_letters(outcomes.flat_map(|outcome| &outcome.moves))
        }
        _ => PartitionSets::new(),
    }
}

/// Restores the return watcher at the earliest offsets where a message of the replay may have
/// returned.
pub fn restore_return_watcher(job: &Job, history: &ReplayHistory) -> ReturnWatcher {
    let starts = history
        .start
        .as_ref()
        .map(|start| watch_starts(job, start))
        .unwrap_or_default();
    let group = job
        .settling_group
        .as_ref()
        .map_or(&job.group, |settling_group| &settling_group.group);
    let mut returns = ReturnWatcher::from_starts(group, starts);
    returns.restore_others(job.start.other_watch_starts.clone());
    returns.seek(
        recorded_settlement(history)
            .map(|settled| settled.watch_starts.as_slice())
            .unwrap_or_default(),
    );
    returns
}

/// The offsets from which to watch for returns. Older ledger entries have only `dead_letter_ends`,
/// for a single topic.
fn watch_starts(job: &Job, start: &Start) -> Vec<WatchStart> {
    if start.watch_starts.is_empty() && !start.dead_letter_ends.is_empty() {
        let topic = job.dead_letter_topic.clone();
        let id = job.queue.dead_letter_topic_id;
        return vec![WatchStart {
            topic,
            id,
            ends: start.dead_letter_ends.clone(),
        }];
    }
    start.watch_starts.clone()
}

/// Explains why failed messages may have been lost while no owner was watching.
pub fn find_unobserved_loss(
    job: &Job,
    returns: &ReturnWatcher,
    sample: &SettlementSample,
    since: Millis,
) -> Option<UnsettledCause> {
    if let Some(description) = job.correction_since(since) {
        return Some(UnsettledCause::Dropped { description });
    }
    let topic = &sample.group.dead_letter_topic;
    let watched = returns.starts();
    // If the brokers create the topic with its first dead letter, no topic is being watched yet.
    let is_expected = watched.iter().any(|start| &start.topic == topic)
        || (watched.is_empty() && !topic.is_empty());
    if is_expected || !job.relies_on_dead_letters() {
        return None;
    }
    if topic.is_empty() {
        return Some(UnsettledCause::Dropped {
            description: "the group had no dead-letter topic".to_owned(),
        });
    }
    Some(UnsettledCause::Changed {
        subject: "group's dead-letter topic",
    })
}
