//! Finds the messages that people are deciding on. Sending one would void its preview. Pure.

use super::runs::ReplaySummary;
use crate::api::{Approval, AutoReplay, DLQReplay, Preview};
use crate::kafka::offset_set::PartitionSets;
use jiff::Timestamp;
use redrive_core::backlog::{Attempts, Failure, parse_offsets};
use redrive_core::time::Millis;
use std::collections::BTreeSet;

/// A prompt lets go of a message this long before it expires, or halfway with a short retention.
const EXPIRY_MARGIN: Millis = 600_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reservation {
    /// A request awaits approval, for however long that takes.
    Approval,
    /// A person has a prompt or an editor open.
    Prompt { until: Millis },
}

impl Reservation {
    /// Returns the reservation of an unfinished replay, once it has a preview.
    pub fn of(replay: &DLQReplay, approval: Option<Approval>, now: Timestamp) -> Option<Self> {
        let status = replay.status.as_ref()?;
        status.preview.as_ref()?;
        if let Some(until) = replay.reserved_until(now) {
            return Some(Self::Prompt {
                until: until.as_millisecond(),
            });
        }

        // The reason `AwaitingApproval` is set too late to rely on: until then, a new request would
        // count as active and cancel a run.
        let is_required = approval?.covers(replay.spec.action, replay.spec.edit.is_some())
            && replay.auto_replay_run().is_none();
        let is_approved = status
            .approval
            .as_ref()
            .is_some_and(|approval| approval.approved_by.is_some());
        (is_required && !is_approved && status.owner.is_none()).then_some(Self::Approval)
    }
}

/// Returns the dead letters that a preview selected. A preview that does not list its dead letters
/// may have selected any within its bounds.
pub fn selected_by(preview: &Preview) -> PartitionSets {
    let mut dead_letters = parse_offsets(&preview.selected_offsets);
    if dead_letters.is_empty() {
        for bounds in preview
            .bounds
            .iter()
            .filter(|bounds| bounds.from < bounds.until)
        {
            dead_letters
                .partition_mut(bounds.partition)
                .insert_range(bounds.from..=bounds.until - 1);
        }
    }
    dead_letters
}

/// Returns the reserved dead letters, and the later ones of their keys.
pub fn reserved(
    replays: &[ReplaySummary],
    policy: &AutoReplay,
    attempts: &Attempts,
    now: Millis,
) -> PartitionSets {
    let mut reserved = PartitionSets::new();
    let mut prompted = PartitionSets::new();
    for replay in replays {
        match replay.reservation {
            Some(Reservation::Approval) => reserved.add(&replay.dead_letters),
            Some(Reservation::Prompt { .. }) => prompted.add(&replay.dead_letters),
            None => {}
        }
    }

    let mut reserved = attempts.with_successors(&reserved);
    if !prompted.is_empty() {
        let mut prompted = attempts.with_successors(&prompted);
        prompted.subtract(&of_expiring_keys(policy, attempts, now));
        reserved.add(&prompted);
    }
    reserved
}

/// A message cannot overtake the earlier ones of its key, so those must be free to go too.
fn of_expiring_keys(policy: &AutoReplay, attempts: &Attempts, now: Millis) -> PartitionSets {
    let none_held = PartitionSets::new();
    let waiting = || attempts.waiting(policy, &none_held);
    let keys: BTreeSet<_> = waiting()
        .filter(|message| expires_soon(&message.failure, now))
        .map(|message| message.failure.key)
        .collect();

    let mut dead_letters = PartitionSets::new();
    for message in waiting().filter(|message| keys.contains(&message.failure.key)) {
        for (partition, offset) in message.dead_letters() {
            dead_letters.insert(partition, offset);
        }
    }
    dead_letters
}

fn expires_soon(failure: &Failure, now: Millis) -> bool {
    failure.expires_at.is_some_and(|at| {
        at.saturating_sub(now) <= EXPIRY_MARGIN.min(at.saturating_sub(failure.failed_at) / 2)
    })
}

/// Returns when the first prompt's reservation runs out.
pub fn next_end(replays: &[ReplaySummary]) -> Option<Millis> {
    let ends = replays
        .iter()
        .filter_map(|replay| match replay.reservation? {
            Reservation::Prompt { until } => Some(until),
            Reservation::Approval => None,
        });
    ends.min()
}
